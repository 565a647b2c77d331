//! The region policy: where shards are led, and which failure they must survive. `place` applies it.
//!
//! Each auction shard has a home region, from which it is led. Home regions are stored, not hashed: hashing 16 shards
//! gives markets very unequal shares. They change only with the policy, and then for as few shards as possible.

use crate::{ClusterMap, NodeId, ShardId};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// The regions from which auction shards are led.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum LeaderRegions {
    /// One region leads all shards.
    One(String),
    /// Each of these regions is home to an equal share of the shards.
    Markets(BTreeSet<String>),
}

/// The largest failure that every shard must survive.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Survival {
    /// All replicas are in distinct zones of the home region, so a commit stays inside it.
    Zone,
    /// No region holds a majority, so a commit takes a round trip to another region.
    Region,
}

impl Survival {
    /// The goal's display name.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Survival::Zone => "zone",
            Survival::Region => "region",
        }
    }
}

/// An operator's choice of leader regions and survival goal.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RegionPolicy {
    /// Where shards are led.
    pub leaders: LeaderRegions,
    /// The survival goal.
    pub survival: Survival,
}

impl RegionPolicy {
    /// The leader region or the markets, sorted by name.
    #[must_use]
    pub fn home_regions(&self) -> Vec<&str> {
        match &self.leaders {
            LeaderRegions::One(region) => vec![region],
            LeaderRegions::Markets(markets) => markets.iter().map(String::as_str).collect(),
        }
    }
}

impl fmt::Display for RegionPolicy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self.leaders {
            LeaderRegions::One(_) => "leader region",
            LeaderRegions::Markets(_) => "markets",
        };
        let (regions, survival) = (self.home_regions().join(", "), self.survival.as_str());
        write!(f, "{kind} {regions}; survive a {survival}")
    }
}

/// What a backup keeps of the cluster map. The policy is not enough, because home regions depend on earlier policies.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RegionLayout {
    /// The policy.
    pub policy: RegionPolicy,
    /// The shards of each market.
    pub market_shards: BTreeMap<String, BTreeSet<ShardId>>,
}

impl ClusterMap {
    /// The region policy with its home regions, if there is one.
    #[must_use]
    pub fn region_layout(&self) -> Option<RegionLayout> {
        Some(RegionLayout {
            policy: self.region_policy.clone()?,
            market_shards: self.market_shards.clone(),
        })
    }

    /// The region that should lead a shard. `None` without a region policy, and for shard 0.
    #[must_use]
    pub fn home_region(&self, shard: ShardId) -> Option<&str> {
        match &self.region_policy.as_ref()?.leaders {
            LeaderRegions::One(region) => (1..=self.shards).contains(&shard.0).then_some(region.as_str()),
            LeaderRegions::Markets(_) => {
                let market = self.market_shards.iter().find(|(_, shards)| shards.contains(&shard));
                market.map(|(region, _)| region.as_str())
            }
        }
    }

    /// Whether the shards are divided among markets.
    #[must_use]
    pub fn has_markets(&self) -> bool {
        !self.market_shards.is_empty()
    }

    /// Whether `shard` has a home region and `node` is outside it.
    #[must_use]
    pub fn is_away_from_home(&self, shard: ShardId, node: NodeId) -> bool {
        self.home_region(shard).is_some_and(|home| home != self.region_of(node))
    }

    /// Stores a policy and assigns the home regions. It checks nothing and moves no replica: `plan` does both.
    pub fn set_region_policy(&mut self, policy: Option<RegionPolicy>) {
        self.market_shards = match policy.as_ref().map(|policy| &policy.leaders) {
            Some(LeaderRegions::Markets(markets)) if !markets.is_empty() => self.divide_shards(markets),
            _ => BTreeMap::new(),
        };
        self.region_policy = policy;
    }

    /// Gives each market an equal share, and keeps as many shards as possible in their current home region.
    fn divide_shards(&self, markets: &BTreeSet<String>) -> BTreeMap<String, BTreeSet<ShardId>> {
        let all = || (1..=self.shards).map(ShardId);
        let current = |market: &str| all().filter(|shard| self.home_region(*shard) == Some(market)).collect();
        let mut homes: Vec<(&String, Vec<ShardId>)> = markets.iter().map(|market| (market, current(market))).collect();
        // The remainder goes to the markets that already have the most shards.
        homes.sort_by_key(|(_, shards)| Reverse(shards.len()));
        let total = self.shards as usize;
        let quota = |index: usize| total / markets.len() + usize::from(index < total % markets.len());
        for (index, (_, shards)) in homes.iter_mut().enumerate() {
            shards.truncate(quota(index));
        }
        let kept: BTreeSet<ShardId> = homes.iter().flat_map(|(_, shards)| shards).copied().collect();
        let mut free = all().filter(|shard| !kept.contains(shard));
        let filled = homes.into_iter().enumerate().map(|(index, (market, mut shards))| {
            shards.extend(free.by_ref().take(quota(index) - shards.len()));
            (market.clone(), shards.into_iter().collect())
        });
        filled.collect()
    }

    /// A node's region, or an empty string if the node is unknown.
    pub(crate) fn region_of(&self, node: NodeId) -> &str {
        self.nodes.get(&node).map_or("", |known| &known.region)
    }

    /// Identifies a node's zone. Under a region policy, zones of the same name in different regions are distinct.
    pub(crate) fn failure_domain(&self, node: NodeId) -> (&str, &str) {
        let region = self.region_policy.as_ref().map_or("", |_| self.region_of(node));
        (region, self.nodes.get(&node).map_or("", |known| &known.zone))
    }
}
