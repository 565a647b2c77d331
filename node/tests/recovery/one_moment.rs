//! A restore of all shards to one moment: it reads no past sales, and the site serves before search is rebuilt.

use crate::auctions::archive::found;
use crate::common::{Cluster, admin_json, auction, create_users, http};
use client::Api;
use testkit::polling::wait_until;

const PRICE: u64 = 500_000;

async fn sell(seller: &Api, buyer: &Api, id: &str) {
    let mut lot = auction(id, 600_000);
    lot.title = id.into();
    lot.buy_now = Some(PRICE);
    seller.create(&lot).await.unwrap();
    seller.start(id).await.unwrap();
    assert!(buyer.bid(id, PRICE, "buy").await.unwrap().ok);
    buyer.order(id).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restored_site_skips_its_past_sales_and_serves_before_search_is_rebuilt() {
    let mut cluster = Cluster::single_node("").await;
    let api = cluster.api(0);
    let (seller, buyers) = create_users(&api, 1).await;
    let seller = api.with_token(&seller.token);
    let buyer = api.with_token(&buyers[0].token);
    sell(&seller, &buyer, "teapot").await;
    // This waits for the new cluster's own scan, which the backup would otherwise hold.
    admin_json(&cluster.nodes[0], &["check"]);
    let dir = tempfile::tempdir().unwrap();
    let url = format!("file://{}", dir.path().display());
    admin_json(&cluster.nodes[0], &["backup", "--all", "--to", &url]);

    cluster.kill(&[0]);
    let data = cluster.nodes[0].home.join("data");
    std::fs::remove_dir_all(&data).unwrap();
    // A file in the place of the index's directory holds the rebuild.
    let index = data.join("archive/search");
    std::fs::create_dir_all(data.join("archive")).unwrap();
    std::fs::write(&index, "").unwrap();
    cluster.start_all().await;
    let node = &cluster.nodes[0];
    let report = admin_json(node, &["restore", "--all", "--from", &url]);
    assert_eq!(report["check"]["skips_history"], true, "{report:#}");
    let full = admin_json(node, &["check"]);
    assert!(full["checked"].as_u64() > report["check"]["checked"].as_u64(), "{full}");

    let readyz = format!("{}/readyz", node.http);
    wait_until("the node is ready", async || {
        http::get(&readyz).await.unwrap().status() == 200
    })
    .await;
    buyer.order("teapot").await.unwrap();
    sell(&seller, &buyer, "kettle").await;
    found(&cluster, 0, "search?q=teapot", None, &["teapot"]).await;
    assert!(index.is_file());

    std::fs::remove_file(&index).unwrap();
    wait_until("the index is built", async || index.join("meta.json").exists()).await;
    found(&cluster, 0, "search?q=teapot", None, &["teapot"]).await;
    cluster.assert_no_panic();
}
