"""The entry point, global options and --verbose.  Run by 660_storectl_options.pl."""

import json
import ssl
import subprocess
import sys
import tempfile
import unittest
from argparse import Namespace
from pathlib import Path
from textwrap import dedent, indent

from fake_apiserver import FakeApiServer

from storectl.bundle import Member
from storectl.pki import issuing

from storectl import VERSION, cli
from storectl.errors import Exit

SECRET = "hunter2"
RUN_MAIN = "from storectl.__main__ import main; raise SystemExit(main())"


def python(*words):
    return subprocess.run([sys.executable, "-B", *words], capture_output=True, text=True)


def storectl(*words, before=""):
    return python("-c", f"import atexit, os, sys\n{before}\n{RUN_MAIN}", *words)


class Options(unittest.TestCase):
    def imported_commands(self, words):
        report = "atexit.register(lambda: print(*sys.modules, file=sys.stderr))"
        done = storectl(*words.split(), before=report)
        self.assertEqual(done.returncode, Exit.OK, done.stderr)
        modules = (name.rpartition(".") for name in done.stderr.split())
        return {name for package, _, name in modules if package == "storectl.commands"}

    def test_only_the_named_command_is_imported(self):
        for options in "--json --verbose --dsn port=1", "--certs certs", "--ce get --d=x":
            self.assertEqual(self.imported_commands(f"{options} status --help"), {"status"})
        self.assertEqual(self.imported_commands("--version"), set())
        self.assertLess({"status", "get"}, self.imported_commands("--help status"))

    def test_invalid_global_option(self):
        self.assertEqual(storectl("--dsn").returncode, Exit.USAGE)

    def test_malformed_connection_string_hides_the_password(self):
        for dsn in f"postgresql://a:{SECRET}%zz@b", f"password=two {SECRET}":
            done = storectl("--verbose", "status", "--dsn", dsn)
            self.assertEqual(done.returncode, Exit.FAILED)
            self.assertNotIn(SECRET, done.stderr)
        self.assertIn('"hots"', storectl("status", "--dsn", "hots=a").stderr)

    def test_abbreviations_that_preceded_verbose(self):
        for option in "--v", "--ve", "--ver", "--vers":
            self.assertEqual(storectl(option).stdout, f"storectl {VERSION}\n")
        for command, option, level in ("apply", "--v", "strict"), ("diff", "--v=false", "false"):
            words = [command, "-f", "-", option]
            options = cli.build_parser(cli.find_command(words)).parse_args(words, Namespace())
            self.assertEqual(options.validate, level)

    def test_without_the_functions_that_macos_lacks(self):
        names = "memfd_create", "getresuid", "setresuid", "fdatasync", "O_TMPFILE"
        before = f"for name in {names}: vars(os).pop(name, None)"
        directory = self.enterContext(tempfile.TemporaryDirectory())
        certs = f"{directory}/certs"
        for words, said in (
            (["--help"], ""),
            (["certs", "-d", certs, "a"], f"creating a new CA in {certs}\n"),
        ):
            done = storectl(*words, before=before)
            self.assertEqual((done.returncode, done.stderr), (Exit.OK, said))

    def test_init_needs_linux(self):
        before = "import storectl.commands.init; sys.platform = 'darwin'"
        done = storectl("init", "missing", before=before)
        self.assertRegex(done.stderr, "^storectl: error: .*Linux")

    def test_ca_with_serial_number_0_causes_no_warning(self):
        directory = self.enterContext(tempfile.TemporaryDirectory())
        create = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 9999"
        create += " -subj /CN=ca -set_serial 0 -keyout ca.key -out ca.crt"
        subprocess.run(create.split(), cwd=directory, capture_output=True, check=True)
        done = storectl("certs", "-d", directory, "a")
        self.assertEqual((done.returncode, done.stderr), (Exit.OK, ""))

    def test_missing_library(self):
        done = storectl("--version", before="sys.modules['psycopg'] = None")
        self.assertEqual(done.returncode, Exit.FAILED)
        is_debian = sys.prefix == sys.base_prefix
        self.assertIn("python3-psycopg" if is_debian else "install 'psycopg[binary]'", done.stderr)


class Verbose(unittest.TestCase):
    def setUp(self):
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.config = self.directory / "config"
        issuing.issue(issuing.Request(self.directory / "tls", [Member.parse("a=127.0.0.1")]))
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(*(self.directory / f"tls/a/server.{end}" for end in ("crt", "key")))
        self.server = FakeApiServer(tls)
        self.addCleanup(self.server.shutdown)

    def log_of(self, code):
        """Run code in place of a command.  A traceback quotes code, so SECRET is a variable."""
        before = f"""
from storectl.commands import verify
from storectl.etcd.client import Etcd
from storectl.host.server import execute
from storectl.kube.client import Client
config, secret = {str(self.config)!r}, {SECRET!r}
def run(options):
{indent(dedent(code), "    ")}
    return 0
verify.run = run
"""
        done = storectl("--verbose", "verify", before=before)
        self.assertEqual(done.stdout, "")
        self.assertNotIn(SECRET, done.stderr)
        return done.stderr

    def write_config(self, name, user):
        server = self.server.url.replace("//", f"//user:{SECRET}@")
        cluster = {"server": server, "certificate-authority": "tls/ca.crt"}
        config = {
            "current-context": name,
            "contexts": [{"name": name, "context": {"cluster": "c", "user": "u"}}],
            "clusters": [{"name": "c", "cluster": cluster}],
            "users": [{"name": "u", "user": user}],
        }
        self.config.write_text(json.dumps(config))

    def test_api_request_and_plugin(self):
        self.server.token, self.server.extra["db"] = SECRET, {"data": SECRET}
        output = json.dumps({"apiVersion": "v1", "status": {"token": SECRET}})
        self.write_config("c", {"exec": {"apiVersion": "v1", "command": "echo", "args": [output]}})
        log = self.log_of("Client(config, None).call('GET', '/secrets/db', body={'data': secret})")
        for expected in "plugin echo", f"GET {self.server.url}/secrets/db", "status 200":
            self.assertIn(expected, log)

    def test_program(self):
        self.assertIn("running true -o ... x", self.log_of("execute('true', '-o', secret, 'x')"))

    def test_statements(self):
        log = self.log_of("""
            from unittest.mock import patch
            from psycopg.sql import Literal
            from storectl.database import Session
            with patch("psycopg.connect") as connect:
                connect().cursor().__enter__().nextset.return_value = None
                session = Session({}, bare=True)
            session.rows("SELECT length(%s)", secret)
            session.rows(Literal(secret))
            with session.transaction():
                session.rows(f"ALTER ROLE a PASSWORD '{secret}'")
        """)
        self.assertIn("SELECT length(%s)", log)

    def test_etcd_login(self):
        url = f"unix://{self.directory}/socket"
        log = self.log_of(f"Etcd({url!r}, login=('root', secret))")
        self.assertIn(f"Auth/Authenticate at {url}", log)

    def test_traceback_has_the_cause_without_its_message(self):
        self.config.write_text(f"users: [{{token: {SECRET}]")
        log = self.log_of("Client(config, None)")
        self.assertRegex(log, r'(?s)kubeconfig.py", line.*ParserError.*CommandError.*: error: ')

    def test_names_stay_text(self):
        self.write_config("a\x1b[2J\u202e\nstorectl: forged", {})
        self.assertIn(r'"a\x1b[2J\u202e\nstorectl: forged"', self.log_of("Client(config, None)"))

    def test_connection(self):
        dsn = f"host={self.directory} password={SECRET} sslpassword={SECRET}"
        quiet, loud = (storectl("get", "pods", "--dsn", dsn, *more) for more in ([], ["--verbose"]))
        self.assertEqual([quiet.returncode, loud.returncode], [Exit.UNAVAILABLE] * 2)
        self.assertRegex(quiet.stderr, "^storectl: error: ")
        self.assertTrue(loud.stderr.endswith(quiet.stderr))
        self.assertIn(f"connecting to host={self.directory}", loud.stderr)
        self.assertIn("Traceback", loud.stderr)
        self.assertNotIn(SECRET, loud.stderr)


if __name__ == "__main__":
    unittest.main()
