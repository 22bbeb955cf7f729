"""Applies manifests, or computes what that would change."""

from argparse import SUPPRESS, ArgumentParser
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

from storectl.database import Row, Session
from storectl.errors import CommandError
from storectl.manifest import confidential, objects
from storectl.manifest.kinds import DEFINITION, Catalog, Kind
from storectl.manifest.loader import Files, Loader, add_files, is_definition, type_of
from storectl.manifest.objects import Object
from storectl.output import warn
from storectl.visibility import Scope, Visibility

VERBS = {"Created": "created", "Unchanged": "unchanged"}
# The values of store.validation, and kubectl's other names for them.
LEVELS = {name: name for name in ("strict", "strings", "warn", "ignore")}
LEVELS |= {"true": "strict", "false": "ignore"}
# Values are fetched as text, to keep all digits.
DIFF = """
    SELECT path, owners, jsonb_pretty(before) AS old, jsonb_pretty(after) AS new
    FROM store.diff(%s, %s) AS d (path, before, after, owners)
"""
TRANSACTION = "SELECT results FROM store.txn('[]', %s, field_manager => %s, reason => %s)"


@dataclass(kw_only=True)
class ApplyOptions(Files):
    """The options of add_options(), and the reason to record in the history."""

    field_manager: str
    server_side: bool
    force_conflicts: bool
    validate: str | None
    reason: str


def add_options(parser: ArgumentParser) -> None:
    add_files(parser, required=True)
    add = parser.add_argument
    add("--field-manager", default="storectl", help="owner of the fields (default: storectl)")
    add("--server-side", action="store_true", help="refuse to change fields that others own")
    add("--force-conflicts", action="store_true", help="with --server-side, change them anyway")
    text = "refuse unknown fields and wrong types (default: strings, unless the server is strict)"
    add("--validate", nargs="?", choices=LEVELS, const="strict", help=text)
    # An abbreviation that --verbose would make ambiguous.
    add("--v", dest="validate", nargs="?", choices=LEVELS, const="strict", help=SUPPRESS)


def configure_session(session: Session, options: ApplyOptions) -> str:
    """Return the level of validation."""
    default = session.value("SELECT setting FROM pg_settings WHERE name = 'store.validation'")
    level = LEVELS[options.validate or ("strict" if default == "strict" else "strings")]
    mode = "off" if options.server_side else "on"
    session.preamble = (
        f"SET LOCAL store.validation = '{level}'; SET LOCAL store.client_side_apply = {mode};"
    )
    return level


def declared_type(definition: Object) -> tuple[str, str]:
    """Read as much as a malformed definition says."""
    spec = definition.get("spec")
    spec = spec if isinstance(spec, dict) else {}
    return str(spec.get("group")), type_of(spec.get("names"))[1]


@dataclass
class Outcome:
    kind: Kind
    verb: str
    result: Object
    changes: list[Row] = field(default_factory=list)  # of a dry run


class Applier:
    def __init__(self, session: Session, options: ApplyOptions, *, writes: bool) -> None:
        self.session = session
        self.options = options
        self.writes = writes
        self.force = options.force_conflicts or not options.server_side
        self.removes_nulls = not options.server_side
        level = configure_session(session, options)
        self.loader = Loader(Catalog(session), options, level=level)
        self.has_unreadable = self.loader.reader.errors > 0
        self.undefined: set[tuple[str, str]] = set()  # the kinds of refused definitions

    def check_defined(self, kind: Kind) -> None:
        """Refuse an object that a definition in the input may have been meant to validate."""
        if (kind.group, kind.name) in self.undefined:
            raise CommandError("its CustomResourceDefinition was refused")
        if kind.inferred and "." in kind.group and (self.undefined or self.has_unreadable):
            raise CommandError("a document that was refused may be its CustomResourceDefinition")

    def stored(self, manifest: Object) -> Object | None:
        """Return None only if the role may read such objects."""
        metadata = manifest["metadata"]
        found: Object | None = self.session.value(
            "SELECT store.get(%s, %s, %s, %s, origin => 'sql')",
            *(manifest["kind"], metadata["name"], metadata.get("namespace")),
            manifest["apiVersion"],
        )
        if found is None:
            group, kind = type_of(manifest)
            scope = Scope(kind, metadata.get("namespace") or "", group, "sql")
            visibility = Visibility(self.session, scope)
            visibility.require()
            visibility.warn()
        return found

    def prepare(self, given: Object, kind: Kind) -> Object:
        version = given["metadata"].get("resourceVersion")
        given = objects.without_metadata(given, objects.SERVER_METADATA)
        if given["metadata"].get("annotations") is None:
            # kubectl adds an annotation of its own, so this null never removes the others.
            given = objects.without_metadata(given, ["annotations"])
        manifest = (objects.normalize_builtin if kind.builtin else objects.fill_metadata)(given)
        has_nulls = objects.keep_nulls(given, manifest, None) != manifest
        has_version = version not in (None, "", "0")
        if objects.needs_name(manifest) or not (has_nulls or has_version):
            return manifest
        if (stored := self.stored(manifest)) is None:
            return manifest

        if self.removes_nulls:
            manifest = objects.keep_nulls(given, manifest, stored)
        current = stored["metadata"]["resourceVersion"]
        if has_version and str(version) != current:
            raise CommandError(
                f"conflict: the manifest has resourceVersion {version}, but the object has"
                f" {current}; get it again, or remove the field to overwrite the changes"
            )
        return objects.with_metadata(manifest, resourceVersion=current) if has_version else manifest

    def write(self, manifest: Object, kind: Kind) -> Outcome:
        manager, reason = self.options.field_manager, self.options.reason
        if type_of(manifest) == DEFINITION:
            (row,) = confidential.rows(self.session, "SELECT * FROM store.register(%s)", manifest)
        elif objects.needs_name(manifest):
            row = objects.create_named(self.session, manifest, reason, manager)
        else:
            query = "SELECT * FROM store.apply(%s, %s, force => %s, reason => %s)"
            (row,) = confidential.rows(self.session, query, manifest, manager, self.force, reason)
        return Outcome(kind, VERBS.get(row["op"], "configured"), row["object"] or manifest)

    def preview(self, manifest: Object, kind: Kind) -> Outcome:
        if objects.needs_name(manifest):
            manifest = objects.with_generated_name(manifest)
        changes = confidential.rows(self.session, DIFF, manifest, self.options.field_manager)
        conflicts = [change["path"] for change in changes if change["owners"]]
        if conflicts and not self.force:
            raise CommandError(f"other field managers own {', '.join(conflicts)}")
        exists = self.stored(manifest) is not None
        verb = "created" if not exists else "configured" if changes else "unchanged"
        if type_of(manifest) == DEFINITION and verb != "unchanged":
            name = declared_type(manifest)[1]
            warn(f"objects of kind {name} are not validated by this definition until it is applied")
        return Outcome(kind, verb, manifest, changes)

    def apply(self, value: Any) -> Outcome | None:
        if (loaded := self.loader.load(value)) is None:
            return None
        kind, manifest = loaded
        self.check_defined(kind)
        outcome = (self.write if self.writes else self.preview)(self.prepare(manifest, kind), kind)
        self.loader.learn(manifest)
        return outcome

    def outcomes(self) -> Iterator[Outcome]:
        reader, count = self.loader.reader, 0
        for path, value in self.loader.found:
            outcome, errors = None, reader.errors
            with self.loader.reporting(path, value):
                outcome = self.apply(value)
            if outcome is not None:
                count += 1
                yield outcome
            elif reader.errors > errors and is_definition(value):
                self.undefined.add(declared_type(value))
        if not count and not reader.errors:
            raise CommandError("no objects to apply")


class AtomicApplier(Applier):
    """Collects the writes, and submits them as one transaction if no object was refused."""

    def __init__(self, session: Session, options: ApplyOptions, *, writes: bool) -> None:
        super().__init__(session, options, writes=writes)
        self.removes_nulls = False  # store.txn() applies only as the API server does
        self.operations: list[Object] = []

    def prepare(self, given: Object, kind: Kind) -> Object:
        if type_of(given) == DEFINITION:
            raise CommandError("a definition cannot be part of a transaction; apply it first")
        return super().prepare(given, kind)

    def write(self, manifest: Object, kind: Kind) -> Outcome:
        if objects.needs_name(manifest):
            manifest = objects.with_generated_name(manifest)
            self.operations.append({"create": manifest})
        else:
            metadata = manifest["metadata"]
            key = {name: manifest[name] for name in ("apiVersion", "kind")}
            key |= {name: metadata[name] for name in ("name", "namespace") if metadata.get(name)}
            patch = {"key": key, "type": "apply", "force": self.force, "patch": manifest}
            self.operations.append({"patch": patch})
        return Outcome(kind, "pending", manifest)

    def outcomes(self) -> Iterator[Outcome]:
        planned = list(super().outcomes())
        if self.loader.reader.errors:
            raise CommandError("nothing was applied")
        if not self.writes:
            yield from planned
            return
        manager, reason = self.options.field_manager, self.options.reason
        (row,) = confidential.rows(self.session, TRANSACTION, self.operations, manager, reason)
        for outcome, result in zip(planned, row["results"], strict=True):
            verb = VERBS.get(result["op"], "configured")
            yield Outcome(outcome.kind, verb, result.get("object") or outcome.result)
