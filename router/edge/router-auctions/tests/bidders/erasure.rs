//! An erased account leaves no bid in force, and no order that waits for it.

use auction::{Action, Id, Rights};
use marketplace::account::AccountOp;
use reqwest::Method;
use router_testkit::{harness::TestUser, shop::Shop};
use serde_json::json;

/// Places a maximum directly at the shard, like a request that was authorized before the erasure.
fn place_maximum(shop: &Shop, user: &TestUser) {
    let bid = Action::MaxBid {
        maximum: 9_000,
        salt: [7; 32],
    };
    shop.edge.fake.act("jar", &user.id, bid).outcome.unwrap();
}

async fn assert_canceled(shop: &Shop) {
    shop.edge.fake.finish_jobs().await;
    assert_eq!(shop.get("orders/jar", &shop.seller).await["state"], "canceled");
}

#[tokio::test]
async fn erasure_is_refused_while_the_account_or_its_guest_leads() {
    for is_guest in [false, true] {
        let shop = Shop::new().await;
        let ann = &shop.edge.member("ann");
        let guest = &shop.edge.guest("bidder").await;
        shop.edge.live(&shop.seller, "jar").await;
        place_maximum(&shop, if is_guest { guest } else { ann });
        shop.post("me/guests", ann, json!({"token": guest.token})).await;
        let (status, refusal) = shop.send(Method::DELETE, "me", ann, json!({})).await;
        assert_eq!(status, 409);
        assert!(refusal["detail"].as_str().unwrap().contains("leads auction jar"));
        shop.edge.fake.act("jar", "m-bob", Action::Bid { amount: 9_500 });
        shop.erase(ann).await;
    }
}

#[tokio::test]
async fn a_paused_lot_does_not_delay_an_erasure_and_loses_the_bid() {
    let shop = Shop::new().await;
    let ann = &shop.edge.member("ann");
    shop.edge.live(&shop.seller, "jar").await;
    place_maximum(&shop, ann);
    shop.post("auctions/jar/pause", &shop.seller, json!({})).await;
    shop.erase(ann).await;
    shop.skip(60_000).await;
    assert_eq!(shop.edge.fake.view("jar").unwrap().leader, None);
}

#[tokio::test]
async fn a_maximum_and_a_pre_bid_that_commit_after_the_erasure_are_removed() {
    let shop = Shop::new().await;
    let fake = &shop.edge.fake;
    let ann = &shop.edge.member("ann");
    shop.edge.live(&shop.seller, "jar").await;
    shop.edge.draft(&shop.seller, "cup").await;
    fake.act("jar", "m-bob", Action::Bid { amount: 6_000 });
    shop.erase(ann).await;
    place_maximum(&shop, ann);
    let pre_bid = Action::PreBid {
        maximum: 9_000,
        salt: [7; 32],
        version: None,
    };
    fake.act("cup", &ann.id, pre_bid).outcome.unwrap();
    shop.skip(600_000).await;
    let jar = fake.view("jar").unwrap();
    assert_eq!((jar.leader.unwrap().as_str(), jar.price), ("m-bob", 6_000));
    assert_eq!(
        shop.post("auctions/cup/start", &shop.seller, json!({})).await["bids"],
        0
    );
}

#[tokio::test]
async fn erasure_cancels_an_unpaid_order_and_a_later_second_chance_offer() {
    let shop = Shop::new().await;
    let ann = &shop.edge.member("ann");
    let bob = &shop.edge.member("bob");
    shop.sell_over("jar", ann, bob).await;
    shop.erase(ann).await;
    assert_canceled(&shop).await;
    shop.erase(bob).await;
    shop.skip(600_000).await;
    shop.post("orders/jar/offers", &shop.seller, json!({"offer": 2})).await;
    assert_canceled(&shop).await;
}

#[tokio::test]
async fn a_win_long_after_the_erasure_is_canceled_at_once() {
    let shop = Shop::new().await;
    let ann = &shop.edge.member("ann");
    shop.erase(ann).await;
    shop.skip(600_000).await;
    shop.edge.live(&shop.seller, "jar").await;
    place_maximum(&shop, ann);
    shop.close_all().await;
    assert_canceled(&shop).await;
}

#[tokio::test]
async fn a_sale_that_races_its_sellers_erasure_is_canceled() {
    for is_before_last_step in [false, true] {
        let shop = Shop::new().await;
        let fake = &shop.edge.fake;
        let sue = &shop
            .edge
            .staff(&shop.edge.member("sue").id, Rights::MEMBER.and(Rights::SELLER));
        let ann = &shop.edge.member("ann");
        shop.edge.draft(sue, "jar").await;
        shop.erase(sue).await;
        shop.skip(1_000).await;
        if is_before_last_step {
            // The records are erased, and the account still exists.
            shop.edge.member("sue");
        }
        fake.act("jar", &sue.id, Action::Start { schedule_version: None })
            .outcome
            .unwrap();
        place_maximum(&shop, ann);
        shop.close_all().await;
        if is_before_last_step {
            assert_ne!(shop.get("orders/jar", ann).await["state"], "canceled");
            fake.accounts
                .apply(&Id::parse(&sue.id).unwrap(), AccountOp::Erase)
                .unwrap();
            shop.skip(600_000).await;
        }
        assert_eq!(shop.get("orders/jar", ann).await["state"], "canceled");
    }
}

#[tokio::test]
async fn a_paid_or_disputed_order_completes_without_its_buyer() {
    for is_disputed in [false, true] {
        let shop = Shop::new().await;
        let ann = &shop.edge.member("ann");
        shop.sell("jar", ann).await;
        shop.check_out("jar", ann).await;
        shop.act("jar", &shop.seller, "confirm_payment", "paid").await;
        if is_disputed {
            shop.act("jar", ann, "open_dispute", "disputed").await;
        }
        shop.erase(ann).await;
        shop.skip(600_000).await;
        if is_disputed {
            let resolve = json!({"action": "resolve_dispute", "refund": false});
            shop.post("orders/jar/actions", &shop.staff(Rights::OPERATOR), resolve)
                .await;
        }
        shop.act("jar", &shop.seller, "ship", "shipped").await;
        shop.skip(31 * 86_400_000).await;
        assert_eq!(shop.get("orders/jar", &shop.seller).await["state"], "delivered");
    }
}
