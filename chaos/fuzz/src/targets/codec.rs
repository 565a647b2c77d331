//! Targets for the codec parsers that read RTP payloads: keyframe detection, frame sizes and depacketization.

use forward::{
    Codec,
    subscriber::{
        codec_munger::CodecMunger,
        opus::{MERGED_LEN_MAX, Repacketizer},
    },
};
use sfu::record::{
    depacketizer::{Depacketizer, Packet},
    mp4::Video,
};

/// Rewriting a payload's picture id must not change its meaning, and the recorder's frames are bounded by the input.
/// A payload counts as accepted if it starts a keyframe.
pub fn check_video(codec: Codec, input: &[u8]) -> bool {
    let describe = |payload: &[u8]| (codec.starts_keyframe(payload), codec.size(payload));
    let (mut munger, mut rewritten) = (CodecMunger::default(), input.to_vec());
    munger.on_packet(codec, input);
    munger.splice(codec, input);
    munger.on_packet(codec, input).apply(codec, &mut rewritten);
    assert_eq!(describe(&rewritten), describe(input));

    // The second copy has the marker bit, so it continues and completes the frame.
    let mut depacketizer = Depacketizer::new(codec, 1);
    for sequence in 0..2 {
        let packet = Packet {
            sequence,
            timestamp: 0,
            marker: sequence == 1,
            payload: input.to_vec().into(),
        };
        for frame in depacketizer.push(packet) {
            // H.264 replaces a 2-byte length with a 4-byte one, or adds one.
            assert!(
                frame.data.len() <= 2 * (2 * input.len() + 4),
                "{} bytes",
                frame.data.len()
            );
            let video = Video::of(codec, &frame.data, depacketizer.sets());
            assert!(video.is_none_or(|video| video.width > 0 && video.height > 0));
        }
    }
    codec.starts_keyframe(input)
}

/// Keyframes with the shortest and the longest payload descriptor.
pub fn vp8_payloads() -> Vec<Vec<u8>> {
    let frame = [0x10, 2, 0, 0x9d, 1, 0x2a, 0x40, 1, 0xb4, 0, 7, 7];
    vec![
        [&[0x10][..], &frame].concat(),
        [&[0x90, 0xf0, 0x81, 1, 2, 3][..], &frame].concat(),
    ]
}

/// Keyframes without and with layer indices and a scalability structure.
pub fn vp9_payloads() -> Vec<Vec<u8>> {
    let frame = [0x82, 0x49, 0x83, 0x42, 0, 0x13, 0xf0, 0x0b, 0x36, 7];
    let descriptor = [0xaa, 0x81, 2, 0, 5, 0x18, 1, 0x40, 0, 0xb4, 1, 0x04, 1];
    vec![[&[0x88, 1][..], &frame].concat(), [&descriptor[..], &frame].concat()]
}

/// A High profile SPS, a STAP-A with parameter sets and an IDR slice, and the first FU-A of an IDR slice.
pub fn h264_payloads() -> Vec<Vec<u8>> {
    let sps = hex::decode("6764001eacd940a42fe224c044000003000400000300f03c58b658").expect("valid hex");
    let aggregate = [
        &[24, 0, sps.len() as u8][..],
        &sps,
        &[0, 2, 0x68, 1, 0, 3, 0x65, 0x88, 1],
    ]
    .concat();
    vec![sps, aggregate, vec![28, 0x85, 0x88, 2, 3], vec![28, 0xc5, 0x88, 2, 3]]
}

/// Keyframes with the N bit, and with a sequence header and a frame instead.
pub fn av1_payloads() -> Vec<Vec<u8>> {
    vec![
        vec![0x18, 0x0a, 3, 0, 0, 0],
        vec![0x20, 5, 0x0a, 3, 0, 0, 0, 0x32, 2, 0x10, 2],
        vec![0x00, 2, 0x08, 0, 4, 0x34, 0, 0x10, 2],
    ]
}

/// Encodes an SPS from the fields in `input` and requires the parser to find its frame size. The input is the
/// constraint flags, the level, the width and height in macroblocks minus one, and 24-bit reference frame offsets.
/// Large offsets have long runs of zeros, which need emulation prevention bytes.
pub fn check_sps(input: &[u8]) -> bool {
    let Some((&[flags, level, width, height], offsets)) = input.split_first_chunk::<4>() else {
        return false;
    };
    let exp_golomb = |value: u32| format!("{}{:b}", "0".repeat((value + 1).ilog2() as usize), value + 1);
    let offsets = offsets.as_chunks::<3>().0.iter().take(255);
    // Baseline profile, parameter set 0, and picture order count type 1.
    let mut bits = format!(
        "{:08b}{flags:08b}{level:08b}11010011{}",
        66,
        exp_golomb(offsets.len() as u32)
    );
    bits.extend(offsets.map(|offset| exp_golomb(u32::from_be_bytes([0, offset[0], offset[1], offset[2]]))));
    // One reference frame, the size, progressive frames, no cropping, no VUI, and the stop bit.
    bits += &format!("0100{}{}11001", exp_golomb(width.into()), exp_golomb(height.into()));
    let mut sps = vec![0x67];
    for chunk in bits.as_bytes().chunks(8) {
        let byte = chunk.iter().fold(0u8, |byte, bit| (byte << 1) | (bit - b'0')) << (8 - chunk.len());
        if byte <= 3 && sps.ends_with(&[0, 0]) {
            sps.push(3);
        }
        sps.push(byte);
    }
    let pixels = |macroblocks: u8| (u16::from(macroblocks) + 1) * 16;
    assert_eq!(
        Codec::H264.size(&sps),
        Some((pixels(width), pixels(height))),
        "{sps:02x?}"
    );
    true
}

/// Inputs of `check_sps`.
pub fn sps_fields() -> Vec<Vec<u8>> {
    vec![
        vec![0xc0, 31, 79, 44],
        vec![0, 0, 19, 10, 0, 0, 1, 0xc0, 0, 0, 0x7f, 0xff, 0xff, 0x60, 0, 0],
    ]
}

/// Copies of an accepted packet must merge into one that announces and ends with their frames.
pub fn check_opus(input: &[u8]) -> bool {
    let mut repacketizer = Repacketizer::default();
    // Every frame duration is a multiple of 2.5 ms, and only a packet with the right timestamp is added.
    let count = (0..48u32).filter(|step| repacketizer.push(step * 120, input)).count();
    if count > 0 {
        let mut buffer = [0; MERGED_LEN_MAX];
        let merged = repacketizer.write(&mut buffer);
        assert_eq!(merged[..2], [input[0] | 3, 0x80 | count as u8]);
        assert!(merged.ends_with(&input[1..].repeat(count)));
    }
    count > 0
}

/// Single-frame packets whose lengths take one and two bytes.
pub fn opus_payloads() -> Vec<Vec<u8>> {
    vec![vec![0xf8; 20], vec![0x80; 160], vec![0x08; 330]]
}
