# scripts/check with each major version, from the PostgreSQL project's packages.
name: CI
on: [push, pull_request]

jobs:
  check:
    runs-on: ubuntu-latest
    container:
      image: gcc:16    # based on Debian
      options: --init    # servers that are killed have to be reaped
    strategy:
      fail-fast: false
      matrix:
        postgresql: [15, 16, 17, 18, 19]
    env:
      DEBIAN_FRONTEND: noninteractive
      PG_CONFIG: /usr/lib/postgresql/${{ matrix.postgresql }}/bin/pg_config
    steps:
      - name: Tools
        run: |
          apt-get update
          apt-get install -y --no-install-recommends ca-certificates git postgresql-common
      - name: The PostgreSQL project's packages
        run: /usr/share/postgresql-common/pgdg/apt.postgresql.org.sh -y
      - name: PostgreSQL ${{ matrix.postgresql }}
        run: |
          mkdir -p /etc/postgresql-common/createcluster.d
          echo 'create_main_cluster = false' >/etc/postgresql-common/createcluster.d/none.conf
          apt-get install -y --no-install-recommends postgresql-${{ matrix.postgresql }} \
            postgresql-server-dev-${{ matrix.postgresql }} libpq-dev
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0    # upgrade tests build earlier releases
      - uses: actions/setup-go@v5
        with:
          go-version: '1.27'
          cache: false
      - uses: actions/setup-python@v5
        with:
          python-version-file: .python-version
      - name: Check
        run: |
          chown -R root: .    # git refuses a repository of another user
          scripts/check --all

  package:
    runs-on: ubuntu-latest
    container:
      image: debian:bookworm
      options: --privileged    # debootstrap mounts
    env:
      DEBIAN_FRONTEND: noninteractive
    steps:
      - name: Tools
        run: |
          apt-get update
          apt-get install -y --no-install-recommends ca-certificates debootstrap git
      - uses: actions/checkout@v4
      - name: Debian package
        run: scripts/package
