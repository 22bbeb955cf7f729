/*-------------------------------------------------------------------------
 *
 * main.c
 *	  store-etcd: etcd's API in front of a member of the store.
 *
 * The program moves bytes.  What a request means is decided by the extension, which
 * it asks over ordinary sessions; so it can be ended or started at any time, run
 * against any member, and harm none of the server's processes.
 *
 *-------------------------------------------------------------------------
 */
#include <stdlib.h>
#ifdef __GLIBC__
#include <malloc.h>
#endif
#include <signal.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include "endpoint/connection.h"
#include "endpoint/listener.h"
#include "endpoint/lock.h"
#include "endpoint/login.h"
#include "endpoint/loop.h"
#include "endpoint/reload.h"
#include "endpoint/service.h"
#include "endpoint/snapshot.h"
#include "endpoint/watch.h"

#define KEPT_MEMORY		(16 * 1024 * 1024)

static bool is_ending;

/* End in order: clients hear of it, then have time to take their last answers. */
static void
on_signal(Source *source, uint32_t events)
{
	struct signalfd_siginfo info;

	(void) events;
	if (read(source->fd, &info, sizeof(info)) != sizeof(info))
		return;
	if (info.ssi_signo == SIGHUP)
	{
		reload_apply();
		return;
	}
	if (is_ending)
		loop_stop();
	log_line("ending");
	is_ending = true;
}

/* Accept clients exactly while they can be served, and exit after the last has drained. */
static void
follow_state(void)
{
	listeners_set_open(member.is_serving && !is_ending);
	loop_set_idle(connection_count() == 0 && member_is_well());
	if (is_ending && connection_count() == 0)
		loop_stop();
}

static void
handle_signals(void)
{
	static Source source = {.on_ready = on_signal,.fd = -1};
	sigset_t	signals;

	sigemptyset(&signals);
	sigaddset(&signals, SIGTERM);
	sigaddset(&signals, SIGINT);
	sigaddset(&signals, SIGHUP);
	sigprocmask(SIG_BLOCK, &signals, NULL);
	signal(SIGPIPE, SIG_IGN);
	loop_watch(&source, signalfd(-1, &signals, SFD_NONBLOCK | SFD_CLOEXEC), EPOLLIN);
}

/* Allow clients a descriptor each. */
static void
raise_descriptor_limit(void)
{
	struct rlimit limit;

	if (getrlimit(RLIMIT_NOFILE, &limit) == 0)
	{
		limit.rlim_cur = limit.rlim_max;
		setrlimit(RLIMIT_NOFILE, &limit);
	}
}

int
main(int argc, char **argv)
{
	Options		options;

	options_read(argc, argv, &options);
	raise_descriptor_limit();
#ifdef __GLIBC__
	/* or long answers would wait for the kernel to give back what the last one took */
	mallopt(M_MMAP_THRESHOLD, KEPT_MEMORY);
	mallopt(M_TRIM_THRESHOLD, KEPT_MEMORY);
#endif
	loop_init();
	handle_signals();
	reload_init(&options);

	/* in this order, so that a turn asks the member first, then answers clients */
	service_init(options.conninfo, options.n_sessions);
	member_init();
	login_init(options.conninfo, options.login_host);
	watch_init(options.conninfo, options.progress_interval_ms);
	lock_init();
	if (options.memory_mb > 0)
		connection_limit_memory((size_t) options.memory_mb * 1024 * 1024);
	connection_init();
	snapshot_init(options.conninfo);
	loop_at_end_of_turn(follow_state);
	loop_run();
	return 0;
}
