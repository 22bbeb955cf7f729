/*-------------------------------------------------------------------------
 *
 * kubernetes_key.c
 *	  The layout of the etcd keys that kube-apiserver writes.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "kube/kubernetes_key.h"

/*
 * Resources whose path or API version does not follow from the list of kinds.  See
 * SpecialDefaultResourcePrefixes in Kubernetes' pkg/kubeapiserver.
 */
static const struct
{
	const char *path;
	const char *api_version;
	const char *kind;
}			irregular[] = {
	{"/apiextensions.k8s.io/customresourcedefinitions", "apiextensions.k8s.io/v1",
	"CustomResourceDefinition"},
	{"/apiregistration.k8s.io/apiservices", "apiregistration.k8s.io/v1", "APIService"},
	{"/controllers", "v1", "ReplicationController"},
	{"/horizontalpodautoscalers", "autoscaling/v2", "HorizontalPodAutoscaler"},
	{"/ingress", "networking.k8s.io/v1", "Ingress"},
	{"/minions", "v1", "Node"},
	{"/networkpolicies", "networking.k8s.io/v1", "NetworkPolicy"},
	{"/services/endpoints", "v1", "Endpoints"},
	{"/services/specs", "v1", "Service"}
};

/*
 * Take the last part off a key, which is behind a slash.  False, and nothing taken, if
 * there is none, or if another one is expected.
 */
static bool
take_part(Bytes *key, Bytes *part, const Bytes *expected)
{
	Size		start = key->length;

	while (start > 0 && key->data[start - 1] != '/')
		start--;
	*part = (Bytes) {key->data + start, key->length - start};
	if (start == 0 || part->length == 0 ||
		(expected != NULL && bytes_compare(*part, *expected) != 0))
		return false;
	key->length = start - 1;
	return true;
}

/* Tell whether a resource has the name that Kubernetes gives those of a kind. */
static bool
is_plural(Bytes resource, const char *kind)
{
	int			length = strlen(kind);
	char		last = kind[length - 1];
	const char *ending = "s";
	Size		ending_length;

	if (last == 's')
		ending = "es";
	else if (last == 'y')
	{
		ending = "ies";
		length--;
	}
	ending_length = strlen(ending);
	return resource.length == length + ending_length &&
		pg_strncasecmp(resource.data, kind, length) == 0 &&
		memcmp(resource.data + length, ending, ending_length) == 0;
}

/* Find the kind whose resources have a name, one of the core group if there is one. */
static bool
kind_of_resource(Bytes resource, KubernetesClaims *claims)
{
	const char *name;

	for (int i = 0; (name = kubernetes_kind(i)) != NULL; i++)
	{
		const char *kind = strrchr(name, '/') + 1;
		bool		is_core = strncmp(name, "v1/", 3) == 0;

		if ((claims->kind.length > 0 && !is_core) || !is_plural(resource, kind))
			continue;
		claims->api_version = (Bytes) {name, kind - 1 - name};
		claims->kind = (Bytes) {kind, strlen(kind)};
	}
	return claims->kind.length > 0;
}

/*
 * Take the resource off what is before the names in a key.  API servers keep their own
 * kinds in PREFIX/RESOURCE, those of extensions in PREFIX/GROUP/RESOURCE, and Services
 * and Endpoints in PREFIX/services/specs and /endpoints.
 */
static bool
take_resource(Bytes *key, Bytes group)
{
	static const Bytes services = {"services", 8};
	Bytes		resource;
	Bytes		above;

	if (!take_part(key, &resource, NULL))
		return false;
	if (group.length > 0)
		(void) take_part(key, &above, &group);
	else if (bytes_compare(resource, (Bytes) {"specs", 5}) == 0 ||
			 bytes_compare(resource, (Bytes) {"endpoints", 9}) == 0)
		(void) take_part(key, &above, &services);
	return true;
}

bool
kubernetes_key_prefix(Bytes key, Bytes group, const KubernetesClaims *claims, Bytes *prefix)
{
	Bytes		part;

	*prefix = key;
	return take_part(prefix, &part, &claims->name) &&
		(claims->namespace.length == 0 || take_part(prefix, &part, &claims->namespace)) &&
		take_resource(prefix, group);
}

/* A custom group always contains a dot; namespaces and resources never do. */
static bool
has_dot(Bytes part)
{
	return memchr(part.data, '.', part.length) != NULL;
}

/* Return the length of the irregular resource at the end of a path, or 0. */
static Size
match_irregular(Bytes path, KubernetesClaims *claims)
{
	for (int i = 0; i < lengthof(irregular); i++)
	{
		Size		length = strlen(irregular[i].path);

		if (path.length >= length &&
			memcmp(path.data + path.length - length, irregular[i].path, length) == 0)
		{
			claims->api_version = bytes_from_string(irregular[i].api_version);
			claims->kind = bytes_from_string(irregular[i].kind);
			return length;
		}
	}
	return 0;
}

/* Parse PREFIX/[GROUP/]RESOURCE. */
static bool
parse_resource(Bytes path, KubernetesClaims *claims, Bytes *prefix)
{
	Size		matched = match_irregular(path, claims);
	Bytes		rest = path;
	Bytes		resource;
	Bytes		group;
	bool		is_secret;

	if (!take_part(&rest, &resource, NULL) || has_dot(resource))
		return false;
	is_secret = is_plural(resource, "Secret");
	*prefix = matched > 0 ? (Bytes) {path.data, path.length - matched} : rest;
	if (is_secret && claims->namespace.length > 0)
		return kind_of_resource(resource, claims);
	if (prefix->length < rest.length)
		return true;

	/* A dotted first component is a prefix, such as /kubernetes.io, and not a group. */
	if (take_part(&rest, &group, NULL) && has_dot(group) && rest.length > 0)
	{
		claims->api_version = bytes_from_string(psprintf("%s/unknown",
														 pnstrdup(group.data, group.length)));
		claims->kind = is_secret ? bytes_from_string("Secret") : resource;
		*prefix = rest;
		return true;
	}
	return matched > 0 || kind_of_resource(resource, claims);
}

bool
kubernetes_key_parse(Bytes key, KubernetesClaims *claims, Bytes *prefix)
{
	Bytes		name;
	Bytes		path;

	if (!take_part(&key, &name, NULL))
		return false;
	path = key;
	*claims = (KubernetesClaims) {.name = name};
	if (take_part(&path, &claims->namespace, NULL) && parse_resource(path, claims, prefix))
		return true;
	*claims = (KubernetesClaims) {.name = name};
	return parse_resource(key, claims, prefix);
}

/* ------------------------------------------------------------------------
 * kcp
 * ------------------------------------------------------------------------
 */

/* Bytes of an APIExport's identity: a SHA-256 hash in hexadecimal. */
#define IDENTITY_LENGTH	64

static const Bytes core_group = {"core", 4};

static bool
is_custom_segment(Bytes part)
{
	if (part.length != IDENTITY_LENGTH)
		return bytes_compare(part, bytes_from_string("customresources")) == 0;
	return strspn(pnstrdup(part.data, part.length), "0123456789abcdef") == IDENTITY_LENGTH;
}

static Bytes
workspace_origin(Bytes prefix, Bytes workspace)
{
	return bytes_from_string(psprintf("%.*s:%.*s", (int) prefix.length, prefix.data,
									  (int) workspace.length, workspace.data));
}

bool
kubernetes_key_workspace(Bytes key, Bytes group, const KubernetesClaims *claims, Bytes *origin)
{
	char	   *kind = pnstrdup(claims->kind.data, claims->kind.length);
	Bytes		workspace;
	Bytes		part;

	if (kind[0] == '\0' || !take_part(&key, &part, &claims->name) ||
		(claims->namespace.length > 0 && !take_part(&key, &part, &claims->namespace)) ||
		!take_part(&key, &workspace, NULL) || !take_part(&key, &part, NULL))
		return false;

	/* Without the plural, a prefix such as /core/blue would pass for a group and a resource. */
	if (!(is_custom_segment(part) ? take_part(&key, &part, NULL) : is_plural(part, kind)) ||
		!take_part(&key, &part, group.length > 0 ? &group : &core_group))
		return false;
	*origin = workspace_origin(key, workspace);
	return true;
}

bool
kubernetes_key_parse_workspace(Bytes key, KubernetesClaims *claims, Bytes *origin)
{
	KubernetesClaims found = {0};
	Bytes		workspace;
	Bytes		resource;
	Bytes		group;

	/* The usual layout has a Secret there, which must stay one. */
	if (!take_part(&key, &found.name, NULL) || !take_part(&key, &found.namespace, NULL) ||
		!take_part(&key, &workspace, NULL) || is_plural(workspace, "Secret") ||
		!take_part(&key, &resource, NULL) || !take_part(&key, &group, &core_group) ||
		!kind_of_resource(resource, &found) ||
		bytes_compare(found.api_version, bytes_from_string("v1")) != 0)
		return false;
	*claims = found;
	*origin = workspace_origin(key, workspace);
	return true;
}
