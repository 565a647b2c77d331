//! The workload: sellers, bidders, readers and viewers, each a sequential client in the history.
//!
//! As in `chaos run`, most bids are slightly above the known price, and a few are too low or target a closed auction.
//! After a timeout a client retries with the same command id under a new process id, as in Jepsen, until it gets a
//! verdict. A command that is still unanswered after all faults have ended violates S1 (see `invariants`).

use super::edge::Edge;
use super::late_retries::ClientKnowledge;
use crate::{
    check::{convert, recorder::Recorder},
    world::messages::{Request, Response},
};
use auction::{
    Action, Actor, AuctionId, AuctionView, Command, Currency, Definition, FeedItem, FeedPosition, Id, Phase, Reason,
    Rights, Terms, TimeRule, Verdict, rules::terms::Rush,
};
use client::SeededRng;
use judge::history::{Invocation, Record, Subscription, ViewerEvent};
use parking_lot::Mutex;
use placement::ShardId;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

/// The rush rule of all simulated auctions.
pub(crate) const RUSH_RULE: Rush = Rush {
    cut_ppm_max: 200_000,
    cut_per_raise_ppm: 400_000,
    floor_ms: 3_000,
};
pub(crate) const START_PRICE: u64 = 10_000;
pub(crate) const MIN_INC: u64 = 100;

#[derive(Clone, Default)]
struct KnownAuction {
    seq: u64,
    price: u64,
    leader: Option<String>,
    live: bool,
    closed: bool,
}

/// The phase of the workload.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum WorkloadStage {
    Running,
    /// Clients start no new commands, but keep retrying pending ones.
    Draining,
    /// All commands have completed and all auctions have closed, so viewers can stop.
    Finished,
}

/// State shared by all clients: the workload's phase and what they have observed.
pub(crate) struct Workload {
    pub(crate) recorder: Recorder,
    pub(crate) shards: u32,
    /// The longest round trip between two hosts. 0 on a LAN.
    pub(crate) round_trip_ms: u64,
    /// Whether sellers remove bids. Only some runs do, because a removal prolongs its auction, and fewer auctions close.
    pub(crate) has_removals: bool,
    pub(crate) stage: Mutex<WorkloadStage>,
    known: Mutex<BTreeMap<AuctionId, KnownAuction>>,
    pub(crate) knowledge: ClientKnowledge,
    /// Number of commands that have no verdict yet.
    pub(crate) pending: AtomicU64,
    /// Number of bids whose clients have received an acceptance.
    pub(crate) accepted_bids: AtomicU64,
    /// Number of nodes in the cluster. Their ids are `1..=nodes`.
    pub(crate) nodes: AtomicU64,
}

impl Workload {
    pub(crate) fn new(recorder: Recorder, shards: u32, nodes: u64, round_trip_ms: u64, seed: u64) -> Arc<Workload> {
        Arc::new(Workload {
            recorder,
            shards,
            round_trip_ms,
            has_removals: seed % 4 == 3,
            stage: Mutex::new(WorkloadStage::Running),
            known: Mutex::default(),
            knowledge: ClientKnowledge::default(),
            pending: AtomicU64::new(0),
            accepted_bids: AtomicU64::new(0),
            nodes: AtomicU64::new(nodes),
        })
    }

    /// A random node of the cluster.
    pub(crate) fn any_node(&self, rng: &mut SeededRng) -> u64 {
        rng.between(1, self.nodes.load(Ordering::Relaxed))
    }

    pub(crate) fn is_running(&self) -> bool {
        *self.stage.lock() == WorkloadStage::Running
    }

    pub(crate) fn shard(&self, auction: &AuctionId) -> ShardId {
        placement::shard_of(auction.as_str(), self.shards)
    }

    pub(crate) fn auctions(&self) -> Vec<AuctionId> {
        self.known.lock().keys().cloned().collect()
    }

    /// Auctions that no client has observed as closed.
    pub(crate) fn open(&self) -> Vec<AuctionId> {
        let known = self.known.lock();
        known
            .iter()
            .filter(|(_, k)| !k.closed)
            .map(|(a, _)| a.clone())
            .collect()
    }

    /// Auctions that some client has observed as closed.
    pub(crate) fn closed(&self) -> Vec<AuctionId> {
        let known = self.known.lock();
        let closed = known.iter().filter(|(_, k)| k.closed);
        closed.map(|(a, _)| a.clone()).collect()
    }

    pub(crate) fn is_closed(&self, auction: &AuctionId) -> bool {
        self.known.lock().get(auction).is_some_and(|known| known.closed)
    }

    /// Shards with live or paused auctions, as far as the clients know.
    pub(crate) fn live(&self) -> BTreeSet<ShardId> {
        let known = self.known.lock();
        let live = known.iter().filter(|(_, k)| k.live && !k.closed);
        live.map(|(a, _)| self.shard(a)).collect()
    }

    fn learn(&self, auction: &AuctionId, seq: u64, phase: Option<Phase>, price: u64, leader: Option<&Id>) {
        let mut known = self.known.lock();
        let known = known.entry(auction.clone()).or_default();
        if known.seq > seq {
            return;
        }
        (known.seq, known.price) = (seq, price);
        known.leader = leader.map(ToString::to_string);
        if let Some(phase) = phase {
            known.live = matches!(phase, Phase::Live | Phase::Paused);
            known.closed = convert::is_closed(phase);
        }
    }

    fn pick_auction(&self, rng: &mut SeededRng) -> Option<(AuctionId, u64, Option<String>)> {
        let known = self.known.lock();
        let all: Vec<_> = known.iter().filter(|(_, k)| k.seq > 0).collect();
        let live: Vec<_> = all.iter().filter(|(_, k)| k.live && !k.closed).collect();
        let (auction, known) = match live.first() {
            _ if rng.chance(3) || live.is_empty() => rng.pick(&all)?,
            Some(hot) if rng.chance(35) => *hot,
            _ => *rng.pick(&live)?,
        };
        let min_bid = known.price + if known.leader.is_some() { MIN_INC } else { 0 };
        Some(((*auction).clone(), min_bid, known.leader.clone()))
    }
}

/// One sequential client.
pub(crate) struct SimClient {
    pub(crate) workload: Arc<Workload>,
    pub(crate) edge: Edge,
    pub(crate) rng: SeededRng,
    pub(crate) id: Id,
    process_id: u64,
    /// Earlier commands, kept for resending.
    pub(crate) sent: Vec<(Invocation, Command)>,
}

impl SimClient {
    pub(crate) fn new(workload: Arc<Workload>, edge: Edge, rng: SeededRng, id: &str) -> Option<SimClient> {
        let p = workload.recorder.next_id();
        let id = Id::parse(id)?;
        Some(SimClient {
            workload,
            edge,
            rng,
            id,
            process_id: p,
            sent: Vec::new(),
        })
    }

    fn command(&self, auction: &AuctionId, id: Id, action: Action) -> Command {
        let rights = Rights::MEMBER.and(Rights::BIDDER).and(Rights::SELLER);
        Command {
            auction: auction.clone(),
            actor: Actor {
                id: self.id.clone(),
                rights,
            },
            id: Some(id),
            first_sent: self.workload.knowledge.newest(self.workload.shard(auction)),
            action,
        }
    }

    pub(crate) async fn think(&mut self, from: u64, to: u64) -> bool {
        let ms = self.rng.between(from, to);
        tokio::time::sleep(Duration::from_millis(ms)).await;
        self.workload.is_running()
    }

    fn new_command_id(&mut self) -> Option<Id> {
        Id::parse(&self.rng.id("i-"))
    }

    /// Continues under a new process id in the history.
    pub(crate) fn renew_process_id(&mut self) {
        self.process_id = self.workload.recorder.next_id();
    }

    /// Retries a command until it gets a verdict, and records each attempt in the history.
    pub(crate) async fn submit_until_verdict(&mut self, inv: Invocation, command: Command) -> Verdict {
        self.workload.pending.fetch_add(1, Ordering::Relaxed);
        let shard = self.workload.shard(&command.auction);
        let inv = Invocation {
            sent: command.first_sent.map(|sent| sent.0),
            ..inv
        };
        loop {
            let timeout = Duration::from_millis(self.rng.between(400, 3_000));
            let created = self.workload.knowledge.is_created(&command.auction);
            let pending_op = self.workload.recorder.invoke(self.process_id, inv.clone());
            let response = self.edge.command(shard, &command, timeout, &mut self.rng).await;
            if let Some(verdict) = response {
                self.workload
                    .recorder
                    .complete(pending_op, convert::verdict_completion(&verdict));
                let Verdict { seq, phase, price, .. } = verdict;
                self.workload
                    .knowledge
                    .observe_verdict(shard, &command, created, &verdict);
                self.workload
                    .learn(&command.auction, seq, Some(phase), price, verdict.leader.as_ref());
                self.workload.pending.fetch_sub(1, Ordering::Relaxed);
                self.remember(inv, command);
                return verdict;
            }
            self.workload
                .recorder
                .complete(pending_op, convert::unknown_completion());
            // The timed-out call may still take effect, so its process id must not be used again.
            self.renew_process_id();
        }
    }

    pub(crate) async fn bid(mut self) {
        while self.think(5, 90).await {
            if self.rng.chance(10) {
                self.resend_old_command().await;
                continue;
            }
            let Some((auction, min_bid, leader)) = self.workload.pick_auction(&mut self.rng) else {
                continue;
            };
            if leader.as_deref() == Some(self.id.as_str()) && !self.rng.chance(5) {
                continue;
            }
            let amount = match self.rng.below(100) {
                0..8 => min_bid.saturating_sub(MIN_INC),
                8..12 => min_bid + 20 * MIN_INC,
                _ => min_bid + self.rng.below(4) * MIN_INC,
            };
            let Some(id) = self.new_command_id() else { continue };
            let inv = Invocation {
                f: "bid".into(),
                a: auction.to_string(),
                idem: Some(id.to_string()),
                bidder: Some(self.id.to_string()),
                amt: Some(amount),
                ..Invocation::default()
            };
            let command = self.command(&auction, id, Action::Bid { amount });
            if self.submit_until_verdict(inv, command).await.outcome.is_ok() {
                self.workload.accepted_bids.fetch_add(1, Ordering::Relaxed);
            }
        }
    }

    /// Runs one auction after another until the workload ends.
    pub(crate) async fn sell(mut self, seller_index: u64) {
        for n in 0.. {
            if !self.think(1, 400).await {
                return;
            }
            let Some(auction) = Id::parse(&format!("lot-{seller_index}-{n}")) else {
                return;
            };
            let duration_ms = self.rng.between(3_500, 9_000);
            self.seller_command(
                &auction,
                "create",
                None,
                Action::Create(Box::new(definition(&self.id, duration_ms))),
            )
            .await;
            self.seller_command(&auction, "open", None, Action::Start { schedule_version: None })
                .await;
            self.manage_auction(&auction).await;
        }
    }

    /// Randomly pauses, resumes, extends or cancels the auction, or removes a bid, until it closes.
    async fn manage_auction(&mut self, auction: &AuctionId) {
        let mut removals = 0;
        while self.think(300, 2_500).await {
            let known = self.workload.known.lock().get(auction).cloned().unwrap_or_default();
            if known.closed {
                return;
            }
            match self.rng.below(20) {
                0..3 => {
                    let for_ms = Some(self.rng.between(1_000, 1_800));
                    self.seller_command(auction, "admin", Some("pause"), Action::Pause { for_ms })
                        .await;
                }
                3 => {
                    self.seller_command(auction, "admin", Some("resume"), Action::Resume)
                        .await;
                }
                4..7 => {
                    let ms = self.rng.between(200, 2_000);
                    self.seller_command(auction, "admin", Some("extend"), Action::Extend { ms })
                        .await;
                }
                7 => {
                    let reason = "it broke".into();
                    self.seller_command(auction, "admin", Some("cancel"), Action::Cancel { reason })
                        .await;
                }
                8..12 => self.resend_old_command().await,
                12..17 if self.workload.has_removals && removals < 2 => {
                    removals += 1;
                    self.remove_leader(auction, known.leader.as_deref().and_then(Id::parse))
                        .await;
                }
                _ => {}
            }
        }
    }

    /// Removes the leader's bids as the cluster does, without a ban. Follows the lead for a few attempts if it moves.
    async fn remove_leader(&mut self, auction: &AuctionId, mut leader: Option<Id>) {
        for _ in 0..5 {
            let Some((bidder, id)) = leader.zip(self.new_command_id()) else {
                return;
            };
            let inv = Invocation {
                f: "admin".into(),
                a: auction.to_string(),
                idem: Some(id.to_string()),
                arg: Some("remove".into()),
                ..Invocation::default()
            };
            let mut command = self.command(auction, id, Action::RemoveBids { bidder });
            command.actor.rights = Rights::SYSTEM;
            let verdict = self.submit_until_verdict(inv, command).await;
            leader = verdict.leader.filter(|_| verdict.outcome == Err(Reason::Stale));
        }
    }

    async fn seller_command(&mut self, auction: &AuctionId, f: &str, arg: Option<&str>, action: Action) {
        // On `Expired`, send a new command. The rejection has refreshed the shard time used for `first_sent`.
        while let Some(id) = self.new_command_id() {
            let inv = Invocation {
                f: f.into(),
                a: auction.to_string(),
                idem: Some(id.to_string()),
                arg: arg.map(Into::into),
                ..Invocation::default()
            };
            let command = self.command(auction, id, action.clone());
            if self.submit_until_verdict(inv, command).await.outcome != Err(Reason::Expired) {
                return;
            }
        }
    }

    pub(crate) async fn read(mut self) {
        while self.think(20, 250).await {
            let auctions = self.workload.auctions();
            let Some(auction) = self.rng.pick(&auctions).cloned() else {
                continue;
            };
            self.read_one(&auction).await;
        }
    }

    pub(crate) async fn read_one(&mut self, auction: &AuctionId) {
        let node = self.workload.any_node(&mut self.rng);
        let inv = Invocation {
            f: "read".into(),
            a: auction.to_string(),
            arg: Some("linear".into()),
            node: Some(node),
            ..Invocation::default()
        };
        let created = self.workload.knowledge.is_created(auction);
        let pending_op = self.workload.recorder.invoke(self.process_id, inv);
        let request = Request::Read(self.workload.shard(auction), auction.clone());
        match self.edge.call(node, request, Duration::from_millis(1_500)).await {
            Some(Response::View(Some(view))) => {
                self.observe_view(&view);
                self.workload
                    .recorder
                    .complete(pending_op, convert::read_completion(&view));
            }
            response => {
                if created && matches!(response, Some(Response::NotFound)) {
                    let what = format!("{auction} was created, but node {node} reports it as not found");
                    self.workload.knowledge.report_missing(what);
                }
                self.workload
                    .recorder
                    .complete(pending_op, convert::unknown_completion());
                self.renew_process_id();
            }
        }
    }

    fn observe_view(&self, view: &AuctionView) {
        self.workload
            .knowledge
            .observe_time(self.workload.shard(&view.id), view.shard_time);
        self.workload
            .learn(&view.id, view.seq, Some(view.phase), view.price, view.leader.as_ref());
    }

    /// Follows one auction until the end of the run, reconnecting to a random node from time to time.
    pub(crate) async fn watch(mut self, auction: AuctionId) {
        let mut seen: Option<FeedPosition> = None;
        while *self.workload.stage.lock() != WorkloadStage::Finished {
            let node = self.workload.any_node(&mut self.rng);
            let shard = self.workload.shard(&auction);
            let mut feed = self.edge.follow(node, shard, &auction, seen).await;
            let stay = tokio::time::Instant::now() + Duration::from_millis(self.rng.between(1_500, 6_000));
            let mut sub = None;
            loop {
                let quiet = *self.workload.stage.lock() != WorkloadStage::Running;
                let next = tokio::select! {
                    biased;
                    item = feed.next() => item,
                    () = tokio::time::sleep_until(stay), if !quiet => None,
                };
                let Some(item) = next else { break };
                if !self.record_feed_item(&auction, item, &mut seen, &mut sub, node) {
                    break;
                }
                if *self.workload.stage.lock() == WorkloadStage::Finished {
                    return;
                }
            }
            feed.unsubscribe().await;
            self.record_subscription(&auction, sub, "close", 0, node);
            tokio::time::sleep(Duration::from_millis(self.rng.between(5, 120))).await;
        }
    }

    pub(crate) fn record_subscription(&self, auction: &AuctionId, sub: Option<u64>, ev: &str, from: u64, node: u64) {
        let Some(sub) = sub else { return };
        let (p, a, ev) = (self.process_id, auction.to_string(), ev.into());
        self.workload.recorder.write(|t| {
            Record::Subscription(Subscription {
                t,
                p,
                sub,
                a,
                ev,
                from,
                node: Some(node),
            })
        });
    }

    /// Records a feed item. Returns false if the node is behind what this viewer has already seen.
    pub(crate) fn record_feed_item(
        &mut self,
        auction: &AuctionId,
        item: FeedItem,
        seen: &mut Option<FeedPosition>,
        sub: &mut Option<u64>,
        node: u64,
    ) -> bool {
        let (p, a) = (self.process_id, auction.to_string());
        let evt = match &item {
            FeedItem::Changed(_) => return true,
            FeedItem::Snapshot { position, view } => {
                self.observe_view(view);
                if position.offset == 0 {
                    *seen = seen.or(Some(*position));
                    return true;
                }
                if seen.is_some_and(|seen| seen.offset > position.offset) {
                    return false;
                }
                convert::snapshot_record(position.offset, view)
            }
            FeedItem::Event(event) => {
                self.workload
                    .knowledge
                    .observe_time(self.workload.shard(auction), event.shard_time);
                let phase = convert::phase_after(event);
                self.workload
                    .learn(auction, event.seq, phase, event.price, event.leader.as_ref());
                if let auction::EventKind::ClockStall { duration_ms: dms } = event.kind {
                    self.workload
                        .recorder
                        .clock_stall(self.workload.shard(auction).0, event.shard_time.0, dms);
                }
                convert::event(event)
            }
        };
        if sub.is_none() {
            *sub = Some(self.workload.recorder.next_id());
            let from = seen.map_or(0, |seen| seen.offset);
            self.record_subscription(auction, *sub, "open", from, node);
        }
        let epoch = match &item {
            FeedItem::Snapshot { position, .. } => position.epoch,
            _ => seen.map_or(1, |seen| seen.epoch),
        };
        *seen = Some(FeedPosition { epoch, offset: evt.seq });
        let sub = sub.unwrap_or_default();
        self.workload
            .recorder
            .write(|t| Record::ViewerEvent(ViewerEvent { t, p, sub, a, ..evt }));
        true
    }
}

pub(crate) fn definition(seller: &Id, duration_ms: u64) -> Definition {
    Definition {
        seller: seller.clone(),
        title: "a lot".into(),
        description: String::new(),
        relist_of: None,
        terms: Terms {
            increments: vec![(0, MIN_INC)],
            time: TimeRule {
                rush: Some(RUSH_RULE),
                soft_close: None,
            },
            guests: true,
            ..Terms::new(Currency(*b"KRW"), START_PRICE, duration_ms)
        },
    }
}
