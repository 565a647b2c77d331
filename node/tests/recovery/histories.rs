//! Continuous backup of real nodes through a disk rollback, a clock step and restarts.

use crate::common::{Cluster, Node, admin_json, auction, create_users, run_admin, wait_for_warning};
use client::{Session, wire::NewAuction};
use rushroom_storage::wall_clock::wall_ms;
use serde_json::{Value, json};
use std::path::Path;
use testkit::polling::wait_for;

const HOUR_MS: u64 = 3_600_000;

/// The URL and the nodes' config.
pub(super) fn backup_in(dir: &Path) -> (String, String) {
    let url = format!("file://{}/backup", dir.display());
    let config = format!("[backup]\nurl = '{url}'\ninterval_ms = 200");
    (url, config)
}

/// Waits until the status is healthy, with a window that ends just after the present on a clock that is this far ahead.
/// Returns the history.
pub(super) async fn wait_until_backed_up(node: &Node, ahead_ms: u64) -> String {
    let wanted_ms = wall_ms() + ahead_ms + 200;
    let is_current = |backup: &Value| {
        let until_ms = backup["restorable_until_ms"].as_u64().unwrap_or(0);
        (wanted_ms..wanted_ms + HOUR_MS).contains(&until_ms) && backup["stale"] == false && backup["error"].is_null()
    };
    let backup = wait_for(async || admin_json(node, &["status"])["backup"].take(), is_current).await;
    backup["cluster"].as_str().unwrap().to_owned()
}

struct Traders {
    seller: Session,
    buyer: Session,
}

impl Traders {
    async fn new(cluster: &Cluster) -> Traders {
        let (seller, mut buyers) = create_users(&cluster.api(0), 1).await;
        Traders {
            seller,
            buyer: buyers.remove(0),
        }
    }

    async fn sell(&self, cluster: &Cluster, prefix: &str, count: usize) {
        let seller = cluster.api(0).with_token(&self.seller.token);
        let buyer = cluster.api(0).with_token(&self.buyer.token);
        for id in (0..count).map(|n| format!("{prefix}-{n}")) {
            let lot = NewAuction {
                buy_now: Some(2_000),
                ..auction(&id, HOUR_MS)
            };
            seller.create(&lot).await.unwrap();
            seller.start(&id).await.unwrap();
            assert!(buyer.bid(&id, 2_000, "buy").await.unwrap().ok);
        }
    }

    /// How many of the sales with each prefix have an order.
    async fn count_orders(&self, cluster: &Cluster, prefixes: &[&str]) -> Vec<usize> {
        let (seller, mut counts) = (cluster.api(0).with_token(&self.seller.token), Vec::new());
        for prefix in prefixes {
            let mut count = 0;
            for n in 0..10 {
                count += usize::from(seller.order(&format!("{prefix}-{n}")).await.is_ok());
            }
            counts.push(count);
        }
        counts
    }
}

/// Restores into a new node. The source is known to have stopped.
async fn restore(url: &str, options: &[&str]) -> Cluster {
    let cluster = Cluster::single_node("").await;
    let restore = [
        "restore",
        "--all",
        "--from",
        url,
        "--allow-running-source",
        "it was killed",
    ];
    let report = admin_json(&cluster.nodes[0], &[&restore[..], options].concat());
    assert_eq!(report["check"]["remaining"], 0, "{report:#}");
    cluster
}

fn verified_histories(node: &Node, url: &str) -> Vec<Value> {
    let verified = admin_json(node, &["backup", "verify", url]);
    verified["continuous"].as_array().unwrap().clone()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_a_disk_rollback_a_restore_returns_exactly_the_chosen_history() {
    let dir = tempfile::tempdir().unwrap();
    let (url, config) = &backup_in(dir.path());
    let mut cluster = Cluster::single_node(config).await;
    let traders = Traders::new(&cluster).await;
    traders.sell(&cluster, "common", 2).await;
    let old = wait_until_backed_up(&cluster.nodes[0], 0).await;
    cluster.kill(&[0]);
    let (disk, snapshot) = (cluster.nodes[0].home.join("data"), dir.path().join("snapshot"));
    let copied = std::process::Command::new("cp")
        .arg("-a")
        .args([&disk, &snapshot])
        .status();
    assert!(copied.unwrap().success());

    cluster.start_all().await;
    traders.sell(&cluster, "abandoned", 10).await;
    assert_eq!(wait_until_backed_up(&cluster.nodes[0], 0).await, old);
    cluster.kill(&[0]);
    std::fs::remove_dir_all(&disk).unwrap();
    std::fs::rename(&snapshot, &disk).unwrap();
    cluster.start_all().await;
    wait_for_warning(&cluster.nodes[0], "[rolled_back]", true).await;
    admin_json(&cluster.nodes[0], &["cluster", "resume"]);
    traders.sell(&cluster, "later", 6).await;
    let node = &cluster.nodes[0];
    let new = wait_until_backed_up(node, 0).await;
    let status = run_admin(node, &["status"]).1;
    assert!(
        status.contains(&format!("{new}; the cluster left history {old}")),
        "{status}"
    );
    assert!(cluster.logs().contains("starts a new history"));
    let (code, _, stderr) = run_admin(node, &["backup", "verify", url]);
    assert!(code == 0 && stderr.contains("has forked"), "{stderr}");
    cluster.kill(&[0]);

    for (history, expected) in [(&new, [2, 0, 6]), (&old, [2, 10, 0])] {
        let restored = restore(url, &["--history", history]).await;
        assert_eq!(
            traders.count_orders(&restored, &["common", "abandoned", "later"]).await,
            expected
        );
        let unnamed = ["restore", "--all", "--from", url, "--dry-run", "--force", "again"];
        let (code, _, stderr) = run_admin(&restored.nodes[0], &unnamed);
        assert!(
            code == 1 && stderr.contains("[backup_ambiguous]") && stderr.contains(history),
            "{stderr}"
        );
    }
    cluster.assert_no_panic();
}

fn faketime_library() -> String {
    let multiarch = format!("/usr/lib/{}-linux-gnu", std::env::consts::ARCH);
    let dirs = [multiarch.as_str(), "/usr/lib64", "/usr/lib", "/usr/local/lib"];
    let paths = dirs.map(|dir| format!("{dir}/faketime/libfaketimeMT.so.1"));
    let found = paths.into_iter().find(|path| Path::new(path).exists());
    found.expect("libfaketime is missing; install it")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sales_after_a_corrected_clock_error_are_restored() {
    let dir = tempfile::tempdir().unwrap();
    let ((url, config), clock) = (&backup_in(dir.path()), dir.path().join("clock"));
    let set_clock = |offset: &str| {
        std::fs::write(clock.with_extension("new"), offset).unwrap();
        std::fs::rename(clock.with_extension("new"), &clock).unwrap();
    };
    set_clock("+0\n");
    let library = faketime_library();
    let environment = [
        ("LD_PRELOAD", library.as_str()),
        ("FAKETIME_TIMESTAMP_FILE", clock.to_str().unwrap()),
        ("FAKETIME_CACHE_DURATION", "1"),
        ("FAKETIME_DONT_FAKE_MONOTONIC", "1"),
        ("NO_FAKE_STAT", "1"),
    ];
    let mut cluster = Cluster::single_node_with(config, &environment).await;
    let (traders, node) = (Traders::new(&cluster).await, &cluster.nodes[0]);
    traders.sell(&cluster, "before", 2).await;
    let old = wait_until_backed_up(node, 0).await;
    let earlier = format!("{:.3}", jiff::Timestamp::now());

    set_clock("+9h\n");
    // The second wait leaves time for the snapshots that have fallen due.
    for _ in 0..2 {
        assert_eq!(wait_until_backed_up(node, 9 * HOUR_MS).await, old);
    }
    set_clock("+0\n");
    wait_until_backed_up(node, 0).await;
    traders.sell(&cluster, "after", 4).await;
    let new = wait_until_backed_up(node, 0).await;
    let histories = verified_histories(node, url);
    assert_eq!(histories[0]["continued_by"], new, "{histories:#?}");
    assert_eq!(histories[1]["origin"], json!({"parent": old, "reason": "clock"}));
    cluster.kill(&[0]);

    for (options, expected) in [(&[][..], [2, 4]), (&["--history", &new, "--at", &earlier], [2, 0])] {
        let restored = restore(url, options).await;
        assert_eq!(traders.count_orders(&restored, &["before", "after"]).await, expected);
    }
    cluster.assert_no_panic();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_nodes_keep_one_history_through_restarts() {
    let dir = tempfile::tempdir().unwrap();
    let (url, config) = &backup_in(dir.path());
    let mut cluster = Cluster::start(config).await;
    let traders = Traders::new(&cluster).await;
    traders.sell(&cluster, "first", 2).await;
    let history = wait_until_backed_up(&cluster.nodes[0], 0).await;
    for (prefix, killed) in [("one", &[0][..]), ("all", &[0, 1, 2])] {
        cluster.kill(killed);
        cluster.start_all().await;
        traders.sell(&cluster, prefix, 2).await;
        assert_eq!(wait_until_backed_up(&cluster.nodes[0], 0).await, history, "{prefix}");
        for node in &cluster.nodes {
            wait_for_warning(node, "[backup_unchecked]", false).await;
            assert_eq!(admin_json(node, &["status"])["run_state"]["paused"], false, "{prefix}");
        }
    }
    cluster.kill(&[0, 1, 2]);
    let histories = verified_histories(&cluster.nodes[0], url);
    assert_eq!(histories.len(), 1, "{histories:#?}");
    assert_eq!(histories[0]["windows"].as_array().unwrap().len(), 1);
    let restored = restore(url, &[]).await;
    assert_eq!(traders.count_orders(&restored, &["first", "one", "all"]).await, [2; 3]);
    cluster.assert_no_panic();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_rolled_back_disk_of_three_does_not_pause_the_site() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::start(&backup_in(dir.path()).1).await;
    let traders = Traders::new(&cluster).await;
    let history = wait_until_backed_up(&cluster.nodes[0], 0).await;
    cluster.kill(&[0]);
    let disk = cluster.nodes[0].home.join("data");
    let snapshot = dir.path().join("snapshot");
    let copied = std::process::Command::new("cp")
        .arg("-a")
        .args([&disk, &snapshot])
        .status();
    assert!(copied.unwrap().success());

    cluster.start_all().await;
    traders.sell(&cluster, "forgotten", 4).await;
    wait_until_backed_up(&cluster.nodes[0], 0).await;
    // With no node left running, the cluster must compare itself with the store.
    cluster.kill(&[0, 1, 2]);
    std::fs::remove_dir_all(&disk).unwrap();
    std::fs::rename(&snapshot, &disk).unwrap();
    cluster.start_all().await;
    traders.sell(&cluster, "later", 2).await;
    for node in &cluster.nodes {
        wait_for_warning(node, "[backup_unchecked]", false).await;
        assert_eq!(wait_until_backed_up(node, 0).await, history);
        assert_eq!(admin_json(node, &["status"])["run_state"]["paused"], false);
        wait_for_warning(node, "[rolled_back]", false).await;
    }
    assert_eq!(traders.count_orders(&cluster, &["forgotten", "later"]).await, [4, 2]);
    cluster.assert_no_panic();
}
