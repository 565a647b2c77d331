//! The viewers' TCP port: ICE over TCP for whoever's network lets no UDP through (RFC 6544; framing of RFC 4571).
//!
//! ```text
//!   connection --> frames --> the edge, as if they were datagrams --> lane
//!   lane --> outbox --> queue (bounded) --> the connection's task --> connection
//! ```
//!
//! A connection is worth nothing until a check that came over it was proven by its viewer's lane: until then it has the
//! time of a handshake, and gives its place to the next one that comes when all are taken. So whoever opens connections and
//! says nothing keeps nobody out. A proven one ends with its viewer.

use crate::config::Options;
use crate::metrics;
use crate::net::path::Path;
use crate::net::tcp_queue::Queue;
use crate::worker::mux::{DATAGRAM_MAX, Edge};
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

/// Connections that may wait to be taken in.
const BACKLOG: i32 = 1024;
/// After a failed accept (no descriptors left, as a rule).
const BREATH: Duration = Duration::from_millis(50);

/// One connection, as the lanes see it.
#[derive(Debug)]
struct Connection {
    queue: Mutex<Queue>,
    ready: Notify,
    proven: AtomicBool,
    stop: CancellationToken,
}

#[derive(Debug, Default)]
struct Table {
    connections: HashMap<u64, Arc<Connection>>,
    /// Those that nobody has proven yet; the lowest number is the oldest.
    unproven: BTreeSet<u64>,
    next: u64,
}

/// All connections of the port.
#[derive(Debug)]
pub(crate) struct Streams {
    table: Mutex<Table>,
    connections_max: usize,
    buffer: usize,
}

impl Streams {
    pub(crate) fn new(options: &Options) -> Streams {
        Streams {
            table: Mutex::default(),
            connections_max: options.tcp_connections_max,
            buffer: options.tcp_buffer,
        }
    }

    /// Queues datagrams of `segment` bytes each (the last may be shorter). It never waits.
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

    /// A viewer's check came over it, and was authentic.
    pub(crate) fn prove(&self, number: u64) {
        let mut table = self.table.lock();
        table.unproven.remove(&number);
        if let Some(connection) = table.connections.get(&number) {
            connection.proven.store(true, Ordering::Relaxed);
        }
    }

    /// Its viewer is gone.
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
            let oldest = table.unproven.pop_first()?;
            if let Some(connection) = table.connections.remove(&oldest) {
                connection.stop.cancel();
                metrics::dropped("tcp_connections");
            }
        }
        table.next += 1;
        let connection = Arc::new(Connection {
            queue: Mutex::new(Queue::new(self.buffer)),
            ready: Notify::new(),
            proven: AtomicBool::new(false),
            stop,
        });
        let number = table.next;
        table.connections.insert(number, connection.clone());
        table.unproven.insert(number);
        Some((number, connection))
    }

    fn forget(&self, connection: u64) {
        let mut table = self.table.lock();
        table.connections.remove(&connection);
        table.unproven.remove(&connection);
    }
}

/// Binds the port; 0 takes a free one. `alone`: an IPv6 socket takes no IPv4, as another has the same port there.
pub(crate) fn bind(address: SocketAddr, alone: bool) -> std::io::Result<std::net::TcpListener> {
    let socket = socket2::Socket::new(
        socket2::Domain::for_address(address),
        socket2::Type::STREAM,
        Some(socket2::Protocol::TCP),
    )?;
    if alone && address.is_ipv6() {
        socket.set_only_v6(true)?;
    }
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    Ok(socket.into())
}

/// Takes connections in until it is told to stop.
pub(crate) async fn listen(
    listener: TcpListener,
    edge: Arc<Edge>,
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
            tokio::time::sleep(BREATH).await;
            continue;
        };
        let Some((number, connection)) = edge.streams().admit(stop.child_token()) else {
            metrics::dropped("tcp_connections");
            continue;
        };
        let (edge, options) = (edge.clone(), options.clone());
        tasks.spawn(async move {
            let path = Path::Tcp {
                peer,
                connection: number,
            };
            serve(stream, path, &connection, &edge, &options).await;
            edge.streams().forget(number);
        });
    }
}

/// A packet that waits in the kernel is late: as little as possible is to lie there.
fn tune(stream: &TcpStream, buffer: usize) {
    let socket = socket2::SockRef::from(stream);
    let _ = socket.set_tcp_nodelay(true);
    let _ = socket.set_send_buffer_size(buffer);
    // Where the kernel has it: a lost packet in a hundred mustn't halve the rate.
    #[cfg(target_os = "linux")]
    let _ = socket.set_tcp_congestion(b"bbr");
}

async fn serve(stream: TcpStream, path: Path, connection: &Connection, edge: &Edge, options: &Options) {
    tune(&stream, options.tcp_buffer);
    let (reader, writer) = stream.into_split();
    tokio::select! {
        () = connection.stop.cancelled() => {}
        () = read(reader, path, connection, edge, options) => {}
        () = write(writer, connection, options.viewer_silence) => {}
    }
}

/// Reads frames until the peer is through, silent, or no ICE agent.
async fn read(mut reader: OwnedReadHalf, path: Path, connection: &Connection, edge: &Edge, options: &Options) {
    let proof_until = Instant::now() + options.handshake_max;
    let mut frame = vec![0; DATAGRAM_MAX];
    loop {
        let until = if connection.proven.load(Ordering::Relaxed) {
            Instant::now() + options.viewer_silence
        } else {
            proof_until
        };
        let Ok(Some(length)) = timeout_at(until, one(&mut reader, &mut frame)).await else {
            return;
        };
        edge.take(path, &frame[..length]);
    }
}

/// One frame. None: the end, or one that is too long for anything that a viewer sends.
pub(crate) async fn one(reader: &mut (impl AsyncRead + Unpin), frame: &mut [u8]) -> Option<usize> {
    let length = usize::from(reader.read_u16().await.ok()?);
    let frame = frame.get_mut(..length)?;
    reader.read_exact(frame).await.ok()
}

/// Writes what is queued until the peer doesn't take it any more.
async fn write(mut writer: OwnedWriteHalf, connection: &Connection, patience: Duration) {
    let mut frames = Vec::new();
    loop {
        connection.queue.lock().take(&mut frames);
        if frames.is_empty() {
            connection.ready.notified().await;
            continue;
        }
        match timeout(patience, writer.write_all(&frames)).await {
            Ok(Ok(())) => frames.clear(),
            _ => return,
        }
    }
}
