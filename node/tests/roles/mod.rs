//! Nodes with a subset of the roles: three shard-only nodes, an edge-only node and an SFU-only node.

mod admission;
mod failover;
mod features;
mod readiness;
mod warnings;

use crate::common::{Cluster, Node, SECRET, TIMEOUT, admin_json, http};
use client::{Api, ApiOptions, Socket, SocketEvent, SocketEvents, SocketOptions};
use serde_json::Value;
use testkit::polling::wait_for;

/// The indexes of the stateless nodes in `Cluster::nodes`. Their ids are above the limit of 256 shard nodes.
const EDGE: usize = 3;
const SFU: usize = 4;
const EDGE_ID: u64 = 1_001;
const SFU_ID: u64 = 1_002;

/// Starts all five nodes with the `extra` config. The stateless ones know only the address of node 1.
async fn start_cluster(extra: &str) -> Cluster {
    let mut cluster = Cluster::prepare(extra, 4 << 20);
    for index in 0..3 {
        cluster.edit_config(index, "[node]", "[node]\nroles = ['shard']");
    }
    cluster.start_all().await;
    add_stateless(&mut cluster, EDGE_ID, "edge", extra);
    add_stateless(&mut cluster, SFU_ID, "sfu", extra);
    cluster.start_all().await;
    cluster
}

/// Writes the config of a node that joins through the first one.
fn add_stateless(cluster: &mut Cluster, id: u64, role: &str, extra: &str) {
    let join = local_cluster::join_line(&[&cluster.nodes[0].grpc]);
    cluster.add(id, "a", &join, extra);
    let index = cluster.nodes.len() - 1;
    cluster.edit_config(index, "[node]", &format!("[node]\nroles = ['{role}']"));
}

/// A client that knows only this node.
fn api_of(node: &Node) -> Api {
    let options = ApiOptions {
        nodes: vec![node.http.clone()],
        ..ApiOptions::default()
    };
    Api::new(options).unwrap()
}

/// Joins a room through this node alone, and waits for the snapshot.
async fn join_room(node: &Node, token: &str, auction: &str) -> (Socket, SocketEvents) {
    let (socket, mut events) = Socket::open(SocketOptions {
        nodes: vec![node.http.clone()],
        token: Some(token.into()),
        ..SocketOptions::default()
    });
    socket.join(auction).await;
    wait_for_event(&mut events, |event| matches!(event, SocketEvent::Snap { .. })).await;
    (socket, events)
}

async fn wait_for_event(events: &mut SocketEvents, is_wanted: impl Fn(&SocketEvent) -> bool) {
    let found = async { while !is_wanted(&events.recv().await.unwrap()) {} };
    let found = tokio::time::timeout(TIMEOUT, found).await;
    found.expect("the socket did not receive the event");
}

/// Polls `admin status` through `via` until the roster entry of `id`, or `null` if it has none, satisfies `is_wanted`.
async fn wait_for_entry(via: &Node, id: u64, is_wanted: impl Fn(&Value) -> bool) -> Value {
    wait_for(async || entry(&admin_json(via, &["status"]), id), is_wanted).await
}

fn entry(status: &Value, id: u64) -> Value {
    let mut roster = status["roster"].as_array().unwrap().iter();
    roster.find(|member| member["id"] == id).cloned().unwrap_or_default()
}

fn operator_token(secret: &str) -> String {
    let options = router::Options {
        token_secret: router::Secret::of(secret.as_bytes()),
        ..router::Options::default()
    };
    let (tokens, id) = (router::auth::Tokens::new(&options), auction::Id::parse("olga").unwrap());
    tokens.mint(&id, "Olga", auction::Rights::OPERATOR).unwrap().0
}

/// Calls `/api/v1/{path}`: a `GET` if `body` is `null`, and otherwise a `POST`.
async fn call(node: &Node, token: &str, path: &str, body: Value) -> (u16, Value) {
    let (http, url) = (http::client(), format!("{}/api/v1/{path}", node.http));
    let request = match body {
        Value::Null => http.get(url),
        body => http.post(url).json(&body),
    };
    let response = request.bearer_auth(token).send().await.unwrap();
    (response.status().as_u16(), response.json().await.unwrap_or_default())
}

async fn call_as_operator(node: &Node, path: &str, body: Value) -> (u16, Value) {
    call(node, &operator_token(SECRET), path, body).await
}
