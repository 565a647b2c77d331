//! Publishing from an encoder: stream keys and ICE restarts.

use auction::{Id, Rights};
use marketplace::account::{AccountOp, DEFAULT_RIGHTS};
use reqwest::Method;
use router_testkit::harness::{TestEdge, TestUser, send_json};
use serde_json::json;

async fn key(kit: &TestEdge, who: Option<&TestUser>, auction: &str) -> (u16, serde_json::Value) {
    let path = format!("/api/v1/auctions/{auction}/stream-key");
    let (status, body) = kit.call(Method::POST, &path, who, json!({})).await;
    (status.as_u16(), body)
}

#[tokio::test]
async fn a_stream_key_is_for_the_seller_of_the_auction() {
    let kit = TestEdge::new().await;
    let (seller, other, bidder) = (
        kit.guest("seller").await,
        kit.guest("seller").await,
        kit.guest("bidder").await,
    );
    kit.draft(&seller, "draft").await;
    kit.live(&seller, "over").await;
    let reason = "broken".into();
    kit.fake.act("over", "op", auction::Action::Cancel { reason });
    // who | auction | status, code
    let table = [
        (Some(&seller), "draft", 200, ""),
        (Some(&other), "draft", 403, "auth"),
        (Some(&bidder), "draft", 403, "auth"),
        (None, "draft", 401, "auth"),
        (Some(&seller), "over", 409, "closed"),
        (Some(&seller), "none", 404, "not_found"),
    ];
    for (who, auction, status, code) in table {
        let (got, body) = key(&kit, who, auction).await;
        let got_code = body["code"].as_str().unwrap_or_default();
        assert_eq!((got, got_code), (status, code), "{auction}: {body}");
    }
    let (_, body) = key(&kit, Some(&seller), "draft").await;
    assert_eq!(body["url"], "http://10.0.0.1:8080/whip/draft");
    assert!(body["expires_ms"].as_u64().unwrap() > 1_700_000_000_000, "{body}");
}

#[tokio::test]
async fn a_stream_key_opens_one_auctions_stream_and_nothing_else() {
    let kit = TestEdge::new().await;
    let seller = kit.guest("seller").await;
    kit.live(&seller, "tea").await;
    kit.live(&seller, "cup").await;
    let (_, body) = key(&kit, Some(&seller), "tea").await;
    let token = body["token"].as_str().unwrap();
    // method | path | type | body | status, code
    let table = [
        (Method::POST, "/whip/tea", "application/sdp", "v=0", 201, ""),
        (Method::POST, "/whip/cup", "application/sdp", "v=0", 403, "auth"),
        (Method::POST, "/whep/tea", "application/sdp", "v=0", 401, "auth"),
        (
            Method::POST,
            "/api/v1/auctions/tea/pause",
            "application/json",
            "{}",
            401,
            "auth",
        ),
        (
            Method::POST,
            "/api/v1/auctions/tea/stream-key",
            "application/json",
            "{}",
            401,
            "auth",
        ),
        (
            Method::GET,
            "/api/v1/auctions?state=draft",
            "application/json",
            "",
            401,
            "auth",
        ),
        (
            Method::PATCH,
            "/media/pub-tea",
            "application/trickle-ice-sdpfrag",
            "a=x",
            204,
            "",
        ),
        (Method::DELETE, "/media/pub-tea", "application/sdp", "", 200, ""),
    ];
    for (method, path, kind, text, status, code) in table {
        let request = kit.http.request(method.clone(), kit.url(path)).bearer_auth(token);
        let request = request.header("content-type", kind).header("if-match", "*");
        let (got, body) = send_json(request.body(text)).await;
        let got_code = body["code"].as_str().unwrap_or_default();
        assert_eq!((got.as_u16(), got_code), (status, code), "{method} {path}: {body}");
    }
    let mut socket = kit.socket().await;
    socket.send(json!({"t": "hello", "token": token})).await;
    assert_eq!(socket.next().await["problem"]["code"], "auth");
}

#[tokio::test]
async fn a_banned_or_demoted_seller_cannot_publish() {
    let kit = TestEdge::new().await;
    let id = Id::parse(&kit.member("sue").id).unwrap();
    let (token, _) = kit.edge.tokens().mint(&id, "sue", DEFAULT_RIGHTS).unwrap();
    let sue = TestUser {
        token,
        id: (&id).into(),
    };
    kit.live(&sue, "tea").await;
    let (_, body) = key(&kit, Some(&sue), "tea").await;
    let token = body["token"].as_str().unwrap();
    let grant = |rights| AccountOp::SetRights { rights };
    let reason = Some("shill bids".to_owned());
    // operator's action | status, code
    for (action, status, code) in [
        (grant(DEFAULT_RIGHTS), 201, ""),
        (grant(Rights::BIDDER), 403, "auth"),
        (grant(DEFAULT_RIGHTS), 201, ""),
        (AccountOp::Ban { reason }, 403, "blocked"),
    ] {
        kit.fake.accounts.apply(&id, action.clone()).unwrap();
        let offer = kit.http.post(kit.url("/whip/tea")).bearer_auth(token);
        let offer = offer.header("content-type", "application/sdp").body("v=0");
        let (got, body) = send_json(offer).await;
        let got_code = body["code"].as_str().unwrap_or_default();
        assert_eq!((got.as_u16(), got_code), (status, code), "{action:?}: {body}");
    }
}

#[tokio::test]
async fn a_patch_must_match_the_current_ice_session() {
    let kit = TestEdge::new().await;
    let seller = kit.guest("seller").await;
    kit.live(&seller, "tea").await;
    for path in ["/whip/tea", "/whep/tea"] {
        let offer = kit.http.post(kit.url(path)).bearer_auth(&seller.token);
        let offer = offer
            .header("content-type", "application/sdp")
            .body("v=0\r\na=ice-ufrag:here\r\n");
        assert_eq!(offer.send().await.unwrap().headers()["etag"], "\"here\"", "{path}");
    }
    let (here, next) = (
        "a=ice-ufrag:here\r\na=ice-pwd:1\r\n",
        "a=ice-ufrag:next\r\na=ice-pwd:2\r\n",
    );
    let gone = "a=ice-ufrag:gone\r\na=ice-pwd:0\r\n";
    // If-Match | fragment | status | ETag
    let table = [
        (Some("\"here\""), here, 204, ""),
        (Some("*"), here, 204, ""),
        (Some("*"), next, 200, "\"next\""),
        (Some("\"here\""), next, 200, "\"next\""),
        (Some("\"gone\""), gone, 412, ""),
        (Some("\"gone\""), here, 412, ""),
        (None, here, 428, ""),
        (None, next, 428, ""),
    ];
    for (condition, fragment, status, tag) in table {
        let request = kit.http.patch(kit.url("/media/pub-tea")).body(fragment);
        let mut request = request.header("content-type", "application/trickle-ice-sdpfrag");
        if let Some(condition) = condition {
            request = request.header("if-match", condition);
        }
        let response = request.send().await.unwrap();
        let got = response.headers().get("etag").map_or("", |tag| tag.to_str().unwrap());
        assert_eq!(
            (response.status().as_u16(), got),
            (status, tag),
            "{condition:?} {fragment}"
        );
    }
}
