//! The background task of a socket. It owns everything that must survive a reconnect.

mod chat;
mod inbound;
mod shows;

use super::{
    BidError, Position, Request, Shared, SocketEvent, SocketOptions,
    link::{Incoming, JoinFrame, Link},
    open::{PendingBid, Room},
    outbox::Outbox,
};
use crate::{
    retry_after,
    rng::SeededRng,
    wire::{ClientFrame, Verdict},
};
use parking_lot::Mutex;
use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::sync::{mpsc, oneshot};

/// Consecutive upgrades that one node may refuse as `busy` before the next node is tried.
const BUSY_TRIES: u32 = 3;
/// How often bids and chat messages are checked for their deadlines between connections.
const EXPIRY_INTERVAL: Duration = Duration::from_millis(250);

/// Most messages or requests handled in one batch before timers are checked.
const BATCH_MAX: usize = 64;

/// A connection resets the backoff if it lasted this many times the delay that preceded it.
const STABLE_FACTOR: u32 = 4;
/// It must also have lasted this long, since an immediate close means that the edge rejected it.
const STABLE_MIN: Duration = Duration::from_millis(500);

/// Consecutive failures after a connection ends. Its lifetime is compared with the preceding delay, so
/// that nodes failing in quick succession do not make a client wait seconds before it tries a healthy one.
fn failures_after(failures: u32, lived: Duration, waited: Duration) -> u32 {
    if lived >= (waited * STABLE_FACTOR).max(STABLE_MIN) {
        0
    } else {
        failures + 1
    }
}

/// How many timed-out bids keep their `sent` field, in case the caller retries them.
const GIVEN_UP_MAX: usize = 256;

/// Why a connection ended.
enum Disconnect {
    /// All handles were dropped.
    Done,
    /// The connection failed or was closed by the edge.
    Lost(Option<u16>),
    /// The caller requested a reconnect.
    Requested,
}

pub(super) struct Task {
    options: SocketOptions,
    inbox: mpsc::Receiver<Request>,
    notices: mpsc::Sender<SocketEvent>,
    shared: Arc<Mutex<Shared>>,
    t0: Instant,
    rng: SeededRng,
    rooms: BTreeMap<String, Room>,
    /// For each show, the rooms that the server joined for it, oldest first.
    show_lots: BTreeMap<String, Vec<String>>,
    bids: BTreeMap<(String, String), PendingBid>,
    /// Bids that ended without a verdict, with their `sent` field.
    given_up: VecDeque<((String, String), Option<u64>)>,
    /// No bid, join or chat message is due before this, which avoids scanning them on every wakeup. It may be too early.
    due: Instant,
    chats: Outbox,
    /// The authenticated user's id.
    user: Option<String>,
    pings: u64,
    /// Number and send time of the latest ping.
    pinged: Option<(u64, Instant)>,
}

impl Task {
    pub(super) fn new(
        options: SocketOptions,
        inbox: mpsc::Receiver<Request>,
        notices: mpsc::Sender<SocketEvent>,
        shared: Arc<Mutex<Shared>>,
        t0: Instant,
    ) -> Task {
        let rng = SeededRng::new(options.seed);
        let (rooms, bids) = (BTreeMap::new(), BTreeMap::new());
        Task {
            options,
            inbox,
            notices,
            shared,
            t0,
            rng,
            rooms,
            show_lots: BTreeMap::new(),
            bids,
            given_up: VecDeque::new(),
            due: t0,
            chats: Outbox::default(),
            user: None,
            pings: 0,
            pinged: None,
        }
    }

    /// The reconnect loop. Ends when the last handle is dropped or the edge closes with a fatal code.
    pub(super) async fn run(mut self) {
        let mut at = self.options.first;
        let (mut failures, mut waited) = (0u32, Duration::ZERO);
        // For each node, the end of its `Retry-After`.
        let mut not_before = vec![Instant::now(); self.options.nodes.len()];
        let mut busy_tries = 0;
        while !self.options.nodes.is_empty() {
            let node = at % self.options.nodes.len();
            let mut busy_delay = None;
            let has_bids = !self.bids.is_empty();
            let ended = match Link::open(&self.options.nodes[node], has_bids, self.options.connect_max).await {
                Ok(link) => {
                    let before = Instant::now();
                    let ended = self.serve(link).await;
                    failures = failures_after(failures, before.elapsed(), waited);
                    self.shared.lock().node = None;
                    ended
                }
                Err(refusal) => {
                    failures += 1;
                    if let Some(problem) = refusal {
                        not_before[node] = Instant::now() + retry_after::delay(&problem);
                        busy_delay = retry_after::busy_delay(&problem);
                    }
                    Disconnect::Lost(None)
                }
            };
            let wait = match ended {
                Disconnect::Done => return,
                Disconnect::Requested => Duration::ZERO,
                Disconnect::Lost(code) => {
                    let last = matches!(code, Some(4400 | 4401));
                    self.notify(SocketEvent::Lost {
                        code,
                        last,
                        at: Instant::now(),
                    })
                    .await;
                    if last {
                        return;
                    }
                    self.backoff(code, failures)
                }
            };
            busy_tries = busy_delay.map_or(0, |_| (busy_tries + 1) % BUSY_TRIES);
            at += usize::from(busy_tries == 0);
            let asked = not_before[at % not_before.len()].saturating_duration_since(Instant::now());
            waited = wait;
            // A spectator's turn can be minutes away.
            let ends_at_bid = busy_delay.is_some() && !has_bids;
            if !self
                .wait(wait + asked.max(busy_delay.unwrap_or_default()), ends_at_bid)
                .await
            {
                return;
            }
            if ends_at_bid {
                not_before[node] = Instant::now();
            }
        }
    }

    /// The delay before the next connection: minimal after a draining edge (4503), maximal after an overloaded one
    /// (4408, 4429), otherwise exponential.
    fn backoff(&mut self, code: Option<u16>, failures: u32) -> Duration {
        let (min, max) = (
            self.options.backoff_min.as_millis() as u64,
            self.options.backoff_max.as_millis() as u64,
        );
        let top = match code {
            Some(4503) => min,
            Some(4408 | 4429) => max,
            _ => min.saturating_mul(1 << failures.min(10)).min(max),
        };
        Duration::from_millis(self.rng.between(top / 2, top))
    }

    /// Waits between connections while still accepting requests. Returns false if all handles were dropped.
    async fn wait(&mut self, time: Duration, ends_at_bid: bool) -> bool {
        let until = tokio::time::Instant::now() + time;
        loop {
            let check_at = until.min(tokio::time::Instant::now() + EXPIRY_INTERVAL);
            tokio::select! {
                () = tokio::time::sleep_until(check_at) => {}
                request = self.inbox.recv() => match request {
                    Some(request) => {
                        if let Some(Request::Bid { a, id, amount, reply }) = self.apply_request(request) {
                            let key = (a, id);
                            let sent = self.sent_before(&key);
                            self.track_bid(key, amount, sent, reply, Instant::now());
                        }
                    }
                    None => return false,
                },
            }
            self.expire();
            self.report_failed_chats().await;
            if tokio::time::Instant::now() >= until || ends_at_bid && !self.bids.is_empty() {
                return true;
            }
        }
    }

    /// Runs one connection until it ends.
    async fn serve(&mut self, mut link: Link) -> Disconnect {
        self.shared.lock().forget_edge();
        self.pinged = None;
        if !self.restore_session(&mut link).await {
            return Disconnect::Lost(None);
        }
        let mut ping_at = Instant::now();
        let mut last_read = Instant::now();
        // One timer, reset only when it would fire too late, because most wakeups are for a message or a request.
        let mut timer = std::pin::pin!(tokio::time::sleep_until(ping_at.into()));
        loop {
            let now = Instant::now();
            if now.saturating_duration_since(last_read) > self.options.silence_max {
                return Disconnect::Lost(None);
            }
            if now >= ping_at {
                ping_at = now + self.options.ping_every;
                self.pings += 1;
                self.pinged = Some((self.pings, Instant::now()));
                if !link.send(&ClientFrame::Ping { c: self.pings }).await {
                    return Disconnect::Lost(None);
                }
            }
            if self.due <= now {
                self.expire();
                self.report_failed_chats().await;
                if !self.join_due(&mut link).await || !self.send_due(&mut link).await {
                    return Disconnect::Lost(None);
                }
            }
            let wake = self.due.min(ping_at).into();
            if wake < timer.deadline() || timer.is_elapsed() {
                timer.as_mut().reset(wake);
            }
            let ended = tokio::select! {
                incoming = link.next() => {
                    last_read = Instant::now();
                    self.on_incoming(incoming, &mut link).await
                }
                request = self.inbox.recv() => self.on_requests(request, &mut link).await,
                () = &mut timer => None,
            };
            if let Some(ended) = ended {
                return ended;
            }
        }
    }

    /// Handles a message and any others that have already arrived.
    async fn on_incoming(&mut self, first: Incoming, link: &mut Link) -> Option<Disconnect> {
        let mut incoming = first;
        for n in 1..=BATCH_MAX {
            // Handling a message can block, so the next one may have been sent after the first was read.
            let at = Instant::now();
            match incoming {
                Incoming::Frame(frame) => {
                    if !self.on_frame(*frame, at, link).await {
                        return Some(Disconnect::Lost(None));
                    }
                }
                Incoming::Batch(items) => self.on_batch(items, at).await,
                Incoming::Pong(pong) => self.on_pong(&pong, at),
                Incoming::Show(show) => self.on_show(*show),
                Incoming::Posted { a, id } => self.chats.remove(&a, &id),
                Incoming::Ignored => {}
                Incoming::End(code) => return Some(Disconnect::Lost(code)),
            }
            if n == BATCH_MAX {
                break;
            }
            incoming = link.try_next()?;
        }
        None
    }

    /// Handles a request and any others that are queued, and flushes their bids in one write.
    async fn on_requests(&mut self, first: Option<Request>, link: &mut Link) -> Option<Disconnect> {
        let Some(mut request) = first else {
            return Some(Disconnect::Done);
        };
        for n in 1..=BATCH_MAX {
            if matches!(request, Request::Reconnect) {
                return Some(Disconnect::Requested);
            }
            if !self.send_request(request, link).await {
                return Some(Disconnect::Lost(None));
            }
            if n == BATCH_MAX {
                break;
            }
            match self.inbox.try_recv() {
                Ok(next) => request = next,
                Err(_) => break,
            }
        }
        (!link.flush().await).then_some(Disconnect::Lost(None))
    }

    /// Authenticates, resumes every subscription, and marks all pending bids and chat messages as due.
    async fn restore_session(&mut self, link: &mut Link) -> bool {
        if let Some(token) = &self.options.token
            && !link.send(&ClientFrame::Hello { token }).await
        {
            return false;
        }
        for (a, room) in self.rooms.clone() {
            if !self.is_show_lot(&a) && !self.send_join(&a, room.position, link).await {
                return false;
            }
        }
        let now = Instant::now();
        self.chats.resend(None, now);
        self.bids.values_mut().for_each(|pending| pending.send_at = now);
        self.due = now;
        true
    }

    async fn send_join(&mut self, a: &str, from: Option<Position>, link: &mut Link) -> bool {
        self.notify(SocketEvent::Joining {
            a: a.into(),
            from,
            at: Instant::now(),
        })
        .await;
        if let Some(room) = self.rooms.get_mut(a) {
            room.join_at = None;
        }
        let (lot, position) = self.lot_to_resume(a).unzip();
        let from = position.or(from);
        let join = ClientFrame::Join {
            a,
            epoch: from.map(|p| p.epoch),
            offset: from.map(|p| p.offset),
        };
        let mode = self.rooms.get(a).and_then(|room| room.mode);
        link.send(&JoinFrame { join, mode, lot }).await
    }

    /// Sends the joins that are due.
    async fn join_due(&mut self, link: &mut Link) -> bool {
        let now = Instant::now();
        let due = |room: &Room| room.join_at.is_some_and(|at| at <= now);
        let rooms = self.rooms.iter().filter(|(_, room)| due(room));
        let joins: Vec<_> = rooms.map(|(a, room)| (a.clone(), room.position)).collect();
        for (a, position) in joins {
            if !self.send_join(&a, position, link).await {
                return false;
            }
        }
        true
    }

    /// Sends the chat messages and bids that are due in one write, and computes the next due time.
    async fn send_due(&mut self, link: &mut Link) -> bool {
        let now = Instant::now();
        if !self.feed_due_chats(link).await {
            return false;
        }
        let mut due = now + self.options.resend_after;
        due = self
            .rooms
            .values()
            .filter_map(|room| room.join_at)
            .chain(self.chats.next_deadline())
            .fold(due, Instant::min);
        for ((a, id), pending) in &mut self.bids {
            if pending.send_at <= now {
                pending.send_at = now + self.options.resend_after;
                let amount = pending.amount;
                let sent = pending.first_sent(self.rooms.get(a));
                if !link.feed(&ClientFrame::Bid { a, id, amount, sent }).await {
                    return false;
                }
            }
            due = due.min(pending.send_at).min(pending.until);
        }
        self.due = due;
        link.flush().await
    }

    /// Fails the bids that timed out or whose caller is gone.
    fn expire(&mut self) {
        let now = Instant::now();
        let expired: Vec<_> = self
            .bids
            .iter()
            .filter(|(_, w)| w.until <= now || w.reply.is_closed())
            .map(|(k, _)| k.clone())
            .collect();
        for key in expired {
            self.complete_bid(&key, Err(BidError::Unknown));
        }
    }

    fn complete_bid(&mut self, key: &(String, String), verdict: Result<Verdict, BidError>) {
        if let Some(pending) = self.bids.remove(key) {
            if let (Err(BidError::Unknown), Some(sent)) = (&verdict, pending.sent) {
                if self.given_up.len() == GIVEN_UP_MAX {
                    self.given_up.pop_front();
                }
                self.given_up.push_back((key.clone(), sent));
            }
            let _ = pending.reply.send(verdict);
        }
    }

    /// Records a request and writes it to the connection. A bid is buffered until the next flush.
    async fn send_request(&mut self, request: Request, link: &mut Link) -> bool {
        match self.apply_request(request) {
            Some(Request::Bid { a, id, amount, reply }) => {
                let key = (a, id);
                let before = self.sent_before(&key);
                let sent = before.unwrap_or_else(|| self.rooms.get(&key.0).and_then(Room::shard_time));
                let (a, id) = (&key.0, &key.1);
                let fed = link.feed(&ClientFrame::Bid { a, id, amount, sent }).await;
                let resend_at = Instant::now() + self.options.resend_after;
                self.track_bid(key, amount, Some(sent), reply, resend_at);
                fed
            }
            Some(Request::Join { a, from, .. }) => self.send_join(&a, from, link).await,
            Some(Request::Leave { a }) => link.send(&ClientFrame::Leave { a: &a }).await,
            Some(Request::Chat { .. }) => self.feed_due_chats(link).await,
            _ => true,
        }
    }

    /// Registers a pending bid, to be sent or re-sent at `send_at`.
    fn track_bid(
        &mut self,
        key: (String, String),
        amount: u64,
        sent: Option<Option<u64>>,
        reply: oneshot::Sender<Result<Verdict, BidError>>,
        send_at: Instant,
    ) {
        let until = Instant::now() + self.options.bid_patience;
        let retries = 0;
        self.due = self.due.min(send_at).min(until);
        let pending = PendingBid {
            amount,
            sent,
            reply,
            send_at,
            until,
            retries,
        };
        self.bids.insert(key, pending);
    }

    /// The `sent` field of an earlier bid with this key, if there was one.
    fn sent_before(&mut self, key: &(String, String)) -> Option<Option<u64>> {
        let known = self.given_up.iter().position(|(bid, _)| bid == key);
        if let Some(known) = known.and_then(|at| self.given_up.remove(at)) {
            return Some(known.1);
        }
        // This applies only if two callers use the same key concurrently.
        self.bids.get(key).and_then(|pending| pending.sent)
    }

    /// Applies a request to the task's state, and returns it if it should also be sent.
    fn apply_request(&mut self, request: Request) -> Option<Request> {
        match request {
            Request::Bid { a, id, amount, reply } => {
                if self.bids.len() >= self.options.bids_max {
                    // Some callers may have given up.
                    self.expire();
                }
                if self.bids.len() >= self.options.bids_max {
                    let _ = reply.send(Err(BidError::Full));
                    return None;
                }
                Some(Request::Bid { a, id, amount, reply })
            }
            Request::Join { a, from, mode } => {
                let clock_reading = self.rooms.get(&a).and_then(|room| room.clock_reading);
                let room = Room {
                    position: from,
                    clock_reading,
                    mode,
                    ..Room::default()
                };
                self.rooms.insert(a.clone(), room);
                Some(Request::Join { a, from, mode })
            }
            Request::Leave { a } => {
                self.rooms.remove(&a);
                self.leave_show(&a);
                self.shared.lock().countdowns.remove(&a);
                Some(Request::Leave { a })
            }
            Request::Chat { a, id, text } => {
                self.queue_chat(&a, id.clone(), text.clone());
                Some(Request::Chat { a, id, text })
            }
            Request::Reconnect => None,
        }
    }

    /// Sends a socket event, waiting if the channel is full. Does nothing if the receiver was dropped.
    async fn notify(&self, notice: SocketEvent) {
        let _ = self.notices.send(notice).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_bid_times_out_while_no_node_accepts_a_connection() -> std::io::Result<()> {
        // A bound socket that does not listen refuses every connection.
        let node = tokio::net::TcpSocket::new_v4()?;
        node.bind((std::net::Ipv4Addr::LOCALHOST, 0).into())?;
        let (socket, _events) = crate::Socket::open(crate::SocketOptions {
            nodes: vec![format!("http://{}", node.local_addr()?)],
            bid_patience: Duration::from_millis(200),
            ..crate::SocketOptions::default()
        });
        let verdict = tokio::time::timeout(Duration::from_secs(60), socket.bid("lamp", 100, "b1")).await?;
        assert!(matches!(verdict, Err(BidError::Unknown)), "{verdict:?}");
        Ok(())
    }

    #[test]
    fn only_a_stable_connection_resets_the_backoff() {
        for (name, failures, lived, waited, after) in [
            ("first connection, closed immediately", 0, 3, 0, 1),
            ("again", 3, 499, 100, 4),
            ("stable", 3, 500, 100, 0),
            ("short relative to the delay", 6, 3_900, 1_000, 7),
            ("long", 6, 4_000, 1_000, 0),
        ] {
            let ms = Duration::from_millis;
            assert_eq!(failures_after(failures, ms(lived), ms(waited)), after, "{name}");
        }
    }
}
