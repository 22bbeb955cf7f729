/*-------------------------------------------------------------------------
 *
 * stored_value.h
 *	  Values that travel between members as they are stored.
 *
 * A Raft snapshot would otherwise decompress each value, send twice the bytes, and
 * compress it again.  A packed value is a bytea with the content of a compressed
 * varlena: 4 bytes for its size and method, and the data.  If those 4 bytes are
 * zero, the data is not compressed.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_STORED_VALUE_H
#define STORE_STORED_VALUE_H

#include "base/store.h"

extern bytea *stored_value_pack(Datum value);

/*
 * Turn a packed value into the datum to store, in place, and return it decompressed too.  ERROR
 * if it is malformed.
 */
extern Datum stored_value_unpack(Datum packed, Datum *plain);

#endif							/* STORE_STORED_VALUE_H */
