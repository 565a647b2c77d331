//! The node's own metrics, and the Prometheus recorder behind `/metrics`. Each other crate declares its own metrics.

use anyhow::{Context as _, Result};
use metric_table::{DamageEvent, DamageKind, Metric, MetricKind};
use metrics_exporter_prometheus::{Matcher, PrometheusBuilder, PrometheusHandle};

metric_table::declare! {
    const TABLE;

    INFO: Gauge = "rushroom_node_info", "Always 1; the labels give the node id and build version";
    REMOTE_COMMANDS: Counter = "rushroom_node_remote_commands_total", "Commands forwarded to other nodes";
    REMOTE_SHED: Counter = "rushroom_node_remote_refused_total",
        "Commands not forwarded because too many were in flight or the peer was not connected";
    PEER_CALLS: Counter = "rushroom_node_peer_calls_total",
        "Requests to other nodes other than commands, by transport: stream (batched) or unary";
    CLOCK_ROUND_TRIP: Histogram = "rushroom_node_clock_round_trip_seconds",
        "Round-trip time of clock pings to other nodes";
    SHARD_CALLS: Counter = "rushroom_shard_calls_total",
        "Requests, responses and stream messages of this node's Shards and Chats gRPC services";
    SHARD_BYTES: Counter = "rushroom_shard_bytes_total",
        "Message bytes received and sent by this node's Shards and Chats gRPC services";
    STREAM_COMMANDS: Counter = "rushroom_node_stream_commands_total",
        "Stream up and down commands sent to auctions, by result";
    VIDEO_PLACEMENTS: Counter = "rushroom_node_video_placements_total",
        "WHIP and WHEP offers received here, by the SFU that accepted (result): local, remote or refused (none)";
    ARCHIVED: Counter = "rushroom_node_archived_events_total", "Events written to the archive";
    ARCHIVE_FAILED: Counter = "rushroom_node_archive_failed_total",
        "Failed attempts to archive a shard; each is retried after a second without data loss";
    TLS_EXPIRY: Gauge = "rushroom_node_tls_expiry_seconds",
        "Time until expiry, by certificate (what): certificate (tls.cert), authority (tls.ca) or https (http.tls_cert)";
    TLS_FAILED: Counter = "rushroom_node_tls_failed_total",
        "TLS failures by code and operation (at): accept or dial (handshakes), or rotate (certificate reloads)";
    TLS_ROTATED: Counter = "rushroom_node_tls_rotated_total", "Successful certificate reloads";
    UNAUTHORIZED: Counter = "rushroom_node_unauthorized_calls_total",
        "gRPC calls rejected because the caller is not authorized";
    MISDIRECTED: Counter = "rushroom_node_misdirected_calls_total",
        "gRPC calls refused because they were meant for another node that had this address";
    WAITING_REPLICAS: Gauge = "rushroom_node_waiting_replicas",
        "Replicas that have restarted, and do not vote until their missing voters respond";
    DAMAGE: Counter = "rushroom_damage_total",
        "Damage to stored data, by event (found or repaired) and kind: wal, rollback, state_file, snapshot, block, cold_record, cold_index, archive, chat_log, backup or media";
    UPTIME: Gauge = "rushroom_node_uptime_seconds", "Time since the process started";
    READY: Gauge = "rushroom_node_ready", "1 while /readyz reports ready";
    LIMIT: Gauge = "rushroom_node_limit", "Capacity limits in effect, by the name of their key in [limits]";
    LAST_EXIT: Gauge = "rushroom_node_last_exit",
        "Always 1; the label (how) gives the previous process's exit: first (none), clean, crashed, failed or diverged";
    LOG_DROPPED: Counter = "rushroom_node_log_dropped_lines_total",
        "Log lines dropped because stderr was stalled, closed or full";
    ADMIN_CHANGES: Counter = "rushroom_node_admin_changes_total",
        "Cluster changes requested through this node, by whether they were forced and by outcome: done, shown (dry run) or a rejection code";
    CLUSTER_MODE: Gauge = "rushroom_cluster_mode",
        "1 for the cluster's mode, else 0: live, drill, or for a new cluster checking, waiting or restoring";
    CLUSTER_PAUSED: Gauge = "rushroom_cluster_paused",
        "1 while jobs wait for `admin cluster resume`, for a migration, or for the backup to rule out a disk rollback, else 0";
    BACKUP_ENABLED: Gauge = "rushroom_backup_enabled",
        "1 if this shard node runs continuous backup (backup.url), else 0";
    BACKUP_AGE: Gauge = "rushroom_backup_age_seconds",
        "Time since the end of the last restore window or, without one, since this node started backing up";
    BACKUP_WINDOW_START: Gauge = "rushroom_backup_window_start_timestamp_seconds",
        "The earliest Unix time to which the cluster can be restored; 0 if there is none";
    BACKUP_WINDOW_END: Gauge = "rushroom_backup_window_end_timestamp_seconds",
        "The latest Unix time to which the cluster can be restored; 0 if there is none";
    BACKUP_UPLOADED: Counter = "rushroom_backup_uploaded_bytes_total",
        "Bytes of log and snapshots that this node has backed up";
    MEDIA_BACKUP_AGE: Gauge = "rushroom_backup_media_age_seconds",
        "Age of the oldest file of item media or recordings that this node still has to back up; 0 if there is none";
    MEDIA_BACKUP_FAILURES: Counter = "rushroom_backup_media_failures_total",
        "Failed attempts to back up item media or recordings; each is retried";
    BACKUP_FAILURES: Counter = "rushroom_backup_failures_total",
        "Failed attempts of continuous backup; each is retried";
}

/// The tables of all crates but `gateway`, which describes its metrics when it starts.
const TABLES: &[&[Metric]] = &[
    TABLE,
    admission::metrics::TABLE,
    archive::METRICS,
    raft_store::metrics::TABLE,
    router_core::metrics::TABLE,
    commerce_core::metrics::TABLE,
    sfu::metrics::TABLE,
];

/// Histogram buckets for counts of commands or records.
const BUCKETS_COUNTS: &[f64] = &[
    1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 64.0, 128.0, 256.0, 512.0, 1024.0, 4096.0,
];
/// Histogram buckets for `_seconds` metrics.
const BUCKETS_SECONDS: &[f64] = &[
    0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0,
];

/// A builder with the buckets of every histogram.
fn builder() -> Result<PrometheusBuilder> {
    let by_unit = [
        ("_seconds", BUCKETS_SECONDS),
        ("_commands", BUCKETS_COUNTS),
        ("_records", BUCKETS_COUNTS),
    ];
    let by_unit = by_unit.map(|(unit, buckets)| (Matcher::Suffix(unit.into()), buckets));
    // The exporter prefers a match of the full name.
    let by_name = declared().filter_map(|metric| Some((Matcher::Full(metric.name.into()), metric.buckets?)));
    let mut builder = PrometheusBuilder::new();
    for (matcher, buckets) in by_name.chain(by_unit) {
        builder = builder
            .set_buckets_for_metric(matcher, buckets)
            .context("metric buckets")?;
    }
    Ok(builder)
}

/// Installs the recorder and describes every metric of every crate. Once per process.
pub fn install(node: u64) -> Result<Exporter> {
    let handle = builder()?
        .install_recorder()
        .context("installing the metrics recorder")?;
    describe();
    // The `sfu` crate initializes its series when the media plane starts.
    admission::metrics::initialize();
    commerce_core::metrics::initialize();
    raft_store::metrics::initialize();
    router_core::metrics::initialize();
    ShardTraffic::register().add(0, 0);
    peer_calls("unary", 0);
    // Export the series at zero, so that an alert can detect its first increase.
    admin_change_counter("done".into(), true).increment(0);
    metrics::counter!(ARCHIVE_FAILED).increment(0);
    metrics::gauge!(INFO, "version" => raft_store::state::cluster_version::BUILD_VERSION, "node" => node.to_string())
        .set(1.0);
    Ok(Exporter { handle })
}

/// Installs a recorder that has none of a node's series, for `rushroom gateway`.
pub fn install_without_node() -> Result<Exporter> {
    let handle = PrometheusBuilder::new().install_recorder();
    Ok(Exporter {
        handle: handle.context("installing the metrics recorder")?,
    })
}

fn declared() -> impl Iterator<Item = &'static Metric> {
    TABLES.iter().copied().flatten()
}

fn describe() {
    for metric in declared() {
        match metric.kind {
            MetricKind::Counter => metrics::describe_counter!(metric.name, metric.help),
            MetricKind::Gauge => metrics::describe_gauge!(metric.name, metric.help),
            MetricKind::Histogram => metrics::describe_histogram!(metric.name, metric.help),
        }
    }
}

/// The source of `/metrics`.
#[derive(Clone)]
pub struct Exporter {
    handle: PrometheusHandle,
}

impl Exporter {
    pub fn render(&self) -> String {
        // A total of seconds is recorded as a gauge, because the recorder's counters hold only integers.
        let page = self.handle.render();
        page.replace("_seconds_total gauge\n", "_seconds_total counter\n")
    }

    /// Folds the raw samples of histograms into their buckets.
    pub fn run_upkeep(&self) {
        self.handle.run_upkeep();
    }
}

/// Exports the number of log lines dropped since the start.
pub fn log_lines_dropped(total: u64) {
    metrics::counter!(LOG_DROPPED).absolute(total);
}

/// Counts a WHIP or WHEP offer, by where it was placed.
pub fn video_placement(result: &'static str) {
    metrics::counter!(VIDEO_PLACEMENTS, "result" => result).increment(1);
}

/// Exports a capacity limit.
pub fn limit(name: &'static str, value: u32) {
    metrics::gauge!(LIMIT, "name" => name).set(f64::from(value));
}

/// The counters of the traffic between other nodes' edges and this node's shards.
#[derive(Clone)]
pub struct ShardTraffic {
    messages: metrics::Counter,
    bytes: metrics::Counter,
}

impl ShardTraffic {
    pub fn register() -> ShardTraffic {
        ShardTraffic {
            messages: metrics::counter!(SHARD_CALLS),
            bytes: metrics::counter!(SHARD_BYTES),
        }
    }

    pub fn add(&self, messages: u64, bytes: u64) {
        self.messages.increment(messages);
        self.bytes.increment(bytes);
    }
}

/// Counts commands forwarded to a peer.
pub fn remote_commands(n: usize) {
    metrics::counter!(REMOTE_COMMANDS).increment(n as u64);
}

/// Counts requests to another node.
pub fn peer_calls(transport: &'static str, n: usize) {
    metrics::counter!(PEER_CALLS, "transport" => transport).increment(n as u64);
}

/// Counts a command that was shed instead of forwarded.
pub fn remote_command_shed() {
    metrics::counter!(REMOTE_SHED).increment(1);
}

/// Records the RTT of a clock ping.
pub fn clock_round_trip(micros: u64) {
    metrics::histogram!(CLOCK_ROUND_TRIP).record(micros as f64 / 1e6);
}

/// Counts a stream up or down command, by result.
pub fn stream_command(result: &'static str) {
    metrics::counter!(STREAM_COMMANDS, "result" => result).increment(1);
}

/// Sets the uptime and readiness gauges, and exports every series of the damage counter. Called for each scrape.
pub fn node_status(uptime: std::time::Duration, ready: bool) {
    metrics::gauge!(UPTIME).set(uptime.as_secs_f64());
    metrics::gauge!(READY).set(f64::from(u8::from(ready)));
    for kind in DamageKind::ALL {
        for event in DamageEvent::ALL {
            metrics::counter!(DAMAGE, "kind" => kind.label(), "event" => event.label()).absolute(kind.total(event));
        }
    }
}

/// Reports how the previous process exited.
pub fn last_exit(how: &'static str) {
    metrics::gauge!(LAST_EXIT, "how" => how).set(1.0);
}

/// Exports whether the cluster is in each mode, and whether it is paused.
pub fn run_state(modes: &[(&'static str, bool)], is_paused: bool) {
    for (mode, is_current) in modes {
        metrics::gauge!(CLUSTER_MODE, "mode" => *mode).set(f64::from(u8::from(*is_current)));
    }
    metrics::gauge!(CLUSTER_PAUSED).set(f64::from(u8::from(is_paused)));
}

/// Counts an admin change request, by outcome.
pub fn admin_change(outcome: String, forced: bool) {
    admin_change_counter(outcome, forced).increment(1);
}

fn admin_change_counter(outcome: String, forced: bool) -> metrics::Counter {
    metrics::counter!(ADMIN_CHANGES, "outcome" => outcome, "forced" => if forced { "yes" } else { "no" })
}

/// Sets the time until a certificate expires.
pub fn tls_expiry(what: &'static str, seconds: i64) {
    metrics::gauge!(TLS_EXPIRY, "what" => what).set(seconds as f64);
}

/// Counts a failed handshake or certificate reload.
pub fn tls_failed(at: &'static str, code: &'static str) {
    metrics::counter!(TLS_FAILED, "at" => at, "code" => code).increment(1);
}

/// Exports all TLS failure counters at zero. An alert sees no increase in a series that starts with its first failure.
pub fn initialize_tls(codes: &[&'static str]) {
    for at in ["dial", "accept", "rotate"] {
        for &code in codes {
            metrics::counter!(TLS_FAILED, "at" => at, "code" => code).increment(0);
        }
    }
}

/// Counts a certificate rotation.
pub fn tls_rotated() {
    metrics::counter!(TLS_ROTATED).increment(1);
}

/// Counts a call that failed authorization.
pub fn unauthorized_call() {
    metrics::counter!(UNAUTHORIZED).increment(1);
}

/// Counts a gRPC call that was meant for another node.
pub fn misdirected_call() {
    metrics::counter!(MISDIRECTED).increment(1);
}

/// Sets the number of local replicas that wait for missing voters.
pub fn waiting_replicas(count: usize) {
    metrics::gauge!(WAITING_REPLICAS).set(count as f64);
}

/// Exports the state of continuous backup. While it is off there is no age, which would read as a fresh backup.
pub fn backup_status(health: &proto::cluster::v1::BackupHealth, uploaded_bytes: u64, failures: u64) {
    metrics::gauge!(BACKUP_ENABLED).set(f64::from(u8::from(health.enabled)));
    if !health.enabled {
        return;
    }
    let seconds = |ms: Option<u64>| ms.unwrap_or_default() as f64 / 1_000.0;
    metrics::gauge!(BACKUP_AGE).set(seconds(health.age_ms));
    metrics::gauge!(BACKUP_WINDOW_START).set(seconds(health.restorable_from_ms));
    metrics::gauge!(BACKUP_WINDOW_END).set(seconds(health.restorable_until_ms));
    metrics::counter!(BACKUP_UPLOADED).absolute(uploaded_bytes);
    metrics::counter!(BACKUP_FAILURES).absolute(failures);
}

pub fn media_backup(age: std::time::Duration, failures: u64) {
    metrics::gauge!(MEDIA_BACKUP_AGE).set(age.as_secs_f64());
    metrics::counter!(MEDIA_BACKUP_FAILURES).absolute(failures);
}

pub fn archived(events: u64) {
    metrics::counter!(ARCHIVED).increment(events);
}

pub fn archive_failed() {
    metrics::counter!(ARCHIVE_FAILED).increment(1);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_name_is_declared_once() {
        let mut seen = std::collections::BTreeSet::new();
        for metric in declared() {
            assert!(seen.insert(metric.name), "{}", metric.name);
        }
    }

    #[test]
    fn durations_are_exported_in_seconds() {
        let recorder = builder().unwrap().build_recorder();
        metrics::with_local_recorder(&recorder, || {
            describe();
            let epoch = raft_store::metrics::EpochMetrics::start(placement::ShardId(0), "start");
            epoch.record_stall(250, false);
            epoch.record_stall(750, false);
            epoch.committed(2.5);
            epoch.tick_delay(1);
            epoch.close_late(6_000);
            raft_store::metrics::wall_clock_offset(-1_500, 500);
            tls_expiry("certificate", -43_200);
        });
        let handle = recorder.handle();
        let page = Exporter { handle }.render();
        for line in [
            "# HELP rushroom_shard_clock_stall_seconds_total Real time during which the shard clock was stalled",
            "# TYPE rushroom_shard_clock_stall_seconds_total counter",
            r#"rushroom_shard_clock_stall_seconds_total{shard="0"} 0.75"#,
            r#"rushroom_shard_commit_latency_seconds_bucket{le="0.001"} 0"#,
            r#"rushroom_shard_commit_latency_seconds_bucket{le="0.0025"} 1"#,
            r#"rushroom_shard_tick_delay_seconds_bucket{le="0.001"} 1"#,
            r#"rushroom_shard_close_delay_seconds_bucket{le="2.5"} 0"#,
            r#"rushroom_shard_close_delay_seconds_bucket{le="10"} 1"#,
            "rushroom_clock_wall_offset_seconds -0.0015",
            "rushroom_clock_wall_error_seconds 0.0005",
            r#"rushroom_node_tls_expiry_seconds{what="certificate"} -43200"#,
        ] {
            assert!(
                page.lines().any(|exported| exported == line),
                "{line} is not in:\n{page}"
            );
        }
    }
}
