//! Corruption tests: torn tails, bit flips, misplaced blocks, and missing or foreign segments.
//!
//! Each test corrupts a valid WAL, either cleanly closed or just killed, and reopens it. Only three outcomes are
//! allowed: the WAL fails to open; it reports some groups as corrupt and recovers the others exactly; or, for a torn
//! tail, it loses only records of the last batch.

use super::{
    crash::{DIR, TINY, commit_random_batch, open, open_with},
    model::{ModelState, OpGenerator, WalModel},
};
use crate::storage::wal::{
    WalError, WalOptions,
    record::{self, ParsedRecord, RecordKind, SegmentHeader},
    segment::durable_end::{self, WalPosition},
    writer::Batch,
};
use disk::faulty::FaultyDisk;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
};

pub(super) const GROUPS: u32 = 6;
const BLOCK: usize = 4096;

pub(super) struct TestWal {
    pub(super) disk: FaultyDisk,
    pub(super) state: ModelState,
    /// The acknowledged state and the segment files after each batch.
    history: Vec<(ModelState, Vec<(PathBuf, Vec<u8>)>)>,
}

/// Builds a WAL from random batches. `clean_shutdown` adds the final tally of a clean shutdown.
fn build_wal(seed: u64, batches: usize, clean_shutdown: bool) -> TestWal {
    build_wal_with(seed, batches, clean_shutdown, TINY.segment_bytes)
}

pub(super) fn build_wal_with(seed: u64, batches: usize, clean_shutdown: bool, segment_bytes: u64) -> TestWal {
    let mut rng = StdRng::seed_from_u64(seed);
    let disk = FaultyDisk::default();
    let options = WalOptions { segment_bytes, ..TINY };
    let (mut writer, found) = open_with(&disk, options).unwrap();
    let (mut model, mut generator) = (WalModel::from(found.clone()), OpGenerator::new(found));
    let mut history = Vec::new();
    for _ in 0..batches {
        assert!(commit_random_batch(
            &mut writer,
            &mut rng,
            &mut generator,
            &mut model,
            GROUPS
        ));
        history.push((model.acknowledged(), disk.segments()));
    }
    if clean_shutdown {
        let (ops, pending_commits) = (Vec::new(), BTreeMap::new());
        writer
            .commit(Batch {
                ops,
                pending_commits,
                tally_due: true,
            })
            .unwrap();
    }
    drop(writer);
    TestWal {
        disk: disk.after_process_crash(),
        state: model.acknowledged(),
        history,
    }
}

/// The records of a segment.
pub(super) fn records(file: &[u8]) -> Vec<ParsedRecord> {
    let header = SegmentHeader::parse(file).unwrap();
    let (mut at, mut out) = (header.len(), Vec::new());
    while let Some(found) = record::parse(file, at, header.format) {
        at = found.next_offset();
        out.push(found);
    }
    out
}

/// Moves the durable end before the last batch of `segment`, where a crash during that batch leaves it.
pub(super) fn unsync_last_batch(disk: &FaultyDisk, segment: &[u8]) {
    let all = records(segment);
    let last = all.last().unwrap().meta.batch;
    let position = WalPosition {
        segment: SegmentHeader::parse(segment).unwrap().seq,
        offset: all.iter().find(|found| found.meta.batch == last).unwrap().offset as u64,
    };
    disk.overwrite(
        &PathBuf::from(DIR).join(durable_end::FILE_NAME),
        position.encode().to_vec(),
    );
}

/// Counts the outcomes of opening corrupted WALs.
#[derive(Default, Debug)]
pub(super) struct Outcomes {
    refused: usize,
    /// The WAL opened and reported corrupt groups.
    corrupt: usize,
    intact: usize,
}

impl Outcomes {
    /// Opens `disk`, compares the intact groups with the acknowledged `state` and returns the corrupt ones.
    pub(super) fn check(&mut self, disk: &FaultyDisk, state: &ModelState, what: &str) -> BTreeSet<u32> {
        match open(disk) {
            Err(WalError::Corrupt { .. }) => {
                self.refused += 1;
                BTreeSet::new()
            }
            Err(other) => panic!("{what}: {other}"),
            Ok((_, found)) => {
                let corrupt: BTreeSet<u32> = found
                    .iter()
                    .filter(|(_, of)| of.corrupt)
                    .map(|(group, _)| *group)
                    .collect();
                for group in state
                    .keys()
                    .chain(found.keys())
                    .filter(|group| !corrupt.contains(group))
                {
                    assert_eq!(
                        state.get(group),
                        found.get(group),
                        "{what}: group {group}, not reported as corrupt"
                    );
                }
                if corrupt.is_empty() {
                    self.intact += 1;
                } else {
                    self.corrupt += 1;
                    if self.corrupt.is_multiple_of(8) {
                        check_second_recovery(disk, state, &corrupt, what);
                    }
                }
                corrupt
            }
        }
    }
}

/// Checks that a second recovery reports the same corrupt groups and keeps the others intact.
fn check_second_recovery(disk: &FaultyDisk, state: &ModelState, corrupt: &BTreeSet<u32>, what: &str) {
    let (_, found) = open(&disk.after_process_crash()).unwrap_or_else(|error| panic!("{what}, again: {error}"));
    for (group, of) in &found {
        assert_eq!(of.corrupt, corrupt.contains(group), "{what}, again: group {group}");
        if !of.corrupt {
            assert_eq!(state.get(group), Some(of), "{what}, again: group {group}");
        }
    }
}

#[test]
fn torn_tail_is_truncated_at_every_byte() {
    for seed in 0..4 {
        let log = build_wal(seed, 6, false);
        let (path, file) = log.disk.segments().pop().unwrap();
        let all = records(&file);
        let last = all.last().unwrap().meta.batch;
        let from = all.iter().find(|found| found.meta.batch == last).unwrap().offset;
        let to = all.last().unwrap().next_offset();
        unsync_last_batch(&log.disk, &file);
        // A batch with only a tally changes no group's state.
        let changes_state = all
            .iter()
            .any(|found| found.meta.batch == last && found.kind.belongs_to_group());
        let before = &log.history[log.history.len() - 1 - usize::from(changes_state)].0;
        for torn in ["shorter", "zeros", "garbage", "hole"] {
            for at in from..to {
                let mut torn_file = file.clone();
                match torn {
                    "shorter" => torn_file.truncate(at),
                    "zeros" => torn_file[at..].fill(0),
                    "garbage" => torn_file[at..to]
                        .iter_mut()
                        .for_each(|byte| *byte = byte.wrapping_add(1)),
                    _ => torn_file[from..at].fill(0),
                }
                let disk = log.disk.after_process_crash();
                disk.overwrite(&path, torn_file);
                let what = format!("seed {seed}, {torn} at {at} of {from}..{to}");
                let (mut writer, found) = open(&disk).unwrap_or_else(|error| panic!("{what}: {error}"));
                // Any prefix of the last batch may survive. All earlier batches must.
                let mut kept = before.clone();
                let mut states = vec![kept.clone()];
                for found in all.iter().filter(|found| found.meta.batch == last) {
                    super::model::apply(
                        &mut kept,
                        found.group,
                        found.kind,
                        &file[found.payload_start..found.payload_end],
                    );
                    states.push(kept.clone());
                }
                assert!(states.contains(&found), "{what}: {found:?}");
                // Writes after the truncation must survive the next recovery too.
                let (mut model, mut generator) = (WalModel::from(found.clone()), OpGenerator::new(found));
                assert!(commit_random_batch(
                    &mut writer,
                    &mut StdRng::seed_from_u64(seed),
                    &mut generator,
                    &mut model,
                    GROUPS
                ));
                let (_, found) =
                    open(&disk.after_process_crash()).unwrap_or_else(|error| panic!("{what}, again: {error}"));
                model.check(&found, &what);
            }
        }
    }
}

/// Flips one bit in each byte of each segment. A corrupt record affects at most its own group, and a record without a
/// group affects none.
#[test]
fn bit_flip_corrupts_only_the_group_that_owns_the_record() {
    let log = build_wal_with(11, 7, true, 1800);
    let files = log.disk.segments();
    assert!(files.len() >= 3, "{} segments", files.len());
    let mut outcomes = Outcomes::default();
    for (path, file) in &files {
        let all = records(file);
        let end = all.last().unwrap().next_offset();
        for at in 0..(end + 64).min(file.len()) {
            let disk = log.disk.after_process_crash();
            let mut flipped = file.clone();
            flipped[at] ^= 1 << (at % 8);
            disk.overwrite(path, flipped);
            let what = format!("{} byte {at}", path.display());
            let corrupt = outcomes.check(&disk, &log.state, &what);
            let touched = all.iter().find(|found| (found.offset..found.payload_end).contains(&at));
            let owner = touched
                .filter(|found| found.kind.belongs_to_group())
                .map(|found| found.group);
            if at >= all[0].offset {
                assert!(
                    corrupt.iter().all(|group| Some(*group) == owner),
                    "{what} of {owner:?} corrupted {corrupt:?}"
                );
            }
        }
    }
    let Outcomes {
        refused,
        corrupt,
        intact,
    } = outcomes;
    assert!(
        corrupt > 1000 && intact > 100,
        "{corrupt} corrupt, {refused} refused, {intact} intact"
    );
    assert!(
        refused < corrupt / 2,
        "most flips must leave the other groups usable: {corrupt} corrupt, {refused} refused"
    );
}

#[test]
fn swapped_zeroed_and_duplicated_blocks_are_detected() {
    let log = build_wal(23, 60, true);
    let files = log.disk.segments();
    let places: Vec<(usize, usize)> = (0..files.len())
        .flat_map(|i| (0..files[i].1.len().div_ceil(BLOCK)).map(move |block| (i, block * BLOCK)))
        .collect();
    let block = |(i, at): (usize, usize)| {
        let file = &files[i].1;
        file[at..(at + BLOCK).min(file.len())].to_vec()
    };
    let put = |disk: &FaultyDisk, (i, at): (usize, usize), bytes: &[u8]| {
        let files = disk.segments();
        let (path, mut file) = files[i].clone();
        let n = bytes.len().min(file.len() - at);
        file[at..at + n].copy_from_slice(&bytes[..n]);
        disk.overwrite(&path, file);
    };
    let mut outcomes = Outcomes::default();
    for &to in &places {
        for &from in &places {
            let disk = log.disk.after_process_crash();
            put(&disk, to, &block(from));
            outcomes.check(
                &disk.after_process_crash(),
                &log.state,
                &format!("block {from:?} also at {to:?}"),
            );
            put(&disk, from, &block(to));
            outcomes.check(&disk, &log.state, &format!("blocks {from:?} and {to:?} swapped"));
        }
        let disk = log.disk.after_process_crash();
        put(&disk, to, &[0; BLOCK]);
        outcomes.check(&disk, &log.state, &format!("block {to:?} zeroed"));
    }
    assert!(outcomes.corrupt > 0 && outcomes.refused > 0, "{outcomes:?}");
}

#[test]
fn stale_segment_is_detected_or_harmless() {
    let log = build_wal(37, 120, true);
    let now = log.disk.segments();
    let mut outcomes = Outcomes::default();
    for (step, (_, files)) in log.history.iter().enumerate().step_by(3) {
        for (path, file) in files {
            let disk = log.disk.after_process_crash();
            disk.overwrite(path, file.clone());
            let corrupt = outcomes.check(&disk, &log.state, &format!("{} of step {step}", path.display()));
            if !now.iter().any(|(present, _)| present == path) {
                assert!(corrupt.is_empty(), "{} isn't needed", path.display());
            }
        }
    }
    assert!(outcomes.intact > 0, "{outcomes:?}");
}

#[test]
fn missing_segment_is_detected() {
    let log = build_wal(41, 60, true);
    let files = log.disk.segments();
    assert!(files.len() >= 3, "{} segments", files.len());
    for (i, (path, _)) in files.iter().enumerate() {
        let disk = log.disk.after_process_crash();
        disk.delete_file(path);
        let mut outcomes = Outcomes::default();
        let corrupt = outcomes.check(&disk, &log.state, &format!("{} is gone", path.display()));
        assert!(
            outcomes.refused == 1 || !corrupt.is_empty(),
            "{} went unnoticed",
            path.display()
        );
        assert_eq!(
            outcomes.refused == 1,
            i + 1 == files.len(),
            "only the loss of the last segment cannot be attributed"
        );
    }
}

/// The foreign segment has the same number, as one from an earlier WAL in this directory or from another node could.
#[test]
fn segment_of_another_wal_is_refused() {
    let (log, other) = (build_wal(41, 60, true), build_wal(43, 60, true));
    let theirs = other.disk.segments();
    for (path, _) in log.disk.segments() {
        let Some((_, file)) = theirs.iter().find(|(name, _)| *name == path) else {
            continue;
        };
        let disk = log.disk.after_process_crash();
        disk.overwrite(&path, file.clone());
        let opened = open(&disk).map(drop);
        assert!(matches!(opened, Err(WalError::Corrupt { .. })), "{}", path.display());
    }
}

/// Recreating the replica under a new id clears the corrupt flag and the old entries.
#[test]
fn new_replica_id_clears_the_corrupt_flag() {
    let log = build_wal(11, 60, true);
    let (path, file) = log.disk.segments().pop().unwrap();
    let all = records(&file);
    let victim = all.iter().find(|found| found.kind == RecordKind::Entry).unwrap();
    let mut flipped = file;
    flipped[victim.payload_start] ^= 1;
    log.disk.overwrite(&path, flipped);
    let (mut writer, found) = open(&log.disk).unwrap();
    assert!(found[&victim.group].corrupt);
    let created = record::WalRecord::new(
        victim.group,
        RecordKind::ReplicaCreated,
        999u64.to_le_bytes().to_vec(),
        bytes::Bytes::new(),
    );
    let ops = vec![crate::storage::wal::WriteOp::new(vec![created], None)];
    let pending_commits = BTreeMap::new();
    writer
        .commit(Batch {
            ops,
            pending_commits,
            tally_due: false,
        })
        .unwrap();
    let (_, found) = open(&log.disk.after_process_crash()).unwrap();
    assert!(!found[&victim.group].corrupt && found[&victim.group].entries.is_empty());
}

/// A format 1 WAL is recovered and then continued in format 2.
#[test]
fn format_1_wal_continues_in_format_2() {
    let format = record::SegmentFormat { version: 1, salt: 77 };
    let header = SegmentHeader {
        format,
        seq: 1,
        previous_salt: 0,
        batch: 0,
    };
    let mut file = header.encode();
    let mut model = WalModel::default();
    let mut rng = StdRng::seed_from_u64(5);
    let mut generator = OpGenerator::new(ModelState::new());
    for n in 1..20 {
        let (records, _) = generator.next(&mut rng, 3);
        for (i, record) in records.iter().enumerate() {
            let meta = record::RecordMeta {
                batch: n,
                last: i + 1 == records.len(),
                copy: false,
                group_seq: 0,
            };
            let mut bytes = Vec::new();
            record.encode(&mut bytes, file.len(), format, meta);
            file.extend(bytes);
        }
        model.submit(records);
        model.ack();
    }
    file.resize(file.len() + rng.random_range(100..2000), 0);
    let disk = FaultyDisk::default();
    disk.overwrite(&PathBuf::from(DIR).join("wal-0000000000000001.seg"), file);
    let (mut writer, found) = open(&disk).unwrap();
    model.check(&found, "the format 1 WAL");
    for _ in 0..40 {
        assert!(commit_random_batch(
            &mut writer,
            &mut rng,
            &mut generator,
            &mut model,
            3
        ));
    }
    let (_, found) = open(&disk.after_process_crash()).unwrap();
    model.check(&found, "the format 1 WAL, continued");
}

/// Corrupts several random ranges at once, anywhere before the last batch.
#[test]
fn random_corruption_is_detected() {
    let mut outcomes = Outcomes::default();
    match std::env::var("WAL_SEED") {
        Ok(seed) => corrupt_random_ranges(seed.parse().expect("WAL_SEED is a number"), &mut outcomes),
        Err(_) => {
            for seed in testkit::seeds::fixed_and_varied(150) {
                corrupt_random_ranges(seed, &mut outcomes);
            }
            assert!(outcomes.corrupt > 30 && outcomes.refused > 0, "{outcomes:?}");
        }
    }
}

fn corrupt_random_ranges(seed: u64, outcomes: &mut Outcomes) {
    let log = build_wal_with(seed % 7, 40, true, 4096);
    let mut rng = StdRng::seed_from_u64(seed);
    let disk = log.disk.after_process_crash();
    for _ in 0..rng.random_range(1..4) {
        let files = disk.segments();
        let i = rng.random_range(0..files.len());
        let (path, mut file) = files[i].clone();
        let end = match i + 1 == files.len() {
            true => records(&log.disk.segments()[i].1).last().unwrap().offset,
            false => file.len(),
        };
        let from = rng.random_range(0..end);
        let to = (from + [1, 8, 100, 600][rng.random_range(0..4)]).min(end);
        match rng.random_range(0..3) {
            0 => file[from..to].fill(0),
            1 => file[from..to].iter_mut().for_each(|byte| *byte = rng.random()),
            _ => {
                let (_, other) = &files[rng.random_range(0..files.len())];
                let n = (to - from).min(other.len());
                file[from..from + n].copy_from_slice(&other[..n]);
            }
        }
        disk.overwrite(&path, file);
    }
    outcomes.check(
        &disk,
        &log.state,
        &format!("replay: WAL_SEED={seed} cargo test -p raft-store --lib random_corruption_is_detected"),
    );
}
