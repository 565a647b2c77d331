//! The admin API on five nodes, where a node holds no replica of some shards: every node gives the same results.

use crate::common::{Cluster, Node, SHARDS, admin_json, auction, create_users, http, run_admin};
use serde_json::Value;
use testkit::polling::{Poller, retry};

/// Five idle nodes, with every replica in its final place.
async fn five_nodes() -> Cluster {
    // The long election timeout keeps leaders in place on a loaded machine.
    let settings = "[raft]\nelection_max_ms = 2000\n[demo]\nenabled = true";
    let mut cluster = Cluster::start(settings).await;
    cluster.join_with(4, "d", settings).await;
    cluster.join_with(5, "e", settings).await;
    admin_json(&cluster.nodes[0], &["rebalance", "--wait", "--timeout", "120"]);
    cluster
}

async fn get(node: &Node, path: &str) -> Value {
    let response = http::get(format!("{}/api/v1/{path}", node.http)).await.unwrap();
    response.json().await.unwrap()
}

fn leaders(report: &Value) -> Vec<Option<u64>> {
    let shards = report["shards"].as_array().unwrap();
    shards.iter().map(|shard| shard["leader"].as_u64()).collect()
}

/// Waits until the command line and both HTTP routes of every node name the same leader for every shard.
async fn agreed_leaders(cluster: &Cluster) -> Vec<u64> {
    let poller = Poller::every_ms(200);
    loop {
        let mut views = Vec::new();
        for node in &cluster.nodes {
            views.push(leaders(&admin_json(node, &["status"])));
            views.push(leaders(&get(node, "admin/overview").await));
            views.push(leaders(&get(node, "cluster").await));
        }
        let complete: Option<Vec<u64>> = views[0].iter().copied().collect();
        if let Some(leaders) = complete.filter(|_| views.iter().all(|view| *view == views[0])) {
            assert_eq!(leaders.len(), SHARDS as usize + 1);
            return leaders;
        }
        retry!(poller, "the nodes disagree: {views:?}").await;
    }
}

/// An auction shard that has no replica on `node`, with the nodes that hold it.
fn remote_shard(node: &Node) -> Option<(u64, Vec<u64>)> {
    let status = admin_json(node, &["status"]);
    status["shards"].as_array().unwrap()[1..].iter().find_map(|shard| {
        let holders: Vec<u64> = serde_json::from_value(shard["replicas"].clone()).unwrap();
        (!holders.contains(&node.id)).then(|| (shard["id"].as_u64().unwrap(), holders))
    })
}

fn assert_full_backup(node: &Node) {
    let dir = tempfile::tempdir().unwrap();
    let url = format!("file://{}", dir.path().display());
    let taken = admin_json(node, &["backup", "--all", "--to", &url]);
    assert_eq!(taken["backups"].as_array().unwrap().len(), SHARDS as usize + 1);
    admin_json(node, &["backup", "verify", &url]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_node_knows_every_leader_and_serves_every_admin_command() {
    let cluster = five_nodes().await;
    agreed_leaders(&cluster).await;
    cluster.nodes.iter().for_each(assert_full_backup);

    let mut lacking = cluster
        .nodes
        .iter()
        .filter_map(|node| Some((node, remote_shard(node)?)));
    let (node, (shard, holders)) = lacking.next().expect("a node lacks a shard");
    let leader = agreed_leaders(&cluster).await[shard as usize];
    let redirect = get(node, &format!("admin/shards/{shard}/backup?dry_run=true")).await;
    let named = redirect["refused"]["leader"]["node"].as_u64();
    assert!(named.is_some_and(|named| holders.contains(&named)), "{redirect}");

    let successor = holders.into_iter().find(|holder| *holder != leader).unwrap();
    let (id, to) = (shard.to_string(), successor.to_string());
    admin_json(node, &["shard", "transfer-leader", &id, "--to", &to]);
    assert_eq!(agreed_leaders(&cluster).await[shard as usize], successor);

    let (code, _, stderr) = run_admin(node, &["rolling-restart", "--command", "true"]);
    assert_eq!(code, 0, "{stderr}");
    cluster.assert_no_panic();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_node_lists_the_auctions_of_every_shard() {
    const AUCTIONS: usize = 24;
    let cluster = five_nodes().await;
    let api = cluster.api(0);
    let seller = api.with_token(&create_users(&api, 0).await.0.token);
    for n in 0..AUCTIONS {
        let id = format!("lot-{n}");
        seller.create(&auction(&id, 3_600_000)).await.unwrap();
        seller.start(&id).await.unwrap();
    }
    let poller = Poller::every_ms(200);
    for node in &cluster.nodes {
        // Lists and counts come from replicas that may lag, so they converge rather than agree at once.
        loop {
            let listed = get(node, "auctions?state=live&limit=50").await["items"]
                .as_array()
                .map(Vec::len);
            let shards = get(node, "cluster").await["shards"].take();
            let live = |shard: &Value| shard["auctions_live"].as_u64().unwrap() as usize;
            let counted: usize = shards.as_array().unwrap().iter().map(live).sum();
            if (listed, counted) == (Some(AUCTIONS), AUCTIONS) {
                break;
            }
            retry!(poller, "node {} lists {listed:?}, counts {counted}", node.id).await;
        }
    }
}
