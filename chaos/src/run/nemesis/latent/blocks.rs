//! Finds blocks in pack files, and damages them. A pack is a sequence of zstd frames, one for each block.

use crate::run::nemesis::corruption::{files, flip};
use anyhow::{Result, ensure};
use client::SeededRng;
use std::{
    collections::BTreeSet,
    fs,
    ops::Range,
    path::{Path, PathBuf},
};

const FRAME_MAGIC: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];
/// Index blocks are smaller, and so are leaves that hold no incompressible text.
const MIN_LEAF_BYTES: usize = 3_000;
/// Enough that each node's third has a block that no later merge has replaced.
const MIN_SHARED_LEAVES: usize = 45;

fn frames(pack: &[u8]) -> Vec<Range<usize>> {
    let starts: Vec<usize> = (0..pack.len())
        .filter(|at| pack[*at..].starts_with(&FRAME_MAGIC))
        .collect();
    let ends = starts.iter().copied().skip(1).chain([pack.len()]);
    starts.iter().zip(ends).map(|(start, end)| *start..end).collect()
}

/// The leaves that are byte for byte the same in all `dirs`. Block boundaries depend only on the contents, so most are.
pub(super) fn shared_leaves(dirs: &[PathBuf]) -> Result<BTreeSet<Vec<u8>>> {
    let mut shared: Option<BTreeSet<Vec<u8>>> = None;
    for dir in dirs {
        let mut leaves = BTreeSet::new();
        for path in files(dir, "pack")? {
            let pack = fs::read(path)?;
            let large = frames(&pack).into_iter().filter(|frame| frame.len() >= MIN_LEAF_BYTES);
            leaves.extend(large.map(|frame| pack[frame].to_vec()));
        }
        leaves.retain(|leaf| shared.as_ref().is_none_or(|shared| shared.contains(leaf)));
        shared = Some(leaves);
    }
    let shared = shared.unwrap_or_default();
    ensure!(
        shared.len() >= MIN_SHARED_LEAVES,
        "the replicas share only {} leaves",
        shared.len()
    );
    Ok(shared)
}

/// Flips one bit in every copy of these leaves in `dir`, and returns their number.
pub(super) fn flip_each(dir: &Path, leaves: &[&Vec<u8>], rng: &mut SeededRng) -> Result<usize> {
    let mut flipped = 0;
    for path in files(dir, "pack")? {
        let pack = fs::read(&path)?;
        for frame in frames(&pack) {
            if leaves.iter().any(|leaf| **leaf == pack[frame.clone()]) {
                flip(&path, frame.start.midpoint(frame.end), rng)?;
                flipped += 1;
            }
        }
    }
    ensure!(flipped > 0, "{} has none of the chosen blocks", dir.display());
    Ok(flipped)
}
