//! A bad sector or a truncated segment never loses an acknowledged record without a report.

use super::{
    corruption::{GROUPS, Outcomes, build_wal_with, records},
    crash::{DIR, TINY, commit_random_batch, open, open_with},
    entry,
    model::{OpGenerator, WalModel},
};
use crate::storage::wal::{
    Wal, WalError, WalOptions, WriteOp,
    segment::durable_end,
    writer::{Batch, WalWriter},
};
use disk::{
    Disk as _,
    bad_sector::SECTOR_BYTES,
    faulty::{DiskFaults, FaultyDisk, SectorFault},
};
use rand::{SeedableRng as _, rngs::StdRng};
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

const ONE_SEGMENT: WalOptions = WalOptions {
    segment_bytes: 8 * SECTOR_BYTES as u64,
    ..TINY
};

fn durable_end_path() -> PathBuf {
    Path::new(DIR).join(durable_end::FILE_NAME)
}

/// Commits an entry of about one sector, and then the tally of an idle or closing WAL.
fn append(writer: &mut WalWriter<FaultyDisk>, group: u32, index: u64) {
    let batch = Batch {
        ops: vec![WriteOp::new(vec![entry(group, index, &[7; SECTOR_BYTES])], None)],
        pending_commits: BTreeMap::new(),
        tally_due: true,
    };
    writer.commit(batch).unwrap();
}

/// Three entries of group 1, and then one of group 2.
fn closed_wal() -> FaultyDisk {
    let disk = FaultyDisk::default();
    let (mut writer, _) = open_with(&disk, ONE_SEGMENT).unwrap();
    for (group, index) in [(1, 0), (1, 1), (1, 2), (2, 0)] {
        append(&mut writer, group, index);
    }
    disk
}

#[track_caller]
fn assert_refused(disk: &FaultyDisk) {
    let before = disk.segments();
    let opened = open(disk).map(|(_, found)| found);
    assert!(matches!(opened, Err(WalError::Corrupt { .. })), "{opened:?}");
    assert!(disk.segments() == before, "a refused WAL was modified");
}

#[track_caller]
fn assert_last_sector_is_protected(disk: &FaultyDisk) {
    assert!(disk.damage_last_wal_sector(SectorFault::Zeroed));
    assert_refused(disk);
}

#[test]
pub(super) fn any_bad_sector_is_detected_after_a_clean_stop_or_a_kill() {
    for seed in 0..6 {
        let log = build_wal_with(seed, 50, seed < 3, 4 * SECTOR_BYTES as u64);
        for (path, file) in log.disk.segments() {
            for at in (0..file.len()).step_by(SECTOR_BYTES) {
                for fault in SectorFault::ALL {
                    let disk = log.disk.after_process_crash();
                    disk.damage_sector(&path, at, fault);
                    let what = format!("seed {seed}: {fault:?} at {at} of {}", path.display());
                    Outcomes::default().check(&disk, &log.state, &what);
                }
            }
        }
    }
}

#[test]
fn a_truncated_segment_is_detected() {
    for is_clean in [true, false] {
        let log = build_wal_with(5, 20, is_clean, TINY.segment_bytes);
        for (path, file) in log.disk.segments() {
            let lengths = records(&file)
                .into_iter()
                .flat_map(|found| [found.offset, found.payload_start]);
            for len in lengths.chain([0]) {
                let disk = log.disk.after_process_crash();
                disk.overwrite(&path, file[..len].to_vec());
                Outcomes::default().check(&disk, &log.state, &format!("{len} bytes of {}", path.display()));
            }
        }
    }
}

#[test]
pub(super) fn the_durable_end_of_an_idle_wal_survives_a_power_loss() {
    let disk = closed_wal();
    for seed in 0..32 {
        assert_last_sector_is_protected(&disk.after_power_loss(&mut StdRng::seed_from_u64(seed)));
    }
}

#[test]
fn a_busy_wal_syncs_once_per_batch() {
    let disk = closed_wal();
    let (mut writer, _) = open_with(&disk, ONE_SEGMENT).unwrap();
    disk.set_faults(DiskFaults {
        sync_fails_at: Some(11),
        ..DiskFaults::default()
    });
    for index in 0..11 {
        let batch = Batch {
            ops: vec![WriteOp::new(vec![entry(3, index, &[7; 500])], None)],
            pending_commits: BTreeMap::new(),
            tally_due: false,
        };
        assert_eq!(writer.commit(batch).is_ok(), index < 10, "batch {index}");
    }
}

#[test]
fn a_power_loss_during_the_next_start_keeps_the_protection() {
    let closed = closed_wal();
    for nth in 1..=2 {
        let disk = closed.after_process_crash();
        disk.set_faults(DiskFaults {
            sync_fails_at: Some(nth),
            ..DiskFaults::default()
        });
        assert!(open(&disk).is_err());
        let disk = disk.after_power_loss(&mut StdRng::seed_from_u64(nth));
        assert_eq!(open(&disk.after_process_crash()).unwrap().1[&2].entries.len(), 1);
        assert_last_sector_is_protected(&disk);
    }
}

#[test]
fn a_corrupt_durable_end_is_replaced() {
    for fault in SectorFault::ALL {
        let disk = closed_wal();
        disk.damage_sector(&durable_end_path(), 0, fault);
        let (mut writer, found) = open_with(&disk, ONE_SEGMENT).unwrap();
        assert_eq!(found[&2].entries.len(), 1);
        // These groups have no state for the startup checkpoint, which would set the new file's position.
        append(&mut writer, 2, 1);
        assert_last_sector_is_protected(&disk);
    }
}

/// Putting the old file back gives the directory that a build without `durable-end` leaves.
#[test]
fn a_build_that_ignores_the_durable_end_can_append() {
    let log = build_wal_with(3, 5, true, TINY.segment_bytes);
    let stale = log.disk.read(&durable_end_path()).unwrap();
    let (mut writer, found) = open(&log.disk).unwrap();
    let mut model = WalModel::from(found.clone());
    let mut generator = OpGenerator::new(found);
    let mut rng = StdRng::seed_from_u64(3);
    for n in 0..60 {
        assert!(commit_random_batch(
            &mut writer,
            &mut rng,
            &mut generator,
            &mut model,
            GROUPS
        ));
        let disk = log.disk.after_process_crash();
        disk.overwrite(&durable_end_path(), stale.clone());
        model.check(&open(&disk).unwrap().1, &format!("after batch {n}"));
    }
}

#[tokio::test]
async fn the_wal_starts_and_stops_on_a_full_disk() {
    for has_durable_end in [true, false] {
        let disk = closed_wal();
        if !has_durable_end {
            disk.delete_file(&durable_end_path());
        }
        disk.set_faults(DiskFaults {
            capacity: Some(0),
            ..DiskFaults::default()
        });
        let wal = Wal::open_on(disk.clone(), Path::new(DIR), ONE_SEGMENT, &mut |_, _, _| Ok(())).unwrap();
        wal.write(vec![entry(2, 1, b"bid")]).await.unwrap();
        wal.close();
        assert_eq!(*wal.failed().borrow(), None);

        let (mut writer, found) = open_with(&disk, ONE_SEGMENT).unwrap();
        assert_eq!(found[&2].entries.len(), 2);
        disk.set_faults(DiskFaults::default());
        append(&mut writer, 2, 2);
        assert_last_sector_is_protected(&disk);
    }
}

#[test]
fn eio_affects_only_the_groups_in_that_sector() {
    let disk = closed_wal();
    disk.damage_sector(&disk.segments()[0].0, SECTOR_BYTES, SectorFault::Unreadable);
    for _ in 0..2 {
        let (_, found) = open(&disk).unwrap();
        assert!(found[&1].corrupt && !found[&2].corrupt, "{found:?}");
    }
}

#[test]
fn eio_in_unused_space_is_overwritten() {
    let disk = closed_wal();
    let (path, file) = disk.segments().pop().unwrap();
    disk.damage_sector(&path, file.len() - 1, SectorFault::Unreadable);
    assert_eq!(open(&disk).unwrap().1[&2].entries.len(), 1);
    assert!(disk.read(&path).is_ok());
}

#[test]
pub(super) fn eio_at_the_end_is_never_a_torn_write() {
    let disk = closed_wal();
    disk.delete_file(&durable_end_path());
    assert!(disk.damage_last_wal_sector(SectorFault::Unreadable));
    assert_refused(&disk);
}
