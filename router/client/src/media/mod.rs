//! Headless WebRTC clients: a synthetic publisher (WHIP) and a viewer that collects statistics (WHEP).
//!
//! ```text
//!   Publisher: clip.ivf --> VP8 packets --> peer connection --WHIP--> node ~~> node --WHEP--> Viewer: frames, gaps
//! ```
//!
//! Both reconnect with jittered exponential backoff. ICE takes many seconds to detect a dead node, so, like the web
//! client, they fail over as soon as a connection stops delivering any data.
//!
//! Nothing is decoded. The viewer reassembles frames from packets and identifies them by the VP8 PictureID, which the
//! publisher sets to a running count.

mod connect;
pub mod ivf;
mod publisher;
mod reports;
mod viewer;
pub mod vp8;

pub use publisher::{Publisher, PublisherOptions};
pub use viewer::{Viewer, ViewerOptions, ViewerStats};

use crate::wire::Problem;
use async_trait::async_trait;
use std::{
    sync::Arc,
    time::{Duration, Instant},
};

/// The clip that the publisher loops: 8 s of 640x360 at 20 fps, with a keyframe every second. `assets/make_clip.py`
/// generates it and documents how the frame number is drawn.
pub const CLIP: &[u8] = include_bytes!("../../assets/clip.ivf");

/// A video frame that was sent or completely received.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VideoFrame {
    /// Its 15-bit VP8 PictureID, if present.
    pub number: Option<u16>,
    /// Whether it is a keyframe.
    pub keyframe: bool,
    /// When it was sent or completed.
    pub at: Instant,
}

/// A per-frame callback. It runs on the media task, so it must be fast and must not block.
#[derive(Clone)]
pub struct OnFrame(Arc<dyn Fn(VideoFrame) + Send + Sync>);

impl OnFrame {
    /// Wraps a callback.
    pub fn new(callback: impl Fn(VideoFrame) + Send + Sync + 'static) -> OnFrame {
        OnFrame(Arc::new(callback))
    }

    fn call(&self, number: Option<u16>, keyframe: bool) {
        let at = Instant::now();
        (self.0)(VideoFrame { number, keyframe, at });
    }
}

impl std::fmt::Debug for OnFrame {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("OnFrame")
    }
}

/// Why a WHIP or WHEP operation failed.
#[derive(Debug, thiserror::Error)]
pub enum MediaClientError {
    /// The peer connection failed.
    #[error("WebRTC: {0}")]
    WebRtc(String),
    /// The node rejected the offer.
    #[error("refused with {status}: {body}")]
    Refused {
        /// HTTP status.
        status: u16,
        /// The problem document.
        body: String,
    },
    /// The node did not respond.
    #[error("no response: {0}")]
    NoAnswer(String),
    /// The clip is not a valid VP8 IVF file.
    #[error("invalid clip: {0}")]
    BadClip(&'static str),
}

/// The signalling channel to a node: WHIP or WHEP over HTTP, or a direct call in tests.
#[async_trait]
pub trait Signaling: Send + Sync + 'static {
    /// Sends an SDP offer. Returns the SDP answer and the session's identifier.
    async fn offer(&self, sdp: String) -> Result<(String, String), MediaClientError>;
    /// Ends a session.
    async fn end(&self, session: &str);
    /// Reports that the node is unresponsive, so that the next offer goes to another one.
    fn left(&self) {}
}

/// WHIP or WHEP over HTTP, with a bearer token.
pub struct HttpSignaling {
    http: reqwest::Client,
    urls: Vec<String>,
    token: Option<String>,
    next: std::sync::atomic::AtomicUsize,
    /// The URL that refused the latest offer, and the end of its `Retry-After`.
    wait: parking_lot::Mutex<Option<(String, Instant)>>,
}

impl HttpSignaling {
    /// `urls` are the endpoint's URLs at each node (`http://…/whep/{auction}`), in failover order.
    pub fn new(urls: Vec<String>, token: Option<String>) -> Result<HttpSignaling, MediaClientError> {
        let http = crate::tls::http()
            .connect_timeout(Duration::from_secs(2))
            .timeout(Duration::from_secs(10))
            .build()
            .map_err(|e| MediaClientError::NoAnswer(e.to_string()))?;
        Ok(HttpSignaling {
            http,
            urls,
            token,
            next: 0.into(),
            wait: parking_lot::Mutex::default(),
        })
    }

    fn authorized(&self, request: reqwest::RequestBuilder) -> reqwest::RequestBuilder {
        match &self.token {
            Some(token) => request.bearer_auth(token),
            None => request,
        }
    }
}

#[async_trait]
impl Signaling for HttpSignaling {
    async fn offer(&self, sdp: String) -> Result<(String, String), MediaClientError> {
        let turn = self.next.load(std::sync::atomic::Ordering::Relaxed);
        let url = self
            .urls
            .get(turn % self.urls.len().max(1))
            .ok_or(MediaClientError::NoAnswer("no URL".into()))?;
        let wait = self.wait.lock().clone().filter(|(refuser, _)| refuser == url);
        if let Some((_, until)) = wait {
            tokio::time::sleep_until(until.into()).await;
        }
        let request = self.http.post(url).header("content-type", "application/sdp").body(sdp);
        let failed = |error: reqwest::Error| {
            // Fail over to the next node.
            self.left();
            MediaClientError::NoAnswer(error.to_string())
        };
        let response = self.authorized(request).send().await.map_err(failed)?;
        let (status, headers) = (response.status(), response.headers().clone());
        let location = headers
            .get("location")
            .and_then(|v| v.to_str().ok())
            .map(str::to_string);
        let session = location
            .and_then(|location| response.url().join(&location).ok())
            .map(|url| url.to_string())
            .unwrap_or_default();
        let body = response
            .text()
            .await
            .map_err(|e| MediaClientError::NoAnswer(e.to_string()))?;
        if !status.is_success() {
            let problem = crate::retry_after::parse_problem(&headers, body.as_bytes());
            *self.wait.lock() = Some((url.clone(), Instant::now() + crate::retry_after::delay(&problem)));
            // An SFU without capacity is `busy` too, but names no `retry_after_ms`, and another node may have room.
            let own: Problem = serde_json::from_str(&body).unwrap_or_default();
            if own.code != "busy" || own.retry_after_ms.is_none() {
                self.left();
            }
            return Err(MediaClientError::Refused {
                status: status.as_u16(),
                body,
            });
        }
        Ok((body, session))
    }

    async fn end(&self, session: &str) {
        if !session.is_empty() {
            // Ignore errors: a dead node has no session left to end.
            let _ = self.authorized(self.http.delete(session)).send().await;
        }
    }

    fn left(&self) {
        self.next.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
    }
}
