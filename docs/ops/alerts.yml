# What somebody must be told of a Rushroom cluster. For Prometheus; scrape every node's /metrics under job="rushroom".
#
#   page     wakes somebody: bids are lost, refused or late, or will be soon
#   ticket   for working hours: it holds for now, with less in reserve than it should have
#   info     for the record
#
# Every alert has a runbook of its own name in docs/operations/runbooks.md, and was seen to fire and to resolve (`make alerts`).
# Time stands only in `for` and in ranges, so that the same rules can be tried with time made shorter.
groups:
  - name: rushroom-nodes
    rules:
      - alert: RushroomNodeDown
        expr: up{job="rushroom"} == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} doesn't answer"
          runbook: docs/operations/runbooks.md#rushroomnodedown
      - alert: RushroomNotWatched
        expr: absent(up{job="rushroom"})
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "no node is scraped: all other alerts are blind"
          runbook: docs/operations/runbooks.md#rushroomnotwatched
      - alert: RushroomNodeCutOff
        expr: rushroom_raft_peers_alive < on (instance) rushroom_map_peers unless on () (up{job="rushroom"} == 0)
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} hears {{ $value }} other nodes, though all of them run"
          runbook: docs/operations/runbooks.md#rushroomnodecutoff
      - alert: RushroomNodeNotReady
        expr: rushroom_node_ready == 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} runs but says that it isn't ready"
          runbook: docs/operations/runbooks.md#rushroomnodenotready
      - alert: RushroomNodeCrashed
        expr: rushroom_node_last_end{how=~"crashed|failed"} == 1 and on (instance) rushroom_node_uptime_seconds < 3600
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} came back within the hour; before that it {{ $labels.how }}"
          runbook: docs/operations/runbooks.md#rushroomnodecrashed
      - alert: RushroomStateDiverged
        expr: rushroom_node_last_end{how="diverged"} == 1
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} stopped because its state of a shard was not the others'"
          runbook: docs/operations/runbooks.md#rushroomstatediverged
      - alert: RushroomVersionsMixed
        expr: count(count by (version) (rushroom_node_info)) > 1
        for: 6h
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} versions run side by side for longer than a roll takes"
          runbook: docs/operations/runbooks.md#rushroomversionsmixed
      - alert: RushroomCertExpires
        expr: min by (instance, what) (rushroom_node_tls_left_days) < 14
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: what it shows or trusts ({{ $labels.what }}) is over in {{ printf \"%.1f\" $value }} days"
          runbook: docs/operations/runbooks.md#rushroomcertexpires
      - alert: RushroomTlsFails
        expr: sum by (instance, at, code) (increase(rushroom_node_tls_failed_total{at!="rotate"}[5m])) > 3 or sum by (instance, at, code) (increase(rushroom_node_tls_failed_total{at="rotate"}[1h])) > 0
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: handshakes fail ({{ $labels.at }}, {{ $labels.code }}), {{ printf \"%.0f\" $value }} lately"
          runbook: docs/operations/runbooks.md#rushroomtlsfails
      - alert: RushroomUpgradeOpen
        expr: min(rushroom_cluster_version_newest) > max(rushroom_cluster_version)
        for: 1d
        labels: {severity: ticket}
        annotations:
          summary: "all builds know cluster version {{ $value }}, and nobody has gone there for a day"
          runbook: docs/operations/runbooks.md#rushroomupgradeopen

  - name: rushroom-shards
    rules:
      - alert: RushroomShardLeaderless
        expr: max by (shard) (rushroom_shard_leads) == 0
        for: 15s
        labels: {severity: page}
        annotations:
          summary: "nobody leads shard {{ $labels.shard }}: its bids wait and its clocks stand"
          runbook: docs/operations/runbooks.md#rushroomshardleaderless
      - alert: RushroomLeadersChange
        expr: sum by (shard) (increase(rushroom_shard_offices_total{after!="start"}[10m])) > 5
        labels: {severity: ticket}
        annotations:
          summary: "shard {{ $labels.shard }} changed its leader {{ printf \"%.0f\" $value }} times in ten minutes"
          runbook: docs/operations/runbooks.md#rushroomleaderschange
      - alert: RushroomReplicaLags
        expr: max by (node) (rushroom_raft_lag_entries) > 1000
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: "a replica on node {{ $labels.node }} lacks {{ $value }} entries"
          runbook: docs/operations/runbooks.md#rushroomreplicalags
      - alert: RushroomReplicaShut
        expr: rushroom_shard_shut_replicas > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} replicas of {{ $labels.instance }} aren't open"
          runbook: docs/operations/runbooks.md#rushroomreplicashut
      - alert: RushroomColdDamaged
        expr: increase(rushroom_cold_damaged_records_total[1h]) > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} has damaged records of auctions that are over"
          runbook: docs/operations/runbooks.md#rushroomcolddamaged

  - name: rushroom-clock
    rules:
      - alert: RushroomClockHeld
        expr: sum by (shard) (rate(rushroom_shard_held_ms_total[1m])) > 50
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "shard {{ $labels.shard }}: {{ printf \"%.0f\" $value }} ms of each second don't count as bidding time"
          runbook: docs/operations/runbooks.md#rushroomclockheld
      - alert: RushroomClockUnfit
        expr: max by (instance, reason) (rushroom_raft_unfit{reason=~"clock_.*|wall_time"}) > 0
        for: 30s
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} should not lead: {{ $labels.reason }} is not its peers'"
          runbook: docs/operations/runbooks.md#rushroomclockunfit
      - alert: RushroomCloseLate
        expr: histogram_quantile(0.99, sum by (le) (rate(rushroom_shard_close_late_ms_bucket[5m]))) > 100
        labels: {severity: page}
        annotations:
          summary: "one close in a hundred is told {{ printf \"%.0f\" $value }} ms late or more"
          runbook: docs/operations/runbooks.md#rushroomcloselate
      - alert: RushroomStampsClamped
        expr: increase(rushroom_shard_clamped_stamps_total[1h]) > 0
        labels: {severity: ticket}
        annotations:
          summary: "shard {{ $labels.shard }}: stamps outside their bounds, which no good leader makes"
          runbook: docs/operations/runbooks.md#rushroomstampsclamped

  - name: rushroom-disks
    rules:
      - alert: RushroomFsyncSlow
        expr: histogram_quantile(0.99, sum by (le, instance) (rate(rushroom_wal_fsync_seconds_bucket[5m]))) > 0.1
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: one fsync in a hundred takes {{ printf \"%.2f\" $value }} s or more"
          runbook: docs/operations/runbooks.md#rushroomfsyncslow
      - alert: RushroomFsyncStalled
        expr: rushroom_wal_stalled_seconds > 2
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }}: the log's disk hasn't answered for {{ printf \"%.0f\" $value }} s"
          runbook: docs/operations/runbooks.md#rushroomfsyncstalled
      - alert: RushroomDiskFills
        expr: predict_linear(rushroom_wal_disk_free_bytes[1h], 14400) < 0 and on (instance) rushroom_wal_disk_pressure == 0
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: at this pace the log's disk is full within four hours"
          runbook: docs/operations/runbooks.md#rushroomdiskfills
      - alert: RushroomDiskLow
        expr: rushroom_wal_disk_pressure == 1
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }}: the log's disk is nearly full"
          runbook: docs/operations/runbooks.md#rushroomdisklow
      - alert: RushroomDiskFull
        expr: rushroom_wal_disk_pressure == 2
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }}: the log's disk is full and its reserve in use"
          runbook: docs/operations/runbooks.md#rushroomdiskfull

  - name: rushroom-edges
    rules:
      # Bids beyond somebody's limit ask for no verdict: a flood of them would hide everybody else's.
      - alert: RushroomBidsUnanswered
        expr: >-
          sum(rate(rushroom_edge_bids_total{outcome=~"timeout|unavailable|busy"}[5m]))
          / sum(rate(rushroom_edge_bids_total{outcome!="rate"}[5m])) > 0.01
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $value | humanizePercentage }} of all bids get no verdict"
          runbook: docs/operations/runbooks.md#rushroombidsunanswered
      - alert: RushroomBidsSlow
        expr: histogram_quantile(0.99, sum by (le) (rate(rushroom_edge_bid_seconds_bucket[5m]))) > 0.5
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "one bid in a hundred waits {{ printf \"%.2f\" $value }} s or longer for its verdict"
          runbook: docs/operations/runbooks.md#rushroombidsslow
      - alert: RushroomEdgeFull
        expr: increase(rushroom_edge_connections_total{fate="turned_away"}[5m]) > 0
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} turned {{ printf \"%.0f\" $value }} connections away in five minutes"
          runbook: docs/operations/runbooks.md#rushroomedgefull
      - alert: RushroomWorkGivenUp
        expr: sum(rushroom_shard_undone_goods{work="given_up"}) > 0
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "sellers' pictures and films that were tried too often: {{ $value }}"
          runbook: docs/operations/runbooks.md#rushroomworkgivenup

  - name: rushroom-changes
    rules:
      - alert: RushroomMoveStuck
        expr: >-
          rushroom_moves_under_way > 0
          unless on (instance) (sum by (instance) (increase(rushroom_moves_work_total{outcome="done"}[15m])) > 0)
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} moves are under way and none goes on"
          runbook: docs/operations/runbooks.md#rushroommovestuck
      - alert: RushroomMovesPaused
        expr: max(rushroom_moves_paused) == 1
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "moves have been paused for an hour: dead nodes aren't replaced"
          runbook: docs/operations/runbooks.md#rushroommovespaused
      - alert: RushroomForced
        expr: sum(increase(rushroom_node_admin_changes_total{forced="yes", outcome="done"}[10m])) > 0
        labels: {severity: info}
        annotations:
          summary: "a guard rail was overridden by force"
          runbook: docs/operations/runbooks.md#rushroomforced
