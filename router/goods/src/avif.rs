//! The same pictures as AVIF, which look no worse with a third less of bytes. It takes a second of a core, and by ffmpeg as it is the cage's, at low
//! priority: so they are made once a picture can be seen. Who asks before that, or takes no AVIF, gets WebP (`router::http::goods`).

use crate::{
    Failed, Store,
    sandbox::{self, Bounds},
};
use image::DynamicImage;
use tokio::sync::Semaphore;

/// What may wait for its turn, MB of pixels: ten photos and more. One that finds no room stays WebP.
static ROOM: Semaphore = Semaphore::const_new(128);
/// Pictures that are made at a time.
static TURN: Semaphore = Semaphore::const_new(1);
const BOUNDS: Bounds = Bounds::of(60);
/// What looks as `resize::QUALITY` does: less is better and larger.
const CRF: &str = "23";

/// A picture's largest size as pixels, and all sizes.
pub(crate) struct Plain {
    rgb: Vec<u8>,
    sizes: Vec<(u32, u32)>,
}

impl Plain {
    /// Of its sizes, the largest first. None: one that can be seen through isn't made.
    pub(crate) fn of(sizes: &[DynamicImage]) -> Option<Plain> {
        let largest = sizes.first().filter(|picture| !picture.color().has_alpha())?;
        Some(Plain {
            rgb: largest.to_rgb8().into_raw(),
            sizes: sizes.iter().map(|size| (size.width(), size.height())).collect(),
        })
    }
}

/// Has a picture made that can be seen already.
pub(crate) fn later(store: &Store, auction: &str, good: &str, plain: Plain) {
    let megabytes = u32::try_from(plain.rgb.len() >> 20).unwrap_or(u32::MAX);
    let Ok(room) = ROOM.try_acquire_many(megabytes.saturating_add(1)) else {
        return;
    };
    let (store, auction, good) = (store.clone(), auction.to_owned(), good.to_owned());
    tokio::spawn(async move {
        let (_room, _turn) = (room, TURN.acquire().await);
        if let Err(why) = add(&store, &auction, &good, plain).await {
            tracing::debug!(auction, good, %why, "a picture stays WebP");
        }
    });
}

/// Makes them, and puts them beside the others.
pub(crate) async fn add(store: &Store, auction: &str, good: &str, plain: Plain) -> Result<(), Failed> {
    if sandbox::ready().await.is_err() {
        return Ok(());
    }
    let dir = store.workbench().map_err(Failed::for_now)?;
    let written = tokio::fs::write(dir.path().join("in"), plain.rgb).await;
    written.map_err(Failed::for_now)?;
    sandbox::run(dir.path(), BOUNDS, "ffmpeg", &recipe(&plain.sizes), |_| {}).await?;
    for (w, _) in plain.sizes {
        let file = sandbox::brought(&dir.path().join(format!("w{w}.avif"))).await?;
        let beside = store.size(auction, good, &format!("w{w}.webp")).await;
        // Noise may get larger.
        if beside.map_err(Failed::for_now)? > Some(file.len() as u64) {
            let put = store.put(auction, good, &format!("w{w}.avif"), file).await;
            put.map_err(Failed::for_now)?;
        }
        // Whoever took it away meanwhile has deleted what there was.
        if store
            .size(auction, good, &format!("w{w}.webp"))
            .await
            .is_ok_and(|size| size.is_none())
        {
            return store.drop(auction, good).await.map_err(Failed::for_now);
        }
    }
    Ok(())
}

fn recipe(sizes: &[(u32, u32)]) -> Vec<String> {
    let (w, h) = sizes.first().copied().unwrap_or_default();
    let ways: String = (0..sizes.len()).map(|n| format!("[in{n}]")).collect();
    let mut graph = format!("[0:v]split={}{ways}", sizes.len());
    let mut files = Vec::new();
    for (n, (w, h)) in sizes.iter().enumerate() {
        graph += &format!(";[in{n}]scale={w}:{h}:out_color_matrix=bt709,format=yuv420p[v{n}]");
        files.push(format!(
            "-map [v{n}] -frames:v 1 -c:v libaom-av1 -usage allintra -cpu-used 8 -threads 1 -crf {CRF} \
             -color_range tv -colorspace bt709 -color_primaries bt709 -color_trc iec61966-2-1 w{w}.avif"
        ));
    }
    // Else what finds no room on its disk is no error.
    let all = format!(
        "-nostdin -v error -xerror -protocol_whitelist file -f rawvideo -pixel_format rgb24 -video_size {w}x{h} -i in -filter_complex {graph} {}",
        files.join(" ")
    );
    all.split(' ').map(str::to_owned).collect()
}
