//! The placement reconciler (mover), which runs on the leader of shard 0: observes, decides, stores the map, then acts.
//!
//! ```text
//!   poll every node --> placement::mover::decide --> store the map (compare-and-set, this term) --> run steps
//!        ^------------------------------- sleep, briefly while moves are in progress -----------------------'
//! ```
//!
//! Its only state is `Timers`, which a new leader restarts from zero: a grace period that is too long is safer than replacing
//! a node that only the previous leader could not reach.
//!
//! A partitioned or frozen leader of shard 0 may return still believing that it leads. It would compare its stale map
//! with fresh node reports, and remove every replica added since. So it acts only after a quorum confirms, *after* the
//! poll, that it leads and that its map is current. Writing the map proves that; without a write it uses `ReadIndex`.
//!
//! `placement::mover` makes the decisions, and `membership` executes the steps.

use crate::{
    group::Group,
    metrics,
    moves::{Crew, Looked},
    port::Log,
    types::{Answer, LogId, MetaCommand, Payload},
};
use futures_util::future::join_all;
use placement::{
    ClusterMap, Facts, NodeId, ShardId, decide,
    mover::{Limits, QuietWaits},
};
use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};
use tokio::sync::watch;

/// The mover's poll intervals.
#[derive(Clone, Copy, Debug)]
pub struct Pace {
    /// While moves are pending or in progress.
    pub busy: Duration,
    /// At all other times.
    pub idle: Duration,
}

impl Default for Pace {
    fn default() -> Pace {
        Pace {
            busy: Duration::from_millis(50),
            idle: Duration::from_secs(1),
        }
    }
}

/// What blocked each shard move at the last poll.
pub(crate) type Waits = BTreeMap<ShardId, String>;

/// Timeout for confirming the leadership of shard 0 with a quorum.
const CONFIRM_PATIENCE: Duration = Duration::from_secs(1);

/// What the mover measures across polls while it leads.
#[derive(Default)]
struct Timers {
    /// When each node last responded.
    heard: BTreeMap<NodeId, Instant>,
    quiet_waits: QuietWaits,
    last_poll: Option<Instant>,
}

/// Runs until it is aborted.
pub(crate) async fn run(meta: Arc<Group>, crew: Crew, limits: Limits, pace: Pace, waits: watch::Sender<Waits>) {
    let mut leadership = meta.leadership();
    let mut maps = meta.replica.map.subscribe();
    let mut timers = Timers::default();
    loop {
        let known = *leadership.borrow_and_update();
        let map = maps.borrow_and_update().clone();
        let (Some(map), true) = (map, known.leading) else {
            timers = Timers::default();
            metrics::moving(0, 0);
            let _ = waits.send_if_modified(|waits| !std::mem::take(waits).is_empty());
            let changed = tokio::select! {
                changed = leadership.changed() => changed,
                changed = maps.changed() => changed,
            };
            match changed {
                Ok(()) => continue,
                Err(_) => return,
            }
        };
        let acted = step(&meta, &crew, &limits, known.term, &map, &mut timers, &waits).await;
        let busy = acted || !map.steering.moves.is_empty() || !map.steering.goal.is_empty();
        tokio::select! {
            () = tokio::time::sleep(if busy { pace.busy } else { pace.idle }) => {}
            _ = maps.changed() => {}
            changed = leadership.changed() => if changed.is_err() { return },
        }
    }
}

/// One reconciliation pass. Returns whether it attempted any change.
async fn step(
    meta: &Group,
    crew: &Crew,
    limits: &Limits,
    term: u64,
    map: &ClusterMap,
    timers: &mut Timers,
    waits: &watch::Sender<Waits>,
) -> bool {
    let looks = crew.looks(map.nodes.keys().copied()).await;
    let (mut facts, members) = facts(looks, &mut timers.heard);
    facts.quiet_waits.clone_from(&timers.quiet_waits);
    let decision = decide(map, &facts, limits);
    let last_poll = timers.last_poll.replace(Instant::now());
    let elapsed_ms = last_poll.map_or(0, |at| u64::try_from(at.elapsed().as_millis()).unwrap_or(u64::MAX));
    timers.quiet_waits.record(map, &facts, &decision, limits, elapsed_ms);
    metrics::moving(map.steering.moves.len(), map.steering.goal.len());
    waits.send_if_modified(|present| {
        let changed = *present != decision.waits;
        present.clone_from(&decision.waits);
        changed
    });
    let mut acted = false;
    if let Some(next) = decision.map {
        let command = MetaCommand::Steer {
            expected: map.steering.version,
            map: Box::new(next),
        };
        match meta.decree(term, Payload::Meta(command)).await {
            Ok(Answer::Meta { stored: true, .. }) => {}
            // The map or the leader changed, so the decision is stale.
            Ok(_) | Err(_) => return true,
        }
        decision
            .news
            .iter()
            .for_each(|line| tracing::info!(target: "rushroom::moves", "{line}"));
        acted = true;
    } else if !decision.work.is_empty() && !is_newest(meta, map).await {
        tracing::info!(
            version = map.steering.version,
            "what was to be done was decided by a map that may be out of date: nothing is done"
        );
        return false;
    }
    acted |= !decision.work.is_empty();
    let work = decision.work.into_iter().map(|(shard, node, work)| {
        let seen = members.get(&shard).copied().flatten();
        async move {
            let begun = Instant::now();
            let done = crew.work(node, shard, work, seen).await;
            metrics::move_work(work.word(), done.is_ok(), begun.elapsed());
            if let Err(why) = done {
                tracing::debug!(shard = shard.0, node = node.0, work = work.word(), why, "not done yet");
            }
        }
    });
    join_all(work).await;
    acted
}

/// Confirms with `ReadIndex` that this node leads shard 0 and that `map` is current.
async fn is_newest(meta: &Group, map: &ClusterMap) -> bool {
    meta.up().await;
    if meta.read_index(CONFIRM_PATIENCE).await.is_err() {
        return false;
    }
    let now = meta.replica.map.borrow();
    now.as_ref()
        .is_some_and(|now| now.steering.version == map.steering.version)
}

fn facts(
    looks: BTreeMap<NodeId, Option<Looked>>,
    heard: &mut BTreeMap<NodeId, Instant>,
) -> (Facts, BTreeMap<ShardId, Option<LogId>>) {
    let now = Instant::now();
    let mut facts = Facts {
        now_ms: wall_ms(),
        ..Facts::default()
    };
    let mut members = BTreeMap::new();
    heard.retain(|node, _| looks.contains_key(node));
    for (node, looked) in looks {
        let last = heard.entry(node).or_insert(now);
        if let Some(looked) = looked {
            *last = now;
            facts.knows.insert(node, looked.version);
            facts.seats.insert(node, looked.seats);
            for (shard, led) in looked.led {
                // Two nodes may briefly both claim to lead. The group rejects steps sent to the stale one.
                members.insert(shard, led.members);
                facts.groups.insert(shard, led.facts);
            }
        }
        let silent = now.saturating_duration_since(*last).as_millis();
        facts.silent_ms.insert(node, u64::try_from(silent).unwrap_or(u64::MAX));
    }
    (facts, members)
}

/// Local Unix time, for audit entries, scheduled starts and the expiry of overrides.
pub(crate) fn wall_ms() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO);
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}
