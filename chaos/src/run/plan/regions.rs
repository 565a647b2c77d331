//! The `[regions]` section of a plan: the distances between its nodes' regions, and the placement policy.

use super::Topology;
use anyhow::{Result, ensure};
use judge::history::{RegionLink, RegionSetup};
use serde::Deserialize;

/// The failure that the policy must survive, as `admin regions set --survive` names it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Survival {
    Zone,
    Region,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Regions {
    /// The seller's region.
    pub(crate) home: String,
    /// Without markets, `home` is the leader region.
    #[serde(default)]
    pub(crate) markets: Vec<String>,
    pub(crate) survive: Survival,
    links: Vec<RegionLink>,
    /// Most extra delay of a packet, in each direction.
    jitter_ms: u64,
    #[serde(default)]
    pub(crate) loss_percent: f64,
    /// Duration without faults. The plan's `seconds` and its faults follow it.
    pub(crate) quiet_seconds: u64,
    /// Bids from each region at the last displayed moment, during the quiet period.
    #[serde(default)]
    pub(crate) last_bids: u64,
}

impl Regions {
    pub(super) fn validate(&self, nodes: &Topology) -> Result<()> {
        let names = nodes.regions();
        ensure!(names.len() > 1, "[regions] needs nodes in at least two regions");
        let linked = self.links.iter().flat_map(|link| &link.between);
        for name in linked.chain(&self.markets).chain([&self.home]) {
            ensure!(names.contains(name.as_str()), "no node is in region `{name}`");
        }
        for (from, to) in names.iter().flat_map(|from| names.iter().map(move |to| (from, to))) {
            let links = self.links.iter().filter(|link| link.joins(from, to)).count();
            ensure!(
                links == usize::from(from != to),
                "`regions.links` has {links} entries for {from} and {to}"
            );
        }
        ensure!(
            self.markets.is_empty() || self.markets.contains(&self.home),
            "`regions.home` must be one of the markets"
        );
        ensure!(
            (0.0..100.0).contains(&self.loss_percent),
            "the loss must be at least 0 and below 100 percent"
        );
        Ok(())
    }

    /// The arguments of `rushroom admin` that set the policy.
    pub(crate) fn policy_command(&self) -> String {
        let survive = match self.survive {
            Survival::Zone => "zone",
            Survival::Region => "region",
        };
        match self.markets.is_empty() {
            true => format!("regions set --leader-region {} --survive {survive}", self.home),
            false => format!("regions set --markets {} --survive {survive}", self.markets.join(",")),
        }
    }

    pub(crate) fn setup(&self, nodes: &Topology) -> RegionSetup {
        let regions = nodes.regions().into_iter();
        RegionSetup {
            nodes: regions.map(|name| (name.into(), nodes.ids_in(name))).collect(),
            home: self.home.clone(),
            survives_region: self.survive == Survival::Region,
            links: self.links.clone(),
            jitter_ms: self.jitter_ms,
            loss_percent: self.loss_percent,
            quiet_ms: self.quiet_seconds * 1000,
            last_bids: self.last_bids,
        }
    }
}
