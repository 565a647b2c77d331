//! The node's own metrics, and the Prometheus recorder behind `/metrics`. Each other crate declares its own metrics.

mod page;

use anyhow::{Context as _, Result};
use metrics_exporter_prometheus::{Matcher, PrometheusBuilder, PrometheusHandle};

const INFO: &str = "rushroom_node_info";
const REMOTE_COMMANDS: &str = "rushroom_node_remote_commands_total";
const REMOTE_SHED: &str = "rushroom_node_remote_refused_total";
const CLOCK_ROUND_TRIP: &str = "rushroom_node_clock_round_trip_seconds";
const SHARD_CALLS: &str = "rushroom_shard_calls_total";
const SHARD_BYTES: &str = "rushroom_shard_bytes_total";
const STREAM_COMMANDS: &str = "rushroom_node_stream_commands_total";
const VIDEO_PLACEMENTS: &str = "rushroom_node_video_placements_total";
const ARCHIVED: &str = "rushroom_node_archived_events_total";
const ARCHIVE_FAILED: &str = "rushroom_node_archive_failed_total";
const TLS_EXPIRY: &str = "rushroom_node_tls_expiry_days";
const TLS_EXPIRY_SECONDS: &str = "rushroom_node_tls_expiry_seconds";
const TLS_FAILED: &str = "rushroom_node_tls_failed_total";
const TLS_ROTATED: &str = "rushroom_node_tls_rotated_total";
const UNAUTHORIZED: &str = "rushroom_node_unauthorized_calls_total";
const UPTIME: &str = "rushroom_node_uptime_seconds";
const READY: &str = "rushroom_node_ready";
const LIMIT: &str = "rushroom_node_limit";
const LAST_EXIT: &str = "rushroom_node_last_exit";
const LOG_DROPPED: &str = "rushroom_node_log_dropped_lines_total";
const ADMIN_CHANGES: &str = "rushroom_node_admin_changes_total";
const BACKUP_ENABLED: &str = "rushroom_backup_enabled";
const BACKUP_AGE: &str = "rushroom_backup_age_seconds";
const BACKUP_WINDOW_START: &str = "rushroom_backup_window_start_timestamp_seconds";
const BACKUP_WINDOW_END: &str = "rushroom_backup_window_end_timestamp_seconds";
const BACKUP_UPLOADED: &str = "rushroom_backup_uploaded_bytes_total";
const MEDIA_BACKUP_AGE: &str = "rushroom_backup_media_age_seconds";
const MEDIA_BACKUP_FAILURES: &str = "rushroom_backup_media_failures_total";
const BACKUP_FAILURES: &str = "rushroom_backup_failures_total";

/// Deprecated metric names, each with the metric that `/metrics` also exports under that name.
const ALIASES: &[(&str, &str)] = &[
    ("rushroom_node_tls_left_days", TLS_EXPIRY),
    ("rushroom_node_not_allowed_total", UNAUTHORIZED),
    ("rushroom_node_last_end", LAST_EXIT),
];

/// Metrics that are recorded in another unit, each with the name under which `/metrics` exports it in seconds.
const IN_SECONDS: &[(&str, &str)] = &[(TLS_EXPIRY, TLS_EXPIRY_SECONDS)];

const SECONDS_PER_DAY: f64 = 86_400.0;

/// Histogram buckets for `_ms` metrics, which are measured on a shard's clock.
const BUCKETS_MS: &[f64] = &[
    1.0, 2.5, 5.0, 10.0, 25.0, 50.0, 100.0, 250.0, 500.0, 1000.0, 2500.0, 10_000.0,
];
/// Histogram buckets for counts of commands or records.
const BUCKETS_COUNTS: &[f64] = &[
    1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 64.0, 128.0, 256.0, 512.0, 1024.0, 4096.0,
];
/// Histogram buckets for `_seconds` metrics.
const BUCKETS_SECONDS: &[f64] = &[
    0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0,
];

/// A packet's residence time in the media plane, which needs finer buckets.
const RESIDENCE: &str = "rushroom_media_residence_seconds";
const BUCKETS_RESIDENCE: &[f64] = &[
    0.00005, 0.0001, 0.00015, 0.0002, 0.0003, 0.0005, 0.00075, 0.001, 0.0015, 0.002, 0.003, 0.005, 0.0075, 0.01, 0.015,
    0.02, 0.03, 0.05, 0.1, 1.0,
];

/// Installs the recorder and describes every metric of every crate. Once per process.
pub(crate) fn install(node: u64, with_deprecated: bool) -> Result<Exporter> {
    let handle = PrometheusBuilder::new()
        .set_buckets_for_metric(Matcher::Suffix("_seconds".into()), BUCKETS_SECONDS)
        .context("metric buckets")?
        .set_buckets_for_metric(Matcher::Suffix("_ms".into()), BUCKETS_MS)
        .context("metric buckets")?
        .set_buckets_for_metric(Matcher::Suffix("_commands".into()), BUCKETS_COUNTS)
        .context("metric buckets")?
        .set_buckets_for_metric(Matcher::Suffix("_records".into()), BUCKETS_COUNTS)
        .context("metric buckets")?
        .set_buckets_for_metric(Matcher::Full(RESIDENCE.into()), BUCKETS_RESIDENCE)
        .context("metric buckets")?
        .install_recorder()
        .context("installing the metrics recorder")?;
    metrics::describe_counter!(ARCHIVED, "Events written to the archive");
    metrics::describe_counter!(
        ARCHIVE_FAILED,
        "Failed attempts to archive a shard; each is retried after a second without data loss"
    );
    metrics::describe_gauge!(INFO, "Always 1; the labels give the node id and build version");
    metrics::describe_counter!(REMOTE_COMMANDS, "Commands forwarded to other nodes");
    metrics::describe_counter!(
        REMOTE_SHED,
        "Commands not forwarded because too many were in flight or the peer was not connected"
    );
    metrics::describe_histogram!(CLOCK_ROUND_TRIP, "Round-trip time of clock pings to other nodes");
    metrics::describe_counter!(
        STREAM_COMMANDS,
        "Stream up and down commands sent to auctions, by result"
    );
    metrics::describe_gauge!(LIMIT, "Capacity limits in effect, by the name of their key in [limits]");
    metrics::describe_counter!(
        VIDEO_PLACEMENTS,
        "WHIP and WHEP offers received here, by the SFU that accepted (result): local, remote or refused (none)"
    );
    metrics::describe_gauge!(UPTIME, "Time since the process started");
    metrics::describe_gauge!(READY, "1 while /readyz reports ready");
    metrics::describe_gauge!(
        LAST_EXIT,
        "Always 1; the label (how) gives the previous process's exit: first (none), clean, crashed, failed or diverged"
    );
    metrics::describe_counter!(
        ADMIN_CHANGES,
        "Cluster changes requested through this node, by whether they were forced and by outcome: done, shown (dry run) or a rejection code"
    );
    metrics::describe_counter!(
        LOG_DROPPED,
        "Log lines dropped because stderr was stalled, closed or full"
    );
    describe_tls();
    describe_backup();
    ShardTraffic::describe();
    raft_store::metrics::describe();
    router::metrics::describe();
    // Export the series at zero, so that an alert can detect its first increase.
    admin_change_counter("done".into(), true).increment(0);
    // The `sfu` crate describes its metrics when the media plane starts.
    metrics::gauge!(INFO, "version" => raft_store::state::cluster_version::BUILD_VERSION, "node" => node.to_string())
        .set(1.0);
    Ok(Exporter {
        handle,
        with_deprecated,
    })
}

fn aliases() -> impl Iterator<Item = (&'static str, &'static str)> {
    let tables = [
        ALIASES,
        raft_store::metrics::ALIASES,
        router::metrics::ALIASES,
        sfu::metrics::ALIASES,
    ];
    tables.into_iter().flatten().copied()
}

/// The source of `/metrics`.
#[derive(Clone)]
pub(crate) struct Exporter {
    handle: PrometheusHandle,
    with_deprecated: bool,
}

impl Exporter {
    pub(crate) fn render(&self) -> String {
        let names = page::Names {
            aliases: aliases().collect(),
            in_seconds: [IN_SECONDS, raft_store::metrics::IN_SECONDS].concat(),
        };
        page::render(&self.handle.render(), &names, self.with_deprecated)
    }

    /// Folds the raw samples of histograms into their buckets.
    pub(crate) fn run_upkeep(&self) {
        self.handle.run_upkeep();
    }
}

/// Exports the number of log lines dropped since the start.
pub(crate) fn log_lines_dropped(total: u64) {
    metrics::counter!(LOG_DROPPED).absolute(total);
}

/// Counts a WHIP or WHEP offer, by where it was placed.
pub(crate) fn video_placement(result: &'static str) {
    metrics::counter!(VIDEO_PLACEMENTS, "result" => result).increment(1);
}

/// Exports a capacity limit.
pub(crate) fn limit(name: &'static str, value: u32) {
    metrics::gauge!(LIMIT, "name" => name).set(f64::from(value));
}

/// The counters of the traffic between other nodes' edges and this node's shards.
#[derive(Clone)]
pub(crate) struct ShardTraffic {
    messages: metrics::Counter,
    bytes: metrics::Counter,
}

impl ShardTraffic {
    fn describe() {
        metrics::describe_counter!(
            SHARD_CALLS,
            "Requests, responses and stream messages of this node's Shards and Chats gRPC services"
        );
        metrics::describe_counter!(
            SHARD_BYTES,
            "Message bytes received and sent by this node's Shards and Chats gRPC services"
        );
        ShardTraffic::register().add(0, 0);
    }

    pub(crate) fn register() -> ShardTraffic {
        ShardTraffic {
            messages: metrics::counter!(SHARD_CALLS),
            bytes: metrics::counter!(SHARD_BYTES),
        }
    }

    pub(crate) fn add(&self, messages: u64, bytes: u64) {
        self.messages.increment(messages);
        self.bytes.increment(bytes);
    }
}

/// Counts commands forwarded to a peer.
pub(crate) fn remote_commands(n: usize) {
    metrics::counter!(REMOTE_COMMANDS).increment(n as u64);
}

/// Counts a command that was shed instead of forwarded.
pub(crate) fn remote_command_shed() {
    metrics::counter!(REMOTE_SHED).increment(1);
}

/// Records the RTT of a clock ping.
pub(crate) fn clock_round_trip(micros: u64) {
    metrics::histogram!(CLOCK_ROUND_TRIP).record(micros as f64 / 1e6);
}

/// Counts a stream up or down command, by result.
pub(crate) fn stream_command(result: &'static str) {
    metrics::counter!(STREAM_COMMANDS, "result" => result).increment(1);
}

/// Sets the uptime and readiness gauges.
pub(crate) fn node_status(uptime: std::time::Duration, ready: bool) {
    metrics::gauge!(UPTIME).set(uptime.as_secs_f64());
    metrics::gauge!(READY).set(f64::from(u8::from(ready)));
}

/// Reports how the previous process exited.
pub(crate) fn last_exit(how: &'static str) {
    metrics::gauge!(LAST_EXIT, "how" => how).set(1.0);
}

/// Counts an admin change request, by outcome.
pub(crate) fn admin_change(outcome: String, forced: bool) {
    admin_change_counter(outcome, forced).increment(1);
}

fn admin_change_counter(outcome: String, forced: bool) -> metrics::Counter {
    metrics::counter!(ADMIN_CHANGES, "outcome" => outcome, "forced" => if forced { "yes" } else { "no" })
}

/// Sets the time until a certificate expires.
pub(crate) fn tls_expiry(what: &'static str, seconds: i64) {
    metrics::gauge!(TLS_EXPIRY, "what" => what).set(seconds as f64 / SECONDS_PER_DAY);
}

/// Counts a failed handshake or certificate reload.
pub(crate) fn tls_failed(at: &'static str, code: &'static str) {
    metrics::counter!(TLS_FAILED, "at" => at, "code" => code).increment(1);
}

/// Exports all TLS failure counters at zero. An alert sees no increase in a series that starts with its first failure.
pub(crate) fn initialize_tls(codes: &[&'static str]) {
    for at in ["dial", "accept", "rotate"] {
        for &code in codes {
            metrics::counter!(TLS_FAILED, "at" => at, "code" => code).increment(0);
        }
    }
}

/// Counts a certificate rotation.
pub(crate) fn tls_rotated() {
    metrics::counter!(TLS_ROTATED).increment(1);
}

/// Counts a call that failed authorization.
pub(crate) fn unauthorized_call() {
    metrics::counter!(UNAUTHORIZED).increment(1);
}

fn describe_tls() {
    metrics::describe_gauge!(
        TLS_EXPIRY,
        "Time until expiry, by certificate (what): certificate (tls.cert), authority (tls.ca) or https (http.tls_cert)"
    );
    metrics::describe_counter!(
        TLS_FAILED,
        "TLS failures by code and operation (at): accept or dial (handshakes), or rotate (certificate reloads)"
    );
    metrics::describe_counter!(TLS_ROTATED, "Successful certificate reloads");
    metrics::describe_counter!(UNAUTHORIZED, "gRPC calls rejected because the caller is not authorized");
}

fn describe_backup() {
    metrics::describe_gauge!(
        MEDIA_BACKUP_AGE,
        "Age of the oldest file of item media or recordings that this node still has to back up; 0 if there is none"
    );
    metrics::describe_counter!(
        MEDIA_BACKUP_FAILURES,
        "Failed attempts to back up item media or recordings; each is retried"
    );
    metrics::describe_gauge!(
        BACKUP_ENABLED,
        "1 if this shard node runs continuous backup (backup.url), else 0"
    );
    metrics::describe_gauge!(
        BACKUP_AGE,
        "Time since the end of the restore window or, without a window, since this node started backing up"
    );
    metrics::describe_gauge!(
        BACKUP_WINDOW_START,
        "The earliest Unix time to which the cluster can be restored; 0 if there is none"
    );
    metrics::describe_gauge!(
        BACKUP_WINDOW_END,
        "The latest Unix time to which the cluster can be restored; 0 if there is none"
    );
    metrics::describe_counter!(
        BACKUP_UPLOADED,
        "Bytes of log and snapshots that this node has backed up"
    );
    metrics::describe_counter!(BACKUP_FAILURES, "Failed attempts of continuous backup; each is retried");
}

/// Exports the state of continuous backup. While it is off there is no age, which would read as a fresh backup.
pub(crate) fn backup_status(health: &proto::cluster::v1::BackupHealth, uploaded_bytes: u64, failures: u64) {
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

pub(crate) fn media_backup(age: std::time::Duration, failures: u64) {
    metrics::gauge!(MEDIA_BACKUP_AGE).set(age.as_secs_f64());
    metrics::counter!(MEDIA_BACKUP_FAILURES).absolute(failures);
}

pub(crate) fn archived(events: u64) {
    metrics::counter!(ARCHIVED).increment(events);
}

pub(crate) fn archive_failed() {
    metrics::counter!(ARCHIVE_FAILED).increment(1);
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// The type line and samples of the family `name`, with the name removed.
    fn family(page: &str, name: &str) -> Vec<String> {
        let type_line = format!("# TYPE {name} ");
        let lines = page.lines().skip_while(|line| !line.starts_with(&type_line));
        let lines = lines.take_while(|line| !line.is_empty());
        lines.map(|line| line.replace(name, "")).collect()
    }

    #[test]
    fn each_deprecated_name_has_the_type_labels_and_values_of_its_metric() {
        let kinds: [fn(&'static str, u32); 3] = [
            |name, value| metrics::counter!(name, "shard" => value.to_string()).increment(value.into()),
            |name, value| metrics::gauge!(name).set(f64::from(value)),
            |name, value| metrics::histogram!(name, "leg" => "hop").record(f64::from(value)),
        ];
        for record in kinds {
            let builder = PrometheusBuilder::new().set_buckets(BUCKETS_MS).unwrap();
            let recorder = builder.build_recorder();
            metrics::with_local_recorder(&recorder, || {
                describe_tls();
                for ((_, new), value) in aliases().zip(1..) {
                    record(new, value);
                    record(new, value + 100);
                }
            });
            let (handle, with_deprecated) = (recorder.handle(), true);
            let page = Exporter {
                handle,
                with_deprecated,
            }
            .render();
            let in_seconds = [IN_SECONDS, raft_store::metrics::IN_SECONDS].concat();
            for (old, new) in aliases() {
                assert!(family(&page, new).len() > 1, "{new} has no samples");
                assert_eq!(family(&page, old), family(&page, new), "{old}");
                let current = in_seconds.iter().find(|pair| pair.0 == new).map_or(new, |pair| pair.1);
                assert!(
                    page.contains(&format!("# HELP {old} Deprecated: use {current}\n")),
                    "{old}"
                );
                for header in ["HELP", "TYPE"] {
                    assert_eq!(page.matches(&format!("# {header} {old} ")).count(), 1, "{old}");
                }
            }
        }
    }
}
