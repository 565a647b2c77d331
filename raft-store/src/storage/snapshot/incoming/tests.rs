//! Snapshot transfers under interruption, corruption and a full disk end with an identical file or with none.

use super::{ChunkError, IncomingSnapshot, SnapshotId};
use crate::storage::snapshot::{SnapshotDir, SnapshotFile, tests::parts};
use disk::{
    AnyDisk, Disk as _,
    faulty::{DiskFaults, FaultyDisk},
};
use rand::{SeedableRng, rngs::StdRng};
use std::path::Path;

const DIR: &str = "/snapshots";
const CHUNK_LEN: usize = 64;

/// The bytes of a snapshot file at `index`.
fn file(index: u64) -> Vec<u8> {
    parts(index, 1_000).concat()
}

fn id(file: &[u8], index: u64) -> SnapshotId {
    SnapshotId {
        group: 7,
        index,
        size: file.len() as u64,
        crc32c: u32::from_le_bytes(*file[24..].first_chunk().unwrap()),
    }
}

fn open(disk: &FaultyDisk, id: SnapshotId) -> IncomingSnapshot<FaultyDisk> {
    IncomingSnapshot::open(disk.clone(), Path::new(DIR), id).unwrap()
}

/// Sends at most `chunks` chunks, starting at the receiver's offset.
fn send(incoming: &mut IncomingSnapshot<FaultyDisk>, file: &[u8], chunks: usize) -> Result<(), ChunkError> {
    for _ in 0..chunks {
        let at = incoming.received() as usize;
        let chunk = &file[at..(at + CHUNK_LEN).min(file.len())];
        if chunk.is_empty() {
            break;
        }
        incoming.append_chunk(at as u64, crc32c::crc32c(chunk), chunk)?;
    }
    Ok(())
}

/// Finishes and installs the transfer, then checks the installed file.
fn finish_and_install(disk: &FaultyDisk, incoming: IncomingSnapshot<FaultyDisk>, file: &[u8]) {
    let (_, stored) = incoming.finish().unwrap();
    let dir = SnapshotDir {
        disk: AnyDisk::Os,
        dir: DIR.into(),
    };
    let target = SnapshotFile::new(&dir, 7);
    target.install_on(disk, &stored.path).unwrap();
    let (_, stored) = target.read_from(disk).unwrap().unwrap();
    assert_eq!(stored.read_chunk(0, file.len()).unwrap(), file);
    assert_eq!(disk.file_count(), 1, "nothing else is left");
}

const ALL: usize = usize::MAX;

#[test]
fn transfer_resumes_after_interruption_at_every_chunk() {
    let file = file(3);
    let chunks = file.len().div_ceil(CHUNK_LEN);
    for cut in 0..=chunks {
        for again in cut..=chunks {
            let disk = FaultyDisk::default();
            send(&mut open(&disk, id(&file, 3)), &file, cut).unwrap();
            // Resume on a new connection, possibly from a new leader.
            let mut second = open(&disk, id(&file, 3));
            assert_eq!(
                second.received(),
                (cut * CHUNK_LEN).min(file.len()) as u64,
                "cut at {cut}"
            );
            send(&mut second, &file, again - cut).unwrap();
            drop(second);
            // Resume after the receiver was killed.
            let disk = disk.after_process_crash();
            let mut third = open(&disk, id(&file, 3));
            assert_eq!(
                third.received(),
                (again * CHUNK_LEN).min(file.len()) as u64,
                "cut at {again}"
            );
            send(&mut third, &file, ALL).unwrap();
            finish_and_install(&disk, third, &file);
        }
    }
}

#[test]
fn different_snapshot_restarts_the_transfer() {
    let (old, new) = (file(3), file(4));
    let disk = FaultyDisk::default();
    send(&mut open(&disk, id(&old, 3)), &old, 5).unwrap();
    let mut incoming = open(&disk, id(&new, 4));
    assert_eq!(incoming.received(), 0);
    send(&mut incoming, &new, ALL).unwrap();
    finish_and_install(&disk, incoming, &new);
}

#[test]
fn corrupt_chunk_is_refused_and_can_be_resent() {
    let file = file(3);
    for chunk in 0..file.len().div_ceil(CHUNK_LEN) {
        let disk = FaultyDisk::default();
        let mut incoming = open(&disk, id(&file, 3));
        send(&mut incoming, &file, chunk).unwrap();
        let at = incoming.received() as usize;
        let right = &file[at..(at + CHUNK_LEN).min(file.len())];
        let mut wrong = right.to_vec();
        wrong[chunk % right.len()] ^= 4;
        let taken = incoming.append_chunk(at as u64, crc32c::crc32c(right), &wrong);
        assert!(matches!(taken, Err(ChunkError::ChunkCorrupt)), "{taken:?}");
        assert_eq!(incoming.received() as usize, at);
        send(&mut incoming, &file, ALL).unwrap();
        finish_and_install(&disk, incoming, &file);
    }
}

#[test]
fn misplaced_or_oversized_chunks_are_refused() {
    let file = file(3);
    let mut incoming = open(&FaultyDisk::default(), id(&file, 3));
    send(&mut incoming, &file, 2).unwrap();
    let chunk = &file[..CHUNK_LEN];
    for at in [0, CHUNK_LEN as u64, 3 * CHUNK_LEN as u64] {
        let taken = incoming.append_chunk(at, crc32c::crc32c(chunk), chunk);
        assert!(
            matches!(taken, Err(ChunkError::WrongOffset { received: 128 })),
            "{taken:?}"
        );
    }
    let long = vec![0; file.len()];
    let taken = incoming.append_chunk(128, crc32c::crc32c(&long), &long);
    assert!(matches!(taken, Err(ChunkError::TooLong)), "{taken:?}");
    let unfinished = incoming.finish().map(drop);
    assert!(
        matches!(unfinished, Err(ChunkError::WrongOffset { received: 128 })),
        "{unfinished:?}"
    );
}

/// Every chunk was valid, but the disk corrupted the file afterwards, or the sender's id does not match its bytes.
#[test]
fn corrupt_file_is_deleted() {
    let file = file(3);
    for at in 0..file.len() {
        if (28..32).contains(&at) {
            // Header padding, which the checksum does not cover.
            continue;
        }
        let disk = FaultyDisk::default();
        let mut incoming = open(&disk, id(&file, 3));
        send(&mut incoming, &file, ALL).unwrap();
        let name = disk.list_dir(Path::new(DIR)).unwrap().pop().unwrap();
        let mut flipped = file.clone();
        flipped[at] ^= 1;
        disk.overwrite(&Path::new(DIR).join(name), flipped);
        assert!(incoming.finish().is_err(), "byte {at}");
        assert_eq!(disk.file_count(), 0, "byte {at}: the partial file is deleted");
    }
    let disk = FaultyDisk::default();
    let mut incoming = open(
        &disk,
        SnapshotId {
            crc32c: 1,
            ..id(&file, 3)
        },
    );
    send(&mut incoming, &file, ALL).unwrap();
    assert!(matches!(incoming.finish().map(drop), Err(ChunkError::FileCorrupt(_))));
}

#[test]
fn full_disk_fails_the_transfer_and_frees_its_space() {
    let file = file(3);
    for capacity in 0..file.len() as u64 {
        let disk = FaultyDisk::default();
        disk.set_faults(DiskFaults {
            capacity: Some(capacity),
            ..DiskFaults::default()
        });
        let sent = send(&mut open(&disk, id(&file, 3)), &file, ALL);
        assert!(
            matches!(&sent, Err(ChunkError::Io(error)) if error.kind() == std::io::ErrorKind::StorageFull),
            "{sent:?}"
        );
        assert_eq!((disk.file_count(), disk.total_bytes()), (0, 0), "capacity {capacity}");
        disk.set_faults(DiskFaults::default());
        let mut incoming = open(&disk, id(&file, 3));
        send(&mut incoming, &file, ALL).unwrap();
        finish_and_install(&disk, incoming, &file);
    }
}

/// Chunks are not synced individually, so a power loss can corrupt the partial file. It must then never be installed.
#[test]
fn file_is_intact_or_deleted_after_power_loss() {
    let file = file(3);
    let (mut right, mut wrong) = (0, 0);
    for seed in 0..200 {
        let disk = FaultyDisk::default();
        send(&mut open(&disk, id(&file, 3)), &file, 9).unwrap();
        disk.sync_dir(Path::new(DIR)).unwrap();
        let left = disk.after_power_loss(&mut StdRng::seed_from_u64(seed));
        let mut incoming = open(&left, id(&file, 3));
        send(&mut incoming, &file, ALL).unwrap();
        match incoming.finish() {
            Ok((_, stored)) => {
                right += 1;
                assert_eq!(stored.read_chunk(0, file.len()).unwrap(), file);
            }
            Err(_) => {
                wrong += 1;
                assert_eq!(left.file_count(), 0);
            }
        }
    }
    assert!(right > 20 && wrong > 0, "{right} intact, {wrong} deleted");
}
