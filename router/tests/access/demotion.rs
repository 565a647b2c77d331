//! Losing a role: across edges, for API tokens, for requests in flight, and while the account cannot be read.

use super::{account, ban, change};
use auction::{Id, Rights};
use marketplace::account::{AccountOp, DEFAULT_RIGHTS};
use reqwest::Method;
use router::{NewApiToken, Options};
use router_testkit::harness::{TestEdge, TestUser, options, send_json};
use serde_json::{Value, json};
use std::time::Duration;
use testkit::timing;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    time::timeout,
};

pub(super) const OPERATOR: Rights = DEFAULT_RIGHTS.and(Rights::OPERATOR);

pub(super) fn admin_options() -> Options {
    Options {
        admin: true,
        // A revocation covers the lifetime of the tokens that sign-in issues.
        token_ttl_ms: options().access_token_ttl_ms,
        ..options()
    }
}

fn set_rights(rights: Rights) -> AccountOp {
    AccountOp::SetRights { rights }
}

pub(super) async fn get(edge: &TestEdge, user: &TestUser, path: &str) -> (u16, Value) {
    edge.send(Method::GET, path, user, json!({})).await
}

async fn administer(edge: &TestEdge, by: &TestUser, user: &TestUser, body: Value) -> u16 {
    let path = format!("/api/v1/admin/users/{}", user.id);
    edge.call(Method::PUT, &path, Some(by), body).await.0.as_u16()
}

/// Creates an API token over HTTP, or returns the status of the refusal.
pub(super) async fn create_token(edge: &TestEdge, by: &TestUser, name: &str, scopes: &[&str]) -> Result<TestUser, u16> {
    let body = json!({"name": name, "scopes": scopes});
    let (status, body) = edge.call(Method::POST, "/api/v1/admin/tokens", Some(by), body).await;
    let token = body["token"].as_str().ok_or(status.as_u16())?.to_owned();
    let id = format!("token-{name}");
    Ok(TestUser { token, id })
}

#[tokio::test]
async fn a_demotion_on_one_edge_holds_on_another_without_redis() {
    let here = TestEdge::with(admin_options()).await;
    let there = TestEdge::over(here.fake.clone(), admin_options(), |ports| ports).await;
    let (olga, eve) = (account(&here, "olga", OPERATOR), account(&here, "eve", OPERATOR));
    let scopes = ["users:write", "backups:create"];
    let token = create_token(&there, &eve, "before", &scopes).await.unwrap();
    assert_eq!(get(&there, &token, "admin/shards/3/backup").await.0, 200);

    assert_eq!(administer(&here, &olga, &eve, json!({"roles": ["bidder"]})).await, 200);
    assert_eq!(create_token(&there, &eve, "after", &scopes).await.err(), Some(403));
    assert_eq!(get(&here, &eve, "me").await.0, 401, "this edge revoked her token");
    for edge in [&here, &there] {
        assert_eq!(
            administer(edge, &token, &eve, json!({"roles": ["operator"]})).await,
            403
        );
        assert_eq!(get(edge, &token, "admin/shards/3/backup").await.0, 403);
    }

    let banned_operator = json!({"roles": ["operator"], "blocked": "fraud"});
    assert_eq!(administer(&here, &olga, &eve, banned_operator).await, 200);
    for caller in [&eve, &token] {
        assert_eq!(administer(&there, caller, &eve, json!({"blocked": ""})).await, 403);
        assert_eq!(get(&there, caller, "admin/shards/3/backup").await.0, 403);
    }
}

#[tokio::test]
async fn a_promotion_needs_a_new_token_and_revokes_none() {
    let edge = TestEdge::with(admin_options()).await;
    let (olga, ann) = (account(&edge, "olga", OPERATOR), account(&edge, "ann", DEFAULT_RIGHTS));
    let roles = json!({"roles": ["bidder", "seller", "auditor"]});
    assert_eq!(administer(&edge, &olga, &ann, roles).await, 200);
    assert_eq!(get(&edge, &ann, "me").await.0, 200);
    assert_eq!(get(&edge, &ann, "admin/versions").await.0, 403);
}

#[tokio::test]
async fn an_api_token_has_the_scopes_that_its_creator_has_now() {
    let edge = TestEdge::with(admin_options()).await;
    let olga = account(&edge, "olga", OPERATOR);
    let both = ["cluster:read", "backups:create"];
    // The record as release 0.2.0 stores it.
    let token = TestUser {
        token: "rushroom_ci_00".into(),
        id: "token-ci".into(),
    };
    let hash = hex::encode(ring::digest::digest(&ring::digest::SHA256, token.token.as_bytes()));
    let record = json!({"hash": hash, "scopes": both, "created_by": olga.id, "created_ms": 1, "expires_ms": null});
    edge.fake.put_record("api_token", "api-tokens", "ci", &record);
    // change to the creator | scopes | status of a read | status of a backup
    for (command, scopes, read, backup) in [
        (AccountOp::Read, json!(both), 200, 200),
        (set_rights(Rights::AUDITOR), json!(["cluster:read"]), 200, 403),
        (set_rights(Rights::MODERATOR), Value::Null, 403, 403),
        (set_rights(OPERATOR), json!(both), 200, 200),
        (AccountOp::Erase, Value::Null, 403, 403),
    ] {
        change(&edge, &olga, command.clone());
        let outcome = (
            get(&edge, &token, "admin/access").await.1["scopes"].clone(),
            get(&edge, &token, "admin/versions").await.0,
            get(&edge, &token, "admin/shards/3/backup").await.0,
        );
        assert_eq!(outcome, (scopes, read, backup), "{command:?}");
    }
}

#[tokio::test]
async fn a_configured_operator_loses_the_role_to_a_ban_or_an_erasure() {
    let unlisted = TestEdge::with(admin_options()).await;
    let id = Id::parse(&account(&unlisted, "olga", DEFAULT_RIGHTS).id).unwrap();
    let options = Options {
        operators: vec![id],
        ..admin_options()
    };
    let edge = TestEdge::over(unlisted.fake.clone(), options, |ports| ports).await;
    // An erased account with the default roles is removed, and one with fewer is kept.
    for (stored, command) in [
        (DEFAULT_RIGHTS, ban()),
        (DEFAULT_RIGHTS, AccountOp::Erase),
        (Rights::BIDDER, AccountOp::Erase),
    ] {
        let olga = account(&edge, "olga", OPERATOR);
        change(&edge, &olga, set_rights(stored));
        assert_eq!(get(&edge, &olga, "admin/versions").await.0, 200);
        assert_eq!(get(&unlisted, &olga, "admin/versions").await.0, 403);
        change(&edge, &olga, command.clone());
        assert_eq!(get(&edge, &olga, "admin/versions").await.0, 403, "{command:?}");
    }
}

#[tokio::test]
async fn an_open_event_stream_ends_with_the_role() {
    let edge = TestEdge::with(admin_options()).await;
    let olga = account(&edge, "olga", OPERATOR);
    let token = create_token(&edge, &olga, "ci", &["cluster:read"]).await.unwrap();
    let mut streams = Vec::new();
    for caller in [&olga, &token] {
        let request = edge.http.get(edge.url("/api/v1/admin/events"));
        let mut stream = request.bearer_auth(&caller.token).send().await.unwrap();
        assert!(stream.chunk().await.unwrap().unwrap().starts_with(b"event: overview"));
        streams.push(stream);
    }
    change(&edge, &olga, set_rights(DEFAULT_RIGHTS));
    for stream in streams {
        let rest = timeout(timing::limit(Duration::from_secs(10)), stream.text()).await;
        rest.expect("the stream must end").unwrap();
    }
}

/// The edge sends `100 Continue` when it starts to read the body, which is after it has authenticated the caller.
#[tokio::test]
async fn a_delayed_body_does_not_outlast_the_role() {
    let edge = TestEdge::with(admin_options()).await;
    let own_account = format!("PUT /api/v1/admin/users/{}", account(&edge, "eve", OPERATOR).id);
    for (route, content_type, body) in [
        (own_account.as_str(), "json", r#"{"roles":["operator"]}"#),
        ("POST /api/v1/admin/shards/3/restore?force=x", "octet-stream", "backup"),
    ] {
        let eve = account(&edge, "eve", OPERATOR);
        let head = format!(
            "{route} HTTP/1.1\r\nhost: x\r\nauthorization: Bearer {}\r\nexpect: 100-continue\r\n\
             content-type: application/{content_type}\r\ncontent-length: {}\r\n\r\n",
            eve.token,
            body.len()
        );
        let mut socket = TcpStream::connect(edge.addr).await.unwrap();
        socket.write_all(head.as_bytes()).await.unwrap();
        let (mut interim, mut status) = ([0; 25], [0; 12]);
        socket.read_exact(&mut interim).await.unwrap();
        assert_eq!(&interim, b"HTTP/1.1 100 Continue\r\n\r\n");
        change(&edge, &eve, set_rights(DEFAULT_RIGHTS));
        socket.write_all(body.as_bytes()).await.unwrap();
        socket.read_exact(&mut status).await.unwrap();
        assert_eq!(String::from_utf8_lossy(&status), "HTTP/1.1 403", "{route}");
    }
}

#[tokio::test]
async fn an_unreadable_account_loses_its_privileges_but_still_bids_and_watches() {
    let edge = TestEdge::with(Options {
        deadline_ms: timing::window_ms(300),
        ..admin_options()
    })
    .await;
    let (olga, sue) = (account(&edge, "olga", OPERATOR), account(&edge, "sue", DEFAULT_RIGHTS));
    edge.live(&sue, "tea").await;
    let own_token = create_token(&edge, &olga, "own", &["cluster:read"]).await.unwrap();
    // Without TLS, the creator is whatever name the CLI claims.
    let request = NewApiToken {
        name: "cli".into(),
        scopes: vec!["cluster:read".into()],
        expires_in_s: None,
    };
    let (cli_token, _) = edge.edge.api_tokens().create("m-kim", request).await.unwrap();
    let script = edge
        .edge
        .tokens()
        .mint(&Id::parse("script").unwrap(), "Script", OPERATOR);

    edge.fake.accounts.make_unavailable();
    for caller in [&olga, &own_token] {
        let (status, problem) = get(&edge, caller, "admin/versions").await;
        assert_eq!((status, &problem["code"]), (503, &json!("unavailable")), "{problem}");
        assert!(
            problem["detail"].as_str().unwrap().contains("rushroom admin"),
            "{problem}"
        );
    }
    for token in [cli_token, script.unwrap().0] {
        let request = edge.http.get(edge.url("/api/v1/admin/versions")).bearer_auth(token);
        assert_eq!(send_json(request).await.0, 200, "no account is involved");
    }
    let offer = async |path: &str| {
        let request = edge.http.post(edge.url(path)).bearer_auth(&sue.token);
        send_json(request.header("content-type", "application/sdp").body("v=0"))
            .await
            .0
    };
    assert_eq!(offer("/whip/tea").await, 503);
    assert_eq!(offer("/whep/tea").await, 201);
    assert_eq!(get(&edge, &sue, "auctions/tea").await.0, 200);
    assert_eq!(edge.bid("tea", &olga, "k", 1_000).await.0, 200);
    let mut socket = edge.authed_socket(&olga).await;
    assert_eq!(socket.join("tea").await["t"], "snap");
}
