/*-------------------------------------------------------------------------
 *
 * seeds.c
 *	  Valid encodings for the fuzzers to start from.
 *
 *		seeds DIRECTORY
 *
 * Writes files into a folder of DIRECTORY for each target.  They are the same
 * every time, so they need not be kept.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <sys/stat.h>

#include "protocol/etcd_wire.h"
#include "protocol/protobuf.h"
#include "record.h"
#include "kube/jsonb_object.h"
#include "kube/kubernetes_protobuf.h"
#include "samples.h"
#include "stubs.h"

#define SEEDS_PER_TARGET 24

static const char *directory;

static void
write_seed(const char *target, int number, const void *bytes, Size length)
{
	char	   *folder = psprintf("%s/%s", directory, target);
	char	   *path = psprintf("%s/seed%02d", folder, number);
	FILE	   *file;

	(void) mkdir(folder, 0777);
	file = fopen(path, "wb");
	if (file == NULL || fwrite(bytes, 1, length, file) != length || fclose(file) != 0)
	{
		perror(path);
		exit(1);
	}
}

static void
random_message(StringInfo buf)
{
	MessageOrigin origin;
	struct raft_message raft;
	LogEntry	entries[5];
	int			n_entries = below(5);
	int			i;

	memset(&origin, 7, sizeof(origin));
	if (below(4) > 0)
	{
		LogEntry   *raft_entries = random_raft(&raft);

		message_encode_raft(buf, &origin, &raft, raft_entries);
		return;
	}
	if (below(4) == 0)
	{
		message_encode_address(buf, below(2) == 0 ? MESSAGE_HELLO : MESSAGE_REACHED,
							   &origin, 1, 2, random_string(1, 100));
		return;
	}
	if (below(4) == 0)
	{
		message_encode_digest(buf, &origin, 1, 2, 1 + below(1000), below(1000));
		return;
	}
	for (i = 0; i < n_entries; i++)
		random_entry(&entries[i], false);
	message_encode_forward(buf, &origin, 1, 2, 3, entries, n_entries);
}

static void
append_random(StringInfo buf, int n_bytes)
{
	while (n_bytes-- > 0)
		appendStringInfoChar(buf, (char) below(256));
}

/* A member, and operations on it, some of them with whole messages. */
static void
random_operations(StringInfo buf)
{
	int			i;

	append_random(buf, 4);
	for (i = 0; i < 20; i++)
	{
		StringInfoData message;

		if (below(4) > 0)
		{
			append_random(buf, 20);
			continue;
		}
		initStringInfo(&message);
		random_message(&message);
		if (message.len > 4000)
			continue;
		appendStringInfoChar(buf, 0);
		appendStringInfoChar(buf, (char) (message.len & 0xff));
		appendStringInfoChar(buf, (char) (message.len >> 8));
		appendBinaryStringInfo(buf, message.data, message.len);
	}
}

/* Steps of a recording, with one event of each type. */
static void
random_steps(StringInfo buf)
{
	struct raft_record_step step;
	struct raft_event event;
	int			type;

	for (type = RAFT_TIMER; type <= RAFT_AWAITED; type++)
	{
		memset(&step, 0, sizeof(step));
		memset(&event, 0, sizeof(event));
		event.type = type;
		event.now_ms = 1000 * type;
		event.random = pg_prng_uint64(&prng);
		if (type == RAFT_RECEIVED)
		{
			(void) random_raft(&event.u.received.message);
			event.u.received.message.to = 1;
			event.u.received.n_configs = below(2);
		}
		else if (type != RAFT_CONFIG_PROPOSED)
		{
			event.u.position.index = below(3);
			event.u.position.term = below(3);
		}
		step.event_size = raft_record_event_size(&event);
		appendBinaryStringInfo(buf, (char *) &step, sizeof(step));
		appendBinaryStringInfo(buf, (char *) &event, step.event_size);
	}
}

/*
 * Requests of etcd's clients: to the program by HTTP and in JSON, behind a byte that chooses
 * the method, and as the server gets them.
 */
static void
write_requests(void)
{
	static const char put[] = "\x0a\x01" "a\x12\x01" "b\x20\x01";
	static const char txn[] = "\x0a\x05\x1a\x01" "a\x20\x01\x12\x05\x12\x03\x0a\x01" "a"
		"\x1a\x07\x0a\x05\x0a\x01" "a\x20\x01";
	static const char *const json[] = {
		"\x01{\"key\":\"YQ==\",\"value\":\"Yg==\",\"lease\":0.70e+1,\"prev_kv\":true}",
		"\x03{\"compare\":[{\"key\":\"YQ==\",\"target\":\"MOD\",\"mod_revision\":\"1\"}],"
		"\"success\":[{\"request_range\":{\"key\":\"YQ==\"}}]}"
	};
	static const char *const http[] = {
		"POST /v3/kv/put HTTP/1.1\r\nContent-Length: 2\r\n\r\n{}GET /health HTTP/1.0\r\n\r\n",
		"POST /v3/watch HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n0\r\n\r\n",
		"GET /v3/watch HTTP/1.1\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n"
		"Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n"
	};
	static const char frames[] = "\x01\x82\0\0\0\0*a\x89\x81\0\0\0\0p\x80\x81\0\0\0\0b"
		"\x81\x82\0\0\0\0{}\x88\x80\0\0\0\0";
	static const char stamps[] = "\x0a\x0b\x0a\x01" "a\x10\x01\x18\x02\x20\x03\x28\x04";
	static const char hash[] =
		"JDJhJDA0JGFhYWFhYWFhYWFhYWFhYWFhYWFhYWFhYWFhYWFhYWFhYWFhYWFhYWFhYWFhYWFhYWFhYWFh";

	write_seed("websocket", 0, frames, sizeof(frames) - 1);
	write_seed("migration", 0, stamps, sizeof(stamps) - 1);
	write_seed("migration", 1, hash, sizeof(hash) - 1);
	write_seed("etcd", 0, put, sizeof(put) - 1);
	write_seed("etcd", 1, txn, sizeof(txn) - 1);
	for (int i = 0; i < lengthof(json); i++)
		write_seed("json", i, json[i], strlen(json[i]));
	for (int i = 0; i < lengthof(http); i++)
		write_seed("http1", i, http[i], strlen(http[i]));
}

/* A token, and commands that set up root, enable authentication, use a role and renew a token. */
static void
write_credentials(void)
{
	static const char token[] = {ETCD_TOKEN_OF_USER, '6', '1', '.', '7', 'f', '.', '0', '0'};
	static const char commands[] =
		"\x0b\x0a\x04root\x12\x01v\x20\x03"
		"\x0e\x0a\x04root\x12\x04root\x20\x06"
		"\x02\x20\x01"
		"\x05\x0a\x01r\x20\x08"
		"\x0c\x0a\x01r\x12\x05\x08\x02\x12\x01k\x20\x0a"
		"\x0b\x0a\x04root\x12\x01r\x20\x06"
		"\x08\x0a\x01r\x12\x01k\x20\x0b"
		"\x05\x0a\x01r\x20\x09"
		"\x14\x12\x10\x0a\x07\x12\x01s\x18\x01\x20\x01\x12\x05\x0a\x01t\x28\x09\x20\x0c";

	write_seed("token", 0, token, sizeof(token));
	write_seed("auth", 0, commands, sizeof(commands) - 1);
}

/* A backup snapshot with a history record and a cluster ID. */
static void
write_backup(void)
{
	char		file[512 + 32] = "STORESNP\0\0\0\2" "\0\0\0\0\0\0\0\7" "\0\0\0\0\0\0\0\0"
		"\0\0\0\0\0\0\0\3" "\0\0\0\0\0\0\0\0"
		"\11" "\0\0\0\11history.x" "\0\0\0\1n" "\0\0\0\10abcdefgh"
		"\4" "\0\0\0\10snapshot" "\0\0\0\12cluster_id"
		"\0\0\0\44" "01234567-89ab-cdef-0123-456789abcdef";

	file[512 - sizeof(int64) - 1] = file[512 - 1] = 1;
	write_seed("backup", 0, file, sizeof(file));
}

static void
append_field(StringInfo buf, int number, const void *data, int length)
{
	uint8		head[PROTOBUF_MAX_TAG + PROTOBUF_MAX_VARINT];

	appendBinaryStringInfo(buf, (char *) head, protobuf_write_head(head, number, length) - head);
	appendBinaryStringInfo(buf, data, length);
}

/* Fields that may be messages, too, in which there are others. */
static void
append_fields(StringInfo buf, int depth)
{
	for (int number = 1; number < 12; number++)
	{
		StringInfoData inner;

		initStringInfo(&inner);
		if (depth > 0 && coin())
			append_fields(&inner, depth - 1);
		else
			appendStringInfoString(&inner, random_string(0, 9));
		if (coin())
			append_field(buf, number, inner.data, inner.len);
	}
}

/* A key of an API server, behind its length, and the object there. */
static void
random_stored_object(StringInfo buf)
{
	static const char key[] = "/registry/things/space/name";
	static const char json[] = "{\"apiVersion\": \"v1\", \"kind\": \"Thing\", \"metadata\": {\"name\":"
		" \"name\", \"namespace\": \"space\", \"labels\": {\"a\": \"b\"}}, \"spec\": [-1.5e3, null, \"\\u00e9\"]}";
	static const char cbor[] = "\331\331\367\244JapiVersionBv1DkindEThingHmetadata\242DnameDname"
		"InamespaceEspaceDspec\205\071\003\347\371\076\001\326Babb\303\251\366";
	static const char *const values[] = {json, cbor, "k8s:enc:aescbc:v1:key:data"};
	static const char metadata[] = "\012\004name\032\005space\132\006\012\001a\022\001b";
	const char *name = NULL;
	const char *slash;
	StringInfoData type_meta;
	StringInfoData object;

	appendStringInfoChar(buf, strlen(key));
	appendStringInfoString(buf, key);
	if (below(2) == 0)
	{
		appendStringInfoString(buf, values[below(lengthof(values))]);
		return;
	}
	while (name == NULL)
		name = kubernetes_kind(below(256));
	slash = strrchr(name, '/');
	initStringInfo(&type_meta);
	append_field(&type_meta, 1, name, slash - name);
	append_field(&type_meta, 2, slash + 1, strlen(slash + 1));
	initStringInfo(&object);
	append_field(&object, 1, metadata, strlen(metadata));
	append_fields(&object, 3);
	appendBinaryStringInfo(buf, "k8s", 4);
	append_field(buf, 1, type_meta.data, type_meta.len);
	append_field(buf, 2, object.data, object.len);
}

int
main(int argc, char **argv)
{
	const char *channel = "store//registry:apps#0123456789ab:shop/key";
	const char *members = "a=a.example:5432, b=10.0.0.2,c=[::1]:5433";
	int			i;

	if (argc != 2 || sigsetjmp(error_caught, 0) != 0)
	{
		fprintf(stderr, "usage: seeds DIRECTORY\n");
		return 2;
	}
	directory = argv[1];
	pg_prng_seed(&prng, 1);
	write_requests();
	write_credentials();
	write_backup();
	write_seed("initial_cluster", 0, members, strlen(members));
	write_seed("channel", 0, channel, strlen(channel));

	for (i = 0; i < SEEDS_PER_TARGET; i++)
	{
		StringInfoData buf;
		Command		command;
		Membership	membership;
		Jsonb	   *object = random_object();

		write_seed("jsonb", i, object, VARSIZE(object));

		initStringInfo(&buf);
		random_command(&command);
		command_encode(&buf, &command);
		write_seed("command", i, buf.data, buf.len);

		resetStringInfo(&buf);
		random_membership(&membership);
		membership_encode(&buf, &membership);
		write_seed("membership", i, buf.data, buf.len);

		resetStringInfo(&buf);
		random_message(&buf);
		write_seed("message", i, buf.data, buf.len);

		resetStringInfo(&buf);
		random_stored_object(&buf);
		write_seed("object", i, buf.data, buf.len);

		resetStringInfo(&buf);
		random_operations(&buf);
		write_seed("raft", i, buf.data, buf.len);

		resetStringInfo(&buf);
		random_steps(&buf);
		write_seed("record", i, buf.data, buf.len);
	}
	return 0;
}
