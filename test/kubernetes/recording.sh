# shellcheck shell=bash
#
# recording.sh
#	  The cluster of doc/recording.md, which runs on etcd.
#
# Copyright (c) 2026, store contributors

# shellcheck source=/dev/null
. "$SOURCES/test/kubernetes/guide.sh"
start_etcd old.etcd
# shellcheck disable=SC2086
kube-apiserver $OTHER_FLAGS --etcd-servers=http://old:2379 &
until_true is_ready
unset PGHOST PGPORT PGDATABASE XDG_DATA_HOME STORECTL_CERTS
