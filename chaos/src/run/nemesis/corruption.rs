//! Flips one bit in a shard node's WAL, snapshots or cold store, or truncates its packs.

use super::{disk::entries, effect::Effect, repair::FaultyNode};
use crate::run::{plan::FaultKind, schedule::Step, testbed::retry};
use anyhow::{Context as _, Result, bail, ensure};
use client::{ApiOptions, Role, SeededRng, wire::NewAuction};
use local_cluster::Node;
use std::{
    fs::{self, File},
    os::unix::fs::FileExt as _,
    path::{Path, PathBuf},
    time::Duration,
};

/// Smaller files are left alone, so that a flip cannot hit the last WAL batch and pass for a torn write.
const MIN_CORRUPTED_BYTES: usize = 256;
/// The end of the WAL in which `corrupt-wal-tail` strikes, in bytes that are not zero. It spans a few batches.
const TAIL_BYTES: usize = 2048;
const PAGE_OUT_TIMEOUT: Duration = Duration::from_secs(60);
/// Lots to try, until the target has a replica of one's shard.
const MAX_LOTS: u32 = 50;

/// Damages a file while the node is down.
pub(super) async fn corrupt_stopped(node: &FaultyNode<'_>, step: &Step) -> Result<Effect> {
    let (testbed, id) = (node.testbed, node.id);
    testbed.with(id, Node::kill)?;
    let (raft, rng) = (testbed.home(id).join("data/raft"), &mut SeededRng::new(step.seed));
    let damaged = match step.kind {
        FaultKind::CorruptWal => flip_in_first_half(&raft.join("wal"), "seg", rng)?,
        FaultKind::CorruptWalTail => flip_in_tail(&raft.join("wal"), rng)?,
        FaultKind::TruncatePacks => truncate_packs(&raft.join("blocks"))?,
        _ => flip_in_first_half(&raft.join("snapshots"), "snap", rng)?,
    };
    tokio::time::sleep(step.length).await;
    let log_offset = testbed.read_log(id)?.len();
    node.restart().await?;
    let Some(place) = damaged else {
        return Ok(Effect::Missing("the node has no such file yet".into()));
    };
    let log = testbed.read_log(id)?.split_off(log_offset).to_lowercase();
    let outcome = if log.contains("rejoined the cluster") {
        "set its data aside and was rebuilt"
    } else if log.contains("corrupt") || log.contains("checksum") {
        "reported it and started"
    } else if step.kind == FaultKind::CorruptWalTail && log.contains("torn write") {
        "truncated the last batch"
    } else {
        return Ok(Effect::Missing(format!("damaged {place}; the node did not report it")));
    };
    Ok(Effect::Observed(format!("damaged {place}; the node {outcome}")))
}

/// Flips a bit in the record of a finished auction while the node runs, and reads that auction there.
pub(super) async fn corrupt_cold(node: &FaultyNode<'_>, step: &Step) -> Result<Effect> {
    let (testbed, id) = (node.testbed, node.id);
    let (shard, a) = finish_a_lot(node, step.seed).await?;
    let find_record = async || {
        for path in files(&testbed.home(id).join("data/raft/cold"), "cold")? {
            if let Some(offset) = fs::read(&path)?.windows(a.len()).position(|some| some == a.as_bytes()) {
                return Ok((path, offset));
            }
        }
        bail!("node {id} has not paged {a} out")
    };
    let (path, offset) = match retry(PAGE_OUT_TIMEOUT, Duration::from_millis(200), find_record).await {
        Ok(found) => found,
        Err(error) => return Ok(Effect::Missing(format!("{error:#}"))),
    };
    let (api, log_offset) = (node.api()?, testbed.read_log(id)?.len());
    let place = flip(&path, offset, &mut SeededRng::new(step.seed))?;
    let is_detected = async || {
        // The log tells corruption from other failures.
        let _ = api.export(&a, true).await;
        let log = testbed.read_log(id)?.split_off(log_offset);
        ensure!(
            log.contains("[cold_damaged]"),
            "flipped {place}; the node did not report it"
        );
        Ok(format!("flipped {place}; the node reported it"))
    };
    let effect = Effect::watch(Duration::ZERO, is_detected).await;
    node.wait_for_repair(Some((shard, a))).await?;
    Ok(effect)
}

/// Cancels a lot on one of the node's shards. The workload's lots stay in memory until their rejections have expired.
async fn finish_a_lot(node: &FaultyNode<'_>, seed: u64) -> Result<(u32, String)> {
    let api = node.testbed.api(&node.testbed.member_ids(), ApiOptions::default())?;
    let api = api.with_token(&api.guest("seller", Role::Seller).await?.token);
    let placement = node.testbed.placement().await?;
    for a in (0..MAX_LOTS).map(|n| format!("rot-{n}-{seed:x}")) {
        let lot = NewAuction {
            id: Some(a.clone()),
            title: "A lot for the cold store".into(),
            currency: "KRW".into(),
            start_price: 1_000,
            duration_ms: 60_000,
            ..NewAuction::default()
        };
        let shard = api.create(&lot).await?.shard;
        api.start(&a).await?;
        api.cancel(&a, "withdrawn").await?;
        if placement.get(&shard).is_some_and(|nodes| nodes.contains(&node.id)) {
            return Ok((shard, a));
        }
    }
    None.context("the node has a replica of no lot")
}

pub(super) fn files(dir: &Path, extension: &str) -> Result<Vec<PathBuf>> {
    let mut paths = entries(dir)?;
    paths.retain(|path| path.extension().is_some_and(|other| other == extension));
    Ok(paths)
}

/// The offsets of a file's contents. Zero bytes may be padding.
fn used_offsets(path: &Path) -> Result<Vec<usize>> {
    let bytes = fs::read(path)?;
    Ok((0..bytes.len()).filter(|at| bytes[*at] != 0).collect())
}

fn flip_in_first_half(dir: &Path, extension: &str, rng: &mut SeededRng) -> Result<Option<String>> {
    let mut candidates = Vec::new();
    for path in files(dir, extension)? {
        let used = used_offsets(&path)?;
        if used.len() >= MIN_CORRUPTED_BYTES {
            candidates.push((path, used[rng.below(used.len() as u64 / 2) as usize]));
        }
    }
    let chosen = rng.pick(&candidates);
    chosen.map(|(path, offset)| flip(path, *offset, rng)).transpose()
}

fn flip_in_tail(wal: &Path, rng: &mut SeededRng) -> Result<Option<String>> {
    for path in files(wal, "seg")?.iter().rev() {
        let used = used_offsets(path)?;
        if let Some(offset) = rng.pick(&used[used.len().saturating_sub(TAIL_BYTES)..]) {
            return flip(path, *offset, rng).map(Some);
        }
    }
    Ok(None)
}

/// A start reads no block, so it would miss a flipped bit, but it checks the length of each pack.
fn truncate_packs(dir: &Path) -> Result<Option<String>> {
    if !dir.exists() {
        return Ok(None);
    }
    let packs = files(dir, "pack")?;
    for path in &packs {
        let file = File::options().write(true).open(path)?;
        file.set_len(file.metadata()?.len() / 2)?;
    }
    Ok((!packs.is_empty()).then(|| format!("the second half of {} packs", packs.len())))
}

/// Flips a bit in place, and says which.
pub(super) fn flip(path: &Path, offset: usize, rng: &mut SeededRng) -> Result<String> {
    let (file, bit) = (File::options().read(true).write(true).open(path)?, rng.below(8));
    let mut byte = [0];
    file.read_exact_at(&mut byte, offset as u64)?;
    file.write_all_at(&[byte[0] ^ (1 << bit)], offset as u64)?;
    let name = path.file_name().unwrap_or_default().display();
    Ok(format!("bit {bit} of byte {offset} in {name}"))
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
        assert_eq!(flip_in_first_half(dir.path(), "seg", &mut rng).unwrap(), None);

        let segment = dir.path().join("wal.seg");
        fs::write(&segment, &contents).unwrap();
        assert!(
            flip_in_first_half(dir.path(), "seg", &mut rng)
                .unwrap()
                .unwrap()
                .ends_with("wal.seg")
        );
        let after = fs::read(segment).unwrap();
        assert_eq!(after[..500].iter().map(|byte| byte.count_zeros()).sum::<u32>(), 1);
        assert_eq!(after[500..], contents[500..]);
    }
}
