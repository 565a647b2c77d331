//! What the previous release's page and edges send during a rolling upgrade.

use reqwest::Method;
use router_testkit::{
    harness::{TestEdge, TestUser},
    shop::{Shop, address},
};
use serde_json::{Value, json};

/// Has the leader apply an action of the order model, in the encoding in which the previous release's edge forwards it.
pub(crate) async fn forward(edge: &TestEdge, seller: &TestUser, lot: &str, who: &TestUser, action: Value) -> Value {
    let access = json!({"seller": seller.id, "target": {"auction": lot, "offer": null},
        "caller": {"id": who.id, "is_operator": false}, "party_ids": [who.id]});
    let input = json!({"access": access, "action": action, "request_id": format!("{lot} {action}")});
    let request = json!({"name": "order.apply", "input": input, "accepts_causes": true});
    serde_json::from_slice(&edge.edge.run_operation(request.to_string().into()).await).unwrap()
}

fn pay_step() -> Value {
    json!({"pay_without_checkout": {"method": ""}})
}

#[tokio::test]
async fn the_page_reads_the_stage_and_status_of_each_state() {
    let shop = Shop::new().await;
    let (seller, ann, bob) = (&shop.seller, &shop.edge.member("ann"), &shop.edge.member("bob"));
    shop.sell_over("jar", ann, bob).await;
    shop.check_out("jar", ann).await;
    for (who, action, state, stage, status) in [
        (ann, "report_payment", "payment_reported", "open", "payment_reported"),
        (seller, "confirm_payment", "paid", "held", "paid"),
        (seller, "ship", "shipped", "held", "shipped"),
        (ann, "confirm_delivery", "delivered", "settled", "delivered"),
        (ann, "open_dispute", "disputed", "settled", "delivered"),
        (seller, "refund", "refund_due", "free", "canceled"),
    ] {
        let order = shop.act("jar", who, action, state).await;
        assert_eq!([&order["status"], &order["lots"][0]["status"]], [status; 2], "{action}");
        let card = shop.get("auctions/jar/order", ann).await;
        let shown = ["auction", "seller", "to", "amount", "currency", "offer", "stage"].map(|field| &card[field]);
        assert_eq!(json!(shown), json!(["jar", seller.id, ann.id, 1_100, "KRW", 1, stage]));
        assert_eq!(card["due_ms"].is_u64(), stage == "open", "{action}");
    }
    let step = json!({"step": "offer"});
    assert_eq!(shop.send(Method::POST, "auctions/jar/order", seller, step).await.0, 405);
}

#[tokio::test]
async fn a_forwarded_pay_step_only_reports_a_direct_payment() {
    let shop = Shop::new().await;
    let (seller, ann) = (&shop.seller, &shop.edge.member("ann"));
    shop.sell("jar", ann).await;
    forward(&shop.edge, seller, "jar", ann, pay_step()).await;
    assert_eq!(shop.get("orders/jar", seller).await["state"], "payment_reported");
    assert_eq!(shop.get("auctions/jar/order", seller).await["stage"], "open");
    shop.act("jar", seller, "confirm_payment", "paid").await;
    shop.act("jar", seller, "ship", "shipped").await;
}

#[tokio::test]
async fn settling_one_lot_confirms_no_other() {
    let shop = Shop::new().await;
    let (seller, ann) = (&shop.seller, &shop.edge.member("ann"));
    shop.sell_in_show(&[("a", ann), ("b", ann)]).await;
    let both = json!({"address": address(), "lots": ["b"]});
    shop.ok(Method::PUT, "orders/a/checkout", ann, both).await;
    forward(&shop.edge, seller, "a", ann, pay_step()).await;
    forward(&shop.edge, seller, "a", seller, json!("settle")).await;
    assert_eq!(shop.get("orders/a", seller).await["state"], "delivered");
    let other = shop.get("orders/b", seller).await;
    assert_eq!(
        json!([other["state"], other["amount_due"]]),
        json!(["payment_reported", 1_500])
    );
}

#[tokio::test]
async fn forwarded_steps_move_a_deadline_and_end_a_sale() {
    let shop = Shop::new().await;
    let (seller, ann) = (&shop.seller, &shop.edge.member("ann"));
    for lot in ["jar", "cup"] {
        shop.sell(lot, ann).await;
    }
    let due_ms = async || shop.get("orders/jar", ann).await["due_ms"].as_u64().unwrap();
    let (before_ms, one_hour) = (due_ms().await, json!({"set_deadline": {"for_ms": 3_600_000}}));
    forward(&shop.edge, seller, "jar", seller, one_hour).await;
    assert!(due_ms().await < before_ms);
    forward(&shop.edge, seller, "jar", ann, json!("decline")).await;
    assert_eq!(shop.get("orders/jar", ann).await["state"], "canceled");

    shop.pay("cup", ann).await;
    forward(&shop.edge, seller, "cup", seller, json!("refund")).await;
    assert_eq!(shop.get("orders/cup", ann).await["state"], "refund_due");
}
