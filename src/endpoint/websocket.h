/*-------------------------------------------------------------------------
 *
 * websocket.h
 *	  A streaming call of the JSON gateway over a WebSocket.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_WEBSOCKET_H
#define STORE_WEBSOCKET_H

#include "endpoint/call.h"

/* Base64 of 16 bytes. */
#define WEBSOCKET_KEY_LENGTH	24

typedef struct WebSocket WebSocket;

/* Accept the handshake of a call that has begun.  The caller closes the call afterwards. */
extern WebSocket *websocket_open(Call *call, const char *key);
extern void websocket_close(WebSocket *socket);

/* Take bytes from the client.  The next output tells it of any violation of the protocol. */
extern void websocket_receive(WebSocket *socket, const uint8_t *data, size_t length);

/* Append bytes for the client until there are about so many; false to close then. */
extern bool websocket_produce(WebSocket *socket, Buffer *to, size_t limit);

#endif							/* STORE_WEBSOCKET_H */
