//! Targets for the gateway's input: RTMP, AMF0, FLV, MPEG-TS, SRT handshakes and H.264.

use gateway::fuzzing::{self, ParsedTag};

const FLV_HEADER: &[u8] = b"FLV\x01\x05\0\0\0\x09\0\0\0\0";
const TS_PACKET_BYTES: usize = 188;
const AUDIO: u8 = 8;
const VIDEO: u8 = 9;

/// Tags of the original format, codec id 12, Enhanced RTMP, ModEx and each multitrack layout.
const TAGS: &[(u8, &[u8])] = &[
    (AUDIO, b"\xaf\x01data"),
    (VIDEO, b"\x17\x01\0\0\x28\0\0\0\x01\x06\0\0\0\x01\x65"),
    (VIDEO, b"\x1c\x01\xff\xff\xd8\0\0\0\x02\x26\x01"),
    (VIDEO, b"\x91hvc1\0\0\x28\0\0\0\x02\x26\x01"),
    (VIDEO, b"\x97\x02\0\0\x01\x03avc1\0\0\0\x01\x65"),
    (AUDIO, b"\x95\x01Opus\0data"),
    (VIDEO, b"\x96\x13avc1\x01\0\0\x01x\0\0\0\x04data"),
    (VIDEO, b"\x96\x23hvc1\x01\0\0\x01xav01\0\0\0\x04data"),
];

/// Each tag must be written as one well-framed FLV tag, or ffmpeg would misread the rest of the stream.
fn check_tags(tags: &[ParsedTag]) -> bool {
    for tag in tags {
        let (framed, trailer) = tag.encoded.split_at(tag.encoded.len() - 4);
        assert_eq!(trailer, (framed.len() as u32).to_be_bytes());
        assert_eq!(framed[1..4], (framed.len() as u32 - 11).to_be_bytes()[1..]);
        assert!(framed.ends_with(&tag.payload));
        assert!(!tag.is_frame || !tag.payload.is_empty(), "an empty frame");
    }
    tags.iter().any(|tag| tag.is_frame)
}

/// The outcome must not depend on how TCP splits the input.
pub fn check_rtmp(input: &[u8]) -> bool {
    let tags = fuzzing::read_rtmp(input, usize::MAX);
    assert_eq!(tags, fuzzing::read_rtmp(input, 3));
    tags.is_some_and(|tags| check_tags(&tags))
}

/// Publishers that use every chunk header, extended timestamps, control messages and an aggregate.
pub fn rtmp_sessions() -> Vec<Vec<u8>> {
    let headers = "03 0003e8 000003 08 01000000 af0161  83 000014 af0162  c3 af0163  43 000005 000002 09 1264 \
        00 05 000001 000002 09 01000000 1276  c1 0500 1277";
    let interleaved = "02 000000 000004 01 00000000 00000004  04 ffffff 00000a 09 01000000 01000000 17010000 \
        05 000000 000009 08 01000000 af016161  c4 01000000 00000000  02 000000 000004 02 00000000 00000005  c4 0165";
    let tags = flv_tags();
    let aggregate = format!(
        "02 000000 000006 04 00000000 000601020304  42 000000 000004 05 00000040  04 0003e8 {:06x} 16 01000000 {}",
        tags.len(),
        hex::encode(&tags)
    );
    let session = |media: &str| {
        let media = hex::decode(media.replace(' ', "")).expect("the corpus is hexadecimal");
        [fuzzing::rtmp_publish_request("rr1.a.k"), media].concat()
    };
    vec![session(headers), session(interleaved), session(&aggregate)]
}

/// Decoded values must survive a round trip, and must not be larger than their input.
pub fn check_amf(input: &[u8]) -> bool {
    let Some(encoded) = fuzzing::reencode_amf(input) else {
        return false;
    };
    assert!(encoded.len() <= input.len());
    assert_eq!(fuzzing::reencode_amf(&encoded), Some(encoded));
    true
}

/// Commands with every supported type.
pub fn amf_commands() -> Vec<Vec<u8>> {
    vec![
        b"\x02\0\x07connect\0\x3f\xf0\0\0\0\0\0\0\x03\0\x0afourCcList\x0a\0\0\0\x02\x02\0\x04hvc1\x05\0\0\x09".to_vec(),
        b"\x0c\0\0\0\x07publish\x0b\x42\x78\0\0\0\0\0\0\0\0\x06\x08\0\0\0\x01\0\x06stereo\x01\x01\0\0\x09".to_vec(),
    ]
}

/// The tags must not depend on how a pipe splits the file.
pub fn check_flv(input: &[u8]) -> bool {
    let tags = fuzzing::read_flv(input, usize::MAX);
    assert_eq!(tags, fuzzing::read_flv(input, 5));
    check_tags(&tags)
}

/// A file with every kind of tag.
pub fn flv_files() -> Vec<Vec<u8>> {
    vec![[FLV_HEADER, &flv_tags()].concat()]
}

fn flv_tags() -> Vec<u8> {
    let mut out = Vec::new();
    for &(type_id, body) in TAGS {
        let length = body.len() as u8;
        out.extend([type_id, 0, 0, length, 0, 0, 40, 0, 0, 0, 0]);
        out.extend(body);
        out.extend([0, 0, 0, 11 + length]);
    }
    out
}

/// Demultiplexes a stream in SRT's messages of seven packets.
pub fn check_mpegts(input: &[u8]) -> bool {
    check_tags(&fuzzing::read_mpegts(input, 7 * TS_PACKET_BYTES))
}

/// A recorded stream with B-frames.
pub fn transport_streams() -> Vec<Vec<u8>> {
    vec![include_bytes!("../../../../sfu/gateway/fixtures/srt-b-frames.m2t").to_vec()]
}

/// A stranger's handshake must not be amplified, reach libsrt, or pass for one that has the passphrase.
pub fn check_srt_handshake(input: &[u8]) -> bool {
    let Some(handshake) = fuzzing::read_srt_handshake(input, "test-only-passphrase") else {
        return false;
    };
    assert!(handshake.responses.iter().all(|response| response.len() <= input.len()));
    assert!(!handshake.is_forwarded);
    assert!(!handshake.has_passphrase);
    handshake.url.is_some()
}

/// Conclusions with a stream ID: alone, with an FEC filter, and with key material.
pub fn srt_handshakes() -> Vec<Vec<u8>> {
    let text = |extension: u8, text: &str| {
        let mut bytes = vec![0, extension, 0, (text.len() / 4) as u8];
        bytes.extend(text.as_bytes().chunks(4).flat_map(|word| word.iter().rev()));
        bytes
    };
    let header: [u32; 16] = [1 << 31, 0, 0, 0, 5, 7, 1, 1_500, 8_192, u32::MAX, 2, 3, 0, 0, 0, 0];
    let mut conclusion: Vec<u8> = header.into_iter().flat_map(u32::to_be_bytes).collect();
    conclusion.extend(text(5, "rr1.a.ann.17.99.sign"));
    let mut keys = b"\0\x03\0\x0e\x12\x20\x29\x01\0\0\0\0\x02\0\x02\0\0\0\x04\x04".to_vec();
    keys.extend([0xA6_u8; 40]);
    [Vec::new(), text(7, "fec,cols:8,rows:-100"), keys]
        .map(|extension| [conclusion.as_slice(), extension.as_slice()].concat())
        .into()
}

/// The input is a length byte, a configuration record and a frame. The output must have a slice, and only NAL unit
/// types that RTP can carry.
pub fn check_avc(input: &[u8]) -> bool {
    let parts = input
        .split_first()
        .and_then(|(&length, rest)| rest.split_at_checked(length.into()));
    let Some(units) = parts.and_then(|(record, frame)| fuzzing::read_avc(record, frame)) else {
        return false;
    };
    assert!(units.iter().all(|unit| matches!(unit[0] & 0x1f, 1..=8)));
    assert!(units.iter().any(|unit| matches!(unit[0] & 0x1f, 1..=5)));
    true
}

/// The configuration records of recorded streams, each before an IDR frame with its own PPS.
pub fn avc_tracks() -> Vec<Vec<u8>> {
    let files: [&[u8]; 2] = [
        include_bytes!("../../../../sfu/gateway/fixtures/rtmp-plain.flv"),
        include_bytes!("../../../../sfu/gateway/fixtures/rtmp-b-frames.flv"),
    ];
    let frame: &[u8] = b"\0\0\0\x04\x68\xce\x3c\x80\0\0\0\x02\x65\x88";
    files
        .into_iter()
        .flat_map(|file| fuzzing::read_flv(file, usize::MAX))
        .filter(|tag| tag.encoded[0] == VIDEO && tag.encoded[11..].starts_with(b"\x17\0"))
        .map(|config| [&[config.payload.len() as u8][..], &config.payload[..], frame].concat())
        .collect()
}
