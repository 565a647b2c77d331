//! A reserve is shown to its seller, survives a relisting, and stays secret from everyone else until the close.

use super::{TestShow, id};
use auction::Rights;
use reqwest::Method;
use router_testkit::harness::TestUser;
use serde_json::{Value, json};

/// Long enough not to occur in a time or a hash by chance.
const RESERVE: u64 = 918_273_645_546;

async fn with_reserve() -> TestShow {
    let show = TestShow::with_lots(&["a", "b"]).await;
    assert_eq!(show.edit_field("a", 1, "reserve", json!(RESERVE)).await, 200);
    show
}

async fn read(show: &TestShow, path: &str, user: Option<&TestUser>) -> (u16, Value) {
    let (status, body) = show.kit.call(Method::GET, path, user, json!({})).await;
    (status.as_u16(), body)
}

async fn own(show: &TestShow, lot: &str) -> Value {
    let path = format!("/api/v1/auctions/{lot}/reserve");
    read(show, &path, Some(&show.seller)).await.1
}

fn user_with(show: &TestShow, name: &str, role: Rights) -> TestUser {
    let (mut user, rights) = (show.kit.member(name), Rights::MEMBER.and(role));
    user.token = show.kit.edge.tokens().mint(&id(&user.id), name, rights).unwrap().0;
    user
}

/// Every documented GET route, for the lot and for its show, and the searches that find the lot.
async fn every_read(show: &TestShow) -> Vec<String> {
    let (_, description) = show.kit.get("/api/v1/openapi.json").await;
    let mut paths = Vec::new();
    for (template, operations) in description["paths"].as_object().unwrap() {
        let subject = if template.contains("/shows/") {
            show.id.as_str()
        } else {
            "a"
        };
        let path = template.replace("{id}", subject).replace("{lot}", "a");
        if operations.get("get").is_some() && path.starts_with("/api/") && !path.contains('{') {
            paths.push(path);
        }
    }
    paths.extend(
        ["search?q=teapot", "search/shows?q=teapot", "auctions?state=draft,live"].map(|p| format!("/api/v1/{p}")),
    );
    assert!(paths.len() > 50, "{paths:?}");
    paths
}

#[tokio::test]
async fn only_the_seller_can_read_a_reserve_before_the_close() {
    let show = with_reserve().await;
    let roles = [Rights::BIDDER, Rights::SELLER, Rights::MODERATOR, Rights::OPERATOR];
    let others = Vec::from_iter(
        ["ann", "sam", "mod", "root"]
            .iter()
            .zip(roles)
            .map(|(name, role)| user_with(&show, name, role)),
    );
    let (secret, paths) = (RESERVE.to_string(), every_read(&show).await);
    for phase in ["waiting", "live", "cancelled"] {
        if phase == "live" {
            show.next(None).await;
            for user in &others {
                let mut socket = show.join(user, "events").await;
                let snapshot = super::frame(&mut socket, |frame| frame["t"] == "snap").await;
                assert!(!snapshot.to_string().contains(&secret), "{snapshot}");
            }
        } else if phase == "cancelled" {
            cancel(&show).await;
        }
        assert_eq!(own(&show, "a").await, json!({"amount": RESERVE}), "{phase}");
        for user in others.iter().map(Some).chain([None]) {
            for path in &paths {
                let (_, body) = read(&show, path, user).await;
                assert!(!body.to_string().contains(&secret), "{phase}: {path}: {body}");
            }
        }
    }
}

async fn cancel(show: &TestShow) {
    let (path, body) = ("/api/v1/auctions/a/cancel", json!({"reason": "Dropped"}));
    let (status, body) = show.kit.call(Method::POST, path, Some(&show.seller), body).await;
    assert_eq!(status, 200, "{body}");
}

#[tokio::test]
async fn a_cancelled_lot_is_relisted_with_its_reserve() {
    let show = with_reserve().await;
    show.next(None).await;
    cancel(&show).await;
    let relisted = show.post("/lots/a/relist", json!({})).await;
    let copy = relisted["lots"][2]["auction"].as_str().unwrap();
    assert_eq!(own(&show, copy).await["amount"], RESERVE);
    assert_eq!(own(&show, "b").await, json!({"amount": null}));
}

#[tokio::test]
async fn the_seller_learns_the_bid_that_missed_the_reserve() {
    let show = with_reserve().await;
    let list = || show.call(Method::GET, "/reserves", json!({}));
    assert_eq!(list().await, json!({"lots": {"a": {"amount": RESERVE}}}));
    show.next(None).await;
    assert_eq!(show.kit.bid("a", &show.kit.member("ann"), "k", 1_200).await.0, 200);
    show.close_lot();
    let missed = json!({"amount": RESERVE, "top_bid": 1_200});
    assert_eq!(own(&show, "a").await, missed);
    assert_eq!(list().await, json!({"lots": {"a": missed}}));
}
