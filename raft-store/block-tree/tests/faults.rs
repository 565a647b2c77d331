//! Power loss, a full disk, failed fsyncs and damaged files.

use crate::fixture::*;
use block_tree::{BlockSource, Store};
use disk::faulty::{DiskFaults, SectorFault};
use rand::{SeedableRng, rngs::StdRng};
use std::{
    collections::BTreeSet,
    io::{self, ErrorKind},
};

/// Runs a merge that appends to a pack, starts another and evacuates a third, and then an erasure, under ever later
/// faults. Returns how many runs failed before the commit, and how many after it.
fn fail_each_step(faults: impl Fn(u64, u64) -> DiskFaults) -> (u64, u64) {
    let base = Replica::with(&puts(0..600, "old"));
    let changes = puts((0..170).chain((170..600).step_by(90)), "new");
    let old = base.contents();
    let mut new = old.clone();
    update(&mut new, &changes);
    let mut failures = (0, 0);
    loop {
        let step = failures.0 + failures.1;
        let faults = faults(step, base.disk.total_bytes() as u64);
        let replica = base.restarted();
        replica.disk.set_faults(faults);
        let is_committed = replica.merge(&changes).is_ok();
        let is_done = is_committed && replica.store.erase().is_ok();
        let expected = if is_committed { &new } else { &old };
        let mut rng = StdRng::seed_from_u64(step);
        for _ in 0..2 {
            Replica::open(replica.disk.after_power_loss(&mut rng)).assert_erases_to(expected);
        }
        if is_done {
            assert!(!replica.packs().contains_key(&base.store.pack_paths()[0]));
            return failures;
        }
        if faults.power_loss_after.is_none() {
            replica.assert_holds(expected);
            replica.disk.set_faults(DiskFaults::default());
            replica.merge(&changes).unwrap();
            replica.assert_erases_to(&new);
            let rebooted = Replica::open(replica.disk.after_power_loss(&mut rng));
            assert!(
                rebooted.packs() == replica.packs(),
                "step {step} left something unsynced"
            );
            rebooted.assert_holds(&new);
        }
        if is_committed {
            failures.1 += 1;
        } else {
            failures.0 += 1;
        }
    }
}

#[test]
fn a_power_loss_at_any_step_leaves_the_last_commit() {
    let (before, after) = fail_each_step(|step, _| DiskFaults {
        power_loss_after: Some(step * 149),
        ..DiskFaults::default()
    });
    assert!(before > 50 && after > 5, "{before}, {after}");
}

#[test]
fn a_full_disk_at_any_step_leaves_a_usable_store() {
    let (before, after) = fail_each_step(|step, used| DiskFaults {
        capacity: Some(used + step * 149),
        free: Some(u64::MAX),
        ..DiskFaults::default()
    });
    assert!(before > 50 && after == 0, "{before}, {after}");
}

#[test]
fn a_failed_fsync_at_any_step_leaves_a_usable_store() {
    let (before, after) = fail_each_step(|step, _| DiskFaults {
        sync_fails_at: Some(step + 1),
        ..DiskFaults::default()
    });
    assert!(before >= 3 && after >= 1, "{before}, {after}");
}

#[test]
fn a_pack_whose_fsync_failed_takes_no_more_blocks() {
    let replica = Replica::with(&puts(0..50, "old"));
    let (path, before) = replica.packs().pop_last().unwrap();
    replica.disk.set_faults(DiskFaults {
        sync_fails_at: Some(1),
        ..DiskFaults::default()
    });
    replica.merge(&puts(0..1, "new")).unwrap_err();
    replica.merge(&puts(0..1, "new")).unwrap();
    assert_eq!(replica.packs()[&path], before);
}

#[test]
fn prepared_blocks_are_durable_before_the_head_is_written() {
    let replica = Replica::with(&Changes::new());
    let prepared = replica.begin(&puts(0..600, "a")).unwrap().prepare().unwrap();
    for seed in 0..10 {
        let disk = replica.disk.after_power_loss(&mut StdRng::seed_from_u64(seed));
        let store = Store::open(small_config(&disk), &prepared.state()).unwrap();
        assert_eq!(contents(&store.view().tree(RECORDS.name)).unwrap().len(), 600);
    }
}

#[test]
fn both_heads_stay_valid_while_the_outcome_of_a_commit_is_unknown() {
    let replica = Replica::with(&puts(0..300, "old"));
    let old = replica.contents();
    let prepared = replica.begin(&puts(100..600, "in doubt")).unwrap().prepare().unwrap();
    let view = prepared.view();
    let new = contents(&view.tree(RECORDS.name)).unwrap();
    replica.write_head(&prepared).unwrap();
    drop(prepared);
    assert!(view.is_revoked());

    replica
        .begin(&puts(0..600, "aborted"))
        .unwrap()
        .prepare()
        .unwrap()
        .abort();
    assert!(!replica.store.erase().unwrap());
    replica.assert_holds(&old);
    replica.restarted().assert_erases_to(&new);

    replica.merge(&Changes::new()).unwrap();
    replica.restarted().assert_erases_to(&old);
    replica.assert_erases_to(&old);
}

#[test]
fn an_aborted_or_cancelled_transaction_frees_its_space() {
    let replica = Replica::with(&puts(0..300, "old"));
    let before = replica.packs();
    replica.begin(&puts(0..900, "new")).unwrap().prepare().unwrap().abort();
    assert!(replica.packs() == before);

    let mut transaction = replica.store.begin().unwrap();
    let mut allowed_bytes: usize = 20_000;
    transaction.set_throttle(move |bytes| {
        allowed_bytes = allowed_bytes
            .checked_sub(bytes)
            .ok_or(io::Error::from(ErrorKind::TimedOut))?;
        Ok(())
    });
    assert_eq!(
        error_kind(apply(&mut transaction, &puts(0..900, "new"))),
        Some(ErrorKind::TimedOut)
    );
    drop(transaction);
    assert!(replica.packs() == before);
}

#[test]
fn a_flipped_bit_in_any_byte_of_a_block_or_the_state_is_reported() {
    let replica = Replica::with(&puts(0..40, "a"));
    let (path, pack) = replica.packs().pop_last().unwrap();
    let tree = replica.tree();
    for at in PACK_HEADER_BYTES..pack.len() {
        replica.disk.flip_bit(&path, at, at as u8);
        assert_eq!(error_kind(contents(&tree)), Some(ErrorKind::InvalidData), "byte {at}");
        assert_eq!(
            error_kind(tree.verify(None, None, u64::MAX)),
            Some(ErrorKind::InvalidData)
        );
        replica.disk.flip_bit(&path, at, at as u8);
    }
    for at in 0..replica.store.state().len() {
        let mut state = replica.store.state().to_vec();
        state[at] ^= 1 << (at % 8);
        assert_eq!(
            error_kind(Store::open(small_config(&replica.disk), &state)),
            Some(ErrorKind::InvalidData)
        );
    }
    assert_eq!(replica.packs()[&path], pack);
}

#[test]
fn a_missing_or_short_pack_is_corruption() {
    for is_missing in [false, true] {
        let replica = Replica::with(&puts(0..600, "a"));
        let (path, mut pack) = replica.packs().pop_first().unwrap();
        assert!(replica.tree().verify(None, None, u64::MAX).is_ok());
        pack.pop();
        if is_missing {
            replica.disk.delete_file(&path);
        } else {
            replica.disk.overwrite(&path, pack);
        }
        assert_eq!(
            error_kind(replica.tree().verify(None, None, u64::MAX)),
            Some(ErrorKind::InvalidData)
        );
        let reopened = replica.restarted();
        assert!(reopened.store.has_suspect_packs());
        assert_refills_to(&reopened, &Replica::with(&puts(0..600, "a")));
    }
}

#[test]
fn a_pack_that_has_lost_only_garbage_is_evacuated() {
    let replica = Replica::with(&puts(0..40, "a"));
    // Blocks that were synced for a head that never became durable.
    drop(replica.begin(&puts(0..1, "b")).unwrap().prepare().unwrap());
    replica.merge(&Changes::new()).unwrap();
    let (path, mut pack) = replica.packs().pop_last().unwrap();
    pack.pop();
    replica.disk.overwrite(&path, pack);
    let reopened = replica.restarted();
    assert!(reopened.store.find_unreadable(&[RECORDS]).unwrap().is_empty());
    assert!(!reopened.store.has_suspect_packs() && reopened.store.needs_evacuation());
    reopened.merge(&Changes::new()).unwrap();
    reopened.assert_erases_to(&replica.contents());
    assert!(!reopened.restarted().store.has_suspect_packs());
}

/// Replaces the replica's corrupt blocks by the entries that `healthy` has for their keys.
fn assert_refills_to(replica: &Replica, healthy: &Replica) {
    let lost = replica.store.find_unreadable(&[RECORDS]).unwrap();
    assert!(!lost.is_empty());
    let mut transaction = replica.store.begin().unwrap();
    transaction.drop_unreadable(&lost).unwrap();
    let lost_count: u64 = lost.iter().map(|lost| lost.block.summary.count).sum();
    let kept_count = transaction.tree(RECORDS.name).unwrap().len();
    assert_eq!(kept_count + lost_count, healthy.tree().len());
    let mut reader = healthy.tree().reader(BlockSource::File);
    for lost in &lost {
        let mut after = lost.after.clone();
        while after.as_ref() < Some(&lost.block.summary.last_key) {
            for entry in reader.rest_of_leaf(after.as_deref()).unwrap() {
                transaction.put(&RECORDS, &entry.key, &entry.value).unwrap();
                after = Some(entry.key);
            }
        }
    }
    replica.commit(transaction).unwrap();
    assert_eq!(replica.tree().hash(), healthy.tree().hash());
    assert!(replica.store.find_unreadable(&[RECORDS]).unwrap().is_empty());
    assert!(!replica.store.has_suspect_packs());
    replica.assert_erases_to(&healthy.contents());
    replica.restarted().assert_erases_to(&healthy.contents());
}

/// The positions hit leaves, index blocks and the root.
#[test]
fn any_corrupt_block_is_refilled_from_another_store_and_leaves_no_garbage() {
    let healthy = Replica::with(&puts(0..300, "a"));
    let mut levels = BTreeSet::new();
    for (path, pack) in healthy.packs() {
        for at in (PACK_HEADER_BYTES..pack.len()).rev().step_by(499) {
            let replica = healthy.restarted();
            replica.disk.flip_bit(&path, at, 3);
            assert!(replica.store.find_unreadable(&[RECORDS]).unwrap().is_empty());
            replica.store.suspect_all_packs();
            levels.insert(
                replica.store.find_unreadable(&[RECORDS]).unwrap()[0]
                    .block
                    .summary
                    .level,
            );
            assert_refills_to(&replica, &healthy);
            assert!(!replica.packs().contains_key(&path), "the pack is evacuated");
        }
    }
    let top = healthy.tree().height() - 1;
    assert!([0, 1, top].iter().all(|level| levels.contains(level)), "{levels:?}");
}

#[test]
fn a_bad_sector_fails_only_what_needs_it_and_a_copy_repairs_it() {
    for fault in SectorFault::ALL {
        let healthy = Replica::with(&puts(0..900, "a"));
        let replica = healthy.restarted();
        replica.disk.damage_sector(&replica.store.pack_paths()[0], 0, fault);
        let found = replica.tree().reader(BlockSource::CacheOrFile).find(&key(0));
        assert_eq!(error_kind(found), Some(ErrorKind::InvalidData));
        assert_eq!(
            error_kind(replica.merge(&puts(0..1, "b"))),
            Some(ErrorKind::InvalidData)
        );
        // Compacting later packs does not read the damaged one.
        replica.merge(&puts((400..900).step_by(7), "b")).unwrap();

        // Replacing the rest of that pack makes it a victim. Compaction then fails, and is skipped in the second attempt.
        let is_damaged = |number: &_| {
            replica
                .tree()
                .reader(BlockSource::CacheOrFile)
                .find(&key(*number))
                .is_err()
        };
        let last_damaged = (0..400).rfind(is_damaged).unwrap();
        let neighbours = puts(last_damaged + 1..400, "b");
        assert_eq!(error_kind(replica.merge(&neighbours)), Some(ErrorKind::InvalidData));
        replica.merge(&neighbours).unwrap();

        let mut transaction = replica.store.begin().unwrap();
        transaction.clear_all().unwrap();
        transaction.copy_from(&healthy.store.view()).unwrap();
        replica.commit(transaction).unwrap();
        replica.assert_erases_to(&healthy.contents());
    }
}

#[test]
fn verification_resumes_across_merges_and_checks_digests() {
    let replica = Replica::with(&puts(0..600, "a"));
    let mut slice = replica.tree().verify(RECORDS.digest, None, 0).unwrap();
    let mut slices = 1;
    while let Some(after) = slice.resume_after {
        assert_eq!(after, key(slice.position - 1));
        replica
            .merge(&puts((slices..600).step_by(97), "a longer version"))
            .unwrap();
        assert!(replica.store.erase().unwrap());
        slice = replica.tree().verify(RECORDS.digest, Some(&after), 4_000).unwrap();
        assert!(slice.bytes_read < 8_000);
        slices += 1;
    }
    assert!(slices > 5);
    assert_eq!(slice.position, 600);
    let wrong_digest = replica.tree().verify(Some(|key, _| digest(key, b"")), None, 0);
    assert_eq!(error_kind(wrong_digest), Some(ErrorKind::InvalidData));
}
