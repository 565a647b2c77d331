//! Data loss that random corruption rarely produces. Each test is a minimal WAL that only one recovery check catches.

use super::{
    corruption::{records, unsync_last_batch},
    crash::{TINY, open, open_with},
    model::{ModelState, WalModel},
};
use crate::storage::wal::{
    RecordKind, WalError, WalOptions, WalRecord, WriteOp,
    record::SegmentHeader,
    writer::{Batch, WalWriter},
};
use bytes::Bytes;
use disk::faulty::FaultyDisk;
use std::collections::BTreeMap;

/// Disables the periodic tallies.
const NO_PERIODIC_TALLY: WalOptions = WalOptions {
    tally_bytes: 1 << 20,
    ..TINY
};

fn record(group: u32, kind: RecordKind, n: u64, len: usize) -> WalRecord {
    WalRecord::new(group, kind, n.to_le_bytes().to_vec(), Bytes::from(vec![n as u8; len]))
}

fn commit(writer: &mut WalWriter<FaultyDisk>, batches: Vec<Vec<WalRecord>>, tally_due: bool) {
    let last = batches.len() - 1;
    for (i, records) in batches.into_iter().enumerate() {
        let batch = Batch {
            ops: vec![WriteOp::new(records, None)],
            pending_commits: BTreeMap::new(),
            tally_due: tally_due && i == last,
        };
        writer.commit(batch).unwrap();
    }
    if tally_due {
        let (ops, pending_commits) = (Vec::new(), BTreeMap::new());
        writer
            .commit(Batch {
                ops,
                pending_commits,
                tally_due,
            })
            .unwrap();
    }
}

/// Flips a bit in the first record, other than a checkpoint copy, that matches `is`.
fn flip(disk: &FaultyDisk, is: impl Fn(u32, RecordKind, &[u8]) -> bool) {
    let (path, mut file) = disk.segments().pop().unwrap();
    let all = records(&file);
    let mut meant = all.iter().filter(|r| !r.meta.copy);
    let found = meant
        .find(|r| is(r.group, r.kind, &file[r.payload_start..r.payload_end]))
        .unwrap();
    let at = found.payload_start;
    file[at] ^= 1;
    disk.overwrite(&path, file);
}

fn vote(n: u8) -> impl Fn(u32, RecordKind, &[u8]) -> bool {
    move |group, kind, payload| (group, kind) == (1, RecordKind::Vote) && payload[0] == n
}

fn corrupt_groups(state: &ModelState) -> Vec<u32> {
    let corrupt_groups = state.iter().filter(|(_, of)| of.corrupt);
    corrupt_groups.map(|(group, _)| *group).collect()
}

/// All entries are present and the tally matches, so only the gap in sequence numbers reveals the lost vote.
#[test]
pub(super) fn lost_vote_is_detected_by_sequence_gap() {
    let disk = FaultyDisk::default();
    let (mut writer, _) = open_with(&disk, NO_PERIODIC_TALLY).unwrap();
    let batches = vec![
        vec![
            record(1, RecordKind::ReplicaCreated, 1, 0),
            record(2, RecordKind::ReplicaCreated, 2, 0),
        ],
        vec![record(1, RecordKind::Entry, 0, 10), record(2, RecordKind::Entry, 0, 10)],
        vec![record(1, RecordKind::Vote, 7, 0)],
        vec![record(1, RecordKind::Entry, 1, 10)],
    ];
    commit(&mut writer, batches, true);
    drop(writer);
    let disk = disk.after_process_crash();
    flip(&disk, vote(7));
    let (_, found) = open(&disk).unwrap();
    assert_eq!(corrupt_groups(&found), [1]);
}

/// Corruption that cannot be attributed to a group must prevent the WAL from opening.
#[test]
pub(super) fn corruption_after_the_last_tally_is_refused() {
    let disk = FaultyDisk::default();
    let (mut writer, _) = open_with(&disk, NO_PERIODIC_TALLY).unwrap();
    let batches = vec![
        vec![
            record(1, RecordKind::ReplicaCreated, 1, 0),
            record(2, RecordKind::ReplicaCreated, 2, 0),
        ],
        vec![record(1, RecordKind::Vote, 7, 0)],
        vec![record(2, RecordKind::Vote, 8, 0)],
        vec![record(2, RecordKind::Vote, 9, 0)],
    ];
    commit(&mut writer, batches, false);
    drop(writer);
    let disk = disk.after_process_crash();
    flip(&disk, vote(7));
    let opened = open(&disk).map(|(_, found)| found);
    assert!(matches!(opened, Err(WalError::Corrupt { .. })), "{opened:?}");
}

/// The corrupt flag must outlive the segment in which the vote was lost.
#[test]
pub(super) fn corrupt_flag_outlives_the_corrupt_segment() {
    let disk = FaultyDisk::default();
    let (mut writer, _) = open_with(&disk, NO_PERIODIC_TALLY).unwrap();
    let batches = vec![
        vec![
            record(1, RecordKind::ReplicaCreated, 1, 0),
            record(2, RecordKind::ReplicaCreated, 2, 0),
        ],
        vec![record(1, RecordKind::Vote, 6, 0)],
        vec![record(1, RecordKind::Vote, 7, 0)],
    ];
    commit(&mut writer, batches, true);
    drop(writer);
    let disk = disk.after_process_crash();
    flip(&disk, vote(7));
    let (mut writer, found) = open_with(&disk, NO_PERIODIC_TALLY).unwrap();
    assert_eq!(corrupt_groups(&found), [1]);
    let first = disk.segments()[0].0.clone();
    for n in 0..60 {
        let batch = vec![record(2, RecordKind::Entry, n, 400), record(2, RecordKind::Purge, n, 0)];
        commit(&mut writer, vec![batch], false);
    }
    assert!(
        disk.segments().iter().all(|(path, _)| *path != first),
        "the damaged segment is still there"
    );
    drop(writer);
    let (_, found) = open(&disk.after_process_crash()).unwrap();
    assert_eq!(corrupt_groups(&found), [1]);
}

/// The next checkpoint's copy of the lost record must not pass for the creation of an empty replica.
#[test]
fn lost_replica_creation_is_not_hidden_by_its_checkpoint_copy() {
    let disk = FaultyDisk::default();
    let (mut writer, _) = open_with(&disk, NO_PERIODIC_TALLY).unwrap();
    let batches = vec![
        vec![record(1, RecordKind::ReplicaCreated, 1, 0)],
        vec![record(1, RecordKind::ReplicaCreated, 2, 0)],
        vec![record(1, RecordKind::Entry, 0, 10)],
    ];
    commit(&mut writer, batches, false);
    drop(writer);
    drop(open(&disk).unwrap());
    flip(&disk, |_, kind, payload| {
        kind == RecordKind::ReplicaCreated && payload[0] == 2
    });
    let (_, found) = open(&disk).unwrap();
    assert_eq!(corrupt_groups(&found), [1]);
}

/// Valid records of a torn batch may follow the torn offset. For some length of the next write, the WAL would end
/// exactly at one of them, so recovery must have erased it.
#[test]
pub(super) fn truncated_records_never_reappear() {
    let disk = FaultyDisk::default();
    let (mut writer, _) = open_with(&disk, NO_PERIODIC_TALLY).unwrap();
    let torn = vec![
        record(1, RecordKind::Entry, 0, 700),
        record(1, RecordKind::Entry, 1, 20),
    ];
    commit(
        &mut writer,
        vec![vec![record(1, RecordKind::ReplicaCreated, 1, 0)], torn],
        false,
    );
    drop(writer);
    let disk = disk.after_process_crash();
    unsync_last_batch(&disk, &disk.segments()[0].1);
    flip(&disk, |_, kind, payload| kind == RecordKind::Entry && payload[0] == 0);
    for len in (0..800).step_by(8) {
        let disk = disk.after_process_crash();
        let (mut writer, found) = open_with(&disk, NO_PERIODIC_TALLY).unwrap();
        assert!(found[&1].entries.is_empty(), "the batch was torn: {found:?}");
        let mut model = WalModel::from(found);
        let next = record(2, RecordKind::Vote, 3, len);
        model.submit([next.clone()]);
        commit(&mut writer, vec![vec![next]], false);
        model.ack();
        drop(writer);
        let (_, found) = open(&disk.after_process_crash()).unwrap();
        model.check(&found, &format!("{len} bytes after the truncation"));
    }
}

/// A crash during rotation leaves a blank segment. Recovery must not treat the corrupt one before it as a stray.
#[test]
fn corruption_before_a_blank_segment_affects_one_group() {
    let disk = FaultyDisk::default();
    let (mut writer, _) = open_with(&disk, NO_PERIODIC_TALLY).unwrap();
    let created = vec![
        record(1, RecordKind::ReplicaCreated, 1, 0),
        record(2, RecordKind::ReplicaCreated, 2, 0),
    ];
    let entries = vec![record(1, RecordKind::Entry, 0, 10), record(2, RecordKind::Entry, 0, 10)];
    commit(&mut writer, vec![created, entries], true);
    for n in 1.. {
        if disk.segments().len() > 1 {
            break;
        }
        commit(&mut writer, vec![vec![record(2, RecordKind::Entry, n, 700)]], false);
    }
    drop(writer);
    let disk = disk.after_process_crash();
    let mut segments = disk.segments().into_iter();
    let (first, mut file) = segments.next().unwrap();
    let all = records(&file);
    let lost = all
        .iter()
        .find(|r| (r.group, r.kind) == (1, RecordKind::Entry))
        .unwrap();
    unsync_last_batch(&disk, &file);
    file[lost.payload_start] ^= 1;
    disk.overwrite(&first, file);
    let (next, mut file) = segments.next().unwrap();
    let header = SegmentHeader::parse(&file).unwrap().len();
    file[header..].fill(0);
    disk.overwrite(&next, file);
    let (_, found) = open(&disk).unwrap();
    assert_eq!(corrupt_groups(&found), [1]);
    assert!(found[&2].entries.len() > 1, "{found:?}");
}
