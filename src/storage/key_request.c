/*-------------------------------------------------------------------------
 *
 * key_request.c
 *	  What a request of etcd's API does to the keys, and what it is answered.
 *
 * A transaction goes through three steps, like etcd's: all compares, those of
 * nested transactions included, see the state before it; then everything that could
 * be refused is looked for; and then it is executed, which cannot fail any more.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "storage/key_request.h"
#include "nodes/pg_list.h"
#include "storage/lease_store.h"
#include "utils/memutils.h"

/* Return the revision as clients see it after what was done so far: that of no change is 1. */
static int64
current_revision(const KeyStore *store)
{
	return Max(key_store_revision(store), 1);
}

/*
 * Append what a key was to an answer, and free it.  The apply worker must not fail for want of
 * memory, nor take much: it leaves out what is too much, and says so in the end.
 */
static void
answer_previous(KeyStore *store, StringInfo buf, int field, KeyValue *before)
{
	if (key_store_takes_answer(store, before->key.length + before->value.length))
		response_key(buf, field, before);
	pfree(unconstify(char *, before->key.data));
	pfree(unconstify(char *, before->value.data));
}

/* Return how many bytes it counts to look at a key, whether or not it gets into the answer. */
static Size
cost_of_look(const KeyValue *kv)
{
	return KEY_VISIT_BYTES + kv->key.length + kv->value.length;
}

/* ------------------------------------------------------------------------
 * Range
 * ------------------------------------------------------------------------
 */

/*
 * Behind the limit of a request, keys are counted until there are so many: each page of a long
 * list would else cost as much as the list.
 */
#define COUNTED_KEYS	1000

/* Keys on their way into an answer. */
typedef struct Collector
{
	KeyStore   *store;
	const RangeRequest *request;
	MemoryContext context;
	StringInfo	buf;			/* NULL: they are kept, to be sorted */
	bool		may_stop;		/* behind the limit there is only something to count */
	int64		count;			/* all of the range, or -1 if it stopped */
	int64		n_matching;		/* those that are asked for */
	int64		n_returned;
	int64		n_allocated;
	KeyValue   *kept;

	/* for an answer in parts */
	bool		in_parts;
	Bytes		next;			/* the part is full: where the next one begins */
	Size		length;			/* of what comes behind it */
} Collector;

static void
keep(Collector *collector, const KeyValue *kv)
{
	MemoryContext caller = MemoryContextSwitchTo(collector->context);
	KeyValue   *copy;

	if (collector->n_returned == collector->n_allocated)
	{
		collector->n_allocated = Max(64, 2 * collector->n_allocated);
		collector->kept = collector->kept == NULL ?
			palloc(collector->n_allocated * sizeof(KeyValue)) :
			repalloc_huge(collector->kept, collector->n_allocated * sizeof(KeyValue));
	}
	copy = &collector->kept[collector->n_returned++];
	*copy = *kv;
	copy->key = bytes_copy(kv->key, CurrentMemoryContext);
	copy->value = bytes_copy(kv->value, CurrentMemoryContext);
	MemoryContextSwitchTo(caller);
}

static bool
is_between(int64 value, int64 min, int64 max)
{
	return (min == 0 || value >= min) && (max == 0 || value <= max);
}

/*
 * Return what a request sees of a key.  Keys alone come from an index in etcd
 * that has no leases.
 */
static KeyValue
shown(const RangeRequest *request, const KeyValue *kv)
{
	KeyValue	copy = *kv;

	if (request->keys_only)
		copy.value.length = 0;
	if (request->keys_only && request->target != SORT_VALUE)
		copy.lease = 0;
	return copy;
}

static bool
has_filters(const RangeRequest *request)
{
	return request->min_mod != 0 || request->max_mod != 0 ||
		request->min_create != 0 || request->max_create != 0;
}

/*
 * Tell whether the limit is reached before keys are sorted.  Without an order
 * etcd sorts those that it has found by then, which are one more.
 */
static bool
is_cut_before_sort(const Collector *collector)
{
	const RangeRequest *request = collector->request;

	return request->order == SORT_NONE && request->limit > 0 && !has_filters(request) &&
		collector->n_returned > request->limit;
}

/* Add a key to the answer; or only its length, once the part is full. */
static void
add_key(Collector *collector, const KeyValue *kv)
{
	KeyValue	copy = *kv;

	collector->n_returned++;
	if (collector->next.data != NULL)
	{
		copy.value.length = kv->value_size;
		copy = shown(collector->request, &copy);
		collector->length += response_key_size(2, &copy);
		return;
	}
	copy = shown(collector->request, &copy);
	response_key(collector->buf, 2, &copy);
	if (collector->in_parts && collector->buf->len >= KEY_PART_BYTES)
	{
		/* the next key is greater by a byte at least, which is 0 behind a copy */
		collector->next.data = MemoryContextAllocZero(collector->context, kv->key.length + 1);
		collector->next.length = kv->key.length + 1;
		memcpy(unconstify(char *, collector->next.data), kv->key.data, kv->key.length);
	}
}

static bool
collect(void *arg, const KeyValue *kv)
{
	Collector  *collector = (Collector *) arg;
	const RangeRequest *request = collector->request;

	if (!key_store_takes_answer(collector->store, cost_of_look(kv)))
		return false;
	collector->count++;
	if (request->count_only ||
		!is_between(kv->mod_revision, request->min_mod, request->max_mod) ||
		!is_between(kv->create_revision, request->min_create, request->max_create))
		return true;
	collector->n_matching++;
	if (collector->may_stop && collector->n_matching > request->limit)
	{
		if (collector->count < COUNTED_KEYS)
			collector->count = -1;
		return false;
	}
	if (collector->buf == NULL)
	{
		/* what is kept takes memory once more */
		if (!is_cut_before_sort(collector) &&
			key_store_takes_answer(collector->store, kv->key.length + kv->value.length))
			keep(collector, kv);
	}
	else if (request->limit <= 0 || collector->n_returned < request->limit)
	{
		bool		was_full = (collector->next.data != NULL);

		add_key(collector, kv);
		return was_full || collector->next.data == NULL;
	}
	return true;
}

static int
compare_numbers(int64 a, int64 b)
{
	return a < b ? -1 : a > b;
}

static int
compare_keys(const void *a, const void *b, void *arg)
{
	const RangeRequest *request = (const RangeRequest *) arg;
	const KeyValue *first = (const KeyValue *) a;
	const KeyValue *second = (const KeyValue *) b;
	int			order = 0;

	switch (request->target)
	{
		case SORT_KEY:
			order = bytes_compare(first->key, second->key);
			break;
		case SORT_VERSION:
			order = compare_numbers(first->version, second->version);
			break;
		case SORT_CREATE:
			order = compare_numbers(first->create_revision, second->create_revision);
			break;
		case SORT_MOD:
			order = compare_numbers(first->mod_revision, second->mod_revision);
			break;
		case SORT_VALUE:
			order = bytes_compare(first->value, second->value);
			break;
	}
	return request->order == SORT_DESCEND ? -order : order;
}

static bool
is_in_order(const RangeRequest *request)
{
	return request->target == SORT_KEY && request->order != SORT_DESCEND;
}

static const EtcdError *
check_revision(const KeyStore *store, int64 revision)
{
	if (revision > current_revision(store))
		return &ETCD_FUTURE_REVISION;
	if (revision > 0 && revision < key_store_floor(store))
		return &ETCD_COMPACTED;
	return NULL;
}

/* End the message of a range. */
static void
end_range(StringInfo buf, const RangeRequest *request, const Collector *collector)
{
	response_number(buf, 3, request->limit > 0 && collector->n_matching > request->limit);
	response_number(buf, 4, collector->count);
}

/*
 * Measure what does not fit into the first part of an answer.  Values are not fetched for that.
 */
static void
measure_rest(KeyStore *store, Collector *collector, RangeRest *rest)
{
	int64		n_returned = collector->n_returned;

	rest->request = *collector->request;
	rest->request.range.key = collector->next;
	key_store_scan(store, &rest->request.range, 0, false, collect, collector);
	rest->request.limit = collector->n_returned - n_returned;
	initStringInfo(&rest->end);
}

static void
execute_range(KeyStore *store, const RangeRequest *request, StringInfo buf, RangeRest *rest)
{
	Collector	collector = {
		.store = store, .request = request, .context = CurrentMemoryContext
	};
	bool		with_values = !request->count_only &&
		(!request->keys_only || request->target == SORT_VALUE);
	bool		is_past = request->revision > 0 && request->revision < current_revision(store);

	if (is_in_order(request))
		collector.buf = buf;
	collector.may_stop = !is_past && request->limit > 0 && collector.buf != NULL &&
		!has_filters(request);
	collector.in_parts = rest != NULL && !is_past && collector.buf != NULL;
	if (request->count_only && !is_past)
		collector.count = -1;
	else
		key_store_scan(store, &request->range, Max(request->revision, 0), with_values,
					   collect, &collector);
	if (collector.next.data != NULL)
		measure_rest(store, &collector, rest);
	if (collector.count < 0)
		collector.count = key_store_count(store, &request->range,
										  request->count_only ? 0 : COUNTED_KEYS);
	if (collector.buf == NULL && collector.n_returned > 0)
	{
		int64		n = collector.n_returned;

		qsort_arg(collector.kept, n, sizeof(KeyValue), compare_keys,
				  unconstify(RangeRequest *, request));
		if (request->limit > 0)
			n = Min(n, request->limit);
		for (int64 i = 0; i < n; i++)
		{
			KeyValue	copy = shown(request, &collector.kept[i]);

			response_key(buf, 2, &copy);
		}
	}
	if (collector.next.data == NULL)
		end_range(buf, request, &collector);
	else
	{
		end_range(&rest->end, request, &collector);
		rest->length = collector.length + rest->end.len;
	}
}

void
key_range_continue(KeyStore *store, RangeRest *rest, StringInfo buf)
{
	Collector	collector = {
		.store = store, .request = &rest->request, .context = CurrentMemoryContext, .buf = buf,
		.in_parts = true, .may_stop = true
	};
	int			start = buf->len;
	bool		is_last;

	if (rest->request.limit > 0)
		key_store_scan(store, &rest->request.range, 0, !rest->request.keys_only, collect,
					   &collector);
	rest->request.limit -= collector.n_returned;
	is_last = rest->request.limit == 0 || collector.next.data == NULL;
	if (is_last)
		appendBinaryStringInfo(buf, rest->end.data, rest->end.len);
	else
		rest->request.range.key = collector.next;
	rest->length -= buf->len - start;
	if (is_last && rest->length != 0)
		elog(ERROR, "a range of keys has another length than was measured");
}

/* ------------------------------------------------------------------------
 * Put and delete
 * ------------------------------------------------------------------------
 */

static bool
note_existence(void *arg, const KeyValue *kv)
{
	*(bool *) arg = true;
	return false;
}

static const EtcdError *
check_put(KeyStore *store, const PutRequest *request)
{
	KeyRange	range = {.key = request->key, .end = {"", 0}};
	bool		exists = false;

	if (request->lease != 0 && key_store_lease_ttl(store, request->lease) <= 0)
		return &ETCD_LEASE_NOT_FOUND;
	if (!request->ignore_value && !request->ignore_lease)
		return NULL;
	key_store_scan(store, &range, 0, false, note_existence, &exists);
	return exists ? NULL : &ETCD_KEY_NOT_FOUND;
}

static void
execute_put(KeyStore *store, const PutRequest *request, StringInfo buf)
{
	KeyValue	before;
	bool		existed = key_store_put(store, request->key,
										request->ignore_value ? NULL : &request->value,
										request->ignore_lease ? NULL : &request->lease,
										request->prev_kv ? &before : NULL);

	if (request->prev_kv && existed)
		answer_previous(store, buf, 2, &before);
}

/* Keys on their way out. */
typedef struct Doomed
{
	KeyStore   *limit;			/* for one request; NULL: that was looked at before */
	MemoryContext context;		/* of the list; NULL: only look if they are too many */
	List	   *keys;
	bool		too_many;		/* these are the first ones */
} Doomed;

static bool
doom(void *arg, const KeyValue *kv)
{
	Doomed	   *doomed = (Doomed *) arg;
	MemoryContext caller;
	Bytes	   *key;

	doomed->too_many = doomed->limit != NULL && !key_store_takes_change(doomed->limit, kv);
	if (doomed->too_many || doomed->context == NULL)
		return !doomed->too_many;
	caller = MemoryContextSwitchTo(doomed->context);
	key = palloc(sizeof(Bytes));
	*key = bytes_copy(kv->key, CurrentMemoryContext);
	doomed->keys = lappend(doomed->keys, key);
	MemoryContextSwitchTo(caller);
	return true;
}

static int
delete_all(KeyStore *store, const Doomed *doomed, StringInfo buf, bool prev_kv)
{
	ListCell   *lc;

	foreach(lc, doomed->keys)
	{
		KeyValue	before;

		if (key_store_delete(store, *(Bytes *) lfirst(lc), prev_kv ? &before : NULL) && prev_kv)
			answer_previous(store, buf, 3, &before);
	}
	return list_length(doomed->keys);
}

static const EtcdError *
check_delete(KeyStore *store, const DeleteRequest *request)
{
	Doomed		doomed = {.limit = store};

	key_store_scan(store, &request->range, 0, false, doom, &doomed);
	return doomed.too_many ? &ETCD_TOO_MANY_CHANGES : NULL;
}

static void
execute_delete(KeyStore *store, const DeleteRequest *request, StringInfo buf)
{
	Doomed		doomed = {.context = CurrentMemoryContext};

	key_store_scan(store, &request->range, 0, false, doom, &doomed);
	response_number(buf, 2, delete_all(store, &doomed, buf, request->prev_kv));
}

/* ------------------------------------------------------------------------
 * Transactions
 * ------------------------------------------------------------------------
 */

typedef struct Comparison
{
	KeyStore   *store;
	const KeyCompare *compare;
	bool		any;			/* there is a key in the range */
	bool		holds;
} Comparison;

static bool
holds(const KeyCompare *compare, const KeyValue *kv)
{
	int			order = 0;

	switch (compare->target)
	{
		case COMPARE_VERSION:
			order = compare_numbers(kv->version, compare->number);
			break;
		case COMPARE_CREATE:
			order = compare_numbers(kv->create_revision, compare->number);
			break;
		case COMPARE_MOD:
			order = compare_numbers(kv->mod_revision, compare->number);
			break;
		case COMPARE_VALUE:
			order = bytes_compare(kv->value, compare->value);
			break;
		case COMPARE_LEASE:
			order = compare_numbers(kv->lease, compare->number);
			break;
	}
	switch (compare->result)
	{
		case COMPARE_EQUAL:
			return order == 0;
		case COMPARE_GREATER:
			return order > 0;
		case COMPARE_LESS:
			return order < 0;
		case COMPARE_NOT_EQUAL:
			return order != 0;
	}
	return true;				/* as etcd's server of one that it does not know */
}

static bool
compare_key(void *arg, const KeyValue *kv)
{
	Comparison *comparison = (Comparison *) arg;

	comparison->any = true;
	comparison->holds = holds(comparison->compare, kv) &&
		key_store_takes_answer(comparison->store, cost_of_look(kv));
	return comparison->holds;
}

/*
 * Compare a range.  Every key of the range must fit; if there is none, all of
 * its numbers are 0.
 */
static bool
compare_range(KeyStore *store, const KeyCompare *compare)
{
	Comparison	comparison = {.store = store,.compare = compare};
	KeyValue	nothing = {{"", 0}, {"", 0}};

	key_store_scan(store, &compare->range, 0, compare->target == COMPARE_VALUE, compare_key,
				   &comparison);
	if (!comparison.any)
		return compare->target != COMPARE_VALUE && holds(compare, &nothing);
	return comparison.holds;
}

/* Return the branch that a transaction takes. */
static KeyOp *
branch_of(const KeyTxn *txn, int *n_ops)
{
	*n_ops = txn->succeeded ? txn->n_success : txn->n_failure;
	return txn->succeeded ? txn->success : txn->failure;
}

static void
choose_branches(KeyStore *store, KeyTxn *txn)
{
	int			n_ops;
	KeyOp	   *ops;

	txn->succeeded = true;
	for (int i = 0; i < txn->n_compares && txn->succeeded; i++)
		txn->succeeded = compare_range(store, &txn->compares[i]);
	ops = branch_of(txn, &n_ops);
	for (int i = 0; i < n_ops; i++)
	{
		if (ops[i].kind == KEY_OP_TXN)
			choose_branches(store, ops[i].u.txn);
	}
}

bool
key_txn_only_reads(KeyStore *store, KeyTxn *txn)
{
	choose_branches(store, txn);
	return txn_branch_only_reads(txn, txn->succeeded);
}

static const EtcdError *
check_txn(KeyStore *store, const KeyTxn *txn)
{
	const EtcdError *error = NULL;
	int			n_ops;
	KeyOp	   *ops = branch_of(txn, &n_ops);

	for (int i = 0; i < n_ops && error == NULL; i++)
	{
		if (ops[i].kind == KEY_OP_RANGE && ops[i].u.range.revision < 0)
			error = &ETCD_COMPACTED;	/* outside of transactions it means the newest */
		else if (ops[i].kind == KEY_OP_RANGE)
			error = check_revision(store, ops[i].u.range.revision);
		else if (ops[i].kind == KEY_OP_PUT)
		{
			error = check_put(store, &ops[i].u.put);
			if (error == NULL && !key_store_takes_put(store, ops[i].u.put.key))
				error = &ETCD_TOO_MANY_CHANGES;
		}
		else if (ops[i].kind == KEY_OP_DELETE)
			error = check_delete(store, &ops[i].u.delete);
		else if (ops[i].kind == KEY_OP_TXN)
			error = check_txn(store, ops[i].u.txn);
	}
	return error;
}

static void
execute_txn(KeyStore *store, const KeyTxn *txn, StringInfo buf)
{
	int			n_ops;
	KeyOp	   *ops = branch_of(txn, &n_ops);

	response_number(buf, 2, txn->succeeded);
	for (int i = 0; i < n_ops; i++)
	{
		const KeyOp *op = &ops[i];
		int			response = response_begin(buf, 3);
		int			start = response_begin(buf, op->kind);
		StringInfoData body;

		/* The header comes first, and has the revision that the operation leads to. */
		initStringInfo(&body);
		if (op->kind == KEY_OP_RANGE)
			execute_range(store, &op->u.range, &body, NULL);
		else if (op->kind == KEY_OP_PUT)
			execute_put(store, &op->u.put, &body);
		else if (op->kind == KEY_OP_DELETE)
			execute_delete(store, &op->u.delete, &body);
		else
			execute_txn(store, op->u.txn, &body);
		if (op->kind == KEY_OP_TXN)
			response_end(buf, response_begin(buf, 1));
		else
			response_revision(buf, current_revision(store));
		appendBinaryStringInfo(buf, body.data, body.len);
		pfree(body.data);
		response_end(buf, start);
		response_end(buf, response);
	}
}

/* ------------------------------------------------------------------------
 * Requests
 * ------------------------------------------------------------------------
 */

static const EtcdError *
request_txn(KeyStore *store, Bytes message, StringInfo buf)
{
	KeyTxn		txn;
	const EtcdError *error = etcd_decode_txn(message, &txn);

	if (error != NULL)
		return error;
	choose_branches(store, &txn);
	error = key_store_answer_is_cut(store) ? &ETCD_TOO_LARGE : check_txn(store, &txn);
	if (error == NULL)
		execute_txn(store, &txn, buf);
	return error;
}

static const EtcdError *
request_compact(KeyStore *store, Bytes message)
{
	int64		revision;
	const EtcdError *error = etcd_decode_numbers(message, &revision, 1);

	if (error != NULL)
		return error;
	if (revision > current_revision(store))
		return &ETCD_FUTURE_REVISION;
	if (revision <= key_store_floor(store))
		return &ETCD_COMPACTED;
	key_store_set_floor(store, revision);
	return NULL;
}

static const EtcdError *
request_grant(KeyStore *store, Bytes message, StringInfo buf)
{
	GrantRequest grant;
	const EtcdError *error = etcd_decode_grant(message, &grant);

	if (error != NULL)
		return error;
	if (grant.ttl > LEASE_MAX_TTL)
		return &ETCD_LEASE_TTL_TOO_LARGE;
	if (grant.id == 0 || key_store_lease_ttl(store, grant.id) >= 0)
		return &ETCD_LEASE_EXISTS;
	if (lease_store_count(grant.role) >= ETCD_MAX_LEASES)
		return &ETCD_TOO_MANY_LEASES;
	grant.ttl = Max(grant.ttl, LEASE_MIN_TTL);
	lease_store_add(&grant, key_store_command(store)->time);
	response_number(buf, 2, grant.id);
	response_number(buf, 3, grant.ttl);
	return NULL;
}

/*
 * Revoke a lease.  All of its keys go at one revision; or if they are very many, at several,
 * between which others can write.
 */
static const EtcdError *
request_revoke(KeyStore *store, Bytes message, StringInfo buf)
{
	Doomed		doomed = {.limit = store,.context = CurrentMemoryContext};
	int64		id;
	const EtcdError *error = etcd_decode_numbers(message, &id, 1);

	if (error != NULL)
		return error;
	if (key_store_lease_ttl(store, id) < 0)
		return &ETCD_LEASE_NOT_FOUND;
	key_store_scan_lease(store, id, doom, &doomed);
	(void) delete_all(store, &doomed, buf, false);
	if (doomed.too_many)
		lease_store_end(id);
	else
		lease_store_remove(id);
	return NULL;
}

const EtcdError *
key_request_execute(KeyStore *store, KeyMethod method, Bytes request, StringInfo buf,
					int64 *revision, RangeRest *rest)
{
	const EtcdError *error = &ETCD_MALFORMED;
	RangeRequest range;
	PutRequest	put;
	DeleteRequest delete;

	switch (method)
	{
		case KEY_RANGE:
			error = etcd_decode_range(request, &range);
			if (error == NULL)
				error = check_revision(store, range.revision);
			if (error == NULL)
				execute_range(store, &range, buf, rest);
			if (rest != NULL && rest->length > MaxAllocSize)
			{
				error = &ETCD_ANSWER_TOO_LARGE;
				rest->length = 0;
			}
			break;
		case KEY_PUT:
			error = etcd_decode_put(request, &put);
			if (error == NULL)
				error = check_put(store, &put);
			if (error == NULL)
				execute_put(store, &put, buf);
			break;
		case KEY_DELETE_RANGE:
			error = etcd_decode_delete(request, &delete);
			if (error == NULL)
				error = check_delete(store, &delete);
			if (error == NULL)
				execute_delete(store, &delete, buf);
			break;
		case KEY_TXN:
			error = request_txn(store, request, buf);
			break;
		case KEY_COMPACT:
			error = request_compact(store, request);
			break;
		case KEY_LEASE_GRANT:
			error = request_grant(store, request, buf);
			break;
		case KEY_LEASE_REVOKE:
			error = request_revoke(store, request, buf);
			break;
	}
	*revision = current_revision(store);
	return error;
}
