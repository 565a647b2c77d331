//! An OpenID Connect provider on loopback that signs in anyone under any name.
//!
//! Only an account can save a card or receive payouts, and accounts come only from an identity provider. With this one,
//! the demo and the chaos harness get accounts through the real login flow, and the nodes need no back door.

mod issuer;
mod quirks;

pub use issuer::Persona;
pub use quirks::Quirks;

use anyhow::{Context as _, Result};
use axum::extract::{Query, State};
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::{Html, IntoResponse as _, Redirect, Response};
use axum::routing::{get, post};
use axum::{Form, Json, Router};
use issuer::{Authorization, CLIENT_ID, Issuer};
use ring::digest::{SHA256, digest};
use serde::Deserialize;
use serde_json::{Value, json};
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};
use tokio_util::sync::{CancellationToken, DropGuard};

const TIMEOUT: Duration = Duration::from_secs(10);

/// A running provider. Dropping it stops the server.
pub struct FakeLogin {
    issuer: Arc<Issuer>,
    http: reqwest::Client,
    _stop: DropGuard,
}

impl FakeLogin {
    /// Starts the server. Port 0 picks a free port. An account's id depends on the port, which is part of the issuer.
    pub async fn start(port: u16) -> Result<FakeLogin> {
        let listener = tokio::net::TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await;
        let listener = listener.with_context(|| format!("binding the simulated sign-in to port {port}"))?;
        let issuer = Arc::new(Issuer {
            url: format!("http://{}", listener.local_addr()?),
            secret: hex::encode(rand::random::<[u8; 32]>()),
            quirks: tokio::sync::watch::Sender::new(Quirks::default()),
            personas: tokio::sync::watch::Sender::default(),
        });
        let routes = Router::new()
            .route("/.well-known/openid-configuration", get(discovery))
            .route("/keys", get(keys))
            .route("/userinfo", get(user_info))
            .route("/authorize", get(form).post(authorize))
            .route("/token", post(token))
            .with_state(issuer.clone());
        let stop = CancellationToken::new();
        let server = axum::serve(listener, routes).with_graceful_shutdown(stop.clone().cancelled_owned());
        tokio::spawn(server.into_future());
        let http = client::tls::http().no_proxy().timeout(TIMEOUT);
        Ok(FakeLogin {
            issuer,
            http: http.redirect(reqwest::redirect::Policy::none()).build()?,
            _stop: stop.drop_guard(),
        })
    }

    /// Changes how the provider behaves from now on.
    pub fn change(&self, change: impl FnOnce(&mut Quirks)) {
        self.issuer.quirks.send_modify(change);
    }

    /// Adds an account that a `login_hint` selects.
    pub fn add_persona(&self, persona: Persona) {
        self.issuer.personas.send_modify(|personas| personas.push(persona));
    }

    /// The hints of the added personas.
    pub fn login_hints(&self) -> Vec<String> {
        let personas = self.issuer.personas.borrow();
        personas.iter().map(|persona| persona.hint.to_owned()).collect()
    }

    /// The id that the nodes will derive for a subject. `auth.operators` needs it before anyone can sign in.
    pub fn account_id(&self, subject: &str) -> String {
        let issuer = self.issuer.url.as_bytes();
        let length = (issuer.len() as u64).to_le_bytes();
        let hash = digest(&SHA256, &[&length[..], issuer, subject.as_bytes()].concat());
        format!("m-{}", hex::encode(&hash.as_ref()[..16]))
    }

    /// The environment variables with which a node uses this provider.
    pub fn node_variables(&self) -> [(&'static str, String); 5] {
        [
            ("RUSHROOM_AUTH_OIDC_ISSUER", self.issuer.url.clone()),
            ("RUSHROOM_AUTH_OIDC", CLIENT_ID.into()),
            ("RUSHROOM_AUTH_OIDC_SECRET", self.issuer.secret.clone()),
            ("RUSHROOM_AUTH_OIDC_ALGORITHMS", "HS256".into()),
            ("RUSHROOM_AUTH_OIDC_LABEL", "Demo account".into()),
        ]
    }

    /// Takes a program through the login flow of the node at this base URL, and returns its refresh token.
    pub async fn sign_in(&self, node: &str, subject: &str, name: &str) -> Result<String> {
        let redirect = self.http.get(format!("{node}/auth/oidc?here=1")).send().await?;
        let cookie = header(&redirect, "set-cookie")?.split(';').next().unwrap_or_default();
        let location: Uri = header(&redirect, "location")?.parse()?;
        let request = Query::<Authorization>::try_from_uri(&location);
        let Query(request) = request.with_context(|| format!("the node redirected the login to {location}"))?;
        let query = self.issuer.callback_query(&request, subject, name, now_s());
        let callback = self.http.get(format!("{node}/auth/oidc/callback?{query}"));
        let finished = callback.header("cookie", cookie).send().await?;
        let location = header(&finished, "location")?;
        let key = location.split_once("#signed-in=").map(|(_, key)| key.to_owned());
        key.with_context(|| format!("the login of {name} ended at {location}"))
    }
}

fn header<'a>(response: &'a reqwest::Response, name: &str) -> Result<&'a str> {
    let (value, status) = (response.headers().get(name), response.status());
    let value = value.with_context(|| format!("the node answered a login with {status}, and no {name}"))?;
    Ok(value.to_str()?)
}

fn now_s() -> u64 {
    UNIX_EPOCH.elapsed().unwrap_or_default().as_secs()
}

async fn discovery(State(issuer): State<Arc<Issuer>>) -> Json<Value> {
    let url = &issuer.url;
    Json(json!({
        "issuer": url,
        "authorization_endpoint": format!("{url}/authorize"),
        "token_endpoint": format!("{url}/token"),
        "jwks_uri": format!("{url}/keys"),
        "userinfo_endpoint": format!("{url}/userinfo"),
        "prompt_values_supported": ["login", "select_account"],
    }))
}

async fn keys(State(issuer): State<Arc<Issuer>>) -> Json<Value> {
    Json(issuer.key_set())
}

async fn user_info(headers: HeaderMap) -> Result<Json<Value>, StatusCode> {
    let authorization = headers.get("authorization").and_then(|value| value.to_str().ok());
    authorization
        .and_then(issuer::profile_of)
        .map(Json)
        .ok_or(StatusCode::UNAUTHORIZED)
}

async fn form(issuer: State<Arc<Issuer>>, request: Query<Authorization>) -> Response {
    let personas = issuer.personas.borrow().clone();
    let hint = request.login_hint.as_deref();
    if let Some(persona) = personas.iter().find(|persona| Some(persona.hint) == hint) {
        return redirect_to_client(&issuer, &request, &persona.subject, persona.name).into_response();
    }
    let session = issuer.quirks.borrow().session.clone();
    match session {
        Some(name) if request.prompt.is_none() => authorize(issuer, request, Form(NameForm { name }))
            .await
            .into_response(),
        _ => Html(include_str!("page.html")).into_response(),
    }
}

#[derive(Deserialize)]
struct NameForm {
    name: String,
}

/// The same name gives the same account.
async fn authorize(
    State(issuer): State<Arc<Issuer>>,
    Query(request): Query<Authorization>,
    Form(NameForm { name }): Form<NameForm>,
) -> Result<Redirect, (StatusCode, &'static str)> {
    redirect_to_client(&issuer, &request, &format!("visitor:{}", name.trim()), &name)
}

fn redirect_to_client(
    issuer: &Issuer,
    request: &Authorization,
    subject: &str,
    name: &str,
) -> Result<Redirect, (StatusCode, &'static str)> {
    let refusal = (StatusCode::BAD_REQUEST, "redirect_uri must be on this machine");
    let mut url = request.local_redirect().ok_or(refusal)?;
    url.set_query(Some(&issuer.callback_query(request, subject, name, now_s())));
    Ok(Redirect::to(url.as_str()))
}

#[derive(Deserialize)]
struct TokenForm {
    code: String,
}

async fn token(
    State(issuer): State<Arc<Issuer>>,
    Form(TokenForm { code }): Form<TokenForm>,
) -> Result<Json<Value>, (StatusCode, Json<Value>)> {
    let refusal = |error: &str| (StatusCode::BAD_REQUEST, Json(json!({"error": error})));
    if let Some(error) = issuer.quirks.borrow().token_error {
        return Err(refusal(error));
    }
    let (id_token, access_token) = code.split_once('~').ok_or_else(|| refusal("invalid_grant"))?;
    Ok(Json(
        json!({"id_token": id_token, "access_token": access_token, "token_type": "Bearer"}),
    ))
}
