//! Pins the stored format. Stores and backups that users have depend on these values, so never record them again.

use crate::fixture::*;
use block_tree::{Store, join_key, split_key};
use disk::faulty::FaultyDisk;
use std::{io::ErrorKind, path::Path};

fn fixed(numbers: impl Iterator<Item = u64>) -> Changes {
    numbers
        .map(|number| (key(number), Some(vec![b'v'; (number * 37 % 101) as usize])))
        .collect()
}

#[test]
fn the_boundaries_and_hashes_of_a_tree_are_fixed() {
    let replica = Replica::open_with(FaultyDisk::default(), default_config);
    replica.merge(&fixed(0..20_000)).unwrap();
    assert_eq!(replica.tree().height(), 3);
    assert_eq!(
        hex::encode(replica.tree().hash().unwrap()),
        "9f14dff7d056519e48b6ad3cee6577ce28820b064fbe458b29a7b3968358d62f"
    );
}

#[test]
fn a_store_of_format_1_opens_verifies_and_erases() {
    let disk = FaultyDisk::default();
    for line in include_str!("format-1.golden").lines() {
        let (path, bytes) = line.split_once(' ').unwrap();
        disk.overwrite(Path::new(path), hex::decode(bytes).unwrap());
    }
    let replica = Replica::open(disk);
    assert!(replica.tree().height() > 1 && replica.store.stats().unerased_bytes > 0);
    let mut model = Model::new();
    update(&mut model, &fixed(0..15));
    replica.assert_erases_to(&model);
}

#[test]
fn a_newer_format_is_unsupported_and_not_corrupt() {
    let replica = Replica::with(&fixed(0..16));
    let state = [&[2][..], &crc32c::crc32c(&[2]).to_le_bytes()].concat();
    assert_eq!(
        error_kind(Store::open(small_config(&replica.disk), &state)),
        Some(ErrorKind::Unsupported)
    );
    assert_eq!(replica.packs().len(), 1);
}

#[test]
fn joined_keys_sort_by_their_parts_and_split_again() {
    assert_eq!(join_key(&["a\0\u{1}", ""]), b"a\x01\x01\x01\x02\0\0");
    let parts = ["", "\0", "\0\0", "\u{1}", "\u{1}\u{2}", "\u{2}", "a", "a\0", "ab", "한"];
    let keys: Vec<[&str; 2]> = parts
        .iter()
        .flat_map(|first| parts.map(|second| [*first, second]))
        .collect();
    for key in &keys {
        assert_eq!(split_key::<2>(&join_key(key)).unwrap(), *key);
        for other in &keys {
            assert_eq!(join_key(key).cmp(&join_key(other)), key.cmp(other));
            assert_eq!(join_key(key).starts_with(&join_key(&other[..1])), key[0] == other[0]);
        }
    }
    for malformed in [&b"a"[..], b"a\0b\0", b"\x01\0", b"\x01\x03\0", b"\xff\0"] {
        assert_eq!(error_kind(split_key::<1>(malformed)), Some(ErrorKind::InvalidData));
    }
}
