//! The task that follows a replica's openraft metrics, and publishes its `Leadership` to the rest of the node.

use super::{Group, GroupContext};
use crate::{
    state::replicated_log::Leadership,
    types::{LogId, TypeConfig},
};
use openraft::{ServerState, async_runtime::watch::WatchReceiver, metrics::RaftServerMetrics};
use placement::ShardId;
use std::sync::Arc;

/// Publishes leadership changes and the leader's job writes, and reports an unexpected stop to the host.
pub(super) async fn publish_changes(group: Arc<Group>, context: GroupContext) {
    let GroupContext {
        leadership_changes,
        job_changes,
        damage_outcomes,
        holds_clocks,
        ..
    } = context;
    let mut holds_clock = holds_clocks.subscribe();
    let mut server = group.raft.server_metrics();
    let mut data = group.raft.data_metrics();
    let mut damage = group.replica.damage.subscribe();
    let publish = |latest: Leadership| {
        let changed = group.leadership.send_if_modified(|current| {
            let changed = *current != latest;
            *current = latest;
            changed
        });
        if changed {
            leadership_changes.send_modify(|count| *count += 1);
            job_changes.send_modify(|count| *count += 1);
        }
    };
    loop {
        if damage.borrow_and_update().outcome.is_some() {
            damage_outcomes.send_modify(|count| *count += 1);
        }
        let applied = data.borrow_watched().last_applied;
        let mut latest = Leadership {
            holds_clock: *holds_clock.borrow_and_update(),
            ..from_metrics(&server.borrow_watched(), applied, group.id)
        };
        if latest.elected && group.is_stalled() {
            (latest.elected, latest.leading, latest.leader) = (false, false, None);
        }
        publish(latest);
        // The applied index changes constantly, so only a newly elected leader watches it.
        let waits = latest.elected && !latest.leading;
        let changed = tokio::select! {
            changed = server.changed() => changed,
            changed = data.changed(), if waits => changed,
            Ok(()) = holds_clock.changed() => Ok(()),
            Ok(()) = damage.changed() => Ok(()),
            () = group.replica.job_written.notified(), if latest.leading => {
                job_changes.send_modify(|count| *count += 1);
                Ok(())
            }
        };
        if changed.is_err() {
            break;
        }
    }
    publish(Leadership {
        elected: false,
        leading: false,
        leader: None,
        ..group.current_leadership()
    });
    if group.replica.damage.outcome().is_some() && group.shard != ShardId::META {
        // The host closes just this replica, as its peers have the data. A corrupt shard 0 is fatal for the node.
        damage_outcomes.send_modify(|count| *count += 1);
    } else if !group.stopping.is_cancelled() {
        let reason = match &group.raft.metrics().borrow_watched().running_state {
            Ok(()) => "stopped".to_owned(),
            Err(fatal) => fatal.to_string(),
        };
        tracing::error!(shard = group.shard.0, %reason, "a replica stopped unexpectedly");
        group.fail(&reason);
    }
}

/// Derives `Leadership` from openraft's metrics.
///
/// A new leader's first entry is a no-op. Until it is applied, the state may lack entries from earlier terms. The
/// leader may already propose, because its entries are ordered after them (`forwarder` checks that a quorum responds).
fn from_metrics(metrics: &RaftServerMetrics<TypeConfig>, applied: Option<LogId>, me: u64) -> Leadership {
    let vote = metrics.vote;
    let node = |replica| metrics.membership_config.get_node(&replica).map(|member| member.node());
    let elected = metrics.state == ServerState::Leader && vote.committed && vote.leader_id.node_id == me;
    Leadership {
        term: vote.leader_id.term,
        elected,
        leading: elected && applied.is_some_and(|id| id.leader_id == vote.leader_id),
        leader: metrics.current_leader.and_then(node),
        holds_clock: false,
    }
}
