//! A new machine has the address of a dead member, in a cluster without TLS.

use crate::common::{Cluster, SHARDS, admin_json, auction, create_users, wait_for_readyz};
use serde_json::Value;
use testkit::polling::wait_for;

async fn wait_for_status(cluster: &Cluster, is_wanted: impl Fn(&Value) -> bool) {
    wait_for(async || admin_json(&cluster.nodes[0], &["status"]), is_wanted).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_at_a_dead_members_address_does_not_pass_for_it() {
    let mut cluster = Cluster::start("").await;
    cluster.kill(&[2]);
    let dead = cluster.nodes.remove(2);
    cluster.add(4, "c", &format!("join = '{}'", cluster.nodes[0].grpc), "");
    cluster.edit_config(2, &cluster.nodes[2].grpc, &dead.grpc);
    cluster.nodes[2].grpc.clone_from(&dead.grpc);
    cluster.spawn(2);
    let (status, log) = cluster.wait_for_exit(2).await;
    assert!(!status.success(), "{log}");
    assert!(
        log.contains("[address_taken]") && log.contains("node decommission 3"),
        "{log}"
    );

    // The map cannot tell that another name leads to the same socket.
    let alias = dead.grpc.replace("127.0.0.1", "localhost");
    cluster.edit_config(2, "[grpc]", &format!("[grpc]\nadvertise = '{alias}'"));
    wait_for_status(&cluster, |status| {
        status["nodes"][2]["alive"] == false && status["may_be_old"] == false
    })
    .await;
    cluster.start_all().await;
    wait_for_status(&cluster, |status| {
        status["nodes"][2]["alive"] == false && status["nodes"][3]["alive"] == true
    })
    .await;
    // This polls every member, as the reconciler does.
    let versions = admin_json(&cluster.nodes[0], &["cluster", "version"]);
    assert_eq!(versions["nodes"][2]["id"], 3);
    assert_eq!(versions["nodes"][2]["answers"], false, "{versions:#}");

    admin_json(
        &cluster.nodes[0],
        &[
            "node",
            "decommission",
            "3",
            "--force",
            "dead",
            "--wait",
            "--timeout",
            "120",
        ],
    );
    wait_for_readyz(&cluster.nodes[2], 200, "").await;
    cluster.kill(&[0]);
    let api = cluster.api(1);
    let (seller, bidders) = create_users(&api, 1).await;
    let selling = api.with_token(&seller.token);
    let bidding = api.with_token(&bidders[0].token);
    for shard in 1..=SHARDS {
        let mut ids = (0..).map(|n| format!("lot-{n}"));
        let id = ids.find(|id| placement::shard_of(id, SHARDS).0 == shard).unwrap();
        selling.create(&auction(&id, 3_600_000)).await.unwrap();
        selling.start(&id).await.unwrap();
        assert!(bidding.bid(&id, 1_000, "first").await.unwrap().ok, "shard {shard}");
    }
    cluster.assert_no_panic();
}
