//! Who can rate, the seller's totals, and what their public read costs.

use super::{column, deliver, post_with_key, resolve};
use auction::Rights;
use futures_util::future::join_all;
use reqwest::Method;
use router::ports::Records as _;
use router_testkit::{
    harness::{TestEdge, TestUser, options},
    shop::Shop,
};
use serde_json::{Value, json};

async fn rate(shop: &Shop, lot: &str, who: &TestUser, stars: u32) -> u16 {
    let rating = json!({"stars": stars, "comment": format!("{stars} for {lot}")});
    shop.send(Method::PUT, &format!("orders/{lot}/rating"), who, rating)
        .await
        .0
}

/// Reads the totals through a new edge, which has nothing cached.
async fn totals(shop: &Shop) -> Value {
    let edge = TestEdge::over(shop.edge.fake.clone(), options(), |ports| ports).await;
    edge.get(&format!("/api/v1/sellers/{}/reputation", shop.seller.id))
        .await
        .1
}

#[tokio::test]
async fn only_the_buyer_rates_a_delivered_order_once_and_can_change_it_for_a_time() {
    let shop = Shop::new().await;
    let (seller, ann, bob) = (&shop.seller, &shop.edge.member("ann"), &shop.edge.member("bob"));
    shop.sell_in_show(&[("a", ann), ("b", ann)]).await;
    shop.pay("a", ann).await;
    shop.act("a", seller, "ship", "shipped").await;
    assert_eq!(rate(&shop, "a", ann, 1).await, 409);
    shop.act("a", seller, "confirm_delivery", "delivered").await;
    let operator = &shop.staff(Rights::OPERATOR);
    for (who, stars, status) in [
        (seller, 5, 403),
        (operator, 5, 403),
        (bob, 1, 404),
        (ann, 0, 422),
        (ann, 6, 422),
    ] {
        assert_eq!(rate(&shop, "a", who, stars).await, status);
    }
    // Neither a dispute nor a refund lets the seller avoid a rating.
    shop.act("a", seller, "open_dispute", "disputed").await;
    resolve(&shop, "a", operator, true).await;
    for lot in ["a", "a", "b"] {
        assert_eq!(rate(&shop, lot, ann, 1).await, 200);
    }
    shop.skip_days(29).await;
    assert_eq!(rate(&shop, "a", ann, 2).await, 200);
    shop.skip_days(1).await;
    assert_eq!(rate(&shop, "a", ann, 1).await, 409);
    assert_eq!(shop.get("orders/a/after-sale", ann).await["can_rate"], false);
    let expected = json!({"sold_count": 0, "rating_count": 1, "average_rating": 2.0});
    assert_eq!(totals(&shop).await, expected);
}

/// The number of ratings that count, and their average.
async fn score(shop: &Shop) -> Value {
    let totals = totals(shop).await;
    json!([totals["rating_count"], totals["average_rating"]])
}

async fn refund(shop: &Shop, lot: &str, action: Value) {
    post_with_key(shop, &format!("orders/{lot}/actions"), &shop.seller, lot, action).await;
}

#[tokio::test]
async fn a_buyer_counts_once_and_their_praise_only_while_they_have_paid() {
    let shop = Shop::new().await;
    let (ann, guest) = (&shop.edge.member("ann"), &shop.edge.guest("bidder").await);
    deliver(&shop, "a", guest).await;
    shop.ok(Method::POST, "me/guests", ann, json!({"token": guest.token}))
        .await;
    assert_eq!(rate(&shop, "a", ann, 3).await, 200);
    for (lot, stars) in [("b", 4), ("c", 5)] {
        deliver(&shop, lot, ann).await;
        rate(&shop, lot, ann, stars).await;
    }
    assert_eq!(score(&shop).await, json!([1, 5.0]));
    refund(&shop, "c", json!({"action": "refund"})).await;
    assert_eq!(score(&shop).await, json!([1, 4.0]));
    refund(&shop, "a", json!({"action": "refund_part", "amount": 500})).await;
    refund(&shop, "b", json!({"action": "refund_part", "amount": 501})).await;
    assert_eq!(score(&shop).await, json!([1, 3.0]));
    let recent = shop.get(&format!("sellers/{}/ratings", shop.seller.id), ann).await;
    assert_eq!(column(&recent, "comment"), json!(["3 for a"]));
}

#[tokio::test]
async fn a_buyer_who_paid_and_got_nothing_can_rate() {
    let shop = Shop::new().await;
    let [ann, bob, cat] = &["ann", "bob", "cat"].map(|name| shop.edge.member(name));
    for (lot, buyer) in [("disputed", ann), ("waiting", bob)] {
        shop.sell(lot, buyer).await;
        shop.pay(lot, buyer).await;
        assert_eq!(rate(&shop, lot, buyer, 1).await, 409);
    }
    shop.sell("unpaid", cat).await;
    shop.act("disputed", ann, "open_dispute", "disputed").await;
    resolve(&shop, "disputed", &shop.staff(Rights::OPERATOR), true).await;
    assert_eq!(rate(&shop, "disputed", ann, 1).await, 200);
    shop.skip_days(14).await;
    assert_eq!(shop.get("orders/waiting/after-sale", bob).await["can_rate"], true);
    assert_eq!(rate(&shop, "waiting", bob, 2).await, 200);
    assert_eq!(rate(&shop, "unpaid", cat, 1).await, 409);
    assert_eq!(score(&shop).await, json!([2, 1.5]));
}

#[tokio::test]
async fn the_ratings_of_release_0_3_0_are_recounted_in_steps() {
    const REPEATS: u64 = 52;
    let shop = Shop::new().await;
    let [ann, bob, cat] = &["ann", "bob", "cat"].map(|name| shop.edge.member(name));
    for (lot, buyer, stars) in [("a", ann, 5), ("b", bob, 5), ("c", cat, 2)] {
        deliver(&shop, lot, buyer).await;
        rate(&shop, lot, buyer, stars).await;
    }
    refund(&shop, "b", json!({"action": "refund"})).await;
    shop.edge.fake.finish_jobs().await;
    // That release kept only the plain totals, and stored no rater.
    shop.edge.fake.remove_records(&["seller_score", "buyer_ratings"]);
    for record in shop.edge.fake.led_records("order_rating") {
        let mut rating: Value = serde_json::from_slice(&record.value).unwrap();
        rating
            .as_object_mut()
            .unwrap()
            .retain(|field, _| field != "_format" && field != "rater");
        shop.edge
            .fake
            .put_record("order_rating", &shop.seller.id, &record.name, &rating);
    }
    let first = |kind| serde_json::from_slice::<Value>(&shop.edge.fake.led_records(kind)[0].value).unwrap();
    let (mut order, mut rating) = (first("order"), first("order_rating"));
    assert_eq!(
        (rating.get("_format"), &order["lines"][0]["buyer"]),
        (None, &json!(ann.id))
    );
    // Only the last of these copies of Ann's order counts, and the first step does not reach it.
    for id in 1_000..1_000 + REPEATS {
        (order["id"], rating["published"]["stars"]) = (json!(id), json!(if id < 999 + REPEATS { 5 } else { 4 }));
        for (kind, value) in [("order", &order), ("order_rating", &rating)] {
            shop.edge
                .fake
                .put_record(kind, &shop.seller.id, &format!("{id:016}"), value);
        }
    }
    assert_eq!(rate(&shop, "c", cat, 1).await, 200);
    totals(&shop).await;
    shop.edge.fake.finish_jobs().await;
    assert_eq!(score(&shop).await, json!([2, 2.5]));
}

#[tokio::test]
async fn a_seller_cannot_rate_a_sale_to_their_own_guest() {
    let mut shop = Shop::new().await;
    shop.seller = shop.edge.seller("sue");
    let guest = &shop.edge.guest("bidder").await;
    deliver(&shop, "jar", guest).await;
    shop.ok(Method::POST, "me/guests", &shop.seller, json!({"token": guest.token}))
        .await;
    assert_eq!(rate(&shop, "jar", &shop.seller, 5).await, 403);
}

#[tokio::test]
async fn staff_remove_a_rating_for_good_but_not_on_their_own_sale() {
    let shop = Shop::new().await;
    let (ann, operator) = (&shop.edge.member("ann"), &shop.staff(Rights::OPERATOR));
    let (bob, cat) = (&shop.edge.member("bob"), &shop.edge.member("cat"));
    for (lot, buyer, stars) in [("a", bob, 5), ("b", ann, 1), ("c", cat, 2)] {
        deliver(&shop, lot, buyer).await;
        rate(&shop, lot, buyer, stars).await;
    }
    assert_eq!(totals(&shop).await["average_rating"], 2.67);
    let path = format!("sellers/{}/ratings", shop.seller.id);
    assert_eq!(column(&shop.get(&path, ann).await, "stars"), json!([2, 1, 5]));

    let own = &shop.edge.user_with(&shop.seller.id, "sue", Rights::OPERATOR);
    for (who, status) in [(own, 403), (operator, 204), (operator, 204)] {
        assert_eq!(
            shop.send(Method::DELETE, "admin/orders/b/rating", who, json!({}))
                .await
                .0,
            status
        );
    }
    assert_eq!(rate(&shop, "b", ann, 1).await, 409);
    let ratings = shop.get(&path, ann).await;
    assert_eq!(column(&ratings, "comment"), json!(["2 for c", "5 for a"]));
    assert!(!ratings.to_string().contains(&ann.id));
    let expected = json!({"sold_count": 3, "rating_count": 2, "average_rating": 3.5});
    assert_eq!(totals(&shop).await, expected);
}

#[tokio::test]
async fn an_audience_costs_the_shard_as_much_as_one_viewer() {
    let edge = TestEdge::new().await;
    // A new edge starts the migrations of both shards, whose reads must not be counted.
    edge.fake.wait_until_migrations_started().await;
    let reads_for = async |seller: &str, viewers: usize, status: u16| {
        let (before, path) = (edge.fake.record_reads(), format!("/api/v1/sellers/{seller}/reputation"));
        let responses = join_all((0..viewers).map(|_| edge.get(&path))).await;
        assert!(responses.iter().all(|response| response.0 == status));
        edge.fake.record_reads() - before
    };
    let one = reads_for("guest-a", 1, 200).await;
    assert!(one > 0);
    assert_eq!(reads_for("guest-b", 40, 200).await, one);
    let before = edge.fake.accounts.command_count();
    reads_for("m-nobody", 40, 404).await;
    assert_eq!(edge.fake.accounts.command_count() - before, 1);
}
