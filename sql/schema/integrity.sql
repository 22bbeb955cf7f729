-- The integrity check, and the repair of a damaged member.

CREATE OR REPLACE FUNCTION store.check_integrity
(
	parts text[] DEFAULT '{state,history,log}',
	OUT part text,
	OUT relation text,
	OUT problem text
)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE ROWS 1
AS 'MODULE_PATHNAME', 'store_check_integrity';
COMMENT ON FUNCTION store.check_integrity IS
	'check the pages, indexes and rows on this server now; no row means that they are intact';

CREATE OR REPLACE FUNCTION store_internal.integrity_status
(
	OUT damaged boolean,
	OUT checking boolean,
	OUT last_check timestamptz,
	OUT last_check_duration interval,
	OUT cases bigint,
	OUT repairs bigint
)
LANGUAGE C VOLATILE PARALLEL SAFE
AS 'MODULE_PATHNAME', 'store_integrity_status';
COMMENT ON FUNCTION store_internal.integrity_status IS 'the row of store.integrity';

CREATE OR REPLACE VIEW store.integrity AS SELECT * FROM store_internal.integrity_status();
COMMENT ON VIEW store.integrity IS 'the background integrity check and the repairs of this server';
COMMENT ON COLUMN store.integrity.damaged IS 'whether damage was found and is not repaired yet';
COMMENT ON COLUMN store.integrity.checking IS 'whether a check has begun and not ended';
COMMENT ON COLUMN store.integrity.last_check IS 'when a check last completed without findings';
COMMENT ON COLUMN store.integrity.last_check_duration IS 'how long that check took, with pauses';
COMMENT ON COLUMN store.integrity.cases IS 'number of rows ever added to store.damage_log';
COMMENT ON COLUMN store.integrity.repairs IS 'number of automatic repairs ever begun';

CREATE OR REPLACE FUNCTION store_internal.damage_cases
(
	OUT found_at timestamptz,
	OUT node_id bigint,
	OUT applied_index bigint,
	OUT evidence text,
	OUT repair_at timestamptz,
	OUT resolved_at timestamptz
)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL SAFE ROWS 32
AS 'MODULE_PATHNAME', 'store_damage_cases';
COMMENT ON FUNCTION store_internal.damage_cases IS 'the rows of store.damage_log';

CREATE OR REPLACE VIEW store.damage_log AS SELECT * FROM store_internal.damage_cases();
COMMENT ON VIEW store.damage_log IS 'the last 32 times that this server was found damaged';
COMMENT ON COLUMN store.damage_log.found_at IS 'when the member was taken out of service';
COMMENT ON COLUMN store.damage_log.node_id IS 'its member ID then, unless that was unreadable';
COMMENT ON COLUMN store.damage_log.applied_index IS 'its applied index then';
COMMENT ON COLUMN store.damage_log.evidence IS 'the first finding; the server log may have more';
COMMENT ON COLUMN store.damage_log.repair_at IS 'when an automatic repair began, if one did';
COMMENT ON COLUMN store.damage_log.resolved_at IS 'when the member served again';

CREATE OR REPLACE FUNCTION store_internal.raft_approve_repair
(
	cluster_id uuid,
	name text,
	is_resumed boolean
)
RETURNS boolean
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_raft_approve_repair';
COMMENT ON FUNCTION store_internal.raft_approve_repair IS
	'on the leader: verify that the cluster can do without the data of a damaged member';
