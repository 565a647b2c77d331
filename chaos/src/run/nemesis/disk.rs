//! Faults of a shard node's disk.

use super::{Effect, process};
use crate::run::{
    plan::FaultKind,
    schedule::Step,
    testbed::{Testbed, storage},
};
use anyhow::{Context as _, Result, ensure};
use client::SeededRng;
use local_cluster::Node;
use std::{
    fs::{self, File},
    path::{Path, PathBuf},
};

/// Smaller files are left alone, so that a flip cannot hit the last WAL batch and pass for a torn write.
const MIN_CORRUPTED_BYTES: usize = 256;

fn entries(dir: &Path) -> Result<Vec<PathBuf>> {
    let listing = fs::read_dir(dir).with_context(|| format!("listing {}", dir.display()))?;
    let mut paths = listing.map(|entry| Ok(entry?.path())).collect::<Result<Vec<_>>>()?;
    paths.sort();
    Ok(paths)
}

pub(super) async fn wipe(testbed: &Testbed, step: &Step, id: u64) -> Result<Effect> {
    testbed.with(id, Node::kill)?;
    let data = testbed.home(id).join("data");
    let segments = entries(&data.join("raft/wal"))?.len();
    // The directory itself may be a mount point.
    for path in entries(&data)? {
        match path.is_dir() {
            true => fs::remove_dir_all(path)?,
            false => fs::remove_file(path)?,
        }
    }
    tokio::time::sleep(step.length).await;
    testbed.restart(id).await?;
    Ok(Effect::new(
        segments > 0,
        format!("deleted a data directory with {segments} WAL files"),
    ))
}

/// Flips a bit while the node is down. The node must then become ready without an operator's command.
pub(super) async fn corrupt(testbed: &Testbed, step: &Step, id: u64) -> Result<Effect> {
    testbed.with(id, Node::kill)?;
    let (dir, extension) = match step.kind {
        FaultKind::CorruptWal => ("data/raft/wal", "seg"),
        _ => ("data/raft/snapshots", "snap"),
    };
    let flipped = flip_bit(&testbed.home(id).join(dir), extension, &mut SeededRng::new(step.seed))?;
    tokio::time::sleep(step.length).await;
    let log_offset = testbed.read_log(id)?.len();
    testbed.restart(id).await?;
    let Some(place) = flipped else {
        return Ok(Effect::Missing(format!("the node has no .{extension} file yet")));
    };
    let log = testbed.read_log(id)?.split_off(log_offset).to_lowercase();
    let is_detected = ["corrupt", "checksum"].iter().any(|word| log.contains(word));
    let outcome = match is_detected {
        true if log.contains("rejoined the cluster") => "set its data aside and was rebuilt",
        true => "reported it and started",
        false => "did not report it",
    };
    Ok(Effect::new(is_detected, format!("flipped {place}; the node {outcome}")))
}

/// Flips a bit in the first half of one file's contents, and says where. Zero bytes may be padding and are skipped.
fn flip_bit(dir: &Path, extension: &str, rng: &mut SeededRng) -> Result<Option<String>> {
    let mut candidates = Vec::new();
    for path in entries(dir)?
        .into_iter()
        .filter(|path| path.extension().is_some_and(|e| e == extension))
    {
        let bytes = fs::read(&path)?;
        let used: Vec<usize> = (0..bytes.len()).filter(|at| bytes[*at] != 0).collect();
        if used.len() >= MIN_CORRUPTED_BYTES {
            candidates.push((path, used[rng.below(used.len() as u64 / 2) as usize]));
        }
    }
    let Some((path, offset)) = rng.pick(&candidates) else {
        return Ok(None);
    };
    let (mut bytes, bit) = (fs::read(path)?, rng.below(8));
    bytes[*offset] ^= 1 << bit;
    fs::write(path, bytes)?;
    let name = path.file_name().unwrap_or_default().display();
    Ok(Some(format!("bit {bit} of byte {offset} in {name}")))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_bit_flips_in_the_used_part_of_a_matching_file() {
        let dir = tempfile::tempdir().unwrap();
        let contents = [vec![0xff; 1000], vec![0; 9000]].concat();
        let mut rng = SeededRng::new(1);
        fs::write(dir.path().join("next.tmp"), &contents).unwrap();
        fs::write(dir.path().join("empty.seg"), [0; 4096]).unwrap();
        assert_eq!(flip_bit(dir.path(), "seg", &mut rng).unwrap(), None);

        let segment = dir.path().join("wal.seg");
        fs::write(&segment, &contents).unwrap();
        assert!(
            flip_bit(dir.path(), "seg", &mut rng)
                .unwrap()
                .unwrap()
                .ends_with("wal.seg")
        );
        let after = fs::read(segment).unwrap();
        assert_eq!(after[..500].iter().map(|byte| byte.count_zeros()).sum::<u32>(), 1);
        assert_eq!(after[500..], contents[500..]);
    }
}
