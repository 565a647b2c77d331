//! The authorization matrix: every OpenAPI operation and the WebSocket frames, tried by every role against a real node.
//!
//! Each cell is one request on a fresh auction, in a phase where the seller could make it, so only authorization
//! decides. `+`: not refused because of the caller (it may fail for another reason); `1`: 401; `3`: 403; `4`: 404,
//! which also hides a sale; `-`: `not_open`, which hides a draft.
//!
//! No stream is published, so the media sessions and recordings that are requested do not exist.

use crate::common::{
    Cluster, SECRET, TIMEOUT, auction,
    browser::{Browser, call_api, refresh, refresh_token_of},
    create_users,
    oidc::Oidc,
};
use auction::{Id, Rights};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use futures_util::{SinkExt as _, StreamExt as _};
use reqwest::{Client, Method};
use router::auth::Tokens;
use serde_json::{Value, json};
use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};
use tokio::time::{sleep, timeout};
use tokio_tungstenite::{connect_async, tungstenite::Message};

/// The callers: a guest bidder, another seller, the auction's seller, a member, a moderator, an operator, an auditor,
/// and a member who may neither bid nor sell.
const CALLERS: [(&str, Rights); 8] = [
    ("guest-ann", Rights::BIDDER),
    ("guest-bob", TRADER),
    ("guest-sue", TRADER),
    ("mia", TRADER.and(Rights::MEMBER)),
    ("moe", TRADER.and(Rights::MODERATOR)),
    ("olga", TRADER.and(Rights::OPERATOR)),
    ("abe", TRADER.and(Rights::AUDITOR)),
    ("vic", Rights::MEMBER),
];
const TRADER: Rights = Rights::BIDDER.and(Rights::SELLER);

/// The request body for creating an auction or editing a draft.
const LOT: &str = r#"{"title":"Tea","currency":"KRW","start_price":1000,"duration_ms":60000,"version":1}"#;
const ADDRESS: &str = r#"{"address":{"name":"A","phone":"5550100","country":"KR","postal_code":"06236","line1":"B"}}"#;

/// operation | phase | body | outcome for an anonymous caller and for each of `CALLERS`
#[rustfmt::skip]
const HTTP_MATRIX: &[(&str, &str, &str, &str)] = &[
    ("get /.well-known/jwks.json", "", "{}", "+++++++++"),
    ("post /api/v1/admin/changes", "", r#"{"change":{"kind":"rebalance"},"dry_run":true}"#, "133333+33"),
    ("get /api/v1/admin/audit", "", "{}", "133333++3"),
    ("get /api/v1/admin/events", "", "{}", "133333++3"),
    ("post /api/v1/admin/nodes", "", "{}", "333333333"),
    ("post /api/v1/admin/nodes/{id}/start", "", "{}", "333333333"),
    ("post /api/v1/admin/nodes/{id}/stop", "", "{}", "333333333"),
    ("get /api/v1/admin/overview", "", "{}", "133333++3"),
    ("get /api/v1/admin/users/{id}", "", "{}", "133333443"),
    ("put /api/v1/admin/users/{id}", "", r#"{"blocked":""}"#, "133333433"),
    ("get /api/v1/admin/shards/{id}", "", "{}", "133333++3"),
    ("get /api/v1/admin/shards/{id}/backup", "", "{}", "133333+33"),
    ("post /api/v1/admin/shards/{id}/leader", "", r#"{"dry_run":true}"#, "133333+33"),
    ("post /api/v1/admin/shards/{id}/restore", "", "{}", "133333+33"),
    ("post /api/v1/admin/shards/{id}/unsafe-recover", "", r#"{"dry_run":true}"#, "133333+33"),
    ("get /api/v1/admin/access", "", "{}", "133333++3"),
    ("get /api/v1/admin/tokens", "", "{}", "133333++3"),
    ("post /api/v1/admin/tokens", "", r#"{"name":"ci","scopes":["audit:read"]}"#, "133333+33"),
    ("delete /api/v1/admin/tokens/{id}", "", "{}", "133333433"),
    ("get /api/v1/admin/versions", "", "{}", "133333++3"),
    ("get /api/v1/admin/media-jobs", "", "{}", "133333++3"),
    ("post /api/v1/admin/media-jobs/{id}/{media}/retry", "", "{}", "133333433"),
    ("get /api/v1/auctions", "", "{}", "+++++++++"),
    ("post /api/v1/auctions", "", LOT, "13++++++3"),
    ("get /api/v1/auctions/{id}", "live", "{}", "+++++++++"),
    ("get /api/v1/auctions/{id}", "draft", "{}", "---+--+--"),
    ("put /api/v1/auctions/{id}", "draft", LOT, "133+33+33"),
    ("delete /api/v1/auctions/{id}", "draft", "{}", "133+33+33"),
    ("get /api/v1/auctions/{id}/bidders", "live", "{}", "1++++++++"),
    ("get /api/v1/auctions/{id}/bidders", "draft", "{}", "1++++++++"),
    ("post /api/v1/auctions/{id}/bidders", "live", "{}", "1+++++++3"),
    ("put /api/v1/auctions/{id}/bidders/{who}", "live", r#"{"standing":"admitted"}"#, "133+3++33"),
    ("post /api/v1/auctions/{id}/bids", "live", r#"{"amount":1000}"#, "1+++++++3"),
    ("post /api/v1/auctions/{id}/cancel", "live", r#"{"reason":"broken"}"#, "133+33+33"),
    ("get /api/v1/auctions/{id}/chat", "live", "{}", "+++++++++"),
    ("get /api/v1/auctions/{id}/chat", "draft", "{}", "---+--+--"),
    ("get /api/v1/auctions/{id}/chat/history", "live", "{}", "+++++++++"),
    ("get /api/v1/auctions/{id}/chat/history", "draft", "{}", "---+--+--"),
    ("get /api/v1/auctions/{id}/chat/moderation-log", "live", "{}", "133+3+++3"),
    ("get /api/v1/auctions/{id}/chat/moderation-log", "draft", "{}", "1--+--+--"),
    ("get /api/v1/auctions/{id}/chat/moderation", "live", "{}", "133+3++33"),
    ("get /api/v1/auctions/{id}/chat/moderation", "draft", "{}", "1--+--+--"),
    ("post /api/v1/auctions/{id}/chat/moderation", "live", r#"{"kind":"slow","s":5}"#, "133+3++33"),
    ("get /api/v1/auctions/{id}/events", "live", "{}", "+++++++++"),
    ("get /api/v1/auctions/{id}/events", "draft", "{}", "---+--+--"),
    ("get /api/v1/auctions/{id}/export", "live", "{}", "+++++++++"),
    ("get /api/v1/auctions/{id}/export", "draft", "{}", "---+--+--"),
    ("post /api/v1/auctions/{id}/extend", "live", r#"{"ms":1000}"#, "133+33+33"),
    ("get /api/v1/auctions/{id}/media", "live", "{}", "+++++++++"),
    ("get /api/v1/auctions/{id}/media", "draft", "{}", "---+--+--"),
    ("put /api/v1/auctions/{id}/media", "live", r#"{"ids":[]}"#, "133+33333"),
    ("post /api/v1/auctions/{id}/media", "live", "{}", "133+33333"),
    ("delete /api/v1/auctions/{id}/media/{media}", "live", "{}", "133+3++33"),
    ("get /item-media/{id}/cover", "live", "{}", "+++++++++"),
    ("get /item-media/{id}/cover", "draft", "{}", "---------"),
    ("get /item-media/{id}/{media}/until/{signature}/{file}", "live", "{}", "333333333"),
    ("get /item-media/{id}/{media}/{file}", "live", "{}", "+++++++++"),
    ("head /api/v1/uploads/{upload}", "live", "{}", "144+44444"),
    ("patch /api/v1/uploads/{upload}", "live", "{}", "144+44444"),
    ("delete /api/v1/uploads/{upload}", "live", "{}", "144+44444"),
    ("post /api/v1/uploads/{upload}", "live", "{}", "144+44444"),
    ("post /api/v1/uploads/{upload}/presign", "live", r#"{"offset":0}"#, "144+44444"),
    ("get /api/v1/auctions/{id}/order", "sold", "{}", "1+4+44+44"),
    ("post /api/v1/auctions/{id}/order", "sold", r#"{"step":"release"}"#, "134+44+44"),
    ("post /api/v1/auctions/{id}/pause", "live", "{}", "133+33+33"),
    ("get /api/v1/auctions/{id}/receipt", "sold", "{}", "+++++++++"),
    ("get /api/v1/auctions/{id}/recordings", "live", "{}", "+++++++++"),
    ("get /api/v1/auctions/{id}/recordings", "draft", "{}", "+++++++++"),
    ("get /api/v1/auctions/{id}/recordings/{stream}/index.m3u8", "live", "{}", "444444444"),
    ("get /api/v1/auctions/{id}/recordings/{stream}/sale.m3u8", "live", "{}", "444444444"),
    ("get /api/v1/auctions/{id}/recordings/{stream}/{file}", "live", "{}", "444444444"),
    ("post /api/v1/auctions/{id}/resume", "paused", "{}", "133+33+33"),
    ("post /api/v1/auctions/{id}/schedule", "draft", r#"{"start_at_ms":9999999999999}"#, "133+33+33"),
    ("get /api/v1/auctions/{id}/snapshot", "live", "{}", "+++++++++"),
    ("get /api/v1/auctions/{id}/snapshot", "draft", "{}", "---------"),
    ("get /api/v1/home", "", "{}", "+++++++++"),
    ("post /api/v1/auctions/{id}/start", "draft", "{}", "133+33+33"),
    ("post /api/v1/auctions/{id}/stream-key", "live", "{}", "133+33333"),
    ("get /api/v1/auctions/{id}/encoder", "live", "{}", "133+33333"),
    ("post /api/v1/auth/guest", "", "{}", "+++++++++"),
    ("get /api/v1/auth/providers", "", "{}", "+++++++++"),
    ("post /api/v1/auth/refresh", "", r#"{"key":"none"}"#, "111111111"),
    ("post /api/v1/auth/sign-out", "", r#"{"key":"none"}"#, "111111111"),
    ("get /api/v1/cluster", "", "{}", "133333++3"),
    ("get /api/v1/cluster/activity", "", "{}", "133333++3"),
    ("delete /api/v1/me", "", "{}", "133343334"),
    ("get /api/v1/me", "", "{}", "133343334"),
    ("put /api/v1/me", "", r#"{"name":"New"}"#, "133343334"),
    ("get /api/v1/me/auctions", "", "{}", "133343334"),
    ("get /api/v1/orders/{id}", "sold", "{}", "1+4+44+44"),
    ("get /api/v1/orders/{id}/quote", "sold", "{}", "1+4344344"),
    ("put /api/v1/orders/{id}/checkout", "sold", ADDRESS, "1+4344344"),
    ("post /api/v1/orders/{id}/actions", "sold", r#"{"action":"confirm_payment"}"#, "134+44+44"),
    ("get /api/v1/admin/orders", "", "{}", "133333++3"),
    ("post /api/v1/admin/orders/{id}/mark-paid", "", "{}", "133333433"),
    ("get /api/v1/me/purchases", "", "{}", "1++++++++"),
    ("get /api/v1/me/sales", "", "{}", "1++++++++"),
    ("get /api/v1/me/sales.csv", "", "{}", "1++++++++"),
    ("get /api/v1/me/seller-settings", "", "{}", "1++++++++"),
    ("put /api/v1/me/seller-settings", "", r#"{"shipping":[],"payment_instructions":""}"#, "13++++++3"),
    ("post /api/v1/me/guests", "", r#"{"token":""}"#, "133333333"),
    ("get /api/v1/users/{id}/shipping", "", "{}", "+++++++++"),
    ("get /api/v1/orders", "", "{}", "1++++++++"),
    ("get /api/v1/me/history", "", "{}", "1++++++++"),
    ("get /api/v1/search", "", "{}", "+++++++++"),
    ("put /api/v1/me/auctions/{id}", "draft", r#"{"watching":true}"#, "1--3--3--"),
    ("get /api/v1/me/export", "", "{}", "133343334"),
    ("get /api/v1/handles/{id}", "", "{}", "444444444"),
    ("put /api/v1/me/handle", "", r#"{"handle":"ann"}"#, "133343334"),
    ("get /api/v1/push", "", "{}", "+++++++++"),
    ("put /api/v1/me/push", "", r#"{"key":"none"}"#, "111111111"),
    ("post /api/v1/me/identities", "", r#"{"proof":"none"}"#, "133343334"),
    ("post /api/v1/me/identities/ticket", "", "{}", "133343334"),
    ("delete /api/v1/me/identities/{id}", "", "{}", "133343334"),
    ("get /api/v1/users", "", "{}", "+++++++++"),
    ("get /api/v1/admin/reports", "", "{}", "13333+++3"),
    ("post /api/v1/admin/reports/{case}/resolve", "", r#"{"outcome":"dismissed"}"#, "133334433"),
    ("get /api/v1/admin/users", "", "{}", "133333++3"),
    ("get /api/v1/auctions/{id}/show", "live", "{}", "444444444"),
    ("get /api/v1/auctions/{id}/standing", "live", "{}", "1++++++++"),
    ("get /api/v1/auctions/{id}/standing", "draft", "{}", "1--+--+--"),
    ("get /api/v1/me/following", "", "{}", "1333+333+"),
    ("put /api/v1/me/following/{id}", "", "{}", "133343334"),
    ("delete /api/v1/me/following/{id}", "", "{}", "1333+333+"),
    ("get /api/v1/me/notifications", "", "{}", "1333+333+"),
    ("put /api/v1/me/profile", "", r#"{"bio":""}"#, "1333+333+"),
    ("post /api/v1/reports", "", r#"{"kind":"user","id":"guest-a","reason":"spam"}"#, "1++++++++"),
    ("get /api/v1/sellers/{id}", "", "{}", "444444444"),
    ("get /api/v1/site", "", "{}", "+++++++++"),
    ("get /api/v1/shows", "", "{}", "1++++++++"),
    ("post /api/v1/shows", "", r#"{"title":"Tea"}"#, "13++++++3"),
    ("get /api/v1/shows/{id}", "draft", "{}", "+++++++++"),
    ("put /api/v1/shows/{id}", "draft", r#"{"title":"Tea"}"#, "133+33+33"),
    ("put /api/v1/shows/{id}/bidders/{who}", "draft", r#"{"standing":"barred"}"#, "133+3++33"),
    ("get /api/v1/shows/{id}/chat", "draft", "{}", "+++++++++"),
    ("get /api/v1/shows/{id}/chat/moderation", "draft", "{}", "133+3++33"),
    ("post /api/v1/shows/{id}/chat/moderation", "draft", r#"{"kind":"slow","s":5}"#, "133+3++33"),
    ("get /api/v1/shows/{id}/encoder", "draft", "{}", "133+33333"),
    ("post /api/v1/shows/{id}/stream-key", "draft", "{}", "133+33333"),
    ("post /api/v1/shows/{id}/end", "draft", "{}", "133+33+33"),
    ("post /api/v1/shows/{id}/next", "draft", "{}", "133+33+33"),
    ("post /api/v1/shows/{id}/lots", "draft", r#"{"auction":"{lot}"}"#, "133+33+33"),
    ("put /api/v1/shows/{id}/lots", "draft", r#"{"order":["{lot}"]}"#, "133+33+33"),
    ("delete /api/v1/shows/{id}/lots/{lot}", "draft", "{}", "133+33+33"),
    ("post /api/v1/shows/{id}/lots/{lot}/relist", "draft", "{}", "133+33+33"),
    ("post /api/v1/shows/{id}/lots/{lot}/requeue", "draft", "{}", "133+33+33"),
    ("post /api/v1/shows/{id}/lots/{lot}/skip", "draft", "{}", "133+33+33"),
    ("get /api/v1/problems", "", "{}", "+++++++++"),
    ("get /auth/{provider}", "", "{}", "444444444"),
    ("get /auth/{provider}/callback", "", "{}", "444444444"),
    ("get /media/{session}", "", "{}", "+++++++++"),
    ("get /whep/{id}", "live", "{}", "+++++++++"),
    ("get /whip/{id}", "live", "{}", "+++++++++"),
    ("delete /media/{session}", "", "{}", "444444444"),
    ("patch /media/{session}", "", "{}", "+++++++++"),
    ("put /media/{session}/layer", "", r#"{"rows":100}"#, "444444444"),
    ("post /whep/{id}", "live", "{}", "+++++++++"),
    ("post /whip/{id}", "live", "{}", "133+33333"),
];

/// client frame | type of the reply | phase | outcome for an anonymous caller and for each of `CALLERS`
#[rustfmt::skip]
const WEBSOCKET_MATRIX: &[(&str, &str, &str, &str)] = &[
    (r#"{"t":"join","a":"{id}"}"#, "snap", "live", "+++++++++"),
    (r#"{"t":"join","a":"{id}"}"#, "snap", "draft", "---+--+--"),
    (r#"{"t":"bid","a":"{id}","id":"b","amount":1000}"#, "verdict", "live", "1+++++++3"),
    (r#"{"t":"chat","a":"{id}","id":"c","text":"How old is it?"}"#, "chat", "live", "1++++++++"),
];

/// A red 64 × 64 PNG.
const PHOTO: &str = "iVBORw0KGgoAAAANSUhEUgAAAEAAAABACAIAAAAlC+aJAAAAS0lEQVR42u3PQQkAAAgAsetfWiP4FgYrsKZeS0BAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEDgsqnc8OJg6Ln3AAAAAElFTkSuQmCC";

const BIDDER: usize = 0;
const OWNER: usize = 2;

/// The anonymous caller (`None`), then each index into `CALLERS`.
fn all_callers() -> impl Iterator<Item = Option<usize>> {
    std::iter::once(None).chain((0..CALLERS.len()).map(Some))
}

/// A token issuer with the cluster's secret.
fn tokens() -> Tokens {
    Tokens::new(&router::Options {
        token_secret: router::Secret::of(SECRET.as_bytes()),
        ..router::Options::default()
    })
}

struct Fixture {
    http: Client,
    url: String,
    tokens: Tokens,
}

impl Fixture {
    /// A token for the role `who`. The user id differs for each auction, so no per-user limit is reached.
    fn token(&self, who: usize, lot: &str) -> String {
        let (name, rights) = CALLERS[who];
        let id = Id::parse(&format!("{name}-{lot}")).unwrap();
        self.tokens.mint(&id, name, rights).unwrap().0
    }

    /// Creates an auction and advances it to `phase`.
    async fn create_auction(&self, id: &str, phase: &str) {
        let mut lot = auction(id, 3_600_000);
        lot.buy_now = Some(5_000);
        let steps: &[(&str, Value, usize)] = match phase {
            "draft" => &[],
            "live" => &[("/start", json!({}), OWNER)],
            "paused" => &[("/start", json!({}), OWNER), ("/pause", json!({}), OWNER)],
            "sold" => &[
                ("/start", json!({}), OWNER),
                ("/bids", json!({"amount": 5_000}), BIDDER),
            ],
            other => panic!("no phase {other}"),
        };
        let made = (String::new(), serde_json::to_value(lot).unwrap(), OWNER);
        let steps = steps
            .iter()
            .map(|(verb, body, who)| (format!("/{id}{verb}"), body.clone(), *who));
        for (n, (path, body, who)) in std::iter::once(made).chain(steps).enumerate() {
            let request = self
                .http
                .post(format!("{}/api/v1/auctions{path}", self.url))
                .json(&body);
            let request = request
                .header("idempotency-key", format!("{id}-{n}"))
                .bearer_auth(self.token(who, id));
            let response = request.send().await.unwrap();
            assert!(
                response.status().is_success(),
                "{path}: {}",
                response.text().await.unwrap()
            );
        }
    }

    /// Returns a fresh auction id. Creates the auction in `phase` unless that is empty.
    async fn next_auction(&self, lot: &mut usize, phase: &str) -> String {
        *lot += 1;
        let id = format!("lot{lot}");
        if !phase.is_empty() {
            self.create_auction(&id, phase).await;
        }
        id
    }

    /// Starts an image upload for an auction and returns the upload id.
    async fn upload(&self, lot: &str) -> String {
        let created = self.http.post(format!("{}/api/v1/auctions/{lot}/media", self.url));
        let created = created.bearer_auth(self.token(OWNER, lot));
        let bytes = STANDARD.decode(PHOTO).unwrap().len();
        let reply = created.header("upload-length", bytes).send().await.unwrap();
        let at = reply.headers()["location"].to_str().unwrap();
        at.rsplit('/').next().unwrap().to_owned()
    }

    /// Uploads an image, waits until it is processed, and returns its id.
    async fn upload_image(&self, lot: &str) -> String {
        let good = self.upload(lot).await;
        let sent = self.http.patch(format!("{}/api/v1/uploads/{good}", self.url));
        let sent = sent.header("upload-offset", 0).bearer_auth(self.token(OWNER, lot));
        let sent = sent.header("content-type", "application/offset+octet-stream");
        let reply = sent.body(STANDARD.decode(PHOTO).unwrap()).send().await.unwrap();
        assert_eq!(reply.status().as_u16(), 204, "{:?}", reply.text().await);
        let list = format!("{}/api/v1/auctions/{lot}/media", self.url);
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let shown: Value = self.http.get(&list).send().await.unwrap().json().await.unwrap();
            if shown["items"][0]["work"] == "ready" {
                return good;
            }
            assert!(Instant::now() < deadline, "{shown:#}");
            sleep(Duration::from_millis(20)).await;
        }
    }

    /// Creates a show whose queue holds the draft `lot`, and returns its id.
    async fn create_show(&self, lot: &str) -> String {
        let post = async |path: &str, body: Value| -> Value {
            let request = self.http.post(format!("{}/api/v1/shows{path}", self.url)).json(&body);
            let response = request.bearer_auth(self.token(OWNER, lot)).send().await.unwrap();
            response.error_for_status().unwrap().json().await.unwrap()
        };
        let show = post("", json!({"title": "Tea"})).await;
        let id = show["id"].as_str().unwrap();
        post(&format!("/{id}/lots"), json!({ "auction": lot })).await;
        id.to_owned()
    }

    /// Fills in the path parameters, creating the show, upload or image that the path refers to.
    async fn fill_path(&self, path: &str, lot: &str) -> String {
        let is_admins = path.contains("/admin/");
        let subject = match path {
            _ if is_admins => "1".to_owned(),
            _ if path.starts_with("/api/v1/shows/") => self.create_show(lot).await,
            _ => lot.to_owned(),
        };
        let mut at = path
            .replace("{media}", "{good}")
            .replace("{id}", &subject)
            .replace("{lot}", lot)
            .replace("{who}", "guest-ann-1")
            .replace("{stream}", "s");
        if at.contains("{upload}") {
            at = at.replace("{upload}", &self.upload(lot).await);
        }
        if at.contains("{good}") && !is_admins {
            let good = self.upload_image(lot).await;
            at = at.replace("{good}", &good).replace("{file}", "w64.webp");
        }
        at.replace("{file}", "all.mp4")
    }

    /// Sends a frame as each caller and returns the row of outcomes.
    async fn frame_row(&self, lot: &mut usize, frame: &str, reply: &str, phase: &str) -> String {
        let url = self.url.replacen("http", "ws", 1) + "/ws";
        let mut row = String::new();
        for who in all_callers() {
            let id = self.next_auction(lot, phase).await;
            let (mut socket, _) = connect_async(&url).await.unwrap();
            let hello = who.map(|who| json!({"t": "hello", "token": self.token(who, &id)}).to_string());
            let join = json!({"t": "join", "a": id}).to_string();
            for outgoing in hello.into_iter().chain([join, frame.replace("{id}", &id)]) {
                socket.send(Message::text(outgoing)).await.unwrap();
            }
            let received = loop {
                let next = timeout(TIMEOUT, socket.next())
                    .await
                    .expect("a reply before the timeout");
                let received = next.expect("an open socket").unwrap();
                let received: Value = serde_json::from_str(received.to_text().unwrap()).unwrap_or_default();
                if received["t"] == reply || received["t"] == "problem" {
                    break received;
                }
            };
            let code = received["problem"]["code"]
                .as_str()
                .or(received["verdict"]["code"].as_str());
            row.push(match code {
                Some("auth") if received["problem"]["status"] == 401 => '1',
                Some("auth") => '3',
                Some("not_open") => '-',
                _ => '+',
            });
        }
        row
    }

    /// Sends a request as each caller and returns the row of outcomes.
    async fn http_row(&self, lot: &mut usize, operation: &str, phase: &str, body: &str) -> String {
        let (method, path) = operation.split_once(' ').unwrap();
        let mut row = String::new();
        for who in all_callers() {
            let id = self.next_auction(lot, phase).await;
            let at = self.fill_path(path, &id).await;
            let kind = if path.starts_with("/wh") {
                "application/sdp"
            } else if path.ends_with("restore") {
                "application/octet-stream"
            } else {
                "application/json"
            };
            let request = self.http.request(
                method.to_uppercase().parse::<Method>().unwrap(),
                format!("{}{at}", self.url),
            );
            let mut request = request
                .header("content-type", kind)
                .header("idempotency-key", "k")
                .header("upload-length", 9)
                .header("x-http-method-override", "HEAD")
                .body(body.replace("{lot}", &id));
            if let Some(who) = who {
                request = request.bearer_auth(self.token(who, &id));
            }
            let reply = request.send().await.unwrap();
            row.push(match reply.status().as_u16() {
                401 => '1',
                403 => '3',
                404 => '4',
                409 if reply.text().await.unwrap().contains("\"not_open\"") => '-',
                _ => '+',
            });
        }
        row
    }
}

/// The matrix, with each row repeated for the operation's deprecated path, if it has one.
fn with_deprecated_routes(api: &Value) -> Vec<(String, &'static str, &'static str, &'static str)> {
    let mut rows = Vec::new();
    for &(operation, phase, body, expected) in HTTP_MATRIX {
        rows.push((operation.to_owned(), phase, body, expected));
        let (method, path) = operation.split_once(' ').unwrap();
        for (listed, item) in api["paths"].as_object().unwrap() {
            if item[method]["x-replaced-by"] == path {
                rows.push((format!("{method} {listed}"), phase, body, expected));
            }
        }
    }
    rows
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_role_has_exactly_its_permissions() {
    let cluster = Cluster::single_node("[admin]\nhttp = true\n").await;
    let fixture = Fixture {
        http: Client::builder()
            .no_proxy()
            .redirect(reqwest::redirect::Policy::none())
            .build()
            .unwrap(),
        url: cluster.nodes[0].http.clone(),
        tokens: tokens(),
    };
    let api: Value = serde_json::from_str(&router::openapi()).unwrap();
    let paths = api["paths"].as_object().unwrap().iter();
    let all = paths.flat_map(|(path, item)| {
        item.as_object()
            .unwrap()
            .keys()
            .map(move |method| format!("{method} {path}"))
    });
    let rows = with_deprecated_routes(&api);
    let received: BTreeSet<String> = rows.iter().map(|(operation, ..)| operation.clone()).collect();
    assert_eq!(all.collect::<BTreeSet<_>>(), received, "every operation needs a row");

    let (mut lot, mut mismatches) = (0, Vec::new());
    for (operation, phase, body, expected) in &rows {
        let row = fixture.http_row(&mut lot, operation, phase, body).await;
        if row != *expected {
            mismatches.push(format!("{operation}, {phase}: {row}, not {expected}"));
        }
    }
    for (frame, reply, phase, expected) in WEBSOCKET_MATRIX {
        let row = fixture.frame_row(&mut lot, frame, reply, phase).await;
        if row != *expected {
            mismatches.push(format!("{frame}, {phase}: {row}, not {expected}"));
        }
    }
    assert!(mismatches.is_empty(), "{mismatches:#?}");
    cluster.assert_no_panic();
}

/// An operator revokes and restores the bidder and seller roles. Each change applies from the next token refresh.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_operator_revokes_and_restores_bidder_and_seller_roles() {
    let home = tempfile::tempdir().unwrap();
    let oidc = Oidc::start(home.path());
    let cluster = Cluster::single_node(&oidc.config()).await;
    let (node, api) = (&cluster.nodes[0].http, cluster.api(0));
    let operator = tokens().mint(&Id::parse("olga").unwrap(), "Olga", Rights::OPERATOR);
    let operator = json!(operator.unwrap().0);
    let selling = api.with_token(&create_users(&api, 0).await.0.token);
    selling.create(&auction("lot", 600_000)).await.unwrap();
    selling.start("lot").await.unwrap();
    let mut vic = refresh(node, &refresh_token_of(&Browser::new().sign_in(node, "vic").await))
        .await
        .1;
    let as_vic = |session: &Value| api.with_token(session["token"].as_str().unwrap());
    as_vic(&vic).create(&auction("vics", 600_000)).await.unwrap();
    let account = format!("/api/v1/admin/users/{}", vic["user"]["id"].as_str().unwrap());
    let set_roles = async |roles: &Value| call_api(node, "PUT", &account, &operator, json!({ "roles": roles })).await;
    // roles | may bid | may sell
    for (roles, bids, sells) in [
        (json!(["member"]), false, false),
        (json!(["member", "bidder"]), true, false),
        (json!(["member", "bidder", "seller"]), true, true),
    ] {
        let (status, now) = set_roles(&roles).await;
        assert_eq!((status, &now["roles"]), (200, &roles), "{now:#}");
        vic = refresh(node, vic["key"].as_str().unwrap()).await.1;
        assert_eq!(vic["user"]["roles"], roles);
        let bid = as_vic(&vic).bid("lot", 1_000, &api.key()).await.unwrap();
        assert_eq!(bid.code.as_deref() != Some("auth"), bids, "{bid:?}");
        let created = as_vic(&vic).start("vics").await;
        assert_eq!(created.is_ok(), sells, "{created:?}");
    }
    assert_eq!(set_roles(&json!(["system"])).await.0, 422);
}
