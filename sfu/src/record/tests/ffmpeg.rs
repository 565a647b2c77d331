//! Tests in which ffmpeg encodes the input and decodes the recording.

use super::*;
use crate::publisher::sequencer::Sequencer;
use crate::signaling::sdp::Format;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use forward::rtp::Header;
use rtc::rtp::codec::h264::H264Payloader;
use std::io::Write as _;
use std::process::{Command, Stdio};

/// Runs ffmpeg, asserts that it reports no error, and returns its output.
pub(crate) fn ffmpeg(arguments: &str, input: Vec<u8>) -> Vec<u8> {
    let mut command = Command::new("ffmpeg");
    command.args(["-v", "error", "-xerror"]).args(arguments.split(' '));
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    let mut stdin = child.stdin.take().unwrap();
    let writer = std::thread::spawn(move || stdin.write_all(&input));
    let done = child.wait_with_output().unwrap();
    let errors = String::from_utf8_lossy(&done.stderr);
    assert!(done.status.success() && errors.is_empty(), "{arguments}: {errors}");
    writer.join().unwrap().unwrap();
    done.stdout
}

/// The checksum of each decoded frame.
pub(crate) fn decode(file: Vec<u8>) -> Vec<String> {
    let lines = ffmpeg("-i - -an -autoscale 0 -fps_mode passthrough -f framecrc -", file);
    let lines = String::from_utf8(lines).unwrap();
    let frames = lines.lines().filter(|line| !line.starts_with('#'));
    frames.map(|line| line.rsplit(' ').next().unwrap().to_owned()).collect()
}

/// Joins segments into one file, as the edge does.
fn join(segments: &[Segment]) -> Vec<u8> {
    let init = segments.iter().rev().find_map(|segment| segment.joined_init.clone());
    let mut file = init.or(segments[0].init.clone()).unwrap();
    file.extend(segments.iter().flat_map(|segment| &segment.bytes));
    file
}

/// Three seconds of H.264 in Annex B format, frame by frame.
pub(crate) fn encode(profile: &str, size: &str) -> Vec<Bytes> {
    let arguments = format!(
        "-f lavfi -i testsrc=size={size}:rate=30 -frames:v 90 -pix_fmt yuv420p -c:v libx264 -profile:v {profile} \
         -tune zerolatency -g 30 -bf 0 -x264-params aud=1:sliced-threads=0 -f h264 -"
    );
    let file = Bytes::from(ffmpeg(&arguments, Vec::new()));
    let mut starts: Vec<usize> = (0..file.len())
        .filter(|at| file[*at..].starts_with(&[0, 0, 0, 1, 9]))
        .collect();
    starts.push(file.len());
    starts.windows(2).map(|pair| file.slice(pair[0]..pair[1])).collect()
}

/// Records H.264 packets, with audio from frame `audio_from` on.
fn record_h264(packets: &[Packet], audio_from: u64) -> Vec<Segment> {
    let mut depacketizer = Depacketizer::new(Codec::H264, 32);
    let mut segmenter = Segmenter::new(Some(Codec::H264), LIMITS);
    let (mut segments, mut frames, mut audio_ms) = (Vec::new(), 0, audio_from * 1_000 / 30);
    for packet in packets {
        for frame in depacketizer.push(packet.clone()) {
            let time = on_time(frames * 1_000_000 / 30);
            segments.extend(segmenter.video(frame, time, depacketizer.sets()).unwrap());
            frames += 1;
            while audio_ms < frames * 1_000 / 30 {
                let audio = Frame {
                    ticks: audio_ms * 48,
                    key: true,
                    after_loss: false,
                    data: vec![0xf8, 0xff, 0xfe],
                };
                segmenter.audio(audio, on_time(audio_ms * 1_000)).unwrap();
                audio_ms += 20;
            }
        }
    }
    segments.extend(segmenter.finish().unwrap());
    segments
}

#[test]
fn ffmpeg_decodes_vp8() {
    let (frames, depacketizer) = assemble(Codec::Vp8, &vp8(90));
    let source = decode(include_bytes!("../../../../router/client/assets/clip.ivf").to_vec());
    assert_eq!(
        decode(join(&record(Codec::Vp8, frames, depacketizer.sets()))),
        source[..90]
    );
}

#[test]
fn ffmpeg_decodes_h264_across_a_rotation_and_late_audio() {
    for (profile, sizes) in [("baseline", ["320x180", "180x320"]), ("high", ["642x362", "362x642"])] {
        let inputs = sizes.map(|size| encode(profile, size));
        let source = inputs.each_ref().map(|frames| decode(frames.concat()));
        let segments = record_h264(&packets(&inputs.concat(), H264Payloader::default()), 45);
        assert_eq!(decode(join(&segments[..1])), source[0][..30], "{profile}");
        let file = join(&segments);
        assert_eq!(decode(file.clone()), source.concat(), "{profile}");
        let samples = ffmpeg("-i - -vn -ac 1 -f u8 -", file);
        assert_eq!(samples.len(), 4_500 * 48, "{profile}");
    }
}

/// Passes packets through the ingest's sequencer.
fn ingest(fmtp: String, packets: impl Iterator<Item = Packet>) -> Vec<Packet> {
    let mut sequencer = Sequencer::new(&Format {
        payload_type: 96,
        codec: Codec::H264,
        fmtp,
        rtpmap: "H264/90000".into(),
        rtx: None,
    });
    let numbered = (0..).zip(packets).flat_map(|(sequence_number, packet)| {
        let header = rtc::rtp::Header {
            version: 2,
            sequence_number,
            timestamp: packet.timestamp,
            marker: packet.marker,
            ..rtc::rtp::Header::default()
        };
        let payload = packet.payload;
        let now_ms = u64::from(packet.timestamp / 90);
        sequencer.on_packet(rtc::rtp::Packet { header, payload }, now_ms)
    });
    let parse = |(sequence, raw): (u64, Bytes)| {
        let header = Header::parse(&raw).unwrap();
        Packet {
            sequence,
            timestamp: header.timestamp,
            marker: header.marker,
            payload: raw.slice(header.payload),
        }
    };
    numbered.map(parse).collect()
}

#[test]
fn ffmpeg_decodes_from_a_later_keyframe_if_parameter_sets_are_not_repeated() {
    let inputs = encode("high", "320x180");
    let source = decode(inputs.concat());
    let all = packets(&inputs, H264Payloader::default());
    let sets = assemble(Codec::H264, &all).1.sets().clone();
    let units = [sets.sps, sets.pps].map(|unit| BASE64_STANDARD.encode(unit));
    // The payloader aggregates the sets, and nothing else.
    let has_sets = |packet: &Packet| packet.payload[0] & 0x1f == 24;
    for (fmtp, in_band) in [
        (String::new(), 1),
        (format!("sprop-parameter-sets={}", units.join(",")), 0),
    ] {
        let rest = all[1..].iter().filter(|packet| !has_sets(packet));
        let forwarded = ingest(fmtp, all[..in_band].iter().chain(rest).cloned());
        let late = record_h264(&forwarded[forwarded.len() / 2..], 0);
        assert_eq!(decode(join(&late)), source[60..], "{in_band}");
    }
}
