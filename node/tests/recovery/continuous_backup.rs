//! Continuous backup of real nodes to a directory, and `restore --all` from it into a new cluster.

use crate::auctions::archive::found;
use crate::common::{Cluster, Node, SHARDS, admin_json, auction, create_users, run_admin};
use age::secrecy::ExposeSecret as _;
use client::Session;
use rushroom_storage::wall_clock::wall_ms;
use serde_json::Value;
use std::path::Path;
use std::time::Duration;
use testkit::polling::{Poller, retry};

fn rfc3339(ms: u64) -> String {
    jiff::Timestamp::from_millisecond(ms.cast_signed()).unwrap().to_string()
}

/// A moment that no earlier request is after, and no later one before, although the nodes' clocks may differ slightly.
async fn quiet_moment() -> u64 {
    tokio::time::sleep(Duration::from_millis(200)).await;
    let at_ms = wall_ms();
    tokio::time::sleep(Duration::from_millis(200)).await;
    at_ms
}

/// Waits until `backup list` shows a window that reaches the present. Returns that cluster's entry.
async fn wait_until_backed_up(node: &Node, url: &str) -> Value {
    let wanted_ms = quiet_moment().await;
    let poller = Poller::every_ms(200);
    loop {
        let listed = admin_json(node, &["backup", "list", url]);
        let latest = listed["continuous"]
            .as_array()
            .unwrap()
            .last()
            .cloned()
            .unwrap_or_default();
        let until_ms = latest["windows"]
            .as_array()
            .and_then(|all| all.last()?["until_ms"].as_u64());
        if until_ms >= Some(wanted_ms) {
            return latest;
        }
        retry!(poller, "{listed:#}").await;
    }
}

fn any_file_contains(path: &Path, text: &str) -> bool {
    match std::fs::read_dir(path) {
        Ok(mut entries) => entries.any(|entry| any_file_contains(&entry.unwrap().path(), text)),
        Err(_) => String::from_utf8_lossy(&std::fs::read(path).unwrap_or_default()).contains(text),
    }
}

/// `restore` ends with the key.
fn assert_refusals(node: &Node, restore: &[&str]) {
    for (args, code) in [
        (restore[..4].to_vec(), "[backup_key]"),
        (
            [restore, &["--at", "2020-01-01T00:00:00Z"]].concat(),
            "[outside_window]",
        ),
    ] {
        let (status, _, stderr) = run_admin(node, &args);
        assert!(status == 1 && stderr.contains(code), "{stderr}");
    }
}

/// Once one shard is restored, the new cluster's own backup has data, but must not be taken for that of the others.
async fn assert_a_partial_restore_misleads_no_other(node: &Node, url: &str, key_file: &str, old: &str) {
    let restore = ["restore", "--from", url, "--identity", key_file, "--shard"];
    let with_data = placement::shard_of("secret-lot-0", SHARDS).0;
    let (first, second) = (&with_data.to_string(), &(with_data % SHARDS + 1).to_string());
    admin_json(node, &[&restore[..], &[first]].concat());
    assert_eq!(wait_until_backed_up(node, url).await["empty"], false);
    let planned = admin_json(node, &[&restore[..], &[second, "--dry-run"]].concat());
    assert!(planned["backup"].as_str().unwrap().contains(old), "{planned}");
    let (_, _, stderr) = run_admin(node, &[&restore[..], &[second, "--dry-run"]].concat());
    assert!(stderr.contains("own continuous backup is left out"), "{stderr}");
    let (code, _, stderr) = run_admin(node, &[&restore[..], &[second, "--force", "why not"]].concat());
    assert!(code == 1 && stderr.contains("[backup_ambiguous]"), "{stderr}");
}

/// The URL, the file with the secret key, and the nodes' config.
#[expect(deprecated, reason = "backups are encrypted to X25519 keys")]
fn encrypted_backup_in(dir: &Path) -> (String, String, String) {
    let (key, dir) = (age::x25519::Identity::generate(), dir.display());
    let (url, key_file) = (format!("file://{dir}/backup"), format!("{dir}/key"));
    std::fs::write(&key_file, key.to_string().expose_secret()).unwrap();
    let recipient = key.to_public();
    let config = format!("[backup]\nurl = '{url}'\nrecipients = '{recipient}'\ninterval_ms = 500");
    (url, key_file, config)
}

/// Node 0 is down already.
async fn replace_all_nodes(cluster: &mut Cluster) {
    cluster.kill(&[1, 2]);
    for node in &cluster.nodes {
        std::fs::remove_dir_all(node.home.join("data")).unwrap();
    }
    cluster.start_all().await;
}

async fn assert_prices(api: &client::Api, lots: &[String], price: u64) {
    for id in lots {
        assert_eq!(api.auction(id).await.unwrap().price, price, "{id}");
    }
}

const BUY_NOW: u64 = 5_000;

async fn start_buy_now_lot(api: &client::Api, seller: &Session, id: &str) {
    let mut lot = auction(id, 3_600_000);
    lot.title = id.into();
    lot.buy_now = Some(BUY_NOW);
    let seller = api.with_token(&seller.token);
    seller.create(&lot).await.unwrap();
    seller.start(id).await.unwrap();
}

/// Sells "vase" and a new lot, and waits until every node has archived both sales.
async fn sell_two_lots(cluster: &Cluster, seller: &Session, buyers: &[Session]) {
    let api = cluster.api(1);
    start_buy_now_lot(&api, seller, "bowl").await;
    for (id, buyer) in ["vase", "bowl"].into_iter().zip(buyers) {
        assert!(api.with_token(&buyer.token).bid(id, BUY_NOW, "buy").await.unwrap().ok);
        for index in 0..3 {
            found(cluster, index, "me/history", Some(buyer), &[id]).await;
        }
    }
}

/// After the restore, "vase" is open again and "bowl" never existed.
async fn assert_sales_are_rewound(cluster: &Cluster, buyers: &[Session]) {
    for index in 0..3 {
        found(cluster, index, "search?q=vase&state=live", None, &["vase"]).await;
        found(cluster, index, "search?q=bowl", None, &[]).await;
        found(cluster, index, "search?state=closed", None, &[]).await;
        for buyer in buyers {
            let history = found(cluster, index, "me/history", Some(buyer), &[]).await;
            assert!(history["items"].is_array(), "{history}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_destroyed_cluster_is_restored_to_the_latest_moment_or_an_earlier_one() {
    let dir = tempfile::tempdir().unwrap();
    let (url, key_file, config) = &encrypted_backup_in(dir.path());
    let key_file = key_file.as_str();
    let mut cluster = Cluster::start(config).await;
    let api = cluster.api(1);
    let (seller, bidders) = create_users(&api, 2).await;
    let lots: Vec<String> = (0..12).map(|n| format!("secret-lot-{n}")).collect();
    let bid_on_all = async |bidder: usize, amount: u64| {
        let bidder = api.with_token(&bidders[bidder].token);
        for id in &lots {
            assert!(bidder.bid(id, amount, "bid").await.unwrap().ok);
        }
    };
    for id in &lots {
        let seller = api.with_token(&seller.token);
        seller.create(&auction(id, 3_600_000)).await.unwrap();
        seller.start(id).await.unwrap();
    }
    start_buy_now_lot(&api, &seller, "vase").await;
    wait_until_backed_up(&cluster.nodes[1], url).await;
    bid_on_all(0, 1_000).await;
    let earlier = rfc3339(quiet_moment().await);
    cluster.kill(&[0]);
    bid_on_all(1, 1_100).await;
    let old = wait_until_backed_up(&cluster.nodes[1], url).await;
    assert_eq!(
        old["windows"].as_array().unwrap().len(),
        1,
        "a failover leaves no gap: {old:#}"
    );

    replace_all_nodes(&mut cluster).await;
    assert!(!any_file_contains(&dir.path().join("backup"), "secret-lot"));
    let node = &cluster.nodes[0];
    assert_eq!(admin_json(node, &["status"])["run_state"]["mode"], "waiting");
    admin_json(node, &["backup", "verify", url, "--identity", key_file]);

    let restore = ["restore", "--all", "--from", url, "--identity", key_file];
    assert_refusals(node, &restore);
    assert_a_partial_restore_misleads_no_other(node, url, key_file, old["cluster"].as_str().unwrap()).await;
    let from_old = [
        "--force",
        "one shard has data",
        "--cluster",
        old["cluster"].as_str().unwrap(),
    ];
    assert_eq!(
        admin_json(node, &[&restore[..], &from_old].concat())["consistent"],
        true
    );
    assert_prices(&api, &lots, 1_100).await;
    sell_two_lots(&cluster, &seller, &bidders).await;

    wait_until_backed_up(node, url).await;
    let rewind = ["--at", &earlier, "--pause", "--force", "to undo the second bids"];
    assert_eq!(admin_json(node, &[&restore[..], &rewind].concat())["paused"], 13);
    assert_prices(&api, &lots, 1_000).await;
    assert_sales_are_rewound(&cluster, &bidders).await;
    wait_until_backed_up(node, url).await;
    admin_json(node, &["backup", "verify", url, "--identity", key_file]);
    cluster.assert_no_panic();
}
