//! The nemesis: runs a schedule against the testbed, and records each step from its start until it has healed.
//!
//! Every step looks for evidence that it took effect, such as dropped packets or a node that reports corruption. A
//! fault that silently did nothing would make a pass meaningless.

mod copy;
mod corruption;
mod disk;
mod effect;
mod environment;
mod histories;
mod lagging;
mod latent;
mod leadership;
mod network;
mod operations;
mod process;
mod region;
mod repair;
mod site;
mod targets;

pub(crate) use latent::SellerRecords;
pub(crate) use operations::Backup;

use super::{
    Recorder,
    plan::{FaultKind, Plan},
    role_log::RoleLog,
    rolling_upgrade,
    schedule::{self, RandomRounds, Step},
    testbed::Testbed,
    video::Broadcast,
    workload::SharedAuctions,
};
use anyhow::{Context as _, Result};
use effect::Effect;
use harness::clock;
use judge::history::{FaultEvent, Record};
use serde_json::json;
use std::{
    cell::{Cell, RefCell},
    time::Duration,
};
use tokio::time::{Instant, sleep, sleep_until};

/// What faults need to know about the run.
pub(crate) struct Nemesis<'a> {
    pub(crate) plan: &'a Plan,
    pub(crate) testbed: &'a Testbed,
    pub(crate) auctions: &'a SharedAuctions,
    pub(crate) broadcast: Option<&'a Broadcast>,
    pub(crate) role_log: &'a RoleLog,
    pub(crate) recorder: &'a Recorder,
    /// The backups that reported success.
    pub(crate) backups: &'a RefCell<Vec<Backup>>,
    pub(crate) seller_records: SellerRecords,
    pub(crate) steps_started: Cell<u64>,
}

impl Nemesis<'_> {
    /// Runs the written faults, then random ones until the plan's time is up, every kind has had its turn and
    /// `is_busy` returns false.
    ///
    /// Fails if the cluster does not recover from a step.
    pub(crate) async fn run(&self, seed: u64, is_busy: impl Fn() -> bool) -> Result<()> {
        let began = Instant::now();
        let end = began + Duration::from_secs(self.plan.seconds);
        for (at, steps) in schedule::written(&self.plan.faults, seed) {
            sleep_until(began + at).await;
            self.run_round(&steps).await?;
        }
        if let Some(spec) = &self.plan.random {
            let mut rounds = RandomRounds::new(spec, seed);
            let mut unused = spec.kinds();
            while Instant::now() < end || !unused.is_empty() || is_busy() {
                let (pause, steps) = rounds.next_round();
                unused.retain(|kind| steps.iter().all(|step| step.kind != *kind));
                sleep(pause).await;
                self.run_round(&steps).await?;
                // The next fault may destroy a disk, which is safe only when every shard has all its replicas.
                self.testbed.wait_until_healthy().await?;
            }
        }
        sleep_until(end).await;
        Ok(())
    }

    /// Lets every step finish even if one fails, so that no fault stays installed.
    async fn run_round(&self, steps: &[Step]) -> Result<()> {
        let results = futures_util::future::join_all(steps.iter().map(|step| self.run_step(step))).await;
        results.into_iter().collect()
    }

    async fn run_step(&self, step: &Step) -> Result<()> {
        sleep(step.delay).await;
        let (id, name) = (self.steps_started.get() + 1, step.kind.as_str());
        self.steps_started.set(id);
        let record = |ev: &str, targets: &[u64], eff: &str, d| {
            self.recorder.write(&Record::FaultEvent(FaultEvent {
                t: clock::now(),
                id,
                ev: ev.into(),
                f: name.into(),
                tgt: targets.into(),
                d,
                eff: eff.into(),
            }));
        };
        if let Some(reason) = self.testbed.environment.skipped.get(&step.kind) {
            record("start", &[], "skipped", json!({ "evidence": reason }));
            return Ok(());
        }
        let targets = self
            .targets(step)
            .await
            .with_context(|| format!("choosing a target for {name}"))?;
        let outage = !step.kind.is_operation() && targets == self.testbed.member_ids();
        let details = json!({ "for_ms": step.length.as_millis() as u64, "outage": outage });
        tracing::info!(id, ?targets, "{name} starts");
        record("start", &targets, "installed", details);
        let result = self.apply(id, step, &targets).await;
        let (eff, evidence) = match &result {
            Ok(Effect::Observed(evidence)) => ("installed", evidence.clone()),
            Ok(Effect::Missing(reason)) => ("ineffective", reason.clone()),
            Err(error) => ("failed", format!("{error:#}")),
        };
        tracing::info!(id, eff, "{name} ends: {evidence}");
        record("stop", &targets, eff, json!({ "evidence": evidence }));
        result.map(drop).with_context(|| format!("{name} on {targets:?}"))
    }

    fn faulty_node(&self, step: &Step, id: u64) -> repair::FaultyNode<'_> {
        repair::FaultyNode {
            testbed: self.testbed,
            recorder: self.recorder,
            auctions: self.auctions,
            fault: step.kind.as_str(),
            id,
        }
    }

    fn with_lag<'a>(&'a self, step: &'a Step) -> lagging::LaggingFault<'a> {
        lagging::LaggingFault {
            testbed: self.testbed,
            recorder: self.recorder,
            auctions: self.auctions,
            step,
        }
    }

    fn latent<'a>(&'a self, step: &'a Step) -> latent::LatentFault<'a> {
        latent::LatentFault {
            testbed: self.testbed,
            recorder: self.recorder,
            auctions: self.auctions,
            records: &self.seller_records,
            step,
        }
    }

    async fn apply(&self, id: u64, step: &Step, targets: &[u64]) -> Result<Effect> {
        use FaultKind as Kind;
        let testbed = self.testbed;
        let first = || targets.first().copied().context("the step has no target");
        let faulty = || first().map(|id| self.faulty_node(step, id));
        match step.kind {
            Kind::Kill | Kind::KillLeader | Kind::KillFollower | Kind::KillAll | Kind::KillEdge | Kind::DrainEdge => {
                process::kill(testbed, step, targets).await
            }
            Kind::KillOrigin | Kind::KillRelay => {
                let broadcast = self.broadcast.context("the plan has no video")?;
                process::kill_sfu(testbed, broadcast, step, first()?).await
            }
            Kind::KillRegion => region::kill(testbed, self.recorder, step, targets).await,
            Kind::IsolateRegion => region::isolate(testbed, self.recorder, id, step, targets).await,
            Kind::Pause | Kind::PauseLeader => process::pause(testbed, step, targets).await,
            Kind::Partition | Kind::OneWayPartition | Kind::BridgePartition | Kind::PacketLoss => {
                network::drop_packets(testbed, self.recorder, id, step, targets).await
            }
            Kind::Delay => network::delay(testbed, step, first()?).await,
            Kind::WipeDisk => disk::wipe(&faulty()?, step).await,
            Kind::RollBackDisk => disk::roll_back(&faulty()?, step).await,
            Kind::RestartOnFullDisk => disk::restart_while_full(&faulty()?, step).await,
            Kind::CorruptWal | Kind::CorruptWalTail | Kind::CorruptSnapshot | Kind::TruncatePacks => {
                corruption::corrupt_stopped(&faulty()?, step).await
            }
            Kind::CorruptCold => Box::pin(corruption::corrupt_cold(&faulty()?, step)).await,
            Kind::RollBackSite | Kind::CloneNode | Kind::StepAllClocks | Kind::LoseBackupObjects => {
                Box::pin(histories::run(testbed, self.recorder, id, step)).await
            }
            Kind::RollBackWithLag
            | Kind::BadSectorWithLag
            | Kind::EioWithLag
            | Kind::CloneWithLag
            | Kind::ReuseAddressWithLag => Box::pin(self.with_lag(step).run()).await,
            Kind::CorruptBlocksWithKill
            | Kind::CorruptBlocksWithLag
            | Kind::CorruptBlocksWithWipe
            | Kind::CorruptBlocksOnAll => Box::pin(self.latent(step).run()).await,
            Kind::FillDisk => disk::fill(testbed, step, first()?).await,
            Kind::PowerLoss => disk::lose_power(testbed, step, targets).await,
            Kind::ClockStep => environment::step_clock(testbed, step, first()?).await,
            Kind::HangRedis | Kind::HangArchive => environment::hang_service(testbed, step).await,
            Kind::HangBackup => environment::hang_backup_store(testbed, step).await,
            Kind::Join => operations::join(testbed, self.role_log, first()?).await,
            Kind::Drain => operations::drain(testbed, first()?).await,
            Kind::Rebalance => operations::rebalance(testbed, self.auctions.hot_shard(), first()?).await,
            Kind::Decommission => operations::decommission(testbed, first()?).await,
            Kind::Backup => operations::back_up(testbed, id, self.backups).await,
            Kind::RestoreBeside => Box::pin(copy::restore_beside(testbed, self.recorder, id, step)).await,
            Kind::RollingRestart => operations::rolling_restart(testbed).await,
            Kind::TransferLeaders => leadership::transfer(testbed, self.auctions, step, first()?).await,
            Kind::Roll | Kind::Downgrade | Kind::Upgrade => self.change_builds(step, targets).await,
        }
    }

    /// Runs one step of a rolling upgrade.
    async fn change_builds(&self, step: &Step, targets: &[u64]) -> Result<Effect> {
        let testbed = self.testbed;
        let upgrade_to = self.plan.upgrade_to;
        let restarted = match step.kind {
            FaultKind::Roll => rolling_upgrade::restart(testbed, targets, step.length, upgrade_to).await?,
            FaultKind::Downgrade => rolling_upgrade::downgrade(testbed, targets, step.length).await?,
            _ => {
                let target = upgrade_to.context("the plan has no `upgrade_to`")?;
                let version = rolling_upgrade::upgrade(target, testbed, step.length).await?;
                return Ok(Effect::Observed(format!("all nodes report version {version}")));
            }
        };
        let evidence = format!("restarted nodes {restarted:?} on the other build");
        Ok(Effect::new(!restarted.is_empty(), evidence))
    }
}
