//! Counts the I/O, digests and memory of routine work, mostly with the default block sizes.

use crate::fixture::*;
use block_tree::{BlockCache, BlockSource, StoreConfig, Table, join_key};
use disk::faulty::FaultyDisk;
use std::cell::Cell;
use testkit::Rng;

const CHANGED_KEYS: u64 = 20;

thread_local!(static DIGESTS: Cell<u64> = const { Cell::new(0) });

const COUNTED: Table = Table {
    name: RECORDS.name,
    digest: Some(|key, value| {
        DIGESTS.set(DIGESTS.get() + 1);
        digest(key, value)
    }),
};

fn loaded(numbers: impl Iterator<Item = u64>) -> Replica {
    let replica = Replica::open_with(FaultyDisk::default(), default_config);
    replica.merge(&puts(numbers, &"x".repeat(250))).unwrap();
    Replica::open_with(replica.disk.after_process_crash(), default_config)
}

/// Changes scattered keys in a tree of `count` entries, and returns the bytes that this wrote.
fn cost_of_a_merge(count: u64) -> u64 {
    let replica = loaded(0..count);
    assert_eq!(replica.io().bytes_read, 0);
    assert!(replica.store.state().len() < 150);
    let height = u64::from(replica.tree().height());
    replica
        .tree()
        .reader(BlockSource::File)
        .find(&key(count / 2))
        .unwrap()
        .unwrap();
    assert_eq!(replica.io().blocks_read, height);

    let mut rng = Rng::new(count);
    let mut transaction = replica.store.begin().unwrap();
    DIGESTS.set(0);
    for (key, value) in puts((0..CHANGED_KEYS).map(|_| rng.below(count)), &"y".repeat(260)) {
        transaction.put(&COUNTED, &key, &value.unwrap()).unwrap();
    }
    replica.commit(transaction).unwrap();
    assert!(replica.store.erase().unwrap());
    let io = replica.io();
    assert!(DIGESTS.get() <= 4 * CHANGED_KEYS, "{} digests", DIGESTS.get());
    assert!(io.blocks_read.max(io.blocks_written) <= CHANGED_KEYS * height, "{io:?}");
    assert!(io.bytes_zeroed <= io.bytes_read, "{io:?}");
    io.bytes_written
}

#[test]
fn a_change_costs_one_path_of_blocks_with_ten_times_the_entries() {
    let small = cost_of_a_merge(10_000);
    let large = cost_of_a_merge(100_000);
    // Ten times the entries add about one index block to each path.
    assert!(
        large < small + CHANGED_KEYS * 3_000 && large < CHANGED_KEYS * 5_000,
        "{small} and {large} bytes"
    );
}

#[test]
fn changes_without_an_effect_write_nothing() {
    let replica = Replica::with(&puts((0..600).step_by(2), "a")).restarted();
    let view = replica.store.view();
    replica.merge(&puts((0..600).step_by(14), "a")).unwrap();
    replica.merge(&deletes((1..700).step_by(2))).unwrap();
    assert_eq!(replica.io().bytes_written, 0);
    assert!(replica.store.view().is_same(&view));
}

#[test]
fn filters_rule_out_most_absent_keys_and_prefixes() {
    let is_stored = |number: &u64| number % 8 < 4;
    let replica = loaded((0..8_000).filter(is_stored));
    let mut reader = replica.tree().reader(BlockSource::CacheOrFile);
    let mut false_positives = 0;
    for number in 0..8_000 {
        let prefix = join_key(&["order", &format!("{:06}", number / 4)]);
        for is_possible in [
            reader.may_contain(&key(number)).unwrap(),
            reader.may_contain_prefix(&prefix).unwrap(),
        ] {
            assert!(is_possible || !is_stored(&number));
            false_positives += u32::from(is_possible && !is_stored(&number));
        }
    }
    assert!(false_positives < 160, "{false_positives} of 8,000");
    let blocks_read = replica.io().blocks_read;
    let index_blocks = blocks(&replica.tree())
        .iter()
        .filter(|block| block.summary.level > 0)
        .count();
    assert_eq!(blocks_read, index_blocks as u64);
}

#[test]
fn stores_share_a_bounded_cache_and_a_bounded_number_of_files() {
    for (capacity_bytes, max_files) in [(0, 0), (20_000, 3)] {
        let cache = BlockCache::new(capacity_bytes, max_files);
        let config = |disk: &FaultyDisk| StoreConfig {
            cache: cache.clone(),
            ..small_config(disk)
        };
        let replicas = ["a", "b", "c"].map(|version| {
            let replica = Replica::open_with(FaultyDisk::default(), config);
            replica.merge(&puts(0..600, version)).unwrap();
            (version, replica)
        });
        for number in 0..600 {
            for (version, replica) in &replicas {
                let value = replica.tree().reader(BlockSource::CacheOrFile).find(&key(number));
                assert!(value.unwrap().unwrap().starts_with(version.as_bytes()));
                assert!(cache.stats().cached_bytes <= capacity_bytes as u64);
                assert!(cache.stats().open_files <= max_files as u64);
            }
        }
        assert_eq!(cache.stats().hits > 0, capacity_bytes > 0);
        drop(replicas);
        assert_eq!((cache.stats().cached_bytes, cache.stats().open_files), (0, 0));
    }
}

#[test]
fn a_bulk_load_streams_to_the_disk_and_bypasses_the_cache() {
    let replica = Replica::open_with(FaultyDisk::default(), default_config);
    let mut rng = Rng::new(1);
    let mut transaction = replica.store.begin().unwrap();
    for number in 0..6_000 {
        let value: Vec<u8> = (0..125).flat_map(|_| rng.next_u64().to_le_bytes()).collect();
        transaction.put(&ACCOUNTS, &key(number), &value).unwrap();
        assert!(replica.disk.total_bytes() as u64 + 300_000 > number * 1_000);
    }
    assert!(replica.disk.durable_bytes() > 4_000_000);
    replica.commit(transaction).unwrap();
    assert_eq!((replica.io().cached_bytes, replica.io().bytes_read), (0, 0));
    assert_eq!(
        replica
            .store
            .view()
            .tree(ACCOUNTS.name)
            .verify(None, None, u64::MAX)
            .unwrap()
            .position,
        6_000
    );
}

#[test]
fn compacting_recent_packs_does_not_read_the_index_of_older_ones() {
    let replica = Replica::with(&puts(0..20_000, "old"));
    let all = blocks(&replica.tree());
    let index_blocks = all.iter().filter(|block| block.summary.level > 0).count() as u64;
    let mut model = replica.contents();
    let mut compactions = 0;
    for round in 0..40 {
        let changes = puts(
            (30_000..30_020).chain(40_000 + 8 * round..40_008 + 8 * round),
            &format!("round {round}"),
        );
        update(&mut model, &changes);
        let mut transaction = replica.begin(&changes).unwrap();
        transaction.end_run(RECORDS.name).unwrap();
        let before = replica.io();
        replica.commit(transaction).unwrap();
        let after = replica.io();
        compactions += u32::from(after.blocks_written > before.blocks_written);
        let read = after.blocks_read - before.blocks_read;
        assert!(read < index_blocks / 4, "{read} reads for {index_blocks} index blocks");
    }
    assert!(compactions > 0);
    replica.restarted().assert_erases_to(&model);
}
