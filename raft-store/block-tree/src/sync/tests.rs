//! Downloads between two stores on faulty disks, and diffs against a model.

use super::{BlockReceiver, BlockSender, Difference, Download, REQUEST_WINDOW, Spool, diff, export, roots};
use crate::{BlockCache, Store, StoreConfig, Table, Tree, is_revoked};
use bytes::Bytes;
use disk::{
    AnyDisk, Disk,
    faulty::{DiskFaults, FaultyDisk, SectorFault},
};
use rand::{Rng, RngExt, SeedableRng, rngs::StdRng};
use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, ErrorKind},
    path::Path,
};

const RECORDS: Table = Table {
    name: "records",
    digest: None,
};
const ACCOUNTS: Table = Table {
    name: "accounts",
    digest: None,
};
const SPOOL: &str = "/incoming/spool";
const CHUNK_LEN: usize = 4096;
const VALUE_LEN: usize = 500;

/// Incompressible, so that sizes are predictable.
fn value(key: u32, version: u32, len: usize) -> Vec<u8> {
    let mut value = vec![0; len];
    StdRng::seed_from_u64(u64::from(key) << 32 | u64::from(version)).fill_bytes(&mut value);
    value
}

struct Replica {
    disk: FaultyDisk,
    store: Store,
}

impl Replica {
    fn open(disk: FaultyDisk, state: &[u8]) -> Replica {
        let config = StoreConfig::new(AnyDisk::Faulty(disk.clone()), "/blocks", "test", BlockCache::default());
        let store = Store::open(config, state).unwrap();
        Replica { disk, store }
    }

    fn with_records(count: u32) -> Replica {
        let replica = Replica::open(FaultyDisk::default(), &[]);
        replica.put(&RECORDS, 0..count, 0);
        replica
    }

    fn put(&self, table: &Table, keys: impl IntoIterator<Item = u32>, version: u32) {
        self.merge(
            table,
            keys.into_iter().map(|key| (key, Some(value(key, version, VALUE_LEN)))),
        );
    }

    fn merge(&self, table: &Table, changes: impl IntoIterator<Item = (u32, Option<Vec<u8>>)>) {
        let mut transaction = self.store.begin().unwrap();
        for (key, value) in changes {
            match value {
                Some(value) => transaction.put(table, &key.to_be_bytes(), &value).unwrap(),
                None => transaction.delete(table, &key.to_be_bytes()).unwrap(),
            };
        }
        drop(transaction.prepare().unwrap().commit());
    }

    fn records(&self) -> Tree {
        self.store.view().tree(RECORDS.name)
    }

    fn download_from(&self, source: &Replica) -> Download {
        let disk = AnyDisk::Faulty(self.disk.clone());
        let file = disk.open(Path::new(SPOOL)).or_else(|_| disk.create(Path::new(SPOOL)));
        disk.sync_dir(Path::new("/incoming")).unwrap();
        let spool = Spool::open(file.unwrap()).unwrap();
        Download::new(spool, self.store.view(), roots(&source.store.view()))
    }

    fn connect(&self, source: &Replica) -> Link {
        Link {
            sender: BlockSender::new(source.store.view()),
            receiver: BlockReceiver::new(self.download_from(source)),
            bytes: 0,
            round_trips: 0,
        }
    }

    fn install(&self, link: &Link) -> io::Result<()> {
        let mut transaction = self.store.begin()?;
        link.receiver.download().import(&mut transaction, &self.store.view())?;
        drop(transaction.prepare()?.commit());
        Ok(())
    }

    fn catch_up(&self, source: &Replica) -> Link {
        let mut link = self.connect(source);
        link.finish().unwrap();
        self.install(&link).unwrap();
        self.assert_equals(source);
        link
    }

    fn assert_equals(&self, source: &Replica) {
        let own = self.store.view();
        let expected = source.store.view();
        assert_eq!(roots(&own), roots(&expected));
        for name in expected.names() {
            assert!(contents(&own.tree(&name)) == contents(&expected.tree(&name)), "{name}");
        }
    }
}

fn contents(tree: &Tree) -> BTreeMap<Bytes, Bytes> {
    tree.iter()
        .map(Result::unwrap)
        .map(|entry| (entry.key, entry.value))
        .collect()
}

/// A connection whose latency is so high that requests arrive only once the sender is idle.
struct Link {
    sender: BlockSender,
    receiver: BlockReceiver,
    bytes: usize,
    round_trips: usize,
}

impl Link {
    /// Runs until the download is complete, or `max_bytes` have been sent.
    fn run(&mut self, max_bytes: usize) -> io::Result<()> {
        while self.bytes < max_bytes {
            if self.sender.is_idle() {
                for block in self.receiver.next_requests()? {
                    self.sender.request(block)?;
                }
                if self.receiver.download().is_complete() {
                    break;
                }
                self.round_trips += 1;
            }
            let chunk = self.sender.next_chunk(CHUNK_LEN)?;
            assert!((1..=CHUNK_LEN).contains(&chunk.len()));
            self.bytes += chunk.len();
            self.receiver.receive(&chunk)?;
        }
        Ok(())
    }

    fn finish(&mut self) -> io::Result<()> {
        self.run(usize::MAX)
    }
}

fn height(tree: &Tree) -> usize {
    usize::from(tree.root().unwrap().summary.level) + 1
}

#[test]
fn a_lagging_replica_receives_what_changed_whatever_the_history() {
    let [small, large] = [2_000, 20_000].map(|count| {
        let source = Replica::with_records(count);
        source.put(&RECORDS, (0..count).step_by(count as usize / 20), 1);
        let link = Replica::with_records(count).catch_up(&source);
        assert_eq!(link.round_trips, height(&source.records()));
        link.bytes
    });
    assert!(small < 2_000 * VALUE_LEN / 2, "{small}");
    assert!(
        large < small * 3 / 2,
        "{small} bytes, and {large} with ten times the records"
    );
}

#[test]
fn a_new_replica_receives_each_block_once_in_full_windows() {
    let source = Replica::with_records(30_000);
    source.put(&ACCOUNTS, 0..100, 0);
    let blocks = source.store.config().cache.stats().blocks_written as usize;
    assert!(blocks > REQUEST_WINDOW);
    let link = Replica::with_records(0).catch_up(&source);
    assert!(link.bytes < 30_100 * VALUE_LEN * 11 / 10, "{}", link.bytes);
    assert!(link.round_trips <= height(&source.records()) + blocks / REQUEST_WINDOW);
}

#[test]
fn equal_trees_cost_nothing_and_a_tree_that_the_source_lacks_is_cleared() {
    let replica = Replica::with_records(100);
    replica.put(&RECORDS, 100..300, 0);
    replica.put(&ACCOUNTS, 0..100, 0);
    assert_eq!(replica.catch_up(&Replica::with_records(300)).bytes, 0);
    assert_eq!(replica.catch_up(&Replica::with_records(0)).bytes, 0);
}

#[test]
fn a_download_resumes_after_a_crash_at_each_chunk() {
    let source = Replica::with_records(250);
    let total = Replica::with_records(0).catch_up(&source).bytes;
    let tree = source.records();
    let leaves = tree.children(tree.root().unwrap()).unwrap();
    let largest_frame = leaves.iter().map(|leaf| leaf.stored_bytes() as usize).max().unwrap();
    for cut in (0..total + CHUNK_LEN).step_by(CHUNK_LEN) {
        let replica = Replica::with_records(0);
        let mut link = replica.connect(&source);
        link.run(cut).unwrap();
        let resumed = Replica::open(replica.disk.after_process_crash(), &[]).catch_up(&source);
        assert!(link.bytes + resumed.bytes < total + 2 * largest_frame, "cut at {cut}");
    }
}

#[test]
fn a_power_loss_or_full_disk_at_any_point_keeps_the_old_trees() {
    let source = Replica::with_records(120);
    for is_power_loss in [true, false] {
        for budget in (0..).step_by(3_001) {
            let replica = Replica::with_records(50);
            let state = replica.store.state();
            let mut link = replica.connect(&source);
            replica.disk.set_faults(DiskFaults {
                power_loss_after: is_power_loss.then_some(budget),
                capacity: (!is_power_loss).then_some(replica.disk.total_bytes() as u64 + budget),
                ..DiskFaults::default()
            });
            if link.finish().and_then(|()| replica.install(&link)).is_ok() {
                assert!(
                    budget as usize > 2 * 70 * VALUE_LEN,
                    "both the spool and the import were interrupted"
                );
                break;
            }
            let disk = replica.disk.after_power_loss(&mut StdRng::seed_from_u64(budget));
            disk.set_faults(DiskFaults::default());
            let restarted = Replica::open(disk, &state);
            restarted.assert_equals(&Replica::with_records(50));
            restarted.catch_up(&source);
        }
    }
}

#[test]
fn a_download_resumes_from_another_source_with_newer_trees() {
    let replica = Replica::with_records(0);
    replica
        .connect(&Replica::with_records(2_000))
        .run(1_500 * VALUE_LEN)
        .unwrap();
    let successor = Replica::with_records(700);
    successor.put(&RECORDS, 700..2_000, 0);
    successor.put(&RECORDS, [3, 900], 1);
    let resumed = replica.catch_up(&successor);
    assert!(resumed.bytes < 750 * VALUE_LEN, "{}", resumed.bytes);
}

#[test]
fn the_receiver_may_replace_skipped_blocks_during_a_download() {
    let source = Replica::with_records(600);
    let replica = Replica::with_records(500);
    let mut link = replica.connect(&source);
    link.finish().unwrap();
    replica.put(&RECORDS, [1, 200], 1);
    replica.store.erase().unwrap();
    replica.install(&link).unwrap();
    drop(link);
    assert!(replica.store.erase().unwrap());
    replica.assert_equals(&source);
}

#[test]
fn an_abandoned_download_does_not_prevent_erasure() {
    let source = Replica::with_records(600);
    let replica = Replica::with_records(500);
    let mut link = replica.connect(&source);
    link.finish().unwrap();
    replica.merge(&RECORDS, [(7, None)]);
    replica.store.revoke_before(replica.store.view().generation());
    assert!(replica.store.erase().unwrap());
    assert!(is_revoked(&replica.install(&link).unwrap_err()));
    assert!(replica.catch_up(&source).bytes < link.bytes);
}

#[test]
fn wrong_blocks_are_rejected_and_not_kept() {
    let source = Replica::with_records(100);
    let replica = Replica::with_records(0);
    let mut download = replica.download_from(&source);
    let root = download.next_wanted(9).unwrap().remove(0);
    let frame = export(&source.records(), &root.summary).unwrap().unwrap();
    let other = Replica::with_records(101).records();
    let other_frame = other.export(other.root().unwrap()).unwrap();
    let mut flipped = frame.to_vec();
    flipped[frame.len() / 2] ^= 1;
    for wrong in [&other_frame[..], &flipped[..], &frame[..frame.len() - 1], &[]] {
        assert_eq!(
            download.accept(&root, wrong).unwrap_err().kind(),
            ErrorKind::InvalidInput
        );
    }
    assert!(replica.disk.read(Path::new(SPOOL)).unwrap().is_empty());
    download.accept(&root, &frame).unwrap();
    assert_eq!(
        download.accept(&root, &frame).unwrap_err().kind(),
        ErrorKind::InvalidInput
    );
    assert!(!download.is_complete());
    assert!(
        replica.install(&replica.connect(&source)).is_err(),
        "the leaves are missing"
    );
}

#[test]
fn protocol_violations_are_not_taken_for_corruption() {
    let source = Replica::with_records(100);
    let replica = Replica::with_records(0);
    let unrequested = replica.connect(&source).receiver.receive(&[1, 0, 0, 0, 0]).unwrap_err();
    let mut link = replica.connect(&source);
    let mut block = link.receiver.next_requests().unwrap().remove(0);
    let oversized = link.receiver.receive(&[0xff; 4]).unwrap_err();
    block.summary.hash[0] ^= 1;
    let too_many = (0..=REQUEST_WINDOW)
        .try_for_each(|_| link.sender.request(block.clone()))
        .unwrap_err();
    let unknown = link.sender.next_chunk(CHUNK_LEN).unwrap_err();
    for error in [unrequested, oversized, too_many, unknown] {
        assert_eq!(error.kind(), ErrorKind::InvalidInput, "{error}");
    }
}

#[test]
fn a_damaged_spool_fails_the_import_and_is_downloaded_again() {
    let source = Replica::with_records(200);
    for fault in [SectorFault::Zeroed, SectorFault::Overwritten] {
        let replica = Replica::with_records(0);
        let mut link = replica.connect(&source);
        link.finish().unwrap();
        replica.disk.damage_sector(Path::new(SPOOL), link.bytes / 2, fault);
        assert_eq!(replica.install(&link).unwrap_err().kind(), ErrorKind::Other);
        assert!(replica.catch_up(&source).bytes < link.bytes);
    }
}

#[test]
fn a_corrupt_source_fails_a_download_and_a_diff() {
    let source = Replica::with_records(200);
    source.disk.flip_bit(&source.store.pack_paths()[0], 50_000, 0);
    let error = Replica::with_records(0).connect(&source).finish().unwrap_err();
    assert_eq!(error.kind(), ErrorKind::InvalidData);
    let last = diff(&Tree::default(), &source.records()).last().unwrap();
    assert_eq!(last.unwrap_err().kind(), ErrorKind::InvalidData);
}

#[test]
fn diffs_and_downloads_match_a_model_under_random_changes() {
    let mut rng = StdRng::seed_from_u64(1);
    let source = Replica::with_records(0);
    let replica = Replica::with_records(0);
    for version in 0..40 {
        let first = rng.random_range(0..1_500);
        let keys = (first..first + rng.random_range(1..900)).step_by(rng.random_range(1..5));
        let len = rng.random_bool(0.6).then(|| rng.random_range(0..1_000));
        source.merge(&RECORDS, keys.map(|key| (key, len.map(|len| value(key, version, len)))));

        let old = contents(&replica.records());
        let new = contents(&source.records());
        let keys: BTreeSet<&Bytes> = old.keys().chain(new.keys()).collect();
        let pairs = keys.into_iter().map(|key| Difference {
            key: key.clone(),
            old: old.get(key).cloned(),
            new: new.get(key).cloned(),
        });
        let found = diff(&replica.records(), &source.records()).map(Result::unwrap);
        assert!(found.eq(pairs.filter(|pair| pair.old != pair.new)), "version {version}");
        replica.catch_up(&source);
        assert!(replica.store.erase().unwrap());
    }
}

#[test]
fn a_diff_reads_only_the_paths_to_the_changes() {
    let replica = Replica::with_records(10_000);
    let old = replica.records();
    replica.merge(
        &RECORDS,
        [(0, None), (5_000, Some(Vec::new())), (10_000, Some(Vec::new()))],
    );
    let blocks_read = || replica.store.config().cache.stats().blocks_read;
    let before = blocks_read();
    assert_eq!(diff(&old, &replica.records()).map(Result::unwrap).count(), 3);
    assert!(blocks_read() - before < 40, "{}", blocks_read() - before);
}
