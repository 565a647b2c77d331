//! The page's WebSocket: the join of a signed-in viewer, and bids with several in flight.

use super::{
    http::{Http, Problem, Request},
    retry::Failure,
};
use crate::page_load::PageLoad;
use futures_util::{SinkExt as _, StreamExt as _};
use serde::Deserialize;
use serde_json::Value;
use std::{collections::HashMap, time::Duration};
use tokio::{
    net::TcpStream,
    sync::{OwnedSemaphorePermit, mpsc, oneshot},
};
use tokio_tungstenite::{
    WebSocketStream,
    tungstenite::{
        Message, Utf8Bytes,
        protocol::{Role, WebSocketConfig},
    },
};

const UPGRADE: &[u8] = b"GET /ws HTTP/1.1\r\nhost: localhost\r\norigin: http://localhost\r\n\
    connection: upgrade\r\nupgrade: websocket\r\n\
    sec-websocket-version: 13\r\nsec-websocket-key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n";
/// The mean of the page's first backoff (`core/backoff.ts`).
const RECONNECT_DELAY: Duration = Duration::from_millis(125);
/// Bids that wait for their socket's task. More mean that the generator or the connection is stuck.
const BID_QUEUE: usize = 256;

/// A signed-in page's connection.
pub(super) struct PageSocket {
    stream: WebSocketStream<TcpStream>,
    /// The node pushes the sale terms and the user's standing, so the page requests neither.
    pub(super) has_viewer_state: bool,
    pub(super) page: &'static PageLoad,
    /// What the response to the upgrade has set.
    pub(super) cookie: Option<String>,
    _slot: OwnedSemaphorePermit,
}

/// The accounts that a room page makes requests about.
#[derive(Default)]
pub(super) struct RoomIds {
    pub(super) user: String,
    pub(super) seller: String,
}

fn text_at(frame: &str, pointer: &str) -> Result<String, Failure> {
    let frame: Value = serde_json::from_str(frame).map_err(Failure::error)?;
    let text = frame.pointer(pointer).and_then(Value::as_str).map(String::from);
    text.ok_or_else(|| Failure::Error(format!("the {} frame has no {pointer}", frame["t"])))
}

/// The fields of a `verdict` or `problem` frame.
#[derive(Deserialize)]
struct Reply<'a> {
    id: Option<&'a str>,
    problem: Option<Problem>,
}

impl Reply<'_> {
    /// Any verdict of the shard is a success, including one that rejects the bid.
    fn result(&self, frame: &str) -> Result<(), Failure> {
        self.problem.as_ref().map_or(Ok(()), |problem| {
            let after = problem.retry_after_ms.map(Duration::from_millis);
            Err(Failure::of_problem(problem.status, after, frame.as_bytes()))
        })
    }
}

/// Whether a frame has this type. The server writes `t` first, so most frames need no parsing.
fn has_type(frame: &str, name: &str) -> bool {
    let rest = frame.strip_prefix(r#"{"t":""#).and_then(|rest| rest.strip_prefix(name));
    rest.is_some_and(|rest| rest.starts_with('"'))
}

/// Whether a frame holds an auction's close, as an event or in a snapshot.
pub(super) fn shows_close(frame: &str) -> bool {
    frame.contains(r#""ty":"close""#) || frame.contains(r#""phase":"closed""#)
}

/// A browser hides the refusal of an upgrade, so the page asks again without one. If that request is admitted, it gets
/// a 400, and the page reconnects soon.
async fn read_advice(http: &Http, node: usize) -> Failure {
    match http.send(node, &Request::upgrade_advice()).await {
        Err(failure) if failure.status() != Some(400) => failure,
        _ => Failure::Refused(Some(RECONNECT_DELAY)),
    }
}

impl PageSocket {
    /// Connects, signs in and waits for the node's greeting.
    pub(super) async fn open(http: &Http, node: usize, token: &str) -> Result<PageSocket, Failure> {
        let mut connection = http.connect(node).await?;
        let response = connection.exchange(UPGRADE).await.map_err(Failure::error)?;
        if let Err(Failure::Refused(_)) = response.result {
            drop(connection);
            return Err(read_advice(http, node).await);
        }
        response.result?;
        let config = Some(WebSocketConfig::default().read_buffer_size(4_096));
        let stream = WebSocketStream::from_partially_read(connection.stream, connection.buffer, Role::Client, config);
        let mut socket = PageSocket {
            stream: stream.await,
            has_viewer_state: false,
            page: PageLoad::of_node(""),
            cookie: response.cookie,
            _slot: connection.slot,
        };
        socket.feed(format!(r#"{{"t":"hello","token":"{token}"}}"#)).await?;
        socket.send(r#"{"t":"ping","c":0}"#.into()).await?;
        let hello = socket.wait_for("hello").await?;
        socket.page = PageLoad::of_node(&hello);
        socket.has_viewer_state = hello.contains(r#""viewer-state""#);
        Ok(socket)
    }

    /// Joins an auction in state mode, and returns its snapshot.
    async fn join(&mut self, auction: &str) -> Result<Utf8Bytes, Failure> {
        let state = if self.has_viewer_state {
            r#","viewer_state":true"#
        } else {
            ""
        };
        self.send(format!(r#"{{"t":"join","a":"{auction}","mode":"state"{state}}}"#))
            .await?;
        self.wait_for("snap").await
    }

    /// Sends all of the page's frames after `hello`, and waits for those that complete it.
    pub(super) async fn load_room(&mut self, auction: &str) -> Result<RoomIds, Failure> {
        if !self.has_viewer_state {
            return Err(Failure::error(
                "a page load needs a node with the viewer-state capability",
            ));
        }
        let page = self.page;
        for frame in &page.frames {
            if frame["t"] != "hello" {
                self.send(frame.to_string().replace("{auction}", auction)).await?;
            }
        }
        let mut ids = RoomIds::default();
        let mut awaited: Vec<&str> = page.awaits.iter().map(String::as_str).collect();
        while !awaited.is_empty() || ids.user.is_empty() {
            let frame = self.next().await?;
            awaited.retain(|name| !has_type(&frame, name));
            if has_type(&frame, "hello") {
                ids.user = text_at(&frame, "/user/id")?;
            } else if has_type(&frame, "snap") {
                ids.seller = text_at(&frame, "/auction/seller")?;
            } else if has_type(&frame, "problem") {
                let reply: Reply = serde_json::from_str(&frame).map_err(Failure::error)?;
                reply.result(&frame)?;
            }
        }
        Ok(ids)
    }

    /// Follows a room without the rest of the page: connects, joins and watches the item's media.
    pub(super) async fn enter(http: &Http, node: usize, token: &str, auction: &str) -> Result<PageSocket, Failure> {
        let mut socket = PageSocket::open(http, node, token).await?;
        socket.join(auction).await?;
        let watch = format!(r#"{{"t":"watch","what":"media","a":"{auction}"}}"#);
        socket.send(watch).await?;
        socket.wait_for("media").await?;
        Ok(socket)
    }

    /// The next text frame. Cancel safe.
    pub(super) async fn next(&mut self) -> Result<Utf8Bytes, Failure> {
        loop {
            match self.stream.next().await.transpose().map_err(Failure::error)? {
                Some(Message::Text(frame)) => return Ok(frame),
                Some(Message::Close(reason)) => return Err(Failure::Error(format!("socket closed: {reason:?}"))),
                Some(_) => {}
                None => return Err(Failure::error("socket closed")),
            }
        }
    }

    /// Skips frames until one of this type or a problem arrives.
    async fn wait_for(&mut self, name: &str) -> Result<Utf8Bytes, Failure> {
        loop {
            let frame = self.next().await?;
            if has_type(&frame, name) {
                return Ok(frame);
            }
            if has_type(&frame, "problem") {
                let reply: Reply = serde_json::from_str(&frame).map_err(Failure::error)?;
                reply.result(&frame)?;
            }
        }
    }

    async fn feed(&mut self, frame: String) -> Result<(), Failure> {
        self.stream.feed(Message::text(frame)).await.map_err(Failure::error)
    }

    async fn send(&mut self, frame: String) -> Result<(), Failure> {
        self.stream.send(Message::text(frame)).await.map_err(Failure::error)
    }
}

struct PendingBid {
    id: u64,
    frame: String,
    verdict: oneshot::Sender<Result<(), Failure>>,
}

/// A socket that a task keeps reading, and on which any number of operations can bid.
pub(super) struct Bidder(mpsc::Sender<PendingBid>);

impl Bidder {
    pub(super) fn new(socket: PageSocket) -> Bidder {
        let (sender, bids) = mpsc::channel(BID_QUEUE);
        tokio::spawn(async move {
            if let Err(failure) = relay(socket, bids).await {
                tracing::debug!(%failure, "a bidder lost its socket");
            }
        });
        Bidder(sender)
    }

    /// Sends a bid and waits for its verdict. `id` is its idempotency key.
    pub(super) async fn bid(&self, auction: &str, id: u64, amount: u64) -> Result<(), Failure> {
        let frame = format!(r#"{{"t":"bid","a":"{auction}","id":"{id}","amount":{amount}}}"#);
        let (verdict, received) = oneshot::channel();
        let lost = || Failure::error("the bidder's socket is closed");
        match self.0.try_send(PendingBid { id, frame, verdict }) {
            Ok(()) => received.await.map_err(|_| lost())?,
            Err(mpsc::error::TrySendError::Full(_)) => Err(Failure::NotSent),
            Err(mpsc::error::TrySendError::Closed(_)) => Err(lost()),
        }
    }
}

async fn relay(mut socket: PageSocket, mut bids: mpsc::Receiver<PendingBid>) -> Result<(), Failure> {
    let mut waiting = HashMap::new();
    loop {
        tokio::select! {
            bid = bids.recv() => {
                let Some(bid) = bid else { return Ok(()) };
                waiting.insert(bid.id, bid.verdict);
                socket.send(bid.frame).await?;
            }
            frame = socket.next() => {
                let frame = frame?;
                if has_type(&frame, "verdict") || has_type(&frame, "problem") {
                    let reply: Reply = serde_json::from_str(&frame).map_err(Failure::error)?;
                    if let Some(verdict) = reply.id.and_then(|id| waiting.remove(&id.parse::<u64>().ok()?)) {
                        let _ = verdict.send(reply.result(&frame));
                    }
                }
            }
        }
    }
}
