/*-------------------------------------------------------------------------
 *
 * gzip.h
 *	  Decompression of gRPC requests.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ETCD_GZIP_H
#define STORE_ETCD_GZIP_H

#include "endpoint/buffer.h"

/*
 * Decompress into an empty buffer.  Returns false if the input is invalid, or if the output
 * exceeds the limit; in that case the buffer has limit + 1 bytes.
 */
extern bool gzip_inflate(const uint8_t *data, size_t length, size_t limit, Buffer *to);

#endif							/* STORE_ETCD_GZIP_H */
