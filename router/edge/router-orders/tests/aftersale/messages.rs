//! Who can read and write a thread, paging, limits and unread state.

use super::{column, post_with_key, write};
use auction::Rights;
use reqwest::Method;
use router::ports::Records as _;
use router_testkit::{shop::Shop, staff::audit_log};
use serde_json::{Value, json};

#[tokio::test]
async fn the_lots_of_an_order_share_a_thread_that_pages_without_reaching_another() {
    let shop = Shop::new().await;
    let (seller, ann, bob) = (&shop.seller, &shop.edge.member("ann"), &shop.edge.member("bob"));
    shop.sell_in_show(&[("c", bob), ("a", ann), ("b", ann)]).await;
    for (lot, who, text) in [
        ("c", bob, "mine"),
        ("a", ann, "one"),
        ("b", seller, "two"),
        ("b", ann, "three"),
    ] {
        write(&shop, lot, who, text).await;
    }
    let newest = shop.get("orders/a/messages?limit=2", ann).await;
    assert_eq!(column(&newest, "text"), json!(["three", "two"]));
    assert_eq!(column(&newest, "by"), json!(["buyer", "seller"]));
    let path = format!("orders/b/messages?cursor={}", newest["next"].as_str().unwrap());
    let oldest = shop.get(&path, ann).await;
    assert_eq!(
        (column(&oldest, "text"), &oldest["next"]),
        (json!(["one"]), &Value::Null)
    );
    for cursor in [0, 1] {
        let page = shop.get(&format!("orders/a/messages?cursor={cursor}"), ann).await;
        assert_eq!(page["items"], json!([]));
    }
    assert_eq!(shop.send(Method::GET, "orders/a/messages", bob, json!({})).await.0, 404);
}

#[tokio::test]
async fn a_second_chance_buyer_gets_nothing_of_the_first_buyers_thread() {
    let shop = Shop::new().await;
    let (seller, ann, bob) = (&shop.seller, &shop.edge.member("ann"), &shop.edge.member("bob"));
    shop.sell_over("jar", ann, bob).await;
    let send = |path| post_with_key(&shop, path, seller, "k", json!({"text": "Is Ann's door code 1234?"}));
    assert_eq!(send("orders/jar/messages").await["number"], 1);
    shop.act("jar", ann, "cancel", "canceled").await;
    shop.ok(Method::POST, "orders/jar/offers", seller, json!({"offer": 2}))
        .await;

    assert_eq!(send("orders/jar/messages").await["code"], "stale");
    assert_eq!(send("orders/jar/messages?offer=1").await["number"], 1);
    assert_eq!(shop.get("orders/jar/messages", bob).await["items"], json!([]));
    for (who, path) in [
        (bob, "orders/jar/messages?offer=1"),
        (ann, "orders/jar/messages?offer=2"),
    ] {
        assert_eq!(shop.send(Method::GET, path, who, json!({})).await.0, 404);
    }
    write(&shop, "jar", bob, "Hello").await;
    assert_eq!(
        column(&shop.get("orders/jar/messages", ann).await, "by"),
        json!(["seller"])
    );
}

#[tokio::test]
async fn sending_is_idempotent_validated_and_rate_limited() {
    let shop = Shop::new().await;
    let (seller, ann) = (&shop.seller, &shop.edge.member("ann"));
    shop.sell("jar", ann).await;
    let send = |who, key, text: &str| post_with_key(&shop, "orders/jar/messages", who, key, json!({"text": text}));
    let (first, repeat) = tokio::join!(send(ann, "k", "<b>hi</b>"), send(ann, "k", "<b>hi</b>"));
    assert_eq!((&first["text"], &first), (&json!("<b>hi</b>"), &repeat));
    assert_eq!(send(seller, "k", "a key is its sender's").await["number"], 2);
    for text in [" \n", "a\u{0}b", &"가".repeat(2_001)] {
        assert_eq!(send(ann, "bad", text).await["code"], "invalid");
    }
    assert_eq!(send(ann, "long", &"가".repeat(2_000)).await["number"], 3);
    let flood = async || {
        shop.send(Method::POST, "orders/jar/messages", ann, json!({"text": "?"}))
            .await
            .0
    };
    let mut status = 200;
    while status == 200 {
        status = flood().await;
    }
    assert_eq!(status, 429);
    write(&shop, "jar", seller, "The seller can still write").await;
}

#[tokio::test]
async fn unread_messages_follow_a_guest_into_an_account() {
    let shop = Shop::new().await;
    let (seller, guest, ann) = (&shop.seller, &shop.edge.guest("bidder").await, &shop.edge.member("ann"));
    shop.sell("jar", guest).await;
    write(&shop, "jar", seller, "one").await;
    write(&shop, "jar", seller, "two").await;
    shop.ok(Method::POST, "me/guests", ann, json!({"token": guest.token}))
        .await;
    let unread = async |who| {
        shop.edge.fake.finish_jobs().await;
        let count = shop.get("orders/jar/after-sale", who).await["unread_count"].clone();
        json!([count, column(&shop.get("me/unread-orders", who).await, "role")])
    };
    let read = |who, up_to: u32| shop.ok(Method::PUT, "orders/jar/messages/read", who, json!({"up_to": up_to}));
    let operator = shop.staff(Rights::OPERATOR);
    read(seller, 2).await;
    read(&operator, 2).await;
    assert_eq!(
        (unread(ann).await, unread(seller).await),
        (json!([2, ["buyer"]]), json!([0, []]))
    );
    read(ann, 1).await;
    assert_eq!(unread(ann).await, json!([1, ["buyer"]]));
    read(ann, 99).await;
    assert_eq!(unread(ann).await, json!([0, []]));
    write(&shop, "jar", &operator, "three").await;
    assert_eq!(unread(ann).await, json!([1, ["buyer"]]));
    assert_eq!(unread(seller).await, json!([1, ["seller"]]));
}

#[tokio::test]
async fn what_staff_read_and_write_is_audited_without_its_text() {
    let shop = Shop::new().await;
    let edge = &shop.edge;
    let (ann, operator) = (&shop.edge.member("ann"), &shop.staff(Rights::OPERATOR));
    shop.sell("jar", ann).await;
    for (who, method, path) in [
        (ann, Method::POST, "messages"),
        (ann, Method::GET, "messages"),
        (operator, Method::GET, "after-sale"),
        (operator, Method::GET, "messages"),
        (operator, Method::POST, "messages"),
    ] {
        let path = format!("/api/v1/orders/jar/{path}");
        assert_eq!(
            edge.call(method, &path, Some(who), json!({"text": "secret"})).await.0,
            200
        );
    }
    assert_eq!(
        audit_log(edge, "").await,
        [
            "olga: Sent a message about order jar",
            "olga: Read the messages of order jar"
        ]
    );
    let stored = edge.fake.led_records("audit_entry");
    assert!(
        stored
            .iter()
            .all(|entry| !str::from_utf8(&entry.value).unwrap().contains("secret"))
    );
}
