//! Tests of the tracks. Except in `sandboxed`, ffmpeg is a fake that records its jobs, and a test supplies its output.

mod audio;
mod budget;
mod damage;
mod h264;
mod low_layer;
mod memory;
mod sandboxed;
mod video;

use super::{
    Frame, Layer, ToolOptions, Toolbox, Tracks, VideoFrame,
    ffmpeg::{Encoders, Job, Launcher, Link, Target},
    h264::{config_tag, frame_tag},
};
use crate::{
    diagnosis::{Problem, Warning},
    flv::Tag,
};
use bytes::Bytes;
use parking_lot::Mutex;
use std::{
    path::Path,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::sync::mpsc;

// Parameter sets from x264.
const SMALL_SPS: &str = "6742c00ada189b0110000003001000000301e0f1226a";
const LARGE_SPS: &str = "6764001facb200a00b77fe0012002020000003002000000641e30649";
const B_FRAMES_SPS: &str = "6764000aacd94626c044000003000400000300783c489658";
const TEN_BIT_SPS: &str = "676e000aa6cb2084d80880000003008000001907891324";
const PPS: &str = "68ce3c80";

fn hex(text: &str) -> Bytes {
    (0..text.len())
        .step_by(2)
        .map(|at| u8::from_str_radix(&text[at..at + 2], 16).unwrap())
        .collect()
}

fn frame_of(pts_ms: i64, is_idr: bool, units: &[&str]) -> VideoFrame {
    VideoFrame {
        layer: Layer::Main,
        pts_ms,
        is_idr,
        nal_units: units.iter().copied().map(hex).collect(),
    }
}

fn config(sps: &str) -> Tag {
    config_tag(&frame_of(0, true, &[sps, PPS])).unwrap()
}

fn idr(dts_ms: i64) -> Tag {
    frame_tag(&frame_of(dts_ms, true, &["6588"]))
}

fn delta(dts_ms: i64) -> Tag {
    frame_tag(&frame_of(dts_ms, false, &["419a"]))
}

/// With one slot.
fn options(ffmpeg: &Path, cpu: usize) -> ToolOptions {
    ToolOptions {
        ffmpeg: ffmpeg.to_owned(),
        transcode_cpus: vec![cpu],
        transcode_streams: 1,
        low_layer: true,
    }
}

#[derive(Default)]
struct FakeFfmpeg {
    launched: Mutex<Vec<(Job, Arc<Link>)>>,
    newest_output: Mutex<Option<mpsc::Sender<Bytes>>>,
}

impl Launcher for FakeFfmpeg {
    fn launch(&self, job: Job, link: Arc<Link>, output: mpsc::Sender<Bytes>) {
        *self.newest_output.lock() = Some(output);
        self.launched.lock().push((job, link));
    }
}

struct TestGateway {
    ffmpeg: Arc<FakeFfmpeg>,
    toolbox: Arc<Toolbox>,
    start: Instant,
}

impl TestGateway {
    fn new() -> TestGateway {
        let ffmpeg = Arc::new(FakeFfmpeg::default());
        let toolbox = Toolbox::new(ffmpeg.clone(), Encoders::ALL, &options(Path::new("unused"), 0));
        TestGateway {
            ffmpeg,
            toolbox: Arc::new(toolbox),
            start: Instant::now(),
        }
    }

    fn connect(&self, seller: &str) -> TestStream {
        TestStream::new(self.toolbox.clone(), seller, self.start)
    }

    /// A stream after its first keyframe.
    fn publish(&self, seller: &str, sps: &str) -> TestStream {
        let mut stream = self.connect(seller);
        stream.push([config(sps), idr(0)]);
        stream
    }

    fn launch_count(&self) -> usize {
        self.ffmpeg.launched.lock().len()
    }

    fn running(&self) -> Vec<Target> {
        let launched = self.ffmpeg.launched.lock();
        launched
            .iter()
            .filter(|(job, _)| !job.stop.is_cancelled())
            .map(|(job, _)| job.target)
            .collect()
    }

    fn newest_link(&self) -> Arc<Link> {
        self.ffmpeg.launched.lock().last().unwrap().1.clone()
    }
}

/// A stream whose tags arrive at the time of their timestamps.
struct TestStream {
    tracks: Tracks,
    start: Instant,
}

impl TestStream {
    fn new(toolbox: Arc<Toolbox>, seller: &str, start: Instant) -> TestStream {
        TestStream {
            tracks: Tracks::new(toolbox, seller, start),
            start,
        }
    }

    fn push(&mut self, tags: impl IntoIterator<Item = Tag>) {
        for tag in tags {
            let now = self.start + Duration::from_millis(tag.dts_ms.unsigned_abs());
            self.tracks.push(tag, now);
        }
    }

    /// The times of the video frames since the last call.
    fn copied(&mut self) -> Vec<i64> {
        let mut times = Vec::new();
        while let Some(frame) = self.tracks.queue.pop() {
            if let Frame::Video(video) = frame {
                times.push(video.pts_ms);
            }
        }
        times
    }

    fn problem(&self) -> Option<Problem> {
        self.tracks.problem(self.tracks.now)
    }

    fn warnings(&self) -> Vec<Warning> {
        self.tracks.warnings(self.tracks.now)
    }
}
