/*-------------------------------------------------------------------------
 *
 * status.c
 *	  gRPC's status codes.
 *
 *-------------------------------------------------------------------------
 */
#include "endpoint/status.h"

static const struct
{
	const char *name;
	int			http;
} statuses[ETCD_CODE_COUNT] = {
	[ETCD_OK] = {"OK", 200},
	[ETCD_CANCELED] = {"Canceled", 499},
	[ETCD_UNKNOWN] = {"Unknown", 500},
	[ETCD_INVALID_ARGUMENT] = {"InvalidArgument", 400},
	[ETCD_DEADLINE_EXCEEDED] = {"DeadlineExceeded", 504},
	[ETCD_NOT_FOUND] = {"NotFound", 404},
	[ETCD_ALREADY_EXISTS] = {"AlreadyExists", 409},
	[ETCD_PERMISSION_DENIED] = {"PermissionDenied", 403},
	[ETCD_RESOURCE_EXHAUSTED] = {"ResourceExhausted", 429},
	[ETCD_FAILED_PRECONDITION] = {"FailedPrecondition", 400},
	[ETCD_ABORTED] = {"Aborted", 409},
	[ETCD_OUT_OF_RANGE] = {"OutOfRange", 400},
	[ETCD_UNIMPLEMENTED] = {"Unimplemented", 501},
	[ETCD_INTERNAL] = {"Internal", 500},
	[ETCD_UNAVAILABLE] = {"Unavailable", 503},
	[ETCD_DATA_LOSS] = {"DataLoss", 500},
	[ETCD_UNAUTHENTICATED] = {"Unauthenticated", 401},
};

const char *
status_name(int code)
{
	return code >= 0 && code < ETCD_CODE_COUNT ? statuses[code].name : "Unknown";
}

int
status_http(int code)
{
	return code >= 0 && code < ETCD_CODE_COUNT ? statuses[code].http : 500;
}
