//! Accepts ICE-TCP connections (RFC 6544) and runs one task for each, with RFC 4571 framing.
//!
//! ```text
//!   connection --> frames --> ViewerMux, like datagrams --> worker
//!   worker --> SendBatch --> SendQueue (bounded) --> the connection's task --> connection
//! ```
//!
//! After an ICE check with a publisher's credentials, a connection's frames go to that publisher instead.

use crate::config::Options;
use crate::metrics;
use crate::net::path::Path;
use crate::net::publisher_paths::PublisherPaths;
use crate::net::receive_batch::DATAGRAM_MAX;
use crate::net::tcp::Connection;
use crate::transport::stun;
use crate::worker::mux::ViewerMux;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, timeout, timeout_at};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// Length of the kernel's accept queue.
const BACKLOG: i32 = 1024;
/// Pause after a failed accept, which usually means that file descriptors ran out.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(50);

/// Binds a non-blocking listener. Port 0 picks a free port.
pub(crate) fn bind(address: SocketAddr, v6_only: bool) -> std::io::Result<std::net::TcpListener> {
    let socket = socket2::Socket::new(
        socket2::Domain::for_address(address),
        socket2::Type::STREAM,
        Some(socket2::Protocol::TCP),
    )?;
    if v6_only && address.is_ipv6() {
        socket.set_only_v6(true)?;
    }
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    Ok(socket.into())
}

/// Accepts connections until `stop` is cancelled.
pub(crate) async fn listen(
    listener: TcpListener,
    mux: Arc<ViewerMux>,
    options: Arc<Options>,
    stop: CancellationToken,
    tasks: TaskTracker,
) {
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            () = stop.cancelled() => return,
        };
        let Ok((stream, peer)) = accepted else {
            tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
            continue;
        };
        let Some((number, connection)) = mux.tcp().admit(stop.child_token()) else {
            metrics::dropped("tcp_connections");
            continue;
        };
        let (mux, options) = (mux.clone(), options.clone());
        tasks.spawn(async move {
            let path = Path::Tcp {
                peer,
                connection: number,
            };
            serve(stream, path, &connection, &mux, &options).await;
            mux.tcp().remove(number);
        });
    }
}

/// Limits buffering in the kernel, which only adds latency.
fn tune(stream: &TcpStream, buffer: usize) {
    let socket = socket2::SockRef::from(stream);
    let _ = socket.set_tcp_nodelay(true);
    let _ = socket.set_send_buffer_size(buffer);
    // Use BBR where available, so that 1% loss does not halve the rate.
    #[cfg(target_os = "linux")]
    let _ = socket.set_tcp_congestion(b"bbr");
}

async fn serve(stream: TcpStream, path: Path, connection: &Arc<Connection>, mux: &ViewerMux, options: &Options) {
    tune(&stream, options.tcp_buffer);
    let (reader, writer) = stream.into_split();
    tokio::select! {
        () = connection.stop.cancelled() => {}
        () = read(reader, path, connection, mux, options) => {}
        () = write(writer, connection, options.viewer_timeout) => {}
    }
}

/// Dispatches frames until the peer closes, times out or sends an oversized frame.
async fn read(mut reader: OwnedReadHalf, path: Path, connection: &Arc<Connection>, mux: &ViewerMux, options: &Options) {
    let handshake_deadline = Instant::now() + options.handshake_timeout;
    let mut frame = vec![0; DATAGRAM_MAX];
    let mut publisher: Option<Arc<PublisherPaths>> = None;
    loop {
        let until = if connection.authenticated.load(Ordering::Relaxed) {
            Instant::now() + options.viewer_timeout
        } else {
            handshake_deadline
        };
        let Ok(Some(length)) = timeout_at(until, read_frame(&mut reader, &mut frame)).await else {
            return;
        };
        let frame = &frame[..length];
        if publisher.is_none() && mux.dispatch(path, frame, None).is_none() {
            publisher = attach_to_publisher(frame, path, connection, mux);
        }
        if let Some(publisher) = &publisher {
            publisher.receive_tcp(path.peer(), frame).await;
        }
    }
}

/// Gives the connection to a publisher, if `frame` is an ICE check with its credentials.
fn attach_to_publisher(
    frame: &[u8],
    path: Path,
    connection: &Arc<Connection>,
    mux: &ViewerMux,
) -> Option<Arc<PublisherPaths>> {
    let check = stun::request(frame)?;
    let is_authentic =
        |ufrag: &str, password: &str| check.local_ufrag() == ufrag && check.is_authentic(frame, password);
    let publisher = mux.publishers.attach(path.peer(), connection, is_authentic)?;
    if let Path::Tcp { connection, .. } = path {
        mux.tcp().mark_authenticated(connection);
    }
    Some(publisher)
}

/// Reads one frame and returns its length. `None` at the end of the stream, or if it does not fit in `frame`.
pub(crate) async fn read_frame(reader: &mut (impl AsyncRead + Unpin), frame: &mut [u8]) -> Option<usize> {
    let length = usize::from(reader.read_u16().await.ok()?);
    let frame = frame.get_mut(..length)?;
    reader.read_exact(frame).await.ok()
}

/// Writes queued frames until a write fails or times out.
async fn write(mut writer: OwnedWriteHalf, connection: &Connection, write_timeout: Duration) {
    let mut frames = Vec::new();
    loop {
        connection.queue.lock().take(&mut frames);
        if frames.is_empty() {
            connection.ready.notified().await;
            continue;
        }
        match timeout(write_timeout, writer.write_all(&frames)).await {
            Ok(Ok(())) => frames.clear(),
            _ => return,
        }
    }
}
