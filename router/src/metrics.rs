//! The edge's metrics: names, units, descriptions and recording functions.

use metrics::{Counter, Histogram, counter, describe_counter, describe_gauge, describe_histogram, gauge, histogram};
use std::{sync::LazyLock, time::Duration};

const SOCKETS: &str = "rushroom_edge_sockets";
const CONNECTIONS: &str = "rushroom_edge_connections_total";
const CLOSES: &str = "rushroom_edge_closes_total";
const ROOMS: &str = "rushroom_edge_rooms";
const RESUBSCRIBES: &str = "rushroom_edge_feed_resubscriptions_total";
const ENCODED: &str = "rushroom_edge_encoded_frames_total";
const SENT: &str = "rushroom_edge_sent_frames_total";
const LAG_SNAPSHOTS: &str = "rushroom_edge_viewer_snapshots_total";
const CHAT_SKIPPED: &str = "rushroom_edge_chat_skipped_total";
const BIDS: &str = "rushroom_edge_bids_total";
const ADMISSION_WAIT: &str = "rushroom_edge_admission_wait_seconds";
const BID_TIME: &str = "rushroom_edge_bid_seconds";
const LOCAL_VERDICTS: &str = "rushroom_edge_bids_answered_locally_total";
const BIDS_SHED: &str = "rushroom_edge_bids_shed_total";
const THROTTLES: &str = "rushroom_edge_socket_yields_total";
const SHARD_REQUESTS: &str = "rushroom_edge_shard_requests_total";
const PROBLEMS: &str = "rushroom_edge_problems_total";
const SIGN_INS_FAILED: &str = "rushroom_edge_sign_ins_failed_total";
const LIMITED: &str = "rushroom_edge_limited_total";
const INDEX_UPDATES: &str = "rushroom_edge_account_index_updates_total";
const PUSHES: &str = "rushroom_edge_pushes_total";
const REDIS_ERRORS: &str = "rushroom_edge_redis_errors_total";
const MEDIA_JOBS: &str = "rushroom_edge_media_jobs_total";
const VIDEO_LATENCY: &str = "rushroom_edge_video_latency_seconds";
const HLS_REQUESTS: &str = "rushroom_edge_hls_requests_total";
const HLS_OVERFLOWS: &str = "rushroom_edge_hls_overflows_total";

// Handles of the series that every bid updates, because a lookup hashes the name and takes a lock.
static SENT_FRAMES: LazyLock<Counter> = LazyLock::new(|| counter!(SENT));
static ACCEPTED_BIDS: LazyLock<Counter> = LazyLock::new(|| counter!(BIDS, "outcome" => "accepted"));
static SHARD_VERDICTS: LazyLock<Counter> = LazyLock::new(|| counter!(SHARD_REQUESTS, "answer" => "verdict"));
static BID_TIMES: LazyLock<Histogram> = LazyLock::new(|| histogram!(BID_TIME));
static ADMISSION_WAITS: LazyLock<Histogram> = LazyLock::new(|| histogram!(ADMISSION_WAIT));

/// Deprecated metric names, each with the metric that `/metrics` also exports under that name.
pub const ALIASES: &[(&str, &str)] = &[
    ("rushroom_edge_refollows_total", RESUBSCRIBES),
    ("rushroom_edge_gate_wait_seconds", ADMISSION_WAIT),
    ("rushroom_edge_bids_settled_total", LOCAL_VERDICTS),
    ("rushroom_edge_bids_turned_away_total", BIDS_SHED),
    ("rushroom_edge_gave_way_total", THROTTLES),
    ("rushroom_edge_asks_total", SHARD_REQUESTS),
    ("rushroom_edge_ties_total", INDEX_UPDATES),
    ("rushroom_edge_commons_failed_total", REDIS_ERRORS),
    ("rushroom_edge_goods_total", MEDIA_JOBS),
    ("rushroom_edge_seen_delay_seconds", VIDEO_LATENCY),
];

/// Registers the metric descriptions. Called once by `node`.
pub fn describe() {
    commerce::metrics::describe();
    describe_gauge!(SOCKETS, "WebSockets open at this edge");
    describe_counter!(
        CONNECTIONS,
        "HTTP connections by outcome (fate): accepted, turned_away (limit reached) or silent (no request in time)"
    );
    describe_counter!(CLOSES, "WebSockets closed by the edge, by close code");
    describe_gauge!(ROOMS, "Auctions with a feed at this edge");
    describe_counter!(
        RESUBSCRIBES,
        "Feed resubscriptions, by whether events were missed (gap)"
    );
    describe_counter!(ENCODED, "Frames encoded for rooms (each is shared by all viewers)");
    describe_counter!(SENT, "Frames sent to viewers");
    describe_counter!(LAG_SNAPSHOTS, "Snapshots sent to viewers that lagged too far");
    describe_counter!(CHAT_SKIPPED, "Chat messages skipped for slow viewers");
    describe_counter!(
        BIDS,
        "Bids by outcome: accepted, a rejection code, timeout, unavailable"
    );
    describe_counter!(
        LOCAL_VERDICTS,
        "Bids answered from the local replica or room: definitively too low or too late, or a retry"
    );
    describe_counter!(BIDS_SHED, "Bids shed with busy by admission control");
    describe_counter!(
        THROTTLES,
        "Times a pipelining WebSocket client was throttled because of scheduler lag"
    );
    describe_histogram!(
        ADMISSION_WAIT,
        "Time that bids waited for an admission permit before being sent to the leader"
    );
    describe_histogram!(BID_TIME, "Bid latency from arrival at the edge to the verdict");
    describe_counter!(
        SHARD_REQUESTS,
        "Requests to shards by reply (answer); only verdict in a stable cluster"
    );
    describe_counter!(SIGN_INS_FAILED, "Failed sign-ins by provider and reason");
    describe_counter!(PROBLEMS, "HTTP error responses by code");
    describe_counter!(LIMITED, "Requests refused by a rate limit, by kind");
    describe_histogram!(
        VIDEO_LATENCY,
        "Video latency reported by viewers, by leg: uplink, hops, receive, buffer, decode, display, whole (their sum), hammer (age of the displayed frame at the close)"
    );
    describe_hls();
    describe_background_tasks();
    initialize();
}

fn describe_hls() {
    describe_counter!(
        HLS_REQUESTS,
        "HLS requests for live streams by source: cache, coalesced (joined a fetch), origin (started a fetch) or shed (too many held)"
    );
    describe_counter!(
        HLS_OVERFLOWS,
        "WHEP offers refused so that the spectator plays HLS and leaves the reserved SFU capacity to bidders"
    );
}

fn describe_background_tasks() {
    describe_counter!(
        MEDIA_JOBS,
        "Image and video jobs on this node, by outcome (fate): ready, refused (permanent), failed (will be retried), put_off (store unreachable)"
    );
    describe_counter!(
        REDIS_ERRORS,
        "Failed Redis requests by purpose (about): limits, denied (revocations), viewers, chat"
    );
    describe_counter!(
        PUSHES,
        "Push notifications by outcome (fate): sent, gone (subscription expired), refused (by the push service), lost (retries exhausted), full (queue overflow)"
    );
    describe_counter!(
        INDEX_UPDATES,
        "Updates of users' auction indexes by outcome (fate): said (applied), again (retried), lost (retries exhausted), full (queue overflow)"
    );
}

fn initialize() {
    // Start at zero, so that an alert on a counter's increase catches the first increment.
    counter!(CONNECTIONS, "fate" => "turned_away").increment(0);
    for outcome in ["accepted", "busy", "timeout", "unavailable"] {
        counter!(BIDS, "outcome" => outcome).increment(0);
    }
    for kind in ["bid", "command"] {
        counter!(LIMITED, "kind" => kind).increment(0);
    }
    counter!(CLOSES, "code" => "4503").increment(0);
    counter!(HLS_REQUESTS, "source" => "shed").increment(0);
    for unlabelled in [ENCODED, SENT, LAG_SNAPSHOTS, HLS_OVERFLOWS] {
        counter!(unlabelled).increment(0);
    }
    gauge!(SOCKETS).set(0.0);
    gauge!(ROOMS).set(0.0);
}

pub(crate) fn index_update(outcome: &'static str) {
    counter!(INDEX_UPDATES, "fate" => outcome).increment(1);
}

pub(crate) fn media_job(outcome: &'static str) {
    counter!(MEDIA_JOBS, "fate" => outcome).increment(1);
}

pub(crate) fn redis_error(operation: &'static str) {
    counter!(REDIS_ERRORS, "about" => operation).increment(1);
}

pub(crate) fn push(outcome: &'static str) {
    counter!(PUSHES, "fate" => outcome).increment(1);
}

pub(crate) fn sockets(n: usize) {
    gauge!(SOCKETS).set(n as f64);
}

pub(crate) fn connection(outcome: &'static str) {
    counter!(CONNECTIONS, "fate" => outcome).increment(1);
}

pub(crate) fn closed(code: u16) {
    counter!(CLOSES, "code" => code.to_string()).increment(1);
}

pub(crate) fn rooms(n: usize) {
    gauge!(ROOMS).set(n as f64);
}

pub(crate) fn feed_resubscribed(gap: bool) {
    counter!(RESUBSCRIBES, "gap" => if gap { "yes" } else { "no" }).increment(1);
}

pub(crate) fn encoded() {
    counter!(ENCODED).increment(1);
}

pub(crate) fn sent(n: u64) {
    SENT_FRAMES.increment(n);
}

pub(crate) fn fell_behind() {
    counter!(LAG_SNAPSHOTS).increment(1);
}

pub(crate) fn chat_skipped(n: u64) {
    counter!(CHAT_SKIPPED).increment(n);
}

pub(crate) fn bid(outcome: &'static str, duration: Duration) {
    match outcome {
        "accepted" => ACCEPTED_BIDS.increment(1),
        _ => counter!(BIDS, "outcome" => outcome).increment(1),
    }
    BID_TIMES.record(duration.as_secs_f64());
}

pub(crate) fn admission_wait(waited: Duration) {
    ADMISSION_WAITS.record(waited.as_secs_f64());
}

pub(crate) fn local_verdict() {
    counter!(LOCAL_VERDICTS).increment(1);
}

pub(crate) fn bid_shed() {
    counter!(BIDS_SHED).increment(1);
}

pub(crate) fn socket_throttled() {
    counter!(THROTTLES).increment(1);
}

pub(crate) fn shard_reply(reply: &'static str) {
    match reply {
        "verdict" => SHARD_VERDICTS.increment(1),
        _ => counter!(SHARD_REQUESTS, "answer" => reply).increment(1),
    }
}

pub(crate) fn login_failed(provider: &str, code: &'static str) {
    // The provider comes from the configuration, so clients cannot inflate label cardinality.
    counter!(SIGN_INS_FAILED, "provider" => provider.to_owned(), "reason" => code).increment(1);
}

pub(crate) fn problem(code: &'static str) {
    counter!(PROBLEMS, "code" => code).increment(1);
}

pub(crate) fn video_latency(leg: &'static str, duration: Duration) {
    histogram!(VIDEO_LATENCY, "leg" => leg).record(duration.as_secs_f64());
}

pub(crate) fn hls_request(source: &'static str) {
    counter!(HLS_REQUESTS, "source" => source).increment(1);
}

pub(crate) fn hls_overflow() {
    counter!(HLS_OVERFLOWS).increment(1);
}

pub(crate) fn limited(kind: &'static str) {
    counter!(LIMITED, "kind" => kind).increment(1);
}
