//! Several markets: where users, shows and lots are created, and that no retry or race creates one twice.

use auction::Id;
use axum::{
    Json, Router,
    http::HeaderMap,
    routing::{get, post},
};
use futures_util::future::join_all;
use marketplace::account::{AccountOp, LinkOp, home_ids, is_home_id};
use reqwest::{Method, Url, redirect::Policy};
use router::{LoginProtocol, Options, ProviderOptions, SecretString};
use router_testkit::{
    fake::Fake,
    harness::{TestEdge, TestUser, item, options, send_json},
};
use serde_json::{Value, json};
use tokio::net::TcpListener;

const MARKETS: [&str; 3] = ["asia", "europe", "us"];

/// A cluster of twelve shards, and an identity provider that signs anyone in as the user that the code names.
struct Site {
    fake: Fake,
    provider_url: String,
}

impl Site {
    async fn with_markets(markets: &[&str]) -> Site {
        let token = |form: String| async move {
            let code = form.split('&').find_map(|pair| pair.strip_prefix("code="));
            Json(json!({"access_token": code}))
        };
        let profile = |headers: HeaderMap| async move {
            let subject = headers["authorization"].to_str().unwrap().strip_prefix("Bearer ");
            Json(json!({"resultcode": "00", "response": {"id": subject}}))
        };
        let provider = Router::new()
            .route("/oauth2.0/token", post(token))
            .route("/v1/nid/me", get(profile));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let provider_url = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(async move { axum::serve(listener, provider).await });
        let fake = Fake::new();
        fake.elsewhere(12);
        fake.set_markets(markets);
        Site { fake, provider_url }
    }

    async fn edge(&self, region: &str) -> TestEdge {
        self.edge_over(self.fake.clone(), region).await
    }

    async fn edge_over(&self, fake: Fake, region: &str) -> TestEdge {
        let (login, api) = (self.provider_url.clone(), self.provider_url.clone());
        let provider = ProviderOptions {
            id: "idp".into(),
            label: "Provider".into(),
            protocol: LoginProtocol::Naver { login, api },
            client_id: "client".into(),
            secret: SecretString("secret".into()),
            unlink: None,
        };
        let options = Options {
            region: region.into(),
            providers: vec![provider],
            ..options()
        };
        TestEdge::over(fake, options, |ports| ports).await
    }

    fn shard(&self, id: &str) -> u32 {
        self.fake.cluster_map().shard_of(id).0
    }

    fn region(&self, id: &str) -> String {
        let map = self.fake.cluster_map();
        map.home_region(map.shard_of(id)).unwrap().to_owned()
    }
}

/// Follows a login flow as a browser does, and returns the value in the final URL's fragment.
async fn authenticate(edge: &TestEdge, subject: &str, query: &str) -> String {
    let browser = reqwest::Client::builder().no_proxy().redirect(Policy::none());
    let browser = browser.build().unwrap();
    let begun = browser.get(edge.url(&format!("/auth/idp?here=1{query}")));
    let begun = begun.send().await.unwrap();
    let header = |name: &str| begun.headers()[name].to_str().unwrap();
    let provider = Url::parse(header("location")).unwrap();
    let (_, state) = provider.query_pairs().find(|(name, _)| name == "state").unwrap();
    let callback = browser.get(edge.url(&format!("/auth/idp/callback?code={subject}&state={state}")));
    let cookie = header("set-cookie").split(';').next().unwrap();
    let finished = callback.header("cookie", cookie).send().await.unwrap();
    let location = finished.headers()["location"].to_str().unwrap();
    location.split_once('=').unwrap().1.to_owned()
}

async fn sign_in(edge: &TestEdge, subject: &str) -> TestUser {
    let body = json!({"refresh_token": authenticate(edge, subject, "").await});
    let (status, session) = edge.call(Method::POST, "/api/v1/auth/refresh", None, body).await;
    assert_eq!(status, 200, "{session}");
    TestUser {
        token: text(&session["token"]),
        id: text(&session["user"]["id"]),
    }
}

/// Links an identity, and returns the account's linked identities.
async fn link(edge: &TestEdge, user: &TestUser, subject: &str) -> Value {
    let ticket = edge.ok(Method::POST, "me/identities/ticket", user, json!({})).await;
    let proof = authenticate(edge, subject, &format!("&link={}", text(&ticket["ticket"]))).await;
    edge.ok(Method::POST, "me/identities", user, json!({"proof": proof}))
        .await["identities"]
        .take()
}

/// Creates an auction or a show, which ignores the fields that it does not have. Returns its id or the problem's code.
async fn create(edge: &TestEdge, seller: &TestUser, path: &str, key: &str) -> String {
    let mut body = item("");
    body["id"] = Value::Null;
    let request = edge.http.post(edge.url(&format!("/api/v1/{path}"))).json(&body);
    let (status, body) = send_json(request.bearer_auth(&seller.token).header("idempotency-key", key)).await;
    text(&body[if status == 201 { "id" } else { "code" }])
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_else(|| panic!("{value}")).to_owned()
}

#[tokio::test]
async fn a_new_sellers_shows_and_lots_are_on_a_shard_of_the_market_where_the_seller_joined() {
    let site = Site::with_markets(&MARKETS).await;
    let abroad = site.edge("africa").await;
    for market in MARKETS {
        let edge = site.edge(market).await;
        for seller in [edge.guest("seller").await, sign_in(&edge, market).await] {
            assert_eq!(site.region(&seller.id), market);
            let show = create(&abroad, &seller, "shows", "k").await;
            let lot = create(&abroad, &seller, "auctions", "k").await;
            let (lots, next) = (format!("shows/{show}/lots"), format!("shows/{show}/next"));
            abroad.ok(Method::POST, &lots, &seller, json!({"auction": lot})).await;
            abroad.ok(Method::POST, &next, &seller, json!({})).await;
            site.fake.advance(60_000);
            let relist = format!("{lots}/{lot}/relist");
            let relisted = abroad.ok(Method::POST, &relist, &seller, json!({})).await;
            let copy = text(&relisted["lots"][1]["auction"]);
            for id in [show, lot, copy] {
                assert!(site.fake.view(&id).is_some(), "{id}");
                assert_eq!(site.shard(&id), site.shard(&seller.id), "{id}");
            }
        }
    }
}

#[tokio::test]
async fn a_retry_gets_the_same_id_at_any_edge_and_under_any_policy() {
    let site = Site::with_markets(&[]).await;
    let stale = site.edge_over(site.fake.with_frozen_map(), "europe").await;
    let (europe, us) = (site.edge("europe").await, site.edge("us").await);
    let before_markets = europe.guest("seller").await;
    site.fake.set_markets(&MARKETS);
    for seller in [before_markets, europe.guest("seller").await, sign_in(&us, "sue").await] {
        for path in ["auctions", "shows", "auctions?shard=5"] {
            let key = format!("k{}", path.len());
            let first = create(&stale, &seller, path, &key).await;
            assert!(site.fake.view(&first).is_some(), "{first}");
            for markets in [&MARKETS[..], &["africa", "us"], &[]] {
                site.fake.set_markets(markets);
                for edge in [&europe, &us, &stale] {
                    assert_eq!(create(edge, &seller, path, &key).await, first, "{path}, {markets:?}");
                }
            }
        }
    }
}

#[tokio::test]
async fn a_client_can_choose_the_shard_or_the_id() {
    let site = Site::with_markets(&MARKETS).await;
    let edge = site.edge("us").await;
    let seller = edge.guest("seller").await;
    for kind in ["auctions", "shows"] {
        for shard in [1, 7, 12] {
            let id = create(&edge, &seller, &format!("{kind}?shard={shard}"), &format!("k{shard}")).await;
            assert!(site.fake.view(&id).is_some(), "{id}");
            assert_eq!(site.shard(&id), shard);
        }
        for (shard, code) in [("0", "invalid"), ("13", "invalid"), ("us", "bad_request")] {
            assert_eq!(
                create(&edge, &seller, &format!("{kind}?shard={shard}"), "k").await,
                code
            );
        }
    }
    assert_eq!(
        edge.ok(Method::POST, "auctions", &seller, item("tea")).await["id"],
        "tea"
    );
    let both = edge.call(Method::POST, "/api/v1/auctions?shard=1", Some(&seller), item("cup"));
    assert_eq!(both.await.0, 422);
}

#[tokio::test]
async fn an_identity_has_one_account_at_any_edge_and_under_any_policy() {
    let site = Site::with_markets(&[]).await;
    let mut edges = vec![site.edge_over(site.fake.with_frozen_map(), "us").await];
    for market in MARKETS {
        edges.push(site.edge(market).await);
    }
    let before_markets = sign_in(&edges[1], "old").await.id;
    assert!(!is_home_id(&Id::parse(&before_markets).unwrap()));
    site.fake.set_markets(&MARKETS);
    let homed = sign_in(&edges[2], "new").await.id;
    let raced = join_all(edges.iter().map(|edge| sign_in(edge, "raced"))).await;
    assert!(raced.iter().all(|user| user.id == raced[0].id));
    for markets in [&MARKETS[..], &[]] {
        site.fake.set_markets(markets);
        for edge in &edges {
            assert_eq!(sign_in(edge, "old").await.id, before_markets);
            assert_eq!(sign_in(edge, "new").await.id, homed);
        }
    }
}

#[tokio::test]
async fn a_first_sign_in_that_stopped_after_choosing_the_home_is_completed_elsewhere() {
    let site = Site::with_markets(&[]).await;
    let edge = site.edge("us").await;
    let user = sign_in(&edge, "ann").await;
    let identity = Id::parse(&user.id).unwrap();
    let home = home_ids(&identity).nth(999).unwrap();
    let (to, from) = (Some(home.clone()), None);
    for op in [AccountOp::Erase, AccountOp::Link(LinkOp::SetAlias { to, from })] {
        site.fake.accounts.apply(&identity, op).unwrap();
    }
    site.fake.set_markets(&MARKETS);
    assert_eq!(sign_in(&edge, "ann").await.id, home.as_str());
}

#[tokio::test]
async fn accounts_with_a_home_can_be_linked_unlinked_and_erased() {
    let site = Site::with_markets(&MARKETS).await;
    let (asia, us) = (site.edge("asia").await, site.edge("us").await);
    let (ann, other) = (sign_in(&asia, "ann").await, sign_in(&asia, "other").await);
    assert_eq!(link(&us, &ann, "ann").await, json!([]), "her own identity");
    let linked = link(&us, &ann, "other").await;
    link(&us, &ann, "unused").await;
    for subject in ["other", "unused"] {
        assert_eq!(sign_in(&us, subject).await.id, ann.id);
    }
    let unlink = format!("me/identities/{}", text(&linked[0]["id"]));
    us.ok(Method::DELETE, &unlink, &ann, json!({})).await;
    assert_eq!(sign_in(&us, "other").await.id, other.id);

    // Neither erasure nor another region sheds a ban.
    let (id, reason) = (Id::parse(&other.id).unwrap(), Some("shill bids".to_owned()));
    for op in [AccountOp::Ban { reason }, AccountOp::Erase] {
        site.fake.accounts.apply(&id, op).unwrap();
    }
    assert_eq!(authenticate(&us, "other", "").await, "denied");
}

#[tokio::test]
async fn an_account_from_before_the_markets_keeps_its_id_after_an_erasure() {
    let site = Site::with_markets(&[]).await;
    let edge = site.edge("us").await;
    let ann = sign_in(&edge, "ann").await;
    site.fake.set_markets(&MARKETS);
    edge.ok(Method::DELETE, "me", &ann, json!({})).await;
    assert_eq!(
        sign_in(&edge, "ann").await.id,
        ann.id,
        "strikes are stored under the id"
    );
}
