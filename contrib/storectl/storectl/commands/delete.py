"""Delete objects by name, selector or manifest, like kubectl delete.

  storectl delete deploy/web svc/web -n shop
  storectl delete configmaps -n shop -l app=web
  storectl delete -f deploy/

It does not wait for finalizers.  Deleting a Namespace leaves the objects in it.
"""

from argparse import ArgumentParser, Namespace
from typing import Any

from storectl import arguments
from storectl.commands.get import Query, parse_targets
from storectl.database import Row, connect
from storectl.errors import CommandError, Exit
from storectl.manifest.kinds import Catalog, Kind
from storectl.manifest.loader import Files, Loader, add_files
from storectl.manifest.objects import Object, needs_name
from storectl.output import print_json, print_line, progress
from storectl.visibility import Scope, Visibility

GET = "SELECT store.get(%s, %s, %s, %s, origin => %s) -> 'metadata'"
DELETE = """
    SELECT op, object #> '{metadata,finalizers}' AS finalizers
    FROM store.delete(%s, %s, %s, %s, expected => %s, reason => %s, propagation => %s)
"""


def configure(parser: ArgumentParser) -> None:
    add = parser.add_argument
    add("words", nargs="*", metavar="TYPE[/NAME]", help="TYPE[,TYPE...] [NAME...] or TYPE/NAME...")
    add_files(parser, required=False)
    add("--field-selector", help="only the objects that match this field selector")
    add("--all", action="store_true", help="all objects of the types in the namespace")
    add("-A", "--all-namespaces", action="store_true", help="with --all or a selector")
    choices = ("background", "foreground", "orphan")
    add("--cascade", choices=choices, help="what becomes of dependents (default: background)")
    add("--ignore-not-found", action="store_true", help="succeed if a named object is missing")
    add("-o", "--output", choices=("name",), help="print only the names")
    arguments.add_write_options(parser)
    arguments.define(parser, run)


def check_usage(options: Namespace, targets: dict[str, list[str]]) -> None:
    """Refuse what could delete more than was meant, such as an unset shell variable."""
    selectors = [text for text in (options.selector, options.field_selector) if text is not None]
    is_wide = options.all or options.all_namespaces or options.field_selector
    if bool(targets) == bool(options.filename):
        problem = "specify either a resource type or --filename"
    elif options.namespace == "" or not all(text.strip() for text in selectors):
        problem = "a namespace or selector must not be empty"
    elif options.all_namespaces and options.namespace:
        problem = "--namespace cannot be used with --all-namespaces"
    elif options.filename and is_wide:
        problem = "--filename cannot be used with --all, --all-namespaces or --field-selector"
    elif targets and [any(targets.values()), options.all, bool(selectors)].count(True) != 1:
        problem = "specify exactly one of names, selectors and --all"
    else:
        return
    raise CommandError(problem, code=Exit.USAGE)


class Deleter:
    def __init__(self, catalog: Catalog, options: Namespace) -> None:
        self.catalog = catalog
        self.session = catalog.session
        self.options = options
        self.loader = Loader(catalog, arguments.typed(Files, options), level="ignore")
        self.results: list[Row] = []

    def delete(self, kind: Kind, version: str, metadata: Object, expected: str | None) -> bool:
        """Return whether the object existed."""
        key = (kind.name, metadata["name"], metadata.get("namespace"), version)
        stored = self.session.value(GET, *key, "sql")
        # A listed object of an API server may have a namesake that is not selected.
        if stored is None or (expected and stored["uid"] != metadata.get("uid")):
            if stored is None and self.session.value(GET, *key, None) is None:
                return False
            raise CommandError("it belongs to an API server, or was replaced; it was not deleted")
        finalizers = stored.get("finalizers")
        if self.options.dry_run == "none":
            options = self.options
            (row,) = self.session.rows(DELETE, *key, expected, options.reason, options.cascade)
            finalizers = row["finalizers"] if row["op"] != "Deleted" else None
        self.report(f"{kind.label}/{metadata['name']}", metadata.get("namespace"), finalizers or [])
        return True

    def report(self, name: str, namespace: str | None, finalizers: list[str]) -> None:
        self.results.append({"name": name, "namespace": namespace, "finalizers": finalizers})
        state = f"is terminating; waits for {', '.join(finalizers)}" if finalizers else "deleted"
        place = f" in namespace {namespace}" if namespace and self.options.all_namespaces else ""
        suffix = arguments.DRY_RUN[self.options.dry_run]
        if not self.options.json:
            print_line(name if self.options.output else f"{name}{place} {state}{suffix}")

    def delete_named(self, kind: Kind, versions: list[str], metadata: Object) -> None:
        if sum(self.delete(kind, version, metadata, None) for version in versions):
            return
        scope = Scope(kind.name, metadata.get("namespace") or "", kind.group, "sql")
        visibility = Visibility(self.session, scope)
        visibility.require()
        visibility.warn()
        if not self.options.ignore_not_found:
            raise CommandError("not found")

    def delete_manifest(self, value: Any) -> None:
        if (loaded := self.loader.load(value)) is None:
            return
        kind, manifest = loaded
        self.loader.learn(manifest)
        if needs_name(manifest):
            raise CommandError("it has generateName, but no name")
        self.delete_named(kind, [manifest["apiVersion"]], manifest["metadata"])

    def delete_query(self, query: Query) -> None:
        kind = query.kind
        for name in query.names:
            metadata = {"name": name, "namespace": query.namespace}
            with self.loader.reporting("error", {"kind": kind.name, "metadata": metadata}):
                self.delete_named(kind, query.versions, metadata)
        if query.names:
            return
        query.visibility.require()
        query.visibility.warn()
        for item in list(query.objects()):
            # The precondition spares an object that has changed, and may no longer be selected.
            metadata = item["metadata"]
            with self.loader.reporting("error", item):
                self.delete(kind, item["apiVersion"], metadata, metadata["resourceVersion"])


def run(options: Namespace) -> Exit:
    targets = parse_targets(options.words) if options.words else {}
    check_usage(options, targets)
    catalog = Catalog(connect(options))
    deleter = Deleter(catalog, options)
    loader = deleter.loader
    scope = Namespace(**vars(options), origin=None)
    scope.namespace = options.namespace or "default"
    for query in [Query(catalog, text, names, scope) for text, names in targets.items()]:
        deleter.delete_query(query)
    for path, value in loader.found:
        with loader.reporting(path, value):
            deleter.delete_manifest(value)
    if options.json:
        print_json(deleter.results)
    elif not (deleter.results or loader.reader.errors or options.ignore_not_found):
        progress("No resources found.")
    return Exit.FAILED if loader.reader.errors else Exit.OK
