//! The TOML plan of a chaos run: its workload, faults and limits. A plan's first comment says what it tests.

mod checkers;
mod faults;
mod payments;
mod regions;
mod topology;

pub(crate) use faults::{Fault, FaultKind, Target, UpgradeTarget};
pub(crate) use payments::Payments;
pub(crate) use regions::Regions;
pub(crate) use topology::{NodeSpec, Role, Topology};

use anyhow::{Context as _, Result, ensure};
use harness::clock;
use judge::history::{Meta, RegionSetup};
use serde::Deserialize;
use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

/// The plan of `chaos run` without arguments.
const DEFAULT_PLAN: &str = include_str!("../../plans/composed.toml");

/// One plan file.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Plan {
    pub(crate) name: String,
    pub(crate) profile: String,
    pub(crate) seed: Option<u64>,
    /// Duration of the workload.
    pub(crate) seconds: u64,
    /// Timeout for the last auction to close.
    pub(crate) close_seconds: u64,
    pub(crate) rto_max_ms: Option<u64>,
    pub(crate) neighbour_max_ms: Option<u64>,
    /// For a plan that keeps the machine busy. See [`Meta::stall_max_percent`].
    pub(crate) stall_max_percent: Option<u64>,
    pub(crate) shards: u32,
    /// Whether nodes use mutual TLS.
    #[serde(default)]
    pub(crate) tls: bool,
    /// The cluster version that an `upgrade` fault raises to.
    pub(crate) upgrade_to: Option<UpgradeTarget>,
    /// Number of missed events that a resuming viewer must be able to replay.
    #[serde(default = "window")]
    pub(crate) window: u64,
    /// By default three nodes with all roles.
    #[serde(default)]
    pub(crate) nodes: Topology,
    /// With it the nodes' regions are far apart, and the auctions are the lots of one show.
    pub(crate) regions: Option<Regions>,
    /// Config keys of every node, such as `"log.segment_bytes"`.
    #[serde(default)]
    settings: BTreeMap<String, toml::Value>,
    pub(crate) rule: Rule,
    pub(crate) workload: WorkloadSpec,
    /// Without it the run has no video.
    pub(crate) video: Option<Video>,
    /// Without it buyers pay sellers directly.
    pub(crate) payments: Option<Payments>,
    /// With it the cluster has continuous backup, and is destroyed after `seconds`.
    pub(crate) disaster: Option<DisasterSpec>,
    /// With it the nodes have a CPU quota, and a crowd overloads them.
    pub(crate) overload: Option<OverloadSpec>,
    #[serde(default, rename = "fault")]
    pub(crate) faults: Vec<Fault>,
    /// Faults that the seed chooses. They follow the written ones.
    pub(crate) random: Option<RandomSchedule>,
}

impl Plan {
    /// Reads and validates a plan file, or the default plan.
    pub(crate) fn load(path: Option<&Path>) -> Result<Plan> {
        let Some(path) = path else {
            return Plan::parse(DEFAULT_PLAN);
        };
        let text = std::fs::read_to_string(path).with_context(|| format!("reading {}", path.display()))?;
        Plan::parse(&text).with_context(|| format!("in {}", path.display()))
    }

    fn parse(text: &str) -> Result<Plan> {
        let mut plan: Plan = toml::from_str(text)?;
        plan.validate_regions()?;
        if let Some(regions) = &plan.regions {
            plan.nodes.assign_region_edges(&regions.home)?;
        }
        let has = |kinds: &[FaultKind]| kinds.iter().any(|kind| plan.kinds().contains(kind));
        ensure!(
            plan.video.is_some() || !has(&[FaultKind::KillOrigin, FaultKind::KillRelay]),
            "`kill-origin` and `kill-relay` need a [video] section"
        );
        ensure!(
            !plan.nodes.stateless_edges().is_empty() || !has(&[FaultKind::KillEdge, FaultKind::DrainEdge]),
            "`kill-edge` and `drain-edge` need an edge without the shard role"
        );
        ensure!(
            plan.upgrade_to.is_some() == has(&[FaultKind::Upgrade]),
            "`upgrade` and `upgrade_to` must be used together"
        );
        for fault in &plan.faults {
            let (name, end_ms) = (fault.f.as_str(), fault.at_ms.saturating_add(fault.for_ms));
            ensure!(end_ms / 1000 < plan.seconds, "a `{name}` outlasts the plan's `seconds`");
            if let (Some(Target::Node(id)), false) = (fault.on, has(&[FaultKind::Join])) {
                let exists = plan.nodes.nodes().iter().any(|node| node.id == id);
                ensure!(exists, "a `{name}` is on node {id}, which the plan does not have");
            }
        }
        ensure!(
            plan.disaster.is_some() || !has(&[FaultKind::HangBackup]),
            "`hang-backup` needs a [disaster] section"
        );
        ensure!(
            plan.disaster.is_none()
                || (plan.workload.relist
                    && plan
                        .payments
                        .as_ref()
                        .is_some_and(|it| it.sellers > 1 && !it.is_portone())),
            "[disaster] needs `relist`, and [payments] with Stripe and at least two sellers"
        );
        plan.overload.as_ref().map_or(Ok(()), |it| it.validate(plan.seconds))?;
        plan.payments.as_ref().map_or(Ok(()), Payments::validate)?;
        plan.random.as_ref().map_or(Ok(()), RandomSchedule::validate)?;
        Ok(plan)
    }

    pub(crate) fn validate_regions(&self) -> Result<()> {
        let (kinds, survive) = (self.kinds(), self.regions.as_ref().map(|regions| regions.survive));
        let loses_region = kinds.contains(&FaultKind::KillRegion) || kinds.contains(&FaultKind::IsolateRegion);
        ensure!(
            !loses_region || survive == Some(regions::Survival::Region),
            "`kill-region` and `isolate-region` need [regions] with `survive = \"region\"`"
        );
        let Some(regions) = &self.regions else { return Ok(()) };
        let workload = &self.workload;
        ensure!(
            workload.auctions == 1 && workload.relist && workload.chatters == 0 && self.video.is_some(),
            "[regions] runs one show, so it needs [video], `auctions = 1`, `relist` and `chatters = 0`"
        );
        ensure!(
            self.disaster.is_none() && !kinds.contains(&FaultKind::Join) && !kinds.contains(&FaultKind::Delay),
            "[regions] cannot be combined with [disaster], `join` or `delay`"
        );
        regions.validate(&self.nodes)
    }

    pub(crate) fn region_setup(&self) -> Option<RegionSetup> {
        self.regions.as_ref().map(|regions| regions.setup(&self.nodes))
    }

    /// Every kind of fault and operation in the plan.
    pub(crate) fn kinds(&self) -> BTreeSet<FaultKind> {
        let random = self.random.iter().flat_map(RandomSchedule::kinds);
        self.faults.iter().map(|fault| fault.f).chain(random).collect()
    }

    /// Whether the cluster has continuous backup to an S3 server.
    pub(crate) fn has_backup(&self) -> bool {
        self.disaster.is_some() || self.kinds().iter().any(|kind| kind.starts_another_cluster())
    }

    pub(crate) fn has_rolling_upgrade(&self) -> bool {
        self.kinds().contains(&FaultKind::Roll)
    }

    /// `settings` as a node's environment variables.
    pub(crate) fn setting_variables(&self) -> Vec<(String, String)> {
        let variable = |(key, value): (&String, &toml::Value)| {
            let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            (format!("RUSHROOM_{}", key.replace('.', "_").to_uppercase()), value)
        };
        self.settings.iter().map(variable).collect()
    }

    /// The first record of a run's history. Each kind of fault that `is_possible` must take effect.
    pub(crate) fn meta(&self, seed: u64, is_possible: impl Fn(FaultKind) -> bool) -> Meta {
        let (rule, workload, video) = (&self.rule, &self.workload, self.video.as_ref());
        let nodes = self.nodes.ids_with(Role::Shard);
        let faults: Vec<FaultKind> = self.kinds().into_iter().filter(|kind| is_possible(*kind)).collect();
        Meta {
            format: 1,
            run: format!("{}-{seed}-{}", self.name, clock::now()),
            commit: std::env::var("RUSHROOM_COMMIT").unwrap_or_default(),
            profile: self.profile.clone(),
            seed,
            replicas: nodes.len().min(3) as u64,
            nodes,
            start_price: rule.start_price,
            min_inc: rule.min_inc,
            floor_ms: rule.floor_ms,
            k_ppm: rule.k_ppm,
            cap_ppm: rule.cap_ppm,
            eps_ms: rule.eps_ms,
            clock_policy: "stop".into(),
            window: self.window,
            rto_max_ms: self.rto_max_ms,
            neighbour_max_ms: self.neighbour_max_ms,
            stall_max_percent: self.stall_max_percent,
            frozen_max_ms: video.map(|video| video.frozen_max_ms),
            republish_max_ms: video.map(|video| video.republish_max_ms),
            viewers: (!workload.relist).then_some(workload.viewers * workload.auctions),
            auction_viewers: workload.relist.then_some(workload.viewers),
            required_faults: faults.iter().map(|kind| kind.as_str().into()).collect(),
            required_checkers: checkers::required(self, &faults),
            video_viewers: video.map(|video| video.viewers_per_node * self.nodes.client_nodes().len() as u64),
            // This is not configurable, so nodes use the default.
            refusals_ms: Some(auction::RejectionLimits::default().retention_ms),
            round_trip_ms: self.region_setup().map(|setup| setup.longest_round_trip_ms()),
            regions: self.region_setup().map(Box::new),
            canary: None,
        }
    }
}

/// The restores that follow the destruction of the cluster.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct DisasterSpec {
    /// The point of the second restore, from the start of the workload.
    pub(crate) earlier_ms: u64,
    /// Duration of the workload after the first restore.
    pub(crate) resume_seconds: u64,
}

/// An open loop at a multiple of the peak, which a closed loop finds before `at_ms`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct OverloadSpec {
    /// The CPU quota of each node.
    pub(crate) cores: f64,
    pub(crate) multiple: f64,
    pub(crate) at_ms: u64,
    pub(crate) for_ms: u64,
}

impl OverloadSpec {
    fn validate(&self, plan_seconds: u64) -> Result<()> {
        ensure!(
            self.at_ms >= 5_000 && self.at_ms + self.for_ms + 5_000 <= plan_seconds * 1_000,
            "[overload] needs 5 s before it to find the peak, and 5 s after it to show the recovery"
        );
        Ok(())
    }
}

/// Rounds of one fault each, some of them during an operation.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RandomSchedule {
    pub(crate) faults: Vec<FaultKind>,
    #[serde(default)]
    pub(crate) operations: Vec<FaultKind>,
    /// Share of the rounds that have an operation.
    #[serde(default)]
    pub(crate) operation_percent: u64,
    /// Minimum and maximum duration of a fault.
    pub(crate) for_ms: [u64; 2],
    /// Minimum and maximum time from a healthy cluster to the next round.
    pub(crate) pause_ms: [u64; 2],
}

impl RandomSchedule {
    pub(crate) fn kinds(&self) -> BTreeSet<FaultKind> {
        self.faults.iter().chain(&self.operations).copied().collect()
    }

    /// A run continues until it has used every kind, so each must be able to occur.
    fn validate(&self) -> Result<()> {
        let (faults, operations) = (&self.faults, &self.operations);
        ensure!(
            !faults.iter().any(|kind| kind.is_operation()) && operations.iter().all(|kind| kind.is_operation()),
            "`random.faults` takes only faults, and `random.operations` only operations"
        );
        ensure!(
            operations.is_empty() || self.operation_percent > 0,
            "`random.operations` needs an `operation_percent`"
        );
        ensure!(
            !operations.contains(&FaultKind::RollingRestart)
                || faults.is_empty()
                || faults.iter().any(|kind| kind.allows_restarts()),
            "`rolling-restart` needs a fault that stops no shard node, such as `packet-loss`"
        );
        Ok(())
    }
}

/// The edge's default `viewer_lag_max`. A viewer that lags further gets a snapshot.
fn window() -> u64 {
    256
}

/// The terms of all auctions, and the clock tolerance.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Rule {
    pub(crate) start_price: u64,
    pub(crate) min_inc: u64,
    pub(crate) k_ppm: u64,
    pub(crate) cap_ppm: u64,
    pub(crate) floor_ms: u64,
    pub(crate) eps_ms: u64,
}

/// The auctions and clients of the workload.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct WorkloadSpec {
    pub(crate) auctions: u64,
    pub(crate) duration_ms: u64,
    /// How many of the auctions last only a fifth of `duration_ms`, so that they are sold while the others still run.
    #[serde(default)]
    pub(crate) short_auctions: u64,
    /// Whether a new auction replaces each one that closes.
    #[serde(default)]
    pub(crate) relist: bool,
    /// Sellers who run one show after another, with proxy bids and orders.
    #[serde(default)]
    pub(crate) shows: u64,
    /// Share of operations that go to the first auction.
    pub(crate) hot_percent: u64,
    pub(crate) bidders: u64,
    pub(crate) readers: u64,
    /// Per auction.
    pub(crate) viewers: u64,
    pub(crate) chatters: u64,
    /// Minimum and maximum think time between a client's operations.
    pub(crate) think_ms: [u64; 2],
    /// Minimum and maximum time between a viewer's reconnects.
    pub(crate) reconnect_ms: [u64; 2],
}

/// The video workload. It uses a separate auction without bids, so that it lasts for the whole run however early the
/// other auctions close.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Video {
    /// Viewers that start at each edge. They fail over when their node dies.
    pub(crate) viewers_per_node: u64,
    /// Longest allowed freeze while a relay dies and another node is up.
    pub(crate) frozen_max_ms: u64,
    /// Time allowed for the seller to publish to another node after the origin dies.
    pub(crate) republish_max_ms: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_checked_in_plans_are_valid() {
        let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("plans");
        let mut names = Vec::new();
        for entry in std::fs::read_dir(dir).unwrap() {
            let path = entry.unwrap().path();
            if path.ends_with("README.md") {
                continue;
            }
            let plan = Plan::load(Some(&path)).unwrap();
            assert_eq!(path.file_stem().unwrap().to_str().unwrap(), plan.name);
            names.push(plan.name);
        }
        assert!(names.contains(&"smoke".to_owned()));
    }

    #[test]
    fn a_mistake_in_the_regions_is_named() {
        let plan = include_str!("../../plans/region-loss.toml");
        assert_eq!(Plan::parse(plan).unwrap().nodes.client_nodes(), [101, 102, 2]);
        for (from, to, expected) in [
            ("home = \"seoul\"", "home = \"lima\"", "region `lima`"),
            (
                "[\"seoul\", \"frankfurt\"]",
                "[\"seoul\", \"oregon\"]",
                "0 entries for frankfurt and seoul",
            ),
            ("survive = \"region\"", "survive = \"zone\"", "`kill-region`"),
            ("loss_percent = 1.0", "loss_percent = 100.0", "below 100"),
            ("auctions = 1", "auctions = 2", "one show"),
        ] {
            let error = format!("{:#}", Plan::parse(&plan.replace(from, to)).unwrap_err());
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn a_mistake_in_a_plan_is_named() {
        let plan = include_str!("../../plans/neighbours.toml");
        let fault = |fields: &str| format!("{plan}\n[[fault]]\nat_ms = 1\n{fields}");
        for (text, expected) in [
            (fault("f = 'kill'\nfor_m = 2"), "for_m"),
            (fault("f = 'explode'\nfor_ms = 2"), "explode"),
            (fault("f = 'kill'\nfor_ms = 2\non = 9"), "node 9"),
            (fault("f = 'kill'\nfor_ms = 9999999"), "outlasts"),
            (fault("f = 'kill-edge'\nfor_ms = 2"), "an edge without the shard role"),
            (fault("f = 'upgrade'\nfor_ms = 2"), "upgrade_to"),
            (fault("f = 'hang-backup'\nfor_ms = 2"), "[disaster]"),
            (
                format!("{plan}\n[overload]\ncores = 1\nmultiple = 4\nat_ms = 1\nfor_ms = 1"),
                "to find the peak",
            ),
            (format!("nodes = []\n{plan}"), "at least one shard node"),
            (
                format!("{plan}\n[random]\nfaults = ['join']\nfor_ms = [1, 1]\npause_ms = [1, 1]"),
                "only faults",
            ),
        ] {
            let error = format!("{:#}", Plan::parse(&text).unwrap_err());
            assert!(error.contains(expected), "{error}");
        }
    }
}
