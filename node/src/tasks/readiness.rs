//! Decides whether this node should get traffic, for `/readyz` and `rushroom_node_ready`.

use super::settings_monitor::SettingsMonitor;
use crate::observability::health::ReadinessState;
use crate::roster::Membership;
use parking_lot::Mutex;
use router::Edge;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How long a node stays ready while a shard has no leader. It covers a leadership transfer or a failover, during which
/// the edge retries commands. Both affect every replica at once, so a 503 would remove healthy nodes together.
const LEADERLESS_GRACE: Duration = Duration::from_secs(3);
const SAMPLE_INTERVAL: Duration = Duration::from_millis(500);
/// Shorter, to notice the gaps between consecutive transfers.
const LEADERLESS_SAMPLE_INTERVAL: Duration = Duration::from_millis(50);

/// When all local shards were last seen to have a leader.
#[derive(Default)]
struct LeaderGrace(Option<Instant>);

impl LeaderGrace {
    /// Records a sample, and returns whether the shards count as led.
    fn observe(&mut self, all_led: bool, now: Instant) -> bool {
        if all_led {
            self.0 = Some(now);
        }
        self.0.is_some_and(|last| now.duration_since(last) < LEADERLESS_GRACE)
    }
}

pub(crate) struct Readiness {
    membership: Membership,
    edge: Edge,
    settings: Arc<SettingsMonitor>,
    grace: Mutex<LeaderGrace>,
}

impl Readiness {
    pub(crate) fn new(membership: Membership, edge: Edge, settings: Arc<SettingsMonitor>) -> Arc<Readiness> {
        Arc::new(Readiness {
            membership,
            edge,
            settings,
            grace: Mutex::default(),
        })
    }

    /// Samples the shards' leaders, so that the grace period does not depend on how often the node is probed.
    pub(crate) async fn sample(self: Arc<Self>) {
        loop {
            let all_led = self.membership.is_connected();
            self.grace.lock().observe(all_led, Instant::now());
            tokio::time::sleep(if all_led {
                SAMPLE_INTERVAL
            } else {
                LEADERLESS_SAMPLE_INTERVAL
            })
            .await;
        }
    }

    pub(crate) fn state(&self) -> ReadinessState {
        let mut state = self.settings.state();
        let all_led = self.membership.is_connected();
        let led = self.grace.lock().observe(all_led, Instant::now());
        let host = self.membership.host();
        if let Some(problem) = host.and_then(raft_store::Host::admission_problem) {
            state.reasons.push(problem);
        } else if !led && host.is_none() {
            state
                .reasons
                .push("no shard node is reachable; check cluster.join and this node's log".into());
        } else if !led {
            state.reasons.push("a shard on this node has no leader".into());
        }
        if state.reasons.is_empty() && !self.settings.has_compared() {
            state
                .reasons
                .push("this node is comparing its settings with its peers".into());
        }
        let problems = host.map(|host| host.health_problems().borrow().clone());
        for problem in problems.unwrap_or_default() {
            let list = if problem.affects_readiness() {
                &mut state.reasons
            } else {
                &mut state.warnings
            };
            list.push(problem.description().to_owned());
        }
        state.warnings.extend(self.edge.warnings());
        state
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_grace_period_starts_after_readiness_and_is_bounded() {
        let (start, mut grace) = (Instant::now(), LeaderGrace::default());
        // ms | all shards have a leader | ready
        for (ms, all_led, ready) in [
            (0, false, false),
            (100, true, true),
            (200, false, true),
            (3_099, false, true),
            (3_100, false, false),
            (9_000, true, true),
            (9_100, false, true),
        ] {
            let now = start + Duration::from_millis(ms);
            assert_eq!(grace.observe(all_led, now), ready, "at {ms} ms");
        }
    }
}
