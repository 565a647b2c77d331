//! Emulated links between nodes, and to publishers and viewers, with impairments, packet counters and failure
//! injection.
//!
//! A killed node behaves like a machine that lost power: its packets and calls vanish without an error.

use super::{DirectSignal, Node, port_of};
use async_trait::async_trait;
use client::media::{MediaClientError, Signaling};
use emulator::{Direction, LinkProfile, Proxy};
use proto::relay::v1::{SubscribeReply, SubscribeRequest, UnsubscribeRequest};
use sfu::{ControlError, Options, Peer, RelayControl, TonicControl};
use std::collections::{BTreeSet, HashMap};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// Size of a trunk keyframe request, which no other frame shares.
const KEYFRAME_REQUEST_LEN: usize = 42;
/// Longer trunk datagrams carry video. The test audio is silence and stays below this size.
const MEDIA_MIN: usize = 100;

fn dead() -> LinkProfile {
    LinkProfile {
        loss_ppm: 1_000_000,
        ..LinkProfile::default()
    }
}

/// Video that a parent sent to a child.
#[derive(Default)]
pub struct Flow {
    pub datagrams: AtomicU64,
    pub bytes: AtomicU64,
}

struct Link {
    down: Proxy,
    up: Proxy,
    flow: Arc<Flow>,
}

/// All links of a test cluster, by (child, parent).
pub struct Network {
    weather: fn(u64, u64) -> LinkProfile,
    links: tokio::sync::Mutex<HashMap<(u64, u64), Link>>,
    keyframe_requests: Arc<AtomicU64>,
    dead: watch::Sender<BTreeSet<u64>>,
    /// Nodes whose outgoing media is dropped.
    muted: Mutex<BTreeSet<u64>>,
}

impl Network {
    /// `weather` gives the one-way impairments from one node to another.
    pub fn new(weather: fn(u64, u64) -> LinkProfile) -> Arc<Network> {
        Arc::new(Network {
            weather,
            links: tokio::sync::Mutex::default(),
            keyframe_requests: Arc::default(),
            dead: watch::channel(BTreeSet::new()).0,
            muted: Mutex::default(),
        })
    }

    /// Starts a node that reaches its peers over these links.
    pub async fn node(self: &Arc<Network>, id: u64, region: &str) -> Node {
        let control = Arc::new(NetworkControl {
            me: id,
            inner: TonicControl::plain(),
            network: self.clone(),
        });
        let options = Options {
            node: id,
            region: region.into(),
            publisher_grace: Duration::from_millis(500),
            ..Options::default()
        };
        Node::start_as(options, control).await
    }

    /// Cuts a node off in both directions.
    pub async fn kill(&self, node: u64) {
        self.dead.send_if_modified(|dead| dead.insert(node));
        for ((child, parent), link) in self.links.lock().await.iter() {
            if [*child, *parent].contains(&node) {
                link.down.change(dead(), dead());
                link.up.change(dead(), dead());
            }
        }
    }

    /// Changes the link from `parent` to `child`.
    pub async fn impair(&self, child: u64, parent: u64, profile: LinkProfile) {
        self.links.lock().await[&(child, parent)].down.change(profile, profile);
    }

    /// Drops all media on a node's future trunks, while its gRPC service keeps responding.
    pub fn mute(&self, node: u64) {
        self.muted.lock().unwrap().insert(node);
    }

    /// Keyframe requests on all trunks so far.
    pub fn keyframe_requests(&self) -> u64 {
        self.keyframe_requests.load(Ordering::Relaxed)
    }

    /// Datagrams and bytes of video that the `from` nodes sent to the `to` nodes.
    pub async fn media(&self, from: &[u64], to: &[u64]) -> (u64, u64) {
        let links = self.links.lock().await;
        let between = links.iter().filter(|((c, p), _)| from.contains(p) && to.contains(c));
        between.fold((0, 0), |(datagrams, bytes), (_, link)| {
            (
                datagrams + link.flow.datagrams.load(Ordering::Relaxed),
                bytes + link.flow.bytes.load(Ordering::Relaxed),
            )
        })
    }

    /// The proxy addresses that the parent and the child use in place of each other's trunk address.
    async fn ends(&self, child: (u64, SocketAddr), parent: (u64, SocketAddr)) -> (SocketAddr, SocketAddr) {
        let mut links = self.links.lock().await;
        if let Some(link) = links.get(&(child.0, parent.0)) {
            return (link.down.address, link.up.address);
        }
        let (flow, requests) = (Arc::<Flow>::default(), self.keyframe_requests.clone());
        let counted = flow.clone();
        let down = move |_: Direction, bytes: &[u8]| {
            if bytes.len() > MEDIA_MIN {
                counted.datagrams.fetch_add(1, Ordering::Relaxed);
                counted.bytes.fetch_add(bytes.len() as u64, Ordering::Relaxed);
            }
        };
        let up = move |_: Direction, bytes: &[u8]| {
            requests.fetch_add(u64::from(bytes.len() == KEYFRAME_REQUEST_LEN), Ordering::Relaxed);
        };
        let there = match self.muted.lock().unwrap().contains(&parent.0) {
            true => dead(),
            false => (self.weather)(parent.0, child.0),
        };
        let back = (self.weather)(child.0, parent.0);
        let seed = child.0 << 32 | parent.0;
        let down = Proxy::start_with_tap(child.1, (there, there), seed, Arc::new(down));
        let up = Proxy::start_with_tap(parent.1, (back, back), !seed, Arc::new(up));
        let link = Link {
            down: down.await.expect("a proxy"),
            up: up.await.expect("a proxy"),
            flow,
        };
        let ends = (link.down.address, link.up.address);
        links.insert((child.0, parent.0), link);
        ends
    }

    /// Completes once either node is killed.
    async fn cut(&self, one: u64, other: u64) {
        let mut dead = self.dead.subscribe();
        let _ = dead.wait_for(|dead| dead.contains(&one) || dead.contains(&other)).await;
    }
}

/// A `RelayControl` that routes trunks over the emulated links.
struct NetworkControl {
    me: u64,
    inner: TonicControl,
    network: Arc<Network>,
}

#[erased::boxed]
impl RelayControl for NetworkControl {
    async fn subscribe(&self, peer: &Peer, mut request: SubscribeRequest) -> Result<SubscribeReply, ControlError> {
        let timeout = Duration::from_millis(u64::from(request.lease_ms));
        let child = (self.me, request.trunk.parse().expect("an address"));
        let (down, up) = self.network.ends(child, (peer.node, peer.trunk)).await;
        request.trunk = down.to_string();
        tokio::select! {
            biased;
            () = self.network.cut(self.me, peer.node) => {
                // A call to a dead machine times out instead of being refused.
                tokio::time::sleep(timeout).await;
                Err(ControlError::Unreachable(peer.node, "no answer".into()))
            }
            reply = self.inner.subscribe(peer, request) => {
                let mut reply = reply?;
                reply.trunk = up.to_string();
                Ok(reply)
            }
        }
    }

    async fn unsubscribe(&self, peer: &Peer, request: UnsubscribeRequest) -> Result<(), ControlError> {
        tokio::select! {
            biased;
            () = self.network.cut(self.me, peer.node) => Err(ControlError::Unreachable(peer.node, "no answer".into())),
            done = self.inner.unsubscribe(peer, request) => done,
        }
    }
}

/// A captured RTP or RTCP header, which SRTP does not encrypt.
#[derive(Clone, Copy, Debug)]
pub struct CapturedPacket {
    pub at: Instant,
    /// Whether the packet travelled towards the node.
    pub to_node: bool,
    /// The first two bytes.
    pub head: [u8; 2],
    pub sequence: u16,
    pub ssrc: u32,
    pub length: usize,
}

impl CapturedPacket {
    fn read(heading: Direction, bytes: &[u8]) -> Option<CapturedPacket> {
        let head: &[u8; 12] = bytes.first_chunk().filter(|head| (128..192).contains(&head[0]))?;
        Some(CapturedPacket {
            at: Instant::now(),
            to_node: heading == Direction::Forward,
            head: [head[0], head[1]],
            sequence: u16::from_be_bytes([head[2], head[3]]),
            ssrc: u32::from_be_bytes([head[8], head[9], head[10], head[11]]),
            length: bytes.len(),
        })
    }

    pub fn is_rtcp(&self) -> bool {
        (192..224).contains(&self.head[1])
    }

    /// Whether this is a PLI: payload-specific feedback of format 1.
    pub fn is_pli(&self) -> bool {
        self.head[0] & 31 == 1 && self.head[1] == 206
    }
}

/// Signaling that routes a session's media through a capturing proxy.
pub struct CapturingSignal {
    inner: DirectSignal,
    capture: Arc<Mutex<Vec<CapturedPacket>>>,
    proxies: Mutex<Vec<Proxy>>,
}

impl CapturingSignal {
    pub fn new(inner: DirectSignal) -> CapturingSignal {
        CapturingSignal {
            inner,
            capture: Arc::default(),
            proxies: Mutex::default(),
        }
    }

    /// Drops all further packets, as if the node had died.
    pub fn cut(&self) {
        let proxies = self.proxies.lock().unwrap();
        proxies.iter().for_each(|proxy| proxy.change(dead(), dead()));
    }

    /// The live packet capture.
    pub fn capture(&self) -> Arc<Mutex<Vec<CapturedPacket>>> {
        self.capture.clone()
    }
}

#[async_trait]
impl Signaling for CapturingSignal {
    async fn offer(&self, sdp: String) -> Result<(String, String), MediaClientError> {
        // Strip the candidates so that the node cannot bypass the proxy.
        let sdp = sdp.lines().filter(|line| !line.starts_with("a=candidate"));
        let (answer, session) = self
            .inner
            .offer(sdp.map(|line| format!("{line}\r\n")).collect())
            .await?;
        let port = port_of(&answer);
        let target = SocketAddr::new(self.inner.media.udp_addr().ip(), port);
        let capture = self.capture.clone();
        let observer =
            move |heading, bytes: &[u8]| capture.lock().unwrap().extend(CapturedPacket::read(heading, bytes));
        let clear = LinkProfile::default();
        let proxy = Proxy::start_with_tap(target, (clear, clear), 0, Arc::new(observer)).await;
        let proxy = proxy.expect("a proxy");
        let answer = answer.replace(&port.to_string(), &proxy.address.port().to_string());
        self.proxies.lock().unwrap().push(proxy);
        Ok((answer, session))
    }

    async fn end(&self, session: &str) {
        self.inner.end(session).await;
    }
}
