-- The signatures of release 0.2, without "origin".  Users' views and functions that were bound to
-- them call them here.  Next to the current ones, they would make calls ambiguous.

CREATE OR REPLACE FUNCTION store_internal.history_start(kind text DEFAULT NULL)
RETURNS timestamptz
LANGUAGE sql STABLE PARALLEL RESTRICTED
BEGIN ATOMIC
	SELECT store.history_start(kind);
END;
COMMENT ON FUNCTION store_internal.history_start(text) IS
	'store.history_start() of release 0.2';

CREATE OR REPLACE FUNCTION store_internal.revision_at(at timestamptz, kind text DEFAULT NULL)
RETURNS bigint
LANGUAGE sql STABLE PARALLEL RESTRICTED
BEGIN ATOMIC
	SELECT store.revision_at(at, kind);
END;
COMMENT ON FUNCTION store_internal.revision_at(timestamptz, text) IS
	'store.revision_at() of release 0.2';

CREATE OR REPLACE FUNCTION store_internal.objects_at(revision bigint, kind text DEFAULT NULL)
RETURNS SETOF store.objects
LANGUAGE sql STABLE
BEGIN ATOMIC
	SELECT * FROM store.objects_at(revision, kind);
END;
COMMENT ON FUNCTION store_internal.objects_at(bigint, text) IS
	'store.objects_at() of release 0.2';

CREATE OR REPLACE FUNCTION store_internal.objects_at(at timestamptz, kind text DEFAULT NULL)
RETURNS SETOF store.objects
LANGUAGE sql STABLE
BEGIN ATOMIC
	SELECT * FROM store.objects_at(at, kind);
END;
COMMENT ON FUNCTION store_internal.objects_at(timestamptz, text) IS
	'store.objects_at() of release 0.2';

CREATE OR REPLACE FUNCTION store_internal.objects_at(at text, kind text DEFAULT NULL)
RETURNS SETOF store.objects
LANGUAGE sql STABLE
BEGIN ATOMIC
	SELECT * FROM store.objects_at(at, kind);
END;
COMMENT ON FUNCTION store_internal.objects_at(text, text) IS
	'store.objects_at() of release 0.2';

CREATE OR REPLACE FUNCTION store_internal.retain(kind text, duration interval,
	max_size text DEFAULT '1GB')
RETURNS void
LANGUAGE sql VOLATILE
BEGIN ATOMIC
	SELECT store.retain(kind, duration, max_size);
END;
COMMENT ON FUNCTION store_internal.retain(text, interval, text) IS
	'store.retain() of release 0.2';
