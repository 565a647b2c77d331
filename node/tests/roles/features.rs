//! The API of an edge-only node, whose data is all on other nodes, and the endpoints of nodes without an edge.

use super::{
    EDGE, EDGE_ID, SFU, SFU_ID, add_stateless, api_of, call, call_as_operator, entry, join_room, start_cluster,
    wait_for_event,
};
use crate::common::{Cluster, NO_ELECTIONS, Node, admin_json, auction, create_users, http, shipping_address};
use client::SocketEvent;
use local_cluster::Signal;
use serde_json::{Value, json};
use std::process::Command;
use testkit::polling::wait_for;

/// Polls a list until its first item satisfies `is_wanted`.
async fn wait_for_item(node: &Node, token: &str, path: &str, is_wanted: impl Fn(&Value) -> bool) {
    let page = async || call(node, token, path, Value::Null).await.1;
    wait_for(page, |page| is_wanted(&page["items"][0])).await;
}

/// Requests an upload of `bytes` for the auction "jar".
async fn create_upload(node: &Node, token: &str, bytes: usize) -> reqwest::Response {
    let request = http::client().post(format!("{}/api/v1/auctions/jar/media", node.http));
    let request = request.header("tus-resumable", "1.0.0").header("upload-length", bytes);
    request.bearer_auth(token).send().await.unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_edge_serves_chat_orders_search_and_history_from_the_shard_nodes() {
    let mut cluster = start_cluster("[payments]\nprovider = 'fake'").await;
    let (edge, api) = (&cluster.nodes[EDGE], api_of(&cluster.nodes[EDGE]));
    let (seller, bidders) = create_users(&api, 1).await;
    let (selling, ann) = (api.with_token(&seller.token), &bidders[0].token);
    let mut jar = auction("jar", 600_000);
    (jar.title, jar.buy_now) = ("Moon jar".into(), Some(5_000));
    selling.create(&jar).await.unwrap();
    let refused = create_upload(edge, &seller.token, 100).await;
    assert_eq!(refused.status(), 503);
    assert!(refused.text().await.unwrap().contains("items.store"));
    selling.start("jar").await.unwrap();

    let (socket, mut events) = join_room(edge, ann, "jar").await;
    socket.chat("jar", "c1", "hello").await;
    wait_for_event(
        &mut events,
        |event| matches!(event, SocketEvent::Chat { line, .. } if line.text == "hello"),
    )
    .await;
    wait_for_item(edge, ann, "auctions/jar/chat/history", |line| line["text"] == "hello").await;
    wait_for_item(edge, ann, "auctions?state=live", |auction| auction["id"] == "jar").await;

    assert!(api.with_token(ann).bid("jar", 5_000, "k").await.unwrap().ok);
    for path in ["search?q=moon&state=closed", "me/history"] {
        wait_for_item(edge, ann, path, |item| item["auction"]["price"] == 5_000).await;
    }
    api.with_token(ann).check_out("jar", &shipping_address()).await.unwrap();
    let (status, order) = call(edge, ann, "orders/jar/actions", json!({"action": "pay"})).await;
    assert_eq!((status, &order["state"]), (200, &json!("paid")), "{order}");
    wait_for_item(edge, &seller.token, "orders", |order| order["state"] == "paid").await;

    // An audit record outlives the edge that wrote it, even if the edge is stopped at once.
    selling.create(&auction("lamp", 600_000)).await.unwrap();
    selling.start("lamp").await.unwrap();
    assert_eq!(call_as_operator(edge, "auctions/lamp/pause", json!({})).await.0, 200);
    edge.signal(Signal::TERM).unwrap();
    assert!(cluster.wait_for_exit(EDGE).await.0.success());
    std::fs::remove_dir_all(cluster.nodes[EDGE].home.join("data")).unwrap();
    cluster.start_all().await;
    let (_, audit) = call_as_operator(&cluster.nodes[EDGE], "admin/audit", Value::Null).await;
    assert_eq!(audit["items"][0]["what"], "Paused auction lamp", "{audit}");
    cluster.assert_no_panic();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_edge_forwards_the_admin_api_and_other_nodes_serve_only_health() {
    let cluster = start_cluster(&format!("{NO_ELECTIONS}\n[admin]\nhttp = true")).await;
    cluster.wait_for_preferred_leaders().await;
    let edge = &cluster.nodes[EDGE];
    let get = async |path: &str| call_as_operator(edge, path, Value::Null).await;
    let (_, status) = get("cluster").await;
    assert_eq!(status["me"], EDGE_ID, "{status}");
    let (_, overview) = get("admin/overview").await;
    assert_eq!(entry(&overview, SFU_ID)["roles"], json!(["sfu"]), "{overview}");
    assert_eq!(get("admin/versions").await.1["nodes"].as_array().unwrap().len(), 3);
    assert_eq!(get("admin/shards/1").await.1["shard"], 1);
    assert_eq!(get("admin/shards/99").await.0, 404);
    assert_eq!(get("admin/shards/1/backup").await.1["refused"]["code"], "not_leader");

    let to = &overview["shards"][1]["replicas"][1];
    let (_, moved) = call_as_operator(edge, "admin/shards/1/leader", json!({"to": to})).await;
    assert_eq!(&moved["leader"], to, "{moved}");
    let (code, paused) = call_as_operator(edge, "admin/changes", json!({"change": {"kind": "pause"}})).await;
    assert_eq!(code, 200, "{paused}");
    let is_paused = |status: &Value| status["paused"] == true;
    let status = wait_for(async || admin_json(&cluster.nodes[1], &["status"]), is_paused).await;
    assert_eq!(status["audit"].as_array().unwrap().last().unwrap()["who"], "olga");

    for node in [&cluster.nodes[0], &cluster.nodes[SFU]] {
        for (path, expected) in [
            ("healthz", 200),
            ("metrics", 200),
            ("", 404),
            ("api/v1/auctions", 404),
            ("ws", 404),
        ] {
            let response = http::get(format!("{}/{path}", node.http)).await.unwrap();
            assert_eq!(response.status(), expected, "/{path} of node {}", node.id);
        }
    }
    let has_sfu = |node: &Node| node.read_log().contains("SFU started");
    assert_eq!(
        cluster.nodes.iter().map(has_sfu).collect::<Vec<_>>(),
        [false, false, false, false, true]
    );
    cluster.assert_no_panic();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_shard_node_without_the_http_admin_api_refuses_forwarded_changes() {
    let mut cluster = Cluster::single_node("").await;
    add_stateless(&mut cluster, EDGE_ID, "edge", "[admin]\nhttp = true");
    cluster.start_all().await;
    let pause = json!({"change": {"kind": "pause"}});
    let (status, body) = call_as_operator(&cluster.nodes[1], "admin/changes", pause).await;
    assert_eq!(
        (status, &body["refused"]["code"]),
        (409, &json!("not_allowed")),
        "{body}"
    );
    assert_eq!(admin_json(&cluster.nodes[0], &["status"])["paused"], false);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_edge_accepts_uploads_into_a_shared_store() {
    let home = tempfile::tempdir().unwrap();
    let cluster = start_cluster(&format!("[items]\nstore = 'file://{}/items'", home.path().display())).await;
    let (edge, api) = (&cluster.nodes[EDGE], api_of(&cluster.nodes[EDGE]));
    let token = create_users(&api, 0).await.0.token;
    api.with_token(&token).create(&auction("jar", 600_000)).await.unwrap();
    let arguments = "-v error -f lavfi -i testsrc=s=320x240 -frames:v 1 -f mjpeg -".split(' ');
    let photo = Command::new("ffmpeg").args(arguments).output().unwrap().stdout;

    let created = create_upload(edge, &token, photo.len()).await;
    assert_eq!(created.status(), 201);
    let url = format!("{}{}", edge.http, created.headers()["location"].to_str().unwrap());
    let request = http::client().patch(url).header("upload-offset", 0);
    let request = request.header("content-type", "application/offset+octet-stream");
    let sent = request.body(photo).bearer_auth(&token).send().await.unwrap();
    assert_eq!(sent.status(), 204);
    wait_for_item(edge, &token, "auctions/jar/media", |media| media["work"] == "ready").await;
    cluster.assert_no_panic();
}
