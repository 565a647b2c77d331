//! A replica's repair task, which sleeps until a read reports corruption.

use super::{peers::RepairPeer, round};
use crate::{
    group::{Group, participation::vote_for_nobody},
    host::HostInner,
    storage::{
        cold::ColdDir,
        damage::{DamageOutcome, DamageState},
        run_blocking,
    },
};
use futures_util::future::join;
use openraft::async_runtime::watch::WatchReceiver;
use std::{
    io,
    sync::{Arc, Weak},
    time::Duration,
};
use tokio::time::{sleep, timeout};

/// The delay after a failed round. It doubles up to the maximum.
const RETRY_DELAY: Duration = Duration::from_millis(100);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(5);
/// An only replica waits for its operator, and each round reads the corrupt packs again.
const MAX_RETRY_DELAY_ALONE: Duration = Duration::from_secs(60);
/// After this many failed rounds, the node gives up its leaderships.
const FAILURES_UNTIL_PERSISTENT: u32 = 4;
/// How often a stalled replica checks whether it was elected.
const RESIGN_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Runs until the replica stops.
pub(in crate::host) async fn run(host: Weak<HostInner>, group: Arc<Group>) {
    let mut task = RepairTask {
        // Otherwise reopening it without a repair would stall it at the same point.
        may_reopen: !group.is_stalled(),
        host: host.clone(),
        group: group.clone(),
    };
    let work = join(task.repair_forever(), resign_while_stalled(&host, &group));
    group.stopping.run_until_cancelled(work).await;
}

struct RepairTask {
    host: Weak<HostInner>,
    group: Arc<Group>,
    may_reopen: bool,
}

impl RepairTask {
    async fn repair_forever(&mut self) -> Option<()> {
        let damage = self.group.replica.damage.clone();
        let mut changes = damage.subscribe();
        loop {
            changes.wait_for(DamageState::is_damaged).await.ok()?;
            #[cfg(feature = "sim")]
            if crate::testing::is_enabled(crate::testing::Mutant::DamageNotRepaired) {
                return None;
            }
            if let Some(outcome) = Box::pin(self.repair()).await {
                damage.conclude(outcome);
                return None;
            }
            // There is a mark only if a round has failed.
            let _ = self.change_mark(ColdDir::remove_mark).await;
        }
    }

    /// Returns once the replica is intact, or with what the host must do.
    async fn repair(&mut self) -> Option<DamageOutcome> {
        let group = self.group.clone();
        let damage = &group.replica.damage;
        let mut failures = 0;
        loop {
            let reports = damage.state().reports;
            let round = round::run(&group, &self.live_peers()).await;
            if group.is_stalled() {
                if self.should_reopen(&round) {
                    return Some(DamageOutcome::Reopen);
                }
            } else if round.error.is_none() {
                if !round.has_repaired && damage.clear(reports) {
                    return None;
                }
                sleep(RETRY_DELAY).await;
                continue;
            }
            if failures == 0
                && let Err(error) = self.change_mark(ColdDir::mark_damaged).await
            {
                tracing::warn!(shard = group.shard.0, %error, "cannot mark a corrupt replica; a restart forgets it");
            }
            let error = self.request_snapshot().await;
            if self.should_be_replaced() {
                return Some(DamageOutcome::Replace(damage.cause().unwrap_or_default()));
            }
            let error = error.or(round.error);
            failures += 1;
            if failures == FAILURES_UNTIL_PERSISTENT {
                damage.set_persistent();
                let error = error.map(|error| error.to_string());
                tracing::error!(
                    shard = group.shard.0,
                    error,
                    "cannot repair a corrupt replica yet; retrying"
                );
            }
            self.back_off(failures).await;
        }
    }

    /// Otherwise a stalled replica needs a snapshot.
    fn should_reopen(&mut self, round: &round::RoundResult) -> bool {
        let damage = &self.group.replica.damage;
        if round.has_repaired && round.error.is_none() {
            damage.count_repaired();
        }
        // The first failure may have been transient, or in a cold record that the log can write again.
        round.has_repaired || std::mem::take(&mut self.may_reopen)
    }

    /// Whether a stalled replica should close, so that the mover replaces it.
    fn should_be_replaced(&self) -> bool {
        let Some(host) = self.host.upgrade().filter(|_| self.group.is_stalled()) else {
            return false;
        };
        let peers = self.peers();
        let is_up = |peer: &&RepairPeer| host.liveness.is_replica_up(peer.node, peer.replica.0);
        let is_dispensable = peers.iter().filter(is_up).count() * 2 > peers.len() + 1;
        // It takes no snapshots, so nothing else bounds its log.
        let is_too_long = (1..self.group.log.bytes()).contains(&host.options.raft.log_memory_bytes);
        is_dispensable && is_too_long
    }

    /// Asks for a snapshot if nothing else helps, and returns why that failed.
    async fn request_snapshot(&self) -> Option<io::Error> {
        let group = &self.group;
        let mut peers = self.live_peers();
        if !group.is_stalled() {
            // The transfer stalls this replica. Taking it only from a leader leaves at least that one running.
            let needs_snapshot = group.replica.damage.state().needs_snapshot;
            let leader = group.current_leadership().leader;
            peers.retain(|peer| needs_snapshot && Some(peer.node) == leader);
        }
        let mut first_error = None;
        for peer in peers {
            let error = peer.request_snapshot(group).await.err()?;
            first_error.get_or_insert(error);
        }
        first_error
    }

    /// Sleeps until the next round. A stall ends the wait.
    async fn back_off(&self, failures: u32) {
        let has_peers = !self.peers().is_empty();
        let max_delay = if has_peers {
            MAX_RETRY_DELAY
        } else {
            MAX_RETRY_DELAY_ALONE
        };
        let delay = (RETRY_DELAY * (1 << (failures - 1).min(16))).min(max_delay);
        let was_stalled = self.group.is_stalled();
        let mut changes = self.group.replica.damage.subscribe();
        let _ = timeout(delay, changes.wait_for(|_| self.group.is_stalled() != was_stalled)).await;
    }

    fn peers(&self) -> Vec<RepairPeer> {
        let Some(host) = self.host.upgrade() else {
            return Vec::new();
        };
        let map = host.map.borrow().clone();
        let others = map
            .members_of(self.group.shard)
            .filter(|(node, _)| *node != host.options.node);
        others.map(|(node, replica)| RepairPeer { node, replica }).collect()
    }

    fn live_peers(&self) -> Vec<RepairPeer> {
        let mut peers = self.peers();
        peers.retain(|peer| !self.group.peers.is_lost(peer.node));
        peers
    }

    async fn change_mark(&self, change: fn(&ColdDir, u32, u64) -> io::Result<()>) -> io::Result<()> {
        let dir = self
            .host
            .upgrade()
            .ok_or(io::ErrorKind::Interrupted)?
            .context
            .cold
            .clone();
        let (shard, replica) = (self.group.shard.0, self.group.id);
        run_blocking(move || change(&dir, shard, replica)).await
    }
}

/// A stalled replica with the longest log must win an election, so that the others get its entries. It then resigns.
async fn resign_while_stalled(host: &Weak<HostInner>, group: &Group) -> Option<()> {
    let mut changes = group.replica.damage.subscribe();
    changes.wait_for(|_| group.is_stalled()).await.ok()?;
    loop {
        let liveness = host.upgrade()?.liveness.clone();
        let is_lagging = |node| liveness.is_alive(node) && !group.has_caught_up_successor(|other| other == node);
        // An unhealthy node may be stalled too, so it counts only once there is nobody left to catch up.
        if group.has_caught_up_successor(|node| liveness.can_lead(node))
            || group.has_caught_up_successor(|node| liveness.is_alive(node)) && !group.has_eligible_voter(is_lagging)
        {
            let term = group.raft.server_metrics().borrow_watched().vote.leader_id.term;
            group.quiescence.reset_election_timer();
            group.raise_vote(vote_for_nobody(term).leader_id).await;
        }
        sleep(RESIGN_POLL_INTERVAL).await;
    }
}
