//! The test harness: in-process nodes, signaling without HTTP, and lossy UDP proxies.

#![allow(dead_code, unreachable_pub)]

pub mod agent;
pub mod network;
pub mod raw_viewer;
pub mod simulcast;

use async_trait::async_trait;
use client::media::{MediaClientError, Publisher, PublisherOptions, Signaling, Viewer, ViewerOptions, ViewerStats};
use proto::relay::v1::{SubscribeReply, SubscribeRequest, UnsubscribeRequest};
use sfu::{ControlError, Media, Options, Peer, RelayControl, StreamEvent, TonicControl};
use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::net::UdpSocket;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

/// Timeout of every wait in these tests.
pub const TIMEOUT: Duration = Duration::from_secs(30);

pub async fn within<T>(what: &str, wait: impl Future<Output = T>) -> T {
    tokio::time::timeout(TIMEOUT, wait)
        .await
        .unwrap_or_else(|_| panic!("timed out waiting for {what}"))
}

/// Waits until a viewer's statistics satisfy `met`.
pub async fn until(viewer: &Viewer, what: &str, met: impl Fn(&ViewerStats) -> bool) -> ViewerStats {
    let mut seen = viewer.seen();
    let seen = within(what, seen.wait_for(|seen| met(seen))).await;
    seen.expect("the viewer runs").clone()
}

/// Waits until a viewer has received `more` further frames.
pub async fn more_frames(viewer: &Viewer, more: u64) -> ViewerStats {
    let now = viewer.seen().borrow().frames;
    until(viewer, &format!("{more} more frames than {now}"), |seen| {
        seen.frames >= now + more
    })
    .await
}

/// Asserts that the viewer lost nothing and the stream stayed up, then stops everything.
pub async fn assert_undisturbed((mut node, publisher, viewer): (Node, Publisher, Viewer)) {
    let seen = more_frames(&viewer, 20).await;
    assert_eq!((seen.connections, seen.missing), (1, 0), "{seen:?}");
    assert!(node.events.try_recv().is_err(), "the seller's stream stays up");
    viewer.stop().await;
    publisher.stop().await;
    node.stop().await;
}

/// Signaling that calls a node's `Media` directly.
pub struct DirectSignal {
    pub media: Media,
    pub auction: String,
    pub origin: Option<u64>,
    pub publish: bool,
    /// A proxy whose port replaces the node's in answers.
    pub via: Option<SocketAddr>,
    /// Accept only one offer, so that a replaced publisher cannot reconnect.
    pub once: bool,
    pub used: AtomicBool,
    /// If present, the publisher's media goes through a proxy that drops everything once this is set.
    pub cut: Option<Arc<AtomicBool>>,
}

#[async_trait]
impl Signaling for DirectSignal {
    async fn offer(&self, sdp: String) -> Result<(String, String), MediaClientError> {
        if self.once && self.used.swap(true, Ordering::Relaxed) {
            return Err(MediaClientError::NoAnswer("once".into()));
        }
        // Strip the candidates so that the node cannot bypass the proxy.
        let sdp = match self.cut {
            Some(_) => sdp
                .lines()
                .filter(|l| !l.starts_with("a=candidate"))
                .map(|l| format!("{l}\r\n"))
                .collect(),
            None => sdp,
        };
        let answer = match self.publish {
            true => self.media.publish(&self.auction, &sdp).await,
            false => self.media.watch(&self.auction, self.origin, &sdp).await,
        };
        let answer = answer.map_err(|e| MediaClientError::Refused {
            status: 400,
            body: e.to_string(),
        })?;
        let port = self.media.udp_addr().port().to_string();
        if let Some(cut) = &self.cut {
            let own = port_of(&answer.sdp);
            let proxy = LossyProxy::to(
                SocketAddr::new(self.media.udp_addr().ip(), own),
                0,
                |_| false,
                cut.clone(),
            )
            .await;
            return Ok((
                answer.sdp.replace(&own.to_string(), &proxy.address.port().to_string()),
                answer.session,
            ));
        }
        let sdp = match self.via {
            Some(via) => answer.sdp.replace(&port, &via.port().to_string()),
            None => answer.sdp,
        };
        Ok((sdp, answer.session))
    }

    async fn end(&self, session: &str) {
        let _ = self.media.end(session).await;
    }
}

/// The port of an answer's first candidate.
fn port_of(sdp: &str) -> u16 {
    let candidate = sdp.lines().find(|l| l.starts_with("a=candidate")).expect("a candidate");
    candidate
        .split(' ')
        .nth(5)
        .and_then(|port| port.parse().ok())
        .expect("a port")
}

/// An SFU with its gRPC server and stream events.
pub struct Node {
    pub id: u64,
    pub media: Media,
    pub events: mpsc::Receiver<StreamEvent>,
    peer: Peer,
    peers: watch::Sender<Vec<Peer>>,
    stop: CancellationToken,
}

/// A `RelayControl` that gives parents a proxy's address as this node's trunk address.
pub struct RedirectedControl {
    inner: TonicControl,
    trunk: watch::Receiver<Option<SocketAddr>>,
}

#[erased::boxed]
impl RelayControl for RedirectedControl {
    async fn subscribe(&self, peer: &Peer, mut request: SubscribeRequest) -> Result<SubscribeReply, ControlError> {
        if let Some(trunk) = *self.trunk.borrow() {
            request.trunk = trunk.to_string();
        }
        self.inner.subscribe(peer, request).await
    }

    async fn unsubscribe(&self, peer: &Peer, request: UnsubscribeRequest) -> Result<(), ControlError> {
        self.inner.unsubscribe(peer, request).await
    }
}

impl Node {
    pub async fn start(id: u64, region: &str, trunk: watch::Receiver<Option<SocketAddr>>) -> Node {
        let control = Arc::new(RedirectedControl {
            inner: TonicControl::plain(),
            trunk,
        });
        Node::start_with(id, region, control).await
    }

    pub async fn start_with(id: u64, region: &str, control: Arc<dyn RelayControl>) -> Node {
        let options = Options {
            node: id,
            region: region.into(),
            publisher_grace: Duration::from_millis(500),
            // With two workers, any test with two viewers uses two threads.
            send_threads: 2,
            ..Options::default()
        };
        Node::start_as(options, control).await
    }

    pub async fn start_as(options: Options, control: Arc<dyn RelayControl>) -> Node {
        let (id, region) = (options.node, options.region.clone());
        let (peers, peers_in) = watch::channel(Vec::new());
        let (events, events_in) = mpsc::channel(64);
        let media = Media::start(options, peers_in, events, control)
            .await
            .expect("media starts");
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let grpc = listener.local_addr().expect("an address").to_string();
        let stop = CancellationToken::new();
        let server = tonic::transport::Server::builder()
            .add_service(media.relay_service())
            .serve_with_incoming_shutdown(
                tokio_stream::wrappers::TcpListenerStream::new(listener),
                stop.clone().cancelled_owned(),
            );
        tokio::spawn(server);
        let peer = Peer {
            node: id,
            region,
            trunk: media.trunk_addr(),
            grpc,
            is_up: true,
        };
        Node {
            id,
            media,
            events: events_in,
            peer,
            peers,
            stop,
        }
    }

    pub fn whip(&self, auction: &str) -> DirectSignal {
        DirectSignal {
            media: self.media.clone(),
            auction: auction.into(),
            origin: None,
            publish: true,
            via: None,
            once: false,
            used: AtomicBool::new(false),
            cut: None,
        }
    }

    pub fn whep(&self, auction: &str, origin: u64) -> DirectSignal {
        DirectSignal {
            publish: false,
            origin: Some(origin),
            ..self.whip(auction)
        }
    }

    pub fn publish(&self, auction: &str) -> Publisher {
        Publisher::start(PublisherOptions::default(), Arc::new(self.whip(auction))).expect("the clip is good")
    }

    pub fn view(&self, auction: &str, origin: u64) -> Viewer {
        Viewer::start(ViewerOptions::default(), Arc::new(self.whep(auction, origin)))
    }

    pub async fn event(&mut self) -> StreamEvent {
        within("a stream event", self.events.recv()).await.expect("media runs")
    }

    pub async fn up(&mut self) -> String {
        match self.event().await {
            StreamEvent::Up { stream, .. } => stream,
            down => panic!("expected a stream to come up, got {down:?}"),
        }
    }

    pub async fn stop(&self) {
        within("the shutdown", self.media.shutdown()).await;
        self.stop.cancel();
    }
}

/// Starts one node per entry of `regions`, all peers of each other.
pub async fn nodes(regions: &[&str]) -> Vec<Node> {
    let none = watch::channel(None).1;
    let mut nodes = Vec::new();
    for (index, region) in regions.iter().enumerate() {
        nodes.push(Node::start(index as u64 + 1, region, none.clone()).await);
    }
    connect_peers(&nodes);
    nodes
}

pub fn connect_peers(nodes: &[Node]) {
    let peers: Vec<Peer> = nodes.iter().map(|node| node.peer.clone()).collect();
    for node in nodes {
        node.peers.send_replace(peers.clone());
    }
}

/// A UDP proxy to `target` that drops one in `every` of the datagrams selected by `counts` (none if 0). Once `cut` is
/// set, it drops everything.
pub struct LossyProxy {
    pub address: SocketAddr,
    pub carried: Arc<AtomicU64>,
    pub lost: Arc<AtomicU64>,
}

/// Whether this is SRTP, as opposed to RTCP, DTLS or STUN.
pub fn is_media(bytes: &[u8]) -> bool {
    bytes.len() > 12 && (128..192).contains(&bytes[0]) && !(72..79).contains(&(bytes[1] & 0x7f))
}

struct Loss {
    every: u64,
    counts: fn(&[u8]) -> bool,
    cut: Arc<AtomicBool>,
    carried: Arc<AtomicU64>,
    lost: Arc<AtomicU64>,
}

impl Loss {
    fn takes(&self, bytes: &[u8]) -> bool {
        if self.cut.load(Ordering::Relaxed) {
            return true;
        }
        if !(self.counts)(bytes) {
            return false;
        }
        let count = self.carried.fetch_add(1, Ordering::Relaxed) + 1;
        let lost = self.every != 0 && count.is_multiple_of(self.every);
        self.lost.fetch_add(u64::from(lost), Ordering::Relaxed);
        lost
    }
}

impl LossyProxy {
    pub async fn to(target: SocketAddr, every: u64, counts: fn(&[u8]) -> bool, cut: Arc<AtomicBool>) -> LossyProxy {
        let front = Arc::new(UdpSocket::bind("127.0.0.1:0").await.expect("a port"));
        let address = front.local_addr().expect("an address");
        let (carried, lost) = (Arc::new(AtomicU64::new(0)), Arc::new(AtomicU64::new(0)));
        let loss = Arc::new(Loss {
            every,
            counts,
            cut,
            carried: carried.clone(),
            lost: lost.clone(),
        });
        tokio::spawn(async move {
            let mut backs: HashMap<SocketAddr, Arc<UdpSocket>> = HashMap::new();
            let mut buffer = vec![0; 2048];
            while let Ok((length, from)) = front.recv_from(&mut buffer).await {
                if let Entry::Vacant(new) = backs.entry(from) {
                    let back = Arc::new(UdpSocket::bind("127.0.0.1:0").await.expect("a port"));
                    back.connect(target).await.expect("connected");
                    new.insert(back.clone());
                    tokio::spawn(forward_replies(back, front.clone(), from, loss.clone()));
                }
                if !loss.takes(&buffer[..length]) {
                    let _ = backs[&from].send(&buffer[..length]).await;
                }
            }
        });
        LossyProxy { address, carried, lost }
    }
}

async fn forward_replies(back: Arc<UdpSocket>, front: Arc<UdpSocket>, to: SocketAddr, loss: Arc<Loss>) {
    let mut buffer = vec![0; 2048];
    while let Ok(length) = back.recv(&mut buffer).await {
        if !loss.takes(&buffer[..length]) {
            let _ = front.send_to(&buffer[..length], to).await;
        }
    }
}
