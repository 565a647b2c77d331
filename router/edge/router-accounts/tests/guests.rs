//! Where a guest's name is kept, and the cookie with a copy of a browser's guest tokens.

use auction::Rights;
use reqwest::{Method, Response};
use router::Options;
use router_testkit::harness::{TestEdge, TestUser, options};
use serde_json::{Value, json};

const COOKIE_PATH: &str = "/api/v1/auth/guest/cookie";

pub(super) async fn guest_named(kit: &TestEdge, name: &str) -> TestUser {
    let (_, session) = kit
        .call(Method::POST, "/api/v1/auth/guest", None, json!({"name": name}))
        .await;
    TestUser {
        token: session["token"].as_str().unwrap().into(),
        id: session["user"]["id"].as_str().unwrap().into(),
    }
}

pub(super) async fn public_name(kit: &TestEdge, id: &str) -> Value {
    kit.get(&format!("/api/v1/users?id={id}")).await.1["names"][id].clone()
}

async fn another_edge(kit: &TestEdge) -> TestEdge {
    TestEdge::over(kit.fake.clone(), options(), |ports| ports).await
}

#[tokio::test]
async fn a_guests_name_is_known_on_every_edge_but_is_not_in_the_id() {
    let kit = TestEdge::new().await;
    let other = another_edge(&kit).await;
    for name in ["McKay", "민지", &"가".repeat(40)] {
        let id = guest_named(&kit, name).await.id;
        let random = id.strip_prefix("guest-anon-").unwrap();
        assert_eq!(random.len(), 12, "{id}");
        assert_eq!(router_core::util::ids::name_in_guest_id(&id), None);
        assert_eq!(public_name(&other, &id).await, name);
    }
}

#[tokio::test]
async fn the_id_has_the_name_until_the_cluster_version_is_raised() {
    let kit = TestEdge::new().await;
    kit.fake.set_cluster_version(8);
    for (name, prefix, shown) in [
        ("Ann", "guest-ann-", "ann"),
        ("민지", "guest-anon-ebafbceca780", "민지"),
        ("J.R.", "guest-jr-4a2e522e", "J.R."),
        ("도자기 좋아하는 Kim2", "guest-anon-Z", "도자기 좋아하는 Kim2"),
        (
            "가나다라마바사아자차카타파하가",
            "guest-anon-Z",
            "가나다라마바사아자차카타파…",
        ),
        (
            "가나다라마바사아자차카타🌸🌸",
            "guest-anon-Z",
            "가나다라마바사아자차카타…",
        ),
    ] {
        let id = guest_named(&kit, name).await.id;
        assert!(id.starts_with(prefix), "{id}");
        assert_eq!(public_name(&kit, &id).await, shown);
    }
    assert!(kit.fake.stored("guest_name").is_empty());
}

#[tokio::test]
async fn a_renewal_stores_a_name_that_is_missing_and_does_not_wait_for_its_shard() {
    let kit = TestEdge::new().await;
    let guest = kit.user_with("guest-anon-x00000000001", "Mina", Rights::BIDDER);
    kit.fake.block_partition(Some(&guest.id));
    kit.ok(Method::POST, "auth/guest", &guest, json!({})).await;
    kit.fake.block_partition(None);
    kit.ok(Method::POST, "auth/guest", &guest, json!({})).await;
    assert_eq!(public_name(&another_edge(&kit).await, &guest.id).await, "Mina");
}

#[tokio::test]
async fn a_room_names_the_leader_after_more_guests_than_a_frame_holds() {
    let kit = TestEdge::new().await;
    let seller = kit.seller("Sue");
    kit.live(&seller, "tea").await;
    let mut viewer = kit.socket().await;
    viewer.join("tea").await;
    let mut leader = String::new();
    for n in 1..=100 {
        leader = format!("guest-anon-x{n:011}");
        let record = json!({"name": format!("Fan {n}")});
        kit.fake.put_record("guest_name", &leader, "", &record);
        let bid = auction::Action::Bid { amount: n * 10_000 };
        kit.fake.act("tea", &leader, bid).outcome.unwrap();
    }
    let names = loop {
        let names = viewer.until(&["names"]).await["names"].clone();
        if names[&leader] == "Fan 100" {
            break names;
        }
    };
    assert_eq!(names[&seller.id], "Sue");
    assert!(names.as_object().unwrap().len() <= 64);
}

async fn store(kit: &TestEdge, tokens: Value) -> Response {
    let request = kit.http.put(kit.url(COOKIE_PATH)).json(&tokens);
    request.send().await.unwrap().error_for_status().unwrap()
}

fn set_cookies(response: &Response) -> Vec<&str> {
    let lines = response.headers().get_all("set-cookie").iter();
    lines.map(|line| line.to_str().unwrap()).collect()
}

async fn read(kit: &TestEdge, set_cookie: &str) -> Value {
    let (cookie, _) = set_cookie.split_once(';').unwrap();
    let request = kit.http.post(kit.url(COOKIE_PATH)).header("cookie", cookie);
    request.send().await.unwrap().json().await.unwrap()
}

#[tokio::test]
async fn the_cookie_returns_only_the_valid_tokens_of_guests() {
    let kit = TestEdge::new().await;
    let (guest, ann) = (kit.guest("bidder").await, kit.member("ann"));
    for seller in [ann.token.as_str(), "x; Domain=example.com"] {
        let response = store(&kit, json!({"bidder": guest.token, "seller": seller})).await;
        let cookie = set_cookies(&response)[0];
        assert!(!cookie.contains(seller), "{cookie}");
        assert_eq!(read(&kit, cookie).await, json!({"bidder": guest.token}));
    }
    let response = store(&kit, json!({"bidder": guest.token})).await;
    kit.ok(Method::POST, "me/guests", &ann, json!({"token": guest.token}))
        .await;
    kit.erase(&ann).await;
    assert_eq!(read(&kit, set_cookies(&response)[0]).await, json!({}));
}

#[tokio::test]
async fn the_cookie_is_hidden_from_scripts_and_other_origins() {
    let kit = TestEdge::with(Options {
        public_url: "https://shop.example".into(),
        ..options()
    })
    .await;
    let response = store(&kit, json!({"bidder": kit.guest("bidder").await.token})).await;
    assert!(!response.headers().contains_key("access-control-allow-credentials"));
    let cookie = set_cookies(&response)[0];
    assert!(cookie.starts_with("__Host-"), "{cookie}");
    assert!(cookie.ends_with("SameSite=Lax; Secure; HttpOnly"), "{cookie}");
    let (pair, _) = cookie.split_once(';').unwrap();
    let request = kit.http.get(kit.url("/api/v1/me/purchases")).header("cookie", pair);
    assert_eq!(request.send().await.unwrap().status(), 401);
    let cleared = store(&kit, json!({})).await;
    let deletions = set_cookies(&cleared).into_iter();
    assert_eq!(deletions.filter(|line| line.contains("Max-Age=0")).count(), 2);
}
