//! What a node tells its media plane when it starts: plain values, all with defaults, none read from the environment.
//!
//! Every queue of this crate has its bound here, so that an operator (and a reader) finds them in one place.

use crate::record::Recording;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

/// How the media plane of one node runs.
#[derive(Clone, Debug)]
pub struct Options {
    /// This node's id.
    pub node: u64,
    /// This node's media region.
    pub region: String,
    /// Address that all media sockets bind to.
    pub ip: IpAddr,
    /// A second one, of the other family (IPv6, as a rule): viewers are told both.
    pub ip_also: Option<IpAddr>,
    /// Address that is written into SDP answers, and told to other nodes for their trunks; absent: `ip`. With `ip_also` it stands
    /// for the one of its own family.
    pub announce: Option<IpAddr>,
    /// The one UDP port of all viewers; 0 takes a free one.
    pub udp_port: u16,
    /// The first UDP port of publishers, each of which has one of its own: `publishers_max` in a row. 0 takes free ones.
    pub publisher_port: u16,
    /// The one TCP port of viewers whose networks let no UDP through; 0 takes a free one, absent: none.
    pub tcp_port: Option<u16>,
    /// TCP connections of viewers, those included that haven't proven yet whose they are: the oldest of these is closed for another.
    pub tcp_connections_max: usize,
    /// Bytes that wait for one TCP connection; what comes on top of them is lost until they are gone.
    pub tcp_buffer: usize,
    /// The UDP port of the trunks to other nodes; 0 takes a free one.
    pub trunk_port: u16,
    /// Threads that send to viewers. One more does handshakes, so that a storm of joins never holds back a picture.
    pub lanes: usize,
    /// Inputs (datagrams, wakes, arrivals) that may wait for one lane; more are dropped and counted.
    pub lane_queue: usize,
    /// A lane that takes longer than this to give a picture to all its viewers, mostly and for seconds, has too much to send: they
    /// get less, and newcomers are refused with `busy` when all lanes have.
    pub stay_max: Duration,
    /// Viewers that this node takes; more are refused with `busy`.
    pub viewers_max: usize,
    /// Publishers that this node takes.
    pub publishers_max: usize,
    /// Auctions whose video this node carries at once.
    pub stages_max: usize,
    /// Bytes of an SDP offer or fragment.
    pub sdp_max: usize,
    /// Packets kept per track for NACK and instant join; a power of two.
    pub ring_packets: usize,
    /// A keyframe older than this isn't replayed to a newcomer: a fresh one is asked for.
    pub replay_age: Duration,
    /// The seller is asked for a keyframe at most once in this time.
    pub keyframe_gap: Duration,
    /// A viewer that sends nothing (no ICE consent) for this long is gone.
    pub viewer_silence: Duration,
    /// A handshake that takes longer than this is given up.
    pub handshake_max: Duration,
    /// The stream goes down when its publisher has sent no STUN, RTP or RTCP for 2 s plus this long.
    pub publisher_grace: Duration,
    /// How long a relay's subscription lives without renewal.
    pub lease: Duration,
    /// A parent that is silent for this long, while media is due, is left for its spare. Each relay hears from its parent at least
    /// each 20 ms.
    pub trunk_silence: Duration,
    /// Kernel buffer of each media socket, bytes.
    pub socket_buffer: usize,
    /// How streams are recorded that come in here; absent: they aren't.
    pub record: Option<Recording>,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            node: 0,
            region: String::new(),
            ip: IpAddr::V4(Ipv4Addr::LOCALHOST),
            ip_also: None,
            announce: None,
            udp_port: 0,
            publisher_port: 0,
            tcp_port: None,
            tcp_connections_max: 4096,
            tcp_buffer: 128 * 1024,
            trunk_port: 0,
            lanes: 1,
            lane_queue: 4096,
            stay_max: Duration::from_millis(50),
            viewers_max: 2000,
            publishers_max: 64,
            stages_max: 4096,
            sdp_max: 64 * 1024,
            ring_packets: 2048,
            replay_age: Duration::from_secs(2),
            keyframe_gap: Duration::from_secs(1),
            viewer_silence: Duration::from_secs(15),
            handshake_max: Duration::from_secs(10),
            publisher_grace: Duration::from_secs(3),
            lease: Duration::from_secs(2),
            trunk_silence: Duration::from_millis(60),
            socket_buffer: 4 << 20,
            record: None,
        }
    }
}

impl Options {
    /// The address that viewers are told, once the socket has its port.
    pub(crate) fn announced(&self, bound: SocketAddr) -> SocketAddr {
        // A lone socket of IPv6 may take IPv4 too: there the operator knows best.
        let fits = |announce: &IpAddr| self.ip_also.is_none() || announce.is_ipv4() == bound.is_ipv4();
        let ip = self.announce.filter(fits);
        SocketAddr::new(ip.unwrap_or(bound.ip()), bound.port())
    }
}

/// Another node's media plane, as the cluster map knows it. The list that a node is given holds all nodes of the map, itself
/// included or not: a node's place in the relays' tree doesn't change when another dies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peer {
    /// Its id.
    pub node: u64,
    /// Its media region.
    pub region: String,
    /// Its trunk socket.
    pub trunk: SocketAddr,
    /// `host:port` or URL of its gRPC server.
    pub grpc: String,
    /// It may relay to others: it is alive, and isn't being drained.
    pub is_up: bool,
}
