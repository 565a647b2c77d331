//! Targets for STUN messages (RFC 8489) and their framing over ICE-TCP (RFC 4571).

use ring::hmac;
use sfu::fuzzing;

const PASSWORD: &str = "0123456789abcdefghijkl";
const HEADER_LEN: usize = 20;
/// Type and length of `MESSAGE-INTEGRITY`, and the size of the whole attribute.
const INTEGRITY_HEADER: [u8; 4] = [0, 8, 0, 20];
const INTEGRITY_LEN: usize = 24;

/// Only a correctly signed message is accepted, and a request gets a small response with the same transaction id.
pub fn check_message(input: &[u8]) -> bool {
    assert_eq!(fuzzing::stun_respond(input, "another password"), None);
    assert_eq!(fuzzing::stun_verify_response(input, "another password"), None);
    let transaction = match fuzzing::stun_respond(input, PASSWORD) {
        Some(response) => {
            assert!(
                response.len() <= 2 * input.len(),
                "a response of {} bytes",
                response.len()
            );
            Some(fuzzing::stun_verify_response(&response, PASSWORD).expect("the response is signed"))
        }
        None => fuzzing::stun_verify_response(input, PASSWORD),
    };
    let Some(transaction) = transaction else { return false };
    assert_eq!(transaction, input[8..HEADER_LEN]);
    let (at, mac) = expected_integrity(input).expect("an accepted message has MESSAGE-INTEGRITY");
    assert_eq!(&input[at..at + 20], mac.as_ref(), "accepted with a wrong signature");
    true
}

/// Recomputes the length field and `MESSAGE-INTEGRITY`.
pub fn repair(input: &mut [u8]) {
    if let Some((at, mac)) = expected_integrity(input) {
        input[at..at + 20].copy_from_slice(mac.as_ref());
        let length = (input.len() - HEADER_LEN) as u16;
        input[2..4].copy_from_slice(&length.to_be_bytes());
    }
}

/// The offset and the correct value of the HMAC, computed independently of the SFU.
fn expected_integrity(message: &[u8]) -> Option<(usize, hmac::Tag)> {
    let mut at = HEADER_LEN;
    while !message.get(at..at + INTEGRITY_LEN)?.starts_with(&INTEGRITY_HEADER) {
        at += 4 + usize::from(u16::from_be_bytes([message[at + 2], message[at + 3]])).next_multiple_of(4);
    }
    let length = ((at + INTEGRITY_LEN - HEADER_LEN) as u16).to_be_bytes();
    let key = hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, PASSWORD.as_bytes());
    Some((
        at + 4,
        hmac::sign(&key, &[&message[..2], &length[..], &message[4..at]].concat()),
    ))
}

/// A binding request and its response.
pub fn messages() -> Vec<Vec<u8>> {
    let request = fuzzing::stun_request(PASSWORD);
    let response = fuzzing::stun_respond(&request, PASSWORD).expect("the request is signed");
    vec![request, response]
}

/// The datagrams of a stream must encode to a prefix of it.
pub fn check_tcp_stream(input: &[u8]) -> bool {
    let datagrams = fuzzing::read_tcp_frames(input);
    assert!(input.starts_with(&fuzzing::write_tcp_frames(&datagrams)));
    !datagrams.is_empty()
}

/// Streams of STUN messages, and of empty and short datagrams.
pub fn tcp_streams() -> Vec<Vec<u8>> {
    let short = [vec![0x80, 96], Vec::new(), vec![1; 9]];
    vec![
        fuzzing::write_tcp_frames(&messages()),
        fuzzing::write_tcp_frames(&short),
    ]
}
