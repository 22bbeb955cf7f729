-- What a user would build instead of the store: a table, its history, and notifications.
CREATE SEQUENCE revisions;
CREATE TABLE objects
(
	kind text COLLATE "C",
	namespace text COLLATE "C",
	name text COLLATE "C",
	revision bigint NOT NULL,
	object jsonb NOT NULL,
	PRIMARY KEY (kind, namespace, name)
) WITH (fillfactor = 70);
CREATE TABLE history (LIKE objects, at timestamptz NOT NULL, PRIMARY KEY (revision));
CREATE INDEX ON history (kind, namespace, name, revision);

CREATE FUNCTION record_change() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
	INSERT INTO history VALUES (NEW.*, now());
	PERFORM pg_notify('objects', NEW.object::text);
	RETURN NULL;
END
$$;
CREATE TRIGGER record_change AFTER INSERT OR UPDATE ON objects
	FOR EACH ROW EXECUTE FUNCTION record_change();

INSERT INTO objects
SELECT 'ConfigMap', 'bench', 'key' || n, nextval('revisions'), configmap(n, 0)
FROM generate_series(1, 2000) AS n;

CREATE ROLE writer LOGIN;
GRANT SELECT, INSERT, UPDATE ON objects, history TO writer;
GRANT USAGE ON revisions TO writer;
