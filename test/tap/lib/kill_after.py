"""Runs storectl, and kills it after the first statement that matches a regular expression.

Usage: kill_after.py PATTERN ARGUMENT...
"""

import functools
import os
import re
import runpy
import shutil
import signal
import sys

import psycopg2.extensions

PATTERN = re.compile(sys.argv[1].encode())


class Cursor(psycopg2.extensions.cursor):
    def execute(self, query: object, arguments: object = None) -> None:
        super().execute(query, arguments)
        if PATTERN.search(self.query):
            os.kill(os.getpid(), signal.SIGKILL)


psycopg2.connect = functools.partial(psycopg2.connect, cursor_factory=Cursor)
sys.argv[:2] = [str(shutil.which("storectl"))]
runpy.run_path(sys.argv[0], run_name="__main__")
