//! Entry points to the crate's private encoders and parsers, for the fuzz targets in `chaos/fuzz`. Not a stable API.

use crate::MediaError;
use crate::net::receive_batch::DATAGRAM_MAX;
use crate::net::tcp_queue::SendQueue;
use crate::signaling::candidates::Candidates;
use crate::signaling::publisher_offer;
use crate::signaling::sdp::Offer;
use crate::signaling::subscriber_answer::{self, LocalParams, Ssrcs};
use crate::signaling::trickle_ice::Fragment;
use crate::subscriber::rtcp::{self, RtcpMessage, SenderInfo};
use crate::transport::{IceCredentials, stun};
use crate::worker::tcp_listener;
use futures_util::FutureExt as _;
use std::net::{Ipv4Addr, SocketAddr};

/// An address from the documentation range (RFC 5737), which only appears inside messages.
const ADDRESS: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)), 5000);

/// Parses an offer and negotiates it for WHIP and for WHEP. Returns the WHEP answer, if the offer can receive media.
pub fn answer_offer(text: &str) -> Result<Option<String>, MediaError> {
    let offer = Offer::parse(text, usize::MAX)?;
    if publisher_offer::kinds(&offer).is_ok() {
        drop(publisher_offer::engine(&publisher_offer::formats(&offer)));
    }
    let local = LocalParams {
        ufrag: "local",
        password: "9876543210987654321098",
        fingerprint: &["AB"; 32].join(":"),
        candidates: &Candidates {
            udp: vec![ADDRESS],
            tcp: Vec::new(),
        },
        ssrcs: Ssrcs::from(8),
        required_codec: None,
    };
    Ok(subscriber_answer::answer(&offer, &local, true).ok().map(|(sdp, _)| sdp))
}

/// Parses a trickle ICE fragment. Returns every string that it would pass on to the ICE agent.
pub fn fragment_values(text: &str) -> Result<Vec<String>, MediaError> {
    let fragment = Fragment::parse(text, usize::MAX)?;
    let candidates = fragment
        .candidates
        .into_iter()
        .flat_map(|(mid, line)| [mid, Some(line)]);
    Ok(candidates
        .chain([fragment.ufrag, fragment.password])
        .flatten()
        .collect())
}

/// Encodes a STUN binding request that is signed with `password`.
pub fn stun_request(password: &str) -> Vec<u8> {
    let agent = IceCredentials {
        ufrag: "agent".into(),
        password: password.into(),
    };
    stun::binding_request([7; 12], &agent, &agent)
}

/// The success response to a binding request that is signed with `password`.
pub fn stun_respond(bytes: &[u8], password: &str) -> Option<Vec<u8>> {
    let request = stun::request(bytes).filter(|request| request.is_authentic(bytes, password))?;
    Some(request.success_response(ADDRESS, password))
}

/// The transaction id of a success response that is signed with `password`.
pub fn stun_verify_response(bytes: &[u8], password: &str) -> Option<[u8; 12]> {
    stun::verify_response(bytes, password)
}

/// Parses a compound RTCP packet. Returns each message's debug representation and the number of packets that it NACKs.
pub fn read_rtcp(bytes: &[u8]) -> Vec<(String, usize)> {
    let describe = |message: RtcpMessage<'_>| match message {
        RtcpMessage::Nack { list, .. } => (format!("{message:?}"), list.numbers().count()),
        _ => (format!("{message:?}"), 0),
    };
    rtcp::read(bytes).map(describe).collect()
}

/// Encodes a compound RTCP packet with a sender report.
pub fn sender_report() -> Vec<u8> {
    rtcp::sender_report(SenderInfo {
        ssrc: 9,
        ntp: 1 << 40,
        timestamp: 3,
        packets: 4,
        octets: 5,
    })
}

/// Splits an ICE-TCP stream into datagrams, up to the first incomplete or oversized one.
pub fn read_tcp_frames(mut bytes: &[u8]) -> Vec<Vec<u8>> {
    let (mut datagrams, mut buffer) = (Vec::new(), [0; DATAGRAM_MAX]);
    while let Some(Some(length)) = tcp_listener::read_frame(&mut bytes, &mut buffer).now_or_never() {
        datagrams.push(buffer[..length].to_vec());
    }
    datagrams
}

/// Encodes datagrams as an ICE-TCP stream.
pub fn write_tcp_frames(datagrams: &[Vec<u8>]) -> Vec<u8> {
    let (mut queue, mut bytes) = (SendQueue::new(usize::MAX / 2), Vec::new());
    for datagram in datagrams {
        queue.push(datagram);
    }
    queue.take(&mut bytes);
    bytes
}
