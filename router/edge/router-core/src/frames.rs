//! The WebSocket frames that the server sends (`docs/api/websocket.md`).

use crate::{
    dto::{AuctionBody, ChatBody, ChatSettingsBody, EventBody, MediaBody, VerdictBody},
    http::problem::Problem,
    user_summary::UserSummary,
    viewer_state::{ClipBody, OwnStanding, RecordingBody, SaleTerms},
};
use axum::extract::ws::Utf8Bytes;
use serde::Serialize;
use utoipa::ToSchema;

/// The show to which an ended one leads.
#[derive(Clone, PartialEq, Eq, Serialize, ToSchema)]
pub struct NextShow {
    pub id: String,
    pub title: String,
    pub seller: String,
    /// Absent for a guest.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seller_name: Option<String>,
    /// Unix milliseconds. Absent if the show is live.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub start_at_ms: Option<u64>,
}

/// A lot that is new, has changed or has moved.
#[derive(Serialize, ToSchema)]
pub struct PlacedLot<'a> {
    /// The lot's position in the new list.
    #[schema(value_type = u32)]
    pub index: usize,
    pub lot: &'a api::Lot,
}

/// A user whose chat messages were removed, or whose name was erased.
#[derive(Clone, Serialize, ToSchema)]
pub struct RedactedUser {
    /// User id.
    pub from: String,
    /// Applies to the messages whose `at_ms` is at most this.
    pub until_ms: u64,
    /// The messages stay, without their `name`.
    pub name_only: bool,
}

/// A WebSocket frame sent by the server.
#[derive(Serialize, ToSchema)]
#[serde(tag = "t", rename_all = "lowercase")]
pub enum ServerFrame<'a> {
    /// The greeting, and the response to the client's `hello`. `s` is the edge's monotonic clock in milliseconds.
    Hello {
        node: u64,
        region: &'a str,
        #[serde(skip_serializing_if = "Option::is_none")]
        user: Option<api::User>,
        s: f64,
        /// The edge's wall clock at `s`, in Unix milliseconds.
        #[schema(required = false)]
        unix_ms: u64,
        /// The base URL for `/hls/`, or empty for this edge's own. Absent from releases without HLS.
        #[schema(required = false)]
        hls_base_url: &'a str,
        /// Base URLs of up to three other edges with room, for failover. Empty if `auth.url` is set, because their
        /// URLs are then internal.
        edges: Vec<String>,
        /// Whether this is a demo, whose nodes anyone may list. Absent from older releases.
        #[schema(required = false)]
        demo: bool,
        /// The edge's release, such as `0.7.0`. Absent before 0.7.0.
        #[schema(required = false)]
        release: &'static str,
        /// Optional client frames and fields that this edge supports.
        capabilities: &'static [&'static str],
    },
    /// Replaces the client's state of an auction. Only the seller and operators can join a draft. One also follows a
    /// `remove` event, unless there are newer events already. In state mode it replaces that event, which is then in
    /// `recent`.
    Snap {
        a: &'a str,
        epoch: u64,
        offset: u64,
        auction: AuctionBody,
        recent: Vec<EventBody>,
    },
    /// A show and its queue. Sent after `join`, and on each change. A client with `deltas` gets one again if it is more
    /// than 16 changes behind.
    Show {
        a: &'a str,
        show: &'a api::Show,
        /// Once the show has ended: its seller's next show, or else one that is on air.
        #[serde(skip_serializing_if = "Option::is_none")]
        next: Option<NextShow>,
    },
    /// A change since the previous `show` or `show_delta` frame, for a client that joined with `deltas`.
    #[serde(rename = "show_delta")]
    ShowDelta {
        a: &'a str,
        /// The new show, with an empty `lots`.
        show: &'a api::Show,
        /// The auction ids of the lots that have left the show.
        removed: Vec<&'a str>,
        /// Take these lots out of the list too, and then insert each at its index, in this order.
        placed: Vec<PlacedLot<'a>>,
        /// Once the show has ended: its seller's next show, or else one that is on air.
        #[serde(skip_serializing_if = "Option::is_none")]
        next: Option<NextShow>,
    },
    /// The show of which an auction is a lot. Sent after `join`, even one refused as `not_open`, and on each change.
    Lot {
        a: &'a str,
        /// Absent if the draft has left its show.
        #[serde(skip_serializing_if = "Option::is_none")]
        show: Option<&'a str>,
        #[serde(skip_serializing_if = "Option::is_none")]
        show_title: Option<&'a str>,
    },
    /// The response to a `join` with `epoch` and `offset`, if the missed events follow.
    Resumed { a: &'a str, epoch: u64, offset: u64 },
    /// An auction's next event. In large rooms, events other than a close are delayed for up to 50 ms.
    Event { a: &'a str, event: EventBody },
    /// An auction that is not yet live was edited.
    Changed { a: &'a str, auction: AuctionBody },
    /// An auction's current price, in state mode or for a client that has fallen behind and is about to get a `snap`.
    State {
        a: &'a str,
        price: u64,
        /// Minimum next bid.
        least: u64,
        #[serde(skip_serializing_if = "Option::is_none")]
        leader: Option<&'a str>,
        #[serde(skip_serializing_if = "Option::is_none")]
        ends_at: Option<u64>,
        seq: u64,
        /// State mode only: the number of accepted bids.
        #[serde(skip_serializing_if = "Option::is_none")]
        bids: Option<u64>,
        /// State mode only: the newest unseen bids and all unseen events of other types, oldest first.
        #[serde(skip_serializing_if = "Option::is_none")]
        events: Option<Vec<EventBody>>,
    },
    /// State mode: everything that changed in a room since the previous batch. `snap`, `verdict`, `problem`, `pong`,
    /// `terms`, `standing` and `ended` are never batched.
    Batch {
        a: &'a str,
        /// Server frames, to be handled in order.
        #[schema(value_type = Vec<Object>)]
        frames: Vec<&'a serde_json::value::RawValue>,
    },
    /// The shard clock read `now` (± `err_ms`) when the edge's monotonic clock read `s`. `held` means that it is
    /// stalled. Sent after `join`, every 2 s (30 s in state mode), and when the deadline changes or the clock stalls or
    /// resumes.
    Clock {
        a: &'a str,
        now: u64,
        #[serde(skip_serializing_if = "Option::is_none")]
        ends_at: Option<u64>,
        s: f64,
        err_ms: u32,
        held: bool,
        /// One-way delay from this edge to the shard's leader. Absent if the leader is on the same network.
        #[serde(skip_serializing_if = "Option::is_none")]
        delay_ms: Option<u32>,
    },
    /// The response to a `bid`: the shard's `verdict`, or a `problem` if the edge refused the bid or got no decision.
    Verdict {
        a: &'a str,
        id: &'a str,
        #[serde(skip_serializing_if = "Option::is_none")]
        verdict: Option<VerdictBody>,
        #[serde(skip_serializing_if = "Option::is_none")]
        problem: Option<Problem>,
    },
    /// A chat message. From 200 viewers, a client gets a sample of 15 messages a second, plus its own, the seller's and
    /// the moderators'.
    Chat { a: &'a str, chat: ChatBody },
    /// To the sender of a repeated chat message: it is among the room's last 200, and is not broadcast again.
    Posted { a: &'a str, id: &'a str },
    /// The latest users whose chat messages or names must no longer be shown.
    Redacted { a: &'a str, users: Vec<RedactedUser> },
    /// A chat message was deleted.
    Gone { a: &'a str, chat_epoch: u64, cseq: u64 },
    /// The chat's moderation settings. Sent after `join`, and on each change.
    #[serde(rename = "house")]
    ChatSettings {
        a: &'a str,
        #[serde(rename = "house")]
        settings: ChatSettingsBody,
    },
    /// The size of the audience, in which a signed-in user counts once per edge. Sent at most once a second. A new
    /// count can wait for the room's next frame, for 10 ms per viewer and at most 10 s.
    Counts {
        a: &'a str,
        viewers: u64,
        /// Estimated number of unique viewers so far.
        #[serde(skip_serializing_if = "Option::is_none")]
        unique_viewers: Option<u64>,
        #[serde(skip_serializing_if = "Option::is_none")]
        came: Option<u64>,
        /// Whether the hidden reserve is met. Absent if there is no reserve.
        #[serde(skip_serializing_if = "Option::is_none")]
        reserve_met: Option<bool>,
    },
    /// Reaction totals across all viewers, at most once a second. They restart after a failover.
    Felt {
        a: &'a str,
        heart: u64,
        clap: u64,
        fire: u64,
        wow: u64,
    },
    /// Display names of the seller and the latest bidders, by id, up to 64. An empty name was erased: forget it.
    Names {
        a: &'a str,
        names: std::collections::BTreeMap<&'a str, &'a str>,
    },
    /// An item's images and videos that are ready, in display order. Sent after `watch`, and on each change.
    Media {
        a: &'a str,
        items: Vec<MediaBody>,
        /// For a show's lot that is a copy and has no `items`, those of its original.
        #[serde(skip_serializing_if = "Option::is_none")]
        original_items: Option<Vec<MediaBody>>,
    },
    /// A lot's shipping fees and commission. Sent after a `join` with `viewer_state`, and on each change. Until the
    /// lot starts, they can be 10 s old.
    Terms { a: &'a str, terms: SaleTerms },
    /// The signed-in user's own position. Sent after a `join` with `viewer_state`, once the auction has opened, and
    /// again after a new `snap` or a sign-in.
    Standing {
        a: &'a str,
        /// The user's id. A frame may still be on its way when a `hello` changes the user.
        user: &'a str,
        standing: OwnStanding,
    },
    /// What remains of a closed auction or an ended show, for a `join` with `viewer_state`. Sent again as it grows.
    Ended {
        a: &'a str,
        /// The reason given by the user who cancelled the auction.
        #[serde(skip_serializing_if = "Option::is_none")]
        cancel_reason: Option<&'a str>,
        /// The clip of the close, if the auction sold.
        #[serde(skip_serializing_if = "Option::is_none")]
        clip: Option<ClipBody>,
        recordings: Vec<RecordingBody>,
    },
    /// A transient notice for the signed-in user, after a `join` with `notices`. Earlier events are not reported.
    Notice {
        a: &'a str,
        user: &'a str,
        /// The same if the notice is repeated, as after another `join`.
        key: &'a str,
        /// `outbid`, `restored`, `soon`, `begun` or `won`. Later releases may add kinds.
        kind: &'a str,
        /// Its row in the user's preferences.
        #[schema(value_type = String)]
        topic: site_types::notices::NoticeTopic,
        title: &'a str,
        price: u64,
        currency: &'a str,
    },
    /// The signed-in user's summary. Sent after `watch`, and on each change.
    Summary {
        /// The user's id. A frame may still be on its way when a `hello` changes the user.
        user: &'a str,
        summary: &'a UserSummary,
    },
    /// A watched private topic changed for this user, who should fetch it again.
    Invalidate {
        /// `order`, `bidders`, `me`, `inbox` or `staff`. For `summary`, a followed seller has gone live.
        what: &'a str,
        #[serde(skip_serializing_if = "Option::is_none")]
        a: Option<&'a str>,
        /// Opaque. If it equals that of the previous frame, even one from another edge, nothing has changed.
        /// Absent when a followed seller goes live, which is not repeated after a reconnect.
        #[serde(skip_serializing_if = "Option::is_none")]
        version: Option<String>,
    },
    /// The response to a `ping`. It echoes `c`, and `s` is the edge's monotonic clock when the ping arrived.
    Pong {
        #[schema(value_type = f64)]
        c: &'a serde_json::Number,
        s: f64,
        /// For a new bidder who has joined a lot with a limit: the time that each bid waits here for its reservation.
        #[serde(skip_serializing_if = "Option::is_none")]
        reserve_ms: Option<u32>,
    },
    /// The response to a `capture`, from which a viewer computes the latency of its video.
    Capture {
        media: &'a str,
        #[serde(skip_serializing_if = "Option::is_none")]
        line: Option<CaptureBody>,
    },
    /// Reports an unparseable frame, a failed `join` or `watch` (with `a`), or a rejected chat message (with `a` and
    /// `id`).
    Problem {
        problem: Problem,
        #[serde(skip_serializing_if = "Option::is_none")]
        a: Option<&'a str>,
        #[serde(skip_serializing_if = "Option::is_none")]
        id: Option<&'a str>,
    },
}

/// Maps a viewer's RTP timestamps to capture time.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[schema(as = Capture)]
pub struct CaptureBody {
    /// RTP timestamp of a frame captured at `s`.
    pub rtp: u32,
    /// RTP ticks per second.
    pub rate: u32,
    /// The edge's monotonic clock, in milliseconds.
    pub s: f64,
    /// The frame's age at each node, origin first, including any lag of the seller's encoder.
    pub legs_ms: Vec<f64>,
    /// `true` while video is paused for lack of bandwidth and audio continues. Absent otherwise.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub paused: bool,
}

/// Serializes a frame, which cannot fail for these types.
pub fn encode(frame: &ServerFrame<'_>) -> Utf8Bytes {
    serde_json::to_string(frame).unwrap_or_else(|_| "{}".into()).into()
}
