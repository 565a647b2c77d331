# Prometheus alert rules for a Rushroom cluster. Scrape every node's /metrics with job="rushroom".
#
#   page     urgent: bids are being lost, rejected or delayed, or soon will be, or winners cannot be charged
#   ticket   for working hours: the cluster works, but with reduced redundancy or headroom
#   info     needs no action
#
# Each alert has a runbook of the same name in docs/operations/runbooks.md. One with several causes has a `cause` label, and a
# rule for each cause that needs its own severity or delay. alerts.test.yml tests every rule, and `make alerts` injects real faults.
# Put durations only in `for` and in range selectors, so that `make alerts` can scale them down.
groups:
  - name: rushroom-nodes
    rules:
      - alert: RushroomNodeDown
        expr: up{job="rushroom"} == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} is down: its metrics cannot be scraped"
          runbook: docs/operations/runbooks.md#rushroomnodedown
      - alert: RushroomNotWatched
        expr: absent(up{job="rushroom"})
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "No Rushroom node is being scraped, so no other alert can fire"
          runbook: docs/operations/runbooks.md#rushroomnotwatched
      - alert: RushroomNodeCutOff
        expr: rushroom_raft_peers_alive < on (instance) rushroom_map_peers unless on () (up{job="rushroom"} == 0)
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} receives heartbeats from only {{ $value }} peers, although all nodes are up"
          runbook: docs/operations/runbooks.md#rushroomnodecutoff
      - alert: RushroomNodeNotReady
        expr: rushroom_node_ready == 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} is running but not ready"
          runbook: docs/operations/runbooks.md#rushroomnodenotready
      - alert: RushroomNodeCrashed
        expr: rushroom_node_last_exit{how=~"crashed|failed"} == 1 and on (instance) rushroom_node_uptime_seconds < 3600
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} {{ $labels.how }} and restarted within the last hour"
          runbook: docs/operations/runbooks.md#rushroomnodecrashed
      - alert: RushroomVersionsMixed
        expr: count(count by (version) (rushroom_node_info)) > 1
        for: 6h
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} build versions have been running together for longer than a rolling upgrade takes"
          runbook: docs/operations/runbooks.md#rushroomversionsmixed
      - alert: RushroomCertExpires
        expr: min by (instance, what) (rushroom_node_tls_expiry_seconds) / 86400 < 14
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: a TLS certificate ({{ $labels.what }}) expires in {{ printf \"%.1f\" $value }} days"
          runbook: docs/operations/runbooks.md#rushroomcertexpires
      - alert: RushroomTlsFails
        expr: sum by (instance, at, code) (increase(rushroom_node_tls_failed_total{at!="rotate"}[5m])) > 3 or sum by (instance, at, code) (increase(rushroom_node_tls_failed_total{at="rotate"}[1h])) > 0
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: {{ printf \"%.0f\" $value }} recent TLS failures ({{ $labels.at }}, {{ $labels.code }})"
          runbook: docs/operations/runbooks.md#rushroomtlsfails
      - alert: RushroomUpgradeOpen
        expr: min(rushroom_cluster_version_newest) > max(rushroom_cluster_version)
        for: 1d
        labels: {severity: ticket}
        annotations:
          summary: "All nodes have supported cluster version {{ $value }} for a day, but it is not active"
          runbook: docs/operations/runbooks.md#rushroomupgradeopen

  - name: rushroom-shards
    rules:
      - alert: RushroomShardLeaderless
        expr: max by (shard) (rushroom_shard_leads) == 0
        for: 15s
        labels: {severity: page}
        annotations:
          summary: "Shard {{ $labels.shard }} has no leader: its bids are waiting and its clock is stopped"
          runbook: docs/operations/runbooks.md#rushroomshardleaderless
      - alert: RushroomReplicasWaiting
        expr: rushroom_node_waiting_replicas > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} has restarted, and its replicas do not vote until a missing node responds"
          runbook: docs/operations/runbooks.md#rushroomreplicaswaiting
      - alert: RushroomDivergence
        expr: rushroom_node_last_exit{how="diverged"} == 1
        labels: {severity: page, cause: state}
        annotations:
          summary: "{{ $labels.instance }} stopped because its state of a shard diverged from the other replicas"
          runbook: docs/operations/runbooks.md#rushroomdivergence
      - alert: RushroomDivergence
        expr: sum by (instance) (increase(rushroom_raft_diverged_replicas_total[1h])) > 0 or (sum by (instance) (rushroom_raft_diverged_replicas_total) > 0 and on (instance) rushroom_node_uptime_seconds < 3600)
        labels: {severity: page, cause: log}
        annotations:
          summary: "A replica refused the leader on {{ $labels.instance }}, whose log contradicts a committed entry"
          runbook: docs/operations/runbooks.md#rushroomdivergence
      - alert: RushroomLeadersChange
        expr: sum by (shard) (increase(rushroom_shard_leader_epochs_total{after!="start"}[10m])) > 5
        labels: {severity: ticket}
        annotations:
          summary: "Shard {{ $labels.shard }} changed leader {{ printf \"%.0f\" $value }} times in 10 minutes"
          runbook: docs/operations/runbooks.md#rushroomleaderschange
      - alert: RushroomReplicaLags
        expr: max by (node) (rushroom_raft_lag_entries) > 1000
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: "A replica on node {{ $labels.node }} is {{ $value }} log entries behind"
          runbook: docs/operations/runbooks.md#rushroomreplicalags
      - alert: RushroomReplicaShut
        expr: rushroom_shard_offline_replicas > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} replicas assigned to {{ $labels.instance }} are offline"
          runbook: docs/operations/runbooks.md#rushroomreplicashut

  - name: rushroom-data
    rules:
      # `increase` misses what a node has counted at its start, before the first scrape.
      - alert: RushroomDamage
        expr: >-
          sum by (instance, kind) (increase(rushroom_damage_total[1h])) > 0
          or (sum by (instance, kind) (rushroom_damage_total) > 0 and on (instance) rushroom_node_uptime_seconds < 3600)
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} has found or repaired damaged data ({{ $labels.kind }})"
          runbook: docs/operations/runbooks.md#rushroomdamage
      # The last three may run only hours apart. A replica that moves away can fail one merge or scrub.
      - alert: RushroomTaskFailing
        expr: >-
          sum by (instance, cause) (
          label_replace(increase(rushroom_backup_failures_total[5m]), "cause", "backup", "", "")
          or label_replace(increase(rushroom_node_archive_failed_total[5m]), "cause", "archive", "", "")
          or label_replace(increase(rushroom_cold_failures_total[5m]), "cause", "page_out", "", "")
          or label_replace(increase(rushroom_edge_media_erasure_failures_total[5m]), "cause", "media_erasure", "", "")
          or label_replace(increase(rushroom_commerce_jobs_total{outcome="failed",
          type=~"account.*|.*eras.*|.*personal_data|identity.delete|bank.delete_accounts|mail.forget_recipient"}[5m]),
          "cause", "erasure", "", "")
          or label_replace(increase(rushroom_merge_failures_total[4h]) >= 2, "cause", "merge", "", "")
          or label_replace(increase(rushroom_scrub_failures_total[4h]) >= 2, "cause", "scrub", "", "")
          or label_replace(increase(rushroom_verifier_failures_total[1h]), "cause", "verifier", "", "")
          ) > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: a background task is failing ({{ $labels.cause }})"
          runbook: docs/operations/runbooks.md#rushroomtaskfailing

  - name: rushroom-clock
    rules:
      # The second window outlasts `for`, so that a single stall of over about 6 s fires too. A failover is shorter.
      - alert: RushroomClock
        expr: >-
          sum by (shard) (rate(rushroom_shard_clock_stall_seconds_total[1m])) > 0.05
          or sum by (shard) (rate(rushroom_shard_clock_stall_seconds_total[2m])) > 0.05
        for: 1m
        labels: {severity: page, cause: stalled}
        annotations:
          summary: "The clock of shard {{ $labels.shard }} is stalled {{ $value | humanizePercentage }} of the time"
          runbook: docs/operations/runbooks.md#rushroomclock
      - alert: RushroomClock
        expr: max by (instance, reason) (rushroom_raft_degraded{reason=~"clock_.*|wall_time"}) > 0
        for: 30s
        labels: {severity: ticket, cause: skewed}
        annotations:
          summary: "{{ $labels.instance }} is degraded: its clock disagrees with its peers ({{ $labels.reason }})"
          runbook: docs/operations/runbooks.md#rushroomclock
      - alert: RushroomClock
        expr: histogram_quantile(0.99, sum by (le) (rate(rushroom_shard_close_delay_seconds_bucket[5m]))) > 0.1
        labels: {severity: page, cause: late_close}
        annotations:
          summary: "The p99 delay of auction closes is {{ $value | humanizeDuration }}"
          runbook: docs/operations/runbooks.md#rushroomclock
      - alert: RushroomClock
        expr: increase(rushroom_shard_clamped_timestamps_total[1h]) > 0
        labels: {severity: ticket, cause: clamped}
        annotations:
          summary: "Shard {{ $labels.shard }} clamped out-of-bounds timestamps, which indicates a bug"
          runbook: docs/operations/runbooks.md#rushroomclock

  - name: rushroom-disks
    rules:
      - alert: RushroomFsync
        expr: histogram_quantile(0.99, sum by (le, instance) (rate(rushroom_wal_fsync_seconds_bucket[5m]))) > 0.1
        for: 5m
        labels: {severity: ticket, cause: slow}
        annotations:
          summary: "{{ $labels.instance }}: the p99 WAL fsync latency is {{ printf \"%.2f\" $value }} s"
          runbook: docs/operations/runbooks.md#rushroomfsync
      - alert: RushroomFsync
        expr: rushroom_wal_stalled_seconds > 2
        labels: {severity: page, cause: stalled}
        annotations:
          summary: "{{ $labels.instance }}: a WAL write has been stalled for {{ printf \"%.0f\" $value }} s"
          runbook: docs/operations/runbooks.md#rushroomfsync
      - alert: RushroomShardLarge
        expr: >-
          max by (shard) (rushroom_shard_size_bytes > 4 * 1024 ^ 3
          or rushroom_shard_size_bytes > on (instance) group_left () rushroom_wal_disk_free_bytes / 2)
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "Shard {{ $labels.shard }} is above 4 GiB, or above half of a node's free disk space"
          runbook: docs/operations/runbooks.md#rushroomshardlarge
      - alert: RushroomDiskSpace
        expr: predict_linear(rushroom_wal_disk_free_bytes[1h], 14400) < 0 and on (instance) rushroom_wal_disk_pressure == 0
        for: 10m
        labels: {severity: ticket, cause: filling}
        annotations:
          summary: "{{ $labels.instance }}: the WAL disk is predicted to be full within 4 hours"
          runbook: docs/operations/runbooks.md#rushroomdiskspace
      - alert: RushroomDiskSpace
        expr: rushroom_wal_disk_pressure == 1
        for: 1m
        labels: {severity: page, cause: low}
        annotations:
          summary: "{{ $labels.instance }}: the WAL disk is nearly full"
          runbook: docs/operations/runbooks.md#rushroomdiskspace
      # A node stops when its reserve runs out, which can happen between two scrapes.
      - alert: RushroomDiskSpace
        expr: >-
          rushroom_wal_disk_pressure == 2
          or (last_over_time(rushroom_wal_disk_pressure[1d]) > 0 and on (instance) up{job="rushroom"} == 0)
        labels: {severity: page, cause: full}
        annotations:
          summary: "{{ $labels.instance }}: the WAL disk is full, or the node has stopped while it was nearly full"
          runbook: docs/operations/runbooks.md#rushroomdiskspace

  - name: rushroom-edges
    rules:
      # Rate-limited bids are excluded, because a flood of them would dilute the ratio.
      - alert: RushroomBidsUnanswered
        expr: >-
          sum(rate(rushroom_edge_bids_total{outcome=~"timeout|unavailable|busy"}[5m]))
          / sum(rate(rushroom_edge_bids_total{outcome!="rate"}[5m])) > 0.01
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $value | humanizePercentage }} of bids get no verdict"
          runbook: docs/operations/runbooks.md#rushroombidsunanswered
      - alert: RushroomBidsSlow
        expr: histogram_quantile(0.99, sum by (le) (rate(rushroom_edge_bid_seconds_bucket[5m]))) > 0.5
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "The p99 bid latency is {{ printf \"%.2f\" $value }} s"
          runbook: docs/operations/runbooks.md#rushroombidsslow
      - alert: RushroomOverloaded
        expr: sum by (instance, class) (rate(rushroom_admission_total{outcome="refused"}[2m])) > 1
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} refuses {{ $value | humanize }} requests a second of the class {{ $labels.class }}"
          runbook: docs/operations/runbooks.md#rushroomoverloaded
      - alert: RushroomEdgeFull
        expr: increase(rushroom_edge_connections_total{fate="turned_away"}[5m]) > 0
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} refused {{ printf \"%.0f\" $value }} connections in 5 minutes"
          runbook: docs/operations/runbooks.md#rushroomedgefull
      - alert: RushroomTrunkCongested
        expr: max_over_time(rushroom_media_trunk_limited_streams[1m]) > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "The link from {{ $labels.instance }} to node {{ $labels.child }} is too narrow for its video"
          runbook: docs/operations/runbooks.md#rushroomtrunkcongested
      - alert: RushroomWorkGivenUp
        expr: sum(rushroom_shard_media_jobs_pending{work="given_up"}) > 0
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} image or video jobs failed after all retries"
          runbook: docs/operations/runbooks.md#rushroomworkgivenup
      - alert: RushroomWebhooksDropped
        expr: sum(increase(rushroom_edge_webhook_deliveries_total{outcome="dropped"}[1h])) > 0
        labels: {severity: ticket}
        annotations:
          summary: "Webhook events were dropped without being delivered"
          runbook: docs/operations/runbooks.md#rushroomwebhooksdropped
      # The window is longer than the longest retry delay, and `for` outlasts it, so one failure does not fire.
      - alert: RushroomEmailFailing
        expr: >-
          sum by (instance) (increase(rushroom_commerce_emails_total{outcome="failed"}[20m])) > 0
          or (sum by (instance) (increase(rushroom_commerce_emails_total{outcome=~"rejected|deferred|unanswered"}[20m])) > 0
          unless sum by (instance) (increase(rushroom_commerce_emails_total{outcome="sent"}[20m])) > 0)
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} keeps failing to send e-mail"
          runbook: docs/operations/runbooks.md#rushroomemailfailing
      - alert: RushroomSignIn
        expr: max by (provider) (rushroom_edge_sign_in_broken) > 0
        for: 5m
        labels: {severity: page, cause: broken}
        annotations:
          summary: "The identity provider {{ $labels.provider }} is unreachable or misconfigured"
          runbook: docs/operations/runbooks.md#rushroomsignin
      # A visitor can cause failures, so this rule does not page, and any success silences it.
      - alert: RushroomSignIn
        expr: >-
          sum by (provider) (increase(rushroom_edge_sign_ins_failed_total{reason=~"expired|misconfigured|provider|unavailable"}[30m])) >= 3
          unless sum by (provider) (increase(rushroom_edge_sign_ins_total[30m])) > 0
        labels: {severity: ticket, cause: failing}
        annotations:
          summary: "Every recent sign-in through {{ $labels.provider }} has failed"
          runbook: docs/operations/runbooks.md#rushroomsignin

  - name: rushroom-backups
    rules:
      - alert: RushroomBackupStale
        expr: max(rushroom_backup_age_seconds) > 30
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "Continuous backup is stale: a restore would lose the last {{ $value | humanizeDuration }} or more"
          runbook: docs/operations/runbooks.md#rushroombackupstale
      - alert: RushroomBackupOff
        expr: count(rushroom_backup_enabled == 0 and on (instance) rushroom_map_peers > 0) > 0
        for: 1h
        labels: {severity: info}
        annotations:
          summary: "Continuous backup is off on {{ $value }} shard nodes of a multi-node cluster"
          runbook: docs/operations/runbooks.md#rushroombackupoff
      # Such a cluster is ready and has no failing job, so no other alert fires. A drill is on hold by design.
      - alert: RushroomClusterOnHold
        expr: >-
          max(rushroom_cluster_mode{mode=~"checking|waiting|restoring"}) > 0
          or max(rushroom_cluster_paused unless on (instance) rushroom_cluster_mode{mode="drill"} == 1) > 0
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "The cluster waits for an operator to restore or resume it"
          runbook: docs/operations/runbooks.md#rushroomclusteronhold
      - alert: RushroomMediaBackupStale
        expr: rushroom_backup_media_age_seconds > 600
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: a media file has waited {{ $value | humanizeDuration }} for its backup"
          runbook: docs/operations/runbooks.md#rushroommediabackupstale

  - name: rushroom-gateway
    rules:
      - alert: RushroomGatewayOverloaded
        expr: sum by (instance) (rushroom_gateway_stream_problems{problem=~"overloaded|b_frames"}) > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: the gateway lacks the CPU to transcode its streams"
          runbook: docs/operations/runbooks.md#rushroomgatewayoverloaded
      - alert: RushroomGatewayCannotPublish
        expr: sum by (instance) (rushroom_gateway_stream_problems{problem="server_unavailable"}) > 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }}: the gateway cannot publish {{ $value }} streams to the cluster"
          runbook: docs/operations/runbooks.md#rushroomgatewaycannotpublish

  - name: rushroom-payments
    rules:
      - alert: RushroomPaymentsStuck
        expr: sum(rushroom_commerce_failing_payment_jobs{queue="charges"}) > 0
        for: 10m
        labels: {severity: page, cause: charges}
        annotations:
          summary: "{{ $value }} charges keep failing at the payment provider"
          runbook: docs/operations/runbooks.md#rushroompaymentsstuck
      - alert: RushroomPaymentsStuck
        expr: sum(rushroom_commerce_failing_payment_jobs{queue="transfers"}) > 0
        for: 30m
        labels: {severity: ticket, cause: transfers}
        annotations:
          summary: "The payouts or refunds of {{ $value }} orders keep failing"
          runbook: docs/operations/runbooks.md#rushroompaymentsstuck
      - alert: RushroomPaymentsStuck
        expr: sum(rushroom_commerce_failing_payment_jobs{queue="tax"}) > 0
        for: 30m
        labels: {severity: ticket, cause: tax}
        annotations:
          summary: "The tax of {{ $value }} payments cannot be recorded at the tax service"
          runbook: docs/operations/runbooks.md#rushroompaymentsstuck
      - alert: RushroomMoneyNotConserved
        expr: sum(increase(rushroom_commerce_unbalanced_commits_total[30m])) > 0
        labels: {severity: ticket}
        annotations:
          summary: "A change of an order was refused because its money does not add up"
          runbook: docs/operations/runbooks.md#rushroommoneynotconserved
      - alert: RushroomLimitNeedsReview
        expr: sum(rushroom_commerce_waiting_reviews) > 0
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} balances wait for the staff, or soon will wait for a limit"
          runbook: docs/operations/runbooks.md#rushroomlimitneedsreview
      - alert: RushroomChargebackOpened
        expr: sum(increase(rushroom_commerce_chargebacks_total{state="open"}[30m])) > 0
        labels: {severity: ticket}
        annotations:
          summary: "A buyer has disputed a charge with their bank, and the evidence has a deadline"
          runbook: docs/operations/runbooks.md#rushroomchargebackopened
      # The endpoint is public, so rejections matter only if the node accepts no webhook either.
      - alert: RushroomPaymentWebhooksRejected
        expr: >-
          sum by (instance) (increase(rushroom_commerce_processor_webhooks_total{outcome="rejected"}[30m])) > 0
          unless sum by (instance) (increase(rushroom_commerce_processor_webhooks_total{outcome="accepted"}[30m])) > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} rejects all webhooks of the payment provider"
          runbook: docs/operations/runbooks.md#rushroompaymentwebhooksrejected

  - name: rushroom-changes
    rules:
      - alert: RushroomMoveStuck
        expr: >-
          rushroom_moves_in_progress > 0
          unless on (instance) (sum by (instance) (increase(rushroom_moves_steps_total{outcome="done"}[15m])) > 0)
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} replica moves are making no progress"
          runbook: docs/operations/runbooks.md#rushroommovestuck
      - alert: RushroomMovesPaused
        expr: max(rushroom_moves_paused) == 1
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "Moves have been paused for an hour, so dead nodes are not being replaced"
          runbook: docs/operations/runbooks.md#rushroommovespaused
      - alert: RushroomForced
        expr: sum(increase(rushroom_node_admin_changes_total{forced="yes", outcome="done"}[10m])) > 0
        labels: {severity: info}
        annotations:
          summary: "An operator forced a cluster change past a safety check"
          runbook: docs/operations/runbooks.md#rushroomforced
