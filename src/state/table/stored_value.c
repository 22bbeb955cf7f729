/*-------------------------------------------------------------------------
 *
 * stored_value.c
 *	  Values that travel between members as they are stored.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/table/stored_value.h"

#include "access/detoast.h"
#include "base/compat.h"
#include "fmgr.h"

#define HEAD_BYTES	sizeof(uint32)

bytea *
stored_value_pack(Datum value)
{
	struct varlena *stored = detoast_external_attr((struct varlena *) DatumGetPointer(value));
	Size		n_zeros = VARATT_IS_COMPRESSED(stored) ? 0 : HEAD_BYTES;
	Size		size = VARHDRSZ + n_zeros + VARSIZE_ANY_EXHDR(stored);
	bytea	   *packed = palloc(size);

	SET_VARSIZE(packed, size);
	memset(VARDATA(packed), 0, n_zeros);
	memcpy(VARDATA(packed) + n_zeros, VARDATA_ANY(stored), VARSIZE_ANY_EXHDR(stored));
	return packed;
}

static void
report_malformed(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_PROTOCOL_VIOLATION),
			 errmsg("received Raft snapshot is malformed: a value has the wrong size")));
}

Datum
stored_value_unpack(Datum packed, Datum *plain)
{
	bytea	   *value = DatumGetByteaP(packed);
	Size		size = VARSIZE(value);
	uint32		head;

	if (size < VARHDRSZ + HEAD_BYTES)
		report_malformed();
	memcpy(&head, VARDATA(value), HEAD_BYTES);
	if (head == 0)
	{
		value = (bytea *) VARDATA(value);
		SET_VARSIZE(value, size - HEAD_BYTES);
		return *plain = PointerGetDatum(value);
	}

	/* PostgreSQL's decompressors check their input, but lz4's accepts a shorter result. */
	SET_VARSIZE_COMPRESSED(value, size);
	*plain = PointerGetDatum(pg_detoast_datum(value));
	if (VARSIZE(DatumGetPointer(*plain)) != toast_raw_datum_size(PointerGetDatum(value)))
		report_malformed();
	return PointerGetDatum(value);
}
