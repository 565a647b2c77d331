//! Cold store tests: synced records survive crashes, the uncommitted tail is invisible, and corruption is detected.

use super::{ColdDir, ColdStore, FILE_HEADER_LEN, INDEX_ENTRY_LEN, salvage};
use crate::{
    config::RaftOptions,
    state::machine::StateMachine,
    storage::{
        log_store::LogStore,
        snapshot::{SnapshotDir, SnapshotFile},
        wal::{self, Wal},
    },
    types::{EncodedPayload, LeaderId, LogEntry, LogId, LogPayload, Payload},
};
use auction::{
    Action, Actor, AuctionId, ColdSummary, Command, Currency, Definition, FinalizedAuction, Id, LeaderEpoch,
    RULES_VERSION, RejectionLimits, Rights, Shard, ShardEntry, ShardTime, Terms, TimedCommand,
};
use disk::{
    AnyDisk, Disk, DiskFile,
    faulty::{DiskFaults, FaultyDisk},
};
use openraft::{RaftSnapshotBuilder, storage::RaftStateMachine, vote::RaftLeaderId};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

pub(super) const DIR: &str = "/cold";
pub(super) const GROUP: u32 = 7;
pub(super) const REPLICA: u64 = 0x1f;

pub(super) fn id(text: &str) -> Id {
    Id::parse(text).unwrap()
}

fn definition() -> Definition {
    Definition {
        seller: id("seller"),
        title: "a lamp".into(),
        description: "of brass".into(),
        relist_of: None,
        terms: Terms::new(Currency::parse("KRW").unwrap(), 100, 60_000),
    }
}

fn command(auction: &str, user: &str, key: &str, action: Action) -> Command {
    let rights = match user {
        "seller" => Rights::MEMBER.and(Rights::SELLER),
        _ => Rights::MEMBER.and(Rights::BIDDER),
    };
    let actor = Actor { id: id(user), rights };
    Command {
        auction: id(auction),
        actor,
        id: Some(id(key)),
        first_sent: None,
        action,
    }
}

/// A shard with `auctions` finalized auctions of `bids` bids each. Ids sort in the reverse order of record numbers.
pub(super) fn shard(auctions: usize, bids: usize) -> Shard {
    let mut shard = Shard::new(RejectionLimits::default());
    shard.raise_rules(RULES_VERSION);
    let epoch = LeaderEpoch { term: 1, sub_epoch: 0 };
    shard.apply(&ShardEntry {
        epoch,
        ..ShardEntry::default()
    });
    for number in 0..auctions {
        let name = format!("a{:04}", auctions - number);
        let create = Action::Create(Box::new(definition()));
        let mut commands = vec![
            command(&name, "seller", "create", create),
            command(&name, "seller", "start", Action::Start { schedule_version: None }),
        ];
        for bid in 0..bids {
            let user = if bid % 2 == 0 { "ann" } else { "bob" };
            let amount = 100 + bid as u64;
            commands.push(command(&name, user, &format!("b{bid}"), Action::Bid { amount }));
        }
        let reason = "over".into();
        commands.push(command(&name, "seller", "end", Action::Cancel { reason }));
        let at = ShardTime(number as u64 + 1);
        let commands = commands
            .into_iter()
            .map(|command| TimedCommand { arrived: at, command });
        shard.apply(&ShardEntry {
            epoch,
            seq: shard.next_entry_seq(),
            at,
            commands: commands.collect(),
            ..ShardEntry::default()
        });
    }
    assert_eq!(shard.finalized_count(), auctions as u64);
    shard
}

pub(super) fn all(shard: &Shard) -> Vec<Arc<FinalizedAuction>> {
    shard.warm().cloned().collect()
}

/// The cold summary in a snapshot taken after `count` auctions were paged out.
pub(super) fn cold(all: &[Arc<FinalizedAuction>], count: usize) -> ColdSummary {
    all[..count]
        .iter()
        .fold(ColdSummary::default(), |cold, finalized| cold.plus(finalized.digest()))
}

fn dir_on(disk: &FaultyDisk) -> ColdDir {
    ColdDir::new(AnyDisk::Faulty(disk.clone()), DIR)
}

fn open(disk: &FaultyDisk, cold: &ColdSummary) -> io::Result<ColdStore> {
    ColdStore::open(&dir_on(disk), GROUP, REPLICA, cold)
}

fn same(store: &ColdStore, finalized: &FinalizedAuction) -> bool {
    let number = finalized.number();
    let events = store.events(number, 0, usize::MAX).unwrap();
    store.find(finalized.id(), number + 1).unwrap() == Some(number)
        && store.load(number).unwrap().snapshot() == finalized.snapshot()
        && store.view(number).unwrap() == finalized.view()
        && events == finalized.events()
}

pub(super) fn file(extension: &str) -> PathBuf {
    Path::new(DIR).join(format!("shard-0007-1f.{extension}"))
}

/// The files of a state machine on a real disk.
struct Fixture {
    _dir: tempfile::TempDir,
    log: LogStore,
    file: SnapshotFile,
    cold: PathBuf,
}

impl Fixture {
    async fn new() -> Fixture {
        let dir = tempfile::tempdir().unwrap();
        let options = wal::WalOptions {
            segment_bytes: 64 * 1024,
            preallocate: false,
            ..wal::WalOptions::default()
        };
        let log = Wal::open(dir.path(), options, &mut |_, _, _| Ok(())).unwrap();
        let log = LogStore::open(GROUP, REPLICA, log, None, &RaftOptions::default()).await;
        let place = SnapshotDir {
            disk: AnyDisk::Os,
            dir: dir.path().to_owned(),
        };
        Fixture {
            log: log.unwrap(),
            file: SnapshotFile::new(&place, GROUP),
            cold: dir.path().join("cold"),
            _dir: dir,
        }
    }

    fn open(&self, cold: &ColdSummary) -> StateMachine {
        let cold = ColdStore::open(&ColdDir::new(AnyDisk::Os, &self.cold), GROUP, REPLICA, cold).unwrap();
        StateMachine::open(self.log.clone(), self.file.clone(), RejectionLimits::default(), cold).unwrap()
    }
}

/// Wraps one command in the shard's next entry.
fn entry(shard: &Shard, at: u64, command: Command) -> ShardEntry {
    ShardEntry {
        epoch: shard.epoch(),
        seq: shard.next_entry_seq(),
        at: ShardTime(at),
        commands: vec![TimedCommand {
            arrived: ShardTime(at),
            command,
        }],
        ..ShardEntry::default()
    }
}

/// A replica restarted from a snapshot and a cold store reaches the same state as one that never paged out.
#[tokio::test]
async fn apply_pages_in_the_auctions_that_an_entry_names() {
    let place = Fixture::new().await;
    let mut machine = place.open(&ColdSummary::default());
    let mut reference = shard(3, 4);
    let replica = machine.replica();
    replica.state.write().shard = reference.clone();
    for finalized in all(&reference).iter().take(2) {
        replica.cold.append(finalized).unwrap();
        replica.cold.sync().unwrap();
        assert!(replica.state.write().shard.page_out(finalized.number()).is_some());
    }
    machine.get_snapshot_builder().await.build_snapshot().await.unwrap();
    let named = replica.state.read().shard.cold();
    assert_eq!(named, cold(&all(&reference), 2));
    // Reopen, as after a restart.
    let mut machine = place.open(&named);
    let create = Action::Create(Box::new(definition()));
    let commands = [
        command("a0003", "bob", "b3", Action::Bid { amount: 103 }),
        command("a0002", "bob", "new", Action::Bid { amount: 900 }),
        command("a0003", "bob", "again", create.clone()),
        command("a0001", "bob", "again", create),
    ];
    for (index, command) in commands.into_iter().enumerate() {
        let entry = entry(&reference, 100 + index as u64, command);
        let want = reference.apply(&entry);
        let log_id = LogId {
            leader_id: LeaderId::new(1, 1),
            index: 10 + index as u64,
        };
        let payload = LogPayload::Normal(EncodedPayload::new(Payload::entry(entry), bytes::Bytes::new(), 0));
        let entries = futures_util::stream::iter([Ok((LogEntry { log_id, payload }, None))]);
        machine.apply(entries).await.unwrap();
        let replica = machine.replica();
        let state = replica.state.read();
        assert_eq!(state.shard.digest(), reference.digest(), "{want:?}");
        let here = ["a0003", "a0002", "a0001"].map(|name| state.shard.is_in_memory(&id(name)));
        assert_eq!(
            (state.shard.cold().count, here),
            (2, [false, false, true]),
            "paged-in auctions are evicted again"
        );
    }
}

#[test]
fn appended_auctions_are_read_whole_and_in_pages() {
    let disk = FaultyDisk::default();
    // More than two chunks of events.
    let all = all(&shard(3, 600));
    let store = open(&disk, &ColdSummary::default()).unwrap();
    for finalized in &all {
        store.append(finalized).unwrap();
        store.append(finalized).unwrap();
    }
    assert_eq!((store.count(), store.sync().unwrap()), (3, 3));
    assert!(all.iter().all(|finalized| same(&store, finalized)));
    let whole = all[1].events();
    assert_eq!(whole.len(), 602);
    for (after, limit) in [
        (0, 1),
        (0, 256),
        (255, 2),
        (256, 1),
        (257, 300),
        (600, 9),
        (602, 9),
        (9_999, 1),
        (0, 0),
    ] {
        let want: Vec<_> = whole.iter().skip(after as usize).take(limit).cloned().collect();
        assert_eq!(store.events(1, after, limit).unwrap(), want, "after {after}, {limit}");
    }
    let ids = |after: Option<&str>, many, below| {
        let after = after.map(id);
        let found = store.ids(after.as_ref(), many, below).unwrap();
        found
            .into_iter()
            .map(|(id, number)| format!("{id}:{number}"))
            .collect::<Vec<_>>()
    };
    assert_eq!(ids(None, 9, 3), ["a0001:2", "a0002:1", "a0003:0"], "in order of id");
    assert_eq!(ids(Some("a0001"), 1, 3), ["a0002:1"]);
    assert_eq!(
        ids(None, 9, 2),
        ["a0002:1", "a0003:0"],
        "records from the count on are hidden"
    );
    assert_eq!(
        store.find(all[2].id(), 2).unwrap(),
        None,
        "the uncommitted tail is hidden"
    );
    assert_eq!(store.find(&AuctionId::parse("none").unwrap(), 3).unwrap(), None);
}

/// Random crashes, full disks and failed fsyncs. Every record that `sync` reported survives, because a snapshot may
/// refer to it. The tail after it is adopted as far as it is valid, or written again.
#[test]
fn synced_records_survive_any_crash() {
    let all = all(&shard(12, 20));
    let seed = std::env::var("COLD_SEED").ok().and_then(|seed| seed.parse().ok());
    let seeds = seed.map_or_else(|| testkit::seeds::fixed_and_varied(400), |seed| vec![seed]);
    let (mut crashed, mut adopted) = (0, 0);
    for seed in seeds {
        let rng = &mut StdRng::seed_from_u64(seed);
        let mut disk = FaultyDisk::default();
        let mut durable = 0;
        for run in 0..4 {
            let what = format!("run {run}; replay: COLD_SEED={seed} cargo test -p raft-store synced_records_survive");
            // The latest snapshot may predate the latest page-out.
            let named = rng.random_range(0..=durable);
            let store = open(&disk, &cold(&all, named)).unwrap_or_else(|error| panic!("{error}; {what}"));
            assert_eq!(store.count(), named as u64, "the uncommitted tail is ignored; {what}");
            assert!(all[..named].iter().all(|finalized| same(&store, finalized)), "{what}");
            if rng.random_bool(0.5) {
                // A resumed transfer keeps every durable record and adopts no partial one.
                store
                    .adopt_uncommitted_tail()
                    .unwrap_or_else(|error| panic!("{error}; {what}"));
                let here = store.count() as usize;
                assert!(here >= durable, "{here} of {durable} were adopted; {what}");
                assert!(
                    all[named..here].iter().all(|finalized| same(&store, finalized)),
                    "{what}"
                );
                adopted += here - named;
            }
            durable = named;
            disk.set_faults(DiskFaults {
                power_loss_after: rng.random_bool(0.7).then(|| rng.random_range(0..30_000)),
                capacity: rng
                    .random_bool(0.2)
                    .then(|| disk.total_bytes() as u64 + rng.random_range(0..20_000)),
                sync_fails_at: rng.random_bool(0.2).then(|| rng.random_range(1..6)),
                ..DiskFaults::default()
            });
            for finalized in &all[named..] {
                if store.append(finalized).is_err() {
                    break;
                }
                if rng.random_bool(0.4) {
                    match store.sync() {
                        Ok(count) => durable = count as usize,
                        Err(_) => break,
                    }
                }
            }
            drop(store);
            crashed += usize::from(durable < all.len());
            disk = disk.after_power_loss(rng);
        }
    }
    assert!(crashed > 400 || seed.is_some(), "{crashed} runs ended early: too few");
    assert!(
        adopted > 400 || seed.is_some(),
        "{adopted} records were adopted: too few"
    );
}

/// Shows that the previous test can catch the bug it targets: a snapshot that refers to unsynced records.
#[test]
fn snapshot_of_unsynced_records_is_detected_at_startup() {
    let all = all(&shard(6, 20));
    let detected = (0..40).filter(|seed| {
        let disk = FaultyDisk::default();
        let store = open(&disk, &ColdSummary::default()).unwrap();
        all.iter().for_each(|finalized| store.append(finalized).unwrap());
        let crashed = disk.after_power_loss(&mut StdRng::seed_from_u64(*seed));
        let opened = open(&crashed, &cold(&all, 6));
        let error = opened.map(|store| all.iter().all(|s| store.load(s.number()).is_ok()));
        !matches!(error, Ok(true))
    });
    assert!(detected.count() > 20);
}

#[test]
fn full_disk_is_retried_and_failed_fsync_is_not() {
    let all = all(&shard(4, 20));
    let disk = FaultyDisk::default();
    let store = open(&disk, &ColdSummary::default()).unwrap();
    store.append(&all[0]).unwrap();
    let used = disk.total_bytes() as u64;
    disk.set_faults(DiskFaults {
        capacity: Some(used + 700),
        ..DiskFaults::default()
    });
    assert_eq!(store.append(&all[1]).unwrap_err().kind(), io::ErrorKind::StorageFull);
    assert_eq!(disk.total_bytes() as u64, used, "the partial write is rolled back");
    disk.set_faults(DiskFaults::default());
    store.append(&all[1]).unwrap();
    assert_eq!(store.sync().unwrap(), 2);
    store.append(&all[2]).unwrap();
    disk.set_faults(DiskFaults {
        sync_fails_at: Some(1),
        ..DiskFaults::default()
    });
    assert!(store.sync().is_err());
    disk.set_faults(DiskFaults::default());
    assert!(
        store.sync().is_err() && store.append(&all[3]).is_err(),
        "the store is read-only after a failed fsync"
    );
    assert!(same(&store, &all[0]), "durable records stay readable");
    assert_eq!(disk.retried_syncs(), 0);
}

#[test]
fn every_truncation_and_bit_flip_is_detected() {
    let all = all(&shard(2, 5));
    let disk = FaultyDisk::default();
    let store = open(&disk, &ColdSummary::default()).unwrap();
    all.iter().for_each(|finalized| store.append(finalized).unwrap());
    store.sync().unwrap();
    drop(store);
    let named = cold(&all, 2);
    // Corruption may be detected at open or at read.
    let detected = |disk: &FaultyDisk| match open(disk, &named) {
        Err(error) => error.kind() == io::ErrorKind::InvalidData,
        Ok(store) => (0..2).any(|number| {
            let loaded = store.load(number);
            loaded.is_err_and(|error| error.to_string().starts_with("[cold_damaged]"))
        }),
    };
    assert!(!detected(&disk), "the store is intact so far");
    for extension in ["cold", "cidx"] {
        let path = file(extension);
        let whole = disk.read(&path).unwrap();
        for at in 0..whole.len() {
            // Skip the padding of the index header.
            if extension == "cidx" && (FILE_HEADER_LEN as usize..INDEX_ENTRY_LEN).contains(&at) {
                continue;
            }
            let corrupted = disk.after_process_crash();
            let mut flipped = whole.clone();
            flipped[at] ^= 1 << (at % 8);
            corrupted.overwrite(&path, flipped);
            assert!(detected(&corrupted), "{extension}: flip at {at}");
            corrupted.overwrite(&path, whole[..at].to_vec());
            assert!(detected(&corrupted), "{extension}: cut at {at}");
        }
        let without = disk.after_process_crash();
        without.delete_file(&path);
        assert!(detected(&without), "{extension} is gone");
    }
    let mut other = named;
    other.sum = other.sum.plus(&[1; 32]);
    assert!(open(&disk, &other).is_err(), "the snapshot has another digest sum");
}

#[test]
fn transferred_records_are_verified_by_sender_and_receiver() {
    let all = all(&shard(3, 300));
    let (there, here) = (FaultyDisk::default(), FaultyDisk::default());
    let (from, to) = (
        open(&there, &ColdSummary::default()).unwrap(),
        ColdStore::open(&dir_on(&here), GROUP, 5, &ColdSummary::default()).unwrap(),
    );
    all.iter().for_each(|finalized| from.append(finalized).unwrap());
    let record = |number| from.read_encoded(number).unwrap().to_vec();
    assert!(to.append_received(1, &record(1)).is_err(), "not the next one");
    assert!(
        to.append_received(0, &record(1)).is_err(),
        "the record has another number"
    );
    let mut damaged = record(0);
    damaged[4_000] ^= 1;
    assert!(to.append_received(0, &damaged).is_err());
    for number in 0..3 {
        to.append_received(number, &record(number)).unwrap();
        to.append_received(number, &record(number)).unwrap();
    }
    assert_eq!(to.count(), 3);
    assert!(to.verify_contains(&cold(&all, 2)).is_ok() && to.verify_contains(&cold(&all, 3)).is_ok());
    let mut other = cold(&all, 3);
    other.sum = other.sum.plus(&[1; 32]);
    assert!(to.verify_contains(&other).is_err(), "another sum");
    other.count = 4;
    assert!(to.verify_contains(&other).is_err(), "more records than the store has");
    // The sender verifies first. Otherwise a corrupt record would be sent and rejected forever.
    let victim = from.index_entry(1).unwrap();
    let file = there.open(&from.records).unwrap();
    file.write_at(&[0; 8], victim.offset + victim.len / 2).unwrap();
    assert_eq!(from.read_encoded(1).unwrap_err().kind(), io::ErrorKind::InvalidData);
    assert_eq!(from.next_corrupt(0), Some(1));
    assert!(from.read_encoded(0).is_ok() && from.read_encoded(2).is_ok());
    let another = from.overwrite(1, &to.read_for_repair(2, None).unwrap());
    assert_eq!(another.unwrap_err().kind(), io::ErrorKind::InvalidData);
    from.overwrite(1, &to.read_for_repair(1, None).unwrap()).unwrap();
    assert_eq!(from.next_corrupt(0), None);
}

#[test]
fn files_of_replaced_replicas_are_deleted() {
    let all = all(&shard(2, 2));
    let disk = FaultyDisk::default();
    let store = open(&disk, &ColdSummary::default()).unwrap();
    all.iter().for_each(|finalized| store.append(finalized).unwrap());
    store.sync().unwrap();
    assert_eq!(disk.file_count(), 2);
    let next = ColdStore::open(&dir_on(&disk), GROUP, REPLICA + 1, &ColdSummary::default()).unwrap();
    assert_eq!(
        (disk.file_count(), next.count()),
        (2, 0),
        "a new replica starts empty and keeps its predecessor's files"
    );
    next.append(&all[0]).unwrap();
    next.sync().unwrap();
    assert_eq!(disk.file_count(), 4);
    next.remove_predecessors();
    assert_eq!(
        disk.file_count(),
        2,
        "the predecessor's files are deleted after catching up"
    );
    drop(next);
    store.append(&all[0]).unwrap();
    let next = ColdStore::open(&dir_on(&disk), GROUP, REPLICA + 1, &cold(&all, 1)).unwrap();
    assert_eq!(
        (disk.file_count(), next.count()),
        (2, 1),
        "or at startup, if the snapshot refers to records"
    );
    let other = ColdStore::open(&dir_on(&disk), GROUP + 1, 9, &ColdSummary::default()).unwrap();
    other.append(&all[0]).unwrap();
    super::clear(&disk, Path::new(DIR), GROUP).unwrap();
    assert_eq!(disk.file_count(), 2, "another group's files stay");
}

/// Stores three auctions, lets `corrupt` corrupt the files and salvages them. Returns the numbers that were read and
/// the ids of the gaps.
fn salvaged(corrupt: impl FnOnce(&Path, &str)) -> (Vec<u64>, Vec<Option<String>>) {
    let all = all(&shard(3, 300));
    let dir = tempfile::tempdir().unwrap();
    for replica in [REPLICA, REPLICA + 1] {
        let store = ColdStore::open(
            &ColdDir::new(AnyDisk::Os, dir.path()),
            GROUP,
            replica,
            &ColdSummary::default(),
        )
        .unwrap();
        all.iter().for_each(|finalized| store.append(finalized).unwrap());
        store.sync().unwrap();
    }
    corrupt(dir.path(), "shard-0007-1f");
    let before = names(dir.path());
    let place = ColdDir::new(AnyDisk::Os, dir.path());
    let mut read = Vec::new();
    let each = |finalized: FinalizedAuction| {
        let number = finalized.number();
        assert_eq!(finalized.snapshot(), all[number as usize].snapshot());
        read.push(number);
        Ok(())
    };
    let gaps = salvage::salvage(&place, GROUP, REPLICA, &cold(&all, 3), each).unwrap();
    assert_eq!(names(dir.path()), before, "nothing is changed");
    let gaps = gaps.into_iter().map(|gap| gap.auction.map(|id| id.to_string()));
    (read, gaps.collect())
}

fn names(dir: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let files = std::fs::read_dir(dir).unwrap().flatten().map(|file| file.path());
    let mut files: Vec<_> = files.map(|path| (path.clone(), std::fs::read(path).unwrap())).collect();
    files.sort();
    files
}

#[test]
fn salvage_returns_readable_records_and_lists_the_rest() {
    let flip = |dir: &Path, name: String, at: usize| {
        let path = dir.join(name);
        let mut bytes = std::fs::read(&path).unwrap();
        bytes[at] ^= 1;
        std::fs::write(path, bytes).unwrap();
    };
    let gone = |dir: &Path, name: String| std::fs::remove_file(dir.join(name)).unwrap();
    // Removes the earlier replica's files.
    let alone = |dir: &Path| {
        gone(dir, "shard-0007-20.cold".into());
        gone(dir, "shard-0007-20.cidx".into());
    };
    let check = |what: &str, read: &[u64], lost: &[Option<&str>], corrupt: &dyn Fn(&Path, &str)| {
        let (found, gaps) = salvaged(|dir, stem| corrupt(dir, stem));
        assert_eq!(found, read, "{what}");
        assert_eq!(gaps.iter().map(Option::as_deref).collect::<Vec<_>>(), lost, "{what}");
    };
    let middle = |dir: &Path, stem: &str| {
        let len = std::fs::metadata(dir.join(format!("{stem}.cold"))).unwrap().len() as usize;
        flip(dir, format!("{stem}.cold"), len / 2);
    };
    check("intact", &[0, 1, 2], &[], &|dir, _| alone(dir));
    check("a record", &[0, 2], &[Some("a0002")], &|dir, stem| {
        alone(dir);
        middle(dir, stem);
    });
    check("a record that a former replica has", &[0, 1, 2], &[], &middle);
    check(
        "a former replica's record is damaged, too",
        &[0, 2],
        &[Some("a0002")],
        &|dir, stem| {
            middle(dir, stem);
            middle(dir, "shard-0007-20");
        },
    );
    for number in 0..3 {
        check(
            "an entry whose record lies between its neighbours",
            &[0, 1, 2],
            &[],
            &|dir, stem| {
                alone(dir);
                flip(dir, format!("{stem}.cidx"), INDEX_ENTRY_LEN * (1 + number) + 30);
            },
        );
    }
    check("marked as corrupt", &[0, 1, 2], &[], &|dir, stem| {
        alone(dir);
        std::fs::rename(dir.join(format!("{stem}.cidx")), dir.join(format!("{stem}.damaged"))).unwrap();
    });
    check("no index", &[0, 1, 2], &[], &|dir, stem| {
        gone(dir, format!("{stem}.cidx"));
    });
    let all = ["a0003", "a0002", "a0001"].map(Some);
    check("no records", &[], &all, &|dir, stem| {
        alone(dir);
        gone(dir, format!("{stem}.cold"));
    });
    check("truncated", &[0], &[Some("a0002"), Some("a0001")], &|dir, stem| {
        alone(dir);
        let file = std::fs::OpenOptions::new()
            .write(true)
            .open(dir.join(format!("{stem}.cold")));
        let file = file.unwrap();
        file.set_len(file.metadata().unwrap().len() / 2).unwrap();
    });
}

#[test]
fn loaded_auctions_are_cached_up_to_a_size() {
    let all = all(&shard(3, 20));
    let store = open(&FaultyDisk::default(), &ColdSummary::default()).unwrap();
    all.iter().for_each(|finalized| store.append(finalized).unwrap());
    let loaded = [0, 1, 2].map(|number| Arc::downgrade(&store.load(number).unwrap()));
    let cached = || loaded.each_ref().map(|auction| auction.strong_count() > 0);
    store.trim_cache(0);
    assert_eq!(cached(), [true; 3], "all were just requested");
    store.trim_cache(u64::MAX);
    assert_eq!(cached(), [true; 3]);
    store.load(1).unwrap();
    store.trim_cache(0);
    assert_eq!(cached(), [false, true, false]);
}

#[test]
fn auctions_are_listed_by_seller_after_a_restart_and_without_a_stored_hash() {
    let dir = tempfile::tempdir().unwrap();
    let all = all(&shard(3, 0));
    let open = |count| {
        ColdStore::open(
            &ColdDir::new(AnyDisk::Os, dir.path()),
            GROUP,
            REPLICA,
            &cold(&all, count),
        )
        .unwrap()
    };
    let store = open(0);
    for finalized in &all {
        store.append(finalized).unwrap();
    }
    store.sync().unwrap();
    let seller = id("seller");
    assert!(store.ids_of_seller(&id("ann"), None, 9, 3).unwrap().is_empty());
    assert_eq!(store.ids_of_seller(&seller, None, 1, 2).unwrap(), [id("a0002")]);

    // The second entry, as release 0.4.0 writes it.
    let mut entry = store.index_entry(1).unwrap();
    entry.seller = [0; 3];
    let files = store.readable_files().unwrap();
    files
        .index
        .write_at(&entry.to_bytes(), 2 * INDEX_ENTRY_LEN as u64)
        .unwrap();
    drop((files, store));
    let store = open(2);
    store.adopt_uncommitted_tail().unwrap();
    for candidates in [vec![id("a0002")], Vec::new()] {
        assert_eq!(store.ids_of_seller(&id("ann"), None, 9, 3).unwrap(), candidates);
        assert_eq!(
            store.ids_of_seller(&seller, None, 2, 3).unwrap(),
            ["a0001", "a0002"].map(id)
        );
        assert_eq!(
            store.ids_of_seller(&seller, Some(&id("a0002")), 2, 3).unwrap(),
            [id("a0003")]
        );
        store.view(1).unwrap();
    }
}
