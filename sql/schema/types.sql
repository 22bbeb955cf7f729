-- Types of arguments and results.

CREATE TYPE store.result AS
(
	op text,
	resource_version bigint,
	object jsonb
);
COMMENT ON TYPE store.result IS
	'what a write did: Created, Replaced, Patched, Deleted, DeletionPending, Unchanged or NoOp';

-- store.field() inherits this collation, so its indexes also serve comparisons with names.
CREATE DOMAIN store.field_path AS text[] COLLATE "C";
COMMENT ON DOMAIN store.field_path IS 'path to a field of an object, such as {spec,nodeName}';
