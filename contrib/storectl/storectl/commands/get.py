"""List or watch objects, like kubectl get.

  storectl get deploy,svc -n shop -l app=web
  storectl get configmap/settings -o yaml
  storectl get pods -A -w

Objects written through SQL and those of a kube-apiserver are both shown.
"""

from argparse import ArgumentParser, Namespace
from collections.abc import Iterable, Iterator
from typing import NoReturn

from storectl import arguments
from storectl.database import connect
from storectl.errors import CommandError, Exit
from storectl.manifest.columns import columns
from storectl.manifest.kinds import Catalog, Kind
from storectl.manifest.objects import Object, without_metadata
from storectl.manifest.printer import print_objects
from storectl.output import Table, print_lines, printable, progress
from storectl.visibility import Access, Scope, Visibility

PAGE = 500
CATEGORY_ALL = "po,rc,svc,ds,deploy,rs,sts,hpa,cj,job"


def configure(parser: ArgumentParser) -> None:
    add = parser.add_argument
    add("words", nargs="+", metavar="TYPE[/NAME]", help="TYPE[,TYPE...] [NAME...] or TYPE/NAME...")
    add("-n", "--namespace", default="default", help='(default: "default")')
    add("-A", "--all-namespaces", action="store_true", help="also objects without a namespace")
    add("-l", "--selector", help="label selector")
    add("--field-selector", help="field selector")
    add("-o", "--output", choices=("yaml", "json", "name", "wide"), help="(default: a table)")
    add("-w", "--watch", action="store_true", help="after listing, print each change")
    add("--output-watch-events", action="store_true", help="show the type of each change")
    text = 'only objects of "sql", or of the API server with this etcd prefix'
    add("--origin", type=arguments.origin, help=text)
    add("--ignore-not-found", action="store_true", help="succeed if a named object is missing")
    add("--no-headers", action="store_true", help="omit the header of tables")
    add("--show-labels", action="store_true", help="add a column of labels")
    add("--show-managed-fields", action="store_true", help="keep managedFields in YAML and JSON")
    arguments.define(parser, run)


def parse_targets(words: list[str]) -> dict[str, list[str]]:
    """Map each type to the names that are wanted; no names means all objects."""
    if not any("/" in word for word in words):
        types = ",".join(CATEGORY_ALL if t == "all" else t for t in words[0].split(","))
        return dict.fromkeys(types.split(","), words[1:])
    targets: dict[str, list[str]] = {}
    for word in words:
        kind, _, name = word.partition("/")
        if not name:
            raise CommandError(f'"{word}" is not of the form TYPE/NAME', code=Exit.USAGE)
        targets.setdefault(kind, []).append(name)
    return targets


class Query:
    """The objects of one kind at the catalog's revision, and their changes after it."""

    def __init__(self, catalog: Catalog, text: str, names: list[str], options: Namespace) -> None:
        self.session = catalog.session
        self.revision = catalog.revision
        self.kind = catalog.resolve(text)
        self.versions = catalog.api_versions(self.kind)
        self.names = names
        self.missing: list[str] = []
        if names and self.kind.namespaced and options.all_namespaces:
            raise CommandError("a name cannot be used with --all-namespaces", code=Exit.USAGE)
        in_one = self.kind.namespaced and not options.all_namespaces
        self.namespace = options.namespace if in_one else None
        self.selectors = (options.selector, options.field_selector)
        self.origin = options.origin
        place = self.namespace if self.kind.namespaced else ""
        scope = Scope(self.kind.name, place, self.kind.group, self.origin)
        self.visibility = Visibility(self.session, scope)

    def objects(self) -> Iterator[Object]:
        for name in self.names:
            found = [item for version in self.versions if (item := self.get(version, name))]
            if not found:
                self.missing.append(f'{self.kind.label} "{name}"')
            yield from found
        for version in [] if self.names else self.versions:
            yield from self.pages(version)

    def get(self, version: str, name: str) -> Object | None:
        item: Object | None = self.session.value(
            "SELECT store.get(%s, %s, %s, %s, %s, %s)",
            *(self.kind.name, name, self.namespace, version, self.revision, self.origin),
        )
        return item

    def pages(self, version: str) -> Iterator[Object]:
        position: tuple[object, ...] = (None, self.revision, "Exact")
        while True:
            page = self.session.value(
                "SELECT store.list_page(%s, %s, %s, %s, %s, %s, %s, %s, %s, %s)",
                *(self.kind.name, self.namespace, version, *self.selectors),
                *(PAGE, *position, self.origin),
            )
            yield from page["items"]
            if not page["metadata"].get("continue"):
                return
            position = (page["metadata"]["continue"], None, None)

    def changes(self) -> Iterator[tuple[str, Object]]:
        """Wait briefly for more changes: Ctrl-C takes effect only between statements."""
        types = ",".join(f"{version}/{self.kind.name}" for version in self.versions)
        for event in self.session.rows(
            "SELECT * FROM store.watch(%s, %s, %s, NULL, %s, %s, %s, '500 ms', %s)",
            *(self.revision, types, self.namespace, *self.selectors, PAGE, self.origin),
        ):
            self.revision = event["resource_version"]
            if event["type"] != "BOOKMARK" and (not self.names or event["name"] in self.names):
                yield event["type"], event["object"]


class Listing:
    """Formats the objects of one kind as a table, or as names."""

    def __init__(self, kind: Kind, options: Namespace, *, qualified: bool) -> None:
        self.kind = kind
        self.options = options
        self.prefix = f"{kind.label}/" if qualified or options.output == "name" else ""
        self.columns = columns(kind, wide=options.output == "wide")
        self.table = Table()
        self.needs_header = not options.no_headers

    def cells(self, item: Object, event: str) -> Iterator[tuple[str, str]]:
        metadata = item["metadata"]
        if self.options.output_watch_events:
            yield "EVENT", event.ljust(len("MODIFIED"))
        if self.options.all_namespaces and self.kind.namespaced:
            yield "NAMESPACE", metadata.get("namespace") or "<none>"
        yield "NAME", self.prefix + metadata["name"]
        yield from ((title, column(item)) for title, column in self.columns.items())
        if self.options.show_labels:
            labels = sorted((metadata.get("labels") or {}).items())
            yield "LABELS", ",".join(f"{key}={value}" for key, value in labels) or "<none>"

    def format(self, items: Iterable[Object], event: str = "ADDED") -> str:
        if self.options.output == "name":
            return "\n".join(printable(self.prefix + item["metadata"]["name"]) for item in items)
        rows = []
        for item in items:
            titles, values = zip(*self.cells(item, event), strict=True)
            rows += [titles, values] if self.needs_header else [values]
            self.needs_header = False
        return self.table.format(rows)


def trim(item: Object, options: Namespace) -> Object:
    return item if options.show_managed_fields else without_metadata(item, ["managedFields"])


def check_found(queries: list[Query], options: Namespace) -> None:
    missing = [name for query in queries for name in query.missing]
    if missing and not options.ignore_not_found:
        is_certain = all(query.visibility.is_complete for query in queries if query.missing)
        among = "" if is_certain else " among the objects that this role can read"
        raise CommandError(f"{', '.join(missing)} not found{among}")


def describe_empty(queries: list[Query]) -> str:
    is_certain = all(query.visibility.is_complete for query in queries)
    text = "No resources found" if is_certain else "This role sees no resources"
    return text + (f" in {queries[0].namespace} namespace." if queries[0].namespace else ".")


def watch(query: Query, options: Namespace) -> NoReturn:
    listing = Listing(query.kind, options, qualified=False)

    def show(event: str, items: Iterable[Object]) -> None:
        if options.output in ("yaml", "json"):
            for item in (trim(item, options) for item in items):
                shown = {"type": event, "object": item} if options.output_watch_events else item
                print_objects([shown], options.output, single=True, streaming=True)
        elif text := listing.format(items, event):
            print_lines(text)

    show("ADDED", query.objects())
    check_found([query], options)
    while True:
        for event, item in query.changes():
            show(event, [item])
        query.visibility.refresh()


def run(options: Namespace) -> Exit:
    options.output = "json" if options.json else options.output
    targets = parse_targets(options.words)
    name_count = sum(map(len, targets.values()))
    if name_count and (options.selector or options.field_selector):
        raise CommandError("a name cannot be used with a selector", code=Exit.USAGE)
    if options.watch and len(targets) > 1:
        raise CommandError("--watch accepts only one resource type", code=Exit.USAGE)
    catalog = Catalog(connect(options))
    queries = [Query(catalog, text, names, options) for text, names in targets.items()]
    denied = [query for query in queries if query.visibility.access is Access.NONE]
    if len(denied) == len(queries) == 1:
        raise denied[0].visibility.denial()
    for query in queries:
        query.visibility.warn()
    queries = [query for query in queries if query not in denied]
    if options.watch:
        watch(queries[0], options)

    if options.output in ("yaml", "json"):
        items = [trim(item, options) for query in queries for item in query.objects()]
        if items or not (name_count or denied):
            print_objects(items, options.output, single=name_count == len(items) == 1)
    else:
        several = len(targets) > 1
        tables = [Listing(q.kind, options, qualified=several).format(q.objects()) for q in queries]
        if any(tables):
            print_lines(("\n" if options.output == "name" else "\n\n").join(filter(None, tables)))
        elif not (name_count or denied or options.ignore_not_found):
            progress(describe_empty(queries))
    if denied:
        raise denied[0].visibility.denial()
    check_found(queries, options)
    return Exit.OK
