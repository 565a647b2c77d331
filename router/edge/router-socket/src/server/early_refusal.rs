//! Refuses a WebSocket upgrade in the accept loop, with a few system calls and no task.
//!
//! Every join is a new connection, and refusing one through the HTTP server costs about half as much as serving it. A
//! crowd of several times the node's capacity would leave no CPU for serving anybody. This path needs plaintext, as
//! behind a load balancer. With TLS, the handshake is most of the cost anyway.

use admission::{Busy, Class, Controller};
use router_core::{http::problem::Problem, metrics};
use rustix::net::{RecvFlags, SendFlags, recv, send};
use tokio::net::TcpStream;

/// Longer requests take the ordinary path.
const REQUEST_BYTES_MAX: usize = 4_096;

/// Sends the refusal if joins are being refused and the connection's upgrade request has arrived. Otherwise it consumes
/// nothing. It bypasses Tokio, whose calls would wait for the next poll of the I/O driver.
pub(super) fn try_refuse(admission: &Controller, stream: &TcpStream) -> bool {
    if !admission.is_refusing(Class::Read) {
        return false;
    }
    let mut buffer = [0_u8; REQUEST_BYTES_MAX];
    let Ok((length, _)) = recv(stream, &mut buffer[..], RecvFlags::PEEK) else {
        return false;
    };
    let request = &mut buffer[..length];
    if !(request.starts_with(b"GET /ws ") && request.ends_with(b"\r\n\r\n")) {
        return false;
    }
    // Closing with unread data would reset the connection, and the client might never see the response. A new socket has
    // room for all of it, so these fail only if the client is gone.
    let _ = recv(stream, request, RecvFlags::empty());
    let _ = send(
        stream,
        response(admission.refuse(Class::Read)).as_bytes(),
        SendFlags::NOSIGNAL,
    );
    true
}

fn response(busy: Busy) -> String {
    let problem = Problem::from(busy);
    metrics::problem(problem.code);
    let body = serde_json::to_string(&problem).unwrap_or_default();
    let (length, seconds) = (body.len(), problem.retry_after_s.unwrap_or(1));
    format!(
        "HTTP/1.1 503 Service Unavailable\r\ncontent-type: application/problem+json\r\ncontent-length: {length}\r\n\
         retry-after: {seconds}\r\naccess-control-allow-origin: *\r\naccess-control-expose-headers: retry-after\r\n\
         cache-control: no-store\r\nconnection: close\r\n\r\n{body}"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt as _;
    use tokio::{
        io::{AsyncReadExt as _, AsyncWriteExt as _},
        net::TcpListener,
    };

    const UPGRADE: &str = "GET /ws HTTP/1.1\r\nhost: edge\r\n\r\n";

    /// Returns what the client receives if `request` is refused, and otherwise checks that it is still unread.
    async fn refusal_of(admission: &Controller, request: &str) -> Option<String> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        client.write_all(request.as_bytes()).await.unwrap();
        client.shutdown().await.unwrap();
        let (mut server, _) = listener.accept().await.unwrap();
        server.readable().await.unwrap();
        // Renews the congestion, however slow this machine is.
        let _ = admission.refuse(Class::Read);
        let mut text = String::new();
        if try_refuse(admission, &server) {
            drop(server);
            client.read_to_string(&mut text).await.unwrap();
            return Some(text);
        }
        server.read_to_string(&mut text).await.unwrap();
        assert_eq!(text, request);
        None
    }

    #[tokio::test]
    async fn only_a_whole_upgrade_request_is_refused_and_only_while_joins_are() {
        let admission = Controller::new(1);
        assert_eq!(refusal_of(&admission, UPGRADE).await, None);
        let (_held, mut waiting) = (admission.admit(Class::Read).await, admission.admit(Class::Read));
        assert!((&mut waiting).now_or_never().is_none());
        for request in [
            "GET /ws HTTP/1.1\r\nhost:",
            "POST /api/v1/shows/s/next HTTP/1.1\r\n\r\n",
        ] {
            assert_eq!(refusal_of(&admission, request).await, None);
        }
        let response = refusal_of(&admission, UPGRADE).await.unwrap();
        let (head, body) = response.split_once("\r\n\r\n").unwrap();
        assert!(
            head.starts_with("HTTP/1.1 503 ") && head.contains("\r\nretry-after: "),
            "{head}"
        );
        assert!(
            head.contains(&format!("\r\ncontent-length: {}\r\n", body.len())),
            "{head}"
        );
        assert_eq!(serde_json::from_str::<serde_json::Value>(body).unwrap()["code"], "busy");
    }
}
