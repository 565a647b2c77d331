//! Every route that shows a buyer's address to somebody else records the read.

use super::{KIND, Outage};
use auction::Rights;
use reqwest::Method;
use router::ports::Records as _;
use router_testkit::{
    harness::TestUser,
    shop::{STREET, Shop},
    staff::audit_log,
};
use serde_json::{Value, json};

const WINDOW_MS: u64 = 15 * 60_000;

/// A shop in which `ann` has checked out `jar` and `pot`, but not `cup`.
async fn shop_with_orders() -> (Shop, TestUser) {
    let shop = Shop::new().await;
    let ann = shop.edge.member("ann");
    for (minute, lot) in [(1, "jar"), (2, "pot"), (3, "cup")] {
        shop.sell_and_archive(lot, lot, &ann, minute).await;
    }
    for lot in ["jar", "pot"] {
        shop.check_out(lot, &ann).await;
    }
    (shop, ann)
}

fn has_address(body: &Value) -> bool {
    body.to_string().contains(STREET)
}

#[tokio::test]
async fn each_reading_route_writes_one_entry_without_the_address() {
    let (shop, _) = shop_with_orders().await;
    let (seller, operator) = (&shop.seller, &shop.staff(Rights::OPERATOR));
    let mut expected = Vec::new();
    for (who, path, what) in [
        (seller, "orders/jar", "Read the address of order jar"),
        (seller, "me/sales", "Read the addresses of orders pot, jar"),
        (seller, "me/sales.csv", "Read the addresses in the export sales.csv"),
        (seller, "me/sales.xlsx", "Read the addresses in the export sales.xlsx"),
        (operator, "orders/jar", "Read the address of order jar"),
        (operator, "admin/orders", "Read the addresses of orders pot, jar"),
    ] {
        shop.edge.fake.skip_wall_time(WINDOW_MS);
        shop.get(path, who).await;
        expected.insert(0, format!("{}: {what}", who.id));
        assert_eq!(audit_log(&shop.edge, "kind=read").await, expected, "{path}");
    }
    assert!(audit_log(&shop.edge, "kind=action").await.is_empty());
    for record in shop.edge.fake.led_records(KIND) {
        let stored = str::from_utf8(&record.value).unwrap();
        assert!(!stored.contains(STREET) && !stored.contains("1234-5678"), "{stored}");
    }
}

#[tokio::test]
async fn the_owner_and_responses_without_an_address_write_no_entry() {
    let (shop, ann) = shop_with_orders().await;
    for path in ["orders/jar", "orders/jar/quote", "me/purchases", "me/export"] {
        assert!(has_address(&shop.get(path, &ann).await), "{path}");
    }
    let (seller, operator) = (&shop.seller, &shop.staff(Rights::OPERATOR));
    for (who, path) in [
        (seller, "orders/cup"),
        (seller, "orders/jar/history"),
        (seller, "auctions/jar/order"),
        (seller, "orders"),
        (operator, "auctions/jar/order"),
        (operator, "orders?who=all"),
        (operator, "me/sales.csv"),
        (&shop.staff(Rights::AUDITOR), "admin/orders"),
    ] {
        assert!(!has_address(&shop.get(path, who).await), "{path}");
    }
    assert!(audit_log(&shop.edge, "").await.is_empty());
}

#[tokio::test]
async fn repeated_reads_share_an_entry_but_other_orders_readers_and_exports_do_not() {
    let (shop, _) = shop_with_orders().await;
    let (seller, operator) = (&shop.seller, &shop.staff(Rights::OPERATOR));
    for path in ["orders/jar", "me/sales", "orders/pot", "me/sales.csv"] {
        shop.get(path, seller).await;
        shop.get(path, seller).await;
    }
    shop.act("jar", seller, "confirm_payment", "paid").await;
    shop.get("orders/jar", operator).await;
    let export = format!("{}: Read the addresses in the export sales.csv", seller.id);
    let read = |who: &TestUser, lot: &str| format!("{}: Read the address of order {lot}", who.id);
    assert_eq!(
        audit_log(&shop.edge, "").await,
        [
            read(operator, "jar"),
            export.clone(),
            export,
            read(seller, "pot"),
            read(seller, "jar")
        ]
    );
}

#[tokio::test]
async fn the_response_to_an_action_counts_as_a_read() {
    let (shop, _) = shop_with_orders().await;
    let (seller, operator) = (&shop.seller, &shop.staff(Rights::OPERATOR));
    assert!(has_address(&shop.act("jar", seller, "confirm_payment", "paid").await));
    assert_eq!(audit_log(&shop.edge, "").await.len(), 1);
    assert!(has_address(&shop.act("pot", operator, "confirm_payment", "paid").await));
    assert_eq!(
        audit_log(&shop.edge, "").await,
        [
            "olga: Read the address of order pot".into(),
            "olga: Confirmed the payment of order pot [amount: 4000 minor units of KRW]".into(),
            format!("{}: Read the address of order jar", seller.id),
        ]
    );
}

#[tokio::test]
async fn only_an_operators_change_of_a_deadline_is_recorded() {
    let (shop, _) = shop_with_orders().await;
    for who in [&shop.seller, &shop.staff(Rights::OPERATOR)] {
        let action = json!({"action": "set_deadline", "hours": 24});
        shop.ok(Method::POST, "orders/cup/actions", who, action).await;
    }
    assert_eq!(
        audit_log(&shop.edge, "").await,
        ["olga: Changed the deadline of order cup [duration_ms: 86400000]"]
    );
}

#[tokio::test]
async fn a_read_that_cannot_be_recorded_is_refused_but_trade_continues() {
    let (shop, ann) = shop_with_orders().await;
    let message = json!({"text": "hello"});
    shop.ok(Method::POST, "orders/jar/messages", &ann, message).await;
    let (edge, outage) = Outage::edge(&shop.edge.fake, &[1, 2], false).await;
    let (seller, operator) = (&shop.seller, &edge.staff("olga", Rights::OPERATOR));
    let get = async |who: &TestUser, path: &str| edge.send(Method::GET, path, who, json!({})).await;
    let refused = [
        (operator, "orders/jar"),
        (operator, "orders/jar/messages"),
        (seller, "me/sales"),
        (seller, "me/sales.csv"),
    ];
    for (status, body) in futures_util::future::join_all(refused.map(|(who, path)| get(who, path))).await {
        let names_cause = body["detail"].as_str().is_some_and(|text| text.contains("audit log"));
        assert!(status == 503 && names_cause && !has_address(&body), "{status} {body}");
    }

    assert!(has_address(&get(&ann, "orders/jar").await.1));
    edge.live(seller, "tea").await;
    assert_eq!(edge.bid("tea", &ann, "k", 1_000).await.0, 200);
    let confirm = json!({"action": "confirm_payment"});
    let (status, order) = edge.send(Method::POST, "orders/pot/actions", seller, confirm).await;
    assert!(status == 200 && order["state"] == "paid", "{order}");
    assert!(!has_address(&order), "{order}");

    // A refused read left no entry, and does not count as recorded.
    outage.end();
    assert!(has_address(&get(seller, "orders/pot").await.1));
    assert_eq!(get(operator, "orders/jar").await.0, 200);
    assert_eq!(
        audit_log(&edge, "").await,
        [
            "olga: Read the address of order jar".into(),
            format!("{}: Read the address of order pot", seller.id)
        ]
    );
}

#[tokio::test]
async fn staff_reads_of_accounts_and_email_addresses_are_recorded_or_refused() {
    let (edge, outage) = Outage::edge(&router_testkit::fake::Fake::new(), &[1, 2], false).await;
    let (ann, olga) = (edge.member("ann"), edge.staff("olga", Rights::OPERATOR));
    let listed = json!({"name": "Ann", "email": "ann@example.com"});
    edge.fake.put_record("user", "user-directory", &ann.id, &listed);
    for expected in [503, 200] {
        for path in ["admin/users?q=ann@example.com", "admin/users/m-ann"] {
            assert_eq!(
                edge.send(Method::GET, path, &olga, json!({})).await.0,
                expected,
                "{path}"
            );
        }
        outage.end();
    }
    assert_eq!(
        audit_log(&edge, "kind=read").await,
        [
            "olga: Read the account of user m-ann",
            "olga: Read the e-mail address of user m-ann"
        ]
    );
}
