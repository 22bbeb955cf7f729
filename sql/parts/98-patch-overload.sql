
------------------------------------------------------------------------------
-- Before release 0.1, the eleventh argument of store.patch() was the subresource; now it is
-- the TTL.  An untyped literal in that position resolves to this overload, which accepts both.
------------------------------------------------------------------------------

CREATE FUNCTION store.patch
(
	kind text,
	name text,
	patch jsonb,
	namespace text,
	api_version text,
	type text,
	expected bigint,
	reason text,
	field_manager text,
	force boolean,
	ttl_or_subresource text
)
RETURNS store.result
LANGUAGE sql VOLATILE PARALLEL UNSAFE
RETURN CASE WHEN ttl_or_subresource ~* '[0-9]|infinity'
	THEN store.patch(kind, name, patch, namespace, api_version, type, expected, reason,
		field_manager, force, ttl => ttl_or_subresource::interval)
	ELSE store.patch(kind, name, patch, namespace, api_version, type, expected, reason,
		field_manager, force, subresource => ttl_or_subresource) END;
COMMENT ON FUNCTION
	store.patch(text, text, jsonb, text, text, text, bigint, text, text, boolean, text) IS
	'store.patch() with eleven positional arguments: the last is the TTL if it contains a digit,'
	' otherwise the subresource';
