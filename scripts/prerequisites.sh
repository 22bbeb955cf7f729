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

# require_program PROGRAM PACKAGE: a program from another source, such as Node.js from its
# own repository, is used as it is.  The unprivileged user searches only the system's PATH.
require_program()
{
	PATH=/usr/local/bin:/usr/bin:/usr/sbin command -v "$1" >/dev/null || require_packages "$2"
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
			require_packages python3-pip
			require_program npm npm
			require_program javac default-jdk-headless
			require_program mvn maven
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
