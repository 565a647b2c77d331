//! Zeroing, pins and the reclamation of space.

use crate::fixture::*;
use block_tree::{BlockSource, StoreConfig, is_revoked};
use disk::faulty::{DiskFaults, FaultyDisk};
use std::{sync::Barrier, thread};
use testkit::Rng;

#[test]
fn no_deleted_key_or_value_stays_in_the_files() {
    // The last key is also in an index block of every level, and in the head.
    let secret_key = b"user-secret@example.com".to_vec();
    let mut changes = puts(0..600, "a");
    changes.insert(secret_key.clone(), Some(Vec::new()));
    changes.insert(key(300), Some(b"12 Secret Street".to_vec()));
    let replica = Replica::with(&changes);
    replica
        .merge(&Changes::from([
            (secret_key, None),
            (key(300), Some(b"erased".to_vec())),
        ]))
        .unwrap();
    for replica in [replica.restarted(), replica] {
        assert!(replica.files_contain("secret@") && replica.files_contain("Secret Street"));
        assert!(replica.store.erase().unwrap());
        assert!(!replica.files_contain("secret@") && !replica.files_contain("Secret Street"));
    }
}

#[test]
fn a_pin_defers_erasure_until_it_is_dropped_or_revoked() {
    for must_revoke in [false, true] {
        let replica = Replica::with(&puts(0..600, "old"));
        let old = replica.contents();
        let pinned = replica.tree();
        replica.merge(&puts(0..600, "new")).unwrap();
        assert!(!replica.store.erase().unwrap());
        assert_eq!(contents(&pinned).unwrap(), old);
        let cached_bytes = replica.io().cached_bytes;
        assert_eq!(pinned.reader(BlockSource::CacheOrFile).entries(0..600).count(), 600);
        assert!(replica.io().cached_bytes > cached_bytes);

        let pinned = must_revoke.then_some(pinned);
        if must_revoke {
            replica.store.revoke_before(u64::MAX);
        }
        replica.assert_erases_to(&replica.contents());
        assert_eq!(replica.io().cached_bytes, cached_bytes);
        if let Some(pinned) = pinned {
            assert!(is_revoked(&contents(&pinned).unwrap_err()));
            assert!(is_revoked(
                &pinned.reader(BlockSource::Cache).find(&key(1)).unwrap_err()
            ));
            assert!(is_revoked(&pinned.export(pinned.root().unwrap()).unwrap_err()));
            assert!(is_revoked(&pinned.verify(None, None, 0).unwrap_err()));
        }
    }
}

#[test]
fn a_later_pin_does_not_delay_an_earlier_erasure() {
    let replica = Replica::with(&puts(0..600, "a"));
    replica.merge(&puts(7..8, "secret")).unwrap();
    replica.merge(&deletes(7..8)).unwrap();
    let pinned = replica.store.view();
    replica.merge(&puts(0..600, "b")).unwrap();
    replica.store.revoke_before(pinned.generation());
    assert!(replica.files_contain("secret"));
    assert!(replica.store.erase_through(pinned.generation()).unwrap());
    assert!(!replica.files_contain("secret"));
    assert_eq!(contents(&pinned.tree(RECORDS.name)).unwrap().len(), 599);
}

#[test]
fn readers_that_race_with_erasure_see_their_data_or_a_revocation() {
    const READERS: usize = 4;
    let replica = Replica::with(&puts(0..100, "a"));
    for round in 0..30 {
        let tree = replica.tree();
        let expected = replica.contents();
        let started = Barrier::new(READERS + 1);
        replica.merge(&puts(0..100, &round.to_string())).unwrap();
        let read_until_revoked = || {
            started.wait();
            loop {
                match contents(&tree) {
                    Ok(found) => assert_eq!(found, expected),
                    Err(error) => return error,
                }
            }
        };
        thread::scope(|scope| {
            let readers = [(); READERS].map(|()| scope.spawn(read_until_revoked));
            started.wait();
            replica.store.revoke_before(u64::MAX);
            assert!(replica.store.erase().unwrap());
            for reader in readers {
                let error = reader.join().unwrap();
                assert!(is_revoked(&error), "{error}");
            }
        });
    }
}

#[test]
fn the_files_and_the_state_stay_bounded_without_erasure() {
    let config = |disk: &FaultyDisk| StoreConfig {
        pack_bytes: 64 << 10,
        ..small_config(disk)
    };
    let replica = Replica::open_with(FaultyDisk::default(), config);
    replica.merge(&puts(0..4_000, "a")).unwrap();
    let mut rng = Rng::new(1);
    for round in 0..500 {
        replica
            .merge(&puts((0..5).map(|_| rng.below(4_000)), &round.to_string()))
            .unwrap();
        replica.store.reclaim().unwrap();
        let stats = replica.store.stats();
        assert!(
            replica.disk.total_bytes() as u64 <= 2 * stats.live_bytes + (64 << 10),
            "{stats:?}"
        );
        assert!(replica.store.state().len() < 400, "round {round}");
    }
}

#[test]
fn compaction_waits_for_free_space() {
    let replica = Replica::with(&puts(0..600, "a"));
    let first_pack = replica.store.pack_paths().remove(0);
    replica.disk.set_faults(DiskFaults {
        free: Some(0),
        ..DiskFaults::default()
    });
    replica.merge(&deletes(60..600)).unwrap();
    assert!(replica.store.pack_paths().contains(&first_pack));
    let hash = replica.tree().hash();
    replica.disk.set_faults(DiskFaults::default());
    replica.merge(&Changes::new()).unwrap();
    assert!(!replica.store.pack_paths().contains(&first_pack));
    assert_eq!(replica.tree().hash(), hash);
}
