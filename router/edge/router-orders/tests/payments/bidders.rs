//! Bidders who try to get around the limits: declining cards, chargebacks, removed cards and shared ones.

use super::site::{CardSite, DAY_MS};
use auction::{Currency, Id, Rights};
use fake_stripe::{Card, DisputeStatus};
use marketplace::account::AccountOp;
use reqwest::Method;
use router_testkit::wait::wait_until;
use router_testkit::{
    fake::{Fake, accounts::sign_in},
    harness::{TestUser, item, options},
    shop::address,
};
use serde_json::{Value, json};

/// An order earns credit from 1,000, and shipping is usual up to 5,000.
const LIMIT: u64 = 50_000;

async fn site_with_limit(limit: u64) -> CardSite {
    let mut options = options();
    options.bidders.new_bidder_limits = vec![(Currency(*b"KRW"), limit)];
    options.intervals.restrictions_poll_ms = 10;
    let site = CardSite::over(Fake::new(), options).await;
    site.onboard_seller().await;
    site
}

impl CardSite {
    async fn start_card_lot(&self, id: &str) {
        let mut lot = item(id);
        (lot["guests"], lot["bidder_level"]) = (json!(false), json!("card"));
        self.post("auctions", &self.seller, lot).await;
        self.post(&format!("auctions/{id}/start"), &self.seller, json!({}))
            .await;
        self.edge.fake.finish_jobs().await;
    }

    /// A token with the user's present standing.
    async fn sign_in(&self, user: &TestUser) -> TestUser {
        let session = Id::parse(&format!("s{}", rand::random::<u32>())).unwrap();
        let (account, mut login) = (Id::parse(&user.id).unwrap(), sign_in(user.id.trim_start_matches("m-")));
        if let AccountOp::SignIn { session: new, .. } = &mut login {
            new.clone_from(&session);
        }
        self.edge.fake.accounts.apply(&account, login).unwrap();
        let refresh_token = self.edge.edge.first_refresh_token(account, session);
        let (path, request) = ("/api/v1/auth/refresh", json!({"refresh_token": refresh_token}));
        let (_, body) = self.edge.call(Method::POST, path, None, request).await;
        TestUser {
            token: body["token"].as_str().unwrap().into(),
            id: user.id.clone(),
        }
    }

    /// Saves an address and the card with this number.
    async fn save_card(&self, user: &TestUser, number: u64) {
        self.ok(Method::PUT, "me/wallet/address", user, address()).await;
        let page = self.card_page(user).await;
        let saved = self.stripe.submit_page_with_number(&page, Card::Success, number);
        assert!(saved.is_ok() && self.get("me/wallet", user).await["card"].is_object());
        self.edge.fake.finish_jobs().await;
    }

    /// Why a user cannot bid, or `low` if only the amount is wrong.
    async fn refusal(&self, lot: &str, who: &TestUser) -> Value {
        let path = format!("auctions/{lot}/bids");
        self.send(Method::POST, &path, who, json!({"amount": 1})).await.1["code"].take()
    }

    /// Waits for the edge's poll.
    async fn await_refusal(&self, lot: &str, who: &TestUser, code: &str) {
        let is_refused = async || self.refusal(lot, who).await == code;
        wait_until(&format!("the refusal is {code}"), is_refused).await;
    }

    async fn standing(&self, who: &TestUser) -> Value {
        self.settle().await;
        self.get("me/bidding", who).await
    }
}

#[tokio::test]
async fn a_declined_charge_stops_old_and_new_tokens_until_it_is_paid() {
    let site = site_with_limit(LIMIT).await;
    let ann = &site.sign_in(&site.buyer("ann", Card::Declined).await).await;
    site.sell("jar", ann).await;
    site.start_card_lot("cup").await;
    site.await_refusal("cup", ann, "suspended").await;
    let frame = site.edge.authed_socket(ann).await.bid("cup", "w", 1_000).await;
    assert_eq!(frame["verdict"]["code"], "suspended", "{frame}");

    let page = site.payment_page("jar", ann).await;
    assert_eq!(site.standing(ann).await["failed_charges"], json!(["jar"]));
    site.skip(3_000_000).await;
    assert_eq!(site.standing(ann).await["failed_charges"], json!(["jar"]));
    site.start_card_lot("pot").await;
    assert_eq!(site.refusal("pot", &site.sign_in(ann).await).await, "suspended");

    site.stripe.submit_page(&page, Card::Success).unwrap();
    site.deliver_webhooks().await;
    let standing = site.standing(ann).await;
    assert_eq!(
        (standing.get("failed_charges"), &standing["strikes"]),
        (None, &json!([]))
    );
    site.await_refusal("pot", &site.sign_in(ann).await, "low").await;
}

#[tokio::test]
async fn a_stop_ends_when_a_restore_loses_its_order() {
    let site = site_with_limit(LIMIT).await;
    let ann = &site.buyer("ann", Card::Declined).await;
    site.sell("jar", ann).await;
    let mut stop = site.stored("bidder_failed_charges").remove(0);
    let mut order = site.stored("order").remove(0);
    assert_eq!(stop["wins"][0]["auction"].take(), "jar");
    // The seller's partition no longer has this win, and no job reports that.
    order["lines"][0]["auction"] = json!("other");
    let name = format!("{:016}", order["id"].as_u64().unwrap());
    site.edge.fake.put_record("order", &site.seller.id, &name, &order);
    site.skip(3_700_000).await;
    assert_eq!(site.standing(ann).await.get("failed_charges"), None);
}

#[tokio::test]
async fn each_win_that_is_cancelled_after_a_decline_is_a_strike_even_within_one_order() {
    let site = site_with_limit(LIMIT).await;
    let (ann, show) = (&site.buyer("ann", Card::Declined).await, site.show(&["a", "b"]).await);
    for (lot, canceller, strikes) in [("a", ann, 1), ("b", &site.seller, 2)] {
        site.post(&format!("{show}/next"), &site.seller, json!({})).await;
        site.win(lot, ann).await;
        site.settle().await;
        site.act(lot, canceller, json!({"action": "cancel"})).await;
        let standing = site.standing(ann).await;
        assert_eq!(standing["strikes"].as_array().unwrap().len(), strikes, "{standing}");
        assert_eq!(standing.get("failed_charges"), None);
    }
    // A bank's demand for 3-D Secure stops the bids too, but is not the buyer's fault.
    let bob = &site.buyer("bob", Card::Authentication).await;
    site.sell("c", bob).await;
    assert_eq!(site.standing(bob).await["failed_charges"], json!(["c"]));
    site.act("c", &site.seller, json!({"action": "cancel"})).await;
    assert_eq!(site.standing(bob).await["strikes"], json!([]));
}

#[tokio::test]
async fn a_shill_who_removes_their_card_cannot_bid_on_and_is_struck_although_the_seller_cancels() {
    let site = site_with_limit(LIMIT).await;
    let shill = &site.sign_in(&site.buyer("sam", Card::Success).await).await;
    site.start_card_lot("jar").await;
    assert_eq!(site.edge.bid("jar", shill, "k", 1_000).await.0, 200);
    site.ok(Method::DELETE, "me/wallet/card", shill, json!({})).await;
    site.await_refusal("jar", shill, "needs_card").await;
    site.edge.fake.advance(60_000);
    assert_eq!(site.standing(shill).await["failed_charges"], json!(["jar"]));
    site.act("jar", &site.seller, json!({"action": "cancel"})).await;
    assert_eq!(site.standing(shill).await["strikes"][0]["auction"], "jar");
}

#[tokio::test]
async fn a_refund_undoes_an_orders_credit_and_a_lost_chargeback_is_a_strike_too() {
    let site = site_with_limit(LIMIT).await;
    let ann = &site.buyer("ann", Card::Success).await;
    for lot in ["a", "b", "c"] {
        site.sell(lot, ann).await;
    }
    assert_eq!(site.standing(ann).await["paid_orders"], 3);
    site.act("a", &site.seller, json!({"action": "refund"})).await;
    let standing = site.standing(ann).await;
    assert_eq!(
        (&standing["paid_orders"], &standing["established"]),
        (&json!(2), &json!(true))
    );
    let disputed = site.charges()[1].payment_intent.clone();
    for (status, paid_orders) in [(DisputeStatus::NeedsResponse, 2), (DisputeStatus::Lost, 1)] {
        site.stripe.set_dispute(&disputed, status).unwrap();
        site.deliver_webhooks().await;
        assert_eq!(site.standing(ann).await["paid_orders"], paid_orders);
    }
    let strikes = site.standing(ann).await["strikes"].take();
    assert_eq!((&strikes[0]["chargeback"], strikes.get(1)), (&json!(true), None));
}

#[tokio::test]
async fn a_tiny_order_earns_no_credit() {
    let site = site_with_limit(2 * LIMIT).await;
    let ann = &site.buyer("ann", Card::Success).await;
    site.sell("jar", ann).await;
    assert_eq!(site.order("jar").await["state"], "paid");
    assert_eq!(site.standing(ann).await["paid_orders"], 0);
}

#[tokio::test]
async fn unusual_shipping_is_charged_only_when_the_buyer_pays() {
    let site = site_with_limit(LIMIT).await;
    let (ann, show) = (&site.buyer("ann", Card::Success).await, site.show(&["a", "b"]).await);
    // The second lot's usual rate must not get the first one charged with it.
    for (lot, fee) in [("a", 5 * LIMIT), ("b", 0)] {
        let rate = json!({"currency": "KRW", "fee": fee, "additional_fee": 0});
        let settings = json!({"shipping": [rate], "payment_instructions": ""});
        site.ok(Method::PUT, "me/seller-settings", &site.seller, settings).await;
        site.skip(1_000).await;
        site.post(&format!("{show}/next"), &site.seller, json!({})).await;
        site.win(lot, ann).await;
        site.settle().await;
    }
    assert!(site.charges().is_empty());
    assert_eq!(site.standing(ann).await.get("failed_charges"), None);
    let paid = site
        .act("a", ann, json!({"action": "pay", "method": "saved_card"}))
        .await;
    assert_eq!(paid["state"], "paid");
}

#[tokio::test]
async fn an_account_with_the_sellers_card_cannot_bid_on_their_lots() {
    let site = site_with_limit(LIMIT).await;
    let (shill, seller) = (&site.edge.member("sam"), &site.seller);
    site.save_card(seller, 7).await;
    site.ok(Method::DELETE, "me/wallet/card", seller, json!({})).await;
    site.start_card_lot("running").await;
    site.save_card(shill, 7).await;
    site.start_card_lot("later").await;
    site.show(&["queued"]).await;
    let shill = &site.sign_in(shill).await;
    let admit = format!("auctions/later/bidders/{}", shill.id);
    site.send(Method::PUT, &admit, seller, json!({"status": "admitted"}))
        .await;
    for lot in ["running", "later"] {
        assert_eq!(site.refusal(lot, shill).await, "barred", "{lot}");
    }
    let pre_bid = site.send(Method::PUT, "auctions/queued/pre-bid", shill, json!({"amount": 2_000}));
    assert_eq!(pre_bid.await.1["code"], "barred");
}

#[tokio::test]
async fn a_card_carries_strikes_and_bans_to_a_new_account_and_is_forgotten_after_an_erasure() {
    let site = site_with_limit(LIMIT).await;
    let [old, new, staff] = &[
        site.edge.member("old"),
        site.edge.member("new"),
        site.edge.staff("olga", Rights::OPERATOR),
    ];
    site.save_card(old, 7).await;
    site.ok(Method::DELETE, "me/wallet/card", old, json!({})).await;
    site.sell("jar", old).await;
    site.act("jar", old, json!({"action": "cancel"})).await;
    site.save_card(new, 7).await;
    let shared = json!({"strikes": 1, "blocked": false});
    assert_eq!(site.standing(new).await["shared_card"], shared, "and no account's id");
    let record = site.get("admin/bidders/m-new", staff).await;
    assert_eq!(record["shared_card"]["accounts"], json!(["m-old"]));

    site.start_card_lot("cup").await;
    for (blocked, code) in [("fraud", "suspended"), ("", "low")] {
        site.ok(Method::PUT, "admin/users/m-old", staff, json!({"blocked": blocked}))
            .await;
        site.edge.fake.finish_jobs().await;
        assert_eq!(site.refusal("cup", &site.sign_in(new).await).await, code);
    }
    site.ok(Method::DELETE, "me", new, json!({})).await;
    assert_eq!(site.stored("card_holders"), [json!({"accounts": ["m-old", "m-new"]})]);
    site.skip(91 * DAY_MS).await;
    assert_eq!(site.stored("card_holders"), [json!({"accounts": ["m-old"]})]);
}

#[tokio::test]
async fn sharing_a_card_with_a_banned_account_drops_the_pre_bids() {
    let site = site_with_limit(LIMIT).await;
    let [cheat, early, late] = &["cheat", "early", "late"].map(|name| site.edge.member(name));
    let mut lot = item("jar");
    (lot["guests"], lot["bidder_level"]) = (json!(false), json!("account"));
    site.post("auctions", &site.seller, lot).await;
    let time = json!({"start_at_ms": 4_102_444_800_000_u64});
    site.post("auctions/jar/schedule", &site.seller, time).await;
    for who in [early, late] {
        site.ok(Method::PUT, "auctions/jar/pre-bid", who, json!({"amount": 2_000}))
            .await;
    }
    let has_pre_bid = async |who| site.get("auctions/jar/pre-bid", who).await["amount"] == 2_000;
    site.save_card(cheat, 7).await;
    site.save_card(early, 7).await;
    site.ok(Method::DELETE, "me/wallet/card", cheat, json!({})).await;
    assert!(has_pre_bid(early).await);

    let staff = &site.edge.staff("olga", Rights::OPERATOR);
    site.ok(Method::PUT, "admin/users/m-cheat", staff, json!({"blocked": "fraud"}))
        .await;
    site.edge.fake.finish_jobs().await;
    assert!(!has_pre_bid(early).await && has_pre_bid(late).await);
    site.save_card(late, 7).await;
    assert!(!has_pre_bid(late).await);
}

#[tokio::test]
async fn fee_rules_reach_the_terms_and_the_payout() {
    let site = site_with_limit(LIMIT).await;
    let (ann, staff) = (
        &site.buyer("ann", Card::Success).await,
        &site.edge.staff("olga", Rights::OPERATOR),
    );
    let mut settings = site.get("admin/site", staff).await;
    let won = json!({"currency": "KRW", "min_commission": 250, "processing_fixed": 40, "max_shipping": 2_000});
    settings["fees"] = json!({"processing_bps": 300, "currencies": [won]});
    site.ok(Method::PUT, "admin/site", staff, settings).await;
    site.skip(1_000).await;
    site.sell("jar", ann).await;
    let terms = site.get("auctions/jar/sale-terms", &site.seller).await;
    assert_eq!([&terms["processing_bps"], &terms["processing_fixed"]], [300, 40]);
    site.ship_and_confirm("jar", staff).await;
    site.skip(60 * DAY_MS).await;
    site.settle().await;
    assert_eq!(site.amounts(), [[3_000, 0, 3_000 - 250 - 90 - 40]]);
}

#[tokio::test]
async fn mark_refunded_cannot_refund_a_card_payment() {
    let site = site_with_limit(LIMIT).await;
    site.sell("jar", &site.buyer("ann", Card::Success).await).await;
    let staff = &site.edge.staff("olga", Rights::OPERATOR);
    for amount in [100, 4_000] {
        let refund = json!({"reference": "r", "amount": amount});
        let refused = site.send(Method::POST, "admin/orders/jar/mark-refunded", staff, refund);
        assert_eq!(refused.await.0, 409);
    }
    site.settle().await;
    assert_eq!(site.amounts(), [[4_000, 0, 0]]);
}
