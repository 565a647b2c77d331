//! The test harness: an edge on a free port, users with tokens, and a WebSocket client.

use crate::{
    fake::recordings::FakeRecordings,
    fake::{Fake, accounts::sign_in},
    wait::wait_until,
};
use auction::{Id, Rights};
use futures_util::{SinkExt, StreamExt};
use reqwest::{Method, StatusCode};
use router::{Edge, Options, OrderOptions, Ports, Secret, payments::Payments, ports::Records as _};
use serde_json::{Value, json};
use std::{net::SocketAddr, sync::Arc, time::Duration};
use testkit::timing;
use tokio::net::{TcpListener, TcpStream};
use tokio_tungstenite::{MaybeTlsStream, WebSocketStream, tungstenite::Message};

/// An edge over a fake cluster.
pub struct TestEdge {
    pub fake: Fake,
    pub recordings: FakeRecordings,
    pub edge: Edge,
    pub addr: SocketAddr,
    pub http: reqwest::Client,
}

/// Options with rate limits high enough not to interfere.
pub fn options() -> Options {
    Options {
        token_secret: Secret::of(b"test"),
        guest_sellers: true,
        drain_ms: 0,
        bids_per_s: 1_000_000,
        commands_per_s: 1_000_000,
        chats_per_10s: 1_000_000,
        // Tests count the edge's requests.
        intervals: router::TaskIntervals {
            guest_bans_poll_ms: 3_600_000,
            revocations_poll_ms: 86_400_000,
            restrictions_poll_ms: 86_400_000,
            site_poll_ms: 86_400_000,
            ..router::TaskIntervals::default()
        },
        ..Options::default()
    }
}

/// The options of an edge, and those of its orders.
pub struct SiteOptions {
    pub edge: Options,
    pub orders: OrderOptions,
}

impl From<Options> for SiteOptions {
    fn from(edge: Options) -> SiteOptions {
        let orders = OrderOptions::default();
        SiteOptions { edge, orders }
    }
}

/// [`options`], with the default options of orders.
pub fn site_options() -> SiteOptions {
    options().into()
}

impl TestEdge {
    pub async fn new() -> TestEdge {
        TestEdge::with(options()).await
    }

    pub async fn with(options: impl Into<SiteOptions>) -> TestEdge {
        TestEdge::with_ports(options, |ports| ports).await
    }

    /// Uses custom ports.
    pub async fn with_ports(options: impl Into<SiteOptions>, wire: impl FnOnce(Ports) -> Ports) -> TestEdge {
        TestEdge::over(Fake::new(), options, wire).await
    }

    /// An edge of an existing cluster, with this payment provider.
    pub async fn with_payments(fake: Fake, options: impl Into<SiteOptions>, payments: Arc<dyn Payments>) -> TestEdge {
        Box::pin(TestEdge::over(fake, options, |ports| Ports { payments, ..ports })).await
    }

    /// An edge of an existing cluster. It shares nothing else with the cluster's other edges.
    pub async fn over(fake: Fake, options: impl Into<SiteOptions>, wire: impl FnOnce(Ports) -> Ports) -> TestEdge {
        let port = Arc::new(fake.clone());
        let recordings = FakeRecordings::default();
        let ports = Ports {
            // Without the sampler, a slow machine does not change what a test sees.
            admission: router::admission::Controller::new(100_000),
            payments: Arc::new(router::payments::Fake),
            webhooks: router::WebhookConfig::default(),
            redis: router::RedisState::default(),
            archive: None,
            journal: archive::Outbox::default(),
            media_store: None,
            web_app: router::WebApp(crate::web_app::source_file),
            auctions: port.clone(),
            accounts: port.clone(),
            orders: port.clone(),
            records: port.clone(),
            media_jobs: port.clone(),
            clocks: port.clone(),
            map: port.clone(),
            chats: port.clone(),
            streams: port.clone(),
            recordings: Arc::new(recordings.clone()),
            admin: port,
        };
        let SiteOptions { edge, orders } = options.into();
        let edge = Edge::new(edge, orders, wire(ports));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap();
        let serving = edge.clone();
        tokio::spawn(async move { serving.serve(listener, axum::Router::new()).await });
        let _ = rustls::crypto::aws_lc_rs::default_provider().install_default(); // without one, `reqwest` panics
        let http = reqwest::Client::builder().tls_certs_only([]).no_proxy();
        let http = http.build().unwrap();
        TestEdge {
            fake,
            recordings,
            edge,
            addr,
            http,
        }
    }

    pub fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.addr)
    }

    pub async fn guest(&self, role: &str) -> TestUser {
        let (status, body) = self
            .call(
                Method::POST,
                "/api/v1/auth/guest",
                None,
                json!({"role": role, "name": role}),
            )
            .await;
        assert_eq!(status, 200, "{body}");
        TestUser {
            token: body["token"].as_str().unwrap().into(),
            id: body["user"]["id"].as_str().unwrap().into(),
        }
    }

    /// Issues a token without registering its user.
    pub fn user_with(&self, id: &str, name: &str, rights: Rights) -> TestUser {
        let (token, _) = self.edge.tokens().mint(&Id::parse(id).unwrap(), name, rights).unwrap();
        TestUser { token, id: id.into() }
    }

    /// A user whose id is also their name.
    pub fn staff(&self, id: &str, rights: Rights) -> TestUser {
        self.user_with(id, id, rights)
    }

    /// Registers a user who may bid.
    pub fn member(&self, name: &str) -> TestUser {
        self.register(name, Rights::MEMBER.and(Rights::BIDDER))
    }

    /// Registers a user who may also sell.
    pub fn seller(&self, name: &str) -> TestUser {
        self.register(name, marketplace::account::DEFAULT_RIGHTS)
    }

    fn register(&self, name: &str, rights: Rights) -> TestUser {
        let id = format!("m-{name}");
        self.fake
            .accounts
            .apply(&Id::parse(&id).unwrap(), sign_in(name))
            .unwrap();
        self.user_with(&id, name, rights)
    }

    /// A user's request for a path below `/api/v1/`.
    pub fn request(&self, method: Method, path: &str, who: &TestUser) -> reqwest::RequestBuilder {
        let url = self.url(&format!("/api/v1/{path}"));
        self.http.request(method, url).bearer_auth(&who.token)
    }

    /// Sends such a request, and returns the status and the body.
    pub async fn send(&self, method: Method, path: &str, who: &TestUser, body: Value) -> (u16, Value) {
        let (status, body) = send_json(self.request(method, path, who).json(&body)).await;
        (status.as_u16(), body)
    }

    /// Sends such a request, which must succeed.
    pub async fn ok(&self, method: Method, path: &str, who: &TestUser, body: Value) -> Value {
        let (status, body) = self.send(method, path, who, body).await;
        assert!((200..300).contains(&status), "{path}: {status} {body}");
        body
    }

    pub async fn download(&self, path: &str, who: &TestUser) -> Vec<u8> {
        let response = self.request(Method::GET, path, who).send().await.unwrap();
        assert_eq!(response.status(), 200, "{path}");
        response.bytes().await.unwrap().to_vec()
    }

    /// Erases a user's account, without waiting for its jobs.
    pub async fn erase(&self, user: &TestUser) {
        let (status, body) = self.send(Method::DELETE, "me", user, json!({})).await;
        assert_eq!(status, 204, "{body}");
    }

    /// Migrates the stored data as that of an earlier release, which has left no marker of any migration.
    pub async fn migrate(&self) {
        self.fake.finish_jobs().await;
        self.fake
            .remove_records(&["ledger_migration", "exposure_migration", "order_key_backfill"]);
        while !self.edge.advance_migration().await.unwrap().is_complete() {
            self.fake.finish_jobs().await;
        }
    }

    /// Moves the wall clock, and runs the jobs that become due.
    pub async fn skip(&self, ms: u64) {
        self.fake.skip_wall_time(ms);
        self.fake.finish_jobs().await;
    }

    /// Sends a JSON request and parses the response.
    pub async fn call(&self, method: Method, path: &str, who: Option<&TestUser>, body: Value) -> (StatusCode, Value) {
        let mut request = self.http.request(method, self.url(path)).json(&body);
        if let Some(guest) = who {
            request = request.bearer_auth(&guest.token);
        }
        send_json(request).await
    }

    pub async fn get(&self, path: &str) -> (StatusCode, Value) {
        send_json(self.http.get(self.url(path))).await
    }

    pub async fn bid(&self, auction: &str, who: &TestUser, key: &str, amount: u64) -> (StatusCode, Value) {
        let request = self.http.post(self.url(&format!("/api/v1/auctions/{auction}/bids")));
        let request = request
            .bearer_auth(&who.token)
            .header("idempotency-key", key)
            .json(&json!({"amount": amount}));
        send_json(request).await
    }

    /// A live auction of `seller`: starts at 1,000, a minute long, steps of 100, guests may bid.
    pub async fn live(&self, seller: &TestUser, id: &str) {
        self.draft(seller, id).await;
        let (status, body) = self
            .call(
                Method::POST,
                &format!("/api/v1/auctions/{id}/start"),
                Some(seller),
                json!({}),
            )
            .await;
        assert_eq!((status.as_u16(), body["phase"].as_str()), (200, Some("live")), "{body}");
    }

    pub async fn draft(&self, seller: &TestUser, id: &str) {
        let (status, body) = self
            .call(Method::POST, "/api/v1/auctions", Some(seller), item(id))
            .await;
        assert_eq!(status, 201, "{body}");
    }

    pub async fn socket(&self) -> Ws {
        let (stream, _) = tokio_tungstenite::connect_async(format!("ws://{}/ws", self.addr))
            .await
            .unwrap();
        let mut ws = Ws { stream };
        assert_eq!(ws.next().await["t"], "hello");
        ws
    }

    /// An authenticated WebSocket.
    pub async fn authed_socket(&self, who: &TestUser) -> Ws {
        let mut ws = self.socket().await;
        ws.send(json!({"t": "hello", "token": who.token})).await;
        assert_eq!(ws.next().await["user"]["id"], who.id.as_str());
        ws
    }
}

/// The body of a create request.
pub fn item(id: &str) -> Value {
    json!({
        "id": id, "title": "A teapot", "currency": "KRW", "start_price": 1_000, "increments": [[0, 100]],
        "duration_ms": 60_000, "guests": true,
        "rush": {"cut_ppm_max": 500_000, "cut_per_raise_ppm": 1_000_000, "floor_ms": 10_000},
    })
}

pub async fn send_json(request: reqwest::RequestBuilder) -> (StatusCode, Value) {
    let response = request.send().await.unwrap();
    let status = response.status();
    let text = response.text().await.unwrap();
    (status, serde_json::from_str(&text).unwrap_or(Value::String(text)))
}

/// A user with a token.
#[derive(Clone)]
pub struct TestUser {
    pub token: String,
    pub id: String,
}

/// A WebSocket client. A frame that does not arrive in time fails the test.
pub struct Ws {
    pub stream: WebSocketStream<MaybeTlsStream<TcpStream>>,
}

const TIMEOUT: Duration = Duration::from_secs(20);

impl Ws {
    pub async fn send(&mut self, frame: Value) {
        self.raw(frame.to_string()).await;
    }

    pub async fn raw(&mut self, text: String) {
        self.stream.send(Message::text(text)).await.unwrap();
    }

    pub async fn binary(&mut self, bytes: Vec<u8>) {
        self.stream.send(Message::binary(bytes)).await.unwrap();
    }

    /// The next frame, or the close code as `{"closed": code}`.
    pub async fn next(&mut self) -> Value {
        loop {
            let message = tokio::time::timeout(timing::limit(TIMEOUT), self.stream.next())
                .await
                .expect("a frame in time");
            match message {
                Some(Ok(Message::Text(text))) => {
                    let frame = serde_json::from_str(&text).unwrap();
                    crate::schemas::check("ServerFrame", &frame);
                    return frame;
                }
                Some(Ok(Message::Close(frame))) => return json!({"closed": frame.map_or(0, |f| u16::from(f.code))}),
                Some(Ok(_)) => {}
                Some(Err(_)) | None => return json!({"closed": 0}),
            }
        }
    }

    /// The next frame of one of these types, dropping others.
    pub async fn until(&mut self, types: &[&str]) -> Value {
        loop {
            let frame = self.next().await;
            assert!(
                frame.get("closed").is_none() || types.contains(&"closed"),
                "closed: {frame}, waiting for {types:?}"
            );
            if frame.get("closed").is_some() || types.iter().any(|t| frame["t"] == *t) {
                return frame;
            }
        }
    }

    pub async fn bid(&mut self, auction: &str, id: &str, amount: u64) -> Value {
        self.send(json!({"t": "bid", "a": auction, "id": id, "amount": amount}))
            .await;
        self.until(&["verdict"]).await
    }

    /// Joins an auction and returns the response frame.
    pub async fn join(&mut self, auction: &str) -> Value {
        self.send(json!({"t": "join", "a": auction})).await;
        self.until(&["snap", "resumed", "problem"]).await
    }
}

/// Waits until there are `count` records of a kind.
pub async fn wait_for_records(kit: &TestEdge, kind: &str, count: usize) {
    let has_count = async || kit.fake.led_records(kind).len() == count;
    wait_until(&format!("there are {count} {kind} records"), has_count).await;
}
