//! What one ffmpeg process converts, and its command line.

use super::container::Codec;
use crate::flv::{Tag, TrackKind};
use tokio_util::sync::CancellationToken;

/// Every input starts with the decoder's configuration and a keyframe, so there is nothing to probe. `repeat` gives
/// each decoding error its own line.
const INPUT: &str = "-nostdin -nostats -hide_banner -loglevel repeat+error -copyts -probesize 32 -fpsprobesize 0 \
    -threads 1 -codec_whitelist \
    h264,hevc,libdav1d,vp9,flv,aac,mp3float,opus,ac3,pcm_alaw,pcm_mulaw,pcm_s16le,pcm_u8,adpcm_swf";
const MAX_PIXELS: u32 = 4_096 * 2_304;
const OUTPUT: &str = "-filter_threads 1 -threads 1 -avoid_negative_ts disabled -flush_packets 1";
/// Audio is most of a copied stream's cost, so Opus has its lowest complexity and a generous bitrate. Each packet gets
/// its own Ogg page, because the muxer holds one page back.
const OPUS: &str = "-af aresample=48000:async=1 -ac 2 -c:a libopus -b:a 96k -compression_level 0 \
    -application lowdelay -frame_duration 20 -page_duration 1 -f ogg";
const X264: &str = "-fps_mode passthrough -enc_time_base 1:1000 -pix_fmt yuv420p -c:v libx264 -preset superfast \
    -tune zerolatency -profile:v baseline -crf 23 -flvflags no_duration_filesize+no_metadata -f flv";
const SOURCE_KEYFRAMES: &str = "source";

struct VideoLimits {
    min_frame_interval_ms: u32,
    longer_side: u32,
    /// x264 divides the bitrate by the nominal frame rate, whatever the timestamps are.
    rate_control: &'static str,
    /// The value of `-force_key_frames`.
    keyframes: &'static str,
}

const MAIN_LIMITS: VideoLimits = VideoLimits {
    // Halves 50 and 60 fps, and keeps every frame of an unsteady 30 fps.
    min_frame_interval_ms: 22,
    longer_side: 1_280,
    rate_control: "-maxrate 3M -bufsize 1500k -x264-params fps=30:scenecut=0",
    keyframes: "expr:isnan(prev_forced_t)+gte(t-prev_forced_t,0.99)",
};
const LOW_LIMITS: VideoLimits = VideoLimits {
    // At most 17 fps, and so 300 kbit/s.
    min_frame_interval_ms: 58,
    longer_side: 640,
    rate_control: "-maxrate 260k -bufsize 200k -x264-params fps=15:scenecut=0",
    // HLS cuts all renditions at the same times, and each segment must start with a keyframe.
    keyframes: SOURCE_KEYFRAMES,
};

/// What a process produces.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Target {
    /// Opus in Ogg.
    Audio,
    /// H.264 in FLV. Frames before `start_ms` are only decoded.
    MainLayer { start_ms: i64 },
    /// H.264 in FLV.
    LowLayer,
}

pub(crate) struct Job {
    pub(crate) codec: Codec,
    pub(crate) config: Option<Tag>,
    pub(crate) target: Target,
    /// Deinterlacing delays the video by a frame, so other sources skip it.
    pub(crate) is_interlaced: bool,
    /// If empty, those of the gateway.
    pub(crate) cpus: Vec<usize>,
    /// Kills the process.
    pub(crate) stop: CancellationToken,
}

impl Job {
    pub(super) fn kind(&self) -> TrackKind {
        match self.target {
            Target::Audio => TrackKind::Audio,
            Target::MainLayer { .. } | Target::LowLayer => TrackKind::Video,
        }
    }

    pub(super) fn arguments(&self) -> Vec<String> {
        let decoding = match self.kind() {
            // FLV labels MP2 as MP3. The decoder takes both, but the demuxer starts a new track if its parser notices.
            TrackKind::Audio => "-fflags +noparse".to_owned(),
            TrackKind::Video => format!("-max_pixels:v {MAX_PIXELS}"),
        };
        let encoding = match self.target {
            Target::Audio => OPUS.to_owned(),
            Target::MainLayer { start_ms } => video_options(start_ms, self.is_interlaced, &MAIN_LIMITS),
            Target::LowLayer => video_options(0, self.is_interlaced, &LOW_LIMITS),
        };
        let demuxer = self.codec.demuxer();
        let line = format!("{INPUT} {decoding} -f {demuxer} -i pipe:0 {OUTPUT} {encoding} pipe:1");
        line.split_whitespace().map(str::to_owned).collect()
    }
}

fn video_options(start_ms: i64, is_interlaced: bool, limits: &VideoLimits) -> String {
    let VideoLimits {
        min_frame_interval_ms,
        longer_side,
        rate_control,
        keyframes,
    } = limits;
    let keeps_keyframes = u8::from(*keyframes == SOURCE_KEYFRAMES);
    let deinterlace = if is_interlaced { "yadif=deint=interlaced," } else { "" };
    format!(
        "-vf {deinterlace}trim=start={start_ms}ms,\
         select='key*{keeps_keyframes}+isnan(prev_selected_t)+gte(t-prev_selected_t,{min_frame_interval_ms}/1000)',\
         scale='min(iw,{longer_side})':'min(ih,{longer_side})':force_original_aspect_ratio=decrease:\
         force_divisible_by=2:flags=bilinear {rate_control} -force_key_frames {keyframes} {X264}"
    )
}
