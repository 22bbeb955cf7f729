# The manual as a site. Build it with scripts/site.
site_name: store
site_description: A highly available datastore inside PostgreSQL
docs_dir: ..
site_dir: ../../build/site
use_directory_urls: false    # links also work without a web server
strict: true

exclude_docs: |
  /site/*
  !/site/style.css

validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

hooks:
  - hooks.py

theme:
  name: material
  font: false    # the default fonts come from another site
  icon:
    logo: material/database
  features:
    - content.code.copy
    - navigation.footer
    - navigation.sections
    - navigation.tabs
    - search.highlight
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
    - media: "(prefers-color-scheme: dark)"
      scheme: slate

extra:
  generator: false

extra_css:
  - site/style.css

plugins:
  - search:
      # Also split at dots and parentheses, so that "barrier" finds store.barrier().
      separator: '[\s\-,:;!=\[\]()"`/]+|\.(?!\d)'

# Only what GitHub renders too, and the same anchors as there.
markdown_extensions:
  - pymdownx.highlight:
      pygments_lang_class: true
      extend_pygments_lang:
        - {name: conf, lang: ini}
  - pymdownx.superfences
  - tables
  - toc:
      permalink: true
      toc_depth: 3
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}

nav:
  - Start:
      - Overview: index.md
      - Installation: installation.md
      - "Tutorial 1: SQL and LISTEN": tutorial-sql.md
      - "Tutorial 2: Replacing etcd": tutorial-etcd.md
      - "Tutorial 3: History and undo": tutorial-history.md
  - Concepts:
      - Data: concepts.md
      - member-states.md
      - Guarantees: guarantees.md
      - glossary.md
  - Developing:
      - writing.md
      - reading.md
      - watching.md
      - manifests.md
      - controllers.md
      - languages.md
      - etcd.md
      - History in SQL: history.md
  - Operating:
      - Running a cluster:
          - Overview: operations.md
          - monitoring.md
          - security.md
          - upgrades.md
          - host-server.md
          - table-maintenance.md
      - Members:
          - add-member.md
          - remove-member.md
          - restart-member.md
          - move-member.md
          - change-addresses.md
          - membership-in-sql.md
      - Certificates:
          - renew-certificates.md
          - replace-ca.md
      - Backups:
          - backup.md
          - restore.md
          - base-backup.md
          - export-import.md
      - Failures:
          - troubleshooting.md
          - quorum-loss.md
          - replace-member.md
          - detached-member.md
          - damage.md
          - divergence.md
          - forks.md
          - interrupted-operations.md
          - disk-space.md
          - long-transactions.md
      - Replacing etcd:
          - kubernetes.md
          - migration.md
          - tenants.md
      - History and undo:
          - recording.md
          - api-mirror.md
          - timeline.md
          - undo.md
          - retention.md
  - Reference:
      - storectl.md
      - reference.md
      - configuration.md
      - limits.md
      - performance.md
      - known-issues.md
      - Changelog: source/CHANGELOG.md
      - Security policy: source/SECURITY.md
  - Internals:
      - design.md
      - Tests: source/test/README.md
      - Contributing: source/CONTRIBUTING.md
