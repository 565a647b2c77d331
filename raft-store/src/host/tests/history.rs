//! A host with a history: its WAL stays small, bids do not wait for cold lookups, and the verifier finds damage.

use super::{
    ONE, close, command, create_cold_auction, definition, lot, options, start, status, submit, submit_unchecked,
    wait_until,
};
use crate::{
    host::{Host, auctions::MAX_PINNED_LOOKUPS, repair::verifier::Verifier},
    state::store::WriteReason,
};
use auction::{Action, AuctionId, Id, Reason, Reply};
use futures_util::{FutureExt as _, future::join_all};
use marketplace::record::{Change, RecordCommit, RecordRequest, RecordWrite};
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};
use std::{
    ops::Range,
    os::unix::fs::FileExt as _,
    path::{Path, PathBuf},
    time::Duration,
};

const MIB: u64 = 1024 * 1024;

/// Opens a host that merges at every snapshot and caches no block. Its own verifier is off.
async fn open(dir: &Path) -> Host {
    let mut options = options(dir);
    options.wal.segment_bytes = 4 * MIB;
    options.raft.log_memory_bytes = u64::MAX;
    options.raft.snapshot_bytes = 1024 * MIB;
    options.raft.merge_bytes = 0;
    options.raft.block_cache_bytes = 0;
    options.raft.cold_scan_interval = Duration::ZERO;
    let host = Host::open(options).await.unwrap();
    let leads = || host.ready() && host.group(ONE).is_some_and(|group| group.current_leadership().leading);
    wait_until("the host leads", leads).await;
    host
}

/// Writes 32 KiB of incompressible records for each number.
async fn write_records(host: &Host, numbers: Range<u64>) {
    for number in numbers {
        let mut value = [0_u8; 8 * 1024];
        let mut rng = StdRng::seed_from_u64(number);
        let writes = (0..4).map(|part| {
            rng.fill(&mut value[..]);
            RecordWrite {
                kind: "address".into(),
                name: format!("{number:04}-{part}"),
                if_version: None,
                change: Change::Put(value.as_slice().into()),
            }
        });
        let commit = RecordCommit {
            partition: Id::parse("kim").unwrap(),
            writes: writes.collect(),
        };
        let reply = host.execute_record_request(ONE, RecordRequest::Commit(commit)).await;
        assert!(reply.unwrap().committed);
    }
}

async fn persist(host: &Host) {
    host.group(ONE).unwrap().persist(WriteReason::Snapshot).await.unwrap();
}

async fn create_merged_auction(host: &Host) -> AuctionId {
    let auction = create_cold_auction(host, ONE).await;
    persist(host).await;
    let cold = host.group(ONE).unwrap().replica.cold.clone();
    wait_until("the pager has merged", || cold.find_cached(&auction, 1).is_err()).await;
    auction
}

/// Adds enough cold auctions for several leaves. With one, the head's filter would answer for an absent id.
async fn grow_lookup_tree(host: &Host) {
    let auctions: Vec<_> = (0..300)
        .map(|number| Id::parse(&format!("{number:064}")).unwrap())
        .collect();
    for (key, action) in [
        ("create", Action::Create(Box::new(definition()))),
        ("start", Action::Start { schedule_version: None }),
        ("end", Action::Cancel { reason: "over".into() }),
    ] {
        let send = |auction| submit(host, ONE, command(auction, "seller", key, action.clone()));
        assert_eq!(join_all(auctions.iter().map(send)).await, [Ok(()); 300]);
    }
    wait_until("all are cold", || status(host, ONE).unwrap().cold > 300).await;
    persist(host).await;
    let cold = host.group(ONE).unwrap().replica.cold.clone();
    wait_until("the pager has merged", || !cold.is_merge_due()).await;
}

fn shard_file(dir: &Path, extension: &str) -> PathBuf {
    let mut names = std::fs::read_dir(dir)
        .unwrap()
        .map(|file| file.unwrap().file_name().into_string().unwrap());
    let name = names.find(|name| name.starts_with("shard-0001") && name.ends_with(extension));
    dir.join(name.unwrap())
}

/// Flips a bit in the last byte of the shard's file.
fn corrupt(dir: &Path, extension: &str) {
    let path = shard_file(dir, extension);
    let bytes = std::fs::read(&path).unwrap();
    let at = bytes.len() - 1;
    let file = std::fs::File::options().write(true).open(path).unwrap();
    file.write_all_at(&[bytes[at] ^ 1], at as u64).unwrap();
}

/// Runs a verifier from its stored cursor for about `max_bytes`, and returns the bytes that it has read.
async fn verify(host: &Host, max_bytes: u64) -> u64 {
    let mut verifier = Verifier::new(&host.inner);
    verifier.resume().await;
    let mut total = 0;
    while total < max_bytes
        && let Some(bytes) = verifier.step().await
    {
        total += bytes;
    }
    total
}

#[tokio::test]
async fn the_wal_drops_what_a_snapshot_covers_whatever_its_size() {
    let shrinks = async |commits: u64| {
        let dir = tempfile::tempdir().unwrap();
        let host = open(dir.path()).await;
        write_records(&host, 0..commits).await;
        let applied = status(&host, ONE).unwrap().applied;
        host.group(ONE).unwrap().raft.trigger().snapshot().await.unwrap();
        wait_until("there is a snapshot", || {
            status(&host, ONE).unwrap().snapshot >= applied
        })
        .await;
        write_records(&host, commits..commits + 1).await;
        let records = |host: &Host| host.group(ONE).unwrap().replica.state.read().records.digest();
        let before = records(&host);
        wait_until("the WAL is small", || {
            let usage = host.inner.context.wal.usage();
            usage.sealed == 0 && usage.current_bytes < MIB / 8
        })
        .await;
        close(host).await;
        let host = open(dir.path()).await;
        assert_eq!(records(&host), before, "the entry after the snapshot is replayed");
        close(host).await;
    };
    tokio::join!(Box::pin(shrinks(35)), Box::pin(shrinks(350)));
}

fn runtime_with_one_reader() -> tokio::runtime::Runtime {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    builder.max_blocking_threads(1).enable_all().build().unwrap()
}

/// Occupies the only thread that can read a file, until the result is dropped.
fn hold_reads() -> std::sync::mpsc::Sender<()> {
    let (release, released) = std::sync::mpsc::channel();
    tokio::task::spawn_blocking(move || released.recv());
    release
}

#[test]
fn a_command_does_not_overtake_one_that_waits_for_the_same_lookup() {
    runtime_with_one_reader().block_on(async {
        let dir = tempfile::tempdir().unwrap();
        let host = open(dir.path()).await;
        create_merged_auction(&host).await;
        grow_lookup_tree(&host).await;
        let new = Id::parse("a-new-lot").unwrap();
        let create = command(&new, "seller", "create", Action::Create(Box::new(definition())));
        let begin = command(&new, "seller", "start", Action::Start { schedule_version: None });
        let mut created = Box::pin(submit(&host, ONE, create));
        let mut begun = Box::pin(submit(&host, ONE, begin));
        let held = hold_reads();
        assert_eq!(created.as_mut().now_or_never(), None);
        // The second command arrives after the read, and before the first one has resumed.
        host.group(ONE).unwrap().replica.cold.find(&new, u64::MAX).unwrap();
        assert_eq!(begun.as_mut().now_or_never(), None);
        drop(held);
        assert_eq!(tokio::join!(begun, created), (Ok(()), Ok(())));
        close(host).await;
    });
}

#[tokio::test]
async fn too_many_lookups_refuse_a_creation_but_no_bid() {
    let dir = tempfile::tempdir().unwrap();
    let host = open(dir.path()).await;
    let cold = create_cold_auction(&host, ONE).await;
    let live = start(&host, ONE, 1).await;
    let store = host.group(ONE).unwrap().replica.cold.clone();
    let pins: Vec<_> = (0..MAX_PINNED_LOOKUPS).map(|_| store.pin(&cold)).collect();
    let create = command(&lot(ONE, 2), "seller", "create", Action::Create(Box::new(definition())));
    let epoch = host.map().borrow().epoch;
    let reply = host.submit(ONE, epoch, create.clone()).await;
    assert!(matches!(reply, Reply::Busy { .. }), "{reply:?}");
    let bid = command(&live, "ann", "bid", Action::Bid { amount: 500 });
    assert_eq!(submit(&host, ONE, bid).await, Ok(()));
    drop(pins);
    assert_eq!(submit(&host, ONE, create).await, Ok(()));
    close(host).await;
}

#[test]
fn a_bid_does_not_wait_for_the_lookup_of_a_new_or_cold_auction() {
    runtime_with_one_reader().block_on(async {
        let dir = tempfile::tempdir().unwrap();
        let host = open(dir.path()).await;
        let cold = create_merged_auction(&host).await;
        grow_lookup_tree(&host).await;
        let live = start(&host, ONE, 1).await;
        // It sorts before the last cold auction, so the tree's root alone cannot rule it out.
        let new = Id::parse("a-new-lot").unwrap();
        let create = |auction| command(auction, "seller", "again", Action::Create(Box::new(definition())));
        let held = hold_reads();
        let mut creation = Box::pin(submit(&host, ONE, create(&new)));
        let mut duplicate = Box::pin(submit(&host, ONE, create(&cold)));
        for amount in [500, 600] {
            assert_eq!(creation.as_mut().now_or_never(), None);
            assert_eq!(duplicate.as_mut().now_or_never(), None);
            let bidder = format!("bidder-{amount}");
            let bid = submit(&host, ONE, command(&live, &bidder, "bid", Action::Bid { amount }));
            assert_eq!(tokio::time::timeout(Duration::from_secs(30), bid).await, Ok(Ok(())));
        }
        // Only the reads that are already queued run, so applying the creation must need none.
        let held_again = hold_reads();
        drop(held);
        assert_eq!(
            tokio::time::timeout(Duration::from_secs(30), creation).await,
            Ok(Ok(()))
        );
        drop(held_again);
        assert!(duplicate.await.is_err());
        close(host).await;
    });
}

#[tokio::test]
async fn an_entry_without_a_prefetch_still_finds_its_cold_auction() {
    let dir = tempfile::tempdir().unwrap();
    let host = open(dir.path()).await;
    let cold = create_merged_auction(&host).await;
    let local = host.inner.replica(ONE).unwrap();
    for (auction, reason) in [(cold, Reason::Closed), (lot(ONE, 9), Reason::NotFound)] {
        let reply = submit_unchecked(local.proposer.as_ref().unwrap(), &auction, "late").await;
        assert!(
            matches!(&reply, Reply::Verdict(verdict) if verdict.outcome == Err(reason)),
            "{reply:?}"
        );
        assert_eq!(host.chat_refusal(ONE, &auction).await, reason);
    }
    close(host).await;
}

#[tokio::test]
async fn the_verifier_finishes_a_pass_in_spite_of_restarts() {
    let dir = tempfile::tempdir().unwrap();
    let mut host = open(dir.path()).await;
    write_records(&host, 0..80).await;
    persist(&host).await;
    let mut runs = Vec::new();
    for _ in 0..3 {
        close(host).await;
        host = open(dir.path()).await;
        runs.push(verify(&host, MIB).await);
    }
    assert!(runs[2] < MIB, "the pass has ended: {runs:?}");
    assert!(
        runs.iter().sum::<u64>() >= 80 * 32 * 1024,
        "nothing was skipped: {runs:?}"
    );
    assert!(host.damaged_replicas().is_empty());
    close(host).await;
}

#[tokio::test]
async fn the_verifier_repairs_what_it_can_and_reports_the_rest() {
    for (directory, extension, is_repaired) in [
        ("snapshots", "snap", true),
        ("cold", "pack", true),
        ("cold", "ids", true),
        ("cold", "cidx", false),
        ("cold", "cold", false),
        ("blocks", "pack", false),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let mut host = open(dir.path()).await;
        write_records(&host, 0..2).await;
        let cold = create_merged_auction(&host).await;
        corrupt(&dir.path().join(directory), extension);
        verify(&host, u64::MAX).await;
        let damage = host.group(ONE).unwrap().replica.damage.clone();
        let has_settled = || damage.cause().is_none() || damage.state().is_persistent;
        wait_until("the repair has ended or failed", has_settled).await;
        assert_eq!(
            host.damaged_replicas().is_empty(),
            is_repaired,
            "{directory}/*.{extension}"
        );
        if is_repaired {
            close(host).await;
            host = open(dir.path()).await;
            assert_eq!(host.list_finished(ONE, None, None, 9).await, Ok(vec![cold]));
        }
        close(host).await;
    }
}

#[tokio::test]
async fn the_verifier_replaces_deleted_heads() {
    let dir = tempfile::tempdir().unwrap();
    let host = open(dir.path()).await;
    create_merged_auction(&host).await;
    for (directory, extension) in [("snapshots", "snap"), ("cold", "ids")] {
        let head = shard_file(&dir.path().join(directory), extension);
        std::fs::remove_file(&head).unwrap();
        verify(&host, u64::MAX).await;
        wait_until("the head is back", || head.exists()).await;
    }
    wait_until("nothing is damaged", || host.damaged_replicas().is_empty()).await;
    close(host).await;
}

#[tokio::test]
async fn the_log_is_kept_for_a_backup_that_has_not_started_yet() {
    let dir = tempfile::tempdir().unwrap();
    let host = open(dir.path()).await;
    write_records(&host, 0..1).await;
    assert_eq!(host.group(ONE).unwrap().backup_hold(false), None);
    close(host).await;
    let mut with_backup = options(dir.path());
    with_backup.starts_unverified = true;
    let host = Host::open(with_backup).await.unwrap();
    wait_until("the replica is open", || host.group(ONE).is_some()).await;
    assert!(host.group(ONE).unwrap().backup_hold(false).is_some());
    close(host).await;
}

#[tokio::test]
async fn a_start_deletes_the_partial_transfers_of_removed_replicas() {
    let dir = tempfile::tempdir().unwrap();
    close(open(dir.path()).await).await;
    let paths = [
        "shard-0001-ffff.spool",
        "shard-0009-ffff.spool",
        "shard-0009-9-00000000-ffff.part",
    ]
    .map(|name| dir.path().join("snapshots").join(name));
    for path in &paths {
        std::fs::write(path, "an address").unwrap();
    }
    close(open(dir.path()).await).await;
    assert_eq!(paths.map(|path| path.exists()), [true, false, false]);
}
