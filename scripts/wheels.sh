# shellcheck shell=bash
#
# wheels.sh
#	  The newest Python libraries, for the tests that install storectl with pip.
#
# Sourced after tools.sh, at the top of the source tree.  The tests install from a
# directory of pinned wheels, so they need no network and give the same result every day.
#
# Copyright (c) 2026, store contributors

STORECTL_CONSTRAINTS=contrib/storectl/constraints.txt

download_storectl_wheels()
{
	create_venv "$1" &&
		"$1/bin/pip" download -q --only-binary :all: -d "$1/wheels" -r "$STORECTL_CONSTRAINTS" &&
		"$1/bin/pip" install -q --no-index --find-links "$1/wheels" --upgrade pip pipx
}

# Print a directory with bin/pip, bin/pipx and wheels/.
provide_storectl_wheels()
{
	local name

	name=storectl-wheels-$(cat .python-version "$STORECTL_CONSTRAINTS" | checksum)
	cached "$name" download_storectl_wheels && say "$STORE_CACHE/$name"
}

# Pin the newest releases, even beyond the bounds of pyproject.toml.  The tests then fail
# until those are raised.
update_storectl_constraints()
(
	set -euo pipefail
	scratch=$(mktemp -d)
	trap 'rm -rf "$scratch"' EXIT
	grep -oP '"\K[][\w-]+(?=>=)' contrib/storectl/pyproject.toml >"$scratch/names"
	create_venv "$scratch"
	"$scratch/bin/pip" install -q --no-compile --only-binary :all: --upgrade \
		-r "$scratch/names" pip pipx
	{
		say '# The newest versions that storectl is tested with, and the tools that install it.'
		say '# "make check-storectl-newest" rewrites this file.'
		"$scratch/bin/pip" freeze --all --exclude setuptools
	} >"$scratch/pinned"
	cp "$scratch/pinned" "$STORECTL_CONSTRAINTS"
)
