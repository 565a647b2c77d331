//! A replica's files on a faulty disk: what they cost, what they keep, and what they no longer hold.
//!
//! G45 makes the same change to two stores, one with ten times the data, and compares the bytes. Here the larger store
//! may need 1.1 times as many to start or to write a snapshot, and 3 times as many if the snapshot merges. The tests of
//! the cold store, backup checkpoints and catch-up each allow 1.5 times.
//!
//! G45 does not cover:
//!
//! - Compaction, in which a merge also copies the live blocks out of packs that are less than half live.
//! - A first backup, a new replica and a restore, which move all the data.
//! - Background verification, and the backup's periodic listing of all blocks and reading of its index blocks.
//! - A start that must rebuild the lookup trees of finished auctions, and so reads their whole index.
//! - Erasure, the archive, and the search index, which a starting node verifies in full.
//! - A whole node's CPU time and memory.

mod crashes;
#[path = "../../../../tests/storage/frames.rs"]
mod frames;

use super::{ReplicaStore, StoreWriter, WriteReason, Written};
use crate::{
    config::RaftOptions,
    state::{
        ReplicatedState, records,
        snapshot::{self, StateSnapshot},
    },
    storage::snapshot::{SnapshotDir, SnapshotFile, SnapshotFormat, VerifiedSnapshot},
    types::Payload,
};
use auction::{Id, RejectionLimits};
use disk::{
    AnyDisk, Disk as _,
    faulty::{DiskFaults, FaultyDisk},
};
use futures_util::FutureExt as _;
use marketplace::{
    account::{AccountCommand, AccountOp},
    record::{ACTIVE_SHOW_KIND, Change, RecordCommit, RecordWrite},
};
use parking_lot::RwLock;
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};
use std::{io, ops::Range, path::Path, sync::Arc};

const CANARY: &str = "14 Canary Wharf";
const HEAD_PATH: &str = "/data/shard-0001.snap";

struct TestReplica {
    disk: FaultyDisk,
    store: Arc<ReplicaStore>,
    state: RwLock<ReplicatedState>,
}

impl TestReplica {
    fn open(disk: FaultyDisk) -> io::Result<TestReplica> {
        let dir = SnapshotDir {
            disk: AnyDisk::Faulty(disk.clone()),
            dir: "/data".into(),
        };
        let file = SnapshotFile::new(&dir, 1);
        let (store, state) = ReplicaStore::beside(file, RejectionLimits::default(), &RaftOptions::default())?;
        Ok(TestReplica {
            disk,
            store: Arc::new(store),
            state: RwLock::new(state),
        })
    }

    /// A replica whose trees and file have this many users, and one more whose name and address are the canary.
    fn with_users(users: u64) -> TestReplica {
        let replica = TestReplica::open(FaultyDisk::default()).unwrap();
        replica.add_users(0..users);
        replica.add_user("kim", CANARY);
        replica.write(WriteReason::Merge).unwrap();
        replica.write(WriteReason::Snapshot).unwrap();
        replica
    }

    /// The replica after a restart from a file of this format.
    fn stored_as(self, format: SnapshotFormat) -> TestReplica {
        if format == SnapshotFormat::Full {
            let copy = StateSnapshot::capture(&self.state.read());
            let (meta, cold) = (self.store.position.lock().clone(), copy.cold());
            self.store
                .file
                .write_full(&meta, &cold, &copy.encode().unwrap())
                .unwrap();
        }
        self.restarted()
    }

    fn restarted(&self) -> TestReplica {
        TestReplica::open(self.disk.after_process_crash()).unwrap()
    }

    fn write_record(&self, user: &str, kind: &str, change: Change) {
        let write = RecordWrite {
            kind: kind.into(),
            name: "home".into(),
            if_version: None,
            change,
        };
        let commit = RecordCommit {
            partition: Id::parse(user).unwrap(),
            writes: vec![write],
        };
        records::apply_blocking(&mut self.state.write(), &Payload::Records(commit)).unwrap();
    }

    fn write_account(&self, user: &str, op: AccountOp) {
        let command = AccountCommand {
            account: Id::parse(user).unwrap(),
            now_ms: 1,
            op,
        };
        records::apply_blocking(&mut self.state.write(), &Payload::Account(command)).unwrap();
    }

    fn add_user(&self, user: &str, text: &str) {
        self.write_record(user, "address", Change::Put(text.repeat(8).as_bytes().into()));
        let sign_in = AccountOp::SignIn {
            issuer: "issuer".into(),
            subject: user.into(),
            name: text.into(),
            session: Id::parse("session").unwrap(),
            device: String::new(),
            idle_timeout_ms: 60_000,
        };
        self.write_account(user, sign_in);
    }

    fn add_users(&self, numbers: Range<u64>) {
        for number in numbers {
            let user = format!("user-{:016x}", number.wrapping_mul(0x9e37_79b9_7f4a_7c15));
            self.add_user(&user, &user);
        }
    }

    fn erase_user(&self, user: &str) {
        self.write_record(user, "address", Change::Delete);
        self.write_account(user, AccountOp::Erase);
    }

    fn writer(&self) -> StoreWriter {
        self.store.writer().now_or_never().unwrap()
    }

    fn write(&self, reason: WriteReason) -> io::Result<Written> {
        self.writer().write(&self.state, reason, |_| ())
    }

    /// The steps of a scrub round. Returns whether all replaced blocks are gone.
    fn scrub(&self) -> io::Result<bool> {
        self.write(WriteReason::Snapshot)?;
        self.write(WriteReason::Merge)?.merge_error.map_or(Ok(()), Err)?;
        self.writer().erase_through(self.store.blocks.view().generation())
    }

    fn prepare_install(&self, sender: &TestReplica) -> io::Result<super::install::PreparedInstall> {
        disk::replace_file(
            &self.disk,
            Path::new("/data"),
            "received.part",
            &sender.disk.read(Path::new(HEAD_PATH))?,
        )?;
        let (meta, file) =
            VerifiedSnapshot::open(&AnyDisk::Faulty(self.disk.clone()), Path::new("/data/received.part"))?;
        self.writer().prepare_install(meta, Arc::new(file), |target| {
            target.copy_from(&sender.store.blocks.view())
        })
    }

    fn install(&self, sender: &TestReplica) -> io::Result<()> {
        self.prepare_install(sender)?
            .commit(|| (), |state| *self.state.write() = state)
    }

    /// The state's digest, checked by reading and hashing all its contents.
    fn digest(&self) -> [u8; 32] {
        let state = self.state.read();
        let body = StateSnapshot::capture(&state).encode().unwrap();
        let in_memory = snapshot::decode(body.into(), RejectionLimits::default()).unwrap();
        assert_eq!(state.digest(), in_memory.digest());
        state.digest()
    }

    /// Whether any file, or any zstd frame in one, has the canary.
    fn has_canary(&self) -> bool {
        let files = ["snap", "tmp", "pack"].map(|extension| self.disk.files_with_extension(extension));
        files
            .iter()
            .flatten()
            .any(|(path, _)| frames::contains_text(&self.disk.read(path).unwrap(), CANARY))
    }
}

#[test]
fn ten_times_the_history_adds_nothing_to_a_start_or_a_snapshot() {
    let [small, large] = [500, 5_000].map(|users| {
        let replica = TestReplica::with_users(users);
        replica.add_users(10_000..10_004);
        let written_by = |reason| {
            let before = replica.disk.bytes_written();
            replica.write(reason).unwrap();
            replica.disk.bytes_written() - before
        };
        let snapshot = written_by(WriteReason::Snapshot);
        let start = replica.restarted().disk.bytes_read();
        [snapshot, start, written_by(WriteReason::Merge)]
    });
    let costs = format!("bytes of a snapshot, a start and a merge: {small:?} and {large:?}");
    eprintln!("{costs}");
    assert!(
        large[0] * 10 <= small[0] * 11 && large[1] * 10 <= small[1] * 11,
        "{costs}"
    );
    assert!(large[2] <= small[2] * 3, "{costs}");
}

#[test]
fn a_snapshot_merges_only_a_large_overlay() {
    let replica = TestReplica::with_users(0);
    for (users, is_merged) in [(0..10, false), (10..2_000, true)] {
        replica.add_users(users);
        replica.write(WriteReason::Snapshot).unwrap();
        assert_eq!(replica.state.read().overlay_bytes() == 0, is_merged);
        assert_eq!(replica.restarted().digest(), replica.digest());
    }
}

#[test]
fn a_scrub_removes_erased_values_from_the_packs_and_the_overlay() {
    for format in [SnapshotFormat::Full, SnapshotFormat::Head] {
        let replica = TestReplica::with_users(200).stored_as(format);
        replica.erase_user("kim");
        replica.write(WriteReason::Snapshot).unwrap();
        assert!(replica.has_canary(), "it is in a block");
        assert!(replica.scrub().unwrap() && !replica.has_canary());

        replica.add_user("lee", CANARY);
        replica.write(WriteReason::Snapshot).unwrap();
        replica.erase_user("lee");
        assert!(replica.has_canary(), "it is in the snapshot file");
        assert!(replica.scrub().unwrap() && !replica.has_canary());
        assert_eq!(replica.restarted().digest(), replica.digest());
    }
}

#[test]
fn a_copy_of_the_state_defers_erasure_until_it_is_revoked() {
    let replica = TestReplica::with_users(200);
    let copy = StateSnapshot::capture(&replica.state.read());
    replica.erase_user("kim");
    assert!(!replica.scrub().unwrap());
    copy.clone().encode().unwrap();
    replica.store.blocks.revoke_before(u64::MAX);
    assert!(replica.scrub().unwrap() && !replica.has_canary());
    assert!(block_tree::is_revoked(&copy.encode().unwrap_err()));
}

#[test]
fn a_snapshot_keeps_the_overlay_if_a_damaged_block_prevents_its_merge() {
    let replica = TestReplica::with_users(0);
    replica.erase_user("kim");
    replica.write(WriteReason::Snapshot).unwrap();
    let expected = replica.digest();
    let replica = replica.restarted();
    let (pack, len) = replica.disk.files_with_extension("pack").remove(0);
    replica.disk.flip_bit(&pack, len - 9, 0);
    let error = replica.write(WriteReason::Merge).unwrap().merge_error.unwrap();
    assert_eq!(error.kind(), io::ErrorKind::InvalidData);
    replica.disk.flip_bit(&pack, len - 9, 0);
    assert_eq!(replica.restarted().digest(), expected);
}

#[test]
fn a_missing_pack_loses_the_blocks_of_a_head_but_not_of_an_older_file() {
    for (format, is_lost) in [(SnapshotFormat::Full, false), (SnapshotFormat::Head, true)] {
        let disk = TestReplica::with_users(9).stored_as(format).disk.after_process_crash();
        disk.delete_file(&disk.files_with_extension("pack")[0].0);
        let replica = TestReplica::open(disk).unwrap();
        let lost = replica.store.blocks.find_unreadable(&crate::state::snapshot::TABLES);
        assert_eq!(!lost.unwrap().is_empty(), is_lost);
    }
}

#[test]
fn an_older_file_opens_on_a_full_disk_and_is_converted_later() {
    let stopped = TestReplica::with_users(200).stored_as(SnapshotFormat::Full);
    let expected = stopped.digest();
    stopped.store.close();
    for (pack, _) in stopped.disk.files_with_extension("pack") {
        stopped.disk.delete_file(&pack);
    }
    stopped.disk.set_faults(DiskFaults {
        capacity: Some(0),
        ..DiskFaults::default()
    });
    let replica = TestReplica::open(stopped.disk.clone()).unwrap();
    assert!(replica.write(WriteReason::Merge).is_err());
    assert_eq!(replica.digest(), expected);
    replica.disk.set_faults(DiskFaults::default());
    replica.write(WriteReason::Merge).unwrap();
    assert!(!replica.store.has_full_file() && replica.state.read().overlay_bytes() == 0);
    // Closing again must not touch what is now another store's.
    stopped.store.close();
    replica.store.close();
    assert_eq!(replica.restarted().digest(), expected);
}

#[test]
fn an_install_refuses_trees_that_are_not_those_of_the_head() {
    let sender = TestReplica::with_users(9);
    let earlier_head = sender.disk.read(Path::new(HEAD_PATH)).unwrap();
    sender.add_users(9..10);
    sender.write(WriteReason::Merge).unwrap();
    sender.disk.overwrite(Path::new(HEAD_PATH), earlier_head);
    let replica = TestReplica::open(FaultyDisk::default()).unwrap();
    let before = replica.digest();
    let error = replica.install(&sender).unwrap_err();
    assert_eq!(error.to_string(), "the received trees are not those of the snapshot");
    assert!(!replica.has_canary());
    assert_eq!(replica.restarted().digest(), before);
}

#[test]
fn a_prepared_install_excludes_other_writers_and_leaves_nothing_if_it_is_dropped() {
    let sender = TestReplica::with_users(50);
    let replica = TestReplica::open(FaultyDisk::default()).unwrap();
    let prepared = replica.prepare_install(&sender).unwrap();
    assert!(replica.store.writer().now_or_never().is_none() && replica.has_canary());
    drop(prepared);
    assert!(!replica.has_canary());

    let prepared = replica.prepare_install(&sender).unwrap();
    replica.store.close();
    assert!(prepared.commit(|| (), drop).is_err());
    // A closed store changes no file, so its packs stay until the replica is opened or deleted.
    assert!(!replica.restarted().has_canary());
}

#[test]
fn a_snapshot_gives_up_its_merge_if_the_disk_cannot_hold_both() {
    let replica = TestReplica::with_users(0);
    let mut rng = StdRng::seed_from_u64(1);
    let mut put = |kind: &str, number: u32| {
        let mut value = [0_u8; 2_000];
        rng.fill(&mut value[..]);
        replica.write_record(&format!("user-{number:03}"), kind, Change::Put(value.as_slice().into()));
    };
    (0..600).for_each(|number| put("address", number));
    replica.write(WriteReason::Merge).unwrap();
    // 400 kB of changes rewrite 800 kB of leaves, and 300 kB stay in the head either way.
    (0..400).step_by(2).for_each(|number| put("address", number));
    (0..150).for_each(|number| put(ACTIVE_SHOW_KIND, number));
    replica.disk.set_faults(DiskFaults {
        capacity: Some(replica.disk.total_bytes() as u64 + 950_000),
        free: Some(u64::MAX),
        ..DiskFaults::default()
    });
    let error = replica.write(WriteReason::Snapshot).unwrap().merge_error.unwrap();
    assert_eq!(error.kind(), io::ErrorKind::StorageFull);
    replica.disk.set_faults(DiskFaults::default());
    assert_eq!(replica.restarted().digest(), replica.digest());
    assert!(replica.scrub().unwrap());
    assert_eq!(replica.restarted().digest(), replica.digest());
}

#[test]
fn an_idle_replica_evacuates_a_pack_that_it_could_not_zero() {
    let replica = TestReplica::with_users(200);
    replica.erase_user("kim");
    replica.write(WriteReason::Merge).unwrap();
    let pack = replica.store.blocks.pack_paths().remove(0);
    replica.disk.set_faults(DiskFaults {
        sync_fails_at: Some(1),
        ..DiskFaults::default()
    });
    replica.writer().erase_through(u64::MAX).unwrap_err();
    replica.disk.set_faults(DiskFaults::default());
    assert!(replica.scrub().unwrap() && !replica.has_canary());
    assert!(!replica.store.blocks.pack_paths().contains(&pack));
    assert!(!replica.store.blocks.needs_evacuation());
    assert_eq!(replica.restarted().digest(), replica.digest());
}

#[test]
fn a_long_key_from_an_older_release_is_loaded_merged_and_installed() {
    let old = TestReplica::with_users(9);
    old.write_record("kim", &"x".repeat(70_000), Change::Put([1].into()));
    let expected = old.digest();
    let old = old.stored_as(SnapshotFormat::Full);
    let replica = old.restarted();
    assert_eq!(replica.digest(), expected);
    replica.write_record("kim", &"y".repeat(70_000), Change::Put([2].into()));
    assert!(replica.scrub().unwrap());
    old.install(&replica).unwrap();
    assert_eq!(old.restarted().digest(), replica.digest());
}

/// A replica with every part of a head: trees, a resident record, new entries and superseded ones.
fn golden_replica() -> TestReplica {
    let replica = TestReplica::with_users(2);
    replica.erase_user("kim");
    replica.add_user("lee", "Lee");
    replica.write_record("lee", marketplace::outbox::JOB_KIND, Change::Put([0; 8].into()));
    replica.write(WriteReason::Snapshot).unwrap();
    replica
}

/// The golden file has a line with the path and the contents of each file. Compressed bytes may differ between builds.
#[test]
fn the_golden_head_opens_and_equals_a_new_one() {
    let expected = golden_replica();
    let disk = FaultyDisk::default();
    for line in include_str!("golden-head.txt").lines() {
        let (path, hex) = line.split_once(' ').unwrap();
        let bytes = (0..hex.len())
            .step_by(2)
            .map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap());
        disk.overwrite(Path::new(path), bytes.collect());
    }
    let golden = TestReplica::open(disk).unwrap();
    assert_eq!(golden.digest(), expected.digest());
    let [stored, written] = [golden, expected].map(|replica| {
        let mut head = snapshot::read_head(&replica.store.file.read().unwrap().unwrap().1).unwrap();
        head.block_store.clear();
        (head, replica.store.blocks.view().roots())
    });
    assert_eq!(stored, written);
}
