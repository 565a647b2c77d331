//! The simulation's invariant checks, which run during and after a schedule. They are named as in the reference model.

use super::{
    ApplyResult, AuctionId, Command, DedupResult, EventKind, LATENCY, Rng, ScheduleKind, Shard, ShardEntry, ShardTime,
    Simulation, body_hash,
};
use crate::proposer::pending::key_of;
use auction::{ClockStall, Event, Outcome, Phase, TimedCommand};
use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

impl Simulation {
    /// Call when node `i` refuses a command as `closed`. That is a violation if this epoch timestamped the bid in time,
    /// or the previous one did and this one is still in its grace period.
    pub(super) fn check_closed_refusal(&mut self, i: usize, command: &Command) {
        let bids = matches!(
            command.action,
            auction::Action::Bid { .. } | auction::Action::MaxBid { .. }
        );
        let (Some(key), true) = (key_of(command), bids) else {
            return;
        };
        let node = &self.nodes[i];
        let epoch = node.state.as_ref().unwrap();
        let Some(close) = node
            .shard
            .events(&command.auction, 0, usize::MAX)
            .and_then(|events| events.last())
        else {
            return;
        };
        if matches!(
            close.kind,
            EventKind::Close {
                outcome: Outcome::Cancelled
            }
        ) {
            return;
        }
        let body = body_hash(&command.action);
        let in_time = |given: &&super::AssignedTimestamp| given.stamp < close.shard_time && given.body == body;
        let Some(given) = self.assigned.get(&key).and_then(|all| all.iter().find(in_time)) else {
            return;
        };
        let (mine, last) = (node.epoch_index, self.current_epoch.unwrap());
        let text = format!(
            "{command:?} stamped {:?} in {:?}, closed at {:?}",
            given.stamp, self.epochs[given.epoch].id, close.shard_time
        );
        if given.epoch == mine {
            self.violation("in_time", text);
        } else if epoch.in_grace(self.mono(i)) && mine == last && given.epoch + 1 == last {
            self.violation("interregnum", text);
        }
    }

    /// Checks the bounds on bidding time that the outage before this epoch consumed and gave back.
    pub(super) fn check_outage(&mut self, before: Option<usize>, base: ShardTime) {
        let Some(outage) = self.outages.iter().rev().find(|outage| Some(outage.epoch) == before) else {
            return;
        };
        let (max_loss_ms, grace_ms) = (self.max_outage_loss_ms(&self.nodes[self.leader].shard), self.grace_ms());
        let (length, consumed) = (self.t - outage.since, base.0.saturating_sub(outage.reading));
        let given = (length + grace_ms + outage.reading).saturating_sub(base.0);
        if consumed > max_loss_ms {
            self.violation("eaten", format!("a new epoch consumed {consumed}"));
        }
        if given > length + max_loss_ms + grace_ms {
            self.violation("given", format!("an outage of {length} gave back {given}"));
        }
    }

    pub(super) fn check(mut self) -> Vec<(&'static str, String)> {
        for i in 0..3 {
            // Drop the leader state, so that catching up sends no replies.
            self.nodes[i].state = None;
            self.advance(i);
        }
        let digests: Vec<_> = self.nodes.iter().map(|node| node.shard.digest()).collect();
        if digests.iter().any(|digest| *digest != digests[0]) {
            self.violation("agree", "digests differ".into());
        }
        let shard = self.nodes[0].shard.clone();
        if shard.clamped() > 0 {
            self.violation("monotone", format!("{} clamped", shard.clamped()));
        }
        let clock = self.effective();
        for pair in clock.windows(2) {
            if pair[1].1 < pair[0].1 || pair[1].1 - pair[0].1 > pair[1].0 - pair[0].0 {
                self.violation("fast", format!("effective {:?} -> {:?}", pair[0], pair[1]));
                break;
            }
        }
        self.check_repack(&shard);
        self.check_exactly_once(&shard);
        self.check_ends(&shard);
        self.check_late(&shard, &clock);
        self.check_declared(&shard, &clock);
        self.violations
    }

    fn check_exactly_once(&mut self, shard: &Shard) {
        for ((key, body), outcomes) in std::mem::take(&mut self.outcomes) {
            let known = shard.lookup_command(&key.auction, &key.actor, &key.id, body);
            let executed = matches!(&known, Some(DedupResult::Duplicate(verdict)) if verdict.outcome.is_ok());
            if outcomes.iter().any(|outcome| outcome.is_ok() != executed) {
                self.violation(
                    "once",
                    format!("{key:?} received {outcomes:?}, but the log has {known:?}"),
                );
            }
        }
        for auction in &self.auctions.clone() {
            let events = shard.events(auction, 0, usize::MAX).unwrap();
            let mut acted: Vec<_> = events
                .iter()
                .filter_map(|e| Some((e.actor.clone()?, e.id.clone()?)))
                .collect();
            let count = acted.len();
            acted.sort();
            acted.dedup();
            if acted.len() < count {
                self.violation("once", format!("{auction}: a command executed twice"));
            }
            if events.windows(2).any(|pair| pair[1].shard_time < pair[0].shard_time) {
                self.violation("monotone", format!("{auction}: event timestamps decrease"));
            }
        }
    }

    fn check_ends(&mut self, shard: &Shard) {
        for view in shard.views().filter(|view| view.id.as_str() != "listing") {
            if !matches!(view.phase, Phase::Closed(_)) {
                self.violation(
                    "hang",
                    format!(
                        "{} is {}, ends at {:?}, top {:?}",
                        view.id,
                        view.phase.as_str(),
                        view.ends_at,
                        shard.time()
                    ),
                );
            }
        }
        if self.open > 0 {
            self.violation("hang", format!("{} requests unanswered", self.open));
        }
    }

    fn check_late(&mut self, shard: &Shard, clock: &[(u64, u64)]) {
        if self.kind == ScheduleKind::Faults {
            return;
        }
        for (auction, (t, due)) in std::mem::take(&mut self.closes) {
            let cancelled = matches!(shard.view(&auction).unwrap().phase, Phase::Closed(Outcome::Cancelled));
            let late = when(clock, due.0).map_or(0, |reached| t.saturating_sub(reached));
            if late > self.max_close_delay_ms() && !cancelled {
                self.violation("late", format!("{auction}: {late} ms after {due:?}"));
            }
        }
    }

    /// Checks that each auction's logged stalls match real time minus shard time over its lifetime.
    fn check_declared(&mut self, shard: &Shard, clock: &[(u64, u64)]) {
        let options = self.options.clock.at_distance(self.allowance_ms());
        // A new leader counts from when it received the last entry, not from when that was sent.
        let one_way_ms = self.conditions.round_trip_ms / 2;
        for auction in &self.auctions.clone() {
            let events = shard.events(auction, 0, usize::MAX).unwrap();
            let (Some(first), Some(last)) = (events.first(), events.last()) else {
                continue;
            };
            let began = self.live_at.get(auction).copied().unwrap_or(0);
            let t0 = began.max(when(clock, first.shard_time.0 + 1).unwrap_or(0));
            let Some(t1) = when(clock, last.shard_time.0).filter(|t1| *t1 > t0) else {
                continue;
            };
            let stalled = (t1 - t0).saturating_sub(last.shard_time.since(first.shard_time));
            let stall_ms = |kind: &EventKind| {
                if let EventKind::ClockStall { duration_ms } = kind {
                    *duration_ms
                } else {
                    0
                }
            };
            let declared: u64 = events.iter().map(|event| stall_ms(&event.kind)).sum();
            let over = |o: &&super::EpochHistory| t0 <= o.started_at + options.grace_ms && o.started_at <= t1;
            let changes = self.epochs.iter().skip(1).filter(over).count() as u64;
            let slack = options.stall_threshold_ms
                + options.poll_ms
                + LATENCY.1
                + changes * (options.stall_threshold_ms + 2 * LATENCY.1 + options.poll_ms + one_way_ms);
            if declared.abs_diff(stalled) > slack {
                self.violation(
                    "declared",
                    format!("{auction}: declared {declared}, held {stalled}, slack {slack}"),
                );
            }
        }
    }

    /// The effective shard clock as (real time, shard time), with each epoch truncated at the next one's base.
    fn effective(&self) -> Vec<(u64, u64)> {
        let mut clock = Vec::new();
        for (k, epoch) in self.epochs.iter().enumerate() {
            let next = self
                .epochs
                .get(k + 1)
                .map_or((u64::MAX, u64::MAX), |next| (next.started_at, next.base.0));
            clock.extend(
                epoch
                    .samples
                    .iter()
                    .take_while(|(t, now)| *now <= next.1 && *t <= next.0),
            );
        }
        clock
    }

    /// Checks that the committed commands give the same history with other batching, interleaving and tick entries.
    fn check_repack(&mut self, shard: &Shard) {
        for round in 0..2 {
            let other = self.repacked(shard.time(), &mut Rng::new(self.seed * 7 + round));
            for auction in &self.auctions.clone() {
                let pair = [shard, &other].map(|s| (s.view(auction), untimed(s, auction)));
                if pair[0] != pair[1] {
                    self.violation("repack", format!("{auction}: {:?}", pair.map(|(view, _)| view)));
                }
            }
        }
    }

    fn repacked(&self, top: ShardTime, rng: &mut Rng) -> Shard {
        let mut probe = self.initial.clone();
        let mut queues: BTreeMap<AuctionId, VecDeque<TimedCommand>> = BTreeMap::new();
        let mut stalls: Vec<ClockStall> = Vec::new();
        for entry in &self.log {
            if let (ApplyResult::Applied(_), true) = (probe.apply(entry), entry.seq > 0) {
                stalls.extend(&entry.stalls);
                for stamped in &entry.commands {
                    queues
                        .entry(stamped.command.auction.clone())
                        .or_default()
                        .push_back(stamped.clone());
                }
            }
        }
        let mut out = self.initial.clone();
        let epoch = auction::LeaderEpoch { term: 1, sub_epoch: 0 };
        out.apply(&ShardEntry {
            epoch,
            ..ShardEntry::default()
        });
        let (mut at, mut last, mut n) = (ShardTime(0), ShardTime(0), 0);
        while at < top || queues.values().any(|queue| !queue.is_empty()) {
            at = at.plus(rng.pick(&[0, 1, 3, 20, 150, 900])).min(top);
            n += 1;
            let mut entry = ShardEntry {
                epoch,
                seq: n,
                at,
                ..ShardEntry::default()
            };
            entry.commands = draw(&mut queues, at, rng);
            let oldest =
                |queue: &VecDeque<TimedCommand>| queue.front().map(|s| s.arrived).filter(|arrived| *arrived <= at);
            entry.backlog = queues
                .iter()
                .filter_map(|(id, queue)| Some((id.clone(), oldest(queue)?)))
                .collect();
            entry.stalls = stalls
                .iter()
                .filter(|stall| last <= stall.at && stall.at < at)
                .copied()
                .collect();
            out.apply(&entry);
            last = at;
        }
        out
    }
}

/// An auction's events without their wall times, which depend on the entries that carried them.
fn untimed(shard: &Shard, auction: &AuctionId) -> Vec<Event> {
    let events = shard.events(auction, 0, usize::MAX).unwrap_or_default();
    let untimed = |event: &Arc<Event>| Event {
        at_ms: None,
        ..Event::clone(event)
    };
    events.iter().map(untimed).collect()
}

/// Takes a random subset of the commands that arrived by `at`, interleaving auctions but keeping each one's order.
fn draw(queues: &mut BTreeMap<AuctionId, VecDeque<TimedCommand>>, at: ShardTime, rng: &mut Rng) -> Vec<TimedCommand> {
    let due = |queue: &VecDeque<TimedCommand>| queue.front().is_some_and(|stamped| stamped.arrived <= at);
    let mut ready: Vec<AuctionId> = queues
        .iter()
        .filter(|(_, queue)| due(queue))
        .map(|(id, _)| id.clone())
        .collect();
    ready.retain(|_| rng.chance(70));
    let mut taken = Vec::new();
    while !ready.is_empty() {
        let k = rng.range(0, ready.len() as u64) as usize;
        let queue = queues.get_mut(&ready[k]).unwrap();
        taken.extend(queue.pop_front());
        if !due(queue) || rng.chance(20) {
            ready.swap_remove(k);
        }
    }
    taken
}

/// The real time at which the clock first reached `stamp`.
fn when(clock: &[(u64, u64)], stamp: u64) -> Option<u64> {
    let i = clock.partition_point(|(_, now)| *now < stamp);
    let (t, now) = *clock.get(i)?;
    let (_, before) = clock[i.saturating_sub(1)];
    Some(if now > before { t - (now - stamp) } else { t })
}
