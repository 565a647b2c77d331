//! WAL tests on real files: recovery, segment rotation and deletion, failures, and golden bytes of the format.

mod bad_sectors;
mod corruption;
mod crash;
mod data_loss;
mod disk_faults;
mod model;
mod mutants;
mod unused_space;
mod verdicts;
mod zero_fill;

use super::{
    RecordKind, Wal, WalError, WalOptions, WalRecord, WriteOp,
    record::{self, RecordMeta, SegmentFormat, SegmentHeader},
};
use bytes::Bytes;
use std::path::{Path, PathBuf};

const SMALL: WalOptions = WalOptions {
    segment_bytes: 4096,
    segments_soft: 2,
    queue: 16,
    batch_bytes: 1024,
    tally_bytes: 1000,
    preallocate: false,
    reserve_segments: 0,
    low_water_bytes: 0,
};

/// A record as recovery reports it.
type ReplayedRecord = (u32, RecordKind, Vec<u8>);

fn entry(group: u32, index: u64, body: &[u8]) -> WalRecord {
    WalRecord::new(
        group,
        RecordKind::Entry,
        index.to_le_bytes().to_vec(),
        Bytes::copy_from_slice(body),
    )
}

fn replayed(record: &WalRecord) -> ReplayedRecord {
    (
        record.group,
        record.kind,
        [&record.prefix[..], &record.body[..]].concat(),
    )
}

fn open(dir: &Path, options: WalOptions) -> Result<(Wal, Vec<ReplayedRecord>), WalError> {
    let mut all = Vec::new();
    let mut visit = |group, kind, payload: Bytes| {
        all.push((group, kind, payload.to_vec()));
        Ok(())
    };
    let wal = Wal::open(dir, options, &mut visit)?;
    Ok((wal, all))
}

/// Writes each list of records as a separate batch.
async fn fill(dir: &Path, options: WalOptions, batches: &[Vec<WalRecord>]) {
    let (wal, _) = open(dir, options).unwrap();
    for batch in batches {
        wal.write(batch.clone()).await.unwrap();
    }
    wal.close();
}

fn segments(dir: &Path) -> Vec<PathBuf> {
    let mut paths: Vec<_> = std::fs::read_dir(dir)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .collect();
    paths.retain(|path| path.extension().is_some_and(|e| e == "seg"));
    paths.sort();
    paths
}

#[tokio::test]
async fn segments_replay_in_order_and_checkpoints_carry_metadata() {
    let dir = tempfile::tempdir().unwrap();
    let vote = WalRecord::new(1, RecordKind::Vote, b"vote".to_vec(), Bytes::new());
    let mut batches = vec![vec![vote.clone()]];
    batches.extend((0..40).map(|i| vec![entry(1, i, &[i as u8; 300])]));
    fill(dir.path(), SMALL, &batches).await;
    assert!(segments(dir.path()).len() > 2);
    let (wal, found) = open(dir.path(), SMALL).unwrap();
    wal.close();
    let entries: Vec<&ReplayedRecord> = found.iter().filter(|(_, kind, _)| *kind == RecordKind::Entry).collect();
    let expected: Vec<ReplayedRecord> = batches[1..].iter().map(|batch| replayed(&batch[0])).collect();
    assert_eq!(entries, expected.iter().collect::<Vec<_>>());
    assert!(
        found.iter().filter(|t| **t == replayed(&vote)).count() > 1,
        "each segment repeats the vote"
    );
}

#[tokio::test]
async fn a_retired_segment_is_deleted_only_after_its_last_live_entry() {
    let dir = tempfile::tempdir().unwrap();
    let (wal, _) = open(dir.path(), SMALL).unwrap();
    let vote = WalRecord::new(1, RecordKind::Vote, b"vote".to_vec(), Bytes::new());
    wal.write(vec![vote.clone(), entry(1, 0, b"erased")]).await.unwrap();
    wal.retire_segments().await.unwrap();
    wal.write(vec![entry(1, 1, b"kept")]).await.unwrap();
    assert_eq!((wal.has_retired_segments(), segments(dir.path()).len()), (true, 2));
    let purge = WalRecord::new(1, RecordKind::Purge, 0u64.to_le_bytes().to_vec(), Bytes::new());
    wal.write(vec![purge]).await.unwrap();
    wal.close();
    assert_eq!((wal.has_retired_segments(), segments(dir.path()).len()), (false, 1));
    let (wal, found) = open(dir.path(), SMALL).unwrap();
    wal.close();
    assert!(found.contains(&replayed(&vote)) && found.contains(&replayed(&entry(1, 1, b"kept"))));
}

#[tokio::test]
async fn segments_without_live_entries_are_deleted() {
    let dir = tempfile::tempdir().unwrap();
    let (wal, _) = open(dir.path(), SMALL).unwrap();
    let vote = WalRecord::new(2, RecordKind::Vote, b"vote".to_vec(), Bytes::new());
    wal.write(vec![vote.clone(), entry(2, 0, b"idle group")]).await.unwrap();
    for i in 0..40 {
        wal.write(vec![entry(1, i, &[1; 300])]).await.unwrap();
    }
    let purge = WalRecord::new(1, RecordKind::Purge, 39u64.to_le_bytes().to_vec(), Bytes::new());
    wal.write(vec![purge]).await.unwrap();
    wal.write(vec![entry(1, 40, b"on")]).await.unwrap();
    assert_eq!(wal.pinning_groups(), vec![2], "the idle group holds the first segment");
    let permit = wal.reserve().await.unwrap();
    wal.push(
        permit,
        WriteOp {
            rewrites_group: Some(2),
            ..WriteOp::new(vec![entry(2, 0, b"idle group")], None)
        },
    );
    wal.write(vec![entry(1, 41, b"on")]).await.unwrap();
    wal.write(vec![entry(1, 42, b"on")]).await.unwrap();
    wal.close();
    assert_eq!(segments(dir.path()).len(), 1, "only the newest is left");
    let (wal, found) = open(dir.path(), SMALL).unwrap();
    wal.close();
    for kept in [
        replayed(&vote),
        replayed(&entry(2, 0, b"idle group")),
        replayed(&entry(1, 42, b"on")),
    ] {
        assert!(found.contains(&kept), "{kept:?} is gone");
    }
}

#[tokio::test]
async fn oversized_batch_gets_its_own_segment() {
    let dir = tempfile::tempdir().unwrap();
    let long = entry(1, 0, &[5; 20_000]);
    fill(dir.path(), SMALL, &[vec![long.clone()], vec![entry(1, 1, b"next")]]).await;
    let (wal, found) = open(dir.path(), SMALL).unwrap();
    wal.close();
    assert_eq!(found, vec![replayed(&long), replayed(&entry(1, 1, b"next"))]);
}

#[tokio::test]
async fn lazy_commit_is_written_with_the_next_batch_or_at_close() {
    let commit = |n: u64| WalRecord::new(1, RecordKind::Commit, n.to_le_bytes().to_vec(), Bytes::new());
    let dir = tempfile::tempdir().unwrap();
    let (wal, _) = open(dir.path(), SMALL).unwrap();
    wal.push_lazy(commit(1));
    wal.push_lazy(commit(2));
    wal.write(vec![entry(1, 0, b"x")]).await.unwrap();
    wal.push_lazy(commit(3));
    wal.close();
    let (wal, found) = open(dir.path(), SMALL).unwrap();
    wal.close();
    assert_eq!(
        found,
        vec![replayed(&entry(1, 0, b"x")), replayed(&commit(2)), replayed(&commit(3))]
    );
}

#[tokio::test]
async fn writes_fail_after_close() {
    let dir = tempfile::tempdir().unwrap();
    let (wal, _) = open(dir.path(), SMALL).unwrap();
    wal.close();
    assert!(wal.write(vec![entry(1, 0, b"late")]).await.is_err());
}

/// After one disk error the WAL stops: writes fail without a retry, and `failed` gives the cause.
#[tokio::test]
async fn disk_error_stops_the_wal() {
    let dir = tempfile::tempdir().unwrap();
    let (wal, _) = open(dir.path(), SMALL).unwrap();
    wal.write(vec![entry(1, 0, b"kept")]).await.unwrap();
    let mut failed = wal.failed();
    assert_eq!(*failed.borrow_and_update(), None);
    // Without its directory, the WAL cannot create the next segment.
    std::fs::remove_dir_all(dir.path()).unwrap();
    assert!(wal.write(vec![entry(1, 1, &[1; 5000])]).await.is_err());
    failed.changed().await.unwrap();
    assert!(failed.borrow().is_some());
    std::fs::create_dir(dir.path()).unwrap();
    assert!(
        wal.write(vec![entry(1, 1, b"again")]).await.is_err(),
        "a failed WAL must not accept writes"
    );
}

#[tokio::test]
async fn preallocated_segments_replay_the_same_records() {
    let dir = tempfile::tempdir().unwrap();
    let batches: Vec<Vec<WalRecord>> = (0..40).map(|i| vec![entry(1, i, &[i as u8; 300])]).collect();
    fill(
        dir.path(),
        WalOptions {
            preallocate: true,
            ..SMALL
        },
        &batches,
    )
    .await;
    let (wal, found) = open(dir.path(), SMALL).unwrap();
    wal.close();
    assert_eq!(
        found,
        batches.iter().map(|batch| replayed(&batch[0])).collect::<Vec<_>>()
    );
}

/// A record is invalid at any other offset and in any other segment, which detects misdirected disk writes.
#[test]
fn record_is_valid_only_at_its_own_offset_and_segment() {
    let format = SegmentFormat { version: 2, salt: 5 };
    let meta = RecordMeta {
        batch: 1,
        last: true,
        copy: false,
        group_seq: 1,
    };
    let mut out = Vec::new();
    entry(1, 2, b"here").encode(&mut out, 0, format, meta);
    assert!(record::parse(&out, 0, format).is_some());
    let moved = [vec![0; 4096], out.clone()].concat();
    assert!(
        record::parse(&moved, 4096, format).is_none(),
        "elsewhere in the same segment"
    );
    assert!(
        record::parse(&out, 0, SegmentFormat { salt: 6, ..format }).is_none(),
        "in another segment"
    );
}

/// Pins WAL format 2. Changing these bytes requires a new format version, and the old one must stay readable.
#[test]
fn golden_bytes_of_a_record_and_a_header() {
    let mut out = Vec::new();
    let format = SegmentFormat {
        version: 2,
        salt: 0x1122_3344_5566_7788,
    };
    let meta = RecordMeta {
        batch: 9,
        last: true,
        copy: false,
        group_seq: 5,
    };
    entry(7, 0x0102, b"lamp").encode(&mut out, 64, format, meta);
    let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    assert_eq!(
        hex(&out),
        "0c000000ac8cdb7209000000000000000700000001010000050000000000000002010000000000006c616d7000000000"
    );
    let header = SegmentHeader {
        format,
        seq: 3,
        previous_salt: 0x0a0b,
        batch: 0x0c,
    };
    assert_eq!(
        hex(&header.encode()),
        "5255534857414c02030000000000000088776655443322110b0a0000000000000c0000000000000083d2713600000000"
    );
}

/// Bytes written by a format 1 build must stay readable.
#[test]
fn golden_bytes_of_format_1_are_read() {
    let bytes = |hex: &str| -> Vec<u8> {
        let digit = |i| u8::from_str_radix(&hex[i..i + 2], 16).unwrap();
        (0..hex.len()).step_by(2).map(digit).collect()
    };
    let mut file = bytes("5255534857414c010300000000000000887766554433221143cffe5f00000000");
    file.extend(bytes(
        "0c0000006bb216530900000000000000070000000101000002010000000000006c616d7000000000",
    ));
    let header = SegmentHeader::parse(&file).unwrap();
    assert_eq!(
        (header.format.version, header.seq, header.format.salt),
        (1, 3, 0x1122_3344_5566_7788)
    );
    let found = record::parse(&file, header.len(), header.format).unwrap();
    let RecordMeta {
        batch,
        last,
        copy,
        group_seq,
    } = found.meta;
    assert_eq!(
        (found.group, found.kind, batch, last, copy, group_seq),
        (7, RecordKind::Entry, 9, true, false, 0)
    );
    assert_eq!(
        &file[found.payload_start..found.payload_end],
        b"\x02\x01\0\0\0\0\0\0lamp"
    );
    let mut again = Vec::new();
    entry(7, 0x0102, b"lamp").encode(&mut again, 32, header.format, found.meta);
    assert_eq!(again, file[32..], "a format 1 segment is written in format 1");
}
