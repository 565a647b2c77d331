//! The edge's metrics: names, units, descriptions and recording functions.

use metrics::{Counter, Histogram, counter, gauge, histogram};
use std::{sync::LazyLock, time::Duration};

pub use metric_table::DamageKind;

metric_table::declare! {
    pub const TABLE;

    LEADER_CALLS: Counter = "rushroom_edge_leader_calls_total",
        "Reads and writes at a shard's leader, other than auction commands";
    LEADER_CALL_ATTEMPTS: Counter = "rushroom_edge_leader_call_attempts_total",
        "Attempts of those calls, including redirects and retries";
    RECORDS_READ: Counter = "rushroom_edge_records_read_total",
        "Records that this node's requests and jobs read from the shards";
    SOCKETS: Gauge = "rushroom_edge_sockets", "WebSockets open at this edge";
    CONNECTIONS: Counter = "rushroom_edge_connections_total",
        "HTTP connections by outcome (fate): accepted, turned_away (limit reached) or silent (no request in time)";
    CLOSES: Counter = "rushroom_edge_closes_total", "WebSockets closed by the edge, by close code";
    ROOMS: Gauge = "rushroom_edge_rooms", "Auctions with a feed at this edge";
    RESUBSCRIBES: Counter = "rushroom_edge_feed_resubscriptions_total",
        "Feed resubscriptions, by whether events were missed (gap)";
    ENCODED: Counter = "rushroom_edge_encoded_frames_total", "Frames encoded for rooms (each is shared by all viewers)";
    SENT: Counter = "rushroom_edge_sent_frames_total", "Frames sent to viewers";
    LAG_SNAPSHOTS: Counter = "rushroom_edge_viewer_snapshots_total", "Snapshots sent to viewers that lagged too far";
    CHAT_SKIPPED: Counter = "rushroom_edge_chat_skipped_total", "Chat messages skipped for slow viewers";
    BIDS: Counter = "rushroom_edge_bids_total", "Bids by outcome: accepted, a rejection code, timeout, unavailable";
    ADMISSION_WAIT: Histogram = "rushroom_edge_admission_wait_seconds",
        "Time that bids waited for an admission permit before being sent to the leader";
    BID_TIME: Histogram = "rushroom_edge_bid_seconds", "Bid latency from arrival at the edge to the verdict";
    LOCAL_VERDICTS: Counter = "rushroom_edge_bids_answered_locally_total",
        "Bids answered from the local replica or room: definitively too low or too late, or a retry";
    BIDS_SHED: Counter = "rushroom_edge_bids_shed_total", "Bids shed with busy by admission control";
    THROTTLES: Counter = "rushroom_edge_socket_yields_total",
        "Times a WebSocket had to wait for its turn to be read, because of scheduler lag";
    SHARD_REQUESTS: Counter = "rushroom_edge_shard_requests_total",
        "Requests to shards by reply (answer); only verdict in a stable cluster";
    PROBLEMS: Counter = "rushroom_edge_problems_total", "HTTP error responses by code";
    SIGN_INS: Counter = "rushroom_edge_sign_ins_total", "Successful sign-ins by provider";
    SIGN_IN_BROKEN: Gauge = "rushroom_edge_sign_in_broken",
        "1 while the edge's own check finds an identity provider unreachable or misconfigured";
    SIGN_INS_FAILED: Counter = "rushroom_edge_sign_ins_failed_total", "Failed sign-ins by provider and reason";
    LIMITED: Counter = "rushroom_edge_limited_total", "Requests refused by a rate limit, by kind";
    INDEX_UPDATES: Counter = "rushroom_edge_account_index_updates_total",
        "Updates of users' auction indexes by outcome (fate): said (applied), again (retried), lost (retries exhausted), full (queue overflow)";
    PUSHES: Counter = "rushroom_edge_pushes_total",
        "Push notifications by outcome (fate): sent, gone (subscription expired), refused (by the push service), lost (retries exhausted), full (queue overflow)";
    REDIS_ERRORS: Counter = "rushroom_edge_redis_errors_total",
        "Failed Redis requests by purpose (about): limits, denied (revocations), viewers, chat";
    MEDIA_JOBS: Counter = "rushroom_edge_media_jobs_total",
        "Image and video jobs on this node, by outcome (fate): ready, refused (permanent), failed (will be retried), put_off (store unreachable)";
    MEDIA_ERASURE_FAILURES: Counter = "rushroom_edge_media_erasure_failures_total",
        "Failed passes that erase the remaining copies of deleted item media; one runs every minute";
    VIDEO_LATENCY: Histogram = "rushroom_edge_video_latency_seconds",
        "Video latency reported by viewers, by leg: uplink, hops, receive, buffer, decode, display, whole (their sum), hammer (age of the displayed frame at the close)";
    HLS_REQUESTS: Counter = "rushroom_edge_hls_requests_total",
        "HLS requests for live streams by source: cache, coalesced (joined a fetch), origin (started a fetch) or shed (too many held)";
    HLS_OVERFLOWS: Counter = "rushroom_edge_hls_overflows_total",
        "WHEP offers refused so that the spectator plays HLS and leaves the reserved SFU capacity to bidders";
}

// Handles of the series that every bid updates, because a lookup hashes the name and takes a lock.
static SENT_FRAMES: LazyLock<Counter> = LazyLock::new(|| counter!(SENT));
static ACCEPTED_BIDS: LazyLock<Counter> = LazyLock::new(|| counter!(BIDS, "outcome" => "accepted"));
static SHARD_VERDICTS: LazyLock<Counter> = LazyLock::new(|| counter!(SHARD_REQUESTS, "answer" => "verdict"));
static BID_TIMES: LazyLock<Histogram> = LazyLock::new(|| histogram!(BID_TIME));
static ADMISSION_WAITS: LazyLock<Histogram> = LazyLock::new(|| histogram!(ADMISSION_WAIT));

/// Exports series at zero, so that an alert on a counter's increase catches the first increment. Called once by `node`.
pub fn initialize() {
    counter!(CONNECTIONS, "fate" => "turned_away").increment(0);
    for outcome in ["accepted", "busy", "timeout", "unavailable"] {
        counter!(BIDS, "outcome" => outcome).increment(0);
    }
    for kind in ["bid", "command"] {
        counter!(LIMITED, "kind" => kind).increment(0);
    }
    counter!(CLOSES, "code" => "4503").increment(0);
    counter!(HLS_REQUESTS, "source" => "shed").increment(0);
    for unlabelled in [ENCODED, SENT, LAG_SNAPSHOTS, HLS_OVERFLOWS, MEDIA_ERASURE_FAILURES] {
        counter!(unlabelled).increment(0);
    }
    gauge!(SOCKETS).set(0.0);
    gauge!(ROOMS).set(0.0);
}

pub fn index_update(outcome: &'static str) {
    counter!(INDEX_UPDATES, "fate" => outcome).increment(1);
}

pub fn media_job(outcome: &'static str) {
    counter!(MEDIA_JOBS, "fate" => outcome).increment(1);
}

pub fn media_erasure_failed() {
    counter!(MEDIA_ERASURE_FAILURES).increment(1);
}

pub fn redis_error(operation: &'static str) {
    counter!(REDIS_ERRORS, "about" => operation).increment(1);
}

pub fn push(outcome: &'static str) {
    counter!(PUSHES, "fate" => outcome).increment(1);
}

pub fn sockets(n: usize) {
    gauge!(SOCKETS).set(n as f64);
}

pub fn connection(outcome: &'static str) {
    counter!(CONNECTIONS, "fate" => outcome).increment(1);
}

pub fn closed(code: u16) {
    counter!(CLOSES, "code" => code.to_string()).increment(1);
}

pub fn rooms(n: usize) {
    gauge!(ROOMS).set(n as f64);
}

pub fn feed_resubscribed(gap: bool) {
    counter!(RESUBSCRIBES, "gap" => if gap { "yes" } else { "no" }).increment(1);
}

pub fn encoded() {
    counter!(ENCODED).increment(1);
}

pub fn sent(n: u64) {
    SENT_FRAMES.increment(n);
}

pub fn fell_behind() {
    counter!(LAG_SNAPSHOTS).increment(1);
}

pub fn chat_skipped(n: u64) {
    counter!(CHAT_SKIPPED).increment(n);
}

pub fn bid(outcome: &'static str, duration: Duration) {
    match outcome {
        "accepted" => ACCEPTED_BIDS.increment(1),
        _ => counter!(BIDS, "outcome" => outcome).increment(1),
    }
    BID_TIMES.record(duration.as_secs_f64());
}

pub(crate) fn admission_wait(waited: Duration) {
    ADMISSION_WAITS.record(waited.as_secs_f64());
}

pub fn local_verdict() {
    counter!(LOCAL_VERDICTS).increment(1);
}

pub fn bid_shed() {
    counter!(BIDS_SHED).increment(1);
}

pub fn socket_throttled() {
    counter!(THROTTLES).increment(1);
}

pub(crate) fn shard_reply(reply: &'static str) {
    match reply {
        "verdict" => SHARD_VERDICTS.increment(1),
        _ => counter!(SHARD_REQUESTS, "answer" => reply).increment(1),
    }
}

/// Also exports the provider's counters at zero, so that an alert catches their first increment.
pub fn login_provider_checked(provider: &str, is_broken: bool) {
    gauge!(SIGN_IN_BROKEN, "provider" => provider.to_owned()).set(f64::from(u8::from(is_broken)));
    counter!(SIGN_INS, "provider" => provider.to_owned()).increment(0);
    for reason in ["expired", "misconfigured", "provider", "unavailable"] {
        counter!(SIGN_INS_FAILED, "provider" => provider.to_owned(), "reason" => reason).increment(0);
    }
}

pub fn login_succeeded(provider: &str) {
    counter!(SIGN_INS, "provider" => provider.to_owned()).increment(1);
}

pub fn login_failed(provider: &str, code: &'static str) {
    // The provider comes from the configuration, so clients cannot inflate label cardinality.
    counter!(SIGN_INS_FAILED, "provider" => provider.to_owned(), "reason" => code).increment(1);
}

pub fn problem(code: &'static str) {
    counter!(PROBLEMS, "code" => code).increment(1);
}

pub fn video_latency(leg: &'static str, duration: Duration) {
    histogram!(VIDEO_LATENCY, "leg" => leg).record(duration.as_secs_f64());
}

pub fn hls_request(source: &'static str) {
    counter!(HLS_REQUESTS, "source" => source).increment(1);
}

pub fn hls_overflow() {
    counter!(HLS_OVERFLOWS).increment(1);
}

pub fn limited(kind: &'static str) {
    counter!(LIMITED, "kind" => kind).increment(1);
}

pub(crate) fn leader_call() {
    counter!(LEADER_CALLS).increment(1);
}

pub fn records_read(count: usize) {
    counter!(RECORDS_READ).increment(count as u64);
}

pub(crate) fn leader_call_attempt() {
    counter!(LEADER_CALL_ATTEMPTS).increment(1);
}
