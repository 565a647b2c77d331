//! Catch-up between real hosts whose records are in block trees: the bytes sent, interruptions and damage.
//!
//! Each test runs its cluster on one thread, so that a thread-local recorder sees only that cluster's metrics.

use super::{records::on_leader, stalling_proxy::start_behind_proxy};
use crate::common::{TestCluster, id};
use marketplace::record::{Change, RecordCommit, RecordRequest, RecordWrite};
use metrics::{Counter, Gauge, Histogram, Key, KeyName, Metadata, Recorder, SharedString, Unit};
use placement::{NodeId, ShardId};
use raft_store::{
    GroupStatus, Host, RaftOptions,
    metrics::{DamageEvent, DamageKind},
};
use rand::{Rng, SeedableRng, rngs::StdRng};
use std::{
    os::unix::fs::FileExt,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

const SHARD: ShardId = ShardId(1);
const LAGGING: u64 = 3;
const VALUE_BYTES: u64 = 4_000;
const RECORDS: u64 = 200;
const ALL_BYTES: u64 = RECORDS * VALUE_BYTES;

/// Records the snapshot bytes that the hosts receive.
#[derive(Default)]
struct ReceivedBytes(Arc<AtomicU64>);

impl ReceivedBytes {
    fn take(&self) -> u64 {
        self.0.swap(0, Ordering::Relaxed)
    }

    async fn wait_for(&self, cluster: &TestCluster, bytes: u64) {
        let has_arrived = |_: &TestCluster| self.0.load(Ordering::Relaxed) >= bytes;
        cluster.wait_until("part of the blocks has arrived", has_arrived).await;
    }
}

impl Recorder for ReceivedBytes {
    fn describe_counter(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
    fn describe_gauge(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
    fn describe_histogram(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}

    fn register_counter(&self, key: &Key, _: &Metadata<'_>) -> Counter {
        match key.name() {
            "rushroom_snapshot_received_bytes_total" => Counter::from_arc(self.0.clone()),
            _ => Counter::noop(),
        }
    }

    fn register_gauge(&self, _: &Key, _: &Metadata<'_>) -> Gauge {
        Gauge::noop()
    }

    fn register_histogram(&self, _: &Key, _: &Metadata<'_>) -> Histogram {
        Histogram::noop()
    }
}

/// Merges after every write, and retains no log for lagging replicas.
fn eager() -> RaftOptions {
    RaftOptions {
        snapshot_bytes: 1,
        merge_bytes: 1,
        keep_bytes: 0,
        snapshot_chunk_bytes: 16 * 1024,
        ..RaftOptions::default()
    }
}

/// Writes incompressible records.
async fn write(cluster: &TestCluster, numbers: impl Iterator<Item = u64>) {
    let record = |number| {
        let mut value = vec![0; VALUE_BYTES as usize];
        StdRng::seed_from_u64(number).fill_bytes(&mut value);
        RecordWrite {
            kind: "address".into(),
            name: format!("{number:05}").as_str().into(),
            if_version: None,
            change: Change::Put(value.as_slice().into()),
        }
    };
    for batch in numbers.map(record).collect::<Vec<_>>().chunks(16) {
        let request = RecordRequest::Commit(RecordCommit {
            partition: id("kim"),
            writes: batch.to_vec(),
        });
        let commit = async |host: &Host| host.execute_record_request(SHARD, request.clone()).await;
        assert!(on_leader(cluster, commit).await.committed);
    }
    cluster.wait_for_agreement(SHARD).await;
    let written = status(cluster, 1).unwrap().applied;
    let is_purged = |cluster: &TestCluster| {
        let mut nodes = cluster.running.keys();
        nodes.all(|node| status(cluster, *node).is_some_and(|group| group.purged >= written))
    };
    cluster.wait_until("the logs are purged", is_purged).await;
}

fn status(cluster: &TestCluster, node: u64) -> Option<GroupStatus> {
    let groups = cluster.running[&node].host.status();
    groups.into_iter().find(|group| group.shard == SHARD)
}

/// The shard's files in one of a node's directories.
fn files(cluster: &TestCluster, node: u64, dir: &str, extension: &str) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(cluster.data_dir(node).join(dir)).unwrap().flatten();
    let of_shard = entries.filter(|entry| entry.file_name().to_string_lossy().starts_with("shard-0001"));
    let paths = of_shard.map(|entry| entry.path());
    paths
        .filter(|path| path.extension().is_some_and(|found| found == extension))
        .collect()
}

/// A cluster whose node `LAGGING` is down, and has none of the records.
async fn with_empty_replica(mut cluster: TestCluster) -> TestCluster {
    cluster.start_all().await;
    cluster.stop(LAGGING).await;
    write(&cluster, 0..RECORDS).await;
    cluster
}

async fn wait_for_leader(cluster: &TestCluster) -> u64 {
    let has_leader = |cluster: &TestCluster| cluster.leader_of(SHARD).is_some();
    cluster.wait_until("the shard has a leader", has_leader).await;
    cluster.leader_of(SHARD).unwrap()
}

/// Waits for equal digests, and for the deletion of the transfer's files.
async fn wait_for_install(cluster: &TestCluster) {
    cluster.wait_for_agreement(SHARD).await;
    for extension in ["spool", "part"] {
        let is_gone = |cluster: &TestCluster| files(cluster, LAGGING, "snapshots", extension).is_empty();
        cluster.wait_until("nothing of the transfer is left", is_gone).await;
    }
}

/// An overwrite subtracts the stored value from the digest, so the replicas agree only if they store the same values.
async fn assert_records_survive_a_restart(cluster: &mut TestCluster) {
    cluster.crash(LAGGING).await;
    cluster.start(LAGGING).await;
    cluster.wait_for_agreement(SHARD).await;
    let replica = cluster.map().assigned_replica(SHARD, NodeId(LAGGING));
    write(cluster, 0..RECORDS).await;
    assert_eq!(cluster.map().assigned_replica(SHARD, NodeId(LAGGING)), replica);
}

#[tokio::test]
async fn catching_up_costs_the_same_with_ten_times_the_records() {
    let received = ReceivedBytes::default();
    let _recording = metrics::set_default_local_recorder(&received);
    let mut cluster = TestCluster::new(1, eager());
    cluster.start_all().await;
    let mut costs = Vec::new();
    for added in [0..RECORDS, RECORDS..10 * RECORDS] {
        let total = added.end;
        write(&cluster, added).await;
        cluster.stop(LAGGING).await;
        write(&cluster, (0..total).step_by(total as usize / 10)).await;
        received.take();
        cluster.start(LAGGING).await;
        wait_for_install(&cluster).await;
        costs.push(received.take());
    }
    assert!((10 * VALUE_BYTES..ALL_BYTES / 3).contains(&costs[0]), "{costs:?}");
    assert!((10 * VALUE_BYTES..costs[0] * 3 / 2).contains(&costs[1]), "{costs:?}");
}

#[tokio::test]
async fn an_empty_replica_keeps_its_blocks_across_crashes() {
    let received = ReceivedBytes::default();
    let _recording = metrics::set_default_local_recorder(&received);
    let mut cluster = with_empty_replica(TestCluster::new(1, eager())).await;
    received.take();
    for fifths in 1..=3 {
        let proxy = start_behind_proxy(&mut cluster, LAGGING, ALL_BYTES / 4).await;
        received.wait_for(&cluster, ALL_BYTES * fifths / 5).await;
        proxy.shutdown().await;
        cluster.crash(LAGGING).await;
    }
    cluster.start(LAGGING).await;
    wait_for_install(&cluster).await;
    let total = received.take();
    assert!((ALL_BYTES..ALL_BYTES * 5 / 4).contains(&total), "{total}");
    assert_records_survive_a_restart(&mut cluster).await;
}

#[tokio::test]
async fn a_new_leader_sends_only_the_remaining_blocks() {
    let received = ReceivedBytes::default();
    let _recording = metrics::set_default_local_recorder(&received);
    let mut cluster = with_empty_replica(TestCluster::new(1, eager())).await;
    received.take();
    let proxy = start_behind_proxy(&mut cluster, LAGGING, ALL_BYTES * 3 / 4).await;
    received.wait_for(&cluster, ALL_BYTES / 2).await;
    let can_vote = |cluster: &TestCluster| cluster.running[&LAGGING].host.voter_waits().is_empty();
    cluster.wait_until("the restarted node can vote", can_vote).await;
    let sender = wait_for_leader(&cluster).await;
    cluster.crash(sender).await;
    proxy.end_stalls();
    wait_for_install(&cluster).await;
    let total = received.take();
    assert!((ALL_BYTES..ALL_BYTES * 5 / 4).contains(&total), "{total}");
}

/// Latent damage shows during a rebuild, as in RAID 5. Whichever replica leads meets its own.
#[tokio::test]
async fn a_sender_with_corrupt_blocks_repairs_them_and_finishes_the_transfer() {
    let mut cluster = with_empty_replica(TestCluster::new(1, eager())).await;
    let before = cluster.map().replicas_of(SHARD).to_vec();
    for (node, offset) in (1..=3)
        .filter(|node| *node != LAGGING)
        .zip([ALL_BYTES / 4, ALL_BYTES * 3 / 4])
    {
        let pack = files(&cluster, node, "blocks", "pack").into_iter().max().unwrap();
        let pack = std::fs::File::options().write(true).open(pack).unwrap();
        pack.write_all_at(&[7; 100], offset).unwrap();
    }
    cluster.start(LAGGING).await;
    wait_for_install(&cluster).await;
    assert_eq!(cluster.map().replicas_of(SHARD), before);
    assert!(DamageKind::Block.total(DamageEvent::Found) > 0);
    assert_records_survive_a_restart(&mut cluster).await;
}
