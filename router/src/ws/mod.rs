//! A viewer's WebSocket session, which multiplexes many auctions with bounded memory.
//!
//! A session is one task. It delegates slow work (joins, bids, chat) to helper tasks, which put their results in its
//! reply queue. After each wake-up it writes the reply queue first, because verdicts are never dropped, and then each
//! subscription's unread frames. While a write to a slow viewer blocks, only verdicts queue up. The viewer later skips
//! to the latest state and a snapshot.
//!
//! ```text
//!   client --frame--> inbound --spawn--> routing (bid) --verdict--.
//!                       |                                         v
//!                       '--spawn--> room (join) --start--> [ reply queue ] --.
//!                                   room state --wake--> subscriptions ------+--> client
//! ```
//!
//! Tokens are sent in frames, never in cookies, which rules out cross-site WebSocket hijacking.

mod inbound;
mod latency;
mod reply_queue;

use crate::{
    auth::{User, wall_ms},
    dto::{Say, UserBody},
    edge::State,
    http::problem::{EdgeCode, Problem},
    metrics,
    ports::ChatLine,
    room::{Seat, Start, encode},
    util::rate_limit::Buckets,
};
use auction::{AuctionId, Command, Id};
use axum::{
    extract::ws::{CloseFrame, Message, Utf8Bytes, WebSocket, WebSocketUpgrade},
    response::{IntoResponse, Response},
};
use futures_util::{FutureExt as _, SinkExt as _};
use reply_queue::{Inbox, Item, OnItsWay};
use std::{
    net::IpAddr,
    sync::{Arc, atomic::Ordering},
    time::{Duration, Instant},
};
use tokio::{sync::mpsc, time};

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
    fn words(self) -> &'static str {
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
const TURN: usize = 8;
/// Maximum throttling delay per batch.
const PAUSE_MAX: Duration = Duration::from_millis(40);
/// Retry delay for an address with too many connections.
const AGAIN_MS: u64 = 2_000;
/// Small frames are coalesced into writes of about this size. Once allocated, the buffer stays with the socket.
const WRITE_TOGETHER: usize = 2048;

/// What a session does next.
enum Flow {
    On,
    /// Send a close frame with this code.
    Close(Close),
    /// The client has disconnected.
    Gone,
}

/// Upgrades to a WebSocket if the connection limits allow it.
pub(crate) fn upgrade(state: Arc<State>, peer: IpAddr, upgrade: WebSocketUpgrade) -> Response {
    if *state.draining.borrow() || state.sockets.load(Ordering::Relaxed) >= state.options.sockets_max {
        return Problem {
            retry_after_s: Some(2),
            ..Problem::edge(EdgeCode::Unavailable)
        }
        .into_response();
    }
    let Some(counted) = Counted::new(state.clone(), peer) else {
        metrics::limited("socket");
        return Problem::rate(AGAIN_MS).into_response();
    };
    // The default buffers cost 134 KiB per idle viewer, and these less than 5 KiB. A frame somewhat above `frame_max`
    // gets an error frame. Above this limit the library drops the connection.
    let limit = state.options.frame_max * 4;
    upgrade
        .read_buffer_size(1024)
        .write_buffer_size(WRITE_TOGETHER)
        .max_message_size(limit)
        .max_frame_size(limit)
        .on_upgrade(move |socket| {
            let serving = Box::pin(serve(state, peer, socket));
            async move {
                serving.await;
                drop(counted);
            }
        })
}

/// Counts a connection against the limits, from before the upgrade until it closes.
struct Counted {
    state: Arc<State>,
    /// `None` if the address is exempt.
    household: Option<IpAddr>,
}

impl Counted {
    /// `None` if the address is at its limit.
    fn new(state: Arc<State>, peer: IpAddr) -> Option<Counted> {
        let household = state.household(peer);
        if let Some(household) = household {
            let mut all = state.address_sockets.lock();
            let many = all.get(&household).copied().unwrap_or_default();
            if many >= state.options.address_sockets_max {
                return None;
            }
            all.insert(household, many + 1);
        }
        metrics::sockets(state.sockets.fetch_add(1, Ordering::Relaxed) + 1);
        Some(Counted { state, household })
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        if let Some(household) = &self.household {
            let mut all = self.state.address_sockets.lock();
            if let Some(many) = all.get_mut(household) {
                *many -= 1;
                if *many == 0 {
                    all.remove(household);
                }
            }
        }
        metrics::sockets(self.state.sockets.fetch_sub(1, Ordering::Relaxed) - 1);
    }
}

async fn serve(state: Arc<State>, peer: IpAddr, mut socket: WebSocket) {
    let mut session = Session::new(state, peer);
    session.greet();
    if let Some(close) = session.run(&mut socket).await {
        metrics::closed(close as u16);
        let frame = CloseFrame {
            code: close as u16,
            reason: close.words().into(),
        };
        let _ = time::timeout(Duration::from_secs(1), socket.send(Message::Close(Some(frame)))).await;
    }
}

/// The throttling delay for a batch of `messages`, given the measured scheduler lag. A `threshold` of zero disables it.
fn pause(line: Duration, free: Duration, said: usize) -> Option<Duration> {
    let beyond = line.checked_sub(free).filter(|_| !free.is_zero())?;
    let said = u32::try_from(said).unwrap_or(u32::MAX);
    Some(beyond.saturating_mul(said).min(PAUSE_MAX))
}

/// Writes the frames with a single flush.
async fn write(socket: &mut WebSocket, out: Vec<Message>) -> Result<(), axum::Error> {
    for message in out {
        socket.feed(message).await?;
    }
    socket.flush().await
}

/// A joined auction. `join` tells repeated joins of the same auction apart.
struct Seated {
    auction: AuctionId,
    join: u64,
    /// `None` while the join is pending.
    seat: Option<Seat>,
    /// A snapshot is pending, and no events are sent until it arrives.
    waiting: bool,
}

struct Session {
    state: Arc<State>,
    peer: IpAddr,
    user: Option<User>,
    inbox: Arc<Inbox>,
    seats: Vec<Seated>,
    joins: u64,
    /// Queue of the chat task, which is spawned on first use.
    speaker: Option<mpsc::Sender<(AuctionId, ChatLine)>>,
    /// Queue of the bid task, which is spawned on first use.
    bidder: Option<mpsc::Sender<(Id, Command, OnItsWay)>>,
    strikes: u32,
    /// Rate limit on all client frames.
    pace: Buckets<()>,
    begun: Instant,
    heard: Instant,
    pinged: bool,
    leave_at: Option<Instant>,
    /// Messages read since the last write.
    turn: usize,
    /// Latency samples accepted so far.
    samples: u64,
}

impl Session {
    fn new(state: Arc<State>, peer: IpAddr) -> Session {
        let inbox = Arc::new(Inbox::new(state.options.verdict_bytes_max));
        let per_s = u64::from(state.options.frames_per_s);
        let pace = Buckets::new(per_s * 60, per_s * 4, 1);
        Session {
            state,
            peer,
            user: None,
            inbox,
            seats: Vec::new(),
            joins: 0,
            speaker: None,
            bidder: None,
            strikes: 0,
            pace,
            begun: Instant::now(),
            heard: Instant::now(),
            pinged: false,
            leave_at: None,
            turn: 0,
            samples: 0,
        }
    }

    fn greet(&self) {
        self.say(&Say::Hello {
            node: self.state.ports.map.me().0,
            region: &self.state.options.region,
            user: self.user.as_ref().map(UserBody::from),
            s: self.state.monotonic_ms(),
            edges: self.state.edges(),
            hears: latency::HEARS,
        });
    }

    fn say(&self, say: &Say<'_>) {
        self.inbox.push(encode(say));
    }

    async fn run(&mut self, socket: &mut WebSocket) -> Option<Close> {
        let mut told = self.state.draining.subscribe();
        // Created outside the loop, because a session wakes twice per bid.
        let mut draining = std::pin::pin!(told.wait_for(|d| *d));
        let mut look = std::pin::pin!(time::sleep_until(self.next_look().into()));
        loop {
            let flow = tokio::select! {
                message = socket.recv() => self.messages(message, socket),
                () = self.inbox.wake.notified() => Flow::On,
                () = &mut look => {
                    let flow = self.look();
                    // Activity in the meantime moves the deadline.
                    look.as_mut().reset(self.next_look().into());
                    flow
                }
                _ = &mut draining, if self.leave_at.is_none() => {
                    // Jitter, so that a drain causes no thundering herd on the other edges.
                    let spread = rand::random_range(0..=self.state.options.drain_ms);
                    self.leave_at = Some(Instant::now() + Duration::from_millis(spread));
                    Flow::On
                }
            };
            let next = self.next_look();
            if next < look.deadline().into_std() {
                look.as_mut().reset(next.into());
            }
            let pumped = self.pump(socket).await;
            let turn = std::mem::take(&mut self.turn);
            if turn > 1 {
                self.give_way(turn).await;
            }
            match (flow, pumped) {
                (Flow::Close(close), Flow::On) | (_, Flow::Close(close)) => return Some(close),
                (Flow::Gone, _) | (_, Flow::Gone) => return None,
                (Flow::On, Flow::On) => {}
            }
        }
    }

    /// Applies backpressure to a pipelining client, so that shard tasks and other clients run first. It measures the
    /// scheduler lag with a yield and sleeps for the excess over `line_ms`, once per message. TCP flow control then
    /// slows the client down.
    async fn give_way(&self, said: usize) {
        let began = Instant::now();
        tokio::task::yield_now().await;
        let free = Duration::from_millis(self.state.options.line_ms);
        if let Some(pause) = pause(began.elapsed(), free, said) {
            metrics::gave_way();
            time::sleep(pause).await;
        }
    }

    /// Handles a message and those already buffered behind it, so that their immediate replies share one write.
    fn messages(&mut self, first: Option<Result<Message, axum::Error>>, socket: &mut WebSocket) -> Flow {
        let mut flow = self.message(first);
        self.turn = 1;
        for _ in 1..TURN {
            if !matches!(flow, Flow::On) {
                break;
            }
            let Some(next) = socket.recv().now_or_never() else {
                break;
            };
            flow = self.message(next);
            self.turn += 1;
        }
        flow
    }

    fn message(&mut self, message: Option<Result<Message, axum::Error>>) -> Flow {
        let message = match message {
            None => return Flow::Gone,
            // The frame exceeds the library's limit or is not valid UTF-8.
            Some(Err(error)) => {
                tracing::debug!(%error, "a socket ended in an error");
                return Flow::Close(Close::Malformed);
            }
            Some(Ok(message)) => message,
        };
        self.heard = Instant::now();
        self.pinged = false;
        if self.pace.take(&(), self.begun.elapsed().as_millis() as u64).is_err() {
            return Flow::Close(Close::TooMany);
        }
        match message {
            Message::Text(text) => self.hear(&text),
            Message::Binary(_) => {
                self.strike("frames are text");
                Flow::Close(Close::Malformed)
            }
            Message::Ping(_) | Message::Pong(_) => Flow::On,
            Message::Close(_) => Flow::Gone,
        }
    }

    /// The next timer deadline: ping, idle timeout, drain or token expiry.
    fn next_look(&self) -> Instant {
        let options = &self.state.options;
        let quiet = if self.pinged {
            options.silence_ms
        } else {
            options.ping_ms
        };
        let mut at = self.heard + Duration::from_millis(quiet);
        if let Some(user) = &self.user {
            let left = user.expires_at_ms.saturating_sub(wall_ms());
            at = at.min(Instant::now() + Duration::from_millis(left));
        }
        self.leave_at.map_or(at, |leave| leave.min(at))
    }

    fn look(&mut self) -> Flow {
        if self.leave_at.is_some_and(|at| at <= Instant::now()) {
            return Flow::Close(Close::Draining);
        }
        if self.user.as_ref().is_some_and(|user| self.state.tokens.is_over(user)) {
            return Flow::Close(Close::Token);
        }
        let quiet = self.heard.elapsed().as_millis() as u64;
        if quiet >= self.state.options.silence_ms {
            return Flow::Close(Close::Slow);
        }
        if !self.pinged && quiet >= self.state.options.ping_ms {
            self.pinged = true;
            self.inbox.ping();
        }
        Flow::On
    }

    /// Writes a bounded batch: queued replies first, then room frames.
    async fn pump(&mut self, socket: &mut WebSocket) -> Flow {
        if self.inbox.overflown() {
            return Flow::Close(Close::Slow);
        }
        let mut out = Vec::new();
        for item in self.inbox.take() {
            match item {
                Item::Frame(frame) => out.push(Message::Text(frame)),
                Item::Ping => out.push(Message::Ping(axum::body::Bytes::new())),
                Item::Seated { join, seat, frames } => self.seated(join, *seat, frames, &mut out),
                Item::Refused { join } => self.seats.retain(|s| s.join != join),
                Item::Snapshot { join, start } => self.restarted(join, start, &mut out),
            }
        }
        let mut frames: Vec<Utf8Bytes> = Vec::new();
        let mut more = false;
        for i in 0..self.seats.len() {
            more |= self.read(i, &mut frames);
        }
        out.extend(frames.into_iter().map(Message::Text));
        metrics::sent(out.len() as u64);
        if !out.is_empty() {
            let patience = Duration::from_millis(self.state.options.send_ms);
            match time::timeout(patience, write(socket, out)).await {
                Ok(Ok(())) => {}
                Ok(Err(_)) => return Flow::Gone,
                Err(_) => return Flow::Close(Close::Slow),
            }
        }
        if more {
            self.inbox.wake.notify_one();
        }
        Flow::On
    }

    /// Reads one subscription's batch and returns whether it has more.
    fn read(&mut self, i: usize, frames: &mut Vec<Utf8Bytes>) -> bool {
        let seated = &mut self.seats[i];
        let Some(seat) = &mut seated.seat else { return false };
        let turn = if seated.waiting {
            seat.read_side(frames)
        } else {
            seat.read(self.state.options.viewer_lag_max, frames)
        };
        if turn.skipped > 0 {
            metrics::chat_skipped(turn.skipped);
        }
        if turn.snapshot {
            metrics::fell_behind();
            seated.waiting = true;
            let (room, inbox, join) = (seat.room().clone(), self.inbox.clone(), seated.join);
            tokio::spawn(async move {
                let start = room.snapshot(0).await;
                inbox.put(Item::Snapshot {
                    join,
                    start: start.ok(),
                });
            });
        }
        turn.more
    }

    fn seated(&mut self, join: u64, seat: Seat, frames: Vec<Utf8Bytes>, out: &mut Vec<Message>) {
        // If the client has left or rejoined in the meantime, the subscription is dropped.
        if let Some(seated) = self.seats.iter_mut().find(|s| s.join == join) {
            seated.seat = Some(seat);
            out.extend(frames.into_iter().map(Message::Text));
        }
    }

    fn restarted(&mut self, join: u64, start: Option<Start>, out: &mut Vec<Message>) {
        let Some(seated) = self.seats.iter_mut().find(|s| s.join == join) else {
            return;
        };
        let Some(seat) = &mut seated.seat else { return };
        seated.waiting = false;
        // If the snapshot failed, the next read sends the latest state and requests another.
        if let Some(start) = start {
            seat.moved(&start);
            out.extend(start.frames.into_iter().map(Message::Text));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The size of a session's future.
    fn size<F: Future>(_: impl FnOnce(Arc<State>, WebSocket) -> F) -> usize {
        size_of::<F>()
    }

    #[test]
    fn who_says_many_things_pauses_for_the_line_beyond_what_is_free() {
        let ms = Duration::from_millis;
        for (line, free, said, expect) in [
            (0, 2, 8, None),
            (1, 2, 8, None),
            (3, 2, 2, Some(2)),
            (4, 2, 8, Some(16)),
            (500, 2, 8, Some(40)),
            (500, 0, 8, None),
        ] {
            assert_eq!(pause(ms(line), ms(free), said), expect.map(ms), "{line} {free} {said}");
        }
    }

    #[test]
    fn an_idle_viewer_is_small() {
        let bytes = size(|state, socket| serve(state, IpAddr::from([0; 16]), socket));
        assert!(bytes <= 4096, "{bytes} bytes");
    }
}
