//! Tests of incremental zero-filling, with segments of several chunks.

use crate::storage::wal::{
    RecordKind, Wal, WalOptions, WalRecord,
    record::{SegmentFormat, SegmentHeader, VERSION},
    segment::{Segment, ZERO_FILL_CHUNK as CHUNK},
};
use bytes::Bytes;
use disk::faulty::{DiskFaults, FaultyDisk};
use rand::{SeedableRng as _, rngs::StdRng};
use std::path::Path;

const ENTRY_BYTES: usize = 40_000;

/// Opens the WAL, and returns it with the number of entries that it recovered.
fn open(disk: &FaultyDisk, segment_bytes: u64) -> (Wal, u64) {
    let options = WalOptions {
        segment_bytes,
        ..WalOptions::default()
    };
    let mut entries = 0;
    let mut visit = |_, kind, _: Bytes| {
        entries += u64::from(kind == RecordKind::Entry);
        Ok(())
    };
    let wal = Wal::open_on(disk.clone(), Path::new("/wal"), options, &mut visit).unwrap();
    (wal, entries)
}

async fn append(wal: &Wal, index: u64) -> bool {
    let payload = Bytes::from(vec![7; ENTRY_BYTES]);
    let entry = WalRecord::new(1, RecordKind::Entry, index.to_le_bytes().to_vec(), payload);
    wal.write(vec![entry]).await.is_ok()
}

fn lose_power_after(disk: &FaultyDisk, bytes: u64) {
    disk.set_faults(DiskFaults {
        power_loss_after: Some(bytes),
        ..DiskFaults::default()
    });
}

#[test]
fn only_the_first_batch_in_a_chunk_fills_it() {
    let format = SegmentFormat {
        version: VERSION,
        salt: 0,
    };
    let segment = Segment {
        header: SegmentHeader {
            format,
            seq: 0,
            previous_salt: 0,
            batch: 0,
        },
        file: (),
        capacity: 3 * CHUNK + 100,
    };
    for (offset, len, padding) in [
        (64, 1_000, 0),
        (CHUNK - 10, 10, 0),
        (CHUNK, 10, CHUNK - 10),
        (CHUNK - 10, 30, CHUNK - 20),
        (CHUNK + 20, 30, 0),
        (64, 2 * CHUNK, CHUNK - 64),
        // The last chunk ends with the file.
        (3 * CHUNK - 10, 30, 80),
    ] {
        assert_eq!(segment.padding(offset, len), padding, "{len} bytes at {offset}");
    }
}

#[tokio::test]
async fn a_new_wal_writes_one_chunk_for_each_file() {
    const SEGMENT_BYTES: u64 = 16 * CHUNK;
    let disk = FaultyDisk::default();
    // The current, the next and the reserve file, and one chunk for the records.
    lose_power_after(&disk, 4 * CHUNK);
    let (wal, _) = open(&disk, SEGMENT_BYTES);
    while (disk.durable_bytes() as u64) < 3 * SEGMENT_BYTES {
        assert!(
            !wal.is_degraded(),
            "preallocation wrote more than a chunk for each file"
        );
        tokio::task::yield_now().await;
    }
    assert!(append(&wal, 0).await);
    wal.close();
}

#[tokio::test]
async fn power_loss_while_zero_filling_loses_no_acknowledged_entry() {
    const SEGMENT_BYTES: u64 = 3 * CHUNK + 100;
    for seed in 0..24 {
        let disk = FaultyDisk::default();
        let (wal, _) = open(&disk, SEGMENT_BYTES);
        lose_power_after(&disk, seed * 100_003);
        let mut acknowledged = 0;
        while append(&wal, acknowledged).await {
            acknowledged += 1;
        }
        wal.close();

        let disk = disk.after_power_loss(&mut StdRng::seed_from_u64(seed));
        let (wal, recovered) = open(&disk, SEGMENT_BYTES);
        assert!(
            (acknowledged..=acknowledged + 1).contains(&recovered),
            "seed {seed}: recovered {recovered} of {acknowledged}"
        );
        // These cross a chunk boundary, so zero-filling resumes behind the recovered records.
        for index in recovered..recovered + 8 {
            assert!(append(&wal, index).await);
        }
        wal.close();
        let (wal, entries) = open(&disk, SEGMENT_BYTES);
        wal.close();
        assert_eq!(entries, recovered + 8, "seed {seed}");
    }
}
