//! Backups of a whole cluster: `backup verify` names missing shards, and `restore --all` brings every shard back.

use crate::common::audit::{AUDITED_ACTIONS, take_audited_actions, wait_for_audit_entries};
use crate::common::photos::{add_photo, serves_photo, wait_for_photos};
use crate::common::{Cluster, Node, SHARDS, admin_json, auction, create_users, http, run_admin};
use serde_json::json;
use std::io::{PipeReader, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use testkit::polling::{Poller, retry};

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

#[track_caller]
fn assert_consistent(node: &Node, auctions: usize) {
    for command in [&["check"][..], &["check", "--repair"]] {
        let summary = admin_json(node, command);
        let expected = json!({
            "type": "summary", "checked": auctions, "in_flight": 0, "repaired": 0, "remaining": 0, "incomplete": null,
        });
        assert_eq!(summary, expected);
    }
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

/// Photo `n` belongs to `lot-n`. Deleting the first must remove all of its copies.
async fn assert_photos_are_on_every_node(cluster: &Cluster, token: &str, photos: &[String]) {
    for (index, node) in cluster.nodes.iter().enumerate() {
        for (n, photo) in photos.iter().enumerate() {
            wait_for_photos(cluster, index, &format!("lot-{n}"), 1).await;
            assert!(serves_photo(node, photo).await, "{photo} on node {}", node.id);
        }
    }
    let id = photos[0].split('/').nth(3).unwrap();
    let delete = http::client().delete(format!("{}/api/v1/auctions/lot-0/media/{id}", cluster.nodes[0].http));
    delete
        .bearer_auth(token)
        .send()
        .await
        .unwrap()
        .error_for_status()
        .unwrap();
    let poller = Poller::every_ms(100);
    for node in &cluster.nodes {
        let file = node.home.join(photos[0].replace("/item-media", "data/items/items"));
        while file.exists() || serves_photo(node, &photos[0]).await {
            retry!(poller, "node {} keeps its copy", node.id).await;
        }
    }
}

/// A `backup --all` that has copied its first shard, and is blocked on a full pipe until `finish` reads it.
struct StalledBackup {
    process: Child,
    stdout: PipeReader,
}

impl StalledBackup {
    async fn start(node: &Node, dir: &Path) -> StalledBackup {
        let (stdout, writer) = std::io::pipe().unwrap();
        let mut filler = writer.try_clone().unwrap();
        std::thread::spawn(move || filler.write_all(&vec![b'\n'; 4 << 20]));
        let mut command = Command::new(env!("CARGO_BIN_EXE_rushroom"));
        command.args(["admin", "--node", &node.grpc, "backup", "--all", "--to", &url(dir)]);
        let process = command.stdout(writer).spawn().unwrap();
        let poller = Poller::every_ms(20);
        while !dir.join("shard-0000").exists() {
            retry!(poller, "the backup has not begun").await;
        }
        StalledBackup { process, stdout }
    }

    fn finish(mut self, dir: &Path) {
        assert!(!dir.join("shard-0001").exists(), "the backup did not stall");
        std::io::copy(&mut self.stdout, &mut std::io::sink()).unwrap();
        assert!(self.process.wait().unwrap().success());
    }
}

/// Changes the shards, and restarts a node, which loses its captures and then leads shard 1.
async fn trade_and_restart_a_node(cluster: &mut Cluster, seller: &str, lots: &[(String, u64)]) {
    let api = cluster.api(0);
    let rival = api.with_token(&create_users(&api, 1).await.1[0].token);
    for (id, price) in lots {
        assert!(rival.bid(id, 2 * price, "late").await.unwrap().ok);
    }
    let seller = api.with_token(seller);
    seller.create(&auction("late", 3_600_000)).await.unwrap();
    seller.start("late").await.unwrap();
    cluster.kill(&[2]);
    cluster.start_all().await;
    // The transfer is refused until the node has caught up.
    let poller = Poller::every_ms(200);
    while let (1.., _, stderr) = run_admin(&cluster.nodes[0], &["shard", "transfer-leader", "1", "--to", "3"]) {
        assert!(stderr.contains("[not_now]"), "{stderr}");
        retry!(poller, "{stderr}").await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restore_all_restores_every_shard_or_none() {
    let mut cluster = Cluster::start("").await;
    let api = cluster.api(0);
    let (seller, bidders) = create_users(&api, 1).await;
    let token = seller.token.clone();
    let (seller, bidder) = (api.with_token(&seller.token), api.with_token(&bidders[0].token));
    let lots: Vec<(String, u64)> = (0..16).map(|n| (format!("lot-{n}"), 1_000 + 100 * n)).collect();
    for (id, price) in &lots {
        seller.create(&auction(id, 3_600_000)).await.unwrap();
        seller.start(id).await.unwrap();
        assert!(bidder.bid(id, *price, "bid").await.unwrap().ok);
    }
    let mut photos = Vec::new();
    for (index, (id, _)) in lots.iter().enumerate().take(3) {
        photos.push(add_photo(&cluster, index, &token, id).await);
    }
    take_audited_actions(&cluster.nodes[0], "vera");
    let audited = wait_for_audit_entries(&cluster.nodes[0], "vera", AUDITED_ACTIONS).await;
    let dir = tempfile::tempdir().unwrap();
    let (dir, url) = (dir.path(), &url(dir.path()));
    let backup = StalledBackup::start(&cluster.nodes[0], dir).await;
    trade_and_restart_a_node(&mut cluster, &token, &lots).await;
    backup.finish(dir);

    cluster.kill(&[0, 1, 2]);
    for node in &cluster.nodes {
        std::fs::remove_dir_all(node.home.join("data")).unwrap();
    }
    cluster.start_all().await;
    let (node, restore) = (&cluster.nodes[1], ["restore", "--from", url, "--all"]);
    // The new cluster repeats the old one's map versions, and its audit entries do not keep it from being empty.
    take_audited_actions(node, "nina");
    wait_for_audit_entries(node, "nina", AUDITED_ACTIONS).await;
    let map_version = || admin_json(node, &["status"])["version"].clone();
    let untouched = map_version();

    let (last_shard, hidden) = (dir.join(format!("shard-{SHARDS:04}")), dir.join("hidden"));
    std::fs::rename(&last_shard, &hidden).unwrap();
    let (code, _, stderr) = run_admin(node, &restore);
    assert!(code == 1 && stderr.contains("no backup of shards 8"), "{stderr}");
    std::fs::rename(&hidden, &last_shard).unwrap();
    admin_json(node, &[&restore[..], &["--dry-run"]].concat());
    assert_eq!(map_version(), untouched);
    assert!(!serves_photo(node, &photos[0]).await);

    let (code, stdout, stderr) = run_admin(node, &restore);
    assert_eq!(code, 0, "{stderr}");
    assert!(stderr.contains("[8/8] shard 8"), "{stderr}");
    assert!(stdout.contains("restored 8 of 8 shards"), "{stdout}");
    for (id, price) in &lots {
        assert_eq!(api.auction(id).await.unwrap().price, *price, "{id}");
    }
    assert!(api.auction("late").await.is_err());
    assert_photos_are_on_every_node(&cluster, &token, &photos).await;
    assert_eq!(wait_for_audit_entries(node, "vera", AUDITED_ACTIONS).await, audited);
    assert_eq!(
        wait_for_audit_entries(node, "nina", 2).await.len(),
        2,
        "the new cluster's map changes"
    );

    assert!(stderr.contains("violations remaining: 0"), "{stderr}");
    assert_consistent(node, lots.len());

    // The shards hold data now, which a restore discards only with --force.
    let (code, _, stderr) = run_admin(node, &restore);
    assert!(code == 1 && stderr.contains("[gives_up]"), "{stderr}");
    cluster.assert_no_panic();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_brings_back_the_region_policy() {
    let dir = tempfile::tempdir().unwrap();
    let [manual, continuous] = ["manual", "continuous"].map(|name| url(&dir.path().join(name)));
    let start_in_one_region = async |settings: &str| {
        let mut cluster = Cluster::prepare(settings, 4 << 20);
        for node in &cluster.nodes {
            let config = std::fs::read_to_string(&node.config_file).unwrap();
            std::fs::write(&node.config_file, config.replace("tokyo", "seoul")).unwrap();
        }
        cluster.start_all().await;
        cluster
    };
    let source = start_in_one_region(&format!("[backup]\nurl = '{continuous}'\ninterval_ms = 200")).await;
    let (node, api) = (&source.nodes[0], source.api(0));
    admin_json(node, &["regions", "set", "--markets", "seoul", "--wait"]);
    let selling = api.with_token(&create_users(&api, 0).await.0.token);
    selling.create(&auction("lamp", 600_000)).await.unwrap();
    let at_ms = admin_json(node, &["backup", "--all", "--to", &manual])["at_ms"]
        .as_u64()
        .unwrap();
    let poller = Poller::every_ms(100);
    while admin_json(node, &["status"])["backup"]["restorable_until_ms"].as_u64() < Some(at_ms) {
        retry!(poller, "the backup does not advance").await;
    }
    drop(source);
    for from in [&manual, &continuous] {
        let restored = start_in_one_region("").await;
        admin_json(&restored.nodes[0], &["restore", "--all", "--from", from, "--drill"]);
        let regions = run_admin(&restored.nodes[0], &["regions", "show"]).1;
        assert!(regions.contains("markets seoul; survive a zone"), "{from}: {regions}");
    }
}
