/*-------------------------------------------------------------------------
 *
 * key_columns.h
 *	  The columns of store.keys, counted from 0.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_KEY_COLUMNS_H
#define STORE_KEY_COLUMNS_H

enum
{
	KEYS_KEY,
	KEYS_VALUE,
	KEYS_CREATE_REVISION,
	KEYS_MOD_REVISION,
	KEYS_VERSION,
	KEYS_LEASE,

	/* which object of an API server it is, as the key and the value say; else null */
	KEYS_ORIGIN,
	KEYS_API_GROUP,
	KEYS_KIND_VERSION,
	KEYS_KIND,
	KEYS_NAMESPACE,
	KEYS_NAME,
	KEYS_UID,
	KEYS_GENERATION,
	KEYS_LABELS,
	KEYS_COLUMNS
};
#define KEYS_STORED		KEYS_ORIGIN /* so many are no consequence of others */

#endif							/* STORE_KEY_COLUMNS_H */
