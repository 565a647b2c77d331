//! A signed-in user of an aged site, and the steps of a sale.

use super::{history::account_name, site::Site};
use crate::overload::site::for_each;
use anyhow::{Context as _, Result, bail, ensure};
use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};
use std::{ops::Range, time::Duration};

const RETRY_DELAY: Duration = Duration::from_millis(200);
const TRIES: usize = 300;
/// The generator of P-256, which is a valid public key. Nobody decrypts the messages.
const BROWSER_KEY: &str = "BGsX0fLhLEJH-Lzm5WOkQPJ3A32BLeszoPShOUXYmMKWT-NC4v4af5uO5-tKfA-eFivOM1drMV7Oy7ZAaDe_UfU";
const BROWSER_SECRET: &str = "AAAAAAAAAAAAAAAAAAAAAA";

pub(super) struct User {
    pub(super) id: String,
    pub(super) token: String,
    refresh_token: String,
    http: reqwest::Client,
    node: String,
}

pub(super) fn text_at(response: &Value, pointer: &str) -> Result<String> {
    let text = response.pointer(pointer).and_then(Value::as_str);
    Ok(text
        .with_context(|| format!("the response has no {pointer}"))?
        .to_owned())
}

/// Returns the refresh token. Sites that are filled at once can overload their nodes, which then refuse logins.
async fn log_in(site: &Site, node: &str, name: &str) -> Result<String> {
    for _ in 0..TRIES {
        match site.login.sign_in(node, name, name).await {
            Err(error) if error.to_string().contains("503 Service Unavailable") => {}
            result => return result,
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
    bail!("the login of {name} was refused {TRIES} times")
}

impl User {
    /// Signs in at the node at `position`, modulo their number. The first sign-in creates the account.
    pub(super) async fn sign_in(site: &Site, name: &str, position: usize) -> Result<User> {
        let node = site.nodes[position % site.nodes.len()].http.clone();
        let mut user = User {
            id: String::new(),
            token: String::new(),
            refresh_token: log_in(site, &node, name).await?,
            http: site.http.clone(),
            node,
        };
        user.refresh().await?;
        Ok(user)
    }

    /// Signs in to these numbered accounts.
    pub(super) async fn sign_in_all(site: &Site, accounts: Range<usize>) -> Result<Vec<User>> {
        let first = accounts.start;
        let sign_in = |n: usize| async move { User::sign_in(site, &account_name(first + n), n).await };
        for_each(accounts.len(), sign_in).await
    }

    pub(super) async fn refresh(&mut self) -> Result<()> {
        self.token.clear();
        let session = self
            .post("auth/refresh", json!({"refresh_token": self.refresh_token}))
            .await?;
        self.id = text_at(&session, "/user/id")?;
        self.token = text_at(&session, "/token")?;
        self.refresh_token = text_at(&session, "/refresh_token")?;
        Ok(())
    }

    /// `path` starts with a slash.
    pub(super) fn request(&self, method: Method, path: &str) -> RequestBuilder {
        let request = self.http.request(method, format!("{}{path}", self.node));
        if self.token.is_empty() {
            request
        } else {
            request.bearer_auth(&self.token)
        }
    }

    /// Repeats a request that was refused or timed out, with the same idempotency key.
    async fn send(&self, method: Method, path: &str, body: Option<Value>) -> Result<Value> {
        let key = format!("k-{:x}", rand::random::<u64>());
        for _ in 0..TRIES {
            let mut request = self.request(method.clone(), &format!("/api/v1/{path}"));
            if let Some(body) = &body {
                request = request.header("idempotency-key", &key).json(body);
            }
            let response = request.send().await?;
            let status = response.status().as_u16();
            let text = response.text().await?;
            match status {
                200..300 if text.is_empty() => return Ok(Value::Null),
                200..300 => return Ok(serde_json::from_str(&text)?),
                429 | 503 | 504 => tokio::time::sleep(RETRY_DELAY).await,
                _ => bail!("{method} {path} failed with {status}: {text}"),
            }
        }
        bail!("{method} {path} was refused {TRIES} times")
    }

    pub(super) async fn get(&self, path: &str) -> Result<Value> {
        Box::pin(self.send(Method::GET, path, None)).await
    }

    pub(super) async fn post(&self, path: &str, body: Value) -> Result<Value> {
        Box::pin(self.send(Method::POST, path, Some(body))).await
    }

    pub(super) async fn put(&self, path: &str, body: Value) -> Result<()> {
        Box::pin(self.send(Method::PUT, path, Some(body))).await.map(drop)
    }

    pub(super) async fn subscribe(&self, origin: &str) -> Result<()> {
        let server = self.get("push").await?;
        let to = json!({
            "endpoint": format!("{origin}/{}", self.id), "p256dh": BROWSER_KEY, "auth": BROWSER_SECRET,
            "server_key": server["key"],
        });
        self.put("me/push", json!({"refresh_token": self.refresh_token, "to": to}))
            .await
    }

    pub(super) async fn list(&self, lot: &str, title: &str, buy_now: u64) -> Result<()> {
        let auction = json!({
            "id": lot, "title": title, "currency": "KRW", "start_price": 100, "increments": [[0, 1]],
            "buy_now": buy_now, "duration_ms": 86_400_000,
        });
        self.post("auctions", auction).await.map(drop)
    }

    pub(super) async fn start(&self, lot: &str) -> Result<()> {
        self.post(&format!("auctions/{lot}/start"), json!({})).await.map(drop)
    }

    /// Creates a show with a listed lot, and returns its id.
    pub(super) async fn create_show(&self, lot: &str) -> Result<String> {
        let show = self
            .post("shows", json!({"title": "Vintage night 빈티지 경매"}))
            .await?;
        let id = text_at(&show, "/id")?;
        self.post(&format!("shows/{id}/lots"), json!({"auction": lot})).await?;
        Ok(id)
    }

    pub(super) async fn bid(&self, lot: &str, amount: u64) -> Result<()> {
        let verdict = self
            .post(&format!("auctions/{lot}/bids"), json!({"amount": amount}))
            .await?;
        ensure!(verdict["ok"] == true, "the bid on {lot} was rejected: {verdict}");
        Ok(())
    }
}
