//! Pictures and films of items: how fast a file comes in beside writing it here, and how soon a photo can be seen.
//!
//! An upload and a plain write of as many bytes go by turns, on the same disk, each until all of it is on the disk.

use crate::bench::{fresh_in, median};
use anyhow::{Context as _, Result, ensure};
use client::{Api, Role, wire::NewAuction};
use rand::Rng;
use serde_json::{Value, json};
use std::{fs::File, io::Write, path::Path, path::PathBuf, process::Command, time::Duration};
use tokio::time::{Instant, sleep};

/// How much, how often.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct GoodsOptions {
    /// Size of a file, MB.
    #[arg(long, default_value_t = 256, value_parser = clap::value_parser!(u64).range(1..=1_900))]
    megabytes: u64,
    /// Files, and photos: an auction has room for twelve of each.
    #[arg(long, default_value_t = 7, value_parser = clap::value_parser!(u64).range(1..=12))]
    rounds: u64,
    /// Disk to measure on: a folder of it.
    #[arg(long)]
    within: Option<PathBuf>,
}

const LOOK: Duration = Duration::from_millis(5);
const FAILED: Duration = Duration::from_secs(60);
/// How a film begins, so that its first bytes are believed.
const FILM: &[u8] = b"\0\0\0\x18ftypisom";

/// Sends `bytes` of an auction's file that is said to have `length`, to the first node; its id.
pub(crate) async fn upload(
    http: &reqwest::Client,
    api: &Api,
    token: &str,
    auction: &str,
    bytes: &bytes::Bytes,
    length: usize,
) -> Result<String> {
    let node = &api.nodes()[0];
    let begun = http
        .post(format!("{node}/api/v1/auctions/{auction}/goods"))
        .bearer_auth(token);
    let begun = begun.header("upload-length", length).send().await?.error_for_status()?;
    let at = begun.headers().get("location").context("no location")?.to_str()?;
    let at = if at.starts_with('/') {
        format!("{node}{at}")
    } else {
        at.to_owned()
    };
    let sent = http.patch(&at).bearer_auth(token).header("upload-offset", 0);
    let sent = sent
        .header("content-type", "application/offset+octet-stream")
        .body(bytes.clone());
    sent.send().await?.error_for_status()?;
    at.rsplit('/').next().map(str::to_owned).context("no id")
}

/// Until all that was written there is on the disk.
fn sync(dir: &Path) -> Result<()> {
    Ok(rustix::fs::syncfs(File::open(dir)?)?)
}

/// A photo of twelve megapixels, as a phone's.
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
        .context("ffmpeg makes the photo")?;
    ensure!(made.success(), "ffmpeg made no photo");
    Ok(std::fs::read(path)?.into())
}

/// Sends a photo; how long until it can be seen, from its last byte on.
async fn shown(http: &reqwest::Client, api: &Api, token: &str, photo: &bytes::Bytes) -> Result<Duration> {
    let id = upload(http, api, token, "lot", photo, photo.len()).await?;
    let begun = Instant::now();
    loop {
        let list = http.get(format!("{}/api/v1/auctions/lot/goods", api.nodes()[0]));
        let goods: Value = list.send().await?.error_for_status()?.json().await?;
        let mut items = goods["items"].as_array().into_iter().flatten();
        if items.any(|good| good["id"] == id.as_str()) {
            return Ok(begun.elapsed());
        }
        ensure!(begun.elapsed() < FAILED, "a photo can't be seen after {FAILED:?}");
        sleep(LOOK).await;
    }
}

/// Runs it; the figures as JSON.
pub(crate) async fn goods(options: &GoodsOptions) -> Result<Value> {
    let (dir, cluster, api) = fresh_in(options.within.as_deref(), 16).await?;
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
    file[..FILM.len()].copy_from_slice(FILM);
    let file = bytes::Bytes::from(file);
    let (mut sent, mut written) = (Vec::new(), Vec::new());
    for round in 0..options.rounds {
        sync(dir.path())?;
        let begun = Instant::now();
        // One byte is missing: nobody begins to work on it.
        upload(&http, &api, &seller.token, "lot", &file, file.len() + 1).await?;
        sync(dir.path())?;
        sent.push(begun.elapsed().as_secs_f64());
        let begun = Instant::now();
        // A new file, as an upload is: one that is written over finds its memory and its blocks ready.
        File::create(dir.path().join(format!("plain-{round}")))?.write_all(&file)?;
        sync(dir.path())?;
        written.push(begun.elapsed().as_secs_f64());
    }
    let photo = photo(dir.path())?;
    let mut ready = Vec::new();
    for _ in 0..options.rounds {
        ready.push(shown(&http, &api, &seller.token, &photo).await?.as_secs_f64() * 1e3);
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
