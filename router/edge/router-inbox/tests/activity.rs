//! What each party finds in their inbox, and how their pages learn of it.

use auction::Rights;
use reqwest::Method;
use router::ports::Records as _;
use router_testkit::{harness::TestUser, shop::Shop};
use serde_json::json;

/// The kinds of a user's unread activities, sorted, which are then marked as read.
async fn news(shop: &Shop, who: &TestUser) -> String {
    shop.skip(0).await;
    let page = shop.get("me/activity", who).await;
    let unread = page["items"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|item| item["read"] == false);
    let mut kinds: Vec<&str> = unread.map(|item| item["kind"].as_str().unwrap()).collect();
    kinds.sort_unstable();
    shop.ok(Method::POST, "me/activity/read", who, json!({"up_to": 1_000}))
        .await;
    kinds.join(" ")
}

#[tokio::test]
async fn each_step_of_a_sale_reaches_the_other_party() {
    let shop = Shop::new().await;
    let (ann, sue) = (&shop.edge.member("ann"), &shop.seller);
    let both = async || [news(&shop, ann).await, news(&shop, sue).await];
    shop.sell("jar", ann).await;
    assert_eq!(both().await, ["payment_due", "sold"]);
    shop.check_out("jar", ann).await;
    for (who, action, status, expected) in [
        (ann, "report_payment", "payment_reported", ["", "payment_reported"]),
        (sue, "reject_payment", "awaiting_payment", ["payment_rejected", ""]),
        (sue, "confirm_payment", "paid", ["payment_confirmed receipt", ""]),
        (sue, "ship", "shipped", ["shipped", ""]),
    ] {
        shop.act("jar", who, action, status).await;
        assert_eq!(both().await, expected, "{action}");
    }
    shop.ok(Method::POST, "orders/jar/messages", ann, json!({"text": "Hello?"}))
        .await;
    let problem = json!({"description": "Nothing came", "reason": "not_received"});
    shop.ok(Method::POST, "orders/jar/problems", ann, problem).await;
    assert_eq!(both().await, ["", "dispute_opened message"]);
    assert_eq!(
        shop.get("admin/queues", &shop.staff(Rights::OPERATOR)).await["disputes"],
        1
    );
    assert_eq!(
        shop.get("admin/queues", &shop.staff(Rights::MODERATOR)).await["disputes"],
        0
    );
}

#[tokio::test]
async fn a_socket_learns_of_a_new_activity_and_of_its_reading() {
    let shop = Shop::new().await;
    let guest = shop.edge.guest("bidder").await;
    let mut socket = shop.edge.authed_socket(&guest).await;
    socket.send(json!({"t": "watch", "what": "inbox"})).await;
    for lot in ["jar", "vase"] {
        shop.sell(lot, &guest).await;
        assert_eq!(socket.until(&["invalidate"]).await["what"], "inbox");
    }
    let counts = shop
        .post("me/activity/read", &guest, json!({"up_to": 2, "auctions": ["jar"]}))
        .await;
    assert_eq!(counts, json!({"purchases": 1, "sales": 0, "account": 0, "latest": 2}));
    assert_eq!(socket.until(&["invalidate"]).await["what"], "inbox");
    socket.send(json!({"t": "watch", "what": "staff"})).await;
    assert_eq!(socket.until(&["problem", "invalidate"]).await["t"], "problem");
}

#[tokio::test]
async fn staff_learn_of_an_application_and_the_applicant_of_the_decision() {
    let shop = Shop::new().await.with_registered_seller();
    let olga = shop.staff(Rights::OPERATOR);
    let settings = json!({"name": "Kiln", "currencies": [], "categories": [], "selling": "approval"});
    shop.ok(Method::PUT, "admin/site", &olga, settings).await;
    let mut socket = shop.edge.authed_socket(&olga).await;
    socket.send(json!({"t": "watch", "what": "staff"})).await;
    socket.until(&["invalidate"]).await;
    shop.ok(
        Method::PUT,
        "me/seller-application",
        &shop.seller,
        json!({"message": "Pots"}),
    )
    .await;
    assert_eq!(socket.until(&["invalidate"]).await["what"], "staff");
    assert_eq!(shop.get("admin/queues", &olga).await["applications"], 1);
    for approved in [false, true] {
        shop.ok(
            Method::PUT,
            "admin/seller-applications/m-sue",
            &olga,
            json!({"approved": approved}),
        )
        .await;
    }
    assert_eq!(shop.get("admin/queues", &olga).await["applications"], 0);
    assert_eq!(
        news(&shop, &shop.seller).await,
        "application_approved application_rejected"
    );
}

#[tokio::test]
async fn an_account_gets_the_earlier_and_the_later_news_of_its_guest() {
    let shop = Shop::new().await;
    let (guest, ann) = (shop.edge.guest("bidder").await, shop.edge.member("ann"));
    shop.sell("jar", &guest).await;
    shop.ok(Method::POST, "me/guests", &ann, json!({"token": guest.token}))
        .await;
    shop.ok(
        Method::POST,
        "orders/jar/messages",
        &shop.seller,
        json!({"text": "Hello"}),
    )
    .await;
    assert_eq!(news(&shop, &ann).await, "message payment_due");
    assert_eq!(shop.get("me/activity", &guest).await["items"], json!([]));
}

#[tokio::test]
async fn a_dispute_reaches_the_operators_once_and_no_former_one() {
    let shop = Shop::new().await;
    let owner = shop.staff(Rights::OPERATOR);
    let [ann, kim, lee] = ["ann", "kim", "lee"].map(|name| shop.edge.member(name));
    for (who, role) in [(&kim, "operator"), (&lee, "operator"), (&lee, "bidder")] {
        shop.ok(
            Method::PUT,
            &format!("admin/users/{}", who.id),
            &owner,
            json!({"roles": [role, "seller"]}),
        )
        .await;
    }
    shop.sell("jar", &ann).await;
    shop.check_out("jar", &ann).await;
    shop.act("jar", &shop.seller, "confirm_payment", "paid").await;
    shop.act("jar", &shop.seller, "ship", "shipped").await;
    let problem = json!({"description": "Nothing came", "reason": "not_received"});
    shop.ok(Method::POST, "orders/jar/problems", &ann, problem).await;
    assert_eq!(news(&shop, &kim).await, "dispute_queued");
    let inboxes = shop.edge.fake.led_records("inbox");
    assert!(inboxes.iter().all(|inbox| inbox.partition.as_str() != lee.id));
}

#[tokio::test]
async fn turning_one_topic_back_on_leaves_the_others_off() {
    let shop = Shop::new().await;
    let ann = shop.edge.member("ann");
    let mailed = async |topics: &[&str], is_on: bool| {
        let channels: Vec<_> = topics
            .iter()
            .map(|topic| json!({"topic": topic, "email": is_on}))
            .collect();
        let change = json!({"channels": channels});
        let settings = shop.ok(Method::POST, "me/email/preferences", &ann, change).await;
        let rows = settings["channels"].as_array().unwrap().iter();
        let mailed = rows.filter(|row| row["email"] == true);
        Vec::from_iter(mailed.map(|row| row["topic"].as_str().unwrap())).join(" ")
    };
    let defaults = "payments purchases sales messages disputes bids staff";
    assert_eq!(mailed(&[], true).await, defaults);
    assert_eq!(mailed(&Vec::from_iter(defaults.split(' ')), false).await, "");
    assert_eq!(mailed(&["sales"], true).await, "sales");
    assert_eq!(mailed(&["bids"], true).await, "sales bids");
}
