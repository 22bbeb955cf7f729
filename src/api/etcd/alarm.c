/*-------------------------------------------------------------------------
 *
 * alarm.c
 *	  etcd's NOSPACE and CORRUPT alarms.
 *
 * Automatic alarms reflect low disk space and divergence, and end with their cause.  An
 * alarm that a client raises is a replicated record and lasts until it is disarmed.  It
 * refuses etcd writes on all members, and does not affect SQL resources.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/api.h"
#include "api/etcd/methods.h"

#include "access/xact.h"
#include "api/write/write.h"
#include "api/etcd/auth.h"
#include "state/cluster_data.h"
#include "utils/snapmgr.h"

/* The name of a record is an encoded AlarmMember, its value the name of the type. */
#define SECTION			"alarm"
#define MAX_RAISED		64

/* The fields of an AlarmRequest, as positions in EtcdRequest.numbers. */
enum
{
	REQUEST_ACTION,
	REQUEST_MEMBER,
	REQUEST_TYPE
};

enum
{
	ACTION_GET,
	ACTION_ACTIVATE,
	ACTION_DEACTIVATE
};

enum
{
	ALARM_NONE,
	ALARM_NO_SPACE,
	ALARM_CORRUPT
};

typedef struct Alarm
{
	uint64		member;
	int64		type;
} Alarm;

static const EtcdError corrupt = {ETCD_DATA_LOSS, "etcdserver: corrupt cluster"};
static const EtcdError invalid = {
	ETCD_INVALID_ARGUMENT, "etcdserver: unknown alarm action or type"
};
static const EtcdError too_many = {ETCD_RESOURCE_EXHAUSTED, "etcdserver: too many alarms"};

static const char *
type_name(int64 type)
{
	return type == ALARM_NO_SPACE ? "NOSPACE" : "CORRUPT";
}

static void
add_alarm(List **alarms, uint64 member, int64 type)
{
	Alarm	   *alarm;
	ListCell   *lc;

	foreach(lc, *alarms)
	{
		alarm = lfirst(lc);
		if (alarm->member == member && alarm->type == type)
			return;
	}
	alarm = palloc(sizeof(Alarm));
	*alarm = (Alarm) {member, type};
	*alarms = lappend(*alarms, alarm);
}

static bool
add_record(void *arg, Bytes name, Bytes value)
{
	ProtobufField fields[PB_ALARM_MEMBER_TYPE + 1];

	if (protobuf_read(name.data, name.length, fields, lengthof(fields)))
		add_alarm(arg, fields[PB_ALARM_MEMBER_ID].value,
				  (int64) fields[PB_ALARM_MEMBER_TYPE].value);
	return true;
}

static List *
raised_alarms(void)
{
	/* store.health() is parallel safe, and a parallel query cannot take a new snapshot. */
	Snapshot	snapshot = RegisterSnapshot(IsInParallelMode() ? GetActiveSnapshot() :
											GetLatestSnapshot());
	List	   *alarms = NIL;

	cluster_data_scan(snapshot, SECTION, add_record, &alarms);
	UnregisterSnapshot(snapshot);
	return alarms;
}

const char *
etcd_raised_alarm(void)
{
	List	   *alarms = raised_alarms();

	return alarms == NIL ? NULL : type_name(((Alarm *) linitial(alarms))->type);
}

static bool
lacks_space(void)
{
	return pg_atomic_read_u32(&progress->disk_space) != SPACE_ENOUGH;
}

/* Return the alarms because of which this member refuses writes. */
static List *
own_alarms(const NodeStatus *node)
{
	List	   *alarms = raised_alarms();

	if (lacks_space())
		add_alarm(&alarms, node->node_id, ALARM_NO_SPACE);
	if (pg_atomic_read_u32(&progress->divergence) == DIVERGENCE_FOUND)
		add_alarm(&alarms, node->node_id, ALARM_CORRUPT);
	return alarms;
}

void
etcd_append_alarm_errors(const NodeStatus *node, StringInfo buf)
{
	ListCell   *lc;

	foreach(lc, own_alarms(node))
	{
		const Alarm *alarm = lfirst(lc);

		response_bytes(buf, PB_STATUS_ERRORS,
					   bytes_from_string(psprintf("memberID:" UINT64_FORMAT " alarm:%s ",
												  alarm->member, type_name(alarm->type))));
	}
}

const EtcdError *
etcd_check_alarms(EtcdCall *call, bool needs_space)
{
	const EtcdError *error = NULL;
	ListCell   *lc;

	if (needs_space && lacks_space())
	{
		request_count_refusal(COMMAND_KEYS, ERRCODE_DISK_FULL);
		return &ETCD_NO_SPACE;
	}

	/* Raised alarms concern keys and leases only. */
	if (call->key_method > KEY_LEASE_REVOKE || call->view->has_no_alarms)
		return NULL;
	call->view->has_no_alarms = raised_alarms() == NIL;
	if (call->view->has_no_alarms)
		return NULL;

	/* They may just have been disarmed through another member. */
	(void) etcd_open_view(call->view, true);
	foreach(lc, raised_alarms())
	{
		if (((Alarm *) lfirst(lc))->type == ALARM_CORRUPT)
			return &corrupt;
		if (needs_space)
			error = &ETCD_NO_SPACE;
	}
	return error;
}

static Bytes
encode_alarm(const Alarm *alarm)
{
	StringInfoData buf;

	initStringInfo(&buf);
	response_number(&buf, PB_ALARM_MEMBER_ID, (int64) alarm->member);
	response_number(&buf, PB_ALARM_MEMBER_TYPE, alarm->type);
	return (Bytes) {buf.data, buf.len};
}

static void
list_alarms(int64 type, StringInfo buf)
{
	NodeStatus *node = status_copy();
	List	   *alarms;
	ListCell   *lc;

	/* A member without a leader still reports what it knows. */
	if (node->leader != 0)
		(void) api_barrier();
	alarms = own_alarms(node);
	for (uint32 i = 0; i < node->n_members; i++)
	{
		if (node->members[i].low_on_disk)
			add_alarm(&alarms, node->members[i].member.id, ALARM_NO_SPACE);
	}
	foreach(lc, alarms)
	{
		if (type == ALARM_NONE || type == ((Alarm *) lfirst(lc))->type)
			response_bytes(buf, PB_ALARM_RESPONSE_ALARMS, encode_alarm(lfirst(lc)));
	}
}

const EtcdError *
authorize_alarm(const EtcdClient *client, const EtcdRequest *request)
{
	return request->numbers[REQUEST_ACTION] == ACTION_GET ?
		authorize_reader(client, request) : authorize_all(client, request);
}

const EtcdError *
etcd_alarm(EtcdCall *call, StringInfo buf)
{
	const int64 *request = call->decoded.numbers;
	int64		action = request[REQUEST_ACTION];
	Alarm		alarm = {(uint64) request[REQUEST_MEMBER], request[REQUEST_TYPE]};
	Bytes		name = encode_alarm(&alarm);
	const char *value = action == ACTION_ACTIVATE ? type_name(alarm.type) : "";

	if ((uint64) action > ACTION_DEACTIVATE || (uint64) alarm.type > ALARM_CORRUPT)
		return &invalid;
	if (action == ACTION_GET)
		list_alarms(alarm.type, buf);
	if (action == ACTION_GET || alarm.type == ALARM_NONE)
		return NULL;
	if (action == ACTION_ACTIVATE && list_length(raised_alarms()) >= MAX_RAISED)
		return &too_many;
	response_bytes(buf, PB_ALARM_RESPONSE_ALARMS, name);
	return call_write_record(call, SECTION, name, bytes_from_string(value),
							 (Bytes) {buf->data, buf->len});
}
