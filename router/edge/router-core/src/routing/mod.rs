//! Routes commands and reads to a shard's leader or nearest replica, with retries.
//!
//! [`RetryState`] is the pure policy: given a reply, it chooses the next node and the delay. [`ShardRouter`] runs it
//! over the shard ports. A stable cluster needs one request, and a leader change one redirect. Any reply other than
//! a verdict is retried with the same command id until the deadline, so a command is applied at most once and a
//! transient failure stays invisible.
//!
//! ```text
//!   Send{leader} --Verdict--> Done
//!      | NotLeader{hint}: follow it at once, and slow down if hints disagree
//!      | Unknown: the current leader if it changed, otherwise the next replica
//!      | Busy: the same node, after a delay
//!      | WrongEpoch: the same node at once, under its epoch, unless it has missed a restore
//!      | NotExecuted: the current leader, after a delay
//!      | DiskFull: the current leader, a few times, then give up
//!      '--deadline--> Timeout if it may have been applied, otherwise Unavailable
//! ```

pub mod bid_queue;
pub mod changes;
mod distance;
mod edges;
mod leader_calls;
mod retry;

use crate::{
    http::problem::{EdgeCode, Problem},
    metrics,
    ports::{Auctions, ClusterMapSource, Freshness, OutgoingCommand, PortError, Refusal, ShardClocks},
};
use admission::work;
use auction::{AuctionId, AuctionView, Command, Event, Reason, Reply, Verdict};
pub use leader_calls::account_effect;
use parking_lot::RwLock;
use placement::{ClusterMap, MoveStep, NodeId, ShardId, roster::Roster};
pub use retry::RouteError;
use retry::{RetryState, Step};
use std::{
    collections::BTreeMap,
    future::Future,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{sync::watch, time};

/// How long to wait for a node while another one is the known leader, beyond the time that the request travels.
const STALE_LEADER_GRACE: Duration = Duration::from_millis(250);

/// How long an attempt waits before it first checks whether to give up, and between checks.
pub const ATTEMPT_CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// The shard of every id while the cluster map is empty, as on a starting node. The empty map hashes every id to
/// shard 1, where a read would wrongly return `not_found` and a write would be misplaced.
const UNKNOWN_SHARD: ShardId = ShardId(u32::MAX);

/// The first attempt of a request.
#[derive(Clone, Copy, Debug)]
pub struct Route {
    pub shard: ShardId,
    pub node: NodeId,
    /// The epoch of the cluster map.
    pub epoch: u64,
    /// The leader that the port reported when the attempt began.
    reported: Option<NodeId>,
    began: Instant,
}

/// Sends requests to shards and caches their leaders.
pub struct ShardRouter {
    /// For requests that choose their own node.
    pub auctions: Arc<dyn Auctions>,
    pub clocks: Arc<dyn ShardClocks>,
    map: watch::Receiver<Arc<ClusterMap>>,
    roster: watch::Receiver<Arc<Roster>>,
    me: NodeId,
    pub request_timeout: Duration,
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
    pub fn new(
        auctions: Arc<dyn Auctions>,
        clocks: Arc<dyn ShardClocks>,
        map: &dyn ClusterMapSource,
        request_timeout: Duration,
        deadline: Duration,
    ) -> ShardRouter {
        ShardRouter {
            auctions,
            clocks,
            map: map.map(),
            roster: map.roster(),
            me: map.me(),
            request_timeout,
            deadline,
            leaders: RwLock::default(),
        }
    }

    pub fn map(&self) -> Arc<ClusterMap> {
        self.map.borrow().clone()
    }

    pub fn me(&self) -> NodeId {
        self.me
    }

    /// This node's base URL.
    pub fn node_url(&self) -> String {
        let roster = self.roster();
        let own = roster.get(self.me).map_or("", |node| node.http.as_str());
        own.trim_end_matches('/').to_owned()
    }

    /// The cluster's public base URL, used in OAuth redirect URIs and stream keys. Defaults to this node's.
    pub fn public_url(&self, configured: &str) -> String {
        match configured.trim_end_matches('/') {
            "" => self.node_url(),
            url => url.to_owned(),
        }
    }

    /// Until the node has a map, returns a shard to which every request fails as unavailable.
    pub fn shard_of(&self, auction: &AuctionId) -> ShardId {
        let map = self.map.borrow();
        if map.shards == 0 {
            return UNKNOWN_SHARD;
        }
        map.shard_of(auction.as_str())
    }

    /// The shard's best known leader, or else its preferred leader.
    pub fn leader(&self, shard: ShardId) -> Option<NodeId> {
        self.leader_given(shard, self.clocks.leader(shard))
    }

    fn leader_given(&self, shard: ShardId, reported: Option<NodeId>) -> Option<NodeId> {
        match self.leaders.read().get(&shard) {
            Some(cached) if cached.reported == reported || reported.is_none() => Some(cached.node),
            _ => reported.or_else(|| self.map.borrow().preferred_leader(shard)),
        }
    }

    /// Caches the node that served a shard. Takes the write lock only on a change, because this runs for every verdict.
    fn cache_leader(&self, shard: ShardId, node: NodeId) {
        let cached = CachedLeader {
            node,
            reported: self.clocks.leader(shard),
        };
        if self.leaders.read().get(&shard) != Some(&cached) {
            self.leaders.write().insert(shard, cached);
        }
    }

    /// The shard's replicas in order of preference: this node, a near replica if the leader is distant, the leader,
    /// then the rest.
    pub fn replicas_by_preference(&self, shard: ShardId) -> Vec<NodeId> {
        let leader = self.leader(shard);
        let mut nodes = replicas(&self.map.borrow(), shard);
        let roster = self.roster.borrow().clone();
        distance::sort_replicas(&mut nodes, &roster, self.me, leader, |node| {
            self.clocks.is_reachable(node)
        });
        nodes
    }

    /// Chooses the node for a request's first attempt, which begins now.
    pub fn route(&self, shard: ShardId) -> Result<Route, RouteError> {
        if shard == UNKNOWN_SHARD {
            return Err(RouteError::Unavailable);
        }
        let (epoch, reported) = (self.map.borrow().epoch, self.clocks.leader(shard));
        Ok(Route {
            shard,
            node: self.leader_given(shard, reported).ok_or(RouteError::Unavailable)?,
            epoch,
            reported,
            began: Instant::now(),
        })
    }

    /// The time that a write to `shard` spends between regions, until this node has its result.
    pub fn commit_time(&self, shard: ShardId) -> Duration {
        let Ok(route) = self.route(shard) else {
            return Duration::ZERO;
        };
        let replicas = replicas(&self.map(), shard);
        distance::commit_time(&self.roster.borrow(), self.me, route.node, &replicas)
    }

    /// Records that a first attempt which the caller made by itself got a verdict.
    pub fn record_verdict(&self, route: Route) {
        metrics::shard_reply("verdict");
        self.cache_leader(route.shard, route.node);
    }

    /// Whether the caller should give up such an attempt, and treat its outcome as unknown.
    pub fn is_overdue(&self, route: Route, now: Instant) -> bool {
        let waited = now.saturating_duration_since(route.began);
        waited >= ATTEMPT_CHECK_INTERVAL.min(self.request_timeout)
            && self.should_give_up(route.shard, route.node, route.reported, waited)
    }

    /// Submits a command and retries until it has a verdict.
    pub async fn submit(&self, command: Command) -> Result<Verdict, RouteError> {
        let route = self.route(self.shard_of(&command.auction))?;
        let command = OutgoingCommand::new(&*self.auctions, command);
        self.submit_from(route, None, &command).await
    }

    /// Like `submit`, starting with `route`. `first_reply` is given if the caller has made that attempt.
    pub async fn submit_from(
        &self,
        route: Route,
        first_reply: Option<Reply>,
        command: &OutgoingCommand,
    ) -> Result<Verdict, RouteError> {
        admission::work::stop_shedding();
        let shard = route.shard;
        let verdict = self
            .run_with_retries(route, RequestKind::Command, first_reply, |node, epoch| {
                let command = command.clone();
                async move {
                    Attempt::<std::convert::Infallible>::Reply(self.auctions.submit(node, shard, epoch, command).await)
                }
            })
            .await?;
        match verdict {
            Outcome::Verdict(verdict) => Ok(*verdict),
            Outcome::Other(never) => match never {},
        }
    }

    /// Reads an auction. The tombstone of a deleted draft counts as not found.
    #[erased::boxed]
    pub async fn read(&self, auction: &AuctionId, fresh: Freshness) -> Result<AuctionView, RouteError> {
        let view = self.find(auction, fresh).await?;
        if view.definition.is_deleted() {
            Err(RouteError::NotFound)
        } else {
            Ok(view)
        }
    }

    /// Reads an auction or its tombstone. Linearizable reads go to the leader. Others try the replicas first.
    #[erased::boxed]
    pub async fn find(&self, auction: &AuctionId, fresh: Freshness) -> Result<AuctionView, RouteError> {
        let shard = self.shard_of(auction);
        if let Freshness::AtLeast(_) = fresh {
            let leader = self.leader(shard);
            for node in self.replicas_by_preference(shard) {
                match time::timeout(self.request_timeout, self.auctions.read(node, shard, auction, fresh)).await {
                    Ok(Ok(view)) => return Ok(view),
                    // No other replica is ahead of the leader.
                    Ok(Err(PortError::NotLeader { .. } | PortError::NotFound)) if Some(node) == leader => break,
                    _ => {}
                }
            }
        }
        self.read_at_leader(shard, |node| {
            self.auctions.read(node, shard, auction, Freshness::Linearizable)
        })
        .await
    }

    /// Reads up to `limit` events after `after`, from a replica that has reached `upto`.
    #[erased::boxed]
    pub async fn events(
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
            let events = self.auctions.events(node, shard, auction, after, limit).await?;
            if events.len() >= limit || events.last().is_some_and(|last| last.seq >= upto) {
                Ok(events)
            } else {
                Err(PortError::Refused(Refusal::Other("this replica is behind".into())))
            }
        };
        self.nearest(shard, request).await
    }

    /// Tries each replica once, in order of preference.
    pub async fn nearest<T, F, Fut>(&self, shard: ShardId, request: F) -> Result<T, RouteError>
    where
        F: Fn(NodeId) -> Fut,
        Fut: Future<Output = Result<T, PortError>>,
    {
        let mut missing = false;
        for node in self.replicas_by_preference(shard) {
            match time::timeout(self.request_timeout, request(node)).await {
                Ok(Ok(response)) => return Ok(response),
                Ok(Err(PortError::NotFound)) => missing = true,
                Ok(Err(PortError::Refused(Refusal::Reason(Reason::Lost)))) => return Err(RouteError::Lost),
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

    /// Reads a bidder's private position in an auction.
    #[erased::boxed]
    pub async fn standing(&self, auction: &AuctionId, bidder: &auction::Id) -> Result<auction::Standing, RouteError> {
        let shard = self.shard_of(auction);
        self.read_at_leader(shard, |node| self.auctions.standing(node, shard, auction, bidder))
            .await
    }

    async fn run_with_retries<T, F, Fut>(
        &self,
        route: Route,
        kind: RequestKind,
        mut first_reply: Option<Reply>,
        request: F,
    ) -> Result<Outcome<T>, RouteError>
    where
        F: Fn(NodeId, u64) -> Fut,
        Fut: Future<Output = Attempt<T>>,
    {
        let (shard, started, mut node, mut epoch) = (route.shard, route.began, route.node, route.epoch);
        let mut retry = RetryState::new(node, replicas(&self.map(), shard), self.deadline.as_millis() as u64);
        loop {
            let mut attempt = match first_reply.take() {
                Some(reply) => Attempt::Reply(reply),
                None => self.attempt(shard, node, kind, request(node, epoch)).await,
            };
            if let Attempt::Reply(refusal @ Reply::WrongEpoch { epoch: theirs }) = &attempt
                && may_use_epoch(&self.map(), shard, node, *theirs)
            {
                metrics::shard_reply(metric_label(refusal));
                attempt = self.attempt(shard, node, kind, request(node, *theirs)).await;
            }
            let reply = match attempt {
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
                Reply::WrongEpoch { .. } | Reply::Busy { .. } | Reply::DiskFull { .. } | Reply::NotExecuted => {}
            }
            let map = self.map();
            if map.epoch != epoch {
                epoch = map.epoch;
                retry.replicas(replicas(&map, shard));
            }
            let is_redirect = matches!(reply, Reply::NotLeader { .. });
            let is_expired = || work::time_left().is_some_and(|left| left.is_zero());
            match retry.next(reply, self.clocks.leader(shard), started.elapsed().as_millis() as u64) {
                Step::Done(verdict) => return Ok(Outcome::Verdict(verdict)),
                Step::GiveUp(why) => return Err(why),
                Step::Send { .. } if kind == RequestKind::Call && !is_redirect && is_expired() => {
                    return Err(RouteError::Unavailable);
                }
                Step::Send { node: next, after_ms } => {
                    let mut delay = Duration::from_millis(after_ms);
                    if kind == RequestKind::Call && !is_redirect && self.is_live_leader(shard, node) {
                        delay = delay.max(leader_calls::call_backoff(started.elapsed()));
                    }
                    node = next;
                    if !delay.is_zero()
                        && let Some(leader) = self.backoff(shard, delay).await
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
    async fn attempt<T>(
        &self,
        shard: ShardId,
        node: NodeId,
        kind: RequestKind,
        response: impl Future<Output = Attempt<T>>,
    ) -> Attempt<T> {
        let before = self.clocks.leader(shard);
        let began = Instant::now();
        tokio::pin!(response);
        loop {
            match time::timeout(ATTEMPT_CHECK_INTERVAL.min(self.request_timeout), &mut response).await {
                Ok(response) => return response,
                // A retry would only join the back of the same queue.
                Err(_)
                    if kind == RequestKind::Call
                        && began.elapsed() < self.deadline
                        && self.is_live_leader(shard, node) => {}
                Err(_) if self.should_give_up(shard, node, before, began.elapsed()) => {
                    return Attempt::Reply(Reply::Unknown);
                }
                Err(_) => {}
            }
        }
    }

    /// Whether to stop waiting for `node`. `before` is the leader that was reported when the attempt began.
    fn should_give_up(&self, shard: ShardId, node: NodeId, before: Option<NodeId>, waited: Duration) -> bool {
        let now = self.clocks.leader(shard);
        let travel = distance::travel_time(&self.roster.borrow(), self.me, node);
        // Give up at once on a leader change. If another leader was known all along, allow a grace period.
        let other = now.is_some_and(|l| l != node);
        let moved = other && (now != before || waited >= STALE_LEADER_GRACE + travel);
        // A commerce operation also reads other shards before it commits.
        moved || waited >= self.request_timeout + travel * 2
    }

    /// Sleeps before a retry. Returns early with the new leader if leadership changes.
    async fn backoff(&self, shard: ShardId, delay: Duration) -> Option<NodeId> {
        let before = self.clocks.leader(shard);
        let mut changes = self.clocks.clock_changes(shard);
        let leader_change = async {
            while changes.changed().await.is_ok() {
                let now = self.clocks.leader(shard);
                if now.is_some() && now != before {
                    return now;
                }
            }
            std::future::pending().await
        };
        time::timeout(delay, leader_change).await.ok().flatten()
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum RequestKind {
    /// An auction command. The leader recognizes a retry, which keeps the original's place.
    Command,
    /// Any other request, which the leader executes again.
    Call,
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

/// Whether a command may go to `node` under that node's map epoch, as any other request does. Behind a broken link to
/// the leader of shard 0, one of the two maps stays old while the shard has a quorum, so neither can be waited for.
///
/// The exception is a node that has missed a restore or an unsafe recovery. It leads a group that no longer counts, even
/// while it is the target of a move, until its new replica has caught up.
fn may_use_epoch(map: &ClusterMap, shard: ShardId, node: NodeId, epoch: u64) -> bool {
    let caught_up = map
        .rebalance
        .moves
        .get(&shard)
        .filter(|current| current.step >= MoveStep::CaughtUp);
    let is_incoming = caught_up
        .and_then(|current| current.to)
        .is_some_and(|(to, _)| to == node);
    let may_lead = is_incoming || map.replica_on(shard, node).is_some();
    epoch >= map.epoch || !map.is_fenced(shard) && may_lead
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

impl From<RouteError> for Problem {
    fn from(why: RouteError) -> Problem {
        match why {
            RouteError::Timeout => Problem::edge(EdgeCode::Timeout),
            RouteError::Unavailable => Problem {
                retry_after_s: Some(1),
                ..Problem::edge(EdgeCode::Unavailable)
            },
            RouteError::DiskFull => Problem::disk_full(),
            RouteError::NotFound => Problem::reason(Reason::NotFound),
            RouteError::Lost => Problem::reason(Reason::Lost),
        }
    }
}
