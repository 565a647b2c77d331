//! Tests of one leader epoch on an in-memory log: watermark guarantees, deduplication order and tick entries.
use super::{
    sim::{LeaderMutant, setup::initial_shard},
    *,
};
use auction::Reason;
use proptest::prelude::*;
use std::collections::HashMap;

mod timing;

impl<W> LeaderState<W> {
    /// Runs after each poll, to complete the injected bugs `DecodeGap` and `QueuesScannedFirst`.
    pub(super) fn after_poll(&mut self, at: ShardTime) {
        self.seen = at;
        for (arrived, command, ticket) in std::mem::take(&mut self.decoding) {
            self.queue.push(arrived, command, Some(ticket));
        }
    }
}

const WALL: WallTime = WallTime {
    ms: 10_000,
    error_ms: 1,
};

/// The test fixture: a leader, its shard, and the entries in flight.
struct Fixture {
    leader: LeaderState<usize>,
    shard: Shard,
    auctions: Vec<AuctionId>,
    in_flight: VecDeque<ShardEntry>,
    mono: u64,
    /// Each auction's watermark. No later command may have a lower timestamp.
    watermarks: HashMap<AuctionId, ShardTime>,
    replies: Vec<(usize, Reply)>,
}

impl Fixture {
    fn new(mutant: Option<LeaderMutant>, max_in_flight: usize) -> Fixture {
        let (mut shard, auctions) = initial_shard(3, 5, true);
        let id = auction::LeaderEpoch { term: 9, sub_epoch: 0 };
        shard.apply(&ShardEntry {
            epoch: id,
            ..ShardEntry::default()
        });
        let queue = fair_queue::QueueOptions {
            max_in_flight,
            max_batch: 4,
            ..fair_queue::QueueOptions::default()
        };
        let clock = clock::ClockOptions::default();
        let mut leader = LeaderState::start(LeaderOptions { clock, queue }, 0, id, 0, &shard, 0);
        leader.mutant = mutant;
        Fixture {
            leader,
            shard,
            auctions,
            in_flight: VecDeque::new(),
            mono: 0,
            watermarks: HashMap::new(),
            replies: Vec::new(),
        }
    }

    /// A fixture past its grace period, with all auctions live.
    fn open(mutant: Option<LeaderMutant>, max_in_flight: usize) -> Fixture {
        let mut fixture = Fixture::new(mutant, max_in_flight);
        for ms in [0, 150, 5, 5] {
            fixture.mono += ms;
            fixture.poll().unwrap();
            while fixture.commit_next() {}
        }
        let live = |id: &AuctionId| fixture.shard.view(id).unwrap().phase == auction::Phase::Live;
        assert!(fixture.auctions.iter().all(live));
        fixture
    }

    fn bid(&self, auction: usize, user: &str, id: &str, amount: u64) -> Command {
        Command {
            auction: self.auctions[auction].clone(),
            actor: Actor {
                id: Id::parse(user).unwrap(),
                rights: Rights::MEMBER.and(Rights::BIDDER),
            },
            id: Some(Id::parse(id).unwrap()),
            first_sent: None,
            action: Action::Bid { amount },
        }
    }

    /// Submits a command. Returns its immediate reply, or `None` if it is pending.
    fn submit(&mut self, command: Command, waiter: usize) -> Option<Reply> {
        let now = self.leader.submit(self.mono, &self.shard, command, waiter);
        now.map(|(_, reply)| reply)
    }

    /// Builds all ready entries, and checks each against the earlier watermarks.
    fn poll(&mut self) -> Result<(), String> {
        while let Some(batch) = self.leader.next_entry(self.mono, WALL, &self.shard) {
            let entry = batch.entry;
            for stamped in &entry.commands {
                let (arrived, auction) = (stamped.arrived, &stamped.command.auction);
                let watermarks = self.watermarks.get(auction).copied().unwrap_or_default();
                if arrived < watermarks || arrived > entry.at {
                    return Err(format!(
                        "{arrived:?} for {auction} after {watermarks:?} was the watermark, at {:?}",
                        entry.at
                    ));
                }
            }
            for auction in &self.auctions {
                let held = entry.backlog.iter().find(|(id, _)| id == auction);
                let watermark = held.map_or(entry.at, |(_, oldest)| entry.at.min(*oldest));
                let known = self.watermarks.entry(auction.clone()).or_default();
                *known = watermark.max(*known);
            }
            self.in_flight.push_back(entry);
        }
        Ok(())
    }

    /// Commits and applies the oldest entry in flight.
    fn commit_next(&mut self) -> bool {
        let Some(entry) = self.in_flight.pop_front() else {
            return false;
        };
        let applied = self.shard.apply(&entry);
        let outcome = ProposalOutcome::Applied(&applied);
        assert_eq!(
            self.leader.complete(self.mono, entry.seq, outcome, &mut self.replies),
            EpochFlow::Continue
        );
        true
    }
}

#[derive(Clone, Copy, Debug)]
enum Step {
    /// Time passes.
    Wait(u64),
    /// A bid arrives for this auction.
    Bid(usize),
    Poll,
    Commit,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let one = prop_oneof![
        4 => (0u64..20).prop_map(Step::Wait),
        8 => (0usize..3).prop_map(Step::Bid),
        2 => Just(Step::Poll),
        1 => Just(Step::Commit),
    ];
    proptest::collection::vec(one, 1..300)
}

/// Runs the steps and returns the first violated invariant.
fn run(steps: &[Step], mutant: Option<LeaderMutant>) -> Result<(), String> {
    let mut fixture = Fixture::open(mutant, 6);
    for (k, step) in steps.iter().enumerate() {
        match step {
            Step::Wait(ms) => fixture.mono += ms,
            Step::Bid(auction) => {
                let amount = 1_000 * (k as u64 + 1);
                let bid = fixture.bid(*auction, "ann", &format!("b{k}"), amount);
                fixture.submit(bid, k);
            }
            Step::Poll => fixture.poll()?,
            Step::Commit => {
                fixture.commit_next();
            }
        }
    }
    for _ in 0..400 {
        fixture.mono += 5;
        fixture.poll()?;
        fixture.commit_next();
    }
    match fixture.shard.clamped() {
        0 => Ok(()),
        clamped => Err(format!("{clamped} timestamps clamped")),
    }
}

proptest! {
    /// No command has a timestamp below an earlier entry's watermark, whatever the backlog. This requires atomic
    /// timestamping and queueing, and reading the clock before scanning the queues.
    #[test]
    fn no_timestamp_falls_below_an_earlier_watermark(steps in steps()) {
        prop_assert_eq!(run(&steps, None), Ok(()));
    }
}

#[test]
fn non_atomic_enqueue_or_early_queue_scan_violates_a_watermark() {
    use proptest::{strategy::ValueTree, test_runner::TestRunner};
    for mutant in [LeaderMutant::DecodeGap, LeaderMutant::QueuesScannedFirst] {
        let mut runner = TestRunner::deterministic();
        let caught = (0..200).find(|_| {
            let steps = steps().new_tree(&mut runner).unwrap().current();
            run(&steps, Some(mutant)).is_err()
        });
        assert!(caught.is_some(), "{mutant:?} was not caught in 200 runs");
    }
}

/// The order of precedence is idempotency table, pending map, early refusal, admission control.
#[test]
fn deduplication_precedes_refusal_and_admission_control() {
    let refused = |reply: Option<Reply>| match reply {
        Some(Reply::Verdict(verdict)) => verdict.outcome.err(),
        other => panic!("{other:?}"),
    };
    let mut fixture = Fixture::open(None, 6);
    // An applied command gets its original verdict, although its amount is too low by now.
    assert_eq!(fixture.submit(fixture.bid(0, "ann", "one", 5_000), 1), None);
    fixture.poll().unwrap();
    while fixture.commit_next() {}
    // A retry joins a pending command, even while admission is paused or its amount would be refused early.
    assert_eq!(fixture.submit(fixture.bid(0, "bob", "two", 6_000), 2), None);
    fixture.leader.pause_admission(fixture.mono, 1_000);
    for (name, command, answer) in [
        ("applied", fixture.bid(0, "ann", "one", 5_000), Some(Ok(()))),
        (
            "applied, another body",
            fixture.bid(0, "ann", "one", 5_001),
            Some(Err(Reason::DupBody)),
        ),
        ("pending", fixture.bid(0, "bob", "two", 6_000), None),
    ] {
        let reply = fixture.submit(command, 3);
        let outcome = reply.map(|reply| match reply {
            Reply::Verdict(verdict) => verdict.outcome,
            other => panic!("{name}: {other:?}"),
        });
        assert_eq!(outcome, answer, "{name}");
    }
    assert_eq!(
        fixture.submit(fixture.bid(0, "bob", "two", 6_001), 4),
        Some(Reply::NotExecuted),
        "pending, another body"
    );
    assert_eq!(
        refused(fixture.submit(fixture.bid(0, "cat", "three", 10), 5)),
        Some(Reason::Low),
        "early refusal precedes admission control"
    );
    assert!(
        matches!(
            fixture.submit(fixture.bid(0, "cat", "four", 9_000), 6),
            Some(Reply::Busy { .. })
        ),
        "admission control"
    );
    fixture.leader.resume_admission();
    assert_eq!(
        fixture.submit(fixture.bid(0, "cat", "four", 9_000), 7),
        None,
        "a Busy reply is not remembered"
    );
    fixture.poll().unwrap();
    while fixture.commit_next() {}
    let accepted = |waiter: usize| {
        fixture
            .replies
            .iter()
            .any(|(w, reply)| *w == waiter && matches!(reply, Reply::Verdict(v) if v.outcome.is_ok()))
    };
    assert!(
        accepted(1) && accepted(2) && accepted(3) && accepted(7),
        "{:?}",
        fixture.replies
    );
}

/// Intervals between an idle leader's entries at a commit latency of `latency` ms, after the latency estimate has
/// converged.
fn gaps(latency: u64) -> Vec<u64> {
    let mut fixture = Fixture::open(None, 6);
    let (mut sent, mut gaps, mut last) = (VecDeque::new(), Vec::new(), None);
    let began = fixture.mono;
    while fixture.shard.has_timers() && fixture.mono < began + 4_000 {
        fixture.mono += 5;
        while sent.front().is_some_and(|at| at + latency <= fixture.mono) {
            sent.pop_front();
            assert!(fixture.commit_next());
        }
        let before = fixture.in_flight.len();
        fixture.poll().unwrap();
        for _ in before..fixture.in_flight.len() {
            sent.push_back(fixture.mono);
            gaps.extend(last.replace(fixture.mono).map(|last| fixture.mono - last));
        }
    }
    assert!(gaps.len() > 16, "{gaps:?}");
    // Skip the warm-up of the estimate, and the last close, which is proposed when due instead of on a tick.
    gaps.truncate(gaps.len() - 4);
    gaps.split_off(gaps.len() / 2)
}

/// Tick entries come every 100 ms, or every 50 if commits take over 60 ms, so that the clock rarely reaches
/// `max_lead_ms`.
#[test]
fn slow_commits_shorten_the_tick_interval() {
    for (latency, expected) in [(5, 100), (55, 100), (70, 50), (120, 50)] {
        let gaps = gaps(latency);
        assert!(
            gaps.iter().all(|gap| *gap <= expected) && gaps.contains(&expected),
            "commits of {latency} ms: {gaps:?}"
        );
    }
}

/// Empty tick entries are still proposed while uncommitted commands fill the window.
#[test]
fn tick_entries_bypass_a_full_window() {
    let mut fixture = Fixture::open(None, 6);
    for n in 0..12 {
        let bid = fixture.bid(n % 3, "ann", &format!("b{n}"), 1_000 * (n as u64 + 1));
        fixture.submit(bid, n);
        fixture.poll().unwrap();
    }
    let full: usize = fixture.in_flight.iter().map(|entry| entry.commands.len()).sum();
    assert_eq!(full, 6, "the window isn't full");
    let (before, waiting) = (fixture.in_flight.len(), fixture.leader.load().queued);
    for _ in 0..25 {
        fixture.mono += 5;
        fixture.poll().unwrap();
    }
    let ticks: Vec<usize> = fixture
        .in_flight
        .iter()
        .skip(before)
        .map(|entry| entry.commands.len())
        .collect();
    assert_eq!((ticks, fixture.leader.load().queued), (vec![0], waiting));
}
