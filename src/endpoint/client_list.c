/*-------------------------------------------------------------------------
 *
 * client_list.c
 *	  The page /clients, which tells a CA rotation who is connected.
 *
 * It has a line for each TLS connection on which the member has accepted a call.  Tabs separate
 * the client's address, the age in milliseconds, the keys of the certificate's chain and its
 * common name.  The last two are empty without a certificate.  Only monitors may read the page.
 *
 * Copyright (c) 2026, store contributors
 *
 *-------------------------------------------------------------------------
 */
#include "endpoint/client_list.h"

#include <inttypes.h>
#include <netdb.h>
#include <string.h>

#include "endpoint/connection.h"
#include "endpoint/service.h"

#define TEXT	"text/plain; charset=utf-8"

static void
append_client(Buffer *text, const Connection *connection)
{
	struct sockaddr_storage address;
	socklen_t	length = sizeof(address);
	char		host[NI_MAXHOST];
	const char *name = connection->role != NULL ? connection->role : "";

	if (getpeername(connection->source.fd, (struct sockaddr *) &address, &length) != 0 ||
		getnameinfo((struct sockaddr *) &address, length, host, sizeof(host), NULL, 0,
					NI_NUMERICHOST) != 0)
		return;
	buffer_printf(text, "%s\t%" PRId64 "\t%s\t", host, loop_now() - connection->opened_at,
				  connection->role == NULL ? "" :
				  strrchr(connection->role_with_keys, ETCD_KEYS_SEPARATOR) + 1);
	if (strncmp(name, ETCD_CERTIFICATE_PREFIX, strlen(ETCD_CERTIFICATE_PREFIX)) == 0)
		name += strlen(ETCD_CERTIFICATE_PREFIX);
	for (; *name != '\0'; name++)
		buffer_append(text, (unsigned char) *name < ' ' ? "?" : name, 1);
	buffer_append_string(text, "\n");
}

static void
on_authorized(void *context, PGresult *result)
{
	static const char refusal[] = "The monitor grant is required.\n";
	Call	   *call = context;
	size_t		length;
	bool		is_authorized = service_answer(result, &length) != NULL;
	Buffer		text = {0};

	call->query = NULL;
	PQclear(result);
	if (!is_authorized)
	{
		call_end_with_page(call, 403, TEXT, refusal, strlen(refusal));
		return;
	}
	buffer_append_string(&text, "address\tage_ms\tkeys\tname\n");
	for (const Connection *each = connection_first(); each != NULL; each = each->next)
	{
		if (each->ssl != NULL && each->owner != 0 && each->drain == DRAIN_NONE)
			append_client(&text, each);
	}
	call_end_with_page(call, 200, TEXT, text.data, text.length);
	buffer_free(&text);
}

void
client_list_serve(Call *call)
{
	static const char busy[] = ERROR_TOO_MANY_REQUESTS "\n";

	if (service_is_busy(call->role))
		call_end_with_page(call, 503, TEXT, busy, strlen(busy));
	else
		call->query = service_query(SHARES_SNAPSHOT, call->role, "Endpoint/Clients", NULL, 0,
									on_authorized, call);
}
