//! Bidder levels of lots and shows, and the readiness in tokens.

use super::{LIMIT, Member, assert_refused, bid, lot, shop, start, strict_options};
use auction::{Action, Currency, Definition, Id, Terms, Vetting};
use reqwest::Method;
use router::BidderLevel;
use router_testkit::{
    harness::item,
    shop::{Shop, address},
};
use serde_json::json;

#[tokio::test]
async fn an_address_counts_from_the_next_token_and_a_bid_reads_no_record() {
    // With a limit, a new bidder's bid would read its reservations.
    let mut options = strict_options();
    options.bidders.new_bidder_limits.clear();
    let shop = Shop::with(options).await;
    let (edge, mut ann) = (&shop.edge, Member::sign_in(&shop.edge, "ann").await);
    let mut jar = lot("jar", "address");
    jar["buy_now"] = json!(9_000);
    let jar = start(&shop, jar).await;
    assert_eq!(
        (&jar["bidder_level"], &jar["guests"]),
        (&json!("address"), &json!(false))
    );
    assert_refused(edge, "jar", &edge.guest("bidder").await, 1_000, "auth").await;
    shop.ok(Method::PUT, "me/wallet/address", &ann.user, address()).await;
    for amount in [1_000, 9_000] {
        assert_refused(edge, "jar", &ann.user, amount, "needs_address").await;
    }
    assert_eq!(ann.refresh(edge).await, json!(["address"]));
    edge.fake.finish_jobs().await;
    let reads = edge.fake.record_reads();
    assert_eq!(bid(edge, "jar", &ann.user, json!({"amount": 1_000})).await, "ok");
    assert_eq!(edge.fake.record_reads(), reads);
    shop.ok(Method::DELETE, "me/wallet/address", &ann.user, json!({})).await;
    assert_eq!(ann.refresh(edge).await, json!(null));
}

#[tokio::test]
async fn the_card_level_needs_an_address_and_a_card() {
    let shop = shop().await;
    let (edge, mut ann) = (&shop.edge, Member::sign_in(&shop.edge, "ann").await);
    let (status, body) = shop
        .send(Method::POST, "auctions", &shop.seller, lot("jar", "card"))
        .await;
    assert_eq!(
        (status, &body["detail"]),
        (422, &json!("bidder_level: this site does not take cards"))
    );
    // As an edge with a card processor would list it.
    let vetting = Vetting {
        needs_address: true,
        needs_card: true,
        new_bidder_limit: None,
    };
    let definition = Definition {
        seller: Id::parse("sue").unwrap(),
        title: "Jar".into(),
        description: String::new(),
        relist_of: None,
        terms: Terms {
            vetting: Some(vetting),
            ..Terms::new(Currency(*b"KRW"), 1_000, 60_000)
        },
    };
    for action in [
        Action::Create(Box::new(definition)),
        Action::Start { schedule_version: None },
    ] {
        assert_eq!(edge.fake.act("jar", "sue", action).outcome, Ok(()));
    }
    let card = json!({"id": "pm", "brand": "visa", "last4": "4242"});
    edge.fake
        .put_record("wallet", "m-ann", "", &json!({"customer": "cus", "card": card}));
    assert_eq!(ann.refresh(edge).await, json!(["card"]));
    assert_refused(edge, "jar", &ann.user, 1_000, "needs_address").await;
    let mut bob = Member::sign_in(edge, "bob").await;
    for member in [&mut ann, &mut bob] {
        shop.ok(Method::PUT, "me/wallet/address", &member.user, address()).await;
        member.refresh(edge).await;
    }
    assert_refused(edge, "jar", &bob.user, 1_000, "needs_card").await;
    assert_eq!(bid(edge, "jar", &ann.user, json!({"amount": 1_000})).await, "ok");
}

#[tokio::test]
async fn an_unreadable_wallet_does_not_prevent_signing_in() {
    let shop = shop().await;
    let (edge, mut ann) = (&shop.edge, Member::sign_in(&shop.edge, "ann").await);
    edge.fake.put_record("wallet", "m-ann", "", &json!({"address": 7}));
    assert_eq!(ann.refresh(edge).await, json!(null));
    start(&shop, lot("jar", "account")).await;
    assert_eq!(bid(edge, "jar", &ann.user, json!({"amount": 1_000})).await, "ok");
}

#[tokio::test]
async fn a_lot_without_a_level_has_no_limit_and_exports_name_no_level() {
    let shop = shop().await;
    let (edge, guest) = (&shop.edge, shop.edge.guest("bidder").await);
    let plain = start(&shop, item("plain")).await;
    assert!(plain.get("bidder_level").is_none() && plain.get("new_bidder_limit").is_none());
    assert_eq!(bid(edge, "plain", &guest, json!({"amount": 99_000_000})).await, "ok");
    assert_eq!(start(&shop, lot("jar", "anyone")).await["new_bidder_limit"], LIMIT);
    let export = edge.get("/api/v1/auctions/jar/export").await.1.to_string();
    assert!(
        export.contains("rushroom-export") && !export.contains("bidder_l"),
        "{export}"
    );
}

#[tokio::test]
async fn the_operators_minimum_binds_every_new_lot_and_show() {
    assert_eq!(
        shop().await.edge.get("/api/v1/bidding").await.1["bidder_levels"],
        json!(["anyone"])
    );
    let mut options = strict_options();
    options.bidders.min_level = BidderLevel::Address;
    let shop = Shop::with(options).await;
    assert_eq!(
        shop.edge.get("/api/v1/bidding").await.1["bidder_levels"],
        json!(["address"])
    );
    let jar = start(&shop, item("jar")).await;
    assert_eq!(
        (&jar["bidder_level"], &jar["guests"]),
        (&json!("address"), &json!(false))
    );
    let mut contradictory = lot("cup", "address");
    contradictory["guests"] = json!(true);
    for (path, body) in [
        ("auctions", lot("cup", "account")),
        ("auctions", contradictory),
        ("shows", json!({"title": "Pottery", "bidder_level": "anyone"})),
    ] {
        assert_eq!(
            shop.send(Method::POST, path, &shop.seller, body).await.1["code"],
            "invalid"
        );
    }
}

#[tokio::test]
async fn a_show_takes_no_lot_below_its_level_and_raises_a_relisted_one() {
    let shop = shop().await;
    let (seller, details) = (&shop.seller, |level| json!({"title": "Pottery", "bidder_level": level}));
    let show = shop.ok(Method::POST, "shows", seller, details("account")).await;
    assert_eq!(show["bidder_level"], "account");
    let show = format!("shows/{}", show["id"].as_str().unwrap());
    for (draft, status) in [(item("a"), 422), (lot("b", "anyone"), 422), (lot("c", "account"), 200)] {
        let id = shop.ok(Method::POST, "auctions", seller, draft).await["id"].take();
        let added = shop
            .send(Method::POST, &format!("{show}/lots"), seller, json!({"auction": id}))
            .await;
        assert_eq!(added.0, status, "{id}: {}", added.1);
    }
    shop.ok(Method::POST, &format!("{show}/next"), seller, json!({})).await;
    shop.edge.fake.advance(60_000);
    shop.edge.fake.finish_jobs().await;
    shop.ok(Method::PUT, &show, seller, details("address")).await;
    let relisted = shop
        .ok(Method::POST, &format!("{show}/lots/c/relist"), seller, json!({}))
        .await;
    let copy = format!("auctions/{}", relisted["lots"][1]["auction"].as_str().unwrap());
    assert_eq!(shop.get(&copy, seller).await["bidder_level"], "address");
}
