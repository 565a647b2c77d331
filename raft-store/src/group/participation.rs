//! How far a replica may take part in its group: not at all after a restart, and never again once it has diverged.
//!
//! `host::confirmation` advances a restarted replica. `server` and `liveness` enforce the result.

pub(crate) mod history;

use super::{Group, stickiness::NO_REPLICA};
use crate::{
    state::term_jumps::spans_override,
    storage::{
        log_store::divergence::{DIVERGED_CODE, LogDiverged},
        run_blocking,
        snapshot::SnapshotDir,
    },
    types::{LeaderId, LogId, Vote},
};
use disk::{Disk, replace_file};
use history::HistoryVerdict;
use openraft::raft::VoteRequest;
use placement::{ReplicaId, ShardId};
use std::{path::Path, sync::Arc};

/// The file that keeps a diverged node from starting. It would serve its own version of finished auctions.
const DIVERGED_FILE: &str = "diverged";

/// What a replica may do.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum Participation {
    /// It may have forgotten votes and entries, so it neither votes nor acknowledges.
    #[default]
    Unconfirmed,
    /// Whatever it has acknowledged is in a log that ends at this id. It follows a leader, and votes as if it had that log.
    CatchingUp(LogId),
    /// It is an ordinary Raft replica.
    Confirmed,
    /// Its leader has contradicted a committed entry.
    Diverged,
}

/// Why a replica refuses a request.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ParticipationError {
    #[error("this replica has restarted, and is waiting for the positions of the other voters")]
    Unconfirmed,
    #[error("the candidate may lack entries that this replica acknowledged before its restart")]
    CandidateBehind,
    #[error("the leader has not confirmed that its snapshot has this replica's committed entries")]
    HistoryUnknown,
    #[error("{DIVERGED_CODE} this replica has stopped, because its committed entries differ from the leader's")]
    Diverged,
}

impl Group {
    pub(crate) fn participation(&self) -> Participation {
        let participation = *self.participation.borrow();
        match participation {
            Participation::CatchingUp(floor) if self.log.last_log_id() >= Some(floor) => Participation::Confirmed,
            other => other,
        }
    }

    /// Changes the participation of a replica that has not diverged. Returns whether it changed.
    pub(crate) fn set_participation(&self, next: Participation) -> bool {
        if self.shard == ShardId::META && next == Participation::Confirmed {
            self.peers.refusals.lock().is_established = true;
        }
        self.participation
            .send_if_modified(|current| *current != Participation::Diverged && std::mem::replace(current, next) != next)
    }

    /// Takes over the participation from before a reopening, unless the confirmation task has already advanced it.
    pub(crate) fn inherit_participation(&self, previous: Participation) {
        self.participation.send_if_modified(|current| {
            let applies = *current == Participation::Unconfirmed || previous == Participation::Diverged;
            applies && std::mem::replace(current, previous) != previous
        });
    }

    /// Whether this replica may campaign and lead.
    pub(crate) fn is_confirmed(&self) -> bool {
        self.participation() == Participation::Confirmed
    }

    /// Waits until the replica is confirmed. Returns `false` if it stops first.
    pub(crate) async fn confirmed(&self) -> bool {
        let mut changes = self.participation.subscribe();
        let confirmed = changes.wait_for(|current| *current == Participation::Confirmed);
        self.stopping.run_until_cancelled(confirmed).await.is_some()
    }

    /// Checks that this replica may vote for a log that ends at `last`.
    pub(crate) fn check_candidate(&self, last: Option<LogId>) -> Result<(), ParticipationError> {
        match self.participation() {
            Participation::Unconfirmed => Err(ParticipationError::Unconfirmed),
            Participation::Diverged => Err(ParticipationError::Diverged),
            Participation::CatchingUp(floor) if last < Some(floor) => Err(ParticipationError::CandidateBehind),
            Participation::CatchingUp(_) | Participation::Confirmed => Ok(()),
        }
    }

    /// Checks that this replica may follow the leader of `vote`, whose log has `ids`. A contradiction stops the node.
    pub(crate) fn check_leader(
        self: &Arc<Self>,
        vote: &Vote,
        ids: impl Iterator<Item = LogId>,
    ) -> Result<(), ParticipationError> {
        match self.participation() {
            Participation::Unconfirmed => return Err(ParticipationError::Unconfirmed),
            Participation::Diverged => return Err(ParticipationError::Diverged),
            Participation::CatchingUp(_) | Participation::Confirmed => {}
        }
        let checked = self.log.check_leader_entries(vote, ids);
        checked.map_err(|diverged| self.stop_diverged(diverged))
    }

    /// Checks that a snapshot up to `last`, from the leader of `vote`, has every entry that this replica has committed.
    pub(crate) async fn check_snapshot(
        self: &Arc<Self>,
        vote: &Vote,
        last: Option<LogId>,
    ) -> Result<(), ParticipationError> {
        self.check_leader(vote, last.into_iter())?;
        let is_before_override = |id: &LogId| last.is_some_and(|last| spans_override(*id, last));
        let Some(committed) = self.log.last_committed().filter(is_before_override) else {
            return Ok(());
        };
        // The local membership may be too old to name the leader's node.
        let leader = ReplicaId(vote.leader_id.node_id);
        let replicas: Vec<_> = self.peers.nodes().into_iter().map(|node| (node, leader)).collect();
        match history::check(&self.peers, self.shard, &replicas, committed).await {
            HistoryVerdict::Kept => Ok(()),
            HistoryVerdict::Lost(diverged) => Err(self.stop_diverged(diverged)),
            HistoryVerdict::Unknown => Err(ParticipationError::HistoryUnknown),
        }
    }

    fn stop_diverged(self: &Arc<Self>, diverged: LogDiverged) -> ParticipationError {
        if self.set_participation(Participation::Diverged) {
            let group = self.clone();
            erased::spawn(async move {
                let reason = record_divergence(&group.snapshots, group.shard, diverged).await;
                group.fail(&reason);
            });
        }
        ParticipationError::Diverged
    }

    /// Durably promises to ignore every leader below `leader_id`. Returns whether the promise holds.
    pub(crate) async fn raise_vote(&self, leader_id: LeaderId) -> bool {
        let vote = if leader_id.node_id == self.id {
            vote_for_nobody(leader_id.term)
        } else {
            Vote::new(leader_id.term, leader_id.node_id)
        };
        let longest_log = LogId {
            leader_id: vote.leader_id,
            index: u64::MAX - 1,
        };
        let response = self.vote_in_transfer(VoteRequest::new(vote, Some(longest_log))).await;
        response.is_ok_and(|response| response.vote.leader_id >= leader_id)
    }
}

/// A vote that outranks every leader of `term`. It must name no replica: openraft takes a vote for the local one as its
/// own campaign, so a leader that met it would neither step down nor lead.
pub(crate) fn vote_for_nobody(term: u64) -> Vote {
    Vote::new(term, NO_REPLICA)
}

/// Keeps the node from starting again, and returns the reason with which it must stop.
pub(crate) async fn record_divergence(snapshots: &SnapshotDir, shard: ShardId, diverged: LogDiverged) -> String {
    let reason = format!(
        "{diverged}. This node's files may hold the only copy of acknowledged writes. `rushroom node reset` sets \
         them aside, and lets the cluster rebuild the node; see docs/operations/runbooks.md"
    );
    tracing::error!(shard = shard.0, "{reason}");
    let text = format!("shard {}: {reason}\n", shard.0);
    let disk = snapshots.disk.clone();
    let mut data_dir = snapshots.dir.clone();
    data_dir.pop();
    if let Err(error) = run_blocking(move || replace_file(&disk, &data_dir, DIVERGED_FILE, text.as_bytes())).await {
        tracing::error!(%error, "cannot mark the data directory as diverged");
    }
    reason
}

/// Why the node in `data_dir` has stopped, if one of its replicas has diverged.
pub(crate) fn recorded_divergence(disk: &impl Disk, data_dir: &Path) -> Option<String> {
    let bytes = disk.read(&data_dir.join(DIVERGED_FILE)).ok()?;
    Some(String::from_utf8_lossy(&bytes).trim().to_owned())
}
