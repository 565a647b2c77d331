//! A UDP proxy in front of one target, with an emulated link in each direction.
//!
//! Each client gets its own upstream socket, so that the target can tell clients apart. All clients share the two
//! links.

use crate::link::{Delivery, Link, LinkProfile, LinkStats};
use std::cmp::Reverse;
use std::collections::hash_map::Entry;
use std::collections::{BinaryHeap, HashMap};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError};
use tokio::net::UdpSocket;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_util::sync::{CancellationToken, DropGuard};

const MAX_DATAGRAM_BYTES: usize = 65_535;
const MAX_PEERS: usize = 1_024;
/// Capacity of the channel to each direction's delivery task. Datagrams that do not fit are dropped.
const QUEUE_CAPACITY: usize = 65_536;

/// The counters of both links.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ProxyStats {
    /// From clients to the target.
    pub forward: LinkStats,
    /// From the target to clients.
    pub reverse: LinkStats,
}

/// The direction of a datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// From a client to the target.
    Forward,
    /// From the target to a client.
    Reverse,
}

/// Called for each datagram before its link decides on it. Must not block.
pub type PacketTap = Arc<dyn Fn(Direction, &[u8]) + Send + Sync>;

struct Datagram {
    at: Instant,
    socket: Arc<UdpSocket>,
    /// `None` if the socket is connected.
    to: Option<SocketAddr>,
    bytes: Vec<u8>,
}

/// One direction: a link and its delivery queue.
#[derive(Clone)]
struct Pipe {
    link: Arc<Mutex<Link>>,
    began: Instant,
    datagrams: mpsc::Sender<Datagram>,
    direction: Direction,
    tap: PacketTap,
}

impl Pipe {
    fn new(
        profile: LinkProfile,
        seed: u64,
        stop: &CancellationToken,
        (direction, tap): (Direction, PacketTap),
    ) -> Pipe {
        let (datagrams, incoming) = mpsc::channel(QUEUE_CAPACITY);
        tokio::spawn(stop.clone().run_until_cancelled_owned(deliver(incoming)));
        Pipe {
            link: Arc::new(Mutex::new(Link::new(profile, seed))),
            began: Instant::now(),
            datagrams,
            direction,
            tap,
        }
    }

    fn counts(&self) -> LinkStats {
        self.link.lock().unwrap_or_else(PoisonError::into_inner).counts()
    }

    fn submit(&self, socket: &Arc<UdpSocket>, to: Option<SocketAddr>, bytes: &[u8]) {
        (self.tap)(self.direction, bytes);
        let now = self.began.elapsed();
        let delivery = self
            .link
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .offer(now, bytes.len());
        let Delivery::Delivered { at, twice } = delivery else {
            return;
        };
        for _ in 0..=u8::from(twice) {
            let datagram = Datagram {
                at: self.began + at,
                socket: socket.clone(),
                to,
                bytes: bytes.to_vec(),
            };
            // A full queue drops the datagram.
            let _ = self.datagrams.try_send(datagram);
        }
    }
}

/// Sends datagrams when they are due. Ties go in arrival order.
async fn deliver(mut incoming: mpsc::Receiver<Datagram>) {
    let mut due: BinaryHeap<Reverse<(Instant, u64)>> = BinaryHeap::new();
    let mut datagrams: HashMap<u64, Datagram> = HashMap::new();
    let mut count = 0;
    loop {
        let next = due.peek().map(|Reverse((at, _))| *at);
        let datagram = tokio::select! {
            biased;
            () = tokio::time::sleep_until(next.unwrap_or_else(Instant::now)), if next.is_some() => None,
            datagram = incoming.recv() => match datagram {
                Some(datagram) => Some(datagram),
                None => return,
            },
        };
        if let Some(datagram) = datagram {
            count += 1;
            due.push(Reverse((datagram.at, count)));
            datagrams.insert(count, datagram);
            continue;
        }
        if let Some(datagram) = due.pop().and_then(|Reverse((_, number))| datagrams.remove(&number)) {
            // The receiver may have closed its socket.
            let _ = match datagram.to {
                Some(to) => datagram.socket.send_to(&datagram.bytes, to).await,
                None => datagram.socket.send(&datagram.bytes).await,
            };
        }
    }
}

/// An emulated network in front of one UDP address. Dropping it stops the proxy.
pub struct Proxy {
    /// The address that clients use instead of the target's.
    pub address: SocketAddr,
    forward: Pipe,
    reverse: Pipe,
    _stop: DropGuard,
}

fn local(like: SocketAddr) -> SocketAddr {
    let ip = match like.ip() {
        IpAddr::V4(_) => IpAddr::V4(Ipv4Addr::LOCALHOST),
        IpAddr::V6(_) => IpAddr::V6(Ipv6Addr::LOCALHOST),
    };
    SocketAddr::new(ip, 0)
}

impl Proxy {
    /// Starts a proxy for `target` on loopback, with a profile for each direction. `seed` seeds both links.
    pub async fn start(target: SocketAddr, forward: LinkProfile, reverse: LinkProfile, seed: u64) -> io::Result<Proxy> {
        Proxy::start_with_tap(target, (forward, reverse), seed, Arc::new(|_, _| {})).await
    }

    /// Like [`Proxy::start`], with a callback that sees every datagram.
    pub async fn start_with_tap(
        target: SocketAddr,
        (forward, reverse): (LinkProfile, LinkProfile),
        seed: u64,
        tap: PacketTap,
    ) -> io::Result<Proxy> {
        let front = Arc::new(UdpSocket::bind(local(target)).await?);
        let address = front.local_addr()?;
        let stop = CancellationToken::new();
        let proxy = Proxy {
            address,
            forward: Pipe::new(forward, seed, &stop, (Direction::Forward, tap.clone())),
            reverse: Pipe::new(reverse, !seed, &stop, (Direction::Reverse, tap)),
            _stop: stop.clone().drop_guard(),
        };
        let (to, from_target) = (proxy.forward.clone(), proxy.reverse.clone());
        tokio::spawn(
            stop.clone()
                .run_until_cancelled_owned(relay_requests(front, target, to, from_target, stop)),
        );
        Ok(proxy)
    }

    /// The counters so far.
    #[must_use]
    pub fn stats(&self) -> ProxyStats {
        ProxyStats {
            forward: self.forward.counts(),
            reverse: self.reverse.counts(),
        }
    }

    /// Changes the impairments of both directions.
    pub fn change(&self, forward: LinkProfile, reverse: LinkProfile) {
        for (pipe, profile) in [(&self.forward, forward), (&self.reverse, reverse)] {
            pipe.link.lock().unwrap_or_else(PoisonError::into_inner).change(profile);
        }
    }
}

async fn relay_requests(
    front: Arc<UdpSocket>,
    target: SocketAddr,
    forward: Pipe,
    reverse: Pipe,
    stop: CancellationToken,
) {
    let mut peers: HashMap<SocketAddr, Arc<UdpSocket>> = HashMap::new();
    let mut buffer = vec![0; MAX_DATAGRAM_BYTES];
    loop {
        // ICMP errors for earlier datagrams surface here and are harmless.
        let Ok((length, from)) = front.recv_from(&mut buffer).await else {
            tokio::task::yield_now().await;
            continue;
        };
        let has_capacity = peers.len() < MAX_PEERS;
        let peer = match peers.entry(from) {
            Entry::Occupied(known) => known.get().clone(),
            Entry::Vacant(new) if has_capacity => {
                let Ok(socket) = UdpSocket::bind(local(target)).await else {
                    continue;
                };
                if socket.connect(target).await.is_err() {
                    continue;
                }
                let socket = new.insert(Arc::new(socket)).clone();
                let replies = relay_replies(socket.clone(), front.clone(), from, reverse.clone());
                tokio::spawn(stop.clone().run_until_cancelled_owned(replies));
                socket
            }
            Entry::Vacant(_) => continue,
        };
        forward.submit(&peer, None, &buffer[..length]);
    }
}

async fn relay_replies(socket: Arc<UdpSocket>, front: Arc<UdpSocket>, to: SocketAddr, reverse: Pipe) {
    let mut buffer = vec![0; MAX_DATAGRAM_BYTES];
    loop {
        match socket.recv(&mut buffer).await {
            Ok(length) => reverse.submit(&front, Some(to), &buffer[..length]),
            Err(_) => tokio::task::yield_now().await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    async fn peer() -> UdpSocket {
        UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap()
    }

    #[tokio::test]
    async fn both_directions_deliver_after_their_delay() {
        let (one, other) = (peer().await, peer().await);
        let slow = |ms| LinkProfile {
            delay: Duration::from_millis(ms),
            ..LinkProfile::default()
        };
        let shown = Arc::new(Mutex::new(Vec::new()));
        let tap = shown.clone();
        let target = other.local_addr().unwrap();
        let tap = move |direction, bytes: &[u8]| tap.lock().unwrap().push((direction, bytes.len()));
        let proxy = Proxy::start_with_tap(target, (slow(30), slow(20)), 1, Arc::new(tap))
            .await
            .unwrap();
        let began = Instant::now();
        let mut buffer = [0; 64];
        one.send_to(b"there", proxy.address).await.unwrap();
        let (length, from) = other.recv_from(&mut buffer).await.unwrap();
        assert_eq!(&buffer[..length], b"there");
        other.send_to(b"back", from).await.unwrap();
        let (length, from) = one.recv_from(&mut buffer).await.unwrap();
        assert_eq!((&buffer[..length], from), (&b"back"[..], proxy.address));
        assert!(began.elapsed() >= Duration::from_millis(50), "never early");
        let seen = proxy.stats();
        assert_eq!((seen.forward.offered, seen.reverse.offered), (1, 1));
        assert_eq!(
            *shown.lock().unwrap(),
            [(Direction::Forward, 5), (Direction::Reverse, 4)]
        );
    }

    #[tokio::test]
    async fn the_proxy_loses_what_a_link_with_its_seed_loses() {
        let (one, other) = (peer().await, peer().await);
        let profile = LinkProfile {
            loss_ppm: 300_000,
            duplicate_ppm: 200_000,
            ..LinkProfile::default()
        };
        let proxy = Proxy::start(other.local_addr().unwrap(), profile, LinkProfile::default(), 9)
            .await
            .unwrap();
        let mut link = Link::new(profile, 9);
        let mut expect = Vec::new();
        for number in 0..200u8 {
            if let Delivery::Delivered { twice, .. } = link.offer(Duration::ZERO, 1) {
                expect.extend(std::iter::repeat_n(number, 1 + usize::from(twice)));
            }
        }
        let mut seen = Vec::new();
        for number in 0..200u8 {
            one.send_to(&[number], proxy.address).await.unwrap();
            // Receive each datagram before sending the next, so that no socket buffer can overflow.
            while seen.len() < expect.len() && expect[seen.len()] == number {
                let mut byte = [0];
                other.recv(&mut byte).await.unwrap();
                seen.push(byte[0]);
            }
        }
        assert_eq!(seen, expect);
    }
}
