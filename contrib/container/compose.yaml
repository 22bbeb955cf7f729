# Three members: PostgreSQL on ports 5432 to 5434, etcd's API on 2379 to 2381.
# In this directory:
#
#   mkdir certs
#   docker compose run --rm --user "$(id -u)" storectl certs a b c
#   docker compose up -d

x-image: &image
  image: store
  build:
    context: ../..
    dockerfile: contrib/container/Containerfile
  # Only to read the private keys on the host.  The server runs as postgres.
  user: root

x-member: &member
  <<: *image
  restart: unless-stopped
  environment:
    STORE_CERTS: /certs
  shm_size: 256m
  stop_grace_period: 2m
  healthcheck:
    test: [CMD, store-ready]
    interval: 10s
    timeout: 8s
    start_period: 2m

services:
  a:
    <<: *member
    hostname: a
    ports: ["127.0.0.1:5432:5432", "127.0.0.1:2379:2379"]
    volumes: ["a:/var/lib/postgresql/data", "./certs/a:/certs:ro,z"]
  b:
    <<: *member
    hostname: b
    ports: ["127.0.0.1:5433:5432", "127.0.0.1:2380:2379"]
    volumes: ["b:/var/lib/postgresql/data", "./certs/b:/certs:ro,z"]
  c:
    <<: *member
    hostname: c
    ports: ["127.0.0.1:5434:5432", "127.0.0.1:2381:2379"]
    volumes: ["c:/var/lib/postgresql/data", "./certs/c:/certs:ro,z"]
  storectl:
    <<: *image
    profiles: [tools]
    entrypoint: [storectl]
    environment:
      STORECTL_CERTS: /certs/admin
    volumes: ["./certs:/certs:z"]

volumes:
  a:
  b:
  c:
