//! The alert scenarios of a node's storage: corrupt files, slow fsync and a full disk.

use super::{
    AlertTest, NODE_TIMEOUT, admin, ensure_success,
    faults::{SlowDisk, SmallDisk},
    load,
};
use anyhow::{Context as _, Result, ensure};
use client::{Api, ApiOptions};
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

/// Corrupts a node's WAL. With moves paused, the damaged replica is not replaced.
pub(super) async fn wal_corruption(test: &mut AlertTest) -> Result<()> {
    let alerts = ["RushroomMovesPaused", "RushroomForced"];
    test.start_timer();
    ensure_success(&admin(test, "pause --force alerts")?)?;
    test.expect_firing("`pause --force`", &alerts).await?;
    {
        let _bids = load::bids(&test.api, "damage", 16).await?;
        tokio::time::sleep(Duration::from_secs(3)).await;
    }
    test.cluster.stop(3, NODE_TIMEOUT).await?;
    corrupt_wal(&test.dir.join("node3/data/raft/wal"))?;
    test.start_timer();
    test.cluster.spawn(3)?;
    let alerts = ["RushroomReplicaShut", "RushroomDamage/wal"];
    test.expect_firing("a flipped byte in the log, moves paused", &alerts)
        .await?;
    test.start_timer();
    ensure_success(&admin(test, "rebalance resume")?)?;
    test.cluster.ready(3, NODE_TIMEOUT).await?;
    test.expect_resolved(&["RushroomReplicaShut", "RushroomMovesPaused", "RushroomForced"])
        .await?;
    expect_damage_resolved(test, "RushroomDamage/wal").await
}

/// The alert lasts for the first hour of a node's uptime, which is not scaled down, so this restarts node 3.
async fn expect_damage_resolved(test: &mut AlertTest, alert: &str) -> Result<()> {
    test.cluster.stop(3, NODE_TIMEOUT).await?;
    test.start_timer();
    test.cluster.spawn(3)?;
    test.cluster.ready(3, NODE_TIMEOUT).await?;
    test.expect_resolved(&[alert]).await
}

/// Corrupts the on-disk record of a settled auction, then reads it.
pub(super) async fn cold_corruption(test: &mut AlertTest) -> Result<()> {
    let dir = test.dir.join("node3/data/raft/cold");
    let before = sizes(&dir)?;
    let auction = load::closed_auction(&test.api, "rotten").await?;
    let until = Instant::now() + NODE_TIMEOUT;
    let grew = |(path, size): &(PathBuf, u64)| {
        let records = path.extension().is_some_and(|extension| extension == "cold");
        records && *size > before.get(path).copied().unwrap_or(0)
    };
    let (path, size) = loop {
        if let Some(grown) = sizes(&dir)?.into_iter().find(grew) {
            break grown;
        }
        ensure!(Instant::now() < until, "node 3 keeps {auction} in memory");
        tokio::time::sleep(Duration::from_millis(100)).await;
    };
    flip_bit(
        &path,
        usize::midpoint(before.get(&path).copied().unwrap_or(0) as usize, size as usize),
    )?;
    test.start_timer();
    let third = test.cluster.urls().into_iter().nth(2).context("a third node")?;
    let own = Api::new(ApiOptions {
        nodes: vec![third],
        // A retry could reach the repaired replica.
        patience: Duration::ZERO,
        ..ApiOptions::default()
    })?;
    ensure!(own.export(&auction, true).await.is_err(), "a corrupt record was served");
    let alert = "RushroomDamage/cold_record";
    test.expect_firing("a flipped byte in a record", &[alert]).await?;
    let until = Instant::now() + NODE_TIMEOUT;
    while let Err(error) = own.export(&auction, true).await {
        ensure!(Instant::now() < until, "the record was not repaired: {error}");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    expect_damage_resolved(test, alert).await
}

/// The sizes of the files in a directory, which may not exist yet.
fn sizes(dir: &Path) -> Result<BTreeMap<PathBuf, u64>> {
    if !dir.exists() {
        return Ok(BTreeMap::new());
    }
    let entries = std::fs::read_dir(dir)?.map(|entry| {
        let entry = entry?;
        Ok((entry.path(), entry.metadata()?.len()))
    });
    entries.collect()
}

/// Flips a bit in the middle of the fullest WAL segment's data.
fn corrupt_wal(wal: &Path) -> Result<()> {
    let mut best: (usize, PathBuf) = Default::default();
    for path in sizes(wal)?.into_keys() {
        let bytes = std::fs::read(&path)?;
        let used = bytes.iter().rposition(|byte| *byte != 0).unwrap_or(0);
        if used > best.0 {
            best = (used, path);
        }
    }
    let (used, path) = best;
    ensure!(used > 4_096, "nothing to corrupt in {}", wal.display());
    flip_bit(&path, used / 2)
}

fn flip_bit(path: &Path, at: usize) -> Result<()> {
    let mut bytes = std::fs::read(path)?;
    bytes[at] ^= 0x10;
    tracing::info!(path = %path.display(), at, "a byte flipped");
    Ok(std::fs::write(path, bytes)?)
}

pub(super) async fn slow_fsync(test: &mut AlertTest) -> Result<()> {
    let alerts = ["RushroomFsync/slow", "RushroomBidsSlow"];
    let _bids = load::bids(&test.api, "slow", 8).await?;
    test.start_timer();
    let slow = slow_disks(test, 400)?;
    test.expect_firing("every fdatasync delayed by 400 ms", &alerts).await?;
    test.start_timer();
    drop(slow);
    test.expect_resolved(&alerts).await
}

/// Delays fsync enough to make closes late, but not enough to stall the clock.
pub(super) async fn late_close(test: &mut AlertTest) -> Result<()> {
    let _closes = load::closes(&test.api, "late", 6).await?;
    test.start_timer();
    let slow = slow_disks(test, 130)?;
    test.expect_firing("every fdatasync delayed by 130 ms", &["RushroomClock/late_close"])
        .await?;
    test.start_timer();
    drop(slow);
    test.expect_resolved(&["RushroomClock/late_close"]).await
}

fn slow_disks(test: &AlertTest, delay_ms: u64) -> Result<Vec<SlowDisk>> {
    test.cluster
        .pids()
        .iter()
        .map(|pid| SlowDisk::of(*pid, delay_ms))
        .collect()
}

pub(super) async fn stalled_fsync(test: &mut AlertTest) -> Result<()> {
    let _bids = load::bids(&test.api, "stalled", 8).await?;
    let pid = *test.cluster.pids().get(2).context("three nodes")?;
    test.start_timer();
    let slow = SlowDisk::of(pid, 5_000)?;
    test.expect_firing("one node's fdatasync delayed by 5 s", &["RushroomFsync/stalled"])
        .await?;
    test.start_timer();
    drop(slow);
    test.expect_resolved(&["RushroomFsync/stalled"]).await
}

pub(super) async fn full_disk(test: &mut AlertTest, disk: &SmallDisk) -> Result<()> {
    let _bids = load::bids(&test.api, "disk", 24).await?;
    test.start_timer();
    let until = Instant::now() + Duration::from_secs(60);
    while !test.prometheus.is_firing("RushroomDiskSpace/filling").await? {
        ensure!(Instant::now() < until, "the filling disk did not trigger the alert");
        disk.fill_until(disk.free()?.saturating_sub(512 << 10).max(48 << 20))?;
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    test.expect_firing("a small disk that fills", &["RushroomDiskSpace/filling"])
        .await?;
    test.start_timer();
    disk.fill_until(20 << 20)?;
    test.expect_firing("a small disk, 20 MiB free", &["RushroomDiskSpace/low"])
        .await?;
    test.start_timer();
    // Leave less than one segment free, so that the WAL uses its preallocated ones. Bids alone would take minutes to
    // get there. Many drafts would use up the spare segment, and stop the node, between two scrapes.
    let _drafts = load::drafts(&test.api, "disk", 2).await?;
    disk.fill_until(512 << 10)?;
    test.expect_firing("a full disk, under bids and drafts", &["RushroomDiskSpace/full"])
        .await?;
    test.start_timer();
    disk.clear()?;
    test.expect_resolved(&[
        "RushroomDiskSpace/full",
        "RushroomDiskSpace/low",
        "RushroomDiskSpace/filling",
    ])
    .await
}
