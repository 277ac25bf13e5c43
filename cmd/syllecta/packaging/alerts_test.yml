# promtool test rules alerts_test.yml
#
# Each alert fires for the job "bad", but not too early. It stays silent for the job "good", which is just within the limit.
rule_files: [alerts.yml]
tests:
  - name: NoLeader
    interval: 1m
    input_series:
      - {series: 'syllecta_raft_has_leader{job="bad", instance="node1"}', values: 0+0x40}
      - {series: 'syllecta_raft_has_leader{job="good", instance="node1"}', values: 1+0x40}
    alert_rule_test:
      - {alertname: SyllectaNoLeader, eval_time: 0m, exp_alerts: []}
      - alertname: SyllectaNoLeader
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: page, job: bad}
            exp_annotations:
              summary: bad has no leader, or no node responds. Nothing can be written.
              runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/emergencies/majority-lost.md

  - name: NoLeader when all nodes are down
    interval: 1m
    input_series:
      - {series: 'up{job="bad", instance="node1"}', values: 1 0+0x40}
      - {series: 'syllecta_build_info{job="bad", instance="node1"}', values: 1 stale}
      - {series: 'up{job="good", instance="node1"}', values: 1+0x40}
      - {series: 'syllecta_build_info{job="good", instance="node1"}', values: 1+0x40}
      - {series: 'syllecta_raft_has_leader{job="good", instance="node1"}', values: 1+0x40}
      - {series: 'up{job="another-program", instance="node1"}', values: 0+0x40}
    alert_rule_test:
      - {alertname: SyllectaNoLeader, eval_time: 0m, exp_alerts: []}
      - alertname: SyllectaNoLeader
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: page, job: bad}
            exp_annotations:
              summary: bad has no leader, or no node responds. Nothing can be written.
              runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/emergencies/majority-lost.md

  - name: NoLeader when all pods are gone, or hang in their start
    interval: 1m
    input_series:
      - {series: 'up{job="gone", instance="pod1"}', values: 1 stale}
      - {series: 'syllecta_build_info{job="gone", instance="pod1"}', values: 1 stale}
      - {series: 'syllecta_raft_has_leader{job="gone", instance="pod1"}', values: 1 stale}
      - {series: 'up{job="starting", instance="pod1"}', values: 1+0x40}
      - {series: 'syllecta_build_info{job="starting", instance="pod1"}', values: 1+0x40}
      - {series: 'syllecta_build_info{job="good", instance="pod1"}', values: 1 stale}
      - {series: 'syllecta_raft_has_leader{job="good", instance="pod1"}', values: 1 stale}
      - {series: 'syllecta_build_info{job="good", instance="pod2"}', values: 1+0x40}
      - {series: 'syllecta_raft_has_leader{job="good", instance="pod2"}', values: 1+0x40}
    alert_rule_test:
      - {alertname: SyllectaNoLeader, eval_time: 0m, exp_alerts: []}
      - alertname: SyllectaNoLeader
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: page, job: gone}
            exp_annotations:
              summary: gone has no leader, or no node responds. Nothing can be written.
              runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/emergencies/majority-lost.md
          - exp_labels: {severity: page, job: starting}
            exp_annotations:
              summary: starting has no leader, or no node responds. Nothing can be written.
              runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/emergencies/majority-lost.md

  - name: StateDiffers
    interval: 1m
    input_series:
      - {series: 'syllecta_state_differs{job="bad", instance="node1"}', values: 1+0x40}
      - {series: 'syllecta_state_differs{job="good", instance="node1"}', values: 0+0x40}
    alert_rule_test:
      - {alertname: SyllectaStateDiffers, eval_time: 0m, exp_alerts: []}
      - alertname: SyllectaStateDiffers
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: page, job: bad}
            exp_annotations:
              summary: Two nodes of bad have different states. One is damaged.
              runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/emergencies/damaged-data.md#two-nodes-differ

  - name: NoFailureTolerance
    interval: 1m
    input_series:
      - {series: 'syllecta_raft_failure_tolerance{job="bad", instance="node1"}', values: 0+0x40}
      - {series: 'syllecta_raft_voters{job="bad", instance="node1"}', values: 3+0x40}
      - {series: 'syllecta_raft_failure_tolerance{job="good", instance="node1"}', values: 0+0x40}
      - {series: 'syllecta_raft_voters{job="good", instance="node1"}', values: 1+0x40}
    alert_rule_test:
      - {alertname: SyllectaNoFailureTolerance, eval_time: 4m, exp_alerts: []}
      - alertname: SyllectaNoFailureTolerance
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: page, job: bad}
            exp_annotations:
              summary: The next failure of a node stops bad.
              runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/emergencies/node-down.md

  - name: NodeDown
    interval: 1m
    input_series:
      - {series: 'syllecta_raft_healthy_voters{job="bad", instance="node1"}', values: 4+0x40}
      - {series: 'syllecta_raft_voters{job="bad", instance="node1"}', values: 5+0x40}
      - {series: 'syllecta_raft_healthy_voters{job="good", instance="node1"}', values: 5+0x40}
      - {series: 'syllecta_raft_voters{job="good", instance="node1"}', values: 5+0x40}
    alert_rule_test:
      - {alertname: SyllectaNodeDown, eval_time: 4m, exp_alerts: []}
      - alertname: SyllectaNodeDown
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: ticket, job: bad}
            exp_annotations:
              summary: A voter of bad is down or does not keep up.
              runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/emergencies/node-down.md

  - name: LocksFailing
    interval: 1m
    input_series:
      - {series: 'syllecta_lock_listener_failures_total{job="bad", instance="node1"}', values: 0+7x40}
      - {series: 'syllecta_lock_listener_failures_total{job="good", instance="node1"}', values: 0+5x40}
      - {series: 'syllecta_lock_listener_failures_total{job="election", instance="node1"}', values: 0+0x16 900+0x20}
    alert_rule_test:
      - alertname: SyllectaLocksFailing
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: ticket, job: bad, instance: node1}
            exp_annotations:
              summary: The lock listener of node1 cannot serve some commands.
              runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/tasks/lock-listener.md#watch-it

  - name: Elections
    interval: 1m
    input_series:
      - {series: 'syllecta_raft_recent_elections{job="bad", instance="node1"}', values: 0+0x15 1 2 3 4 4}
      - {series: 'syllecta_raft_recent_elections{job="good", instance="node1"}', values: 0+0x15 1 2 3 3 3}
    alert_rule_test:
      - alertname: SyllectaElections
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: ticket, job: bad}
            exp_annotations:
              summary: bad had more than three elections in ten minutes. Are processors or disks starved?
              runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/emergencies/slow-cluster.md

  - name: DiskLow
    interval: 1m
    input_series:
      - {series: 'syllecta_disk_free_bytes{job="bad", instance="node1"}', values: 399+0x40}
      - {series: 'syllecta_disk_free_floor_bytes{job="bad", instance="node1"}', values: 100+0x40}
      - {series: 'syllecta_disk_free_bytes{job="good", instance="node1"}', values: 400+0x40}
      - {series: 'syllecta_disk_free_floor_bytes{job="good", instance="node1"}', values: 100+0x40}
    alert_rule_test:
      - {alertname: SyllectaDiskLow, eval_time: 4m, exp_alerts: []}
      - alertname: SyllectaDiskLow
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: page, job: bad, instance: node1}
            exp_annotations:
              summary: node1 has little free disk space, and refuses claims below the floor.
              runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/emergencies/disk-full.md

  - name: NoRoomForCopy
    interval: 1m
    input_series:
      - {series: 'syllecta_disk_free_bytes{job="bad", instance="node1"}', values: 999+0x40}
      - {series: 'syllecta_disk_free_floor_bytes{job="bad", instance="node1"}', values: 100+0x40}
      - {series: 'syllecta_store_bytes{job="bad", instance="node1"}', values: 900+0x40}
      - {series: 'syllecta_raft_voters{job="bad", instance="node1"}', values: 3+0x40}
      - {series: 'syllecta_disk_free_bytes{job="good", instance="node1"}', values: 1000+0x40}
      - {series: 'syllecta_disk_free_floor_bytes{job="good", instance="node1"}', values: 100+0x40}
      - {series: 'syllecta_store_bytes{job="good", instance="node1"}', values: 900+0x40}
      - {series: 'syllecta_raft_voters{job="good", instance="node1"}', values: 3+0x40}
      - {series: 'syllecta_disk_free_bytes{job="alone", instance="node1"}', values: 999+0x40}
      - {series: 'syllecta_disk_free_floor_bytes{job="alone", instance="node1"}', values: 100+0x40}
      - {series: 'syllecta_store_bytes{job="alone", instance="node1"}', values: 900+0x40}
      - {series: 'syllecta_raft_voters{job="alone", instance="node1"}', values: 1+0x40}
    alert_rule_test:
      - {alertname: SyllectaNoRoomForCopy, eval_time: 14m, exp_alerts: []}
      - alertname: SyllectaNoRoomForCopy
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: ticket, job: bad, instance: node1}
            exp_annotations:
              summary: node1 has no room for a second copy of its data, which it needs after a long absence.
              runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/tasks/sizing.md

  - name: MemoryLow
    interval: 1m
    input_series:
      - {series: 'syllecta_memory_used_bytes{job="bad", instance="node1"}', values: 50+0x40}
      - {series: 'syllecta_memory_budget_bytes{job="bad", instance="node1"}', values: 100+0x40}
      - {series: 'syllecta_memory_used_bytes{job="good", instance="node1"}', values: 49+0x40}
      - {series: 'syllecta_memory_budget_bytes{job="good", instance="node1"}', values: 100+0x40}
      - {series: 'syllecta_memory_used_bytes{job="unlimited", instance="node1"}', values: 49+0x40}
      - {series: 'syllecta_memory_budget_bytes{job="unlimited", instance="node1"}', values: 0+0x40}
    alert_rule_test:
      - {alertname: SyllectaMemoryLow, eval_time: 1m, exp_alerts: []}
      - alertname: SyllectaMemoryLow
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: page, job: bad, instance: node1}
            exp_annotations:
              summary: node1 uses half of its memory or more, and refuses claims at 80 %.
              runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/emergencies/memory-full.md

  - name: SnapshotsFailing
    interval: 1m
    input_series:
      - {series: 'syllecta_snapshot_consecutive_failures{job="bad", instance="node1"}', values: 3+20x40}
      - {series: 'syllecta_snapshot_consecutive_failures{job="good", instance="node1"}', values: 2+0x40}
    alert_rule_test:
      - {alertname: SyllectaSnapshotsFailing, eval_time: 4m, exp_alerts: []}
      - alertname: SyllectaSnapshotsFailing
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: page, job: bad, instance: node1}
            exp_annotations:
              summary: node1 cannot save snapshots, so its log fills the disk. syllecta doctor says why.
              runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/emergencies/snapshots-fail.md

  - name: SlowDisk
    interval: 1m
    input_series:
      - {series: 'syllecta_raft_store_seconds_bucket{job="bad", instance="node1", le="0.064"}', values: 0+98x40}
      - {series: 'syllecta_raft_store_seconds_bucket{job="bad", instance="node1", le="1"}', values: 0+100x40}
      - {series: 'syllecta_raft_store_seconds_bucket{job="bad", instance="node1", le="+Inf"}', values: 0+100x40}
      - {series: 'syllecta_raft_store_seconds_bucket{job="good", instance="node1", le="0.064"}', values: 0+99x40}
      - {series: 'syllecta_raft_store_seconds_bucket{job="good", instance="node1", le="1"}', values: 0+100x40}
      - {series: 'syllecta_raft_store_seconds_bucket{job="good", instance="node1", le="+Inf"}', values: 0+100x40}
    alert_rule_test:
      - {alertname: SyllectaSlowDisk, eval_time: 9m, exp_alerts: []}
      - alertname: SyllectaSlowDisk
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: ticket, job: bad, instance: node1}
            exp_annotations:
              summary: On node1, 1 of 100 writes takes more than 100 ms.
              runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/emergencies/slow-cluster.md

  - name: SlowCommits
    interval: 1m
    input_series:
      - {series: 'syllecta_proposer_commit_seconds_bucket{job="bad", instance="node1", le="0.128"}', values: 0+98x40}
      - {series: 'syllecta_proposer_commit_seconds_bucket{job="bad", instance="node1", le="1"}', values: 0+100x40}
      - {series: 'syllecta_proposer_commit_seconds_bucket{job="bad", instance="node1", le="+Inf"}', values: 0+100x40}
      - {series: 'syllecta_proposer_commit_seconds_bucket{job="good", instance="node1", le="0.128"}', values: 0+99x40}
      - {series: 'syllecta_proposer_commit_seconds_bucket{job="good", instance="node1", le="1"}', values: 0+100x40}
      - {series: 'syllecta_proposer_commit_seconds_bucket{job="good", instance="node1", le="+Inf"}', values: 0+100x40}
    alert_rule_test:
      - {alertname: SyllectaSlowCommits, eval_time: 9m, exp_alerts: []}
      - alertname: SyllectaSlowCommits
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: ticket, job: bad}
            exp_annotations:
              summary: In bad, 1 of 100 commits takes more than 250 ms.
              runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/emergencies/slow-cluster.md

  - name: TwoClusters
    interval: 1m
    input_series:
      - {series: 'syllecta_rival_nodes{job="bad", instance="node1"}', values: 1+0x25 0+0x15}
      - {series: 'syllecta_rival_nodes{job="good", instance="node1"}', values: 0+0x40}
    alert_rule_test:
      - {alertname: SyllectaTwoClusters, eval_time: 0m, exp_alerts: []}
      - {alertname: SyllectaTwoClusters, eval_time: 27m, exp_alerts: []}
      - alertname: SyllectaTwoClusters
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: page, job: bad}
            exp_annotations:
              summary: A recovery has split bad, and both clusters run. A key may run twice.
              runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/emergencies/two-clusters.md

  - name: NodeCloned
    interval: 1m
    input_series:
      - {series: 'syllecta_cloned_addresses{job="bad", instance="node1"}', values: 2+0x40}
      - {series: 'syllecta_cloned_addresses{job="good", instance="node1"}', values: 0+0x40}
    alert_rule_test:
      - {alertname: SyllectaNodeCloned, eval_time: 0m, exp_alerts: []}
      - alertname: SyllectaNodeCloned
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: page, job: bad}
            exp_annotations:
              summary: A member of bad runs at two addresses. syllecta doctor names both.
              runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/emergencies/cloned-machine.md

  - name: FilesUnusable
    interval: 1m
    input_series:
      - {series: 'syllecta_unusable_files{job="bad", instance="node1"}', values: 1+0x25 0+0x15}
      - {series: 'syllecta_unusable_files{job="good", instance="node1"}', values: 0+0x40}
    alert_rule_test:
      - {alertname: SyllectaFilesUnusable, eval_time: 0m, exp_alerts: []}
      - {alertname: SyllectaFilesUnusable, eval_time: 27m, exp_alerts: []}
      - alertname: SyllectaFilesUnusable
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: ticket, job: bad}
            exp_annotations:
              summary: A node of bad would not start again. syllecta doctor names the node and the file.
              runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/tasks/keys.md

  - name: SecretsDiffer
    interval: 1m
    input_series:
      - {series: 'syllecta_unequal_secrets{job="bad", instance="node1"}', values: 1+0x25 0+0x15}
      - {series: 'syllecta_unequal_secrets{job="good", instance="node1"}', values: 0+0x40}
    alert_rule_test:
      - {alertname: SyllectaSecretsDiffer, eval_time: 0m, exp_alerts: []}
      - {alertname: SyllectaSecretsDiffer, eval_time: 27m, exp_alerts: []}
      - alertname: SyllectaSecretsDiffer
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: ticket, job: bad}
            exp_annotations:
              summary: The nodes of bad differ in a token or key. syllecta doctor names it.
              runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/tasks/keys.md

  - name: SettingsDiffer
    interval: 1m
    input_series:
      - {series: 'syllecta_unequal_settings{job="bad", instance="node1"}', values: 1+0x40}
      - {series: 'syllecta_unequal_settings{job="good", instance="node1"}', values: 0+0x40}
    alert_rule_test:
      - {alertname: SyllectaSettingsDiffer, eval_time: 14m, exp_alerts: []}
      - alertname: SyllectaSettingsDiffer
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: ticket, job: bad}
            exp_annotations:
              summary: The nodes of bad differ in a setting that must be equal. syllecta doctor names it.
              runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/SETTINGS.md#equal-settings

  - name: ClockOff
    interval: 1m
    input_series:
      - {series: 'syllecta_clock_offset_seconds{job="bad", instance="node1"}', values: -0.6+0x40}
      - {series: 'syllecta_clock_offset_seconds{job="good", instance="node1"}', values: 0.5+0x40}
    alert_rule_test:
      - {alertname: SyllectaClockOff, eval_time: 4m, exp_alerts: []}
      - alertname: SyllectaClockOff
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: ticket, job: bad, instance: node1}
            exp_annotations:
              summary: The wall clocks of bad differ from its date by more than 0.5 s.
              runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/emergencies/wrong-clocks.md

  - name: CertificateEnds
    interval: 1m
    input_series:
      - {series: 'syllecta_certificate_expiry_timestamp_seconds{job="bad", instance="node1"}', values: 1296000+0x40}
      - {series: 'syllecta_http_certificate_expiry_timestamp_seconds{job="bad", instance="node1"}', values: 1123200+0x40}
      - {series: 'syllecta_certificate_expiry_timestamp_seconds{job="good", instance="node1"}', values: 1296000+0x40}
    alert_rule_test:
      - alertname: SyllectaCertificateEnds
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: ticket, job: bad, instance: node1}
            exp_annotations:
              summary: A certificate of node1 ends within 14 days.
              runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/tasks/keys.md#renew-the-certificates-of-a-node

  - name: BackupUploadFailing
    interval: 1m
    input_series:
      - {series: 'syllecta_backup_upload_failing{job="bad", instance="node1"}', values: 1+0x40}
      - {series: 'syllecta_backup_upload_failing{job="good", instance="node1"}', values: 1 1 0+0x38}
    alert_rule_test:
      - {alertname: SyllectaBackupUploadFailing, eval_time: 4m, exp_alerts: []}
      - alertname: SyllectaBackupUploadFailing
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: ticket, job: bad, instance: node1}
            exp_annotations:
              summary: node1 cannot keep its backups in the bucket. Its log says why.
              runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/tasks/backup.md#if-uploads-fail

  - name: BackupsOfOtherCluster
    interval: 1m
    input_series:
      - {series: 'syllecta_backups_of_other_clusters{job="bad", instance="node1"}', values: 1+0x40}
      - {series: 'syllecta_backups_of_other_clusters{job="good", instance="node1"}', values: 1 1 0+0x38}
    alert_rule_test:
      - {alertname: SyllectaBackupsOfOtherCluster, eval_time: 4m, exp_alerts: []}
      - alertname: SyllectaBackupsOfOtherCluster
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: ticket, job: bad, instance: node1}
            exp_annotations:
              summary: node1 finds backups of another cluster under its name. Was its data lost?
              runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/emergencies/started-empty.md

  - name: BackupsOfRemovedNode
    interval: 1m
    input_series:
      - {series: 'syllecta_backups_of_removed_nodes{job="bad", instance="node1"}', values: 1+0x40}
      - {series: 'syllecta_backups_of_removed_nodes{job="bad", instance="node2"}', values: 1+0x40}
      - {series: 'syllecta_backups_of_removed_nodes{job="good", instance="node1"}', values: 1 1 0+0x38}
    alert_rule_test:
      - {alertname: SyllectaBackupsOfRemovedNode, eval_time: 4m, exp_alerts: []}
      - alertname: SyllectaBackupsOfRemovedNode
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: ticket, job: bad}
            exp_annotations:
              summary: bad has backups of a removed node, which no node deletes.
              runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/tasks/backup.md#backups-of-a-removed-node

  - name: BackupOld
    interval: 1m
    input_series:
      - {series: 'syllecta_backup_last_success_timestamp_seconds{job="bad", instance="node1"}', values: 0+0x40}
      - {series: 'syllecta_backup_interval_seconds{job="bad", instance="node1"}', values: 60+0x40}
      - {series: 'syllecta_backup_last_success_timestamp_seconds{job="good", instance="node1"}', values: -120+60x40}
      - {series: 'syllecta_backup_interval_seconds{job="good", instance="node1"}', values: 60+0x40}
    alert_rule_test:
      - {alertname: SyllectaBackupOld, eval_time: 9m, exp_alerts: []}
      - alertname: SyllectaBackupOld
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: ticket, job: bad, instance: node1}
            exp_annotations:
              summary: node1 has missed two backups. Its log says why.
              runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/tasks/backup.md#check-the-scheduled-backups

  - name: ErasureOverdue
    interval: 1m
    input_series:
      - {series: 'syllecta_scrub_due_timestamp_seconds{job="bad", instance="node1"}', values: 60+0x420}
      - {series: 'syllecta_scrub_due_timestamp_seconds{job="good", instance="node1"}', values: 0+0x420}
      - {series: 'syllecta_scrub_due_timestamp_seconds{job="good", instance="node2"}', values: 86400+0x420}
    alert_rule_test:
      - {alertname: SyllectaErasureOverdue, eval_time: 6h5m, exp_alerts: []}
      - alertname: SyllectaErasureOverdue
        eval_time: 6h20m
        exp_alerts:
          - exp_labels: {severity: ticket, job: bad, instance: node1}
            exp_annotations:
              summary: node1 still has erased data in its files, six hours after their scrub was due. Its log says why.
              runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/ERASURE.md#when-the-bytes-are-gone

  - name: KekMissing
    interval: 1m
    input_series:
      - {series: 'syllecta_kek_missing_tenants{job="bad", instance="node1"}', values: 1+0x40}
      - {series: 'syllecta_kek_missing_tenants{job="good", instance="node1"}', values: 0+0x40}
    alert_rule_test:
      - {alertname: SyllectaKekMissing, eval_time: 0m, exp_alerts: []}
      - alertname: SyllectaKekMissing
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: page, job: bad, instance: node1}
            exp_annotations:
              summary: node1 lacks the key-encryption key for the webhooks of a tenant.
              runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/emergencies/kek-missing.md

  - name: DeliveriesHeld
    interval: 1m
    input_series:
      - {series: 'syllecta_deliveries_held{job="bad", instance="node1"}', values: 1+0x40}
      - {series: 'syllecta_deliveries_held{job="good", instance="node1"}', values: 0+0x40}
    alert_rule_test:
      - {alertname: SyllectaDeliveriesHeld, eval_time: 14m, exp_alerts: []}
      - alertname: SyllectaDeliveriesHeld
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: ticket, job: bad}
            exp_annotations:
              summary: bad delivers no events until you run syllecta cluster release-deliveries.
              runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/tasks/restore.md#release-the-deliveries

  - name: SourceFailing
    interval: 1m
    input_series:
      - {series: 'syllecta_delivery_breakers_open{job="bad", instance="node1"}', values: 1+0x40}
      - {series: 'syllecta_delivery_breakers_open{job="good", instance="node1"}', values: 0+0x40}
    alert_rule_test:
      - {alertname: SyllectaSourceFailing, eval_time: 9m, exp_alerts: []}
      - alertname: SyllectaSourceFailing
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: ticket, job: bad}
            exp_annotations:
              summary: A destination takes no events from bad. syllecta doctor names it.
              runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/emergencies/failed-deliveries.md

  - name: DeliveriesLate
    interval: 1m
    input_series:
      - {series: 'syllecta_delivery_lag_seconds{job="bad", instance="node1"}', values: 61+0x40}
      - {series: 'syllecta_delivery_lag_seconds{job="good", instance="node1"}', values: 60+0x40}
    alert_rule_test:
      - {alertname: SyllectaDeliveriesLate, eval_time: 4m, exp_alerts: []}
      - alertname: SyllectaDeliveriesLate
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: ticket, job: bad}
            exp_annotations:
              summary: bad delivers events more than a minute late.
              runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/emergencies/failed-deliveries.md

  - name: EventsFailed
    interval: 1m
    input_series:
      - {series: 'syllecta_delivery_attempts_total{job="bad", instance="node1", outcome="failed"}', values: 0 1+0x40}
      - {series: 'syllecta_delivery_attempts_total{job="good", instance="node1", outcome="failed"}', values: 7+0x40}
      - {series: 'syllecta_delivery_attempts_total{job="good", instance="node1", outcome="retry"}', values: 0+1x40}
    alert_rule_test:
      - alertname: SyllectaEventsFailed
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: ticket, job: bad}
            exp_annotations:
              summary: bad has new dead letters. Replay or ignore them.
              runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/emergencies/failed-deliveries.md

  - name: KeysBlocked
    interval: 1m
    input_series:
      - {series: 'syllecta_blocked_claims_total{job="bad", instance="node1"}', values: 0+0x9 1+0x90}
      - {series: 'syllecta_blocked_claims_total{job="good", instance="node1"}', values: 7+0x100}
    alert_rule_test:
      - {alertname: SyllectaKeysBlocked, eval_time: 9m, exp_alerts: []}
      - alertname: SyllectaKeysBlocked
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: ticket, job: bad}
            exp_annotations:
              summary: Lapsed locks in bad refuse their callers. Resolve the locks.
              runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/tasks/records.md#resolve-a-lapsed-or-stuck-lock
      - {alertname: SyllectaKeysBlocked, eval_time: 80m, exp_alerts: []}

  - name: InvalidSignatures
    interval: 1m
    input_series:
      - {series: 'syllecta_webhook_invalid_signatures_total{job="bad", instance="node1", provider="stripe"}', values: 0+7x40}
      - {series: 'syllecta_webhook_invalid_signatures_total{job="good", instance="node1", provider="stripe"}', values: 0+5x40}
    alert_rule_test:
      - {alertname: SyllectaInvalidSignatures, eval_time: 9m, exp_alerts: []}
      - alertname: SyllectaInvalidSignatures
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: ticket, job: bad, provider: stripe}
            exp_annotations:
              summary: bad refuses the signatures of stripe. Has a secret changed?
              runbook_url: https://github.com/syllecta/syllecta/blob/main/docs/emergencies/failed-deliveries.md#refused-webhooks
