//! Power loss on the simulated disk, at the points where the WAL and the snapshot file must agree.

use super::{
    LogStore,
    replay::LogReplay,
    tests::{append, log_id},
};
use crate::{
    config::RaftOptions,
    storage::wal::{self, Wal},
    types::Vote,
};
use disk::faulty::{DiskFaults, FaultyDisk};
use futures_util::FutureExt;
use openraft::{RaftLogReader, storage::RaftLogStorage};
use rand::{SeedableRng, rngs::StdRng};
use std::{path::Path, pin::pin};

async fn open(disk: &FaultyDisk) -> LogStore {
    let options = wal::WalOptions {
        segment_bytes: 64 * 1024,
        preallocate: false,
        ..wal::WalOptions::default()
    };
    let mut replay = LogReplay::default();
    let mut visit = |group, kind, payload| replay.visit(group, kind, payload);
    let wal = Wal::open_on(disk.clone(), Path::new("wal"), options, &mut visit).unwrap();
    let raft = RaftOptions::default();
    LogStore::open(4, 7, wal, replay.finish().unwrap().remove(&4), &raft)
        .await
        .unwrap()
}

/// openraft installs a snapshot as soon as `truncate_after` returns.
#[tokio::test]
async fn a_truncation_survives_a_power_loss_once_it_returns() {
    for seed in 0..16 {
        let disk = FaultyDisk::default();
        let mut log = open(&disk).await;
        append(&mut log, 1, 0..10).await;
        let wal = log.wal.clone();
        disk.set_faults(DiskFaults {
            sync_hangs: true,
            ..DiskFaults::default()
        });
        let mut truncation = pin!(log.truncate_after(Some(log_id(1, 3))));
        if truncation.as_mut().now_or_never().is_none() {
            disk.set_faults(DiskFaults::default());
            truncation.await.unwrap();
        }
        let crashed = disk.after_power_loss(&mut StdRng::seed_from_u64(seed));
        disk.set_faults(DiskFaults::default());
        wal.close();
        let recovered = open(&crashed).await;
        recovered.wal.close();
        assert_eq!(recovered.last_term_and_index(), (1, 3), "seed {seed}");
    }
}

#[tokio::test]
async fn recovery_keeps_only_a_log_that_continues_from_the_snapshot() {
    // The log holds entries 0 to 9 of term 3, and the vote is of term 4. Log ids are (term, index).
    for (case, snapshot, entries, tail, term) in [
        ("no snapshot", None, 10, (3, 9), 4),
        ("the snapshot is a prefix", Some((3, 5)), 10, (3, 9), 4),
        ("the log is behind", Some((3, 20)), 0, (3, 20), 4),
        ("a stale tail passes the snapshot", Some((4, 5)), 0, (4, 5), 4),
        ("a stale tail ends at the snapshot", Some((4, 9)), 0, (4, 9), 4),
        ("a stale tail has a later term", Some((2, 20)), 0, (2, 20), 4),
        ("the vote is behind the snapshot", Some((6, 20)), 0, (6, 20), 6),
    ] {
        let disk = FaultyDisk::default();
        let mut log = open(&disk).await;
        log.save_vote(&Vote::new(4, 1)).await.unwrap();
        append(&mut log, 3, 0..10).await;
        let snapshot = snapshot.map(|(term, index)| log_id(term, index));
        log.reconcile(snapshot).await.unwrap();
        let recovered = open(&disk.after_power_loss(&mut StdRng::seed_from_u64(0))).await;
        for mut log in [log, recovered] {
            let kept = log.try_get_log_entries(..).await.unwrap().len();
            let vote = log.read_vote().await.unwrap().unwrap();
            assert_eq!(
                (kept, log.last_term_and_index(), vote.leader_id.term),
                (entries, tail, term),
                "{case}"
            );
            append(&mut log, term, tail.1 + 1..tail.1 + 2).await;
            log.wal.close();
        }
    }
}
