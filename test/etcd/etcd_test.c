/*
 * etcd_test.c
 *	  Units of store-etcd that need neither a client nor a member: protobuf, JSON,
 *	  and the index of ranges against a list that looks at all of them.
 *
 * Usage: etcd_test [SEED]
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "endpoint/json.h"
#include "endpoint/range_index.h"

static int	n_failed;

static void
check(bool is_good, const char *name)
{
	printf("%s - %s\n", is_good ? "ok" : "not ok", name);
	n_failed += !is_good;
}

/* ----------------------------------------------------------------- protobuf */

/* Read a message to its end; false if it is malformed. */
static bool
is_message(const uint8_t *bytes, size_t length)
{
	ProtobufReader reader = protobuf_reader(bytes, length);
	ProtobufField field;

	while (protobuf_next(&reader, &field))
		continue;
	return !reader.is_malformed;
}

static void
test_protobuf(void)
{
	static const uint64_t numbers[] = {1, 127, 128, UINT32_MAX, INT64_MAX, UINT64_MAX};
	static const uint8_t endless[] = {8, 255, 255, 255, 255, 255, 255, 255, 255, 255, 255, 1};
	static const uint8_t too_long[] = {10, 5, 'a'};
	static const uint8_t no_number[] = {0, 1};
	static const uint8_t group[] = {11, 12};
	static const uint8_t fixed[] = {13, 1, 0, 0, 0, 17, 2, 0, 0, 0, 0, 0, 0, 0};
	uint8_t		bytes[64];
	bool		is_good = true;

	for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++)
	{
		uint8_t    *end = protobuf_write_integer(bytes, 64, numbers[i]);
		ProtobufReader reader = protobuf_reader(bytes, (size_t) (end - bytes));
		ProtobufField field;

		is_good &= (size_t) (end - bytes) == protobuf_integer_size(64, numbers[i]) &&
			protobuf_next(&reader, &field) && field.number == 64 && field.value == numbers[i] &&
			!protobuf_next(&reader, &field) && !reader.is_malformed;
		/* no part of it is taken for the whole */
		for (size_t length = 1; length < (size_t) (end - bytes); length++)
			is_good &= !is_message(bytes, length);
	}
	check(is_good, "numbers come back");
	check(protobuf_write_integer(bytes, 1, 0) == bytes && protobuf_integer_size(1, 0) == 0,
		  "zero is not written");
	check(!is_message(endless, sizeof(endless)), "a number of more than 64 bits is refused");
	check(!is_message(too_long, sizeof(too_long)), "a length beyond the end is refused");
	check(!is_message(no_number, sizeof(no_number)), "a field number of zero is refused");
	check(!is_message(group, sizeof(group)), "groups are refused");
	check(is_message(fixed, sizeof(fixed)), "numbers of fixed size are read");
}

/* --------------------------------------------------------------------- JSON */

/* Turn JSON into a message and that into JSON again. */
static bool
becomes(const char *path, const char *json, const char *expected)
{
	const Message *message = method_by_json_path(path)->request;
	JsonWriter	writer;
	Buffer		bytes = {0};
	Buffer		text = {0};
	const char *error;
	bool		is_good;

	if (!json_read(message, (const uint8_t *) json, strlen(json), &bytes, &error))
		buffer_append_string(&text, error);
	else
	{
		json_writer_init(&writer, message, bytes.data, bytes.length);
		/* a byte at a time, to stop at each place */
		while (json_write(&writer, &text, text.length + 1))
			continue;
	}
	buffer_append(&text, "", 1);
	is_good = strcmp((char *) text.data, expected) == 0;
	if (!is_good)
		printf("# %s\n# became   %s\n# expected %s\n", json, (char *) text.data, expected);
	buffer_free(&bytes);
	buffer_free(&text);
	return is_good;
}

/* Say whether JSON is no PutRequest. */
static bool
is_refused(const char *json)
{
	Buffer		bytes = {0};
	const char *error;
	bool		is_good = json_read(method_by_json_path("/v3/kv/put")->request,
									(const uint8_t *) json, strlen(json), &bytes, &error);

	buffer_free(&bytes);
	return !is_good;
}

static void
test_json(void)
{
	char		deep[1000] = "";
	JsonScan	scan = {0};
	const char *two = " {\"a\":\"}\\\"{\",\"b\":[{}]}{\"c\":1}";
	bool		is_good = true;

	check(becomes("/v3/kv/put", "{\"key\":\"Zm9v\",\"value\":\"\",\"lease\":\"9\"}",
				  "{\"key\":\"Zm9v\",\"value\":\"\",\"lease\":\"9\"}"), "bytes and a long number");
	check(becomes("/v3/kv/put", " { \"prevKv\" : true , \"lease\" : -1 , \"x\" : [ {\"y\":null} ] } ",
				  "{\"prev_kv\":true,\"lease\":\"-1\"}"), "the other spelling, and unknown fields");
	check(becomes("/v3/kv/range", "{\"sort_order\":\"DESCEND\",\"sort_target\":3,\"key\":\"-_8\"}",
				  "{\"sort_order\":\"DESCEND\",\"sort_target\":\"MOD\",\"key\":\"+/8=\"}"),
		  "enums by name or number, base64 for URLs");
	check(becomes("/v3/kv/txn", "{\"success\":[{\"request_put\":{\"key\":\"YQ==\"}},"
				  "{\"requestTxn\":{\"compare\":[{\"version\":0}]}}],\"failure\":[]}",
				  "{\"success\":[{\"request_put\":{\"key\":\"YQ==\"}},"
				  "{\"request_txn\":{\"compare\":[{\"version\":\"0\"}]}}]}"), "a nested transaction");
	check(becomes("/v3/auth/authenticate", "{\"name\":\"\\u00e4\\ud83d\\ude00\\n\\\"\"}",
				  "{\"name\":\"\xc3\xa4\xf0\x9f\x98\x80\\u000a\\\"\"}"), "escapes in strings");
	check(becomes("/v3/kv/put", "{\"lease\":-9.223372036854775807e18}",
				  "{\"lease\":\"-9223372036854775807\"}"), "a number with an exponent is exact");
	check(becomes("/v3/kv/put", "", "{}"), "nothing is an empty message");
	for (size_t i = 0; i < strlen("{\"key\":\"Zm9v\"}"); i++)
	{
		char		part[32] = "";

		memcpy(part, "{\"key\":\"Zm9v\"}", i);
		is_good &= i == 0 || is_refused(part);
	}
	for (size_t i = 0; i < 100; i++)
		memcpy(deep + 5 * i, "{\"a\":", 5);
	is_good &= becomes("/v3/kv/put", deep, "JSON nested too deeply");
	is_good &= becomes("/v3/kv/put", "{\"lease\":\"9223372036854775808\"}", "invalid value of a field");
	is_good &= becomes("/v3/kv/put", "{\"key\":\"?\"}", "invalid base64");
	is_good &= becomes("/v3/kv/put", "{} {}", "more than one value");
	check(is_good, "what is no message is refused");

	for (size_t length = 0; length < 22; length++)
		is_good &= json_scan(&scan, (const uint8_t *) two, length) == 0;
	check(is_good && json_scan(&scan, (const uint8_t *) two, strlen(two)) == 22,
		  "the end of a value is found in a stream");
}

/* ------------------------------------------------------------------- ranges */

#define N_RANGES	200

typedef struct Range
{
	RangeNode	node;
	uint8_t		key[3];
	uint8_t		end[3];
	int			n_found;
	bool		is_in;
} Range;

static void
count_range(RangeNode *node, void *context)
{
	(void) context;
	((Range *) node)->n_found++;
}

/* Make a key of up to three letters, few of which there are. */
static size_t
random_key(uint8_t *key)
{
	size_t		length = (size_t) random() % 4;

	for (size_t i = 0; i < 3; i++)
		key[i] = (uint8_t) ('a' + random() % 3);
	return length;
}

static void
test_ranges(void)
{
	static Range ranges[N_RANGES];
	RangeNode  *root = NULL;
	bool		is_good = true;

	for (int round = 0; round < 20000; round++)
	{
		Range	   *range = &ranges[random() % N_RANGES];
		uint8_t		key[3];
		size_t		length = random_key(key);

		if (range->is_in)
			range_remove(&root, &range->node);
		else
		{
			range->node.key = range->key;
			range->node.key_length = random_key(range->key);
			range->node.end = random() % 8 == 0 ? NULL : range->end;
			range->node.end_length = random_key(range->end);
			range_insert(&root, &range->node);
		}
		range->is_in = !range->is_in;
		range_find(root, &(KeySpan) {key, length, key, length}, count_range, NULL);
		for (int i = 0; i < N_RANGES; i++)
		{
			const RangeNode *node = &ranges[i].node;
			bool		has_key = ranges[i].is_in &&
				key_compare(node->key, node->key_length, key, length) <= 0 &&
				(node->end == NULL || key_compare(node->end, node->end_length, key, length) > 0);

			is_good &= ranges[i].n_found == has_key;
			ranges[i].n_found = 0;
		}
	}
	check(is_good, "the index finds the ranges of a key, each once, and no others");
}

int
main(int argc, char **argv)
{
	unsigned int seed = argc > 1 ? (unsigned int) strtoul(argv[1], NULL, 10) :
		(unsigned int) time(NULL);

	printf("# seed %u\n", seed);
	srandom(seed);
	test_protobuf();
	test_json();
	test_ranges();
	return n_failed > 0;
}
