//! Compares the tree with a `BTreeMap`.

use crate::fixture::*;
use block_tree::{BlockSource, Tree, join_key};
use std::io::ErrorKind;
use testkit::{Rng, seeds};

fn bulk_loaded_hash(model: &Model) -> Option<[u8; 32]> {
    let changes = model.iter().map(|(key, value)| (key.clone(), Some(value.clone())));
    Replica::with(&changes.collect()).tree().hash()
}

fn check_reads(tree: &Tree, model: &Model, rng: &mut Rng) {
    let keys: Vec<&Vec<u8>> = model.keys().collect();
    let mut reader = tree.reader(BlockSource::CacheOrFile);
    for _ in 0..30 {
        let wanted = key(rng.below(650));
        assert_eq!(
            reader.find(&wanted).unwrap().map(Vec::from).as_ref(),
            model.get(&wanted)
        );
        let position = keys.partition_point(|key| **key < wanted);
        assert_eq!(
            reader.partition_point(|key| key < &wanted[..]).unwrap(),
            position as u64
        );
        match keys.get(position) {
            Some(key) => assert_eq!(reader.get(position as u64).unwrap().key, **key),
            None => assert_eq!(error_kind(reader.get(position as u64)), Some(ErrorKind::InvalidInput)),
        }
        let prefix = &wanted[..rng.pick(&[0, 6, 11, 13, 13, wanted.len()])];
        let page = tree
            .reader(BlockSource::CacheOrFile)
            .entries(reader.prefix_range(prefix).unwrap());
        let expected = model.keys().filter(|key| key.starts_with(prefix));
        assert!(page.rev().map(|entry| entry.unwrap().key).eq(expected.rev()));
    }
}

#[test]
fn any_batching_gives_the_contents_of_a_map_and_the_root_of_a_bulk_load() {
    for seed in seeds::fixed_and_varied(6) {
        let mut rng = Rng::new(seed);
        let mut replica = Replica::with(&puts(0..600, "a"));
        assert!(replica.tree().height() >= 4);
        let mut model = replica.contents();
        for step in 0..40 {
            let mut transaction = replica.store.begin().unwrap();
            for _ in 0..=rng.below(2) {
                let changes = random_changes(&mut rng, 600);
                assert_eq!(apply(&mut transaction, &changes).unwrap(), update(&mut model, &changes));
                transaction.end_run(RECORDS.name).unwrap();
            }
            replica.commit(transaction).unwrap();
            match rng.below(4) {
                0 => replica = replica.restarted(),
                1 => replica.assert_erases_to(&model),
                _ => replica.store.reclaim().unwrap(),
            }
            assert_eq!(
                replica.tree().hash(),
                bulk_loaded_hash(&model),
                "seed {seed}, step {step}"
            );
            check_reads(&replica.tree(), &model, &mut rng);
        }
        replica.assert_erases_to(&model);
    }
}

#[test]
fn a_tree_that_loses_all_but_its_last_leaf_has_one_level() {
    for count in 1..150 {
        let replica = Replica::with(&puts(0..count, "a"));
        let kept = blocks(&replica.tree()).last().unwrap().summary.clone();
        replica.merge(&deletes(0..count - kept.count)).unwrap();
        assert_eq!(replica.tree().root().unwrap().summary, kept);
        replica.merge(&deletes(0..count)).unwrap();
        replica.assert_erases_to(&Model::new());
        assert!(replica.packs().is_empty());
    }
}

#[test]
fn keys_and_values_may_be_empty_or_at_their_limits() {
    let mut changes: Changes = (1..=20).map(|byte| (vec![byte; 256 << 10], Some(Vec::new()))).collect();
    changes.insert(Vec::new(), Some(Vec::new()));
    let replica = Replica::with(&changes);
    let mut model = Model::new();
    update(&mut model, &changes);
    replica.restarted().assert_holds(&model);

    let mut transaction = replica.store.begin().unwrap();
    transaction.put(&ACCOUNTS, b"large", &vec![7; 16 << 20]).unwrap();
    replica.commit(transaction).unwrap();
    let stored = replica.store.view().tree(ACCOUNTS.name).iter().next().unwrap().unwrap();
    assert_eq!(stored.value.len(), 16 << 20);
}

#[test]
fn a_bad_change_fails_its_whole_transaction() {
    let replica = Replica::with(&puts(0..50, "a"));
    let model = replica.contents();
    let bad = [
        (key(7), 1),
        (key(6), 1),
        (vec![b'z'; (256 << 10) + 1], 1),
        (key(8), (16 << 20) + 1),
    ];
    for (key, value_len) in bad {
        let mut transaction = replica.begin(&puts(0..8, "b")).unwrap();
        assert_eq!(
            error_kind(transaction.put(&RECORDS, &key, &vec![0; value_len])),
            Some(ErrorKind::InvalidInput)
        );
        assert!(transaction.prepare().is_err());
        replica.assert_erases_to(&model);
    }
}

#[test]
fn interleaved_trees_commit_together_and_are_cleared_separately() {
    let replica = Replica::with(&Changes::new());
    let mut transaction = replica.store.begin().unwrap();
    for number in 0..300 {
        transaction.put(&RECORDS, &key(number), b"record").unwrap();
        transaction.put(&ACCOUNTS, &key(number), b"account").unwrap();
    }
    assert!(replica.store.view().names().is_empty());
    replica.commit(transaction).unwrap();
    let replica = replica.restarted();
    let filled = |value: &[u8]| -> Model { (0..300).map(|number| (key(number), value.to_vec())).collect() };
    assert_eq!(
        contents(&replica.store.view().tree(ACCOUNTS.name)).unwrap(),
        filled(b"account")
    );

    let mut transaction = replica.store.begin().unwrap();
    transaction.clear(ACCOUNTS.name).unwrap();
    replica.commit(transaction).unwrap();
    assert_eq!(replica.store.view().names(), [RECORDS.name]);
    replica.assert_erases_to(&filled(b"record"));
}

#[test]
fn a_cache_only_reader_never_reads_a_file() {
    let replica = Replica::with(&puts(0..300, "a")).restarted();
    let reader = |source| replica.tree().reader(source);
    assert_eq!(
        error_kind(reader(BlockSource::Cache).find(&key(9))),
        Some(ErrorKind::WouldBlock)
    );
    assert_eq!(replica.io().blocks_read, 0);
    let value = reader(BlockSource::File).find(&key(9)).unwrap();
    assert_eq!(replica.io().cached_bytes, 0);
    assert_eq!(reader(BlockSource::CacheOrFile).find(&key(9)).unwrap(), value);
    assert_eq!(reader(BlockSource::Cache).find(&key(9)).unwrap(), value);
    assert!(
        reader(BlockSource::Cache)
            .may_contain_prefix(&join_key(&["order", "000002"]))
            .unwrap()
    );
}
