-- LISTEN that resumes after a failure.  It is a procedure, because LISTEN takes effect at COMMIT.

CREATE OR REPLACE PROCEDURE store.listen(channel text, after text DEFAULT NULL)
LANGUAGE C
AS 'MODULE_PATHNAME', 'store_listen';
COMMENT ON PROCEDURE store.listen IS
	'listen to a channel, and get each event after a payload or resource version exactly once';
