/*-------------------------------------------------------------------------
 *
 * batch.c
 *	  etcd_call(), etcd_calls() of schema store_internal: calls of etcd's API, their messages
 *	  as bytes.
 *
 * Calls that come together share what they can: one barrier and one snapshot for all that
 * read, one way to the raft worker and back for all that write.  Each is judged by its own
 * client's role, has its own entry in the log, and its own outcome, errors included.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "api/api.h"
#include "api/etcd/methods.h"

#include "access/xact.h"
#include "catalog/pg_type.h"
#include "base/clock.h"
#include "base/compat.h"
#include "base/freed_memory.h"
#include "funcapi.h"
#include "ipc/damage.h"
#include "miscadmin.h"
#include "port/pg_bswap.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/inval.h"
#include "utils/resowner.h"

STORE_FUNCTION(store_etcd_call);
STORE_FUNCTION(store_etcd_calls);

/*
 * In place of a status: an error follows, its SQLSTATE and its message; or a part of an answer
 * that is OK, behind the number of bytes that come in later parts.  A program that reads them
 * hands them on, and has other work between the parts.
 */
#define IS_ERROR		'\xFF'
#define IS_PART			'\xFD'
#define PART_HEAD		(1 + sizeof(uint32))

/* Commands that are submitted together, for each may replace a large value, and their bytes. */
#define MAX_TOGETHER	100
#define TOGETHER_BYTES	(256 * 1024)

/* The answers on their way. */
typedef struct Rows
{
	EtcdCall   *calls;
	int			n;
	int			n_done;
	Size		sent;			/* of what there is of the next one's message */
	bool		in_parts;		/* parts of that message have been sent */
	EtcdView	view;			/* open while an answer has a rest */
} Rows;

static void carry_out(EtcdCall *calls, int n, EtcdView *view);

/* Answer what can be answered here, and make the commands of the others. */
static void
perform_all(EtcdCall *calls, int n, EtcdView *view)
{
	for (int i = 0; i < n; i++)
	{
		calls[i].view = view;
		etcd_perform(&calls[i]);
	}
	etcd_lease_finish(calls, n);
	if (calls[0].rest.length == 0)
		etcd_close_view(view);
}

/*
 * Return how many of the calls, at least one, to submit together: so much that others' writes
 * need not wait for long behind them.
 */
static int
count_together(EtcdCall *const *calls, int n)
{
	Size		length = calls[0]->command.len;
	int			i = 1;

	while (i < Min(n, MAX_TOGETHER) && !calls[i - 1]->may_take_long && !calls[i]->may_take_long &&
		   (length += calls[i]->command.len) <= TOGETHER_BYTES)
		i++;
	return i;
}

/*
 * Submit the commands, as many at a time as go together and have slots, and have take() make
 * an answer of what becomes of each.
 */
static void
submit_all(EtcdCall *calls, int n, void (*take) (EtcdCall *call, const Answer *answer))
{
	WriteRequest *writes = palloc0(n * sizeof(WriteRequest));
	EtcdCall  **callers = palloc(n * sizeof(EtcdCall *));
	int			n_writes = 0;
	int			n_begun;

	for (int i = 0; i < n; i++)
	{
		if (calls[i].answer != (Datum) 0)
			continue;
		writes[n_writes].data = calls[i].command.data;
		writes[n_writes].length = calls[i].command.len;
		callers[n_writes++] = &calls[i];
	}
	for (int first = 0; first < n_writes; first += n_begun)
	{
		n_begun = request_begin_writes(&writes[first],
									   count_together(&callers[first], n_writes - first));
		request_call_writes(&writes[first], n_begun);
	}
	for (int i = 0; i < n_writes; i++)
		take(callers[i], &writes[i].answer);
}

static void
take_or_raise(EtcdCall *call, const Answer *answer)
{
	request_check_write(answer);
	etcd_finish_write(call, answer);
}

static EtcdCall
make_call(Datum method, Datum request, const char *role)
{
	bytea	   *bytes = DatumGetByteaPP(request);

	return (EtcdCall) {
		.method = TextDatumGetCString(method),
		.request = {VARDATA_ANY(bytes), VARSIZE_ANY_EXHDR(bytes)},
		.role = role,
		.is_external = true
	};
}

Datum
etcd_call(EtcdCall *call)
{
	EtcdView	view = {0};

	carry_out(call, 1, &view);
	return call->answer;
}

Datum
store_etcd_call(PG_FUNCTION_ARGS)
{
	EtcdCall	call = make_call(PG_GETARG_DATUM(0), PG_GETARG_DATUM(1),
								 text_to_cstring(PG_GETARG_TEXT_PP(2)));

	return etcd_call(&call);
}

/* ------------------------------------------------------------------------
 * Several calls
 * ------------------------------------------------------------------------
 */

static Datum
answer_of_error(const ErrorData *error)
{
	return CStringGetTextDatum(psprintf("%c%s%s", IS_ERROR, unpack_sql_state(error->sqlerrcode),
										error->message));
}

/*
 * Perform calls in a subtransaction.  An ERROR ends all of them; it is the answer of each if
 * it is the store's, which then cannot answer any, or if there is only one.  Otherwise
 * returns false.  Nothing has been submitted yet, so the calls can be tried again.
 */
static bool
try_calls(EtcdCall *calls, int n)
{
	MemoryContext caller = CurrentMemoryContext;
	ResourceOwner owner = CurrentResourceOwner;
	volatile bool done = true;

	BeginInternalSubTransaction(NULL);
	MemoryContextSwitchTo(caller);
	PG_TRY();
	{
		EtcdView	view = {0};

		perform_all(calls, n, &view);
		ReleaseCurrentSubTransaction();
	}
	PG_CATCH();
	{
		ErrorData  *error = take_error(caller);

		RollbackAndReleaseCurrentSubTransaction();
		if (error->sqlerrcode == ERRCODE_QUERY_CANCELED)
			ReThrowError(error);
		damage_note_error(error);
		MemoryContextSwitchTo(caller);
		done = n == 1 || ERRCODE_TO_CATEGORY(error->sqlerrcode) ==
			ERRCODE_TO_CATEGORY(ERRCODE_STORE_UNAVAILABLE);
		for (int i = 0; i < n && done; i++)
			calls[i].answer = answer_of_error(error);
	}
	PG_END_TRY();
	MemoryContextSwitchTo(caller);
	CurrentResourceOwner = owner;
	return done;
}

static void
take_answer_or_error(EtcdCall *call, const Answer *answer)
{
	MemoryContext caller = CurrentMemoryContext;

	PG_TRY();
	{
		take_or_raise(call, answer);
	}
	PG_CATCH();
	{
		call->answer = answer_of_error(take_error(caller));
	}
	PG_END_TRY();
}

/* Take an array apart that must have n elements, or any number if that is -1. */
static void
array_argument(FunctionCallInfo fcinfo, int argno, Oid type, Datum **elements, bool **nulls,
			   int *n)
{
	int			n_found;

	deconstruct_array(PG_GETARG_ARRAYTYPE_P(argno), type, -1, false, TYPALIGN_INT, elements,
					  nulls, &n_found);
	if (*n >= 0 && n_found != *n)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("each call needs a method, a request and a role")));
	*n = n_found;
}

static EtcdCall *
call_arguments(FunctionCallInfo fcinfo, int *n)
{
	Datum	   *methods;
	Datum	   *requests;
	Datum	   *roles;
	bool	   *nulls[3];
	const char *own_role = GetUserNameFromId(GetUserId(), false);
	EtcdCall   *calls;

	*n = -1;
	array_argument(fcinfo, 0, TEXTOID, &methods, &nulls[0], n);
	array_argument(fcinfo, 1, BYTEAOID, &requests, &nulls[1], n);
	array_argument(fcinfo, 2, TEXTOID, &roles, &nulls[2], n);
	calls = palloc0(*n * sizeof(EtcdCall));
	for (int i = 0; i < *n; i++)
	{
		if (nulls[0][i] || nulls[1][i])
			ereport(ERROR,
					(errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED),
					 errmsg("methods and requests must not be null")));
		calls[i] = make_call(methods[i], requests[i],
							 nulls[2][i] ? own_role : TextDatumGetCString(roles[i]));
	}
	return calls;
}

static void
perform_and_submit(EtcdCall *calls, int n, EtcdView *view, bool is_alone)
{
	if (is_alone)
		perform_all(calls, n, view);
	else if (n > 0 && !try_calls(calls, n))
	{
		for (int i = 0; i < n; i++)
			(void) try_calls(&calls[i], 1);
	}
	submit_all(calls, n, is_alone ? take_or_raise : take_answer_or_error);
}

/*
 * Carry out calls once.  One alone needs no subtransaction: its ERROR is the statement's.
 *
 * Writes that the state machine refused because users or roles had changed are authorized again
 * and repeated.  After store.request_timeout the client gets that refusal.
 */
static void
attempt(EtcdCall *calls, int n, EtcdView *view, bool is_alone)
{
	uint64		deadline_ms = monotonic_ms() + store_request_timeout;
	EtcdCall   *stale = NULL;

	perform_and_submit(calls, n, view, is_alone);
	for (;;)
	{
		int			n_stale = 0;

		for (int i = 0; i < n; i++)
		{
			if (!calls[i].is_stale)
				continue;
			if (stale == NULL)
				stale = palloc(n * sizeof(EtcdCall));
			stale[n_stale++] = calls[i];
		}
		if (n_stale == 0 || deadline_left_ms(deadline_ms) == 0)
			return;

		/* The view has the clients as they were identified before the change. */
		*view = (EtcdView) {0};
		for (int i = 0; i < n_stale; i++)
			stale[i].is_stale = false;
		AcceptInvalidationMessages();
		perform_and_submit(stale, n_stale, view, is_alone);
		for (int i = 0, next = 0; i < n; i++)
		{
			if (calls[i].is_stale)
				calls[i] = stale[next++];
		}
	}
}

/* Carry out calls, and repeat those that had to wait for a large deletion. */
static void
carry_out(EtcdCall *calls, int n, EtcdView *view)
{
	attempt(calls, n, view, n == 1);
	for (int i = 0; i < n; i++)
	{
		while (calls[i].awaited_index != 0 && etcd_postpone(&calls[i]))
		{
			calls[i].awaited_index = 0;
			*view = (EtcdView) {0};
			attempt(&calls[i], 1, view, n == 1);
		}
	}
}

/* Make the next row: an answer, or a part of one that is long. */
static Datum
next_row(Rows *rows)
{
	EtcdCall   *call = &rows->calls[rows->n_done];
	bytea	   *answer = (bytea *) DatumGetPointer(call->answer);
	Size		left = VARSIZE(answer) - VARHDRSZ - 1 - rows->sent;
	Size		length = left < 2 * KEY_PART_BYTES || VARDATA(answer)[0] != ETCD_OK ?
		left : KEY_PART_BYTES;
	Size		behind = left - length + call->rest.length;
	bytea	   *row = answer;

	if (behind > 0 || rows->in_parts)
	{
		uint32		rest = pg_hton32(behind);

		row = palloc(VARHDRSZ + PART_HEAD + length);
		SET_VARSIZE(row, VARHDRSZ + PART_HEAD + length);
		VARDATA(row)[0] = IS_PART;
		memcpy(VARDATA(row) + 1, &rest, sizeof(rest));
		memcpy(VARDATA(row) + PART_HEAD, VARDATA(answer) + 1 + rows->sent, length);
	}
	rows->sent += length;
	rows->in_parts = (behind > 0);
	if (behind == 0)
	{
		rows->n_done++;
		rows->sent = 0;
	}
	return PointerGetDatum(row);
}

/* Make more of an answer if all that there is of it has been sent. */
static void
refill(Rows *rows)
{
	EtcdCall   *call = &rows->calls[rows->n_done];

	if (rows->sent == 0 || call->rest.length == 0 ||
		rows->sent < VARSIZE(DatumGetPointer(call->answer)) - VARHDRSZ - 1)
		return;
	etcd_continue(call);
	rows->sent = 0;
	if (call->rest.length == 0)
		etcd_close_view(&rows->view);
}

/* Close what is open when not all rows were wanted. */
static void
end_early(Datum rows)
{
	etcd_close_view(&((Rows *) DatumGetPointer(rows))->view);
}

Datum
store_etcd_calls(PG_FUNCTION_ARGS)
{
	ExprContext *expression;
	FuncCallContext *context;
	Rows	   *rows;
	MemoryContext caller;

	if (SRF_IS_FIRSTCALL())
	{
		context = SRF_FIRSTCALL_INIT();
		caller = MemoryContextSwitchTo(context->multi_call_memory_ctx);
		keep_freed_memory();
		rows = context->user_fctx = palloc0(sizeof(Rows));
		rows->calls = call_arguments(fcinfo, &rows->n);
		expression = ((ReturnSetInfo *) fcinfo->resultinfo)->econtext;
		RegisterExprContextCallback(expression, end_early, PointerGetDatum(rows));

		/* Without a subtransaction, an answer can be made while it is sent. */
		if (rows->n == 1)
			rows->calls[0].in_parts = true;
		carry_out(rows->calls, rows->n, &rows->view);
		MemoryContextSwitchTo(caller);
	}
	context = SRF_PERCALL_SETUP();
	rows = context->user_fctx;
	if (rows->n_done < rows->n)
	{
		caller = MemoryContextSwitchTo(context->multi_call_memory_ctx);
		refill(rows);
		MemoryContextSwitchTo(caller);
		SRF_RETURN_NEXT(context, next_row(rows));
	}
	expression = ((ReturnSetInfo *) fcinfo->resultinfo)->econtext;
	UnregisterExprContextCallback(expression, end_early, PointerGetDatum(rows));
	SRF_RETURN_DONE(context);
}
