//! What a seller and the site owe each other after direct payments. The commission on a lot is 100.

use super::{column, deliver};
use auction::Rights;
use reqwest::Method;
use router_testkit::{harness::site_options, shop::Shop};
use serde_json::{Value, json};

async fn shop(commission_bps: u32) -> Shop {
    let mut options = site_options();
    options.orders.commission_bps = commission_bps;
    let shop = Shop::with(options).await.with_registered_seller();
    shop.save_seller_settings().await;
    shop
}

async fn record(shop: &Shop, action: &str) {
    let path = format!("/api/v1/admin/users/{}/balance/actions", shop.seller.id);
    let request = shop.edge.http.post(shop.edge.url(&path));
    let request = request.bearer_auth(&shop.staff(Rights::OPERATOR).token);
    let body = json!({"action": action, "currency": "KRW", "amount": 100, "reason": "Bank transfer"});
    let response = request
        .header("idempotency-key", action)
        .json(&body)
        .send()
        .await
        .unwrap();
    assert_eq!(response.status(), 200);
    shop.skip(0).await;
}

async fn net(shop: &Shop) -> Value {
    shop.get("balance", &shop.seller).await["currencies"][0]["net"].take()
}

async fn assert_not_erasable(shop: &Shop, cause: &str) {
    let (status, problem) = shop.send(Method::DELETE, "me", &shop.seller, json!({})).await;
    assert!(status == 409 && problem.to_string().contains(cause), "{problem}");
}

#[tokio::test]
async fn the_balance_and_erasure_follow_commission_in_both_directions() {
    let shop = shop(1_000).await;
    let operator = shop.staff(Rights::OPERATOR);
    deliver(&shop, "jar", &shop.edge.member("ann")).await;
    assert_eq!(net(&shop).await, -100);
    assert_not_erasable(&shop, "debt").await;
    record(&shop, "commission_paid").await;
    assert_eq!(net(&shop).await, 0);

    for action in ["refund", "confirm_refund"] {
        let request = json!({"action": action});
        shop.ok(Method::POST, "orders/jar/actions", &shop.seller, request).await;
    }
    shop.skip(0).await;
    assert_eq!(net(&shop).await, 100);
    assert_not_erasable(&shop, "balance").await;
    let listed = column(&shop.get("admin/exposures", &operator).await, "waits");
    assert_eq!(
        json!([listed[0][0]["step"], listed[0][0]["amount"]]),
        json!(["pay_by_hand", 100])
    );
    assert_eq!(shop.get("admin/queues", &operator).await["exposures"], 1);

    record(&shop, "paid_by_hand").await;
    assert_eq!(net(&shop).await, 0);
    assert_eq!(shop.get("admin/queues", &operator).await["exposures"], 0);
    shop.erase(&shop.seller).await;
}

#[tokio::test]
async fn a_seller_stays_while_their_buyer_can_withdraw() {
    let shop = shop(0).await;
    super::returns::set_period(&shop, 7, false).await;
    deliver(&shop, "jar", &shop.edge.member("ann")).await;
    assert_not_erasable(&shop, "withdraw").await;
    shop.skip_days(9).await;
    shop.erase(&shop.seller).await;
}

#[tokio::test]
async fn operators_are_told_once_when_a_queue_stops_being_empty() {
    let shop = shop(0).await;
    let operator = shop.edge.member("kim");
    let path = format!("admin/users/{}", operator.id);
    let roles = json!({"roles": ["operator"]});
    shop.ok(Method::PUT, &path, &shop.staff(Rights::OPERATOR), roles).await;
    let ann = shop.edge.member("ann");
    let mut inboxes = Vec::new();
    for name in ["bob", "cat"] {
        let report = json!({"kind": "user", "id": shop.edge.member(name).id, "reason": "spam", "note": ""});
        shop.ok(Method::POST, "reports", &ann, report).await;
        shop.skip(1_000).await;
        inboxes.push(shop.get("me/activity", &operator).await);
    }
    assert_eq!(column(&inboxes[0], "kind"), json!(["work_queued"]));
    assert_eq!(column(&inboxes[0], "path"), json!(["/staff?tab=reports"]));
    assert_eq!(inboxes[0], inboxes[1]);
}

#[tokio::test]
async fn a_large_credit_waits_for_an_approval() {
    let mut options = site_options();
    options.orders.balance_policy = Some(commerce::balance_policy::BalancePolicy::default());
    let shop = Shop::with(options).await.with_registered_seller();
    let operator = shop.staff(Rights::OPERATOR);
    let path = format!("/api/v1/admin/users/{}/balance/actions", shop.seller.id);
    let request = shop.edge.http.post(shop.edge.url(&path)).bearer_auth(&operator.token);
    let body = json!({"action": "adjust", "currency": "KRW", "amount": 9_000_000, "reason": "Goodwill"});
    let response = request.header("idempotency-key", "k").json(&body).send().await.unwrap();
    assert_eq!(response.status(), 200);
    shop.skip(0).await;
    let listed = column(&shop.get("admin/exposures", &operator).await, "waits");
    assert_eq!(listed[0][0]["step"], "approve_credit", "{listed}");
    assert_eq!(listed[0][1], Value::Null);
}
