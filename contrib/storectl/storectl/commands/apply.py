"""Create or update objects from manifests, like kubectl apply.

  storectl apply -f deploy/ -n shop

CustomResourceDefinitions are registered first, so they validate the other
objects.  An object that is refused is reported, and the others are applied.
"""

import json
from argparse import ArgumentParser, Namespace
from typing import Any

import psycopg2

from storectl import arguments
from storectl.database import Session, connect, describe, is_unavailable
from storectl.errors import CommandError, Exit
from storectl.manifest import objects
from storectl.manifest.kinds import DEFINITION, Catalog, Kind, defined_kind
from storectl.manifest.objects import Object
from storectl.manifest.printer import print_objects
from storectl.manifest.reader import Reader
from storectl.output import print_line, warn
from storectl.visibility import Scope, Visibility

VERBS = {"Created": "created", "Unchanged": "unchanged"}
DRY_RUN = {"none": "", "client": " (dry run)", "server": " (server dry run)"}


def configure(parser: ArgumentParser) -> None:
    add = parser.add_argument
    add("-f", "--filename", action="append", required=True, help="file, directory, or - for stdin")
    add("-R", "--recursive", action="store_true", help="read subdirectories too")
    add("-n", "--namespace", help='namespace of objects that name none (default: "default")')
    add("-l", "--selector", help="apply only the objects that match this label selector")
    add("-o", "--output", choices=("yaml", "json", "name"), help="print the objects")
    add("--dry-run", nargs="?", choices=DRY_RUN, const="client", default="none", help="no writes")
    add("--field-manager", default="storectl", help="owner of the fields (default: storectl)")
    add("--server-side", action="store_true", help="refuse to change fields that others own")
    add("--force-conflicts", action="store_true", help="with --server-side, change them anyway")
    add("--reason", default="operator", help="reason to record in the history")
    arguments.define(parser, run)


def type_of(value: Any) -> tuple[str, str]:
    fields = value if isinstance(value, dict) else {}
    return str(fields.get("apiVersion")).rpartition("/")[0], str(fields.get("kind"))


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


class Applier:
    def __init__(self, session: Session, options: Namespace) -> None:
        self.session = session
        self.options = options
        self.catalog = Catalog(session)
        self.force = options.force_conflicts or not options.server_side

    def kind(self, manifest: Object) -> Kind:
        kind = self.catalog.find(*type_of(manifest))
        if kind is None:
            kind = Kind(*type_of(manifest), namespaced=True, aliases=[])
            self.catalog.add(kind)
            warn(f"found no CustomResourceDefinition of {kind.label}; treating it as namespaced")
            Visibility(self.session, Scope(DEFINITION[1], "", DEFINITION[0], "sql")).warn()
        return kind

    def prepare(self, manifest: Object, kind: Kind) -> Object:
        manifest = objects.without_metadata(manifest, objects.SERVER_METADATA)
        manifest = (objects.normalize_builtin if kind.builtin else objects.fill_metadata)(manifest)
        own, given = manifest["metadata"].get("namespace"), self.options.namespace
        # A scope that is only inferred from stored objects does not override the manifest.
        if not kind.namespaced and not (kind.inferred and own):
            return objects.without_metadata(manifest, ["namespace"])
        if own and given and own != given:
            raise CommandError(f'its namespace "{own}" does not match --namespace "{given}"')
        return objects.with_metadata(manifest, namespace=own or given or "default")

    def is_selected(self, manifest: Object) -> bool:
        selector = self.options.selector
        query = "SELECT store.matches(%s, %s)"
        return not selector or bool(self.session.value(query, json.dumps(manifest), selector))

    def write(self, manifest: Object) -> tuple[str, Object]:
        manager, reason = self.options.field_manager, self.options.reason
        if type_of(manifest) == DEFINITION:
            (row,) = self.session.rows("SELECT * FROM store.register(%s)", json.dumps(manifest))
        elif objects.needs_name(manifest):
            row = objects.create_named(self.session, manifest, reason, manager)
        else:
            query = "SELECT * FROM store.apply(%s, %s, force => %s, reason => %s)"
            (row,) = self.session.rows(query, json.dumps(manifest), manager, self.force, reason)
        return VERBS.get(row["op"], "configured"), row["object"] or manifest

    def preview(self, manifest: Object) -> tuple[str, Object]:
        if objects.needs_name(manifest):
            manifest = objects.with_generated_name(manifest)
        changes = self.session.rows(
            "SELECT path, owners FROM store.diff(%s, %s)",
            json.dumps(manifest),
            self.options.field_manager,
        )
        conflicts = [change["path"] for change in changes if change["owners"]]
        if conflicts and not self.force:
            raise CommandError(f"other field managers own {', '.join(conflicts)}")
        exists = self.session.value(
            "SELECT store.get(%s, %s, %s, %s, origin => 'sql') IS NOT NULL",
            manifest["kind"],
            manifest["metadata"]["name"],
            manifest["metadata"].get("namespace"),
            manifest["apiVersion"],
        )
        if not exists:
            group, kind = type_of(manifest)
            scope = Scope(kind, manifest["metadata"].get("namespace") or "", group, "sql")
            visibility = Visibility(self.session, scope)
            visibility.require()
            visibility.warn()
        return "created" if not exists else "configured" if changes else "unchanged", manifest

    def apply(self, value: Any) -> tuple[Kind, str, Object] | None:
        check_shape(value)
        if not self.is_selected(objects.fill_metadata(value)):
            return None
        kind = self.kind(value)
        manifest = self.prepare(value, kind)
        verb, result = (self.write if self.options.dry_run == "none" else self.preview)(manifest)
        if type_of(manifest) == DEFINITION and (defined := defined_kind(manifest.get("spec"))):
            self.catalog.add(defined)
        return kind, verb, result


def run(options: Namespace) -> Exit:
    output = "json" if options.json else options.output
    reader = Reader(strict=False, recursive=options.recursive)
    found = sorted(reader.read(options.filename), key=lambda pair: type_of(pair[1]) != DEFINITION)
    if reader.errors and not found:
        return Exit.FAILED
    applier = Applier(connect(options), options)
    undefined = set()  # kinds whose definition was refused; nothing would validate their objects
    results, count = [], 0
    for path, value in found:
        try:
            if type_of(value) in undefined:
                raise CommandError("its CustomResourceDefinition was refused")
            outcome = applier.apply(value)
        except (CommandError, psycopg2.Error, UnicodeError) as error:
            if is_unavailable(error):
                raise
            reader.error(f"{path}: {objects.name_of(value)}", " ".join(describe(error).split("\n")))
            if type_of(value) == DEFINITION and (refused := defined_kind(value.get("spec"))):
                undefined.add((refused.group, refused.name))
            continue
        if outcome is None:
            continue
        count += 1
        kind, verb, result = outcome
        if output in ("yaml", "json"):
            results.append(objects.without_metadata(result, ["managedFields"]))
        else:
            name = f"{kind.label}/{result['metadata']['name']}"
            print_line(name if output else f"{name} {verb}{DRY_RUN[options.dry_run]}")
    if results:
        print_objects(results, output, single=len(found) == 1)
    if not count and not reader.errors:
        raise CommandError("no objects to apply")
    return Exit.FAILED if reader.errors else Exit.OK
