//! A minimal HTTP/1.1 client with keep-alive, which costs a fraction of `reqwest`'s CPU time per request.
//!
//! A request that finds no idle connection opens one, as a new visitor would. Each connection comes from a loopback
//! address of its own, so that thousands a second do not exhaust the ephemeral ports.

use super::retry::Failure;
use parking_lot::Mutex;
use serde::Deserialize;
use std::{
    fmt::{Display, Write as _},
    io::ErrorKind,
    net::{Ipv4Addr, SocketAddr},
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpSocket, TcpStream},
    sync::{OwnedSemaphorePermit, Semaphore},
};

/// Open files that are left for everything but the load.
const RESERVED_FILES: u64 = 500;
/// Idle connections per node.
const IDLE_MAX: usize = 1_000;
/// 127.1.0.0/16.
const FIRST_SOURCE: u32 = 0x7f01_0000;
const SOURCES: u32 = 1 << 16;

/// A request in wire format.
pub(super) struct Request(String);

impl Request {
    /// `path` is relative to `/api/v1/`. An empty token makes the request anonymous.
    pub(super) fn get(path: impl Display, token: &str) -> Request {
        Request(head("GET", path, token) + "accept-encoding: gzip\r\n\r\n")
    }

    /// The same with the cookie that the node has set, if any.
    pub(super) fn with_cookie(mut self, cookie: Option<&str>) -> Request {
        if let Some((cookie, line_end)) = cookie.zip(self.0.find("\r\n")) {
            self.0.insert_str(line_end, &format!("\r\ncookie: {cookie}"));
        }
        self
    }

    /// The request with which a page finds out why its WebSocket upgrade failed.
    pub(super) fn upgrade_advice() -> Request {
        Request("GET /ws HTTP/1.1\r\nhost: localhost\r\n\r\n".into())
    }

    /// A request with a JSON body and a new idempotency key.
    pub(super) fn write(method: &str, path: impl Display, token: &str, body: &str) -> Request {
        let (mut text, key, length) = (head(method, path, token), rand::random::<u64>(), body.len());
        let _ = write!(
            text,
            "idempotency-key: k-{key:x}\r\ncontent-type: application/json\r\ncontent-length: {length}\r\n\r\n{body}"
        );
        Request(text)
    }
}

fn head(method: &str, path: impl Display, token: &str) -> String {
    let mut text = String::with_capacity(token.len() + 512);
    let _ = write!(text, "{method} /api/v1/{path} HTTP/1.1\r\nhost: localhost\r\n");
    if !token.is_empty() {
        let _ = write!(text, "authorization: Bearer {token}\r\n");
    }
    text
}

/// A TCP connection, which counts against the generator's limit of open files.
pub(super) struct Connection {
    pub(super) stream: TcpStream,
    pub(super) slot: OwnedSemaphorePermit,
    /// Bytes that have been read but not yet consumed.
    pub(super) buffer: Vec<u8>,
}

/// The connection pools of all nodes.
pub(super) struct Http {
    nodes: Vec<(SocketAddr, Mutex<Vec<Connection>>)>,
    slots: Arc<Semaphore>,
    next_source: AtomicU32,
}

impl Http {
    pub(super) fn new(urls: &[String], open_files: u64) -> anyhow::Result<Http> {
        let node = |url: &String| Ok((url.trim_start_matches("http://").parse()?, Mutex::default()));
        let slots = open_files.saturating_sub(RESERVED_FILES).min(1 << 20);
        Ok(Http {
            nodes: urls.iter().map(node).collect::<anyhow::Result<_>>()?,
            slots: Arc::new(Semaphore::new(slots as usize)),
            next_source: AtomicU32::new(0),
        })
    }

    /// Opens a connection. `node` is taken modulo the number of nodes.
    pub(super) async fn connect(&self, node: usize) -> Result<Connection, Failure> {
        let slot = self.slots.clone().try_acquire_owned().map_err(|_| Failure::NotSent)?;
        let source = Ipv4Addr::from(FIRST_SOURCE + self.next_source.fetch_add(1, Ordering::Relaxed) % SOURCES);
        let socket = TcpSocket::new_v4().map_err(|_| Failure::NotSent)?;
        socket.bind((source, 0).into()).map_err(|_| Failure::NotSent)?;
        let stream = socket.connect(self.nodes[node % self.nodes.len()].0).await;
        let stream = stream.map_err(Failure::error)?;
        stream.set_nodelay(true).map_err(Failure::error)?;
        let buffer = Vec::with_capacity(4_096);
        Ok(Connection { stream, slot, buffer })
    }

    /// Sends a request, and discards the body of a successful response.
    pub(super) async fn send(&self, node: usize, request: &Request) -> Result<(), Failure> {
        let idle = &self.nodes[node % self.nodes.len()].1;
        loop {
            let reused = idle.lock().pop();
            let is_reused = reused.is_some();
            let mut connection = match reused {
                Some(connection) => connection,
                None => self.connect(node).await?,
            };
            match connection.exchange(request.0.as_bytes()).await {
                Ok(response) => {
                    let mut idle = idle.lock();
                    if response.keeps_alive && idle.len() < IDLE_MAX {
                        idle.push(connection);
                    }
                    return response.result;
                }
                // The node closed an idle connection. A browser also repeats the request on another one.
                Err(_) if is_reused && connection.buffer.is_empty() => {}
                Err(error) => return Err(Failure::error(error)),
            }
        }
    }
}

impl Connection {
    /// Sends a request and reads its response. Any bytes after the response stay in the buffer.
    pub(super) async fn exchange(&mut self, request: &[u8]) -> std::io::Result<Response> {
        self.stream.write_all(request).await?;
        loop {
            self.buffer.reserve(2_048);
            if self.stream.read_buf(&mut self.buffer).await? == 0 {
                return Err(ErrorKind::UnexpectedEof.into());
            }
            if let Some(response) = parse(&self.buffer).map_err(std::io::Error::other)? {
                self.buffer.drain(..response.length);
                return Ok(response);
            }
        }
    }
}

#[derive(PartialEq, Debug)]
pub(super) struct Response {
    pub(super) result: Result<(), Failure>,
    /// The name and value of its `Set-Cookie` header.
    pub(super) cookie: Option<String>,
    keeps_alive: bool,
    /// Bytes on the wire.
    length: usize,
}

/// The fields of a problem document that a client acts on.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Problem {
    pub(super) status: u64,
    pub(super) retry_after_ms: Option<u64>,
}

/// Parses the response at the start of `bytes`, if it is complete.
fn parse(bytes: &[u8]) -> Result<Option<Response>, &'static str> {
    let mut headers = [httparse::EMPTY_HEADER; 48];
    let mut head = httparse::Response::new(&mut headers);
    let httparse::Status::Complete(start) = head.parse(bytes).map_err(|_| "malformed response")? else {
        return Ok(None);
    };
    let header = |name: &str| {
        let found = head.headers.iter().find(|one| one.name.eq_ignore_ascii_case(name))?;
        std::str::from_utf8(found.value).ok()
    };
    let number = |name: &str| header(name)?.parse::<u64>().ok();
    let length = match header("transfer-encoding") {
        Some(_) => chunked_length(&bytes[start..])?,
        None => Some(number("content-length").unwrap_or(0) as usize),
    };
    let Some(body) = length.and_then(|length| bytes.get(start..start + length)) else {
        return Ok(None);
    };
    let result = match head.code.unwrap_or(0) {
        101 | 200..300 => Ok(()),
        status => {
            let problem: Problem = serde_json::from_slice(body).unwrap_or_default();
            let after_ms = problem.retry_after_ms.or_else(|| Some(number("retry-after")? * 1_000));
            Err(Failure::of_problem(
                status.into(),
                after_ms.map(Duration::from_millis),
                body,
            ))
        }
    };
    Ok(Some(Response {
        result,
        cookie: header("set-cookie")
            .and_then(|line| line.split(';').next())
            .map(String::from),
        keeps_alive: header("connection") != Some("close"),
        length: start + body.len(),
    }))
}

/// The length on the wire of a chunked body without trailers, once its last chunk has begun.
fn chunked_length(bytes: &[u8]) -> Result<Option<usize>, &'static str> {
    let mut at = 0;
    while let Some(rest) = bytes.get(at..) {
        let httparse::Status::Complete((line, size)) =
            httparse::parse_chunk_size(rest).map_err(|_| "malformed chunk")?
        else {
            break;
        };
        at += line + size as usize + 2;
        if size == 0 {
            return Ok(Some(at));
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_is_complete_only_with_its_last_byte() {
        for text in [
            "HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n{}",
            "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n5\r\n0\r\n\r\n\r\n1\r\n}\r\n0\r\n\r\n",
            "HTTP/1.1 101 Switching Protocols\r\n\r\n",
        ] {
            for cut in 0..text.len() {
                assert_eq!(parse(&text.as_bytes()[..cut]), Ok(None), "{cut} of {text:?}");
            }
            let response = parse(format!("{text}next").as_bytes()).unwrap().unwrap();
            assert_eq!((response.result, response.length), (Ok(()), text.len()));
        }
    }

    #[test]
    fn a_refusal_has_the_most_precise_advice() {
        let refusal = |body: &str| {
            let head = "HTTP/1.1 503 Busy\r\nretry-after: 2\r\nconnection: close\r\ncontent-length:";
            let text = format!("{head} {}\r\n\r\n{body}", body.len());
            let response = parse(text.as_bytes()).unwrap().unwrap();
            assert!(!response.keeps_alive);
            response.result.unwrap_err()
        };
        let after = |ms| Failure::Refused(Some(Duration::from_millis(ms)));
        assert_eq!(refusal(r#"{"retry_after_ms":1250}"#), after(1_250));
        assert_eq!(refusal("{}"), after(2_000));
    }
}
