//! Problem reports, and the staff's queue.

use super::{column, deliver, post_with_key, record_count, resolve};
use auction::Rights;
use router::ports::Records as _;
use router_testkit::{harness::TestUser, shop::Shop};
use serde_json::{Value, json};

async fn report(shop: &Shop, who: &TestUser, key: &str, reason: &str) -> Value {
    let problem = json!({"reason": reason, "description": "It is cracked."});
    post_with_key(shop, "orders/jar/problems", who, key, problem).await
}

async fn queue(shop: &Shop, query: &str) -> Value {
    shop.edge.fake.finish_jobs().await;
    let auditor = shop.staff(Rights::AUDITOR);
    shop.get(&format!("admin/disputes{query}"), &auditor).await
}

#[tokio::test]
async fn a_report_and_its_dispute_commit_together_and_once() {
    let shop = Shop::new().await;
    let (seller, ann) = (&shop.seller, &shop.edge.member("ann"));
    shop.sell("jar", ann).await;
    assert_eq!(report(&shop, ann, "k", "damaged").await["code"], "wrong_phase");
    assert_eq!(record_count(&shop, "order_message"), 0);

    shop.pay("jar", ann).await;
    let first = report(&shop, ann, "k", "damaged").await;
    assert_eq!(shop.get("orders/jar", seller).await["state"], "disputed");
    // The seller's account of it is added, and does not replace the buyer's reason.
    assert_eq!(report(&shop, seller, "k", "other").await["number"], 2);
    let listed = &queue(&shop, "").await["items"];
    assert_eq!(listed.as_array().unwrap().len(), 1);
    assert_eq!(
        json!([
            listed[0]["reason"],
            listed[0]["opened_by"],
            listed[0]["amount"],
            listed[0]["lot"]["auction"]
        ]),
        json!(["damaged", "buyer", 4_000, "jar"])
    );

    resolve(&shop, "jar", &shop.staff(Rights::OPERATOR), false).await;
    assert_eq!(report(&shop, ann, "k", "damaged").await, first);
    assert_eq!(shop.get("orders/jar", seller).await["state"], "paid");
    shop.edge.fake.finish_jobs().await;
    assert_eq!(
        ["queued_dispute", "order_message"].map(|kind| record_count(&shop, kind)),
        [0, 2]
    );
}

#[tokio::test]
async fn the_queue_ends_up_with_exactly_the_open_disputes_however_late_its_jobs_run() {
    let shop = Shop::new().await;
    let (seller, ann, operator) = (&shop.seller, &shop.edge.member("ann"), &shop.staff(Rights::OPERATOR));
    for lot in ["jar", "cup", "pot"] {
        deliver(&shop, lot, ann).await;
    }
    shop.edge.fake.lead_records(false);
    for (lot, who) in [("jar", ann), ("cup", ann), ("pot", seller)] {
        shop.act(lot, who, "open_dispute", "disputed").await;
        shop.edge.fake.skip_wall_time(1);
    }
    resolve(&shop, "cup", operator, true).await;
    resolve(&shop, "jar", ann, false).await;
    report(&shop, ann, "k", "counterfeit").await;
    shop.edge.fake.lead_records(true);
    shop.edge.fake.finish_jobs().await;
    assert_eq!(record_count(&shop, "queued_dispute"), 2);

    let oldest = queue(&shop, "?limit=1").await;
    assert_eq!(column(&oldest, "opened_by"), json!(["seller"]));
    let rest = queue(&shop, &format!("?cursor={}", oldest["next"].as_str().unwrap())).await;
    assert_eq!(column(&rest, "reason"), json!(["counterfeit"]));
}

#[tokio::test]
async fn the_queue_recovers_from_a_restore_of_its_shard() {
    let shop = Shop::new().await;
    let ann = &shop.edge.member("ann");
    deliver(&shop, "jar", ann).await;
    report(&shop, ann, "k", "damaged").await;
    shop.edge.fake.finish_jobs().await;
    let entry = shop.edge.fake.led_records("queued_dispute").remove(0);
    let restore = |value: &Value| {
        shop.edge
            .fake
            .put_record("queued_dispute", "disputes", &entry.name, value);
    };
    let mut value: Value = serde_json::from_slice(&entry.value).unwrap();
    value["dispute"]["reason"] = Value::Null;
    restore(&value);
    shop.skip_days(1).await;
    assert_eq!(column(&queue(&shop, "").await, "reason"), json!(["damaged"]));

    resolve(&shop, "jar", ann, false).await;
    shop.edge.fake.finish_jobs().await;
    restore(&value);
    assert_eq!(queue(&shop, "").await["items"], json!([]));
    assert_eq!(record_count(&shop, "queued_dispute"), 0);
}
