//! Workloads for old data: commands that are resent long after their verdict, and reads of finished auctions.
//!
//! ```text
//!   old command --resent unchanged, with its `first_sent`--> verdict, which C5 compares with the original
//!   late reader --read, paginated export, feed--> a finished auction, usually cold: checked by C7, C10 and S11
//! ```
//!
//! `first_sent` is the newest shard time that any client has observed, so it is certainly in the past, as with real
//! clients. A command without one is never resent later, because the shard may then execute it again.
//!
//! Invariant S11: once a create is acknowledged, no linearizable read or verdict reports the auction as missing. At the
//! end of the run, every replica can return its state and all its events, and lists it as finished.
//!
//! `nemesis` injects corruption into the cold store.

use super::clients::{SimClient, Workload};
use crate::world::messages::{Request, Response};
use auction::{Action, AuctionId, Command, FeedItem, FeedPosition, Reason, ShardTime, Verdict};
use futures_util::FutureExt;
use judge::history::Invocation;
use parking_lot::Mutex;
use placement::ShardId;
use raft_store::{Host, ReadConsistency};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

/// Number of commands that a client keeps for resending.
const RESEND_POOL_SIZE: usize = 40;
/// Events per page of an export.
const PAGE_SIZE: usize = 7;
/// Timeout of an export request, after which the client tries another node.
const EXPORT_TIMEOUT: Duration = Duration::from_millis(1_500);

/// What the clients have collectively observed, for `first_sent` and S11.
#[derive(Default)]
pub(crate) struct ClientKnowledge {
    /// The newest observed time of each shard.
    stamps: Mutex<BTreeMap<ShardId, ShardTime>>,
    created: Mutex<BTreeSet<AuctionId>>,
    violations: Mutex<Vec<String>>,
    /// Number of resent commands, by outcome.
    resent: Mutex<BTreeMap<&'static str, u64>>,
}

impl ClientKnowledge {
    pub(crate) fn observe_time(&self, shard: ShardId, stamp: ShardTime) {
        let mut stamps = self.stamps.lock();
        let newest = stamps.entry(shard).or_insert(stamp);
        *newest = stamp.max(*newest);
    }

    pub(crate) fn newest(&self, shard: ShardId) -> Option<ShardTime> {
        self.stamps.lock().get(&shard).copied()
    }

    /// Whether the auction's creation has been acknowledged.
    pub(crate) fn is_created(&self, auction: &AuctionId) -> bool {
        self.created.lock().contains(auction)
    }

    pub(crate) fn report_missing(&self, what: String) {
        self.violations.lock().push(what);
    }

    /// Records a verdict. `created` tells whether the auction's creation was acknowledged before the command was sent.
    pub(crate) fn observe_verdict(&self, shard: ShardId, command: &Command, created: bool, verdict: &Verdict) {
        self.observe_time(shard, verdict.shard_time);
        let auction = &command.auction;
        match verdict.outcome {
            Ok(()) if matches!(command.action, Action::Create(_)) => drop(self.created.lock().insert(auction.clone())),
            Err(Reason::NotFound) if created => {
                self.report_missing(format!(
                    "{auction} was created, but a command was rejected as not found"
                ));
            }
            _ => {}
        }
    }

    /// Takes the S11 violations and the counts of resent commands.
    pub(crate) fn take(&self) -> (Vec<String>, BTreeMap<&'static str, u64>) {
        (
            std::mem::take(&mut *self.violations.lock()),
            std::mem::take(&mut *self.resent.lock()),
        )
    }

    /// The number of created auctions in `shards`.
    pub(crate) fn count_created(&self, shards: &BTreeSet<ShardId>, workload: &Workload) -> usize {
        let created = self.created.lock();
        created
            .iter()
            .filter(|auction| shards.contains(&workload.shard(auction)))
            .count()
    }

    /// S11: describes each created auction in `shards` that this node cannot fully serve.
    pub(crate) fn missing_at(&self, host: &Host, shards: &BTreeSet<ShardId>, workload: &Workload) -> Vec<String> {
        let node = host.node().0;
        let created = self.created.lock();
        let here = created.iter().map(|auction| (auction, workload.shard(auction)));
        let mut missing = Vec::new();
        for (auction, shard) in here.filter(|(_, shard)| shards.contains(shard)) {
            // The simulated disk responds immediately, so a single poll is enough.
            let view = host.read(shard, auction, ReadConsistency::AtLeast(0)).now_or_never();
            let events = host.events(shard, auction, 0, usize::MAX).now_or_never();
            match (view, events) {
                (Some(Ok(view)), Some(Ok(events))) if view.seq == events.len() as u64 => {
                    let listed = !workload.is_closed(auction)
                        || host
                            .list_finished(shard, None, None, usize::MAX)
                            .now_or_never()
                            .and_then(Result::ok)
                            .is_some_and(|finished| finished.binary_search(auction).is_ok());
                    if !listed {
                        missing.push(format!("node {node} does not list {auction} as finished"));
                    }
                }
                (view, events) => {
                    let view = view.map(|view| view.map(|view| view.seq));
                    let events = events.map(|events| events.map(|events| events.len()));
                    missing.push(format!("node {node} has {auction} as {view:?}, with events {events:?}"));
                }
            }
        }
        missing
    }
}

/// The name under which the outcome of a resent command is counted.
fn outcome_name(verdict: &Verdict) -> &'static str {
    match verdict.outcome {
        Ok(()) => "accepted",
        Err(Reason::Expired) => "expired",
        Err(_) if verdict.duplicate => "refused_as_before",
        Err(_) => "refused_for_good",
    }
}

impl SimClient {
    /// Keeps a command for resending later.
    pub(crate) fn remember(&mut self, inv: Invocation, command: Command) {
        if command.first_sent.is_none() {
            return;
        }
        if self.sent.len() >= RESEND_POOL_SIZE {
            let at = self.rng.below(RESEND_POOL_SIZE as u64) as usize;
            self.sent.swap_remove(at);
        }
        self.sent.push((inv, command));
    }

    /// Resends an old command unchanged, as a restored browser tab or a delayed frame would.
    pub(crate) async fn resend_old_command(&mut self) {
        if self.sent.is_empty() {
            return;
        }
        let at = self.rng.below(self.sent.len() as u64) as usize;
        let (inv, command) = self.sent.swap_remove(at);
        let verdict = self.submit_until_verdict(inv, command).await;
        *self
            .workload
            .knowledge
            .resent
            .lock()
            .entry(outcome_name(&verdict))
            .or_default() += 1;
    }

    /// Reads, exports and follows random finished auctions until the workload ends.
    pub(crate) async fn read_finished(mut self) {
        while self.think(30, 350).await {
            let finished = self.workload.closed();
            let Some(auction) = self.rng.pick(&finished).cloned() else {
                continue;
            };
            match self.rng.below(3) {
                0 => self.read_one(&auction).await,
                1 => self.export(&auction).await,
                _ => self.follow_finished(&auction).await,
            }
        }
    }

    /// Fetches all of an auction's events, each page from a random node.
    async fn export(&mut self, auction: &AuctionId) {
        self.renew_process_id();
        let shard = self.workload.shard(auction);
        let (mut seen, mut sub, mut node) = (None::<FeedPosition>, None, 0);
        // The chosen node may have no replica, or a lagging one.
        for _ in 0..20 {
            node = self.workload.any_node(&mut self.rng);
            let after = seen.map_or(0, |seen| seen.offset);
            let request = Request::Export(shard, auction.clone(), after, PAGE_SIZE);
            let Some(Response::Events(Some(events))) = self.edge.call(node, request, EXPORT_TIMEOUT).await else {
                continue;
            };
            let last = events.len() < PAGE_SIZE;
            for event in events {
                self.record_feed_item(auction, FeedItem::Event(event), &mut seen, &mut sub, node);
            }
            if last {
                break;
            }
        }
        self.record_subscription(auction, sub, "close", 0, node);
    }

    /// Follows a finished auction until its close event or a snapshot arrives.
    async fn follow_finished(&mut self, auction: &AuctionId) {
        self.renew_process_id();
        let (node, shard) = (self.workload.any_node(&mut self.rng), self.workload.shard(auction));
        let from = self.rng.chance(50).then_some(FeedPosition { epoch: 1, offset: 0 });
        let mut feed = self.edge.follow(node, shard, auction, from).await;
        let (mut seen, mut sub) = (from, None);
        while let Some(item) = feed.next().await {
            let end = match &item {
                FeedItem::Event(event) => event.kind.type_name() == "close",
                _ => true,
            };
            if !self.record_feed_item(auction, item, &mut seen, &mut sub, node) || end {
                break;
            }
        }
        feed.unsubscribe().await;
        self.record_subscription(auction, sub, "close", 0, node);
    }
}
