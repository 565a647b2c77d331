//! The subset of STUN that an ICE-lite agent needs (RFC 8489, RFC 8445).
//!
//! The remote full agent runs the checks, nominates a pair and refreshes consent. This side authenticates its binding
//! requests and responds immediately, which keeps joins fast. It sends requests of its own only for `path_validation`.

use super::IceCredentials;
use crc::{CRC_32_ISO_HDLC, Crc};
use ring::hmac;
use std::net::{IpAddr, SocketAddr};

const COOKIE: [u8; 4] = [0x21, 0x12, 0xa4, 0x42];
const HEADER_LEN: usize = 20;
const BINDING_REQUEST: u16 = 0x0001;
const BINDING_SUCCESS: u16 = 0x0101;
const USERNAME: u16 = 0x0006;
const MESSAGE_INTEGRITY: u16 = 0x0008;
const XOR_MAPPED_ADDRESS: u16 = 0x0020;
const PRIORITY: u16 = 0x0024;
const USE_CANDIDATE: u16 = 0x0025;
const FINGERPRINT: u16 = 0x8028;
const ICE_CONTROLLED: u16 = 0x8029;
/// HMAC-SHA1 length.
const MAC_LEN: usize = 20;
static CRC_32: Crc<u32> = Crc::<u32>::new(&CRC_32_ISO_HDLC);

/// A binding request that borrows from its datagram.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Request<'a> {
    transaction: [u8; 12],
    /// `local:remote` username fragments.
    pub(crate) username: &'a str,
    /// Whether `USE-CANDIDATE` is set.
    pub(crate) nominated: bool,
    /// Offset of `MESSAGE-INTEGRITY`.
    integrity_at: usize,
}

/// Whether the datagram looks like STUN (RFC 7983).
pub(crate) fn is_stun(bytes: &[u8]) -> bool {
    bytes.len() >= HEADER_LEN && bytes[0] < 4 && bytes[4..8] == COOKIE
}

/// Whether this is a binding success response. It has no username, so it must be routed by its transaction id.
pub(crate) fn is_response(bytes: &[u8]) -> bool {
    bytes.starts_with(&BINDING_SUCCESS.to_be_bytes())
}

/// A message's transaction id.
pub(crate) fn transaction_id(bytes: &[u8]) -> Option<[u8; 12]> {
    bytes.get(8..HEADER_LEN)?.try_into().ok()
}

/// Encodes a binding request to the agent `theirs`. `PRIORITY` is mandatory but unused, as the remote agent is
/// controlling.
pub(crate) fn binding_request(transaction: [u8; 12], local: &IceCredentials, remote: &IceCredentials) -> Vec<u8> {
    let mut out = head(BINDING_REQUEST, transaction);
    attribute(
        &mut out,
        USERNAME,
        format!("{}:{}", remote.ufrag, local.ufrag).as_bytes(),
    );
    attribute(&mut out, PRIORITY, &1u32.to_be_bytes());
    attribute(&mut out, ICE_CONTROLLED, &[0; 8]);
    sign(&mut out, &remote.password);
    out
}

/// The transaction id of a success response, if it is authenticated with `password`.
pub(crate) fn verify_response(bytes: &[u8], password: &str) -> Option<[u8; 12]> {
    let read = read(bytes, BINDING_SUCCESS)?;
    is_signed(bytes, read.integrity_at?, password).then_some(read.transaction)
}

/// Parses a binding request without authenticating it. Returns `None` for other or malformed messages.
pub(crate) fn request(bytes: &[u8]) -> Option<Request<'_>> {
    let read = read(bytes, BINDING_REQUEST)?;
    Some(Request {
        transaction: read.transaction,
        username: read.username?,
        nominated: read.nominated,
        integrity_at: read.integrity_at?,
    })
}

/// The attributes of a message that this agent uses.
struct Message<'a> {
    transaction: [u8; 12],
    username: Option<&'a str>,
    nominated: bool,
    integrity_at: Option<usize>,
}

fn read(bytes: &[u8], kind: u16) -> Option<Message<'_>> {
    if !is_stun(bytes) || u16::from_be_bytes([bytes[0], bytes[1]]) != kind {
        return None;
    }
    let length = usize::from(u16::from_be_bytes([bytes[2], bytes[3]]));
    if length + HEADER_LEN != bytes.len() || length % 4 != 0 {
        return None;
    }
    let (mut username, mut nominated, mut integrity_at) = (None, false, None);
    let mut at = HEADER_LEN;
    while at + 4 <= bytes.len() && integrity_at.is_none() {
        let kind = u16::from_be_bytes([bytes[at], bytes[at + 1]]);
        let length = usize::from(u16::from_be_bytes([bytes[at + 2], bytes[at + 3]]));
        let value = bytes.get(at + 4..at + 4 + length)?;
        match kind {
            USERNAME => username = Some(std::str::from_utf8(value).ok()?),
            USE_CANDIDATE => nominated = true,
            MESSAGE_INTEGRITY if length == MAC_LEN => integrity_at = Some(at),
            _ => {}
        }
        at += 4 + length.next_multiple_of(4);
    }
    let transaction: [u8; 12] = bytes.get(8..HEADER_LEN)?.try_into().ok()?;
    Some(Message {
        transaction,
        username,
        nominated,
        integrity_at,
    })
}

/// Verifies `MESSAGE-INTEGRITY`.
fn is_signed(bytes: &[u8], integrity_at: usize, password: &str) -> bool {
    let Some(mac) = bytes.get(integrity_at + 4..integrity_at + 4 + MAC_LEN) else {
        return false;
    };
    let key = hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, password.as_bytes());
    hmac::verify(&key, &signed_part(bytes, integrity_at), mac).is_ok()
}

impl Request<'_> {
    /// The local username fragment, which identifies the viewer.
    pub(crate) fn local_ufrag(&self) -> &str {
        self.username.split(':').next().unwrap_or("")
    }

    /// Whether the request is signed with `password`.
    pub(crate) fn is_authentic(&self, bytes: &[u8], password: &str) -> bool {
        is_signed(bytes, self.integrity_at, password)
    }

    /// Encodes the success response, with `from` as the mapped address.
    pub(crate) fn success_response(&self, from: SocketAddr, password: &str) -> Vec<u8> {
        let mut out = head(BINDING_SUCCESS, self.transaction);
        attribute(&mut out, XOR_MAPPED_ADDRESS, &self.xor_address(from));
        sign(&mut out, password);
        out
    }

    fn xor_address(&self, from: SocketAddr) -> Vec<u8> {
        let port = (from.port() ^ 0x2112).to_be_bytes();
        let mut mask = COOKIE.to_vec();
        mask.extend_from_slice(&self.transaction);
        let (family, octets) = match from.ip() {
            IpAddr::V4(ip) => (1, ip.octets().to_vec()),
            IpAddr::V6(ip) => (2, ip.octets().to_vec()),
        };
        let mut value = vec![0, family, port[0], port[1]];
        value.extend(octets.iter().zip(&mask).map(|(octet, mask)| octet ^ mask));
        value
    }
}

fn head(kind: u16, transaction: [u8; 12]) -> Vec<u8> {
    let mut out = Vec::with_capacity(128);
    out.extend_from_slice(&kind.to_be_bytes());
    out.extend_from_slice(&[0, 0]);
    out.extend_from_slice(&COOKIE);
    out.extend_from_slice(&transaction);
    out
}

/// Appends `MESSAGE-INTEGRITY` and `FINGERPRINT`.
fn sign(out: &mut Vec<u8>, password: &str) {
    let key = hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, password.as_bytes());
    let mac = hmac::sign(&key, &signed_part(out, out.len()));
    attribute(out, MESSAGE_INTEGRITY, mac.as_ref());
    set_length(out, 8);
    let crc = CRC_32.checksum(out) ^ 0x5354_554e;
    attribute(out, FINGERPRINT, &crc.to_be_bytes());
}

fn attribute(out: &mut Vec<u8>, kind: u16, value: &[u8]) {
    out.extend_from_slice(&kind.to_be_bytes());
    out.extend_from_slice(&(value.len() as u16).to_be_bytes());
    out.extend_from_slice(value);
    out.resize(out.len().next_multiple_of(4), 0);
    set_length(out, 0);
}

/// Sets the length field as if `more` bytes were already appended.
fn set_length(out: &mut [u8], more: usize) {
    let length = ((out.len() - HEADER_LEN + more) as u16).to_be_bytes();
    out[2..4].copy_from_slice(&length);
}

/// The input of the HMAC: everything before `MESSAGE-INTEGRITY`, with a length field that includes that attribute.
fn signed_part(bytes: &[u8], integrity_at: usize) -> Vec<u8> {
    let mut signed = bytes[..integrity_at].to_vec();
    set_length(&mut signed, 4 + MAC_LEN);
    signed
}

#[cfg(test)]
mod tests {
    use super::*;

    /// RFC 5769, 2.1: sample request; password `VOkJxbRl1RmTxUk/WvJxBt`, user `evtj:h6vY`.
    const SAMPLE: [u8; 108] = [
        0x00, 0x01, 0x00, 0x58, 0x21, 0x12, 0xa4, 0x42, 0xb7, 0xe7, 0xa7, 0x01, 0xbc, 0x34, 0xd6, 0x86, 0xfa, 0x87,
        0xdf, 0xae, 0x80, 0x22, 0x00, 0x10, 0x53, 0x54, 0x55, 0x4e, 0x20, 0x74, 0x65, 0x73, 0x74, 0x20, 0x63, 0x6c,
        0x69, 0x65, 0x6e, 0x74, 0x00, 0x24, 0x00, 0x04, 0x6e, 0x00, 0x01, 0xff, 0x80, 0x29, 0x00, 0x08, 0x93, 0x2f,
        0xf9, 0xb1, 0x51, 0x26, 0x3b, 0x36, 0x00, 0x06, 0x00, 0x09, 0x65, 0x76, 0x74, 0x6a, 0x3a, 0x68, 0x36, 0x76,
        0x59, 0x20, 0x20, 0x20, 0x00, 0x08, 0x00, 0x14, 0x9a, 0xea, 0xa7, 0x0c, 0xbf, 0xd8, 0xcb, 0x56, 0x78, 0x1e,
        0xf2, 0xb5, 0xb2, 0xd3, 0xf2, 0x49, 0xc1, 0xb5, 0x71, 0xa2, 0x80, 0x28, 0x00, 0x04, 0xe5, 0x7a, 0x3b, 0xcf,
    ];
    const PASSWORD: &str = "VOkJxbRl1RmTxUk/WvJxBt";

    #[test]
    fn rfc_5769_sample_parses_and_authenticates() {
        let request = request(&SAMPLE).unwrap();
        assert_eq!(
            (request.username, request.local_ufrag(), request.nominated),
            ("evtj:h6vY", "evtj", false)
        );
        assert!(request.is_authentic(&SAMPLE, PASSWORD));
        assert!(!request.is_authentic(&SAMPLE, "another"));
        let mut changed = SAMPLE;
        changed[44] ^= 1;
        assert!(!super::request(&changed).unwrap().is_authentic(&changed, PASSWORD));
    }

    #[test]
    fn fingerprint_matches_rfc_5769() {
        assert_eq!(CRC_32.checksum(&SAMPLE[..100]) ^ 0x5354_554e, 0xe57a_3bcf);
    }

    #[test]
    fn rtc_crate_parses_the_success_response() {
        for from in ["192.0.2.1:32853", "[2001:db8::1]:5"] {
            let from: SocketAddr = from.parse().unwrap();
            let bytes = request(&SAMPLE).unwrap().success_response(from, PASSWORD);
            let mut message = rtc::stun::message::Message::new();
            message.raw = bytes.clone();
            message.decode().unwrap();
            let mut address = rtc::stun::xoraddr::XorMappedAddress::default();
            use rtc::stun::message::Getter as _;
            address.get_from(&message).unwrap();
            assert_eq!((address.ip, address.port), (from.ip(), from.port()));
            let key = hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, PASSWORD.as_bytes());
            let at = bytes.len() - 8 - 24;
            assert!(hmac::verify(&key, &signed_part(&bytes, at), &bytes[at + 4..at + 24]).is_ok());
        }
    }

    #[test]
    fn truncated_requests_are_rejected_and_corrupt_ones_do_not_panic() {
        for end in 0..SAMPLE.len() {
            assert_eq!(request(&SAMPLE[..end]), None, "cut to {end}");
        }
        for at in 0..SAMPLE.len() {
            let mut changed = SAMPLE;
            changed[at] = 0xff;
            if let Some(request) = request(&changed) {
                let _ = request.is_authentic(&changed, PASSWORD);
            }
        }
    }
}
