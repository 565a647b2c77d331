//! Runs the system's ffmpeg under `bwrap`, and also `WHIP_FFMPEG` if it exists. Only the long suites install that one.
//!
//! The tracks' clock stands still, so that a busy machine does not count as an overload.

use super::{B_FRAMES_SPS, SMALL_SPS, TestStream, config, idr, options};
use crate::{
    diagnosis::Problem,
    flv::{FileReader, Tag, TagRole, TrackKind},
    tracks::{Frame, Layer, Toolbox, Tracks, VideoFrame, h264::VideoFormat},
};
use bytes::BytesMut;
use std::{
    io::Write as _,
    path::{Path, PathBuf},
    process::Stdio,
    sync::Arc,
    time::{Duration, Instant},
};

const SYSTEM_FFMPEG: &str = "/usr/bin/ffmpeg";
const PLAIN: &[u8] = include_bytes!("../../../fixtures/rtmp-plain.flv");
const B_FRAMES: &[u8] = include_bytes!("../../../fixtures/rtmp-b-frames.flv");
const HEVC: &[u8] = include_bytes!("../../../fixtures/rtmp-hevc.flv");
const START_MS: i64 = 10_000;
const TIMEOUT: Duration = Duration::from_secs(120);

fn first_allowed_cpu() -> usize {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let (_, list) = status.split_once("Cpus_allowed_list:\t").unwrap();
    list.split(['-', ',', '\n']).next().unwrap().parse().unwrap()
}

async fn toolboxes() -> Vec<Arc<Toolbox>> {
    let mut programs = vec![PathBuf::from(SYSTEM_FFMPEG)];
    programs.extend(
        std::env::var_os("WHIP_FFMPEG")
            .map(PathBuf::from)
            .filter(|path| path.is_absolute() && path.exists()),
    );
    let mut toolboxes = Vec::new();
    for program in programs {
        let toolbox = Toolbox::open(options(&program, first_allowed_cpu())).await.unwrap();
        assert!(toolbox.warnings().is_empty(), "{:?}", toolbox.warnings());
        toolboxes.push(toolbox);
    }
    toolboxes
}

/// The first `duration_ms` of one track of a file.
fn read_track(file: &[u8], kind: TrackKind, duration_ms: i64) -> Vec<Tag> {
    let mut input = BytesMut::from(file);
    let mut reader = FileReader::default();
    std::iter::from_fn(|| reader.next_tag(&mut input))
        .filter(|tag| tag.kind == kind && tag.dts_ms < duration_ms)
        .map(|tag| tag.at(START_MS + tag.dts_ms))
        .collect()
}

fn publish(toolbox: Arc<Toolbox>, tags: Vec<Tag>) -> Tracks {
    let now = Instant::now();
    let mut tracks = Tracks::new(toolbox, "ann", now);
    for tag in tags {
        tracks.push(tag, now);
    }
    tracks
}

async fn next_frame(tracks: &mut Tracks) -> Frame {
    tokio::time::timeout(TIMEOUT, tracks.next()).await.unwrap()
}

/// Checks the first GOP of a layer at 15 fps.
async fn assert_gop(tracks: &mut Tracks, layer: Layer, idr_times_ms: [i64; 2], macroblocks: u32) {
    let mut frames: Vec<VideoFrame> = Vec::new();
    while frames.len() < 16 {
        match next_frame(tracks).await {
            Frame::Video(frame) if frame.layer == layer => frames.push(frame),
            _ => {}
        }
    }
    frames.retain(|frame| frame.is_idr);
    let idr_times: Vec<i64> = frames.iter().map(|frame| frame.pts_ms).collect();
    assert_eq!(idr_times, idr_times_ms);
    let format = VideoFormat::from_sps(&frames[1].nal_units[0]).unwrap();
    assert!(format.plays_in_browsers && !format.declares_b_frames);
    assert_eq!(format.size.macroblocks(), macroblocks);
}

#[tokio::test]
async fn b_frames_and_h265_become_baseline_h264_at_their_own_times() {
    for toolbox in toolboxes().await {
        for file in [B_FRAMES, HEVC] {
            let mut tracks = publish(toolbox.clone(), read_track(file, TrackKind::Video, 2_000));
            assert_gop(&mut tracks, Layer::Main, [START_MS + 133, START_MS + 1_133], 6 * 4).await;
        }
    }
}

#[tokio::test]
async fn a_large_source_gets_a_360p_layer_with_the_same_keyframes() {
    let arguments = "-f lavfi -i color=s=960x540:r=30:d=1.3 -c:v libx264 -preset ultrafast -g 21 -f flv -";
    let source = std::process::Command::new(SYSTEM_FFMPEG)
        .args(arguments.split(' '))
        .output()
        .unwrap();
    assert!(source.status.success());
    for toolbox in toolboxes().await {
        let mut tracks = publish(toolbox, read_track(&source.stdout, TrackKind::Video, 2_000));
        assert_gop(&mut tracks, Layer::Low, [START_MS, START_MS + 700], 40 * 23).await;
    }
}

#[tokio::test]
async fn interlaced_video_loses_its_comb_lines() {
    let ffmpeg = |arguments: &str, input: &[u8]| {
        let mut command = std::process::Command::new(SYSTEM_FFMPEG);
        command
            .args(arguments.split(' '))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped());
        let mut child = command.stderr(Stdio::null()).spawn().unwrap();
        child.stdin.take().unwrap().write_all(input).unwrap();
        child.wait_with_output().unwrap().stdout
    };
    // The two fields are dark and bright in turn, and swap with every frame.
    let combed = "color=s=64x64:r=25:d=1,geq=lum='40+160*mod(Y+N,2)':cb=128:cr=128,setfield=tff";
    let source = ffmpeg(
        &format!("-f lavfi -i {combed} -c:v libx264 -flags +ildct+ilme -bf 0 -f flv -"),
        &[],
    );
    for toolbox in toolboxes().await {
        let mut tracks = publish(toolbox, read_track(&source, TrackKind::Video, 2_000));
        let mut annex_b = Vec::new();
        let mut frames = 0;
        while frames < 4 {
            if let Frame::Video(frame) = next_frame(&mut tracks).await {
                annex_b.extend(frame.nal_units.iter().flat_map(|unit| [&[0, 0, 1], &unit[..]].concat()));
                frames += 1;
            }
        }
        let pixels = ffmpeg("-f h264 -i - -pix_fmt gray -f rawvideo -", &annex_b);
        let row = |number: usize| pixels[(3 * 64 + number) * 64 + 32];
        assert!(row(30).abs_diff(row(31)) < 40, "{} and {}", row(30), row(31));
    }
}

#[tokio::test]
async fn aac_becomes_continuous_opus() {
    for toolbox in toolboxes().await {
        let mut tracks = publish(toolbox, read_track(PLAIN, TrackKind::Audio, 2_000));
        for index in 0..50 {
            let Frame::Audio(frame) = next_frame(&mut tracks).await else {
                panic!("the stream has no video")
            };
            assert_eq!(frame.pts_ms, START_MS + 20 * index);
            // The tone starts after the AAC encoder's delay.
            assert!(index < 2 || frame.opus.len() > 3, "frame {index} is silent");
        }
    }
}

#[tokio::test]
async fn audio_that_ffmpeg_rejects_is_undecodable() {
    let mut tags = read_track(PLAIN, TrackKind::Audio, 3_000);
    for tag in tags.iter_mut().filter(|tag| tag.role() == TagRole::Frame) {
        tag.body = [0xaf_u8, 1].into_iter().chain([0x55; 50]).collect();
    }
    for toolbox in toolboxes().await {
        let tracks = publish(toolbox, tags.clone());
        let overdue = tracks.now + Duration::from_secs(3);
        while tracks.audio.problem(overdue) == Some(Problem::Overloaded) && tracks.now.elapsed() < TIMEOUT {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        assert_eq!(tracks.audio.problem(overdue), Some(Problem::UndecodableAudio));
    }
}

#[tokio::test]
async fn video_is_still_copied_if_the_sandbox_cannot_run_ffmpeg() {
    let not_executable = Path::new(env!("CARGO_MANIFEST_DIR")).join("Cargo.toml");
    let toolbox = Toolbox::open(options(&not_executable, 0)).await.unwrap();
    assert!(toolbox.warnings()[0].contains("install bubblewrap"));
    let mut stream = TestStream::new(toolbox, "ann", Instant::now());
    stream.push([config(SMALL_SPS), idr(0)]);
    assert_eq!(stream.copied(), [0]);
    stream.push([config(B_FRAMES_SPS), idr(40)]);
    assert_eq!(stream.problem(), Some(Problem::ServerUnavailable));
}
