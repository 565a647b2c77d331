//! Transcodes a video to HLS with four-second segments in up to three renditions, and extracts a poster image.

mod hls_output;

use crate::{
    MediaStore, ProcessError, Renditions, resize,
    sandbox::{self, Limits, read_output},
    sniff,
};
use serde::Deserialize;
use std::path::Path;

/// Maximum duration.
const DURATION_MAX_S: f64 = 600.0;
/// Maximum width or height. Frames can be larger than the container declares, and those are not decoded.
const SIDE_MAX: u32 = 4_096;
/// Allowlist of the decoders needed for camera and editor output. ffmpeg has hundreds more, and most of its
/// vulnerabilities were in those.
const CODECS: &str = "h264,hevc,libdav1d,libaom-av1,vp8,vp9,prores,mjpeg,mpeg4,mpeg2video,h263,aac,mp3float,mp3,opus,libopus,vorbis,\
    flac,alac,ac3,eac3,dca,amrnb,amrwb,pcm_s16le,pcm_s16be,pcm_s24le,pcm_s24be,pcm_s32le,pcm_f32le,pcm_u8,pcm_mulaw,pcm_alaw";
/// Codecs of cover art and subtitles. They are never transcoded, but `ffprobe` opens them and fails if they are not
/// allowed.
const ATTACHMENT_CODECS: &str = "png,mov_text,srt,subrip,ass,ssa,webvtt,text";
/// Maximum number of streams, including audio, subtitles and camera telemetry.
const STREAMS_MAX: &str = "64";
/// Threads per decoder, filter graph and encoder. The default is one per core, each with its own buffers, which exceeds
/// the sandbox's memory limit on a large machine.
const THREADS: &str = "4";
/// The bitrate ladder: height and video bitrate in kbit/s.
const LADDER: [(u32, u32); 3] = [(1_080, 4_500), (720, 2_500), (360, 800)];
/// Resource limits for `ffprobe`, and the most output kept from it.
const PROBE_LIMITS: Limits = Limits::with_cpu_s(20);
const PROBE_OUTPUT_MAX: usize = 64 << 10;
/// CPU seconds allowed per second of video. A 2160p60 input measured 8.
const CPU_S_PER_VIDEO_S: f64 = 20.0;

#[derive(Deserialize)]
struct ProbeOutput {
    #[serde(default)]
    streams: Vec<ProbeStream>,
    format: ProbeFormat,
}

#[derive(Deserialize)]
struct ProbeStream {
    codec_type: Option<String>,
    width: Option<u32>,
    height: Option<u32>,
}

#[derive(Deserialize)]
struct ProbeFormat {
    duration: Option<String>,
}

/// Validated properties of the input, from `ffprobe`.
#[derive(Clone, Copy, Debug, PartialEq)]
struct VideoInfo {
    seconds: f64,
    /// The shorter of width and height.
    short_side: u32,
    has_audio: bool,
}

fn strings(args: &[&str]) -> Vec<String> {
    args.iter().map(|arg| (*arg).to_owned()).collect()
}

/// Input arguments that restrict ffmpeg to one demuxer, the given decoders and the local file `in`.
fn input_args(demuxer: &str, codecs: &str) -> Vec<String> {
    [
        strings(&["-protocol_whitelist", "file", "-codec_whitelist", codecs]),
        strings(&["-max_streams", STREAMS_MAX, "-threads", THREADS]),
        strings(&["-f", demuxer, "-i", "in"]),
    ]
    .concat()
}

/// Arguments that cap the decoded frame size, whatever the container declares.
fn max_pixels_args() -> Vec<String> {
    vec!["-max_pixels".into(), (SIDE_MAX * SIDE_MAX).to_string()]
}

fn parse_probe(probe_json: &str) -> Result<VideoInfo, ProcessError> {
    let damaged = || ProcessError::permanent("damaged");
    let probed: ProbeOutput = serde_json::from_str(probe_json).map_err(|_| damaged())?;
    let first_of = |kind: &str| {
        probed
            .streams
            .iter()
            .find(|stream| stream.codec_type.as_deref() == Some(kind))
    };
    let video = first_of("video").ok_or_else(damaged)?;
    let (Some(w), Some(h)) = (video.width, video.height) else {
        return Err(damaged());
    };
    let seconds: f64 = match &probed.format.duration {
        Some(text) => text.parse().map_err(|_| damaged())?,
        // Browser recordings have no duration in their header. `hls_args` cuts them at the maximum.
        None => DURATION_MAX_S,
    };
    if !seconds.is_finite() || seconds <= 0.0 {
        return Err(damaged());
    }
    if w.max(h) > SIDE_MAX || w.min(h) < 16 {
        return Err(ProcessError::permanent("too_large"));
    }
    if seconds > DURATION_MAX_S {
        return Err(ProcessError::permanent("too_long"));
    }
    Ok(VideoInfo {
        seconds,
        short_side: w.min(h),
        has_audio: first_of("audio").is_some(),
    })
}

/// The rungs of the ladder to encode: those that need no upscaling, or else the source's own size.
fn ladder(short_side: u32) -> Vec<(u32, u32)> {
    let mut rungs: Vec<(u32, u32)> = LADDER.into_iter().filter(|(size, _)| *size <= short_side).collect();
    if rungs.is_empty() {
        rungs.push((short_side / 2 * 2, LADDER[2].1));
    }
    rungs
}

/// ffmpeg arguments that encode all renditions in one pass.
fn hls_args(demuxer: &str, info: VideoInfo) -> Vec<String> {
    let rungs = ladder(info.short_side);
    let split: String = (0..rungs.len()).map(|n| format!("[in{n}]")).collect();
    let mut graph = format!(
        "[0:v:0]fps=fps='min(30,source_fps)',format=yuv420p,split={}{split}",
        rungs.len()
    );
    let (mut maps, mut rates, mut streams) = (Vec::new(), Vec::new(), Vec::new());
    for (n, (short_side, kbps)) in rungs.iter().enumerate() {
        // Scale by the shorter side, for both portrait and landscape.
        graph += &format!(";[in{n}]scale=w='if(gt(iw,ih),-2,{short_side})':h='if(gt(iw,ih),{short_side},-2)'[v{n}]");
        maps.extend(["-map".into(), format!("[v{n}]")]);
        let rate = |name: &str, kbps: u32| [format!("-{name}:v:{n}"), format!("{kbps}k")];
        rates.extend(
            [
                rate("b", *kbps),
                rate("maxrate", kbps * 5 / 4),
                rate("bufsize", kbps * 2),
            ]
            .concat(),
        );
        streams.push(if info.has_audio {
            format!("v:{n},a:{n}")
        } else {
            format!("v:{n}")
        });
    }
    if info.has_audio {
        maps.extend(rungs.iter().flat_map(|_| ["-map".into(), "0:a:0".into()]));
    }
    [
        strings(&["-nostdin", "-v", "error", "-progress", "pipe:1"]),
        strings(&["-filter_complex_threads", THREADS]),
        max_pixels_args(),
        // The declared duration may be false.
        strings(&["-t", &DURATION_MAX_S.to_string()]),
        input_args(demuxer, CODECS),
        strings(&["-map_metadata", "-1", "-map_chapters", "-1", "-filter_complex", &graph]),
        maps,
        strings(&["-threads", THREADS, "-c:v", "libx264", "-preset", "veryfast"]),
        strings(&["-profile:v", "high", "-force_key_frames", "expr:gte(t,n_forced*4)"]),
        rates,
        strings(&["-c:a", "aac", "-b:a", "96k", "-ac", "2", "-ar", "48000"]),
        strings(&["-f", "hls", "-hls_time", "4", "-hls_playlist_type", "vod"]),
        strings(&["-hls_segment_filename", "out/%v_%04d.ts"]),
        strings(&["-master_pl_name", "index.m3u8"]),
        strings(&["-var_stream_map", &streams.join(" "), "out/%v.m3u8"]),
    ]
    .concat()
}

/// Transcodes the file `in` in `dir` and stores the HLS output. Returns the poster's renditions for the caller to
/// store.
pub(crate) async fn to_hls(
    store: &MediaStore,
    auction: &str,
    upload: &str,
    dir: &Path,
    on_progress: impl Fn(u32) + Send + Sync,
) -> Result<Renditions, ProcessError> {
    sandbox::ready().await.map_err(ProcessError::transient)?;
    let demuxer = demuxer(&dir.join("in")).await?;
    let mut probe_json = String::new();
    // Tags are not requested, because there can be any number of them.
    let entries = "stream=codec_type,width,height:format=duration";
    let probe_args = ["-v", "error", "-of", "json", "-show_entries", entries].map(str::to_owned);
    let input = input_args(demuxer, &format!("{CODECS},{ATTACHMENT_CODECS}"));
    let probe_args = [probe_args.to_vec(), input].concat();
    sandbox::run(dir, PROBE_LIMITS, "ffprobe", &probe_args, |line| {
        if probe_json.len() < PROBE_OUTPUT_MAX {
            probe_json += line;
        }
    })
    .await?;
    let info = parse_probe(&probe_json)?;
    tokio::fs::create_dir(dir.join("out"))
        .await
        .map_err(ProcessError::transient)?;
    let limits = Limits::with_cpu_s(60 + (CPU_S_PER_VIDEO_S * info.seconds) as u64);
    let on_line = |line: &str| {
        let time = line.strip_prefix("out_time_us=").and_then(|us| us.parse::<f64>().ok());
        if let Some(us) = time {
            on_progress((us / info.seconds).clamp(0.0, 990_000.0) as u32);
        }
    };
    sandbox::run(dir, limits, "ffmpeg", &hls_args(demuxer, info), on_line).await?;
    let out = dir.join("out");
    let (_, seconds) = hls_output::validate(&out).await?;
    let poster_args = [
        strings(&["-nostdin", "-v", "error", "-ss", &format!("{:.3}", seconds / 10.0)]),
        max_pixels_args(),
        input_args(demuxer, CODECS),
        strings(&["-frames:v", "1", "-c:v", "png", "-pix_fmt", "rgb24"]),
        strings(&["-f", "image2", "still.png"]),
    ];
    // Seeking may decode from the first frame on, with no output meanwhile.
    let idle_timeout = limits.timeout;
    sandbox::run(
        dir,
        Limits { idle_timeout, ..limits },
        "ffmpeg",
        &poster_args.concat(),
        |_| {},
    )
    .await?;
    let mut renditions = resize::render(read_output(&dir.join("still.png")).await?).await?;
    // A compromised poster run could have changed the HLS output, so validate it again now that nothing else will run.
    let (names, seconds) = hls_output::validate(&out).await?;
    renditions.info.film_ms = Some((seconds * 1_000.0).round() as u64);
    for name in names {
        let bytes = read_output(&out.join(&name)).await?;
        let put = store.put(auction, upload, &name, bytes).await;
        put.map_err(ProcessError::transient)?;
    }
    Ok(renditions)
}

/// Chooses the demuxer from the magic bytes, so that ffmpeg never probes other formats.
async fn demuxer(file: &Path) -> Result<&'static str, ProcessError> {
    use tokio::io::AsyncReadExt as _;
    let mut first = [0; crate::SNIFF_BYTES];
    let mut file = tokio::fs::File::open(file).await.map_err(ProcessError::transient)?;
    file.read_exact(&mut first)
        .await
        .map_err(|_| ProcessError::permanent("damaged"))?;
    match sniff(&first) {
        Some(crate::MediaKind::Video) if first.starts_with(b"\x1a\x45\xdf\xa3") => Ok("matroska"),
        Some(crate::MediaKind::Video) => Ok("mov"),
        _ => Err(ProcessError::permanent("kind")),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn the_ladder_never_upscales() {
        let heights = |short_side| {
            ladder(short_side)
                .into_iter()
                .map(|(short_side, _)| short_side)
                .collect::<Vec<_>>()
        };
        assert_eq!(
            [heights(2_160), heights(1_079), heights(240), heights(241)],
            [vec![1_080, 720, 360], vec![720, 360], vec![240], vec![240]]
        );
    }

    #[test]
    fn probe_output_is_checked_against_the_limits() {
        let parse = |seconds: &str, w: u32, kind: &str| {
            let text = format!(
                r#"{{"streams":[{{"codec_type":"{kind}","width":{w},"height":480}}],"format":{{"duration":"{seconds}"}}}}"#
            );
            parse_probe(&text)
                .map(|info| info.short_side)
                .map_err(|failed| failed.code)
        };
        let rejected = |reason: &str| Err(reason.to_owned());
        assert_eq!(parse("2.5", 640, "video"), Ok(480));
        assert_eq!(parse("601", 640, "video"), rejected("too_long"));
        assert_eq!(parse("inf", 640, "video"), rejected("damaged"));
        assert_eq!(parse("-1", 640, "video"), rejected("damaged"));
        assert_eq!(parse("1", 5_000, "video"), rejected("too_large"));
        assert_eq!(parse("1", 640, "audio"), rejected("damaged"));
        assert_eq!(parse_probe("{}").map_err(|failed| failed.code), Err("damaged".into()));
    }
}
