//! The export, erasure and retention of messages and comments.

use super::{column, deliver, record_count, resolve, write};
use auction::Rights;
use reqwest::Method;
use router::ports::Records as _;
use router_testkit::shop::Shop;
use serde_json::json;

const SECRET: &str = "door code 4711";

fn is_stored(shop: &Shop) -> bool {
    let kinds = [
        "order_message",
        "order_thread",
        "order_rating",
        "open_dispute",
        "queued_dispute",
        "unread_thread",
        "job",
    ];
    let mut records = kinds.into_iter().flat_map(|kind| shop.edge.fake.led_records(kind));
    records.any(|record| String::from_utf8_lossy(&record.value).contains(SECRET))
}

#[tokio::test]
async fn both_parties_export_the_thread_and_the_buyers_erasure_removes_it() {
    let mut shop = Shop::new().await;
    shop.seller = shop.edge.seller("sue");
    let (seller, ann, bob) = (&shop.seller, &shop.edge.member("ann"), &shop.edge.member("bob"));
    deliver(&shop, "jar", ann).await;
    shop.sell("cup", bob).await;
    write(&shop, "cup", bob, "Hello").await;
    write(&shop, "jar", ann, SECRET).await;
    write(&shop, "jar", seller, &format!("Was that {SECRET}?")).await;
    shop.ok(
        Method::PUT,
        "orders/jar/rating",
        ann,
        json!({"stars": 2, "comment": SECRET}),
    )
    .await;
    for (who, messages, ratings) in [(ann, 2, 1), (bob, 1, 0), (seller, 3, 0)] {
        let export = shop.get("me/export", who).await;
        let lengths = ["order_messages", "ratings"].map(|list| export[list].as_array().unwrap().len());
        assert_eq!(lengths, [messages, ratings], "{}", who.id);
    }

    shop.erase(ann).await;
    assert!(!is_stored(&shop));
    assert_eq!(
        column(&shop.get("orders/cup/messages", bob).await, "text"),
        json!(["Hello"])
    );
    assert_eq!(record_count(&shop, "unread_thread"), 1);
    assert_eq!(
        column(&shop.get("sellers/m-sue/ratings", bob).await, "stars"),
        json!([2])
    );
}

#[tokio::test]
async fn a_sellers_erasure_removes_the_threads_but_does_not_clear_the_ratings() {
    let mut shop = Shop::new().await;
    shop.seller = shop.edge.seller("sue");
    let ann = &shop.edge.member("ann");
    deliver(&shop, "jar", ann).await;
    write(&shop, "jar", &shop.seller, SECRET).await;
    shop.ok(Method::PUT, "orders/jar/rating", ann, json!({"stars": 1}))
        .await;
    shop.edge.fake.finish_jobs().await;
    shop.erase(&shop.seller).await;
    assert!(!is_stored(&shop));
    assert_eq!(shop.get("me/unread-orders", ann).await["items"], json!([]));
    assert_eq!(shop.edge.get("/api/v1/sellers/m-sue/ratings").await.0, 404);
    shop.edge.seller("sue");
    shop.ok(Method::PUT, "orders/jar/rating", ann, json!({"stars": 1}))
        .await;
    assert_eq!(shop.get("sellers/m-sue/reputation", ann).await["rating_count"], 1);
}

#[tokio::test]
async fn a_buyer_cannot_erase_the_evidence_of_an_open_dispute() {
    let shop = Shop::new().await;
    let ann = &shop.edge.member("ann");
    deliver(&shop, "jar", ann).await;
    let problem = json!({"reason": "not_received", "description": SECRET});
    shop.ok(Method::POST, "orders/jar/problems", ann, problem).await;
    shop.erase(ann).await;
    assert!(is_stored(&shop));
    resolve(&shop, "jar", &shop.staff(Rights::OPERATOR), false).await;
    assert!(!is_stored(&shop));
}

#[tokio::test]
async fn a_thread_expires_after_its_last_message_unless_it_is_disputed() {
    let shop = Shop::new().await;
    let ann = &shop.edge.member("ann");
    for lot in ["quiet", "active", "disputed"] {
        deliver(&shop, lot, ann).await;
        write(&shop, lot, ann, SECRET).await;
    }
    shop.act("disputed", ann, "open_dispute", "disputed").await;
    shop.skip_days(100).await;
    write(&shop, "active", &shop.seller, "Thanks").await;
    shop.skip_days(81).await;
    for (lot, count) in [("quiet", 0), ("active", 2), ("disputed", 1)] {
        let summary = shop.get(&format!("orders/{lot}/after-sale"), ann).await;
        assert_eq!(summary["message_count"], count, "{lot}");
    }
    resolve(&shop, "disputed", ann, false).await;
    shop.skip_days(100).await;
    for kind in ["order_message", "order_thread", "retained_thread", "unread_thread"] {
        assert_eq!(record_count(&shop, kind), 0, "{kind}");
    }
}
