//! Schedules with a distant quorum, packet loss and sparse ticks, under the same checks with the wider bounds.

use super::{ScheduleKind, Shard, Simulation, from_env, setup::open_listing};
use crate::clock::bounds;

/// How the quorum's distance and a far deadline change a schedule. The default changes nothing.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Conditions {
    /// The round trip to the quorum, without jitter.
    pub(super) round_trip_ms: u64,
    /// The share of commits that wait for a retransmission. So do all that are behind them.
    loss_percent: u64,
    /// The shard also has a listing that runs for a day, and is sparse before and after its other auctions.
    pub(super) has_listing: bool,
}

impl Simulation {
    fn with(mut self, conditions: Conditions) -> Self {
        self.conditions = conditions;
        if conditions.has_listing {
            open_listing(&mut self.initial, "start", 86_400_000);
            self.nodes.iter_mut().for_each(|node| node.shard = self.initial.clone());
        }
        self
    }

    /// The leader's upper estimate of the round trip.
    pub(super) fn allowance_ms(&self) -> u64 {
        self.conditions.round_trip_ms * 11 / 10
    }

    /// What distance adds to a commit.
    pub(super) fn network_delay(&mut self) -> u64 {
        let round_trip_ms = self.conditions.round_trip_ms;
        if round_trip_ms == 0 {
            return 0;
        }
        let is_lost = self.rng.chance(self.conditions.loss_percent);
        self.rng.range(round_trip_ms, self.allowance_ms() + 1)
            + u64::from(is_lost) * bounds::retransmission_ms(round_trip_ms)
    }

    /// The wall clock. With a listing it starts late, so that faults also hit before the scheduled auctions open.
    pub(super) fn wall_ms(&self) -> u64 {
        self.t
            .saturating_sub(if self.conditions.has_listing { 2_000 } else { 0 })
    }

    /// G5's bound on the bidding time that an outage consumes, or gives back besides the grace period.
    pub(super) fn max_outage_loss_ms(&self, shard: &Shard) -> u64 {
        let left_ms = shard.next_deadline().map(|due| due.since(shard.time()));
        if left_ms.is_some_and(|ms| ms > bounds::SPARSE_BEYOND_MS) {
            bounds::sparse_outage_loss_ms(self.allowance_ms())
        } else {
            bounds::outage_loss_ms(self.allowance_ms())
        }
    }

    /// G4's bound.
    pub(super) fn max_close_delay_ms(&self) -> u64 {
        let retransmissions = u64::from(self.conditions.loss_percent > 0);
        bounds::close_delay_ms(self.allowance_ms()) + retransmissions * bounds::retransmission_ms(self.allowance_ms())
    }

    pub(super) fn grace_ms(&self) -> u64 {
        self.options.clock.at_distance(self.allowance_ms()).grace_ms
    }

    fn stalled_ms(&self) -> u64 {
        self.nodes[self.leader].state.as_ref().unwrap().clock.stalled_total_ms()
    }
}

const ROUND_TRIPS_MS: [u64; 4] = [20, 130, 240, 300];

fn seeds(count: u64) -> std::ops::Range<u64> {
    from_env("RUSHROOM_SEED").map_or(0..from_env("RUSHROOM_SEEDS").unwrap_or(count), |seed| seed..seed + 1)
}

#[test]
fn invariants_hold_at_a_distance_and_with_sparse_ticks() {
    for seed in seeds(150) {
        // The periods 2, 3 and 5 (the kind of schedule) are coprime, so that all combinations occur.
        let conditions = Conditions {
            round_trip_ms: [0, 130, 300][seed as usize % 3],
            loss_percent: 0,
            has_listing: seed % 2 == 0 || seed % 3 == 0,
        };
        let violations = Simulation::new(seed, None, None).with(conditions).run().check();
        assert_eq!(violations, [], "RUSHROOM_SEED={seed}, {conditions:?}");
    }
}

#[test]
fn a_distant_quorum_with_packet_loss_causes_no_stall() {
    let run = |seed: u64, adapt_lead| {
        let conditions = Conditions {
            round_trip_ms: ROUND_TRIPS_MS[seed as usize % 4],
            loss_percent: 5,
            has_listing: false,
        };
        let mut simulation = Simulation::new(seed, None, Some(ScheduleKind::FaultFree)).with(conditions);
        simulation.options.clock.adapt_lead = adapt_lead;
        simulation.run()
    };
    for seed in seeds(40) {
        let simulation = run(seed, true);
        assert_eq!(simulation.stalled_ms(), 0, "RUSHROOM_SEED={seed}");
        assert_eq!(simulation.check(), [], "RUSHROOM_SEED={seed}");
    }
    assert!(run(3, false).stalled_ms() > 1_000, "the lead of a LAN must stall");
}
