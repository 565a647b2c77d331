//! Single-node host tests: isolation of corrupt shards, unsafe recovery, and cleanup of orphaned cold files.

mod history;

use super::{Host, LocalReplica, Options, RecoveryError, RestoreSource, replicas::reconcile_replicas};
use crate::{
    config::RaftOptions,
    error::ReadError,
    host::{GroupStatus, ReadConsistency},
    proposer::ProposerHandle,
    storage::wal,
};
use auction::{Action, Actor, AuctionId, Command, Currency, Definition, Id, Reason, Reply, Rights, Terms};
use futures_util::FutureExt;
use marketplace::order;
use placement::{Node, NodeId, ReplicaId, ShardId, shard_of};
use std::{
    path::{Path, PathBuf},
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

const SHARDS: u32 = 2;
const ONE: ShardId = ShardId(1);
const TWO: ShardId = ShardId(2);

fn options(dir: &Path) -> Options {
    Options {
        node: NodeId(1),
        dir: dir.to_owned(),
        shards: SHARDS,
        initial_members: vec![Node {
            id: NodeId(1),
            zone: "z".into(),
            region: "r".into(),
            weight: 1,
            grpc: "127.0.0.1:9".into(),
            http: String::new(),
            trunk: String::new(),
        }],
        wal: wal::WalOptions {
            segment_bytes: 1024 * 1024,
            preallocate: false,
            ..wal::WalOptions::default()
        },
        raft: RaftOptions {
            cold_after: Duration::from_millis(50),
            ..RaftOptions::default()
        },
        ..Options::default()
    }
}

async fn open(dir: &Path) -> Host {
    Host::open(options(dir)).await.unwrap()
}

/// Stops the host and releases its data directory.
async fn close(host: Host) {
    host.halt().await;
}

async fn wait_until(what: &str, mut condition: impl FnMut() -> bool) {
    let deadline = tokio::time::Instant::now() + Duration::from_secs(30);
    while !condition() {
        assert!(tokio::time::Instant::now() < deadline, "timed out waiting until {what}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

fn status(host: &Host, shard: ShardId) -> Option<GroupStatus> {
    host.status().into_iter().find(|group| group.shard == shard)
}

/// An auction id that hashes to `shard`.
fn lot(shard: ShardId, n: usize) -> AuctionId {
    let names = (0..).map(|k| Id::parse(&format!("lot-{n}-{k}")).unwrap());
    names
        .into_iter()
        .find(|name| shard_of(name.as_str(), SHARDS) == shard)
        .unwrap()
}

fn command(auction: &AuctionId, user: &str, key: &str, action: Action) -> Command {
    let rights = Rights::MEMBER.and(Rights::BIDDER).and(Rights::SELLER);
    let actor = Actor {
        id: Id::parse(user).unwrap(),
        rights,
    };
    Command {
        auction: auction.clone(),
        actor,
        id: Id::parse(key),
        first_sent: None,
        action,
    }
}

fn definition() -> Definition {
    Definition {
        seller: Id::parse("seller").unwrap(),
        title: "a lamp".into(),
        description: "of brass".repeat(40),
        relist_of: None,
        terms: Terms::new(Currency::parse("KRW").unwrap(), 100, 3_600_000),
    }
}

async fn submit(host: &Host, shard: ShardId, command: Command) -> Result<(), Reason> {
    let deadline = tokio::time::Instant::now() + Duration::from_secs(30);
    loop {
        let epoch = host.map().borrow().epoch;
        match host.submit(shard, epoch, command.clone()).await {
            Reply::Verdict(verdict) => return verdict.outcome,
            other => assert!(tokio::time::Instant::now() < deadline, "no verdict: {other:?}"),
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

async fn start(host: &Host, shard: ShardId, n: usize) -> AuctionId {
    let name = lot(shard, n);
    for (key, action) in [
        ("create", Action::Create(Box::new(definition()))),
        ("start", Action::Start { schedule_version: None }),
    ] {
        assert_eq!(submit(host, shard, command(&name, "seller", key, action)).await, Ok(()));
    }
    name
}

/// Creates an auction in `shard` and waits until it is cold.
async fn create_cold_auction(host: &Host, shard: ShardId) -> AuctionId {
    wait_until("the host is ready", || host.ready()).await;
    let name = start(host, shard, 0).await;
    let bid = command(&name, "ann", "bid", Action::Bid { amount: 500 });
    assert_eq!(submit(host, shard, bid).await, Ok(()));
    let end = command(&name, "seller", "end", Action::Cancel { reason: "over".into() });
    assert_eq!(submit(host, shard, end).await, Ok(()));
    wait_until("the auction is cold", || {
        status(host, shard).is_some_and(|group| group.cold == 1)
    })
    .await;
    name
}

fn local_replica(host: &Host, shard: ShardId) -> Arc<LocalReplica> {
    host.inner.replica(shard).unwrap()
}

/// Logs a bid, bypassing the host's check for cold auctions. This models a page-out just after admission.
async fn submit_unchecked(proposer: &ProposerHandle, auction: &AuctionId, key: &str) -> Reply {
    proposer
        .submit(command(auction, "bob", key, Action::Bid { amount: 900 }))
        .await
}

fn cold_files(dir: &Path) -> Vec<String> {
    let names = std::fs::read_dir(dir.join("cold")).into_iter().flatten().flatten();
    let mut names: Vec<String> = names.map(|name| name.file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

fn corrupt_cold_file(dir: &Path, shard: ShardId) {
    let of = format!("shard-{:04}-", shard.0);
    let name = cold_files(dir)
        .into_iter()
        .find(|n| n.starts_with(&of) && n.ends_with(".cold"));
    let path: PathBuf = dir.join("cold").join(name.unwrap());
    let mut bytes = std::fs::read(&path).unwrap();
    let at = bytes.len() / 2;
    bytes[at] ^= 1;
    std::fs::write(&path, bytes).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn corruption_found_while_applying_closes_only_that_replica() {
    let dir = tempfile::tempdir().unwrap();
    let host = open(dir.path()).await;
    let name = create_cold_auction(&host, ONE).await;
    corrupt_cold_file(dir.path(), ONE);
    let reply = submit_unchecked(local_replica(&host, ONE).proposer.as_ref().unwrap(), &name, "late").await;
    assert!(!matches!(reply, Reply::Verdict(_)), "{reply:?}");
    wait_until("the replica is closed", || status(&host, ONE).is_none()).await;
    assert_eq!(
        host.read(ONE, &name, ReadConsistency::AtLeast(0)).await,
        Err(ReadError::NoLocalReplica)
    );
    assert!(!host.ready(), "a closed replica makes the node unready");
    assert_eq!(host.failed().now_or_never(), None, "the node keeps running");
    let other = start(&host, TWO, 1).await;
    let seen = host.read(TWO, &other, ReadConsistency::Linearizable).await.unwrap();
    assert_eq!(seen.seq, 1, "with its other shards");
    close(host).await;

    // No snapshot refers to the record yet, so log replay rewrites it.
    let host = open(dir.path()).await;
    wait_until("both lead again", || host.ready()).await;
    assert_eq!(host.read(TWO, &other, ReadConsistency::AtLeast(1)).await, Ok(seen));
    assert_eq!(host.read(ONE, &name, ReadConsistency::AtLeast(3)).await.unwrap().seq, 3);
    close(host).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn corruption_found_at_startup_closes_only_that_replica() {
    let dir = tempfile::tempdir().unwrap();
    let [_, lot, _] = corrupt_second_auction(dir.path(), true).await;
    let host = open(dir.path()).await;
    wait_until("the other shard leads", || {
        status(&host, TWO).is_some_and(|group| group.leader.is_some())
    })
    .await;
    let other = start(&host, TWO, 9).await;
    assert_eq!(
        host.read(TWO, &other, ReadConsistency::Linearizable).await.unwrap().seq,
        1
    );
    assert_eq!(
        host.read(ONE, &lot, ReadConsistency::AtLeast(0)).await,
        Err(ReadError::NoLocalReplica)
    );
    assert_eq!(host.failed().now_or_never(), None, "the node keeps running");
    close(host).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn read_past_the_end_of_a_cold_auction_fails_after_one_disk_read() {
    let dir = tempfile::tempdir().unwrap();
    let host = open(dir.path()).await;
    let name = create_cold_auction(&host, ONE).await;
    let live = start(&host, ONE, 1).await;
    let cold_reads = || {
        local_replica(&host, ONE)
            .group
            .replica
            .cold
            .index_lookups
            .load(Ordering::Relaxed)
    };
    let before = cold_reads();
    assert_eq!(host.read(ONE, &name, ReadConsistency::AtLeast(3)).await.unwrap().seq, 3);
    assert_eq!(cold_reads(), before + 1);
    let waits = host.read(ONE, &name, ReadConsistency::AtLeast(999));
    let bids = async {
        for n in 0..5 {
            let bid = Action::Bid { amount: 200 + n };
            let user = if n % 2 == 0 { "ann" } else { "bob" };
            assert_eq!(
                submit(&host, ONE, command(&live, user, &format!("b{n}"), bid)).await,
                Ok(())
            );
        }
    };
    let (result, ()) = tokio::join!(waits, bids);
    assert_eq!(
        (result, cold_reads()),
        (Err(ReadError::Behind), before + 2),
        "one disk read"
    );
    close(host).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_fails_reads_of_future_versions_immediately() {
    let dir = tempfile::tempdir().unwrap();
    let host = open(dir.path()).await;
    wait_until("the host is ready", || host.ready()).await;
    let live = start(&host, ONE, 0).await;
    // (auction, requested version, result)
    for (name, seq, seen) in [
        (&live, 1, Ok(1)),
        (&live, 2, Err(ReadError::Behind)),
        (&lot(ONE, 1), 1, Err(ReadError::NotFound)),
    ] {
        let read = host.read(ONE, name, ReadConsistency::AtLeast(seq)).await;
        assert_eq!(read.map(|view| view.seq), seen, "{name:?} {seq}");
    }
    close(host).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn startup_deletes_cold_files_of_removed_replicas() {
    let dir = tempfile::tempdir().unwrap();
    let host = open(dir.path()).await;
    create_cold_auction(&host, ONE).await;
    close(host).await;
    let own = cold_files(dir.path());
    assert_eq!(own.len(), 2, "{own:?}");
    // Files that a crash leaves after a replica's removal, and an unrelated file that must be kept.
    for name in [
        "shard-0077-1f.cold",
        "shard-0077-1f.cidx",
        "shard-0077-2a.damaged",
        "notes.txt",
    ] {
        std::fs::write(dir.path().join("cold").join(name), b"x").unwrap();
    }
    let host = open(dir.path()).await;
    let left: Vec<String> = cold_files(dir.path())
        .into_iter()
        .filter(|name| !own.contains(name))
        .collect();
    assert_eq!(left, ["notes.txt"]);
    wait_until("the host is ready", || host.ready()).await;
    close(host).await;
}

/// Creates three cold auctions, takes a snapshot, and corrupts the second one's record. With `late`, a log entry after
/// the snapshot refers to that auction.
async fn corrupt_second_auction(dir: &Path, late: bool) -> [AuctionId; 3] {
    let host = open(dir).await;
    wait_until("the host is ready", || host.ready()).await;
    let mut lots = Vec::new();
    for n in 0..3 {
        let name = start(&host, ONE, n).await;
        let bid = command(&name, "ann", "bid", Action::Bid { amount: 500 });
        assert_eq!(submit(&host, ONE, bid).await, Ok(()));
        let end = command(&name, "seller", "end", Action::Cancel { reason: "over".into() });
        assert_eq!(submit(&host, ONE, end).await, Ok(()));
        lots.push(name);
    }
    wait_until("the auctions are cold", || {
        status(&host, ONE).is_some_and(|group| group.cold == 3)
    })
    .await;
    let applied = status(&host, ONE).unwrap().applied;
    local_replica(&host, ONE).group.raft.trigger().snapshot().await.unwrap();
    wait_until("a snapshot covers them", || {
        status(&host, ONE).is_some_and(|group| group.snapshot >= applied)
    })
    .await;
    if late {
        let reply = submit_unchecked(local_replica(&host, ONE).proposer.as_ref().unwrap(), &lots[1], "late").await;
        assert!(matches!(reply, Reply::Verdict(_)), "{reply:?}");
    }
    close(host).await;
    let name = cold_files(dir)
        .into_iter()
        .find(|name| name.starts_with("shard-0001-") && name.ends_with(".cold"));
    let path = dir.join("cold").join(name.unwrap());
    let mut bytes = std::fs::read(&path).unwrap();
    let id = lots[1].as_str().as_bytes();
    // Corrupt an event: the header stores the id twice, and tolerates one bad copy.
    let at = bytes.windows(id.len()).rposition(|some| some == id).unwrap();
    bytes[at] ^= 1;
    std::fs::write(&path, bytes).unwrap();
    lots.try_into().unwrap()
}

async fn assert_second_auction_lost(host: &Host, [before, lot, after]: &[AuctionId; 3]) {
    assert_eq!(
        host.read(ONE, lot, ReadConsistency::Linearizable).await,
        Err(ReadError::Lost)
    );
    assert_eq!(host.events(ONE, lot, 0, 9).await, Err(ReadError::Lost));
    assert_eq!(host.subscribe(ONE, lot, None).await.err(), Some(ReadError::Lost));
    let again = Action::Create(Box::new(definition()));
    assert_eq!(
        submit(host, ONE, command(lot, "bob", "again", again)).await,
        Err(Reason::Lost)
    );
    let bid = Action::Bid { amount: 500 };
    assert_eq!(
        submit(host, ONE, command(lot, "ann", "bid", bid.clone())).await,
        Err(Reason::Lost)
    );
    for kept in [before, after] {
        assert_eq!(
            host.read(ONE, kept, ReadConsistency::Linearizable).await.unwrap().seq,
            3
        );
        assert_eq!(
            submit(host, ONE, command(kept, "ann", "bid", bid.clone())).await,
            Ok(()),
            "its first verdict"
        );
    }
}

/// It serves everything but the second auction, and names the remedy.
async fn assert_only_replica_stays_open(host: &Host, lots: &[AuctionId; 3]) {
    wait_until("the host is ready", || host.ready()).await;
    let decline = order::OrderCommand {
        auction: lots[1].clone(),
        actor: command(&lots[1], "ann", "bid", Action::Bid { amount: 500 }).actor,
        now_ms: 0,
        action: order::OrderAction::Decline,
    };
    wait_until("it leads", || {
        local_replica(host, ONE).group.current_leadership().leading
    })
    .await;
    let declined = host.execute_order_command(ONE, &lots[1], Some(decline)).await;
    assert_eq!(
        declined.err(),
        Some(ReadError::Corrupt),
        "applying it would stop the replica"
    );
    assert!(host.events(ONE, &lots[2], 0, 9).await.is_ok());
    let problems = host.damaged_replicas().concat();
    for part in ["record 1", "only replica", "--shard 1 --give-up-unreadable"] {
        assert!(problems.contains(part), "{problems}");
    }
}

/// A shard's last replica has one corrupt record. Everything else is recovered if the operator accepts that loss.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unsafe_recovery_drops_unreadable_auctions_only_on_request() {
    let dir = tempfile::tempdir().unwrap();
    let lots = corrupt_second_auction(dir.path(), false).await;
    let host = open(dir.path()).await;
    wait_until("the host is ready", || host.ready()).await;
    assert_eq!(host.events(ONE, &lots[1], 0, 9).await, Err(ReadError::Corrupt));
    close(host).await;
    let host = open(dir.path()).await;
    assert_only_replica_stays_open(&host, &lots).await;
    let kept = cold_files(dir.path());

    let reason = Some("the others burnt");
    let refused = host
        .recover_shard(ONE, RestoreSource::Survivor, "test", reason)
        .await
        .unwrap_err();
    let RecoveryError::Unreadable(named) = &refused else {
        panic!("{refused}")
    };
    let names: Vec<&AuctionId> = named.auctions.keys().collect();
    assert_eq!(
        (names, named.unnamed, refused.code()),
        (vec![&lots[1]], 0, "unreadable")
    );
    assert!(refused.to_string().contains(lots[1].as_str()), "{refused}");
    let plan = host
        .plan_recovery(ONE, &RestoreSource::PartialSurvivor, reason)
        .await
        .unwrap();
    assert_eq!((&plan.lost, plan.backup), (named, None));
    assert!(!host.map().borrow().is_fenced(ONE), "nothing was closed");
    assert_eq!(cold_files(dir.path()), kept, "or touched");

    let outcome = host
        .recover_shard(ONE, RestoreSource::PartialSurvivor, "test", reason)
        .await
        .unwrap();
    assert_eq!((outcome.auctions, &outcome.lost), (2, named));
    let map = host.map().borrow().clone();
    let audit = map.rebalance.audit_log.iter().any(|audit| {
        audit.description.contains("recovery")
            && audit
                .force_reason
                .as_ref()
                .is_some_and(|reason| reason.contains(lots[1].as_str()))
    });
    assert!(audit, "the audit names it: {:?}", map.rebalance.audit_log);
    assert_second_auction_lost(&host, &lots).await;
    assert_eq!(host.damaged_replicas(), [""; 0]);
    wait_until("the auctions are cold again", || {
        status(&host, ONE).is_some_and(|group| group.cold == 2)
    })
    .await;
    assert_second_auction_lost(&host, &lots).await;
    close(host).await;
    let host = open(dir.path()).await;
    wait_until("the host is ready", || host.ready()).await;
    assert_second_auction_lost(&host, &lots).await;
    let aside: Vec<String> = kept.iter().map(|name| name.replace("shard-", "lost-")).collect();
    let here = cold_files(dir.path());
    let stays = |name: &&String| here.contains(name);
    assert_eq!(
        aside.iter().filter(stays).count(),
        aside.len(),
        "{here:?}: the old cold files are set aside"
    );
    close(host).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn corrupt_snapshot_closes_only_that_replica() {
    let dir = tempfile::tempdir().unwrap();
    let host = open(dir.path()).await;
    wait_until("the host is ready", || host.ready()).await;
    let lot = start(&host, ONE, 0).await;
    let applied = status(&host, ONE).unwrap().applied;
    local_replica(&host, ONE).group.raft.trigger().snapshot().await.unwrap();
    wait_until("a snapshot has it", || {
        status(&host, ONE).is_some_and(|group| group.snapshot >= applied)
    })
    .await;
    let path = host.inner.context.snapshots.dir.join("shard-0001.snap");
    close(host).await;
    let mut bytes = std::fs::read(&path).unwrap();
    let last = bytes.len() - 1;
    bytes[last] ^= 1;
    std::fs::write(&path, bytes).unwrap();
    let host = open(dir.path()).await;
    wait_until("the other shard leads", || {
        status(&host, TWO).is_some_and(|group| group.leader.is_some())
    })
    .await;
    start(&host, TWO, 9).await;
    assert_eq!(
        host.read(ONE, &lot, ReadConsistency::AtLeast(0)).await,
        Err(ReadError::NoLocalReplica)
    );
    assert_eq!(host.failed().now_or_never(), None, "the node keeps running");
    let problem = host.corrupt_replica().unwrap();
    assert!(problem.contains("shard 1 is offline") && problem.contains("only replica"));
    close(host).await;
}

/// The order holds the parties and the amount, so settlement does not need the auction's record.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn order_settles_although_its_auction_record_is_corrupt() {
    let dir = tempfile::tempdir().unwrap();
    let before_outbox = Options {
        initial_cluster_version: marketplace::outbox::OUTBOX_VERSION - 1,
        ..options(dir.path())
    };
    let host = Host::open(before_outbox).await.unwrap();
    wait_until("the host is ready", || host.ready()).await;
    let lot = lot(ONE, 0);
    let mut short = definition();
    short.terms.duration_ms = 10_000;
    short.terms.buy_now = Some(900);
    for (user, key, action) in [
        ("seller", "create", Action::Create(Box::new(short))),
        ("seller", "start", Action::Start { schedule_version: None }),
        ("ann", "buy", Action::Bid { amount: 900 }),
    ] {
        assert_eq!(submit(&host, ONE, command(&lot, user, key, action)).await, Ok(()));
    }
    let execute = async |user: &str, step| {
        let (auction, actor) = (lot.clone(), command(&lot, user, "x", Action::Resume).actor);
        let order_command = order::OrderCommand {
            auction,
            actor,
            now_ms: 0,
            action: step,
        };
        let result = host.execute_order_command(ONE, &lot, Some(order_command)).await;
        result.unwrap().map(|order| order.status)
    };
    let hold = String::from("h-1");
    let deadline = tokio::time::Instant::now() + Duration::from_secs(30);
    while execute(
        "ann",
        order::OrderAction::Pay {
            offer: 1,
            hold: hold.clone(),
        },
    )
    .await
        != Ok(order::OrderStatus::Paid)
    {
        assert!(tokio::time::Instant::now() < deadline, "the auction did not sell");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    wait_until("the auction is cold", || {
        status(&host, ONE).is_some_and(|group| group.cold == 1)
    })
    .await;
    corrupt_cold_file(dir.path(), ONE);
    assert_eq!(
        execute("seller", order::OrderAction::Settle).await,
        Ok(order::OrderStatus::Settled)
    );
    start(&host, ONE, 1).await;
    close(host).await;
}

/// An in-place replacement is rolled back, so the map names the previous replica, whose data is gone.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replaced_replica_is_not_reopened_after_a_rollback() {
    let dir = tempfile::tempdir().unwrap();
    let host = open(dir.path()).await;
    wait_until("the host is ready", || host.ready()).await;
    let lot = start(&host, ONE, 0).await;
    let map = host.map().borrow().clone();
    let now = map.assigned_replica(ONE, NodeId(1)).unwrap();
    let mut back = (*map).clone();
    let placement = back.placement.get_mut(&ONE).unwrap();
    placement.replicas = vec![(NodeId(1), ReplicaId(now.0 - 1))];
    reconcile_replicas(&host.inner, &back).await.unwrap();
    assert!(status(&host, ONE).is_none(), "neither is open");
    reconcile_replicas(&host.inner, &map).await.unwrap();
    wait_until("the host is ready again", || host.ready()).await;
    assert_eq!(
        host.read(ONE, &lot, ReadConsistency::Linearizable).await.unwrap().seq,
        1
    );
    close(host).await;
}

/// A recorder that keeps the gauges, by name and labels.
#[derive(Default)]
struct Gauges(parking_lot::Mutex<std::collections::BTreeMap<String, Arc<metrics::atomics::AtomicU64>>>);

impl metrics::Recorder for Gauges {
    fn describe_counter(&self, _: metrics::KeyName, _: Option<metrics::Unit>, _: metrics::SharedString) {}
    fn describe_gauge(&self, _: metrics::KeyName, _: Option<metrics::Unit>, _: metrics::SharedString) {}
    fn describe_histogram(&self, _: metrics::KeyName, _: Option<metrics::Unit>, _: metrics::SharedString) {}

    fn register_counter(&self, _: &metrics::Key, _: &metrics::Metadata<'_>) -> metrics::Counter {
        metrics::Counter::noop()
    }

    fn register_gauge(&self, key: &metrics::Key, _: &metrics::Metadata<'_>) -> metrics::Gauge {
        let labels: Vec<_> = key.labels().map(|label| (label.key(), label.value())).collect();
        let name = format!("{} {labels:?}", key.name());
        metrics::Gauge::from_arc(self.0.lock().entry(name).or_default().clone())
    }

    fn register_histogram(&self, _: &metrics::Key, _: &metrics::Metadata<'_>) -> metrics::Histogram {
        metrics::Histogram::noop()
    }
}

#[tokio::test]
async fn each_measured_peer_has_a_round_trip_gauge() {
    let dir = tempfile::tempdir().unwrap();
    let host = open(dir.path()).await;
    let round_trips = &host.inner.context.peers.round_trips;
    for now_ms in [0, 500, 1_000] {
        round_trips.record(NodeId(2), now_ms, 2);
        round_trips.record(NodeId(3), now_ms, 240);
    }
    round_trips.record(NodeId(4), 0, 90);
    let gauges = Gauges::default();
    metrics::with_local_recorder(&gauges, || host.update_gauges());
    let seconds = |node: u64| {
        let name = format!("rushroom_raft_peer_round_trip_seconds [(\"node\", \"{node}\")]");
        let bits = gauges.0.lock().get(&name)?.load(Ordering::Relaxed);
        Some(f64::from_bits(bits).to_string())
    };
    assert_eq!(
        [2, 3, 4].map(seconds),
        [Some("0.002".into()), Some("0.24".into()), None]
    );
    close(host).await;
}

#[tokio::test]
async fn the_clock_runs_while_the_callers_runtime_is_blocked() {
    let dir = tempfile::tempdir().unwrap();
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    let consensus = builder.worker_threads(1).enable_all().build().unwrap();
    let host = Host::open_on(consensus.handle(), options(dir.path())).await.unwrap();
    start(&host, ONE, 0).await;
    // No await, so nothing else runs on this test's runtime.
    let applied_time = || status(&host, ONE).unwrap().top.0;
    let (began, deadline) = (applied_time(), std::time::Instant::now() + Duration::from_secs(30));
    while applied_time() < began + 500 {
        assert!(std::time::Instant::now() < deadline, "the shard clock has stopped");
        std::thread::sleep(Duration::from_millis(10));
    }
    close(host).await;
    consensus.shutdown_background();
}

#[tokio::test]
async fn a_command_that_overtakes_the_shards_upgrade_gets_the_new_rules() {
    let dir = tempfile::tempdir().unwrap();
    let old = Options {
        initial_cluster_version: 3,
        ..options(dir.path())
    };
    let host = Host::open(old).await.unwrap();
    let create = |n| {
        let mut definition = definition();
        definition.terms.buy_now = Some(5_000);
        command(&lot(ONE, n), "seller", "create", Action::Create(definition.into()))
    };
    assert_eq!(submit(&host, ONE, create(0)).await, Err(Reason::Invalid));
    // Without a notification, so that the upgrade task stays behind.
    host.inner.map.send_if_modified(|map| {
        Arc::make_mut(map).rebalance.cluster_version = 4;
        false
    });
    let epoch = host.map().borrow().epoch;
    local_replica(&host, ONE).group.override_leading(false);
    assert_eq!(host.submit(ONE, epoch, create(1)).await, Reply::NotExecuted);
    local_replica(&host, ONE).group.override_leading(true);
    assert_eq!(submit(&host, ONE, create(1)).await, Ok(()));
    close(host).await;
}
