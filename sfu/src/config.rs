//! The SFU's configuration. Every option has a default, and every queue in the crate has its limit here.

use crate::hls::HlsOptions;
use crate::record::RecordingOptions;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

/// Configuration of one node's SFU.
#[derive(Clone, Debug)]
pub struct Options {
    /// This node's id.
    pub node: u64,
    /// This node's media region.
    pub region: String,
    /// Address that all media sockets bind to.
    pub ip: IpAddr,
    /// A second bind address of the other family (usually IPv6). Viewers get candidates for both.
    pub secondary_ip: Option<IpAddr>,
    /// Addresses that replace `ip` in SDP answers, most preferred first. Other nodes' trunks use the first. With
    /// `secondary_ip`, each replaces only the address of its own family.
    pub announce: Vec<IpAddr>,
    /// UDP port shared by all viewers. 0 picks a free port.
    pub udp_port: u16,
    /// First of `publishers_max` consecutive UDP ports, one per publisher. 0 picks free ports.
    pub publisher_port: u16,
    /// ICE-TCP port for viewers and publishers without UDP. 0 picks a free port; `None` disables ICE-TCP.
    pub tcp_port: Option<u16>,
    /// Maximum ICE-TCP connections. At the limit, the oldest unauthenticated one is evicted.
    pub tcp_connections_max: usize,
    /// Send queue of one TCP connection, in bytes. After an overflow, media is dropped until the queue drains.
    pub tcp_buffer: usize,
    /// UDP port for trunks to other nodes. 0 picks a free port.
    pub trunk_port: u16,
    /// Threads that send to viewers, each with its own socket on `udp_port`. For every four, an additional thread runs
    /// handshakes, so that a burst of joins cannot delay frames.
    pub send_threads: usize,
    /// A send worker with at least this many viewers is busy: it accepts small delays to save system calls.
    pub busy_worker_viewers: usize,
    /// How long audio may wait on a busy worker, to be sent with the next video frame. Zero sends it as it arrives.
    pub audio_wait: Duration,
    /// Capacity of each worker's input queue. Inputs beyond it are dropped and counted.
    pub worker_queue: usize,
    /// A worker is overloaded if, for several seconds, most frames take longer than this to reach all its viewers. Its
    /// viewers then drop a layer. If all workers are overloaded, new viewers are refused with `busy`.
    pub overload_latency: Duration,
    /// Maximum viewers. Further ones are refused with `busy`.
    pub viewers_max: usize,
    /// Maximum publishers.
    pub publishers_max: usize,
    /// Maximum auctions whose streams this node carries at once.
    pub streams_max: usize,
    /// Maximum size of an SDP offer or fragment, in bytes.
    pub sdp_max: usize,
    /// Packets cached per track for NACKs and GOP replay. Must be a power of two.
    pub ring_packets: usize,
    /// Maximum age of a GOP that is replayed to a new viewer. Beyond it, a keyframe is requested.
    pub replay_age: Duration,
    /// Minimum interval between keyframe requests to the publisher.
    pub keyframe_request_interval: Duration,
    /// ICE consent timeout: a viewer that sends nothing for this long is removed.
    pub viewer_timeout: Duration,
    /// Timeout for the ICE and DTLS handshake. A publisher must send media within twice this time.
    pub handshake_timeout: Duration,
    /// A publisher's session ends when it has sent no STUN, RTP or RTCP for 2 s plus this long.
    pub publisher_grace: Duration,
    /// Lifetime of a relay's subscription without renewal.
    pub lease: Duration,
    /// A relay fails over to its standby after this much silence from a parent that should be sending. Parents send a
    /// keepalive every 20 ms.
    pub trunk_silence: Duration,
    /// Whether a distant trunk's round trip and jitter lengthen `trunk_silence`.
    pub adapt_trunk_silence: bool,
    /// Kernel buffer size of each media socket, in bytes.
    pub socket_buffer: usize,
    /// Recording of streams published to this node. `None` disables it.
    pub record: Option<RecordingOptions>,
    /// HLS packaging of streams published to this node.
    pub hls: HlsOptions,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            node: 0,
            region: String::new(),
            ip: IpAddr::V4(Ipv4Addr::LOCALHOST),
            secondary_ip: None,
            announce: Vec::new(),
            udp_port: 0,
            publisher_port: 0,
            tcp_port: None,
            tcp_connections_max: 4096,
            tcp_buffer: 128 * 1024,
            trunk_port: 0,
            send_threads: 1,
            busy_worker_viewers: 32,
            audio_wait: Duration::from_millis(40),
            worker_queue: 4096,
            overload_latency: Duration::from_millis(50),
            viewers_max: 2000,
            publishers_max: 64,
            streams_max: 4096,
            sdp_max: 64 * 1024,
            ring_packets: 2048,
            replay_age: Duration::from_secs(2),
            keyframe_request_interval: Duration::from_secs(1),
            viewer_timeout: Duration::from_secs(15),
            handshake_timeout: Duration::from_secs(10),
            publisher_grace: Duration::from_secs(8),
            lease: Duration::from_secs(2),
            trunk_silence: Duration::from_millis(60),
            adapt_trunk_silence: true,
            socket_buffer: 4 << 20,
            record: None,
            hls: HlsOptions::default(),
        }
    }
}

impl Options {
    /// The addresses to advertise for a bound socket. There is at least one.
    pub(crate) fn announced(&self, bound: SocketAddr) -> Vec<SocketAddr> {
        // A single IPv6 socket may be dual-stack, so the configured addresses are used whatever their family.
        let fits = |ip: &&IpAddr| self.secondary_ip.is_none() || ip.is_ipv4() == bound.is_ipv4();
        let fitting = self.announce.iter().filter(fits);
        let addresses: Vec<SocketAddr> = fitting.map(|ip| SocketAddr::new(*ip, bound.port())).collect();
        if addresses.is_empty() { vec![bound] } else { addresses }
    }
}

/// Another node's SFU, as listed in the roster. The peer list includes nodes that are down, so that a failure does
/// not change the other nodes' positions in the relay tree. It may or may not include this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peer {
    /// Node id.
    pub node: u64,
    /// Media region.
    pub region: String,
    /// Address of its trunk socket.
    pub trunk: SocketAddr,
    /// `host:port` or URL of its gRPC server.
    pub grpc: String,
    /// Whether it may serve as a relay: it is alive and not draining.
    pub is_up: bool,
}
