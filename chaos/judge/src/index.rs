//! An index over a history, built once in O(n log n) and shared by all checkers.
//!
//! It pairs each invocation with its completion, groups the attempts of a bid by idempotency key, and turns faults into
//! intervals. Each auction's reference log is the longest one that any replica dumped. C2 compares the others with it.

use crate::history::{
    AcknowledgedWrite, Backlog, CardAudit, CardLedger, CardOrder, CardPlan, CardSale, ClockFrame, ClockStall,
    CommandResult, Completion, CrowdRequest, Destruction, End, ExternalEffects, FaultEvent, History, Impostor,
    Invocation, Isolation, LastBid, Located, Location, Log, Meta, Nanos, NodeRepair, OrderAction, OrderState,
    OrderWebhook, OverloadPeriod, ParcelState, ProviderCharge, ProviderFaults, ProxyBid, QuietClose, QuietPeriod,
    ReadinessProbe, Record, RegionLoss, RestoredBackup, RestoredBranch, RestoredCluster, RestoredCopy, Role, Sale,
    SellerBooks, ShowState, Subscription, VideoFrame, ViewerEvent,
};
use std::collections::{BTreeMap, HashMap};

/// An invocation and its completion.
#[derive(Debug)]
pub(crate) struct Op<'h> {
    pub(crate) inv: &'h Invocation,
    pub(crate) inv_at: Location,
    /// `None` if the operation never completed, which counts as an unknown outcome.
    pub(crate) ret: Option<(&'h Completion, Location)>,
}

impl<'h> Op<'h> {
    /// The completion, if it is `ok`.
    pub(crate) fn ok(&self) -> Option<&'h Completion> {
        self.ret.map(|(ret, _)| ret).filter(|ret| ret.st == "ok")
    }

    /// The completion, if it is `fail`.
    pub(crate) fn fail(&self) -> Option<&'h Completion> {
        self.ret.map(|(ret, _)| ret).filter(|ret| ret.st == "fail")
    }

    /// Whether the request never reached a node.
    pub(crate) fn is_unsent(&self) -> bool {
        self.fail().is_some_and(Completion::is_unsent)
    }

    /// Whether the operation may or may not have taken effect.
    pub(crate) fn unknown(&self) -> bool {
        self.ok().is_none() && self.fail().is_none()
    }

    /// The key shared by all attempts of a bid. Absent fields are empty.
    pub(crate) fn key(&self) -> BidKey<'h> {
        let or_empty = |field: &'h Option<String>| field.as_deref().unwrap_or("");
        (&self.inv.a, or_empty(&self.inv.bidder), or_empty(&self.inv.idem))
    }

    /// The operation's history lines.
    pub(crate) fn lines(&self) -> Vec<Location> {
        std::iter::once(self.inv_at)
            .chain(self.ret.map(|(_, location)| location))
            .collect()
    }
}

/// Identifies a bid: (auction, bidder, idempotency key).
pub(crate) type BidKey<'h> = (&'h str, &'h str, &'h str);

/// The dumped logs of one auction.
#[derive(Debug, Default)]
pub(crate) struct Auction<'h> {
    /// Each node's log, in dump order.
    pub(crate) logs: BTreeMap<u64, Vec<&'h Located<Record>>>,
    /// The reference log: the longest one, sorted by `seq`.
    pub(crate) versions: Vec<(&'h Log, Location)>,
    pub(crate) shard: u32,
    /// The version of the first close event.
    pub(crate) closed: Option<u64>,
}

impl<'h> Auction<'h> {
    /// The event that created version `seq`.
    pub(crate) fn version(&self, seq: u64) -> Option<&(&'h Log, Location)> {
        let index = usize::try_from(seq.checked_sub(1)?).ok()?;
        self.versions.get(index).filter(|(log, _)| log.seq == seq)
    }
}

/// Whether an event has the new price in `amt`, and the new leader, if any, in `bidder`.
pub(crate) fn sets_lead(log: &Log) -> bool {
    matches!(log.ty.as_str(), "bid" | "remove")
}

/// The interval during which a fault was active.
#[derive(Clone, Debug)]
pub(crate) struct Fault<'h> {
    pub(crate) from: Nanos,
    /// The end of the run if the fault never stopped.
    pub(crate) to: Nanos,
    pub(crate) nem: &'h FaultEvent,
}

/// The records of the card payment workload.
#[derive(Debug, Default)]
pub(crate) struct PaymentRecords<'h> {
    pub(crate) plan: Option<&'h CardPlan>,
    pub(crate) sales: Vec<(&'h CardSale, Location)>,
    pub(crate) orders: Vec<(&'h CardOrder, Location)>,
    pub(crate) ledgers: Vec<(&'h CardLedger, Location)>,
    pub(crate) charges: Vec<(&'h ProviderCharge, Location)>,
    pub(crate) audit: Option<&'h CardAudit>,
    pub(crate) faults: Option<&'h ProviderFaults>,
}

/// The records of a disaster and its restores.
#[derive(Debug, Default)]
pub(crate) struct DisasterRecords<'h> {
    pub(crate) writes: Vec<(&'h AcknowledgedWrite, Location)>,
    pub(crate) destruction: Option<(&'h Destruction, Location)>,
    pub(crate) restores: Vec<(&'h RestoredCluster, Location)>,
    pub(crate) commands: Vec<(&'h CommandResult, Location)>,
    pub(crate) effects: Option<&'h ExternalEffects>,
    pub(crate) copies: Vec<(&'h RestoredCopy, Location)>,
    pub(crate) branches: Vec<(&'h RestoredBranch, Location)>,
    pub(crate) impostors: Vec<(&'h Impostor, Location)>,
    pub(crate) repairs: Vec<(&'h NodeRepair, Location)>,
}

/// The records of a run with regions.
#[derive(Debug, Default)]
pub(crate) struct RegionRecords<'h> {
    pub(crate) quiet: Option<(&'h QuietPeriod, Location)>,
    pub(crate) clock_frames: Vec<(&'h ClockFrame, Location)>,
    pub(crate) last_bids: Vec<(&'h LastBid, Location)>,
    pub(crate) losses: Vec<(&'h RegionLoss, Location)>,
}

/// The records of an overload.
#[derive(Debug, Default)]
pub(crate) struct OverloadRecords<'h> {
    pub(crate) period: Option<(&'h OverloadPeriod, Location)>,
    pub(crate) requests: Vec<(&'h CrowdRequest, Location)>,
    pub(crate) closes: Vec<(&'h QuietClose, Location)>,
}

/// A history's records, grouped by type and linked to each other.
#[derive(Debug, Default)]
pub(crate) struct HistoryIndex<'h> {
    pub(crate) metas: Vec<(&'h Meta, Location)>,
    pub(crate) ends: Vec<(&'h End, Location)>,
    /// Sorted by invocation time.
    pub(crate) ops: Vec<Op<'h>>,
    /// Completions without a matching invocation.
    pub(crate) orphans: Vec<(&'h Completion, Location)>,
    /// Invocations that reuse an operation id.
    pub(crate) reused: Vec<Location>,
    /// The attempts of each bid, as indices into `ops`.
    pub(crate) bids: HashMap<BidKey<'h>, Vec<usize>>,
    pub(crate) auctions: BTreeMap<&'h str, Auction<'h>>,
    /// Sorted by time.
    pub(crate) events: Vec<(&'h ViewerEvent, Location)>,
    pub(crate) subscriptions: Vec<(&'h Subscription, Location)>,
    pub(crate) faults: Vec<Fault<'h>>,
    pub(crate) nemesis: Vec<(&'h FaultEvent, Location)>,
    pub(crate) stalls: Vec<(&'h ClockStall, Location)>,
    /// Sorted by leader epoch, then by node.
    pub(crate) backlogs: Vec<(&'h Backlog, Location)>,
    pub(crate) roles: Vec<&'h Role>,
    pub(crate) frames: Vec<(&'h VideoFrame, Location)>,
    pub(crate) proxy_bids: Vec<(&'h ProxyBid, Location)>,
    pub(crate) sales: Vec<(&'h Sale, Location)>,
    pub(crate) shows: Vec<(&'h ShowState, Location)>,
    pub(crate) orders: Vec<(&'h OrderState, Location)>,
    pub(crate) order_actions: Vec<(&'h OrderAction, Location)>,
    pub(crate) parcels: Vec<(&'h ParcelState, Location)>,
    pub(crate) webhooks: Vec<(&'h OrderWebhook, Location)>,
    pub(crate) books: Vec<(&'h SellerBooks, Location)>,
    pub(crate) payments: PaymentRecords<'h>,
    pub(crate) backups: Vec<(&'h RestoredBackup, Location)>,
    pub(crate) disaster: DisasterRecords<'h>,
    pub(crate) regions: RegionRecords<'h>,
    pub(crate) overload: OverloadRecords<'h>,
    /// Sorted by time.
    pub(crate) probes: Vec<(&'h ReadinessProbe, Location)>,
    pub(crate) isolations: Vec<(&'h Isolation, Location)>,
    /// Latest time of any operation, viewer or nemesis record.
    pub(crate) last: Nanos,
    /// Earliest such time.
    pub(crate) first: Nanos,
}

impl<'h> HistoryIndex<'h> {
    pub(crate) fn of(history: &'h History) -> HistoryIndex<'h> {
        let mut index = HistoryIndex {
            first: Nanos::MAX,
            last: Nanos::MIN,
            ..HistoryIndex::default()
        };
        let mut by_op: HashMap<u64, usize> = HashMap::new();
        let mut rets = Vec::new();
        for at in &history.records {
            let location = at.location;
            let t = match &at.record {
                Record::Invocation(inv) => {
                    if by_op.insert(inv.op, index.ops.len()).is_some() {
                        index.reused.push(location);
                    }
                    index.ops.push(Op {
                        inv,
                        inv_at: location,
                        ret: None,
                    });
                    Some(inv.t)
                }
                Record::Completion(ret) => {
                    rets.push((ret, location));
                    Some(ret.t)
                }
                Record::ViewerEvent(evt) => {
                    index.events.push((evt, location));
                    Some(evt.t)
                }
                Record::Subscription(sub) => {
                    index.subscriptions.push((sub, location));
                    Some(sub.t)
                }
                Record::FaultEvent(nem) => {
                    index.nemesis.push((nem, location));
                    Some(nem.t)
                }
                other => index.add_untimed(other, at),
            };
            if let Some(t) = t {
                (index.first, index.last) = (index.first.min(t), index.last.max(t));
            }
        }
        index.pair_completions(&by_op, rets);
        index.sort_and_link();
        index
    }

    fn add_untimed(&mut self, record: &'h Record, at: &'h Located<Record>) -> Option<Nanos> {
        match record {
            Record::Meta(meta) => self.metas.push((meta, at.location)),
            Record::End(end) => self.ends.push((end, at.location)),
            Record::ClockStall(held) => self.stalls.push((held, at.location)),
            Record::Backlog(behind) => self.backlogs.push((behind, at.location)),
            Record::Role(role) => self.roles.push(role),
            Record::VideoFrame(med) => self.frames.push((med, at.location)),
            Record::ProxyBid(bid) => self.proxy_bids.push((bid, at.location)),
            Record::Sale(sale) => self.sales.push((sale, at.location)),
            Record::ShowState(show) => self.shows.push((show, at.location)),
            Record::OrderState(order) => self.orders.push((order, at.location)),
            Record::OrderAction(action) => self.order_actions.push((action, at.location)),
            Record::ParcelState(parcel) => self.parcels.push((parcel, at.location)),
            Record::OrderWebhook(webhook) => self.webhooks.push((webhook, at.location)),
            Record::SellerBooks(books) => self.books.push((books, at.location)),
            Record::CardPlan(plan) => self.payments.plan = Some(plan),
            Record::CardSale(sale) => self.payments.sales.push((sale, at.location)),
            Record::CardOrder(order) => self.payments.orders.push((order, at.location)),
            Record::CardLedger(ledger) => self.payments.ledgers.push((ledger, at.location)),
            Record::CardAudit(audit) => self.payments.audit = Some(audit),
            Record::ProviderCharge(charge) => self.payments.charges.push((charge, at.location)),
            Record::ProviderFaults(faults) => self.payments.faults = Some(faults),
            Record::RestoredBackup(backup) => self.backups.push((backup, at.location)),
            Record::AcknowledgedWrite(write) => self.disaster.writes.push((write, at.location)),
            Record::Destruction(destruction) => self.disaster.destruction = Some((destruction, at.location)),
            Record::RestoredCluster(restored) => self.disaster.restores.push((restored, at.location)),
            Record::CommandResult(command) => self.disaster.commands.push((command, at.location)),
            Record::ExternalEffects(effects) => self.disaster.effects = Some(effects),
            Record::RestoredCopy(copy) => self.disaster.copies.push((copy, at.location)),
            Record::RestoredBranch(branch) => self.disaster.branches.push((branch, at.location)),
            Record::Impostor(impostor) => self.disaster.impostors.push((impostor, at.location)),
            Record::NodeRepair(repair) => self.disaster.repairs.push((repair, at.location)),
            Record::ReadinessProbe(probe) => self.probes.push((probe, at.location)),
            Record::Isolation(isolation) => self.isolations.push((isolation, at.location)),
            Record::QuietPeriod(quiet) => self.regions.quiet = Some((quiet, at.location)),
            Record::ClockFrame(frame) => self.regions.clock_frames.push((frame, at.location)),
            Record::LastBid(bid) => self.regions.last_bids.push((bid, at.location)),
            Record::RegionLoss(loss) => self.regions.losses.push((loss, at.location)),
            Record::OverloadPeriod(period) => self.overload.period = Some((period, at.location)),
            Record::CrowdRequest(request) => self.overload.requests.push((request, at.location)),
            Record::QuietClose(close) => self.overload.closes.push((close, at.location)),
            Record::Log(log) if log.ty != "chat" => {
                let auction = self.auctions.entry(&log.a).or_default();
                auction.shard = log.shard;
                auction.logs.entry(log.node).or_default().push(at);
            }
            _ => {}
        }
        None
    }

    fn pair_completions(&mut self, by_op: &HashMap<u64, usize>, rets: Vec<(&'h Completion, Location)>) {
        for (ret, location) in rets {
            match by_op.get(&ret.op).and_then(|i| self.ops.get_mut(*i)) {
                Some(op) if op.inv.p == ret.p && op.ret.is_none() => op.ret = Some((ret, location)),
                _ => self.orphans.push((ret, location)),
            }
        }
        self.ops.sort_by_key(|op| (op.inv.t, op.inv_at));
    }

    fn sort_and_link(&mut self) {
        for (i, op) in self.ops.iter().enumerate().filter(|(_, op)| op.inv.f == "bid") {
            self.bids.entry(op.key()).or_default().push(i);
        }
        for auction in self.auctions.values_mut() {
            let longest = auction.logs.values().rev().max_by_key(|log| log.len());
            let mut versions: Vec<_> = longest.into_iter().flatten().filter_map(|at| log_of(at)).collect();
            versions.sort_by_key(|(log, _)| log.seq);
            auction.closed = versions
                .iter()
                .find(|(log, _)| log.ty == "close")
                .map(|(log, _)| log.seq);
            auction.versions = versions;
        }
        self.backlogs
            .sort_by_key(|(b, location)| (b.term, b.turn, b.node, *location));
        self.events.sort_by_key(|(evt, location)| (evt.t, *location));
        self.subscriptions.sort_by_key(|(sub, location)| (sub.t, *location));
        self.probes.sort_by_key(|(probe, location)| (probe.t, *location));
        self.nemesis.sort_by_key(|(nem, location)| (nem.t, *location));
        let mut open: BTreeMap<u64, &'h FaultEvent> = BTreeMap::new();
        for (nem, _) in &self.nemesis {
            match nem.ev.as_str() {
                "start" if nem.eff != "skipped" => {
                    open.insert(nem.id, nem);
                }
                _ => {
                    if let Some(start) = open.remove(&nem.id) {
                        self.faults.push(Fault {
                            from: start.t,
                            to: nem.t,
                            nem: start,
                        });
                    }
                }
            }
        }
        let last = self.last;
        self.faults.extend(open.into_values().map(|nem| Fault {
            from: nem.t,
            to: last,
            nem,
        }));
        self.faults.sort_by_key(|fault| (fault.from, fault.to));
    }

    /// The run's metadata, or defaults if there is none.
    pub(crate) fn meta(&self) -> Meta {
        self.metas.first().map(|(meta, _)| (*meta).clone()).unwrap_or_default()
    }

    /// All attempts of the bid that created `log`.
    pub(crate) fn attempts(&self, log: &'h Log) -> impl Iterator<Item = &Op<'h>> {
        self.attempts_by_key((&log.a, &log.bidder, &log.idem))
    }

    fn attempts_by_key(&self, key: BidKey<'h>) -> impl Iterator<Item = &Op<'h>> {
        self.bids.get(&key).into_iter().flatten().map(|i| &self.ops[*i])
    }

    /// The invocation time of an operation. For a bid with a bidder and key, that of its first attempt.
    pub(crate) fn first_invocation(&self, op: &Op<'h>) -> Nanos {
        let has_key = op.inv.f == "bid" && op.inv.bidder.is_some() && op.inv.idem.is_some();
        let earliest = has_key.then(|| self.attempts_by_key(op.key()).map(|op| op.inv.t).min());
        earliest.flatten().unwrap_or(op.inv.t)
    }

    /// The earliest time at which `log` can have been created: its bid's first invocation. `None` for other events.
    pub(crate) fn earliest_creation(&self, log: &'h Log) -> Option<Nanos> {
        if log.ty != "bid" {
            return None;
        }
        self.attempts(log).map(|op| op.inv.t).min()
    }
}

/// A log line of a record.
pub(crate) fn log_of(at: &Located<Record>) -> Option<(&Log, Location)> {
    match &at.record {
        Record::Log(log) => Some((log, at.location)),
        _ => None,
    }
}
