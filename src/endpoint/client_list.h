/*-------------------------------------------------------------------------
 *
 * client_list.h
 *	  The page /clients, which tells a CA rotation who is connected.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_CLIENT_LIST_H
#define STORE_CLIENT_LIST_H

#include "endpoint/call.h"

extern void client_list_serve(Call *call);

#endif							/* STORE_CLIENT_LIST_H */
