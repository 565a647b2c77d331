//! An erased name appears nowhere, even if the same person signs in again and chooses it again.

use super::guests::{guest_named, public_name};
use reqwest::Method;
use router_testkit::{
    harness::{TestEdge, TestUser, options},
    shop::Shop,
    wait::wait_up_to,
};
use serde_json::{Value, json};
use std::time::Duration;
use testkit::timing;

/// Its UTF-8 is in an earlier guest's id only as hex, so a search for it finds no id.
const NAME: &str = "미나";

/// The name under which a new room on `edge` shows a bidder.
async fn name_in_room(edge: &TestEdge, lot: &str, bidder: &str) -> Value {
    let mut viewer = edge.socket().await;
    viewer.join(lot).await;
    loop {
        let frame = viewer.until(&["names"]).await;
        if let Some(name) = frame["names"].get(bidder) {
            return name.clone();
        }
    }
}

/// The responses about the sale of `tea` that have the name, as its seller gets them.
async fn paths_with_name(shop: &Shop) -> Vec<&'static str> {
    let seller = &shop.seller;
    let shows = shop.get(&format!("shows?seller={}", seller.id), seller).await;
    let show = format!("shows/{}", shows["items"][0]["id"].as_str().unwrap());
    let mut found = Vec::new();
    for (label, path) in [
        ("show", show.as_str()),
        ("order", "orders/tea"),
        ("sales", "me/sales"),
        ("parcels", "me/parcels"),
        ("auction", "auctions/tea"),
        ("export", "auctions/tea/export"),
    ] {
        let body = shop.edge.download(path, seller).await;
        if String::from_utf8_lossy(&body).contains(NAME) {
            found.push(label);
        }
    }
    found
}

async fn sell_to(shop: &Shop, buyer: &TestUser) {
    shop.sell_in_show(&[("tea", buyer)]).await;
    shop.pay("tea", buyer).await;
    assert_eq!(paths_with_name(shop).await, ["show", "order", "sales", "parcels"]);
    assert_eq!(name_in_room(&shop.edge, "tea", &buyer.id).await, NAME);
}

/// A test closes a lot by advancing the shard's clock, so the wall clock must catch up.
async fn erase_after_close(shop: &Shop, user: &TestUser) {
    shop.skip(120_000).await;
    shop.erase(user).await;
    shop.skip(60_000).await;
}

async fn rename(shop: &Shop, user: &TestUser) {
    shop.ok(Method::PUT, "me", user, json!({"name": NAME})).await;
}

#[tokio::test]
async fn a_claimed_guests_name_is_erased_with_either_form_of_id() {
    for version in [8, 9] {
        let shop = Shop::new().await;
        shop.edge.fake.set_cluster_version(version);
        let (guest, account) = (guest_named(&shop.edge, NAME).await, shop.edge.member("mina"));
        sell_to(&shop, &guest).await;
        shop.ok(Method::POST, "me/guests", &account, json!({"token": guest.token}))
            .await;
        shop.erase(&account).await;
        assert_eq!(paths_with_name(&shop).await, [""; 0], "at version {version}");
        assert_eq!(public_name(&shop.edge, &guest.id).await, Value::Null);
        assert_eq!(
            shop.get(&format!("sellers/{}", guest.id), &shop.seller).await["name"],
            ""
        );
        assert!(
            shop.edge
                .fake
                .stored("guest_name")
                .iter()
                .all(|record| record["name"] != NAME)
        );
        let other = TestEdge::over(shop.edge.fake.clone(), options(), |ports| ports).await;
        assert_eq!(name_in_room(&other, "tea", &guest.id).await, "");
    }
}

#[tokio::test]
async fn another_edge_drops_its_cached_name() {
    let shop = Shop::new().await;
    let mut polling = options();
    polling.intervals.revocations_poll_ms = 10;
    let other = TestEdge::over(shop.edge.fake.clone(), polling, |ports| ports).await;
    let ann = shop.edge.member("ann");
    assert_eq!(public_name(&other, &ann.id).await, "ann");
    shop.erase(&ann).await;
    let is_gone = async || public_name(&other, &ann.id).await.is_null();
    wait_up_to(timing::limit(Duration::from_secs(10)), "the name is gone", is_gone).await;
}

#[tokio::test]
async fn an_account_that_returns_has_only_its_new_purchases() {
    let shop = Shop::new().await;
    let buyer = shop.edge.member("mina");
    rename(&shop, &buyer).await;
    sell_to(&shop, &buyer).await;
    erase_after_close(&shop, &buyer).await;

    let returned = shop.edge.member("mina");
    rename(&shop, &returned).await;
    assert_eq!(paths_with_name(&shop).await, [""; 0]);
    for (method, path, body) in [
        (Method::GET, "orders/tea", json!({})),
        (Method::GET, "orders/tea/receipt", json!({})),
        (Method::GET, "orders/tea/messages", json!({})),
        (
            Method::POST,
            "orders/tea/actions",
            json!({"action": "confirm_delivery"}),
        ),
    ] {
        assert_eq!(shop.send(method, path, &returned, body).await.0, 404, "{path}");
    }
    shop.sell("pot", &returned).await;
    assert_eq!(shop.get("orders/pot", &shop.seller).await["buyer"]["name"], NAME);
    shop.get("orders/pot", &returned).await;
    let purchases = shop.get("me/purchases", &returned).await;
    assert_eq!(purchases["items"].as_array().unwrap().len(), 1);
}

#[tokio::test]
async fn an_account_that_returns_is_told_only_of_its_new_purchases() {
    let shop = Shop::new().await;
    let buyer = shop.edge.member("mina");
    shop.sell("tea", &buyer).await;
    shop.pay("tea", &buyer).await;
    erase_after_close(&shop, &buyer).await;

    let returned = shop.edge.member("mina");
    shop.sell("pot", &returned).await;
    shop.pay("pot", &returned).await;
    for lot in ["tea", "pot"] {
        shop.act(lot, &shop.seller, "ship", "shipped").await;
    }
    shop.skip(0).await;
    let inbox = shop.get("me/activity", &returned).await;
    let items = inbox["items"].as_array().unwrap().iter();
    let shipped = items.filter(|item| item["kind"] == "shipped");
    assert_eq!(Vec::from_iter(shipped.map(|item| &item["auction"])), ["pot"]);
}

#[tokio::test]
async fn an_account_that_returns_can_open_a_new_offer_for_an_earlier_bid() {
    let shop = Shop::new().await;
    let [winner, runner_up] = ["ann", "bob"].map(|name| shop.edge.member(name));
    shop.sell_over("jar", &winner, &runner_up).await;
    erase_after_close(&shop, &runner_up).await;
    let returned = shop.edge.member("bob");
    shop.post("orders/jar/actions", &winner, json!({"action": "cancel"}))
        .await;
    shop.post("orders/jar/offers", &shop.seller, json!({"offer": 2})).await;
    shop.edge.fake.finish_jobs().await;
    assert_eq!(shop.get("orders/jar", &returned).await["offer"], 2);
}

#[tokio::test]
async fn a_refusal_for_a_leading_bid_names_its_cause() {
    let shop = Shop::new().await;
    let ann = shop.edge.member("ann");
    shop.edge.live(&shop.seller, "tea").await;
    assert_eq!(shop.edge.bid("tea", &ann, "k", 1_000).await.0, 200);
    let (status, problem) = shop.send(Method::DELETE, "me", &ann, json!({})).await;
    assert_eq!((status, &problem["cause"]), (409, &json!("erase_leading")));
}
