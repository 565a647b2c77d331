//! Health loop: an unhealthy node sheds its leaderships and restricts which commands its shards admit.
//!
//! ```text
//!   every 50 ms: disk --> DiskProbe --> NodeHealth --> admission level of every proposer
//!                                             '--unhealthy--> transfer each shard led here to a healthy voter
//! ```
//!
//! A healthy node whose shards are all quiesced neither writes nor admits commands. It polls once a second, and
//! immediately when a shard wakes.
//!
//! A leadership transfer pauses admission for up to 50 ms. So transfers start only if there is a candidate, run a few
//! at a time, and back off after a failure. A stalled disk blocks every commit, so in that case they run in bulk.
//!
//! `health` decides whether the node is healthy. `liveness::leader_balancer` brings the leaderships back once it has
//! been healthy for long enough.

use super::{HostInner, LocalReplica};
use crate::{
    error::HealthProblem,
    health::{AdmissionLevel, DiskProbe},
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
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Poll interval while all shards are quiesced.
const QUIESCED_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Backoff before a failed transfer is retried.
const RETRY_BACKOFF: Duration = Duration::from_secs(1);
/// Maximum concurrent transfers in the normal case.
const MAX_TRANSFERS: usize = 4;
/// Maximum concurrent transfers while the disk is stalled.
const MAX_TRANSFERS_WHEN_STALLED: usize = 64;

/// Monitors node health until the task is aborted or the host is dropped.
pub(super) async fn run(host: Weak<HostInner>) {
    let mut probe = None;
    let mut last_attempts: BTreeMap<ShardId, Instant> = BTreeMap::new();
    let Some(mut wakeups) = host.upgrade().map(|inner| inner.context.wakeups.subscribe()) else {
        return;
    };
    let (mut is_idle, mut short_settings) = (false, BTreeSet::new());
    loop {
        if is_idle {
            let _ = tokio::time::timeout(QUIESCED_POLL_INTERVAL, wakeups.changed()).await;
        } else {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        // Mark before polling, so that a concurrent wake-up triggers another poll.
        wakeups.mark_unchanged();
        let Some(inner) = host.upgrade() else { return };
        super::pinned::warn_once(&inner, &mut short_settings);
        let probe = probe.get_or_insert_with(|| DiskProbe::new(inner.options.disk_stall));
        let disk_problems = probe_disk(&inner, probe);
        for problem in HealthProblem::DISK {
            inner.health.set(problem, disk_problems.contains(&problem));
        }
        let locals = inner.replicas();
        let is_damaged = locals.iter().any(|local| local.group.replica.damage.prevents_leading());
        inner.health.set(HealthProblem::Damage, is_damaged);
        let problems = inner.health.problems();
        let level = AdmissionLevel::for_problems(&problems);
        for proposer in locals.iter().filter_map(|local| local.proposer.as_ref()) {
            proposer.set_admission_level(level);
        }
        let are_all_up = inner.announce_offline_replicas();
        is_idle = are_all_up && problems.is_empty() && locals.iter().all(|local| local.group.quiescence.is_quiesced());
        if problems.is_empty() {
            last_attempts.clear();
        } else {
            let limit = if problems.contains(&HealthProblem::DiskStalled) {
                MAX_TRANSFERS_WHEN_STALLED
            } else {
                MAX_TRANSFERS
            };
            shed_leaderships(&inner, &locals, &mut last_attempts, limit).await;
        }
    }
}

fn probe_disk(inner: &HostInner, probe: &mut DiskProbe) -> BTreeSet<HealthProblem> {
    let wal = &inner.context.wal;
    let pressure = *wal.pressure().borrow();
    probe.check(Instant::now(), pressure, wal.stall_duration(), wal.is_degraded())
}

async fn shed_leaderships(
    inner: &Arc<HostInner>,
    locals: &[Arc<LocalReplica>],
    last_attempts: &mut BTreeMap<ShardId, Instant>,
    limit: usize,
) {
    let liveness = &inner.liveness;
    let is_eligible = |node| liveness.can_lead(node);
    let led = locals.iter().filter(|local| {
        let group = &local.group;
        let in_backoff = last_attempts
            .get(&group.shard)
            .is_some_and(|at| at.elapsed() < RETRY_BACKOFF);
        !in_backoff && group.current_leadership().leading && group.has_eligible_voter(is_eligible)
    });
    let led: Vec<Arc<LocalReplica>> = led.take(limit).cloned().collect();
    for local in &led {
        last_attempts.insert(local.group.shard, Instant::now());
    }
    let transfers = led.iter().map(|local| async move {
        let done = local.transfer_leadership(None, is_eligible).await;
        metrics::degraded_transfer(done.is_ok());
        if let Err(reason) = done {
            tracing::debug!(
                shard = local.group.shard.0,
                %reason,
                "failed to transfer leadership away from this unhealthy node"
            );
        }
    });
    join_all(transfers).await;
}
