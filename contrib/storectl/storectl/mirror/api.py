"""Follows a cluster through its API server."""

from argparse import ArgumentParser, Namespace

from storectl.errors import CommandError, Exit
from storectl.kube import credentials


def add_arguments(parser: ArgumentParser) -> None:
    credentials.add_arguments(parser, "mirror a cluster through its API server")


def run(options: Namespace) -> Exit:
    raise CommandError("not implemented")
