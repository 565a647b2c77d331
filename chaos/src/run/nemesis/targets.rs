//! Chooses the nodes that a step hits, at the moment when it starts.

use super::Nemesis;
use crate::run::{
    plan::{FaultKind, Role, Target},
    schedule::Step,
    testbed::retry,
};
use anyhow::{Context as _, Result, ensure};
use client::SeededRng;
use std::time::Duration;

/// Share of faults without a stated target that hit the hot auction's leader. The others hit any shard node.
const LEADER_PERCENT: u64 = 50;
/// How long leaders may take to return to their region after a fault. A shard with a live auction may wait six minutes.
const RETURN_TIMEOUT: Duration = Duration::from_secs(400);

impl Nemesis<'_> {
    pub(super) async fn targets(&self, step: &Step) -> Result<Vec<u64>> {
        if matches!(step.kind, FaultKind::KillRegion | FaultKind::IsolateRegion) {
            return self.home_region().await;
        }
        let mut rng = SeededRng::new(step.seed).fork(1);
        let target = match step.on {
            Some(target) => Some(target),
            None => self.default_target(step.kind, &mut rng).await?,
        };
        let members = self.testbed.member_ids();
        let candidates = match target {
            None => return Ok(Vec::new()),
            Some(Target::Node(id)) => return Ok(vec![id]),
            Some(Target::All) => return Ok(members),
            Some(Target::Any) => Vec::new(),
            Some(Target::Leader) => vec![self.replicas(self.auctions.hot_shard()).await?.0],
            Some(Target::Follower) => self.replicas(self.auctions.hot_shard()).await?.1,
        };
        // A node that is joining or leaving belongs to that operation.
        let candidates: Vec<u64> = candidates.into_iter().filter(|id| members.contains(id)).collect();
        let chosen = rng.pick(&candidates).or(rng.pick(&members));
        Ok(chosen.copied().into_iter().collect())
    }

    async fn default_target(&self, kind: FaultKind, rng: &mut SeededRng) -> Result<Option<Target>> {
        use FaultKind as Kind;
        let (topology, members) = (&self.testbed.topology, self.testbed.member_ids());
        Ok(Some(match kind {
            Kind::HangRedis | Kind::HangArchive | Kind::HangBackup | Kind::Backup => return Ok(None),
            _ if kind.starts_another_cluster() => return Ok(None),
            // These choose their own nodes. `All` would excuse an outage.
            Kind::CorruptBlocksWithKill
            | Kind::CorruptBlocksWithLag
            | Kind::CorruptBlocksWithWipe
            | Kind::CorruptBlocksOnAll => return Ok(None),
            Kind::KillLeader | Kind::PauseLeader | Kind::Rebalance => Target::Leader,
            Kind::KillFollower => Target::Follower,
            Kind::KillAll | Kind::PowerLoss | Kind::RollingRestart => Target::All,
            Kind::Roll | Kind::Downgrade | Kind::Upgrade => Target::All,
            Kind::RollBackWithLag
            | Kind::BadSectorWithLag
            | Kind::EioWithLag
            | Kind::CloneWithLag
            | Kind::ReuseAddressWithLag => Target::All,
            Kind::KillOrigin => Target::Node(self.origin()?),
            Kind::KillRelay => Target::Node(self.relay().await?),
            Kind::KillEdge | Kind::DrainEdge => {
                Target::Node(*rng.pick(&topology.stateless_edges()).context("no edge is stateless")?)
            }
            Kind::Join => {
                let used = self.testbed.node_ids();
                Target::Node((1..).find(|id| !used.contains(id)).unwrap_or_default())
            }
            Kind::Decommission => Target::Node(members.last().copied().unwrap_or_default()),
            _ if rng.chance(LEADER_PERCENT) => Target::Leader,
            _ => Target::Any,
        }))
    }

    /// The nodes of the home region, once it has the leaders and the seller's stream again.
    async fn home_region(&self) -> Result<Vec<u64>> {
        let regions = self.plan.regions.as_ref().context("the plan has no regions")?;
        let (home, nodes) = (&regions.home, self.testbed.topology.ids_in(&regions.home));
        let placement = self.testbed.wait_until_healthy().await?;
        // The next lot may start at any moment, on any shard of the home region.
        let mut shards = self.auctions.shards();
        if regions.markets.is_empty() {
            shards.extend(placement.into_keys().filter(|shard| *shard > 0));
        }
        let is_led_from_home = async || {
            for shard in &shards {
                let (leader, _) = self.replicas(*shard).await?;
                ensure!(
                    nodes.contains(&leader),
                    "shard {shard} is led by node {leader}, outside {home}"
                );
            }
            Ok(())
        };
        retry(RETURN_TIMEOUT, Duration::from_millis(500), is_led_from_home).await?;
        if !nodes.contains(&self.origin()?) {
            self.broadcast.context("the plan has no video")?.restart().await?;
        }
        ensure!(nodes.contains(&self.origin()?), "the seller cannot publish in {home}");
        Ok(nodes)
    }

    fn origin(&self) -> Result<u64> {
        let origin = self.broadcast.and_then(|broadcast| broadcast.origin());
        origin.context("no node receives the seller's stream")
    }

    /// An SFU other than the origin: preferably one that has viewers, and then one in another region.
    async fn relay(&self) -> Result<u64> {
        let (topology, origin) = (&self.testbed.topology, self.origin()?);
        let broadcast = self.broadcast.context("the plan has no video")?;
        let mut relays = topology.ids_with(Role::Sfu);
        relays.retain(|id| *id != origin);
        // Earlier faults may have driven all viewers to the origin.
        if relays.iter().all(|id| broadcast.viewers_at(*id) == 0) {
            broadcast.rejoin_viewers().await?;
        }
        let is_far = |id| topology.region_of(id) != topology.region_of(origin);
        let best = relays
            .into_iter()
            .max_by_key(|id| (broadcast.viewers_at(*id) > 0, is_far(*id)));
        best.context("the plan has only one SFU")
    }

    /// The leader and the followers of a shard, according to the leader.
    async fn replicas(&self, shard: u32) -> Result<(u64, Vec<u64>)> {
        let find = async || {
            let mut leaders = Vec::new();
            for id in self.testbed.node_ids() {
                let view = self.testbed.cluster_view(id).await.unwrap_or_default();
                let led = view
                    .shards
                    .into_iter()
                    .filter(|s| s.id == shard && s.role.as_deref() == Some("leader"));
                leaders.extend(led.map(|s| (s.term, id, s.replicas)));
            }
            let (_, leader, mut replicas) = leaders.into_iter().max().context("it has no leader")?;
            replicas.retain(|id| *id != leader);
            ensure!(self.testbed.is_running(leader)?, "its leader has stopped");
            Ok((leader, replicas))
        };
        let found = retry(Duration::from_secs(10), Duration::from_millis(50), find).await;
        found.with_context(|| format!("shard {shard}"))
    }
}
