//! Which job queues wait in a cluster that is not simply live. Their jobs keep their attempts, and run later.
//!
//! This does not keep a drill from acting on the world: `egress` does that at each port, for jobs in any queue.

use marketplace::outbox::{ACCOUNT_QUEUE, MIGRATION_QUEUE, RESTORE_QUEUE, SHOW_PUBLISH_QUEUE};
use placement::{ClusterMode, RunState};

/// The queues that run during a pause. They repeat erasures and bans, and rebuild derived data.
const HOUSEKEEPING: &[&str] = &[
    ACCOUNT_QUEUE,
    MIGRATION_QUEUE,
    SHOW_PUBLISH_QUEUE,
    "bidders",
    commerce::bidders::CLAIM_QUEUE,
    commerce::seller_moderation::QUEUE,
    commerce::bidders::reviews::QUEUE,
    "erasure",
    "indexes",
];
/// The further queues that the migration of an older release's data waits for.
const MIGRATION: &[&str] = &["backfills", "ledgers"];
/// The queues that call the payment provider or send messages, besides those of the webhook endpoints.
const OUTBOUND: &[&str] = &[
    RESTORE_QUEUE,
    "announcements",
    "charges",
    "fees",
    commerce::inbox::mail_queue::QUEUE,
    "notifications",
    "processor",
    "reminders",
    "tax",
    "transfers",
    marketplace::outbox::UNLINK_QUEUE,
];

pub(super) fn is_held(state: &RunState, queue: &str) -> bool {
    if state.is_migrating {
        // Claims are auction commands, which would only fail and back off while the shard clocks are stopped.
        return queue == commerce::bidders::CLAIM_QUEUE
            || !(HOUSEKEEPING.contains(&queue) || MIGRATION.contains(&queue));
    }
    if state.holds_jobs() {
        return !HOUSEKEEPING.contains(&queue);
    }
    state.mode == ClusterMode::Drill && (OUTBOUND.contains(&queue) || queue.starts_with("webhook-"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_holds_unknown_queues_and_a_drill_holds_outbound_ones() {
        let queues = ["accounts", "orders", "a-later-queue", "charges", "webhook-1f"];
        for (mode, is_paused, first_held) in [
            (ClusterMode::Live, false, 5),
            (ClusterMode::Drill, false, 3),
            (ClusterMode::Live, true, 1),
            (ClusterMode::Drill, true, 1),
            (ClusterMode::Restoring, false, 1),
        ] {
            let state = RunState {
                mode,
                is_paused,
                ..RunState::default()
            };
            let held: Vec<&str> = queues.into_iter().filter(|queue| is_held(&state, queue)).collect();
            assert_eq!(held, queues[first_held..], "{state:?}");
        }
    }

    #[test]
    fn the_migration_runs_its_queues_even_in_a_pause() {
        let running = [MIGRATION_QUEUE, "backfills", "ledgers", "indexes"];
        let held = [commerce::bidders::CLAIM_QUEUE, "orders", "transfers", "webhook-1f"];
        for is_paused in [false, true] {
            let state = RunState {
                is_migrating: true,
                is_paused,
                ..RunState::default()
            };
            assert_eq!(running.map(|queue| is_held(&state, queue)), [false; 4]);
            assert_eq!(held.map(|queue| is_held(&state, queue)), [true; 4]);
        }
    }
}
