-- Backup snapshots.

CREATE OR REPLACE FUNCTION store.snapshot()
RETURNS SETOF bytea
LANGUAGE C VOLATILE
AS 'MODULE_PATHNAME', 'store_snapshot';
COMMENT ON FUNCTION store.snapshot IS
	'a consistent backup of resources, keys, leases and etcd users, as the chunks of one file';

CREATE OR REPLACE FUNCTION store.snapshot_with_history()
RETURNS SETOF bytea
LANGUAGE C VOLATILE
AS 'MODULE_PATHNAME', 'store_snapshot_with_history';
COMMENT ON FUNCTION store.snapshot_with_history IS
	'store.snapshot() with the recent history and that retained by kind';

CREATE OR REPLACE FUNCTION store.restore_snapshot(path text, dry_run boolean DEFAULT false)
RETURNS bigint
LANGUAGE C VOLATILE
SET store.request_timeout = '5min'
AS 'MODULE_PATHNAME', 'store_restore_snapshot';
COMMENT ON FUNCTION store.restore_snapshot IS
	'found a new cluster on this empty node from a snapshot file; returns its revision';
