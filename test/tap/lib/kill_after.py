"""Runs storectl, and kills it after the first statement that matches a regular expression.

Usage: kill_after.py PATTERN ARGUMENT...
"""

import os
import re
import runpy
import shutil
import signal
import sys

import psycopg

PATTERN = re.compile(sys.argv[1])


class Cursor(psycopg.ClientCursor):
    def execute(self, query: object, arguments: object = None) -> None:
        statement = self.mogrify(query, arguments)  # afterwards, this would discard the result
        super().execute(query, arguments)
        if PATTERN.search(statement):
            os.kill(os.getpid(), signal.SIGKILL)


psycopg.ClientCursor = Cursor
sys.argv[:2] = [str(shutil.which("storectl"))]
runpy.run_path(sys.argv[0], run_name="__main__")
