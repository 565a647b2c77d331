//! The crowd's requests: bids, reads, joins and sales on auctions of its own. Each request is sent once.

use anyhow::Result;
use client::{Api, Role, wire::NewAuction};
use futures_util::{SinkExt as _, StreamExt as _};
use harness::{clock, pacing::LATENESS_MAX};
use judge::history::{CrowdRequest, Nanos};
use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};
use std::{
    sync::atomic::{AtomicUsize, Ordering},
    time::Duration,
};
use tokio::sync::Semaphore;
use tokio_tungstenite::tungstenite::{Error as SocketError, Message};

/// Each is a seller and a bidder. Together they stay under the limits per user.
const USERS: usize = 32;
pub(super) const AUCTIONS: usize = 8;
const START_PRICE: u64 = 100;
const BUY_NOW_PRICE: u64 = 1_000;
const TIMEOUT: Duration = Duration::from_secs(5);
/// Each request in flight takes an open file.
const IN_FLIGHT_MAX: usize = 8_000;
/// One in this many operations is a sale, which costs about as much as all the others together.
const SALE_INTERVAL: usize = 51;

/// A request that has ended.
pub(super) struct Sent {
    pub(super) record: CrowdRequest,
    /// The number of its operation, which determines its users and its idempotency key.
    pub(super) n: usize,
}

impl Sent {
    pub(super) fn is_served(&self) -> bool {
        matches!(self.record.st.as_str(), "ok" | "rejected")
    }
}

/// The `st` of a record, or the `code` of an unknown outcome.
type Outcome = Result<&'static str, String>;

pub(super) struct Crowd {
    pub(super) api: Api,
    http: reqwest::Client,
    sellers: Vec<String>,
    bidders: Vec<String>,
    operations: AtomicUsize,
    in_flight: Semaphore,
}

pub(super) fn auction_id(n: usize) -> String {
    format!("crowd-{}", n % AUCTIONS)
}

pub(super) fn idempotency_key(f: &str, n: usize) -> String {
    format!("{f}-{n}")
}

/// An auction that guests can bid on, and that outlasts the run.
pub(super) fn listing(id: &str) -> NewAuction {
    NewAuction {
        id: Some(id.into()),
        title: id.into(),
        currency: "KRW".into(),
        start_price: START_PRICE,
        increments: Some(vec![[0, 1]]),
        duration_ms: 1_800_000,
        guests: Some(true),
        ..NewAuction::default()
    }
}

/// Classifies a problem document.
fn refusal(problem: &Value) -> Outcome {
    match problem["code"].as_str() {
        Some("busy") => Ok("busy"),
        _ if problem["verdict"].is_object() => Ok("rejected"),
        code => Err(code.unwrap_or("no problem document").into()),
    }
}

fn parse(bytes: &[u8]) -> Value {
    serde_json::from_slice(bytes).unwrap_or_default()
}

impl Crowd {
    pub(super) async fn gather(api: &Api) -> Result<Crowd> {
        let (mut sellers, mut bidders) = (Vec::new(), Vec::new());
        for n in 0..USERS {
            sellers.push(api.guest(&format!("stall{n}"), Role::Seller).await?.token);
            bidders.push(api.guest(&format!("fan{n}"), Role::Bidder).await?.token);
        }
        for (n, seller) in sellers.iter().enumerate().take(AUCTIONS) {
            let seller = api.with_token(seller);
            seller.start(&seller.create(&listing(&auction_id(n))).await?.id).await?;
        }
        Ok(Crowd {
            api: api.clone(),
            http: client::tls::http().no_proxy().build()?,
            sellers,
            bidders,
            operations: AtomicUsize::new(0),
            in_flight: Semaphore::new(IN_FLIGHT_MAX),
        })
    }

    pub(super) fn seller(&self, n: usize) -> &str {
        &self.sellers[n % USERS]
    }

    pub(super) fn bidder(&self, n: usize) -> &str {
        &self.bidders[n % USERS]
    }

    fn node(&self, n: usize) -> &str {
        &self.api.nodes()[n % self.api.nodes().len()]
    }

    /// Runs the next operation, which was due at `due`.
    pub(super) async fn act(&self, due: Nanos) -> Vec<Sent> {
        let n = self.operations.fetch_add(1, Ordering::Relaxed);
        if n.is_multiple_of(SALE_INTERVAL) {
            return Box::pin(self.sell(n, due)).await;
        }
        let (a, token) = (auction_id(n), self.bidder(n));
        vec![match n % 5 {
            0 | 1 => {
                let request = self.write(
                    Method::POST,
                    self.node(n),
                    &format!("auctions/{a}/bids"),
                    token,
                    ("bid", n),
                );
                let request = request.json(&json!({ "amount": START_PRICE + n as u64 }));
                self.send("bid", a, n, due, exchange(request)).await
            }
            2 | 3 => {
                let request = self.http.get(format!("{}/api/v1/auctions/{a}", self.node(n)));
                self.send("read", a, n, due, exchange(request.bearer_auth(token))).await
            }
            _ => {
                let join = Box::pin(join(self.node(n), token, &a));
                self.send("join", a.clone(), n, due, join).await
            }
        }]
    }

    /// Takes a new lot as far as its checkout. It ends at the first request that is not acknowledged, so that no later
    /// one can have the same effect.
    async fn sell(&self, n: usize, mut due: Nanos) -> Vec<Sent> {
        let (a, seller, buyer) = (format!("crowd-sale-{n}"), self.seller(n), self.bidder(n));
        let draft = NewAuction {
            buy_now: Some(BUY_NOW_PRICE),
            ..listing(&a)
        };
        let address = json!({
            "name": "Ada", "phone": "010-1234-5678", "country": "KR", "postal_code": "06236", "line1": "152 Teheran-ro",
        });
        let (bid, checkout) = (json!({ "amount": BUY_NOW_PRICE }), json!({ "address": address }));
        let steps = [
            ("create", Method::POST, "auctions".into(), seller, json!(draft)),
            ("open", Method::POST, format!("auctions/{a}/start"), seller, json!({})),
            ("buy", Method::POST, format!("auctions/{a}/bids"), buyer, bid),
            ("checkout", Method::PUT, format!("orders/{a}/checkout"), buyer, checkout),
        ];
        let mut sent: Vec<Sent> = Vec::new();
        for (f, method, path, token, body) in steps {
            if sent.last().is_some_and(|last| last.record.st != "ok") {
                break;
            }
            let request = self.write(method, self.node(n / SALE_INTERVAL), &path, token, (f, n));
            sent.push(self.send(f, a.clone(), n, due, exchange(request.json(&body))).await);
            due = clock::now();
        }
        sent
    }

    fn write(&self, method: Method, node: &str, path: &str, token: &str, (f, n): (&str, usize)) -> RequestBuilder {
        let request = self.http.request(method, format!("{node}/api/v1/{path}"));
        request
            .bearer_auth(token)
            .header("Idempotency-Key", idempotency_key(f, n))
    }

    async fn send(&self, f: &str, a: String, n: usize, due: Nanos, request: impl Future<Output = Outcome>) -> Sent {
        let outcome = match self.in_flight.try_acquire() {
            Ok(_permit) if clock::now() - due <= LATENESS_MAX.as_nanos() as Nanos => {
                let response = tokio::time::timeout(TIMEOUT, request).await;
                response.unwrap_or_else(|_| Err("no response".into()))
            }
            _ => Ok("unsent"),
        };
        let record = CrowdRequest {
            t: due,
            until: clock::now(),
            f: f.into(),
            a,
            st: outcome.as_ref().map_or("unk", |st| st).into(),
            code: outcome.err(),
            applied: None,
        };
        Sent { record, n }
    }
}

async fn exchange(request: RequestBuilder) -> Outcome {
    let broken = |error: reqwest::Error| error.without_url().to_string();
    let response = request.send().await.map_err(broken)?;
    let (status, body) = (response.status(), response.bytes().await.map_err(broken)?);
    if status.is_success() {
        Ok("ok")
    } else {
        refusal(&parse(&body))
    }
}

/// Connects, signs in, and leaves once the snapshot has arrived.
async fn join(node: &str, token: &str, a: &str) -> Outcome {
    let url = format!("{}/ws", node.replacen("http", "ws", 1));
    let mut socket = match tokio_tungstenite::connect_async_with_config(url, None, true).await {
        Ok((socket, _)) => socket,
        Err(SocketError::Http(response)) => return refusal(&parse(response.body().as_deref().unwrap_or_default())),
        Err(error) => return Err(error.to_string()),
    };
    for frame in [
        json!({"t": "hello", "token": token}),
        json!({"t": "join", "a": a, "mode": "state"}),
    ] {
        let sent = socket.send(Message::text(frame.to_string())).await;
        sent.map_err(|error| error.to_string())?;
    }
    while let Some(Ok(message)) = socket.next().await {
        let frame = parse(&message.into_data());
        match frame["t"].as_str() {
            Some("snap") => return Ok("ok"),
            Some("problem") => return refusal(&frame["problem"]),
            _ => {}
        }
    }
    Err("the socket closed".into())
}
