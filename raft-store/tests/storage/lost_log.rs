//! A node whose WAL was deleted must refuse to start, because its replicas have forgotten their votes.

use crate::common::TestCluster;
use raft_store::{Host, OpenError, RaftOptions};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_lost_its_log_does_not_start() {
    let cluster = TestCluster::new(1, RaftOptions::default());
    let host = Host::open(cluster.options(1)).await.unwrap();
    host.shutdown().await;
    drop(host);
    std::fs::remove_dir_all(cluster.data_dir(1).join("wal")).unwrap();
    let opened = Host::open(cluster.options(1)).await.map(drop);
    assert!(
        matches!(&opened, Err(OpenError::Corrupt(reason)) if reason.contains("is gone")),
        "{opened:?}"
    );
}
