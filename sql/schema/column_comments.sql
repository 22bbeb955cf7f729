-- Descriptions of the columns of the data tables, and of the relations that repeat these columns.

COMMENT ON COLUMN store.resources.api_group IS
	'the part of apiVersion before the slash; empty for the core group';
COMMENT ON COLUMN store.resources.version IS 'the version part of apiVersion';
COMMENT ON COLUMN store.resources.kind IS 'as in the object';
COMMENT ON COLUMN store.resources.namespace IS 'null for cluster-scoped objects';
COMMENT ON COLUMN store.resources.name IS 'metadata.name';
COMMENT ON COLUMN store.resources.object IS 'the object, with server-managed metadata';
COMMENT ON COLUMN store.resources.uid IS 'metadata.uid';
COMMENT ON COLUMN store.resources.create_revision IS 'the resource version at which it was created';
COMMENT ON COLUMN store.resources.resource_version IS
	'metadata.resourceVersion: the log index of its last change';
COMMENT ON COLUMN store.resources.generation IS
	'metadata.generation: counts changes of spec; for registered kinds, as in Kubernetes';
COMMENT ON COLUMN store.resources.labels IS
	'metadata.labels, for the index; null if there are none';
COMMENT ON COLUMN store.resources.owners IS
	'uids of its owners, and its own while its deletion waits for what depends on it; null if'
	' there are none';
COMMENT ON COLUMN store.resources.expires_at IS 'when its time to live ends; null if it does not';

COMMENT ON COLUMN store.events.resource_version IS 'the log index of the change';
COMMENT ON COLUMN store.events.type IS 'ADDED, MODIFIED or DELETED';
COMMENT ON COLUMN store.events.api_group IS 'as in store.resources';
COMMENT ON COLUMN store.events.version IS 'as in store.resources';
COMMENT ON COLUMN store.events.kind IS 'as in store.resources';
COMMENT ON COLUMN store.events.namespace IS 'as in store.resources';
COMMENT ON COLUMN store.events.name IS 'as in store.resources';
COMMENT ON COLUMN store.events.object IS 'the object after the change; for DELETED its last state';
COMMENT ON COLUMN store.events.reason IS 'reason given by the write';
COMMENT ON COLUMN store.events.at IS 'time of the request, by the receiving member''s clock';
COMMENT ON COLUMN store.events.ordinal IS 'position among the changes of one transaction, from 0';
COMMENT ON COLUMN store.events.previous_version IS
	'the resource version before the change; null if there was none';

COMMENT ON COLUMN store.keys.key IS 'the key, as written by the client';
COMMENT ON COLUMN store.keys.value IS 'the value, as written by the client';
COMMENT ON COLUMN store.keys.create_revision IS 'revision at which it was created';
COMMENT ON COLUMN store.keys.mod_revision IS 'revision of its last change';
COMMENT ON COLUMN store.keys.version IS 'how often it was written since it was created';
COMMENT ON COLUMN store.keys.lease IS 'lease that it belongs to; 0: none';
COMMENT ON COLUMN store.keys.origin IS
	'etcd prefix of the API server; this and the following columns are null for other keys';
COMMENT ON COLUMN store.keys.api_group IS 'as in store.resources';
COMMENT ON COLUMN store.keys.kind_version IS 'the version of its kind, like v1';
COMMENT ON COLUMN store.keys.kind IS 'as in store.resources';
COMMENT ON COLUMN store.keys.namespace IS 'as in store.resources';
COMMENT ON COLUMN store.keys.name IS 'as in store.resources';
COMMENT ON COLUMN store.keys.uid IS 'as in store.resources';
COMMENT ON COLUMN store.keys.generation IS 'as in store.resources';
COMMENT ON COLUMN store.keys.labels IS 'as in store.resources';

COMMENT ON COLUMN store.leases.id IS 'number of the lease';
COMMENT ON COLUMN store.leases.ttl IS 'granted TTL in seconds';
COMMENT ON COLUMN store.leases.granted_at IS 'when it was granted';
COMMENT ON COLUMN store.leases.role IS 'role of the client that asked for it';

COMMENT ON COLUMN store.key_events.revision IS 'revision of the change';
COMMENT ON COLUMN store.key_events.ordinal IS 'position among the changes of that revision';
COMMENT ON COLUMN store.key_events.key IS 'the key that changed';
COMMENT ON COLUMN store.key_events.deleted IS 'whether it was deleted';
COMMENT ON COLUMN store.key_events.at IS 'when the change was proposed';
COMMENT ON COLUMN store.key_events.previous_value IS
	'the value before the change; null if there was no such key';
COMMENT ON COLUMN store.key_events.previous_create_revision IS 'create_revision before the change';
COMMENT ON COLUMN store.key_events.previous_mod_revision IS 'mod_revision before the change';
COMMENT ON COLUMN store.key_events.previous_version IS 'version before the change';
COMMENT ON COLUMN store.key_events.previous_lease IS 'lease before the change';
COMMENT ON COLUMN store.key_events.origin IS 'as in store.keys';
COMMENT ON COLUMN store.key_events.api_group IS 'as in store.keys';
COMMENT ON COLUMN store.key_events.kind_version IS 'as in store.keys';
COMMENT ON COLUMN store.key_events.kind IS 'as in store.keys';
COMMENT ON COLUMN store.key_events.namespace IS 'as in store.keys';
COMMENT ON COLUMN store.key_events.name IS 'as in store.keys';

COMMENT ON COLUMN store.objects.origin IS 'sql, or the etcd prefix of the API server';
COMMENT ON COLUMN store.objects.key IS 'the key in store.keys; null if it was written by SQL';

COMMENT ON COLUMN store.states.previous IS 'the object before the change; null if there was none';

-- A relation comes after those that it repeats.
DO $$
DECLARE
	pair text[];
	statement text;
BEGIN
	FOREACH pair SLICE 1 IN ARRAY '{{states, events}, {objects, resources},
		{writable_resources, resources},
		{object_events, events}, {object_states, states},
		{retained_events, events}, {retained_states, states}, {retained_key_events, key_events},
		{retained_events_all, events}, {retained_events_all, states},
		{event_history, events}, {state_history, states}, {key_history, key_events}}'::text[]
	LOOP
		FOR statement IN
			SELECT format('COMMENT ON COLUMN store.%I.%I IS %L', pair[1], attname,
				col_description(original.attrelid, original.attnum))
			FROM pg_attribute AS copy JOIN pg_attribute AS original USING (attname)
			WHERE copy.attrelid = ('store.' || pair[1])::regclass AND copy.attnum > 0
				AND original.attrelid = ('store.' || pair[2])::regclass
		LOOP
			EXECUTE statement;
		END LOOP;
	END LOOP;
END
$$;
COMMENT ON COLUMN store.object_events.origin IS 'as in store.objects';
COMMENT ON COLUMN store.object_states.origin IS 'as in store.objects';
