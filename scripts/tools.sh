# shellcheck shell=bash
#
# tools.sh
#	  Test tools that the distribution lacks: a recent Python and Go, Python linters,
#	  MkDocs, and other builds of PostgreSQL.
#
# Sourced after lib.sh.  Each tool is installed once into $STORE_CACHE, where the
# unprivileged user can read it.  The cache can be deleted between runs.
#
# Copyright (c) 2026, store contributors

if [ "$(id -u)" -eq 0 ]; then
	: "${STORE_CACHE:=/var/cache/store-tests}"
else
	: "${STORE_CACHE:=${XDG_CACHE_HOME:-$HOME/.cache}/store-tests}"
fi

# shellcheck source=scripts/wheels.sh
. "$(dirname "${BASH_SOURCE[0]}")/wheels.sh"

# Pinned, because new releases report new findings.
RUFF_VERSION=0.17.8
MYPY_VERSION=2.5.0

GCC_VERSION=16
CLANG_VERSION=22
GO_VERSION=1.27
PYTHON_VERSION=$(<"$(dirname "${BASH_SOURCE[0]}")/../.python-version")
PYTHON_LINTERS=python-$PYTHON_VERSION-ruff-$RUFF_VERSION-mypy-$MYPY_VERSION
KUBERNETES_VERSION=1.34.3
ETCD_VERSION=3.7.5
KINE_VERSION=0.17.8
HELM_VERSIONS=(3.19.0 4.2.0)

checksum()
{
	md5sum | cut -c 1-8
}

is_cached()
{
	[ -e "$STORE_CACHE/$1/.complete" ]
}

# cached NAME COMMAND...: unless it is complete, create $STORE_CACHE/NAME by
# running COMMAND with that directory as its last argument.
cached()
(
	name=$1
	shift
	is_cached "$name" && return
	umask 022
	mkdir -p "$(dirname "$STORE_CACHE/$name")" || return
	exec 9>"$STORE_CACHE/$name.lock" && flock 9 || return
	is_cached "$name" && return

	say "Installing $name in $STORE_CACHE" >&2
	rm -rf "${STORE_CACHE:?}/$name"
	if ! "$@" "$STORE_CACHE/$name" >"$STORE_CACHE/$name.log" 2>&1 </dev/null; then
		tail -n 20 "$STORE_CACHE/$name.log" >&2
		return 1
	fi
	touch "$STORE_CACHE/$name/.complete"
)

install_from_conda()
{
	if ! command -v micromamba >/dev/null; then
		say "apt does not offer $1, and micromamba is not installed"
		return 1
	fi
	micromamba create -q -y --override-channels -c conda-forge -p "$2" "$1"
}

# An interpreter in a private home directory, as with pyenv, is of no use to the tests.
install_python()
{
	local python
	local -a as_tester=()

	if [ "$(id -u)" -eq 0 ] && id "$UNPRIVILEGED"; then
		# setpriv itself still has root's capabilities when it starts a program.
		as_tester=(setpriv "--reuid=$UNPRIVILEGED" "--regid=$UNPRIVILEGED" --clear-groups env)
	fi
	while read -r python; do
		if "${as_tester[@]}" "$python" -c 'import ensurepip'; then
			"$python" -m venv "$1"
			return
		fi
	done < <(type -ap "python$PYTHON_VERSION")
	install_from_conda "python=$PYTHON_VERSION" "$1"
}

# Print the path of the Python that .python-version names.  It has no libraries but pip.
provide_python()
{
	cached "python-$PYTHON_VERSION" install_python &&
		say "$STORE_CACHE/python-$PYTHON_VERSION/bin/python$PYTHON_VERSION"
}

create_venv()
{
	local python

	python=$(provide_python) && "$python" -m venv "$1"
}

install_python_linters()
{
	create_venv "$1" &&
		"$1/bin/pip" install -q "ruff==$RUFF_VERSION" "mypy==$MYPY_VERSION"
}

# Print the directory that contains ruff and mypy.
provide_python_linters()
{
	cached "$PYTHON_LINTERS" install_python_linters && say "$STORE_CACHE/$PYTHON_LINTERS/bin"
}

install_mkdocs()
{
	create_venv "$1" && "$1/bin/pip" install -q -r doc/site/requirements.txt
}

# Print the directory that contains mkdocs.  Debian's is too old to check anchors.
provide_mkdocs()
{
	local name

	name=mkdocs-$(cat .python-version doc/site/requirements.txt | checksum)
	cached "$name" install_mkdocs && say "$STORE_CACHE/$name/bin"
}

# An existing toolchain is copied, because it may be in a private home directory.
install_go()
{
	local go

	for go in go /usr/local/go/bin/go "/usr/lib/go-$GO_VERSION/bin/go"; do
		if printf '%s\n' "go$GO_VERSION" "$("$go" env GOVERSION 2>/dev/null)" | sort -CV; then
			cp -RL "$("$go" env GOROOT)" "$1" && chmod -R u+w,a+rX "$1"
			return
		fi
	done
	install_from_conda "go-nocgo=$GO_VERSION" "$1"
}

# Print the directory that contains go.
provide_go()
{
	cached "go-$GO_VERSION" install_go && say "$STORE_CACHE/go-$GO_VERSION/bin"
}

# "go install" refuses these modules because of their replace directives.
install_etcd()
{
	local program module

	PATH=$(provide_go):$PATH
	mkdir "$1" && cd "$1" && go mod init etcd || return
	for program in server etcdctl etcdutl; do
		module=go.etcd.io/etcd/$program/v3
		go get "$module@v$ETCD_VERSION" && go build -o "bin/${program/server/etcd}" "$module" ||
			return
	done
}

# Print the directory of etcd, etcdctl and etcdutl.  The unprivileged user builds them,
# which also fills the Go build cache for the test clients.
provide_etcd()
{
	cached "go/etcd-$ETCD_VERSION" install_etcd && say "$STORE_CACHE/go/etcd-$ETCD_VERSION/bin"
}

install_kine()
{
	CGO_ENABLED=0 GOBIN=$1/bin "$(provide_go)/go" install "github.com/k3s-io/kine@v$KINE_VERSION"
}

# Print the directory of kine, which includes its PostgreSQL driver.
provide_kine()
{
	cached "kine-$KINE_VERSION" install_kine && say "$STORE_CACHE/kine-$KINE_VERSION/bin"
}

# conda-forge's PGXS describes the compiler and C library that built it, and lacks
# the Perl test modules.  Those of the distribution also work with other versions.
install_conda_postgresql()
{
	local pgxs=$2/lib/pgxs/src system padded

	# The length of conda's build prefix, 255, is compiled into make_relative_path().
	# The server is relocatable only if installed into a prefix of that length.
	printf -v padded '%s-%0*d' "$2" $((254 - ${#2})) 0
	rm -rf "$padded"
	system=$(PG_CONFIG='' find_pg_config) &&
		install_from_conda "postgresql=$1" "$padded" &&
		mv "$padded" "$2" && ln -s "$2" "$padded" &&
		cp -RL "$(dirname "$("$system" --pgxs)")/../test/perl" "$pgxs/test/" &&
		sed -i -E -e 's/^(CC\s*=).*/\1 gcc/; s/^(PROVE\s*=).*/\1 prove/' \
			-e 's/^(with_llvm\s*=).*/\1 no/; s/ -Wmissing-variable-declarations//' \
			-e "s|^libpq = |&-Wl,-rpath,$2/lib |" "$pgxs/Makefile.global" &&
		sed -i '/^#define HAVE_XLOCALE_H/d' "$2/include/server/pg_config.h"
}

# Unpack the distribution's source package $1 into ./source.  The package lists
# are private, so the system needs no deb-src entries.
fetch_source_package()
{
	local -a apt=(apt-get -q -o "Dir::Etc::SourceList=/dev/null" -o "Dir::Cache=$PWD"
		-o "Dir::Etc::SourceParts=$PWD/sources" -o "Dir::State::Lists=$PWD/lists")

	mkdir -p sources lists/partial source
	cp /etc/apt/sources.list /etc/apt/sources.list.d/* sources/ 2>/dev/null
	sed -i -e '/^deb-src /d; s/^deb /deb-src /; s/^Types:.*/Types: deb-src/' sources/*
	"${apt[@]}" update			# may fail for third-party repositories
	"${apt[@]}" source --download-only "$1/$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)" &&
		tar -xf "$1"_*.orig.tar.bz2 -C source --strip-components=1 --no-same-owner
}

install_assert_postgresql()
{
	unset MAKEFLAGS MAKELEVEL	# PostgreSQL generates its headers only at level 0
	mkdir -p "$1/build" && cd "$1/build" &&
		fetch_source_package "postgresql-$(major_version "$(PG_CONFIG='' find_pg_config)")" &&
		cd source &&
		./configure --prefix="$1" --enable-cassert --enable-tap-tests --with-icu --with-lz4 \
			--with-openssl --without-readline CFLAGS='-Og -g1' &&
		make -s -j "$(nproc)" world-bin && make -s install-world-bin &&
		rm -rf "$1/build"
}

# Print the pg_config of PostgreSQL $1: a major version, or "assert" for the
# distribution's version built with assertions.
provide_postgresql()
{
	local packaged=/usr/lib/postgresql/$1/bin/pg_config

	if [ "$1" = assert ]; then
		ensure_packages bison bzip2 flex libicu-dev liblz4-dev pkg-config >&2
		cached postgresql-assert install_assert_postgresql || return
	elif apt_offers "postgresql-server-dev-$1"; then
		ensure_packages "postgresql-$1" "postgresql-server-dev-$1" >&2
		say "$packaged"
		return
	else
		cached "postgresql-$1" install_conda_postgresql "$1" || return
	fi
	say "$STORE_CACHE/postgresql-$1/bin/pg_config"
}

download_kubernetes()
{
	local architecture program url

	architecture=$(uname -m | sed 's/x86_64/amd64/; s/aarch64/arm64/')
	mkdir -p "$1/bin" && cd "$1/bin" || return
	for program in kube-apiserver kube-controller-manager kube-scheduler kubectl; do
		url=${KUBERNETES_URL:-https://dl.k8s.io/release}
		url+=/v$KUBERNETES_VERSION/bin/linux/$architecture/$program
		say "Downloading $url"
		curl -fsSL --retry 3 --connect-timeout 20 -O "$url" -O "$url.sha256" &&
			say "$(cat "$program.sha256")  $program" | sha256sum --check &&
			chmod +x "$program" || return
	done
}

# Without micromamba, use the official release, or its mirror at $KUBERNETES_URL.
install_kubernetes()
{
	if [ -z "${KUBERNETES_URL:-}" ] && command -v micromamba >/dev/null; then
		install_from_conda "kubernetes=$KUBERNETES_VERSION" "$1"
	else
		download_kubernetes "$1"
	fi
}

# Print the path of the Kubernetes program $1.  If it is not on the PATH, install it.
provide_kubernetes()
{
	local name=kubernetes-$KUBERNETES_VERSION

	command -v "$1" && return
	[[ $1 != */* ]] || die "$1 is not an executable file"
	cached "$name" install_kubernetes ||
		die "could not install Kubernetes; put $1 on the PATH, or set KUBERNETES_URL to a mirror"
	say "$STORE_CACHE/$name/bin/$1"
}

install_helm()
{
	if command -v micromamba >/dev/null; then
		install_from_conda "kubernetes-helm=$1" "$2"
	else
		GOBIN=$2/bin "$(provide_go)/go" install "helm.sh/helm/v${1%%.*}/cmd/helm@v$1"
	fi
}

# The first package, pg_repack, exists only for the major versions that apt offers.
unpack_test_packages()
{
	apt_offers "$1" || shift
	borrow_packages "${!#}" "${@:1:$#-1}"
}

# Provide $WORKSHOP/borrowed.  These packages are unpacked instead of installed, because
# some would start a service.
borrow_test_packages()
{
	local name

	set -- "postgresql-$(major_version "$PG_CONFIG")-repack" etcd-client libnss-wrapper \
		pgbouncer prometheus prometheus-postgres-exporter \
		python3-{asgiref,django,greenlet,sqlalchemy,sqlparse,typing-extensions,tz}
	name=borrowed/$(checksum <<<"$*")
	cached "$name" unpack_test_packages "$@" && ln -sfn "$STORE_CACHE/$name" "$WORKSHOP/borrowed"
}

require_gcc()
{
	[ "$(gcc -dumpversion | cut -d . -f 1)" -ge $GCC_VERSION ] ||
		die "the tests need GCC $GCC_VERSION or later as \"gcc\" on the PATH"
}

# The second compiler, which also builds the fuzzers, and the static analyzer.
provide_clang()
{
	ensure_packages {clang,clang-tidy}-$CLANG_VERSION libclang-rt-$CLANG_VERSION-dev
}

# Before entering the workshop: install what cluster tests use.
provide_test_tools()
{
	local status=0 version
	local -a writable=("$STORE_CACHE"/{borrowed,ccache,go,ports,releases,workshops})

	ensure_packages ca-certificates ccache git locales openssl python3-cryptography \
		python3-socks python3-urllib3 systemd
	(umask 022 && mkdir -p "${writable[@]}")
	[ "$(id -u)" -ne 0 ] || chown "$UNPRIVILEGED:" "${writable[@]}"
	provide_go >/dev/null || status=1
	provide_python >/dev/null || status=1
	provide_storectl_wheels >/dev/null || status=1
	cached "kubernetes-$KUBERNETES_VERSION" install_kubernetes || status=1
	for version in "${HELM_VERSIONS[@]}"; do
		cached "helm-$version" install_helm "$version" || status=1
	done
	return $status
}

# In the workshop: use those tools, and what earlier runs have compiled.
use_test_tools()
{
	PATH=$STORE_CACHE/go-$GO_VERSION/bin:$STORE_CACHE/kubernetes-$KUBERNETES_VERSION/bin:$PATH
	PATH=$PATH:$STORE_CACHE/python-$PYTHON_VERSION/bin
	export GOFLAGS='-modcacherw -buildvcs=false -trimpath'
	export GOPATH=$STORE_CACHE/go/path GOCACHE=$STORE_CACHE/go/build

	# Workshops differ in their path, which must not count.
	PATH=/usr/lib/ccache:$PATH
	export CCACHE_DIR=${CCACHE_DIR:-$STORE_CACHE/ccache}
	export CCACHE_BASEDIR=$WORKSHOP CCACHE_NOHASHDIR=true CCACHE_DEPEND=true

	# Helm's field manager is the name of its program, so the versions cannot share a directory.
	export HELM3=$STORE_CACHE/helm-${HELM_VERSIONS[0]}/bin/helm
	export HELM4=$STORE_CACHE/helm-${HELM_VERSIONS[1]}/bin/helm

	export STORE_RELEASES=$STORE_CACHE/releases
	export PG_TEST_PORT_DIR=${PG_TEST_PORT_DIR:-$STORE_CACHE/ports}
}
