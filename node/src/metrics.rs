//! The node's own metrics, and the Prometheus recorder behind `/metrics`. Each other crate declares its own metrics.

use anyhow::{Context as _, Result};
use metrics::Unit;
use metrics_exporter_prometheus::{Matcher, PrometheusBuilder, PrometheusHandle};

const INFO: &str = "rushroom_node_info";
const COMMANDS: &str = "rushroom_node_remote_commands_total";
const REFUSED: &str = "rushroom_node_remote_refused_total";
const ROUND_TRIP: &str = "rushroom_node_clock_round_trip_seconds";
const STREAMS: &str = "rushroom_node_stream_commands_total";
const ARCHIVED: &str = "rushroom_node_archived_events_total";
const ARCHIVE_FAILED: &str = "rushroom_node_archive_failed_total";
const TLS_LEFT: &str = "rushroom_node_tls_left_days";
const TLS_FAILED: &str = "rushroom_node_tls_failed_total";
const TLS_ROTATED: &str = "rushroom_node_tls_rotated_total";
const NOT_ALLOWED: &str = "rushroom_node_not_allowed_total";

/// Seconds per day.
const DAY: f64 = 86_400.0;

const UPTIME: &str = "rushroom_node_uptime_seconds";
const READY: &str = "rushroom_node_ready";
const LAST_END: &str = "rushroom_node_last_end";
const CHANGES: &str = "rushroom_node_admin_changes_total";

/// Histogram buckets for `_ms` metrics, which are measured on a shard's clock.
const BUCKETS_MS: &[f64] = &[
    1.0, 2.5, 5.0, 10.0, 25.0, 50.0, 100.0, 250.0, 500.0, 1000.0, 2500.0, 10_000.0,
];
/// Histogram buckets for counts of commands or records.
const BUCKETS_PIECES: &[f64] = &[
    1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 64.0, 128.0, 256.0, 512.0, 1024.0, 4096.0,
];
/// Histogram buckets for `_seconds` metrics.
const BUCKETS: &[f64] = &[
    0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0,
];

/// A packet's residence time in the media plane, which needs finer buckets.
const RESIDENCE: &str = "rushroom_media_residence_seconds";
const BUCKETS_RESIDENCE: &[f64] = &[
    0.00005, 0.0001, 0.00015, 0.0002, 0.0003, 0.0005, 0.00075, 0.001, 0.0015, 0.002, 0.003, 0.005, 0.0075, 0.01, 0.015,
    0.02, 0.03, 0.05, 0.1, 1.0,
];

/// Installs the recorder and describes every metric of every crate. Once per process.
pub(crate) fn install(node: u64) -> Result<PrometheusHandle> {
    let handle = PrometheusBuilder::new()
        .set_buckets_for_metric(Matcher::Suffix("_seconds".into()), BUCKETS)
        .context("metric buckets")?
        .set_buckets_for_metric(Matcher::Suffix("_ms".into()), BUCKETS_MS)
        .context("metric buckets")?
        .set_buckets_for_metric(Matcher::Suffix("_commands".into()), BUCKETS_PIECES)
        .context("metric buckets")?
        .set_buckets_for_metric(Matcher::Suffix("_records".into()), BUCKETS_PIECES)
        .context("metric buckets")?
        .set_buckets_for_metric(Matcher::Full(RESIDENCE.into()), BUCKETS_RESIDENCE)
        .context("metric buckets")?
        .install_recorder()
        .context("installing the metrics recorder")?;
    metrics::describe_counter!(ARCHIVED, Unit::Count, "events written to the archive");
    metrics::describe_counter!(
        ARCHIVE_FAILED,
        Unit::Count,
        "tries to archive a shard that failed: it is tried again every second, and nothing is lost"
    );
    metrics::describe_gauge!(
        INFO,
        Unit::Count,
        "Always 1; its labels say which build and node answers"
    );
    metrics::describe_counter!(COMMANDS, Unit::Count, "Commands sent to other nodes");
    metrics::describe_counter!(
        REFUSED,
        Unit::Count,
        "Commands not sent: too many under way, or no connection"
    );
    metrics::describe_histogram!(
        ROUND_TRIP,
        Unit::Seconds,
        "Round trip of clock readings from other nodes"
    );
    metrics::describe_counter!(STREAMS, Unit::Count, "Stream events told to auctions, by result");
    metrics::describe_gauge!(UPTIME, Unit::Seconds, "Since this process began");
    metrics::describe_gauge!(READY, Unit::Count, "1 while /readyz says yes");
    metrics::describe_gauge!(
        LAST_END,
        Unit::Count,
        "Always 1; its label says how the process before this one ended: first, clean, crashed, failed, diverged"
    );
    metrics::describe_counter!(
        CHANGES,
        Unit::Count,
        "Changes that operators asked of this node, by outcome (done, shown, a refusal's code) and whether by force"
    );
    describe_tls();
    raft_store::metrics::describe();
    router::metrics::describe();
    // Export the series at zero, so that an alert can detect its first increase.
    admin_change_counter("done".into(), true).increment(0);
    // The `sfu` crate describes its metrics when the media plane starts.
    metrics::gauge!(INFO, "version" => raft_store::state::cluster_version::BUILD_VERSION, "node" => node.to_string())
        .set(1.0);
    Ok(handle)
}

/// Counts commands forwarded to a peer.
pub(crate) fn remote_commands(n: usize) {
    metrics::counter!(COMMANDS).increment(n as u64);
}

/// Counts a command that was shed instead of forwarded.
pub(crate) fn remote_command_shed() {
    metrics::counter!(REFUSED).increment(1);
}

/// Records the RTT of a clock ping.
pub(crate) fn clock_round_trip(micros: u64) {
    metrics::histogram!(ROUND_TRIP).record(micros as f64 / 1e6);
}

/// Counts a stream up or down command, by result.
pub(crate) fn stream_command(result: &'static str) {
    metrics::counter!(STREAMS, "result" => result).increment(1);
}

/// Sets the uptime and readiness gauges.
pub(crate) fn node_status(uptime: std::time::Duration, ready: bool) {
    metrics::gauge!(UPTIME).set(uptime.as_secs_f64());
    metrics::gauge!(READY).set(f64::from(u8::from(ready)));
}

/// Reports how the previous process exited.
pub(crate) fn last_exit(how: &'static str) {
    metrics::gauge!(LAST_END, "how" => how).set(1.0);
}

/// Counts an admin change request, by outcome.
pub(crate) fn admin_change(outcome: String, forced: bool) {
    admin_change_counter(outcome, forced).increment(1);
}

fn admin_change_counter(outcome: String, forced: bool) -> metrics::Counter {
    metrics::counter!(CHANGES, "outcome" => outcome, "forced" => if forced { "yes" } else { "no" })
}

/// Sets the time until a certificate expires.
pub(crate) fn tls_expiry(what: &'static str, seconds: i64) {
    metrics::gauge!(TLS_LEFT, "what" => what).set(seconds as f64 / DAY);
}

/// Counts a failed handshake or certificate reload.
pub(crate) fn tls_failed(at: &'static str, code: &'static str) {
    metrics::counter!(TLS_FAILED, "at" => at, "code" => code).increment(1);
}

/// Exports all TLS failure counters at zero. An alert sees no increase in a series that starts with its first failure.
pub(crate) fn initialize_tls() {
    for at in ["dial", "accept", "rotate"] {
        for code in crate::tls::CODES {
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
    metrics::counter!(NOT_ALLOWED).increment(1);
}

fn describe_tls() {
    metrics::describe_gauge!(
        TLS_LEFT,
        Unit::Count,
        "Days until this node's certificate, or the authority that it trusts, is over"
    );
    metrics::describe_counter!(
        TLS_FAILED,
        Unit::Count,
        "Handshakes that failed (accept, dial) and replaced files that were not taken (rotate), by code"
    );
    metrics::describe_counter!(TLS_ROTATED, Unit::Count, "Times that new certificates came into use");
    metrics::describe_counter!(NOT_ALLOWED, Unit::Count, "Calls refused because of who called");
}

pub(crate) fn archived(events: u64) {
    metrics::counter!(ARCHIVED).increment(events);
}

pub(crate) fn archive_failed() {
    metrics::counter!(ARCHIVE_FAILED).increment(1);
}
