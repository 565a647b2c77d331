//! Faults of a shard node's disk.

use super::{Effect, process, repair::FaultyNode};
use crate::run::{
    schedule::Step,
    testbed::{Testbed, sandbox, storage},
};
use anyhow::{Context as _, Result, ensure};
use local_cluster::Node;
use std::{
    fs::{self, File},
    path::{Path, PathBuf},
    process::Command,
};

pub(super) fn entries(dir: &Path) -> Result<Vec<PathBuf>> {
    let listing = fs::read_dir(dir).with_context(|| format!("listing {}", dir.display()))?;
    let mut paths = listing.map(|entry| Ok(entry?.path())).collect::<Result<Vec<_>>>()?;
    paths.sort();
    Ok(paths)
}

/// Keeps the directory itself, which may be a mount point.
pub(super) fn clear(dir: &Path) -> Result<()> {
    for path in entries(dir)? {
        match path.is_dir() {
            true => fs::remove_dir_all(path)?,
            false => fs::remove_file(path)?,
        }
    }
    Ok(())
}

/// Replaces the contents of `to` by those of `from`, as taking or restoring a disk snapshot does.
pub(super) fn copy_disk(from: &Path, to: &Path) -> Result<()> {
    fs::create_dir_all(to)?;
    clear(to)?;
    sandbox::run(Command::new("cp").arg("-aT").arg(from).arg(to), "").map(drop)
}

pub(super) async fn wipe(node: &FaultyNode<'_>, step: &Step) -> Result<Effect> {
    node.testbed.with(node.id, Node::kill)?;
    let data = node.testbed.home(node.id).join("data");
    let segments = entries(&data.join("raft/wal"))?.len();
    clear(&data)?;
    tokio::time::sleep(step.length).await;
    node.restart().await?;
    Ok(Effect::new(
        segments > 0,
        format!("deleted a data directory with {segments} WAL files"),
    ))
}

/// The node runs for the step's length between the snapshot and the rollback, and then stays down as long.
pub(super) async fn roll_back(node: &FaultyNode<'_>, step: &Step) -> Result<Effect> {
    let (testbed, id) = (node.testbed, node.id);
    let (data, image) = (testbed.home(id).join("data"), testbed.home(id).join("image"));
    testbed.with(id, Node::kill)?;
    copy_disk(&data, &image)?;
    testbed.restart(id).await?;
    tokio::time::sleep(step.length).await;
    let batches = testbed
        .metric(id, "rushroom_wal_fsync_seconds_count")
        .await
        .unwrap_or(0.0);
    testbed.with(id, Node::kill)?;
    copy_disk(&image, &data)?;
    fs::remove_dir_all(image)?;
    tokio::time::sleep(step.length).await;
    node.restart().await?;
    Ok(Effect::new(
        batches > 0.0,
        format!("the node lost {batches} synced WAL batches"),
    ))
}

/// The disk fills while the node is down, and stays full until the node has followed its leaders for the step's length.
pub(super) async fn restart_while_full(node: &FaultyNode<'_>, step: &Step) -> Result<Effect> {
    let (testbed, id) = (node.testbed, node.id);
    let path = testbed.home(id).join("data/filler");
    testbed.with(id, Node::kill)?;
    storage::fill(&File::create(&path)?)?;
    testbed.spawn(id)?;
    let follows = async || {
        let shards = testbed.cluster_view(id).await?.shards;
        let is_following = shards
            .iter()
            .any(|s| s.id > 0 && s.role.is_some() && s.leader.is_some());
        ensure!(is_following, "the node follows no leader");
        Ok("the node started without a free block".to_owned())
    };
    let effect = Effect::watch(std::time::Duration::ZERO, follows).await;
    tokio::time::sleep(step.length).await;
    fs::remove_file(path)?;
    node.wait_for_repair(None).await?;
    Ok(effect)
}

/// Keeps the disk full until the WAL is on its reserve, or has used that up and stopped the node.
pub(super) async fn fill(testbed: &Testbed, step: &Step, id: u64) -> Result<Effect> {
    let path = testbed.home(id).join("data/filler");
    let filler = File::create(&path)?;
    let is_exhausted = async || {
        // Compaction frees space all the time.
        storage::fill(&filler)?;
        if !testbed.is_running(id)? {
            return Ok("the node ran out of space and stopped".into());
        }
        let pressure = testbed.metric(id, "rushroom_wal_disk_pressure").await;
        ensure!(
            pressure == Some(2.0),
            "the WAL did not need its reserve (pressure {pressure:?})"
        );
        Ok("the WAL used its reserve".into())
    };
    let effect = Effect::watch(step.length, is_exhausted).await;
    drop(filler);
    fs::remove_file(path)?;
    // A node whose WAL has just failed may take a moment to exit.
    if let Err(error) = testbed.wait_until_ready(id).await {
        if testbed.is_running(id)? {
            return Err(error);
        }
        testbed.restart(id).await?;
    }
    Ok(effect)
}

/// A file that is written and not synced proves that the cut discarded the page cache.
pub(super) async fn lose_power(testbed: &Testbed, step: &Step, targets: &[u64]) -> Result<Effect> {
    const UNSYNCED: &[u8] = b"never synced";
    // Frozen together, no node can react to the death of another.
    for id in targets {
        testbed.with(*id, |node| node.signal(local_cluster::Signal::STOP))?;
    }
    let mut lost = 0;
    for id in targets {
        testbed.with(*id, Node::kill)?;
        let data = testbed.home(*id).join("data");
        let witness = data.join(format!("unsynced-{}", step.seed));
        fs::write(&witness, UNSYNCED)?;
        storage::cut_power(*id, &data)?;
        lost += usize::from(fs::read(&witness).ok().as_deref() != Some(UNSYNCED));
    }
    tokio::time::sleep(step.length).await;
    process::restart_all(testbed, targets).await?;
    let evidence = format!("an unsynced file was lost on {lost} of {} disks", targets.len());
    Ok(Effect::new(lost == targets.len(), evidence))
}
