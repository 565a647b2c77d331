//! Decodes HEIC, AVIF, CMYK and very large images with the `vips` command in the sandbox.
//!
//! libvips and libheif are LGPL and not memory-safe, so they run as a separate program. It writes a PNG at the size of
//! the largest rendition, which is then decoded like any other untrusted image.

use crate::{
    ProcessError,
    color::Cicp,
    decode::VipsInput,
    resize::{HEIGHT_MAX, WIDTH_MAX},
    sandbox::{self, Limits},
};
use bytes::Bytes;
use std::path::Path;

const LIMITS: Limits = Limits::with_cpu_s(120);

/// Converts an image to an upright, scaled-down PNG, working in `dir`. CMYK and HDR become sRGB. Other images keep
/// their colour space, which the PNG's ICC profile or the returned CICP values describe.
pub(crate) async fn to_png(dir: &Path, image: Bytes, input: VipsInput) -> Result<(Bytes, Option<Cicp>), ProcessError> {
    sandbox::VIPS.ready(dir).await.map_err(ProcessError::transient)?;
    sandbox::check_free_space(dir, image.len() as u64).map_err(ProcessError::transient)?;
    let written = tokio::fs::write(dir.join("in"), image).await;
    written.map_err(ProcessError::transient)?;
    let (source, cicp) = match input {
        // By default libvips refuses HEIF images above 16,384 pixels a side.
        VipsInput::Heif(cicp) => ("in[unlimited]", cicp),
        VipsInput::Large => ("in", None),
        VipsInput::Cmyk => {
            // `thumbnail` would ignore the rendering intent, and any profile that has only the perceptual one.
            let args = "icc_transform in[access=sequential,fail_on=truncated] srgb.jpg[Q=95] srgb --embedded \
                --input-profile cmyk --intent perceptual";
            run(dir, "vips", args).await?;
            ("srgb.jpg", None)
        }
    };
    let size = format!("{WIDTH_MAX} --height {HEIGHT_MAX} --size down");
    let args = format!("thumbnail {source} scaled.png[compression=1] {size} --fail-on truncated");
    run(dir, "vips", &args).await?;
    let Some(tone_map) = cicp.filter(|cicp| cicp.is_hdr()).and_then(Cicp::ffmpeg_filter) else {
        return Ok((sandbox::read_output(&dir.join("scaled.png")).await?, cicp));
    };
    sandbox::FFMPEG.ready(dir).await.map_err(ProcessError::transient)?;
    let args = format!(
        "-nostdin -v error -xerror -threads 1 -filter_threads 1 -f png_pipe -i scaled.png -vf {tone_map} -frames:v 1 \
         -threads 1 -pix_fmt rgb24 sdr.png"
    );
    run(dir, "ffmpeg", &args).await?;
    Ok((sandbox::read_output(&dir.join("sdr.png")).await?, None))
}

async fn run(dir: &Path, program: &str, args: &str) -> Result<(), ProcessError> {
    let args: Vec<String> = args.split(' ').map(str::to_owned).collect();
    sandbox::run(dir, LIMITS, program, &args, |_| {}).await
}
