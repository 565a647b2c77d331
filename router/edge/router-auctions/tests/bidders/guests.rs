//! Bans of guests, and users who pose as the seller or as staff.

use super::{bid, shop};
use auction::Rights;
use reqwest::Method;
use router_testkit::wait::wait_until;
use router_testkit::{
    harness::{TestEdge, TestUser, options},
    shop::Shop,
};
use serde_json::json;

async fn guest_named(edge: &TestEdge, name: &str, role: &str) -> TestUser {
    let request = json!({"name": name, "role": role});
    let (_, body) = edge.call(Method::POST, "/api/v1/auth/guest", None, request).await;
    TestUser {
        token: body["token"].as_str().unwrap().into(),
        id: body["user"]["id"].as_str().unwrap().into(),
    }
}

/// Posts in a room, and returns `ok` or the problem's code.
async fn chat(edge: &TestEdge, room: &str, who: &TestUser) -> String {
    let mut socket = edge.authed_socket(who).await;
    socket.join(room).await;
    socket
        .send(json!({"t": "chat", "a": room, "id": "m", "text": who.id}))
        .await;
    loop {
        let frame = socket.next().await;
        if frame["t"] == "problem" {
            return frame["problem"]["code"].as_str().unwrap().into();
        }
        if frame["t"] == "chat" && frame.to_string().contains(&who.id) {
            return "ok".into();
        }
    }
}

#[tokio::test]
async fn a_guest_cannot_post_under_the_sellers_name() {
    let edge = TestEdge::new().await;
    let sue = edge.seller("Sue");
    let minji = guest_named(&edge, "민지 Shop", "seller").await;
    edge.live(&sue, "jar").await;
    edge.live(&minji, "cup").await;
    for (room, name, expected) in [
        ("jar", "sUE", "seller_name"),
        ("jar", "Ｓｕｅ", "seller_name"),
        ("jar", "S u\u{200b}e\u{3164}", "seller_name"),
        ("jar", "★Sue.", "seller_name"),
        ("jar", "Susan", "ok"),
        ("cup", "\u{1106}\u{1175}\u{11ab}지shop", "seller_name"),
        ("cup", "Sue", "ok"),
    ] {
        let guest = guest_named(&edge, name, "bidder").await;
        assert_eq!(chat(&edge, room, &guest).await, expected, "{name}");
    }
    assert_eq!(chat(&edge, "cup", &minji).await, "ok");
}

#[tokio::test]
async fn no_account_can_post_as_the_seller_or_as_staff() {
    let edge = TestEdge::new().await;
    let named = |id: String, name: &str, rights: Rights| edge.user_with(&id, name, rights);
    // Her token still has the name from before she changed it to Sue.
    let sue = named(edge.member("Sue").id, "Kiln Club", marketplace::account::DEFAULT_RIGHTS);
    edge.live(&sue, "jar").await;
    let mut viewer = edge.authed_socket(&sue).await;
    viewer.join("jar").await;
    assert_eq!(chat(&edge, "jar", &sue).await, "ok");
    let table = [
        ("Sue", "seller_name"),
        ("\u{405}u\u{435}", "seller_name"),
        ("KiIn Club official", "seller_name"),
        ("Rushr00m Team", "staff_name"),
        ("운영자", "staff_name"),
        ("Moderator", "staff_name"),
        ("\u{202e}euS", "ok"),
    ];
    for (n, (name, expected)) in table.into_iter().enumerate() {
        // The account does not have the role that its token claims.
        let eve = named(
            edge.member(&format!("eve{n}")).id,
            name,
            Rights::BIDDER.and(Rights::MODERATOR),
        );
        assert_eq!(chat(&edge, "jar", &eve).await, expected, "{name}");
    }
    let history = edge.get("/api/v1/auctions/jar/chat").await.1.to_string();
    assert!(history.contains(r#""euS""#), "{history}");
    for (id, name, expected) in [("olga", "Rushroom Support", "ok"), ("omar", "Sue", "seller_name")] {
        let staff = named(id.into(), name, Rights::BIDDER.and(Rights::MODERATOR));
        assert_eq!(chat(&edge, "jar", &staff).await, expected, "{name}");
    }
}

/// Waits until an edge's poll makes it answer a guest's renewal with `status`.
async fn wait_for_renewal(edge: &TestEdge, guest: &TestUser, status: u16) {
    let has_status = async || edge.send(Method::GET, "me/bidding", guest, json!({})).await.0 == status;
    wait_until(&format!("the status is {status}"), has_status).await;
}

#[tokio::test]
async fn a_ban_reaches_every_edge_and_later_lots_and_can_be_lifted() {
    let shop = shop().await;
    let (edge, guest, staff) = (
        &shop.edge,
        shop.edge.guest("bidder").await,
        shop.staff(Rights::MODERATOR),
    );
    let polling_every = |poll_ms| {
        let mut options = options();
        options.intervals.guest_bans_poll_ms = poll_ms;
        TestEdge::over(edge.fake.clone(), options, |ports| ports)
    };
    let (polling, unaware) = (polling_every(10).await, polling_every(3_600_000).await);
    edge.live(&shop.seller, "jar").await;
    let (path, amount) = (format!("admin/guests/{}/ban", guest.id), json!({"amount": 1_000}));
    let reason = json!({"reason": "spam"});
    assert_eq!(shop.send(Method::PUT, &path, &shop.seller, reason.clone()).await.0, 403);
    assert_eq!(
        shop.send(Method::PUT, "admin/guests/m-ann/ban", &staff, reason.clone())
            .await
            .0,
        422
    );
    assert_eq!(shop.ok(Method::PUT, &path, &staff, reason).await["banned"], true);
    assert_eq!(bid(&unaware, "jar", &guest, amount.clone()).await, "barred");
    wait_for_renewal(&polling, &guest, 401).await;
    edge.live(&shop.seller, "cup").await;
    for edge in [edge, &polling] {
        assert_eq!(bid(edge, "cup", &guest, amount.clone()).await, "auth");
    }
    assert_eq!(shop.ok(Method::DELETE, &path, &staff, json!({})).await["banned"], false);
    wait_for_renewal(&polling, &guest, 200).await;
    assert_eq!(bid(&polling, "jar", &guest, amount).await, "ok");
}

#[tokio::test]
async fn an_order_names_its_guests_before_checkout() {
    let shop = super::shop().await;
    let guest = shop.edge.guest("bidder").await;
    shop.sell("jar", &guest).await;
    let order = shop.get("orders/jar", &guest).await;
    assert_eq!(order["buyer"]["name"], "bidder");
    assert_eq!(order["seller"]["name"], "seller");
}

#[tokio::test]
async fn erasing_an_account_revokes_its_claimed_guests_on_every_edge() {
    let shop = Shop::new().await;
    let ann = shop.edge.member("ann");
    let guest = shop.edge.guest("bidder").await;
    let stranger = shop.edge.guest("bidder").await;
    let unaware = TestEdge::over(shop.edge.fake.clone(), options(), |ports| ports).await;
    shop.post("me/guests", &ann, json!({"token": guest.token})).await;
    shop.ok(Method::DELETE, "me", &ann, json!({})).await;
    assert_eq!(shop.send(Method::GET, "me/bidding", &guest, json!({})).await.0, 401);

    let (_, session) = unaware
        .call(Method::POST, "/api/v1/auth/guest", Some(&guest), json!({}))
        .await;
    let renewed = TestUser {
        token: session["token"].as_str().unwrap().into(),
        id: guest.id.clone(),
    };
    let mut polling = options();
    polling.intervals.revocations_poll_ms = 10;
    let other = TestEdge::over(shop.edge.fake.clone(), polling, |ports| ports).await;
    for (user, status) in [(&guest, 401), (&renewed, 401), (&stranger, 200)] {
        wait_for_renewal(&other, user, status).await;
    }
}
