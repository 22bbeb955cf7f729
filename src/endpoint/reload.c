/*-------------------------------------------------------------------------
 *
 * reload.c
 *	  Apply TLS settings and listen addresses, at startup and in place.
 *
 * A reload follows new options from the etcd worker, a change to a TLS file, or SIGHUP.  If it
 * fails, the previous configuration stays in effect and store.health() shows the reason.
 *
 *-------------------------------------------------------------------------
 */
#include "endpoint/reload.h"

#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "endpoint/connection.h"
#include "endpoint/listener.h"
#include "endpoint/origin.h"
#include "endpoint/tls.h"

#define FILE_CHECK_MS	500

static Options options;
static bool is_supervised;

void
reload_apply(void)
{
	static bool is_configured;
	Buffer		problem = {0};

	origin_configure(options.allowed_origins);
	if (!tls_configure(&options, &problem) || !listeners_configure(&options, &problem))
	{
		log_line("%s%s", (const char *) problem.data,
				 is_configured ? "; keeping the previous configuration" : "");
		if (!is_configured)
			exit(EXIT_FAILURE);
	}
	else if (is_configured)
		log_line("configuration reloaded");
	is_configured = true;
	connection_review_all();

	buffer_append(&problem, "", 1);
	if (is_supervised)
		(void) send(STDIN_FILENO, problem.data, problem.length, MSG_DONTWAIT);
	buffer_free(&problem);
}

/* Receive and apply one packet of options from the etcd worker. */
static void
receive_options(Source *source, uint32_t events)
{
	static char packet[ETCD_CONTROL_PACKET_BYTES + 1];	/* "options" points into it */
	ssize_t		length = recv(source->fd, packet, sizeof(packet) - 1, 0);
	char	  **arguments;
	int			count = 0;

	(void) events;
	if (length <= 0)
	{
		log_line("lost the connection to the etcd worker");
		exit(EXIT_FAILURE);
	}
	arguments = allocate(sizeof(char *) * ((size_t) length + 2));
	arguments[count++] = ETCD_PROGRAM;
	for (char *next = packet; next < packet + length; next += strlen(next) + 1)
		arguments[count++] = next;
	options_read(count, arguments, &options);
	free(arguments);
	reload_apply();
}

static void
check_files(void)
{
	if (tls_files_changed(&options))
		reload_apply();
}

void
reload_init(const Options *initial)
{
	static Source control = {.on_ready = receive_options, .fd = -1};

	options = *initial;
	is_supervised = initial->is_supervised;
	if (is_supervised)
	{
		loop_watch(&control, STDIN_FILENO, EPOLLIN);
		receive_options(&control, EPOLLIN);
	}
	else
		reload_apply();
	loop_every(FILE_CHECK_MS, check_files);
}
