//! Opening, closing and moving stores.

use crate::fixture::*;
use block_tree::{BlockCache, Store, StoreConfig, is_revoked, roots_of_state};
use disk::AnyDisk;
use std::{fs, io::ErrorKind, path::Path};

fn on_real_disk(dir: &Path, name: &str) -> StoreConfig {
    StoreConfig::new(AnyDisk::Os, dir, name, BlockCache::new(0, 0))
}

fn fill(store: &Store, table: &block_tree::Table) {
    let mut transaction = store.begin().unwrap();
    for number in 0..1_000 {
        transaction.put(table, &key(number), b"value").unwrap();
    }
    transaction.prepare().unwrap().commit();
}

#[test]
fn a_temporary_store_has_no_named_files_and_can_be_copied_into_place() {
    let dir = tempfile::tempdir().unwrap();
    let temporary = [
        Store::scratch(on_real_disk(dir.path(), "scratch"), ()),
        Store::unlinked(BlockCache::new(0, 0), tempfile::tempfile),
    ];
    for store in temporary {
        fill(&store, &RECORDS);
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);
        let staged = store.view();
        drop(store);

        let replica = Replica::with(&puts(0..100, "old"));
        fill(&replica.store, &ACCOUNTS);
        let mut transaction = replica.store.begin().unwrap();
        transaction.copy_from(&staged).unwrap();
        replica.commit(transaction).unwrap();
        assert_eq!(roots_of_state(&replica.store.state()).unwrap(), staged.roots());

        // The two stores have different block sizes.
        let mut model = contents(&staged.tree(RECORDS.name)).unwrap();
        let changes = puts((0..1_000).step_by(400), "new");
        replica.merge(&changes).unwrap();
        update(&mut model, &changes);
        replica.restarted().assert_erases_to(&model);
    }
}

#[test]
fn a_store_touches_only_its_own_files_and_can_be_renamed() {
    let parent = tempfile::tempdir().unwrap();
    let dir = parent.path().join("blocks");
    let [first, second] = ["shard-1", "shard-1-2"].map(|name| Store::open(on_real_disk(&dir, name), &[]).unwrap());
    assert!(!dir.exists());
    fill(&first, &RECORDS);
    fill(&second, &RECORDS);
    first.close();
    Store::open(on_real_disk(&dir, "shard-1"), &[]).unwrap();
    assert_eq!(fs::read_dir(&dir).unwrap().count(), 1);
    second.close();
    fs::rename(&second.pack_paths()[0], dir.join("moved-00000001.pack")).unwrap();
    let moved = Store::open(on_real_disk(&dir, "moved"), &second.state()).unwrap();
    assert_eq!(contents(&moved.view().tree(RECORDS.name)).unwrap().len(), 1_000);
}

#[test]
fn a_writer_of_a_closed_store_cannot_damage_its_successor() {
    let old = Replica::with(&puts(0..100, "a"));
    let mut straggler = old.begin(&puts(0..600, "b")).unwrap();
    assert_eq!(error_kind(old.store.begin()), Some(ErrorKind::ResourceBusy));
    assert_eq!(error_kind(old.store.erase()), Some(ErrorKind::ResourceBusy));
    old.store.close();
    let new = Replica::open(old.disk.clone());
    new.merge(&puts(0..600, "c")).unwrap();
    let model = new.contents();
    assert!(is_revoked(&apply(&mut straggler, &puts(600..2_000, "b")).unwrap_err()));
    drop(straggler);
    assert!(is_revoked(&contents(&old.tree()).unwrap_err()));
    new.restarted().assert_erases_to(&model);
}

#[test]
fn a_read_only_store_changes_nothing_and_an_empty_one_discards_old_packs() {
    let replica = Replica::with(&puts(0..100, "a"));
    let state = replica.store.state();
    replica.merge(&puts(0..600, "b")).unwrap();
    replica.store.close();
    let before = replica.packs();
    let read_only = Store::open_read_only(small_config(&replica.disk), &state).unwrap();
    assert_eq!(contents(&read_only.view().tree(RECORDS.name)).unwrap().len(), 100);
    assert_eq!(error_kind(read_only.begin()), Some(ErrorKind::PermissionDenied));

    let empty = Replica {
        store: Store::empty(small_config(&replica.disk)),
        disk: replica.disk,
    };
    assert!(empty.packs() == before);
    empty.merge(&puts(0..1, "c")).unwrap();
    assert_eq!(empty.frames().len(), 1);
}
