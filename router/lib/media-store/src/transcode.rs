//! Transcodes a video to HLS with four-second segments in up to three renditions, and extracts a poster image.

mod hls_output;
pub(crate) mod input;
mod probe;

use crate::{
    MediaStore, ProcessError, Renditions, photo, resize,
    sandbox::{self, Limits, read_output},
};
use input::{DURATION_MAX_S, THREADS, input_args, max_pixels_args, strings};
use probe::{Timeline, VideoInfo};
use std::path::Path;

/// The bitrate ladder: height and video bitrate in kbit/s.
const LADDER: [(u32, u32); 3] = [(1_080, 4_500), (720, 2_500), (360, 800)];
/// Caps the frame rate at 30. Frames of a slideshow are repeated, because players stall on gaps between frames.
const FRAME_RATE_FILTER: &str = "fps=fps='if(gte(source_fps,10),min(30,source_fps),30)'";
/// If the file ends more than this after its last frame appears, that frame is repeated until the end.
const LAST_FRAME_GAP_MAX_S: f64 = 0.5;
/// CPU seconds allowed per second of video up to 4K, and proportionally more above. A 2160p60 input measured 8, and
/// tone mapping adds 3.
const CPU_S_PER_VIDEO_S: f64 = 20.0;
const PIXELS_4K: f64 = 3_840.0 * 2_160.0;

/// The rungs of the ladder to encode: those that need no upscaling, or else the source's own size.
fn ladder(short_side: u32) -> Vec<(u32, u32)> {
    let mut rungs: Vec<(u32, u32)> = LADDER.into_iter().filter(|(size, _)| *size <= short_side).collect();
    if rungs.is_empty() {
        rungs.push((short_side / 2 * 2, LADDER[2].1));
    }
    rungs
}

/// A filter that scales to square pixels with this shorter side, for both portrait and landscape.
fn scale_filter(short_side: u32) -> String {
    format!("scale=w='2*round({short_side}*max(dar,1)/2)':h='2*round({short_side}/min(dar,1)/2)',setsar=1")
}

/// The filters that all renditions share. Scaling comes before the colour conversion, which is costly per pixel.
fn source_filters(info: VideoInfo, timeline: Timeline, short_side: u32) -> String {
    let is_held = timeline.end_s - timeline.last_frame_s > LAST_FRAME_GAP_MAX_S;
    // A single frame may be shorter than one output frame, and must not be dropped.
    let eof_action = if is_held { "pass" } else { "round" };
    let mut filters = format!(
        "{FRAME_RATE_FILTER}:eof_action={eof_action},{}",
        scale_filter(short_side)
    );
    if let Some(to_sdr) = info.cicp.ffmpeg_filter() {
        filters += &format!(",{to_sdr},scale=out_color_matrix=bt709:out_range=tv");
        filters += ",setparams=colorspace=bt709:color_trc=bt709";
    }
    filters += ",format=yuv420p";
    if is_held {
        filters += &format!(",tpad=stop=-1:stop_mode=clone,trim=end={:.3}", timeline.end_s);
    }
    filters
}

/// ffmpeg arguments that encode all renditions in one pass.
fn hls_args(demuxer: &str, info: VideoInfo, timeline: Timeline) -> Vec<String> {
    let rungs = ladder(info.short_side);
    let split: String = (0..rungs.len()).map(|n| format!("[in{n}]")).collect();
    let source = source_filters(info, timeline, rungs[0].0);
    let mut graph = format!("[0:{}]{source},split={}{split}", info.video_stream, rungs.len());
    let (mut maps, mut rates, mut streams) = (Vec::new(), Vec::new(), Vec::new());
    for (n, (short_side, kbps)) in rungs.iter().enumerate() {
        graph += &format!(";[in{n}]{}[v{n}]", scale_filter(*short_side));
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
        streams.push(if info.audio_stream.is_some() {
            format!("v:{n},a:{n}")
        } else {
            format!("v:{n}")
        });
    }
    if let Some(audio) = info.audio_stream {
        maps.extend(rungs.iter().flat_map(|_| ["-map".into(), format!("0:{audio}")]));
    }
    [
        strings(&["-nostdin", "-v", "error", "-progress", "pipe:1"]),
        strings(&["-filter_complex_threads", THREADS]),
        max_pixels_args(),
        // The declared duration may be false.
        strings(&["-t", &DURATION_MAX_S.to_string()]),
        input_args(demuxer),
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

/// ffmpeg arguments that write a frame from the first tenth of the video to `still.png`.
fn poster_args(demuxer: &str, info: VideoInfo, timeline: Timeline) -> Vec<String> {
    let width_max = resize::WIDTH_MAX;
    let mut filters = format!("scale=w='min({width_max},round(ih*dar))':h='round(ow/dar)',setsar=1");
    if let Some(to_sdr) = info.cicp.ffmpeg_filter() {
        filters += &format!(",{to_sdr}");
    }
    [
        strings(&["-nostdin", "-v", "error", "-filter_threads", THREADS]),
        strings(&["-ss", &format!("{:.3}", timeline.last_frame_s / 10.0)]),
        max_pixels_args(),
        input_args(demuxer),
        strings(&["-map", &format!("0:{}", info.video_stream), "-vf", &filters]),
        strings(&["-frames:v", "1", "-threads", "1", "-c:v", "png", "-pix_fmt", "rgb24"]),
        strings(&["-f", "image2", "still.png"]),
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
    sandbox::FFMPEG.ready(dir).await.map_err(ProcessError::transient)?;
    let demuxer = input::demuxer(&dir.join("in")).await?;
    let (info, timeline) = probe::inspect(dir, demuxer).await?;
    tokio::fs::create_dir(dir.join("out"))
        .await
        .map_err(ProcessError::transient)?;
    let cpu_s = CPU_S_PER_VIDEO_S * timeline.end_s * (f64::from(info.frame_pixels) / PIXELS_4K).max(1.0);
    let limits = Limits::with_cpu_s(60 + cpu_s as u64);
    let on_line = |line: &str| {
        let time = line.strip_prefix("out_time_us=").and_then(|us| us.parse::<f64>().ok());
        if let Some(us) = time {
            on_progress((us / timeline.end_s).clamp(0.0, 990_000.0) as u32);
        }
    };
    sandbox::run(dir, limits, "ffmpeg", &hls_args(demuxer, info, timeline), on_line).await?;
    // Seeking may decode from the first frame on, with no output meanwhile.
    let limits = Limits {
        idle_timeout: limits.timeout,
        ..limits
    };
    sandbox::run(dir, limits, "ffmpeg", &poster_args(demuxer, info, timeline), |_| {}).await?;
    let mut renditions = photo::render(read_output(&dir.join("still.png")).await?).await?;
    // A compromised poster run could have changed the HLS output, so validate it only now that nothing else will run.
    let out = dir.join("out");
    let (names, seconds) = hls_output::validate(&out).await?;
    renditions.info.duration_ms = Some((seconds * 1_000.0).round() as u64);
    for name in names {
        let bytes = read_output(&out.join(&name)).await?;
        let put = store.put(auction, upload, &name, bytes).await;
        put.map_err(ProcessError::transient)?;
    }
    Ok(renditions)
}

#[cfg(test)]
mod tests {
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
}
