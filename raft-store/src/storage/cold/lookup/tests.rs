//! The lookup trees: costs at ten times the history, crashes, stale and corrupt trees, and pins.

use super::ColdTable;
use crate::storage::cold::{
    ColdDir, ColdStore, INDEX_ENTRY_LEN,
    tests::{DIR, GROUP, REPLICA, all, cold, file, id, shard},
};
use auction::FinalizedAuction;
use block_tree::BlockCache;
use disk::{
    AnyDisk, Disk, DiskFile,
    faulty::{DiskFaults, FaultyDisk, SectorFault},
};
use rand::{SeedableRng, rngs::StdRng};
use std::{io, sync::Arc};

type Auctions = [Arc<FinalizedAuction>];

/// Opens the store under a snapshot of `auctions`, with a cache that keeps nothing.
fn open(disk: &FaultyDisk, auctions: &Auctions) -> ColdStore {
    let dir = ColdDir {
        cache: BlockCache::new(0, 4),
        merge_after: 1,
        ..ColdDir::new(AnyDisk::Faulty(disk.clone()), DIR)
    };
    ColdStore::open(&dir, GROUP, REPLICA, &cold(auctions, auctions.len())).unwrap()
}

fn append_and_snapshot(store: &ColdStore, auctions: &Auctions) {
    auctions.iter().for_each(|auction| store.append(auction).unwrap());
    store.note_snapshot(store.sync().unwrap());
}

/// A disk with `auctions`, of which the trees cover the first `merged`.
fn stored(auctions: &Auctions, merged: usize) -> FaultyDisk {
    let disk = FaultyDisk::default();
    let store = open(&disk, &[]);
    append_and_snapshot(&store, &auctions[..merged]);
    store.merge().unwrap();
    append_and_snapshot(&store, auctions);
    disk
}

fn assert_finds_exactly(store: &ColdStore, auctions: &Auctions) {
    for auction in auctions {
        assert_eq!(store.find(auction.id(), u64::MAX).unwrap(), Some(auction.number()));
    }
    let expected: Vec<_> = auctions.iter().rev().map(|auction| auction.id().clone()).collect();
    let listed = store.ids(None, usize::MAX, u64::MAX).unwrap();
    assert!(listed.iter().map(|(id, _)| id).eq(&expected));
    let mut paged = Vec::new();
    for _ in 0..=auctions.len() / 7 {
        paged.extend(store.ids_of_seller(&id("seller"), paged.last(), 7, u64::MAX).unwrap());
    }
    assert_eq!(paged, expected);
}

#[test]
fn a_start_reads_and_keeps_no_more_with_ten_times_the_auctions() {
    let [small, large] = [300, 3_000].map(|count| {
        let auctions = all(&shard(count, 0));
        let disk = stored(&auctions, count - 10).after_process_crash();
        let store = open(&disk, &auctions);
        let bytes_read = disk.bytes_read();
        assert_eq!(store.lookup.trees().unmerged(u64::MAX), 20);
        assert_eq!(store.find(auctions[99].id(), u64::MAX).unwrap(), Some(99));
        assert!(disk.bytes_read() - bytes_read < 16 * 1024, "a lookup reads one path");
        bytes_read
    });
    assert!(large * 2 <= small * 3, "{small} and {large} bytes");
}

#[test]
fn a_bulk_append_and_a_rebuild_keep_a_bounded_overlay() {
    let auctions = all(&shard(600, 0));
    let disk = FaultyDisk::default();
    let store = open(&disk, &[]);
    append_and_snapshot(&store, &auctions);
    assert_eq!(store.lookup.trees().covered().count, 512);
    drop(store);
    disk.delete_file(&file("ids"));
    let store = open(&disk, &auctions);
    assert_eq!(store.lookup.trees().covered().count, 512);
    assert_finds_exactly(&store, &auctions);
}

#[test]
fn a_merge_survives_a_power_loss_a_full_disk_and_a_failed_fsync_at_any_point() {
    let auctions = all(&shard(20, 0));
    let before = stored(&auctions, 10);
    let used = before.total_bytes() as u64;
    let none = DiskFaults::default();
    let faults: [&dyn Fn(u64) -> DiskFaults; 3] = [
        &|step| DiskFaults {
            power_loss_after: Some(step * 7),
            ..none
        },
        &|step| DiskFaults {
            capacity: Some(used + step * 7),
            ..none
        },
        &|step| DiskFaults {
            sync_fails_at: Some(step + 1),
            ..none
        },
    ];
    for fault in faults {
        let first_success = (0..10_000).find(|step| {
            let disk = before.after_process_crash();
            let store = open(&disk, &auctions);
            disk.set_faults(fault(*step));
            let is_merged = store.merge().is_ok();
            let restarted = open(&disk.after_power_loss(&mut StdRng::seed_from_u64(*step)), &auctions);
            assert_finds_exactly(&restarted, &auctions);
            let covered = restarted.lookup.trees().covered().count;
            assert_eq!(covered, if is_merged { 20 } else { 10 }, "no rebuild was needed");
            if fault(*step).power_loss_after.is_none() {
                disk.set_faults(none);
                store.merge().unwrap();
                assert_finds_exactly(&store, &auctions);
            }
            is_merged
        });
        assert!(first_success >= Some(2));
    }
}

#[test]
fn trees_of_a_later_snapshot_or_of_other_records_are_rebuilt() {
    let auctions = all(&shard(20, 0));
    for count in [0, 5] {
        let store = open(&stored(&auctions, 20), &auctions[..count]);
        assert_finds_exactly(&store, &auctions[..count]);
        append_and_snapshot(&store, &auctions);
        store.merge().unwrap();
        assert_finds_exactly(&store, &auctions);
    }
    // A release that ignores the trees has replaced the records.
    let others = all(&shard(30, 0));
    let disk = stored(&auctions, 20);
    for path in [file("cold"), file("cidx")] {
        disk.overwrite(&path, stored(&others, 1).read(&path).unwrap());
    }
    assert_finds_exactly(&open(&disk, &others), &others);
}

#[test]
fn damaged_trees_are_rebuilt_without_marking_the_replica() {
    let auctions = all(&shard(20, 0));
    let intact = stored(&auctions, 15);
    for (path, len) in ["ids", "pack"].map(|extension| intact.files_with_extension(extension).remove(0)) {
        for at in (0..len).step_by(5) {
            let disk = intact.after_process_crash();
            disk.flip_bit(&path, at, at as u8);
            let store = open(&disk, &auctions);
            assert_finds_exactly(&store, &auctions);
            assert!(!store.is_damaged());
        }
        for fault in SectorFault::ALL {
            let disk = intact.after_process_crash();
            let store = open(&disk, &auctions);
            disk.damage_sector(&path, 0, fault);
            store
                .verify_tree(ColdTable::Ids, |tree| tree.verify(None, None, u64::MAX))
                .unwrap();
            assert_eq!(store.lookup.trees().covered().count, 0, "{fault:?} was found");
            assert_finds_exactly(&store, &auctions);
        }
    }
}

#[test]
fn concurrent_lookups_all_succeed_during_a_rebuild() {
    let auctions = all(&shard(20, 0));
    let disk = stored(&auctions, 20);
    let store = open(&disk, &auctions);
    disk.damage_sector(&disk.files_with_extension("pack")[0].0, 0, SectorFault::Zeroed);
    std::thread::scope(|scope| {
        for _ in 0..8 {
            scope.spawn(|| assert_finds_exactly(&store, &auctions));
        }
    });
}

#[test]
fn a_lookup_that_cannot_be_repaired_is_an_error_and_not_a_miss() {
    let auctions = all(&shard(20, 0));
    let disk = stored(&auctions, 20);
    disk.flip_bit(&file("cidx"), INDEX_ENTRY_LEN + 30, 0);
    let store = open(&disk, &auctions);
    assert_eq!(store.ids_numbered(0..2).unwrap(), ["a0020", "a0019"].map(id));
    disk.damage_sector(&disk.files_with_extension("pack")[0].0, 0, SectorFault::Zeroed);
    assert_eq!(
        store.find(auctions[3].id(), 20).unwrap_err().kind(),
        io::ErrorKind::InvalidData
    );
    assert!(store.is_damaged());
}

#[test]
fn a_pinned_lookup_needs_no_read_and_follows_an_append() {
    let auctions = all(&shard(20, 0));
    let store = open(&stored(&auctions[..19], 19), &auctions[..19]);
    let last = auctions[19].id();
    let pin = store.pin(last);
    assert_eq!(store.find(last, 20).unwrap(), None);
    assert_eq!(store.find_cached(last, 20).unwrap(), None);
    append_and_snapshot(&store, &auctions);
    store.merge().unwrap();
    assert_eq!(store.find_cached(last, 20).unwrap(), Some(19));
    assert_eq!(store.find_cached(last, 19).unwrap(), None);
    drop(pin);
    assert_eq!(
        store.find_cached(last, 20).unwrap_err().kind(),
        io::ErrorKind::WouldBlock
    );
    assert_eq!(store.pin_count(), 0);
}

#[test]
fn a_learned_seller_survives_a_restart() {
    let auctions = all(&shard(3, 0));
    let disk = stored(&auctions, 1);
    let mut entry = open(&disk, &auctions).index_entry(1).unwrap();
    entry.seller = [0; 3];
    let index = disk.open(&file("cidx")).unwrap();
    index.write_at(&entry.to_bytes(), 2 * INDEX_ENTRY_LEN as u64).unwrap();
    let candidates = |store: &ColdStore| store.ids_of_seller(&id("ann"), None, 9, 3).unwrap().len();
    for unknown in [1, 0] {
        let store = open(&disk, &auctions);
        store.merge().unwrap();
        assert_eq!(candidates(&store), unknown);
        store.view(1).unwrap();
        assert_eq!(candidates(&store), 0);
        assert_eq!(store.is_merge_due(), unknown == 1);
        assert_finds_exactly(&store, &auctions);
        store.merge().unwrap();
    }
}
