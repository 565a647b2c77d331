//! Imports from other stores, and from sources that forge blocks.

use crate::fixture::*;
use auction::DigestSum;
use block_tree::{BlockSummary, FrameContents};
use bytes::Bytes;
use sha2::{Digest, Sha256};
use std::{
    collections::BTreeMap,
    io::{self, ErrorKind},
};
use testkit::{Rng, seeds};

#[test]
fn an_import_fetches_exactly_the_missing_blocks() {
    for seed in seeds::fixed_and_varied(3) {
        let mut rng = Rng::new(seed);
        let source = Replica::with(&puts(0..600, "a"));
        let target = Replica::with(&Changes::new());
        for _ in 0..25 {
            rng.pick(&[&source, &target])
                .merge(&random_changes(&mut rng, 600))
                .unwrap();
            let tree = source.tree();
            let present: Vec<_> = blocks(&target.tree()).into_iter().map(|block| block.summary).collect();
            let mut missing = blocks(&tree)
                .into_iter()
                .filter(|block| !present.contains(&block.summary));
            let fetch = |summary: &BlockSummary| {
                let block = missing.next().unwrap();
                assert_eq!(*summary, block.summary, "seed {seed}");
                assert!(tree.has_block(summary)? && !target.tree().has_block(summary)?);
                tree.export(&block)
            };
            let mut transaction = target.store.begin().unwrap();
            transaction
                .import(
                    RECORDS.name,
                    tree.root().map(|root| &root.summary),
                    RECORDS.digest,
                    fetch,
                )
                .unwrap();
            target.commit(transaction).unwrap();
            assert_eq!(target.tree().hash(), tree.hash());
            target.assert_erases_to(&source.contents());
        }
    }
}

/// Builds blocks with correct hashes and any contents, by the README's description of the format.
#[derive(Default)]
struct Forger {
    frames: BTreeMap<[u8; 32], Bytes>,
}

impl Forger {
    fn add(&mut self, block: &[u8]) -> [u8; 32] {
        let hash = Sha256::digest(block).into();
        self.frames.insert(hash, zstd::bulk::compress(block, 1).unwrap().into());
        hash
    }

    /// Each byte is a key with an empty value.
    fn leaf(&mut self, keys: &[u8]) -> BlockSummary {
        let block: Vec<u8> = [0]
            .into_iter()
            .chain(keys.iter().flat_map(|key| [1, *key, 0]))
            .collect();
        BlockSummary {
            level: 0,
            last_key: keys.last().into_iter().copied().collect(),
            count: keys.len() as u64,
            bytes: block.len() as u64,
            sum: keys.iter().fold(DigestSum::default(), |sum, key| {
                sum.plus(&digest(&[*key], b"").unwrap())
            }),
            hash: self.add(&block),
        }
    }

    fn index(&mut self, children: &[&BlockSummary]) -> BlockSummary {
        let level = children[0].level + 1;
        let entries = children.iter().flat_map(|child| child.to_bytes().slice(1..));
        let block: Vec<u8> = [level].into_iter().chain(entries).collect();
        BlockSummary {
            level,
            last_key: children.last().unwrap().last_key.clone(),
            count: children.iter().map(|child| child.count).fold(0, u64::wrapping_add),
            bytes: children.iter().map(|child| child.bytes).sum(),
            sum: children
                .iter()
                .fold(DigestSum::default(), |sum, child| sum.plus(&child.sum.0)),
            hash: self.add(&block),
        }
    }

    fn install(&self, root: &BlockSummary, target: &Replica) -> io::Result<()> {
        let mut transaction = target.store.begin()?;
        transaction.import(RECORDS.name, Some(root), RECORDS.digest, |block| {
            Ok(self.frames[&block.hash].clone())
        })?;
        target.commit(transaction)
    }
}

#[test]
fn a_forged_tree_with_correct_hashes_is_refused_and_changes_nothing() {
    let mut forger = Forger::default();
    let [ab, ce, ad, df] = [b"ab", b"ce", b"ad", b"df"].map(|keys| forger.leaf(keys));
    let honest = forger.index(&[&ab, &ce]);
    let target = Replica::with(&Changes::new());
    forger.install(&honest, &target).unwrap();
    let model = target.contents();
    assert_eq!(model.len(), 4);

    let nested = forger.index(&[&df]);
    let many: Vec<_> = (0..200).map(|key| forger.leaf(&[key])).collect();
    let forgeries = [
        ("unsorted leaf", forger.leaf(b"ba")),
        ("repeated key", forger.leaf(b"aa")),
        ("empty leaf", forger.leaf(b"")),
        ("unsorted index", forger.index(&[&ce, &ab])),
        ("repeated child", forger.index(&[&ab, &ab])),
        ("new leaf overlaps", forger.index(&[&ad, &df])),
        ("reused leaf overlaps", forger.index(&[&ad, &ce])),
        ("mixed levels", forger.index(&[&ab, &nested])),
        ("too wide", forger.index(&many.iter().collect::<Vec<_>>())),
        ("too tall", (0..60).fold(ab.clone(), |child, _| forger.index(&[&child]))),
        (
            "overflow",
            forger.index(&[
                &ab,
                &BlockSummary {
                    count: u64::MAX,
                    ..ce.clone()
                },
            ]),
        ),
        ("wrong count", BlockSummary { count: 5, ..honest }),
        ("wrong sum", BlockSummary { sum: ab.sum, ..ce }),
        (
            "wrong last key",
            BlockSummary {
                last_key: ab.last_key,
                ..df
            },
        ),
    ];
    for (fault, root) in forgeries {
        assert_eq!(
            error_kind(forger.install(&root, &target)),
            Some(ErrorKind::InvalidInput),
            "{fault}"
        );
        target.assert_erases_to(&model);
    }
}

#[test]
fn a_truncated_padded_altered_or_oversized_frame_is_refused() {
    let tree = Replica::with(&puts(0..20, "a")).tree();
    let oversized = zstd::bulk::compress(&vec![0; 20 << 20], 1).unwrap();
    for block in blocks(&tree) {
        let frame = tree.export(&block).unwrap();
        match block.summary.open_frame(&frame).unwrap() {
            FrameContents::Leaf(entries) => assert_eq!(entries, tree.leaf_entries(&block).unwrap()),
            FrameContents::Index(children) => assert_eq!(children.len(), tree.children(&block).unwrap().len()),
        }
        let refusal = |frame: &[u8]| {
            let error = block.summary.open_frame(frame).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::InvalidInput);
            error.to_string()
        };
        assert!(refusal(&oversized).contains("a size of at most"));
        let skippable_frame = b"\x50\x2a\x4d\x18\x01\0\0\0x";
        refusal(&[&frame[..], skippable_frame].concat());
        for len in 0..frame.len() {
            refusal(&frame[..len]);
        }
        let plain = zstd::decode_all(&frame[..]).unwrap();
        for at in 0..plain.len() {
            let mut altered = plain.clone();
            altered[at] ^= 1 << (at % 8);
            refusal(&zstd::bulk::compress(&altered, 1).unwrap());
            refusal(&zstd::bulk::compress(&plain[..at], 1).unwrap());
        }
        let summary = block.summary.to_bytes();
        assert_eq!(BlockSummary::from_bytes(&summary).unwrap(), block.summary);
        assert!((0..summary.len()).all(|len| BlockSummary::from_bytes(&summary[..len]).is_err()));
    }
}
