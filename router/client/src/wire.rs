//! Types of the HTTP and WebSocket protocols described in `docs/api/`. Those that have the same shape
//! at the server come from the `api` crate.
//!
//! For forward compatibility, unknown fields are ignored and unknown messages parse as [`ServerFrame::Other`]. Hashes
//! stay strings, because the client only compares them. Amounts are in minor currency units, and "shard time" is
//! milliseconds on the shard's replicated clock.

pub use api::{Auction, Reserve, Rush, Show, SoftClose, StreamLocation, User};
use serde::{Deserialize, Serialize};

/// One hash-chained change to an auction.
pub type Event = api::Event<String>;

/// The final response to a command.
pub type Verdict = api::Verdict<String>;

/// An auction's definition, as submitted by its seller.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct NewAuction {
    /// Auction id. The edge generates one if it is absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// Single-line title.
    pub title: String,
    /// Free-text description.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// ISO 4217 currency code.
    pub currency: String,
    /// Minimum first bid.
    pub start_price: u64,
    /// Bid increment table, as `[from price, increment]` rows.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub increments: Option<Vec<[u64; 2]>>,
    /// Reserve price, hidden until it is met.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reserve: Option<u64>,
    /// Initial length of the countdown.
    pub duration_ms: u64,
    /// The rush rule, if enabled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rush: Option<Rush>,
    /// The soft close rule, if enabled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub soft_close: Option<SoftClose>,
    /// Whether guests may bid.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub guests: Option<bool>,
    /// Whether the countdown pauses while the live stream is down.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pause_without_stream: Option<bool>,
    /// Buy-now price: a bid of this amount wins immediately.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub buy_now: Option<u64>,
    /// Whether bidders need the seller's approval.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub approval: Option<bool>,
}

/// A chat message.
#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(default)]
pub struct ChatMessage {
    /// Messages are ordered only within one chat epoch.
    pub chat_epoch: u64,
    /// Sequence number within the epoch.
    pub cseq: u64,
    /// The sender's user id.
    pub from: String,
    /// The sender's display name.
    pub name: String,
    /// Message id chosen by the sender.
    pub id: String,
    /// The text.
    pub text: String,
}

/// RFC 9457 problem details, with a machine-readable code.
#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Problem {
    /// A rejection reason, or `bad_request`, `too_large`, `unsupported`, `timeout` or `unavailable`.
    pub code: String,
    /// HTTP status.
    pub status: u16,
    /// Human-readable summary.
    pub title: String,
    /// Human-readable explanation.
    pub detail: String,
    /// The verdict, if a shard rejected the command.
    pub verdict: Option<Verdict>,
    /// With `busy`, how long to wait before retrying with the same key.
    pub retry_after_ms: Option<u64>,
}

impl Problem {
    /// Whether the outcome is still open. If so, retry with the same key instead of reporting a rejection.
    #[must_use]
    pub fn is_open(&self) -> bool {
        matches!(
            self.code.as_str(),
            "timeout" | "unavailable" | "busy" | "awaiting_restore" | ""
        )
    }
}

/// A page of a list.
#[derive(Clone, PartialEq, Eq, Debug, Deserialize)]
pub struct Page<T> {
    /// The items of this page.
    pub items: Vec<T>,
    /// Start of the next page: a cursor, or a sequence number for events.
    #[serde(default)]
    pub next: Option<serde_json::Value>,
}

impl<T> Page<T> {
    /// The cursor for the next page, or `None` on the last page.
    #[must_use]
    pub fn cursor(&self) -> Option<&str> {
        self.next.as_ref()?.as_str()
    }
}

/// The cluster as one node sees it.
#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Cluster {
    /// The responding node.
    pub me: u64,
    /// Whether this is a demo cluster, whose nodes can be stopped through the API.
    pub demo: bool,
    /// Epoch of the cluster map.
    pub epoch: u64,
    /// The nodes.
    pub nodes: Vec<ClusterNode>,
    /// The shards.
    pub shards: Vec<ClusterShard>,
    /// Live streams at the responding node.
    pub streams: Vec<ClusterStream>,
}

impl Cluster {
    /// The leader of `shard`, as known to the responding node.
    #[must_use]
    pub fn leader(&self, shard: u32) -> Option<u64> {
        self.shards.iter().find(|s| s.id == shard).and_then(|s| s.leader)
    }
}

/// A node of the cluster.
#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(default)]
pub struct ClusterNode {
    /// Node id.
    pub id: u64,
    /// Failure domain.
    pub zone: String,
    /// Media region.
    pub region: String,
    /// Base URL for clients.
    pub http: String,
    /// Whether the responding node receives its heartbeats.
    pub alive: bool,
    /// Relative share of shards.
    pub weight: u32,
}

/// A shard, with the state of the responding node's replica.
#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(default)]
pub struct ClusterShard {
    /// Shard id.
    pub id: u32,
    /// The leader's node id.
    pub leader: Option<u64>,
    /// The local replica's Raft term.
    pub term: Option<u64>,
    /// The nodes that hold a replica.
    pub replicas: Vec<u64>,
    /// Number of live auctions.
    pub auctions_live: u64,
    /// Shard time at the local replica.
    pub now: Option<u64>,
    /// Total real time that the shard clock did not count because of stalls.
    pub held_total_ms: Option<u64>,
    /// The local replica's Raft role.
    pub role: Option<String>,
    /// The local replica's applied log index.
    pub applied: Option<u64>,
    /// Auctions whose command queues were backlogged at the start of recent leader epochs.
    pub backlog: Vec<ClusterBacklog>,
}

/// An auction whose command queue was backlogged when a leader epoch began. During that epoch's grace period, its bids
/// get timestamps earlier than the shard clock.
#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(default)]
pub struct ClusterBacklog {
    /// Raft term of the leader epoch.
    pub term: u64,
    /// Number of the leader epoch within the term.
    pub turn: u32,
    /// Shard time during the grace period.
    pub base: u64,
    /// Auction id.
    pub auction: String,
    /// Shard time from which the auction's bids were timestamped.
    pub stamp: u64,
    /// The auction's version at that time.
    pub seq: u64,
}

/// A live stream at the responding node.
#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(default)]
pub struct ClusterStream {
    /// Auction id.
    pub auction: String,
    /// The origin node.
    pub node: u64,
    /// Number of viewers there.
    pub viewers: u64,
}

/// A WebSocket message from client to server.
#[derive(Clone, PartialEq, Debug, Serialize)]
#[serde(tag = "t", rename_all = "lowercase")]
pub enum ClientFrame<'a> {
    /// Authenticates the connection.
    Hello {
        /// Bearer token.
        token: &'a str,
    },
    /// Subscribes to an auction.
    Join {
        /// Auction id.
        a: &'a str,
        /// Feed epoch to resume in.
        #[serde(skip_serializing_if = "Option::is_none")]
        epoch: Option<u64>,
        /// Sequence number to resume after.
        #[serde(skip_serializing_if = "Option::is_none")]
        offset: Option<u64>,
    },
    /// Unsubscribes from an auction.
    Leave {
        /// Auction id.
        a: &'a str,
    },
    /// Places a bid.
    Bid {
        /// Auction id.
        a: &'a str,
        /// The idempotency key.
        id: &'a str,
        /// Amount in minor units.
        amount: u64,
        /// The latest shard time that the client had seen when it first sent this key.
        #[serde(skip_serializing_if = "Option::is_none")]
        sent: Option<u64>,
    },
    /// Sends a chat message.
    Chat {
        /// Auction id.
        a: &'a str,
        /// Message id, for deduplication.
        id: &'a str,
        /// The text.
        text: &'a str,
    },
    /// Requests the edge's time.
    Ping {
        /// Echoed in the pong.
        c: u64,
    },
}

/// A WebSocket message from server to client.
#[derive(Clone, PartialEq, Debug, Deserialize)]
#[serde(tag = "t", rename_all = "lowercase")]
pub enum ServerFrame {
    /// Identifies the node and the signed-in user.
    Hello {
        /// Node id.
        node: u64,
        /// The node's region.
        #[serde(default)]
        region: String,
        /// The user, once authenticated.
        user: Option<User>,
        /// The edge's time.
        s: f64,
    },
    /// A snapshot, which replaces the client's state of the auction.
    Snap {
        /// Auction id.
        a: String,
        /// Feed epoch.
        epoch: u64,
        /// Sequence number of the snapshot.
        offset: u64,
        /// The auction at that version.
        auction: Box<Auction>,
        /// The newest events up to `offset`.
        #[serde(default)]
        recent: Vec<Event>,
    },
    /// The subscription resumed without a snapshot.
    Resumed {
        /// Auction id.
        a: String,
        /// Feed epoch.
        epoch: u64,
        /// Events after this sequence number follow.
        offset: u64,
    },
    /// The next event.
    Event {
        /// Auction id.
        a: String,
        /// The event.
        event: Box<Event>,
    },
    /// The auction's definition changed before it went live.
    Changed {
        /// Auction id.
        a: String,
        /// The updated auction.
        auction: Box<Auction>,
    },
    /// The latest values, sent when events were coalesced for a slow client. A snapshot follows.
    State {
        /// Auction id.
        a: String,
        /// Visible price.
        price: u64,
        /// Minimum next bid.
        #[serde(rename = "least")]
        min_next_bid: u64,
        /// The leading bidder.
        leader: Option<String>,
        /// The deadline.
        ends_at: Option<u64>,
        /// The auction's version.
        seq: u64,
    },
    /// At edge time `s` the shard's clock read `now`.
    Clock {
        /// Auction id.
        a: String,
        /// Shard time.
        now: u64,
        /// The deadline.
        ends_at: Option<u64>,
        /// Edge time of the reading.
        s: f64,
        /// Error bound of the reading.
        err_ms: f64,
        /// Whether the shard clock is stalled.
        held: bool,
    },
    /// The response to a bid.
    Verdict {
        /// Auction id.
        a: String,
        /// The bid's idempotency key.
        id: String,
        /// The shard's verdict.
        verdict: Option<Verdict>,
        /// Set instead if the edge rejected the bid or its outcome is unknown.
        problem: Option<Problem>,
    },
    /// A chat message.
    Chat {
        /// Auction id.
        a: String,
        /// The message.
        chat: ChatMessage,
    },
    /// The viewer count.
    Counts {
        /// Auction id.
        a: String,
        /// Number of viewers.
        viewers: u64,
    },
    /// The response to a ping.
    Pong {
        /// The ping's `c`.
        c: u64,
        /// The edge's time.
        s: f64,
    },
    /// A message was malformed or rejected.
    Problem {
        /// The error.
        problem: Problem,
        /// The auction that the message named.
        a: Option<String>,
        /// The message's id.
        id: Option<String>,
    },
    /// A message type that this client does not know.
    #[serde(other)]
    Other,
}

impl ServerFrame {
    /// Parses a message.
    ///
    /// Verdicts, which dominate a busy bidder's traffic, take a fast path that avoids the buffering serde does for
    /// internally tagged enums.
    ///
    /// # Errors
    /// Fails if the text is not a valid protocol message.
    pub fn parse(text: &str) -> Result<ServerFrame, serde_json::Error> {
        #[derive(Deserialize)]
        struct VerdictFrame {
            a: String,
            id: String,
            verdict: Option<Verdict>,
            problem: Option<Problem>,
        }
        if text.starts_with(r#"{"t":"verdict","#) {
            let VerdictFrame {
                a,
                id,
                verdict,
                problem,
            } = serde_json::from_str(text)?;
            return Ok(ServerFrame::Verdict {
                a,
                id,
                verdict,
                problem,
            });
        }
        serde_json::from_str(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_frames_match_the_protocol() {
        let check = |frame: ClientFrame<'_>, text: &str| assert_eq!(serde_json::to_string(&frame).unwrap(), text);
        check(
            ClientFrame::Join {
                a: "a1",
                epoch: None,
                offset: None,
            },
            r#"{"t":"join","a":"a1"}"#,
        );
        check(
            ClientFrame::Join {
                a: "a1",
                epoch: Some(2),
                offset: Some(9),
            },
            r#"{"t":"join","a":"a1","epoch":2,"offset":9}"#,
        );
        check(
            ClientFrame::Bid {
                a: "a1",
                id: "k",
                amount: 5,
                sent: None,
            },
            r#"{"t":"bid","a":"a1","id":"k","amount":5}"#,
        );
        check(
            ClientFrame::Bid {
                a: "a1",
                id: "k",
                amount: 5,
                sent: Some(77),
            },
            r#"{"t":"bid","a":"a1","id":"k","amount":5,"sent":77}"#,
        );
        check(ClientFrame::Ping { c: 3 }, r#"{"t":"ping","c":3}"#);
    }

    #[test]
    fn unknown_messages_and_fields_are_ignored() {
        let frame: ServerFrame = serde_json::from_str(r#"{"t":"weather","mood":"fine"}"#).unwrap();
        assert_eq!(frame, ServerFrame::Other);
        let frame: ServerFrame =
            serde_json::from_str(r#"{"t":"event","a":"x","event":{"seq":4,"ty":"bid","new":1}}"#).unwrap();
        let ServerFrame::Event { event, .. } = frame else {
            panic!("{frame:?}")
        };
        assert_eq!((event.seq, event.ty.as_str(), event.amount), (4, "bid", None));
    }

    #[test]
    fn the_verdict_fast_path_matches_serde() {
        for text in [
            r#"{"t":"verdict","a":"x","id":"k","verdict":{"ok":true,"seq":3,"price":7}}"#,
            r#"{"t":"verdict","a":"x","id":"k","problem":{"code":"busy","retry_after_ms":80}}"#,
            r#"{"t":"verdict","a":"x","id":"k","new":[1]}"#,
        ] {
            let tagged: ServerFrame = serde_json::from_str(text).unwrap();
            assert!(matches!(tagged, ServerFrame::Verdict { .. }), "{text}");
            assert_eq!(ServerFrame::parse(text).unwrap(), tagged, "{text}");
        }
        assert!(ServerFrame::parse(r#"{"t":"verdict","a":1}"#).is_err());
        assert_eq!(ServerFrame::parse(r#"{"t":"weather"}"#).unwrap(), ServerFrame::Other);
    }

    #[test]
    fn only_transient_problems_are_retryable() {
        for (code, open) in [
            ("timeout", true),
            ("unavailable", true),
            ("busy", true),
            ("awaiting_restore", true),
            ("low", false),
            ("rate", false),
        ] {
            assert_eq!(
                Problem {
                    code: code.into(),
                    ..Problem::default()
                }
                .is_open(),
                open,
                "{code}"
            );
        }
    }
}
