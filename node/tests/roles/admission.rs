//! Which stateless nodes a cluster admits: node ids, certificates and secrets.

use super::{add_stateless, api_of, call, operator_token, wait_for_entry};
use crate::common::{Cluster, SECRET, SHARDS, auction, create_users, wait_for_warning};
use serde_json::{Value, json};
use std::path::Path;
use testkit::polling::wait_for;

/// Starts the last node, which must exit with an error that contains `text`.
async fn assert_refused(cluster: &mut Cluster, text: &str) {
    let index = cluster.nodes.len() - 1;
    cluster.spawn(index);
    let (status, log) = cluster.wait_for_exit(index).await;
    assert!(
        !status.success() && log.lines().last().unwrap().contains(text),
        "{status}\n{log}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_id_that_is_in_use_is_refused() {
    let mut cluster = Cluster::single_node("").await;
    add_stateless(&mut cluster, 2, "edge", "");
    // Without `node.dir`, it uses a temporary directory.
    cluster.edit_config(1, "\ndir = ", "\n# dir = ");
    cluster.start_all().await;
    add_stateless(&mut cluster, 3, "sfu", "");
    cluster.edit_config(2, "id = 3", "id = 1");
    assert_refused(&mut cluster, "node.id 1 belongs to a shard node").await;
    cluster.edit_config(2, "id = 1", "id = 2");
    let in_use = format!("node.id 2 is in use by the node at {}", cluster.nodes[1].grpc);
    assert_refused(&mut cluster, &in_use).await;
    let holder = wait_for_entry(&cluster.nodes[0], 2, Value::is_object).await;
    assert_eq!(holder["roles"], json!(["edge"]));

    // A replacement on another machine takes the id over once the crashed node's entry has expired.
    cluster.kill(&[1]);
    cluster.spawn(2);
    wait_for_entry(&cluster.nodes[0], 2, |holder| holder["roles"] == json!(["sfu"])).await;
    cluster.nodes[2].signal(local_cluster::Signal::TERM).unwrap();
    assert!(cluster.wait_for_exit(2).await.0.success());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_edge_needs_a_stateless_certificate_and_reloads_its_secrets() {
    let (dir, binary) = (tempfile::tempdir().unwrap(), Path::new(env!("CARGO_BIN_EXE_rushroom")));
    local_cluster::issue_certificates(binary, dir.path(), None, None).unwrap();
    let tls = |id| local_cluster::tls_section(dir.path(), id) + "reload_interval_ms = 100";
    let mut cluster = Cluster::empty();
    cluster.add(1, "a", &format!("shards = {SHARDS}"), &tls(1));
    cluster.start_all().await;
    add_stateless(&mut cluster, 2, "edge", &tls(2));
    assert_refused(&mut cluster, "issue it with --stateless").await;
    local_cluster::issue_stateless_certificate(binary, dir.path(), 2).unwrap();
    cluster.start_all().await;

    let (edge, api) = (&cluster.nodes[1], api_of(&cluster.nodes[1]));
    let (seller, bidders) = create_users(&api, 1).await;
    let selling = api.with_token(&seller.token);
    selling.create(&auction("lamp", 600_000)).await.unwrap();
    selling.start("lamp").await.unwrap();
    assert!(
        api.with_token(&bidders[0].token)
            .bid("lamp", 2_000, "k")
            .await
            .unwrap()
            .ok
    );

    let next = "c3a95e17f0b24d686b1f7d2b19e8c635a40f3e8d52c7019bf6a4d81e0735bc92";
    let status = async || json!(call(edge, &operator_token(next), "cluster", Value::Null).await.0);
    assert_eq!(status().await, 401);
    cluster.edit_config(1, SECRET, next);
    wait_for(status, |status| *status == 200).await;
    wait_for_warning(edge, "cluster.secret: differs from that of node 1", true).await;
    assert!(!cluster.logs().contains("unauthorized"), "{}", cluster.logs());
}
