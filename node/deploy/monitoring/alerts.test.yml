# Unit tests for alerts.yml: `promtool test rules node/deploy/monitoring/alerts.test.yml`. Each alert is evaluated twice
# on the same series: when it must fire with the expected summary, and when it must not fire.
rule_files: [alerts.yml]
evaluation_interval: 15s
tests:
  - name: RushroomNodeDown
    interval: 15s
    input_series:
      - {series: 'up{job="rushroom",instance="n1"}', values: '0x20'}
      - {series: 'up{job="rushroom",instance="n2"}', values: '1x20'}
    alert_rule_test:
      - alertname: RushroomNodeDown
        eval_time: 1m15s
        exp_alerts:
          - exp_labels: {severity: "page", job: "rushroom", instance: "n1"}
            exp_annotations:
              summary: "n1 is down: its metrics cannot be scraped"
              runbook: docs/operations/runbooks.md#rushroomnodedown
      - alertname: RushroomNodeDown
        eval_time: 45s
        exp_alerts: []
  - name: RushroomNotWatched
    interval: 15s
    input_series:
      - {series: 'up{job="other"}', values: '1x40'}
    alert_rule_test:
      - alertname: RushroomNotWatched
        eval_time: 5m15s
        exp_alerts:
          - exp_labels: {severity: "page", job: "rushroom"}
            exp_annotations:
              summary: "No Rushroom node is being scraped, so no other alert can fire"
              runbook: docs/operations/runbooks.md#rushroomnotwatched
      - alertname: RushroomNotWatched
        eval_time: 4m
        exp_alerts: []
  - name: RushroomNodeCutOff
    interval: 15s
    input_series:
      - {series: 'up{job="rushroom",instance="n1"}', values: '1x20'}
      - {series: 'rushroom_raft_peers_alive{job="rushroom",instance="n1"}', values: '2 0x20'}
      - {series: 'rushroom_map_peers{job="rushroom",instance="n1"}', values: '2x20'}
    alert_rule_test:
      - alertname: RushroomNodeCutOff
        eval_time: 1m30s
        exp_alerts:
          - exp_labels: {severity: "page", instance: "n1"}
            exp_annotations:
              summary: "n1 receives heartbeats from only 0 peers, although all nodes are up"
              runbook: docs/operations/runbooks.md#rushroomnodecutoff
      - alertname: RushroomNodeCutOff
        eval_time: 1m
        exp_alerts: []
  - name: RushroomNodeNotReady
    interval: 15s
    input_series:
      - {series: 'rushroom_node_ready{instance="n1"}', values: '0x40'}
    alert_rule_test:
      - alertname: RushroomNodeNotReady
        eval_time: 5m15s
        exp_alerts:
          - exp_labels: {severity: "ticket", instance: "n1"}
            exp_annotations:
              summary: "n1 is running but not ready"
              runbook: docs/operations/runbooks.md#rushroomnodenotready
      - alertname: RushroomNodeNotReady
        eval_time: 4m
        exp_alerts: []
  - name: RushroomNodeCrashed
    interval: 15s
    input_series:
      - {series: 'rushroom_node_last_exit{instance="n1",how="crashed"}', values: '1x300'}
      - {series: 'rushroom_node_uptime_seconds{instance="n1"}', values: '0+15x300'}
    alert_rule_test:
      - alertname: RushroomNodeCrashed
        eval_time: 1m
        exp_alerts:
          - exp_labels: {severity: "ticket", instance: "n1", how: "crashed"}
            exp_annotations:
              summary: "n1 crashed and restarted within the last hour"
              runbook: docs/operations/runbooks.md#rushroomnodecrashed
      - alertname: RushroomNodeCrashed
        eval_time: 65m
        exp_alerts: []
  - name: RushroomDivergence (state)
    interval: 15s
    input_series:
      - {series: 'rushroom_node_last_exit{instance="n1",how="diverged"}', values: '_ _ _ 1x20'}
    alert_rule_test:
      - alertname: RushroomDivergence
        eval_time: 1m
        exp_alerts:
          - exp_labels: {severity: "page", cause: "state", instance: "n1", how: "diverged"}
            exp_annotations:
              summary: "n1 stopped because its state of a shard diverged from the other replicas"
              runbook: docs/operations/runbooks.md#rushroomdivergence
      - alertname: RushroomDivergence
        eval_time: 30s
        exp_alerts: []
  - name: RushroomVersionsMixed
    interval: 15s
    input_series:
      - {series: 'rushroom_node_info{instance="n1",version="1"}', values: '1x1600'}
      - {series: 'rushroom_node_info{instance="n2",version="2"}', values: '1x1600'}
    alert_rule_test:
      - alertname: RushroomVersionsMixed
        eval_time: 6h1m
        exp_alerts:
          - exp_labels: {severity: "ticket"}
            exp_annotations:
              summary: "2 build versions have been running together for longer than a rolling upgrade takes"
              runbook: docs/operations/runbooks.md#rushroomversionsmixed
      - alertname: RushroomVersionsMixed
        eval_time: 5h
        exp_alerts: []
  - name: RushroomCertExpires
    interval: 15s
    input_series:
      - {series: 'rushroom_node_tls_expiry_seconds{instance="n1",what="certificate"}', values: '432000x300'}
      - {series: 'rushroom_node_tls_expiry_seconds{instance="n1",what="https"}', values: '1123200x300'}
      - {series: 'rushroom_node_tls_expiry_seconds{instance="n1",what="authority"}', values: '1296000x300'}
    alert_rule_test:
      - alertname: RushroomCertExpires
        eval_time: 61m
        exp_alerts:
          - exp_labels: {severity: "ticket", instance: "n1", what: "certificate"}
            exp_annotations:
              summary: "n1: a TLS certificate (certificate) expires in 5.0 days"
              runbook: docs/operations/runbooks.md#rushroomcertexpires
          - exp_labels: {severity: "ticket", instance: "n1", what: "https"}
            exp_annotations:
              summary: "n1: a TLS certificate (https) expires in 13.0 days"
              runbook: docs/operations/runbooks.md#rushroomcertexpires
      - alertname: RushroomCertExpires
        eval_time: 50m
        exp_alerts: []
  - name: RushroomTlsFails
    interval: 15s
    input_series:
      - {series: 'rushroom_node_tls_failed_total{instance="n1",at="dial",code="tls_unknown_ca"}', values: '_x40 1+1x40'}
      - {series: 'rushroom_node_tls_failed_total{instance="n2",at="accept",code="tls_plain"}', values: '2x80'}
    alert_rule_test:
      - alertname: RushroomTlsFails
        eval_time: 14m
        exp_alerts:
          - exp_labels: {severity: "ticket", instance: "n1", at: "dial", code: "tls_unknown_ca"}
            exp_annotations:
              summary: "n1: 17 recent TLS failures (dial, tls_unknown_ca)"
              runbook: docs/operations/runbooks.md#rushroomtlsfails
      - alertname: RushroomTlsFails
        eval_time: 11m
        exp_alerts: []
  - name: RushroomUpgradeOpen
    interval: 15s
    input_series:
      - {series: 'rushroom_cluster_version{instance="n1"}', values: '1x6000'}
      - {series: 'rushroom_cluster_version_newest{instance="n1"}', values: '2x6000'}
      - {series: 'rushroom_cluster_version_newest{instance="n2"}', values: '3x6000'}
    alert_rule_test:
      - alertname: RushroomUpgradeOpen
        eval_time: 24h1m
        exp_alerts:
          - exp_labels: {severity: "ticket"}
            exp_annotations:
              summary: "All nodes have supported cluster version 2 for a day, but it is not active"
              runbook: docs/operations/runbooks.md#rushroomupgradeopen
      - alertname: RushroomUpgradeOpen
        eval_time: 23h
        exp_alerts: []
  - name: RushroomShardLeaderless
    interval: 15s
    input_series:
      - {series: 'rushroom_shard_leads{instance="n1",shard="7"}', values: '1 0x20'}
      - {series: 'rushroom_shard_leads{instance="n2",shard="7"}', values: '0x20'}
      - {series: 'rushroom_shard_leads{instance="n1",shard="8"}', values: '0x20'}
      - {series: 'rushroom_shard_leads{instance="n2",shard="8"}', values: '1x20'}
    alert_rule_test:
      - alertname: RushroomShardLeaderless
        eval_time: 45s
        exp_alerts:
          - exp_labels: {severity: "page", shard: "7"}
            exp_annotations:
              summary: "Shard 7 has no leader: its bids are waiting and its clock is stopped"
              runbook: docs/operations/runbooks.md#rushroomshardleaderless
      - alertname: RushroomShardLeaderless
        eval_time: 15s
        exp_alerts: []
  - name: RushroomReplicasWaiting
    interval: 15s
    input_series:
      - {series: 'rushroom_node_waiting_replicas{instance="n1"}', values: '9x20'}
      - {series: 'rushroom_node_waiting_replicas{instance="n2"}', values: '9 0x20'}
    alert_rule_test:
      - alertname: RushroomReplicasWaiting
        eval_time: 1m15s
        exp_alerts:
          - exp_labels: {severity: "page", instance: "n1"}
            exp_annotations:
              summary: "n1 has restarted, and its replicas do not vote until a missing node responds"
              runbook: docs/operations/runbooks.md#rushroomreplicaswaiting
      - alertname: RushroomReplicasWaiting
        eval_time: 45s
        exp_alerts: []
  - name: RushroomDivergence (log)
    interval: 15s
    input_series:
      - {series: 'rushroom_raft_diverged_replicas_total{instance="n1"}', values: '0 0 1x280'}
      # This node counted before its first scrape.
      - {series: 'rushroom_raft_diverged_replicas_total{instance="n2"}', values: '1x280'}
      - {series: 'rushroom_node_uptime_seconds{instance="n2"}', values: '5+15x280'}
    alert_rule_test:
      - alertname: RushroomDivergence
        eval_time: 1m15s
        exp_alerts:
          - exp_labels: {severity: "page", cause: "log", instance: "n1"}
            exp_annotations:
              summary: "A replica refused the leader on n1, whose log contradicts a committed entry"
              runbook: docs/operations/runbooks.md#rushroomdivergence
          - exp_labels: {severity: "page", cause: "log", instance: "n2"}
            exp_annotations:
              summary: "A replica refused the leader on n2, whose log contradicts a committed entry"
              runbook: docs/operations/runbooks.md#rushroomdivergence
      - alertname: RushroomDivergence
        eval_time: 62m
        exp_alerts: []
  - name: RushroomLeadersChange
    interval: 15s
    input_series:
      - {series: 'rushroom_shard_leader_epochs_total{instance="n1",shard="7",after="failed"}', values: '0x8 10x60'}
      - {series: 'rushroom_shard_leader_epochs_total{instance="n1",shard="7",after="start"}', values: '0 99x60'}
    alert_rule_test:
      - alertname: RushroomLeadersChange
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: "ticket", shard: "7"}
            exp_annotations:
              summary: "Shard 7 changed leader 10 times in 10 minutes"
              runbook: docs/operations/runbooks.md#rushroomleaderschange
      - alertname: RushroomLeadersChange
        eval_time: 1m
        exp_alerts: []
  - name: RushroomReplicaLags
    interval: 15s
    input_series:
      - {series: 'rushroom_raft_lag_entries{instance="n1",node="3"}', values: '1500x40'}
      - {series: 'rushroom_raft_lag_entries{instance="n2",node="3"}', values: '10x40'}
    alert_rule_test:
      - alertname: RushroomReplicaLags
        eval_time: 2m15s
        exp_alerts:
          - exp_labels: {severity: "ticket", node: "3"}
            exp_annotations:
              summary: "A replica on node 3 is 1500 log entries behind"
              runbook: docs/operations/runbooks.md#rushroomreplicalags
      - alertname: RushroomReplicaLags
        eval_time: 1m45s
        exp_alerts: []
  - name: RushroomReplicaShut
    interval: 15s
    input_series:
      - {series: 'rushroom_shard_offline_replicas{instance="n1"}', values: '4x40'}
    alert_rule_test:
      - alertname: RushroomReplicaShut
        eval_time: 5m15s
        exp_alerts:
          - exp_labels: {severity: "ticket", instance: "n1"}
            exp_annotations:
              summary: "4 replicas assigned to n1 are offline"
              runbook: docs/operations/runbooks.md#rushroomreplicashut
      - alertname: RushroomReplicaShut
        eval_time: 4m
        exp_alerts: []
  - name: RushroomDamage
    interval: 1m
    input_series:
      - {series: 'rushroom_damage_total{instance="n1",kind="block",event="found"}', values: '0x4 1x80'}
      - {series: 'rushroom_damage_total{instance="n1",kind="block",event="repaired"}', values: '0x5 1x80'}
      - {series: 'rushroom_damage_total{instance="n1",kind="wal",event="found"}', values: '0x85'}
      - {series: 'rushroom_node_uptime_seconds{instance="n1"}', values: '90000+60x85'}
      # This node counted at its start, before its first scrape.
      - {series: 'rushroom_damage_total{instance="n2",kind="rollback",event="found"}', values: '1x85'}
      - {series: 'rushroom_node_uptime_seconds{instance="n2"}', values: '5+60x85'}
      # This one counted the same at two starts, so its series never changes.
      - {series: 'rushroom_damage_total{instance="n3",kind="snapshot",event="found"}', values: '1x85'}
      - {series: 'rushroom_node_uptime_seconds{instance="n3"}', values: '90000+60x4 5+60x80'}
    alert_rule_test:
      - alertname: RushroomDamage
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: "ticket", instance: "n2", kind: "rollback"}
            exp_annotations:
              summary: "n2 has found or repaired damaged data (rollback)"
              runbook: docs/operations/runbooks.md#rushroomdamage
      - alertname: RushroomDamage
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: "ticket", instance: "n1", kind: "block"}
            exp_annotations:
              summary: "n1 has found or repaired damaged data (block)"
              runbook: docs/operations/runbooks.md#rushroomdamage
          - exp_labels: {severity: "ticket", instance: "n2", kind: "rollback"}
            exp_annotations:
              summary: "n2 has found or repaired damaged data (rollback)"
              runbook: docs/operations/runbooks.md#rushroomdamage
          - exp_labels: {severity: "ticket", instance: "n3", kind: "snapshot"}
            exp_annotations:
              summary: "n3 has found or repaired damaged data (snapshot)"
              runbook: docs/operations/runbooks.md#rushroomdamage
      - alertname: RushroomDamage
        eval_time: 70m
        exp_alerts: []
  - name: RushroomTaskFailing for the tasks that retry within a minute
    interval: 1m
    input_series:
      - {series: 'rushroom_backup_failures_total{instance="n1"}', values: '0+1x20'}
      - {series: 'rushroom_node_archive_failed_total{instance="n1"}', values: '0+1x20'}
      - {series: 'rushroom_cold_failures_total{instance="n1"}', values: '0+1x20'}
      - {series: 'rushroom_edge_media_erasure_failures_total{instance="n1"}', values: '0+1x20'}
      - {series: 'rushroom_commerce_jobs_total{instance="n1",type="account.changed",outcome="failed"}', values: '1+1x20'}
      - {series: 'rushroom_commerce_jobs_total{instance="n1",type="order.erase_purchases",outcome="failed"}', values: '1+1x20'}
      - {series: 'rushroom_backup_failures_total{instance="n2"}', values: '0 1x19'}
      - {series: 'rushroom_commerce_jobs_total{instance="n2",type="order.expire",outcome="failed"}', values: '1+1x20'}
      - {series: 'rushroom_commerce_jobs_total{instance="n2",type="account.changed",outcome="done"}', values: '1+1x20'}
    alert_rule_test:
      - alertname: RushroomTaskFailing
        eval_time: 17m
        exp_alerts:
          - exp_labels: {severity: "ticket", instance: "n1", cause: "backup"}
            exp_annotations:
              summary: "n1: a background task is failing (backup)"
              runbook: docs/operations/runbooks.md#rushroomtaskfailing
          - exp_labels: {severity: "ticket", instance: "n1", cause: "archive"}
            exp_annotations:
              summary: "n1: a background task is failing (archive)"
              runbook: docs/operations/runbooks.md#rushroomtaskfailing
          - exp_labels: {severity: "ticket", instance: "n1", cause: "page_out"}
            exp_annotations:
              summary: "n1: a background task is failing (page_out)"
              runbook: docs/operations/runbooks.md#rushroomtaskfailing
          - exp_labels: {severity: "ticket", instance: "n1", cause: "media_erasure"}
            exp_annotations:
              summary: "n1: a background task is failing (media_erasure)"
              runbook: docs/operations/runbooks.md#rushroomtaskfailing
          - exp_labels: {severity: "ticket", instance: "n1", cause: "erasure"}
            exp_annotations:
              summary: "n1: a background task is failing (erasure)"
              runbook: docs/operations/runbooks.md#rushroomtaskfailing
      - alertname: RushroomTaskFailing
        eval_time: 14m
        exp_alerts: []
  - name: RushroomTaskFailing for the tasks that run hours apart
    interval: 1m
    input_series:
      - {series: 'rushroom_scrub_failures_total{instance="n1"}', values: '0x9 1x89 2x300'}
      - {series: 'rushroom_merge_failures_total{instance="n1"}', values: '0x9 1x89 2x300'}
      - {series: 'rushroom_verifier_failures_total{instance="n1"}', values: '0x99 1x300'}
    alert_rule_test:
      - alertname: RushroomTaskFailing
        eval_time: 95m
        exp_alerts: []
      - alertname: RushroomTaskFailing
        eval_time: 120m
        exp_alerts:
          - exp_labels: {severity: "ticket", instance: "n1", cause: "scrub"}
            exp_annotations:
              summary: "n1: a background task is failing (scrub)"
              runbook: docs/operations/runbooks.md#rushroomtaskfailing
          - exp_labels: {severity: "ticket", instance: "n1", cause: "merge"}
            exp_annotations:
              summary: "n1: a background task is failing (merge)"
              runbook: docs/operations/runbooks.md#rushroomtaskfailing
          - exp_labels: {severity: "ticket", instance: "n1", cause: "verifier"}
            exp_annotations:
              summary: "n1: a background task is failing (verifier)"
              runbook: docs/operations/runbooks.md#rushroomtaskfailing
      - alertname: RushroomTaskFailing
        eval_time: 6h
        exp_alerts: []
  - name: RushroomClock (stalled)
    interval: 15s
    input_series:
      - {series: 'rushroom_shard_clock_stall_seconds_total{instance="n1",shard="7"}', values: '0+1.5x40'}
      - {series: 'rushroom_shard_clock_stall_seconds_total{instance="n1",shard="8"}', values: '0+0.6x40'}
    alert_rule_test:
      - alertname: RushroomClock
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: "page", cause: "stalled", shard: "7"}
            exp_annotations:
              summary: "The clock of shard 7 is stalled 10% of the time"
              runbook: docs/operations/runbooks.md#rushroomclock
      - alertname: RushroomClock
        eval_time: 45s
        exp_alerts: []
  - name: RushroomClock (stalled) after one long stall, but not after a failover
    interval: 15s
    input_series:
      - {series: 'rushroom_shard_clock_stall_seconds_total{instance="n1",shard="7"}', values: '0x8 12x20'}
      - {series: 'rushroom_shard_clock_stall_seconds_total{instance="n1",shard="8"}', values: '0x8 3.2x20'}
    alert_rule_test:
      - alertname: RushroomClock
        eval_time: 3m30s
        exp_alerts:
          - exp_labels: {severity: "page", cause: "stalled", shard: "7"}
            exp_annotations:
              summary: "The clock of shard 7 is stalled 10% of the time"
              runbook: docs/operations/runbooks.md#rushroomclock
      - alertname: RushroomClock
        eval_time: 5m
        exp_alerts: []
  - name: RushroomClock (skewed)
    interval: 15s
    input_series:
      - {series: 'rushroom_raft_degraded{instance="n1",reason="clock_step"}', values: '0 0 1x40'}
      - {series: 'rushroom_raft_degraded{instance="n1",reason="disk_stalled"}', values: '1x40'}
      - {series: 'rushroom_raft_degraded{instance="n2",reason="clock_step"}', values: '0x40'}
    alert_rule_test:
      - alertname: RushroomClock
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: "ticket", cause: "skewed", instance: "n1", reason: "clock_step"}
            exp_annotations:
              summary: "n1 is degraded: its clock disagrees with its peers (clock_step)"
              runbook: docs/operations/runbooks.md#rushroomclock
      - alertname: RushroomClock
        eval_time: 45s
        exp_alerts: []
  - name: RushroomClock (late_close)
    interval: 15s
    input_series:
      - {series: 'rushroom_shard_close_delay_seconds_bucket{le="0.1"}', values: '0 0 0+1x40'}
      - {series: 'rushroom_shard_close_delay_seconds_bucket{le="0.25"}', values: '0 0 0+10x40'}
      - {series: 'rushroom_shard_close_delay_seconds_bucket{le="+Inf"}', values: '0 0 0+10x40'}
    alert_rule_test:
      - alertname: RushroomClock
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: "page", cause: "late_close"}
            exp_annotations:
              summary: "The p99 delay of auction closes is 248.3ms"
              runbook: docs/operations/runbooks.md#rushroomclock
      - alertname: RushroomClock
        eval_time: 15s
        exp_alerts: []
  - name: RushroomClock (clamped)
    interval: 15s
    input_series:
      - {series: 'rushroom_shard_clamped_timestamps_total{instance="n1",shard="7"}', values: '0 0 0 1x20'}
    alert_rule_test:
      - alertname: RushroomClock
        eval_time: 1m30s
        exp_alerts:
          - exp_labels: {severity: "ticket", cause: "clamped", instance: "n1", shard: "7"}
            exp_annotations:
              summary: "Shard 7 clamped out-of-bounds timestamps, which indicates a bug"
              runbook: docs/operations/runbooks.md#rushroomclock
      - alertname: RushroomClock
        eval_time: 30s
        exp_alerts: []
  - name: RushroomFsync (slow)
    interval: 15s
    input_series:
      - {series: 'rushroom_wal_fsync_seconds_bucket{instance="n1",le="0.1"}', values: '0+1x60'}
      - {series: 'rushroom_wal_fsync_seconds_bucket{instance="n1",le="0.25"}', values: '0+10x60'}
      - {series: 'rushroom_wal_fsync_seconds_bucket{instance="n1",le="+Inf"}', values: '0+10x60'}
    alert_rule_test:
      - alertname: RushroomFsync
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: "ticket", cause: "slow", instance: "n1"}
            exp_annotations:
              summary: "n1: the p99 WAL fsync latency is 0.25 s"
              runbook: docs/operations/runbooks.md#rushroomfsync
      - alertname: RushroomFsync
        eval_time: 4m
        exp_alerts: []
  - name: RushroomFsync (stalled)
    interval: 15s
    input_series:
      - {series: 'rushroom_wal_stalled_seconds{instance="n1"}', values: '0 0 3x10'}
    alert_rule_test:
      - alertname: RushroomFsync
        eval_time: 30s
        exp_alerts:
          - exp_labels: {severity: "page", cause: "stalled", instance: "n1"}
            exp_annotations:
              summary: "n1: a WAL write has been stalled for 3 s"
              runbook: docs/operations/runbooks.md#rushroomfsync
      - alertname: RushroomFsync
        eval_time: 15s
        exp_alerts: []
  - name: RushroomShardLarge
    interval: 15s
    input_series:
      - {series: 'rushroom_wal_disk_free_bytes{instance="n1"}', values: '90000000000x60'}
      - {series: 'rushroom_wal_disk_free_bytes{instance="n2"}', values: '3000000000x60'}
      - {series: 'rushroom_shard_size_bytes{instance="n1",shard="1"}', values: '5000000000x60'}
      - {series: 'rushroom_shard_size_bytes{instance="n2",shard="2"}', values: '2000000000x60'}
      - {series: 'rushroom_shard_size_bytes{instance="n1",shard="3"}', values: '2000000000x60'}
    alert_rule_test:
      - alertname: RushroomShardLarge
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: "ticket", shard: "1"}
            exp_annotations:
              summary: "Shard 1 is above 4 GiB, or above half of a node's free disk space"
              runbook: docs/operations/runbooks.md#rushroomshardlarge
          - exp_labels: {severity: "ticket", shard: "2"}
            exp_annotations:
              summary: "Shard 2 is above 4 GiB, or above half of a node's free disk space"
              runbook: docs/operations/runbooks.md#rushroomshardlarge
      - alertname: RushroomShardLarge
        eval_time: 5m
        exp_alerts: []
  - name: RushroomDiskSpace (filling)
    interval: 15s
    input_series:
      - {series: 'rushroom_wal_disk_free_bytes{instance="n1"}', values: '10000000000-20000000x120'}
      - {series: 'rushroom_wal_disk_pressure{instance="n1"}', values: '0x120'}
    alert_rule_test:
      - alertname: RushroomDiskSpace
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: "ticket", cause: "filling", instance: "n1"}
            exp_annotations:
              summary: "n1: the WAL disk is predicted to be full within 4 hours"
              runbook: docs/operations/runbooks.md#rushroomdiskspace
      - alertname: RushroomDiskSpace
        eval_time: 5m
        exp_alerts: []
  - name: RushroomDiskSpace (low)
    interval: 15s
    input_series:
      - {series: 'rushroom_wal_disk_pressure{instance="n1"}', values: '1x20'}
    alert_rule_test:
      - alertname: RushroomDiskSpace
        eval_time: 1m15s
        exp_alerts:
          - exp_labels: {severity: "page", cause: "low", instance: "n1"}
            exp_annotations:
              summary: "n1: the WAL disk is nearly full"
              runbook: docs/operations/runbooks.md#rushroomdiskspace
      - alertname: RushroomDiskSpace
        eval_time: 45s
        exp_alerts: []
  - name: RushroomDiskSpace (full)
    interval: 15s
    input_series:
      - {series: 'rushroom_wal_disk_pressure{instance="n1"}', values: '1 1 2x20'}
    alert_rule_test:
      - alertname: RushroomDiskSpace
        eval_time: 30s
        exp_alerts:
          - exp_labels: {severity: "page", cause: "full", instance: "n1"}
            exp_annotations:
              summary: "n1: the WAL disk is full, or the node has stopped while it was nearly full"
              runbook: docs/operations/runbooks.md#rushroomdiskspace
      - alertname: RushroomDiskSpace
        eval_time: 15s
        exp_alerts: []
  - name: RushroomDiskSpace (full) when the node stops before a scrape shows the reserve in use
    interval: 15s
    input_series:
      - {series: 'rushroom_wal_disk_pressure{job="rushroom",instance="n1"}', values: '0 1 stale _x59 0x9'}
      - {series: 'up{job="rushroom",instance="n1"}', values: '1 1 0x59 1x9'}
      - {series: 'rushroom_wal_disk_pressure{job="rushroom",instance="n2"}', values: '1 0 stale'}
      - {series: 'up{job="rushroom",instance="n2"}', values: '1 1 0x69'}
    alert_rule_test:
      - alertname: RushroomDiskSpace
        eval_time: 30s
        exp_alerts: &stopped_by_full_disk
          - exp_labels: {severity: "page", cause: "full", job: "rushroom", instance: "n1"}
            exp_annotations:
              summary: "n1: the WAL disk is full, or the node has stopped while it was nearly full"
              runbook: docs/operations/runbooks.md#rushroomdiskspace
      - alertname: RushroomDiskSpace
        eval_time: 15m
        exp_alerts: *stopped_by_full_disk
      - alertname: RushroomDiskSpace
        eval_time: 16m
        exp_alerts: []
  - name: RushroomBidsUnanswered
    interval: 15s
    input_series:
      - {series: 'rushroom_edge_bids_total{instance="n1",outcome="accepted"}', values: '0+90x60'}
      - {series: 'rushroom_edge_bids_total{instance="n1",outcome="timeout"}', values: '0+10x60'}
      # A flood of rate-limited bids must not hide the alert.
      - {series: 'rushroom_edge_bids_total{instance="n1",outcome="rate"}', values: '0+100000x60'}
    alert_rule_test:
      - alertname: RushroomBidsUnanswered
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: "page"}
            exp_annotations:
              summary: "10% of bids get no verdict"
              runbook: docs/operations/runbooks.md#rushroombidsunanswered
      - alertname: RushroomBidsUnanswered
        eval_time: 45s
        exp_alerts: []
  - name: RushroomBidsSlow
    interval: 15s
    input_series:
      - {series: 'rushroom_edge_bid_seconds_bucket{instance="n1",le="0.5"}', values: '0+1x60'}
      - {series: 'rushroom_edge_bid_seconds_bucket{instance="n1",le="1"}', values: '0+10x60'}
      - {series: 'rushroom_edge_bid_seconds_bucket{instance="n1",le="+Inf"}', values: '0+10x60'}
    alert_rule_test:
      - alertname: RushroomBidsSlow
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: "ticket"}
            exp_annotations:
              summary: "The p99 bid latency is 0.99 s"
              runbook: docs/operations/runbooks.md#rushroombidsslow
      - alertname: RushroomBidsSlow
        eval_time: 4m
        exp_alerts: []
  - name: RushroomOverloaded
    interval: 15s
    input_series:
      - {series: 'rushroom_admission_total{instance="n1",class="order",outcome="refused"}', values: '0+600x60'}
      - {series: 'rushroom_admission_total{instance="n1",class="bid",outcome="admitted"}', values: '0+600x60'}
      # A crowd that is let in within a minute needs no operator.
      - {series: 'rushroom_admission_total{instance="n1",class="read",outcome="refused"}', values: '0+9000x4 36000x56'}
    alert_rule_test:
      - alertname: RushroomOverloaded
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: "page", instance: "n1", class: "order"}
            exp_annotations:
              summary: "n1 refuses 40 requests a second of the class order"
              runbook: docs/operations/runbooks.md#rushroomoverloaded
      - alertname: RushroomOverloaded
        eval_time: 4m
        exp_alerts: []
  - name: RushroomEdgeFull
    interval: 15s
    input_series:
      - {series: 'rushroom_edge_connections_total{instance="n1",fate="turned_away"}', values: '0x5 40x40'}
    alert_rule_test:
      - alertname: RushroomEdgeFull
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: "page", instance: "n1", fate: "turned_away"}
            exp_annotations:
              summary: "n1 refused 40 connections in 5 minutes"
              runbook: docs/operations/runbooks.md#rushroomedgefull
      - alertname: RushroomEdgeFull
        eval_time: 45s
        exp_alerts: []
  - name: RushroomTrunkCongested
    interval: 15s
    input_series:
      - {series: 'rushroom_media_trunk_limited_streams{instance="n1",child="4"}', values: '2x8 0 1x30'}
      - {series: 'rushroom_media_trunk_limited_streams{instance="n1",child="5"}', values: '1x4 0x40'}
    alert_rule_test:
      - alertname: RushroomTrunkCongested
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: "ticket", instance: "n1", child: "4"}
            exp_annotations:
              summary: "The link from n1 to node 4 is too narrow for its video"
              runbook: docs/operations/runbooks.md#rushroomtrunkcongested
      - alertname: RushroomTrunkCongested
        eval_time: 4m
        exp_alerts: []
  - name: RushroomWorkGivenUp
    interval: 15s
    input_series:
      - {series: 'rushroom_shard_media_jobs_pending{instance="n1",work="given_up"}', values: '0x4 2x40'}
      - {series: 'rushroom_shard_media_jobs_pending{instance="n2",work="given_up"}', values: '0x4 1x40'}
      # Jobs that are retried automatically do not count.
      - {series: 'rushroom_shard_media_jobs_pending{instance="n2",work="waiting"}', values: '9x45'}
    alert_rule_test:
      - alertname: RushroomWorkGivenUp
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: "ticket"}
            exp_annotations:
              summary: "3 image or video jobs failed after all retries"
              runbook: docs/operations/runbooks.md#rushroomworkgivenup
      - alertname: RushroomWorkGivenUp
        eval_time: 1m45s
        exp_alerts: []
  - name: RushroomWebhooksDropped
    interval: 15s
    input_series:
      - {series: 'rushroom_edge_webhook_deliveries_total{instance="n1",outcome="dropped"}', values: '0x8 1x40'}
      - {series: 'rushroom_edge_webhook_deliveries_total{instance="n1",outcome="failed"}', values: '0+1x48'}
    alert_rule_test:
      - alertname: RushroomWebhooksDropped
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: "ticket"}
            exp_annotations:
              summary: "Webhook events were dropped without being delivered"
              runbook: docs/operations/runbooks.md#rushroomwebhooksdropped
      - alertname: RushroomWebhooksDropped
        eval_time: 1m
        exp_alerts: []
  - name: RushroomSignIn (broken)
    interval: 1m
    input_series:
      - {series: 'rushroom_edge_sign_in_broken{provider="oidc"}', values: '1x10 0x5'}
      - {series: 'rushroom_edge_sign_in_broken{provider="kakao"}', values: '0x6 1 1 0x6'}
    alert_rule_test:
      - alertname: RushroomSignIn
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: "page", cause: "broken", provider: "oidc"}
            exp_annotations:
              summary: "The identity provider oidc is unreachable or misconfigured"
              runbook: docs/operations/runbooks.md#rushroomsignin
      - alertname: RushroomSignIn
        eval_time: 14m
        exp_alerts: []
  - name: RushroomSignIn (failing)
    interval: 1m
    input_series:
      - {series: 'rushroom_edge_sign_ins_failed_total{provider="oidc",reason="misconfigured"}', values: '0+1x15'}
      - {series: 'rushroom_edge_sign_ins_total{provider="oidc"}', values: '0x10 1x5'}
      - {series: 'rushroom_edge_sign_ins_failed_total{provider="kakao",reason="denied"}', values: '0+1x15'}
    alert_rule_test:
      - alertname: RushroomSignIn
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: "ticket", cause: "failing", provider: "oidc"}
            exp_annotations:
              summary: "Every recent sign-in through oidc has failed"
              runbook: docs/operations/runbooks.md#rushroomsignin
      - alertname: RushroomSignIn
        eval_time: 14m
        exp_alerts: []
  - name: RushroomEmailFailing
    interval: 1m
    input_series:
      - {series: 'rushroom_commerce_emails_total{instance="n1",outcome="failed"}', values: '0 1x15 2x15 3x15'}
      - {series: 'rushroom_commerce_emails_total{instance="n2",outcome="failed"}', values: '0 1x47'}
      - {series: 'rushroom_commerce_emails_total{instance="n2",outcome="rejected"}', values: '0+1x48'}
      - {series: 'rushroom_commerce_emails_total{instance="n2",outcome="sent"}', values: '0+1x48'}
      - {series: 'rushroom_commerce_emails_total{instance="n3",outcome="rejected"}', values: '0+1x48'}
    alert_rule_test:
      - alertname: RushroomEmailFailing
        eval_time: 35m
        exp_alerts:
          - exp_labels: {severity: "ticket", instance: "n1"}
            exp_annotations:
              summary: "n1 keeps failing to send e-mail"
              runbook: docs/operations/runbooks.md#rushroomemailfailing
          - exp_labels: {severity: "ticket", instance: "n3"}
            exp_annotations:
              summary: "n3 keeps failing to send e-mail"
              runbook: docs/operations/runbooks.md#rushroomemailfailing
      - alertname: RushroomEmailFailing
        eval_time: 15m
        exp_alerts: []
  - name: RushroomBackupStale
    interval: 15s
    input_series:
      - {series: 'rushroom_backup_age_seconds{instance="n1"}', values: '0+15x40'}
      - {series: 'rushroom_backup_age_seconds{instance="n2"}', values: '2x40'}
    alert_rule_test:
      - alertname: RushroomBackupStale
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: "ticket"}
            exp_annotations:
              summary: "Continuous backup is stale: a restore would lose the last 6m 0s or more"
              runbook: docs/operations/runbooks.md#rushroombackupstale
      - alertname: RushroomBackupStale
        eval_time: 5m
        exp_alerts: []
  - name: RushroomClusterOnHold
    interval: 1m
    input_series:
      - {series: 'rushroom_cluster_mode{instance="n1",mode="waiting"}', values: '1x9 0x20'}
      - {series: 'rushroom_cluster_mode{instance="n1",mode="drill"}', values: '0x9 1x9 0x10'}
      - {series: 'rushroom_cluster_paused{instance="n1"}', values: '0x9 1x20'}
    alert_rule_test:
      - alertname: RushroomClusterOnHold
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: "page"}
            exp_annotations:
              summary: "The cluster waits for an operator to restore or resume it"
              runbook: docs/operations/runbooks.md#rushroomclusteronhold
      - alertname: RushroomClusterOnHold
        eval_time: 18m
        exp_alerts: []
      - alertname: RushroomClusterOnHold
        eval_time: 27m
        exp_alerts:
          - exp_labels: {severity: "page"}
            exp_annotations:
              summary: "The cluster waits for an operator to restore or resume it"
              runbook: docs/operations/runbooks.md#rushroomclusteronhold
  - name: RushroomBackupOff
    interval: 15s
    input_series:
      - {series: 'rushroom_backup_enabled{instance="n1"}', values: '0x260'}
      - {series: 'rushroom_map_peers{instance="n1"}', values: '2x260'}
      - {series: 'rushroom_backup_enabled{instance="n2"}', values: '1x260'}
      - {series: 'rushroom_map_peers{instance="n2"}', values: '2x260'}
      - {series: 'rushroom_backup_enabled{instance="alone"}', values: '0x260'}
      - {series: 'rushroom_map_peers{instance="alone"}', values: '0x260'}
    alert_rule_test:
      - alertname: RushroomBackupOff
        eval_time: 61m
        exp_alerts:
          - exp_labels: {severity: "info"}
            exp_annotations:
              summary: "Continuous backup is off on 1 shard nodes of a multi-node cluster"
              runbook: docs/operations/runbooks.md#rushroombackupoff
      - alertname: RushroomBackupOff
        eval_time: 50m
        exp_alerts: []
  - name: RushroomMediaBackupStale
    interval: 15s
    input_series:
      - {series: 'rushroom_backup_media_age_seconds{instance="n1"}', values: '0+15x120'}
      - {series: 'rushroom_backup_media_age_seconds{instance="n2"}', values: '0x120'}
    alert_rule_test:
      - alertname: RushroomMediaBackupStale
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: "ticket", instance: "n1"}
            exp_annotations:
              summary: "n1: a media file has waited 30m 0s for its backup"
              runbook: docs/operations/runbooks.md#rushroommediabackupstale
      - alertname: RushroomMediaBackupStale
        eval_time: 20m
        exp_alerts: []
  - name: RushroomPaymentsStuck (charges)
    interval: 15s
    input_series:
      - {series: 'rushroom_commerce_failing_payment_jobs{instance="n1",queue="charges"}', values: '2x60'}
      - {series: 'rushroom_commerce_failing_payment_jobs{instance="n2",queue="charges"}', values: '1x60'}
      - {series: 'rushroom_commerce_failing_payment_jobs{instance="n1",queue="processor"}', values: '5x140'}
    alert_rule_test:
      - alertname: RushroomPaymentsStuck
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: "page", cause: "charges"}
            exp_annotations:
              summary: "3 charges keep failing at the payment provider"
              runbook: docs/operations/runbooks.md#rushroompaymentsstuck
      - alertname: RushroomPaymentsStuck
        eval_time: 9m
        exp_alerts: []
  - name: RushroomPaymentsStuck (transfers)
    interval: 15s
    input_series:
      - {series: 'rushroom_commerce_failing_payment_jobs{instance="n1",queue="processor"}', values: '5x140'}
      - {series: 'rushroom_commerce_failing_payment_jobs{instance="n1",queue="transfers"}', values: '2x140'}
    alert_rule_test:
      - alertname: RushroomPaymentsStuck
        eval_time: 31m
        exp_alerts:
          - exp_labels: {severity: "ticket", cause: "transfers"}
            exp_annotations:
              summary: "The payouts or refunds of 2 orders keep failing"
              runbook: docs/operations/runbooks.md#rushroompaymentsstuck
      - alertname: RushroomPaymentsStuck
        eval_time: 29m
        exp_alerts: []
  - name: RushroomPaymentsStuck (tax)
    interval: 15s
    input_series:
      - {series: 'rushroom_commerce_failing_payment_jobs{instance="n1",queue="processor"}', values: '5x140'}
      - {series: 'rushroom_commerce_failing_payment_jobs{instance="n1",queue="tax"}', values: '2x140'}
    alert_rule_test:
      - alertname: RushroomPaymentsStuck
        eval_time: 31m
        exp_alerts:
          - exp_labels: {severity: "ticket", cause: "tax"}
            exp_annotations:
              summary: "The tax of 2 payments cannot be recorded at the tax service"
              runbook: docs/operations/runbooks.md#rushroompaymentsstuck
      - alertname: RushroomPaymentsStuck
        eval_time: 29m
        exp_alerts: []
  - name: RushroomMoneyNotConserved
    interval: 15s
    input_series:
      - {series: 'rushroom_commerce_unbalanced_commits_total{instance="n1"}', values: '0x20 1x40'}
    alert_rule_test:
      - alertname: RushroomMoneyNotConserved
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: "ticket"}
            exp_annotations:
              summary: "A change of an order was refused because its money does not add up"
              runbook: docs/operations/runbooks.md#rushroommoneynotconserved
      - alertname: RushroomMoneyNotConserved
        eval_time: 4m
        exp_alerts: []
  - name: RushroomLimitNeedsReview
    interval: 15s
    input_series:
      - {series: 'rushroom_commerce_waiting_reviews{instance="n1"}', values: '0x20 2x40'}
      - {series: 'rushroom_commerce_waiting_reviews{instance="n2"}', values: '0x60'}
    alert_rule_test:
      - alertname: RushroomLimitNeedsReview
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: "ticket"}
            exp_annotations:
              summary: "2 balances wait for the staff, or soon will wait for a limit"
              runbook: docs/operations/runbooks.md#rushroomlimitneedsreview
      - alertname: RushroomLimitNeedsReview
        eval_time: 4m
        exp_alerts: []
  - name: RushroomChargebackOpened
    interval: 15s
    input_series:
      - {series: 'rushroom_commerce_chargebacks_total{instance="n1",state="open"}', values: '0x20 1x40'}
      - {series: 'rushroom_commerce_chargebacks_total{instance="n1",state="won"}', values: '0 1x60'}
    alert_rule_test:
      - alertname: RushroomChargebackOpened
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: "ticket"}
            exp_annotations:
              summary: "A buyer has disputed a charge with their bank, and the evidence has a deadline"
              runbook: docs/operations/runbooks.md#rushroomchargebackopened
      - alertname: RushroomChargebackOpened
        eval_time: 4m
        exp_alerts: []
  - name: RushroomPaymentWebhooksRejected
    interval: 15s
    input_series:
      - {series: 'rushroom_commerce_processor_webhooks_total{instance="n1",outcome="rejected"}', values: '0+1x40'}
      - {series: 'rushroom_commerce_processor_webhooks_total{instance="n1",outcome="accepted"}', values: '7x40'}
      - {series: 'rushroom_commerce_processor_webhooks_total{instance="n2",outcome="rejected"}', values: '0+1x40'}
      - {series: 'rushroom_commerce_processor_webhooks_total{instance="n2",outcome="accepted"}', values: '0+1x40'}
    alert_rule_test:
      - alertname: RushroomPaymentWebhooksRejected
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: "ticket", instance: "n1"}
            exp_annotations:
              summary: "n1 rejects all webhooks of the payment provider"
              runbook: docs/operations/runbooks.md#rushroompaymentwebhooksrejected
      - alertname: RushroomPaymentWebhooksRejected
        eval_time: 4m
        exp_alerts: []
  - name: RushroomMoveStuck
    interval: 15s
    input_series:
      - {series: 'rushroom_moves_in_progress{instance="n1"}', values: '0 2x200'}
      - {series: 'rushroom_moves_steps_total{instance="n1",kind="promote",outcome="done"}', values: '0 1x200'}
      - {series: 'rushroom_moves_steps_total{instance="n1",kind="promote",outcome="refused"}', values: '0+1x200'}
    alert_rule_test:
      - alertname: RushroomMoveStuck
        eval_time: 31m
        exp_alerts:
          - exp_labels: {severity: "ticket", instance: "n1"}
            exp_annotations:
              summary: "2 replica moves are making no progress"
              runbook: docs/operations/runbooks.md#rushroommovestuck
      - alertname: RushroomMoveStuck
        eval_time: 20m
        exp_alerts: []
  - name: RushroomMovesPaused
    interval: 15s
    input_series:
      - {series: 'rushroom_moves_paused{instance="n1"}', values: '1x300'}
    alert_rule_test:
      - alertname: RushroomMovesPaused
        eval_time: 61m
        exp_alerts:
          - exp_labels: {severity: "ticket"}
            exp_annotations:
              summary: "Moves have been paused for an hour, so dead nodes are not being replaced"
              runbook: docs/operations/runbooks.md#rushroommovespaused
      - alertname: RushroomMovesPaused
        eval_time: 50m
        exp_alerts: []
  - name: RushroomForced
    interval: 15s
    input_series:
      - {series: 'rushroom_node_admin_changes_total{instance="n1",forced="yes",outcome="done"}', values: '0 0 0 1x40'}
    alert_rule_test:
      - alertname: RushroomForced
        eval_time: 1m30s
        exp_alerts:
          - exp_labels: {severity: "info"}
            exp_annotations:
              summary: "An operator forced a cluster change past a safety check"
              runbook: docs/operations/runbooks.md#rushroomforced
      - alertname: RushroomForced
        eval_time: 30s
        exp_alerts: []
  - name: RushroomGatewayOverloaded
    interval: 15s
    input_series:
      - {series: 'rushroom_gateway_stream_problems{instance="g1",problem="overloaded"}', values: '2x30 0x10'}
      - {series: 'rushroom_gateway_stream_warnings{instance="g2",warning="no_low_layer"}', values: '2x30 0x10'}
      - {series: 'rushroom_gateway_stream_problems{instance="g3",problem="no_video"}', values: '2x30 0x10'}
      - {series: 'rushroom_gateway_stream_warnings{instance="g4",warning="packet_loss"}', values: '2x30 0x10'}
    alert_rule_test:
      - alertname: RushroomGatewayOverloaded
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: "ticket", instance: "g1"}
            exp_annotations:
              summary: "g1: the gateway lacks the CPU to transcode its streams"
              runbook: docs/operations/runbooks.md#rushroomgatewayoverloaded
      - alertname: RushroomGatewayOverloaded
        eval_time: 9m
        exp_alerts: []
  - name: RushroomGatewayCannotPublish
    interval: 15s
    input_series:
      - {series: 'rushroom_gateway_stream_problems{instance="g1",problem="server_unavailable"}', values: '2x30 0x10'}
      - {series: 'rushroom_gateway_stream_problems{instance="g2",problem="no_video"}', values: '2x30 0x10'}
    alert_rule_test:
      - alertname: RushroomGatewayCannotPublish
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: "page", instance: "g1"}
            exp_annotations:
              summary: "g1: the gateway cannot publish 2 streams to the cluster"
              runbook: docs/operations/runbooks.md#rushroomgatewaycannotpublish
      - alertname: RushroomGatewayCannotPublish
        eval_time: 9m
        exp_alerts: []
