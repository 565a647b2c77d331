//! Tests of the real writer thread on a disk that fails, fills up or hangs.

use crate::storage::wal::{DiskPressure, RecordKind, Wal, WalOptions, WalRecord};
use bytes::Bytes;
use disk::faulty::{DiskFaults, FaultyDisk};
use rand::{SeedableRng as _, rngs::StdRng};
use std::path::Path;
use testkit::seeds;

const PREALLOCATING: WalOptions = WalOptions {
    segment_bytes: 8192,
    segments_soft: 2,
    queue: 16,
    batch_bytes: 1 << 20,
    tally_bytes: 1 << 20,
    preallocate: true,
    reserve_segments: 2,
    low_water_bytes: 20_000,
};

fn open(disk: &FaultyDisk) -> (Wal, usize) {
    let mut entries = 0;
    let mut visit = |_, kind, _: Bytes| {
        entries += usize::from(kind == RecordKind::Entry);
        Ok(())
    };
    let wal = Wal::open_on(disk.clone(), Path::new("/wal"), PREALLOCATING, &mut visit).unwrap();
    (wal, entries)
}

/// Waits until the current, next and reserve files are durable. Otherwise a fault injected between a file's last write
/// and its fsync would hit the preallocation.
async fn wait_for_preallocation(disk: &FaultyDisk) {
    while disk.durable_bytes() < PREALLOCATING.segment_bytes as usize * (2 + PREALLOCATING.reserve_segments) {
        tokio::task::yield_now().await;
    }
}

fn entry(index: u64) -> WalRecord {
    WalRecord::new(
        1,
        RecordKind::Entry,
        index.to_le_bytes().to_vec(),
        Bytes::from(vec![7; 2000]),
    )
}

/// The write and all later ones fail, and the host is notified. The fsync is not retried, because a retry would report
/// success for dropped pages.
#[tokio::test]
async fn failed_fsync_is_fatal() {
    let disk = FaultyDisk::default();
    let (wal, _) = open(&disk);
    wal.write(vec![entry(0)]).await.unwrap();
    wait_for_preallocation(&disk).await;
    let mut failed = wal.failed();
    disk.set_faults(DiskFaults {
        sync_fails_at: Some(1),
        ..DiskFaults::default()
    });
    assert!(wal.write(vec![entry(1)]).await.is_err());
    failed.wait_for(Option::is_some).await.unwrap();
    assert!(
        wal.write(vec![entry(2)]).await.is_err(),
        "a failed WAL must not accept writes"
    );
    wal.close();
    assert_eq!(disk.retried_syncs(), 0, "a failed fsync was retried");
    let (wal, entries) = open(&disk.after_power_loss(&mut StdRng::seed_from_u64(seeds::of_run())));
    wal.close();
    assert_eq!(entries, 1, "exactly the acknowledged entries survive");
}

/// No write is acknowledged while an fsync hangs, and `stall_duration` shows it. All writes complete afterwards.
#[tokio::test]
async fn hung_fsync_acknowledges_nothing_and_reports_a_stall() {
    let disk = FaultyDisk::default();
    let (wal, _) = open(&disk);
    disk.set_faults(DiskFaults {
        sync_hangs: true,
        ..DiskFaults::default()
    });
    let writes: Vec<_> = (0..5)
        .map(|index| {
            let wal = wal.clone();
            tokio::spawn(async move { wal.write(vec![entry(index)]).await })
        })
        .collect();
    while wal.stall_duration().is_zero() {
        tokio::task::yield_now().await;
    }
    let before = wal.stall_duration();
    while wal.stall_duration() <= before {
        tokio::task::yield_now().await;
    }
    assert!(
        writes.iter().all(|write| !write.is_finished()),
        "acknowledged before its fsync"
    );
    disk.set_faults(DiskFaults::default());
    for write in writes {
        write.await.unwrap().unwrap();
    }
    assert!(wal.stall_duration().is_zero());
    wal.close();
}

/// As the disk fills, the WAL warns, uses the reserve and finally fails without losing acknowledged writes. It works
/// again once space is freed.
#[tokio::test]
async fn filling_disk_warns_early_then_uses_the_reserve() {
    let disk = FaultyDisk::default();
    let (wal, _) = open(&disk);
    wal.write(vec![entry(0)]).await.unwrap();
    wait_for_preallocation(&disk).await;
    let mut pressure = wal.pressure();
    assert_eq!(*pressure.borrow(), DiskPressure::Normal);
    disk.set_faults(DiskFaults {
        free: Some(10_000),
        ..DiskFaults::default()
    });
    pressure.wait_for(|now| *now == DiskPressure::Low).await.unwrap();
    wal.write(vec![entry(1)]).await.unwrap();
    // No file can grow, so only the preallocated segment and the reserve remain.
    disk.set_faults(DiskFaults {
        capacity: Some(0),
        ..DiskFaults::default()
    });
    let mut index = 2;
    while wal.write(vec![entry(index)]).await.is_ok() {
        index += 1;
        assert!(index < 100);
        if index == 8 {
            // The preallocated segment is in use by now, so further segments come from the reserve.
            pressure.wait_for(|now| *now == DiskPressure::Reserve).await.unwrap();
        }
    }
    assert!(index >= 10, "the reserve was not used: {index}");
    wal.close();
    disk.set_faults(DiskFaults::default());
    let (wal, entries) = open(&disk.after_power_loss(&mut StdRng::seed_from_u64(seeds::of_run())));
    assert_eq!(entries as u64, index, "the acknowledged entries survive");
    let mut pressure = wal.pressure();
    pressure.wait_for(|now| *now == DiskPressure::Normal).await.unwrap();
    wal.write(vec![entry(index)]).await.unwrap();
    wal.close();
}

#[tokio::test]
async fn freed_space_refills_the_reserve() {
    let disk = FaultyDisk::default();
    let (wal, _) = open(&disk);
    wal.write(vec![entry(0)]).await.unwrap();
    wait_for_preallocation(&disk).await;
    disk.set_faults(DiskFaults {
        capacity: Some(0),
        ..DiskFaults::default()
    });
    let mut pressure = wal.pressure();
    let mut index = 1;
    while *pressure.borrow_and_update() != DiskPressure::Reserve {
        wal.write(vec![entry(index)]).await.unwrap();
        index += 1;
    }
    disk.set_faults(DiskFaults::default());
    pressure.wait_for(|now| *now == DiskPressure::Normal).await.unwrap();
    for index in index..40 {
        wal.write(vec![entry(index)]).await.unwrap();
    }
    wal.close();
}

/// Freeing space for one file does not refill the reserve, so the level stays at `Reserve`.
#[tokio::test]
async fn pressure_stays_at_reserve_until_fully_refilled() {
    let disk = FaultyDisk::default();
    let (wal, _) = open(&disk);
    wal.write(vec![entry(0)]).await.unwrap();
    wait_for_preallocation(&disk).await;
    let has = |capacity| DiskFaults {
        capacity: Some(capacity),
        ..DiskFaults::default()
    };
    disk.set_faults(has(0));
    let mut pressure = wal.pressure();
    let mut index = 1;
    while *pressure.borrow_and_update() != DiskPressure::Reserve {
        wal.write(vec![entry(index)]).await.unwrap();
        index += 1;
    }
    let before = disk.durable_bytes();
    disk.set_faults(has(before as u64 + PREALLOCATING.segment_bytes));
    while disk.durable_bytes() < before + PREALLOCATING.segment_bytes as usize {
        tokio::task::yield_now().await;
    }
    let refused = disk.refused_writes();
    while disk.refused_writes() == refused {
        tokio::task::yield_now().await;
    }
    assert!(!pressure.has_changed().unwrap(), "{:?}", *pressure.borrow());
    disk.set_faults(DiskFaults::default());
    pressure.wait_for(|now| *now == DiskPressure::Normal).await.unwrap();
    wal.close();
}

/// After an EIO during preallocation the WAL continues, reports a degraded disk and never syncs that file again. It is
/// healthy again once a new file can be created.
#[tokio::test]
async fn failed_preallocation_is_discarded_and_retried() {
    let disk = FaultyDisk::default();
    let (wal, _) = open(&disk);
    wal.write(vec![entry(0)]).await.unwrap();
    wait_for_preallocation(&disk).await;
    disk.set_faults(DiskFaults {
        preallocation_fails: true,
        ..DiskFaults::default()
    });
    let mut index = 1;
    let began = std::time::Instant::now();
    while !wal.is_degraded() {
        // At most 18 writes must trigger the preparation. Its thread may be scheduled later.
        if index < 19 {
            wal.write(vec![entry(index)]).await.unwrap();
            index += 1;
        }
        assert!(began.elapsed().as_secs() < 60, "no preallocation was attempted");
        tokio::task::yield_now().await;
    }
    assert_eq!(*wal.pressure().borrow(), DiskPressure::Normal, "the disk is not full");
    assert_eq!(*wal.failed().borrow(), None);
    disk.set_faults(DiskFaults::default());
    while wal.is_degraded() {
        tokio::task::yield_now().await;
    }
    for index in index..40 {
        wal.write(vec![entry(index)]).await.unwrap();
    }
    wal.close();
    assert_eq!(disk.retried_syncs(), 0, "a failed fsync was retried");
    let (wal, entries) = open(&disk.after_power_loss(&mut StdRng::seed_from_u64(seeds::of_run())));
    wal.close();
    assert_eq!(entries, 40);
}

/// If preallocation keeps failing, the WAL uses its spare files and then stops after one last attempt.
#[tokio::test]
async fn persistent_preallocation_failure_stops_the_wal() {
    let disk = FaultyDisk::default();
    let (wal, _) = open(&disk);
    wal.write(vec![entry(0)]).await.unwrap();
    wait_for_preallocation(&disk).await;
    disk.set_faults(DiskFaults {
        preallocation_fails: true,
        ..DiskFaults::default()
    });
    let mut index = 1;
    while wal.write(vec![entry(index)]).await.is_ok() {
        index += 1;
        assert!(index < 100);
    }
    // A segment holds three entries, and there are four segments: current, next and two in reserve.
    assert!(index >= 10, "the preallocated segments were not used: {index}");
    wal.failed().wait_for(Option::is_some).await.unwrap();
    wal.close();
    assert_eq!(disk.retried_syncs(), 0, "a failed fsync was retried");
    disk.set_faults(DiskFaults::default());
    let (wal, entries) = open(&disk.after_power_loss(&mut StdRng::seed_from_u64(seeds::of_run())));
    wal.close();
    assert_eq!(entries as u64, index, "the acknowledged entries survive");
}
