# Alert rules for Prometheus, over what queries.yaml makes.  Each names what to
# look at; doc/monitoring.md has the views.
groups:
  - name: store
    rules:
      - alert: StoreCritical
        expr: store_health_level == 2
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }}: its clients do not get what they ask for"
          description: "SELECT * FROM store.problems there says why."
          runbook: doc/troubleshooting.md
      - alert: StoreWarning
        expr: store_health_level == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }}: something is wrong or late"
          description: "SELECT * FROM store.problems there says what."
          runbook: doc/troubleshooting.md
      - alert: StoreDiverged
        expr: store_health_diverged == 1
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }}: members of the store have come to different states"
          description: "store.status.problem names them."
          runbook: doc/divergence.md
      - alert: StoreMemberDamaged
        expr: increase(store_integrity_cases_total[1d]) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }}: the data of this member was damaged within the last day"
          description: "Check its disk. store.damage_log has the evidence."
          runbook: doc/damage.md
      - alert: StoreVoterMissing
        expr: store_members_missing == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }}: a declared member does not vote"
          description: "storectl status prints the command that repairs it."
          runbook: doc/replace-member.md
      - alert: StoreSecondCluster
        expr: store_members_second_cluster == 1
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }}: a declared member belongs to another cluster"
          description: "storectl status prints the command that repairs it."
          runbook: doc/forks.md
      - alert: StoreMemberListStale
        expr: store_members_stale_list == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }}: store.initial_cluster is out of date"
          description: "storectl status prints the command that repairs it."
          runbook: doc/troubleshooting.md
      - alert: StoreMirrorStalled
        expr: min by (job, prefix) (store_mirror_stalled) == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "the mirror of {{ $labels.prefix }} is stalled, so changes are not recorded"
          description: "Check its storectl mirror process and its source; see store.mirrors."
          runbook: doc/migration.md
      - alert: StoreRetentionNotMet
        expr: max by (job) (store_retention_unmet) == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "history is deleted earlier than a retention rule asks"
          description: "store.retention names the rule and origins; raise its max_size."
          runbook: doc/retention.md
      - alert: StoreQuotaNearlyFull
        expr: max by (job) (store_quota_nearly_full) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "a tenant's writes will soon be refused"
          description: "store.quotas names the prefix; delete keys, or raise its limits."
          runbook: doc/tenants.md
      - alert: StoreNoLeader
        expr: sum(store_raft_is_leader) == 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "no member of the store leads"
          description: "A majority of the voters must run and reach each other: store.members."
          runbook: doc/quorum-loss.md
      - alert: StoreLeaderChanges
        expr: max(increase(store_raft_leaders_total[15m])) > 3
        labels:
          severity: warning
        annotations:
          summary: "the leader keeps changing"
          description: "Slow disks or a bad network; see store_raft_log_flush_seconds_total and the server logs."
          runbook: doc/troubleshooting.md
      - alert: StoreMemberLags
        expr: store_peers_lag > 10000
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "member {{ $labels.name }} is {{ $value }} entries behind"
          runbook: doc/monitoring.md
      - alert: StoreApplyStuck
        expr: store_apply_backlog > 1000 and increase(store_apply_batches_total[1m]) == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }}: committed writes are not applied"
          description: "store.stat_apply and store.status.problem say what is in the way."
          runbook: doc/monitoring.md
      - alert: StoreOutcomeUnknown
        expr: sum by (instance) (increase(store_requests_requests_total{outcome="unknown"}[15m])) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }}: clients do not know what became of their writes"
          runbook: doc/troubleshooting.md
      - alert: StoreSlowFlush
        expr: >-
          rate(store_raft_log_flush_seconds_total[5m]) / rate(store_raft_log_writes_total[5m]) > 0.1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }}: a flush of the log takes {{ $value }} s"
          runbook: doc/limits.md
      - alert: StoreNotificationQueueFills
        expr: store_watch_queue_usage > 0.25
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }}: a session listens and does not read"
          description: "store.status.problem names it."
          runbook: doc/host-server.md
      - alert: StoreDiskFills
        expr: store_disk_free_bytes < 4 * store_disk_min_free_bytes
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }}: {{ $value }} bytes are free where its {{ $labels.place }} is"
          description: "Below store.min_free_space it refuses writes."
          runbook: doc/disk-space.md
      - alert: StoreBackupTooOld
        expr: >-
          count(store_health_level) unless (time() - max(store_backup_last_success_timestamp_seconds) < 26 * 3600)
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "no backup of the store has been reported for 26 hours"
          description: "journalctl -u store-backup shows the error."
          runbook: doc/backup.md
