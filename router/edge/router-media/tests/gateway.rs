//! The RTMP and SRT gateway's keys and its authorization endpoint.

use super::hls::publish;
use auction::{Action, Id};
use futures_util::future::join_all;
use marketplace::account::AccountOp;
use reqwest::Method;
use router::{ExternalUrls, Options};
use router_testkit::{
    fake::accounts::sign_in,
    harness::{TestEdge, TestUser, options, send_json},
};
use serde_json::{Value, json};

/// An edge with a gateway, and a registered seller with the live auctions `tea` and `cup`.
pub(super) async fn with_gateway() -> (TestEdge, TestUser) {
    with_gateway_and(options()).await
}

async fn with_gateway_and(base: Options) -> (TestEdge, TestUser) {
    let kit = TestEdge::with(Options {
        urls: ExternalUrls {
            rtmp_gateway: "rtmp://ingest.example:1935/".into(),
            srt_gateway: "srt://ingest.example:8890".into(),
            ..ExternalUrls::default()
        },
        ..base
    })
    .await;
    let seller = kit.seller("sue");
    kit.live(&seller, "tea").await;
    kit.live(&seller, "cup").await;
    (kit, seller)
}

pub(super) async fn stream_key(kit: &TestEdge, seller: &TestUser, auction: &str) -> Value {
    let path = format!("/api/v1/auctions/{auction}/stream-key");
    let (status, body) = kit.call(Method::POST, &path, Some(seller), json!({})).await;
    assert_eq!(status, 200, "{body}");
    body
}

pub(super) fn gateway_key(stream_key: &Value) -> &str {
    stream_key["rtmp_key"].as_str().unwrap().splitn(3, '.').last().unwrap()
}

pub(super) async fn authorize(kit: &TestEdge, action: &str, path: &str, key: &str) -> (u16, Value) {
    let body = json!({"action": action, "path": path, "query": format!("key={key}")});
    let (status, body) = kit.call(Method::POST, "/api/v1/gateway/authorize", None, body).await;
    assert!(key.is_empty() || !body.to_string().contains(key), "{body}");
    (status.as_u16(), body)
}

#[tokio::test]
async fn a_stream_key_has_gateway_urls_only_if_there_is_a_gateway() {
    let (kit, seller) = with_gateway().await;
    let body = stream_key(&kit, &seller, "tea").await;
    let key = gateway_key(&body);
    assert_eq!(body["rtmp_url"], "rtmp://ingest.example:1935/live");
    assert_eq!(body["rtmp_key"], format!("rr1.tea.{key}"));
    let srt_url = format!("srt://ingest.example:8890?streamid=rr1.tea.{key}");
    assert_eq!(body["srt_url"], srt_url);

    let plain = TestEdge::over(kit.fake.clone(), options(), |ports| ports).await;
    let body = stream_key(&plain, &seller, "tea").await;
    for field in ["rtmp_url", "rtmp_key", "srt_url"] {
        assert_eq!(body.get(field), None, "{field}");
    }
}

#[tokio::test]
async fn the_gateway_admits_only_an_auctions_own_key() {
    let (kit, seller) = with_gateway().await;
    let body = stream_key(&kit, &seller, "tea").await;
    let (key, jwt) = (gateway_key(&body), body["token"].as_str().unwrap());
    // action | path | key | status
    let table = [
        ("publish", "live/tea", key, 200),
        ("read", "live/tea", key, 403),
        ("api", "live/tea", key, 403),
        ("publish", "live/tea", "", 401),
        ("publish", "live/tea", "guessed", 401),
        ("publish", "live/tea", jwt, 401),
        ("publish", "live/tea", seller.token.as_str(), 401),
        ("publish", "live/cup", key, 401),
        ("publish", "tea", key, 401),
        ("publish", "live/tea/more", key, 401),
    ];
    for (row, (action, path, key, status)) in table.into_iter().enumerate() {
        let (got, body) = authorize(&kit, action, path, key).await;
        assert_eq!(got, status, "row {row}: {body}");
    }
}

#[tokio::test]
async fn the_gateway_learns_of_a_publisher_a_close_and_a_ban() {
    let (kit, seller) = with_gateway().await;
    let (tea, cup) = (
        stream_key(&kit, &seller, "tea").await,
        stream_key(&kit, &seller, "cup").await,
    );
    let poll_tea = || authorize(&kit, "publish", "live/tea", gateway_key(&tea));
    assert_eq!(poll_tea().await, (200, json!({"live": false})));
    publish(&kit, "tea", 2);
    assert_eq!(poll_tea().await, (200, json!({"live": true})));

    let reason = "broken".into();
    kit.fake.act("tea", "op", Action::Cancel { reason });
    let (status, body) = poll_tea().await;
    assert_eq!((status, &body["code"]), (403, &json!("closed")));

    let reason = Some("shill bids".to_owned());
    let id = Id::parse(&seller.id).unwrap();
    kit.fake.accounts.apply(&id, AccountOp::Ban { reason }).unwrap();
    let (status, body) = authorize(&kit, "publish", "live/cup", gateway_key(&cup)).await;
    assert_eq!((status, &body["code"]), (403, &json!("blocked")));
}

pub(super) async fn encoder_status(kit: &TestEdge, seller: &TestUser, auction: &str) -> Value {
    let path = format!("/api/v1/auctions/{auction}/encoder");
    let (status, body) = kit.call(Method::GET, &path, Some(seller), json!({})).await;
    assert_eq!(status, 200, "{body}");
    body
}

async fn encoder_problem(kit: &TestEdge, seller: &TestUser, auction: &str) -> Value {
    encoder_status(kit, seller, auction).await["problem"].clone()
}

#[tokio::test]
async fn known_warnings_reach_the_seller_beside_a_problem_until_the_next_report() {
    let (kit, seller) = with_gateway().await;
    let body = stream_key(&kit, &seller, "tea").await;
    let key = gateway_key(&body);
    let all = json!(["no_low_layer", "high_bitrate", "packet_loss", "second_encoder"]);
    let loss = json!(["packet_loss"]);
    let untidy = json!(["from_a_later_release", "packet_loss", "b_frames", "packet_loss"]);
    // key | report | the warnings that the seller then reads
    let table = [
        (key, json!({"warnings": all}), all),
        (key, json!({"warnings": untidy}), loss.clone()),
        ("guessed", json!({"warnings": []}), loss.clone()),
        (key, json!({"problem": null}), json!([])),
        (key, json!({"problem": "no_keyframe", "warnings": loss}), loss),
    ];
    for (key, report, want) in table {
        let poll = json!({"action": "publish", "path": "live/tea", "query": format!("key={key}"), "report": report});
        kit.call(Method::POST, "/api/v1/gateway/authorize", None, poll).await;
        let status = encoder_status(&kit, &seller, "tea").await;
        assert_eq!(status["warnings"], want, "{report}");
        assert_eq!(status["problem"], report["problem"]);
        assert_eq!(encoder_status(&kit, &seller, "cup").await["warnings"], json!([]));
    }
}

#[tokio::test]
async fn only_a_report_with_the_key_reaches_the_seller() {
    let (kit, seller) = with_gateway().await;
    let body = stream_key(&kit, &seller, "tea").await;
    let key = gateway_key(&body);
    // key | report | what the seller then reads
    let table = [
        ("guessed", json!({"problem": "no_video"}), Value::Null),
        (key, json!({"problem": "b_frames"}), json!("b_frames")),
        (key, Value::Null, json!("b_frames")),
        (key, json!({"problem": "<b>from a later release"}), json!("other")),
        (key, json!({}), Value::Null),
    ];
    for (key, report, want) in table {
        let poll = json!({"action": "publish", "path": "live/tea", "query": format!("key={key}"), "report": report});
        kit.call(Method::POST, "/api/v1/gateway/authorize", None, poll).await;
        assert_eq!(encoder_problem(&kit, &seller, "tea").await, want, "{report}");
        assert_eq!(encoder_problem(&kit, &seller, "cup").await, Value::Null);
    }
}

#[tokio::test]
async fn signing_out_everywhere_revokes_a_gateway_key_for_good() {
    let (kit, seller) = with_gateway().await;
    let body = stream_key(&kit, &seller, "tea").await;
    let (key, id) = (gateway_key(&body), Id::parse(&seller.id).unwrap());
    let after_issue_ms = body["expires_ms"].as_u64().unwrap() - 12 * 3_600_000 + 1;
    assert_eq!(authorize(&kit, "publish", "live/tea", key).await.0, 200);
    for command in [AccountOp::SignOut { session: None }, sign_in("sue")] {
        kit.fake.accounts.apply_at(&id, command, after_issue_ms).unwrap();
        assert_eq!(authorize(&kit, "publish", "live/tea", key).await.0, 401);
        let offer = kit.http.post(kit.url("/whip/tea")).bearer_auth(key);
        let (status, reply) = send_json(offer.header("content-type", "application/sdp").body("v=0")).await;
        assert_eq!(status, 401, "{reply}");
    }
    assert_eq!(encoder_problem(&kit, &seller, "tea").await, "key_expired");
}

#[tokio::test]
async fn a_refused_key_reaches_the_seller_but_hides_no_other_problem() {
    let (kit, seller) = with_gateway().await;
    let tea = stream_key(&kit, &seller, "tea").await;
    assert_eq!(authorize(&kit, "publish", "live/tea", "typo").await.0, 401);
    assert_eq!(encoder_problem(&kit, &seller, "tea").await, "key_refused");
    assert_eq!(encoder_problem(&kit, &seller, "cup").await, Value::Null);

    let offer = kit
        .http
        .post(kit.url("/whip/cup"))
        .bearer_auth(tea["token"].as_str().unwrap());
    assert_eq!(
        send_json(offer.header("content-type", "application/sdp").body("v=0"))
            .await
            .0,
        403
    );
    assert_eq!(encoder_problem(&kit, &seller, "cup").await, "key_refused");
    publish(&kit, "cup", 2);
    assert_eq!(encoder_problem(&kit, &seller, "cup").await, Value::Null);

    let query = format!("key={}", gateway_key(&tea));
    let poll = json!({"action": "publish", "path": "live/tea", "query": query, "report": {"problem": "b_frames"}});
    kit.call(Method::POST, "/api/v1/gateway/authorize", None, poll).await;
    authorize(&kit, "publish", "live/tea", "typo").await;
    assert_eq!(encoder_problem(&kit, &seller, "tea").await, "b_frames");
}

#[tokio::test]
async fn the_key_of_an_ended_auction_is_reported_in_the_sellers_next_studio() {
    let (kit, seller) = with_gateway().await;
    let tea = stream_key(&kit, &seller, "tea").await;
    let reason = "broken".into();
    kit.fake.act("tea", "op", Action::Cancel { reason });
    assert_eq!(authorize(&kit, "publish", "live/tea", gateway_key(&tea)).await.0, 403);
    assert_eq!(encoder_problem(&kit, &seller, "cup").await, "key_refused");
}

#[tokio::test]
async fn keys_outlast_their_expiry_until_the_seller_signs_out() {
    let (kit, seller) = with_gateway().await;
    let brief = Options {
        token_ttl_ms: 1,
        urls: ExternalUrls {
            rtmp_gateway: "rtmp://ingest.example".into(),
            ..ExternalUrls::default()
        },
        ..options()
    };
    let kit = TestEdge::over(kit.fake.clone(), brief, |ports| ports).await;
    let body = stream_key(&kit, &seller, "tea").await;
    tokio::time::sleep(std::time::Duration::from_millis(5)).await;
    let keys = [gateway_key(&body), body["token"].as_str().unwrap()];
    for key in keys {
        assert_eq!(offer_status(&kit, "tea", key).await, 201);
    }
    let id = Id::parse(&seller.id).unwrap();
    let sign_out = AccountOp::SignOut { session: None };
    kit.fake.accounts.apply(&id, sign_out).unwrap();
    for key in keys {
        assert_eq!(offer_status(&kit, "tea", key).await, 401);
    }
}

#[tokio::test]
async fn a_key_that_is_checked_too_often_is_limited_but_its_seller_is_not() {
    let (kit, seller) = with_gateway().await;
    let body = stream_key(&kit, &seller, "tea").await;
    let commands_before = kit.fake.accounts.command_count();
    let check = |_| authorize(&kit, "publish", "live/tea", gateway_key(&body));
    let replies = join_all((0..200).map(check)).await;
    let count = |status: u16| replies.iter().filter(|reply| reply.0 == status).count();
    assert!(count(200) >= 20 && count(429) > 0, "{replies:?}");
    assert_eq!(kit.fake.accounts.command_count() - commands_before, count(200));
    stream_key(&kit, &seller, "tea").await;
}

#[tokio::test]
async fn a_gateway_key_publishes_by_whip_and_does_nothing_else() {
    let (kit, seller) = with_gateway().await;
    let body = stream_key(&kit, &seller, "tea").await;
    let table = [
        ("/whip/tea", 201),
        ("/whip/cup", 401),
        ("/whep/tea", 401),
        ("/api/v1/auctions/tea/stream-key", 401),
    ];
    for (path, status) in table {
        let request = kit.http.post(kit.url(path)).bearer_auth(gateway_key(&body));
        let (got, reply) = send_json(request.header("content-type", "application/sdp").body("v=0")).await;
        assert_eq!(got, status, "{path}: {reply}");
    }
}

async fn offer_status(kit: &TestEdge, auction: &str, token: &str) -> u16 {
    let request = kit.http.post(kit.url(&format!("/whip/{auction}"))).bearer_auth(token);
    let request = request.header("content-type", "application/sdp").body("v=0");
    send_json(request).await.0.as_u16()
}

#[tokio::test]
async fn sellers_and_strangers_behind_one_gateway_share_no_rate_limit() {
    let (kit, sue) = with_gateway_and(Options {
        loopback_unlimited: false,
        offers_per_min: 1,
        reads_per_s: 1,
        ..options()
    })
    .await;
    let bob = kit.seller("bob");
    kit.live(&bob, "jar").await;
    let tea = stream_key(&kit, &sue, "tea").await;
    let jar = stream_key(&kit, &bob, "jar").await;

    let offers = join_all((0..200).map(|_| offer_status(&kit, "tea", gateway_key(&tea)))).await;
    assert!(offers.contains(&201) && offers.contains(&429), "{offers:?}");
    let guesses = join_all((0..50).map(|_| authorize(&kit, "publish", "live/jar", "typo"))).await;
    assert!(guesses.iter().all(|reply| reply.0 == 401), "{guesses:?}");

    assert_eq!(offer_status(&kit, "jar", gateway_key(&jar)).await, 201);
    for (path, key) in [("live/jar", &jar), ("live/tea", &tea)] {
        let (status, body) = authorize(&kit, "publish", path, gateway_key(key)).await;
        assert_eq!(status, 200, "{path}: {body}");
    }
    // Other publishers have addresses of their own.
    assert_eq!(offer_status(&kit, "jar", &bob.token).await, 201);
    assert_eq!(offer_status(&kit, "jar", &bob.token).await, 429);
}
