//! The table of ICE-TCP connections (RFC 6544), used by viewers whose networks block UDP.
//!
//! A connection is unauthenticated until a worker has verified an ICE check received over it. Until then it is subject
//! to the handshake timeout and can be evicted at the connection limit, so idle connections cannot lock viewers out. An
//! authenticated connection lasts as long as its viewer. `worker::tcp_listener` does the I/O.

use crate::config::Options;
use crate::metrics;
use crate::net::path::Path;
use crate::net::tcp_queue::SendQueue;
use crate::worker::mux::{DATAGRAM_MAX, ViewerMux};
use parking_lot::Mutex;
use std::collections::{BTreeSet, HashMap};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// Length of the kernel's accept queue.
const BACKLOG: i32 = 1024;
/// Pause after a failed accept, which usually means that file descriptors ran out.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(50);

/// State shared between the workers and a connection's task.
#[derive(Debug)]
struct Connection {
    queue: Mutex<SendQueue>,
    ready: Notify,
    authenticated: AtomicBool,
    stop: CancellationToken,
}

#[derive(Debug, Default)]
struct Table {
    connections: HashMap<u64, Arc<Connection>>,
    /// Unauthenticated connections. The lowest number is the oldest.
    unauthenticated: BTreeSet<u64>,
    next: u64,
}

/// All open ICE-TCP connections.
#[derive(Debug)]
pub(crate) struct TcpConnections {
    table: Mutex<Table>,
    connections_max: usize,
    buffer: usize,
}

impl TcpConnections {
    pub(crate) fn new(options: &Options) -> TcpConnections {
        TcpConnections {
            table: Mutex::default(),
            connections_max: options.tcp_connections_max,
            buffer: options.tcp_buffer,
        }
    }

    /// Queues datagrams of `segment` bytes each (the last may be shorter). Never blocks.
    pub(crate) fn send(&self, connection: u64, segment: usize, datagrams: &[u8]) {
        let datagrams = datagrams.chunks(segment.max(1));
        let Some(connection) = self.get(connection) else {
            metrics::dropped_many("unreachable", datagrams.len() as u64);
            return;
        };
        let mut lost = 0;
        {
            let mut queue = connection.queue.lock();
            for datagram in datagrams {
                lost += u64::from(!queue.push(datagram));
            }
        }
        connection.ready.notify_one();
        if lost > 0 {
            metrics::dropped_many("tcp", lost);
        }
    }

    /// Marks a connection as authenticated by an ICE check.
    pub(crate) fn mark_authenticated(&self, number: u64) {
        let mut table = self.table.lock();
        table.unauthenticated.remove(&number);
        if let Some(connection) = table.connections.get(&number) {
            connection.authenticated.store(true, Ordering::Relaxed);
        }
    }

    pub(crate) fn close(&self, connection: u64) {
        if let Some(connection) = self.get(connection) {
            connection.stop.cancel();
        }
    }

    fn get(&self, connection: u64) -> Option<Arc<Connection>> {
        self.table.lock().connections.get(&connection).cloned()
    }

    fn admit(&self, stop: CancellationToken) -> Option<(u64, Arc<Connection>)> {
        let mut table = self.table.lock();
        if table.connections.len() >= self.connections_max {
            let oldest = table.unauthenticated.pop_first()?;
            if let Some(connection) = table.connections.remove(&oldest) {
                connection.stop.cancel();
                metrics::dropped("tcp_connections");
            }
        }
        table.next += 1;
        let connection = Arc::new(Connection {
            queue: Mutex::new(SendQueue::new(self.buffer)),
            ready: Notify::new(),
            authenticated: AtomicBool::new(false),
            stop,
        });
        let number = table.next;
        table.connections.insert(number, connection.clone());
        table.unauthenticated.insert(number);
        Some((number, connection))
    }

    fn remove(&self, connection: u64) {
        let mut table = self.table.lock();
        table.connections.remove(&connection);
        table.unauthenticated.remove(&connection);
    }
}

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

async fn serve(stream: TcpStream, path: Path, connection: &Connection, mux: &ViewerMux, options: &Options) {
    tune(&stream, options.tcp_buffer);
    let (reader, writer) = stream.into_split();
    tokio::select! {
        () = connection.stop.cancelled() => {}
        () = read(reader, path, connection, mux, options) => {}
        () = write(writer, connection, options.viewer_silence) => {}
    }
}

/// Dispatches frames until the peer closes, times out or sends an oversized frame.
async fn read(mut reader: OwnedReadHalf, path: Path, connection: &Connection, mux: &ViewerMux, options: &Options) {
    let handshake_deadline = Instant::now() + options.handshake_max;
    let mut frame = vec![0; DATAGRAM_MAX];
    loop {
        let until = if connection.authenticated.load(Ordering::Relaxed) {
            Instant::now() + options.viewer_silence
        } else {
            handshake_deadline
        };
        let Ok(Some(length)) = timeout_at(until, read_frame(&mut reader, &mut frame)).await else {
            return;
        };
        mux.dispatch(path, &frame[..length]);
    }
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
