//! The HTTP client of the cluster: key checks, polls of a stream's state, and WHIP signaling.

mod stream_url;

use crate::diagnosis::{Problem, Warning};
use crate::metrics::RefusalCause;
use reqwest::header::{CONTENT_TYPE, IF_MATCH, LOCATION, USER_AGENT};
use reqwest::{Method, RequestBuilder, Response, StatusCode};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;

const MAX_CONCURRENT_KEY_CHECKS: usize = 16;
const KEY_CHECK_TIMEOUT: Duration = Duration::from_secs(10);
const OFFER_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_TIMEOUT: Duration = Duration::from_secs(2);
const DELETE_TIMEOUT: Duration = Duration::from_secs(1);
/// Stands for a network error or a malformed response. The error's own text would contain the URL.
const UNREACHABLE: Refusal = Refusal::Status(502);

/// Contains nothing that the client sent, because a garbled URL can have the key anywhere.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Refusal {
    #[error("no complete stream key was sent; paste it again from the studio")]
    MalformedName,
    #[error("server replied with code {0}")]
    Status(u16),
}

impl From<Refusal> for RefusalCause {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::MalformedName | Refusal::Status(401 | 403) => Self::Key,
            Refusal::Status(429) => Self::Limit,
            Refusal::Status(_) => Self::Cluster,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StreamState {
    /// The stream has a publisher, which may be this gateway.
    Live,
    Down,
    InvalidKey,
    Forbidden,
    Unknown,
}

/// What the seller's studio shows about the encoder.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct StreamReport {
    pub(crate) problem: Option<Problem>,
    pub(crate) warnings: Vec<Warning>,
}

#[derive(Serialize)]
struct GatewayRequest<'a> {
    action: &'a str,
    path: String,
    query: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    report: Option<&'a StreamReport>,
}

#[derive(Deserialize)]
struct GatewayGrant {
    live: bool,
}

pub(crate) struct WhipAnswer {
    pub(crate) sdp: String,
    pub(crate) session_path: String,
}

fn seller_of(key: &str) -> &str {
    key.split_once('.').map_or("", |(seller, _)| seller)
}

pub(crate) struct Cluster {
    base_url: String,
    http: reqwest::Client,
    /// Only new clients wait for this, so they cannot delay the polls of running streams.
    key_checks: Semaphore,
}

impl Cluster {
    pub(crate) fn new(base_url: &str, http: reqwest::Client) -> Arc<Cluster> {
        Arc::new(Cluster {
            base_url: base_url.trim_end_matches('/').to_owned(),
            http,
            key_checks: Semaphore::new(MAX_CONCURRENT_KEY_CHECKS),
        })
    }

    /// Checks the key of the first URL that is well formed.
    pub(crate) async fn authorize(self: &Arc<Self>, urls: &[String]) -> Result<StreamClient, Refusal> {
        let named = urls.iter().find_map(|url| stream_url::room_and_key(url));
        if let Some((room, key)) = named {
            return self.check_key(room, key).await;
        }
        let keyless = urls.iter().find_map(|url| stream_url::room(url));
        if let Some(room) = keyless {
            // The refusal reaches the room's studio.
            let _ = self.check_key(room, "").await;
        }
        Err(Refusal::MalformedName)
    }

    async fn check_key(self: &Arc<Self>, room: &str, key: &str) -> Result<StreamClient, Refusal> {
        let stream = StreamClient {
            cluster: self.clone(),
            room: room.into(),
            key: key.into(),
        };
        let _permit = self.key_checks.acquire().await;
        stream.request_grant(None, KEY_CHECK_TIMEOUT).await?;
        Ok(stream)
    }

    fn request(&self, method: Method, path: &str, timeout: Duration) -> RequestBuilder {
        let request = self.http.request(method, format!("{}{path}", self.base_url));
        request.header(USER_AGENT, "rushroom-gateway").timeout(timeout)
    }
}

async fn send(request: RequestBuilder) -> Result<Response, Refusal> {
    let response = request.send().await.map_err(|_| UNREACHABLE)?;
    if !response.status().is_success() {
        return Err(Refusal::Status(response.status().as_u16()));
    }
    Ok(response)
}

/// A show's or an auction's stream in the cluster. Not `Debug`, because it contains the key.
#[derive(Clone)]
pub(crate) struct StreamClient {
    cluster: Arc<Cluster>,
    room: Arc<str>,
    key: Arc<str>,
}

impl StreamClient {
    pub(crate) fn room(&self) -> &str {
        &self.room
    }

    pub(crate) fn seller(&self) -> &str {
        seller_of(&self.key)
    }

    async fn request_grant(&self, report: Option<&StreamReport>, timeout: Duration) -> Result<GatewayGrant, Refusal> {
        let body = GatewayRequest {
            action: "publish",
            path: format!("live/{}", self.room),
            query: format!("key={}", self.key),
            report,
        };
        let request = self.cluster.request(Method::POST, "/api/v1/gateway/authorize", timeout);
        let response = send(request.json(&body)).await?;
        response.json().await.map_err(|_| UNREACHABLE)
    }

    /// Tells the seller's studio what is wrong, and returns the stream's state.
    pub(crate) async fn report(&self, report: &StreamReport) -> StreamState {
        match self.request_grant(Some(report), POLL_TIMEOUT).await {
            Ok(grant) if grant.live => StreamState::Live,
            Ok(_) => StreamState::Down,
            Err(Refusal::Status(401)) => StreamState::InvalidKey,
            Err(Refusal::Status(403)) => StreamState::Forbidden,
            Err(_) => StreamState::Unknown,
        }
    }

    pub(crate) async fn offer(&self, sdp: String) -> Result<WhipAnswer, Refusal> {
        let path = format!("/whip/{}", self.room);
        let request = self
            .cluster
            .request(Method::POST, &path, OFFER_TIMEOUT)
            .bearer_auth(&self.key)
            .header(CONTENT_TYPE, "application/sdp");
        let response = send(request.body(sdp)).await?;
        let location = response.headers().get(LOCATION).and_then(|value| value.to_str().ok());
        // A proxy may have made the location absolute.
        let url = location.and_then(|location| response.url().join(location).ok());
        let session_path = url.ok_or(UNREACHABLE)?.path().to_owned();
        let sdp = response.text().await.map_err(|_| UNREACHABLE)?;
        Ok(WhipAnswer { sdp, session_path })
    }

    /// Queries the SFU without the key, by trickling to an ICE session that does not exist.
    pub(crate) async fn has_session_ended(&self, session_path: &str) -> bool {
        let request = self
            .cluster
            .request(Method::PATCH, session_path, POLL_TIMEOUT)
            .header(CONTENT_TYPE, "application/trickle-ice-sdpfrag")
            .header(IF_MATCH, "\"none\"")
            .body("a=ice-ufrag:none\r\n");
        request
            .send()
            .await
            .is_ok_and(|response| response.status() == StatusCode::NOT_FOUND)
    }

    /// If this fails, the session times out.
    pub(crate) async fn delete_session(self, session_path: String) {
        let _ = send(self.cluster.request(Method::DELETE, &session_path, DELETE_TIMEOUT)).await;
    }
}
