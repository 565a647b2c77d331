//! Invalid sign-ins and tokens are refused. The tests run a real node with a real OpenID Connect provider.
//!
//! A correct provider never sends most of the invalid responses, so a proxy (`common::liar`) changes one thing at a
//! time. Each group of rows starts with a control case that succeeds, which shows that the change causes the refusal.
//!
//! Tested elsewhere: invalid discovery documents, which a node fetches once an hour (`router::auth::login::tests`), and
//! links that carry another user's refresh token, which the web app refuses (`router/web/tests/signin.test.mjs`).

use crate::common::{
    Cluster, SECRET, auction,
    browser::{Browser, ask, key, me, origin, part, post, proof, refresh, ticket},
    liar::{
        Forged::{self, Changed, Says, Shared, Strange, Unsigned},
        Liar,
        Lie::{self, Answer, Endless, Silence, Token},
        Signer, read,
    },
    oidc::Oidc,
};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD as BASE64};
use ring::{digest, hmac};
use router::Secret;
use serde_json::{Value, json};
use std::{
    convert::identity,
    time::{SystemTime, UNIX_EPOCH},
};

/// One sign-in scenario. In query changes, `name=value` sets a parameter and a bare `name` removes it.
#[derive(Debug)]
enum Try {
    /// Changes the query of the authorization request.
    Asks(&'static str),
    /// Sends the authorization request to another issuer (mix-up).
    Mixes,
    /// Changes the query of the callback.
    Returns(&'static str),
    /// Takes these callback parameters from another browser's sign-in.
    Borrows(&'static [&'static str]),
    /// Opens the callback in another browser (login CSRF), which may have `begun` its own sign-in.
    Lures { begun: bool },
    /// Replays the callback, with the original cookie if `kept`.
    Repeats { kept: bool },
    /// Completes a sign-in that began this many minutes ago.
    Waits(u64),
    /// Redeems the code directly at the provider, with the node's client credentials and this kind of PKCE verifier.
    Steals(&'static str),
    /// Has the proxy alter the provider's token response.
    Lies(Lie),
    /// Signs in under this name at another issuer.
    Elsewhere(&'static str),
    /// Requests this redirect target for after the sign-in.
    Back(&'static str),
    /// Calls the API with a forged access token.
    Calls(Forged),
    /// Presents one kind of credential (first) where another kind (second) is expected.
    Hands(&'static str, &'static str),
    /// Uses a session's refresh tokens in this order. The outcome is that of the last one.
    Turns(&'static [usize]),
    /// Links an identity: the ticket's owner, the identity that signs in, and the user who submits the proof.
    Adds(&'static str, &'static str, &'static str),
}
use Try::{
    Adds, Asks, Back, Borrows, Calls, Elsewhere, Hands, Lies, Lures, Mixes, Repeats, Returns, Steals, Turns, Waits,
};

/// description | scenario | status | error code, or who was signed in
#[rustfmt::skip]
const TABLE: &[(&str, Try, u16, &str)] = &[
    ("bob", Returns(""), 303, "somebody"),
    ("alice", Asks("login_hint=alice"), 303, "alice"),
    ("who says no", Asks("login_hint=deny"), 303, "denied"),
    ("without a state", Returns("state"), 303, "unproven"),
    ("with a state of nobody's", Returns("state=x"), 303, "unproven"),
    ("with two states", Returns("state=x&state=y"), 400, "bad_request"),
    ("with another browser's state", Borrows(&["state"]), 303, "unproven"),
    ("with all that another browser got", Borrows(&["state", "code"]), 303, "unproven"),
    ("with another browser's code", Borrows(&["code"]), 303, "denied"),
    ("with a code of nobody's", Returns("code=x"), 303, "denied"),
    ("without a code", Returns("code"), 303, "unproven"),
    ("with a no that wasn't theirs", Returns("state=x&error=access_denied"), 303, "unproven"),
    ("sent back by nobody", Returns("iss"), 303, "unproven"),
    ("sent back in another issuer's name", Returns("iss=https%3A%2F%2Fevil.example"), 303, "unproven"),
    ("sent back by another issuer", Mixes, 303, "unproven"),
    ("lured into the attacker's account", Lures { begun: false }, 303, "unproven"),
    ("lured in the middle of a sign-in", Lures { begun: true }, 303, "unproven"),
    ("once more", Repeats { kept: false }, 303, "unproven"),
    ("once more, with the old cookie", Repeats { kept: true }, 303, "denied"),
    // The backdated attempt has another PKCE verifier, so `denied` shows that it passed the age check.
    ("in time", Waits(9), 303, "denied"),
    ("too late", Waits(11), 303, "unproven"),

    ("a thief with the verifier", Steals("verifier"), 200, ""),
    ("a thief with its hash", Steals("hash"), 400, "invalid_grant"),
    ("a thief with another", Steals("another"), 400, "invalid_grant"),
    ("a thief without one", Steals("none"), 400, "invalid_grant"),
    ("who asks without a challenge", Asks("code_challenge&code_challenge_method"), 303, "denied"),
    ("who asks with a plain one", Asks("code_challenge_method=plain"), 303, "denied"),

    ("by a true ID token", Lies(Token(Says("{}"))), 303, "somebody"),
    ("with alice's e-mail address", Lies(Token(Says(r#"{"email": "alice@example.test", "email_verified": false}"#))), 303, "somebody"),
    ("with it, and it is verified", Lies(Token(Says(r#"{"email": "alice@example.test", "email_verified": true}"#))), 303, "somebody"),
    ("alice at another issuer", Elsewhere("alice"), 303, "somebody"),
    ("by an ID token of another issuer", Lies(Token(Says(r#"{"iss": "https://evil.example"}"#))), 303, "unproven"),
    ("for another client", Lies(Token(Says(r#"{"aud": "them"}"#))), 303, "unproven"),
    ("for several, and none by name", Lies(Token(Says(r#"{"aud": ["rushroom-web", "them"]}"#))), 303, "unproven"),
    ("made for another client", Lies(Token(Says(r#"{"azp": "them"}"#))), 303, "unproven"),
    ("for another attempt", Lies(Token(Says(r#"{"nonce": "x"}"#))), 303, "unproven"),
    ("for any attempt", Lies(Token(Says(r#"{"nonce": null}"#))), 303, "unproven"),
    ("one that has ended", Lies(Token(Says(r#"{"exp": 1}"#))), 303, "unproven"),
    ("one that never ends", Lies(Token(Says(r#"{"exp": null}"#))), 303, "unproven"),
    ("one that isn't good yet", Lies(Token(Says(r#"{"nbf": 4102444800}"#))), 303, "unproven"),
    ("one that was changed", Lies(Token(Changed)), 303, "unproven"),
    ("one that nobody signed", Lies(Token(Unsigned)), 303, "unproven"),
    ("one that is signed by a public key", Lies(Token(Shared)), 303, "unproven"),
    ("one that somebody else signed", Lies(Token(Strange)), 303, "unproven"),
    ("by no ID token", Lies(Answer(200, r#"{"access_token": "x"}"#)), 303, "provider"),
    ("by rubbish", Lies(Answer(200, "<h1>Welcome</h1>")), 303, "provider"),
    ("by an error", Lies(Answer(500, "")), 303, "provider"),
    ("by an answer without an end", Lies(Endless), 303, "provider"),
    ("by none at all", Lies(Silence), 303, "provider"),

    ("back to a page of ours", Back("%2Fa%2Flamp%3Fx%3D%252F"), 303, "sent on"),
    ("to another server", Back("https%3A%2F%2Fevil.example"), 422, "invalid"),
    ("to one without a scheme", Back("//evil.example"), 422, "invalid"),
    ("to one without slashes", Back("https:evil.example"), 422, "invalid"),
    ("by a backslash", Back("%2F%5Cevil.example"), 422, "invalid"),
    ("by two", Back("%5C%5Cevil.example"), 422, "invalid"),
    ("by a tab that browsers leave out", Back("%2F%09%2Fevil.example"), 422, "invalid"),
    ("by a dot that they take away", Back("%2F.%2F%2Fevil.example"), 422, "invalid"),
    ("by slashes that are hidden twice", Back("%252F%252Fevil.example"), 422, "invalid"),
    ("by a line of their own", Back("%2F%0D%0Aset-cookie:%20x=y"), 422, "invalid"),
    ("with a key of their own", Back("%2F%23signed-in=x"), 422, "invalid"),
    ("to a script", Back("javascript:alert(1)"), 422, "invalid"),

    ("alice's token, signed anew", Calls(Says("{}")), 200, ""),
    ("over", Calls(Says(r#"{"exp": 1}"#)), 401, "auth"),
    ("for another service", Calls(Says(r#"{"aud": "them"}"#)), 401, "auth"),
    ("by another service", Calls(Says(r#"{"iss": "them"}"#)), 401, "auth"),
    ("changed", Calls(Changed), 401, "auth"),
    ("signed by nobody", Calls(Unsigned), 401, "auth"),
    ("signed by the public key", Calls(Shared), 401, "auth"),
    ("signed by somebody else", Calls(Strange), 401, "auth"),

    ("a token", Hands("token", "token"), 200, ""),
    ("a guest's, from before they signed in", Hands("guest's token", "token"), 403, "auth"),
    ("the provider's ID token", Hands("id_token", "token"), 401, "auth"),
    ("its access token", Hands("access_token", "token"), 401, "auth"),
    ("a stream key", Hands("stream key", "token"), 401, "auth"),
    ("a session's key", Hands("key", "token"), 401, "auth"),
    ("a ticket", Hands("ticket", "token"), 401, "auth"),
    ("a session's key", Hands("key", "key"), 200, ""),
    ("a token for a key", Hands("token", "key"), 401, "session_ended"),
    ("a ticket for a key", Hands("ticket", "key"), 401, "session_ended"),
    ("a ticket", Hands("ticket", "ticket"), 303, "sent on"),
    ("an old ticket", Hands("old ticket", "ticket"), 422, "invalid"),
    ("a key for a ticket", Hands("key", "ticket"), 422, "invalid"),
    ("a proof for a ticket", Hands("proof", "ticket"), 422, "invalid"),
    ("a proof", Hands("proof", "proof"), 200, ""),
    ("an old proof", Hands("old proof", "proof"), 422, "invalid"),
    ("a ticket for a proof", Hands("ticket", "proof"), 422, "invalid"),
    ("an ID token for a proof", Hands("id_token", "proof"), 422, "invalid"),

    ("each key once", Turns(&[0, 1, 2]), 200, ""),
    ("a key that was used long ago", Turns(&[0, 1, 0]), 401, "session_ended"),
    ("the newest key after that", Turns(&[0, 1, 0, 2]), 401, "session_ended"),

    ("alice, another way in", Adds("alice", "second", "alice"), 200, ""),
    ("eve, one that was proven for alice", Adds("alice", "third", "eve"), 422, "invalid"),
    ("nobody", Adds("alice", "third", "nobody"), 401, "auth"),
    ("eve, one that leads to alice", Adds("eve", "second", "eve"), 409, "identity_taken"),
    ("eve, alice herself", Adds("eve", "alice", "eve"), 409, "identity_taken"),
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_must_not_get_in_does_not() {
    let scene = scene().await;
    let mut wrong = Vec::new();
    for (who, tried, status, code) in TABLE {
        let (got, told) = scene.comes_of(tried).await;
        if (got, told.as_str()) != (*status, *code) {
            wrong.push(format!("{who}, {tried:?}: {got} {told:?} instead of {status} {code:?}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    scene.cluster.assert_no_panic();
}

/// The cookie that identifies a browser's sign-in attempt.
const COOKIE: &str = "rushroom-signin";

struct Scene {
    // Drop order: the nodes stop before their providers.
    cluster: Cluster,
    elsewhere: Cluster,
    node: String,
    oidc: Oidc,
    other: Oidc,
    liar: Liar,
    alice: Value,
    eve: Value,
    _home: tempfile::TempDir,
}

/// Starts one node behind the proxy and one with another issuer. Signs in alice, who creates an auction, and eve.
async fn scene() -> Scene {
    let home = tempfile::tempdir().unwrap();
    let [oidc, other] = ["one", "other"].map(|name| Oidc::start(&home.path().join(name)));
    let liar = Liar::start().await;
    let by_liar = [("HTTP_PROXY", liar.url.as_str()), ("NO_PROXY", "")];
    let cluster = Cluster::alone_with(&oidc.settings(), &by_liar).await;
    let elsewhere = Cluster::alone(&other.settings()).await;
    let node = cluster.nodes[0].http.clone();
    let sign_in = async |who: &str| refresh(&node, &key(&Browser::new().arrive(&node, who).await)).await.1;
    let (alice, eve) = (sign_in("alice").await, sign_in("eve").await);
    let selling = cluster.api(0).with_token(alice["token"].as_str().unwrap());
    selling.create(&auction("lot", 600_000)).await.unwrap();
    Scene {
        cluster,
        elsewhere,
        node,
        oidc,
        other,
        liar,
        alice,
        eve,
        _home: home,
    }
}

/// Starts bob's sign-in, letting `ask` change the authorization URL. Returns his browser and the callback URL.
async fn goes(node: &str, ask: impl Fn(String) -> String) -> (Browser, String) {
    let mut bob = Browser::new();
    let begin = format!("{node}/auth/oidc?back=/a/lamp&login_hint=bob");
    let to = bob.step(&begin).await.1.unwrap();
    let back = bob.follow(&ask(to), |url| url.contains("/callback")).await;
    (bob, back)
}

/// Applies query changes (see `Try`) to a URL.
fn altered(url: &str, changes: &str) -> String {
    fn name(pair: &str) -> &str {
        pair.split('=').next().unwrap_or_default()
    }
    let (place, query) = url.split_once('?').unwrap();
    let changes = || changes.split('&').filter(|change| !change.is_empty());
    let old = query
        .split('&')
        .filter(|pair| !changes().any(|change| name(change) == name(pair)));
    let new = changes().filter(|change| change.contains('='));
    format!("{place}?{}", old.chain(new).collect::<Vec<_>>().join("&"))
}

/// The time `minutes` ago, in Unix ms.
fn ago(minutes: u64) -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    now.as_millis() as u64 - minutes * 60_000
}

/// The HMAC of `text` for one purpose, derived from the cluster secret as in `router::auth::signer`.
fn derived(purpose: &str, text: &str) -> String {
    let key = |secret: &[u8]| hmac::Key::new(hmac::HMAC_SHA256, secret);
    let master = key(&Secret::of(SECRET.as_bytes()).0);
    let seals = key(hmac::sign(&master, b"rushroom seals 1").as_ref());
    BASE64.encode(hmac::sign(&seals, format!("{purpose}\n{text}").as_bytes()))
}

fn sealed(purpose: &str, text: &str) -> String {
    format!("{text}.{}", derived(purpose, text))
}

/// The status and error code of a response.
fn coded((status, body): (u16, Value)) -> (u16, String) {
    (status, body["code"].as_str().unwrap_or_default().to_owned())
}

impl Scene {
    async fn comes_of(&self, tried: &'static Try) -> (u16, String) {
        let node = &self.node;
        match tried {
            Asks(changes) => self.opens(goes(node, |url| altered(&url, changes)).await, "").await,
            Mixes => {
                let mixed = |url: String| url.replacen(self.oidc.issuer(), self.other.issuer(), 1);
                self.opens(goes(node, mixed).await, "").await
            }
            Returns(changes) => self.opens(goes(node, identity).await, changes).await,
            Borrows(parts) => {
                let (_, others) = goes(node, identity).await;
                let changes: Vec<_> = parts
                    .iter()
                    .map(|name| format!("{name}={}", part(&others, name)))
                    .collect();
                self.opens(goes(node, identity).await, &changes.join("&")).await
            }
            Lures { begun } => {
                let (_, back) = goes(node, identity).await;
                let victim = if *begun {
                    goes(node, identity).await.0
                } else {
                    Browser::new()
                };
                self.opens((victim, back), "").await
            }
            Repeats { kept } => self.repeats(*kept).await,
            Waits(minutes) => self.waits(*minutes).await,
            Steals(verifier) => self.steals(verifier).await,
            Lies(lie) => {
                self.liar.says(Some(lie));
                let told = self.opens(goes(node, identity).await, "").await;
                self.liar.says(None);
                told
            }
            Elsewhere(who) => {
                let they = |url: String| altered(&url, &format!("login_hint={who}"));
                self.opens(goes(&self.elsewhere.nodes[0].http, they).await, "").await
            }
            Back(page) => self.visits(&format!("{node}/auth/oidc?back={page}")).await,
            Calls(wrong) => self.calls(wrong).await,
            Hands(thing, place) => self.hands(&self.thing(thing).await, place).await,
            Turns(keys) => self.turns(keys).await,
            Adds(whose, who, to) => {
                let proof = proof(node, &ticket(node, &self.token(whose)).await, who).await;
                self.adds(&self.token(to), &proof).await
            }
        }
    }

    /// Opens the callback URL with these query changes, and returns the outcome.
    async fn opens(&self, (mut browser, back): (Browser, String), changes: &str) -> (u16, String) {
        let (response, to) = browser.step(&altered(&back, changes)).await;
        let status = response.status().as_u16();
        let Some(to) = to else {
            return coded((status, response.json().await.unwrap_or_default()));
        };
        let told = to.split_once('#').and_then(|(_, told)| told.split_once('='));
        let code = match told {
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

    async fn visits(&self, url: &str) -> (u16, String) {
        self.opens((Browser::new(), url.to_owned()), "").await
    }

    async fn repeats(&self, kept: bool) -> (u16, String) {
        let (mut bob, back) = goes(&self.node, identity).await;
        let cookie = bob.cookies[COOKIE].clone();
        bob.step(&back).await;
        if kept {
            bob.cookies.insert(COOKIE.into(), cookie);
        }
        self.opens((bob, back), "").await
    }

    /// Completes bob's sign-in with its cookie backdated by `minutes`.
    async fn waits(&self, minutes: u64) -> (u16, String) {
        let (mut bob, back) = goes(&self.node, identity).await;
        let (attempt, _) = bob.cookies[COOKIE].rsplit_once('.').unwrap();
        let (provider, rest) = attempt.split_once('.').unwrap();
        let (_, rest) = rest.split_once('.').unwrap();
        let attempt = format!("{provider}.{}.{rest}", ago(minutes));
        bob.cookies.insert(COOKIE.into(), sealed("sign-in", &attempt));
        let state = format!("state={}", derived("state", &attempt));
        self.opens((bob, back), &state).await
    }

    async fn steals(&self, verifier: &str) -> (u16, String) {
        let (bob, back) = goes(&self.node, identity).await;
        let (attempt, _) = bob.cookies[COOKIE].rsplit_once('.').unwrap();
        let right = derived("verifier", attempt);
        let verifier = match verifier {
            "verifier" => right,
            "hash" => BASE64.encode(digest::digest(&digest::SHA256, right.as_bytes())),
            "another" => "x".repeat(right.len()),
            _ => String::new(),
        };
        let form = format!(
            "grant_type=authorization_code&code={}&redirect_uri={}/auth/oidc/callback&code_verifier={verifier}",
            part(&back, "code"),
            self.node
        );
        let http = client::tls::http().build().unwrap();
        let request = http.post(format!("{}/token", self.oidc.issuer()));
        let request = request.basic_auth(self.oidc.client(), Some(self.oidc.secret()));
        let request = request.header("content-type", "application/x-www-form-urlencoded");
        let answer = request.body(form).send().await.unwrap();
        let status = answer.status().as_u16();
        let told: Value = answer.json().await.unwrap();
        (status, told["error"].as_str().unwrap_or_default().to_owned())
    }

    /// Calls the API with a forgery of alice's token, signed with the cluster's key unless `wrong` says otherwise.
    async fn calls(&self, wrong: &Forged) -> (u16, String) {
        let token = self.alice["token"].as_str().unwrap();
        let cluster = Signer {
            seed: Secret::of(SECRET.as_bytes()).0,
            kid: read(token, 0)["kid"].as_str().unwrap().to_owned(),
        };
        coded(me(&self.node, &cluster.forge(token, wrong).into()).await)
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
    async fn thing(&self, name: &str) -> String {
        let text = |value: &Value| value.as_str().unwrap().to_owned();
        let alice = text(&self.alice["user"]["id"]);
        let ticket = |minutes| sealed("link", &format!("{}.{alice}", ago(minutes)));
        let proof = |minutes| {
            let [issuer, subject] = ["https://id.example", "fourth"].map(|text| BASE64.encode(text));
            sealed("linked", &format!("{}.{alice}.{issuer}.{subject}", ago(minutes)))
        };
        match name {
            "token" | "key" => text(&self.alice[name]),
            "guest's token" => text(&post(&self.node, "/api/v1/auth/guest", &json!({})).await.1["token"]),
            "stream key" => {
                let path = "/api/v1/auctions/lot/stream-key";
                let (_, made) = ask(&self.node, "POST", path, &self.alice["token"], json!({})).await;
                text(&made["token"])
            }
            "ticket" => ticket(9),
            "old ticket" => ticket(11),
            "proof" => proof(9),
            "old proof" => proof(11),
            given => self.liar.heard(given),
        }
    }

    async fn hands(&self, thing: &str, place: &str) -> (u16, String) {
        match place {
            "token" => coded(me(&self.node, &thing.into()).await),
            "key" => coded(refresh(&self.node, thing).await),
            "ticket" => self.visits(&format!("{}/auth/oidc?link={thing}", self.node)).await,
            "proof" => self.adds(&self.alice["token"], thing).await,
            other => panic!("nothing is handed in for a {other}"),
        }
    }

    async fn adds(&self, token: &Value, proof: &str) -> (u16, String) {
        let path = "/api/v1/me/identities";
        coded(ask(&self.node, "POST", path, token, json!({ "proof": proof })).await)
    }

    async fn turns(&self, order: &[usize]) -> (u16, String) {
        let mut keys = vec![key(&Browser::new().arrive(&self.node, "carol").await)];
        let mut last = (0, Value::Null);
        for place in order {
            last = refresh(&self.node, &keys[*place]).await;
            keys.extend(last.1["key"].as_str().map(str::to_owned));
        }
        coded(last)
    }
}
