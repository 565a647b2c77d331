//! The network stack of a simulated machine: a turmoil host that owns the node's sockets and acts as its kernel.
//!
//! ```text
//!   node process (own runtime; can be killed, frozen, skewed)               kernel (a turmoil host)
//!      dial ---------------- address, one end of a pipe -------------------> connect, copy both ways
//!      tonic server <------- one end of a pipe ----------------------------- accept, copy both ways
//!      datagrams <---------- inbox, outbox --------------------------------> UDP
//! ```
//!
//! Separating the kernel from the process keeps faults realistic. A frozen process's sockets stay open, a killed
//! process's connections are closed, and clock drift does not change network speed. `cluster` drives the process's
//! runtime, and turmoil drives the kernel's.
//!
//! Bandwidth is not modelled. Pipes buffer 64 KiB, so a process that stops reading applies backpressure, as with TCP.
//! A connection to another region also has a handshake and loses segments (`distance`).

use super::{distance::Link, messages::MessageId};
use client::SeededRng;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use raft_store::Connector;
use std::{
    collections::BTreeMap,
    io,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream},
    sync::{mpsc, oneshot, watch},
};
use turmoil::net::{TcpListener, TcpStream, UdpSocket};

/// TCP port for gRPC between nodes.
pub(crate) const RAFT_PORT: u16 = 7001;
/// UDP port for simulated RPC between edges and nodes.
pub(crate) const RPC_PORT: u16 = 7002;
/// Capacity of the queues between kernel and process. Further datagrams are dropped.
const QUEUE_CAPACITY: usize = 4096;
const PIPE_BYTES: usize = 64 * 1024;
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
/// Turmoil completes a connection when its SYN arrives. Between regions, this byte makes the way back.
const SYN_ACK: u8 = 0;

type DialRequest = (String, oneshot::Sender<io::Result<DuplexStream>>);
type Datagram = (MessageId, SocketAddr);

/// A process's listening sockets.
struct Sockets {
    accept: mpsc::Sender<io::Result<DuplexStream>>,
    inbox: mpsc::Sender<Datagram>,
}

/// The channels between a process and its kernel.
pub(crate) struct Nic {
    dial: mpsc::Sender<DialRequest>,
    dial_requests: tokio::sync::Mutex<mpsc::Receiver<DialRequest>>,
    outbox: mpsc::Sender<Datagram>,
    out: tokio::sync::Mutex<mpsc::Receiver<Datagram>>,
    sockets: Mutex<Option<Sockets>>,
    /// Incremented to close all of this machine's open connections.
    resets: watch::Sender<u64>,
    /// The link to each machine in another region, with the RNG that seeds its connections' losses.
    distant_peers: Mutex<BTreeMap<IpAddr, (Link, SeededRng)>>,
}

impl Nic {
    pub(crate) fn new() -> Arc<Nic> {
        let (dial, dial_requests) = mpsc::channel(QUEUE_CAPACITY);
        let (outbox, out) = mpsc::channel(QUEUE_CAPACITY);
        Arc::new(Nic {
            dial,
            dial_requests: tokio::sync::Mutex::new(dial_requests),
            outbox,
            out: tokio::sync::Mutex::new(out),
            sockets: Mutex::new(None),
            resets: watch::channel(0).0,
            distant_peers: Mutex::default(),
        })
    }

    pub(crate) fn add_distant_peer(&self, peer: IpAddr, link: Link, rng: SeededRng) {
        self.distant_peers.lock().insert(peer, (link, rng));
    }

    /// The link of a new connection, and the RNG for its losses. `None` on a LAN.
    fn link_of(&self, connection: &TcpStream) -> Option<(Link, SeededRng)> {
        let mut peers = self.distant_peers.lock();
        let (link, rng) = peers.get_mut(&connection.peer_addr().ok()?.ip())?;
        Some((*link, SeededRng::new(rng.next_u64())))
    }

    /// Closes all of this machine's connections. Turmoil's TCP never retransmits, so a connection that lost data in a
    /// partition would hang forever, whereas a real one would recover or be reset.
    pub(crate) fn reset(&self) {
        self.resets.send_modify(|n| *n += 1);
    }

    /// Starts listening. Returns the process's incoming connections and datagrams.
    pub(crate) fn listen(&self) -> (mpsc::Receiver<io::Result<DuplexStream>>, mpsc::Receiver<Datagram>) {
        let (accept, accepted) = mpsc::channel(QUEUE_CAPACITY);
        let (inbox, datagrams) = mpsc::channel(QUEUE_CAPACITY);
        *self.sockets.lock() = Some(Sockets { accept, inbox });
        (accepted, datagrams)
    }

    /// Stops listening, because the process has died.
    pub(crate) fn stop_listening(&self) {
        *self.sockets.lock() = None;
    }

    /// A gRPC connector that dials through this machine's kernel.
    pub(crate) fn dialler(self: &Arc<Nic>) -> Connector {
        let nic = self.clone();
        Connector::new(move |_, endpoint| {
            let dial = nic.dial.clone();
            let wire = move |to: tonic::codegen::http::Uri| {
                let (dial, to) = (dial.clone(), to.authority().map(ToString::to_string));
                async move { open(dial, to.unwrap_or_default()).await.map(TokioIo::new) }
            };
            endpoint.connect_with_connector_lazy(tower::service_fn(wire))
        })
    }

    /// Sends a datagram, or drops it if the queue is full.
    pub(crate) fn send(&self, message_id: MessageId, to: SocketAddr) {
        let _ = self.outbox.try_send((message_id, to));
    }
}

/// Asks the kernel to connect to an address.
async fn open(dial: mpsc::Sender<DialRequest>, to: String) -> io::Result<DuplexStream> {
    let refused = || io::Error::from(io::ErrorKind::ConnectionRefused);
    let (reply, wire) = oneshot::channel();
    dial.send((to, reply)).await.map_err(|_| refused())?;
    wire.await.map_err(|_| refused())?
}

/// The kernel's event loop. Runs until the machine loses power.
pub(crate) async fn run(nic: Arc<Nic>) -> turmoil::Result {
    let any = |port| SocketAddr::from((IpAddr::from(Ipv4Addr::UNSPECIFIED), port));
    let listener = TcpListener::bind(any(RAFT_PORT)).await?;
    let udp = UdpSocket::bind(any(RPC_PORT)).await?;
    let (mut dial_requests, mut out) = (nic.dial_requests.lock().await, nic.out.lock().await);
    let mut buffer = [0; 8];
    loop {
        tokio::select! {
            biased;
            accepted = listener.accept() => {
                let (mut remote, _) = accepted?;
                let (kernel_end, process_end) = tokio::io::duplex(PIPE_BYTES);
                let taken = nic.sockets.lock().as_ref().is_some_and(|s| s.accept.try_send(Ok(process_end)).is_ok());
                if taken {
                    let link = nic.link_of(&remote);
                    if link.is_some() {
                        // A failure shows again when `forward` uses the connection.
                        let _ = remote.write_u8(SYN_ACK).await;
                    }
                    tokio::task::spawn_local(forward(remote, kernel_end, link, nic.resets.subscribe()));
                }
            }
            Some((address, reply)) = dial_requests.recv() => {
                tokio::task::spawn_local(connect(nic.clone(), address, reply, nic.resets.subscribe()));
            }
            got = udp.recv_from(&mut buffer) => {
                let (_, from) = got?;
                if let Some(sockets) = nic.sockets.lock().as_ref() {
                    let _ = sockets.inbox.try_send((buffer, from));
                }
            }
            Some((message_id, to)) = out.recv() => {
                let _ = udp.send_to(&message_id, to).await;
            }
        }
    }
}

async fn forward(
    mut remote: TcpStream,
    mut kernel_end: DuplexStream,
    link: Option<(Link, SeededRng)>,
    mut resets: watch::Receiver<u64>,
) {
    let copy = async {
        let Some((link, rng)) = link else {
            return tokio::io::copy_bidirectional(&mut remote, &mut kernel_end)
                .await
                .map(drop);
        };
        let (mut from_remote, to_remote) = tokio::io::split(remote);
        let (from_process, mut to_process) = tokio::io::split(kernel_end);
        let receive = async {
            tokio::io::copy(&mut from_remote, &mut to_process).await?;
            to_process.shutdown().await
        };
        tokio::try_join!(link.send(from_process, to_remote, rng), receive).map(drop)
    };
    tokio::select! {
        biased;
        _ = resets.changed() => {}
        _ = copy => {}
    }
}

async fn connect(
    nic: Arc<Nic>,
    address: String,
    mut reply: oneshot::Sender<io::Result<DuplexStream>>,
    resets: watch::Receiver<u64>,
) {
    let mut remote = match tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await {
        Ok(Ok(remote)) => remote,
        Ok(Err(error)) => return drop(reply.send(Err(error))),
        Err(_) => return drop(reply.send(Err(io::ErrorKind::TimedOut.into()))),
    };
    let mut link = nic.link_of(&remote);
    if let Some((link, rng)) = &mut link {
        let accepted = tokio::select! {
            biased;
            () = reply.closed() => return,
            syn_ack = remote.read_u8() => syn_ack.is_ok(),
        };
        if !accepted {
            return drop(reply.send(Err(io::ErrorKind::ConnectionRefused.into())));
        }
        tokio::time::sleep(link.handshake_delay(rng)).await;
    }
    let (kernel_end, process_end) = tokio::io::duplex(PIPE_BYTES);
    if reply.send(Ok(process_end)).is_ok() {
        forward(remote, kernel_end, link, resets).await;
    }
}
