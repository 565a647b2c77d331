//! The placement reconciler, which runs on the leader of shard 0: observes, decides, stores the map, then acts.
//!
//! ```text
//!   poll every node --> reconcile_once (in placement) --> store the map (compare-and-set, this term) --> run steps
//!        ^------------------------------- sleep, briefly while moves are in progress -----------------------'
//! ```
//!
//! Its only state is `Timers`, which a new leader restarts from zero: a grace period that is too long is safer than
//! replacing a node that only the previous leader could not reach.
//!
//! A partitioned or frozen leader of shard 0 may return still believing that it leads. It would compare its stale map
//! with fresh node reports, and remove every replica added since. So it acts only after a quorum confirms, *after* the
//! poll, that it leads and that its map is current. Writing the map proves that; without a write it uses `ReadIndex`.
//!
//! `placement::reconciler` makes the decisions, and `group::membership` executes the steps.

use crate::{
    config::millis,
    group::Group,
    metrics,
    rebalance::rpc::{MoveClient, NodeReport, observe},
    state::{cluster_version::MIN_CLUSTER_VERSION, replicated_log::ReplicatedLog},
    types::{ApplyResponse, MetaCommand, Payload},
};
use futures_util::future::join_all;
use parking_lot::Mutex;
use placement::{
    ClusterMap, GroupOp, MoveStep, NodeId, ShardId, reconcile_once,
    reconciler::{MoveLimits, QuietWaits},
};
use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};
use tokio::sync::watch;

/// The reconciler's poll intervals.
#[derive(Clone, Copy, Debug)]
pub struct PollIntervals {
    /// While moves are pending or in progress.
    pub busy: Duration,
    /// At all other times.
    pub idle: Duration,
}

impl Default for PollIntervals {
    fn default() -> PollIntervals {
        PollIntervals {
            busy: Duration::from_millis(50),
            idle: Duration::from_secs(1),
        }
    }
}

/// Holds the reconciler while a move is at a chosen step, so that a test can inject a fault exactly there. Clones
/// share their state. It is unset by default.
#[derive(Clone, Debug, Default)]
pub struct MoveBreakpoint(Arc<Mutex<Option<(ShardId, MoveStep)>>>);

impl MoveBreakpoint {
    /// Holds the reconciler once the move of `shard` has recorded `step`.
    pub fn set(&self, shard: ShardId, step: MoveStep) {
        *self.0.lock() = Some((shard, step));
    }

    /// Lets the reconciler continue.
    pub fn clear(&self) {
        *self.0.lock() = None;
    }

    fn is_reached(&self, map: &ClusterMap) -> bool {
        let breakpoint = *self.0.lock();
        breakpoint.is_some_and(|(shard, step)| map.rebalance.moves.get(&shard).map(|one| one.step) == Some(step))
    }
}

/// What blocked each shard move at the last poll.
pub(crate) type MoveBlockers = BTreeMap<ShardId, String>;

/// Timeout for confirming the leadership of shard 0 with a quorum.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(1);

/// What the reconciler measures across polls while it leads.
#[derive(Default)]
struct Timers {
    /// When each node last responded while the failure detector did not consider it lost.
    last_response: BTreeMap<NodeId, Instant>,
    quiet_waits: QuietWaits,
    last_poll: Option<Instant>,
    /// Why steps of the last pass failed.
    failed_steps: MoveBlockers,
}

/// Runs until it is aborted.
pub(crate) async fn run(
    meta: Arc<Group>,
    client: MoveClient,
    limits: MoveLimits,
    intervals: PollIntervals,
    breakpoint: MoveBreakpoint,
    blockers: watch::Sender<MoveBlockers>,
) {
    let mut leadership = meta.leadership();
    let mut maps = meta.replica.map.subscribe();
    let mut timers = Timers::default();
    loop {
        let latest = *leadership.borrow_and_update();
        let map = maps.borrow_and_update().clone();
        // The closed replicas of waiting nodes would look lost.
        let map = map.filter(|map| map.cluster_version() >= MIN_CLUSTER_VERSION);
        let (Some(map), true) = (map, latest.leading) else {
            timers = Timers::default();
            metrics::moves_in_progress(0, 0);
            let _ = blockers.send_if_modified(|blockers| !std::mem::take(blockers).is_empty());
            let changed = tokio::select! {
                changed = leadership.changed() => changed,
                changed = maps.changed() => changed,
            };
            match changed {
                Ok(()) => continue,
                Err(_) => return,
            }
        };
        let limits = limits.at_distance(meta.peer_allowance_ms());
        let acted = !breakpoint.is_reached(&map)
            && reconcile(&meta, &client, &limits, latest.term, &map, &mut timers, &blockers).await;
        let busy = acted || !map.rebalance.moves.is_empty() || !map.rebalance.target.is_empty();
        tokio::select! {
            () = tokio::time::sleep(if busy { intervals.busy } else { intervals.idle }) => {}
            _ = maps.changed() => {}
            changed = leadership.changed() => if changed.is_err() { return },
        }
    }
}

/// One reconciliation pass. Returns whether it attempted any change.
async fn reconcile(
    meta: &Group,
    client: &MoveClient,
    limits: &MoveLimits,
    term: u64,
    map: &ClusterMap,
    timers: &mut Timers,
    blockers: &watch::Sender<MoveBlockers>,
) -> bool {
    let reports = client.poll_reachable(map.nodes.keys().copied()).await;
    let mut facts = observe(map, &reports);
    let is_up = |node| reports.contains_key(&node) && !client.peers.is_lost(node);
    facts.now_ms = wall_ms();
    facts.unreachable_ms = unreachable_ms(map, is_up, &mut timers.last_response);
    facts.quiet_waits.clone_from(&timers.quiet_waits);
    let decision = reconcile_once(map, &facts, limits);
    let last_poll = timers.last_poll.replace(Instant::now());
    let elapsed_ms = last_poll.map_or(0, |at| u64::try_from(at.elapsed().as_millis()).unwrap_or(u64::MAX));
    timers.quiet_waits.record(map, &facts, &decision, limits, elapsed_ms);
    metrics::moves_in_progress(map.rebalance.moves.len(), map.rebalance.target.len());
    let mut waits = std::mem::take(&mut timers.failed_steps);
    waits.retain(|shard, _| map.rebalance.moves.contains_key(shard));
    waits.extend(decision.waits);
    blockers.send_if_modified(|current| std::mem::replace(current, waits.clone()) != waits);
    let mut acted = false;
    if let Some(next) = decision.map {
        let command = MetaCommand::UpdateMap {
            expected: map.rebalance.version,
            map: Box::new(next),
        };
        match meta.write_with_timeout(term, Payload::Meta(command)).await {
            Ok(ApplyResponse::Meta { stored: true, .. }) => {}
            // The map or the leader changed, so the decision is stale.
            Ok(_) | Err(_) => return true,
        }
        decision
            .changes
            .iter()
            .for_each(|line| tracing::info!(target: "rushroom::moves", "{line}"));
        acted = true;
    } else if !decision.ops.is_empty() && !confirm_map_is_current(meta, map).await {
        tracing::info!(
            version = map.rebalance.version,
            "skipping the planned move steps: no quorum confirmed that the cluster map is current"
        );
        return false;
    }
    acted |= !decision.ops.is_empty();
    timers.failed_steps = run_steps(client, decision.ops, &reports).await;
    acted
}

/// Sends each step to its group's leader. Returns why steps failed; the next pass plans them again.
async fn run_steps(
    client: &MoveClient,
    steps: Vec<(ShardId, NodeId, GroupOp)>,
    reports: &BTreeMap<NodeId, NodeReport>,
) -> MoveBlockers {
    let steps = steps.into_iter().map(|(shard, node, op)| {
        // Two nodes may briefly both claim to lead. The group rejects steps sent to the stale one.
        let led = reports.get(&node).and_then(|report| report.led.get(&shard));
        let expected_membership = led.and_then(|led| led.membership_log_id);
        async move {
            let started = Instant::now();
            let done = client.execute(node, shard, op, expected_membership).await;
            metrics::move_step(op.as_str(), done.is_ok(), started.elapsed());
            let reason = done.err()?;
            tracing::debug!(
                shard = shard.0,
                node = node.0,
                work = op.as_str(),
                %reason,
                "move step failed; it will be retried"
            );
            Some((shard, format!("its next step failed on node {}: {reason}", node.0)))
        }
    });
    join_all(steps).await.into_iter().flatten().collect()
}

/// Confirms with `ReadIndex` that this node leads shard 0 and that `map` is current.
async fn confirm_map_is_current(meta: &Group, map: &ClusterMap) -> bool {
    meta.renew_lease().await;
    if meta.read_index(CONFIRM_TIMEOUT).await.is_err() {
        return false;
    }
    let now = meta.replica.map.borrow();
    now.as_ref()
        .is_some_and(|now| now.rebalance.version == map.rebalance.version)
}

/// Records which nodes are up now, and returns for how long each one has not been.
fn unreachable_ms(
    map: &ClusterMap,
    is_up: impl Fn(NodeId) -> bool,
    last_response: &mut BTreeMap<NodeId, Instant>,
) -> BTreeMap<NodeId, u64> {
    let now = Instant::now();
    last_response.retain(|node, _| map.nodes.contains_key(node) && !is_up(*node));
    let silence_ms = |node: &NodeId| (*node, millis(now - *last_response.entry(*node).or_insert(now)));
    map.nodes.keys().map(silence_ms).collect()
}

/// Local Unix time, for audit entries, scheduled starts and the expiry of overrides.
pub(crate) fn wall_ms() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO);
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}
