//! A reconnecting WebSocket client. The caller joins auctions, bids and chats through a [`Socket`] handle, and receives
//! [`SocketEvent`]s. A background task handles reconnection, resumption and retries.
//!
//! ```text
//!   caller            Socket (handle)          task                      edge nodes
//!     | bid(a, 500, id) |-- Request (bounded) -->|--- {t:"bid"} --------> node 1 (crashes)
//!     |                 |                        |--- hello, join from (epoch, offset), same bid --> node 2
//!     | <--- verdict ---|<-------- oneshot ------|<-- {t:"verdict"} -----
//!     | <=== SocketEvents (bounded) =============|<-- events, clock, chat
//! ```
//!
//! One task owns all state, so that subscriptions, feed positions and pending bids are re-sent consistently after a
//! reconnect. The event channel applies backpressure instead of dropping, which would cause undetected gaps. The edge
//! handles slow clients itself. A caller that needs no events drops the receiver.
//!
//! Events are passed on as received, including duplicates and gaps, so that a test harness can see them. A gap is
//! reported and triggers a resume.

mod link;
mod open;
mod outbox;
mod task;

use crate::{
    clock::{Countdown, CountdownDisplay, EdgeClock},
    wire::{Auction, ChatMessage, Event, Problem, Show, Verdict},
};
use parking_lot::Mutex;
use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::sync::{mpsc, oneshot, watch};

/// Configuration of a [`Socket`].
#[derive(Clone, Debug)]
pub struct SocketOptions {
    /// Base URLs of the nodes (`http://host:port`), in failover order.
    pub nodes: Vec<String>,
    /// Index of the node to try first.
    pub first: usize,
    /// Bearer token, or `None` for an anonymous viewer.
    pub token: Option<String>,
    /// Ping interval. Pings also sample the clock offset.
    pub ping_every: Duration,
    /// The connection counts as dead after this long without a message.
    pub silence_max: Duration,
    /// Connect timeout.
    pub connect_max: Duration,
    /// Initial reconnect backoff, doubled after each failure.
    pub backoff_min: Duration,
    /// Maximum reconnect backoff. Every delay is jittered.
    pub backoff_max: Duration,
    /// A bid without a response is re-sent after this long. The edge responds within 5 s.
    pub resend_after: Duration,
    /// A bid without a verdict fails with [`BidError::Unknown`] after this long.
    pub bid_patience: Duration,
    /// Capacity of the request queue from the handles to the task.
    pub asks_max: usize,
    /// Maximum number of bids awaiting a verdict.
    pub bids_max: usize,
    /// Capacity of the [`SocketEvents`] channel.
    pub notices_max: usize,
    /// RNG seed for jitter.
    pub seed: u64,
}

impl Default for SocketOptions {
    fn default() -> SocketOptions {
        SocketOptions {
            nodes: Vec::new(),
            first: 0,
            token: None,
            ping_every: Duration::from_secs(1),
            silence_max: Duration::from_secs(3),
            connect_max: Duration::from_secs(2),
            backoff_min: Duration::from_millis(20),
            backoff_max: Duration::from_secs(2),
            resend_after: Duration::from_secs(6),
            bid_patience: Duration::from_secs(15),
            asks_max: 64,
            bids_max: 256,
            notices_max: 1024,
            seed: rand::random(),
        }
    }
}

/// A position in an auction's event feed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Position {
    /// Feed epoch.
    pub epoch: u64,
    /// Sequence number of the last event received.
    pub offset: u64,
}

/// Why a bid has no verdict.
#[derive(Clone, Debug, thiserror::Error)]
pub enum BidError {
    /// The edge rejected the bid before it reached a shard: unauthenticated, rate-limited or malformed.
    #[error("refused: {}", .0.code)]
    Refused(Box<Problem>),
    /// The bid may or may not have been accepted. It is safe to retry with the same id.
    #[error("outcome unknown")]
    Unknown,
    /// Too many bids are pending on this socket. This one was not sent.
    #[error("too many bids are pending")]
    Full,
    /// The socket is closed. The outcome of an in-flight bid is unknown.
    #[error("the socket is closed")]
    Closed,
}

/// An event from a [`Socket`].
#[derive(Clone, Debug)]
pub enum SocketEvent {
    /// A connection was established.
    Opened {
        /// Node id.
        node: u64,
        /// The node's region.
        region: String,
        /// When the socket observed it.
        at: Instant,
    },
    /// The connection was lost. The socket reconnects unless `last` is set.
    Lost {
        /// The close code, if the edge sent one.
        code: Option<u16>,
        /// Whether the socket gives up, because reconnecting with the same token or request would fail again.
        last: bool,
        /// When the socket observed it.
        at: Instant,
    },
    /// A join was sent.
    Joining {
        /// Auction id.
        a: String,
        /// The position to resume from.
        from: Option<Position>,
        /// When the socket observed it.
        at: Instant,
    },
    /// A snapshot, which replaces the caller's state of the auction.
    Snap {
        /// Auction id.
        a: String,
        /// The snapshot's feed position.
        position: Position,
        /// The auction at that position.
        auction: Box<Auction>,
        /// The latest events up to that position, for display.
        recent: Vec<Event>,
        /// When the socket observed it.
        at: Instant,
    },
    /// The subscription resumed without a snapshot.
    Resumed {
        /// Auction id.
        a: String,
        /// Events after this position follow.
        position: Position,
        /// When the socket observed it.
        at: Instant,
    },
    /// An event, as received.
    Event {
        /// Auction id.
        a: String,
        /// The event.
        event: Box<Event>,
        /// When the socket observed it.
        at: Instant,
    },
    /// Events are missing between `have` and `got`. The socket resumes from `have`.
    Gap {
        /// Auction id.
        a: String,
        /// The last sequence number received in order.
        have: u64,
        /// The sequence number that arrived instead.
        got: u64,
    },
    /// The auction's definition changed.
    Changed {
        /// Auction id.
        a: String,
        /// The updated auction.
        auction: Box<Auction>,
    },
    /// The latest values, sent instead of events to a slow client, and after the events of each update in state mode.
    State {
        /// Auction id.
        a: String,
        /// Visible price.
        price: u64,
        /// Minimum next bid.
        min_next_bid: u64,
        /// The auction's version.
        seq: u64,
    },
    /// A reading of the shard clock. [`Socket::countdown`] already reflects it.
    Clock {
        /// Auction id.
        a: String,
        /// The updated countdown.
        countdown: Countdown,
        /// When the socket observed it.
        at: Instant,
    },
    /// A chat message.
    Chat {
        /// Auction id.
        a: String,
        /// The message.
        line: ChatMessage,
        /// When the socket observed it.
        at: Instant,
    },
    /// The viewer count.
    Counts {
        /// Auction id.
        a: String,
        /// Number of viewers.
        viewers: u64,
    },
    /// The edge rejected a message other than a pending bid.
    Problem {
        /// The error.
        problem: Box<Problem>,
        /// The auction that the message named.
        a: Option<String>,
        /// The message's id.
        id: Option<String>,
    },
}

/// A socket's events, in order. The socket keeps working if this is dropped.
pub type SocketEvents = mpsc::Receiver<SocketEvent>;

/// A request from a handle to the task.
enum Request {
    Join {
        a: String,
        from: Option<Position>,
        mode: Option<&'static str>,
    },
    Leave {
        a: String,
    },
    Bid {
        a: String,
        id: String,
        amount: u64,
        reply: oneshot::Sender<Result<Verdict, BidError>>,
    },
    Chat {
        a: String,
        id: String,
        text: String,
    },
    Reconnect,
}

/// An auction's latest `clock` frame.
struct RoomClock {
    countdown: Countdown,
    /// The one-way delay from the edge to the leader. `None` if the frame came from an earlier connection.
    delay_ms: Option<u32>,
}

/// State that the task updates and the handles read.
#[derive(Default)]
struct Shared {
    edge: EdgeClock,
    countdowns: BTreeMap<String, RoomClock>,
    shows: BTreeMap<String, watch::Sender<Option<Show>>>,
    node: Option<u64>,
}

impl Shared {
    /// Discards the measurements of the previous connection, whose edge had its own clock and distance.
    fn forget_edge(&mut self) {
        self.edge.clear();
        self.countdowns.values_mut().for_each(|clock| clock.delay_ms = None);
    }
}

/// A handle to a socket. Cheap to clone. The socket closes when the last handle is dropped.
#[derive(Clone)]
pub struct Socket {
    requests: mpsc::Sender<Request>,
    shared: Arc<Mutex<Shared>>,
    t0: Instant,
}

impl Socket {
    /// Opens a socket. It connects and reconnects in the background for as long as a handle exists.
    #[must_use]
    pub fn open(options: SocketOptions) -> (Socket, SocketEvents) {
        let (requests, inbox) = mpsc::channel(options.asks_max.max(1));
        let (notices, receiver) = mpsc::channel(options.notices_max.max(1));
        let (shared, t0) = (Arc::new(Mutex::new(Shared::default())), Instant::now());
        tokio::spawn(task::Task::new(options, inbox, notices, shared.clone(), t0).run());
        (Socket { requests, shared, t0 }, receiver)
    }

    /// Subscribes to an auction. The subscription survives reconnects. A join that the edge refuses as `busy` for a
    /// minute ends with a [`SocketEvent::Problem`] of code `timeout`, and waits for the next connection or call.
    pub async fn join(&self, auction: &str) {
        self.request_join(auction, None, None).await;
    }

    /// Subscribes to an auction, resuming after `position`.
    pub async fn join_from(&self, auction: &str, position: Position) {
        self.request_join(auction, Some(position), None).await;
    }

    /// Subscribes in state mode, optionally resuming after `from`. At most four times a second the socket yields a
    /// [`SocketEvent::Event`] for the newest few bids and for every other event, and then a [`SocketEvent::State`].
    /// Skipped bids are not a [`SocketEvent::Gap`]. A node without state mode sends every event and no state.
    pub async fn join_state(&self, auction: &str, from: Option<Position>) {
        self.request_join(auction, from, Some("state")).await;
    }

    /// Subscribes to a show, and returns its latest version. Each lot's [`SocketEvent`]s follow under the lot's id. Chat
    /// and the viewer count use the show's id. The subscription survives reconnects, until [`Socket::leave`].
    pub async fn join_show(&self, show: &str) -> watch::Receiver<Option<Show>> {
        let latest = self.shared.lock().shows.entry(show.into()).or_default().subscribe();
        self.request_join(show, None, None).await;
        latest
    }

    async fn request_join(&self, auction: &str, from: Option<Position>, mode: Option<&'static str>) {
        let a = auction.into();
        let _ = self.requests.send(Request::Join { a, from, mode }).await;
    }

    /// Unsubscribes from an auction or a show.
    pub async fn leave(&self, auction: &str) {
        let _ = self.requests.send(Request::Leave { a: auction.into() }).await;
    }

    /// Places a bid and waits for its verdict, retrying with the same id across reconnects. A rejected bid is a verdict
    /// with `ok: false`.
    ///
    /// # Errors
    /// [`BidError`] says why there is no verdict.
    pub async fn bid(&self, auction: &str, amount: u64, id: &str) -> Result<Verdict, BidError> {
        let (reply, verdict) = oneshot::channel();
        let request = Request::Bid {
            a: auction.into(),
            id: id.into(),
            amount,
            reply,
        };
        self.requests.send(request).await.map_err(|_| BidError::Closed)?;
        verdict.await.unwrap_or(Err(BidError::Closed))
    }

    /// Sends a chat message. It is re-sent with the same id after 2 s, a reconnect or a new chat epoch, until the room
    /// has it. A message that is refused, or is unconfirmed after 20 s (code `timeout`), ends with a
    /// [`SocketEvent::Problem`] that has its id. It is safe to send it again with that id.
    pub async fn chat(&self, auction: &str, id: &str, text: &str) {
        let _ = self
            .requests
            .send(Request::Chat {
                a: auction.into(),
                id: id.into(),
                text: text.into(),
            })
            .await;
    }

    /// Drops the connection and connects to the next node, to simulate a network failure.
    pub async fn reconnect(&self) {
        let _ = self.requests.send(Request::Reconnect).await;
    }

    /// The node that this socket is connected to.
    #[must_use]
    pub fn node(&self) -> Option<u64> {
        self.shared.lock().node
    }

    /// An auction's current countdown, and the edge clock needed to display it.
    #[must_use]
    pub fn countdown(&self, auction: &str) -> Option<(Countdown, EdgeClock)> {
        let shared = self.shared.lock();
        shared
            .countdowns
            .get(auction)
            .map(|clock| (clock.countdown, shared.edge.clone()))
    }

    /// The time left to send a bid that reaches the leader before the deadline, which is what the web app displays.
    /// `None` without a deadline, and until this connection has received a pong and the auction's clock.
    #[must_use]
    pub fn time_to_bid(&self, auction: &str) -> Option<CountdownDisplay> {
        let shared = self.shared.lock();
        let clock = shared.countdowns.get(auction)?;
        clock.countdown.time_to_bid(&shared.edge, clock.delay_ms?, self.time())
    }

    /// Local time in ms on this socket's scale, which is the `t` for [`Countdown::shown`].
    #[must_use]
    pub fn time(&self) -> f64 {
        ms(self.t0, Instant::now())
    }

    /// Whether the socket has given up.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        self.requests.is_closed()
    }
}

fn ms(from: Instant, to: Instant) -> f64 {
    to.saturating_duration_since(from).as_secs_f64() * 1e3
}
