//! Routes commands and reads to a shard's leader or nearest replica, with retries.
//!
//! [`RetryState`] is the pure policy: given a reply, it chooses the next node and the delay. [`ShardRouter`] runs it
//! over the [`Shards`] port. A stable cluster needs one request, and a leader change one redirect. Any reply other than
//! a verdict is retried with the same command id until the deadline, so a command is applied at most once and a
//! transient failure stays invisible.
//!
//! ```text
//!   Send{leader} --Verdict--> Done
//!      | NotLeader{hint}: follow it at once, and slow down if hints disagree
//!      | Unknown: the current leader if it changed, otherwise the next replica
//!      | Busy, NotJudged, WrongEpoch: the same node, after a delay
//!      | NoRoom: the current leader, a few times, then DiskFull
//!      '--deadline--> Timeout if it may have been applied, otherwise Unavailable
//! ```

pub(crate) mod admission;

use crate::{
    metrics,
    ports::{ClusterMapSource, Freshness, PortError, Shards},
};
use auction::{AuctionId, AuctionView, Command, Event, Reason, Reply, Verdict};
use parking_lot::RwLock;
use placement::{ClusterMap, NodeId, ShardId};
use std::{
    collections::BTreeMap,
    future::Future,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{sync::watch, time};

/// What to do next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Send to this node after a delay.
    Send { node: NodeId, after_ms: u64 },
    /// The command has a verdict.
    Done(Box<Verdict>),
    /// Stop retrying.
    GiveUp(RouteError),
}

/// Why a request failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RouteError {
    /// The command may have been applied. A retry with the same id returns its verdict.
    Timeout,
    /// The command was definitely not applied.
    Unavailable,
    /// The command was definitely not applied: the leader's disk is full and no other node took over.
    DiskFull,
    /// Reads only: the auction does not exist.
    NotFound,
    /// Reads only: the auction's record is lost on every replica.
    Lost,
}

/// Default retry delay, long enough not to flood a node that is becoming leader.
const RETRY_DELAY_MS: u64 = 20;
/// First delay after `NotExecuted`, doubled up to `RETRY_DELAY_MS`. A new leader is ready within a few milliseconds of
/// its election.
const FIRST_DELAY_MS: u64 = 5;
/// Retry delay once every replica has been tried.
const ROUND_DELAY_MS: u64 = 50;
/// How long to wait for a node while another one is the known leader.
const STALE_LEADER_GRACE: Duration = Duration::from_millis(250);
/// `DiskFull` replies before giving up. By then the node has transferred leadership if it can.
const NO_ROOM_MAX: u32 = 4;
/// Cap on the delay that a busy node can request.
const BUSY_MS_MAX: u64 = 250;

/// The retry policy's state for one request.
#[derive(Debug)]
pub(crate) struct RetryState {
    replicas: Vec<NodeId>,
    target: NodeId,
    /// Consecutive redirects. Two are followed immediately, and more mean that the hints disagree.
    hops: u32,
    /// Consecutive unhelpful replies, used to detect a full round over the replicas.
    failures: usize,
    /// `DiskFull` replies.
    no_room: u32,
    /// Consecutive `NotExecuted` replies.
    not_judged: u32,
    /// Some attempt may have been applied.
    unknown: bool,
    deadline_ms: u64,
}

impl RetryState {
    pub(crate) fn new(first: NodeId, replicas: Vec<NodeId>, deadline_ms: u64) -> RetryState {
        RetryState {
            replicas,
            target: first,
            hops: 0,
            failures: 0,
            no_room: 0,
            not_judged: 0,
            unknown: false,
            deadline_ms,
        }
    }

    /// Updates the replicas after a map change.
    pub(crate) fn replicas(&mut self, replicas: Vec<NodeId>) {
        self.replicas = replicas;
    }

    /// Decides the next step after `reply`. `leader` is the leader as this node currently knows it.
    pub(crate) fn next(&mut self, reply: Reply, leader: Option<NodeId>, elapsed_ms: u64) -> Step {
        let other_leader = leader.filter(|l| *l != self.target);
        let not_judged = self.not_judged;
        self.not_judged = 0;
        let (node, after_ms) = match reply {
            Reply::Verdict(verdict) => return Step::Done(Box::new(verdict)),
            Reply::NotLeader { hint, .. } => {
                let hint = hint.map(NodeId).filter(|h| *h != self.target);
                match hint.or(other_leader) {
                    Some(node) => {
                        self.hops += 1;
                        (node, if self.hops <= 2 { 0 } else { RETRY_DELAY_MS })
                    }
                    None => self.next_replica(),
                }
            }
            Reply::Unknown => {
                self.unknown = true;
                match other_leader {
                    Some(node) if self.failures < self.replicas.len() => {
                        self.failures += 1;
                        (node, 0)
                    }
                    _ => self.next_replica(),
                }
            }
            Reply::Busy { retry_after_ms } => {
                self.hops = 0;
                (self.target, u64::from(retry_after_ms).clamp(1, BUSY_MS_MAX))
            }
            Reply::DiskFull { retry_after_ms } => {
                self.no_room += 1;
                // A command that may have been applied is retried until the deadline.
                if self.no_room >= NO_ROOM_MAX && !self.unknown {
                    return Step::GiveUp(RouteError::DiskFull);
                }
                let delay = u64::from(retry_after_ms).clamp(1, BUSY_MS_MAX);
                other_leader.map_or((self.target, delay), |node| (node, RETRY_DELAY_MS))
            }
            Reply::NotExecuted => {
                self.not_judged = not_judged + 1;
                let delay = (FIRST_DELAY_MS << not_judged.min(8)).min(RETRY_DELAY_MS);
                (other_leader.unwrap_or(self.target), delay)
            }
            Reply::WrongEpoch { .. } => (self.target, RETRY_DELAY_MS),
        };
        if elapsed_ms + after_ms >= self.deadline_ms {
            return Step::GiveUp(if self.unknown {
                RouteError::Timeout
            } else {
                RouteError::Unavailable
            });
        }
        self.target = node;
        Step::Send { node, after_ms }
    }

    /// Switches to a new leader that was announced during a delay.
    fn switch_to(&mut self, leader: NodeId) {
        self.target = leader;
        (self.hops, self.failures) = (0, 0);
    }

    /// The next replica in order, with a longer delay once all have been tried.
    fn next_replica(&mut self) -> (NodeId, u64) {
        self.hops = 0;
        self.failures += 1;
        let at = self.replicas.iter().position(|r| *r == self.target);
        let next = at.map_or(0, |i| i + 1) % self.replicas.len().max(1);
        let node = self.replicas.get(next).copied().unwrap_or(self.target);
        (
            node,
            if self.failures < self.replicas.len() {
                RETRY_DELAY_MS
            } else {
                ROUND_DELAY_MS
            },
        )
    }
}

/// Sends requests to shards and caches their leaders.
pub(crate) struct ShardRouter {
    shards: Arc<dyn Shards>,
    map: watch::Receiver<Arc<ClusterMap>>,
    me: NodeId,
    request_timeout: Duration,
    deadline: Duration,
    leaders: RwLock<BTreeMap<ShardId, CachedLeader>>,
}

/// The node that last served a shard, and the leader that the port reported at that time. A different report is newer
/// and takes precedence.
#[derive(Clone, Copy, PartialEq, Eq)]
struct CachedLeader {
    node: NodeId,
    reported: Option<NodeId>,
}

impl ShardRouter {
    pub(crate) fn new(
        shards: Arc<dyn Shards>,
        map: &dyn ClusterMapSource,
        request_timeout: Duration,
        deadline: Duration,
    ) -> ShardRouter {
        ShardRouter {
            shards,
            map: map.map(),
            me: map.me(),
            request_timeout,
            deadline,
            leaders: RwLock::default(),
        }
    }

    pub(crate) fn map(&self) -> Arc<ClusterMap> {
        self.map.borrow().clone()
    }

    pub(crate) fn shard_of(&self, auction: &AuctionId) -> ShardId {
        self.map.borrow().shard_of(auction.as_str())
    }

    /// The shard's best known leader, or else its preferred leader.
    pub(crate) fn leader(&self, shard: ShardId) -> Option<NodeId> {
        let reported = self.shards.leader(shard);
        match self.leaders.read().get(&shard) {
            Some(cached) if cached.reported == reported || reported.is_none() => Some(cached.node),
            _ => reported.or_else(|| self.map.borrow().preferred_leader(shard)),
        }
    }

    /// Caches the node that served a shard. Takes the write lock only on a change, because this runs for every verdict.
    fn cache_leader(&self, shard: ShardId, node: NodeId) {
        let cached = CachedLeader {
            node,
            reported: self.shards.leader(shard),
        };
        if self.leaders.read().get(&shard) != Some(&cached) {
            self.leaders.write().insert(shard, cached);
        }
    }

    /// The shard's replicas in order of preference: this node, the leader, then the rest.
    pub(crate) fn replicas_by_preference(&self, shard: ShardId) -> Vec<NodeId> {
        let leader = self.leader(shard);
        let mut nodes = replicas(&self.map.borrow(), shard);
        nodes.sort_by_key(|n| (*n != self.me, Some(*n) != leader));
        nodes
    }

    /// Submits a command and retries until it has a verdict.
    pub(crate) async fn submit(&self, command: Command) -> Result<Verdict, RouteError> {
        let shard = self.shard_of(&command.auction);
        let verdict = self
            .run_with_retries(shard, |node, epoch| {
                let command = command.clone();
                async move {
                    Attempt::<std::convert::Infallible>::Reply(self.shards.submit(node, shard, epoch, command).await)
                }
            })
            .await?;
        match verdict {
            Outcome::Verdict(verdict) => Ok(*verdict),
            Outcome::Other(never) => match never {},
        }
    }

    /// Reads an auction. The tombstone of a deleted draft counts as not found.
    pub(crate) async fn read(&self, auction: &AuctionId, fresh: Freshness) -> Result<AuctionView, RouteError> {
        let view = self.find(auction, fresh).await?;
        if view.definition.is_deleted() {
            Err(RouteError::NotFound)
        } else {
            Ok(view)
        }
    }

    /// Reads an auction or its tombstone. Linearizable reads go to the leader. Others try the replicas first.
    pub(crate) async fn find(&self, auction: &AuctionId, fresh: Freshness) -> Result<AuctionView, RouteError> {
        let shard = self.shard_of(auction);
        if let Freshness::AtLeast(_) = fresh {
            let leader = self.leader(shard);
            for node in self.replicas_by_preference(shard) {
                match time::timeout(self.request_timeout, self.shards.read(node, shard, auction, fresh)).await {
                    Ok(Ok(view)) => return Ok(view),
                    // No other replica is ahead of the leader.
                    Ok(Err(PortError::NotLeader { .. } | PortError::NotFound)) if Some(node) == leader => break,
                    _ => {}
                }
            }
        }
        self.at_leader(shard, |node| {
            self.shards.read(node, shard, auction, Freshness::Linearizable)
        })
        .await
    }

    /// Reads up to `limit` events after `after`, from a replica that has reached `upto`.
    pub(crate) async fn events(
        &self,
        auction: &AuctionId,
        after: u64,
        limit: usize,
        upto: u64,
    ) -> Result<Vec<Arc<Event>>, RouteError> {
        if after >= upto {
            return Ok(Vec::new());
        }
        let shard = self.shard_of(auction);
        let request = |node| async move {
            let events = self.shards.events(node, shard, auction, after, limit).await?;
            if events.len() >= limit || events.last().is_some_and(|last| last.seq >= upto) {
                Ok(events)
            } else {
                Err(PortError::Refused("this replica is behind".into()))
            }
        };
        self.nearest(shard, request).await
    }

    /// Tries each replica once, in order of preference.
    pub(crate) async fn nearest<T, F, Fut>(&self, shard: ShardId, request: F) -> Result<T, RouteError>
    where
        F: Fn(NodeId) -> Fut,
        Fut: Future<Output = Result<T, PortError>>,
    {
        let mut missing = false;
        for node in self.replicas_by_preference(shard) {
            match time::timeout(self.request_timeout, request(node)).await {
                Ok(Ok(response)) => return Ok(response),
                Ok(Err(PortError::NotFound)) => missing = true,
                Ok(Err(PortError::Refused(why))) if why == Reason::Lost.code() => return Err(RouteError::Lost),
                Ok(Err(error)) => tracing::debug!(node = node.0, %error, "a replica request failed"),
                Err(_) => tracing::debug!(node = node.0, "a replica request timed out"),
            }
        }
        Err(if missing {
            RouteError::NotFound
        } else {
            RouteError::Unavailable
        })
    }

    /// Sends a request to the shard's leader, retrying until the deadline.
    pub(crate) async fn at_leader<T, F, Fut>(&self, shard: ShardId, request: F) -> Result<T, RouteError>
    where
        F: Fn(NodeId) -> Fut,
        Fut: Future<Output = Result<T, PortError>>,
    {
        let outcome = self
            .run_with_retries(shard, |node, _| {
                let response = request(node);
                async move {
                    match response.await {
                        Ok(value) => Attempt::Final(Ok(value)),
                        Err(PortError::NotLeader { hint }) => Attempt::Reply(Reply::NotLeader {
                            hint: hint.map(|h| h.0),
                            term: 0,
                        }),
                        Err(PortError::Unreachable(_)) => Attempt::Reply(Reply::Unknown),
                        Err(PortError::NotFound) => Attempt::Final(Err(RouteError::NotFound)),
                        Err(PortError::Refused(why)) if why == Reason::Lost.code() => {
                            Attempt::Final(Err(RouteError::Lost))
                        }
                        // A transient refusal, such as no quorum or an index not yet applied.
                        Err(PortError::Refused(why)) => {
                            tracing::debug!(node = node.0, why, "the leader refused a request");
                            Attempt::Reply(Reply::NotExecuted)
                        }
                    }
                }
            })
            .await;
        match outcome {
            Ok(Outcome::Other(response)) => response,
            // These requests have no verdict, so an unknown outcome is reported as unavailable.
            Ok(Outcome::Verdict(_)) | Err(_) => Err(RouteError::Unavailable),
        }
    }

    async fn run_with_retries<T, F, Fut>(&self, shard: ShardId, request: F) -> Result<Outcome<T>, RouteError>
    where
        F: Fn(NodeId, u64) -> Fut,
        Fut: Future<Output = Attempt<T>>,
    {
        let started = Instant::now();
        let map = self.map();
        let Some(first) = self.leader(shard) else {
            return Err(RouteError::Unavailable);
        };
        let mut epoch = map.epoch;
        let mut retry = RetryState::new(first, replicas(&map, shard), self.deadline.as_millis() as u64);
        let mut node = first;
        loop {
            let reply = match self.attempt(shard, node, request(node, epoch)).await {
                Attempt::Final(response) => {
                    self.cache_leader(shard, node);
                    return Ok(Outcome::Other(response));
                }
                Attempt::Reply(reply) => reply,
            };
            metrics::shard_reply(metric_label(&reply));
            match &reply {
                Reply::Verdict(_) => self.cache_leader(shard, node),
                Reply::NotLeader { .. } | Reply::Unknown => {
                    self.leaders.write().remove(&shard);
                }
                Reply::WrongEpoch { epoch: theirs } => self.await_map(*theirs).await,
                Reply::Busy { .. } | Reply::DiskFull { .. } | Reply::NotExecuted => {}
            }
            let map = self.map();
            if map.epoch != epoch {
                epoch = map.epoch;
                retry.replicas(replicas(&map, shard));
            }
            match retry.next(reply, self.shards.leader(shard), started.elapsed().as_millis() as u64) {
                Step::Done(verdict) => return Ok(Outcome::Verdict(verdict)),
                Step::GiveUp(why) => return Err(why),
                Step::Send { node: next, after_ms } => {
                    node = next;
                    if after_ms > 0
                        && let Some(leader) = self.backoff(shard, Duration::from_millis(after_ms)).await
                        && leader != node
                    {
                        retry.switch_to(leader);
                        node = leader;
                    }
                }
            }
        }
    }

    /// Waits for one response. Gives up on timeout or when another leader is known, because a frozen node never
    /// responds while the auction's clock runs on at the new leader.
    async fn attempt<T>(&self, shard: ShardId, node: NodeId, response: impl Future<Output = Attempt<T>>) -> Attempt<T> {
        let before = self.shards.leader(shard);
        let began = Instant::now();
        tokio::pin!(response);
        loop {
            match time::timeout(Duration::from_millis(50).min(self.request_timeout), &mut response).await {
                Ok(response) => return response,
                Err(_) => {
                    let now = self.shards.leader(shard);
                    // Give up at once on a leader change. If another leader was known all along, allow a grace period.
                    let other = now.is_some_and(|l| l != node);
                    let moved = other && (now != before || began.elapsed() >= STALE_LEADER_GRACE);
                    if moved || began.elapsed() >= self.request_timeout {
                        return Attempt::Reply(Reply::Unknown);
                    }
                }
            }
        }
    }

    /// Sleeps before a retry. Returns early with the new leader if leadership changes.
    async fn backoff(&self, shard: ShardId, delay: Duration) -> Option<NodeId> {
        let before = self.shards.leader(shard);
        let mut changes = self.shards.clock_changes();
        let leader_change = async {
            while changes.changed().await.is_ok() {
                let now = self.shards.leader(shard);
                if now.is_some() && now != before {
                    return now;
                }
            }
            std::future::pending().await
        };
        time::timeout(delay, leader_change).await.ok().flatten()
    }

    /// Waits briefly for a map with at least this epoch.
    async fn await_map(&self, epoch: u64) {
        let mut map = self.map.clone();
        let newer = map.wait_for(|m| m.epoch >= epoch);
        let _ = time::timeout(Duration::from_millis(200), newer).await;
    }
}

enum Attempt<T> {
    Reply(Reply),
    Final(T),
}

enum Outcome<T> {
    Verdict(Box<Verdict>),
    Other(T),
}

fn replicas(map: &ClusterMap, shard: ShardId) -> Vec<NodeId> {
    map.replicas_of(shard).iter().map(|(node, _)| *node).collect()
}

fn metric_label(reply: &Reply) -> &'static str {
    match reply {
        Reply::Verdict(_) => "verdict",
        Reply::NotLeader { .. } => "not_leader",
        Reply::WrongEpoch { .. } => "wrong_epoch",
        Reply::Busy { .. } => "busy",
        Reply::DiskFull { .. } => "no_room",
        Reply::NotExecuted => "not_judged",
        Reply::Unknown => "unknown",
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used)]
    use super::*;
    use auction::{Phase, ShardTime};

    fn verdict() -> Verdict {
        Verdict {
            outcome: Ok(()),
            seq: 1,
            price: 1,
            min_next_bid: 2,
            leader: None,
            phase: Phase::Live,
            shard_time: ShardTime(1),
            ends_at: None,
            hash: [0; 32],
            duplicate: false,
        }
    }

    const REPLICAS: [u64; 3] = [1, 2, 3];

    fn send(node: u64, after_ms: u64) -> Step {
        Step::Send {
            node: NodeId(node),
            after_ms,
        }
    }

    /// Starts at node 1 and checks each row: reply | known leader | elapsed ms | expected step.
    fn check(rows: &[(Reply, Option<u64>, u64, Step)]) {
        let mut retry = RetryState::new(NodeId(1), REPLICAS.map(NodeId).to_vec(), 5_000);
        for (i, (reply, leader, elapsed, expected)) in rows.iter().enumerate() {
            assert_eq!(
                &retry.next(reply.clone(), leader.map(NodeId), *elapsed),
                expected,
                "row {i}"
            );
        }
    }

    fn hint(node: u64) -> Reply {
        Reply::NotLeader {
            hint: Some(node),
            term: 1,
        }
    }

    const NO_HINT: Reply = Reply::NotLeader { hint: None, term: 1 };

    #[test]
    fn a_stable_cluster_needs_one_request() {
        check(&[(Reply::Verdict(verdict()), Some(1), 1, Step::Done(Box::new(verdict())))]);
    }

    #[test]
    fn a_redirect_is_followed_at_once() {
        check(&[
            (hint(3), None, 1, send(3, 0)),
            (Reply::Verdict(verdict()), None, 2, Step::Done(Box::new(verdict()))),
        ]);
    }

    #[test]
    fn hints_that_disagree_slow_down() {
        check(&[
            (hint(2), None, 1, send(2, 0)),
            (hint(1), None, 2, send(1, 0)),
            (hint(2), None, 3, send(2, RETRY_DELAY_MS)),
        ]);
    }

    #[test]
    fn a_hint_to_the_same_node_is_ignored() {
        check(&[(hint(1), None, 1, send(2, RETRY_DELAY_MS))]);
    }

    #[test]
    fn without_a_hint_all_replicas_are_tried_then_it_backs_off() {
        check(&[
            (NO_HINT, None, 1, send(2, RETRY_DELAY_MS)),
            (NO_HINT, None, 2, send(3, RETRY_DELAY_MS)),
            (NO_HINT, None, 3, send(1, ROUND_DELAY_MS)),
        ]);
    }

    #[test]
    fn an_unknown_outcome_is_retried_at_the_current_leader() {
        check(&[
            (Reply::Unknown, Some(1), 1, send(2, RETRY_DELAY_MS)),
            (Reply::Unknown, Some(3), 2, send(3, 0)),
        ]);
    }

    #[test]
    fn a_dead_leader_does_not_trap_retries() {
        check(&[
            (NO_HINT, Some(2), 1, send(2, 0)),
            (Reply::Unknown, Some(2), 2, send(3, RETRY_DELAY_MS)),
            (Reply::Unknown, Some(2), 3, send(2, 0)),
            (Reply::Unknown, Some(2), 4, send(3, ROUND_DELAY_MS)),
            (Reply::Unknown, Some(2), 5, send(1, ROUND_DELAY_MS)),
        ]);
    }

    #[test]
    fn busy_and_not_judged_are_retried_after_a_delay() {
        check(&[
            (Reply::Busy { retry_after_ms: 40 }, Some(1), 1, send(1, 40)),
            (Reply::Busy { retry_after_ms: 60_000 }, Some(1), 2, send(1, BUSY_MS_MAX)),
            (Reply::NotExecuted, Some(1), 3, send(1, 5)),
            (Reply::NotExecuted, Some(2), 4, send(2, 10)),
            (Reply::NotExecuted, Some(2), 5, send(2, RETRY_DELAY_MS)),
            (Reply::NotExecuted, Some(2), 5, send(2, RETRY_DELAY_MS)),
            (Reply::WrongEpoch { epoch: 9 }, Some(2), 5, send(2, RETRY_DELAY_MS)),
        ]);
    }

    #[test]
    fn a_full_disk_fails_after_a_few_retries() {
        let full = || Reply::DiskFull { retry_after_ms: 1_000 };
        let full_disk = Step::GiveUp(RouteError::DiskFull);
        check(&[
            (full(), Some(1), 1, send(1, BUSY_MS_MAX)),
            (full(), Some(1), 251, send(1, BUSY_MS_MAX)),
            (full(), Some(2), 501, send(2, RETRY_DELAY_MS)),
            (full(), Some(2), 521, full_disk),
        ]);
        let mut asked = vec![(Reply::Unknown, None, 0, send(2, RETRY_DELAY_MS))];
        asked.extend((0..4).map(|n| (full(), None, 100 + n, send(2, BUSY_MS_MAX))));
        asked.push((full(), None, 4_990, Step::GiveUp(RouteError::Timeout)));
        check(&asked);
    }

    #[test]
    fn only_a_possibly_applied_command_times_out() {
        check(&[(NO_HINT, None, 4_990, Step::GiveUp(RouteError::Unavailable))]);
        check(&[(
            Reply::Busy { retry_after_ms: 50 },
            None,
            4_990,
            Step::GiveUp(RouteError::Unavailable),
        )]);
        check(&[(Reply::Unknown, None, 4_990, Step::GiveUp(RouteError::Timeout))]);
        check(&[
            (Reply::Unknown, None, 1, send(2, RETRY_DELAY_MS)),
            (NO_HINT, None, 4_990, Step::GiveUp(RouteError::Timeout)),
        ]);
        check(&[(Reply::Verdict(verdict()), None, 9_999, Step::Done(Box::new(verdict())))]);
    }
}
