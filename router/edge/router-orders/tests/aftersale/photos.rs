//! The photos of problem reports and messages: who can read them, their limits, and their erasure.

use super::{deliver, post_with_key, record_count, resolve};
use auction::Rights;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use reqwest::Method;
use router_testkit::{harness::TestUser, shop::Shop, staff::audit_log};
use serde_json::{Value, json};

/// A red 64 × 64 PNG.
const PNG: &str = concat!(
    "iVBORw0KGgoAAAANSUhEUgAAAEAAAABACAIAAAAlC+aJAAAAS0lEQVR42u3PQQkAAAgAsetfWiP4FgYrsKZeS0BAQEBAQEBAQEBA",
    "QEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEDgsqnc8OJg6Ln3AAAAAElFTkSuQmCC"
);

fn report(photos: &[&str]) -> Value {
    json!({"reason": "damaged", "description": "Cracked", "photos": photos})
}

async fn download(shop: &Shop, lot: &str, who: &TestUser) -> reqwest::Response {
    let url = shop.edge.url(&format!("/api/v1/orders/{lot}/photos/1"));
    shop.edge.http.get(url).bearer_auth(&who.token).send().await.unwrap()
}

#[tokio::test]
async fn a_reports_photos_are_private_stored_once_and_erased_after_the_dispute() {
    let shop = Shop::new().await;
    let (ann, bob, operator) = (
        &shop.edge.member("ann"),
        &shop.edge.member("bob"),
        &shop.staff(Rights::OPERATOR),
    );
    deliver(&shop, "jar", ann).await;
    shop.sell("cup", bob).await;
    let padded = STANDARD.encode([STANDARD.decode(PNG).unwrap(), b"GPS".repeat(100_000)].concat());
    for _ in 0..2 {
        let sent = post_with_key(&shop, "orders/jar/problems", ann, "k", report(&[&padded, PNG])).await;
        assert_eq!(sent["photos"], json!([1, 2]), "{sent}");
    }
    for who in [ann, &shop.seller, operator] {
        let response = download(&shop, "jar", who).await;
        assert_eq!(response.headers()["cache-control"], "no-store");
        let file = response.bytes().await.unwrap();
        assert!(file.starts_with(b"RIFF") && file.len() < 1_000, "{}", who.id);
    }
    let log = audit_log(&shop.edge, "kind=read").await;
    assert!(log.iter().any(|entry| entry.starts_with("olga")), "{log:?}");
    for (lot, who) in [("jar", bob), ("cup", bob), ("jar", &shop.staff(Rights::MODERATOR))] {
        assert_eq!(download(&shop, lot, who).await.status(), 404, "{lot} {}", who.id);
    }
    for (who, count) in [(ann, 2), (bob, 0)] {
        let export = shop.get("me/export", who).await;
        assert_eq!(export["order_photos"].as_array().unwrap().len(), count);
    }

    shop.ok(Method::DELETE, "me", ann, json!({})).await;
    shop.edge.fake.finish_jobs().await;
    assert_eq!(record_count(&shop, "order_photo"), 2);
    resolve(&shop, "jar", operator, false).await;
    assert_eq!(record_count(&shop, "order_photo"), 0);
}

#[tokio::test]
async fn a_report_with_a_refused_photo_changes_nothing() {
    let shop = Shop::new().await;
    let ann = &shop.edge.member("ann");
    deliver(&shop, "jar", ann).await;
    let svg = STANDARD.encode("<svg onload='alert(1)'/>");
    for (photos, cause) in [
        (vec![PNG, &svg], "photos[1]: must be a complete"),
        (vec![&PNG[..60]], "photos[0]: must be a complete"),
        (vec!["?"], "Base64"),
        (vec![PNG; 5], "at most 4"),
    ] {
        let refusal = shop.post("orders/jar/problems", ann, report(&photos)).await;
        assert!(refusal["detail"].as_str().unwrap().contains(cause), "{refusal}");
    }
    for kind in ["order_photo", "order_message", "open_dispute"] {
        assert_eq!(record_count(&shop, kind), 0, "{kind}");
    }
}

#[tokio::test]
async fn each_party_has_its_own_limit_and_photos_expire_with_the_thread() {
    let shop = Shop::new().await;
    let ann = &shop.edge.member("ann");
    deliver(&shop, "jar", ann).await;
    for (who, count, stored) in [
        (ann, 4, 4),
        (ann, 4, 8),
        (ann, 3, 11),
        (ann, 2, 11),
        (&shop.seller, 2, 13),
    ] {
        let message = json!({"text": "See", "photos": vec![PNG; count]});
        let response = shop.post("orders/jar/messages", who, message).await;
        assert_eq!(record_count(&shop, "order_photo"), stored, "{response}");
    }
    let message = json!({"text": "See", "photos": vec![PNG; 2]});
    let refusal = shop.post("orders/jar/messages", ann, message).await;
    assert_eq!(
        (&refusal["cause"], &refusal["limit"]),
        (&json!("too_many_photos"), &json!(12))
    );
    shop.skip_days(181).await;
    assert_eq!(record_count(&shop, "order_photo"), 0);
}
