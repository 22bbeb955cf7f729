/*-------------------------------------------------------------------------
 *
 * applied_position.c
 *	  How far the log is applied to the tables.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "state/applied_position.h"

#include "state/table/table_writer.h"

const char *const marks_tables[2] = {"raft_applied_0", "raft_applied_1"};

bool
newest_mark(const char *name, Snapshot snapshot, AppliedPosition *position)
{
	TableReader reader;
	const Datum *values;
	bool		found;

	table_reader_open_at(&reader, table_oid(name), snapshot, 0);
	found = table_reader_next(&reader, BackwardScanDirection);
	values = reader.slot->tts_values;
	if (found)
		*position = (AppliedPosition)
	{
		DatumGetInt64(values[0]), DatumGetInt64(values[1]), DatumGetInt64(values[2]),
			DatumGetInt64(values[3]), DatumGetInt64(values[4]), DatumGetInt64(values[5])
	};
	table_reader_close(&reader);
	return found;
}

/* Read where the tables are, which is no secret to those who may read them. */
AppliedPosition
state_machine_position(Snapshot snapshot)
{
	AppliedPosition newest = {0};

	for (int i = 0; i < lengthof(marks_tables); i++)
	{
		AppliedPosition position;

		if (newest_mark(marks_tables[i], snapshot, &position) &&
			position.index > newest.index)
			newest = position;
	}
	return newest;
}
