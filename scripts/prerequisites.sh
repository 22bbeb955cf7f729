# shellcheck shell=bash
#
# prerequisites.sh
#	  Obtains the programs that only some long runs need, or says that the run is impossible.
#
# Sourced after lib.sh.
#
# Copyright (c) 2026, store contributors

# End without having tested anything.  The release check reports this status as "not run".
cannot_run()
{
	say "Cannot run: $*" >&2
	exit 77
}

require_packages()
{
	(ensure_packages "$@") || cannot_run "could not install $*"
}

# The unprivileged user searches only these directories.
SYSTEM_PATH=/usr/local/bin:/usr/bin:/usr/sbin

# require_program PROGRAM PACKAGE: a program from another source is used as it is.
require_program()
{
	PATH=$SYSTEM_PATH command -v "$1" >/dev/null || require_packages "$2"
}

# require_version PROGRAM VERSION: for programs of which the distribution's package is too old.
require_version()
{
	local found

	found=$(PATH=$SYSTEM_PATH "$1" --version 2>/dev/null | grep -oE -m 1 '[0-9]+(\.[0-9]+)*') ||
		found=0
	printf '%s\n' "$2" "${found%%$'\n'*}" | sort -CV ||
		cannot_run "needs $1 $2 or later in $SYSTEM_PATH"
}

# Patroni itself is only unpacked, because its package starts a service.
require_patroni_libraries()
{
	require_packages python3-{cdiff,click,cryptography,dateutil,etcd,pkg-resources} \
		python3-{idna,prettytable,psutil}
}

# Before entering the workshop: install what the make target $1 needs.
provide_for_target()
{
	case $1 in
		languages)
			require_version node 26
			require_version javac 25
			require_version mvn 3.10
			;;
		patroni) require_patroni_libraries ;;
		timeline-browser | timeline-screenshot) require_program chromium chromium ;;
	esac
}

# In the workshop: download what the make target $1 needs and is not installed system-wide.
borrow_for_target()
{
	local root=$WORKSHOP/patroni

	case $1 in
		languages)
			make -s PG_CONFIG="$PG_CONFIG" language-drivers ||
				cannot_run "could not download the database drivers"
			;;
		patroni)
			borrow_packages "$root" patroni || cannot_run "could not download patroni"
			export PATH=$root/usr/bin:$PATH PYTHONPATH=$root/usr/lib/python3/dist-packages
			;;
	esac
}
