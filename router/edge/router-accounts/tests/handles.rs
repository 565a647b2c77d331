//! A handle has one owner, even after an interrupted claim.

use auction::Id;
use marketplace::account::{AccountOp, LinkOp};
use reqwest::Method;
use router_testkit::harness::{TestEdge, TestUser};
use serde_json::{Value, json};

async fn take(kit: &TestEdge, who: &TestUser, handle: Value) -> (u16, Value) {
    let body = json!({ "handle": handle });
    let (status, response) = kit.call(Method::PUT, "/api/v1/me/handle", Some(who), body).await;
    (
        status.as_u16(),
        response[if status.is_success() { "handle" } else { "code" }].clone(),
    )
}

async fn owner(kit: &TestEdge, handle: &str) -> Value {
    kit.get(&format!("/api/v1/handles/{handle}")).await.1["id"].clone()
}

#[tokio::test]
async fn a_handle_has_one_owner() {
    let kit = TestEdge::new().await;
    let (ann, eve) = (kit.member("ann"), kit.member("eve"));
    for wrong in ["An", "ann!", "1ann", "a-b-c", "a23456789012345678901", ""] {
        assert_eq!(
            take(&kit, &ann, json!(wrong)).await,
            (422, json!("invalid")),
            "{wrong:?}"
        );
    }
    let taken = (409, json!("handle_taken"));
    assert_eq!(take(&kit, &ann, json!("support")).await, taken);
    assert_eq!(take(&kit, &ann, json!("tea_bowl")).await, (200, json!("tea_bowl")));
    assert_eq!(take(&kit, &eve, json!("tea_bowl")).await, taken);
    assert_eq!(owner(&kit, "tea_bowl").await, json!("m-ann"));
    // Claiming another handle releases the first.
    assert_eq!(take(&kit, &ann, json!("teapot")).await, (200, json!("teapot")));
    assert_eq!(owner(&kit, "tea_bowl").await, Value::Null);
    assert_eq!(take(&kit, &eve, json!("tea_bowl")).await, (200, json!("tea_bowl")));
    assert_eq!(take(&kit, &eve, Value::Null).await, (200, Value::Null));
    // So does deleting the account.
    assert_eq!(
        kit.call(Method::DELETE, "/api/v1/me", Some(&ann), json!({})).await.0,
        204
    );
    assert_eq!(take(&kit, &eve, json!("teapot")).await, (200, json!("teapot")));
    assert_eq!(owner(&kit, "teapot").await, json!("m-eve"));
}

#[tokio::test]
async fn an_old_unfinished_claim_does_not_block_a_handle() {
    let kit = TestEdge::new().await;
    let (ann, eve) = (kit.member("ann"), kit.member("eve"));
    let place = Id::parse("h-teapot").unwrap();
    let lead = LinkOp::SetAlias {
        to: Id::parse(&ann.id),
        from: None,
    };
    kit.fake.accounts.apply(&place, AccountOp::Link(lead)).unwrap();
    assert_eq!(
        owner(&kit, "teapot").await,
        Value::Null,
        "the account does not point back"
    );
    assert_eq!(take(&kit, &eve, json!("teapot")).await, (200, json!("teapot")));
    assert_eq!(take(&kit, &ann, json!("teapot")).await, (409, json!("handle_taken")));
}
