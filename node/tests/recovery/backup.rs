//! `rushroom admin backup` and `restore` against a live cluster and a real S3 server, including the detection of
//! tampered objects.

use crate::common::{ClockSample, Cluster, SHARDS, assert_clock_continuous, auction, create_users, s3::S3, sample_bid};
use object_store::ObjectStoreExt as _;
use rushroom_storage::backup::second_copy;
use std::{path::Path, process::Command};
use testkit::polling::{Poller, retry};

/// Runs `rushroom admin backup`. Returns the exit code and the combined output.
fn backup(s3: &S3, node: &str, args: &[&str]) -> (i32, String) {
    admin(s3, node, &[&["backup"], args].concat())
}

/// Runs `rushroom admin`. Returns the exit code and the combined output.
fn admin(s3: &S3, node: &str, args: &[&str]) -> (i32, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_rushroom"))
        .args(["admin", "--node", node])
        .args(args)
        .envs(s3.environment())
        .output()
        .unwrap();
    let printed = [output.stdout, output.stderr].concat();
    (
        output.status.code().unwrap(),
        String::from_utf8_lossy(&printed).into_owned(),
    )
}

/// Modifies both copies of a stored object in place.
async fn tamper(s3: &S3, object: &str, change: impl FnOnce(&mut Vec<u8>)) {
    let (store, path) = (s3.store(), object_store::path::Path::from(object));
    let mut bytes = store.get(&path).await.unwrap().bytes().await.unwrap().to_vec();
    change(&mut bytes);
    for copy in [second_copy(&path), path] {
        store.put(&copy, bytes.clone().into()).await.unwrap();
    }
}

/// Starts an auction and places one bid. Returns the shard and the bid.
async fn one_bid(cluster: &Cluster) -> (u32, ClockSample) {
    let api = cluster.api(0);
    let (seller, bidders) = create_users(&api, 1).await;
    let selling = api.with_token(&seller.token);
    selling.create(&auction("kept", 600_000)).await.unwrap();
    let shard = selling.start("kept").await.unwrap().shard;
    let bid = sample_bid(&api.with_token(&bidders[0].token), "kept", 1_000, "b1").await;
    (shard, bid)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_live_cluster_is_backed_up_and_tampering_is_detected() {
    let home = tempfile::tempdir().unwrap();
    let s3 = S3::start(home.path());
    let mut cluster = Cluster::start("").await;
    one_bid(&cluster).await;
    let prefix = format!("run-{:016x}", rand::random::<u64>());
    let url = format!("s3://{}/{prefix}", s3.bucket());
    let node = cluster.nodes[0].grpc.clone();
    let (code, printed) = backup(&s3, &node, &["--to", &url, "--all"]);
    assert_eq!(code, 0, "{printed}");
    assert_backup_is_audited(&s3, &node);
    let latest = cluster.api(0).auction("kept").await.unwrap();
    assert_eq!(latest.bids, 1);
    // Listing and verifying need no running node.
    cluster.kill(&[0, 1, 2]);
    let (code, listed) = backup(&s3, &node, &["list", &url]);
    assert_eq!((code, listed.lines().count()), (0, SHARDS as usize + 2), "{listed}");
    let (code, printed) = backup(&s3, &node, &["verify", &url]);
    assert_eq!(code, 0, "{printed}");
    assert!(
        printed.contains(&format!("{0} of {0} backups valid, 0 unfinished", SHARDS + 1)),
        "{printed}"
    );
    // On a busy machine, each clock stall is an event too.
    let shards_with = |events| {
        printed
            .matches(&format!(" 1 auctions, {events} events verified"))
            .count()
    };
    let kept: usize = (2..=latest.seq).map(shards_with).sum();
    assert_eq!(kept, 1, "an open and a bid, in one shard: {printed}");

    let name = |line: &str| line.rsplit(' ').next().unwrap().to_owned();
    let of_shard = |shard: &str| name(listed.lines().find(|line| line.contains(shard)).unwrap());
    let (cut, flipped, bad_manifest) = (
        of_shard("shard-0001/"),
        of_shard("shard-0002/"),
        of_shard("shard-0003/"),
    );
    tamper(&s3, &format!("{prefix}/{cut}/part-00000"), |bytes| {
        bytes.truncate(bytes.len() - 1);
    })
    .await;
    tamper(&s3, &format!("{prefix}/{flipped}/part-00000"), |bytes| bytes[0] ^= 1).await;
    let (code, printed) = backup(&s3, &node, &["verify", &url]);
    assert_eq!(code, 1, "{printed}");
    for (name, why) in [(&cut, "bytes"), (&flipped, "fails its checksum")] {
        let line = printed.lines().find(|line| line.contains(name.as_str())).unwrap();
        assert!(line.starts_with("CORRUPT") && line.contains(why), "{line}");
    }
    assert!(
        printed.contains(&format!("{} of {} backups valid", SHARDS - 1, SHARDS + 1)),
        "{printed}"
    );
    tamper(&s3, &format!("{prefix}/{bad_manifest}/manifest.json"), |bytes| {
        let text = String::from_utf8(bytes.clone()).unwrap();
        *bytes = text.replace("\"shards\": 8", "\"shards\": 9").into_bytes();
    })
    .await;
    let (code, printed) = backup(&s3, &node, &["list", &url]);
    assert_eq!(code, 1, "{printed}");
    assert!(
        printed.contains("[backup_damaged]") && printed.contains("checksum mismatch"),
        "{printed}"
    );
    cluster.assert_no_panic();
}

/// Backups contain secret proxy bids and reserves, so they are audited, at most once per node.
fn assert_backup_is_audited(s3: &S3, node: &str) {
    let audit = status(s3, node)["audit"].clone();
    let copies = audit
        .as_array()
        .unwrap()
        .iter()
        .filter(|printed| printed["what"] == "shards are copied into a backup");
    assert!((1..=3).contains(&copies.count()), "{audit}");
}

/// Places a bid as a new bidder.
async fn bid(cluster: &Cluster, amount: u64, id: &str) -> ClockSample {
    let api = cluster.api(0);
    let (_, bidders) = create_users(&api, 1).await;
    sample_bid(&api.with_token(&bidders[0].token), "kept", amount, id).await
}

fn status(s3: &S3, node: &str) -> serde_json::Value {
    let (code, printed) = admin(s3, node, &["--json", "status"]);
    assert_eq!(code, 0, "{printed}");
    serde_json::from_str(&printed).unwrap()
}

/// Waits until the shard has three replicas again, and checks that the restore was audited.
async fn wait_for_three_replicas(s3: &S3, node: &str, shard: u32) {
    let poller = Poller::every_ms(100);
    loop {
        let now = status(s3, node);
        let shards = now["shards"].as_array().unwrap();
        let ours = shards.iter().find(|one| one["id"] == shard).unwrap();
        if ours["replicas"].as_array().unwrap().len() == 3 && ours["goal"].is_null() {
            let audit = now["audit"].to_string();
            assert!(audit.contains(&format!("shard {shard}: closed")), "{audit}");
            break;
        }
        retry!(poller, "no three replicas: {ours}").await;
    }
}

fn assert_export_records_the_gap(export: &str, home: &Path) {
    for (id, there) in [
        ("b1", true),
        ("late", false),
        ("later", false),
        ("after", true),
        ("again", true),
    ] {
        assert_eq!(export.contains(&format!("\"id\":\"{id}\"")), there, "{id}: {export}");
    }
    let file = home.join("kept.jsonl");
    std::fs::write(&file, export).unwrap();
    let verified = Command::new(env!("CARGO_BIN_EXE_rushroom"))
        .arg("verify")
        .arg(&file)
        .output()
        .unwrap();
    let printed = String::from_utf8_lossy(&verified.stdout);
    let cut = "that a restore discarded";
    assert!(verified.status.success() && printed.contains(cut), "{printed}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_shard_lost_on_every_node_is_restored_from_backup() {
    let home = tempfile::tempdir().unwrap();
    let s3 = S3::start(home.path());
    let mut cluster = Cluster::start("").await;
    let (shard, before) = one_bid(&cluster).await;
    let id = shard.to_string();
    let prefix = format!("run-{:016x}", rand::random::<u64>());
    let url = format!("s3://{}/{prefix}", s3.bucket());
    let node = cluster.nodes[0].grpc.clone();
    let (code, printed) = backup(&s3, &node, &["--to", &url, "--all"]);
    assert_eq!(code, 0, "{printed}");
    bid(&cluster, 1_100, "late").await;
    // Restoring over existing data requires `--force`.
    let restore = |shard: &str, more: &[&str]| {
        let arguments = ["restore", "--from", url.as_str(), "--shard", shard];
        admin(&s3, &node, &[&arguments, more].concat())
    };
    let (code, printed) = restore(&id, &[]);
    assert!(code == 1 && printed.contains("[gives_up]"), "{printed}");
    bid(&cluster, 1_200, "later").await;

    // Lose every disk, and bootstrap a new cluster at the same addresses.
    cluster.kill(&[0, 1, 2]);
    for node in &cluster.nodes {
        std::fs::remove_dir_all(node.home.join("data")).unwrap();
    }
    cluster.start_all().await;
    // A tampered backup is refused before the shard is fenced.
    let (other, meta) = ((shard % SHARDS + 1).to_string(), "0");
    let (_, listed) = backup(&s3, &node, &["list", &url]);
    let line = listed
        .lines()
        .find(|line| line.contains(&format!("shard-{:0>4}/", other)))
        .unwrap();
    let name = line.rsplit(' ').next().unwrap();
    tamper(&s3, &format!("{prefix}/{name}/part-00000"), |bytes| {
        bytes.truncate(bytes.len() / 2);
    })
    .await;
    let (code, printed) = restore(&other, &[]);
    assert!(code == 1 && printed.contains("[backup_damaged]"), "{printed}");
    let (code, printed) = restore(meta, &["--force", "x"]);
    assert!(code == 1 && printed.contains("[unknown_shard]"), "{printed}");
    assert_eq!(status(&s3, &node)["sealed"], serde_json::json!([]));
    let (code, printed) = restore(&id, &["--dry-run"]);
    assert!(code == 0 && printed.contains("nothing was changed"), "{printed}");
    let arguments = ["--json", "restore", "--from", &url, "--shard", &id, "--dry-run"];
    let (_, printed) = admin(&s3, &node, &arguments);
    assert!(
        printed.contains(r#""done": false"#) && printed.contains(r#""auctions": 1"#),
        "{printed}"
    );

    let (code, printed) = restore(&id, &[]);
    assert_eq!(code, 0, "{printed}");
    // The auction continues from the backup. Later bids are lost, and the export records the gap.
    let api = cluster.api(0);
    let kept = api.auction("kept").await.unwrap();
    assert_eq!((kept.phase.as_str(), kept.price), ("live", 1_000), "{kept:?}");
    assert_eq!(kept.ends_at, Some(before.ends_at), "the deadline is the backup's");
    let after = bid(&cluster, 1_500, "after").await;
    assert_clock_continuous("restore", &[before], &[after]);
    wait_for_three_replicas(&s3, &node, shard).await;
    bid(&cluster, 1_600, "again").await;
    assert_export_records_the_gap(&api.export("kept", false).await.unwrap(), home.path());
    cluster.assert_no_panic();
}
