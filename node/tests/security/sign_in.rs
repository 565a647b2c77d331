//! Sign-in with a real OpenID Connect provider: sessions, account management, linked identities, bans and key rotation.

use crate::common::{
    Cluster, SECRET, auction,
    browser::{Browser, call_api, link_proof, link_ticket, me, post, refresh, refresh_token_of, whip_offer},
    create_users, http,
    oidc::Oidc,
    poll_json, shipping_address, tampering_proxy, wait_for_warning,
};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD as BASE64};
use client::{Api, ModerationAction, OrderAction, Search, Socket, SocketOptions};
use ring::signature::{ED25519, Ed25519KeyPair, KeyPair as _, UnparsedPublicKey};
use router::Secret;
use serde_json::{Value, json};
use std::{
    sync::{Arc, Mutex},
    time::Duration,
};
use testkit::polling::{Poller, retry};
use tokio::task::JoinSet;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_user_signs_in_refreshes_and_signs_out() {
    let home = tempfile::tempdir().unwrap();
    let oidc = Oidc::start(home.path());
    let mut cluster = Cluster::start(&oidc.config()).await;
    let nodes: Vec<String> = cluster.nodes.iter().map(|node| node.http.clone()).collect();
    let first = refresh_token_of(&Browser::new().sign_in(&nodes[0], "alice").await);

    // Accounts are replicated, so another node can refresh the session.
    let (status, session) = refresh(&nodes[1], &first).await;
    assert_eq!(
        (status, &session["user"]["name"]),
        (200, &json!("Alice")),
        "{session:#}"
    );
    assert_eq!(session["user"]["roles"], json!(["member", "bidder", "seller"]));
    let (status, account) = me(&nodes[2], &session["token"]).await;
    assert_eq!(
        (
            status,
            &account["subject"],
            account["sessions"].as_array().unwrap().len()
        ),
        (200, &json!("alice"), 1)
    );
    // A second sign-in gives the same account a second session.
    let second = refresh_token_of(&Browser::new().sign_in(&nodes[2], "alice").await);
    let (_, again) = refresh(&nodes[2], &second).await;
    assert_eq!(again["user"]["id"], session["user"]["id"]);
    assert_eq!(
        me(&nodes[0], &again["token"]).await.1["sessions"]
            .as_array()
            .unwrap()
            .len(),
        2
    );

    // Sessions survive the loss of a node.
    cluster.kill(&[0]);
    let (status, next) = refresh(&nodes[1], session["refresh_token"].as_str().unwrap()).await;
    assert_eq!(status, 200, "{next:#}");
    // Reusing a refresh token from two rotations ago indicates theft and revokes the whole session.
    let (status, reply) = refresh(&nodes[2], &first).await;
    assert_eq!((status, &reply["code"]), (401, &json!("session_ended")));
    assert_eq!(again["refresh_token"], again["key"], "the deprecated name");
    assert_eq!(refresh(&nodes[1], next["refresh_token"].as_str().unwrap()).await.0, 401);
    let body = json!({"refresh_token": again["refresh_token"], "everywhere": true});
    assert_eq!(post(&nodes[1], "/api/v1/auth/sign-out", &body).await.0, 204);
    assert_eq!(
        refresh(&nodes[1], again["refresh_token"].as_str().unwrap()).await.0,
        401
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_callback_is_valid_once_and_only_in_the_originating_browser() {
    let home = tempfile::tempdir().unwrap();
    let oidc = Oidc::start(home.path());
    let cluster = Cluster::single_node(&oidc.config()).await;
    let node = cluster.nodes[0].http.clone();
    let begin = format!("{node}/auth/oidc?back=/a/lamp&login_hint=bob");
    let is_callback = |url: &str| url.contains("/callback");
    let failed = |code: &str| format!("{node}/a/lamp#sign-in-failed={code}");

    let mut bob = Browser::new();
    let back = bob.follow(&begin, is_callback).await;
    let mut stranger = Browser::new();
    let reply = stranger.get(&back).await.1.unwrap();
    assert_eq!(
        reply,
        format!("{node}/#sign-in-failed=unproven"),
        "a browser without an attempt"
    );
    stranger.follow(&begin.replace("bob", "eve"), is_callback).await;
    assert_eq!(
        stranger.get(&back).await.1.unwrap(),
        failed("unproven"),
        "a browser with another attempt"
    );
    let cookie = bob.flow_cookie().clone();
    assert!(bob.get(&back).await.1.unwrap().contains("#signed-in="));
    assert_ne!(*bob.flow_cookie(), cookie, "the cookie must be marked as spent");
    *bob.flow_cookie() = cookie;
    let again = bob.get(&back).await.1.unwrap();
    assert!(
        again.starts_with(oidc.issuer()),
        "a used code only starts a new sign-in: {again}"
    );
    assert_eq!(
        Browser::new().sign_in(&node, "deny").await,
        failed("denied"),
        "the user denies consent"
    );

    for (path, status) in [
        ("/auth/nobody", 404),
        ("/auth/oidc?here=1&back=//evil.example", 422),
        ("/auth/oidc?here=1&back=https://evil.example", 422),
    ] {
        assert_eq!(
            bob.get(&format!("{node}{path}")).await.0.status().as_u16(),
            status,
            "{path}"
        );
    }
    for bad in ["", "x", "m-1.s-1.0.AAAA"] {
        assert_eq!(refresh(&node, bad).await.0, 401, "{bad:?}");
    }
    oidc.signal("STOP");
    wait_for_warning(&cluster.nodes[0], "new logins fail", true).await;
    oidc.signal("CONT");
    wait_for_warning(&cluster.nodes[0], "new logins fail", false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_user_renames_exports_and_deletes_their_account() {
    let home = tempfile::tempdir().unwrap();
    let oidc = Oidc::start(home.path());
    let cluster = Cluster::single_node(&oidc.config()).await;
    let node = cluster.nodes[0].http.clone();
    let (_, carol) = refresh(&node, &refresh_token_of(&Browser::new().sign_in(&node, "carol").await)).await;
    let call =
        async |method: &str, path: &str, token: &Value, body: Value| call_api(&node, method, path, token, body).await;
    let (status, account) = call("PUT", "/api/v1/me", &carol["token"], json!({"name": "  Caro "})).await;
    assert_eq!((status, &account["name"]), (200, &json!("Caro")));
    assert_eq!(
        call("PUT", "/api/v1/me", &carol["token"], json!({"name": " "})).await.0,
        422
    );
    let user_path = format!("/api/v1/admin/users/{}", carol["user"]["id"].as_str().unwrap());
    assert_eq!(
        call("PUT", &user_path, &carol["token"], json!({"roles": ["operator"]}))
            .await
            .0,
        403,
        "a user cannot grant herself a role"
    );
    let guest = post(&node, "/api/v1/auth/guest", &json!({})).await.1;
    assert_eq!(me(&node, &guest["token"]).await.0, 403, "guests have no account");
    let api = cluster.api(0);
    let selling = api.with_token(&create_users(&api, 0).await.0.token);
    selling.create(&auction("jar", 600_000)).await.unwrap();
    selling.start("jar").await.unwrap();
    let (chatting, _notices) = Socket::open(SocketOptions {
        nodes: vec![node.clone()],
        token: carol["token"].as_str().map(Into::into),
        ..SocketOptions::default()
    });
    chatting.join("jar").await;
    chatting.chat("jar", "l1", "how tall is it?").await;
    assert_eq!(
        last_chat_message(&node, "jar").await,
        ("Caro".into(), "how tall is it?".into())
    );
    let watch = json!({"watching": true});
    assert_eq!(
        call("PUT", "/api/v1/me/auctions/jar", &carol["token"], watch).await.0,
        204
    );
    let (_, all) = call("GET", "/api/v1/me/export", &carol["token"], json!({})).await;
    let jar = &all["auctions"][0];
    let seen = (
        &all["name"],
        &jar["auction"],
        &jar["watching"],
        &jar["bids"],
        &all["orders"],
    );
    assert_eq!(
        seen,
        (&json!("Caro"), &json!("jar"), &json!(true), &json!(false), &json!([]))
    );
    assert_eq!(call("DELETE", "/api/v1/me", &carol["token"], json!({})).await.0, 204);
    assert_eq!(
        refresh(&node, carol["refresh_token"].as_str().unwrap()).await.0,
        404,
        "the account is deleted"
    );
    let nameless = (String::new(), "how tall is it?".into());
    assert_eq!(
        last_chat_message(&node, "jar").await,
        nameless,
        "her messages must be anonymized"
    );
}

/// Waits for an auction's archived chat, and returns the author and text of the latest message.
async fn last_chat_message(node: &str, auction: &str) -> (String, String) {
    let poller = Poller::every_ms(50);
    loop {
        let url = format!("{node}/api/v1/auctions/{auction}/chat/history");
        let page: Value = http::client().get(url).send().await.unwrap().json().await.unwrap();
        if let [line, ..] = page["items"].as_array().unwrap().as_slice() {
            let word = |field: &str| line[field].as_str().unwrap().to_owned();
            return (word("name"), word("text"));
        }
        retry!(poller, "{page:#}").await;
    }
}

/// Two linked identities lead to one account, and no user can link an identity that belongs to another.
pub(crate) async fn a_linked_identity_signs_in_to_the_same_account(cluster: &Cluster) {
    const ADD: &str = "/api/v1/me/identities";
    let nodes: Vec<String> = cluster.nodes.iter().map(|node| node.http.clone()).collect();
    let sign_in = async |who: &str| {
        refresh(
            &nodes[1],
            &refresh_token_of(&Browser::new().sign_in(&nodes[0], who).await),
        )
        .await
        .1
    };
    let (ann, eve) = (sign_in("ann").await, sign_in("eve").await);
    let id = |session: &Value| session["user"]["id"].as_str().unwrap().to_owned();
    // The proof for linking the identity `who` to the account of `session`.
    let proof = async |session: &Value, who: &str| {
        let ticket = link_ticket(&nodes[0], &session["token"]).await;
        link_proof(&nodes[0], &ticket, who).await
    };
    let add = async |session: &Value, proof: &str| {
        call_api(&nodes[2], "POST", ADD, &session["token"], json!({ "proof": proof })).await
    };

    let second = proof(&ann, "ann2").await;
    assert_eq!(add(&eve, &second).await.0, 422, "a proof for another's account");
    let (status, account) = add(&ann, &second).await;
    assert_eq!(
        (status, &account["identities"][0]["subject"]),
        (200, &json!("ann2")),
        "{account:#}"
    );
    assert_eq!(add(&ann, &second).await.0, 200, "linking is idempotent");
    assert_eq!(id(&sign_in("ann2").await), id(&ann));

    // Neither a linked identity nor an account's primary identity can be linked to another account.
    for who in ["ann2", "ann"] {
        let (status, reply) = add(&eve, &proof(&eve, who).await).await;
        assert_eq!((status, &reply["code"]), (409, &json!("identity_taken")), "{who}");
    }
    let forged = Browser::new()
        .get(&format!("{}/auth/oidc?here=1&link={}", nodes[0], id(&ann)))
        .await;
    assert_eq!(forged.0.status().as_u16(), 422, "no ticket");

    let identity = format!("{ADD}/{}", account["identities"][0]["id"].as_str().unwrap());
    assert_eq!(
        call_api(&nodes[0], "DELETE", &identity, &eve["token"], json!({}))
            .await
            .0,
        404,
        "not hers"
    );
    let (status, account) = call_api(&nodes[0], "DELETE", &identity, &ann["token"], json!({})).await;
    assert_eq!((status, &account["identities"]), (200, &json!([])));
    assert_ne!(
        id(&sign_in("ann2").await),
        id(&ann),
        "an unlinked identity gets its own account"
    );
}

/// An access token stays valid for minutes unless its revocation reaches the other nodes, which needs no Redis.
pub(crate) async fn signing_out_everywhere_revokes_tokens_on_every_node(cluster: &Cluster) {
    let nodes: Vec<String> = cluster.nodes.iter().map(|node| node.http.clone()).collect();
    let bob = refresh_token_of(&Browser::new().sign_in(&nodes[0], "bob").await);
    let bob = refresh(&nodes[0], &bob).await.1;
    for node in &nodes {
        assert_eq!(me(node, &bob["token"]).await.0, 200);
    }
    let out = json!({"refresh_token": bob["refresh_token"], "everywhere": true});
    assert_eq!(post(&nodes[0], "/api/v1/auth/sign-out", &out).await.0, 204);
    assert_eq!(
        me(&nodes[0], &bob["token"]).await.0,
        401,
        "revoked at once on the same node"
    );
    let poller = Poller::every_ms(50);
    for node in &nodes[1..] {
        while me(node, &bob["token"]).await.0 != 401 {
            retry!(poller, "{node} still accepts the token").await;
        }
    }
}

/// Signs `who` in and returns the session.
async fn new_session(node: &str, who: &str) -> Value {
    let refresh_token = refresh_token_of(&Browser::new().sign_in(node, who).await);
    refresh(node, &refresh_token).await.1
}

/// An operator bans a user. Every auction rejects the user at once, even through a node that still accepts the token.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_ban_applies_to_every_auction_immediately() {
    let home = tempfile::tempdir().unwrap();
    let oidc = Oidc::start(home.path());
    let mut cluster = Cluster::start(&oidc.config()).await;
    let node = cluster.nodes[0].http.clone();
    let (alice, bob) = (new_session(&node, "alice").await, new_session(&node, "bob").await);
    cluster.kill(&[0]);
    let operators = format!("[auth]\noperators = {}", alice["user"]["id"]);
    cluster.edit_config(0, "[auth]", &operators);
    cluster.start_all().await;
    let alice = refresh(&node, alice["refresh_token"].as_str().unwrap()).await.1;
    let api = cluster.api(0);
    let lasting = super::authorization::unrevoked_token(&bob);
    let bob_bids = cluster.api(1).pinned(1).with_token(&lasting);
    let selling = api.with_token(&create_users(&api, 0).await.0.token);
    for lot in ["lot-a", "lot-b"] {
        selling.create(&auction(lot, 600_000)).await.unwrap();
        selling.start(lot).await.unwrap();
    }
    assert!(bob_bids.bid("lot-a", 1_000, "k1").await.unwrap().ok);
    let set_ban = async |blocked: &str| {
        let url = format!("{node}/api/v1/admin/users/{}", bob["user"]["id"].as_str().unwrap());
        let request = http::client().put(url).bearer_auth(alice["token"].as_str().unwrap());
        let response = request.json(&json!({ "blocked": blocked })).send().await.unwrap();
        assert_eq!(response.status().as_u16(), 200, "{}", response.text().await.unwrap());
    };
    bob_bids.create(&auction("bobs", 600_000)).await.unwrap();
    let path = "/api/v1/auctions/bobs/stream-key";
    let (_, encoder) = call_api(&node, "POST", path, &bob["token"], json!({})).await;
    assert!(!whip_offer(&encoder).await.contains("\"blocked\""));
    let (bob_socket, mut notices) = Socket::open(SocketOptions {
        nodes: vec![cluster.nodes[1].http.clone()],
        token: Some(lasting),
        ..SocketOptions::default()
    });
    bob_socket.join("lot-a").await;
    let mut chat = async |line: &str| {
        bob_socket.chat("lot-a", line, line).await;
        loop {
            match notices.recv().await.unwrap() {
                client::SocketEvent::Chat { line: echoed, .. } if echoed.text == line => return echoed.text,
                client::SocketEvent::Problem { problem, .. } => return problem.code,
                _ => {}
            }
        }
    };
    assert_eq!(chat("before").await, "before");
    set_ban("shill bids").await;
    let response = whip_offer(&encoder).await;
    assert!(response.contains("\"blocked\""), "the ban must cover stream keys");
    assert_eq!(
        me(&node, &bob["token"]).await.0,
        401,
        "revoked at once on the same node"
    );
    for lot in ["lot-a", "lot-b"] {
        let reply = bob_bids.bid(lot, 9_000, "k2").await.unwrap();
        assert_eq!(reply.code.as_deref(), Some("barred"), "{lot}: {reply:?}");
    }
    assert_eq!(chat("after").await, "quiet");
    assert_eq!(refresh(&node, bob["refresh_token"].as_str().unwrap()).await.0, 403);
    // The existing bid stands, because a live price never falls. The ban can be lifted.
    assert_eq!(
        api.auction("lot-a").await.unwrap().leader.as_deref(),
        bob["user"]["id"].as_str()
    );
    set_ban("").await;
    assert!(bob_bids.bid("lot-b", 1_000, "k3").await.unwrap().ok);
}

/// The outcome of every request, with a description of each failure.
type Calls = Arc<Mutex<Vec<Result<(), String>>>>;

/// Rotates the cluster secret under load: nodes first accept the new secret, then sign with it. No node restarts, so no
/// request may fail or need a retry.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn secret_rotation_under_load_refuses_no_token() {
    let home = tempfile::tempdir().unwrap();
    let oidc = Oidc::start(home.path());
    let cluster = Cluster::start(&format!("{}\n[tls]\nreload_interval_ms = 100", oidc.config())).await;
    let nodes: Vec<String> = cluster.nodes.iter().map(|node| node.http.clone()).collect();
    let api = cluster.api(0);
    let selling = api.with_token(&create_users(&api, 0).await.0.token);
    selling.create(&auction("lot", 600_000)).await.unwrap();
    selling.start("lot").await.unwrap();
    let (calls, mut user_tasks, mut first) = (Calls::default(), JoinSet::new(), Value::Null);
    for who in ["ann", "bob", "carol", "dave"] {
        let refresh_token = refresh_token_of(&Browser::new().sign_in(&nodes[0], who).await);
        let session = refresh(&nodes[0], &refresh_token).await.1;
        first = session["token"].clone();
        user_tasks.spawn(run_user(nodes.clone(), session, calls.clone()));
    }

    let reversed: String = SECRET.chars().rev().collect();
    let (old, next) = (first.as_str().unwrap(), reversed.as_str());
    let mut now = format!("secret = '{SECRET}'");
    for [signing, accepted] in [[SECRET, next], [next, SECRET]] {
        let then = format!("secret = '{signing}'\nsecrets_old = '{accepted}'");
        for (index, node) in nodes.iter().enumerate() {
            cluster.edit_config(index, &now, &then);
            let keys = wait_for_jwks(node, &[signing, accepted]).await;
            let fresh = post(node, "/api/v1/auth/guest", &json!({})).await.1;
            assert!(is_signed(old, &keys) && is_signed(fresh["token"].as_str().unwrap(), &keys));
            // Before the next change, wait for 4 users to make 3 requests on each of 3 nodes.
            let made = calls.lock().unwrap().len();
            let poller = Poller::every_ms(10);
            while calls.lock().unwrap().len() < made + 36 {
                retry!(poller, "the users stopped making requests").await;
            }
        }
        now = then;
    }
    drop(user_tasks);
    let failed: Vec<String> = calls.lock().unwrap().drain(..).filter_map(Result::err).collect();
    assert!(failed.is_empty(), "{failed:#?}");

    assert_eq!(me(&nodes[0], &first).await.0, 200);
    cluster.edit_config(0, &now, &format!("secret = '{next}'"));
    wait_for_jwks(&nodes[0], &[next]).await;
    assert_eq!(me(&nodes[0], &first).await.0, 401, "the old secret is gone");
}

/// A user who reads, bids and refreshes the session in a loop, on a different node each time.
async fn run_user(nodes: Vec<String>, mut session: Value, calls: Calls) {
    let (http, who) = (http::client(), session["user"]["id"].as_str().unwrap().to_owned());
    let first = session["token"].as_str().unwrap().to_owned();
    // Stay below the per-user rate limit.
    let mut pace = tokio::time::interval(Duration::from_millis(50));
    for (turn, node) in nodes.iter().cycle().enumerate() {
        pace.tick().await;
        let bid = http.post(format!("{node}/api/v1/auctions/lot/bids"));
        let bid = bid.bearer_auth(session["token"].as_str().unwrap());
        let bid = bid.header("idempotency-key", format!("{who}-{turn}"));
        let refresh_request = http.post(format!("{node}/api/v1/auth/refresh"));
        for call in [
            http.get(format!("{node}/api/v1/me")).bearer_auth(&first),
            bid.json(&json!({"amount": 1_000 + 100 * turn})),
            refresh_request.json(&json!({"refresh_token": session["refresh_token"]})),
        ] {
            let (status, reply): (u16, Value) = match call.send().await {
                Ok(response) => (response.status().as_u16(), response.json().await.unwrap_or_default()),
                Err(error) => (0, json!(error.to_string())),
            };
            // Other users bid too, so a rejected bid counts as success.
            let is_good = status == 200 || reply["verdict"].is_object();
            let wrong = || format!("{node}, turn {turn}: {status} {reply}");
            calls.lock().unwrap().push(is_good.then_some(()).ok_or_else(wrong));
            if reply["token"].is_string() {
                session = reply;
            }
        }
    }
}

/// Waits until a node's JWKS holds exactly the public keys of `secrets`, signing key first, and returns it.
async fn wait_for_jwks(node: &str, secrets: &[&str]) -> Vec<Value> {
    let public = |secret: &&str| {
        let pair = Ed25519KeyPair::from_seed_unchecked(&Secret::of(secret.as_bytes()).0).unwrap();
        BASE64.encode(pair.public_key())
    };
    let wanted: Vec<String> = secrets.iter().map(public).collect();
    let poller = Poller::every_ms(50);
    loop {
        let url = format!("{node}/.well-known/jwks.json");
        let reply: Value = http::client().get(url).send().await.unwrap().json().await.unwrap();
        let keys = reply["keys"].as_array().unwrap();
        if keys.iter().map(|key| &key["x"]).eq(&wanted) {
            return keys.clone();
        }
        retry!(poller, "{node}: {reply:#} instead of {wanted:?}").await;
    }
}

/// Verifies a token's signature with the key that its `kid` names.
fn is_signed(token: &str, keys: &[Value]) -> bool {
    let header = tampering_proxy::decode_jwt_part(token, 0);
    let key = keys.iter().find(|key| key["kid"] == header["kid"]).unwrap();
    let (message, signature) = token.rsplit_once('.').unwrap();
    let [key, signature] = [key["x"].as_str().unwrap(), signature].map(|part| BASE64.decode(part).unwrap());
    let key = UnparsedPublicKey::new(&ED25519, key);
    key.verify(message.as_bytes(), &signature).is_ok()
}

/// The `client` crate, signed in with a browser's refresh token, supports the same flows as the web app.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_rust_client_supports_the_web_app_flows() {
    let home = tempfile::tempdir().unwrap();
    let oidc = Oidc::start(home.path());
    let cluster = Cluster::single_node(&format!("{}\n[payments]\nprovider = 'fake'", oidc.config())).await;
    let (node, api) = (&cluster.nodes[0].http, cluster.api(0));
    let selling = api.with_token(&create_users(&api, 0).await.0.token);
    for id in ["jar", "lamp"] {
        let mut lot = auction(id, 600_000);
        lot.buy_now = Some(5_000);
        selling.create(&lot).await.unwrap();
        selling.start(id).await.unwrap();
    }
    let refresh_token = refresh_token_of(&Browser::new().sign_in(node, "ann").await);
    let ann = api.with_refresh_token(&refresh_token).await.unwrap();

    wait_for_search(&ann, "test", &["lamp", "jar"]).await;
    ann.watch("jar", true).await.unwrap();
    assert!(ann.bid("jar", 5_000, "k").await.unwrap().ok);
    poll_json(&cluster, 0, "jar", |jar| jar["outcome"] == "sold").await;
    assert_eq!(ann.order("jar").await.unwrap().amount, 5_000);
    let amount = ann.check_out("jar", &shipping_address()).await.unwrap().amount_due;
    let pay = OrderAction::Pay {
        method: String::new(),
        amount,
    };
    let ship = OrderAction::Ship {
        carrier: "Pickup".into(),
        tracking_number: String::new(),
    };
    for (who, action, state) in [
        (&selling, OrderAction::SetDeadline { hours: 1 }, "awaiting_payment"),
        (&ann, pay, "paid"),
        (&selling, ship, "shipped"),
        (&ann, OrderAction::ConfirmDelivery, "delivered"),
    ] {
        assert_eq!(who.advance_order("jar", &action).await.unwrap().state, state);
    }
    let watched = ann.my_auctions("watching", None).await.unwrap().items;
    let states = watched.iter().map(|one| &one.order.as_ref().unwrap().state);
    assert!(states.eq(["delivered"]));

    let slow = ModerationAction::Slow { s: 5 };
    let rules = selling.moderate_chat("lamp", &slow).await.unwrap();
    assert_eq!(rules.slow_s, 5);
    assert_eq!(selling.chat_settings("lamp").await.unwrap(), rules);
    assert_eq!(ann.moderate_chat("lamp", &slow).await.unwrap_err().code(), Some("auth"));

    let out = json!({"refresh_token": ann.session().unwrap().borrow().refresh_token, "everywhere": true});
    assert_eq!(post(node, "/api/v1/auth/sign-out", &out).await.0, 204);
    assert_eq!(ann.order("jar").await.unwrap_err().code(), Some("session_ended"));
}

/// Waits until a search, read one result per page, finds exactly `wanted`.
async fn wait_for_search(api: &Api, text: &str, wanted: &[&str]) {
    let query = Search {
        q: Some(text.into()),
        limit: Some(1),
        ..Search::default()
    };
    let poller = Poller::every_ms(50);
    loop {
        let (mut found, mut cursor) = (Vec::new(), None::<String>);
        loop {
            let page = api.search(&query, cursor.as_deref()).await.unwrap();
            found.extend(page.items.iter().map(|one| one.auction.id.clone()));
            cursor = page.cursor().map(Into::into);
            if cursor.is_none() {
                break;
            }
        }
        if found == wanted {
            return;
        }
        retry!(poller, "{found:?}").await;
    }
}
