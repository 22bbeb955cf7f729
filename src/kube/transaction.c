/*-------------------------------------------------------------------------
 *
 * transaction.c
 *	  What a transaction does: compares, a branch, many changes at one index.
 *
 * The operations of the branch taken run in order, each on what those before
 * it have left: the newest change of the same key if there is one, else what
 * is stored.  Nothing is written meanwhile, so a refusal, which refuses the
 * whole transaction, has nothing to undo.
 *
 * The changes so far are found by a hash of their key.  Its seed is the log index, so
 * that a client cannot prepare keys that collide.  No result depends on it.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "port/pg_bitutils.h"
#include "kube/resource.h"
#include "kube/transaction.h"
#include "kube/work.h"

/* Each operation beyond TXN_MAX_PARTS adds the price of a small object to the budget. */
#define PART_STEPS	80000
#define PART_BYTES	8192

typedef struct Evaluation
{
	const Command *txn;
	int64		index;
	const pg_uuid_t *cluster_id;
	TxnLookup	lookup;
	TxnChange  *changes;
	int			n_changes;
	TxnChange **newest;			/* of each key, with linear probing */
	uint32		n_slots;		/* a power of 2, above the number of operations */
} Evaluation;

static bool
compare_holds(const Command *compare, bool exists, const StoredObject *stored)
{
	if (compare->existence != EXISTENCE_ANY)
		return exists == (compare->existence == EXISTENCE_REQUIRED);
	if (compare->has_expected)
		return exists && stored->resource_version == compare->expected;
	return exists && memcmp(compare->uid.data, stored->uid.data, UUID_LEN) == 0;
}

static TxnChange **
find_slot(const Evaluation *evaluation, const ResourceKey *key)
{
	for (uint64 i = key_hash(key, evaluation->index);; i++)
	{
		TxnChange **slot = &evaluation->newest[i % evaluation->n_slots];

		if (*slot == NULL || key_equals(&(*slot)->command.key, key))
			return slot;
	}
}

/* Return the resource as the operations so far have left it. */
static bool
find_current(Evaluation *evaluation, const ResourceKey *key, StoredObject *current)
{
	const TxnChange *change = *find_slot(evaluation, key);

	if (change != NULL)
	{
		*current = change->outcome.after;
		return change->outcome.event != EVENT_DELETED;
	}
	if (!evaluation->lookup(key, NULL, true, current))
		return false;
	work_make(VARSIZE(current->object));
	return true;
}

/* Refuse the transaction because of its operation number "number". */
static void
refuse_at(Outcome *outcome, const Outcome *refusal, const char *branch, int number)
{
	*outcome = *refusal;
	outcome->detail = refusal->detail ?
		psprintf("%s[%d]: %s", branch, number, refusal->detail) :
		psprintf("This is %s[%d] of the transaction.", branch, number);
}

/* Do one operation; false if it is refused, and so is all. */
static bool
perform(Evaluation *evaluation, const Command *part, const char *branch, Outcome *outcome)
{
	TxnChange  *change = &evaluation->changes[evaluation->n_changes];
	int			number = evaluation->n_changes;
	StoredObject schema = {0};
	ResourceKey of_schema;

	memset(change, 0, sizeof(*change));
	change->command = *part;
	change->command.time = evaluation->txn->time;
	change->command.reason = evaluation->txn->reason;
	change->ordinal = number;
	change->existed = find_current(evaluation, &part->key, &change->before);

	if (rules_schema_key(&change->command, change->existed ? &change->before : NULL,
						 &of_schema))
		(void) find_current(evaluation, &of_schema, &schema);
	rules_apply(&change->command, change->existed ? &change->before : NULL,
				schema.object, evaluation->index, number, true, evaluation->cluster_id,
				&change->outcome);
	if (change->outcome.op == OUTCOME_REFUSED)
	{
		refuse_at(outcome, &change->outcome, branch, number);
		return false;
	}
	if (change->outcome.after.object != NULL)
		work_make(VARSIZE(change->outcome.after.object));	/* its copy in the results */
	if (change->outcome.event != EVENT_NONE)
		*find_slot(evaluation, &part->key) = change;
	evaluation->n_changes++;
	return true;
}

/* Make [{"op": ..., "object": ...}, ...]; no object if there is none. */
static Jsonb *
make_results(const Evaluation *evaluation)
{
	JsonbValue	array;

	array_init(&array, evaluation->n_changes);
	for (int i = 0; i < evaluation->n_changes; i++)
	{
		const Outcome *outcome = &evaluation->changes[i].outcome;
		Fields		fields;
		JsonbValue	value;

		fields_init(&fields, 2);
		fields_set_string(&fields, "op", outcome_op_name(outcome->op));
		if (outcome->after.object != NULL)
		{
			JsonbToJsonbValue(outcome->after.object, &value);
			fields_set(&fields, "object", &value);
		}
		fields_value(&fields, &value);
		array_add(&array, &value);
	}
	return value_close(&array, 0);
}

static TxnChange *
evaluate(const Command *txn, uint32 n_most, int64 index, const pg_uuid_t *cluster_id,
		 TxnLookup lookup, Outcome *outcome, int *n_changes)
{
	Evaluation	evaluation = {txn, index, cluster_id, lookup};
	const TxnParts *parts = &txn->parts;
	Size		position = 0;
	Command		part;
	bool		succeeded = true;

	*n_changes = 0;
	evaluation.changes = palloc(sizeof(TxnChange) * n_most);
	evaluation.n_slots = pg_nextpower2_32(2 * n_most);
	evaluation.newest = palloc0(sizeof(TxnChange *) * evaluation.n_slots);
	for (uint32 i = 0; i < parts->n_compares && txn_next(txn, &position, &part); i++)
	{
		StoredObject stored;

		/* after the first that does not hold the others are only passed over */
		if (succeeded)
			succeeded = compare_holds(&part, lookup(&part.key, part.manager, false, &stored),
									  &stored);
	}

	for (uint32 i = 0; txn_next(txn, &position, &part); i++)
	{
		if ((i < parts->n_success) == succeeded &&
			!perform(&evaluation, &part, succeeded ? "success" : "failure", outcome))
			return NULL;
	}

	memset(outcome, 0, sizeof(*outcome));
	outcome->op = succeeded ? OUTCOME_TXN_SUCCESS : OUTCOME_TXN_FAILURE;
	outcome->results = make_results(&evaluation);
	*n_changes = evaluation.n_changes;
	return evaluation.changes;
}

TxnChange *
txn_apply(const Command *txn, int64 index, const pg_uuid_t *cluster_id,
		  TxnLookup lookup, Outcome *outcome, int *n_changes)
{
	uint32		n_most = Max(Max(txn->parts.n_success, txn->parts.n_failure), 1);
	int64		n_extra = Max((int64) n_most - TXN_MAX_PARTS, 0);
	TxnChange  *changes;

	work_begin();
	work.steps -= n_extra * PART_STEPS;
	work.bytes -= n_extra * PART_BYTES;
	changes = evaluate(txn, n_most, index, cluster_id, lookup, outcome, n_changes);
	work.steps += n_extra * PART_STEPS;
	work.bytes += n_extra * PART_BYTES;
	return changes;
}
