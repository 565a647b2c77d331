//! Decides whether this node should get traffic, for `/readyz` and `rushroom_node_ready`.

use super::holds::{HoldContext, holds};
use super::migration::MigrationStatus;
use super::settings_monitor::SettingsMonitor;
use parking_lot::Mutex;
use rushroom_observability::health::ReadinessState;
use rushroom_rpc::roster::Membership;
use std::sync::Arc;
use std::time::{Duration, Instant};

const SAMPLE_INTERVAL: Duration = Duration::from_millis(500);
/// Shorter, to notice the gaps between consecutive leadership transfers.
const LEADERLESS_SAMPLE_INTERVAL: Duration = Duration::from_millis(50);

/// The end of the longest contact lease seen so far.
///
/// A shard grants no lease during a leadership transfer or a failover, in which the edge retries commands. Both affect
/// every replica at once, so a 503 would remove healthy nodes together. An earlier lease therefore stays valid.
#[derive(Default)]
struct ContactDeadline(Option<Instant>);

impl ContactDeadline {
    /// Records a sample, and returns whether the node counts as in contact with its cluster.
    fn observe(&mut self, lease: Duration, now: Instant) -> bool {
        self.0 = self.0.max(Some(now + lease));
        self.0 > Some(now)
    }
}

/// Tells a node that is cut off from its leaders from one whose shards have none.
fn remembers_all_leaders(host: &raft_store::Host) -> bool {
    let leaders = host.leaders();
    let has_leader = |shard| leaders.iter().any(|(led, _, leader)| *led == shard && leader.is_some());
    let map = host.map().borrow().clone();
    host.is_confirmed()
        && map
            .shards_on(host.node())
            .all(|(shard, _)| has_leader(shard) || map.is_fenced(shard))
}

/// Returns the edge's current warnings about its dependencies.
pub type EdgeWarnings = Box<dyn Fn() -> Vec<String> + Send + Sync>;

pub struct Readiness {
    membership: Membership,
    edge_warnings: EdgeWarnings,
    settings: Arc<SettingsMonitor>,
    migration: Arc<MigrationStatus>,
    contact: Mutex<ContactDeadline>,
}

impl Readiness {
    pub fn new(
        membership: Membership,
        edge_warnings: EdgeWarnings,
        settings: Arc<SettingsMonitor>,
        migration: Arc<MigrationStatus>,
    ) -> Arc<Readiness> {
        Arc::new(Readiness {
            membership,
            edge_warnings,
            settings,
            migration,
            contact: Mutex::default(),
        })
    }

    /// Samples the contact lease, so that readiness does not depend on how often the node is probed.
    #[erased::boxed]
    pub async fn sample(self: Arc<Self>) {
        loop {
            let (now, lease) = (Instant::now(), self.membership.contact_lease());
            self.contact.lock().observe(lease, now);
            tokio::time::sleep(if lease.is_zero() {
                LEADERLESS_SAMPLE_INTERVAL
            } else {
                SAMPLE_INTERVAL
            })
            .await;
        }
    }

    /// Why this node cannot serve its clients through the cluster, if it cannot.
    fn contact_problem(&self) -> Option<String> {
        let (now, lease) = (Instant::now(), self.membership.contact_lease());
        let is_in_contact = self.contact.lock().observe(lease, now);
        let host = self.membership.host();
        if let Some(problem) = host.and_then(raft_store::Host::admission_problem) {
            return Some(problem);
        }
        let corruption = host.and_then(raft_store::Host::corrupt_replica);
        let problem = match host {
            _ if is_in_contact => return None,
            None => "no shard node is reachable, or none has a quorum; check cluster.join and this node's log",
            Some(_) if corruption.is_some() => return corruption,
            // Its shards are closed on purpose.
            Some(host) if host.awaits_upgrade() => return None,
            Some(host) if remembers_all_leaders(host) => {
                "this node cannot reach the leader or a quorum of its shards; see `rushroom admin status`, and check the \
                 network and the certificates"
            }
            Some(_) => {
                "a shard on this node has no leader; if that lasts, see `rushroom admin status`, and check the network and \
                 the certificates"
            }
        };
        Some(problem.to_owned())
    }

    pub fn state(&self) -> ReadinessState {
        let mut state = self.settings.state();
        state.reasons.extend(self.contact_problem());
        let host = self.membership.host();
        let health = host.map(raft_store::Host::local_health).unwrap_or_default();
        let context = HoldContext {
            is_public: true,
            migration: self.migration.obstacle(),
            voter_waits: &health.voter_waits,
        };
        for hold in holds(&self.membership.map().borrow(), &context) {
            let list = match hold.kind.affects_readiness() {
                true => &mut state.reasons,
                false => &mut state.warnings,
            };
            list.push(hold.to_string());
        }
        // Only a warning, because every node would leave the load balancer over one shard.
        let outages = health.shards.iter().filter(|(_, shard)| shard.lacks_quorum());
        state.warnings.extend(placement::describe_problems(outages));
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
        state
            .warnings
            .extend(host.into_iter().flat_map(raft_store::Host::damaged_replicas));
        state.warnings.extend((self.edge_warnings)());
        state
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_is_ready_until_its_longest_lease_ends() {
        let (start, mut contact) = (Instant::now(), ContactDeadline::default());
        // ms | remaining lease in ms | ready
        for (ms, lease_ms, ready) in [
            (0, 0, false),
            (100, 3_000, true),
            // An election.
            (200, 0, true),
            (3_099, 0, true),
            (3_100, 0, false),
            // The peers go silent, and the leader is still remembered.
            (9_000, 3_000, true),
            (11_000, 1_000, true),
            (12_000, 0, false),
        ] {
            let (now, lease) = (start + Duration::from_millis(ms), Duration::from_millis(lease_ms));
            assert_eq!(contact.observe(lease, now), ready, "at {ms} ms");
        }
    }
}
