//! Each route, field and tag value that has a deprecated name gives the same result under both names.

use auction::Rights;
use reqwest::Method;
use router::Options;
use router_testkit::harness::{TestEdge, TestUser, item, options};
use serde_json::{Value, json};

/// An edge with the admin API, a seller whose auction `tea` is live, and an operator.
async fn setup() -> (TestEdge, TestUser, TestUser) {
    let options = Options {
        admin: true,
        ..options()
    };
    let kit = TestEdge::with(options).await;
    let seller = kit.guest("seller").await;
    kit.live(&seller, "tea").await;
    let operator = kit.user_with("olga", "Olga", Rights::OPERATOR);
    (kit, seller, operator)
}

/// Asserts that a response has this value under the standard and the old name.
#[track_caller]
fn assert_both(response: &Value, [new, old]: [&str; 2], expected: Value) {
    assert_eq!((&response[new], &response[old]), (&expected, &expected), "{response}");
}

/// standard path | old path
#[rustfmt::skip]
const ROUTES: [(&str, &str); 13] = [
    ("/api/v1/admin/media-jobs", "/api/v1/admin/work"),
    ("/api/v1/admin/media-jobs/tea/photo/retry", "/api/v1/admin/work/tea/photo/retry"),
    ("/api/v1/admin/shards/3/backup", "/api/v1/admin/shards/3/image"),
    ("/api/v1/admin/users/m-ann", "/api/v1/admin/people/m-ann"),
    ("/api/v1/auctions/none/chat/moderation", "/api/v1/auctions/none/chat/orders"),
    ("/api/v1/auctions/tea/chat/moderation-log", "/api/v1/auctions/tea/chat/deeds"),
    ("/api/v1/auctions/tea/media", "/api/v1/auctions/tea/goods"),
    ("/api/v1/auctions/tea/media/photo", "/api/v1/auctions/tea/goods/photo"),
    ("/api/v1/uploads/photo/presign", "/api/v1/uploads/photo/door"),
    ("/api/v1/users?id=m-ann", "/api/v1/people?id=m-ann"),
    ("/item-media/tea/cover", "/goods/tea/cover"),
    ("/item-media/tea/photo/w320.webp", "/goods/tea/photo/w320.webp"),
    ("/item-media/tea/photo/until/x/w320.webp", "/goods/tea/photo/until/x/w320.webp"),
];

#[tokio::test]
async fn renamed_routes_have_the_same_methods_and_responses() {
    let (kit, _, operator) = setup().await;
    kit.member("ann");
    // No route supports TRACE, so the response lists the mounted methods.
    let methods = async |path: &str| {
        let response = kit.http.request(Method::TRACE, kit.url(path)).send().await.unwrap();
        assert_eq!(response.status(), 405, "{path}");
        response.headers()["allow"].to_str().unwrap().to_owned()
    };
    for (new, old) in ROUTES {
        let allowed = methods(new).await;
        assert_eq!(allowed, methods(old).await, "{new}");
        for method in allowed.split(',') {
            let method: Method = method.trim().parse().unwrap();
            let call = |path| kit.call(method.clone(), path, Some(&operator), json!({}));
            assert_eq!(call(new).await, call(old).await, "{method} {new}");
        }
    }
    let (status, response) = kit.get("/item-media/tea").await;
    assert_eq!((status.as_u16(), &response["code"]), (404, &json!("no_such_path")));
}

#[tokio::test]
async fn renamed_request_fields_and_tags_have_the_same_effect() {
    let (kit, _, operator) = setup().await;
    let (bidder, changes) = ("PUT /api/v1/auctions/tea/bidders/ann", "POST /api/v1/admin/changes");
    // operation | body with `NAME` | standard and old name | status
    #[rustfmt::skip]
    let table = [
        (bidder, r#"{"NAME": "admitted", "up_to": 5000}"#, ["status", "standing"], 200),
        (bidder, r#"{"NAME": "barred", "up_to": 5000}"#, ["status", "standing"], 422),
        ("POST /api/v1/auth/refresh", r#"{"NAME": "x"}"#, ["refresh_token", "key"], 401),
        ("POST /api/v1/auth/sign-out", r#"{"NAME": "x"}"#, ["refresh_token", "key"], 401),
        ("PUT /api/v1/me/push", r#"{"NAME": "x"}"#, ["refresh_token", "key"], 401),
        ("PUT /media/view-rows/layer", r#"{"NAME": 360}"#, ["max_height", "rows"], 204),
        (changes, r#"{"change": {"kind": "NAME"}}"#, ["resume_rebalance", "go"], 200),
        (changes, r#"{"change": {"kind": "NAME", "shard": 1, "node": 2}}"#, ["clear_override", "lift"], 200),
    ];
    for (operation, body, [new, old], status) in table {
        let (method, path) = operation.split_once(' ').unwrap();
        let call = |name: &str| {
            let body = serde_json::from_str(&body.replace("NAME", name)).unwrap();
            kit.call(method.parse().unwrap(), path, Some(&operator), body)
        };
        let response = call(new).await;
        assert_eq!(response.0, status, "{operation}: {}", response.1);
        assert_eq!(response, call(old).await, "{operation}");
    }
    let both = json!({"status": "barred", "standing": "none"});
    let path = "/api/v1/auctions/tea/bidders/ann";
    assert_eq!(kit.call(Method::PUT, path, Some(&operator), both).await.0, 422);
}

#[test]
fn renamed_moderation_actions_parse_alike() {
    for (body, [new, old]) in [
        (r#"{"kind": "NAME", "who": "ann", "minutes": 5}"#, ["mute", "quiet"]),
        (r#"{"kind": "NAME", "who": "ann", "is": true}"#, ["moderator", "host"]),
        (r#"{"kind": "NAME", "word": "spam", "is": true}"#, ["ban_word", "word"]),
    ] {
        let parse = |name| serde_json::from_str::<api::ModerationAction>(&body.replace("NAME", name)).unwrap();
        assert_eq!(parse(new), parse(old));
        // The moderation log stores the old name, and servers of 0.1.0 know no other.
        assert_eq!(json!(parse(new))["kind"], old);
    }
}

#[tokio::test]
async fn a_relisting_accepts_either_field_or_both() {
    let (kit, seller, _) = setup().await;
    let table = [&["relist_of"][..], &["again_of"], &["relist_of", "again_of"]];
    for (n, names) in table.into_iter().enumerate() {
        let mut body = item(&format!("tea-{n}"));
        for name in names {
            body[name] = json!("tea");
        }
        let (_, auction) = kit.call(Method::POST, "/api/v1/auctions", Some(&seller), body).await;
        assert_both(&auction, ["relist_of", "again_of"], json!("tea"));
    }
}

#[tokio::test]
async fn responses_have_both_names_but_exports_only_the_old_ones() {
    let (kit, seller, _) = setup().await;
    let bidder = kit.guest("bidder").await;
    let (_, verdict) = kit.bid("tea", &bidder, "one", 1_000).await;
    assert_both(&verdict, ["min_next_bid", "least"], json!(1_100));
    let (_, auction) = kit.get("/api/v1/auctions/tea").await;
    assert_both(&auction, ["min_next_bid", "least"], json!(1_100));

    let (path, ban) = ("/api/v1/auctions/tea/bidders/bob", json!({"status": "barred"}));
    let (_, bidders) = kit.call(Method::PUT, path, Some(&seller), ban).await;
    assert_both(&bidders["items"][0], ["status", "standing"], json!("barred"));

    let mut socket = kit.socket().await;
    socket.send(json!({"t": "hello", "token": bidder.token})).await;
    let capabilities = json!([
        "capture",
        "latency",
        "seen",
        "react",
        "watch",
        "viewer-state",
        "summary"
    ]);
    assert_both(&socket.next().await, ["capabilities", "hears"], capabilities);

    let (_, export) = kit.get("/api/v1/auctions/tea/export").await;
    let export = export.as_str().unwrap();
    assert!(export.contains("\"least\":1100"), "{export}");
    assert!(!export.contains("min_next_bid"), "{export}");
}
