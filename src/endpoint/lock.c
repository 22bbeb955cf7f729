/*-------------------------------------------------------------------------
 *
 * lock.c
 *	  The services Lock and Election, made of transactions on keys.
 *
 * They do what etcd's Go client does by itself (its package "concurrency"), so clients
 * of both kinds can share a lock: each has a key below the name, which goes with its
 * lease, and the oldest key has the lock.  The others wait, each until the one before it
 * is gone.
 *
 *-------------------------------------------------------------------------
 */
#include "endpoint/lock.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "endpoint/connection.h"
#include "endpoint/loop.h"
#include "endpoint/postponed.h"
#include "endpoint/service.h"
#include "endpoint/token_use.h"
#include "endpoint/watcher.h"
#include "protocol/protobuf.h"

/* What clients without a lease of their own get, in seconds. */
#define LEASE_TTL			60

/* Waits whose member was away are taken up again so often. */
#define CHECK_INTERVAL_MS	100

#define ERROR_SESSION_EXPIRED	"mutex: session is expired"
#define ERROR_NOT_LEADER		"election: not leader"
#define ERROR_NO_CANDIDATE		"election: no leader"
#define ERROR_NO_LEADER_KEY		"\"leader\" field must be provided"

/* A call that waits for a lock or an office, or observes one. */
struct LockWait
{
	LockWait   *previous;		/* of all */
	LockWait   *next;
	Call	   *call;			/* NULL: the client is gone, and the key is being made */
	char	   *role;
	bool		is_observer;
	Buffer		prefix;			/* of the keys of all who want it */
	Buffer		key;			/* its own */
	Buffer		value;
	int64_t		lease;
	int64_t		revision;		/* its key was created then; an observer has told it; or 0 */
	bool		has_made_key;
	Query	   *query;
	QueryDone	done;			/* gets its answer */
	bool		is_due;			/* to look who has the lock */
	bool		is_watching;
	Watcher		watcher;
	Buffer		watched;		/* the key before its own */
};

static LockWait *waits;

/* ----------------------------------------------------------------- messages */

static void
add_number(Buffer *to, uint32_t number, int64_t value)
{
	uint8_t    *start = buffer_reserve(to, PROTOBUF_MAX_TAG + PROTOBUF_MAX_VARINT);

	to->length += (size_t) (protobuf_write_integer(start, number, (uint64_t) value) - start);
}

/* Add bytes, or a message that is complete. */
static void
add_bytes(Buffer *to, uint32_t number, const void *data, size_t length)
{
	uint8_t    *start = buffer_reserve(to, PROTOBUF_MAX_TAG + PROTOBUF_MAX_VARINT);

	to->length += (size_t) (protobuf_write_head(start, number, length) - start);
	buffer_append(to, data, length);
}

static void
add_message(Buffer *to, uint32_t number, Buffer *message)
{
	add_bytes(to, number, message->data, message->length);
	buffer_free(message);
}

/* Find a field; it stays as it was if it is not there. */
static bool
find_field(const void *message, size_t length, uint32_t number, ProtobufField *found)
{
	ProtobufReader reader = protobuf_reader(message, length);
	ProtobufField field;

	while (protobuf_next(&reader, &field))
		if (field.number == number)
		{
			*found = field;
			return true;
		}
	return false;
}

static int64_t
find_number(const ProtobufField *message, uint32_t number)
{
	ProtobufField field = {0};

	find_field(message->data, message->length, number, &field);
	return (int64_t) field.value;
}

/* Make the prefix of the keys of all who want what has this name. */
static Buffer
prefix_of(const ProtobufField *name)
{
	Buffer		prefix = {0};

	buffer_append(&prefix, name->data, name->length);
	buffer_append(&prefix, "/", 1);
	return prefix;
}

/* Make a RangeRequest for one of the keys below a prefix that ends with a slash. */
static Buffer
oldest_key_request(const Buffer *prefix)
{
	Buffer		range = {0};
	Buffer		end = {0};

	buffer_append(&end, prefix->data, prefix->length);
	end.data[end.length - 1]++;
	add_bytes(&range, 1, prefix->data, prefix->length);
	add_message(&range, 2, &end);
	add_number(&range, 3, 1);
	add_number(&range, 5, 1);	/* ascending, ... */
	add_number(&range, 6, 2);	/* by creation */
	return range;
}

/*
 * Make a TxnRequest that changes a key if it was created at this revision: to a value
 * with its lease, or, without a value, deletes it.
 */
static Buffer
change_request(const ProtobufField *key, int64_t revision, const ProtobufField *value,
			   int64_t lease)
{
	Buffer		txn = {0};
	Buffer		compare = {0};
	Buffer		change = {0};
	Buffer		operation = {0};

	add_number(&compare, 2, 1);	/* by creation */
	add_bytes(&compare, 3, key->data, key->length);
	add_number(&compare, 5, revision);
	add_message(&txn, 1, &compare);
	add_bytes(&change, 1, key->data, key->length);
	if (value != NULL)
	{
		add_bytes(&change, 2, value->data, value->length);
		add_number(&change, 3, lease);
	}
	add_message(&operation, value != NULL ? 2 : 3, &change);
	add_message(&txn, 2, &operation);
	return txn;
}

static ProtobufField
field_of(const Buffer *buffer)
{
	return (ProtobufField) {.data = buffer->data,.length = buffer->length};
}

/* Find the first key that the n-th range of a transaction found. */
static bool
find_key(const uint8_t *answer, size_t length, int n, ProtobufField *key_value)
{
	ProtobufReader reader = protobuf_reader(answer, length);
	ProtobufField field;

	while (protobuf_next(&reader, &field))
		if (field.number == 3 && n-- == 0)
			return find_field(field.data, field.length, 1, &field) &&
				find_field(field.data, field.length, 2, key_value);
	return false;
}

/* Answer with the header of what the member said, and what follows it, which is freed. */
static void
answer_with(Call *call, const uint8_t *answer, size_t length, Buffer *rest)
{
	Buffer		message = {0};
	ProtobufField header = {0};

	find_field(answer, length, 1, &header);
	add_bytes(&message, 1, header.data, header.length);
	buffer_append(&message, rest->data, rest->length);
	memcpy(call_answer(call, message.length), message.data, message.length);
	buffer_free(&message);
	buffer_free(rest);
}

/* ------------------------------------------------------------------ waiting */

static void
stop_watching(LockWait *wait)
{
	if (wait->is_watching)
		changes_leave(&wait->watcher);
	wait->is_watching = false;
}

static void
free_wait(LockWait *wait)
{
	stop_watching(wait);
	if (wait->previous != NULL)
		wait->previous->next = wait->next;
	else
		waits = wait->next;
	if (wait->next != NULL)
		wait->next->previous = wait->previous;
	if (wait->call != NULL)
		wait->call->lock = NULL;
	buffer_free(&wait->prefix);
	buffer_free(&wait->key);
	buffer_free(&wait->value);
	buffer_free(&wait->watched);
	free(wait->role);
	free(wait);
}

static void on_result(void *context, PGresult *result);

static void
ask_postponed(Call *call, const char *method, const void *request, size_t length)
{
	LockWait   *wait = call->lock;

	wait->query = service_query(SHARES_COMMIT, wait->role, method, request, length, on_result,
								wait);
}

/* A write to the wait's key has to follow a large deletion that covers it. */
static void
on_result(void *context, PGresult *result)
{
	LockWait   *wait = context;

	if (wait->call != NULL && postponed_add(wait->call, result, ask_postponed))
		wait->query = NULL;
	else
		wait->done(wait, result);
}

static void
ask(LockWait *wait, Sharing sharing, const char *method, Buffer *request, QueryDone done)
{
	wait->done = done;
	wait->query = service_query(sharing, wait->role, method, request->data, request->length,
								on_result, wait);
	buffer_free(request);
}

static void
ignore_answer(void *context, PGresult *result)
{
	(void) context;
	PQclear(result);
}

/* End a wait without success: the others need not wait for its key. */
static void
give_up(LockWait *wait)
{
	if (wait->has_made_key)
	{
		ProtobufField key = field_of(&wait->key);
		Buffer		request = change_request(&key, wait->revision, NULL, 0);

		/* not forgotten, or it would not be sent */
		service_query(SHARES_COMMIT, wait->role, "KV/Txn", request.data, request.length,
					  ignore_answer, NULL);
		buffer_free(&request);
	}
	free_wait(wait);
}

/*
 * Take the answer to a wait's question.  NULL: there is none, and the wait has ended,
 * with the error if its client is still there.
 */
static const uint8_t *
take_answer(LockWait *wait, const PGresult *result, size_t *length)
{
	EtcdCode	status;
	const char *error = service_read_error(wait->query, result, &status);
	Call	   *call = wait->call;

	wait->query = NULL;
	if (error == NULL)
	{
		if (call != NULL)
			connection_accept(call->connection, call->role);
		token_use_note(wait->role);
		return service_answer(result, length);
	}
	give_up(wait);
	if (call != NULL)
		call_end(call, status, error);
	return NULL;
}

static void look(LockWait *wait);

/* Note that what a wait watches has changed.  This is called while changes are handed out. */
static void
on_change(Watcher *watcher)
{
	LockWait   *wait = (LockWait *) ((char *) watcher - offsetof(LockWait, watcher));

	wait->is_due = true;
	look(wait);
}

/*
 * Wait until the key before one's own is gone; or, as an observer, until any key below the
 * prefix changes.  What happened up to the revision is known.
 */
static void
await_change(LockWait *wait, const ProtobufField *key, int64_t revision)
{
	Watcher    *watcher = &wait->watcher;

	stop_watching(wait);
	memset(watcher, 0, sizeof(Watcher));
	wait->watched.length = 0;
	if (key != NULL)
	{
		/* with a NUL behind it, which is where the range of a single key ends */
		buffer_append(&wait->watched, key->data, key->length);
		buffer_append(&wait->watched, "", 1);
		watcher->range.key = wait->watched.data;
		watcher->range.key_length = key->length;
		watcher->ignores_puts = true;
	}
	else
	{
		buffer_append(&wait->watched, wait->prefix.data, wait->prefix.length);
		wait->watched.data[wait->watched.length - 1]++;
		watcher->range.key = wait->prefix.data;
		watcher->range.key_length = wait->prefix.length;
	}
	watcher->range.end = wait->watched.data;
	watcher->range.end_length = wait->watched.length;
	watcher->on_change = on_change;
	watcher->asked_start = revision + 1;
	wait->is_watching = true;
	changes_follow(watcher);
}

/* ----------------------------------------------------------- who has the lock */

/* Tell the client that it has the lock, or leads. */
static void
succeed(LockWait *wait, const uint8_t *answer, size_t length)
{
	Call	   *call = wait->call;
	Buffer		rest = {0};

	if (call->method->kind == METHOD_LOCK)
		add_bytes(&rest, 2, wait->key.data, wait->key.length);
	else
	{
		Buffer		leader = {0};

		add_bytes(&leader, 1, wait->prefix.data, wait->prefix.length - 1);
		add_bytes(&leader, 2, wait->key.data, wait->key.length);
		add_number(&leader, 3, wait->revision);
		add_number(&leader, 4, wait->lease);
		add_message(&rest, 2, &leader);
	}
	free_wait(wait);
	answer_with(call, answer, length, &rest);
	call_end(call, ETCD_OK, NULL);
}

/* Tell an observer of the oldest key, if that is news. */
static void
tell_observer(LockWait *wait, const uint8_t *answer, size_t length)
{
	ProtobufField key_value;
	Buffer		rest = {0};

	if (!find_field(answer, length, 2, &key_value) ||
		find_number(&key_value, 3) == wait->revision)
		return;
	wait->revision = find_number(&key_value, 3);
	add_bytes(&rest, 2, key_value.data, key_value.length);
	answer_with(wait->call, answer, length, &rest);
}

static void
on_looked(void *context, PGresult *result)
{
	LockWait   *wait = context;
	EtcdCode	status;
	const uint8_t *answer;
	size_t		length;
	ProtobufField key_value;

	if (service_read_error(wait->query, result, &status) != NULL && status == ETCD_UNAVAILABLE)
	{
		/* there may be an election: look again later */
		wait->query = NULL;
		wait->is_due = true;
	}
	else if ((answer = take_answer(wait, result, &length)) != NULL)
	{
		int64_t		revision = service_read_revision(result);

		wait->is_due = false;
		if (wait->is_observer)
		{
			tell_observer(wait, answer, length);
			await_change(wait, NULL, revision);
		}
		else if (!find_key(answer, length, 1, &key_value))
		{
			Call	   *call = wait->call;

			free_wait(wait);
			call_end(call, ETCD_UNKNOWN, ERROR_SESSION_EXPIRED);
		}
		else if (find_key(answer, length, 0, &key_value) &&
				 find_field(key_value.data, key_value.length, 1, &key_value))
			await_change(wait, &key_value, revision);
		else
			succeed(wait, answer, length);
	}
	PQclear(result);
}

/* Look who has the lock, if there is reason to, and the client reads what it was told. */
static void
look(LockWait *wait)
{
	Buffer		request = {0};
	Buffer		range;

	if (!wait->is_due || wait->query != NULL || wait->call == NULL ||
		wait->call->unsent > MAX_MESSAGE_SIZE)
		return;
	wait->is_due = false;
	if (wait->is_observer)
	{
		range = oldest_key_request(&wait->prefix);
		ask(wait, SHARES_NOTHING, "KV/Range", &range, on_looked);
		return;
	}

	/* the newest key that is older than its own, and whether that is still there */
	for (int i = 0; i < 2; i++)
	{
		Buffer		operation = {0};

		memset(&range, 0, sizeof(range));
		if (i == 0)
		{
			range = oldest_key_request(&wait->prefix);
			add_number(&range, 5, 2);	/* descending: the last one counts */
			add_number(&range, 13, wait->revision - 1);
		}
		else
			add_bytes(&range, 1, wait->key.data, wait->key.length);
		add_number(&range, 8, 1);	/* keys only */
		add_message(&operation, 1, &range);
		add_message(&request, 2, &operation);
	}
	ask(wait, SHARES_NOTHING, "KV/Txn", &request, on_looked);
}

/* ------------------------------------------------------------- taking part */

static void
begin_to_look(LockWait *wait)
{
	wait->is_due = true;
	look(wait);
}

static void
on_proclaimed_again(void *context, PGresult *result)
{
	LockWait   *wait = context;
	size_t		length;

	if (take_answer(wait, result, &length) != NULL)
		begin_to_look(wait);
	PQclear(result);
}

/* Go on when the key was made, or was there, if the same lease takes part twice. */
static void
on_key_made(void *context, PGresult *result)
{
	LockWait   *wait = context;
	size_t		length;
	const uint8_t *answer = take_answer(wait, result, &length);
	ProtobufField found = {0};
	ProtobufField value = {0};

	if (answer != NULL)
	{
		wait->has_made_key = find_field(answer, length, 2, &found);
		if (wait->has_made_key)
			wait->revision = service_read_revision(result);
		else if (find_key(answer, length, 0, &found))
		{
			wait->revision = find_number(&found, 2);
			find_field(found.data, found.length, 5, &value);
		}
		if (wait->call == NULL)
			give_up(wait);
		else if (!wait->has_made_key &&
				 key_compare(value.data, value.length, wait->value.data, wait->value.length) != 0)
		{
			ProtobufField key = field_of(&wait->key);
			ProtobufField new_value = field_of(&wait->value);
			Buffer		request = change_request(&key, wait->revision, &new_value, wait->lease);

			ask(wait, SHARES_COMMIT, "KV/Txn", &request, on_proclaimed_again);
		}
		else
			begin_to_look(wait);
	}
	PQclear(result);
}

/* Make the key that takes part, unless there is one. */
static void
make_key(LockWait *wait)
{
	ProtobufField key;
	ProtobufField value = field_of(&wait->value);
	Buffer		request;
	Buffer		range = {0};
	Buffer		operation = {0};

	buffer_append(&wait->key, wait->prefix.data, wait->prefix.length);
	buffer_printf(&wait->key, "%" PRIx64, (uint64_t) wait->lease);
	key = field_of(&wait->key);
	request = change_request(&key, 0, &value, wait->lease);
	add_bytes(&range, 1, key.data, key.length);
	add_message(&operation, 1, &range);
	add_message(&request, 3, &operation);
	ask(wait, SHARES_COMMIT, "KV/Txn", &request, on_key_made);
}

static void
on_granted(void *context, PGresult *result)
{
	LockWait   *wait = context;
	size_t		length;
	const uint8_t *answer = take_answer(wait, result, &length);
	ProtobufField id = {0};

	if (answer != NULL)
	{
		find_field(answer, length, 2, &id);
		wait->lease = (int64_t) id.value;
		make_key(wait);
	}
	PQclear(result);
}

/* Begin a call of Lock, Campaign or Observe: name, lease and value are fields 1 to 3. */
static void
begin_wait(Call *call, const ProtobufField *request)
{
	LockWait   *wait = allocate(sizeof(LockWait));
	ProtobufField fields[4];

	protobuf_read(request->data, request->length, fields, 4);
	wait->call = call;
	call->lock = wait;
	wait->role = strdup(call->role);
	wait->next = waits;
	if (waits != NULL)
		waits->previous = wait;
	waits = wait;
	wait->prefix = prefix_of(&fields[1]);
	wait->lease = (int64_t) fields[2].value;
	buffer_append(&wait->value, fields[3].data, fields[3].length);
	wait->is_observer = call->method->kind == METHOD_OBSERVE;
	if (wait->is_observer)
		begin_to_look(wait);
	else if (wait->lease != 0)
		make_key(wait);
	else
	{
		Buffer		grant = {0};

		add_number(&grant, 1, LEASE_TTL);
		ask(wait, SHARES_COMMIT, "Lease/LeaseGrant", &grant, on_granted);
	}
}

void
lock_leave(LockWait *wait)
{
	wait->call->lock = NULL;
	wait->call = NULL;

	/* only who knows its revision can delete a key that is being made */
	if (wait->query != NULL && wait->key.length > 0 && wait->revision == 0)
		return;
	if (wait->query != NULL)
		query_forget(wait->query);
	give_up(wait);
}

/* ------------------------------------------------- calls with a single question */

/*
 * End a call with the header of what the member said, and the key that leads if that was
 * the question.
 */
static void
on_done(void *context, PGresult *result)
{
	Call	   *call = context;
	EtcdCode	status;
	const char *error = service_take_answer(call, result, &status);
	bool		proclaims = call->method->kind == METHOD_PROCLAIM;
	bool		asks = call->method->kind == METHOD_LEADER;
	size_t		length;
	const uint8_t *answer = service_answer(result, &length);
	ProtobufField found;		/* that it succeeded, or the key */
	Buffer		rest = {0};

	if (error == NULL && (proclaims || asks) && !find_field(answer, length, 2, &found))
	{
		status = ETCD_UNKNOWN;
		error = proclaims ? ERROR_NOT_LEADER : ERROR_NO_CANDIDATE;
	}
	if (error == NULL)
	{
		if (asks)
			add_bytes(&rest, 2, found.data, found.length);
		answer_with(call, answer, length, &rest);
	}
	call_end(call, status, error);
	PQclear(result);
}

static void
unlock(Call *call, const ProtobufField *request)
{
	/* both have the key in field 1 */
	service_ask(call, call->role, "KV/DeleteRange", request->data, request->length, on_done);
}

/* Proclaim another value, or resign, by the leader key of the request. */
static void
change_office(Call *call, const ProtobufField *request)
{
	ProtobufField leader;
	ProtobufField key = {0};
	ProtobufField value = {0};
	bool		resigns = call->method->kind == METHOD_RESIGN;
	Buffer		txn;

	if (!find_field(request->data, request->length, 1, &leader))
	{
		call_end(call, ETCD_UNKNOWN, ERROR_NO_LEADER_KEY);
		return;
	}
	find_field(leader.data, leader.length, 2, &key);
	find_field(request->data, request->length, 2, &value);
	txn = change_request(&key, find_number(&leader, 3), resigns ? NULL : &value,
						 find_number(&leader, 4));
	service_ask(call, call->role, "KV/Txn", txn.data, txn.length, on_done);
	buffer_free(&txn);
}

static void
name_leader(Call *call, const ProtobufField *request)
{
	ProtobufField fields[2];
	Buffer		prefix;
	Buffer		range;

	protobuf_read(request->data, request->length, fields, 2);
	prefix = prefix_of(&fields[1]);
	range = oldest_key_request(&prefix);
	service_ask(call, call->role, "KV/Range", range.data, range.length, on_done);
	buffer_free(&range);
	buffer_free(&prefix);
}

void
lock_message(Call *call, const uint8_t *message, size_t length)
{
	ProtobufField request = {.data = message,.length = length};
	MethodKind	kind = call->method->kind;

	if (kind == METHOD_UNLOCK)
		unlock(call, &request);
	else if (kind == METHOD_PROCLAIM || kind == METHOD_RESIGN)
		change_office(call, &request);
	else if (kind == METHOD_LEADER)
		name_leader(call, &request);
	else
		begin_wait(call, &request);
}

/* Go on with waits whose member was away, or whose client did not read. */
static void
check_waits(void)
{
	LockWait   *next;

	for (LockWait *wait = waits; wait != NULL; wait = next)
	{
		next = wait->next;
		look(wait);
		if (wait->is_watching && changes_has_behind())
			changes_resume(&wait->watcher);
	}
}

static bool
has_waits(void)
{
	return waits != NULL;
}

void
lock_init(void)
{
	loop_while(has_waits, CHECK_INTERVAL_MS, check_waits);
}
