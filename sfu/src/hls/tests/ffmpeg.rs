//! A test in which ffmpeg encodes the input and decodes the segments.

use super::*;
use crate::hls::{AacConverter, AacEncoder, AacPipes};
use crate::record::mp4::Video;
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
    let audio = converter.as_ref().map_or(AudioCodec::Opus, |_| AudioCodec::Aac);
    let mut packager = Packager::new(converter);
    let mut window = Window::new(Duration::from_millis(500), audio, ZERO_UNIX_MS);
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

#[test]
fn ffmpeg_decodes_the_slate_as_black_frames_of_the_same_size() {
    for (width, height) in [(16, 64), (180, 320), (854, 480)] {
        let mut window = Window::new(Duration::from_millis(200), AudioCodec::Aac, 0);
        let format = Video {
            codec: Codec::H264,
            width,
            height,
            sets: Default::default(),
            has_varying_sets: false,
        };
        let init = window.new_init(crate::hls::slate::format(&format)).unwrap();
        window.open_segment(0, vec![init.clone()]);
        window.fill(400 * MS).unwrap();
        window.has_ended = true;
        let file = [init.bytes.to_vec(), window.segment_chunks(0, 0).unwrap().concat()].concat();
        let pixels = usize::from(width) * usize::from(height);
        let black = [vec![16; pixels], vec![128; pixels / 2]].concat();
        assert!(
            ffmpeg("-i - -an -fps_mode passthrough -f rawvideo -", file) == black.repeat(12),
            "{width}x{height}"
        );
    }
}
