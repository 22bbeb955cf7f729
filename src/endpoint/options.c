/*-------------------------------------------------------------------------
 *
 * options.c
 *	  Command-line options of store-etcd.
 *
 *-------------------------------------------------------------------------
 */
#include "endpoint/options.h"

#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static const char usage[] =
	"store-etcd serves clients of etcd from a member of the store.\n"
	"\n"
	"Usage:\n"
	"  store-etcd [OPTION]...\n"
	"\n"
	"Options:\n"
	"  --listen=ADDRESS:PORT     where clients connect; may be given several times\n"
	"                            (default: 127.0.0.1:2379); the prefix http:// or https://\n"
	"                            selects plaintext or TLS for that address\n"
	"  --conninfo=STRING         how to connect to the member, as for psql\n"
	"  --login-host=HOST         host that checks passwords (default: the member)\n"
	"  --sessions=N              database sessions for requests (default: 8)\n"
	"  --memory=MB               memory limit for all clients together (default: 1024)\n"
	"  --cert=FILE --key=FILE    server certificate and key for TLS\n"
	"  --client-ca=FILE          CAs and revocation lists for client certificates, whose\n"
	"                            common name selects the role\n"
	"  --crl=FILE                further revocation lists for client certificates\n"
	"  --crl-dir=DIRECTORY       the same, in a directory prepared by \"openssl rehash\"\n"
	"  --client-cert-auth        require a client certificate\n"
	"  --tls-min-version=V       TLS1.2 (default) or TLS1.3\n"
	"  --tls-max-version=V       TLS1.2 or TLS1.3 (default)\n"
	"  --ciphers=LIST            ciphers for TLS 1.2, in OpenSSL's syntax\n"
	"  --allowed-origins=LIST    origins of the web pages that may use the JSON gateway\n"
	"  --insecure                allow addresses other than loopback without TLS\n"
	"  --progress-interval=S     seconds between progress notifications (default: 5)\n"
	"  --version                 show the version\n"
	"  --help                    show this help\n";

static const struct option known[] = {
	{"listen", required_argument, NULL, 'l'},
	{"conninfo", required_argument, NULL, 'd'},
	{"login-host", required_argument, NULL, 'o'},
	{"sessions", required_argument, NULL, 's'},
	{"memory", required_argument, NULL, 'm'},
	{"cert", required_argument, NULL, 'c'},
	{"key", required_argument, NULL, 'k'},
	{"client-ca", required_argument, NULL, 'a'},
	{"crl", required_argument, NULL, 'x'},
	{"crl-dir", required_argument, NULL, 'X'},
	{"allowed-origins", required_argument, NULL, 'O'},
	{"insecure", no_argument, NULL, 'i'},
	{"progress-interval", required_argument, NULL, 'p'},
	{"client-cert-auth", no_argument, NULL, 'r'},
	{"tls-min-version", required_argument, NULL, 't'},
	{"tls-max-version", required_argument, NULL, 'T'},
	{"ciphers", required_argument, NULL, 'C'},

	/* Only for the etcd worker, which sends the passphrase through the control socket. */
	{"supervised", no_argument, NULL, 'S'},
	{"passphrase", required_argument, NULL, 'P'},

	{"version", no_argument, NULL, 'V'},
	{"help", no_argument, NULL, 'h'},
	{NULL, 0, NULL, 0}
};

/* Return a number between 1 and a limit, or end the program. */
static double
read_number(const char *option, const char *text, double limit)
{
	char	   *end;
	double		value = strtod(text, &end);

	if (end == text || *end != '\0' || !(value > 0 && value <= limit))
	{
		fprintf(stderr, "store-etcd: invalid value of --%s: \"%s\"\n", option, text);
		exit(2);
	}
	return value;
}

static bool
is_tls13(const char *option, const char *version)
{
	if (strcmp(version, "TLS1.2") != 0 && strcmp(version, "TLS1.3") != 0)
	{
		fprintf(stderr, "store-etcd: invalid value of --%s: \"%s\"\n", option, version);
		exit(2);
	}
	return strcmp(version, "TLS1.3") == 0;
}

void
options_read(int argc, char **argv, Options *options)
{
	int			option;

	*options = (Options) {.conninfo = "", .n_sessions = 8, .progress_interval_ms = 5000};
	optind = 0;
	while ((option = getopt_long(argc, argv, "", known, NULL)) != -1)
		switch (option)
		{
			case 'l':
				if (options->n_addresses < MAX_ADDRESSES)
					options->addresses[options->n_addresses] = optarg;
				options->n_addresses++;
				break;
			case 'd':
				options->conninfo = optarg;
				break;
			case 'o':
				options->login_host = optarg;
				break;
			case 's':
				options->n_sessions = (int) read_number("sessions", optarg, 1000);
				break;
			case 'm':
				options->memory_mb = (int) read_number("memory", optarg, 1000000);
				break;
			case 'c':
				options->cert = optarg;
				break;
			case 'k':
				options->key = optarg;
				break;
			case 'a':
				options->client_ca = optarg;
				break;
			case 'x':
				options->crl = optarg;
				break;
			case 'X':
				options->crl_dir = optarg;
				break;
			case 'O':
				options->allowed_origins = optarg;
				break;
			case 'i':
				options->is_insecure = true;
				break;
			case 'p':
				options->progress_interval_ms =
					(int) (read_number("progress-interval", optarg, 86400) * 1000);
				break;
			case 'r':
				options->requires_certificate = true;
				break;
			case 't':
				options->requires_tls13 = is_tls13("tls-min-version", optarg);
				break;
			case 'T':
				options->refuses_tls13 = !is_tls13("tls-max-version", optarg);
				break;
			case 'C':
				options->ciphers = optarg;
				break;
			case 'S':
				options->is_supervised = true;
				break;
			case 'P':
				options->passphrase = optarg;
				break;
			case 'V':
				puts("store-etcd " STORE_RELEASE);
				exit(0);
			case 'h':
				fputs(usage, stdout);
				exit(0);
			default:
				fputs("Try \"store-etcd --help\".\n", stderr);
				exit(2);
		}
	if (optind < argc || (options->cert == NULL) != (options->key == NULL) ||
		(options->client_ca != NULL && options->cert == NULL))
	{
		fprintf(stderr, optind < argc ? "store-etcd: too many arguments\n" :
				"store-etcd: --cert and --key must be used together, and --client-ca requires "
				"both\n");
		exit(2);
	}
	if (options->n_addresses == 0)
		options->addresses[options->n_addresses++] = "127.0.0.1:2379";
}
