//! Single-node host tests and their helpers: reads, cleanup of cold files, replica replacement, gauges and upgrades.

mod corruption;
mod history;

use super::{Host, LocalReplica, Options, replicas::reconcile_replicas};
use crate::{
    config::RaftOptions,
    error::ReadError,
    host::{ChangeRequest, GroupStatus, ReadConsistency},
    proposer::ProposerHandle,
    state::cluster_version::MIN_CLUSTER_VERSION,
    storage::wal,
};
use auction::{Action, Actor, AuctionId, Command, Currency, Definition, Id, Reason, Reply, Rights, Terms};
use marketplace::{
    outbox,
    record::{RecordQuery, RecordRequest, Selection},
};
use placement::{MapChange, ModeChange, Node, NodeId, ReplicaId, ShardId, shard_of};
use std::{
    path::Path,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

const SHARDS: u32 = 2;
pub(super) const ONE: ShardId = ShardId(1);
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

pub(super) async fn open(dir: &Path) -> Host {
    Host::open(options(dir)).await.unwrap()
}

/// Stops the host and releases its data directory.
pub(super) async fn close(host: Host) {
    host.halt().await;
}

pub(super) async fn wait_until(what: &str, mut condition: impl FnMut() -> bool) {
    let deadline = tokio::time::Instant::now() + Duration::from_secs(30);
    while !condition() {
        assert!(tokio::time::Instant::now() < deadline, "timed out waiting until {what}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

pub(super) fn status(host: &Host, shard: ShardId) -> Option<GroupStatus> {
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
async fn requests_that_overtake_the_shards_upgrade_get_its_rules_and_its_outbox() {
    let dir = tempfile::tempdir().unwrap();
    let waiting = Options {
        initial_cluster_version: MIN_CLUSTER_VERSION - 1,
        ..options(dir.path())
    };
    let host = Host::open(waiting).await.unwrap();
    wait_until("it has a map", || host.map().borrow().epoch > 0).await;
    // The task that upgrades shards is among them, and the shards are not open yet.
    host.inner.tasks.lock().abort_all();
    for change in [
        MapChange::Upgrade(MIN_CLUSTER_VERSION),
        MapChange::Mode(ModeChange::FinishMigration),
    ] {
        let request = ChangeRequest {
            change,
            requester: "test".into(),
            force: None,
            version: None,
            dry_run: false,
            max_cluster_version: MIN_CLUSTER_VERSION,
        };
        host.apply_change(request).await.unwrap();
    }
    let leads = |shard| {
        host.group(shard)
            .is_some_and(|group| group.current_leadership().leading)
    };
    wait_until("the shards have leaders", || leads(ONE) && leads(TWO)).await;

    let mut definition = definition();
    definition.terms.buy_now = Some(5_000);
    let create = command(&lot(ONE, 0), "seller", "create", Action::Create(definition.into()));
    let epoch = host.map().borrow().epoch;
    local_replica(&host, ONE).group.override_leading(false);
    assert_eq!(host.submit(ONE, epoch, create.clone()).await, Reply::NotExecuted);
    local_replica(&host, ONE).group.override_leading(true);
    assert_eq!(submit(&host, ONE, create).await, Ok(()));

    let jobs = RecordRequest::Query(RecordQuery {
        kind: outbox::JOB_KIND.into(),
        partition: outbox::shard_partition(TWO.0).unwrap(),
        select: Selection::Name("migration/shard.upgraded/".into()),
    });
    let found = host.execute_record_request(TWO, jobs).await.unwrap();
    assert_eq!(found.records.len(), 1);
    close(host).await;
}
