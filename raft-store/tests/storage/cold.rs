//! Cold storage on real hosts. Finished auctions are evicted from memory with no visible effect. They reach lagging
//! replicas and backups, and a corrupt record is repaired from a peer.

use crate::common::{TIMEOUT, TestCluster, bid, command, definition, id, open_auction};
use auction::{
    Action, AuctionId, AuctionView, Event, EventKind, FeedItem, FeedPosition, Outcome, Phase, Reason, verify,
};
use futures_util::StreamExt;
use placement::{MapChange, NodeId, ReplicaId, ShardId};
use raft_store::{Host, RaftOptions, ReadConsistency, ReadError, RecoveryError, RestoreSource};
use std::{os::unix::fs::FileExt, path::PathBuf, sync::Arc, time::Duration};

const SHARD: ShardId = ShardId(1);
const BIDS: u64 = 4;

/// Options for early eviction and log compaction.
fn quick() -> RaftOptions {
    RaftOptions {
        cold_after: Duration::from_millis(200),
        snapshot_bytes: 64 * 1024,
        keep_bytes: 0,
        ..RaftOptions::default()
    }
}

fn host(cluster: &TestCluster, node: u64) -> &Host {
    &cluster.running[&node].host
}

fn name(n: usize) -> AuctionId {
    id(&format!("lot-{n:03}"))
}

/// Runs `count` auctions to their end, each with a long description.
async fn finish(cluster: &TestCluster, from: usize, count: usize) {
    for n in from..from + count {
        let mut definition = definition(3_600_000);
        definition.description = "x".repeat(3_000);
        let create = command(&name(n), "seller", "create", Action::Create(Box::new(definition)));
        let start = command(&name(n), "seller", "start", Action::Start { schedule_version: None });
        for one in [create, start] {
            assert_eq!(cluster.submit(SHARD, one).await.outcome, Ok(()), "{}", name(n));
        }
        for k in 1..=BIDS {
            assert_eq!(bid(cluster, SHARD, &name(n), k).await.outcome, Ok(()));
        }
        let end = command(&name(n), "seller", "end", Action::Cancel { reason: "over".into() });
        assert_eq!(cluster.submit(SHARD, end).await.outcome, Ok(()));
    }
}

fn cold(cluster: &TestCluster, node: u64) -> u64 {
    let Some(running) = cluster.running.get(&node) else {
        return 0;
    };
    let status = running.host.status();
    let group = status.iter().find(|group| group.shard == SHARD);
    group.map_or(0, |group| group.cold)
}

async fn paged_out(cluster: &TestCluster, nodes: &[u64], count: u64) {
    cluster
        .wait_until("the auctions are paged out", |c| {
            nodes.iter().all(|node| cold(c, *node) == count)
        })
        .await;
}

/// Reads an auction and its events, and verifies their hash chain.
async fn read_and_verify(host: &Host, auction: &AuctionId) -> (AuctionView, Vec<Arc<Event>>) {
    let view = host.read(SHARD, auction, ReadConsistency::AtLeast(0)).await.unwrap();
    let events = host.events(SHARD, auction, 0, usize::MAX).await.unwrap();
    let lines = events.iter().map(|event| verify::ExportedEvent::from(&**event));
    verify::verify(&verify::ExportHeader::from(&view), lines).unwrap_or_else(|broken| panic!("{auction}: {broken:?}"));
    (view, events)
}

type AuctionHistories = Vec<(AuctionView, Vec<Arc<Event>>)>;

async fn all(host: &Host, count: usize) -> AuctionHistories {
    let mut known = Vec::new();
    for n in 0..count {
        known.push(read_and_verify(host, &name(n)).await);
    }
    known
}

/// Asserts that every node returns and lists the same auctions as before.
async fn assert_unchanged(cluster: &TestCluster, known: &AuctionHistories) {
    for (node, running) in &cluster.running {
        assert_eq!(&all(&running.host, known.len()).await, known, "node {node}");
        let mut listed: Vec<AuctionId> = Vec::new();
        loop {
            let page = running.host.list_finished(SHARD, None, listed.last(), 7).await.unwrap();
            assert!(page.len() <= 7);
            listed.extend_from_slice(&page);
            if page.is_empty() {
                break;
            }
        }
        let over: Vec<AuctionId> = known.iter().map(|(view, _)| view.id.clone()).collect();
        assert_eq!(listed, over, "node {node}");
    }
}

/// Asserts that a cold auction still deduplicates retries and rejects new commands.
async fn assert_final_verdicts(cluster: &TestCluster, auction: &AuctionId) {
    // A stall of the clock adds an event, so the last bid's position is read from the log.
    let (_, events) = read_and_verify(&cluster.running.values().next().unwrap().host, auction).await;
    let last_bid = events.iter().rfind(|event| matches!(event.kind, EventKind::Bid { .. }));
    let first = bid(cluster, SHARD, auction, BIDS).await;
    assert_eq!(
        (first.outcome, first.duplicate, first.seq),
        (Ok(()), true, last_bid.unwrap().seq),
        "its first verdict"
    );
    let late = bid(cluster, SHARD, auction, 99).await;
    assert_eq!((late.outcome, late.duplicate), (Err(Reason::Closed), false));
    let again = command(
        auction,
        "other",
        "create-2",
        Action::Create(Box::new(definition(60_000))),
    );
    assert_eq!(cluster.submit(SHARD, again).await.outcome, Err(Reason::Taken));
    let other = command(auction, "seller", "end", Action::Resume);
    assert_eq!(cluster.submit(SHARD, other).await.outcome, Err(Reason::DupBody));
}

async fn short(host: &Host, auction: &AuctionId, from: Option<FeedPosition>, count: usize) -> Vec<String> {
    let feed = host.subscribe(SHARD, auction, from).await.unwrap();
    let word = |item| match item {
        FeedItem::Snapshot { view, .. } => format!("s{}", view.seq),
        FeedItem::Event(event) => event.seq.to_string(),
        FeedItem::Changed(_) => "c".into(),
    };
    tokio::time::timeout(TIMEOUT, feed.take(count).map(word).collect())
        .await
        .unwrap()
}

fn snapshot_bytes(cluster: &TestCluster, node: u64) -> u64 {
    let path = cluster.data_dir(node).join("snapshots/shard-0001.snap");
    path.metadata().map_or(0, |file| file.len())
}

fn records(cluster: &TestCluster, node: u64, ending: &str) -> Option<PathBuf> {
    let mut files = std::fs::read_dir(cluster.data_dir(node).join("cold"))
        .ok()?
        .flatten()
        .map(|file| file.path());
    files.find(|path| path.to_string_lossy().contains("shard-0001-") && path.extension().is_some_and(|e| e == ending))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cold_auctions_survive_restarts_and_leader_changes() {
    let mut cluster = TestCluster::new(1, quick());
    cluster.start_all().await;
    finish(&cluster, 0, 60).await;
    let (_, live) = open_auction(&cluster, "live", 3_600_000).await;
    cluster.wait_for_agreement(SHARD).await;
    let known = all(host(&cluster, 1), 60).await;
    paged_out(&cluster, &[1, 2, 3], 60).await;
    assert_unchanged(&cluster, &known).await;
    assert_final_verdicts(&cluster, &name(7)).await;
    let pending = host(&cluster, 1).pending_changes(SHARD, 0, 0, 0).await.unwrap();
    assert_eq!(pending.cold, 0..60);
    assert!(pending.auctions.contains(&live) && !pending.auctions.contains(&name(3)));
    let mut paged = host(&cluster, 1).cold_ids(SHARD, 0..25).await.unwrap();
    paged.extend(host(&cluster, 1).cold_ids(SHARD, 25..60).await.unwrap());
    paged.sort();
    assert_eq!(paged, (0..60).map(name).collect::<Vec<_>>());
    assert_eq!(
        host(&cluster, 1).cold_ids(SHARD, 59..61).await,
        Err(ReadError::Unavailable)
    );
    let end = known[3].1.len();
    for node in 1..=3 {
        let host = host(&cluster, node);
        let from = Some(FeedPosition { epoch: 1, offset: 2 });
        assert_eq!(short(host, &name(3), None, 1).await, [format!("s{end}")]);
        assert_eq!(
            short(host, &name(3), from, end - 2).await,
            (3..=end).map(|n| n.to_string()).collect::<Vec<_>>()
        );
        let page = host.events(SHARD, &name(3), 2, 2).await.unwrap();
        assert_eq!(page.iter().map(|event| event.seq).collect::<Vec<_>>(), [3, 4]);
        assert_eq!(
            host.read(SHARD, &id("none"), ReadConsistency::AtLeast(0)).await,
            Err(ReadError::NotFound)
        );
    }
    cluster.wait_for_agreement(SHARD).await;
    // Crash each node in turn, including the leader. It recovers from its snapshot and the log after it.
    for node in 1..=3 {
        cluster.crash(node).await;
        assert_eq!(bid(&cluster, SHARD, &live, node).await.outcome, Ok(()));
        assert_final_verdicts(&cluster, &name(11)).await;
        cluster.start(node).await;
        cluster.wait_for_agreement(SHARD).await;
    }
    paged_out(&cluster, &[1, 2, 3], 60).await;
    assert_unchanged(&cluster, &known).await;
    assert_final_verdicts(&cluster, &name(0)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn snapshot_omits_cold_auctions_and_new_replicas_receive_them() {
    let mut cluster = TestCluster::new(1, quick());
    cluster.start_all().await;
    let (mut sizes, mut edits) = (Vec::new(), 0);
    cluster.stop(3).await;
    for round in 0..3 {
        finish(&cluster, round * 40, 40).await;
        paged_out(&cluster, &[1, 2], 40 * (round as u64 + 1)).await;
        // Keep writing until a snapshot is taken after the eviction.
        let before = [1, 2].map(|node| snapshot_index(&cluster, node));
        let mut n = 0;
        while [1, 2].map(|node| snapshot_index(&cluster, node)) <= before.map(|index| index + 1) {
            let mut definition = definition(60_000);
            definition.description = "x".repeat(3_000);
            let draft = id("draft");
            let action = if round + n == 0 {
                Action::Create(Box::new(definition))
            } else {
                // Read from the leader, because followers may lag.
                let version = host(&cluster, cluster.leader_of(SHARD).unwrap())
                    .read(SHARD, &draft, ReadConsistency::AtLeast(0))
                    .await
                    .unwrap()
                    .version;
                Action::Edit {
                    version,
                    definition: Box::new(definition),
                }
            };
            cluster
                .submit(SHARD, command(&draft, "seller", &format!("d{round}-{n}"), action))
                .await;
            n += 1;
        }
        edits += n;
        sizes.push(snapshot_bytes(&cluster, 1));
    }
    // Allow for the draft's idempotency records, of which a fast machine creates hundreds.
    let most = sizes[0] + 40_000 + 100 * edits as u64;
    assert!(sizes[2] < 40 * 3_000 && sizes[2] < most, "{sizes:?}, {edits} edits");
    let known = all(host(&cluster, 1), 120).await;
    cluster.start(3).await;
    cluster.wait_for_agreement(SHARD).await;
    assert!(
        cold(&cluster, 3) >= 40,
        "the cold records arrived with the snapshot: {}",
        cold(&cluster, 3)
    );
    paged_out(&cluster, &[1, 2, 3], 120).await;
    assert_unchanged(&cluster, &known).await;
    // The records stay intact when the other nodes restart and node 3 may lead.
    for node in [1, 2] {
        cluster.crash(node).await;
        cluster.start(node).await;
        cluster.wait_for_agreement(SHARD).await;
    }
    assert_unchanged(&cluster, &known).await;
}

fn snapshot_index(cluster: &TestCluster, node: u64) -> u64 {
    let status = host(cluster, node).status();
    status
        .iter()
        .find(|group| group.shard == SHARD)
        .map_or(0, |group| group.snapshot)
}

/// The sender crashes while transferring cold records. The next leader resumes from the first missing record.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cold_transfer_resumes_after_sender_crash() {
    let slow = RaftOptions {
        snapshot_bytes_per_s: 128 * 1024,
        snapshot_chunk_bytes: 16 * 1024,
        ..quick()
    };
    let mut cluster = TestCluster::new(1, slow);
    cluster.start_all().await;
    cluster.stop(3).await;
    finish(&cluster, 0, 80).await;
    paged_out(&cluster, &[1, 2], 80).await;
    finish(&cluster, 80, 30).await;
    paged_out(&cluster, &[1, 2], 110).await;
    cluster
        .wait_until("both have compacted their logs", |c| {
            [1, 2].iter().all(|node| {
                host(c, *node)
                    .status()
                    .iter()
                    .any(|g| g.shard == SHARD && g.purged > 300)
            })
        })
        .await;
    let known = all(host(&cluster, 1), 110).await;
    cluster.start(3).await;
    cluster
        .wait_until("some records have arrived", |c| {
            records(c, 3, "cidx").is_some_and(|path| path.metadata().is_ok_and(|file| file.len() > 128 * 5))
        })
        .await;
    let sender = cluster.leader_of(SHARD).unwrap();
    cluster.crash(sender).await;
    cluster.wait_for_agreement(SHARD).await;
    cluster.start(sender).await;
    cluster.wait_for_agreement(SHARD).await;
    paged_out(&cluster, &[1, 2, 3], 110).await;
    assert_unchanged(&cluster, &known).await;
}

/// Three nodes whose snapshots refer to cold records, and all 60 auctions.
async fn cluster_with_cold_snapshots() -> (TestCluster, AuctionHistories) {
    let mut cluster = TestCluster::new(1, quick());
    cluster.start_all().await;
    finish(&cluster, 0, 40).await;
    paged_out(&cluster, &[1, 2, 3], 40).await;
    finish(&cluster, 40, 20).await;
    paged_out(&cluster, &[1, 2, 3], 60).await;
    let is_covered = |c: &TestCluster| (1..=3).all(|node| snapshot_index(c, node) > 260);
    cluster
        .wait_until("the snapshots refer to cold records", is_covered)
        .await;
    let known = all(host(&cluster, 1), 60).await;
    (cluster, known)
}

/// Flips a bit in the description of an auction's record while the node runs, and returns the file.
fn corrupt_record(cluster: &TestCluster, node: u64, auction: usize) -> PathBuf {
    let path = records(cluster, node, "cold").unwrap();
    let (bytes, name) = (std::fs::read(&path).unwrap(), name(auction));
    let id = name.as_str().as_bytes();
    let at = bytes.windows(id.len()).position(|some| some == id).unwrap() + 2_000;
    let file = std::fs::File::options().write(true).open(&path).unwrap();
    file.write_all_at(&[bytes[at] ^ 1], at as u64).unwrap();
    path
}

async fn assert_corrupt(cluster: &TestCluster, node: u64, auction: usize) {
    let events = host(cluster, node).events(SHARD, &name(auction), 0, 9).await;
    assert_eq!(events, Err(ReadError::Corrupt), "never served");
}

fn replica_on(cluster: &TestCluster, node: u64) -> ReplicaId {
    cluster.map().assigned_replica(SHARD, NodeId(node)).unwrap()
}

async fn wait_until_repaired(cluster: &TestCluster, known: &AuctionHistories) {
    let is_intact = |host: &Host| host.ready() && host.damaged_replicas().is_empty();
    let is_repaired = |c: &TestCluster| c.running.values().all(|node| is_intact(&node.host));
    cluster.wait_until("no replica is damaged", is_repaired).await;
    paged_out(cluster, &Vec::from_iter(cluster.running.keys().copied()), 60).await;
    assert_unchanged(cluster, known).await;
}

/// The shard needs the damaged replica for its quorum, and no move could replace it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_corrupt_record_is_repaired_in_place_while_a_peer_is_down() {
    let (mut cluster, known) = cluster_with_cold_snapshots().await;
    let (_, live) = open_auction(&cluster, "live", 3_600_000).await;
    cluster.change_map(MapChange::PauseRebalance).await;
    cluster.crash(3).await;
    let before = replica_on(&cluster, 1);
    let intact = std::fs::read(records(&cluster, 1, "cold").unwrap()).unwrap();
    let path = corrupt_record(&cluster, 1, 0);
    let feed = host(&cluster, 1).subscribe(SHARD, &name(0), None).await;
    assert_eq!(feed.err(), Some(ReadError::Corrupt), "it exists but is corrupt");
    assert_eq!(bid(&cluster, SHARD, &live, 1).await.outcome, Ok(()));
    wait_until_repaired(&cluster, &known).await;
    assert!(std::fs::read(path).unwrap() == intact);

    // One sector of the index locates 32 records.
    let index = std::fs::File::options()
        .write(true)
        .open(records(&cluster, 1, "cidx").unwrap());
    index.unwrap().write_all_at(&[0; 4096], 2048).unwrap();
    assert_corrupt(&cluster, 1, 15).await;
    wait_until_repaired(&cluster, &known).await;
    assert_final_verdicts(&cluster, &name(0)).await;
    assert_eq!(replica_on(&cluster, 1), before);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_corrupt_record_that_nobody_reads_is_found_and_repaired() {
    let mut cluster = TestCluster::new(1, quick());
    cluster.raft.cold_scan_interval = Duration::from_millis(200);
    cluster.start_all().await;
    finish(&cluster, 0, 3).await;
    paged_out(&cluster, &[1, 2, 3], 3).await;
    let follower = cluster.leader_of(SHARD).unwrap() % 3 + 1;
    let intact = std::fs::read(records(&cluster, follower, "cold").unwrap()).unwrap();
    let path = corrupt_record(&cluster, follower, 2);
    let is_intact = |_: &TestCluster| std::fs::read(&path).unwrap() == intact;
    cluster.wait_until("the record is overwritten", is_intact).await;
}

/// No replica could rebuild another alone, but each record has two good copies.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_replicas_with_different_corrupt_records_repair_each_other() {
    let (cluster, known) = cluster_with_cold_snapshots().await;
    for node in 1..=3 {
        corrupt_record(&cluster, node, 5 * node as usize);
    }
    for node in 1..=3 {
        assert_corrupt(&cluster, node, 5 * node as usize).await;
    }
    wait_until_repaired(&cluster, &known).await;
}

/// Pads the last record, as if another release had encoded it.
fn lengthen_last_record(cluster: &TestCluster, node: u64) {
    let (records, index) = (
        records(cluster, node, "cold").unwrap(),
        records(cluster, node, "cidx").unwrap(),
    );
    let mut bytes = std::fs::read(&records).unwrap();
    bytes.insert(bytes.len() - size_of::<u32>(), 0);
    std::fs::write(records, bytes).unwrap();
    let mut bytes = std::fs::read(&index).unwrap();
    let entry = bytes.last_chunk_mut::<128>().unwrap();
    let len = u64::from_le_bytes(entry[8..16].try_into().unwrap()) + 1;
    entry[8..16].copy_from_slice(&len.to_le_bytes());
    let crc = crc32c::crc32c(&entry[..124]);
    entry[124..].copy_from_slice(&crc.to_le_bytes());
    std::fs::write(index, bytes).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replica_whose_record_cannot_be_overwritten_gets_all_records_again() {
    let (cluster, known) = cluster_with_cold_snapshots().await;
    let node = cluster.leader_of(SHARD).unwrap();
    let before = replica_on(&cluster, node);
    lengthen_last_record(&cluster, node);
    assert_eq!(read_and_verify(host(&cluster, node), &name(59)).await, known[59]);
    corrupt_record(&cluster, node, 59);
    assert_corrupt(&cluster, node, 59).await;
    wait_until_repaired(&cluster, &known).await;
    assert_eq!(replica_on(&cluster, node), before);
    let files = std::fs::read_dir(cluster.data_dir(node).join("cold"))
        .unwrap()
        .flatten();
    let set_aside = files.filter(|file| file.file_name().to_string_lossy().starts_with("shard-0001-0."));
    assert_eq!(set_aside.count(), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restore_and_unsafe_recovery_keep_cold_auctions() {
    let mut cluster = TestCluster::new(1, quick());
    cluster.start_all().await;
    finish(&cluster, 0, 30).await;
    let (_, live) = open_auction(&cluster, "live", 3_600_000).await;
    assert_eq!(bid(&cluster, SHARD, &live, 1).await.outcome, Ok(()));
    paged_out(&cluster, &[1, 2, 3], 30).await;
    let known = all(host(&cluster, 1), 30).await;
    let leader = cluster.leader_of(SHARD).unwrap();
    let (proven, backup, live_events) = loop {
        let (proven, backup) = host(&cluster, leader).backup(SHARD).await.unwrap();
        let live_events = host(&cluster, leader).events(SHARD, &live, 0, usize::MAX).await;
        // Tick entries keep advancing the log, so retry until the backup and the digest have the same index.
        let (index, digest) = host(&cluster, leader).digest(SHARD).unwrap();
        if index == proven.index {
            assert_eq!(proven.digest, digest);
            break (proven, backup, live_events.unwrap());
        }
    };
    // A busy machine can stall the clock, which adds an event to each live auction.
    let events = known.iter().flat_map(|(_, events)| events).chain(&live_events);
    let stalls = events.filter(|event| matches!(event.kind, EventKind::ClockStall { .. }));
    let expected_events = 30 * (BIDS + 2) + 2 + stalls.count() as u64;
    assert_eq!((proven.auctions, proven.events), (31, expected_events));
    // Restore from the backup.
    assert_eq!(bid(&cluster, SHARD, &live, 2).await.outcome, Ok(()));
    let one = host(&cluster, 1).clone();
    let recovered = one
        .recover_shard(SHARD, RestoreSource::Backup(backup), "test", Some("a drill"))
        .await
        .unwrap();
    assert_eq!(recovered.auctions, 31);
    cluster.wait_for_three_replicas(SHARD).await;
    paged_out(&cluster, &[1, 2, 3], 30).await;
    assert_unchanged(&cluster, &known).await;
    assert_final_verdicts(&cluster, &name(4)).await;
    // Unsafe recovery from a single survivor.
    for node in [2, 3] {
        cluster.crash(node).await;
    }
    let one = host(&cluster, 1).clone();
    let recovered = one
        .recover_shard(SHARD, RestoreSource::Survivor, "test", Some("two are gone"))
        .await;
    assert!(recovered.is_err(), "shard 0 has no majority either: {recovered:?}");
    for node in [2, 3] {
        cluster.start(node).await;
    }
    cluster.fence_shard(SHARD, 1).await;
    let recovered = one
        .recover_shard(SHARD, RestoreSource::Survivor, "test", Some("two are gone"))
        .await
        .unwrap();
    assert_eq!(recovered.auctions, 31);
    cluster.wait_for_three_replicas(SHARD).await;
    paged_out(&cluster, &[1, 2, 3], 30).await;
    assert_unchanged(&cluster, &known).await;
    let view = one.read(SHARD, &name(3), ReadConsistency::AtLeast(0)).await.unwrap();
    assert_eq!(view.phase, Phase::Closed(Outcome::Cancelled));
}

/// Node 1 is the only survivor with an acknowledged bid, and its cold index is corrupt. All nodes are down. Returns the
/// live auction, and the finished one whose index entry is corrupt.
async fn corrupt_last_holder() -> (TestCluster, AuctionId, (AuctionView, Vec<Arc<Event>>)) {
    let (offline, open, gone) = (1, 2, 3);
    let mut cluster = TestCluster::new(1, quick());
    cluster.start_all().await;
    finish(&cluster, 0, 40).await;
    paged_out(&cluster, &[1, 2, 3], 40).await;
    finish(&cluster, 40, 20).await;
    paged_out(&cluster, &[1, 2, 3], 60).await;
    cluster
        .wait_until("a snapshot refers to cold records", |c| {
            snapshot_index(c, offline) > 260
        })
        .await;
    let (_, live) = open_auction(&cluster, "live", 3_600_000).await;
    assert_eq!(bid(&cluster, SHARD, &live, 1).await.outcome, Ok(()));
    cluster.wait_for_agreement(SHARD).await;
    cluster.crash(open).await;
    assert_eq!(
        bid(&cluster, SHARD, &live, 2).await.outcome,
        Ok(()),
        "unknown on that node"
    );
    cluster.crash(gone).await;
    let over = read_and_verify(host(&cluster, offline), &name(0)).await;
    cluster.crash(offline).await;
    let path = records(&cluster, offline, "cidx").unwrap();
    let mut bytes = std::fs::read(&path).unwrap();
    bytes[128 + 30] ^= 1;
    std::fs::write(&path, &bytes).unwrap();
    (cluster, live, over)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stalled_replica_with_the_longest_log_hands_it_over_and_is_repaired() {
    let (mut cluster, live, over) = corrupt_last_holder().await;
    cluster.start(1).await;
    cluster.start(2).await;
    cluster.stop_waiting_for(3, 4).await;
    let third = bid(&cluster, SHARD, &live, 3).await;
    assert_eq!((third.outcome, third.price), (Ok(()), 1_300));
    cluster.wait_until("the replica serves", |c| host(c, 1).ready()).await;
    let view = host(&cluster, 1).read(SHARD, &live, ReadConsistency::AtLeast(third.seq));
    assert_eq!(view.await.unwrap().bids, 3, "all acknowledged bids survive");
    assert_eq!(read_and_verify(host(&cluster, 1), &name(0)).await, over);
}

/// Both survivors vote, but neither has a state that it could send.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_quorum_of_stalled_replicas_is_an_outage_that_unsafe_recovery_ends() {
    let (offline, open, gone) = (1, 2, 3);
    let (mut cluster, live, over) = corrupt_last_holder().await;
    let snapshot = cluster.data_dir(open).join("snapshots/shard-0001.snap");
    std::fs::remove_file(snapshot).unwrap();
    cluster.start(open).await;
    cluster.start(offline).await;
    let are_stalled = |c: &TestCluster| c.running.values().all(|node| node.host.damaged_replicas().len() == 1);
    cluster.wait_until("both replicas are stalled", are_stalled).await;

    let reason = Some("its disk is lost");
    let refused = host(&cluster, open)
        .recover_shard(SHARD, RestoreSource::Survivor, "test", reason)
        .await;
    let Err(RecoveryError::ShorterLog { node, theirs, ours }) = refused else {
        panic!("an acknowledged bid was dropped: {refused:?}")
    };
    assert_eq!(node, NodeId(offline));
    assert!(theirs > ours && ours > 0, "{theirs} {ours}");
    assert!(!cluster.map().is_fenced(SHARD), "the shard was not fenced");
    cluster.stop_waiting_for(gone, 4).await;
    let has_map_leader = |c: &TestCluster| c.leader_of(ShardId::META).is_some();
    cluster.wait_until("the meta shard has a leader", has_map_leader).await;
    let health = host(&cluster, open).cluster_health(&cluster.map()).await;
    assert!(health.shards[&SHARD].lacks_quorum(), "{health:?}");
    let recovered = host(&cluster, offline)
        .recover_shard(SHARD, RestoreSource::Survivor, "test", reason)
        .await;
    let recovered = recovered.unwrap();
    assert!(
        recovered.lost.is_empty(),
        "the record is found without its index entry: {:?}",
        recovered.lost
    );
    assert_eq!(read_and_verify(host(&cluster, offline), &name(0)).await, over);
    let view = host(&cluster, offline)
        .read(SHARD, &live, ReadConsistency::Linearizable)
        .await
        .unwrap();
    assert_eq!((view.bids, view.price), (2, 1_200), "all acknowledged events survive");
}
