/*-------------------------------------------------------------------------
 *
 * gzip.c
 *	  Decompression of gRPC requests.
 *
 *-------------------------------------------------------------------------
 */
#include "endpoint/gzip.h"

#define ZLIB_CONST
#include <zlib.h>

#define GZIP_WINDOW_BITS	(16 + MAX_WBITS)	/* 16 selects the gzip container */
#define STEP_BYTES			65536

bool
gzip_inflate(const uint8_t *data, size_t length, size_t limit, Buffer *to)
{
	z_stream	stream = {.next_in = data, .avail_in = (uInt) length};
	int			status = inflateInit2(&stream, GZIP_WINDOW_BITS);

	while (status == Z_OK && to->length <= limit)
	{
		size_t		room = limit + 1 - to->length;

		stream.avail_out = room < STEP_BYTES ? (uInt) room : STEP_BYTES;
		stream.next_out = buffer_reserve(to, stream.avail_out);
		status = inflate(&stream, Z_NO_FLUSH);
		to->length = (size_t) (stream.next_out - to->data);

		/* RFC 1952 allows several members in a row. */
		if (status == Z_STREAM_END && stream.avail_in > 0)
			status = inflateReset(&stream);
	}
	inflateEnd(&stream);
	return status == Z_STREAM_END && to->length <= limit;
}
