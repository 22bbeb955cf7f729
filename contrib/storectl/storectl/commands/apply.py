"""Create or update objects from manifests, like kubectl apply.

  storectl apply -f deploy/ -n shop

CustomResourceDefinitions are registered first, so they validate the other
objects.  An object that is refused is reported, and the others are applied.

With --atomic, all objects are written at one revision, or none is.  A null then
counts as an absent field, and CustomResourceDefinitions must be applied before.

A manifest with generateName and no name creates another object in each run,
also in one that repeats an interrupted run.
"""

from argparse import ArgumentParser, Namespace

from storectl import arguments
from storectl.database import connect
from storectl.errors import Exit
from storectl.manifest.applier import Applier, ApplyOptions, AtomicApplier, add_options
from storectl.manifest.objects import without_metadata
from storectl.manifest.printer import print_objects
from storectl.output import print_line


def configure(parser: ArgumentParser) -> None:
    add_options(parser)
    formats = ("yaml", "json", "name")
    parser.add_argument("-o", "--output", choices=formats, help="print the objects")
    parser.add_argument("--atomic", action="store_true", help="apply all objects, or none")
    arguments.add_write_options(parser)
    arguments.define(parser, run)


def run(options: Namespace) -> Exit:
    output = "json" if options.json else options.output
    mode = AtomicApplier if options.atomic else Applier
    wanted = arguments.typed(ApplyOptions, options)
    applier = mode(connect(options), wanted, writes=options.dry_run == "none")
    results = []
    for outcome in applier.outcomes():
        if output in ("yaml", "json"):
            results.append(without_metadata(outcome.result, ["managedFields"]))
        else:
            name = f"{outcome.kind.label}/{outcome.result['metadata']['name']}"
            suffix = arguments.DRY_RUN[options.dry_run]
            print_line(name if output else f"{name} {outcome.verb}{suffix}")
    if results:
        print_objects(results, output, single=len(applier.loader.found) == 1)
    return Exit.FAILED if applier.loader.reader.errors else Exit.OK
