//! A seller's balance, and what operators do to it.

use crate::site::{Books, DAY_MS};
use reqwest::Method;
use router_testkit::{harness::send_json, staff::audit_log};
use serde_json::{Value, json};

#[tokio::test]
async fn a_new_sellers_money_is_pending_then_held_by_staff_and_then_repays_a_debt() {
    let (site, stripe) = Books::with_cards().await;
    site.sell("jar").await;
    site.deliver("jar").await;
    assert_eq!(site.balance().await, [3_900, 0, 0, 0, 0]);
    assert_eq!(
        site.get("balance", &site.seller).await["new_seller_delay_ms"],
        7 * DAY_MS
    );

    site.decide("hold", None).await;
    site.decide("adjust", Some(-900)).await;
    site.skip(8 * DAY_MS).await;
    assert_eq!(site.balance().await, [0, 3_900, 0, 900, 0]);
    let own = site.get("balance", &site.seller).await;
    assert_eq!([&own["block"], &own["hold"]["reason"]], ["held", "=Ticket 7"]);
    assert_eq!(own["hold"].get("by"), None);
    let path = format!("balance?seller={}", site.seller.id);
    assert_eq!(site.get(&path, &site.auditor).await["hold"]["by"], "olga");
    assert_eq!(site.status_of(&path, &site.buyer).await, 403);
    assert!(stripe.books().charges[0].transfers.is_empty());

    site.decide("release", None).await;
    assert_eq!(site.balance().await, [0; 5]);
    assert_eq!(stripe.books().charges[0].transfers[0].movement.amount, 3_000);
    site.decide("end_delay", None).await;
    assert_eq!(site.get("balance", &site.seller).await["new_seller_delay_ms"], 0);

    let log = audit_log(&site.edge, "kind=action").await.join("\n");
    for action in [
        "Held the payouts of seller ID",
        "Adjusted the balance of seller ID by -900 minor units of KRW",
        "Released the payouts of seller ID",
        "Ended the payout delay of seller ID",
    ] {
        let entry = format!("olga: {}", action.replace("ID", &site.seller.id));
        assert!(log.lines().any(|line| line == entry), "{log}");
    }
}

#[tokio::test]
async fn a_refund_that_the_seller_cannot_fund_is_listed_as_stuck() {
    let (site, stripe) = Books::with_cards().await;
    site.decide("end_delay", None).await;
    site.sell("jar").await;
    site.deliver("jar").await;
    let account = stripe.books().connected_balances.into_keys().next().unwrap();
    stripe.perform(fake_stripe::Action::Withdraw { account }).unwrap();
    site.act("jar", &site.seller, json!({"action": "refund"})).await;
    let stuck = &site.get("balance", &site.seller).await["stuck_orders"];
    assert_eq!(stuck[0]["number"], site.get("orders/jar", &site.seller).await["number"]);

    site.act("jar", &site.operator, json!({"action": "advance_refund"}))
        .await;
    assert_eq!(site.get("balance", &site.seller).await["stuck_orders"], json!([]));
    assert_eq!(site.balance().await, [0, 0, 0, 3_900, 0]);
    site.decide("debt_paid", Some(3_900)).await;
    assert_eq!(site.balance().await, [0; 5]);
}

async fn try_action(site: &Books, path: &str, key: Option<&str>, body: &Value) -> (u16, String) {
    let mut request = site.edge.request(Method::POST, path, &site.operator).json(body);
    if let Some(key) = key {
        request = request.header("idempotency-key", key);
    }
    let (status, body) = send_json(request).await;
    (status.as_u16(), body["detail"].as_str().unwrap_or_default().into())
}

#[tokio::test]
async fn paid_commission_is_recorded_once_and_bad_requests_name_their_field() {
    let site = Books::direct().await;
    site.sell("jar").await;
    site.pay_directly("jar").await;
    assert_eq!(site.balance().await, [0, 0, 0, 0, 100]);
    let path = site.actions_path();
    let paid = json!({"action": "commission_paid", "reason": "Wire", "currency": "KRW", "amount": 40});
    for _ in 0..2 {
        assert_eq!(try_action(&site, &path, Some("a"), &paid).await.0, 200);
    }
    for (key, change, field) in [
        (None, json!({}), "Idempotency-Key"),
        (Some("a"), json!({"amount": 41}), "Idempotency-Key"),
        (Some("b"), json!({"amount": 61}), "amount"),
        (Some("b"), json!({"amount": -1}), "amount"),
        (Some("b"), json!({"amount": null}), "amount"),
        (Some("b"), json!({"action": "adjust", "amount": 0}), "amount"),
        (Some("b"), json!({"action": "adjust", "amount": i64::MIN}), "amount"),
        (Some("b"), json!({"action": "debt_paid"}), "amount"),
        (Some("b"), json!({"action": "adjust", "currency": "KRX"}), "currency"),
        (Some("b"), json!({"action": "hold"}), "currency"),
        (Some("b"), json!({"reason": " "}), "reason"),
    ] {
        let mut body = paid.clone();
        body.as_object_mut()
            .unwrap()
            .extend(change.as_object().unwrap().clone());
        let (status, detail) = try_action(&site, &path, key, &body).await;
        assert!(status == 422 && detail.starts_with(field), "{body}: {status} {detail}");
    }
    let mistyped = "admin/users/m-nobody/balance/actions";
    assert_eq!(try_action(&site, mistyped, Some("b"), &paid).await.0, 404);
    assert_eq!(site.balance().await, [0, 0, 0, 0, 60]);
}

#[tokio::test]
async fn a_release_does_not_waive_a_ban_that_its_operator_has_not_seen() {
    let (site, _stripe) = Books::with_cards().await;
    site.decide("hold", None).await;
    let balance = format!("balance?seller={}", site.seller.id);
    let shown = site.get(&balance, &site.operator).await;
    let account = format!("admin/users/{}", site.seller.id);
    site.edge
        .ok(Method::PUT, &account, &site.operator, json!({"blocked": "fraud"}))
        .await;
    site.settle().await;
    let current = site.get(&balance, &site.operator).await;
    for (read, status) in [(shown, 412), (current, 200)] {
        let request = site.edge.request(Method::POST, &site.actions_path(), &site.operator);
        let request = request.header("if-match", read["etag"].to_string());
        let release = json!({"action": "release", "reason": "Reviewed"});
        assert_eq!(send_json(request.json(&release)).await.0, status);
    }
}
