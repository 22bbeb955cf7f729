/*-------------------------------------------------------------------------
 *
 * key_range.c
 *	  Range requests of the etcd API.
 *
 * A request in key order stops reading at its limit, at any revision, and the keys
 * after that are only counted.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/keys/key_range.h"

/* Keys on their way into an answer. */
typedef struct Collector
{
	KeyStore   *store;
	const RangeRequest *request;
	MemoryContext context;
	StringInfo	buf;			/* NULL: they are kept, to be sorted */
	bool		may_stop;		/* behind the limit there is only something to count */
	int64		count;			/* keys of the range seen so far */
	Bytes		uncounted;		/* the first key after the limit, if it stopped there */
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

/* Return what a request sees of a key. */
static KeyValue
shown(const RangeRequest *request, const KeyValue *kv)
{
	KeyValue	copy = *kv;

	if (request->keys_only)
		copy.value.length = 0;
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
		collector->next = key_successor(kv->key, collector->context);
}

static bool
collect(void *arg, const KeyValue *kv)
{
	Collector  *collector = (Collector *) arg;
	const RangeRequest *request = collector->request;

	if (!key_store_takes_answer(collector->store, cost_of_look(kv)))
		return false;
	collector->count++;
	if (!is_between(kv->mod_revision, request->min_mod, request->max_mod) ||
		!is_between(kv->create_revision, request->min_create, request->max_create))
		return true;
	collector->n_matching++;
	if (collector->may_stop && collector->n_matching > request->limit)
	{
		collector->count--;
		collector->uncounted = bytes_copy(kv->key, collector->context);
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

const EtcdError *
key_range_check_revision(const KeyStore *store, int64 revision)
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
	key_store_scan(store, &rest->request.range, rest->request.revision, false, collect, collector);
	rest->request.limit = collector->n_returned - n_returned;
	initStringInfo(&rest->end);
}

void
key_range_execute(KeyStore *store, const RangeRequest *request, StringInfo buf, RangeRest *rest)
{
	Collector	collector = {
		.store = store, .request = request, .context = CurrentMemoryContext
	};
	bool		with_values = !request->count_only &&
		(!request->keys_only || request->target == SORT_VALUE);

	if (is_in_order(request))
		collector.buf = buf;
	collector.may_stop = request->limit > 0 && collector.buf != NULL &&
		!has_filters(request);
	collector.in_parts = rest != NULL && collector.buf != NULL;
	if (request->count_only)
		collector.uncounted = request->range.key;
	else
		key_store_scan(store, &request->range, Max(request->revision, 0), with_values,
					   collect, &collector);
	if (rest != NULL && collector.next.data != NULL)
		measure_rest(store, &collector, rest);
	if (collector.uncounted.data != NULL)
	{
		KeyRange	uncounted = {collector.uncounted, request->range.end};

		collector.count += key_store_count(store, &uncounted, request->revision);
	}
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
	if (rest == NULL || collector.next.data == NULL)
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
		key_store_scan(store, &rest->request.range, rest->request.revision,
					   !rest->request.keys_only, collect, &collector);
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
