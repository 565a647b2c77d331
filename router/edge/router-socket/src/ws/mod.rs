//! A viewer's WebSocket session, which multiplexes many auctions with bounded memory.
//!
//! A session is one task, which sleeps while its rooms' fan-out rounds write to the socket. It delegates slow work
//! (joins, bids, chat) to helper tasks, which put their results in its reply queue. After each wake-up it claims the
//! socket and writes the reply queue first, because verdicts are never dropped, and then each subscription's unread
//! frames. While a write to a slow viewer blocks, only verdicts queue up. The viewer later skips to the latest state.
//!
//! ```text
//!   client --frame--> inbound ---------> dispatch (bid) -verdict--.
//!                       |                                         v
//!                       '--spawn--> room (join) --start--> [ reply queue ] --.
//!                       fan-out round --+--socket busy--> subscriptions -----+--> connection --> client
//!                                       '--------------------------------------------^
//! ```
//!
//! Tokens are sent in frames, never in cookies, which rules out cross-site WebSocket hijacking.

pub mod command;
mod connection;
pub(crate) mod handshake;
mod inbound;
mod latency;
mod notices;
pub mod read_pacing;
mod reader;
mod reply_queue;
mod shows;
mod upgrade;
mod viewer_state;
mod watches;

use self::{command::JoinOptions, shows::JoinRole, viewer_state::ViewerState};
use auction::AuctionId;
use connection::{Connection, UpgradedStream};
use parking_lot::Mutex;
use reader::{MessageReader, Received};
use reply_queue::{Reply, ReplyQueue};
use router_auth::{Authorizer, Tokens, VerifiedToken, rate_limits::RateLimits};
use router_core::{
    frames::{ServerFrame, encode},
    metrics,
    options::Options,
    ports::Streams,
    routing::ShardRouter,
    util::{
        frame_buffer::FrameBuffer,
        rate_limit::{RateLimiter, TokenBuckets},
        time::{Uptime, wall_ms},
    },
};
use router_live::{
    auctions::{dispatch::BidDispatcher, submit::CommandSubmitter},
    chat::service::ChatService,
    room::{RoomGuard, Rooms, StartPoint, Subscription, audience::Viewer},
};
use router_watch::show_feeds::ShowFeeds;
use router_watch::{LiveUpdates, Watch};
use std::{
    collections::HashMap,
    future::poll_fn,
    net::IpAddr,
    sync::{Arc, atomic::AtomicUsize},
    task::{Context, Poll, Waker},
    time::{Duration, Instant},
};
use tokio::{
    sync::{mpsc, watch},
    time,
};
use tokio_tungstenite::tungstenite::Message;

/// State shared by all WebSocket sessions.
pub struct SocketState {
    pub admission: admission::Controller,
    pub read_pacing: read_pacing::ReadPacing,
    pub options: Arc<Options>,
    pub routes: Arc<ShardRouter>,
    pub limits: Arc<RateLimits>,
    pub tokens: Arc<Tokens>,
    pub authorizer: Arc<Authorizer>,
    pub uptime: Uptime,
    pub rooms: Arc<Rooms>,
    pub live_updates: Arc<LiveUpdates>,
    pub show_feeds: Arc<ShowFeeds>,
    pub submitter: Arc<CommandSubmitter>,
    pub bids: Arc<BidDispatcher<inbound::SocketBid>>,
    pub chat: Arc<ChatService>,
    pub streams: Arc<dyn Streams>,
    pub draining: watch::Sender<bool>,
    /// Open WebSockets.
    pub sockets: AtomicUsize,
    /// Open WebSockets per rate-limited address.
    pub address_sockets: Mutex<HashMap<IpAddr, usize>>,
    /// Limits the log lines about refused origins.
    pub refusal_log: RateLimiter<()>,
}

/// WebSocket close codes. Each tells the client whether and when to reconnect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u16)]
pub(crate) enum Close {
    /// Do not reconnect without fixing the client.
    Malformed = 4400,
    /// Authenticate again.
    Token = 4401,
    /// Reconnect with 0 to 2 s of jitter.
    Slow = 4408,
    /// Rate limited. Reconnect later.
    TooMany = 4429,
    /// Reconnect immediately to another node.
    Draining = 4503,
}

impl Close {
    fn reason(self) -> &'static str {
        match self {
            Close::Malformed => "malformed or too large",
            Close::Token => "token refused",
            Close::Slow => "slow",
            Close::TooMany => "too many",
            Close::Draining => "draining",
        }
    }
}

/// Maximum messages read before a write. Batching answers one read with one write, and the cap bounds how long other
/// sockets wait.
const READ_BATCH: usize = 8;

/// What a session does next.
enum Flow {
    Continue,
    /// Send a close frame with this code.
    Close(Close),
    /// The client has disconnected.
    Gone,
}

async fn serve(state: Arc<SocketState>, peer: IpAddr, stream: UpgradedStream, slot: Option<Arc<admission::Permit>>) {
    let mut session = Session::new(state, peer, stream);
    session.upgrade_slot = slot;
    session.greet();
    if let Some(close) = session.run().await {
        metrics::closed(close as u16);
        let mut out = FrameBuffer::default();
        out.push_close(close as u16, close.reason());
        session.connection.queue(out.bytes);
        let _ = time::timeout(Duration::from_secs(1), session.connection.flush()).await;
    }
}

/// A joined auction. `join` tells repeated joins of the same auction apart.
struct Joined {
    auction: AuctionId,
    join: u64,
    options: JoinOptions,
    /// `None` while the join is pending.
    subscription: Option<Subscription>,
    role: JoinRole,
    viewer_state: Option<Box<ViewerState>>,
    /// Ends the `notice` frames.
    notices: Option<tokio_util::sync::DropGuard>,
}

struct Session {
    state: Arc<SocketState>,
    peer: IpAddr,
    connection: Arc<Connection>,
    reader: MessageReader,
    user: Option<VerifiedToken>,
    replies: Arc<ReplyQueue>,
    joined: Vec<Joined>,
    joins: u64,
    /// The slot with which the upgrade was admitted. It also covers the first join.
    upgrade_slot: Option<Arc<admission::Permit>>,
    watches: Vec<Watch>,
    /// Queue of the chat task, which is spawned on first use.
    chat_sender: Option<mpsc::Sender<inbound::QueuedChat>>,
    strikes: u32,
    /// Rate limit on all client frames.
    rate_limiter: TokenBuckets<()>,
    begun: Instant,
    last_received: Instant,
    pinged: bool,
    leave_at: Option<Instant>,
    /// Whether a message was read since the last write.
    has_read: bool,
    /// Latency samples accepted so far.
    samples: u64,
}

impl Session {
    fn new(state: Arc<SocketState>, peer: IpAddr, stream: UpgradedStream) -> Session {
        let replies = Arc::new(ReplyQueue::new(state.options.verdict_bytes_max));
        let per_s = u64::from(state.options.frames_per_s);
        let rate_limiter = TokenBuckets::new(per_s * 60, per_s * 4, 1);
        Session {
            connection: Arc::new(Connection::new(stream, replies.wake.clone())),
            // A frame somewhat above `frame_max` gets an error frame. A much larger one is not even buffered.
            reader: MessageReader::new(state.options.frame_max * 4),
            state,
            peer,
            user: None,
            replies,
            joined: Vec::new(),
            joins: 0,
            upgrade_slot: None,
            watches: Vec::new(),
            chat_sender: None,
            strikes: 0,
            rate_limiter,
            begun: Instant::now(),
            last_received: Instant::now(),
            pinged: false,
            leave_at: None,
            has_read: false,
            samples: 0,
        }
    }

    fn greet(&self) {
        self.send(&ServerFrame::Hello {
            node: self.state.routes.me().0,
            region: &self.state.options.region,
            user: self.user.as_ref().map(api::User::from),
            s: self.state.uptime.fractional_ms(),
            unix_ms: wall_ms(),
            hls_base_url: self.state.options.hls_base(),
            edges: self.state.public_edges(),
            demo: self.state.options.demo,
            release: router_core::RELEASE,
            capabilities: latency::CAPABILITIES,
        });
    }

    fn send(&self, frame: &ServerFrame<'_>) {
        self.replies.push(encode(frame));
    }

    async fn run(&mut self) -> Option<Close> {
        let mut drain_signal = self.state.draining.subscribe();
        // Created outside the loop, because a session wakes twice per bid.
        let mut draining = std::pin::pin!(drain_signal.wait_for(|d| *d));
        let mut timer = std::pin::pin!(time::sleep_until(self.next_deadline().into()));
        loop {
            let flow = tokio::select! {
                message = poll_fn(|cx| self.reader.poll_next(&self.connection, cx)) => self.messages(message),
                () = self.replies.wake.notified() => Flow::Continue,
                () = &mut timer => {
                    let flow = self.on_timer();
                    // Activity in the meantime moves the deadline.
                    timer.as_mut().reset(self.next_deadline().into());
                    flow
                }
                _ = &mut draining, if self.leave_at.is_none() => {
                    // Jitter, so that a drain causes no thundering herd on the other edges.
                    let spread = rand::random_range(0..=self.state.options.drain_ms);
                    self.leave_at = Some(Instant::now() + Duration::from_millis(spread));
                    Flow::Continue
                }
            };
            let next = self.next_deadline();
            if next < timer.deadline().into_std() {
                timer.as_mut().reset(next.into());
            }
            let flushed = self.flush_batch().await;
            match (flow, flushed) {
                (Flow::Close(close), Flow::Continue) | (_, Flow::Close(close)) => return Some(close),
                (Flow::Gone, _) | (_, Flow::Gone) => return None,
                // A closing session keeps its claim, so that no round writes after the close frame.
                (Flow::Continue, Flow::Continue) => self.connection.release(),
            }
            if std::mem::take(&mut self.has_read) && self.state.admission.scheduler_lag() > read_pacing::LAG_MIN {
                metrics::socket_throttled();
                self.state.read_pacing.take_turn().await;
            }
        }
    }

    /// Handles a message and those already buffered behind it, so that their immediate replies share one write.
    fn messages(&mut self, first: Received) -> Flow {
        let mut flow = self.message(first);
        self.has_read = true;
        for _ in 1..READ_BATCH {
            if !matches!(flow, Flow::Continue) {
                break;
            }
            let mut cx = Context::from_waker(Waker::noop());
            let Poll::Ready(next) = self.reader.poll_next(&self.connection, &mut cx) else {
                break;
            };
            flow = self.message(next);
        }
        flow
    }

    fn message(&mut self, message: Received) -> Flow {
        let message = match message {
            None => return Flow::Gone,
            // The frame exceeds the library's limit or is not valid UTF-8.
            Some(Err(error)) => {
                tracing::debug!(%error, "WebSocket read failed");
                return Flow::Close(Close::Malformed);
            }
            Some(Ok(message)) => message,
        };
        self.last_received = Instant::now();
        self.pinged = false;
        if self
            .rate_limiter
            .take(&(), self.begun.elapsed().as_millis() as u64)
            .is_err()
        {
            return Flow::Close(Close::TooMany);
        }
        match message {
            Message::Text(text) => self.handle_frame(&text),
            Message::Binary(_) => {
                self.strike("frames must be text");
                Flow::Close(Close::Malformed)
            }
            Message::Ping(_) | Message::Pong(_) | Message::Frame(_) => Flow::Continue,
            Message::Close(_) => Flow::Gone,
        }
    }

    /// The next timer deadline: ping, idle timeout, drain or token expiry.
    fn next_deadline(&self) -> Instant {
        let options = &self.state.options;
        let idle_ms = if self.pinged {
            options.idle_timeout_ms
        } else {
            options.ping_interval_ms
        };
        let mut at = self.last_received + Duration::from_millis(idle_ms);
        if let Some(user) = &self.user {
            let left = user.expires_at_ms.saturating_sub(wall_ms());
            at = at.min(Instant::now() + Duration::from_millis(left));
        }
        self.leave_at.map_or(at, |leave| leave.min(at))
    }

    fn on_timer(&mut self) -> Flow {
        if self.leave_at.is_some_and(|at| at <= Instant::now()) {
            return Flow::Close(Close::Draining);
        }
        if self
            .user
            .as_ref()
            .is_some_and(|user| self.state.tokens.is_expired_or_revoked(&user.id, user.expires_at_ms))
        {
            return Flow::Close(Close::Token);
        }
        let idle_ms = self.last_received.elapsed().as_millis() as u64;
        if idle_ms >= self.state.options.idle_timeout_ms {
            return Flow::Close(Close::Slow);
        }
        if !self.pinged && idle_ms >= self.state.options.ping_interval_ms {
            self.pinged = true;
            self.replies.ping();
        }
        Flow::Continue
    }

    /// Claims the socket and writes a bounded batch.
    async fn flush_batch(&mut self) -> Flow {
        self.connection.claim();
        if self.replies.has_overflowed() {
            return Flow::Close(Close::Slow);
        }
        self.queue_batch();
        let timeout = Duration::from_millis(self.state.options.write_timeout_ms);
        match time::timeout(timeout, self.connection.flush()).await {
            Ok(Ok(())) => Flow::Continue,
            Ok(Err(_)) => Flow::Gone,
            Err(_) => Flow::Close(Close::Slow),
        }
    }

    /// Queues the replies first, then room frames, and last the pongs and the reply to a close frame.
    fn queue_batch(&mut self) {
        let mut out = FrameBuffer::default();
        for item in self.replies.take() {
            match item {
                Reply::Frame(frame) => out.push_text(&frame),
                Reply::Ping => out.push_ping(),
                Reply::Joined { join, guard, start } => self.on_joined(join, guard, &start, &mut out),
                Reply::ShowJoined { join, show } => self.on_show_joined(join, show),
                Reply::Refused { join } => self.joined.retain(|s| s.join != join),
                Reply::Snapshot { join, start } => self.on_snapshot(join, start.as_ref(), &mut out),
            }
        }
        self.follow_shows(&mut out);
        for entry in &self.joined {
            self.read(entry, &mut out);
        }
        metrics::sent(out.frames);
        out.bytes.append(&mut self.reader.take_control_frames());
        self.connection.queue(out.bytes);
    }

    /// Reads one subscription's batch.
    fn read(&self, entry: &Joined, out: &mut FrameBuffer) {
        let Some(subscription) = &entry.subscription else {
            return;
        };
        let batch = subscription.read(out);
        if batch.skipped > 0 {
            metrics::chat_skipped(batch.skipped);
        }
        if batch.snapshot {
            metrics::fell_behind();
            let (room, replies, join) = (subscription.room().clone(), self.replies.clone(), entry.join);
            erased::spawn(async move {
                let start = room.snapshot(0).await;
                replies.push_reply(Reply::Snapshot {
                    join,
                    start: start.ok(),
                });
            });
        }
        if batch.more {
            self.replies.wake.notify_one();
        }
    }

    fn on_joined(&mut self, join: u64, guard: RoomGuard, start: &StartPoint, out: &mut FrameBuffer) {
        let viewer = self.viewer();
        // The client may have left or rejoined in the meantime.
        let Some(entry) = self.joined.iter_mut().find(|s| s.join == join) else {
            return;
        };
        let counted_as = if entry.options.is_background {
            Viewer::Background
        } else {
            viewer
        };
        let mut subscription = guard.subscribe(self.connection.clone(), entry.options.mode, start.cursor, counted_as);
        subscription.identify(viewer);
        entry.subscription = Some(subscription);
        start.frames.iter().for_each(|frame| out.push_text(frame));
        self.push_viewer_state(|entry| entry.join == join);
        self.follow_notices(|entry| entry.join == join);
    }

    fn on_snapshot(&mut self, join: u64, start: Option<&StartPoint>, out: &mut FrameBuffer) {
        let entry = self.joined.iter().find(|s| s.join == join);
        if let Some(subscription) = entry.and_then(|entry| entry.subscription.as_ref()) {
            subscription.after_snapshot(start);
            for frame in start.into_iter().flat_map(|start| &start.frames) {
                out.push_text(frame);
            }
        }
        // The viewer may have missed their own bids from another device.
        self.push_viewer_state(|entry| entry.join == join && start.is_some());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The size of a session's future.
    fn size<F: Future>(_: impl FnOnce(Arc<SocketState>, UpgradedStream) -> F) -> usize {
        size_of::<F>()
    }

    #[test]
    fn an_idle_viewer_is_small() {
        let bytes = size(|state, socket| serve(state, IpAddr::from([0; 16]), socket, None));
        assert!(bytes <= 2048, "{bytes} bytes");
    }
}
