//! The consistency check over HTTP. `commerce`'s simulation tests the invariants.

use super::column;
use auction::Rights;
use reqwest::Method;
use router_testkit::{harness::TestUser, shop::Shop, staff::audit_log};
use serde_json::{Value, json};

/// Reads all pages, and returns their violations as the `items` of one.
async fn violations(shop: &Shop, method: Method, route: &str, who: &TestUser) -> Value {
    let (mut items, mut cursor) = (Vec::new(), String::new());
    loop {
        let path = format!("admin/{route}?cursor={cursor}");
        let page = shop.ok(method.clone(), &path, who, Value::Null).await;
        items.extend(page["violations"].as_array().unwrap().iter().cloned());
        match page["next"].as_str() {
            Some(next) => cursor = next.into(),
            None => return json!({"items": items}),
        }
    }
}

#[tokio::test]
async fn an_auditor_finds_a_violation_and_an_operator_repairs_it() {
    let shop = Shop::new().await;
    let (ann, auditor) = (&shop.edge.member("ann"), &shop.staff(Rights::AUDITOR));
    shop.sell("jar", ann).await;
    shop.pay("jar", ann).await;
    shop.edge.fake.finish_jobs().await;
    let check = async || violations(&shop, Method::GET, "consistency", auditor).await;
    assert_eq!(check().await["items"], json!([]));

    let forgotten = json!({"orders": []});
    shop.edge.fake.put_record("bidder_paid_orders", &ann.id, "", &forgotten);
    let found = check().await;
    assert_eq!(column(&found, "code"), json!(["paid_order_missing"]));
    assert_eq!(column(&found, "outcome"), json!(["repairable"]));

    let operator = &shop.staff(Rights::OPERATOR);
    let repaired = violations(&shop, Method::POST, "consistency/repair", operator).await;
    assert_eq!(column(&repaired, "outcome"), json!(["repaired"]));
    assert_eq!(check().await["items"], json!([]));
    let entry = format!(
        "{}: Started to repair paid_order_missing of user {}: ",
        operator.id, ann.id
    );
    let log = audit_log(&shop.edge, "").await;
    assert!(log.iter().any(|logged| logged.starts_with(&entry)), "{log:?}");
}

#[tokio::test]
async fn a_check_refuses_a_bad_cursor() {
    let shop = Shop::new().await;
    let operator = shop.staff(Rights::OPERATOR);
    let (status, problem) = shop
        .send(Method::GET, "admin/consistency?cursor=x", &operator, Value::Null)
        .await;
    assert_eq!(status, 400, "{problem}");
    assert!(problem["detail"].as_str().unwrap().contains("cursor: "), "{problem}");
}
