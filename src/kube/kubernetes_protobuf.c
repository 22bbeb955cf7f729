/*-------------------------------------------------------------------------
 *
 * kubernetes_protobuf.c
 *	  Kubernetes' objects in protobuf.
 *
 * What is written is what Go's JSON has of the same object.  So a field that is not
 * in the message may be there with its zero value, and the other way round: the table
 * of types says which.
 *
 * Sources: k8s.io/apimachinery, pkg/runtime/generated.proto for what is around an
 * object, and the MarshalJSON functions of the types that have their own.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "kube/kubernetes_protobuf.h"

#include "common/base64.h"
#include "port/pg_bitutils.h"
#include "kube/json_reader.h"
#include "kube/stamps.h"

/* The fields of a message are in the order of a jsonb, and inline messages behind them. */
typedef struct KubernetesMessage
{
	uint64		always;			/* bits of fields that are written even if they are not there */
	uint16		first_field;
	uint16		first_number;	/* in field_of_number: that of number 0 */
	uint8		n_numbers;
	uint8		n_fields;		/* without the inline messages */
} KubernetesMessage;

typedef struct KubernetesKind
{
	const char *name;			/* apiVersion/kind */
	uint16		message;
} KubernetesKind;

#include "kube/kubernetes_types.inc"

#define MAX_FIELDS	64
#define NO_FIELD	255

/* Some fields of METADATA, which every object has. */
enum
{
	METADATA_NAME = 1,
	METADATA_NAMESPACE = 3,
	METADATA_UID = 5,
	METADATA_RESOURCE_VERSION = 6,
	METADATA_GENERATION = 7,
	METADATA_DELETION_TIMESTAMP = 9,
	METADATA_LABELS = 11
};

/*
 * An object is at most so many times as large as its value: absent fields may be
 * shown.  Beyond is nothing that an API server wrote.
 */
#define MAX_DECODED	(64 * 1024 * 1024)

typedef struct Decoder
{
	StringInfo	buf;
	const KubernetesClaims *claims; /* what is known of the object from elsewhere */
	const char *problem;		/* NULL: all is well; what is written after it is void */
} Decoder;

/* What a message has of a field. */
typedef struct Found
{
	ProtobufField last;
	const uint8_t *first;		/* its tag */
	const uint8_t *end;			/* of the message */
	int			count;
} Found;

static JEntry write_message(Decoder *decoder, int type, Bytes message, int depth);

static Bytes
name_of(const KubernetesField *field)
{
	const char *name = field_names + field->name;

	return (Bytes) {name + 1, (uint8) name[0]};
}

/* ------------------------------------------------------------------------
 * Single values
 * ------------------------------------------------------------------------
 */

static JEntry
write_text(Decoder *decoder, Bytes text)
{
	return jsonb_string(decoder->buf, jsonb_text(text));
}

static JEntry
write_base64(StringInfo buf, Bytes bytes)
{
	int			room = pg_b64_enc_len(bytes.length);
	const void *data = bytes.data;	/* of unsigned bytes since PostgreSQL 18 */

	enlargeStringInfo(buf, room);
	buf->len += pg_b64_encode(data, bytes.length, buf->data + buf->len, room);
	return JENTRY_ISSTRING;
}

/* Read fields as protobuf_read() does. */
static void
read_fields(Decoder *decoder, Bytes message, ProtobufField *fields, int n)
{
	if (!protobuf_read(message.data, message.length, fields, n))
		decoder->problem = "malformed protobuf";
}

/* Write a time: seconds since 1970, and nanoseconds; null without either. */
static JEntry
write_time(Decoder *decoder, Bytes message, bool with_micros)
{
	const int64 epoch = (int64) (POSTGRES_EPOCH_JDATE - UNIX_EPOCH_JDATE) * SECS_PER_DAY;
	const int64 limit = INT64CONST(400000000000);
	ProtobufField fields[3];
	char		text[TIME_TEXT_SIZE];
	int64		seconds;

	if (message.length == 0)
		return JENTRY_ISNULL;
	read_fields(decoder, message, fields, lengthof(fields));
	seconds = Max(Min((int64) fields[1].value, limit), -limit) - epoch;
	time_text(seconds * USECS_PER_SEC, text);
	if (with_micros)
		appendStringInfo(decoder->buf, "%.19s.%06dZ", text,
						 (int) (fields[2].value % 1000000000 / 1000));
	else
		appendStringInfoString(decoder->buf, text);
	return JENTRY_ISSTRING;
}

static JEntry
write_int_or_string(Decoder *decoder, Bytes message)
{
	ProtobufField fields[4];

	read_fields(decoder, message, fields, lengthof(fields));
	if (fields[1].value == 0)
		return jsonb_integer(decoder->buf, (int32) fields[2].value);
	return write_text(decoder, field_bytes(&fields[3]));
}

static JEntry
write_quantity(Decoder *decoder, Bytes message)
{
	ProtobufField fields[2];

	read_fields(decoder, message, fields, lengthof(fields));
	return write_text(decoder, fields[1].length == 0 ? (Bytes) {"0", 1} : field_bytes(&fields[1]));
}

static JEntry
write_raw(Decoder *decoder, Bytes message, int depth)
{
	ProtobufField fields[2];
	JsonNode   *nodes;
	JEntry		type = JENTRY_ISNULL;

	read_fields(decoder, message, fields, lengthof(fields));
	if (fields[1].length == 0)
		return type;
	nodes = json_parse(field_bytes(&fields[1]), depth);
	if (nodes == NULL || !json_append(decoder->buf, nodes, 0, &type))
		decoder->problem = "malformed JSON in protobuf";
	if (nodes != NULL)
		pfree(nodes);
	return type;
}

static JEntry
write_strings(Decoder *decoder, Bytes message)
{
	ProtobufReader counter = protobuf_reader(message.data, message.length);
	ProtobufReader reader = counter;
	ProtobufField field;
	JsonbWriter writer;
	int			n = 0;

	while (protobuf_next(&counter, &field))
		n += field.number == 1;
	jsonb_begin(decoder->buf, &writer, JB_FARRAY, n);
	while (protobuf_next(&reader, &field))
	{
		if (field.number == 1)
			jsonb_child(decoder->buf, &writer, write_text(decoder, field_bytes(&field)));
	}
	if (reader.is_malformed)
		decoder->problem = "malformed protobuf";
	return JENTRY_ISCONTAINER;
}

/* Write a value, or the zero value of its type if the field is empty. */
static JEntry
write_value(Decoder *decoder, const KubernetesField *field, const ProtobufField *value, int depth)
{
	FieldKind	kind = FIELD_KIND(field);
	Bytes		bytes = field_bytes(value);

	if (value->number != 0 && (value->type == PROTOBUF_BYTES) != (kind >= FIELD_STRING))
	{
		decoder->problem = "malformed protobuf";
		return JENTRY_ISNULL;
	}
	switch (kind)
	{
		case FIELD_BOOL:
			return value->value != 0 ? JENTRY_ISBOOL_TRUE : JENTRY_ISBOOL_FALSE;
		case FIELD_INT32:
		case FIELD_INT64:
			return jsonb_integer(decoder->buf, (int64) value->value);
		case FIELD_STRING:
			return write_text(decoder, bytes);
		case FIELD_BYTES:
			return write_base64(decoder->buf, bytes);
		case FIELD_MESSAGE:
			return write_message(decoder, field->message, bytes, depth + 1);
		case FIELD_STRINGS:
			return write_strings(decoder, bytes);
		case FIELD_TIME:
			return write_time(decoder, bytes, false);
		case FIELD_MICRO_TIME:
			return write_time(decoder, bytes, true);
		case FIELD_QUANTITY:
			return write_quantity(decoder, bytes);
		case FIELD_INT_OR_STRING:
			return write_int_or_string(decoder, bytes);
		case FIELD_RAW:
			return write_raw(decoder, bytes, depth + 1);
		case FIELD_INLINE:
			break;
	}
	return JENTRY_ISNULL;
}

/* ------------------------------------------------------------------------
 * Lists and maps: a field that is there more than once
 * ------------------------------------------------------------------------
 */

static bool
next_occurrence(ProtobufReader *reader, const KubernetesField *field, ProtobufField *value)
{
	while (protobuf_next(reader, value))
	{
		if (value->number == field->number)
			return true;
	}
	return false;
}

static JEntry
write_list(Decoder *decoder, const KubernetesField *field, const Found *found, int depth)
{
	ProtobufReader reader = protobuf_reader(found->first, found->end - found->first);
	ProtobufField value;
	JsonbWriter writer;

	jsonb_begin(decoder->buf, &writer, JB_FARRAY, found->count);
	for (int i = 0; i < found->count && next_occurrence(&reader, field, &value); i++)
		jsonb_child(decoder->buf, &writer, write_value(decoder, field, &value, depth + 1));
	return JENTRY_ISCONTAINER;
}

/* Write a map: each occurrence is a message of the key, field 1, and the value, 2. */
static JEntry
write_map(Decoder *decoder, const KubernetesField *field, const Found *found, int depth)
{
	ProtobufReader reader = protobuf_reader(found->first, found->end - found->first);
	JsonbKey	few[16];
	JsonbKey   *keys = few;
	ProtobufField few_values[lengthof(few)];
	ProtobufField *values = few_values;
	ProtobufField entry;
	JsonbWriter writer;
	int			n = 0;

	if (found->count > lengthof(few))
	{
		keys = palloc(found->count * sizeof(JsonbKey));
		values = palloc(found->count * sizeof(ProtobufField));
	}
	while (n < found->count && next_occurrence(&reader, field, &entry))
	{
		ProtobufField parts[3];

		read_fields(decoder, field_bytes(&entry), parts, lengthof(parts));
		keys[n] = (JsonbKey) {jsonb_text(field_bytes(&parts[1])), n};
		values[n++] = parts[2];
	}
	n = jsonb_sort_keys(keys, n);
	jsonb_begin(decoder->buf, &writer, JB_FOBJECT, n);
	for (int i = 0; i < n; i++)
		jsonb_child(decoder->buf, &writer, jsonb_string(decoder->buf, keys[i].name));
	for (int i = 0; i < n; i++)
		jsonb_child(decoder->buf, &writer,
					write_value(decoder, field, &values[keys[i].value], depth + 1));
	if (keys != few)
	{
		pfree(keys);
		pfree(values);
	}
	return JENTRY_ISCONTAINER;
}

/* ------------------------------------------------------------------------
 * Messages
 * ------------------------------------------------------------------------
 */

/* Return the place of a field among those of its message; NO_FIELD if it is not known. */
static int
field_at(const KubernetesMessage *type, uint64 number)
{
	return number < type->n_numbers ? field_of_number[type->first_number + number] : NO_FIELD;
}

/* Find what a message has of its fields, and note those that are there in *present. */
static void
scan_message(Decoder *decoder, const KubernetesMessage *type, const KubernetesField *of_type,
			 Bytes message, Found *found, uint64 *present)
{
	ProtobufReader reader = protobuf_reader(message.data, message.length);
	const uint8_t *start = reader.next;
	ProtobufField other;
	uint64		tag;

	for (; protobuf_next_tag(&reader, &tag); start = reader.next)
	{
		int			i = field_at(type, tag >> 3);
		bool		is_own = i != NO_FIELD && FIELD_KIND(&of_type[i]) != FIELD_INLINE;

		/* what is read where it stays is not copied */
		if (!protobuf_read_field(&reader, tag, is_own ? &found[i].last : &other))
			break;
		if (!is_own)
		{
			if (i != NO_FIELD)
				scan_message(decoder, &messages[of_type[i].message], of_type, field_bytes(&other),
							 found, present);
			continue;
		}
		if (!(*present & UINT64CONST(1) << i))
		{
			*present |= UINT64CONST(1) << i;
			found[i].first = start;
			found[i].end = reader.end;
			found[i].count = 0;
		}
		found[i].count++;
	}
	if (reader.is_malformed)
		decoder->problem = "malformed protobuf";
}

/* Let a message have this text in a field, unless there is none. */
static void
set_text(const KubernetesMessage *type, uint32 number, Bytes text, Found *found, uint64 *present)
{
	int			i = field_at(type, number);

	if (text.data == NULL || i == NO_FIELD)
		return;
	*present |= UINT64CONST(1) << i;
	found[i].last = (ProtobufField) {
		.number = number, .type = PROTOBUF_BYTES, .data = (const uint8_t *) text.data,
		.length = text.length
	};
}

/*
 * Set what an object has in JSON and not in its message: its type, whose fields are behind all
 * others, and what the key says of its metadata.  An API server also names the type of the
 * templates for claims in a StatefulSet.
 */
static void
set_names(const KubernetesClaims *claims, int number, int depth, Found *found, uint64 *present)
{
	const KubernetesMessage *type = &messages[number];
	bool		is_template = depth > 0 && number == CLAIM && claims->name.data != NULL;

	if (depth == 0 || is_template)
	{
		set_text(type, type->n_numbers - 2,
				 is_template ? (Bytes) {"PersistentVolumeClaim", 21} : claims->kind, found, present);
		set_text(type, type->n_numbers - 1,
				 is_template ? (Bytes) {"v1", 2} : claims->api_version, found, present);
	}
	else if (depth == 1 && number == METADATA)
	{
		set_text(type, METADATA_NAME, claims->name, found, present);
		set_text(type, METADATA_NAMESPACE, claims->namespace, found, present);
		set_text(type, METADATA_RESOURCE_VERSION, claims->resource_version, found, present);
	}
}

static JEntry
write_field(Decoder *decoder, const KubernetesField *field, const Found *found, int depth)
{
	static const ProtobufField zero = {0};

	if (found == NULL && ((field->flags & (FIELD_IS_LIST | FIELD_IS_MAP | FIELD_IS_POINTER)) ||
						  FIELD_KIND(field) == FIELD_BYTES))
		return JENTRY_ISNULL;
	if (field->flags & FIELD_IS_MAP)
		return write_map(decoder, field, found, depth);
	if (field->flags & FIELD_IS_LIST)
		return write_list(decoder, field, found, depth);
	return write_value(decoder, field, found ? &found->last : &zero, depth);
}

/*
 * Begin an object with the names of those fields of a message.  Messages of a type mostly have
 * the same fields, so the names are copied as they were written for another one.
 */
static void
begin_object(StringInfo buf, int number, uint64 written, JsonbWriter *writer)
{
	static struct
	{
		int			number;
		uint64		written;
		JsonbNames	names;
	}			all_known[256];
	const KubernetesField *of_type = &fields[messages[number].first_field];
	int			place = (written + number) * UINT64CONST(0x9E3779B97F4A7C15) >> 56;

	if (all_known[place].number == number && all_known[place].written == written &&
		all_known[place].names.length > 0)
	{
		jsonb_begin_with(buf, writer, &all_known[place].names);
		return;
	}
	jsonb_begin(buf, writer, JB_FOBJECT, pg_popcount64(written));
	for (uint64 rest = written; rest != 0; rest &= rest - 1)
		jsonb_child(buf, writer,
					jsonb_string(buf, name_of(&of_type[pg_rightmost_one_pos64(rest)])));
	jsonb_keep_names(buf, writer, &all_known[place].names);
	all_known[place].number = number;
	all_known[place].written = written;
}

/* Append a message as an object; depth: how many containers are around it. */
static JEntry
write_message(Decoder *decoder, int number, Bytes message, int depth)
{
	const KubernetesMessage *type = &messages[number];
	const KubernetesField *of_type = &fields[type->first_field];
	Found		found[MAX_FIELDS];
	uint64		present = 0;
	uint64		written = type->always;
	JsonbWriter writer;

	if (depth >= STORE_MAX_DEPTH || decoder->buf->len > MAX_DECODED)
		decoder->problem = "nested too deep, or too large";
	if (decoder->problem != NULL)
		return JENTRY_ISNULL;
	scan_message(decoder, type, of_type, message, found, &present);
	if (depth <= 1 || number == CLAIM)
		set_names(decoder->claims, number, depth, found, &present);
	for (uint64 rest = present & ~written; rest != 0; rest &= rest - 1)
	{
		int			i = pg_rightmost_one_pos64(rest);

		if ((of_type[i].flags & (FIELD_IS_LIST | FIELD_IS_MAP | FIELD_IS_POINTER)) != 0 ||
			found[i].last.value != 0 || found[i].last.length != 0)
			written |= UINT64CONST(1) << i;
	}
	begin_object(decoder->buf, number, written, &writer);
	for (uint64 rest = written; rest != 0; rest &= rest - 1)
	{
		int			i = pg_rightmost_one_pos64(rest);

		jsonb_child(decoder->buf, &writer,
					write_field(decoder, &of_type[i], present >> i & 1 ? &found[i] : NULL, depth));
	}
	return JENTRY_ISCONTAINER;
}

/* ------------------------------------------------------------------------
 * Objects
 * ------------------------------------------------------------------------
 */

/*
 * Read apiVersion and kind as they were stored; returns the object, with data NULL if it cannot
 * be read.
 */
static Bytes
open_envelope(Bytes envelope, Bytes *api_version, Bytes *kind)
{
	Decoder		decoder = {0};
	ProtobufField parts[4];
	ProtobufField type_meta[3];

	read_fields(&decoder, envelope, parts, lengthof(parts));
	read_fields(&decoder, field_bytes(&parts[1]), type_meta, lengthof(type_meta));
	*api_version = jsonb_text(field_bytes(&type_meta[1]));
	*kind = jsonb_text(field_bytes(&type_meta[2]));

	/* contentEncoding: the object is compressed, or the like, which no API server does */
	return decoder.problem != NULL || parts[3].length != 0 ? (Bytes) {NULL, 0} :
		field_bytes(&parts[2]);
}

int
kubernetes_type(Bytes api_version, Bytes kind)
{
	char		name[128];
	int			low = 0;
	int			high = lengthof(kinds);

	if (api_version.length + kind.length + 2 > sizeof(name))
		return -1;
	memcpy(name, api_version.data, api_version.length);
	name[api_version.length] = '/';
	memcpy(name + api_version.length + 1, kind.data, kind.length);
	name[api_version.length + 1 + kind.length] = '\0';
	while (low < high)
	{
		int			middle = (low + high) / 2;
		int			difference = strcmp(kinds[middle].name, name);

		if (difference == 0)
			return kinds[middle].message;
		if (difference < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return -1;
}

const KubernetesField *
kubernetes_field(int type, Bytes name)
{
	const KubernetesField *of_type = &fields[messages[type].first_field];

	for (int i = 0; i < messages[type].n_fields; i++)
	{
		Bytes		known = name_of(&of_type[i]);

		if (known.length == name.length && memcmp(known.data, name.data, name.length) == 0)
			return &of_type[i];
	}
	return NULL;
}

const char *
kubernetes_kind(int number)
{
	return number < lengthof(kinds) ? kinds[number].name : NULL;
}

static Jsonb *
decode_message(Bytes message, int type, const KubernetesClaims *claims, const char **problem)
{
	StringInfoData buf;
	Decoder		decoder = {.buf = &buf, .claims = claims};

	jsonb_open(&buf, 3 * message.length);
	(void) write_message(&decoder, type, message, 0);
	*problem = decoder.problem;
	return jsonb_close(&buf, decoder.problem == NULL);
}

Jsonb *
kubernetes_decode_protobuf(Bytes envelope, KubernetesClaims *claims, const char **problem)
{
	Bytes		api_version;
	Bytes		kind;
	Bytes		object = open_envelope(envelope, &api_version, &kind);
	int			type = kubernetes_type(api_version, kind);
	const char *ignored;
	Jsonb	   *decoded;

	if (claims->kind.data == NULL)
	{
		claims->api_version = api_version;
		claims->kind = kind;
	}
	*problem = "malformed protobuf";
	if (object.data == NULL)
		return NULL;
	if (type < 0)
		*problem = "of a kind that this release of store does not know";
	else if ((decoded = decode_message(object, type, claims, problem)) != NULL)
		return decoded;
	/* it has nothing but metadata */
	type = kubernetes_type((Bytes) {"v1", 2}, (Bytes) {"PartialObjectMetadata", 21});
	return decode_message(object, type, claims, &ignored);
}

void
kubernetes_read_claims(Bytes envelope, KubernetesClaims *claims)
{
	const KubernetesMessage *type = &messages[METADATA];
	const KubernetesField *of_type = &fields[type->first_field];
	const Found *labels;
	StringInfoData buf;
	Decoder		decoder = {.buf = &buf};
	Bytes		object = open_envelope(envelope, &claims->api_version, &claims->kind);
	ProtobufField parts[2];
	Found		found[MAX_FIELDS] = {0};
	uint64		present = 0;

	if (object.data == NULL)
		return;
	read_fields(&decoder, object, parts, lengthof(parts));
	scan_message(&decoder, type, of_type, field_bytes(&parts[1]), found, &present);
	if (decoder.problem != NULL)
		return;
	claims->name = field_bytes(&found[field_at(type, METADATA_NAME)].last);
	claims->namespace = field_bytes(&found[field_at(type, METADATA_NAMESPACE)].last);
	claims->uid = field_bytes(&found[field_at(type, METADATA_UID)].last);
	claims->generation = (int64) found[field_at(type, METADATA_GENERATION)].last.value;
	claims->is_terminating = found[field_at(type, METADATA_DELETION_TIMESTAMP)].last.length > 0;
	labels = &found[field_at(type, METADATA_LABELS)];
	if (labels->count > 0)
	{
		jsonb_open(&buf, 0);
		(void) write_map(&decoder, &of_type[field_at(type, METADATA_LABELS)], labels, 0);
		claims->labels = jsonb_close(&buf, decoder.problem == NULL);
	}
}
