-- The state and the problems of this server, for programs.

CREATE OR REPLACE FUNCTION store.member_state
(
	OUT state text,
	OUT cluster_id uuid,
	OUT node_id bigint,
	OUT problems jsonb
)
LANGUAGE C VOLATILE PARALLEL SAFE
AS 'MODULE_PATHNAME', 'store_member_state';
COMMENT ON FUNCTION store.member_state IS
	'the state of this server in its cluster, and the rows of store.problems at the same moment';

CREATE OR REPLACE VIEW store.problems AS
	SELECT problem.* FROM store.member_state(), jsonb_to_recordset(problems)
		AS problem (code text, severity text, members text[], objects text[], message text);
COMMENT ON VIEW store.problems IS 'the problems that store.health() summarizes, with stable codes';
COMMENT ON COLUMN store.problems.code IS 'name of the problem, which is the same in all releases';
COMMENT ON COLUMN store.problems.severity IS 'WARNING or CRITICAL';
COMMENT ON COLUMN store.problems.members IS 'names of the members concerned, if any';
COMMENT ON COLUMN store.problems.objects IS 'the roles, settings or other objects concerned';
COMMENT ON COLUMN store.problems.message IS 'description for people; its wording can change';
