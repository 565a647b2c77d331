//! A simulated edge: the host through which workload clients send commands and follow feeds.
//!
//! Like the real router, it sends a command to the last known leader, follows leader hints, and retries with the same
//! id until it gets a verdict or the client's timeout expires.
//!
//! Caching, fan-out and rate limits are not modelled. `router` tests them.

use super::{
    mail::{Answer, Ask, Letter, Post},
    nic::MAIL_PORT,
    node,
    people::Show,
};
use auction::{AuctionId, Command, FeedItem, Position, Reply, Verdict};
use client::Dice;
use placement::ShardId;
use std::{cell::RefCell, collections::BTreeMap, rc::Rc, sync::Arc, time::Duration};
use tokio::{
    sync::{mpsc, oneshot},
    time::Instant,
};
use turmoil::net::UdpSocket;

/// Timeout of one attempt.
const ATTEMPT: Duration = Duration::from_millis(600);
/// Delay before retrying a failed attempt.
const PAUSE: Duration = Duration::from_millis(15);
/// A feed is considered dead after this much silence.
const FEED_SILENCE: Duration = Duration::from_millis(1_000);

/// The edge's socket, with the pending calls and open feeds that share it.
struct Desk {
    udp: UdpSocket,
    post: Post,
    show: Arc<Show>,
    next: RefCell<u64>,
    calls: RefCell<BTreeMap<u64, oneshot::Sender<Answer>>>,
    feeds: RefCell<BTreeMap<u64, mpsc::UnboundedSender<(u64, Option<FeedItem>)>>>,
    /// The last known leader of each shard.
    leaders: RefCell<BTreeMap<ShardId, u64>>,
}

/// A shared handle to one edge.
#[derive(Clone)]
pub(super) struct Edge(Rc<Desk>);

impl Edge {
    /// Binds the edge's socket. Must run on a turmoil host.
    pub(super) async fn open(post: Post, show: Arc<Show>, first: u64) -> std::io::Result<Edge> {
        let edge = Edge(Rc::new(Desk {
            udp: UdpSocket::bind(("0.0.0.0", MAIL_PORT)).await?,
            post,
            show,
            next: RefCell::new(first),
            calls: RefCell::default(),
            feeds: RefCell::default(),
            leaders: RefCell::default(),
        }));
        tokio::task::spawn_local(edge.clone().sort());
        Ok(edge)
    }

    /// Dispatches incoming messages to the waiting calls and feeds.
    async fn sort(self) {
        let mut stamp = [0; 8];
        while self.0.udp.recv_from(&mut stamp).await.is_ok() {
            match self.0.post.take(stamp) {
                Some(Letter::Answer(call, answer)) => {
                    if let Some(waits) = self.0.calls.borrow_mut().remove(&call) {
                        let _ = waits.send(answer);
                    }
                }
                Some(Letter::Feed(feed, n, item)) => {
                    if let Some(viewer) = self.0.feeds.borrow().get(&feed) {
                        let _ = viewer.send((n, item));
                    }
                }
                // Dropping the sender ends the reader's feed.
                Some(Letter::Over(feed)) => drop(self.0.feeds.borrow_mut().remove(&feed)),
                Some(Letter::Ask(..)) | None => {}
            }
        }
    }

    fn number(&self) -> u64 {
        let mut next = self.0.next.borrow_mut();
        *next += 1;
        *next
    }

    async fn send(&self, node: u64, letter: Letter) {
        let stamp = self.0.post.put(letter);
        let _ = self.0.udp.send_to(&stamp, (node::name(node), MAIL_PORT)).await;
    }

    /// Sends a request to a node. Returns `None` if there is no response within `patience`.
    pub(super) async fn ask(&self, node: u64, ask: Ask, patience: Duration) -> Option<Answer> {
        let call = self.number();
        let (answer, waits) = oneshot::channel();
        self.0.calls.borrow_mut().insert(call, answer);
        self.send(node, Letter::Ask(call, ask)).await;
        let answer = tokio::time::timeout(patience, waits).await;
        self.0.calls.borrow_mut().remove(&call);
        answer.ok()?.ok()
    }

    /// The last known leader of a shard, or else a random node.
    pub(super) fn leader(&self, shard: ShardId, dice: &mut Dice) -> u64 {
        let known = self.0.leaders.borrow().get(&shard).copied();
        known.unwrap_or_else(|| self.0.show.any_node(dice))
    }

    /// Retries a command until it gets a verdict. Returns `None` once the timeout `patience` expires.
    pub(super) async fn command(
        &self,
        shard: ShardId,
        command: &Command,
        patience: Duration,
        dice: &mut Dice,
    ) -> Option<Verdict> {
        let until = Instant::now() + patience;
        while Instant::now() < until {
            let node = self.leader(shard, dice);
            let left = until.saturating_duration_since(Instant::now()).min(ATTEMPT);
            if dice.chance(3) {
                // Simulate a duplicate delivery, whose response is ignored.
                let echo = self.0.show.any_node(dice);
                self.send(echo, Letter::Ask(0, Ask::Submit(shard, command.clone())))
                    .await;
            }
            let answer = self.ask(node, Ask::Submit(shard, command.clone()), left).await;
            let wait = match answer {
                Some(Answer::Reply(Reply::Verdict(verdict))) => {
                    self.0.leaders.borrow_mut().insert(shard, node);
                    return Some(verdict);
                }
                Some(Answer::Reply(Reply::NotLeader { hint: Some(hint), .. })) if hint != node => {
                    self.0.leaders.borrow_mut().insert(shard, hint);
                    Duration::from_millis(1)
                }
                Some(Answer::Reply(Reply::Busy { retry_after_ms })) => {
                    Duration::from_millis(u64::from(retry_after_ms).clamp(1, 100))
                }
                Some(Answer::Reply(Reply::NotJudged | Reply::Unknown)) => PAUSE,
                _ => {
                    self.0.leaders.borrow_mut().remove(&shard);
                    PAUSE
                }
            };
            tokio::time::sleep(wait).await;
        }
        None
    }

    /// Subscribes to an auction's feed on a node.
    pub(super) async fn follow(&self, node: u64, shard: ShardId, auction: &AuctionId, from: Option<Position>) -> Feed {
        let number = self.number();
        let (items, rx) = mpsc::unbounded_channel();
        self.0.feeds.borrow_mut().insert(number, items);
        let ask = Ask::Follow(number, shard, auction.clone(), from);
        self.send(node, Letter::Ask(0, ask)).await;
        Feed {
            edge: self.clone(),
            node,
            number,
            rx,
            early: BTreeMap::new(),
            next: 0,
        }
    }
}

/// A feed subscription that puts its datagrams back in order.
pub(super) struct Feed {
    edge: Edge,
    node: u64,
    number: u64,
    rx: mpsc::UnboundedReceiver<(u64, Option<FeedItem>)>,
    early: BTreeMap<u64, Option<FeedItem>>,
    next: u64,
}

impl Feed {
    /// The next item, or `None` if the feed has ended or timed out.
    pub(super) async fn next(&mut self) -> Option<FeedItem> {
        let until = Instant::now() + FEED_SILENCE;
        loop {
            while let Some(item) = self.early.remove(&self.next) {
                self.next += 1;
                if item.is_some() {
                    return item;
                }
            }
            // Items after a gap do not extend the deadline, so a lost datagram ends the feed.
            let (n, item) = tokio::time::timeout_at(until, self.rx.recv()).await.ok()??;
            self.early.insert(n, item);
            if n == self.next && self.early[&n].is_none() {
                self.early.remove(&n);
                self.next += 1;
                return Box::pin(self.next()).await;
            }
        }
    }

    pub(super) async fn leave(self) {
        self.edge.0.feeds.borrow_mut().remove(&self.number);
        self.edge.send(self.node, Letter::Ask(0, Ask::Leave(self.number))).await;
    }
}
