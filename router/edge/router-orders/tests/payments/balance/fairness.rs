//! Late wins, victims, complaints, bought ratings, and what staff may do.

use super::{
    super::site::{CardSite, DAY_MS},
    immediate_policy, site_with,
};
use auction::{Currency, Rights};
use fake_stripe::{Card, DisputeStatus};
use reqwest::Method;
use router_testkit::{
    fake::Fake,
    harness::{TestUser, options},
    shop::address,
};
use serde_json::{Value, json};

const KRW: Currency = Currency(*b"KRW");

async fn sold(lots: &[&str]) -> (CardSite, TestUser) {
    let site = site_with(immediate_policy()).await;
    let ann = site.buyer("ann", Card::Success).await;
    for lot in lots {
        site.sell(lot, &ann).await;
    }
    (site, ann)
}

async fn strikes(site: &CardSite, who: &TestUser) -> usize {
    site.settle().await;
    site.get("me/bidding", who).await["strikes"].as_array().unwrap().len()
}

async fn change_balance(site: &CardSite, who: &TestUser, mut action: Value) -> (u16, Value) {
    action["reason"] = json!("Reviewed");
    let path = format!("admin/users/{}/balance/actions", site.seller.id);
    site.send(Method::POST, &path, who, action).await
}

#[tokio::test]
async fn a_late_win_restores_the_sale_and_removes_the_strike() {
    let (site, ann) = sold(&["jar"]).await;
    site.ship_and_confirm("jar", &ann).await;
    site.settle().await;
    site.charge_back(DisputeStatus::NeedsResponse).await;
    site.charge_back(DisputeStatus::Lost).await;
    assert_eq!(strikes(&site, &ann).await, 1);
    let owed = site.balance("owed").await.as_u64().unwrap();
    site.charge_back(DisputeStatus::Won).await;
    assert_eq!(strikes(&site, &ann).await, 0);
    assert_eq!(site.order("jar").await["state"], "delivered");
    assert_eq!(site.balance("owed").await, owed - 3_900);
    assert_eq!(site.check_books().await, [""; 0]);
    assert!(site.charges()[0].refunds.is_empty());
}

#[tokio::test]
async fn a_banned_sellers_buyers_get_their_money_back_without_a_strike() {
    let (site, ann) = sold(&["charged-back", "canceled", "waiting", "delivered"]).await;
    site.ship_and_confirm("delivered", &ann).await;
    let cancel = json!({"action": "cancel"});
    assert_eq!(site.try_act("canceled", &ann, cancel.clone()).await, 409);
    let account = format!("admin/users/{}", site.seller.id);
    site.ok(Method::PUT, &account, &site.operator(), json!({"blocked": "fraud"}))
        .await;
    site.settle().await;
    site.charge_back(DisputeStatus::NeedsResponse).await;
    let page = site.get("orders/canceled", &ann).await;
    assert!(page["available_actions"].as_array().unwrap().contains(&json!("cancel")));
    assert_eq!(
        site.act("canceled", &ann, cancel).await["cancel_reason"],
        "seller_unavailable"
    );
    for _ in 0..2 {
        site.decide("refund_unshipped").await;
        site.settle().await;
    }
    site.charge_back(DisputeStatus::Lost).await;
    assert_eq!(strikes(&site, &ann).await, 0);
    let refunded: Vec<u64> = site.amounts().iter().map(|amounts| amounts[1]).collect();
    assert_eq!(refunded, [0, 4_000, 4_000, 0]);
}

#[tokio::test]
async fn a_seller_settles_a_complaint_in_full_or_in_part() {
    let (site, ann) = sold(&["full", "part"]).await;
    for lot in ["full", "part"] {
        site.act(lot, &ann, json!({"action": "open_dispute"})).await;
    }
    site.act("full", &site.seller, json!({"action": "refund"})).await;
    let offer = json!({"action": "offer_refund", "amount": 300});
    assert_eq!(site.act("part", &site.seller, offer).await["refund_offer"], 300);
    let accept = json!({"action": "accept_refund", "amount": 300});
    let statuses = tokio::join!(
        site.try_act("part", &ann, accept.clone()),
        site.try_act("part", &ann, accept)
    );
    assert!(matches!(statuses, (200, 409) | (409, 200)), "{statuses:?}");
    site.settle().await;
    assert_eq!(site.amounts(), [[4_000, 4_000, 0], [4_000, 300, 0]]);
    assert!(site.stored("queued_dispute").is_empty());
}

#[tokio::test]
async fn an_operator_releases_a_payout_that_an_inquiry_holds() {
    let (site, ann) = sold(&["jar"]).await;
    site.charge_back(DisputeStatus::WarningNeedsResponse).await;
    site.ship_and_confirm("jar", &ann).await;
    assert_eq!(site.order("jar").await["payout"]["status"], "held");
    let release = json!({"action": "release_payout"});
    assert_eq!(site.try_act("jar", &site.seller, release.clone()).await, 403);
    site.act("jar", &site.operator(), release).await;
    site.settle().await;
    assert_eq!(site.order("jar").await["payout"]["status"], "paid");
}

#[tokio::test]
async fn ratings_count_once_per_card_and_only_from_the_minimum_price() {
    // A lot's price of 1,000 is 2% of the first limit.
    for (limit, counted) in [(50_000, 2), (100_000, 0)] {
        let mut options = options();
        options.bidders.new_bidder_limits = vec![(KRW, limit)];
        let site = CardSite::over(Fake::new(), options).await;
        site.onboard_seller().await;
        for (lot, card_number) in [("a", 7), ("b", 7), ("c", 8)] {
            let guest = site.edge.guest("bidder").await;
            site.sell(lot, &guest).await;
            site.ok(
                Method::PUT,
                &format!("orders/{lot}/checkout"),
                &guest,
                json!({"address": address()}),
            )
            .await;
            let page = site.payment_page(lot, &guest).await;
            site.stripe
                .submit_page_with_number(&page, Card::Success, card_number)
                .unwrap();
            site.deliver_webhooks().await;
            site.ship_and_confirm(lot, &guest).await;
            site.ok(
                Method::PUT,
                &format!("orders/{lot}/rating"),
                &guest,
                json!({"stars": 5}),
            )
            .await;
        }
        site.skip(DAY_MS).await;
        let path = format!("sellers/{}/reputation", site.seller.id);
        assert_eq!(site.get(&path, &site.seller).await["rating_count"], counted);
    }
}

#[tokio::test]
async fn credits_beyond_the_allowance_wait_for_an_approval() {
    let mut policy = immediate_policy();
    policy.limits_mut(KRW).staff_credit = 1_000;
    let site = site_with(policy).await;
    let otto = site.operator();
    let olga = site.edge.staff("olga", Rights::OPERATOR);
    let money = |action: &str, amount: i64| json!({"action": action, "currency": "KRW", "amount": amount});
    let mut balance = Value::Null;
    for (action, amount) in [
        ("adjust", -10_000),
        ("adjust", 600),
        ("adjust", 500),
        ("debt_paid", 700),
        ("adjust", 2_000),
    ] {
        balance = change_balance(&site, &otto, money(action, amount)).await.1;
    }
    assert_eq!(site.balance("owed").await, 9_400);
    let log = router_testkit::staff::audit_log(&site.edge, "kind=action").await;
    let waiting = log.iter().filter(|entry| entry.ends_with("[outcome: awaits_approval]"));
    assert_eq!(waiting.count(), 3, "{log:?}");
    assert_eq!(change_balance(&site, &otto, money("debt_paid", 9_400)).await.0, 422);
    assert_eq!(site.get("balance", &site.seller).await.get("pending_credits"), None);
    for (who, action, position, status) in [
        (&otto, "approve_credit", 0_usize, 403),
        (&olga, "approve_credit", 0, 200),
        (&olga, "approve_credit", 0, 422),
        (&otto, "cancel_credit", 2, 200),
    ] {
        let request = json!({"action": action, "credit": balance["pending_credits"][position]["id"]});
        assert_eq!(change_balance(&site, who, request).await.0, status, "{action}");
    }
    assert_eq!(site.balance("owed").await, 8_900);
    site.skip(DAY_MS + 1_000).await;
    assert_eq!(site.balance("owed").await, 8_900, "no credit posts by itself");
    let listed = site.get("admin/exposures", &olga).await["items"][0]["waits"][0].take();
    assert_eq!(
        json!([listed["step"], listed["amount"]]),
        json!(["approve_credit", 700])
    );
    let own = json!({"action": "approve_credit", "credit": balance["pending_credits"][1]["id"]});
    assert_eq!(change_balance(&site, &otto, own).await.0, 200);
    assert_eq!(site.balance("owed").await, 8_200);
    change_balance(&site, &otto, money("adjust", 1_000)).await;
    assert_eq!(site.balance("owed").await, 7_200);
}

#[tokio::test]
async fn staff_cannot_act_for_a_guest_whom_they_have_claimed() {
    let site = site_with(immediate_policy()).await;
    let account = site.edge.member("olga");
    let seller = site.edge.guest("seller").await;
    let buyer = site.edge.guest("bidder").await;
    site.edge.live(&seller, "sold").await;
    site.win("sold", &site.edge.member("ann")).await;
    site.sell("bought", &buyer).await;
    for guest in [&seller, &buyer] {
        site.post("me/guests", &account, json!({"token": guest.token})).await;
    }
    let olga = site.promote(&account).await;
    let payment = json!({"reference": "r", "amount": 1});
    let credit = json!({"action": "adjust", "currency": "KRW", "amount": 1, "reason": "Mine"});
    let mut requests = vec![
        (
            Method::POST,
            format!("admin/users/{}/balance/actions", seller.id),
            credit,
        ),
        (Method::DELETE, format!("admin/bidders/{}/strikes", buyer.id), json!({})),
    ];
    for route in ["mark-paid", "mark-refunded"] {
        requests.push((Method::POST, format!("admin/orders/bought/{route}"), payment.clone()));
    }
    let decision = json!({"action": "resolve_dispute", "refund": true});
    requests.push((Method::POST, "orders/bought/actions".into(), decision));
    for (method, path, body) in requests {
        let (status, problem) = site.send(method, &path, &olga, body).await;
        assert!(
            status == 403 && problem.to_string().contains("a party"),
            "{path}: {problem}"
        );
    }
}

#[tokio::test]
async fn an_operator_cannot_split_a_credit_across_sellers() {
    let mut policy = immediate_policy();
    policy.limits_mut(KRW).staff_credit = 1_000;
    let site = site_with(policy).await;
    let credit = async |who: &TestUser, name: &str| {
        let path = format!("admin/users/{}/balance/actions", site.edge.member(name).id);
        let action = json!({"action": "adjust", "currency": "KRW", "amount": 600, "reason": "Goodwill"});
        let balance = site.post(&path, who, action).await;
        balance["pending_credits"].as_array().map_or(0, Vec::len)
    };
    let otto = site.operator();
    let waiting = tokio::join!(credit(&otto, "ann"), credit(&otto, "bob"));
    assert!(matches!(waiting, (0, 1) | (1, 0)), "{waiting:?}");
    let olga = site.edge.staff("olga", Rights::OPERATOR);
    assert_eq!(credit(&olga, "cat").await, 0);
    site.skip(DAY_MS + 1_000).await;
    assert_eq!(credit(&otto, "dan").await, 0);
}

#[tokio::test]
async fn an_operator_who_sells_records_payments_and_concedes_disputes() {
    let (site, ann) = sold(&["disputed"]).await;
    let owner = site.promote(&site.seller).await;
    site.sell("wired", &site.edge.member("bob")).await;
    for (route, state) in [("mark-paid", "paid"), ("mark-refunded", "refunded")] {
        let payment = json!({"reference": route, "amount": 4_000});
        site.post(&format!("admin/orders/wired/{route}"), &owner, payment).await;
        assert_eq!(site.order("wired").await["state"], state);
    }
    site.act("disputed", &ann, json!({"action": "open_dispute"})).await;
    for (refund, status) in [(false, 403), (true, 200)] {
        let decision = json!({"action": "resolve_dispute", "refund": refund});
        assert_eq!(site.try_act("disputed", &owner, decision).await, status);
    }
}

#[tokio::test]
async fn a_delivery_that_a_banned_seller_has_confirmed_gives_their_buyer_no_strike() {
    let (site, ann) = sold(&["jar"]).await;
    site.ship_and_confirm("jar", &site.seller).await;
    let account = format!("admin/users/{}", site.seller.id);
    site.ok(Method::PUT, &account, &site.operator(), json!({"blocked": "fraud"}))
        .await;
    site.settle().await;
    site.charge_back(DisputeStatus::NeedsResponse).await;
    site.charge_back(DisputeStatus::Lost).await;
    assert_eq!(strikes(&site, &ann).await, 0);
    assert_eq!(site.get("orders/jar", &ann).await["chargeback"], "lost");
}

#[tokio::test]
async fn a_sellers_ban_removes_the_strike_for_an_earlier_chargeback() {
    for is_confirmed in [false, true] {
        let (site, ann) = sold(&["jar"]).await;
        if is_confirmed {
            site.ship_and_confirm("jar", &site.seller).await;
        }
        site.charge_back(DisputeStatus::NeedsResponse).await;
        site.charge_back(DisputeStatus::Lost).await;
        assert_eq!(strikes(&site, &ann).await, 1);
        let account = format!("admin/users/{}", site.seller.id);
        site.ok(Method::PUT, &account, &site.operator(), json!({"blocked": "fraud"}))
            .await;
        assert_eq!(strikes(&site, &ann).await, 0);
    }
}

#[tokio::test]
async fn a_complaint_excuses_a_chargeback_unless_staff_have_rejected_it() {
    for is_rejected in [false, true] {
        let (site, ann) = sold(&["jar"]).await;
        site.ship_and_confirm("jar", &site.seller).await;
        site.act("jar", &ann, json!({"action": "open_dispute"})).await;
        if is_rejected {
            let decision = json!({"action": "resolve_dispute", "refund": false});
            site.act("jar", &site.operator(), decision).await;
        }
        site.charge_back(DisputeStatus::NeedsResponse).await;
        site.charge_back(DisputeStatus::Lost).await;
        assert_eq!(strikes(&site, &ann).await, usize::from(is_rejected));
    }
}
