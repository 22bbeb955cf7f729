-- Joining, leaving and recovery.

CREATE OR REPLACE FUNCTION store.join(conninfo text)
RETURNS void
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_join';
COMMENT ON FUNCTION store.join IS
	'enter the cluster of the node at conninfo; returns when this node is a voter';

CREATE OR REPLACE FUNCTION store.rejoin(conninfo text DEFAULT NULL)
RETURNS void
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_rejoin';
COMMENT ON FUNCTION store.rejoin IS
	'rebuild this member from the rest of its cluster, or from the cluster at conninfo,'
	' keeping grants, policies, indexes and views; returns when it is a voter';

CREATE OR REPLACE FUNCTION store.keep_identity()
RETURNS void
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_keep_identity';
COMMENT ON FUNCTION store.keep_identity IS
	'resume a detached node as the same member; it must be the only and most recent instance of'
	' that member';

CREATE OR REPLACE FUNCTION store.restore_as_new_cluster()
RETURNS bigint
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_restore_as_new_cluster';
COMMENT ON FUNCTION store.restore_as_new_cluster IS
	'found a new cluster from the data of this detached, unjoined or only member';

CREATE OR REPLACE FUNCTION store.force_new_cluster()
RETURNS bigint
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_force_new_cluster';
COMMENT ON FUNCTION store.force_new_cluster IS
	'like store.restore_as_new_cluster(), even if other members serve or have later writes';

CREATE OR REPLACE FUNCTION store.detach(cluster_id uuid)
RETURNS void
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_detach';
COMMENT ON FUNCTION store.detach IS
	'stop this member of that cluster from voting and serving, and keep its data';

CREATE OR REPLACE FUNCTION store.recover_without_quorum(cluster_id uuid)
RETURNS bigint
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_recover_without_quorum';
COMMENT ON FUNCTION store.recover_without_quorum IS
	'found a new cluster from this survivor of a permanent quorum loss';

CREATE OR REPLACE FUNCTION store.leave()
RETURNS void
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_leave';
COMMENT ON FUNCTION store.leave IS 'remove this node from its cluster';

CREATE OR REPLACE FUNCTION store.remove_member(name text)
RETURNS void
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_remove_member';
COMMENT ON FUNCTION store.remove_member IS
	'take a member, running or not, out of the cluster';

CREATE OR REPLACE FUNCTION store.promote(name text)
RETURNS void
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_promote';
COMMENT ON FUNCTION store.promote IS
	'wait until a learner has caught up and is a voter';

CREATE OR REPLACE FUNCTION store.transfer_leadership(name text DEFAULT NULL)
RETURNS text
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'store_transfer_leadership';
COMMENT ON FUNCTION store.transfer_leadership IS 'transfer leadership; returns the new leader';
