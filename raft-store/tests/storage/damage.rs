//! Corrupt blocks and snapshots on real hosts, beside a second fault. No replica is replaced, and bids continue.

use super::records::{group, on_leader, packs};
use crate::common::{TestCluster, bid, id, open_auction};
use auction::AuctionId;
use marketplace::record::{Change, RecordCommit, RecordQuery, RecordRequest, RecordWrite, Selection};
use placement::{NodeId, ShardId};
use raft_store::{Host, RaftOptions, ReadConsistency, ReadError, RecoveryError, RestoreSource};
use rand::{Rng, SeedableRng, rngs::StdRng};
use std::{
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
    time::Duration,
};

const SHARD: ShardId = ShardId(1);
const RECORDS: u64 = 200;

/// Every write is soon merged and purged, and every read goes to a pack.
fn uncached() -> RaftOptions {
    RaftOptions {
        snapshot_bytes: 1,
        keep_bytes: 0,
        merge_bytes: 0,
        block_cache_bytes: 0,
        ..RaftOptions::default()
    }
}

fn name(number: u64) -> String {
    format!("{number:04}")
}

fn value(number: u64, version: u64) -> Vec<u8> {
    let mut value = vec![0; 500];
    StdRng::seed_from_u64(number + version * RECORDS).fill_bytes(&mut value);
    value
}

async fn write(cluster: &TestCluster, numbers: impl Iterator<Item = u64>, version: u64) {
    let writes = numbers.map(|number| RecordWrite {
        kind: "setting".into(),
        name: name(number),
        if_version: None,
        change: Change::Put(value(number, version).into()),
    });
    let request = RecordRequest::Commit(RecordCommit {
        partition: id("kim"),
        writes: writes.collect(),
    });
    let commit = async |host: &Host| host.execute_record_request(SHARD, request.clone()).await;
    assert!(on_leader(cluster, commit).await.committed);
}

async fn read(host: &Host, number: u64) -> Result<Option<Vec<u8>>, ReadError> {
    let query = RecordQuery {
        kind: "setting".into(),
        partition: id("kim"),
        select: Selection::Name(name(number)),
    };
    let reply = host.execute_record_request(SHARD, RecordRequest::Query(query)).await?;
    Ok(reply.records.first().map(|record| record.value.to_vec()))
}

async fn assert_records(cluster: &TestCluster, version_of: impl Fn(u64) -> u64) {
    for number in 0..RECORDS {
        let stored = on_leader(cluster, async |host| read(host, number).await).await;
        assert!(stored == Some(value(number, version_of(number))), "record {number}");
    }
}

async fn wait_for_snapshots(cluster: &TestCluster) {
    cluster.wait_for_agreement(SHARD).await;
    let written = group(cluster, *cluster.running.keys().next().unwrap()).unwrap().applied;
    let is_covered = |cluster: &TestCluster| {
        let mut groups = cluster.running.keys().map(|node| group(cluster, *node));
        groups.all(|group| group.is_some_and(|group| group.snapshot >= written && group.purged > 0))
    };
    cluster.wait_until("snapshots cover the logs", is_covered).await;
}

/// All records are in one pack of each node, in key order and without garbage.
async fn filled(nodes: u64, raft: RaftOptions) -> TestCluster {
    let mut cluster = TestCluster::with_nodes(nodes, 1, raft);
    cluster.start_all().await;
    write(&cluster, 0..RECORDS, 0).await;
    wait_for_snapshots(&cluster).await;
    cluster
}

fn flip_a_bit(path: &Path, offset: u64) {
    let file = std::fs::File::options().read(true).write(true).open(path).unwrap();
    let mut byte = [0];
    file.read_exact_at(&mut byte, offset).unwrap();
    file.write_all_at(&[byte[0] ^ 1], offset).unwrap();
}

/// Corrupts each leaf that holds a record's first value, and returns the pack. Random values are stored as they are.
fn corrupt_record(cluster: &TestCluster, node: u64, number: u64) -> PathBuf {
    let pack = packs(cluster, node).remove(0);
    let bytes = std::fs::read(&pack).unwrap();
    let start = &value(number, 0)[..32];
    let offsets = Vec::from_iter((0..bytes.len()).filter(|at| bytes[*at..].starts_with(start)));
    assert!(!offsets.is_empty());
    offsets.into_iter().for_each(|offset| flip_a_bit(&pack, offset as u64));
    pack
}

async fn assert_takes_bids(cluster: &TestCluster, lot: &AuctionId, numbers: std::ops::Range<u64>) {
    for number in numbers {
        assert_eq!(bid(cluster, SHARD, lot, number).await.outcome, Ok(()));
    }
}

/// Also checks that every replica still has the id that it got at bootstrap.
async fn wait_until_repaired(cluster: &TestCluster, replicas: &[(NodeId, placement::ReplicaId)]) {
    let is_intact = |host: &Host| host.ready() && host.damaged_replicas().is_empty();
    let is_repaired = |cluster: &TestCluster| cluster.running.values().all(|node| is_intact(&node.host));
    cluster.wait_for_agreement(SHARD).await;
    cluster.wait_until("no replica is damaged", is_repaired).await;
    assert_eq!(cluster.map().replicas_of(SHARD), replicas);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_repairs_a_corrupt_block_while_another_node_is_down() {
    let mut cluster = filled(3, uncached()).await;
    let replicas = cluster.map().replicas_of(SHARD).to_vec();
    let (_, lot) = open_auction(&cluster, "lamp", 600_000).await;
    cluster.stop(1).await;
    let corrupt = [corrupt_record(&cluster, 2, 30), corrupt_record(&cluster, 3, 170)];
    assert_records(&cluster, |_| 0).await;
    assert_takes_bids(&cluster, &lot, 0..5).await;
    let is_evacuated = |_: &TestCluster| corrupt.iter().any(|pack| !pack.exists());
    cluster.wait_until("the leader has left its pack", is_evacuated).await;
    wait_until_repaired(&cluster, &replicas).await;
}

/// No two replicas have the same block for the keys that they have lost.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn different_corrupt_blocks_on_all_replicas_heal_although_they_merged_at_different_times() {
    let mut cluster = filled(3, uncached()).await;
    let replicas = cluster.map().replicas_of(SHARD).to_vec();
    cluster.raft.merge_bytes = u64::MAX;
    for node in 1..=3 {
        cluster.stop(node).await;
        cluster.start(node).await;
        // Only the nodes after this one merge these writes.
        write(&cluster, (1..RECORDS).step_by(2), node).await;
        wait_for_snapshots(&cluster).await;
    }
    cluster.raft.cold_scan_interval = Duration::from_millis(200);
    let mut corrupt = Vec::new();
    for node in 1..=3 {
        cluster.crash(node).await;
        corrupt.push(corrupt_record(&cluster, node, node * 50));
    }
    cluster.start_all().await;
    let are_evacuated = |_: &TestCluster| corrupt.iter().all(|pack| !pack.exists());
    cluster.wait_until("all have left their packs", are_evacuated).await;
    wait_until_repaired(&cluster, &replicas).await;
    assert_records(&cluster, |number| number % 2 * 3).await;
    // An overwrite subtracts the stored value from the digest, so the replicas agree only if they store the same.
    write(&cluster, 0..RECORDS, 4).await;
    wait_until_repaired(&cluster, &replicas).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_that_cannot_apply_an_entry_keeps_the_quorum_and_is_repaired() {
    // If only the follower has merged a neighbour, no state of the leader fits, and the follower needs a snapshot.
    for neighbour_version in [0, 1] {
        let merge_bytes = RECORDS * 100;
        let mut cluster = filled(
            3,
            RaftOptions {
                merge_bytes,
                ..uncached()
            },
        )
        .await;
        let replicas = cluster.map().replicas_of(SHARD).to_vec();
        let [follower, absent] = [1, 2].map(|rank| replicas[rank].0.0);
        let (_, lot) = open_auction(&cluster, "lamp", 600_000).await;
        cluster.raft.merge_bytes = 0;
        cluster.stop(follower).await;
        cluster.start(follower).await;
        wait_until_repaired(&cluster, &replicas).await;
        cluster.stop(absent).await;
        if neighbour_version > 0 {
            write(&cluster, [99, 101].into_iter(), neighbour_version).await;
        }
        wait_for_snapshots(&cluster).await;
        let pack = corrupt_record(&cluster, follower, 100);
        write(&cluster, [100].into_iter(), 2).await;
        assert_takes_bids(&cluster, &lot, 0..5).await;
        cluster
            .wait_until("the follower has left its pack", |_| !pack.exists())
            .await;
        wait_until_repaired(&cluster, &replicas).await;
        let version_of = |number| match number {
            100 => 2,
            99 | 101 => neighbour_version,
            _ => 0,
        };
        assert_records(&cluster, version_of).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replica_that_starts_with_a_lost_file_keeps_voting_while_another_node_is_down() {
    let corrupt_head = |cluster: &TestCluster| {
        let head = cluster.data_dir(2).join("snapshots/shard-0001.snap");
        flip_a_bit(&head, head.metadata().unwrap().len() - 1);
    };
    let delete_head = |cluster: &TestCluster| {
        std::fs::remove_file(cluster.data_dir(2).join("snapshots/shard-0001.snap")).unwrap();
    };
    let delete_pack = |cluster: &TestCluster| std::fs::remove_file(&packs(cluster, 2)[0]).unwrap();
    let faults: [&dyn Fn(&TestCluster); 3] = [&corrupt_head, &delete_head, &delete_pack];
    for fault in faults {
        let mut cluster = filled(3, uncached()).await;
        let replicas = cluster.map().replicas_of(SHARD).to_vec();
        let (_, lot) = open_auction(&cluster, "lamp", 600_000).await;
        wait_for_snapshots(&cluster).await;
        cluster.stop(2).await;
        cluster.crash(1).await;
        fault(&cluster);
        cluster.start(2).await;
        cluster.stop_waiting_for(1, 2).await;
        assert_takes_bids(&cluster, &lot, 0..5).await;
        wait_until_repaired(&cluster, &replicas).await;
        write(&cluster, 0..RECORDS, 1).await;
        wait_until_repaired(&cluster, &replicas).await;
    }
}

/// Without its snapshot it knows no members, so it cannot campaign, and its longer log denies the other its vote.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_only_holder_of_a_bid_gets_a_snapshot_from_a_follower() {
    let mut cluster = filled(3, uncached()).await;
    let replicas = cluster.map().replicas_of(SHARD).to_vec();
    let (_, lot) = open_auction(&cluster, "lamp", 600_000).await;
    wait_for_snapshots(&cluster).await;
    cluster.raft.snapshot_bytes = u64::MAX;
    cluster.stop(2).await;
    cluster.start(2).await;
    wait_until_repaired(&cluster, &replicas).await;
    cluster.crash(3).await;
    assert_takes_bids(&cluster, &lot, 0..3).await;
    cluster.crash(1).await;
    cluster.crash(2).await;
    std::fs::remove_file(cluster.data_dir(2).join("snapshots/shard-0001.snap")).unwrap();
    cluster.start(2).await;
    cluster.start(3).await;
    let is_repaired = |cluster: &TestCluster| group(cluster, 2).is_some();
    cluster.wait_until("the holder has a state", is_repaired).await;
    cluster.stop_waiting_for(1, 4).await;
    assert_takes_bids(&cluster, &lot, 3..4).await;
    wait_until_repaired(&cluster, &replicas).await;
    let view = cluster.running[&3].host.read(SHARD, &lot, ReadConsistency::AtLeast(0));
    assert_eq!(view.await.unwrap().bids, 4);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_only_replica_remembers_a_corrupt_block_and_gives_up_its_keys_only_on_request() {
    let mut cluster = filled(1, uncached()).await;
    corrupt_record(&cluster, 1, 100);
    let host = cluster.running[&1].host.clone();
    assert_eq!(read(&host, 100).await, Err(ReadError::Unavailable));
    let (_, lot) = open_auction(&cluster, "lamp", 600_000).await;
    assert_takes_bids(&cluster, &lot, 0..2).await;
    write(&cluster, [0].into_iter(), 1).await;
    wait_for_snapshots(&cluster).await;
    let is_unhealthy = |_: &TestCluster| !host.health_problems().borrow().is_empty();
    cluster.wait_until("the repair has failed", is_unhealthy).await;
    drop(host);
    cluster.stop(1).await;
    cluster.start_all().await;
    let host = cluster.running[&1].host.clone();
    assert!(host.damaged_replicas().concat().contains("--give-up-unreadable"));

    let mut unreadable = Vec::new();
    on_leader(&cluster, async |host| read(host, 0).await).await;
    for number in 0..RECORDS {
        unreadable.extend(read(&host, number).await.err().map(|_| number));
    }
    let (first, last) = (unreadable[0], unreadable[unreadable.len() - 1]);
    let expected = format!(
        "records: the {} after setting/kim/{}, up to and including setting/kim/{}",
        unreadable.len(),
        name(first - 1),
        name(last)
    );
    let reason = Some("there is no backup");
    let refused = host.recover_shard(SHARD, RestoreSource::Survivor, "test", reason).await;
    assert!(
        matches!(&refused, Err(RecoveryError::Unreadable(lost)) if lost.keys == [expected.clone()]),
        "{refused:?}"
    );
    let outcome = host.recover_shard(SHARD, RestoreSource::PartialSurvivor, "test", reason);
    assert_eq!(outcome.await.unwrap().lost.keys, [expected]);
    assert!(cluster.map().run_state.is_paused);
    for number in 0..RECORDS {
        let kept = (!unreadable.contains(&number)).then(|| value(number, u64::from(number == 0)));
        assert!(on_leader(&cluster, async |host| read(host, number).await).await == kept);
    }
    write(&cluster, 0..RECORDS, 2).await;
    assert_takes_bids(&cluster, &lot, 2..4).await;
    assert_eq!(host.damaged_replicas(), [""; 0]);
}
