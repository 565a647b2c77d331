//! Node 2 restarts while node 3 is down, so every shard waits until an operator or the setting ends the wait.

use crate::common::audit::wait_for_audit_entries;
use crate::common::{Cluster, SECRET, SHARDS, admin_json, auction, create_users, http, run_admin, wait_for_readyz};
use client::Api;
use client::api::admin::StopWaitingRequest;
use serde_json::json;
use std::process::Command;
use testkit::polling::wait_until;

/// Every shard, including the meta shard.
const REPLICAS: usize = SHARDS as usize + 1;
const NOTICE: &str = "restarted replicas are waiting for node 3 (shards 0, 1, 2, 3, 4, 5, 6, 7, 8)";

/// Kills node 3, and commits a bid without it. Returns the client of another bidder.
async fn bid_without_node_3(cluster: &mut Cluster) -> Api {
    let api = cluster.api(0);
    let (seller, bidders) = create_users(&api, 2).await;
    let selling = api.with_token(&seller.token);
    selling.create(&auction("lot", 3_600_000)).await.unwrap();
    selling.start("lot").await.unwrap();
    cluster.kill(&[2]);
    let bidder = api.with_token(&bidders[0].token);
    assert!(bidder.bid("lot", 2_000, "before").await.unwrap().ok);
    api.with_token(&bidders[1].token)
}

async fn assert_bidding_continues(cluster: &Cluster, bidder: &Api) {
    wait_for_readyz(&cluster.nodes[1], 200, "").await;
    assert_eq!(bidder.auction("lot").await.unwrap().price, 2_000);
    assert!(bidder.bid("lot", 3_000, "after").await.unwrap().ok);
    cluster.assert_no_panic();
}

async fn assert_audited_once(cluster: &Cluster, who: &str, reason: &str) {
    let entries = wait_for_audit_entries(&cluster.nodes[0], who, 1).await;
    assert_eq!(entries.len(), 1, "{entries:?}");
    let entry = entries[0].to_string();
    assert!(
        entry.contains("2 stopped waiting for node 3") && entry.contains(reason),
        "{entry}"
    );
    wait_until("it is logged", async || {
        cluster.nodes[1]
            .read_log()
            .contains("stopped waiting for a missing voter")
    })
    .await;
}

/// The token has no account, so checking it needs no shard.
fn operator(cluster: &Cluster, index: usize) -> Api {
    let options = router::Options {
        token_secret: router::Secret::of(SECRET.as_bytes()),
        ..router::Options::default()
    };
    let id = auction::Id::parse("oscar").unwrap();
    let tokens = router::auth::Tokens::new(&options);
    let (token, _) = tokens.mint(&id, "Oscar", auction::Rights::OPERATOR).unwrap();
    cluster.api(index).pinned(index).with_token(&token)
}

async fn assert_wait_is_reported(cluster: &Cluster) {
    let waiting = &cluster.nodes[1];
    wait_for_readyz(waiting, 503, NOTICE).await;
    wait_until("the log names the command", async || {
        waiting.read_log().contains("admin node stop-waiting")
    })
    .await;
    wait_until("the gauge counts the replicas", async || {
        let page = http::get(format!("{}/metrics", waiting.http)).await.unwrap();
        let sample = format!("rushroom_node_waiting_replicas {REPLICAS}");
        page.text().await.unwrap().contains(&sample)
    })
    .await;
    let hold = format!("hold (voter_wait): {NOTICE}");
    for node in &cluster.nodes[..2] {
        wait_until("the status lists the hold", async || {
            run_admin(node, &["status"]).1.contains(&hold)
        })
        .await;
        let text = run_admin(node, &["status"]).1;
        for line in [
            "0 of 9 can commit, 0 have all replicas up",
            "exit: rushroom admin node stop-waiting 3 --force REASON",
        ] {
            assert!(text.contains(line), "{text}");
        }
        let shard = &admin_json(node, &["status"])["shards"][1];
        let health = json!([
            shard["can_commit"],
            shard["availability"],
            shard["leader"],
            shard["offline"]
        ]);
        assert_eq!(health, json!([false, "unconfirmed", null, [2, 3]]));
    }
    // Node 1 has not restarted, and its peer is alive.
    wait_for_readyz(&cluster.nodes[0], 503, "cannot commit").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_operator_ends_the_wait_for_a_dead_node_without_a_quorum() {
    let mut cluster = Cluster::start("[admin]\nhttp = true").await;
    let bidder = bid_without_node_3(&mut cluster).await;
    cluster.kill(&[1]);
    cluster.spawn(1);
    assert_wait_is_reported(&cluster).await;

    let via = &cluster.nodes[0];
    for (args, code) in [
        (&["3", "1", "--force", "a typo"][..], "[node_alive]"),
        (&["3", "9", "--force", "a typo"], "[unknown_node]"),
        (&["3", "--force", " "], "[no_reason]"),
        (&["--force", "nobody"], "[invalid]"),
    ] {
        let (status, _, stderr) = run_admin(via, &[&["node", "stop-waiting"][..], args].concat());
        assert!(status == 1 && stderr.contains(code), "{args:?}: {stderr}");
    }
    let (_, shown, _) = run_admin(via, &["node", "stop-waiting", "3"]);
    assert!(shown.contains("Nothing was changed"), "{shown}");
    let command = ["node", "stop-waiting", "3", "--force", "burnt"];
    let forced = admin_json(via, &command);
    assert_eq!(forced["replicas"].as_array().unwrap().len(), REPLICAS, "{forced}");
    assert_bidding_continues(&cluster, &bidder).await;
    assert_eq!(admin_json(via, &command)["replicas"], json!([]));
    assert_audited_once(&cluster, "olga", "burnt").await;

    // The decision covers later restarts, also of the node that did not wait.
    cluster.kill(&[0]);
    cluster.spawn(0);
    wait_for_readyz(&cluster.nodes[0], 200, "").await;
    let status = admin_json(&cluster.nodes[0], &["status"]);
    assert_eq!(status["holds"], json!([]));
    assert!(
        status["warnings"].to_string().contains("node 3: is given up"),
        "{status}"
    );

    // It ends with the node's return. The next one arrives over HTTP, at the waiting node itself.
    cluster.start_all().await;
    cluster.kill(&[2]);
    cluster.kill(&[1]);
    cluster.spawn(1);
    wait_for_readyz(&cluster.nodes[1], 503, NOTICE).await;
    let request = StopWaitingRequest {
        nodes: vec![3],
        force: Some("still down".into()),
    };
    let forced = operator(&cluster, 1).stop_waiting(&request).await.unwrap();
    assert!(forced.done && forced.replicas.len() == REPLICAS, "{forced:?}");
    wait_for_readyz(&cluster.nodes[1], 200, "").await;
    assert_audited_once(&cluster, "oscar", "still down").await;

    cluster.start_all().await;
    assert_eq!(cluster.api(2).auction("lot").await.unwrap().price, 3_000);
    cluster.assert_no_panic();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_is_given_up_in_advance_through_a_list_that_begins_with_it() {
    let mut cluster = Cluster::start("").await;
    let bidder = bid_without_node_3(&mut cluster).await;
    // It accepts connections, but never responds.
    let hung = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let dead = cluster.nodes[2].grpc.clone();
    let list = format!("{dead},{}, {}", hung.local_addr().unwrap(), cluster.nodes[0].grpc);
    let admin = |nodes: &str, args: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_rushroom"));
        command.env("RUSHROOM_ADMIN", nodes).args(["admin", "--who", "olga"]);
        command.args(args).output().unwrap()
    };
    let failed = admin(&format!("{dead},{dead}"), &["status"]);
    assert_eq!(failed.status.code(), Some(3), "{failed:?}");
    wait_until("node 3 is seen to be down", async || {
        admin(&list, &["node", "stop-waiting", "3"]).status.success()
    })
    .await;
    let forced = admin(&list, &["node", "stop-waiting", "3", "--force", "burnt"]);
    assert!(forced.status.success(), "{forced:?}");
    assert!(String::from_utf8_lossy(&forced.stdout).contains("Later restarts will not wait"));
    let entries = wait_for_audit_entries(&cluster.nodes[0], "olga", 1).await;
    assert!(
        entries[0].to_string().contains("stopped waiting for node 3"),
        "{entries:?}"
    );

    cluster.kill(&[0, 1]);
    cluster.spawn(0);
    cluster.spawn(1);
    assert_bidding_continues(&cluster, &bidder).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_setting_ends_the_wait_for_a_dead_node() {
    let mut cluster = Cluster::start("").await;
    let bidder = bid_without_node_3(&mut cluster).await;
    cluster.kill(&[1]);
    cluster.stop_waiting_soon(1);
    cluster.spawn(1);
    assert_bidding_continues(&cluster, &bidder).await;
    assert_audited_once(&cluster, "cluster.stop_waiting_after_ms", "3000 ms").await;
}
