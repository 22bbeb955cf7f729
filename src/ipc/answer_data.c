/*-------------------------------------------------------------------------
 *
 * answer_data.c
 *	  Where the data of a large answer lies until its client takes it.
 *
 * The area is inside the main shared memory segment (as in pgstat_shmem.c), and
 * does not grow: to make a segment for it can fail with an ERROR, which loses what
 * was allocated so far.  A segment that belongs to one answer leaves nothing
 * behind.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "ipc/answer_data.h"

#include "base/compat.h"
#include "storage/lwlock.h"
#include "utils/memutils.h"
#include "utils/resowner.h"

#define AREA_NAME	"store answers"
#define AREA_SIZE	(1024 * 1024)

typedef struct AnswerDataShared
{
	int			tranche;
	char		area[FLEXIBLE_ARRAY_MEMBER];	/* MAXALIGNed */
} AnswerDataShared;

#define AREA_OFFSET	MAXALIGN(offsetof(AnswerDataShared, area))

static AnswerDataShared *shared = NULL;
static dsa_area *area = NULL;

static void
init_memory(void)
{
	shared->tranche = LWLockNewTrancheId(AREA_NAME);
	area = dsa_create_in_place((char *) shared + AREA_OFFSET, AREA_SIZE, shared->tranche, NULL);
	dsa_set_size_limit(area, AREA_SIZE);
	dsa_pin(area);
	dsa_detach(area);
	area = NULL;
}

const SharedMemory answer_data_memory = {
	.name = AREA_NAME,
	.address = (void **) &shared,
	.size = AREA_OFFSET + AREA_SIZE,
	.init = init_memory
};

void
answer_data_attach(void)
{
	MemoryContext oldcontext;

	if (area != NULL)
		return;
	LWLockRegisterTranche(shared->tranche, AREA_NAME);
	oldcontext = MemoryContextSwitchTo(TopMemoryContext);
	area = dsa_attach_in_place((char *) shared + AREA_OFFSET, NULL);
	dsa_pin_mapping(area);
	MemoryContextSwitchTo(oldcontext);
}

/* Fill a segment, which stays when the resources of this process are released. */
static dsm_handle
make_segment(const char *bytes, Size length)
{
	dsm_segment *segment = dsm_create(length, 0);

	memcpy(dsm_segment_address(segment), bytes, length);
	dsm_pin_segment(segment);
	return dsm_segment_handle(segment);
}

/*
 * Store the data, with an ERROR caught without a subtransaction: dsm_create()
 * holds no lock then, and the rest belongs to a resource owner of our own.
 */
char *
answer_data_put(const char *bytes, Size length, AnswerData *data)
{
	MemoryContext caller = CurrentMemoryContext;
	ResourceOwner outer = CurrentResourceOwner;
	ResourceOwner owner;
	char	   *volatile problem = NULL;

	*data = NO_ANSWER_DATA;
	data->pointer = dsa_allocate_extended(area, length, DSA_ALLOC_NO_OOM | DSA_ALLOC_HUGE);
	if (DsaPointerIsValid(data->pointer))
	{
		memcpy(dsa_get_address(area, data->pointer), bytes, length);
		return NULL;
	}

	owner = ResourceOwnerCreate(outer, "store answer");
	CurrentResourceOwner = owner;
	PG_TRY();
	{
		data->segment = make_segment(bytes, length);
	}
	PG_CATCH();
	{
		problem = take_error(caller)->message;
	}
	PG_END_TRY();
	CurrentResourceOwner = outer;
	ResourceOwnerRelease(owner, RESOURCE_RELEASE_BEFORE_LOCKS, false, false);
	ResourceOwnerDelete(owner);
	return problem;
}

void
answer_data_read(const AnswerData *data, char *bytes, Size length)
{
	dsm_segment *segment;

	if (DsaPointerIsValid(data->pointer))
	{
		memcpy(bytes, dsa_get_address(area, data->pointer), length);
		return;
	}
	segment = dsm_attach(data->segment);
	if (segment == NULL)
		elog(ERROR, "an answer is not in shared memory any more");
	memcpy(bytes, dsm_segment_address(segment), length);
	dsm_detach(segment);
}

void
answer_data_free(const AnswerData *data)
{
	if (DsaPointerIsValid(data->pointer))
		dsa_free(area, data->pointer);
	if (data->segment != DSM_HANDLE_INVALID)
		dsm_unpin_segment(data->segment);
}
