//! A user who signs in correctly gets in and returns to their page. Otherwise the page learns the cause.

use fake_login::{FakeLogin, Quirks};
use reqwest::{Client, Method, redirect::Policy};
use router_auth::{
    login::{flow_state::LoginFlow, link},
    signer::Signer,
};
use router_core::{
    options::{LoginProtocol, Options, ProviderOptions, SecretString},
    util::time::wall_ms,
};
use router_testkit::harness::{TestEdge, options};
use serde_json::json;
use std::collections::BTreeMap;

const PUBLIC_URL: &str = "http://localhost";

/// An edge, its provider, and one browser in which Ann has a session at that provider.
struct Site {
    kit: TestEdge,
    provider: FakeLogin,
    http: Client,
    cookies: BTreeMap<String, String>,
}

impl Site {
    async fn start() -> Site {
        let provider = FakeLogin::start(0).await.unwrap();
        provider.change(|quirks| quirks.session = Some("Ann".into()));
        let variables = BTreeMap::from(provider.node_variables());
        let providers = vec![ProviderOptions {
            id: "oidc".into(),
            label: "Test".into(),
            protocol: LoginProtocol::Oidc {
                issuer: variables["RUSHROOM_AUTH_OIDC_ISSUER"].clone(),
                scope: "openid profile email".into(),
                algorithms: vec!["HS256".into(), "EdDSA".into()],
            },
            client_id: variables["RUSHROOM_AUTH_OIDC"].clone(),
            secret: SecretString(variables["RUSHROOM_AUTH_OIDC_SECRET"].clone()),
            unlink: None,
        }];
        let kit = TestEdge::with(Options {
            public_url: PUBLIC_URL.into(),
            providers,
            ..options()
        })
        .await;
        let http = Client::builder().tls_certs_only([]).no_proxy().redirect(Policy::none());
        Site {
            kit,
            provider,
            http: http.build().unwrap(),
            cookies: BTreeMap::new(),
        }
    }

    fn cookie_header(&self) -> String {
        let pairs = self.cookies.iter().map(|(name, value)| format!("{name}={value}"));
        pairs.collect::<Vec<_>>().join("; ")
    }

    /// Sends one request. Returns the redirect target, or else the status.
    async fn get(&mut self, url: &str) -> String {
        let url = url
            .strip_prefix(PUBLIC_URL)
            .map_or_else(|| url.to_owned(), |path| self.kit.url(path));
        let response = self
            .http
            .get(url)
            .header("cookie", self.cookie_header())
            .send()
            .await
            .unwrap();
        for line in response.headers().get_all("set-cookie") {
            let pair = line.to_str().unwrap().split(';').next().unwrap();
            let (name, value) = pair.split_once('=').unwrap();
            self.cookies.insert(name.into(), value.into());
        }
        self.cookies.retain(|_, value| !value.is_empty());
        match response.headers().get("location") {
            Some(to) => to.to_str().unwrap().to_owned(),
            None => response.status().to_string(),
        }
    }

    /// Follows redirects to a page of the site, or to a response that is no redirect.
    async fn follow(&mut self, url: &str) -> String {
        let mut url = url.to_owned();
        for _ in 0..8 {
            url = self.get(&url).await;
            if !url.starts_with("http") {
                return url;
            }
        }
        panic!("a redirect loop at {url}")
    }

    /// Returns the authorization URL.
    async fn begin(&mut self, query: &str) -> String {
        self.get(&format!("{PUBLIC_URL}/auth/oidc?here=1&{query}")).await
    }

    async fn sign_in(&mut self) -> String {
        self.follow(&format!("{PUBLIC_URL}/auth/oidc?back=/a/lamp")).await
    }
}

#[track_caller]
fn assert_signed_in(arrival: &str, page: &str) {
    assert!(arrival.starts_with(&format!("{page}#signed-in=")), "{arrival}");
}

#[tokio::test]
async fn each_tab_returns_to_its_own_page_also_after_back() {
    let mut site = Site::start().await;
    let first = site.begin("back=/a/lamp").await;
    let second = site.begin("back=/a/jar").await;
    let stray = site
        .get(&format!("{PUBLIC_URL}/auth/oidc/callback?state=x&code=x"))
        .await;
    assert!(stray.ends_with("#sign-in-failed=unproven"), "{stray}");
    assert_signed_in(&site.follow(&first).await, "/a/lamp");
    assert_signed_in(&site.follow(&second).await, "/a/jar");

    let callback = site.get(&first).await;
    let restarted = site.get(&callback).await;
    assert!(
        restarted.contains("/authorize?"),
        "a spent flow must redeem no code: {restarted}"
    );
    // Ann may have signed out and left the computer.
    assert_eq!(
        site.follow(&restarted).await,
        "200 OK",
        "the provider must ask who this is"
    );
    let form = site
        .http
        .post(&restarted)
        .header("content-type", "application/x-www-form-urlencoded");
    let submitted = form.body("name=Bob").send().await.unwrap();
    let callback = submitted.headers()["location"].to_str().unwrap();
    assert_signed_in(&site.follow(callback).await, "/a/lamp");
}

#[tokio::test]
async fn abandoned_logins_leave_a_bounded_cookie_header() {
    for page in ["/a/lamp".to_owned(), format!("/{}", "x".repeat(511))] {
        let mut site = Site::start().await;
        let mut newest = String::new();
        for _ in 0..14 {
            newest = site.begin(&format!("back={page}")).await;
            assert!(site.cookies.len() <= 11 && site.cookie_header().len() < 4_096);
        }
        assert_signed_in(&site.follow(&newest).await, &page);
    }
}

#[tokio::test]
async fn a_long_pause_restarts_a_login_but_never_a_link() {
    let signer = Signer::new(&options());
    for (account, outcome) in [(None, "signed-in"), (auction::Id::parse("m-bob"), "sign-in-failed")] {
        let mut site = Site::start().await;
        let yesterday_ms = wall_ms() - 86_400_000;
        let (flow, cookie) =
            LoginFlow::begin(&signer, "oidc", "/s/1", "", account.as_ref(), yesterday_ms, [1; 16]).unwrap();
        site.cookies
            .insert(format!("rushroom-signin-{}", &flow.state[..12]), cookie);
        let callback = format!("{PUBLIC_URL}/auth/oidc/callback?code=x&state={}", flow.state);
        let arrival = site.follow(&callback).await;
        assert!(arrival.starts_with(&format!("/s/1#{outcome}=")), "{arrival}");
    }
}

#[tokio::test]
async fn linking_and_a_prompt_show_the_providers_form_despite_its_session() {
    let mut site = Site::start().await;
    let account = auction::Id::parse("m-bob").unwrap();
    let ticket = |at_ms| link::ticket(&Signer::new(&options()), &account, at_ms);
    for (query, arrival) in [
        ("prompt=select_account".to_owned(), "200 OK"),
        // From an edge whose clock is ahead.
        (format!("link={}", ticket(wall_ms() + 60_000)), "200 OK"),
        (format!("link={}", ticket(0)), "/me#sign-in-failed=expired"),
    ] {
        let url = format!("{PUBLIC_URL}/auth/oidc?back=/me&errors=detailed&{query}");
        assert_eq!(site.follow(&url).await, arrival, "{query}");
    }
}

#[tokio::test]
async fn a_failure_names_its_cause_only_to_a_page_that_asks() {
    type Quirk = fn(&mut Quirks);
    let table: [(Quirk, &str, &str); 6] = [
        (
            |quirks| quirks.token_error = Some("invalid_client"),
            "misconfigured",
            "denied",
        ),
        (
            |quirks| quirks.token_error = Some("invalid_grant"),
            "expired",
            "unproven",
        ),
        (|quirks| quirks.clock_offset_s = -3_600, "misconfigured", "unproven"),
        (
            |quirks| quirks.authorization_error = Some("invalid_scope"),
            "misconfigured",
            "denied",
        ),
        (
            |quirks| quirks.authorization_error = Some("server_error"),
            "provider",
            "provider",
        ),
        (
            |quirks| quirks.authorization_error = Some("access_denied"),
            "denied",
            "denied",
        ),
    ];
    for (quirk, detailed, basic) in table {
        let mut site = Site::start().await;
        site.provider.change(quirk);
        assert_eq!(site.sign_in().await, format!("/a/lamp#sign-in-failed={basic}"));
        let arrival = site.follow(&format!("{PUBLIC_URL}/auth/oidc?errors=detailed")).await;
        assert_eq!(arrival, format!("/#sign-in-failed={detailed}"));
    }
}

#[tokio::test]
async fn a_key_that_is_replaced_under_the_same_id_is_fetched() {
    let mut site = Site::start().await;
    for seed in [1, 2] {
        site.provider.change(|quirks| quirks.key_seed = Some([seed; 32]));
        assert_signed_in(&site.sign_in().await, "/a/lamp");
    }
}

#[tokio::test]
async fn a_name_that_is_only_at_user_info_is_used() {
    let mut site = Site::start().await;
    site.provider.change(|quirks| quirks.has_bare_id_tokens = true);
    let arrival = site.sign_in().await;
    let body = json!({"refresh_token": arrival.split_once("#signed-in=").unwrap().1});
    let (_, session) = site.kit.call(Method::POST, "/api/v1/auth/refresh", None, body).await;
    assert_eq!(session["user"]["name"], "Ann", "{session}");
}

#[tokio::test]
async fn a_sign_in_after_an_erasure_does_not_restore_the_name() {
    let mut site = Site::start().await;
    let mut users = Vec::new();
    for is_erased in [false, true] {
        let arrival = site.sign_in().await;
        let body = json!({"refresh_token": arrival.split_once("#signed-in=").unwrap().1});
        let (_, session) = site.kit.call(Method::POST, "/api/v1/auth/refresh", None, body).await;
        users.push(session["user"].clone());
        if !is_erased {
            let request = site.kit.http.delete(site.kit.url("/api/v1/me"));
            let response = request.bearer_auth(session["token"].as_str().unwrap()).send().await;
            assert_eq!(response.unwrap().status(), 204);
        }
    }
    assert_eq!(users[0]["id"], users[1]["id"]);
    assert_eq!(users[0]["name"], "Ann");
    assert_ne!(users[1]["name"], "Ann");
}
