//! Background AVIF encoding of image renditions.
//!
//! AVIF is about a third smaller than WebP at the same quality, but takes a CPU second in the low-priority sandbox. It
//! therefore runs after the image is published. Clients get WebP until then, or if they do not accept AVIF.

use crate::{
    MediaStore, ProcessError,
    sandbox::{self, Limits},
};
use image::DynamicImage;
use tokio::sync::Semaphore;

/// Queue budget in MiB of raw pixels, enough for ten photos or more. An image that does not fit stays WebP only.
static QUEUE_MIB: Semaphore = Semaphore::const_new(128);
/// One image is encoded at a time.
static ENCODE_SLOT: Semaphore = Semaphore::const_new(1);
const LIMITS: Limits = Limits::with_cpu_s(60);
/// Constant rate factor that matches the WebP quality in `resize`. Lower is better and larger.
const CRF: &str = "23";

/// Raw pixels of an image's largest rendition, and the dimensions of all renditions.
pub(crate) struct AvifInput {
    rgb: Vec<u8>,
    sizes: Vec<(u32, u32)>,
}

impl AvifInput {
    /// Takes the renditions, largest first. `None` for an image with an alpha channel, which stays WebP only.
    pub(crate) fn new(sizes: &[DynamicImage]) -> Option<AvifInput> {
        let largest = sizes.first().filter(|image| !image.color().has_alpha())?;
        Some(AvifInput {
            rgb: largest.to_rgb8().into_raw(),
            sizes: sizes.iter().map(|size| (size.width(), size.height())).collect(),
        })
    }
}

/// Queues the encoding of an image whose WebP renditions are stored.
pub(crate) fn spawn_encode(store: &MediaStore, auction: &str, media_id: &str, avif_input: AvifInput) {
    let megabytes = u32::try_from(avif_input.rgb.len() >> 20).unwrap_or(u32::MAX);
    let Ok(queued) = QUEUE_MIB.try_acquire_many(megabytes.saturating_add(1)) else {
        return;
    };
    let (store, auction, media_id) = (store.clone(), auction.to_owned(), media_id.to_owned());
    erased::spawn(async move {
        let (_queued, _permit) = (queued, ENCODE_SLOT.acquire().await);
        if let Err(error) = encode(&store, &auction, &media_id, avif_input).await {
            tracing::debug!(
                target: "goods::avif",
                auction, media_id, %error, "AVIF encoding failed; the image is served as WebP"
            );
        }
    });
}

/// Encodes the AVIF renditions and stores those that are smaller than their WebP. Does nothing without a sandbox.
pub(crate) async fn encode(
    store: &MediaStore,
    auction: &str,
    media_id: &str,
    avif_input: AvifInput,
) -> Result<(), ProcessError> {
    if sandbox::FFMPEG.ready(store.scratch_root()).await.is_err() {
        return Ok(());
    }
    let dir = store.scratch_dir().map_err(ProcessError::transient)?;
    let written = tokio::fs::write(dir.path().join("in"), avif_input.rgb).await;
    written.map_err(ProcessError::transient)?;
    sandbox::run(dir.path(), LIMITS, "ffmpeg", &ffmpeg_args(&avif_input.sizes), |_| {}).await?;
    for (w, _) in avif_input.sizes {
        let file = sandbox::read_output(&dir.path().join(format!("w{w}.avif"))).await?;
        let webp_size = store.size(auction, media_id, &format!("w{w}.webp")).await;
        // A noisy image can be larger as AVIF.
        if webp_size.map_err(ProcessError::transient)? > Some(file.len() as u64) {
            let put = store.put(auction, media_id, &format!("w{w}.avif"), file).await;
            put.map_err(ProcessError::transient)?;
        }
        // If the image was deleted meanwhile, delete what was just written too.
        if store
            .size(auction, media_id, &format!("w{w}.webp"))
            .await
            .is_ok_and(|size| size.is_none())
        {
            return store
                .delete_media(auction, media_id)
                .await
                .map_err(ProcessError::transient);
        }
    }
    Ok(())
}

fn ffmpeg_args(sizes: &[(u32, u32)]) -> Vec<String> {
    let (w, h) = sizes.first().copied().unwrap_or_default();
    let labels: String = (0..sizes.len()).map(|n| format!("[in{n}]")).collect();
    let mut graph = format!("[0:v]split={}{labels}", sizes.len());
    let mut files = Vec::new();
    for (n, (w, h)) in sizes.iter().enumerate() {
        graph += &format!(";[in{n}]scale={w}:{h}:out_color_matrix=bt709,format=yuv420p[v{n}]");
        files.push(format!(
            "-map [v{n}] -frames:v 1 -c:v libaom-av1 -usage allintra -cpu-used 8 -threads 1 -crf {CRF} \
             -color_range tv -colorspace bt709 -color_primaries bt709 -color_trc iec61966-2-1 w{w}.avif"
        ));
    }
    // Without `-xerror`, ffmpeg ignores a write that fails on a full disk.
    let all = format!(
        "-nostdin -v error -xerror -protocol_whitelist file -f rawvideo -pixel_format rgb24 -video_size {w}x{h} -i in -filter_complex {graph} {}",
        files.join(" ")
    );
    all.split(' ').map(str::to_owned).collect()
}
