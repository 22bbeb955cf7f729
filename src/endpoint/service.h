/*-------------------------------------------------------------------------
 *
 * service.h
 *	  Answer calls: most by asking the member, some from here.
 *
 *-------------------------------------------------------------------------
 */
#ifndef STORE_ETCD_SERVICE_H
#define STORE_ETCD_SERVICE_H

#include "endpoint/call.h"
#include "endpoint/member.h"

/* Connect to the member. */
extern void service_init(const char *conninfo, int n_sessions);

/* Get a whole request message; for a unary call all there is. */
extern void service_message(Call *call, const uint8_t *message, size_t length);

/* Note that the client sends no more. */
extern void service_end_of_input(Call *call);

/* End what a call waits for. */
extern void service_close(Call *call);

/* Answer a request of a page: /version, /health, /metrics. */
extern void service_page(Call *call);

/*
 * Ask the member for its present revision; done() gives the result to
 * service_read_revision().
 */
extern Query *service_ask_revision(QueryDone done, void *context);

/*
 * Ask the member for a call of a client, with the rights of a role as for session_call().
 * The client gets no more messages until done() has called service_take_answer(); without
 * done, what the member says is the answer.
 */
extern void service_ask(Call *call, const char *role, const char *method, const void *request,
						size_t length, QueryDone done);

/* Do the same, in a given class instead of that of the call's method. */
extern void service_ask_in(Sharing sharing, Call *call, const char *role, const char *method,
						   const void *request, size_t length, QueryDone done);

/* Say whether so many calls of a role wait that another one would be refused. */
extern bool service_is_busy(const char *role);

/* Note that the member has answered; return NULL, or the error, which is in *status. */
extern const char *service_take_answer(Call *call, const PGresult *result, EtcdCode *status);

/*
 * Ask the same for a call that may end before the answer comes.  done() gets it, and gives
 * it to service_read_error() with the query.  Long answers, which come in parts, are errors.
 */
extern Query *service_query(Sharing sharing, const char *role, const char *method,
							const void *request, size_t length, QueryDone done, void *context);
extern const char *service_read_error(Query *query, const PGresult *result, EtcdCode *status);

/* Return the status or marker that the member gave to a call, or -1 if there is none. */
extern int	service_status(const PGresult *result);

/* Return the message that the member answered; NULL if it is an error. */
extern const uint8_t *service_answer(const PGresult *result, size_t *length);

/* Ask the member for a page, with the program's own rights; done() clears call->query. */
extern void service_ask_page(Call *call, Sharing sharing, const char *method, const void *request,
							 size_t length, QueryDone done);

/*
 * Return the revision in the header of an answer, and remember it if it is the
 * highest; 0 if the result has none.
 */
extern int64_t service_read_revision(const PGresult *result);

/* Say how the member's error looks to a client. */
extern EtcdCode service_error(const PGresult *result, const char **text);

#endif							/* STORE_ETCD_SERVICE_H */
