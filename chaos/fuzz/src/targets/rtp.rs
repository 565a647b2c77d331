//! Targets for RTP headers, compound RTCP packets and TWCC feedback.

use forward::{
    capture::abs_capture_time,
    congestion::twcc::TwccFeedback,
    rtp::{ExtensionMap, Header, HeaderRewrite, rewrite, rewrite_rtx},
};
use sfu::fuzzing;

const REWRITE: HeaderRewrite = HeaderRewrite {
    payload_type: 102,
    sequence: 1,
    timestamp: 2,
    ssrc: 3,
    twcc: Some((9, 4)),
    playout_delay: None,
};

/// A packet that parses must keep its payload and its mapped extensions when it is forwarded or retransmitted.
pub fn check_rtp(input: &[u8]) -> bool {
    let Ok(header) = Header::parse(input) else { return false };
    let payload = &input[header.payload.clone()];
    for (_, data) in header.elements(input) {
        assert_eq!(abs_capture_time(data).is_some(), [8, 16].contains(&data.len()));
    }
    let mut out = Vec::new();
    rewrite(input, &header, REWRITE, &ExtensionMap::NONE.map(3, 1), &mut out);
    // The TWCC extension and the padding add at most 8 bytes each.
    assert!(out.len() <= input.len() + 16, "{} bytes", out.len());
    let forwarded = Header::parse(&out).expect("a forwarded packet parses");
    assert_eq!(
        (&out[forwarded.payload.clone()], forwarded.marker),
        (payload, header.marker)
    );
    let mapped = header
        .elements(input)
        .filter(|(id, data)| *id == 3 && (1..=16).contains(&data.len()));
    let expected: Vec<(u8, &[u8])> = mapped.map(|(_, data)| (1, data)).chain([(9, &[0u8, 4][..])]).collect();
    assert_eq!(forwarded.elements(&out).collect::<Vec<_>>(), expected);

    let mut rtx = Vec::new();
    rewrite_rtx(input, &header, REWRITE, 0x0506, &mut rtx);
    let retransmitted = Header::parse(&rtx).expect("an RTX packet parses");
    assert_eq!(rtx[retransmitted.payload], [&[5, 6][..], payload].concat());
    true
}

/// Packets with both extension forms, CSRCs and padding, and one that the SFU has forwarded.
pub fn rtp_packets() -> Vec<Vec<u8>> {
    let packet = |flags: u8, after_header: &[u8]| {
        [
            &[0x80 | flags, 96, 0, 7, 0, 0, 0, 9, 0, 0, 0, 1][..],
            after_header,
            &[0x90, 0x80, 1, 0, 0, 3],
        ]
        .concat()
    };
    let one_byte = packet(0x10, &[0xbe, 0xde, 0, 3, 0x31, 1, 2, 0x47, 1, 2, 3, 4, 5, 6, 7, 8]);
    let two_byte = packet(0x10, &[0x10, 0, 0, 2, 3, 2, 1, 2, 4, 1, 9, 0]);
    let (large, mut forwarded) = (packet(0, &[7; 401]), Vec::new());
    let header = Header::parse(&large).expect("the packet is valid");
    rewrite(&large, &header, REWRITE, &ExtensionMap::NONE, &mut forwarded);
    vec![one_byte, two_byte, packet(0x02, &[5; 8]), packet(0x20, &[]), forwarded]
}

/// The output is bounded by the input size, and a truncated packet yields a prefix of the messages.
pub fn check_rtcp(input: &[u8]) -> bool {
    let messages = fuzzing::read_rtcp(input);
    assert!(messages.len() <= input.len() / 4, "{} messages", messages.len());
    let nacked: usize = messages.iter().map(|(_, nacked)| nacked).sum();
    // A four-byte NACK entry covers at most 17 packets.
    assert!(nacked <= input.len() / 4 * 17, "{nacked} packets NACKed");
    assert!(messages.starts_with(&fuzzing::read_rtcp(&input[..input.len() / 2])));
    !messages.is_empty()
}

/// Compound packets with every message type that the SFU reads.
pub fn rtcp_packets() -> Vec<Vec<u8>> {
    let packet = |format: u8, kind: u8, body: &[u8]| {
        [
            &[0x80 | format, kind, 0, 1 + body.len() as u8 / 4, 0, 0, 0, 1][..],
            body,
        ]
        .concat()
    };
    let receiver_report = packet(1, 201, &[3; 24]);
    let nack = packet(1, 205, &[0, 0, 0, 7, 0, 5, 0x80, 1, 0xff, 0xfa, 0xff, 0xff]);
    let twcc = packet(15, 205, &[&[0, 0, 0, 7][..], &twcc_bodies()[0]].concat());
    let pli = packet(1, 206, &[0, 0, 0, 7]);
    let fir = packet(4, 206, &[0, 0, 0, 0, 0, 0, 0, 7, 1, 0, 0, 0]);
    let bye = packet(1, 203, &[]);
    vec![
        [receiver_report, nack, pli].concat(),
        [fuzzing::sender_report(), fir, bye].concat(),
        twcc,
    ]
}

/// Accepted feedback has one arrival per announced packet, and at least one byte of input per received packet.
pub fn check_twcc(input: &[u8]) -> bool {
    let mut feedback = TwccFeedback::default();
    let is_accepted = feedback.parse(input);
    assert!(feedback.arrivals.len() <= 4_096 && feedback.arrivals.iter().flatten().count() <= input.len());
    if is_accepted {
        assert_eq!(feedback.first.to_be_bytes(), input[..2]);
        assert_eq!((feedback.arrivals.len() as u16).to_be_bytes(), input[2..4]);
    }
    is_accepted
}

/// Feedback with a one-bit vector, a two-bit vector and run-length chunks.
pub fn twcc_bodies() -> Vec<Vec<u8>> {
    vec![
        vec![0xff, 0xff, 0, 3, 0, 0, 1, 0, 0xa8, 0, 4, 6],
        vec![0, 1, 0, 3, 0, 0, 1, 0, 0xd8, 0, 4, 0xff, 0xf0, 0, 0, 0],
        vec![0, 1, 1, 4, 0xff, 0xff, 0xff, 0, 0x01, 0, 0x20, 4, 1, 2, 3, 4],
    ]
}
