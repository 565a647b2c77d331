//! What ffmpeg and ffprobe may read: the limits on a video, and the allowed demuxers and decoders.

use crate::{MediaKind, ProcessError, SNIFF_BYTES, container, sniff};
use std::{fs::File, io::Read, path::Path};

pub(crate) const DURATION_MAX_S: f64 = 600.0;
/// Maximum width or height.
pub(crate) const SIDE_MAX: u32 = 8_192;
/// The largest frame of H.264 and HEVC level 6.2, which covers 8K.
pub(crate) const FRAME_PIXELS_MAX: u32 = 8_192 * 4_352;
/// Allowlist of the decoders needed for camera and editor output, with their codecs' names where those differ. ffmpeg
/// has hundreds more, and most of its vulnerabilities were in those.
const CODECS: &str = "h264,hevc,av1,libdav1d,libaom-av1,vp8,vp9,prores,mjpeg,mpeg4,mpeg2video,h263,aac,mp3float,mp3,\
    opus,libopus,vorbis,flac,alac,ac3,eac3,dts,dca,amr_nb,amrnb,amr_wb,amrwb,pcm_s16le,pcm_s16be,pcm_s24le,pcm_s24be,\
    pcm_s32le,pcm_s32be,pcm_f32le,pcm_f32be,pcm_f64le,pcm_f64be,pcm_s8,pcm_u8,pcm_mulaw,pcm_alaw";
/// Maximum number of streams, including audio, subtitles and camera telemetry.
const STREAMS_MAX: &str = "64";
/// Threads per decoder, filter graph and encoder. The default is one per core, each with its own buffers, which exceeds
/// the sandbox's memory limit on a large machine.
pub(super) const THREADS: &str = "4";

pub(super) fn strings(args: &[&str]) -> Vec<String> {
    args.iter().map(|arg| (*arg).to_owned()).collect()
}

pub(super) fn is_allowed_codec(name: &str) -> bool {
    CODECS.split(',').any(|allowed| allowed == name)
}

/// Input arguments that restrict ffmpeg to one demuxer, the allowed decoders and the local file `in`.
pub(super) fn input_args(demuxer: &str) -> Vec<String> {
    [
        strings(&["-protocol_whitelist", "file", "-codec_whitelist", CODECS]),
        strings(&["-max_streams", STREAMS_MAX, "-threads", THREADS]),
        strings(&["-f", demuxer, "-i", "in"]),
    ]
    .concat()
}

/// Arguments that cap the decoded frame size, whatever the container declares.
pub(super) fn max_pixels_args() -> Vec<String> {
    // Decoders round the width up before they check it.
    let padding = 64 * SIDE_MAX;
    vec!["-max_pixels".into(), (FRAME_PIXELS_MAX + padding).to_string()]
}

/// Chooses the demuxer from the magic bytes, so that ffmpeg never probes other formats. Fails if the file is truncated.
pub(super) async fn demuxer(file: &Path) -> Result<&'static str, ProcessError> {
    let file = file.to_owned();
    let result = erased::spawn_blocking(move || demuxer_blocking(&file)).await;
    result.map_err(ProcessError::transient)?
}

fn demuxer_blocking(file: &Path) -> Result<&'static str, ProcessError> {
    let damaged = || ProcessError::permanent("damaged");
    let mut first = [0; SNIFF_BYTES];
    let mut file = File::open(file).map_err(ProcessError::transient)?;
    file.read_exact(&mut first).map_err(|_| damaged())?;
    if sniff(&first) != Some(MediaKind::Video) {
        return Err(ProcessError::permanent("kind"));
    }
    if container::is_truncated(file).map_err(ProcessError::transient)? {
        return Err(damaged());
    }
    let is_matroska = first.starts_with(&container::MATROSKA_MAGIC);
    Ok(if is_matroska { "matroska" } else { "mov" })
}
