//! Lines between nodes, and to sellers and viewers: each with its weather, its witness, and an end.
//!
//! A node that is cut off is as good as a machine without power: nothing of it arrives, and nobody is told so.

use super::{Direct, Node, port_of};
use async_trait::async_trait;
use client::media::{MediaClientError, Signal};
use emulator::{Direction, LinkProfile, Proxy};
use proto::relay::v1::{SubscribeReply, SubscribeRequest, UnsubscribeRequest};
use sfu::{ControlError, Options, Peer, RelayControl, TonicControl};
use std::collections::{BTreeSet, HashMap};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// A keyframe ask in a trunk's datagram; no other frame has this length.
const KEYFRAME_ASK: usize = 42;
/// A datagram of a trunk that is longer carries media, any shorter one doesn't (of sound only silence, which a picture has company of).
const MEDIA_MIN: usize = 100;

fn dead() -> LinkProfile {
    LinkProfile {
        loss_ppm: 1_000_000,
        ..LinkProfile::default()
    }
}

/// What a parent sent to a child.
#[derive(Default)]
pub struct Flow {
    pub datagrams: AtomicU64,
    pub bytes: AtomicU64,
}

struct Line {
    down: Proxy,
    up: Proxy,
    flow: Arc<Flow>,
}

/// All lines of a small world, by (child, parent).
pub struct Lines {
    weather: fn(u64, u64) -> LinkProfile,
    lines: tokio::sync::Mutex<HashMap<(u64, u64), Line>>,
    keyframe_asks: Arc<AtomicU64>,
    dead: watch::Sender<BTreeSet<u64>>,
    /// No UDP comes from these nodes.
    muted: Mutex<BTreeSet<u64>>,
}

impl Lines {
    /// `weather`: between two nodes, one way.
    pub fn new(weather: fn(u64, u64) -> LinkProfile) -> Arc<Lines> {
        Arc::new(Lines {
            weather,
            lines: tokio::sync::Mutex::default(),
            keyframe_asks: Arc::default(),
            dead: watch::channel(BTreeSet::new()).0,
            muted: Mutex::default(),
        })
    }

    /// A node on these lines.
    pub async fn node(self: &Arc<Lines>, id: u64, region: &str) -> Node {
        let control = Arc::new(OnLines {
            me: id,
            inner: TonicControl::plain(),
            lines: self.clone(),
        });
        let options = Options {
            node: id,
            region: region.into(),
            publisher_grace: Duration::from_millis(500),
            ..Options::default()
        };
        Node::start_as(options, control).await
    }

    /// From now on a node hears nobody, and nobody it.
    pub async fn kill(&self, node: u64) {
        self.dead.send_if_modified(|dead| dead.insert(node));
        for ((child, parent), line) in self.lines.lock().await.iter() {
            if [*child, *parent].contains(&node) {
                line.down.change(dead(), dead());
                line.up.change(dead(), dead());
            }
        }
    }

    /// From now on nothing comes by a node's new trunks, though it answers calls.
    pub fn mute(&self, node: u64) {
        self.muted.lock().unwrap().insert(node);
    }

    /// Asks for keyframes on all trunks so far.
    pub fn keyframe_asks(&self) -> u64 {
        self.keyframe_asks.load(Ordering::Relaxed)
    }

    /// Media that nodes of `from` sent to nodes of `to`: datagrams and bytes.
    pub async fn media(&self, from: &[u64], to: &[u64]) -> (u64, u64) {
        let lines = self.lines.lock().await;
        let between = lines.iter().filter(|((c, p), _)| from.contains(p) && to.contains(c));
        between.fold((0, 0), |(datagrams, bytes), (_, line)| {
            (
                datagrams + line.flow.datagrams.load(Ordering::Relaxed),
                bytes + line.flow.bytes.load(Ordering::Relaxed),
            )
        })
    }

    /// Where parent and child are to send to in place of each other's trunks.
    async fn ends(&self, child: (u64, SocketAddr), parent: (u64, SocketAddr)) -> (SocketAddr, SocketAddr) {
        let mut lines = self.lines.lock().await;
        if let Some(line) = lines.get(&(child.0, parent.0)) {
            return (line.down.address, line.up.address);
        }
        let (flow, asks) = (Arc::<Flow>::default(), self.keyframe_asks.clone());
        let counted = flow.clone();
        let down = move |_: Direction, bytes: &[u8]| {
            if bytes.len() > MEDIA_MIN {
                counted.datagrams.fetch_add(1, Ordering::Relaxed);
                counted.bytes.fetch_add(bytes.len() as u64, Ordering::Relaxed);
            }
        };
        let up = move |_: Direction, bytes: &[u8]| {
            asks.fetch_add(u64::from(bytes.len() == KEYFRAME_ASK), Ordering::Relaxed);
        };
        let there = match self.muted.lock().unwrap().contains(&parent.0) {
            true => dead(),
            false => (self.weather)(parent.0, child.0),
        };
        let back = (self.weather)(child.0, parent.0);
        let seed = child.0 << 32 | parent.0;
        let down = Proxy::start_with_tap(child.1, (there, there), seed, Arc::new(down));
        let up = Proxy::start_with_tap(parent.1, (back, back), !seed, Arc::new(up));
        let line = Line {
            down: down.await.expect("a line"),
            up: up.await.expect("a line"),
            flow,
        };
        let ends = (line.down.address, line.up.address);
        lines.insert((child.0, parent.0), line);
        ends
    }

    /// Returns once one of the two is dead.
    async fn cut(&self, one: u64, other: u64) {
        let mut dead = self.dead.subscribe();
        let _ = dead.wait_for(|dead| dead.contains(&one) || dead.contains(&other)).await;
    }
}

/// A node's calls to others.
struct OnLines {
    me: u64,
    inner: TonicControl,
    lines: Arc<Lines>,
}

#[async_trait]
impl RelayControl for OnLines {
    async fn subscribe(&self, peer: &Peer, mut request: SubscribeRequest) -> Result<SubscribeReply, ControlError> {
        let patience = Duration::from_millis(u64::from(request.lease_ms));
        let child = (self.me, request.trunk.parse().expect("an address"));
        let (down, up) = self.lines.ends(child, (peer.node, peer.trunk)).await;
        request.trunk = down.to_string();
        tokio::select! {
            biased;
            () = self.lines.cut(self.me, peer.node) => {
                // A call to a dead machine isn't refused: its caller's patience ends.
                tokio::time::sleep(patience).await;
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
            () = self.lines.cut(self.me, peer.node) => Err(ControlError::Unreachable(peer.node, "no answer".into())),
            done = self.inner.unsubscribe(peer, request) => done,
        }
    }
}

/// An RTP or RTCP packet as the wire shows it: SRTP leaves the header readable.
#[derive(Clone, Copy, Debug)]
pub struct Heard {
    pub at: Instant,
    /// Towards the node.
    pub to_node: bool,
    /// First two bytes.
    pub head: [u8; 2],
    pub sequence: u16,
    pub ssrc: u32,
    pub length: usize,
}

impl Heard {
    fn read(heading: Direction, bytes: &[u8]) -> Option<Heard> {
        let head: &[u8; 12] = bytes.first_chunk().filter(|head| (128..192).contains(&head[0]))?;
        Some(Heard {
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

    /// A picture loss indication: payload-specific feedback of format 1.
    pub fn asks_keyframe(&self) -> bool {
        self.head[0] & 31 == 1 && self.head[1] == 206
    }
}

/// A signal whose media goes by a wire that writes down what it carries.
pub struct Tapped {
    inner: Direct,
    heard: Arc<Mutex<Vec<Heard>>>,
    wires: Mutex<Vec<Proxy>>,
}

impl Tapped {
    pub fn new(inner: Direct) -> Tapped {
        Tapped {
            inner,
            heard: Arc::default(),
            wires: Mutex::default(),
        }
    }

    /// The node at its end is dead.
    pub fn cut(&self) {
        let wires = self.wires.lock().unwrap();
        wires.iter().for_each(|wire| wire.change(dead(), dead()));
    }

    /// What the wire carried so far, and goes on to.
    pub fn heard(&self) -> Arc<Mutex<Vec<Heard>>> {
        self.heard.clone()
    }
}

#[async_trait]
impl Signal for Tapped {
    async fn offer(&self, sdp: String) -> Result<(String, String), MediaClientError> {
        // Without candidates in the offer the node can't find a way around the wire.
        let sdp = sdp.lines().filter(|line| !line.starts_with("a=candidate"));
        let (answer, session) = self
            .inner
            .offer(sdp.map(|line| format!("{line}\r\n")).collect())
            .await?;
        let port = port_of(&answer);
        let target = SocketAddr::new(self.inner.media.udp_addr().ip(), port);
        let heard = self.heard.clone();
        let witness = move |heading, bytes: &[u8]| heard.lock().unwrap().extend(Heard::read(heading, bytes));
        let clear = LinkProfile::default();
        let wire = Proxy::start_with_tap(target, (clear, clear), 0, Arc::new(witness)).await;
        let wire = wire.expect("a wire");
        let answer = answer.replace(&port.to_string(), &wire.address.port().to_string());
        self.wires.lock().unwrap().push(wire);
        Ok((answer, session))
    }

    async fn end(&self, session: &str) {
        self.inner.end(session).await;
    }
}
