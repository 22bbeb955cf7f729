/*-------------------------------------------------------------------------
 *
 * kubernetes_object.c
 *	  Objects as API servers store them: in protobuf, JSON or CBOR.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "kube/kubernetes_object.h"

#include "kube/json_reader.h"
#include "kube/jsonb_object.h"
#include "kube/kubernetes_cbor.h"
#include "kube/kubernetes_key.h"
#include "kube/kubernetes_protobuf.h"
#include "kube/resource.h"
#include "kube/stamps.h"
#include "utils/builtins.h"

/* What a value begins with. */
static const char protobuf_prefix[] = {'k', '8', 's', 0};
static const uint8 cbor_prefix[] = {0xd9, 0xd9, 0xf7};
static const char encrypted_prefix[] = {'k', '8', 's', ':', 'e', 'n', 'c', ':'};

/*
 * How "storectl mirror --kubeconfig" begins its JSON.  No API server does: it clears the
 * resourceVersion before it stores an object.
 */
static const char mirrored_prefix[] = "{\"metadata\":{\"resourceVersion\":\"";

#define HAS_PREFIX(bytes, prefix) \
	((bytes).length >= sizeof(prefix) && memcmp((bytes).data, prefix, sizeof(prefix)) == 0)

static bool
is_mirrored(Bytes value)
{
	Size		length = strlen(mirrored_prefix);

	return value.length >= length && memcmp(value.data, mirrored_prefix, length) == 0;
}

static Bytes
without_prefix(Bytes value)
{
	return (Bytes) {value.data + sizeof(protobuf_prefix), value.length - sizeof(protobuf_prefix)};
}

/* ------------------------------------------------------------------------
 * What is in it
 * ------------------------------------------------------------------------
 */

static Jsonb *
decode_json(Bytes text)
{
	StringInfoData buf;
	JsonNode   *nodes = json_parse(text, 0);
	JEntry		type;

	if (nodes == NULL || nodes[0].type != '{')
		return NULL;
	jsonb_open(&buf, 2 * text.length);
	return jsonb_close(&buf, json_append(&buf, nodes, 0, &type));
}

/* Name the provider that encrypted a value: what is up to the second colon behind the prefix. */
static char *
encryption(Bytes value)
{
	const char *start = value.data + sizeof(encrypted_prefix);
	const char *end = memchr(start, ':', value.data + value.length - start);
	Bytes		provider = {start, end ? end - start : 0};

	provider = jsonb_text(provider);
	return psprintf("encrypted by the API server (%.*s)", (int) provider.length, provider.data);
}

static void
set_text(Fields *fields, const char *name, Bytes text)
{
	JsonbValue	value = {.type = jbvString};

	if (text.length == 0)
		return;
	value.val.string.val = unconstify(char *, text.data);
	value.val.string.len = text.length;
	fields_set(fields, name, &value);
}

/* Add what is known of the object from elsewhere to its metadata. */
static void
set_metadata(Fields *root, const KubernetesClaims *claims)
{
	JsonbValue *value = fields_find(root, "metadata");
	JsonbValue	changed;
	Fields		metadata;

	if (value != NULL && value->type == jbvBinary && value_is_object(value))
		fields_open(&metadata, value->val.binary.data, 3);
	else
		fields_init(&metadata, 3);
	set_text(&metadata, "name", claims->name);
	set_text(&metadata, "namespace", claims->namespace);
	set_text(&metadata, "resourceVersion", claims->resource_version);
	fields_value(&metadata, &changed);
	fields_set(root, "metadata", &changed);
}

/* ------------------------------------------------------------------------
 * CustomResourceDefinitions, which API servers store as v1beta1 and show as v1
 *
 * Source: pkg/apis/apiextensions/v1/conversion.go in k8s.io/apiextensions-apiserver.
 * ------------------------------------------------------------------------
 */

#define DEFINITION		"CustomResourceDefinition"
#define OLD_VERSION		"apiextensions.k8s.io/v1beta1"
#define NEW_VERSION		"apiextensions.k8s.io/v1"

/* Open an object that is a field of another one, or begin one. */
static void
open_field(const Fields *fields, const char *name, Fields *opened)
{
	JsonbValue *value = fields_find(fields, name);

	if (value != NULL && value->type == jbvBinary && value_is_object(value))
		fields_open(opened, value->val.binary.data, 4);
	else
		fields_init(opened, 4);
}

/* Let a field have another name, in another object perhaps. */
static void
move_field(Fields *from, const char *name, Fields *to, const char *new_name)
{
	JsonbValue *found = fields_find(from, name);
	JsonbValue	value;

	if (found == NULL)
		return;
	value = *found;
	fields_remove(from, name);
	fields_set(to, new_name, &value);
}

/* Change each object in a list that is a field, if it is there. */
static void
change_list(Fields *fields, const char *name, void (*change) (Fields *item, const Fields *context),
			const Fields *context)
{
	JsonbValue *value = fields_find(fields, name);
	JsonbValue	list;

	if (value == NULL || value->type != jbvBinary || !value_is_array(value))
		return;
	array_open(value->val.binary.data, &list);
	for (int i = 0; i < list.val.array.nElems; i++)
	{
		JsonbValue *element = &list.val.array.elems[i];
		Fields		item;

		if (element->type != jbvBinary || !value_is_object(element))
			continue;
		fields_open(&item, element->val.binary.data, 4);
		change(&item, context);
		fields_value(&item, element);
	}
	*value = list;
}

static void
change_column(Fields *column, const Fields *context)
{
	move_field(column, "JSONPath", column, "jsonPath");
}

/* Give a version what all of them have in common. */
static void
change_version(Fields *version, const Fields *common)
{
	for (int i = 0; i < common->n_pairs; i++)
		fields_set(version, pnstrdup(common->pairs[i].key.val.string.val,
									 common->pairs[i].key.val.string.len),
				   &common->pairs[i].value);
	change_list(version, "additionalPrinterColumns", change_column, NULL);
}

static void
change_definition(Fields *root)
{
	Fields		spec;
	Fields		common;
	Fields		conversion;
	Fields		webhook;
	JsonbValue	value;
	JsonbValue *preserve;

	open_field(root, "spec", &spec);
	fields_init(&common, 4);
	move_field(&spec, "subresources", &common, "subresources");
	move_field(&spec, "validation", &common, "schema");
	move_field(&spec, "additionalPrinterColumns", &common, "additionalPrinterColumns");
	move_field(&spec, "selectableFields", &common, "selectableFields");
	change_list(&spec, "versions", change_version, &common);
	fields_remove(&spec, "version");
	preserve = fields_find(&spec, "preserveUnknownFields");
	if (preserve != NULL && preserve->type == jbvBool && !preserve->val.boolean)
		fields_remove(&spec, "preserveUnknownFields");

	open_field(&spec, "conversion", &conversion);
	fields_init(&webhook, 2);
	move_field(&conversion, "webhookClientConfig", &webhook, "clientConfig");
	move_field(&conversion, "conversionReviewVersions", &webhook, "conversionReviewVersions");
	if (webhook.n_pairs > 0)
	{
		fields_value(&webhook, &value);
		fields_set(&conversion, "webhook", &value);
		fields_value(&conversion, &value);
		fields_set(&spec, "conversion", &value);
	}
	fields_value(&spec, &value);
	fields_set(root, "spec", &value);
}

Jsonb *
kubernetes_decode(Bytes value, const ResourceKey *key, int64 revision)
{
	KubernetesClaims claims = {0};
	const char *problem = NULL;
	Jsonb	   *decoded = NULL;
	char		revision_text[32];
	bool		is_protobuf = HAS_PREFIX(value, protobuf_prefix);
	Fields		root;

	if (key != NULL)
	{
		revision_text[pg_lltoa(revision, revision_text)] = '\0';
		claims.api_version = bytes_from_string(key_api_version(key));
		claims.kind = bytes_from_string(key->kind);
		claims.name = bytes_from_string(key->name);
		claims.namespace = key->namespace ? bytes_from_string(key->namespace) : (Bytes) {0};
		if (!is_mirrored(value))
			claims.resource_version = bytes_from_string(revision_text);
	}
	if (is_protobuf)
		decoded = kubernetes_decode_protobuf(without_prefix(value), &claims, &problem);
	else if (HAS_PREFIX(value, encrypted_prefix))
		problem = encryption(value);
	else if (HAS_PREFIX(value, cbor_prefix))
	{
		if ((decoded = decode_json(kubernetes_cbor_to_json(value))) == NULL)
			problem = "invalid or unsupported CBOR";
	}
	else if ((decoded = decode_json(value)) == NULL)
		problem = "no object in JSON or in Kubernetes' protobuf";

	if (is_protobuf && decoded != NULL && problem == NULL)
		return decoded;

	if (decoded != NULL)
		fields_open(&root, &decoded->root, 4);
	else
		fields_init(&root, 4);
	if (key != NULL)
		set_metadata(&root, &claims);
	if (key != NULL && strcmp(key->kind, DEFINITION) == 0 &&
		fields_find(&root, "apiVersion") != NULL &&
		string_is(fields_find(&root, "apiVersion"), OLD_VERSION))
		change_definition(&root);
	set_text(&root, "apiVersion", claims.api_version);
	set_text(&root, "kind", claims.kind);
	if (problem != NULL)
		fields_set_string(&root, "unreadable", problem);
	return fields_close(&root, decoded ? VARSIZE(decoded) + 256 : 1024);
}

/* ------------------------------------------------------------------------
 * Which object it is
 * ------------------------------------------------------------------------
 */

/* What an index can hold beside a name and namespace, which are in the key. */
#define MAX_GROUP	253
#define MAX_KIND	63

static Bytes
json_string(const JsonNode *nodes, int object, const char *name)
{
	int			field = json_field(nodes, object, name);

	return field != 0 && nodes[field].type == '"' ? nodes[field].text : (Bytes) {"", 0};
}

static void
read_json(Bytes value, KubernetesClaims *claims)
{
	JsonNode   *nodes = json_parse(value, 0);
	int			metadata = nodes ? json_field(nodes, 0, "metadata") : 0;
	int			generation;
	int			labels;

	if (metadata == 0)
		return;
	claims->api_version = json_string(nodes, 0, "apiVersion");
	claims->kind = json_string(nodes, 0, "kind");
	claims->name = json_string(nodes, metadata, "name");
	claims->namespace = json_string(nodes, metadata, "namespace");
	claims->uid = json_string(nodes, metadata, "uid");
	claims->is_terminating = json_string(nodes, metadata, "deletionTimestamp").length > 0;
	generation = json_field(nodes, metadata, "generation");
	if (generation != 0 && nodes[generation].type == 0)
		claims->generation = strtoi64(pnstrdup(nodes[generation].text.data,
											   nodes[generation].text.length), NULL, 10);
	labels = json_field(nodes, metadata, "labels");
	if (labels != 0 && nodes[labels].type == '{' && nodes[labels].n_children > 0)
	{
		StringInfoData buf;
		JEntry		type;

		jsonb_open(&buf, 0);
		claims->labels = jsonb_close(&buf, json_append(&buf, nodes, labels, &type));
	}
}

static char *
string_of(Bytes bytes)
{
	return pnstrdup(bytes.data, bytes.length);
}

static bool
is_uuid(Bytes text, pg_uuid_t *uuid)
{
	char		canonical[UUID_TEXT_SIZE];
	int			n = 0;

	if (text.length != UUID_TEXT_SIZE - 1)
		return false;
	memset(uuid, 0, sizeof(*uuid));
	for (int i = 0; i < text.length && n < 2 * UUID_LEN; i++)
	{
		char		c = text.data[i];

		if (c == '-')
			continue;
		uuid->data[n / 2] = uuid->data[n / 2] << 4 | ((c <= '9' ? c - '0' : c - 'a' + 10) & 15);
		n++;
	}
	uuid_text(uuid, canonical);
	return memcmp(canonical, text.data, text.length) == 0;
}

bool
kubernetes_identify(Bytes key, Bytes value, KubernetesIdentity *identity)
{
	KubernetesClaims claims = {0};
	Bytes		group = {"", 0};
	Bytes		version;
	Bytes		origin;
	bool		is_by_key = false;
	const char *slash;

	if (HAS_PREFIX(value, protobuf_prefix))
		kubernetes_read_claims(without_prefix(value), &claims);
	else if (HAS_PREFIX(value, encrypted_prefix))
		is_by_key = true;
	else if (HAS_PREFIX(value, cbor_prefix))
	{
		Bytes		json = kubernetes_cbor_to_json(value);

		is_by_key = json.length == 0;
		read_json(json, &claims);
	}
	else if (value.length > 0 && value.data[0] == '{')
		read_json(value, &claims);
	if (is_by_key && !kubernetes_key_parse_workspace(key, &claims, &origin) &&
		!kubernetes_key_parse(key, &claims, &origin))
		return false;
	if (claims.api_version.length == 0 || claims.kind.length == 0 || claims.name.length == 0)
		return false;

	version = claims.api_version;
	if (bytes_compare(claims.kind, bytes_from_string(DEFINITION)) == 0 &&
		bytes_compare(version, bytes_from_string(OLD_VERSION)) == 0)
		version = bytes_from_string(NEW_VERSION);
	slash = memchr(version.data, '/', version.length);
	if (slash != NULL)
	{
		group.data = version.data;
		group.length = slash - version.data;
		version.data = slash + 1;
		version.length -= group.length + 1;
	}
	if (group.length > MAX_GROUP || version.length > MAX_KIND || claims.kind.length > MAX_KIND ||
		jsonb_text(key).data != key.data ||
		(!is_by_key && !kubernetes_key_workspace(key, group, &claims, &origin) &&
		 !kubernetes_key_prefix(key, group, &claims, &origin)))
		return false;

	identity->key.api_group = string_of(group);
	identity->key.version = string_of(version);
	identity->key.kind = string_of(claims.kind);
	identity->key.namespace = claims.namespace.length > 0 ? string_of(claims.namespace) : NULL;
	identity->key.name = string_of(claims.name);
	identity->origin = string_of(origin);
	identity->has_uid = is_uuid(claims.uid, &identity->uid);
	identity->generation = claims.generation;
	identity->labels = claims.labels;
	identity->is_terminating = claims.is_terminating;
	return true;
}
