//! Assembles the overview behind `admin status` and the console: the map, the shards' health, the holds and warnings.

use super::NodeAdmin;
use crate::convert::{ClusterOverview, decode_overview};
use placement::{ClusterMap, NodeId, ShardId, roster::Roster};
use proto::cluster::v1 as pb;
use raft_store::{ClusterHealth, HealthProblem, Host};
use router::ports::ShardClocks as _;
use rushroom_tasks::holds::{Hold, HoldContext, holds};

impl NodeAdmin {
    /// This node's view of the cluster. Unless `local_only` is set, it polls the other nodes, and fetches the latest map
    /// and the blocked moves from the meta shard's leader. If that leader does not respond, the map may be stale.
    #[erased::boxed]
    pub async fn overview(&self, local_only: bool) -> ClusterOverview {
        let mut map = ClusterMap::clone(&self.map.borrow());
        let mut blocked = self.host.move_blockers();
        let leader = self.shards.leader(ShardId::META);
        let mut may_be_stale = leader.is_none();
        if let Some(leader) = leader.filter(|leader| !local_only && *leader != self.shards.me) {
            match self.overview_of(leader).await {
                Some(theirs) => {
                    if (theirs.map.epoch, theirs.map.rebalance.version) > (map.epoch, map.rebalance.version) {
                        map = theirs.map;
                    }
                    blocked = theirs.blocked;
                }
                None => may_be_stale = true,
            }
        }
        // A peer that asks for this node's own view waits only briefly, and wants the map rather than the health.
        let (health, stateless_warnings) = match local_only {
            true => (self.host.local_health(), Vec::new()),
            false => tokio::join!(self.host.cluster_health(&map), self.stateless_warnings()),
        };
        let holds = self.holds(&map, &health);
        let of_this_node = |text| format!("node {}: {text}", self.shards.me.0);
        let mut warnings: Vec<String> = host_warnings(&self.host).into_iter().map(of_this_node).collect();
        warnings.extend(self.given_up_warnings(&map, &health));
        warnings.extend(self.settings.cluster_warnings(&map));
        warnings.extend(stateless_warnings);
        warnings.extend(placement::region_warnings(&map, placement::PlacementRules::default()));
        let leader_of = |shard: &ShardId| Some((*shard, health.leader(*shard)?));
        ClusterOverview {
            may_be_stale,
            node: self.shards.me,
            alive: map.nodes.keys().copied().filter(|node| self.is_alive(*node)).collect(),
            warnings,
            holds: holds.into_iter().map(encode_hold).collect(),
            roster: Roster::clone(&self.roster.borrow()),
            leaders: map.placement.keys().filter_map(leader_of).collect(),
            health: health.shards,
            map,
            blocked,
            backup: self.backup_health(),
        }
    }

    async fn overview_of(&self, node: NodeId) -> Option<ClusterOverview> {
        let peer = self.peers.get(node).ok()?;
        let reply = tokio::time::timeout(self.peer_timeout(), peer.overview()).await;
        let overview = decode_overview(reply.ok()?.ok()?);
        overview.map_err(|error| peer.malformed(error)).ok()
    }

    fn holds(&self, map: &ClusterMap, health: &ClusterHealth) -> Vec<Hold> {
        let mut map = map.clone();
        // The map may come from a leader that still runs the older release, and so lacks the flag.
        map.run_state.is_migrating |= self.host.awaits_upgrade();
        let context = HoldContext {
            is_public: false,
            migration: self.migration.obstacle(),
            voter_waits: &health.voter_waits,
        };
        holds(&map, &context)
    }

    fn given_up_warnings(&self, map: &ClusterMap, health: &ClusterHealth) -> Vec<String> {
        // A replica still waits if one of its voters has not stored the decision. The hold says so.
        let is_awaited = |node: &NodeId| health.voter_waits.iter().any(|wait| wait.missing.contains(node));
        let mut nodes = self.host.given_up_nodes();
        nodes.retain(|node| map.shards_on(*node).next().is_some() && !is_awaited(node));
        let describe = |node: &NodeId| {
            let id = node.0;
            format!("node {id}: is given up, so restarts do not wait for it; start it again or replace it")
        };
        nodes.iter().map(describe).collect()
    }

    /// One failing node stalls the whole restore window, so the overview shows a peer's error if this node has none.
    fn backup_health(&self) -> pb::BackupHealth {
        let mut health = self.backup.health();
        let own = health.error.take().map(|error| (self.shards.me, error));
        let failure = own.or_else(|| self.settings.peer_backup_error());
        health.error = failure.map(|(node, error)| format!("node {}: {error}", node.0));
        health
    }
}

fn encode_hold(hold: Hold) -> pb::Hold {
    pb::Hold {
        kind: hold.kind.as_str().to_owned(),
        message: hold.message,
        exit: hold.exit,
    }
}

/// The problems of this node's replicas and disk that need an operator.
pub(super) fn host_warnings(host: &Host) -> Vec<String> {
    let mut warnings = host.damaged_replicas();
    warnings.extend(host.corrupt_replica());
    let problems = host.health_problems().borrow().clone();
    let of_disk = problems
        .into_iter()
        .filter(|problem| HealthProblem::DISK.contains(problem));
    warnings.extend(of_disk.map(|problem| problem.description().to_owned()));
    warnings
}
