//! Tests of a leader at a distance and of sparse ticks. The leader is polled only when it asks, as by its task.

use super::super::{sim::setup::open_listing, *};
use super::WALL;
use crate::clock::bounds::{self, SPARSE_BEYOND_MS};
use auction::{RejectionLimits, SHOW_COMMAND_PREFIX};

const DAY_MS: u64 = 86_400_000;
const LAN_MS: u64 = 3;

/// A leader whose entries commit after a fixed latency. A waiter is the time of its submission.
struct TimedLeader {
    leader: LeaderState<u64>,
    shard: Shard,
    mono: u64,
    next_poll: Option<u64>,
    latency_ms: u64,
    has_quorum: bool,
    in_flight: VecDeque<(u64, ShardEntry)>,
    entries: u64,
    max_tick_delay_ms: u64,
    commands: u64,
    /// How long each admitted command took.
    latencies: Vec<u64>,
}

impl TimedLeader {
    /// A leader two seconds into its epoch. `listing` is the command id and duration of a live auction.
    fn new(options: LeaderOptions, allowance_ms: u64, listing: Option<(&str, u64)>) -> TimedLeader {
        let mut shard = Shard::new(RejectionLimits::default());
        if let Some((start_id, duration_ms)) = listing {
            open_listing(&mut shard, start_id, duration_ms);
        }
        let epoch = auction::LeaderEpoch { term: 1, sub_epoch: 0 };
        shard.apply(&ShardEntry {
            epoch,
            ..ShardEntry::default()
        });
        let mut timed = TimedLeader {
            leader: LeaderState::start(options, allowance_ms, epoch, 0, &shard, 0),
            shard,
            mono: 0,
            next_poll: Some(0),
            latency_ms: allowance_ms.max(LAN_MS),
            has_quorum: true,
            in_flight: VecDeque::new(),
            entries: 0,
            max_tick_delay_ms: 0,
            commands: 0,
            latencies: Vec::new(),
        };
        timed.run(2_000);
        timed
    }

    fn listing(allowance_ms: u64, duration_ms: u64) -> TimedLeader {
        TimedLeader::new(LeaderOptions::default(), allowance_ms, Some(("start", duration_ms)))
    }

    fn run(&mut self, ms: u64) {
        for _ in 0..ms {
            self.mono += 1;
            let is_ready = |(ready_at, _): &(u64, ShardEntry)| self.has_quorum && *ready_at <= self.mono;
            let ready = self.in_flight.iter().take_while(|entry| is_ready(entry)).count();
            let mut replies = Vec::new();
            for (_, entry) in self.in_flight.drain(..ready) {
                let applied = self.shard.apply(&entry);
                let outcome = ProposalOutcome::Applied(&applied);
                let flow = self.leader.complete(self.mono, entry.seq, outcome, &mut replies);
                assert_eq!(flow, EpochFlow::Continue);
            }
            self.latencies
                .extend(replies.iter().map(|(since, _)| self.mono - since));
            if ready > 0 || self.next_poll.is_some_and(|at| at <= self.mono) {
                self.poll();
            }
        }
    }

    fn poll(&mut self) {
        while let Some(batch) = self.leader.next_entry(self.mono, WALL, &self.shard) {
            self.entries += 1;
            self.max_tick_delay_ms = self.max_tick_delay_ms.max(batch.late_ms.unwrap_or(0));
            self.in_flight.push_back((self.mono + self.latency_ms, batch.entry));
        }
        self.next_poll = self.leader.next_poll(self.mono, WALL.ms, &self.shard);
    }

    /// Submits a bid above all earlier ones, which must be admitted.
    fn bid(&mut self) {
        self.commands += 1;
        let command = Command {
            auction: Id::parse("listing").unwrap(),
            actor: Actor {
                id: Id::parse(&format!("bidder{}", self.commands)).unwrap(),
                rights: Rights::MEMBER.and(Rights::BIDDER),
            },
            id: None,
            first_sent: None,
            action: Action::Bid {
                amount: 100 + self.commands,
            },
        };
        assert_eq!(self.leader.submit(self.mono, &self.shard, command, self.mono), None);
        if self.leader.wants_poll() {
            self.poll();
        }
    }

    fn reading(&mut self) -> ShardTime {
        self.leader.read(self.mono, &self.shard)
    }

    fn stalled_ms(&self) -> u64 {
        self.leader.clock().stalled_total_ms()
    }

    /// Counts the entries of a period, in which the clock must not stall.
    fn entries_in(&mut self, ms: u64) -> u64 {
        let (entries, stalled_ms) = (self.entries, self.stalled_ms());
        self.run(ms);
        assert_eq!(self.stalled_ms(), stalled_ms);
        self.entries - entries
    }

    /// Cuts off the quorum for good, and returns how far the clock still runs.
    fn lose_quorum(&mut self) -> u64 {
        let before = self.reading();
        self.has_quorum = false;
        self.run(3_000);
        self.reading().since(before)
    }

    /// The longest latency of bids that arrive at irregular intervals, alone and in bursts.
    fn slowest_of_many_bids(&mut self) -> u64 {
        for gap_ms in [0, 1, 1, 2, 7, 40, 333, 0, 19, 901].repeat(5) {
            self.run(gap_ms);
            self.bid();
        }
        self.run(1_000);
        assert_eq!(self.latencies.len(), 50);
        self.latencies.iter().copied().max().unwrap()
    }
}

#[test]
fn a_bid_costs_one_round_trip_at_a_distance() {
    for round_trip_ms in [20, 130, 300] {
        for duration_ms in [600_000, DAY_MS] {
            let mut timed = TimedLeader::listing(round_trip_ms, duration_ms);
            let stalled_ms = timed.stalled_ms();
            let slowest_ms = timed.slowest_of_many_bids();
            assert!(
                slowest_ms <= round_trip_ms + 15,
                "{slowest_ms} ms at {round_trip_ms} ms"
            );
            assert_eq!(timed.stalled_ms(), stalled_ms);
        }
    }
}

#[test]
fn a_configured_pipeline_depth_holds_at_a_distance() {
    let mut options = LeaderOptions::default();
    options.queue.adapt_pipeline = false;
    let slowest_ms = TimedLeader::new(options, 130, Some(("start", 600_000))).slowest_of_many_bids();
    assert!(slowest_ms > 200, "{slowest_ms} ms");
}

#[test]
fn a_distant_shard_sheds_nothing_at_a_high_rate() {
    let mut timed = TimedLeader::listing(300, 600_000);
    // 5,000 bids a second keep 1,500 in flight.
    for _ in 0..1_000 {
        (0..5).for_each(|_| timed.bid());
        timed.run(1);
    }
    let load = timed.leader.load();
    assert!(load.credit > load.in_flight + load.queued, "{load:?}");
    assert!(timed.latencies.iter().all(|ms| *ms <= 315));
}

/// Edges read the clock of a shard without timers, which takes it to its lead. A command then needs more.
#[test]
fn a_command_on_an_idle_distant_shard_causes_no_stall() {
    let mut timed = TimedLeader::new(LeaderOptions::default(), 300, None);
    for _ in 0..3 {
        for _ in 0..60 {
            timed.run(50);
            timed.reading();
        }
        timed.bid();
    }
    timed.run(1_000);
    assert_eq!((timed.stalled_ms(), timed.next_poll), (0, None));
}

#[test]
fn the_lead_follows_the_allowance() {
    let mut timed = TimedLeader::listing(0, 600_000);
    timed.leader.set_allowance(240);
    timed.latency_ms = 240;
    assert_eq!(timed.entries_in(10_000), 100);
    let consumed_ms = timed.lose_quorum();
    assert!((bounds::outage_loss_ms(0)..=bounds::outage_loss_ms(240)).contains(&consumed_ms));
}

#[test]
fn far_deadlines_need_at_most_a_fifth_of_the_entries() {
    for allowance_ms in [0, 240] {
        let [near, far] = [600_000, DAY_MS].map(|ms| TimedLeader::listing(allowance_ms, ms).entries_in(70_000));
        assert_eq!((near, far), (700, 100), "at {allowance_ms} ms");
    }
}

#[test]
fn near_deadlines_and_lots_of_shows_keep_frequent_ticks() {
    let (default, show_start) = (LeaderOptions::default(), format!("{SHOW_COMMAND_PREFIX}1"));
    let (mut no_sparse_ticks, mut fixed_lead) = (default, default);
    no_sparse_ticks.clock.sparse_ticks = false;
    fixed_lead.clock.adapt_lead = false;
    for (options, start_id, duration_ms) in [
        (default, "start", SPARSE_BEYOND_MS),
        (default, show_start.as_str(), DAY_MS),
        (no_sparse_ticks, "start", DAY_MS),
        (fixed_lead, "start", DAY_MS),
    ] {
        let mut timed = TimedLeader::new(options, 0, Some((start_id, duration_ms)));
        assert_eq!(timed.entries_in(7_000), 70, "{start_id} for {duration_ms} ms");
        assert!(timed.lose_quorum() <= bounds::outage_loss_ms(0));
    }
}

#[test]
fn an_approaching_deadline_ends_sparse_ticks_without_a_stall_or_a_late_tick() {
    for phase_ms in (0..700).step_by(70) {
        let mut timed = TimedLeader::listing(0, SPARSE_BEYOND_MS + 4_000 + phase_ms);
        assert_eq!(timed.entries_in(1_400), 2);
        timed.max_tick_delay_ms = 0;
        timed.entries_in(2_600);
        assert_eq!(timed.entries_in(1_000), 10);
        assert!(timed.max_tick_delay_ms <= 20, "{} ms late", timed.max_tick_delay_ms);
    }
}

/// The ordinary lead counts from the last sparse reading, so G5's bound needs that reading to be far from the deadline.
#[test]
fn no_sparse_reading_is_near_a_deadline() {
    for phase_ms in (0..700).step_by(37) {
        let mut timed = TimedLeader::listing(240, SPARSE_BEYOND_MS + 4_000 + phase_ms);
        timed.run(4_000);
        let left_ms = timed.shard.next_deadline().unwrap().since(timed.leader.sparse.reached);
        assert!(
            (SPARSE_BEYOND_MS..SPARSE_BEYOND_MS + 1_000).contains(&left_ms),
            "{left_ms} ms"
        );
    }
}

/// The command may be a bid that cuts the deadline, or the start of a show's lot.
#[test]
fn a_pending_command_ends_the_sparse_lead() {
    let mut most_without_a_command = 0;
    for phase_ms in (0..700).step_by(35) {
        let [mut idle, mut busy] = [(); 2].map(|()| TimedLeader::listing(0, DAY_MS));
        idle.run(phase_ms);
        most_without_a_command = idle.lose_quorum().max(most_without_a_command);
        busy.run(phase_ms);
        busy.bid();
        let consumed_ms = busy.lose_quorum();
        assert!(consumed_ms <= bounds::outage_loss_ms(0), "{consumed_ms} ms");
    }
    assert!((700..=bounds::sparse_outage_loss_ms(0)).contains(&most_without_a_command));
}

#[test]
fn a_stall_is_declared_at_once_between_sparse_ticks() {
    let mut timed = TimedLeader::listing(0, DAY_MS);
    let events = |timed: &TimedLeader| timed.shard.view(&Id::parse("listing").unwrap()).unwrap().seq;
    let before = events(&timed);
    timed.lose_quorum();
    timed.has_quorum = true;
    timed.run(100);
    assert_eq!(events(&timed), before + 1);
}

#[test]
fn a_leadership_transfer_commits_the_time_since_the_last_sparse_tick() {
    let mut timed = TimedLeader::listing(0, DAY_MS);
    timed.run(600);
    let reading = timed.reading();
    assert!(reading.since(timed.shard.time()) > 400);
    timed.leader.pause_admission(timed.mono, 50);
    assert!(!timed.leader.is_idle());
    timed.poll();
    timed.run(LAN_MS);
    assert_eq!((timed.leader.is_idle(), timed.shard.time()), (true, reading));
}
