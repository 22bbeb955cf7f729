-- Usage and quotas by key prefix; see src/state/keys/key_quota.h.

CREATE OR REPLACE FUNCTION store.set_quota
(
	prefix bytea,
	max_keys bigint DEFAULT NULL,
	max_size text DEFAULT NULL
)
RETURNS void
LANGUAGE C VOLATILE
AS 'MODULE_PATHNAME', 'store_set_quota';
COMMENT ON FUNCTION store.set_quota IS
	'count the etcd keys with a prefix, and replace their limits; null sets no limit';

CREATE OR REPLACE FUNCTION store.remove_quota(prefix bytea)
RETURNS boolean
LANGUAGE C VOLATILE
AS 'MODULE_PATHNAME', 'store_remove_quota';
COMMENT ON FUNCTION store.remove_quota IS 'remove a quota, and return whether it existed';

CREATE OR REPLACE FUNCTION store_internal.quotas()
RETURNS TABLE (prefix text, keys bigint, max_keys bigint, bytes bigint, max_bytes bigint,
	is_nearly_full boolean)
LANGUAGE C STABLE PARALLEL RESTRICTED ROWS 100
AS 'MODULE_PATHNAME', 'store_quotas';
COMMENT ON FUNCTION store_internal.quotas IS 'the rows of store.quotas';

CREATE OR REPLACE VIEW store.quotas AS SELECT * FROM store_internal.quotas();
COMMENT ON VIEW store.quotas IS 'the prefixes of store.set_quota(), with their usage and limits';
COMMENT ON COLUMN store.quotas.prefix IS 'key prefix, in the escape format of bytea';
COMMENT ON COLUMN store.quotas.keys IS 'number of keys with the prefix';
COMMENT ON COLUMN store.quotas.max_keys IS 'limit of that; null if there is none';
COMMENT ON COLUMN store.quotas.bytes IS 'uncompressed size of those keys and their values';
COMMENT ON COLUMN store.quotas.max_bytes IS 'limit of that; null if there is none';
COMMENT ON COLUMN store.quotas.is_nearly_full IS 'whether 90% of either limit is used';
