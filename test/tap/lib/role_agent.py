"""Runs SQL and storectl as different roles, for 380_access_matrix.pl.

Reads one JSON request per line, and prints one JSON response.  Each role keeps its session,
and storectl is forked from this process, because importing it takes longer than most commands.
The server and the password come from libpq's environment variables.
"""

import importlib
import json
import os
import pkgutil
import shlex
import shutil
import signal
import sys
import tempfile
import time
import traceback
from argparse import _SubParsersAction
from functools import cache
from pathlib import Path

import psycopg2

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(shutil.which("storectl")).resolve().parents[1]))
import storectl.cli  # noqa: E402

TIMEOUT = int(os.environ.get("PG_TEST_TIMEOUT_DEFAULT", "180"))


def commands(parser, name="storectl"):
    """Yield the name of each command that has no subcommands."""
    choices = [a.choices for a in parser._actions if isinstance(a, _SubParsersAction)]
    if not choices:
        yield name
    for word, subparser in choices[0].items() if choices else ():
        yield from commands(subparser, f"{name} {word}")


@cache
def session(role):
    connection = psycopg2.connect(user=role, options=f"-c statement_timeout={TIMEOUT}s")
    connection.autocommit = True
    return connection


def text_of(value):
    return bytes(value).decode(errors="replace") if isinstance(value, memoryview) else str(value)


def run_sql(role, sql):
    """The output has the rows of the last statement, then the notifications that have arrived."""
    connection = session(role)
    status, rows, error_text = "", [], ""
    try:
        with connection.cursor() as cursor:
            cursor.execute(sql)
            rows = cursor.fetchall() if cursor.description else []
    except psycopg2.Error as error:
        status, error_text = error.pgcode or "disconnected", str(error)
    lines = ["|".join(map(text_of, row)) for row in rows]
    lines += [notification.payload for notification in connection.notifies]
    messages = error_text + "".join(connection.notices)
    connection.notifies.clear()
    connection.notices.clear()
    return {"status": status, "output": "\n".join(lines), "messages": messages}


def become_storectl(role, command, output, messages):
    status = 1
    try:
        os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
        os.dup2(output.fileno(), 1)
        os.dup2(messages.fileno(), 2)
        os.environ["PGUSER"] = role
        signal.signal(signal.SIGINT, signal.default_int_handler)
        signal.alarm(TIMEOUT)
        sys.argv = shlex.split(command)
        status = storectl.cli.main()
    except BaseException:
        traceback.print_exc()
    finally:
        sys.stdout.flush()
        os._exit(status)  # a normal exit would close the parent's sessions


def run_storectl(role, command, until=None):
    """A command that would run forever is interrupted once the query "until" returns true."""
    with tempfile.TemporaryFile("w+") as output, tempfile.TemporaryFile("w+") as messages:
        if (pid := os.fork()) == 0:
            become_storectl(role, command, output, messages)
        while until and not os.waitid(os.P_PID, pid, os.WEXITED | os.WNOHANG | os.WNOWAIT):
            if run_sql("postgres", until)["output"] == "True":
                os.kill(pid, signal.SIGINT)
                break
            time.sleep(0.02)
        status = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
        output.seek(0)
        messages.seek(0)
        return {"status": str(status or ""), "output": output.read(), "messages": messages.read()}


def main():
    for module in pkgutil.walk_packages(storectl.__path__, "storectl."):
        importlib.import_module(module.name)
    print(json.dumps(list(commands(storectl.cli.build_parser("")))), flush=True)
    for line in sys.stdin:
        request = json.loads(line)
        response = run_sql(**request) if "sql" in request else run_storectl(**request)
        print(json.dumps(response), flush=True)


if __name__ == "__main__":
    main()
