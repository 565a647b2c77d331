//! Unsafe recovery after two of three nodes are lost with their disks. The survivor recovers the meta shard and the
//! auction shards, bidding continues, and new nodes replace the lost ones.

use crate::common::{
    Cluster, SHARDS, admin_json, assert_clock_continuous, auction, create_users, poll_json, sample_bid,
};
use serde_json::Value;
use std::process::Command;
use testkit::polling::{Poller, retry, wait_until};

/// Runs `rushroom admin`. Returns the exit code and the combined output.
fn admin(node: &str, args: &[&str]) -> (i32, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_rushroom"))
        .args(["admin", "--node", node, "--who", "tester"])
        .args(args)
        .output()
        .unwrap();
    let printed = [output.stdout, output.stderr].concat();
    (
        output.status.code().unwrap(),
        String::from_utf8_lossy(&printed).into_owned(),
    )
}

/// Runs `rushroom admin --json` and parses its output.
fn json(node: &str, args: &[&str]) -> Value {
    let output = Command::new(env!("CARGO_BIN_EXE_rushroom"))
        .args(["admin", "--node", node, "--json"])
        .args(args)
        .output()
        .unwrap();
    serde_json::from_slice(&output.stdout).unwrap()
}

fn status(node: &str) -> Value {
    json(node, &["status"])
}

/// While the shard has a quorum, unsafe recovery is refused even with `--force`.
fn assert_refused_with_quorum(node: &str, shard: &str) {
    let (code, printed) = admin(node, &["unsafe-recover", "--shard", shard, "--force", "a drill"]);
    assert_eq!(code, 1, "{printed}");
    assert!(
        printed.contains("A majority of the replicas is reachable") && printed.contains("[quorum_there]"),
        "{printed}"
    );
    let result = json(node, &["unsafe-recover", "--shard", shard, "--force", "a drill"]);
    assert_eq!(result["refused"]["code"], "quorum_there", "{result}");
    let result = json(node, &["unsafe-recover", "--shard", shard]);
    assert_eq!(result["would_be"]["refused"]["code"], "quorum_there", "{result}");
    assert_eq!(result["replicas"].as_array().unwrap().len(), 3, "{result}");
    let result = json(node, &["unsafe-recover", "--shard", "999"]);
    assert_eq!(result["refused"]["code"], "unknown_shard", "{result}");
}

/// Adds two nodes, decommissions the two lost ones, and waits for three replicas.
async fn replace_lost_nodes(cluster: &mut Cluster, node: &str, shard: &str) {
    cluster.join(4, "d").await;
    cluster.join(5, "e").await;
    for lost in ["1", "2"] {
        let (code, printed) = admin(node, &["node", "decommission", lost, "--force", "burnt"]);
        assert_eq!(code, 0, "{printed}");
    }
    wait_until("three replicas again", async || {
        let shards = status(node)["shards"].clone();
        let ours = shards
            .as_array()
            .unwrap()
            .iter()
            .find(|one| one["id"] == shard.parse::<u32>().unwrap())
            .unwrap();
        ours["replicas"].as_array().unwrap().len() == 3 && ours["goal"].is_null()
    })
    .await;
}

/// Three of five nodes lose their disks. Shard 0 is recovered on node 4, but only node 5 has the auction.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_recovery_of_the_meta_shard_keeps_the_data_of_every_survivor() {
    let mut cluster = Cluster::start("").await;
    cluster.join(4, "d").await;
    cluster.join(5, "e").await;
    let api = cluster.api(0);
    let selling = api.with_token(&create_users(&api, 0).await.0.token);
    selling.create(&auction("kept", 3_600_000)).await.unwrap();
    let shard = selling.start("kept").await.unwrap().shard.to_string();
    for change in [
        &["shard", "exclude", &shard, "4"][..],
        &["shard", "pin", &shard, "5"],
        &["rebalance", "--wait"],
    ] {
        admin_json(&cluster.nodes[0], change);
    }
    poll_json(&cluster, 4, "kept", |lot| lot["phase"] == "live").await;
    cluster.kill(&[0, 1, 2, 4]);
    let node = cluster.nodes[3].grpc.clone();
    let recover = |shard: &str| admin(&node, &["unsafe-recover", "--shard", shard, "--force", "burnt"]);
    let (code, printed) = recover("0");
    assert_eq!(code, 0, "{printed}");

    let mut reset = Command::new(env!("CARGO_BIN_EXE_rushroom"));
    reset.args(["node", "reset", "--map-only", "--config"]);
    assert!(reset.arg(&cluster.nodes[4].config_file).status().unwrap().success());
    cluster.spawn(4);
    wait_until("node 5 has opened its replica", async || {
        admin(&node, &["unsafe-recover", "--shard", &shard])
            .1
            .contains("1 of 3 replicas survive")
    })
    .await;
    let (code, printed) = recover(&shard);
    assert!(code == 0 && printed.contains("on node 5"), "{printed}");
    poll_json(&cluster, 3, "kept", |lot| lot["phase"] == "live").await;
    assert!(!cluster.nodes[4].home.join("data/raft/stale-map").exists());
    cluster.assert_no_panic();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unsafe_recovery_restores_shards_from_one_survivor() {
    let mut cluster = Cluster::start("").await;
    let api = cluster.api(2);
    let (seller, bidders) = create_users(&api, 2).await;
    let selling = api.with_token(&seller.token);
    selling.create(&auction("kept", 600_000)).await.unwrap();
    let shard = selling.start("kept").await.unwrap().shard.to_string();
    let (ann, bob) = (api.with_token(&bidders[0].token), api.with_token(&bidders[1].token));
    let mut before = vec![sample_bid(&ann, "kept", 1_000, "b1").await];
    let node = cluster.nodes[2].grpc.clone();
    assert_refused_with_quorum(&node, &shard);
    let (code, printed) = admin(&node, &["unsafe-recover", "--shard", &shard, "--dry-run"]);
    assert_eq!(code, 0, "{printed}");
    assert!(
        printed.contains("the recovery would be refused [quorum_there]"),
        "{printed}"
    );
    // The refused attempts did not affect the shard.
    before.push(sample_bid(&bob, "kept", 1_100, "b2").await);
    // A quorum has the bid, but the future survivor may still lag.
    let poller = Poller::every_ms(20);
    while !api.pinned(2).export("kept", true).await.unwrap().contains("\"b2\"") {
        retry!(poller, "node 3 did not receive the last bid").await;
    }

    cluster.kill(&[0, 1]);
    for lost in cluster.nodes.drain(0..2) {
        std::fs::remove_dir_all(&lost.home).unwrap();
    }
    let (code, printed) = admin(&node, &["unsafe-recover", "--shard", &shard]);
    assert_eq!(code, 1, "{printed}");
    assert!(
        printed.contains("1 of 3 replicas survive") && printed.contains("nothing was changed"),
        "{printed}"
    );
    // The meta shard has lost its quorum too, and must be recovered first.
    for lost in 0..=SHARDS {
        let lost = lost.to_string();
        let (code, printed) = admin(
            &node,
            &["unsafe-recover", "--shard", &lost, "--force", "two disks burnt"],
        );
        assert_eq!(code, 0, "shard {lost}: {printed}");
    }

    let api = cluster.api(0);
    let (ann, bob) = (api.with_token(&bidders[0].token), api.with_token(&bidders[1].token));
    let left = api.auction("kept").await.unwrap();
    assert_eq!((left.phase.as_str(), left.price), ("live", 1_100), "{left:?}");
    assert_eq!(left.ends_at, Some(before[1].ends_at), "the deadline is the same");
    let after = [
        sample_bid(&ann, "kept", 1_200, "b3").await,
        sample_bid(&bob, "kept", 1_300, "b4").await,
    ];
    assert_clock_continuous("unsafe-recover", &before, &after);
    let audit = status(&node)["audit"].to_string();
    for what in [
        "shard 0: recovered",
        &format!("shard {shard}: closed"),
        "two disks burnt",
        "tester",
    ] {
        assert!(audit.contains(what), "{what}: {audit}");
    }

    replace_lost_nodes(&mut cluster, &node, &shard).await;
    assert!(ann.bid("kept", 1_400, "b5").await.unwrap().ok);
    cluster.assert_no_panic();
}
