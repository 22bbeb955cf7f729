/*-------------------------------------------------------------------------
 *
 * loop.c
 *	  The one loop of the program.
 *
 *-------------------------------------------------------------------------
 */
#include "endpoint/loop.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <time.h>

#include "endpoint/buffer.h"

#define MAX_EVENTS		256
#define MAX_WORK		16
#define IDLE_MS			3000

typedef struct Work
{
	void		(*work) (void);
	bool		(*is_needed) (void);	/* NULL: always */
	int			interval_ms;
	int64_t		due;
} Work;

static int	epoll_fd = -1;
static int64_t now;
static int64_t wake_at = INT64_MAX;
static bool is_stopping;
static bool is_idle;
static Work periodic[MAX_WORK];
static int	n_periodic;
static void (*at_end[MAX_WORK]) (void);
static int	n_at_end;
static Source *released;

static void
read_clock(void)
{
	struct timespec time;

	clock_gettime(CLOCK_MONOTONIC, &time);
	now = (int64_t) time.tv_sec * 1000 + time.tv_nsec / 1000000;
}

void
loop_init(void)
{
	epoll_fd = epoll_create1(EPOLL_CLOEXEC);
	if (epoll_fd < 0)
	{
		log_line("could not create an epoll descriptor: %s", strerror(errno));
		exit(EXIT_FAILURE);
	}
	read_clock();
}

void
loop_watch(Source *source, int fd, uint32_t events)
{
	struct epoll_event event = {.events = events, .data.ptr = source};
	bool		is_new = source->fd != fd;

	if (!is_new && source->events == events)
		return;
	source->fd = fd;
	source->events = events;
	if (epoll_ctl(epoll_fd, is_new ? EPOLL_CTL_ADD : EPOLL_CTL_MOD, fd, &event) != 0)
		log_line("could not watch a descriptor: %s", strerror(errno));
}

void
loop_forget(Source *source)
{
	if (source->fd >= 0)
		epoll_ctl(epoll_fd, EPOLL_CTL_DEL, source->fd, NULL);
	source->fd = -1;
	source->events = 0;
}

void
loop_release(Source *source)
{
	source->next_released = released;
	released = source;
}

/* Deadlines are multiples of their intervals, so that several share a wakeup. */
static int64_t
next_multiple(int64_t time, int interval_ms)
{
	return time - time % interval_ms + interval_ms;
}

void
loop_while(bool (*is_needed) (void), int interval_ms, void (*work) (void))
{
	periodic[n_periodic++] = (Work) {work, is_needed, interval_ms, next_multiple(now, interval_ms)};
}

void
loop_every(int interval_ms, void (*work) (void))
{
	loop_while(NULL, interval_ms, work);
}

void
loop_set_idle(bool idle)
{
	is_idle = idle;
}

void
loop_at_end_of_turn(void (*work) (void))
{
	at_end[n_at_end++] = work;
}

int64_t
loop_now(void)
{
	return now;
}

void
loop_wake_at(int64_t when)
{
	if (when < wake_at)
		wake_at = when;
}

void
loop_stop(void)
{
	is_stopping = true;
}

static void
do_periodic_work(void)
{
	for (int i = 0; i < n_periodic; i++)
		if (periodic[i].due <= now)
		{
			periodic[i].due = next_multiple(now, periodic[i].interval_ms);
			periodic[i].work();
		}
}

/* Return how long the loop may wait, in ms. */
static int
time_to_wait(void)
{
	int64_t		next = wake_at;

	for (int i = 0; i < n_periodic; i++)
	{
		int64_t		due = periodic[i].due;

		if (periodic[i].is_needed == NULL && is_idle)
			due = next_multiple(due - 1, IDLE_MS);
		if (due < next && (periodic[i].is_needed == NULL || periodic[i].is_needed()))
			next = due;
	}
	return next <= now ? 0 : (int) (next - now);
}

void
loop_run(void)
{
	struct epoll_event events[MAX_EVENTS];

	while (!is_stopping)
	{
		int			n = epoll_wait(epoll_fd, events, MAX_EVENTS, time_to_wait());

		read_clock();
		for (int i = 0; i < n; i++)
		{
			Source	   *source = events[i].data.ptr;

			/* an earlier event of this turn may have ended it */
			if (source->fd >= 0)
				source->on_ready(source, events[i].events);
		}
		do_periodic_work();

		/* what was asked for so far is done now */
		if (wake_at <= now)
			wake_at = INT64_MAX;
		for (int i = 0; i < n_at_end; i++)
			at_end[i] ();
		while (released != NULL)
		{
			Source	   *source = released;

			released = source->next_released;
			free(source);
		}
	}
}
