//! One WebSocket connection to one node, with typed messages. It keeps no state across connections.

use crate::{
    retry_after,
    wire::{ClientFrame, Event, Problem, ServerFrame, Show},
};
use futures_util::{FutureExt, SinkExt, StreamExt};
use serde::{Deserialize, Serialize};
use std::time::Duration;
use tokio::net::TcpStream;
use tokio_tungstenite::{
    MaybeTlsStream, WebSocketStream,
    tungstenite::{Error, Message, client::IntoClientRequest, http::HeaderValue, protocol::WebSocketConfig},
};

/// Maximum size of an incoming message in bytes. The largest is a snapshot with its recent events.
const MESSAGE_MAX: usize = 4 << 20;

/// A join with its mode, which the public [`ClientFrame`] cannot gain without breaking its users.
#[derive(Serialize)]
pub(super) struct JoinFrame<'a> {
    #[serde(flatten)]
    pub(super) join: ClientFrame<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) mode: Option<&'static str>,
    /// For a show, the lot to which the join's position refers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) lot: Option<String>,
}

/// A frame inside a `batch`, with the fields that the public [`ServerFrame`] cannot gain without breaking its users.
#[derive(Deserialize)]
pub(super) struct BatchItem {
    #[serde(flatten)]
    pub(super) frame: ServerFrame,
    /// The events of a `state` frame.
    #[serde(default)]
    pub(super) events: Vec<Event>,
    /// In a `clock` frame, the one-way delay from the edge to the leader.
    #[serde(default)]
    pub(super) delay_ms: u32,
}

/// A `pong` frame, for the same reason.
#[derive(Deserialize)]
pub(super) struct Pong {
    pub(super) c: u64,
    pub(super) s: f64,
    #[serde(default)]
    pub(super) reserve_ms: u32,
}

/// The message types that [`ServerFrame`] does not have.
#[derive(Deserialize)]
#[serde(tag = "t", rename_all = "lowercase")]
enum NewerFrame {
    Batch {
        frames: Vec<BatchItem>,
    },
    Show {
        show: Box<Show>,
    },
    Posted {
        a: String,
        id: String,
    },
    #[serde(other)]
    Other,
}

fn parse(text: &str) -> Result<Incoming, serde_json::Error> {
    Ok(match ServerFrame::parse(text)? {
        ServerFrame::Other => match serde_json::from_str::<NewerFrame>(text)? {
            NewerFrame::Batch { frames } => Incoming::Batch(frames),
            NewerFrame::Show { show } => Incoming::Show(show),
            NewerFrame::Posted { a, id } => Incoming::Posted { a, id },
            NewerFrame::Other => Incoming::Ignored,
        },
        ServerFrame::Clock { .. } => Incoming::Batch(vec![serde_json::from_str(text)?]),
        ServerFrame::Pong { .. } => Incoming::Pong(serde_json::from_str(text)?),
        frame => Incoming::Frame(Box::new(frame)),
    })
}

/// The result of one read.
pub(super) enum Incoming {
    /// A protocol message.
    Frame(Box<ServerFrame>),
    /// One round of a room in state mode, or a single `clock` frame.
    Batch(Vec<BatchItem>),
    /// The response to a ping.
    Pong(Pong),
    /// A new version of a show.
    Show(Box<Show>),
    /// The room already has a chat message that was sent again.
    Posted { a: String, id: String },
    /// A control frame or an unparsable message.
    Ignored,
    /// The connection closed, with the edge's close code if it sent one.
    End(Option<u16>),
}

/// An open connection.
pub(super) struct Link(WebSocketStream<MaybeTlsStream<TcpStream>>);

impl Link {
    /// Connects to the `/ws` endpoint under a base URL. The error has the node's problem if it refused the upgrade.
    /// With `has_bids`, an overloaded node admits the connection ahead of spectators'.
    pub(super) async fn open(base: &str, has_bids: bool, timeout: Duration) -> Result<Link, Option<Box<Problem>>> {
        let query = if has_bids { "?priority=bid" } else { "" };
        let url = format!("{}/ws{query}", base.trim_end_matches('/').replacen("http", "ws", 1));
        let config = WebSocketConfig::default()
            .read_buffer_size(4 << 10)
            .write_buffer_size(4 << 10)
            .max_message_size(Some(MESSAGE_MAX))
            .max_frame_size(Some(MESSAGE_MAX));
        let connecting = async {
            let mut request = url.into_client_request()?;
            let agent = HeaderValue::from_static(::api::USER_AGENT);
            request.headers_mut().insert("user-agent", agent);
            tokio_tungstenite::connect_async_with_config(request, Some(config), true).await
        };
        match tokio::time::timeout(timeout, connecting).await {
            Ok(Ok((socket, _))) => Ok(Link(socket)),
            Ok(Err(Error::Http(response))) => {
                tracing::debug!(base, status = %response.status(), "the node refused the connection");
                let body = response.body().as_deref().unwrap_or_default();
                Err(Some(Box::new(retry_after::parse_problem(response.headers(), body))))
            }
            Ok(Err(error)) => {
                tracing::debug!(base, %error, "failed to connect");
                Err(None)
            }
            Err(_) => Err(None),
        }
    }

    /// Sends a message. Returns false if the connection is dead.
    pub(super) async fn send(&mut self, frame: &(impl Serialize + Sync)) -> bool {
        self.feed(frame).await && self.flush().await
    }

    /// Buffers a message until the next `flush`. Returns false if the connection is dead.
    pub(super) async fn feed(&mut self, frame: &(impl Serialize + Sync)) -> bool {
        let Ok(text) = serde_json::to_string(frame) else {
            return true;
        };
        self.0.feed(Message::text(text)).await.is_ok()
    }

    /// Writes the buffered messages. Returns false if the connection is dead.
    pub(super) async fn flush(&mut self) -> bool {
        self.0.flush().await.is_ok()
    }

    /// Returns the next message if it has already arrived.
    pub(super) fn try_next(&mut self) -> Option<Incoming> {
        self.next().now_or_never()
    }

    /// Waits for the next message. Cancel-safe.
    pub(super) async fn next(&mut self) -> Incoming {
        match self.0.next().await {
            Some(Ok(Message::Text(text))) => match parse(&text) {
                Ok(incoming) => incoming,
                Err(error) => {
                    tracing::warn!(%error, "failed to parse a server frame");
                    Incoming::Ignored
                }
            },
            Some(Ok(Message::Close(close))) => Incoming::End(close.map(|c| c.code.into())),
            Some(Ok(_)) => Incoming::Ignored,
            Some(Err(_)) | None => Incoming::End(None),
        }
    }
}
