//! A single-node cluster.

use crate::common::{Cluster, SHARDS, auction, create_users, http};
use testkit::polling::{Poller, retry};

/// A quiesced shard with one replica sends no Raft message that would wake it. Its clock must still be reported as
/// running once an auction starts.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_clock_advances_after_a_quiesced_shard_wakes() {
    let cluster = Cluster::single_node("[raft]\nquiesce_after_ms = 200").await;
    let api = cluster.api(0);
    let (seller, _) = create_users(&api, 0).await;
    let selling = api.with_token(&seller.token);
    selling.create(&auction("lamp", 600_000)).await.unwrap();
    let poller = Poller::every_ms(50);
    let all = format!(" {}", SHARDS + 1);
    loop {
        let metrics = http::get(format!("{}/metrics", cluster.nodes[0].http)).await.unwrap();
        let metrics = metrics.text().await.unwrap();
        let quiesced = metrics
            .lines()
            .find(|line| line.starts_with("rushroom_raft_quiesced_groups"));
        if quiesced.is_some_and(|line| line.ends_with(&all)) {
            break;
        }
        retry!(poller, "the shards did not quiesce: {quiesced:?}").await;
    }
    selling.start("lamp").await.unwrap();
    while api.auction("lamp").await.unwrap().now < Some(2_000) {
        retry!(poller, "the reported clock does not advance").await;
    }
}
