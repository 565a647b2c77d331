//! Health loop: an unhealthy node sheds its leaderships and restricts which commands its shards admit.
//!
//! ```text
//!   every 50 ms: disk --> Checkup --> Fitness --> admission level of every proposer
//!                                        '--unhealthy--> transfer each shard led here to a healthy voter
//! ```
//!
//! A healthy node whose shards are all quiesced neither writes nor admits commands. It polls once a second, and
//! immediately when a shard wakes.
//!
//! A leadership transfer pauses admission for up to 50 ms. So transfers start only if there is a candidate, run a few
//! at a time, and back off after a failure. A stalled disk blocks every commit, so in that case they run in bulk.
//!
//! `fitness` decides whether the node is healthy. `pulse::balance` brings the leaderships back once it has been healthy
//! for long enough.

use super::{Inner, Seat};
use crate::{
    fitness::{Checkup, Intake, Unfit},
    metrics,
};
use futures_util::future::join_all;
use placement::ShardId;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Weak},
    time::Duration,
};
use tokio::time::Instant;

/// Poll interval.
const LOOK: Duration = Duration::from_millis(50);
/// Poll interval while all shards are quiesced.
const CALM_LOOK: Duration = Duration::from_secs(1);
/// Backoff before a failed transfer is retried.
const AGAIN: Duration = Duration::from_secs(1);
/// Maximum concurrent transfers in the normal case.
const GENTLE: usize = 4;
/// Maximum concurrent transfers while the disk is stalled.
const HASTY: usize = 64;

/// Monitors node health until the task is aborted or the host is dropped.
pub(super) async fn run(host: Weak<Inner>) {
    let mut checkup = None;
    let mut tried: BTreeMap<ShardId, Instant> = BTreeMap::new();
    let Some(mut woken) = host.upgrade().map(|inner| inner.ground.woken.subscribe()) else {
        return;
    };
    let mut calm = false;
    loop {
        if calm {
            let _ = tokio::time::timeout(CALM_LOOK, woken.changed()).await;
        } else {
            tokio::time::sleep(LOOK).await;
        }
        // Mark before polling, so that a concurrent wake-up triggers another poll.
        woken.mark_unchanged();
        let Some(inner) = host.upgrade() else { return };
        let checkup = checkup.get_or_insert_with(|| Checkup::new(inner.options.stall));
        let found = examine(&inner, checkup);
        for reason in Unfit::DISK {
            inner.fitness.set(reason, found.contains(&reason));
        }
        let reasons = inner.fitness.reasons();
        let seats = inner.seats();
        let intake = Intake::of(&reasons);
        for proposer in seats.iter().filter_map(|seat| seat.proposer.as_ref()) {
            proposer.narrow(intake);
        }
        calm = reasons.is_empty() && seats.iter().all(|seat| seat.group.rest.is_resting());
        if reasons.is_empty() {
            tried.clear();
        } else {
            let many = if reasons.contains(&Unfit::DiskStalled) {
                HASTY
            } else {
                GENTLE
            };
            give_away(&inner, &seats, &mut tried, many).await;
        }
    }
}

fn examine(inner: &Inner, checkup: &mut Checkup) -> BTreeSet<Unfit> {
    let wal = &inner.ground.wal;
    let pressure = *wal.pressure().borrow();
    checkup.look(Instant::now(), pressure, wal.stalled(), wal.is_ailing())
}

async fn give_away(inner: &Arc<Inner>, seats: &[Arc<Seat>], tried: &mut BTreeMap<ShardId, Instant>, many: usize) {
    let pulse = &inner.pulse;
    let fit = |node| pulse.can_lead(node);
    let led = seats.iter().filter(|seat| {
        let group = &seat.group;
        let lately = tried.get(&group.shard).is_some_and(|at| at.elapsed() < AGAIN);
        !lately && group.led().leading && group.has_voter(fit)
    });
    let led: Vec<Arc<Seat>> = led.take(many).cloned().collect();
    for seat in &led {
        tried.insert(seat.group.shard, Instant::now());
    }
    let given = led.iter().map(|seat| async move {
        let done = seat.hand_over(None, fit).await;
        metrics::given_away(done.is_ok());
        if let Err(why) = done {
            tracing::debug!(shard = seat.group.shard.0, why, "a leadership stays here");
        }
    });
    join_all(given).await;
}
