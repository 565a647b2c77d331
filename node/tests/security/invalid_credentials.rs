//! Invalid sign-ins and tokens are refused. The tests run a real node with a real OpenID Connect provider.
//!
//! A correct provider never sends most of the invalid responses, so a proxy (`common::tampering_proxy`) changes one thing at a
//! time. Each group of rows starts with a control case that succeeds, which shows that the change causes the refusal.
//!
//! Tested elsewhere: invalid discovery documents, which a node fetches once an hour (`router_auth::login::tests`), and
//! links that carry another user's refresh token, which the web app refuses (`router/web/tests/signin.test.mjs`).

use crate::common::{
    Cluster, SECRET, auction,
    browser::{Browser, call_api, link_proof, link_ticket, me, origin, post, query_param, refresh, refresh_token_of},
    http,
    oidc::Oidc,
    tampering_proxy::{
        Forgery::{self, AlgorithmConfusion, Claims, Tampered, Unsigned, WrongKey},
        ProxyFault::{self, Endless, Hang, Respond, Token},
        Signer, TamperingProxy, decode_jwt_part,
    },
};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD as BASE64};
use ring::{digest, hmac};
use router::Secret;
use rushroom_storage::wall_clock::wall_ms;
use serde_json::{Value, json};
use std::convert::identity;

/// One sign-in scenario. In query changes, `name=value` sets a parameter and a bare `name` removes it.
#[derive(Debug)]
enum Attempt {
    /// Changes the query of the authorization request.
    AuthorizeQuery(&'static str),
    /// Sends the authorization request to another issuer (mix-up).
    IssuerMixUp,
    /// Changes the query of the callback.
    CallbackQuery(&'static str),
    /// Takes these callback parameters from another browser's sign-in.
    ForeignParams(&'static [&'static str]),
    /// Opens the callback in another browser (login CSRF), which may have started its own sign-in.
    LoginCsrf { has_started: bool },
    /// Replays the callback, with the original cookie if `kept`.
    Replay { kept: bool },
    /// Completes a sign-in that began this many minutes ago.
    Delayed(u64),
    /// Redeems the code directly at the provider, with the node's client credentials and this kind of PKCE verifier.
    StolenCode(&'static str),
    /// Has the proxy alter the provider's token response.
    Proxied(ProxyFault),
    /// Signs in under this name at another issuer.
    OtherIssuer(&'static str),
    /// Requests this redirect target for after the sign-in.
    RedirectTo(&'static str),
    /// Calls the API with a forged access token.
    ForgedAccessToken(Forgery),
    /// Presents one kind of credential (first) where another kind (second) is expected.
    Credential(&'static str, &'static str),
    /// Uses a session's refresh tokens in this order. The outcome is that of the last one.
    RefreshOrder(&'static [usize]),
    /// Links an identity: the ticket's owner, the identity that signs in, and the user who submits the proof.
    LinkIdentity(&'static str, &'static str, &'static str),
}
use Attempt::{
    AuthorizeQuery, CallbackQuery, Credential, Delayed, ForeignParams, ForgedAccessToken, IssuerMixUp, LinkIdentity,
    LoginCsrf, OtherIssuer, Proxied, RedirectTo, RefreshOrder, Replay, StolenCode,
};

/// description | scenario | status | error code, who was signed in, or "sent on" to the provider
#[rustfmt::skip]
const TABLE: &[(&str, Attempt, u16, &str)] = &[
    ("bob", CallbackQuery(""), 303, "somebody"),
    ("alice", AuthorizeQuery("login_hint=alice"), 303, "alice"),
    ("the user denies consent", AuthorizeQuery("login_hint=deny"), 303, "denied"),
    ("without a state", CallbackQuery("state"), 303, "unproven"),
    ("with an unknown state", CallbackQuery("state=x"), 303, "unproven"),
    ("with two states", CallbackQuery("state=x&state=y"), 400, "bad_request"),
    ("with another browser's state", ForeignParams(&["state"]), 303, "unproven"),
    ("with another browser's state and code", ForeignParams(&["state", "code"]), 303, "unproven"),
    ("with another browser's code", ForeignParams(&["code"]), 303, "sent on"),
    ("with an unknown code", CallbackQuery("code=x"), 303, "sent on"),
    ("without a code", CallbackQuery("code"), 303, "unproven"),
    ("with an error and an unknown state", CallbackQuery("state=x&error=access_denied"), 303, "unproven"),
    ("without an issuer", CallbackQuery("iss"), 303, "unproven"),
    ("with a wrong issuer", CallbackQuery("iss=https%3A%2F%2Fevil.example"), 303, "unproven"),
    ("issuer mix-up", IssuerMixUp, 303, "unproven"),
    ("login CSRF", LoginCsrf { has_started: false }, 303, "unproven"),
    ("login CSRF during a sign-in", LoginCsrf { has_started: true }, 303, "unproven"),
    ("replayed", Replay { kept: false }, 303, "sent on"),
    ("replayed with the old cookie", Replay { kept: true }, 303, "sent on"),
    // The backdated callback has no `iss`, so `unproven` shows that it passed the age check.
    ("in time", Delayed(9), 303, "unproven"),
    ("too late", Delayed(11), 303, "sent on"),

    ("a stolen code with the PKCE verifier", StolenCode("verifier"), 200, ""),
    ("a stolen code with the verifier's hash", StolenCode("hash"), 400, "invalid_grant"),
    ("a stolen code with a wrong verifier", StolenCode("another"), 400, "invalid_grant"),
    ("a stolen code without a verifier", StolenCode("none"), 400, "invalid_grant"),
    ("without a PKCE challenge", AuthorizeQuery("code_challenge&code_challenge_method"), 303, "denied"),
    ("with a plain PKCE challenge", AuthorizeQuery("code_challenge_method=plain"), 303, "denied"),

    ("a valid ID token", Proxied(Token(Claims("{}"))), 303, "somebody"),
    ("with alice's e-mail address", Proxied(Token(Claims(r#"{"email": "alice@example.test", "email_verified": false}"#))), 303, "somebody"),
    ("with alice's address, verified", Proxied(Token(Claims(r#"{"email": "alice@example.test", "email_verified": true}"#))), 303, "somebody"),
    ("alice at another issuer", OtherIssuer("alice"), 303, "somebody"),
    ("an ID token of another issuer", Proxied(Token(Claims(r#"{"iss": "https://evil.example"}"#))), 303, "unproven"),
    ("for another client", Proxied(Token(Claims(r#"{"aud": "them"}"#))), 303, "unproven"),
    ("several audiences and no azp", Proxied(Token(Claims(r#"{"aud": ["rushroom-web", "them"]}"#))), 303, "unproven"),
    ("a wrong azp", Proxied(Token(Claims(r#"{"azp": "them"}"#))), 303, "unproven"),
    ("a wrong nonce", Proxied(Token(Claims(r#"{"nonce": "x"}"#))), 303, "unproven"),
    ("no nonce", Proxied(Token(Claims(r#"{"nonce": null}"#))), 303, "unproven"),
    ("an expired ID token", Proxied(Token(Claims(r#"{"exp": 1}"#))), 303, "unproven"),
    ("an ID token without expiry", Proxied(Token(Claims(r#"{"exp": null}"#))), 303, "unproven"),
    ("an ID token that is not valid yet", Proxied(Token(Claims(r#"{"nbf": 4102444800}"#))), 303, "unproven"),
    ("a tampered ID token", Proxied(Token(Tampered)), 303, "unproven"),
    ("an unsigned ID token", Proxied(Token(Unsigned)), 303, "unproven"),
    ("an ID token with algorithm confusion", Proxied(Token(AlgorithmConfusion)), 303, "unproven"),
    ("an ID token signed by a wrong key", Proxied(Token(WrongKey)), 303, "unproven"),
    ("no ID token", Proxied(Respond(200, r#"{"access_token": "x"}"#)), 303, "provider"),
    ("a malformed token response", Proxied(Respond(200, "<h1>Welcome</h1>")), 303, "provider"),
    ("a provider error", Proxied(Respond(500, "")), 303, "provider"),
    ("an endless token response", Proxied(Endless), 303, "provider"),
    ("no token response", Proxied(Hang), 303, "provider"),

    ("a redirect to a local page", RedirectTo("%2Fa%2Flamp%3Fx%3D%252F"), 303, "sent on"),
    ("to another server", RedirectTo("https%3A%2F%2Fevil.example"), 422, "invalid"),
    ("to one without a scheme", RedirectTo("//evil.example"), 422, "invalid"),
    ("to one without slashes", RedirectTo("https:evil.example"), 422, "invalid"),
    ("by a backslash", RedirectTo("%2F%5Cevil.example"), 422, "invalid"),
    ("by two", RedirectTo("%5C%5Cevil.example"), 422, "invalid"),
    ("by a tab that browsers leave out", RedirectTo("%2F%09%2Fevil.example"), 422, "invalid"),
    ("by a dot segment", RedirectTo("%2F.%2F%2Fevil.example"), 422, "invalid"),
    ("by doubly encoded slashes", RedirectTo("%252F%252Fevil.example"), 422, "invalid"),
    ("with header injection", RedirectTo("%2F%0D%0Aset-cookie:%20x=y"), 422, "invalid"),
    ("with an injected fragment", RedirectTo("%2F%23signed-in=x"), 422, "invalid"),
    ("to a script", RedirectTo("javascript:alert(1)"), 422, "invalid"),

    ("alice's access token, signed again", ForgedAccessToken(Claims("{}")), 200, ""),
    ("expired", ForgedAccessToken(Claims(r#"{"exp": 1}"#)), 401, "auth"),
    ("for another service", ForgedAccessToken(Claims(r#"{"aud": "them"}"#)), 401, "auth"),
    ("by another service", ForgedAccessToken(Claims(r#"{"iss": "them"}"#)), 401, "auth"),
    ("changed", ForgedAccessToken(Tampered), 401, "auth"),
    ("unsigned", ForgedAccessToken(Unsigned), 401, "auth"),
    ("signed by the public key", ForgedAccessToken(AlgorithmConfusion), 401, "auth"),
    ("signed by a wrong key", ForgedAccessToken(WrongKey), 401, "auth"),

    ("a token", Credential("token", "token"), 200, ""),
    ("a guest's, from before they signed in", Credential("guest's token", "token"), 403, "auth"),
    ("the provider's ID token", Credential("id_token", "token"), 401, "auth"),
    ("its access token", Credential("access_token", "token"), 401, "auth"),
    ("a stream key", Credential("stream key", "token"), 401, "auth"),
    ("a refresh token", Credential("refresh_token", "token"), 401, "auth"),
    ("a ticket", Credential("ticket", "token"), 401, "auth"),
    ("a refresh token", Credential("refresh_token", "refresh_token"), 200, ""),
    ("an access token as a refresh token", Credential("token", "refresh_token"), 401, "session_ended"),
    ("a link ticket as a refresh token", Credential("ticket", "refresh_token"), 401, "session_ended"),
    ("a ticket", Credential("ticket", "ticket"), 303, "sent on"),
    ("an old ticket", Credential("old ticket", "ticket"), 422, "invalid"),
    ("a refresh token as a link ticket", Credential("refresh_token", "ticket"), 422, "invalid"),
    ("a proof for a ticket", Credential("proof", "ticket"), 422, "invalid"),
    ("a proof", Credential("proof", "proof"), 200, ""),
    ("an old proof", Credential("old proof", "proof"), 422, "invalid"),
    ("a ticket for a proof", Credential("ticket", "proof"), 422, "invalid"),
    ("an ID token for a proof", Credential("id_token", "proof"), 422, "invalid"),

    ("each refresh token once", RefreshOrder(&[0, 1, 2]), 200, ""),
    ("a refresh token from two rotations ago", RefreshOrder(&[0, 1, 0]), 401, "session_ended"),
    ("the newest refresh token after a reuse", RefreshOrder(&[0, 1, 0, 2]), 401, "session_ended"),

    ("alice links a second identity", LinkIdentity("alice", "second", "alice"), 200, ""),
    ("eve submits alice's proof", LinkIdentity("alice", "third", "eve"), 422, "invalid"),
    ("an anonymous caller submits a proof", LinkIdentity("alice", "third", "nobody"), 401, "auth"),
    ("eve links alice's linked identity", LinkIdentity("eve", "second", "eve"), 409, "identity_taken"),
    ("eve links alice's primary identity", LinkIdentity("eve", "alice", "eve"), 409, "identity_taken"),
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_sign_ins_and_tokens_are_refused() {
    let fixture = fixture().await;
    let mut wrong = Vec::new();
    for (who, attempt, status, code) in TABLE {
        let (got, outcome) = fixture.run(attempt).await;
        if (got, outcome.as_str()) != (*status, *code) {
            wrong.push(format!(
                "{who}, {attempt:?}: {got} {outcome:?} instead of {status} {code:?}"
            ));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    fixture.cluster.assert_no_panic();
}

struct Fixture {
    // Drop order: the nodes stop before their providers.
    cluster: Cluster,
    elsewhere: Cluster,
    node: String,
    oidc: Oidc,
    other: Oidc,
    proxy: TamperingProxy,
    alice: Value,
    eve: Value,
    _home: tempfile::TempDir,
}

/// Starts one node behind the proxy and one with another issuer. Signs in alice, who creates an auction, and eve.
async fn fixture() -> Fixture {
    let home = tempfile::tempdir().unwrap();
    let [oidc, other] = ["one", "other"].map(|name| Oidc::start(&home.path().join(name)));
    let proxy = TamperingProxy::start().await;
    let proxy_env = [("HTTP_PROXY", proxy.url.as_str()), ("NO_PROXY", "")];
    let cluster = Cluster::single_node_with(&oidc.config(), &proxy_env).await;
    let elsewhere = Cluster::single_node(&other.config()).await;
    let node = cluster.nodes[0].http.clone();
    let sign_in = async |who: &str| {
        refresh(&node, &refresh_token_of(&Browser::new().sign_in(&node, who).await))
            .await
            .1
    };
    let (alice, eve) = (sign_in("alice").await, sign_in("eve").await);
    let selling = cluster.api(0).with_token(alice["token"].as_str().unwrap());
    selling.create(&auction("lot", 600_000)).await.unwrap();
    Fixture {
        cluster,
        elsewhere,
        node,
        oidc,
        other,
        proxy,
        alice,
        eve,
        _home: home,
    }
}

/// Starts bob's sign-in, letting `alter` change the authorization URL. Returns his browser and the callback URL.
async fn begin_sign_in(node: &str, alter: impl Fn(String) -> String) -> (Browser, String) {
    let mut bob = Browser::new();
    let begin = format!("{node}/auth/oidc?back=/a/lamp&login_hint=bob");
    let to = bob.get(&begin).await.1.unwrap();
    let back = bob.follow(&alter(to), |url| url.contains("/callback")).await;
    (bob, back)
}

/// Applies query changes (see `Attempt`) to a URL.
fn altered(url: &str, changes: &str) -> String {
    fn name(pair: &str) -> &str {
        pair.split('=').next().unwrap_or_default()
    }
    let (base, query) = url.split_once('?').unwrap();
    let changes = || changes.split('&').filter(|change| !change.is_empty());
    let old = query
        .split('&')
        .filter(|pair| !changes().any(|change| name(change) == name(pair)));
    let new = changes().filter(|change| change.contains('='));
    format!("{base}?{}", old.chain(new).collect::<Vec<_>>().join("&"))
}

/// The time `minutes` ago, in Unix ms.
fn ago(minutes: u64) -> u64 {
    wall_ms() - minutes * 60_000
}

/// The HMAC of `text` for one purpose, derived from the cluster secret as in `router_auth::signer`.
fn derived(purpose: &str, text: &str) -> String {
    let key = |secret: &[u8]| hmac::Key::new(hmac::HMAC_SHA256, secret);
    let master = key(&Secret::of(SECRET.as_bytes()).0);
    let signing_key = key(hmac::sign(&master, b"rushroom seals 1").as_ref());
    BASE64.encode(hmac::sign(&signing_key, format!("{purpose}\n{text}").as_bytes()))
}

fn signed(purpose: &str, text: &str) -> String {
    format!("{text}.{}", derived(purpose, text))
}

/// The status and error code of a response.
fn status_and_code((status, body): (u16, Value)) -> (u16, String) {
    (status, body["code"].as_str().unwrap_or_default().to_owned())
}

impl Fixture {
    async fn run(&self, attempt: &'static Attempt) -> (u16, String) {
        let node = &self.node;
        match attempt {
            AuthorizeQuery(changes) => {
                self.open_callback(begin_sign_in(node, |url| altered(&url, changes)).await, "")
                    .await
            }
            IssuerMixUp => {
                let mixed = |url: String| url.replacen(self.oidc.issuer(), self.other.issuer(), 1);
                self.open_callback(begin_sign_in(node, mixed).await, "").await
            }
            CallbackQuery(changes) => self.open_callback(begin_sign_in(node, identity).await, changes).await,
            ForeignParams(parts) => {
                let (_, others) = begin_sign_in(node, identity).await;
                let changes: Vec<_> = parts
                    .iter()
                    .map(|name| format!("{name}={}", query_param(&others, name)))
                    .collect();
                self.open_callback(begin_sign_in(node, identity).await, &changes.join("&"))
                    .await
            }
            LoginCsrf { has_started } => {
                let (_, back) = begin_sign_in(node, identity).await;
                let victim = if *has_started {
                    begin_sign_in(node, identity).await.0
                } else {
                    Browser::new()
                };
                self.open_callback((victim, back), "").await
            }
            Replay { kept } => self.replay_callback(*kept).await,
            Delayed(minutes) => self.delayed_callback(*minutes).await,
            StolenCode(verifier) => self.redeem_code(verifier).await,
            Proxied(fault) => {
                self.proxy.inject(Some(fault));
                let outcome = self.open_callback(begin_sign_in(node, identity).await, "").await;
                self.proxy.inject(None);
                outcome
            }
            OtherIssuer(who) => {
                let they = |url: String| altered(&url, &format!("login_hint={who}"));
                self.open_callback(begin_sign_in(&self.elsewhere.nodes[0].http, they).await, "")
                    .await
            }
            RedirectTo(page) => self.visit(&format!("{node}/auth/oidc?back={page}")).await,
            ForgedAccessToken(wrong) => self.call_with_forgery(wrong).await,
            Credential(credential, used_as) => self.present(&self.credential(credential).await, used_as).await,
            RefreshOrder(keys) => self.refresh_in_order(keys).await,
            LinkIdentity(whose, who, to) => {
                let proof = link_proof(node, &link_ticket(node, &self.token(whose)).await, who).await;
                self.link_identity(&self.token(to), &proof).await
            }
        }
    }

    /// Opens the callback URL with these query changes, and returns the outcome.
    async fn open_callback(&self, (mut browser, back): (Browser, String), changes: &str) -> (u16, String) {
        let (response, to) = browser.get(&altered(&back, changes)).await;
        let status = response.status().as_u16();
        let Some(to) = to else {
            return status_and_code((status, response.json().await.unwrap_or_default()));
        };
        let outcome = to.split_once('#').and_then(|(_, outcome)| outcome.split_once('='));
        let code = match outcome {
            Some(("signed-in", key)) => {
                let (_, session) = refresh(&origin(&to), key).await;
                assert!(session["user"]["id"].is_string(), "{session:#}");
                let is_alice = session["user"]["id"] == self.alice["user"]["id"];
                if is_alice { "alice" } else { "somebody" }
            }
            Some((_, code)) => code,
            None => "sent on",
        };
        (status, code.to_owned())
    }

    async fn visit(&self, url: &str) -> (u16, String) {
        self.open_callback((Browser::new(), url.to_owned()), "").await
    }

    async fn replay_callback(&self, kept: bool) -> (u16, String) {
        let (mut bob, back) = begin_sign_in(&self.node, identity).await;
        let cookie = bob.flow_cookie().clone();
        bob.get(&back).await;
        if kept {
            *bob.flow_cookie() = cookie;
        }
        self.open_callback((bob, back), "").await
    }

    /// Completes bob's sign-in with its cookie backdated by `minutes`.
    async fn delayed_callback(&self, minutes: u64) -> (u16, String) {
        let (mut bob, back) = begin_sign_in(&self.node, identity).await;
        let (attempt, _) = bob.flow_cookie().rsplit_once('.').unwrap();
        let (provider, rest) = attempt.split_once('.').unwrap();
        let (_, rest) = rest.split_once('.').unwrap();
        let attempt = format!("{provider}.{}.{rest}", ago(minutes));
        *bob.flow_cookie() = signed("sign-in", &attempt);
        let state = format!("iss&state={}", derived("state", &attempt));
        self.open_callback((bob, back), &state).await
    }

    async fn redeem_code(&self, verifier: &str) -> (u16, String) {
        let (mut bob, back) = begin_sign_in(&self.node, identity).await;
        let (attempt, _) = bob.flow_cookie().rsplit_once('.').unwrap();
        let right = derived("verifier", attempt);
        let verifier = match verifier {
            "verifier" => right,
            "hash" => BASE64.encode(digest::digest(&digest::SHA256, right.as_bytes())),
            "another" => "x".repeat(right.len()),
            _ => String::new(),
        };
        let form = format!(
            "grant_type=authorization_code&code={}&redirect_uri={}/auth/oidc/callback&code_verifier={verifier}",
            query_param(&back, "code"),
            self.node
        );
        let http = http::client();
        let request = http.post(format!("{}/token", self.oidc.issuer()));
        let request = request.basic_auth(self.oidc.client_id(), Some(self.oidc.secret()));
        let request = request.header("content-type", "application/x-www-form-urlencoded");
        let response = request.body(form).send().await.unwrap();
        let status = response.status().as_u16();
        let outcome: Value = response.json().await.unwrap();
        (status, outcome["error"].as_str().unwrap_or_default().to_owned())
    }

    /// Calls the API with a forgery of alice's token, signed with the cluster's key unless `wrong` says otherwise.
    async fn call_with_forgery(&self, wrong: &Forgery) -> (u16, String) {
        let token = self.alice["token"].as_str().unwrap();
        let cluster = Signer {
            seed: Secret::of(SECRET.as_bytes()).0,
            kid: decode_jwt_part(token, 0)["kid"].as_str().unwrap().to_owned(),
        };
        status_and_code(me(&self.node, &cluster.forge(token, wrong).into()).await)
    }

    /// The access token of alice or eve, or an empty one for any other name.
    fn token(&self, who: &str) -> Value {
        match who {
            "alice" => self.alice["token"].clone(),
            "eve" => self.eve["token"].clone(),
            _ => "".into(),
        }
    }

    /// A valid or expired credential by name. Other names select a token from the provider's latest response.
    async fn credential(&self, name: &str) -> String {
        let text = |value: &Value| value.as_str().unwrap().to_owned();
        let alice = text(&self.alice["user"]["id"]);
        let ticket = |minutes| signed("link", &format!("{}.{alice}", ago(minutes)));
        let proof = |minutes| {
            let [issuer, subject] = ["https://id.example", "fourth"].map(|text| BASE64.encode(text));
            signed("linked", &format!("{}.{alice}.{issuer}.{subject}", ago(minutes)))
        };
        match name {
            "token" | "refresh_token" => text(&self.alice[name]),
            "guest's token" => text(&post(&self.node, "/api/v1/auth/guest", &json!({})).await.1["token"]),
            "stream key" => {
                let path = "/api/v1/auctions/lot/stream-key";
                let (_, made) = call_api(&self.node, "POST", path, &self.alice["token"], json!({})).await;
                text(&made["token"])
            }
            "ticket" => ticket(9),
            "old ticket" => ticket(11),
            "proof" => proof(9),
            "old proof" => proof(11),
            given => self.proxy.issued_token(given),
        }
    }

    async fn present(&self, credential: &str, used_as: &str) -> (u16, String) {
        match used_as {
            "token" => status_and_code(me(&self.node, &credential.into()).await),
            "refresh_token" => status_and_code(refresh(&self.node, credential).await),
            "ticket" => self.visit(&format!("{}/auth/oidc?link={credential}", self.node)).await,
            "proof" => self.link_identity(&self.alice["token"], credential).await,
            other => panic!("unknown kind of credential: {other}"),
        }
    }

    async fn link_identity(&self, token: &Value, proof: &str) -> (u16, String) {
        let path = "/api/v1/me/identities";
        status_and_code(call_api(&self.node, "POST", path, token, json!({ "proof": proof })).await)
    }

    async fn refresh_in_order(&self, order: &[usize]) -> (u16, String) {
        let mut keys = vec![refresh_token_of(&Browser::new().sign_in(&self.node, "carol").await)];
        let mut last = (0, Value::Null);
        for index in order {
            last = refresh(&self.node, &keys[*index]).await;
            keys.extend(last.1["refresh_token"].as_str().map(str::to_owned));
        }
        status_and_code(last)
    }
}
