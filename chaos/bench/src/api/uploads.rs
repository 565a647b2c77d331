//! Item media uploads: throughput compared with a plain file write, and the time until an uploaded photo is visible.
//!
//! Uploads alternate with plain writes of the same size to the same disk. Both are timed until the data is synced.

use crate::setup::{median, start_cluster_in};
use anyhow::{Context as _, Result, ensure};
use client::{Api, Role, wire::NewAuction};
use harness::upload;
use rand::Rng;
use serde_json::{Value, json};
use std::{fs::File, io::Write, path::Path, path::PathBuf, process::Command, time::Duration};
use tokio::time::{Instant, sleep};

/// Options of `chaos bench uploads`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct UploadsOptions {
    /// File size in MiB.
    #[arg(long, default_value_t = 256, value_parser = clap::value_parser!(u64).range(1..=1_900))]
    megabytes: u64,
    /// Number of files, and of photos. An auction holds at most twelve of each.
    #[arg(long, default_value_t = 7, value_parser = clap::value_parser!(u64).range(1..=12))]
    rounds: u64,
    /// A directory on the disk to measure.
    #[arg(long)]
    within: Option<PathBuf>,
}

const POLL_INTERVAL: Duration = Duration::from_millis(5);
const PROCESSING_TIMEOUT: Duration = Duration::from_secs(60);
/// An MP4 signature, so that the upload passes content sniffing.
const MP4_SIGNATURE: &[u8] = b"\0\0\0\x18ftypisom";

/// Flushes the file system that holds `dir`.
fn sync(dir: &Path) -> Result<()> {
    Ok(rustix::fs::syncfs(File::open(dir)?)?)
}

/// Generates a 12-megapixel photo, like a phone's.
fn photo(dir: &Path) -> Result<bytes::Bytes> {
    let path = dir.join("photo.jpg");
    let made = Command::new("ffmpeg")
        .args([
            "-v",
            "error",
            "-y",
            "-f",
            "lavfi",
            "-i",
            "testsrc2=size=4000x3000,noise=alls=12",
            "-frames:v",
            "1",
            "-q:v",
            "3",
        ])
        .arg(&path)
        .status()
        .context("running ffmpeg")?;
    ensure!(made.success(), "ffmpeg failed to generate the photo");
    Ok(std::fs::read(path)?.into())
}

/// Uploads a photo and returns the time from its last byte until it is listed.
async fn time_until_visible(http: &reqwest::Client, api: &Api, token: &str, photo: &bytes::Bytes) -> Result<Duration> {
    let id = upload(http, api, token, "lot", photo, photo.len()).await?;
    let started = Instant::now();
    loop {
        let list = http.get(format!("{}/api/v1/auctions/lot/goods", api.nodes()[0]));
        let media: Value = list.send().await?.error_for_status()?.json().await?;
        let mut items = media["items"].as_array().into_iter().flatten();
        if items.any(|item| item["id"] == id.as_str()) {
            return Ok(started.elapsed());
        }
        ensure!(
            started.elapsed() < PROCESSING_TIMEOUT,
            "a photo is not visible after {PROCESSING_TIMEOUT:?}"
        );
        sleep(POLL_INTERVAL).await;
    }
}

/// Runs the benchmark and returns its results as JSON.
pub(crate) async fn uploads(options: &UploadsOptions) -> Result<Value> {
    let (dir, cluster, api) = start_cluster_in(options.within.as_deref(), 16).await?;
    let (seller, http) = (api.guest("seller", Role::Seller).await?, reqwest::Client::new());
    let new = NewAuction {
        id: Some("lot".into()),
        title: "lot".into(),
        currency: "KRW".into(),
        start_price: 100,
        duration_ms: 3_600_000,
        ..NewAuction::default()
    };
    let api = api.with_token(&seller.token);
    api.create(&new).await?;
    api.start("lot").await?;
    let mut file = vec![0; usize::try_from(options.megabytes)? << 20];
    rand::rng().fill_bytes(&mut file);
    file[..MP4_SIGNATURE.len()].copy_from_slice(MP4_SIGNATURE);
    let file = bytes::Bytes::from(file);
    let (mut sent, mut written) = (Vec::new(), Vec::new());
    for round in 0..options.rounds {
        sync(dir.path())?;
        let started = Instant::now();
        // Declare one byte more, so that the upload stays incomplete and is not processed.
        upload(&http, &api, &seller.token, "lot", &file, file.len() + 1).await?;
        sync(dir.path())?;
        sent.push(started.elapsed().as_secs_f64());
        let started = Instant::now();
        // Use a new file, as an upload does. Overwriting would reuse cached pages and allocated blocks.
        File::create(dir.path().join(format!("plain-{round}")))?.write_all(&file)?;
        sync(dir.path())?;
        written.push(started.elapsed().as_secs_f64());
    }
    let photo = photo(dir.path())?;
    let mut ready = Vec::new();
    for _ in 0..options.rounds {
        ready.push(
            time_until_visible(&http, &api, &seller.token, &photo)
                .await?
                .as_secs_f64()
                * 1e3,
        );
    }
    let panics = cluster.panics();
    ensure!(panics.is_empty(), "a node panicked: {panics:?}");
    drop((cluster, dir));
    let ratios = sent.iter().zip(&written).map(|(sent, written)| written / sent);
    let per_s = |times: &[f64]| median(times.iter().copied()).map(|time| (options.megabytes as f64 / time).round());
    Ok(json!({
        "bench": "goods", "megabytes": options.megabytes, "rounds": options.rounds, "upload_mb_per_s": per_s(&sent), "write_mb_per_s": per_s(&written),
        "upload_over_write": median(ratios).map(|ratio| (ratio * 100.0).round() / 100.0), "photo_bytes": photo.len(),
        "photo_ready_p50_ms": median(ready.iter().copied()).map(f64::round),
        "photo_ready_max_ms": ready.iter().copied().reduce(f64::max).map(f64::round),
    }))
}
