/*-------------------------------------------------------------------------
 *
 * stamps.c
 *	  The text of what the store writes into an object: uids and times.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "common/cryptohash.h"
#include "common/sha2.h"
#include "port/pg_bswap.h"
#include "kube/stamps.h"
#include "utils/builtins.h"
#include "utils/datetime.h"

void
uuid_text(const pg_uuid_t *uuid, char *text)
{
	static const char digits[] = "0123456789abcdef";
	int			i;

	for (i = 0; i < UUID_LEN; i++)
	{
		if (i == 4 || i == 6 || i == 8 || i == 10)
			*text++ = '-';
		*text++ = digits[uuid->data[i] >> 4];
		*text++ = digits[uuid->data[i] & 0x0F];
	}
	*text = '\0';
}

/*
 * Make a uid of cluster, index and ordinal, in version 8, which RFC 9562 leaves
 * to such ways.
 */
void
mint_uid(const pg_uuid_t *cluster_id, int64 index, int32 ordinal, TimestampTz time, pg_uuid_t *uid)
{
	pg_cryptohash_ctx *hash = pg_cryptohash_create(PG_SHA256);
	uint64		index_bytes = pg_hton64((uint64) index);
	uint32		ordinal_bytes = pg_hton32((uint32) ordinal);
	uint64		time_bytes = pg_hton64((uint64) time);
	uint8		digest[PG_SHA256_DIGEST_LENGTH];

	if (hash == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OUT_OF_MEMORY),
				 errmsg("out of memory")));
	if (pg_cryptohash_init(hash) < 0 ||
		pg_cryptohash_update(hash, cluster_id->data, UUID_LEN) < 0 ||
		pg_cryptohash_update(hash, (uint8 *) &index_bytes, sizeof(index_bytes)) < 0 ||
		pg_cryptohash_update(hash, (uint8 *) &ordinal_bytes, sizeof(ordinal_bytes)) < 0 ||
		pg_cryptohash_update(hash, (uint8 *) &time_bytes, sizeof(time_bytes)) < 0 ||
		pg_cryptohash_final(hash, digest, sizeof(digest)) < 0)
		elog(ERROR, "could not compute SHA-256: %s", pg_cryptohash_error(hash));
	pg_cryptohash_free(hash);

	memcpy(uid->data, digest, UUID_LEN);
	uid->data[6] = (uid->data[6] & 0x0F) | 0x80;	/* version 8 */
	uid->data[8] = (uid->data[8] & 0x3F) | 0x80;	/* variant of RFC 9562 */
}

/*
 * Write a time, or the nearest that RFC 3339 can write: a proposer's clock may
 * be wrong by any amount.
 */
void
time_text(TimestampTz time, char *text)
{
	const int64 first_day = date2j(1, 1, 1) - POSTGRES_EPOCH_JDATE;
	const int64 last_day = date2j(9999, 12, 31) - POSTGRES_EPOCH_JDATE;
	int64		day = time / USECS_PER_DAY;
	int64		second;
	int			year;
	int			month;
	int			mday;

	if (time % USECS_PER_DAY < 0)
		day--;					/* division rounds towards zero */
	if (day < first_day)
		time = first_day * USECS_PER_DAY;
	else if (day > last_day)
		time = (last_day + 1) * USECS_PER_DAY - USECS_PER_SEC;
	day = Min(Max(day, first_day), last_day);
	second = (time - day * USECS_PER_DAY) / USECS_PER_SEC;

	j2date((int) day + POSTGRES_EPOCH_JDATE, &year, &month, &mday);

	text = pg_ultostr_zeropad(text, year, 4);
	*text++ = '-';
	text = pg_ultostr_zeropad(text, month, 2);
	*text++ = '-';
	text = pg_ultostr_zeropad(text, mday, 2);
	*text++ = 'T';
	text = pg_ultostr_zeropad(text, second / SECS_PER_HOUR, 2);
	*text++ = ':';
	text = pg_ultostr_zeropad(text, second / SECS_PER_MINUTE % MINS_PER_HOUR, 2);
	*text++ = ':';
	text = pg_ultostr_zeropad(text, second % SECS_PER_MINUTE, 2);
	*text++ = 'Z';
	*text = '\0';
}
