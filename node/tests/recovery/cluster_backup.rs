//! Backups of a whole cluster: `backup verify` names missing shards, and `restore --all` brings every shard back.

use crate::common::{Cluster, Node, SHARDS, admin_json, auction, create_users, run_admin};
use serde_json::json;
use std::path::{Path, PathBuf};

fn url(dir: &Path) -> String {
    format!("file://{}", dir.display())
}

fn newest_backup(dir: &Path, shard: u32) -> PathBuf {
    let backups = std::fs::read_dir(dir.join(format!("shard-{shard:04}"))).unwrap();
    backups.map(|entry| entry.unwrap().path()).max().unwrap()
}

#[track_caller]
fn assert_lacks(node: &Node, dir: &Path, shards: &str) {
    let (code, _, stderr) = run_admin(node, &["backup", "verify", &url(dir)]);
    assert_eq!(code, 1, "{stderr}");
    assert!(stderr.contains(&format!("lacks shards {shards}.")), "{stderr}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn verify_fails_and_names_the_missing_shards() {
    let cluster = Cluster::single_node("").await;
    let (node, dir) = (&cluster.nodes[0], tempfile::tempdir().unwrap());
    let (dir, url) = (dir.path(), &url(dir.path()));

    // No cluster manifest, as after an interrupted `backup --all` of release 0.1.0.
    admin_json(node, &["backup", "--to", url, "--shard", "1", "--shard", "4"]);
    assert_lacks(node, dir, "0, 2-3, 5-8");
    admin_json(node, &["backup", "verify", url, "--shard", "4"]);

    admin_json(node, &["backup", "--to", url, "--all"]);
    assert_eq!(
        admin_json(node, &["backup", "verify", url])["missing_shards"],
        json!([])
    );

    // An older backup of a shard does not hide that the latest run lacks it; a later one completes the run.
    std::fs::remove_dir_all(newest_backup(dir, 4)).unwrap();
    assert_lacks(node, dir, "4");
    admin_json(node, &["backup", "--to", url, "--shard", "4"]);
    admin_json(node, &["backup", "verify", url]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restore_all_restores_every_shard_or_none() {
    let mut cluster = Cluster::start("").await;
    let api = cluster.api(0);
    let (seller, bidders) = create_users(&api, 1).await;
    let (seller, bidder) = (api.with_token(&seller.token), api.with_token(&bidders[0].token));
    let lots: Vec<(String, u64)> = (0..16).map(|n| (format!("lot-{n}"), 1_000 + 100 * n)).collect();
    for (id, price) in &lots {
        seller.create(&auction(id, 3_600_000)).await.unwrap();
        seller.start(id).await.unwrap();
        assert!(bidder.bid(id, *price, "bid").await.unwrap().ok);
    }
    let dir = tempfile::tempdir().unwrap();
    let (dir, url) = (dir.path(), &url(dir.path()));
    admin_json(&cluster.nodes[0], &["backup", "--to", url, "--all"]);

    cluster.kill(&[0, 1, 2]);
    for node in &cluster.nodes {
        std::fs::remove_dir_all(node.home.join("data")).unwrap();
    }
    cluster.start_all().await;
    let (node, restore) = (&cluster.nodes[1], ["restore", "--from", url, "--all"]);
    let map_version = || admin_json(node, &["status"])["version"].clone();
    let untouched = map_version();

    let (last_shard, hidden) = (dir.join(format!("shard-{SHARDS:04}")), dir.join("hidden"));
    std::fs::rename(&last_shard, &hidden).unwrap();
    let (code, _, stderr) = run_admin(node, &restore);
    assert!(code == 1 && stderr.contains("no backup of shards 8"), "{stderr}");
    std::fs::rename(&hidden, &last_shard).unwrap();
    admin_json(node, &[&restore[..], &["--dry-run"]].concat());
    assert_eq!(map_version(), untouched);

    let (code, stdout, stderr) = run_admin(node, &restore);
    assert_eq!(code, 0, "{stderr}");
    assert!(stderr.contains("[8/8] shard 8"), "{stderr}");
    assert!(stdout.contains("restored 8 of 8 shards"), "{stdout}");
    for (id, price) in &lots {
        assert_eq!(api.auction(id).await.unwrap().price, *price, "{id}");
    }

    // The shards hold data now, which a restore discards only with --force.
    let (code, _, stderr) = run_admin(node, &restore);
    assert!(code == 1 && stderr.contains("[gives_up]"), "{stderr}");
    cluster.assert_no_panic();
}
