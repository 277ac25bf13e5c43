# Alerts for Prometheus. Scrape each cluster as one job, and name this file under rule_files.
#
# The alert SyllectaDiskLow is the warning disk_low, about which `syllecta doctor` says more.
# `syllecta manual URL` prints the page of a runbook_url without a network.
# The severity says when a person must look: page is now, ticket is tomorrow.
# Fit the thresholds of SlowDisk, SlowCommits, LocksFailing and InvalidSignatures to your machines and traffic.
groups:
  - name: syllecta
    rules:
      # Nodes that are down, gone from service discovery or still starting report nothing of a leader. The second line covers
      # that, for a day. So silence this alert when you give up a cluster or rename its job.
      - alert: SyllectaNoLeader
        expr: |-
          max by (job) (syllecta_raft_has_leader) == 0
          or max by (job) (last_over_time(syllecta_build_info[1d])) unless max by (job) (syllecta_raft_has_leader)
        for: 30s
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.job }} has no leader, or no node responds. Nothing can be written."
          runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/emergencies/majority-lost.md

      - alert: SyllectaStateDiffers
        expr: max by (job) (syllecta_state_differs) == 1
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "Two nodes of {{ $labels.job }} have different states. One is damaged."
          runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/emergencies/damaged-data.md#two-nodes-differ

      - alert: SyllectaNoFailureTolerance
        expr: min by (job) (syllecta_raft_failure_tolerance) < 1 and max by (job) (syllecta_raft_voters) > 1
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "The next failure of a node stops {{ $labels.job }}."
          runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/emergencies/node-down.md

      - alert: SyllectaNodeDown
        expr: min by (job) (syllecta_raft_healthy_voters) < max by (job) (syllecta_raft_voters)
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "A voter of {{ $labels.job }} is down or does not keep up."
          runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/emergencies/node-down.md

      # The failures of one election leave the window before the alert fires.
      - alert: SyllectaLocksFailing
        expr: rate(syllecta_lock_listener_failures_total[5m]) > 0.1
        for: 6m
        labels: {severity: ticket}
        annotations:
          summary: "The lock listener of {{ $labels.instance }} cannot serve some commands."
          runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/tasks/lock-listener.md#watch-it

      # A lapsed lock alone is normal. This counter rises only when a lapsed lock refuses a claim.
      - alert: SyllectaKeysBlocked
        expr: sum by (job) (increase(syllecta_blocked_claims_total[1h])) > 0
        labels: {severity: ticket}
        annotations:
          summary: "Lapsed locks in {{ $labels.job }} refuse their callers. Resolve the locks."
          runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/tasks/records.md#resolve-a-lapsed-or-stuck-lock

      - alert: SyllectaElections
        expr: max by (job) (syllecta_raft_recent_elections) > 3
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.job }} had more than three elections in ten minutes. Are processors or disks starved?"
          runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/emergencies/slow-cluster.md

      - alert: SyllectaDiskLow
        expr: syllecta_disk_free_bytes < 4 * syllecta_disk_free_floor_bytes
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} has little free disk space, and refuses claims below the floor."
          runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/emergencies/disk-full.md

      - alert: SyllectaNoRoomForCopy
        expr: syllecta_disk_free_bytes < syllecta_disk_free_floor_bytes + syllecta_store_bytes and syllecta_raft_voters > 1
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} has no room for a second copy of its data, which it needs after a long absence."
          runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/tasks/sizing.md

      - alert: SyllectaMemoryLow
        expr: syllecta_memory_used_bytes >= 0.5 * (syllecta_memory_budget_bytes > 0)
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} uses half of its memory or more, and refuses claims at 80 %."
          runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/emergencies/memory-full.md

      - alert: SyllectaSnapshotsFailing
        expr: syllecta_snapshot_consecutive_failures > 2
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} cannot save snapshots, so its log fills the disk. syllecta doctor says why."
          runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/emergencies/snapshots-fail.md

      - alert: SyllectaSlowDisk
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(syllecta_raft_store_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "On {{ $labels.instance }}, 1 of 100 writes takes more than 100 ms."
          runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/emergencies/slow-cluster.md

      - alert: SyllectaSlowCommits
        expr: histogram_quantile(0.99, sum by (job, le) (rate(syllecta_proposer_commit_seconds_bucket[5m]))) > 0.25
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "In {{ $labels.job }}, 1 of 100 commits takes more than 250 ms."
          runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/emergencies/slow-cluster.md

      - alert: SyllectaTwoClusters
        expr: max by (job) (syllecta_rival_nodes) > 0
        for: 30s
        labels: {severity: page}
        annotations:
          summary: "A recovery has split {{ $labels.job }}, and both clusters run. A key may run twice."
          runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/emergencies/two-clusters.md

      - alert: SyllectaNodeCloned
        expr: max by (job) (syllecta_cloned_addresses) > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "A member of {{ $labels.job }} runs at two addresses. syllecta doctor names both."
          runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/emergencies/cloned-machine.md

      - alert: SyllectaFilesUnusable
        expr: max by (job) (syllecta_unusable_files) > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "A node of {{ $labels.job }} would not start again. syllecta doctor names the node and the file."
          runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/tasks/keys.md

      - alert: SyllectaSecretsDiffer
        expr: max by (job) (syllecta_unequal_secrets) > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "The nodes of {{ $labels.job }} differ in a token or key. syllecta doctor names it."
          runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/tasks/keys.md

      - alert: SyllectaSettingsDiffer
        expr: max by (job) (syllecta_unequal_settings) > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "The nodes of {{ $labels.job }} differ in a setting that must be equal. syllecta doctor names it."
          runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/SETTINGS.md#equal-settings

      - alert: SyllectaClockOff
        expr: abs(syllecta_clock_offset_seconds) > 0.5
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "The wall clocks of {{ $labels.job }} differ from its date by more than 0.5 s."
          runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/emergencies/wrong-clocks.md

      - alert: SyllectaCertificateEnds
        expr: min by (job, instance) ({__name__=~"syllecta_(http_)?certificate_expiry_timestamp_seconds"}) - time() < 14 * 86400
        labels: {severity: ticket}
        annotations:
          summary: "A certificate of {{ $labels.instance }} ends within 14 days."
          runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/tasks/keys.md#renew-the-certificates-of-a-node

      - alert: SyllectaBackupUploadFailing
        expr: syllecta_backup_upload_failing > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} cannot keep its backups in the bucket. Its log says why."
          runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/tasks/backup.md#if-uploads-fail

      - alert: SyllectaBackupsOfOtherCluster
        expr: syllecta_backups_of_other_clusters > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} finds backups of another cluster under its name. Was its data lost?"
          runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/emergencies/started-empty.md

      - alert: SyllectaBackupsOfRemovedNode
        expr: max by (job) (syllecta_backups_of_removed_nodes) > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.job }} has backups of a removed node, which no node deletes."
          runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/tasks/backup.md#backups-of-a-removed-node

      - alert: SyllectaBackupOld
        expr: time() - syllecta_backup_last_success_timestamp_seconds > 2 * syllecta_backup_interval_seconds
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} has missed two backups. Its log says why."
          runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/tasks/backup.md#check-the-scheduled-backups

      - alert: SyllectaErasureOverdue
        expr: time() - (syllecta_scrub_due_timestamp_seconds > 0) > 6 * 3600
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} still has erased data in its files, six hours after their scrub was due. Its log says why."
          runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/ERASURE.md#when-the-bytes-are-gone

      - alert: SyllectaKekMissing
        expr: syllecta_kek_missing_tenants > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} lacks the key-encryption key for the webhooks of a tenant."
          runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/emergencies/kek-missing.md

      - alert: SyllectaDeliveriesHeld
        expr: max by (job) (syllecta_deliveries_held) == 1
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.job }} delivers no events until you run syllecta cluster release-deliveries."
          runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/tasks/restore.md#release-the-deliveries

      - alert: SyllectaSourceFailing
        expr: max by (job) (syllecta_delivery_breakers_open) > 0
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "A destination takes no events from {{ $labels.job }}. syllecta doctor names it."
          runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/emergencies/failed-deliveries.md

      - alert: SyllectaDeliveriesLate
        expr: max by (job) (syllecta_delivery_lag_seconds) > 60
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.job }} delivers events more than a minute late."
          runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/emergencies/failed-deliveries.md

      - alert: SyllectaEventsFailed
        expr: sum by (job) (increase(syllecta_delivery_attempts_total{outcome="failed"}[1h])) > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.job }} has new dead letters. Replay or ignore them."
          runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/emergencies/failed-deliveries.md

      - alert: SyllectaInvalidSignatures
        expr: sum by (job, provider) (rate(syllecta_webhook_invalid_signatures_total[10m])) > 0.1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.job }} refuses the signatures of {{ $labels.provider }}. Has a secret changed?"
          runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/emergencies/failed-deliveries.md#refused-webhooks
