//! Targets for SDP offers and trickle ICE fragments.

use sfu::fuzzing;
use std::collections::BTreeSet;

/// The answer to an accepted offer must be valid SDP that follows RFC 3264, whatever the order of the attributes.
pub fn check_offer(input: &[u8]) -> bool {
    let offer = String::from_utf8_lossy(input);
    let result = fuzzing::answer_offer(&offer).ok();
    assert_eq!(
        fuzzing::answer_offer(&with_fmtp_first(&offer)).ok(),
        result,
        "the order of attributes matters"
    );
    if let Some(Some(answer)) = &result {
        check_answer(&offer, answer);
    }
    result.is_some()
}

fn check_answer(offer: &str, answer: &str) {
    assert!(answer.len() <= 2_048 + 10 * offer.len(), "oversized answer: {answer}");
    let is_valid = |line: &str| line.as_bytes().get(1) == Some(&b'=') && !line.contains(char::is_control);
    assert!(
        answer.split_terminator("\r\n").all(is_valid),
        "malformed line: {answer}"
    );
    assert!(
        fuzzing::answer_offer(answer).is_ok(),
        "the answer does not parse: {answer}"
    );
    let (offered, answered) = (values(offer, "m="), values(answer, "m="));
    assert_eq!(offered.len(), answered.len(), "{answer}");
    assert_eq!(
        BTreeSet::from_iter(values(answer, "a=mid:")).len(),
        answered.len(),
        "repeated mid: {answer}"
    );
    for (offered, answered) in offered.into_iter().zip(answered) {
        let is_rejected = answered.split(' ').nth(1) == Some("0");
        let (mut unused, used) = (BTreeSet::from_iter(payload_types(offered)), payload_types(answered));
        let is_subset = used.iter().all(|payload_type| unused.remove(payload_type));
        assert!(is_rejected || is_subset, "m={answered} does not answer m={offered}");
    }
}

/// The rest of each line that starts with `prefix`.
fn values<'a>(sdp: &'a str, prefix: &str) -> Vec<&'a str> {
    sdp.lines()
        .filter_map(|line| line.trim_end().strip_prefix(prefix))
        .collect()
}

fn payload_types(media_line: &str) -> Vec<u8> {
    media_line
        .split_ascii_whitespace()
        .skip(3)
        .filter_map(|format| format.parse().ok())
        .collect()
}

/// Moves each section's `a=fmtp` lines in front of its other attributes, which is the order that Firefox uses.
fn with_fmtp_first(offer: &str) -> String {
    let mut lines: Vec<&str> = offer.lines().collect();
    for section in lines.chunk_by_mut(|_, next| !next.starts_with("m=")) {
        section[1..].sort_by_key(|line| !line.starts_with("a=fmtp:"));
    }
    lines.join("\r\n")
}

/// What an accepted fragment passes on must be bounded and free of control characters.
pub fn check_fragment(input: &[u8]) -> bool {
    let text = String::from_utf8_lossy(input);
    let Ok(values) = fuzzing::fragment_values(&text) else {
        return false;
    };
    assert!(values.len() <= 2 * 64 + 2, "{} values", values.len());
    for value in &values {
        assert!(
            text.contains(value.as_str()) && !value.contains(char::is_control),
            "{value:?}"
        );
    }
    !values.is_empty()
}

/// A viewer's offer in the style of Chromium.
pub fn viewer_offer() -> String {
    let fingerprint = ["AB"; 32].join(":");
    format!(
        "v=0\r\no=- 1 2 IN IP4 192.0.2.7\r\ns=-\r\nt=0 0\r\na=group:BUNDLE 0 1\r\n\
         a=ice-ufrag:peer\r\na=ice-pwd:0123456789012345678901\r\n\
         a=fingerprint:sha-256 {fingerprint}\r\na=setup:actpass\r\n\
         m=audio 9 UDP/TLS/RTP/SAVPF 111 0\r\na=mid:0\r\na=recvonly\r\n\
         a=rtpmap:111 opus/48000/2\r\na=fmtp:111 minptime=10;useinbandfec=1\r\na=rtpmap:0 PCMU/8000\r\n\
         m=video 9 UDP/TLS/RTP/SAVPF 96 97 102\r\na=mid:1\r\na=recvonly\r\n\
         a=extmap:3 http://www.ietf.org/id/draft-holmer-rmcat-transport-wide-cc-extensions-01\r\n\
         a=rtpmap:96 VP8/90000\r\na=rtpmap:97 rtx/90000\r\na=fmtp:97 apt=96\r\n\
         a=rtpmap:102 H264/90000\r\na=fmtp:102 packetization-mode=1;profile-level-id=42001f\r\n"
    )
}

/// Offers of a viewer, a publisher and a viewer with a data channel, and the SFU's own SDP turned into an offer.
pub fn offers() -> Vec<Vec<u8>> {
    let viewer = viewer_offer();
    let publisher = viewer.replace("recvonly", "sendonly");
    let with_data = format!("{viewer}m=application 9 UDP/DTLS/SCTP webrtc-datachannel\r\na=mid:2\r\n");
    let answer = fuzzing::answer_offer(&viewer)
        .ok()
        .flatten()
        .expect("the offer is valid");
    [viewer, publisher, with_data, answer.replace("sendonly", "sendrecv")]
        .map(String::into_bytes)
        .into()
}

/// A trickled candidate, alone and with an ICE restart.
pub fn fragments() -> Vec<Vec<u8>> {
    let trickle = "m=audio 9 RTP/AVP 0\r\na=mid:0\r\na=candidate:1 1 udp 1 192.0.2.7 5000 typ host\r\n";
    let restart = format!("a=ice-ufrag:abcd\r\na=ice-pwd:0123456789012345678901\r\n{trickle}a=end-of-candidates\r\n");
    vec![trickle.into(), restart.into()]
}
