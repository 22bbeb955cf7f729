/*-------------------------------------------------------------------------
 *
 * mirror.h
 *	  Key prefixes that only "storectl mirror" may write.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ETCD_MIRROR_H
#define STORE_ETCD_MIRROR_H

#include "api/etcd/call.h"

/* Tell whether a key is a mirror's checkpoint, and get the keys that it reserves. */
extern bool mirror_reserved_by(Bytes key, KeyRange *reserved);

/* Return why the command of a call must not be submitted, or NULL. */
extern const EtcdError *etcd_check_mirrors(EtcdCall *call);

#endif							/* STORE_ETCD_MIRROR_H */
