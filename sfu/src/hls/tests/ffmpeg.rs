//! A test in which ffmpeg encodes the input and decodes the segments.

use super::*;
use crate::hls::{AacConverter, AacEncoder, AacPipes};
use crate::record::tests::ffmpeg::{decode, encode, ffmpeg};
use bytes::Bytes;
use rtc::rtp::codec::h264::H264Payloader;
use rtc::rtp::packetizer::Payloader as _;
use std::sync::Arc;

/// Silence needs no process.
#[derive(Debug)]
struct NoProcess;

impl AacEncoder for NoProcess {
    fn start(&self) -> std::io::Result<AacPipes> {
        Err(std::io::ErrorKind::Unsupported.into())
    }
}

/// Packages frames at 30 fps, without audio.
fn package<'a>(frames: impl Iterator<Item = &'a Bytes>, converter: Option<AacConverter>) -> Window {
    let mut packager = Packager::new(converter);
    let mut window = packager.window(Duration::from_millis(500), ZERO_UNIX_MS);
    let (mut payloader, mut sequence, mapping) = (H264Payloader::default(), 0, mapping(0, Codec::H264));
    for (number, frame) in (0u32..).zip(frames) {
        let now_us = timeline_us(u64::from(number) * 1_000 / 30);
        let payloads = payloader.payload(1_100, frame).unwrap();
        let last = payloads.len() - 1;
        for (index, payload) in payloads.into_iter().enumerate() {
            sequence += 1;
            let packet = Packet {
                sequence,
                timestamp: mapping.rtp.wrapping_add(number * 3_000),
                marker: index == last,
                payload,
            };
            packager.push(0, Codec::H264, packet, Some(mapping), now_us);
        }
        packager.advance(&mut window, now_us).unwrap();
    }
    window
}

#[tokio::test(start_paused = true)]
async fn ffmpeg_decodes_segments_across_a_rotation_with_opus_and_aac() {
    let inputs = [encode("baseline", "320x180"), encode("high", "180x320")];
    let sources = inputs.each_ref().map(|frames| decode(frames.concat()));
    for converter in [None, Some(AacConverter::new(Arc::new(NoProcess), "lamp"))] {
        // The last keyframe completes the second input's last segment.
        let window = package(inputs.iter().flatten().chain(&inputs[0][..1]), converter);
        for (discontinuity, source) in (0u64..).zip(&sources) {
            let mut file = window.init_bytes(discontinuity).unwrap().to_vec();
            for segment in window
                .segments
                .iter()
                .filter(|segment| segment.discontinuity == discontinuity)
            {
                file.extend_from_slice(&window.segment_chunks(0, segment.msn).unwrap().concat());
            }
            assert_eq!(&decode(file.clone()), source, "{:?}", window.audio);
            let audio_ms = ffmpeg("-i - -vn -ac 1 -f u8 -", file).len() / 48;
            assert!(
                (2_800..=3_100).contains(&audio_ms),
                "{audio_ms} ms of {:?}",
                window.audio
            );
        }
    }
}
