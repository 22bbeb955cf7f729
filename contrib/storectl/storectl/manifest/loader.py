"""The objects in the files of a command, each with its kind and namespace."""

import json
from argparse import ArgumentParser
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

import psycopg

from storectl.database import describe, is_unavailable
from storectl.errors import CommandError
from storectl.manifest import objects
from storectl.manifest.kinds import DEFINITION, Catalog, Kind, defined_kind
from storectl.manifest.objects import Object
from storectl.manifest.reader import Reader
from storectl.output import warn
from storectl.visibility import Scope, Visibility


@dataclass(kw_only=True)
class Files:
    """The options of add_files()."""

    filename: list[str] | None
    recursive: bool
    namespace: str | None
    selector: str | None


def add_files(parser: ArgumentParser, *, required: bool) -> None:
    add = parser.add_argument
    text = "file, directory, or - for stdin"
    add("-f", "--filename", action="append", required=required, help=text)
    add("-R", "--recursive", action="store_true", help="read subdirectories too")
    add("-n", "--namespace", help='namespace of objects that name none (default: "default")')
    add("-l", "--selector", help="only the objects that match this label selector")


def type_of(value: Any) -> tuple[str, str]:
    fields = value if isinstance(value, dict) else {}
    return str(fields.get("apiVersion")).rpartition("/")[0], str(fields.get("kind"))


def is_definition(value: Any) -> bool:
    """Also if its apiVersion is wrong."""
    return type_of(value)[1] == DEFINITION[1]


def check_shape(value: Any) -> None:
    if not isinstance(value, dict):
        raise CommandError("a document is not an object")
    metadata = value["metadata"] if objects.has_metadata(value) else {}
    required = {
        "apiVersion": value.get("apiVersion"),
        "kind": value.get("kind"),
        "metadata.name": metadata.get("name") or metadata.get("generateName"),
    }
    if metadata.get("namespace") not in (None, ""):
        required["metadata.namespace"] = metadata["namespace"]
    for name, text in required.items():
        if not (isinstance(text, str) and text and text.isprintable()):
            raise CommandError(f"{name} must be a non-empty string of printable characters")


class Loader:
    """At level "strict", duplicate keys and unknown kinds are errors and not warnings."""

    def __init__(self, catalog: Catalog, options: Files, *, level: str) -> None:
        self.catalog = catalog
        self.options = options
        self.reader = Reader(
            strict=level == "strict",
            recursive=options.recursive,
            exact_keys=level in ("strict", "strings"),
        )
        found = self.reader.read(options.filename or [])
        self.found = sorted(found, key=lambda pair: not is_definition(pair[1]))

    @contextmanager
    def reporting(self, path: str, value: Any) -> Iterator[None]:
        """Report an object that is refused, and continue with the others."""
        try:
            yield
        except (CommandError, psycopg.Error, UnicodeError) as error:
            if is_unavailable(error):
                raise
            message = " ".join(describe(error).split("\n"))
            self.reader.error(f"{path}: {objects.name_of(value)}", message)

    def is_selected(self, manifest: Object) -> bool:
        selector = self.options.selector
        labels = objects.fill_metadata(manifest)["metadata"].get("labels")
        # The rest of the object may be secret.
        metadata = {"name": "any", "labels": labels}
        stub = json.dumps({"apiVersion": "v1", "kind": "Any", "metadata": metadata})
        query = "SELECT store.matches(%s, %s)"
        return not selector or bool(self.catalog.session.value(query, stub, selector))

    def kind(self, manifest: Object) -> Kind:
        kind = self.catalog.find(*type_of(manifest))
        if kind is None:
            kind = Kind(*type_of(manifest), namespaced=True, aliases=[], inferred=True)
            scope = Scope(DEFINITION[1], "", DEFINITION[0], "sql")
            visibility = Visibility(self.catalog.session, scope)
            message = f"found no CustomResourceDefinition of {kind.label}"
            if self.reader.strict and visibility.is_complete:
                raise CommandError(message)
            self.catalog.add(kind)
            warn(f"{message}; treating it as namespaced")
            visibility.warn()
        return kind

    def place(self, manifest: Object, kind: Kind) -> Object:
        own, given = manifest["metadata"].get("namespace"), self.options.namespace
        # A scope that is only inferred from stored objects does not override the manifest.
        if not kind.namespaced and not (kind.inferred and own):
            return objects.without_metadata(manifest, ["namespace"])
        if own and given and own != given:
            raise CommandError(f'its namespace "{own}" does not match --namespace "{given}"')
        return objects.with_metadata(manifest, namespace=own or given or "default")

    def load(self, value: Any) -> tuple[Kind, Object] | None:
        """Return None if the selector leaves the object out."""
        check_shape(value)
        if not self.is_selected(value):
            return None
        kind = self.kind(value)
        return kind, self.place(value, kind)

    def learn(self, manifest: Object) -> None:
        """Let a definition decide the scope of the objects that follow."""
        if type_of(manifest) == DEFINITION and (defined := defined_kind(manifest.get("spec"))):
            self.catalog.add(defined)
