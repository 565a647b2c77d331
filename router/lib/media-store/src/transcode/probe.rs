//! Inspects a video with `ffprobe`: chooses its tracks, checks the limits from its header, and measures its timeline
//! from its packets.

use super::input::{DURATION_MAX_S, FRAME_PIXELS_MAX, SIDE_MAX, input_args, is_allowed_codec, strings};
use crate::{
    ProcessError,
    color::Cicp,
    sandbox::{self, Limits},
};
use serde::Deserialize;
use std::path::Path;

const HEADER_LIMITS: Limits = Limits::with_cpu_s(20);
const TIMELINE_LIMITS: Limits = Limits::with_cpu_s(60);
/// The most output kept from one run.
const OUTPUT_BYTES_MAX: usize = 64 << 10;
/// Tags are not requested, because there can be any number of them.
const HEADER_ENTRIES: &str = "stream=index,codec_type,codec_name,width,height,sample_aspect_ratio,color_primaries,\
    color_transfer:stream_disposition=attached_pic:format=start_time,duration";
/// A video of a single frame is shown for at least this long.
const STILL_MIN_S: f64 = 1.0;

#[derive(Deserialize)]
struct ProbeOutput {
    #[serde(default)]
    streams: Vec<ProbeStream>,
    format: ProbeFormat,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ProbeStream {
    index: u32,
    codec_type: String,
    codec_name: String,
    width: u32,
    height: u32,
    sample_aspect_ratio: String,
    color_primaries: String,
    color_transfer: String,
    disposition: ProbeDisposition,
}

#[derive(Default, Deserialize)]
struct ProbeDisposition {
    attached_pic: u8,
}

#[derive(Deserialize)]
struct ProbeFormat {
    start_time: Option<String>,
    duration: Option<String>,
}

/// Validated properties of the input.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct VideoInfo {
    pub(super) video_stream: u32,
    /// The first audio stream that can be decoded.
    pub(super) audio_stream: Option<u32>,
    /// The shorter of width and height, in square pixels.
    pub(super) short_side: u32,
    pub(super) frame_pixels: u32,
    pub(super) cicp: Cicp,
    /// The first timestamp. ffmpeg's times are relative to it.
    start_s: f64,
}

/// When the chosen tracks end, from the start of the file.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Timeline {
    frames: u64,
    /// When the last frame appears.
    pub(super) last_frame_s: f64,
    /// When the longer track ends.
    pub(super) end_s: f64,
}

/// Inspects the file `in` in `dir`.
pub(super) async fn inspect(dir: &Path, demuxer: &str) -> Result<(VideoInfo, Timeline), ProcessError> {
    // ffprobe opens a decoder for every track, and exits if one is not allowed. The option with a stream specifier lets
    // it open them all. The demuxer's allowlist still decides which of them are given packets.
    let decoders = collect(dir, &strings(&["-v", "error", "-decoders"])).await?;
    let decoders: Vec<&str> = decoders
        .lines()
        .filter_map(|line| line.split_whitespace().nth(1))
        .collect();
    let input = [
        input_args(demuxer),
        strings(&["-codec_whitelist:", &decoders.join(","), "-v", "error"]),
    ]
    .concat();
    let header_args = strings(&["-of", "json", "-show_entries", HEADER_ENTRIES]);
    let info = parse_header(&collect(dir, &[input.clone(), header_args].concat()).await?)?;

    let packet_args = [
        input,
        strings(&["-of", "csv=p=0", "-read_intervals", &format!("%+{DURATION_MAX_S}")]),
        strings(&[
            "-show_entries",
            "packet=stream_index,pts_time,dts_time,duration_time,flags",
        ]),
    ]
    .concat();
    let mut timeline = Timeline::default();
    let on_line = |line: &str| timeline.add_packet(&info, line);
    sandbox::run(dir, TIMELINE_LIMITS, "ffprobe", &packet_args, on_line).await?;
    match timeline.frames {
        0 => return Err(ProcessError::permanent("damaged")),
        1 => timeline.end_s = timeline.end_s.max(STILL_MIN_S),
        _ => {}
    }
    Ok((info, timeline))
}

/// Runs `ffprobe` and returns its output.
async fn collect(dir: &Path, args: &[String]) -> Result<String, ProcessError> {
    let mut output = String::new();
    sandbox::run(dir, HEADER_LIMITS, "ffprobe", args, |line| {
        if output.len() < OUTPUT_BYTES_MAX {
            output.extend([line, "\n"]);
        }
    })
    .await?;
    Ok(output)
}

fn number(text: &str) -> Option<f64> {
    text.parse().ok().filter(|number: &f64| number.is_finite())
}

fn parse_header(probe_json: &str) -> Result<VideoInfo, ProcessError> {
    let damaged = || ProcessError::permanent("damaged");
    let probed: ProbeOutput = serde_json::from_str(probe_json).map_err(|_| damaged())?;
    let tracks = |kind: &'static str| {
        let streams = probed.streams.iter();
        streams.filter(move |stream| stream.codec_type == kind && stream.disposition.attached_pic == 0)
    };
    let decodable = |kind| tracks(kind).find(|stream| is_allowed_codec(&stream.codec_name));
    tracks("video").next().ok_or_else(damaged)?;
    let video = decodable("video").ok_or_else(|| ProcessError::permanent("kind"))?;
    let seconds = match &probed.format.duration {
        Some(text) => number(text).filter(|seconds| *seconds > 0.0).ok_or_else(damaged)?,
        // Browser recordings have no duration in their header. They are cut at the maximum.
        None => DURATION_MAX_S,
    };
    let pixel_aspect = video.sample_aspect_ratio.split_once(':');
    let pixel_aspect = pixel_aspect.and_then(|(w, h)| Some(number(w)? / number(h)?));
    let pixel_aspect = pixel_aspect.filter(|ratio| ratio.is_normal()).unwrap_or(1.0);
    let (w, h) = ((f64::from(video.width) * pixel_aspect).round() as u32, video.height);
    let frame_pixels = video.width.saturating_mul(h);
    if w.max(h).max(video.width) > SIDE_MAX || frame_pixels > FRAME_PIXELS_MAX || w.min(h) < 16 {
        return Err(ProcessError::permanent("too_large"));
    }
    if seconds > DURATION_MAX_S {
        return Err(ProcessError::permanent("too_long"));
    }
    Ok(VideoInfo {
        video_stream: video.index,
        audio_stream: decodable("audio").map(|stream| stream.index),
        short_side: w.min(h),
        frame_pixels,
        cicp: Cicp::from_names(&video.color_primaries, &video.color_transfer),
        start_s: probed.format.start_time.as_deref().and_then(number).unwrap_or(0.0),
    })
}

impl Timeline {
    /// Adds one line of `ffprobe`'s packet list.
    fn add_packet(&mut self, info: &VideoInfo, line: &str) {
        let fields: Vec<&str> = line.split(',').collect();
        let [stream, pts, dts, duration, flags, ..] = fields[..] else {
            return;
        };
        let (Ok(stream), Some(time_s)) = (stream.parse::<u32>(), number(pts).or_else(|| number(dts))) else {
            return;
        };
        let is_video = stream == info.video_stream;
        // `D` marks a packet that an edit list discards.
        if flags.contains('D') || !is_video && Some(stream) != info.audio_stream {
            return;
        }
        let time_s = (time_s - info.start_s).min(DURATION_MAX_S);
        if is_video {
            self.frames += 1;
            self.last_frame_s = self.last_frame_s.max(time_s);
        }
        let end_s = time_s + number(duration).unwrap_or(0.0);
        self.end_s = self.end_s.max(end_s.min(DURATION_MAX_S));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn probe_output_is_checked_against_the_limits() {
        let parse = |seconds: &str, w: u32, kind: &str| {
            let stream = format!(r#"{{"codec_type":"{kind}","codec_name":"h264","width":{w},"height":480}}"#);
            parse_header(&format!(
                r#"{{"streams":[{stream}],"format":{{"duration":"{seconds}"}}}}"#
            ))
            .map(|info| info.short_side)
            .map_err(|failed| failed.code)
        };
        let rejected = |reason: &str| Err(reason.to_owned());
        assert_eq!(parse("2.5", 640, "video"), Ok(480));
        assert_eq!(parse("601", 640, "video"), rejected("too_long"));
        assert_eq!(parse("inf", 640, "video"), rejected("damaged"));
        assert_eq!(parse("-1", 640, "video"), rejected("damaged"));
        assert_eq!(parse("1", 8_192, "video"), Ok(480));
        assert_eq!(parse("1", 8_193, "video"), rejected("too_large"));
        assert_eq!(parse("1", 640, "audio"), rejected("damaged"));
        assert_eq!(parse_header("{}").map_err(|failed| failed.code), Err("damaged".into()));
    }
}
