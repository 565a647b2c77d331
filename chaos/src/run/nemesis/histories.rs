//! Faults that fork a site's history, falsify its clocks or damage its backup. C29 to C31 judge the restores.
//!
//! ```text
//!   sell --> the fault --> sell in each branch --> wait for a healthy status --> kill --> restore each branch
//! ```
//!
//! Each has a small site of its own, because a rollback of all disks rightly loses what the other checkers require.

use super::{
    disk::{copy_disk, entries},
    effect::Effect,
    process::restart_all,
    site,
};
use crate::run::{
    Recorder,
    plan::FaultKind,
    schedule::Step,
    testbed::{Environment, Testbed, retry},
};
use anyhow::{Result, ensure};
use harness::clock;
use judge::history::{Record, RestoredBranch};
use serde_json::Value;
use std::{collections::BTreeSet, path::PathBuf, time::Duration};
use tokio::time::{Instant, sleep, timeout};

/// Longer than the default retention period.
const CLOCK_STEP_S: u64 = 30 * 86_400;
/// How long a node may take to see a new clock offset.
const CLOCK_DELAY: Duration = Duration::from_secs(2);
const HEALTH_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
const LOTS_PER_PHASE: u32 = 4;

/// One run of one of these faults.
struct Trial<'a> {
    model: &'a Testbed,
    recorder: &'a Recorder,
    id: u64,
    step: &'a Step,
    dir: PathBuf,
    url: String,
}

pub(super) async fn run(model: &Testbed, recorder: &Recorder, id: u64, step: &Step) -> Result<Effect> {
    let name = format!("{}-{id}", step.kind.as_str());
    let dir = model.options.dir.join("restores").join(&name);
    let url = if is_fork(step.kind) {
        model.environment.backup_store()?.url(&name)
    } else {
        // S3 refuses the signatures of a clock that is wrong by more than 15 minutes.
        std::fs::create_dir_all(dir.join("backup"))?;
        format!("file://{}/backup", dir.display())
    };
    let trial = Trial {
        model,
        recorder,
        id,
        step,
        dir,
        url,
    };
    match step.kind {
        FaultKind::RollBackSite => Box::pin(trial.roll_back()).await,
        FaultKind::CloneNode => Box::pin(trial.clone_node()).await,
        FaultKind::StepAllClocks => Box::pin(trial.step_clocks()).await,
        _ => Box::pin(trial.lose_objects()).await,
    }
}

fn is_fork(kind: FaultKind) -> bool {
    matches!(kind, FaultKind::RollBackSite | FaultKind::CloneNode)
}

impl Trial<'_> {
    async fn roll_back(&self) -> Result<Effect> {
        let (source, shared) = self.open_site(3).await?;
        let copy_disks = async |from: &str, to: &str| {
            site::stop(&source)?;
            for home in source.member_ids().into_iter().map(|id| source.home(id)) {
                copy_disk(&home.join(from), &home.join(to))?;
            }
            restart_all(&source, &source.member_ids()).await
        };
        copy_disks("data", "image").await?;
        let abandoned = extend(&shared, &source, "abandoned", 0).await?;
        copy_disks("image", "data").await?;
        let is_rolled_back = !site::is_sold(&source, "abandoned-0").await?;
        let paused = extend(&shared, &source, "paused", 0).await?;
        let status = site::status(&source).await?;
        ensure!(
            status["run_state"]["paused"] == true,
            "the rolled-back site has not paused"
        );
        source.admin(&["cluster", "resume"]).await?;
        let current = extend(&paused, &source, "current", 0).await?;
        site::stop(&source)?;
        self.restore_each("restored", vec![abandoned, current]).await?;
        Ok(Effect::new(
            is_rolled_back,
            "three disks were rolled back past a sale".into(),
        ))
    }

    /// Both copies start from the same bytes at once, so neither finds the store ahead of its log.
    async fn clone_node(&self) -> Result<Effect> {
        let (source, shared) = self.open_site(1).await?;
        let clone = self.start("clone", 1).await?;
        site::stop(&source)?;
        site::stop(&clone)?;
        copy_disk(&source.home(1).join("data"), &clone.home(1).join("data"))?;
        tokio::try_join!(source.restart(1), clone.restart(1))?;
        let is_clone = site::is_sold(&clone, "shared-0").await?;
        let trade = async |copy: &Testbed, name: &str| {
            let early = extend(&shared, copy, &format!("{name}-early"), 0).await?;
            sleep(self.step.length).await;
            extend(&early, copy, name, 0).await
        };
        let (original, cloned) = tokio::try_join!(trade(&source, "original"), trade(&clone, "cloned"))?;
        site::stop(&source)?;
        site::stop(&clone)?;
        self.restore_each("restored", vec![original, cloned]).await?;
        Ok(Effect::new(is_clone, "two copies of one node sold lots".into()))
    }

    /// Restores twice: after retention has run on the wrong clocks, and after their correction.
    async fn step_clocks(&self) -> Result<Effect> {
        let (source, shared) = self.open_site(3).await?;
        let set_clocks = |seconds| {
            let mut homes = source.member_ids().into_iter().map(|id| source.home(id));
            homes.try_for_each(|home| Environment::set_clock_offset(&home, seconds))
        };
        set_clocks(CLOCK_STEP_S.try_into()?)?;
        sleep(CLOCK_DELAY + self.step.length).await;
        let ahead = extend(&shared, &source, "ahead", CLOCK_STEP_S * 1_000).await?;
        self.restore_each("ahead", vec![ahead.clone()]).await?;
        set_clocks(0)?;
        sleep(CLOCK_DELAY).await;
        let corrected = extend(&ahead, &source, "corrected", 0).await?;
        site::stop(&source)?;
        self.restore_each("corrected", vec![corrected]).await?;
        Ok(Effect::new(
            ahead.is_healthy,
            "the backup's window moved 30 days ahead".into(),
        ))
    }

    /// The site has the step's length to notice, before its status counts.
    async fn lose_objects(&self) -> Result<Effect> {
        let (source, shared) = self.open_site(1).await?;
        let logged = extend(&shared, &source, "logged", 0).await?;
        let mut segments = Vec::new();
        for hour in entries(&self.dir.join("backup/continuous").join(&logged.history).join("log"))? {
            segments.extend(entries(&hour)?);
        }
        segments.retain(|path| path.extension().is_some_and(|extension| extension == "seg"));
        segments.iter().try_for_each(std::fs::remove_file)?;
        sleep(self.step.length).await;
        let later = extend(&logged, &source, "later", 0).await?;
        site::stop(&source)?;
        self.restore_each("restored", vec![later]).await?;
        Ok(Effect::new(
            !segments.is_empty(),
            format!("deleted {} log segments", segments.len()),
        ))
    }

    async fn start(&self, name: &str, nodes: usize) -> Result<Testbed> {
        let has_fake_clocks = self.step.kind == FaultKind::StepAllClocks;
        let mut environment = self.model.environment.for_another_site(&self.url, has_fake_clocks)?;
        // A node audits the store every 30 intervals.
        environment.set_variable("RUSHROOM_BACKUP_INTERVAL_MS", "200");
        environment.set_variable("RUSHROOM_LOG_SEGMENT_BYTES", "1048576");
        if has_fake_clocks {
            // Retention runs twice in this time. After the other faults, a periodic snapshot would hide the damage.
            environment.set_variable("RUSHROOM_BACKUP_SNAPSHOT_INTERVAL_S", "20");
        }
        site::start(self.model, &self.dir.join(name), nodes, environment).await
    }

    async fn open_site(&self, nodes: usize) -> Result<(Testbed, RestoredBranch)> {
        let source = self.start("source", nodes).await?;
        let empty = RestoredBranch {
            id: self.id,
            f: self.step.kind.as_str().into(),
            ..RestoredBranch::default()
        };
        let shared = extend(&empty, &source, "shared", 0).await?;
        ensure!(shared.is_healthy, "the backup is unhealthy before the fault");
        Ok((source, shared))
    }

    /// Each restore is a drill, which leaves the backup as it is for the next.
    async fn restore_each(&self, name: &str, branches: Vec<RestoredBranch>) -> Result<()> {
        let identity = self.model.environment.backup_store()?.identity.display().to_string();
        let lots: BTreeSet<String> = branches.iter().flat_map(|branch| branch.sold.clone()).collect();
        for (n, mut branch) in branches.into_iter().enumerate() {
            let target = self.start(&format!("{name}-{n}"), 1).await?;
            let mut restore = vec![
                "restore",
                "--all",
                "--drill",
                "--from",
                &self.url,
                "--identity",
                &identity,
            ];
            if is_fork(self.step.kind) {
                branch.verified = verified_histories(&target, &self.url, &identity).await?;
                branch.unchosen = site::refusal_code(&target, &restore).await;
                restore.extend(["--history", &branch.history]);
            }
            let restored = target.admin_within(site::COMMAND_TIMEOUT, &restore).await;
            branch.error = restored.err().map(|error| format!("{error:#}"));
            for a in &lots {
                if branch.error.is_none() && site::is_sold(&target, a).await? {
                    branch.restored.insert(a.clone());
                }
            }
            self.recorder.write(&Record::RestoredBranch(Box::new(branch)));
            site::stop(&target)?;
        }
        Ok(())
    }
}

/// Sells lots named `phase`, and waits until the status says that they are safe. The site's clocks are `offset_ms` ahead.
async fn extend(parent: &RestoredBranch, copy: &Testbed, phase: &str, offset_ms: u64) -> Result<RestoredBranch> {
    let mut branch = parent.clone();
    for a in (0..LOTS_PER_PHASE).map(|n| format!("{phase}-{n}")) {
        site::sell(copy, &site::list_a_lot(copy, &a).await?, &a).await?;
        branch.sold.insert(a);
    }
    let now_ms = || clock::wall_ms() + offset_ms;
    let (sold_ms, deadline) = (now_ms(), Instant::now() + HEALTH_TIMEOUT);
    loop {
        sleep(POLL_INTERVAL).await;
        let status = retry(HEALTH_TIMEOUT, POLL_INTERVAL, || site::status(copy)).await?;
        let backup = &status["backup"];
        let until_ms = backup["restorable_until_ms"].as_u64().unwrap_or(0);
        branch.is_healthy = backup["error"].is_null() && backup["stale"] == false && until_ms > sold_ms;
        if branch.is_healthy || Instant::now() > deadline {
            tracing::info!(fault = branch.f, phase, %backup, "the backup's status");
            branch.ahead_ms = until_ms.saturating_sub(now_ms());
            branch.history = backup["cluster"].as_str().unwrap_or_default().into();
            branch.origin = backup["origin"].as_str().map(String::from);
            return Ok(branch);
        }
    }
}

/// Ignores the exit status, with which the command may report the fork.
async fn verified_histories(target: &Testbed, url: &str, identity: &str) -> Result<Vec<String>> {
    let mut command = target.admin_command()?;
    command.args(["--json", "backup", "verify", url, "--identity", identity]);
    let output = timeout(site::COMMAND_TIMEOUT, command.output()).await??;
    let report: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
    let rows = report["continuous"].as_array().into_iter().flatten();
    Ok(rows
        .filter_map(|row| row["history"].as_str().map(String::from))
        .collect())
}
