//! One run of the fan-out benchmark: publishes to a server, connects the viewers and measures the server's process.
//!
//! ```text
//!   cost:      publisher alone (3 s) --> all viewers join --> settle (2 s) --> measured time
//!   playback:  8 timed joins (10 s) --> 32 more viewers join --> settle (2 s) --> measured time with 2% loss
//! ```
//!
//! The publisher sends a keyframe every 2 s, and on request at most every 300 ms. The timed joins are 1.25 s apart,
//! which spreads them evenly over the GOP.
//!
//! A run in which a viewer cannot join or is disconnected counts in `failed`. A viewer that receives less than 90% of
//! the frames without simulated loss counts in `starved_viewers`. The report omits the frozen time, because these
//! viewers have no jitter buffer. `chaos bench links` measures it in a browser.

use super::{
    FanoutOptions, Measurement,
    servers::Server,
    viewers::{self, Audience, SendTimes},
};
use crate::resource_usage::{self, CpuSnapshot};
use anyhow::{Result, bail};
use bytes::{BufMut as _, Bytes, BytesMut};
use client::{
    Api,
    media::{OnFrame, Publisher, PublisherOptions},
};
use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

/// The stream: frame rate, bit rate, GOP length in frames and keyframe size in bytes.
const FPS: usize = 30;
const BITRATE: usize = 1_500_000;
const GOP_FRAMES: usize = 2 * FPS;
const KEYFRAME_BYTES: usize = 25_000;
/// Frames sent before the first viewer joins, so that there is a GOP to start from.
const WARM_UP_FRAMES: u64 = 45;
/// How long the server is measured with only the publisher.
const IDLE_TIME: Duration = Duration::from_secs(3);
const SETTLE_TIME: Duration = Duration::from_secs(2);
const START_TIMEOUT: Duration = Duration::from_secs(20);
/// Highest background load, as a percentage of all cores, for a valid comparison.
const MAX_BACKGROUND_PERCENT: f64 = 5.0;
/// libwebrtc's minimum interval between the keyframes that it produces on request.
const MIN_KEYFRAME_INTERVAL: Duration = Duration::from_millis(300);
/// A viewer with a lower frame rate is starved: the server did not send it the whole stream.
const MIN_FPS: u64 = FPS as u64 * 9 / 10;
/// The timed joins fall evenly over the GOP, and are too far apart for a server to throttle its keyframe requests.
const TIMED_JOINS: usize = 8;
const TIMED_JOIN_SPACING: Duration = Duration::from_millis(1_250);
/// Few enough viewers that no server is short of CPU time.
const PLAYBACK_VIEWERS: usize = 40;
const LOSS_RATE: f64 = 0.02;

/// Measures `server` and returns the results. `before` is the background load before it started, in percent.
pub(super) async fn measure(
    options: &FanoutOptions,
    measurement: Measurement,
    server: &Server,
    before: f64,
) -> Result<serde_json::Value> {
    let sent = Arc::new(SendTimes::new());
    let publisher = publish(options, server, sent.clone()).await?;
    let mut audience = Audience::new(options.ip, Arc::new(server.signal("whep")?), sent)?;
    let measuring = async {
        match measurement {
            Measurement::Cost => measure_cost(options, server, &mut audience).await,
            Measurement::Playback => measure_playback(options, server, &mut audience).await,
        }
    };
    let figures = tokio::select! {
        figures = measuring => figures,
        error = serve_keyframe_requests(&publisher) => Err(error),
    };
    // Also after a failure, because a dropped publisher would keep running beside the next server.
    publisher.stop().await;
    let mut figures = figures?;
    let background = figures["others_percent"].as_f64().unwrap_or(0.0).max(before);
    figures["others_percent_before"] = before.into();
    figures["quiet"] = (background <= MAX_BACKGROUND_PERCENT).into();
    Ok(figures)
}

/// Responds to keyframe requests as a browser's encoder does. Returns only on failure.
async fn serve_keyframe_requests(publisher: &Publisher) -> anyhow::Error {
    let clip = clip();
    loop {
        publisher.keyframe_requested().await;
        if let Err(error) = publisher.play(&clip) {
            return error.into();
        }
        tokio::time::sleep(MIN_KEYFRAME_INTERVAL).await;
    }
}

async fn measure_cost(options: &FanoutOptions, server: &Server, audience: &mut Audience) -> Result<serde_json::Value> {
    let pid = server.pid;
    let alone = CpuSnapshot::now(&[&[pid]])?;
    tokio::time::sleep(IDLE_TIME).await;
    let alone = alone.since(&[&[pid]])?;
    let rss = resource_usage::rss_mib(pid)?;
    let began = Instant::now();
    audience
        .join(options.viewers as usize, options.joining as usize, Duration::ZERO)
        .await?;
    tracing::info!(viewers = options.viewers, took = ?began.elapsed(), "all viewers have joined");
    tokio::time::sleep(SETTLE_TIME).await;
    let window = Window::begin(server, audience).await?;
    tokio::time::sleep(Duration::from_secs(options.seconds)).await;
    let starved = audience.starved(MIN_FPS * options.seconds);
    let results = window.end(server, audience).await?;
    audience.check().await?;
    let rss = (resource_usage::rss_mib(pid)? - rss).max(0.0);
    let mut figures = figures(options, &results, audience);
    figures["starved_viewers"] = starved.into();
    figures["cores_without_viewers"] = digits(alone.groups[0] / alone.seconds, 3).into();
    figures["kib_per_viewer"] = digits(rss * 1024.0 / options.viewers as f64, 1).into();
    Ok(figures)
}

async fn measure_playback(
    options: &FanoutOptions,
    server: &Server,
    audience: &mut Audience,
) -> Result<serde_json::Value> {
    audience.has_playback = true;
    audience.join(TIMED_JOINS, TIMED_JOINS, TIMED_JOIN_SPACING).await?;
    let (first_frame_us, slowest_us) = (audience.joins.value_at_quantile(0.5), audience.joins.max());
    audience
        .join(PLAYBACK_VIEWERS - TIMED_JOINS, PLAYBACK_VIEWERS, Duration::ZERO)
        .await?;
    tokio::time::sleep(SETTLE_TIME).await;
    let usage = CpuSnapshot::now(&server.groups())?;
    let began = Instant::now();
    audience.begin_loss(LOSS_RATE);
    tokio::time::sleep(Duration::from_secs(options.seconds)).await;
    let viewers = audience.playback_stats();
    let seconds = began.elapsed().as_secs_f64();
    let others_percent = usage.since(&server.groups())?.others_percent();
    audience.check().await?;
    let viewer_seconds = viewers.len() as f64 * seconds;
    let frozen: Duration = viewers.iter().map(|viewer| viewer.frozen).sum();
    let worst = viewers.iter().map(|viewer| viewer.frozen).max().unwrap_or_default();
    let frames: u64 = viewers.iter().map(|viewer| viewer.frames).sum();
    let freezes: u64 = viewers.iter().map(|viewer| viewer.freezes).sum();
    Ok(serde_json::json!({
        "first_frame_ms_p50": digits(first_frame_us as f64 / 1e3, 1),
        "first_frame_ms_max": digits(slowest_us as f64 / 1e3, 1),
        "frozen_percent": digits(frozen.as_secs_f64() * 100.0 / viewer_seconds, 2),
        "frozen_percent_max": digits(worst.as_secs_f64() * 100.0 / seconds, 2),
        "freezes": freezes, "fps_with_loss": digits(frames as f64 / viewer_seconds, 1),
        "others_percent": others_percent,
    }))
}

/// Starts the publisher and waits for its warm-up frames.
async fn publish(options: &FanoutOptions, server: &Server, sent: Arc<SendTimes>) -> Result<Publisher> {
    let seller = PublisherOptions {
        clip: clip(),
        bind: options.ip,
        on_picture: Some(OnFrame::new(move |video_frame| {
            if let Some(number) = video_frame.number {
                sent.record(number, video_frame.at);
            }
        })),
        ..PublisherOptions::default()
    };
    let publisher = Publisher::start(seller, Arc::new(server.signal("whip")?))?;
    let mut frames_sent = publisher.sent();
    let warm_up = async { frames_sent.wait_for(|sent| *sent >= WARM_UP_FRAMES).await.is_ok() };
    if !tokio::time::timeout(START_TIMEOUT, warm_up).await.unwrap_or(false) {
        publisher.stop().await;
        bail!("the publisher did not start within {START_TIMEOUT:?}");
    }
    Ok(publisher)
}

/// An IVF file of one GOP with a live encoder's frame sizes. It is never decoded, so only the headers are valid.
fn clip() -> Bytes {
    let delta = (BITRATE / 8 / FPS * GOP_FRAMES - KEYFRAME_BYTES) / (GOP_FRAMES - 1);
    let mut file = BytesMut::new();
    file.put_slice(b"DKIF\0\0\x20\0VP80");
    file.put_slice(&[128, 2, 104, 1]);
    for word in [FPS as u32, 1, GOP_FRAMES as u32, 0] {
        file.put_u32_le(word);
    }
    for n in 0..GOP_FRAMES {
        // Some servers parse the VP8 keyframe header, which includes the resolution.
        let (length, head): (usize, &[u8]) = match n {
            0 => (KEYFRAME_BYTES, b"\0\0\0\x9d\x01\x2a\x80\x02\x68\x01"),
            _ => (delta, &[1]),
        };
        file.put_u32_le(length as u32);
        file.put_u64_le(n as u64);
        file.put_slice(head);
        file.put_bytes(0xa5, length - head.len());
    }
    file.freeze()
}

/// The counters at the start of the measured interval.
struct Window {
    usage: CpuSnapshot,
    threads: BTreeMap<String, f64>,
    metrics: Metrics,
}

/// The change in the counters over the measured interval.
struct WindowResults {
    /// CPU time of the server, this process and the other nodes.
    spent: resource_usage::CpuTime,
    threads: BTreeMap<String, f64>,
    /// Cumulative residence histogram: (upper bound in seconds, count).
    residence: Vec<(f64, f64)>,
    dropped: f64,
    sum: viewers::PacketTotals,
}

impl Window {
    async fn begin(server: &Server, audience: &Audience) -> Result<Window> {
        let metrics = Metrics::of(server.api()).await?;
        let threads = resource_usage::threads(server.pid)?;
        audience.begin();
        Ok(Window {
            usage: CpuSnapshot::now(&server.groups())?,
            threads,
            metrics,
        })
    }

    async fn end(self, server: &Server, audience: &Audience) -> Result<WindowResults> {
        let sum = audience.sum();
        let spent = self.usage.since(&server.groups())?;
        let mut threads = resource_usage::threads(server.pid)?;
        for (name, spent) in &mut threads {
            *spent -= self.threads.get(name).copied().unwrap_or(0.0);
        }
        let metrics = Metrics::of(server.api()).await?;
        let residence = metrics.residence.iter().zip(&self.metrics.residence);
        Ok(WindowResults {
            residence: residence.map(|((le, now), (_, then))| (*le, now - then)).collect(),
            dropped: metrics.dropped - self.metrics.dropped,
            spent,
            threads,
            sum,
        })
    }
}

fn figures(options: &FanoutOptions, results: &WindowResults, audience: &Audience) -> serde_json::Value {
    let WindowResults { spent, sum, .. } = results;
    let viewer_seconds = options.viewers as f64 * spent.seconds;
    let packets = sum.packets as f64;
    let send_workers: f64 = thread_cpu(&results.threads, "media-lane");
    let delay_ms = |quantile| audience.delay_ms(quantile).map(|ms| digits(ms, 2));
    let join_ms = |quantile| digits(audience.joins.value_at_quantile(quantile) as f64 / 1e3, 1);
    let mut figures = serde_json::json!({
        "bench": "media", "viewers": options.viewers, "seconds": options.seconds,
        "cpu_per_viewer_second": digits(spent.groups[0] / viewer_seconds, 6),
        "us_per_packet": digits(spent.groups[0] * 1e6 / packets, 2),
        "lane_us_per_packet": digits(send_workers * 1e6 / packets, 2),
        "packets": sum.packets, "packets_per_viewer_second": digits(packets / viewer_seconds, 1),
        "lost": sum.lost, "refused": sum.refused, "dropped_by_node": results.dropped,
        "delay_ms_p50": delay_ms(0.5), "delay_ms_p99": delay_ms(0.99),
        "join_ms_p50": join_ms(0.5), "join_ms_p99": join_ms(0.99),
        "client_cpu_per_viewer_second": digits(spent.groups[1] / viewer_seconds, 6),
        "others_percent": spent.others_percent(),
    });
    for (name, at) in [("residence_ms_p50", 0.5), ("residence_ms_p99", 0.99)] {
        figures[name] = quantile(&results.residence, at).map(|s| digits(s * 1e3, 3)).into();
    }
    let all: f64 = results.threads.values().sum();
    let joins = thread_cpu(&results.threads, "media-joins");
    for (name, cpu_seconds) in [
        ("lanes", send_workers),
        ("joins", joins),
        ("rest", all - send_workers - joins),
    ] {
        figures[format!("cores_{name}")] = digits(cpu_seconds / spent.seconds, 3).into();
    }
    figures
}

fn thread_cpu(threads: &BTreeMap<String, f64>, prefix: &str) -> f64 {
    let found = threads.iter().filter(|(name, _)| name.starts_with(prefix));
    found.map(|(_, seconds)| seconds).sum()
}

fn digits(value: f64, digits: i32) -> f64 {
    let scale = 10f64.powi(digits);
    (value * scale).round() / scale
}

/// Media metrics scraped from a Rushroom node. Empty for a baseline.
#[derive(Debug, Default, PartialEq)]
struct Metrics {
    /// Cumulative residence histogram: (upper bound in seconds, count).
    residence: Vec<(f64, f64)>,
    dropped: f64,
}

impl Metrics {
    async fn of(api: Option<&Api>) -> Result<Metrics> {
        let Some(api) = api else { return Ok(Metrics::default()) };
        let url = format!("{}/metrics", api.nodes()[0]);
        Ok(Metrics::parse(
            &reqwest::get(url).await?.error_for_status()?.text().await?,
        ))
    }

    fn parse(text: &str) -> Metrics {
        let mut metrics = Metrics::default();
        for line in text.lines() {
            let Some((name, value)) = line.rsplit_once(' ') else {
                continue;
            };
            let Ok(value) = value.parse::<f64>() else { continue };
            if name.starts_with("rushroom_media_residence_seconds_bucket{") {
                let le = name.split("le=\"").nth(1).and_then(|rest| rest.split('"').next());
                if let Some(Ok(le)) = le.map(str::parse::<f64>) {
                    metrics.residence.push((le, value));
                }
            } else if name.starts_with("rushroom_media_dropped_total{") {
                metrics.dropped += value;
            }
        }
        metrics
    }
}

/// A quantile of cumulative buckets, interpolated linearly. `None` if they are empty or it is above the last finite
/// bound.
fn quantile(buckets: &[(f64, f64)], at: f64) -> Option<f64> {
    let (_, all) = buckets.last().filter(|(_, all)| *all > 0.0)?;
    let target_rank = all * at;
    let mut below = (0.0, 0.0);
    for (bound, count) in buckets {
        if *count >= target_rank {
            let share = if *count > below.1 {
                (target_rank - below.1) / (count - below.1)
            } else {
                1.0
            };
            return Some(below.0 + (bound - below.0) * share).filter(|value| value.is_finite());
        }
        below = (*bound, *count);
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use client::media::ivf::Clip;

    #[test]
    fn the_clip_has_the_documented_rate_and_gop() {
        let clip = Clip::parse(&clip()).unwrap();
        let bytes: usize = clip.frames.iter().map(Bytes::len).sum();
        let bits = bytes * 8 * FPS / clip.frames.len();
        assert_eq!((clip.rate, clip.frames.len()), ((30, 1), GOP_FRAMES));
        assert!((BITRATE - bits) * 1000 < BITRATE, "{bits} bit/s");
        let keyframes = clip.frames.iter().filter(|frame| frame[0] & 1 == 0).count();
        assert_eq!(keyframes, 1);
    }

    #[test]
    fn a_quantile_lies_within_its_bucket() {
        let inf = f64::INFINITY;
        for (buckets, at, expect) in [
            (vec![], 0.5, None),
            (vec![(1.0, 0.0), (inf, 0.0)], 0.5, None),
            (vec![(1.0, 10.0), (2.0, 20.0), (inf, 20.0)], 0.5, Some(1.0)),
            (vec![(1.0, 10.0), (2.0, 20.0), (inf, 20.0)], 0.75, Some(1.5)),
            (vec![(1.0, 10.0), (inf, 20.0)], 0.99, None),
        ] {
            assert_eq!(quantile(&buckets, at), expect, "{buckets:?} at {at}");
        }
    }

    #[test]
    fn parses_media_metrics() {
        let text = "# HELP x y\nrushroom_media_dropped_total{where=\"lane\"} 2\nrushroom_media_dropped_total{where=\"socket\"} 3\n\
                    rushroom_media_residence_seconds_bucket{le=\"0.001\"} 7\nrushroom_media_residence_seconds_bucket{le=\"+Inf\"} 9\n\
                    rushroom_media_residence_seconds_sum 1\n";
        let expected = Metrics {
            residence: vec![(0.001, 7.0), (f64::INFINITY, 9.0)],
            dropped: 5.0,
        };
        assert_eq!(Metrics::parse(text), expected);
    }
}
