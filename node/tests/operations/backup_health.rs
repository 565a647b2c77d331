//! What an operator sees of continuous backup: `admin status`, `/readyz` and `/metrics`, while it fails and afterwards.

use crate::common::{Cluster, NO_ELECTIONS, Node, admin_json, http, run_admin, wait_for_warning};
use serde_json::Value;
use testkit::polling::wait_for;

async fn metric(node: &Node, name: &str) -> f64 {
    let response = http::get(format!("{}/metrics", node.http)).await.unwrap();
    let page = response.text().await.unwrap();
    let value = page.lines().find_map(|line| line.strip_prefix(&format!("{name} ")));
    value.expect(name).parse().unwrap()
}

/// Polls the `backup` object of `admin status` until it satisfies `is_wanted`.
async fn wait_for_backup(node: &Node, is_wanted: impl Fn(&Value) -> bool) -> Value {
    wait_for(async || admin_json(node, &["status"])["backup"].take(), is_wanted).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_cannot_back_up_is_reported_and_stays_ready() {
    let dir = tempfile::tempdir().unwrap();
    let url = |name: &str| local_cluster::toml_path("file://", &dir.path().join(name));
    let settings = format!("{NO_ELECTIONS}\n[backup]\ninterval_ms = 200\nurl = {}", url("store"));
    let mut cluster = Cluster::prepare(&settings, 4 << 20);
    // Node 3 has another store, which cannot be created below a file.
    std::fs::write(dir.path().join("file"), "").unwrap();
    cluster.edit_config(2, &url("store"), &url("file/store"));
    let join = local_cluster::join_line(&[&cluster.nodes[0].grpc]);
    cluster.add(1_001, "a", &join, "");
    cluster.edit_config(3, "[node]", "[node]\nroles = ['edge']");
    cluster.start_all().await;

    let (first, third, edge) = (&cluster.nodes[0], &cluster.nodes[2], &cluster.nodes[3]);
    wait_for_warning(third, "continuous backup is failing on this node", true).await;
    wait_for_warning(first, "backup.url: differs from that of node 3", true).await;
    let names_third = |backup: &Value| {
        backup["error"]
            .as_str()
            .is_some_and(|error| error.starts_with("node 3: "))
    };
    let backup = wait_for_backup(edge, |backup| {
        names_third(backup) && backup["age_ms"].as_u64() >= Some(2_000)
    })
    .await;
    assert_eq!(backup["enabled"], true);
    let (_, text, _) = run_admin(first, &["status"]);
    assert!(text.contains("continuous backup: FAILING, not encrypted"), "{text}");
    assert!(metric(third, "rushroom_backup_failures_total").await > 0.0);
    assert!(metric(third, "rushroom_backup_age_seconds").await >= 1.0);
    assert_eq!(metric(third, "rushroom_backup_window_end_timestamp_seconds").await, 0.0);

    cluster.nodes[2].signal(local_cluster::Signal::TERM).unwrap();
    cluster.wait_for_exit(2).await;
    cluster.edit_config(2, &url("file/store"), &url("store"));
    cluster.start_all().await;
    let first = &cluster.nodes[0];
    let is_healthy = |backup: &Value| backup["error"].is_null() && backup["restorable_until_ms"].is_u64();
    let until_ms = wait_for_backup(first, is_healthy).await["restorable_until_ms"].as_u64();
    let backup = wait_for_backup(first, |backup| backup["restorable_until_ms"].as_u64() > until_ms).await;
    assert!(
        backup["restorable_from_ms"].as_u64().unwrap() <= until_ms.unwrap(),
        "{backup}"
    );
    assert_eq!(backup["cluster"].as_str().map(str::len), Some(16), "{backup}");
    wait_for_warning(first, "backup", false).await;
    assert!(metric(first, "rushroom_backup_uploaded_bytes_total").await > 0.0);
    let end = metric(first, "rushroom_backup_window_end_timestamp_seconds").await;
    assert!(end * 1_000.0 > until_ms.unwrap() as f64, "{end}");
    cluster.assert_no_panic();
}
