/*-------------------------------------------------------------------------
 *
 * access_cache.c
 *	  What the replicated access records mean for the roles of this server.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/access/access_cache.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/xlog.h"
#include "catalog/pg_auth_members.h"
#include "catalog/pg_db_role_setting.h"
#include "catalog/pg_type.h"
#include "base/clock.h"
#include "base/compat.h"
#include "common/hashfn.h"
#include "base/release.h"
#include "ipc/node_status.h"
#include "ipc/read_index.h"
#include "ipc/request.h"
#include "miscadmin.h"
#include "state/table/table_writer.h"
#include "utils/acl.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/catcache.h"
#include "utils/fmgroids.h"
#include "utils/hsearch.h"
#include "utils/inval.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

/* Any client can present new keys, so the cache starts over at this many. */
#define MAX_CACHED_KEYS		10000

typedef struct RoleEntry
{
	Oid			role;
	RoleAccess *access;
} RoleEntry;

typedef struct KeyEntry
{
	char		key[CERTIFICATE_KEY_LENGTH];
	bool		is_revoked;
} KeyEntry;

typedef struct Cache
{
	MemoryContext context;
	uint64		as_of;			/* "changes", before anything was read */
	int64		generation;
	bool		is_session_checked;
	HTAB	   *roles;
	HTAB	   *keys;
} Cache;

static Cache *current = NULL;
static uint64 changes = 1;
static Oid	records_table = InvalidOid;
static void (*on_change) (void) = NULL;

/* ------------------------------------------------------------------------
 * Marks
 * ------------------------------------------------------------------------
 */

static char *
find_setting(Relation settings, HeapTuple tuple, const char *name)
{
	bool		isnull;
	Datum		config = heap_getattr(tuple, Anum_pg_db_role_setting_setconfig,
									  RelationGetDescr(settings), &isnull);
	Datum	   *items;
	int			n_items = 0;

	if (!isnull)
		deconstruct_array(DatumGetArrayTypeP(config), TEXTOID, -1, false, TYPALIGN_INT, &items,
						  NULL, &n_items);
	for (int i = 0; i < n_items; i++)
	{
		char	   *item = TextDatumGetCString(items[i]);

		if (strncmp(item, name, strlen(name)) == 0 && item[strlen(name)] == '=')
			return item + strlen(name) + 1;
	}
	return NULL;
}

/* List the roles that have a setting, or only the given one.  *value is that of the last. */
static List *
scan_settings(Oid role, const char *name, char **value)
{
	Relation	settings = table_open(DbRoleSettingRelationId, AccessShareLock);
	ScanKeyData keys[2];
	SysScanDesc scan;
	HeapTuple	tuple;
	List	   *roles = NIL;

	ScanKeyInit(&keys[0], Anum_pg_db_role_setting_setdatabase, BTEqualStrategyNumber, F_OIDEQ,
				ObjectIdGetDatum(InvalidOid));
	ScanKeyInit(&keys[1], Anum_pg_db_role_setting_setrole, BTEqualStrategyNumber, F_OIDEQ,
				ObjectIdGetDatum(role));
	scan = systable_beginscan(settings, DbRoleSettingDatidRolidIndexId, true, NULL,
							  OidIsValid(role) ? 2 : 1, keys);
	*value = NULL;
	while ((tuple = systable_getnext(scan)) != NULL)
	{
		Oid			found = ((Form_pg_db_role_setting) GETSTRUCT(tuple))->setrole;

		if (OidIsValid(found) && (*value = find_setting(settings, tuple, name)) != NULL)
			roles = lappend_oid(roles, found);
	}
	systable_endscan(scan);
	table_close(settings, AccessShareLock);
	return roles;
}

char *
role_setting(Oid role, const char *name)
{
	char	   *value = NULL;

	if (OidIsValid(role))
		(void) scan_settings(role, name, &value);
	return value;
}

char *
role_mark(Oid role)
{
	return role_setting(role, ROLE_MARK_SETTING);
}

List *
roles_with_mark(void)
{
	char	   *mark;

	return scan_settings(InvalidOid, ROLE_MARK_SETTING, &mark);
}

/* ------------------------------------------------------------------------
 * The cache
 * ------------------------------------------------------------------------
 */

static void
count_change(void)
{
	changes++;
	if (on_change != NULL)
		on_change();
}

static void
count_table_change(Datum arg, Oid table)
{
	if (!OidIsValid(table) || table == records_table)
		count_change();
}

static void
count_role_change(Datum arg, int cache, uint32 hash)
{
	count_change();
}

uint64
access_changes(void)
{
	static bool is_watching = false;

	if (!is_watching)
	{
		CacheRegisterRelcacheCallback(count_table_change, (Datum) 0);
		CacheRegisterSyscacheCallback(AUTHOID, count_role_change, (Datum) 0);
		CacheRegisterSyscacheCallback(AUTHMEMMEMROLE, count_role_change, (Datum) 0);
		is_watching = true;
	}
	return changes;
}

void
access_call_on_change(void (*function) (void))
{
	Assert(on_change == NULL);
	on_change = function;
}

/* Unlike GetLatestSnapshot(), this works in parallel mode. */
static Snapshot
take_snapshot(void)
{
	InvalidateCatalogSnapshot();
	return RegisterSnapshot(GetCatalogSnapshot(records_table));
}

static HTAB *
make_table(Size key_size, Size entry_size, MemoryContext context)
{
	HASHCTL		control = {.keysize = key_size, .entrysize = entry_size, .hcxt = context};

	return hash_create("store access", 16, &control, HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);
}

static Cache *
open_cache(void)
{
	MemoryContext context;
	Cache	   *cache;
	Snapshot	snapshot;

	if (current != NULL && current->as_of == access_changes() &&
		hash_get_num_entries(current->keys) < MAX_CACHED_KEYS)
		return current;

	context = AllocSetContextCreate(TopTransactionContext, "store access", ALLOCSET_SMALL_SIZES);
	cache = MemoryContextAllocZero(context, sizeof(Cache));
	cache->context = context;
	cache->roles = make_table(sizeof(Oid), sizeof(RoleEntry), context);
	cache->keys = make_table(CERTIFICATE_KEY_LENGTH, sizeof(KeyEntry), context);
	records_table = table_oid("cluster_data");
	cache->as_of = access_changes();
	snapshot = take_snapshot();
	cache->generation = access_get_generation(snapshot);
	UnregisterSnapshot(snapshot);

	/* Callers further up may still use the previous one. */
	if (current != NULL)
		MemoryContextSetParent(current->context, TopTransactionContext);
	MemoryContextSetParent(context, CacheMemoryContext);
	return current = cache;
}

static RoleRecord *
read_record(const char *name)
{
	Snapshot	snapshot;
	RoleRecord *record;

	if (name == NULL || strlen(name) >= NAMEDATALEN || role_name_is_reserved(name))
		return NULL;
	snapshot = take_snapshot();
	record = access_get_role(snapshot, name);
	UnregisterSnapshot(snapshot);
	return record;
}

const RoleRecord *
access_record(const char *name)
{
	(void) open_cache();
	return read_record(name);
}

/* Return a role, and all that it is a member of. */
static List *
role_and_groups(Oid role)
{
	List	   *roles = list_make1_oid(role);

	for (int next = 0; next < list_length(roles); next++)
	{
		CatCList   *groups = SearchSysCacheList1(AUTHMEMMEMROLE,
												 ObjectIdGetDatum(list_nth_oid(roles, next)));

		for (int i = 0; i < groups->n_members; i++)
		{
			HeapTuple	membership = &groups->members[i]->tuple;

			roles = list_append_unique_oid(roles,
										   ((Form_pg_auth_members) GETSTRUCT(membership))->roleid);
		}
		ReleaseSysCacheList(groups);
	}
	return roles;
}

static bool
is_bound(const RoleRecord *record, const char *mark)
{
	if (record->login == ROLE_OF_HOST)
		return mark == NULL;
	return mark != NULL && strcmp(mark, record->id) == 0;
}

static RoleAccess *
load_access(Oid role)
{
	RoleAccess *access = palloc0(sizeof(RoleAccess));
	ListCell   *lc;

	access->role = role;
	foreach(lc, role_and_groups(role))
	{
		Oid			holder = lfirst_oid(lc);
		RoleRecord *record = read_record(GetUserNameFromId(holder, true));
		const char *mark = record != NULL ? role_mark(holder) : NULL;
		bool		applies = record != NULL && is_bound(record, mark);

		if (holder == role)
		{
			access->record = record;
			access->is_marked = mark != NULL;
			access->is_bound = applies;
		}
		if (applies && has_privs_of_role(role, holder))
		{
			Bytes		grants = role_record_encode(&(RoleRecord) {.grants = record->grants});

			access->grants = list_concat(access->grants, record->grants);
			access->digest += hash_bytes_extended((const uint8 *) grants.data, grants.length, 0);
		}
	}
	return access;
}

RoleAccess *
access_of(Oid role)
{
	Cache	   *cache;
	RoleEntry  *entry;
	MemoryContext caller;
	RoleAccess *access;

	access_check_session();
	cache = open_cache();
	entry = hash_search(cache->roles, &role, HASH_FIND, NULL);
	if (entry != NULL)
		return entry->access;
	caller = MemoryContextSwitchTo(AllocSetContextCreate(TopTransactionContext, "store role access",
														 ALLOCSET_SMALL_SIZES));
	access = load_access(role);
	MemoryContextSetParent(MemoryContextSwitchTo(caller), cache->context);
	((RoleEntry *) hash_search(cache->roles, &role, HASH_ENTER, NULL))->access = access;
	return access;
}

const RoleAccess *
access_cached(Oid role, int64 *generation)
{
	RoleEntry  *entry = current ? hash_search(current->roles, &role, HASH_FIND, NULL) : NULL;

	*generation = current ? current->generation : 0;
	return entry != NULL ? entry->access : NULL;
}

bool
access_includes(Oid role, GrantKind access)
{
	const List *grants = access_of(role)->grants;

	foreach_ptr(const AccessGrant, grant, grants)
	{
		if (grant->access == access)
			return true;
	}
	return false;
}

int64
access_generation(void)
{
	return open_cache()->generation;
}

/* ------------------------------------------------------------------------
 * Logins
 * ------------------------------------------------------------------------
 */

static bool
is_revoked_key(Cache *cache, const char *key)
{
	KeyEntry   *entry = hash_search(cache->keys, key, HASH_FIND, NULL);
	Snapshot	snapshot;
	Bytes		reason;

	if (entry != NULL)
		return entry->is_revoked;
	snapshot = take_snapshot();
	(void) cluster_data_get(snapshot, ACCESS_REVOKED_SECTION, (Bytes) {key, CERTIFICATE_KEY_LENGTH},
							&reason);
	UnregisterSnapshot(snapshot);
	entry = hash_search(cache->keys, key, HASH_ENTER, NULL);
	return entry->is_revoked = reason.data != NULL;
}

bool
access_is_revoked(const char *keys)
{
	Cache	   *cache = open_cache();
	Size		length = store_certificate_revocation ? strlen(keys) : 0;

	for (Size at = 0; at + CERTIFICATE_KEY_LENGTH <= length; at += CERTIFICATE_KEY_LENGTH)
	{
		if (is_revoked_key(cache, keys + at))
			return true;
	}
	return false;
}

const char *
access_login_problem(const Login *login)
{
	const RoleRecord *record;

	if (access_is_revoked(login->keys))
		return "The certificate or its CA has been revoked.";
	if (login->role_id[0] == '\0')
		return NULL;
	record = access_record(login->role);

	/* A member that is being rebuilt may not have the record yet.  No grant applies meanwhile. */
	if (record == NULL || !is_bound(record, login->role_id))
		return RecoveryInProgress() || pg_atomic_read_u32(&progress->standing) == STANDING_JOINED ?
			"The role has been dropped from the cluster." : NULL;
	if (login->password != login_password_hash(record->verifier))
		return "The password of the role has changed.";
	if (record->public_key != NULL && login->keys[0] != '\0' &&
		strncmp(login->keys, record->public_key, CERTIFICATE_KEY_LENGTH) != 0)
		return "The role accepts only certificates with another key.";
	return NULL;
}

void
access_check_session(void)
{
	const Login *login = login_own();
	Cache	   *cache = login != NULL ? open_cache() : NULL;
	const char *problem;

	if (cache == NULL || cache->is_session_checked)
		return;
	if ((problem = access_login_problem(login)) != NULL)
		ereport(FATAL,
				(errcode(ERRCODE_INVALID_AUTHORIZATION_SPECIFICATION),
				 errmsg("the cluster does not accept this login of role \"%s\"", login->role),
				 errdetail_internal("%s", problem),
				 errhint("Connect with the current credentials.")));
	cache->is_session_checked = true;
}

bool
access_catch_up(void)
{
	uint64		deadline = monotonic_ms() + store_request_timeout;
	uint64		index;

	if (RecoveryInProgress() || !settings_in_store_database() ||
		!read_index_sleep(deadline, &index) ||
		!request_wait_applied(index, deadline_left_ms(deadline)))
		return false;
	AcceptInvalidationMessages();
	return true;
}
