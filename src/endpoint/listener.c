/*-------------------------------------------------------------------------
 *
 * listener.c
 *	  Listening sockets.
 *
 * While the member cannot serve, the sockets are bound but do not listen.  Clients then get
 * "connection refused" and move to another member, and an unusable address is still detected
 * when it is configured.
 *
 *-------------------------------------------------------------------------
 */
#include "endpoint/listener.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "endpoint/connection.h"
#include "endpoint/tls.h"

#define HTTP			"http://"
#define HTTPS			"https://"
#define MAX_TEXT		300

/* Connections accepted in one turn of the loop; other clients are served in between. */
#define ACCEPTS_AT_ONCE	32

typedef struct Address
{
	int			id;				/* stable across reloads; never 0 */
	char		text[MAX_TEXT]; /* as configured */
	struct sockaddr_storage socket;
	socklen_t	length;
	bool		uses_tls;
} Address;

typedef struct AddressList
{
	int			count;
	Address		items[MAX_ADDRESSES];
} AddressList;

typedef struct Listener
{
	Source		source;			/* watched only while listening */
	int			fd;
	Address		address;		/* id 0: the slot is free */
} Listener;

static AddressList configured;
static Listener listeners[MAX_ADDRESSES];
static bool is_open;

static const Address *
find_address(const AddressList *list, const Address *address)
{
	for (const Address *item = list->items; item < list->items + list->count; item++)
		if (item->uses_tls == address->uses_tls &&
			memcmp(&item->socket, &address->socket, address->length) == 0)
			return item;
	return NULL;
}

static bool
add_address(AddressList *list, Address address, Buffer *problem)
{
	static int	last_id;
	const Address *known = find_address(&configured, &address);

	if (find_address(list, &address) != NULL)
		return true;
	if (list->count == MAX_ADDRESSES)
	{
		buffer_printf(problem, "cannot listen at more than %d addresses", MAX_ADDRESSES);
		return false;
	}
	address.id = known != NULL ? known->id : ++last_id;
	list->items[list->count++] = address;
	return true;
}

static bool
is_loopback(const struct sockaddr *address)
{
	if (address->sa_family == AF_INET)
		return ntohl(((const struct sockaddr_in *) address)->sin_addr.s_addr) >> 24 == 127;
	return address->sa_family == AF_INET6 &&
		IN6_IS_ADDR_LOOPBACK(&((const struct sockaddr_in6 *) address)->sin6_addr);
}

/* Resolve "HOST:PORT", "[HOST]:PORT" or ":PORT".  Returns NULL, or what is wrong. */
static const char *
resolve(const char *text, struct addrinfo **result)
{
	struct addrinfo hints = {.ai_flags = AI_PASSIVE, .ai_socktype = SOCK_STREAM};
	char		copy[MAX_TEXT];
	char	   *host = copy;
	char	   *port;
	int			length = snprintf(copy, sizeof(copy), "%s", text);
	int			error;

	port = strrchr(copy, ':');
	if (length >= MAX_TEXT || port == NULL)
		return "expected [http://|https://]ADDRESS:PORT";
	if (copy[length - 1] == '/')
		copy[length - 1] = '\0';
	if (host[0] == '[' && port[-1] == ']')
	{
		host++;
		port[-1] = '\0';
	}
	*port++ = '\0';
	if (*port == '\0' || strtoul(port, NULL, 10) > UINT16_MAX)
		return "invalid port";
	error = getaddrinfo(host[0] == '\0' ? NULL : host, port, &hints, result);
	return error == 0 ? NULL : gai_strerror(error);
}

/* Add the socket addresses of one --listen option. */
static bool
add_option(AddressList *list, const char *text, const Options *options, Buffer *problem)
{
	bool		is_http = strncmp(text, HTTP, strlen(HTTP)) == 0;
	bool		is_https = strncmp(text, HTTPS, strlen(HTTPS)) == 0;
	Address		address = {.uses_tls = is_https || (!is_http && options->cert != NULL)};
	struct addrinfo *resolved = NULL;
	const char *error = NULL;
	bool		is_known = false;
	bool		fits = true;

	/* Name resolution blocks the event loop, so do not repeat it for an unchanged option. */
	for (Address *item = configured.items; item < configured.items + configured.count; item++)
		if (item->uses_tls == address.uses_tls && strcmp(item->text, text) == 0)
		{
			is_known = true;
			fits = fits && add_address(list, *item, problem);
		}
	if (is_https && options->cert == NULL)
		error = "https:// requires ssl = on, or --cert and --key";
	else if (!is_known)
		error = resolve(text + (is_http ? strlen(HTTP) : is_https ? strlen(HTTPS) : 0), &resolved);

	snprintf(address.text, sizeof(address.text), "%s", text);
	for (struct addrinfo *info = resolved; info != NULL && fits; info = info->ai_next)
	{
		if (!address.uses_tls && !is_http && !options->is_insecure && !is_loopback(info->ai_addr))
			error = "TLS is not configured; to serve plaintext, prefix the address with http://";
		memcpy(&address.socket, info->ai_addr, info->ai_addrlen);
		address.length = info->ai_addrlen;
		fits = error == NULL && add_address(list, address, problem);
	}
	if (resolved != NULL)
		freeaddrinfo(resolved);
	if (error != NULL)
		buffer_printf(problem, "could not listen at %s: %s", text, error);
	return fits && error == NULL;
}

static void
accept_clients(Source *source, uint32_t events)
{
	const Address *own = &((Listener *) source)->address;

	(void) events;
	for (int i = 0; i < ACCEPTS_AT_ONCE; i++)
	{
		struct sockaddr_storage client = {0};
		socklen_t	length = sizeof(client);
		int			fd = accept4(source->fd, (struct sockaddr *) &client, &length,
								 SOCK_NONBLOCK | SOCK_CLOEXEC);

		if (fd < 0)
			return;
		connection_open(fd, &client, own->id, own->uses_tls ? tls_context() : NULL);
	}
}

static Listener *
find_listener(int id)
{
	for (int i = 0; i < MAX_ADDRESSES; i++)
		if (listeners[i].address.id == id)
			return &listeners[i];
	return NULL;
}

static bool
create_listener(const Address *address, Buffer *problem)
{
	Listener   *listener = find_listener(0);
	int			family = address->socket.ss_family;
	int			fd = socket(family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	int			one = 1;

	if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof(one)) != 0 ||
		(family == AF_INET6 && setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &one, sizeof(one)) != 0) ||
		bind(fd, (const struct sockaddr *) &address->socket, address->length) != 0 ||
		(is_open && listen(fd, SOMAXCONN) != 0))
	{
		buffer_printf(problem, "could not listen at %s: %s", address->text, strerror(errno));
		if (fd >= 0)
			close(fd);
		return false;
	}
	*listener = (Listener) {{.on_ready = accept_clients, .fd = -1}, fd, *address};
	if (is_open)
	{
		loop_watch(&listener->source, fd, EPOLLIN);
		log_line("listening at %s%s", address->text, address->uses_tls ? " with TLS" : "");
	}
	return true;
}

/* Make the sockets match a list.  Close first, because an old address can overlap a new one. */
static bool
install(const AddressList *list, Buffer *problem)
{
	for (Listener *listener = listeners; listener < listeners + MAX_ADDRESSES; listener++)
		if (listener->address.id != 0 && find_address(list, &listener->address) == NULL)
		{
			loop_forget(&listener->source);
			close(listener->fd);
			listener->address.id = 0;
		}
	for (int i = 0; i < list->count; i++)
		if (find_listener(list->items[i].id) == NULL && !create_listener(&list->items[i], problem))
			return false;
	return true;
}

/* Install the configured addresses.  There is no fallback for these, so failure is fatal. */
static void
restore(void)
{
	Buffer		problem = {0};

	if (!install(&configured, &problem))
	{
		log_line("%s", (const char *) problem.data);
		exit(EXIT_FAILURE);
	}
}

static void
drain_all_except(const AddressList *kept)
{
	for (int i = 0; i < configured.count; i++)
		if (find_address(kept, &configured.items[i]) == NULL)
			connection_drain_listener(configured.items[i].id);
}

bool
listeners_configure(const Options *options, Buffer *problem)
{
	AddressList wanted = {0};

	if (options->n_addresses > MAX_ADDRESSES)
	{
		buffer_printf(problem, "cannot listen at more than %d addresses", MAX_ADDRESSES);
		return false;
	}
	for (int i = 0; i < options->n_addresses; i++)
		if (!add_option(&wanted, options->addresses[i], options, problem))
			return false;
	if (!install(&wanted, problem))
	{
		restore();
		return false;
	}
	drain_all_except(&wanted);
	configured = wanted;
	return true;
}

void
listeners_set_open(bool open)
{
	static const AddressList none;

	if (open == is_open)
		return;
	is_open = open;
	install(&none, NULL);
	restore();
	if (!open)
		drain_all_except(&none);
}
