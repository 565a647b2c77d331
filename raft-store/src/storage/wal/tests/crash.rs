//! Randomized crash tests: recovery must return a prefix of the writes that includes every acknowledged one.
//!
//! Each seed restarts one WAL several times. A run writes random operations and ends in a power loss at any
//! byte, a failed fsync, a full disk, a kill or a clean shutdown. The next run checks the recovered state against the
//! model.

use super::model::{ModelState, OpGenerator, WalModel, apply};
use crate::storage::wal::{
    WalError, WalOptions, WriteOp,
    disk_status::DiskStatus,
    recover,
    writer::{Batch, WalWriter},
};
use bytes::Bytes;
use disk::faulty::{DiskFaults, FaultyDisk};
use parking_lot::Mutex;
use rand::{Rng, RngExt, SeedableRng, rngs::StdRng};
use std::{collections::BTreeMap, path::Path, sync::Arc};

pub(super) const DIR: &str = "/wal";

pub(super) const TINY: WalOptions = WalOptions {
    segment_bytes: 8192,
    segments_soft: 2,
    queue: 16,
    batch_bytes: 1 << 20,
    tally_bytes: 1500,
    preallocate: false,
    reserve_segments: 0,
    low_water_bytes: 0,
};

/// Opens a writer without its thread, so that the test controls batch boundaries.
pub(super) fn open(disk: &FaultyDisk) -> Result<(WalWriter<FaultyDisk>, ModelState), WalError> {
    open_with(disk, TINY)
}

pub(super) fn open_with(
    disk: &FaultyDisk,
    options: WalOptions,
) -> Result<(WalWriter<FaultyDisk>, ModelState), WalError> {
    let mut state = ModelState::new();
    let mut visit = |group, kind, payload: Bytes| {
        apply(&mut state, group, kind, &payload);
        Ok(())
    };
    let recovered = recover::recover(disk, Path::new(DIR), &mut visit)?;
    let writer = WalWriter::new(
        disk.clone(),
        DIR.into(),
        options,
        Arc::new(DiskStatus::new(recovered.next_batch)),
        recovered,
    )?;
    Ok((writer, state))
}

/// Commits one random batch. Returns false if the disk failed.
pub(super) fn commit_random_batch(
    writer: &mut WalWriter<FaultyDisk>,
    rng: &mut impl Rng,
    generator: &mut OpGenerator,
    model: &mut WalModel,
    groups: u32,
) -> bool {
    let mut batch = Batch {
        ops: Vec::new(),
        pending_commits: BTreeMap::new(),
        tally_due: rng.random_bool(0.1),
    };
    let acked = Arc::new(Mutex::new(0));
    let count = rng.random_range(1..6);
    for _ in 0..count {
        let (records, rewrite) = generator.next(rng, groups);
        model.submit(records.iter().cloned());
        let acked = acked.clone();
        let done = move |result: std::io::Result<()>| *acked.lock() += u32::from(result.is_ok());
        batch.ops.push(WriteOp {
            records,
            rewrites_group: rewrite,
            retires_segments: false,
            callback: Some(Box::new(done)),
        });
    }
    let result = writer.commit(batch);
    match *acked.lock() {
        0 => {}
        n if n == count => model.ack(),
        n => panic!("{n} of {count} ops of one batch were acknowledged"),
    }
    result.is_ok()
}

/// How a run ends.
#[derive(Clone, Copy, Debug)]
enum Failure {
    PowerLoss,
    FsyncError,
    DiskFull,
    Kill,
    CleanShutdown,
}

fn run_until_failure(disk: &FaultyDisk, rng: &mut StdRng, model: &mut WalModel, what: &str) -> (FaultyDisk, Failure) {
    let failure = [
        Failure::PowerLoss,
        Failure::PowerLoss,
        Failure::FsyncError,
        Failure::DiskFull,
        Failure::Kill,
        Failure::CleanShutdown,
    ][rng.random_range(0..6)];
    let mut faults = DiskFaults::default();
    match failure {
        Failure::PowerLoss => faults.power_loss_after = Some(rng.random_range(0..30_000)),
        Failure::FsyncError => faults.sync_fails_at = Some(rng.random_range(1..60)),
        Failure::DiskFull => faults.capacity = Some(rng.random_range(20_000..60_000)),
        Failure::Kill | Failure::CleanShutdown => {}
    }
    disk.set_faults(faults);
    let opened = open(disk);
    let (mut writer, found) = match opened {
        Ok(opened) => opened,
        // The fault hit during recovery. The next run must still find the same data.
        Err(WalError::Io { .. }) => return (disk.after_power_loss(rng), failure),
        Err(damaged) => panic!("{what}: {failure:?}: {damaged}"),
    };
    model.check(&found, &format!("{what}, before {failure:?}"));
    *model = WalModel::from(found.clone());
    let mut generator = OpGenerator::new(found);
    for _ in 0..rng.random_range(1..60) {
        if !commit_random_batch(&mut writer, rng, &mut generator, model, 5) {
            break;
        }
    }
    if let Failure::CleanShutdown = failure {
        let rest = Batch {
            ops: Vec::new(),
            pending_commits: BTreeMap::new(),
            tally_due: true,
        };
        writer.commit(rest).unwrap();
    }
    drop(writer);
    assert_eq!(disk.retried_syncs(), 0, "{what}: a failed fsync was retried");
    let left = match failure {
        Failure::Kill | Failure::CleanShutdown => disk.after_process_crash(),
        Failure::PowerLoss | Failure::FsyncError | Failure::DiskFull => disk.after_power_loss(rng),
    };
    (left, failure)
}

pub(super) fn run(seed: u64) {
    let mut rng = StdRng::seed_from_u64(seed);
    let mut disk = FaultyDisk::default();
    let mut model = WalModel::default();
    for n in 0..8 {
        let what =
            format!("run {n}; replay: WAL_SEED={seed} cargo test -p raft-store --lib storage::wal::tests::crash");
        (disk, _) = run_until_failure(&disk, &mut rng, &mut model, &what);
    }
    disk.set_faults(DiskFaults::default());
    let (_, found) = open(&disk).unwrap();
    model.check(
        &found,
        &format!("the end; replay: WAL_SEED={seed} cargo test -p raft-store --lib storage::wal::tests::crash"),
    );
}

#[test]
fn acknowledged_writes_survive_a_crash_at_any_byte() {
    match std::env::var("WAL_SEED") {
        Ok(seed) => run(seed.parse().expect("WAL_SEED is a number")),
        Err(_) => testkit::seeds::fixed_and_varied(100).into_iter().for_each(run),
    }
}
