-- Raising the revisions, for storectl; see src/membership/revision_clock.h.

CREATE OR REPLACE FUNCTION store_internal.advance_revisions(after_revision bigint)
RETURNS bigint
LANGUAGE C VOLATILE
SET store.request_timeout = '5min'
AS 'MODULE_PATHNAME', 'store_advance_revisions';
COMMENT ON FUNCTION store_internal.advance_revisions IS
	'found a new cluster from the only member, whose revisions continue after this one';

CREATE OR REPLACE FUNCTION store_internal.restore_snapshot
(
	path text,
	dry_run boolean,
	after_revision bigint
)
RETURNS bigint
LANGUAGE C VOLATILE
SET store.request_timeout = '5min'
AS 'MODULE_PATHNAME', 'store_restore_snapshot';
COMMENT ON FUNCTION store_internal.restore_snapshot IS
	'store.restore_snapshot(), with revisions that also continue after this one';
