//! A node finds a bad sector after a clean stop.

use crate::common::{TestCluster, bid, command, open_auction};
use auction::Action;
use placement::ShardId;
use raft_store::{Host, OpenError, RaftOptions, ReadConsistency, storage::wal::inspect};
use std::path::Path;

const SHARD: ShardId = ShardId(1);
const SECTOR_BYTES: usize = 4096;

/// Zeroes the WAL from the sector that holds the shard's last entry.
fn zero_wal_end(data: &Path) {
    let mut last_entry_at = 0;
    let dumped = inspect::dump(data, Some(SHARD.0), &mut |record| {
        if record.kind == "entry" {
            last_entry_at = record.offset;
        }
        true
    });
    dumped.unwrap();
    assert!(last_entry_at >= SECTOR_BYTES, "the segment header must survive");
    let (segment, _) = inspect::read(data).unwrap().end;
    let path = data.join(format!("wal/wal-{segment:016}.seg"));
    let mut bytes = std::fs::read(&path).unwrap();
    bytes[last_entry_at - last_entry_at % SECTOR_BYTES..].fill(0);
    std::fs::write(path, bytes).unwrap();
}

async fn assert_corrupt(cluster: &TestCluster, node: u64, expected: &str) {
    let opened = Host::open(cluster.options(node)).await.map(drop);
    assert!(
        matches!(&opened, Err(OpenError::Corrupt(reason)) if reason.contains(expected)),
        "{opened:?}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_bad_last_sector_beside_a_lagging_peer_loses_no_bid() {
    let mut cluster = TestCluster::start_three(1).await;
    let (_, lot) = open_auction(&cluster, "lot", 3_600_000).await;
    cluster.wait_for_agreement(SHARD).await;
    cluster.crash(3).await;
    for n in 0..40 {
        assert_eq!(bid(&cluster, SHARD, &lot, n).await.outcome, Ok(()));
    }
    cluster.stop(2).await;
    cluster.crash(1).await;
    let data = cluster.data_dir(2);
    zero_wal_end(&data);
    let verdict = inspect::read(&data).unwrap().verdict(None);
    assert_eq!(verdict, Some(inspect::WalVerdict::Damaged));

    cluster.start(3).await;
    assert_corrupt(&cluster, 2, "[wal_end_lost]").await;
    // A host only reports the corruption. Its caller sets the directory aside.
    std::fs::rename(&data, data.with_extension("corrupt")).unwrap();
    cluster.start(2).await;
    cluster.start(1).await;
    assert_eq!(bid(&cluster, SHARD, &lot, 40).await.outcome, Ok(()));
    cluster.wait_for_agreement(SHARD).await;
    for running in cluster.running.values() {
        let view = running.host.read(SHARD, &lot, ReadConsistency::AtLeast(0)).await;
        assert_eq!(view.unwrap().bids, 41);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_single_node_reports_a_bad_sector_and_starts_after_the_remedy() {
    let mut cluster = TestCluster::with_nodes(1, 1, RaftOptions::default());
    cluster.start_all().await;
    let (_, lot) = open_auction(&cluster, "lot", 3_600_000).await;
    for n in 0..80 {
        assert_eq!(bid(&cluster, SHARD, &lot, n).await.outcome, Ok(()));
    }
    cluster.stop(1).await;
    let data = cluster.data_dir(1);
    for name in ["node", "format"] {
        std::fs::write(data.join(name), [0; 2]).unwrap();
        assert_corrupt(&cluster, 1, &format!("{name} does not contain text")).await;
        std::fs::remove_file(data.join(name)).unwrap();
    }
    zero_wal_end(&data);
    for _ in 0..2 {
        assert_corrupt(&cluster, 1, "[wal_end_lost]").await;
    }
    std::fs::remove_file(data.join("wal/durable-end")).unwrap();
    cluster.start_all().await;
    // Either earlier bidder may lead, depending on how many bids the sector held.
    let newcomer = command(&lot, "cyd", "bid", Action::Bid { amount: 9_000 });
    assert_eq!(cluster.submit(SHARD, newcomer).await.outcome, Ok(()));
}
