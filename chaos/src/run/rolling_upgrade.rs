//! The rolling upgrade under load: restart each node on the next build, raise the cluster version, and check that the
//! old build is then refused.
//!
//! ```text
//!   old old old --> next old old   `cluster upgrade` is refused while old builds run
//!                   next next next --> cluster upgrade
//!   then:  an existing auction keeps its rules and a new one gets the new rules, on every replica
//!          the old build refuses its data directory and cannot join, both with [version_newer]
//! ```
//!
//! In the `roll` plan the two builds are one tree, with and without the `next` feature of `node`. Their rules differ in
//! one thing: under the next rules, a bid of more than a thousand times the minimum is rejected. `from-release-mixed`
//! starts from the previous release. If that already has the target version, nothing is raised and nothing is refused.
//!
//! What clients observe meanwhile is recorded in the history and left to the checkers.

use super::{
    plan::UpgradeTarget,
    testbed::{Testbed, retry},
};
use anyhow::{Context as _, Result, ensure};
use client::{Api, ApiError, Role, wire::NewAuction};
use judge::history::{History, Record};
use std::{
    collections::BTreeMap,
    fmt,
    path::Path,
    process::{Command, Stdio},
    time::Duration,
};

/// How long replicas may take to converge.
const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(15);
/// The error code of every version mismatch.
const VERSION_ERROR: &str = "[version_newer]";
/// The cluster version of the `next` feature, which changes the rules.
pub(super) const NEXT_RULES_VERSION: u32 = 10;

/// Restarts those of `targets` that run the old build with the next one, one after the other, and returns them.
pub(super) async fn restart(
    testbed: &Testbed,
    targets: &[u64],
    settle: Duration,
    upgrade_to: Option<UpgradeTarget>,
) -> Result<Vec<u64>> {
    let mut ids = with_stateless(testbed, targets);
    ids.retain(|id| !testbed.upgraded.borrow().contains_key(id));
    for &id in &ids {
        if let Some(target) = upgrade_to {
            check_upgrade_refused(target, testbed, id).await?;
        }
        testbed.stop(id).await?;
        testbed.install_next(id)?;
        testbed.restart(id).await?;
        tracing::info!(node = id, "restarted on the next build");
        tokio::time::sleep(settle).await;
    }
    Ok(ids)
}

/// Restarts those of `targets` that run the next build with the old one, one after the other, and returns them.
pub(super) async fn downgrade(testbed: &Testbed, targets: &[u64], settle: Duration) -> Result<Vec<u64>> {
    let mut ids = with_stateless(testbed, targets);
    ids.retain(|id| testbed.upgraded.borrow().contains_key(id));
    for &id in &ids {
        testbed.stop(id).await?;
        testbed.upgraded.borrow_mut().remove(&id);
        testbed.restart(id).await?;
        tracing::info!(node = id, "restarted on the old build");
        tokio::time::sleep(settle).await;
    }
    Ok(ids)
}

/// If all members are targets, the stateless nodes follow.
fn with_stateless(testbed: &Testbed, targets: &[u64]) -> Vec<u64> {
    let mut ids = targets.to_vec();
    if ids == testbed.member_ids() {
        ids.extend(testbed.stateless_ids());
    }
    ids
}

fn upgraded_member(testbed: &Testbed) -> Option<u64> {
    let upgraded = testbed.upgraded.borrow();
    testbed.member_ids().into_iter().find(|id| upgraded.contains_key(id))
}

async fn resolve(target: UpgradeTarget, testbed: &Testbed, upgraded_id: u64) -> Result<u32> {
    match target {
        UpgradeTarget::Version(version) => Ok(version),
        UpgradeTarget::Newest => testbed.read_newest_version(upgraded_id).await,
    }
}

/// Checks that the next build refuses to raise the cluster version while node `old_id` does not support it.
async fn check_upgrade_refused(target: UpgradeTarget, testbed: &Testbed, old_id: u64) -> Result<()> {
    let Some(upgraded_id) = upgraded_member(testbed) else {
        return Ok(());
    };
    let to = resolve(target, testbed, upgraded_id).await?;
    // The old build has bootstrapped the cluster at its own highest version.
    if to == testbed.cluster_version.get() {
        return Ok(());
    }
    let mut command = testbed.admin_command_at(upgraded_id)?;
    command.args(["cluster", "upgrade", "--to", &to.to_string()]);
    let refused = command.output().await?;
    let output = String::from_utf8_lossy(&refused.stderr);
    ensure!(
        !refused.status.success() && output.contains(VERSION_ERROR),
        "the upgrade was not refused while node {old_id} ran the old build: {output}"
    );
    Ok(())
}

/// Raises the cluster's version to `target`, which it may have already, and returns what every member then reports.
pub(super) async fn upgrade(target: UpgradeTarget, testbed: &Testbed, settle: Duration) -> Result<u32> {
    let upgraded_id = upgraded_member(testbed).context("no shard node runs the next build")?;
    let to = resolve(target, testbed, upgraded_id).await?;
    testbed.admin(&["cluster", "upgrade", "--to", &to.to_string()]).await?;
    tokio::time::sleep(settle).await;
    for id in testbed.member_ids() {
        let version = testbed.read_cluster_version(id).await?;
        ensure!(version == to, "node {id} reports cluster version {version}, not {to}");
    }
    testbed.cluster_version.set(to);
    Ok(to)
}

/// Two auctions, started before and after the upgrade, that reveal which rules version applies to each.
pub(super) struct RulesProbe {
    seller: Api,
    bidder: Api,
    before: String,
    after: String,
}

impl RulesProbe {
    /// Starts the first auction. Call it before the upgrade.
    pub(super) async fn open(api: &Api, seed: u64) -> Result<RulesProbe> {
        let (seller, bidder) = (
            api.guest("trial seller", Role::Seller).await?,
            api.guest("trial", Role::Bidder).await?,
        );
        let probe = RulesProbe {
            seller: api.with_token(&seller.token),
            bidder: api.with_token(&bidder.token),
            before: format!("trial-{seed}-before"),
            after: format!("trial-{seed}-after"),
        };
        probe.start(&probe.before).await?;
        Ok(probe)
    }

    async fn start(&self, id: &str) -> Result<()> {
        let new = NewAuction {
            id: Some(id.into()),
            title: "Which rules?".into(),
            currency: "KRW".into(),
            start_price: 100,
            increments: Some(vec![[0, 1]]),
            duration_ms: 1_800_000,
            guests: Some(true),
            ..NewAuction::default()
        };
        self.seller.create(&new).await?;
        self.seller.start(id).await?;
        Ok(())
    }

    /// Bids more than a thousand times the minimum. Returns the rejection code, if any.
    async fn oversized_bid(&self, id: &str) -> Result<Option<String>> {
        match self.bidder.bid(id, 200_000, "jump").await {
            Ok(verdict) => Ok((!verdict.ok).then(|| verdict.code.unwrap_or_default())),
            Err(ApiError::Refused(problem)) => Ok(Some(problem.code)),
            Err(error) => Err(error.into()),
        }
    }

    /// Checks that the old auction keeps the old rules, that a new one has the new rules, and that replicas agree.
    pub(super) async fn finish(self, api: &Api) -> Result<()> {
        let old = self.oversized_bid(&self.before).await?;
        ensure!(
            old.is_none(),
            "an auction started under the old rules rejected an oversized bid: {old:?}"
        );
        self.start(&self.after).await?;
        let new = self.oversized_bid(&self.after).await?;
        ensure!(
            new.as_deref() == Some("too_big"),
            "an auction started under the new rules did not reject an oversized bid as too_big: {new:?}"
        );
        for id in [&self.before, &self.after] {
            wait_for_convergence(api, id).await?;
        }
        tracing::info!("each auction follows its own rules version on all replicas");
        Ok(())
    }
}

/// Waits until all replicas export the same events, hashes included.
async fn wait_for_convergence(api: &Api, id: &str) -> Result<()> {
    let are_equal = async || {
        let mut logs = Vec::new();
        for node in 0..api.nodes().len() {
            let text = api.pinned(node).export(id, true).await?;
            let lines: Vec<String> = text.lines().skip(1).map(str::to_owned).collect();
            // The last line identifies the exporting node.
            logs.push(
                lines
                    .split_last()
                    .map(|(_, events)| events.to_vec())
                    .unwrap_or_default(),
            );
        }
        let is_equal = logs.iter().all(|log| !log.is_empty() && *log == logs[0]);
        ensure!(is_equal, "replicas of {id} differ: {logs:#?}");
        Ok(())
    };
    retry(CONVERGENCE_TIMEOUT, Duration::from_millis(100), are_equal).await
}

/// Checks that the old build can neither open an upgraded data directory, nor attach as a stateless node, nor join.
pub(super) async fn check_downgrade_refused(testbed: &Testbed) -> Result<()> {
    let old = &testbed.options.binary;
    for id in testbed.stateless_ids().into_iter().chain([3]) {
        testbed.stop(id).await?;
        let log_offset = testbed.read_log(id)?.len();
        testbed.upgraded.borrow_mut().remove(&id);
        testbed.spawn(id)?;
        let status = testbed.wait_for_exit(id).await;
        let status = status.context("the old build kept running in a newer cluster")?;
        ensure!(
            !status.success() && testbed.read_log(id)?[log_offset..].contains(VERSION_ERROR),
            "the old build of node {id} exited ({status}) without reporting the version mismatch"
        );
        testbed.install_next(id)?;
        testbed.restart(id).await?;
    }
    if testbed.options.tls {
        // The fourth node has no certificate.
        return Ok(());
    }
    check_join_refused(old, &testbed.home(4), &testbed.grpc(1)?)
}

/// Checks that a fourth node running the old build is refused.
fn check_join_refused(old: &Path, node_dir: &Path, seed_node: &str) -> Result<()> {
    std::fs::create_dir_all(node_dir)?;
    let text = format!(
        "[node]\nid = 4\nzone = \"d\"\nregion = \"tokyo\"\ndir = {}\n[http]\nlisten = \"127.0.0.1:0\"\n[grpc]\nlisten = \"127.0.0.1:0\"\n\
         [cluster]\nsecret = \"{}\"\njoin = \"{seed_node}\"\n",
        toml::Value::String(node_dir.join("data").display().to_string()),
        "5b".repeat(32),
    );
    let config_path = node_dir.join("node.toml");
    std::fs::write(&config_path, text)?;
    let out = Command::new(old)
        .args(["node", "--config"])
        .arg(&config_path)
        .args(["--die-with", &std::process::id().to_string()])
        .stdin(Stdio::null())
        .output()?;
    let output = String::from_utf8_lossy(&out.stderr).into_owned() + &String::from_utf8_lossy(&out.stdout);
    ensure!(
        !out.status.success() && output.contains(VERSION_ERROR),
        "joining with the old build did not fail with a version mismatch ({}): {output}",
        out.status
    );
    tracing::info!("the old build refuses the data directory and cannot join the cluster");
    Ok(())
}

/// How many bids of a history needed retries or got no verdict.
pub(super) struct BidCounts {
    /// Distinct bids.
    pub(super) bids: usize,
    /// Bids with more than one attempt.
    pub(super) retried: usize,
    /// Bids that never got a verdict.
    pub(super) unanswered: usize,
}

impl fmt::Display for BidCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let BidCounts {
            bids,
            retried,
            unanswered,
        } = self;
        write!(
            f,
            "bids: {bids}, of which {retried} were retried and {unanswered} got no verdict"
        )
    }
}

/// Counts bids by (auction, bidder, idempotency key), so that retries count once.
pub(super) fn failed_bids(history: &History) -> BidCounts {
    let mut keys = BTreeMap::new();
    let mut bids: BTreeMap<_, (usize, bool)> = BTreeMap::new();
    for record in &history.records {
        match &record.record {
            Record::Invocation(inv) if inv.f == "bid" => {
                let key = (inv.a.clone(), inv.bidder.clone(), inv.idem.clone());
                bids.entry(key.clone()).or_default().0 += 1;
                keys.insert(inv.op, key);
            }
            Record::Completion(ret) => {
                let no_verdict = matches!(ret.code.as_deref(), Some("timeout" | "unavailable" | "busy"));
                if let Some(bid) = keys.get(&ret.op).and_then(|key| bids.get_mut(key)) {
                    bid.1 |= ret.st != "unk" && !ret.is_unsent() && !no_verdict;
                }
            }
            _ => {}
        }
    }
    BidCounts {
        bids: bids.len(),
        retried: bids.values().filter(|bid| bid.0 > 1).count(),
        unanswered: bids.values().filter(|bid| !bid.1).count(),
    }
}
