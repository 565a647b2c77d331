//! Time to first frame: from sending a WHEP offer until the viewer has a complete keyframe.
//!
//! ```text
//!   publisher --WHIP--> node 1 (region one) --trunk--> node 2 (region one), node 3 (region two, the relay)
//!                          |                              |                    |
//!   viewers, in turn:    origin                       neighbour              relay
//! ```
//!
//! Viewers join one at a time and stay. Once all have joined, loss is measured for a fixed time in two ways: numbered
//! frames that never became complete, and packets still missing after retransmission.
//!
//! Everything shares one machine, so the results describe the product's path and CPU contention, not a network. The
//! join time includes the viewer's ICE agent, which polls every 200 ms. That wait is much of a fast join.

use crate::setup::{open_auction, start_cluster};
use anyhow::{Context as _, Result, ensure};
use async_trait::async_trait;
use client::{
    Api, Role,
    media::{
        HttpSignaling, MediaClientError, Publisher, PublisherOptions, Signaling, Viewer, ViewerOptions, ViewerStats,
    },
};
use hdrhistogram::Histogram;
use parking_lot::Mutex;
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::sync::watch;

/// Options of `chaos bench join`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct JoinOptions {
    /// Viewers, joining in turn at the origin, the other node of its region, and the other region.
    #[arg(long, default_value_t = 30)]
    viewers: usize,
    /// Seconds to measure loss. At most 1200, because frame numbers have 15 bits.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..=1200))]
    seconds: u64,
    /// Number of shards.
    #[arg(long, default_value_t = 8)]
    shards: u32,
}

const AUCTION: &str = "bench-join";
/// Index of the node in the other region.
const RELAY: usize = 2;
/// Frames sent before the first viewer joins, so that there is a GOP to start from.
const WARM_UP_FRAMES: u64 = 40;
/// Timeout for the stream to start, or to reach a viewer.
const JOIN_TIMEOUT: Duration = Duration::from_secs(20);
/// Time for retransmissions to finish after the last frame.
const DRAIN_TIME: Duration = Duration::from_secs(1);

/// A WHEP endpoint that records when the offer was sent.
struct TimedSignal {
    inner: HttpSignaling,
    sent: Mutex<Option<Instant>>,
}

#[async_trait]
impl Signaling for TimedSignal {
    async fn offer(&self, sdp: String) -> Result<(String, String), MediaClientError> {
        *self.sent.lock() = Some(Instant::now());
        self.inner.offer(sdp).await
    }

    async fn end(&self, session: &str) {
        self.inner.end(session).await;
    }
}

/// A viewer that has joined.
struct JoinedViewer {
    node_index: usize,
    viewer: Viewer,
    joined: Duration,
    /// Its counters at the start of the loss measurement.
    before: ViewerStats,
}

/// Totals over a set of viewers.
#[derive(Default)]
struct LossTotals {
    seen: u64,
    frames: u64,
    packets: u64,
    connections: u64,
}

/// Runs the benchmark and returns its results as JSON.
pub(crate) async fn join(options: &JoinOptions) -> Result<serde_json::Value> {
    ensure!(options.viewers >= 3, "--viewers must be at least 3, one per node");
    let (dir, cluster, api) = start_cluster(options.shards).await?;
    let publisher = publish(&api, options).await?;
    let mut joined_viewers = Vec::with_capacity(options.viewers);
    for n in 0..options.viewers {
        let one = join_viewer(&api, n % api.nodes().len()).await;
        let one = one.with_context(|| format!("viewer {}", n + 1))?;
        tracing::info!(viewer = n + 1, node = one.node_index + 1, joined = ?one.joined, "first frame received");
        joined_viewers.push(one);
    }
    tracing::info!(viewers = joined_viewers.len(), "all viewers have joined");
    for one in &mut joined_viewers {
        one.before = one.viewer.seen().borrow().clone();
    }
    tokio::time::sleep(Duration::from_secs(options.seconds)).await;
    // Leave without ending the session, because that message could overtake the last frames.
    publisher.leave().await;
    tokio::time::sleep(DRAIN_TIME).await;
    let figures = figures(options, &joined_viewers)?;
    for one in joined_viewers {
        one.viewer.stop().await;
    }
    let panics = cluster.panics();
    ensure!(panics.is_empty(), "a node panicked: {panics:?}");
    drop((cluster, dir));
    Ok(figures)
}

/// Opens an auction and publishes to the first node.
async fn publish(api: &Api, options: &JoinOptions) -> Result<Publisher> {
    let token = api.guest("seller", Role::Seller).await?.token;
    open_auction(
        &api.with_token(&token),
        AUCTION,
        options.seconds + options.viewers as u64,
    )
    .await?;
    let url = format!("{}/whip/{AUCTION}", api.nodes()[0]);
    let signal = HttpSignaling::new(vec![url], Some(token))?;
    let publisher = Publisher::start(PublisherOptions::default(), Arc::new(signal))?;
    wait_until(publisher.sent(), |sent| *sent >= WARM_UP_FRAMES)
        .await
        .context("the publisher did not start")?;
    Ok(publisher)
}

/// Connects a viewer to the node at `node_index` and waits for its first keyframe.
async fn join_viewer(api: &Api, node_index: usize) -> Result<JoinedViewer> {
    let url = format!("{}/whep/{AUCTION}", api.nodes()[node_index]);
    let signal = Arc::new(TimedSignal {
        inner: HttpSignaling::new(vec![url], None)?,
        sent: Mutex::new(None),
    });
    let viewer = Viewer::start(ViewerOptions::default(), signal.clone());
    wait_until(viewer.seen(), |seen| seen.keyframes > 0)
        .await
        .with_context(|| format!("no frame at node {}", node_index + 1))?;
    let now = Instant::now();
    let before = viewer.seen().borrow().clone();
    ensure!(
        before.connections == 1,
        "it took {} connections at node {}",
        before.connections,
        node_index + 1
    );
    let sent = signal.sent.lock().context("no offer was sent")?;
    Ok(JoinedViewer {
        node_index,
        viewer,
        joined: now - sent,
        before,
    })
}

async fn wait_until<T>(mut channel: watch::Receiver<T>, enough: impl FnMut(&T) -> bool) -> Result<()> {
    tokio::time::timeout(JOIN_TIMEOUT, channel.wait_for(enough)).await??;
    Ok(())
}

fn figures(options: &JoinOptions, joined_viewers: &[JoinedViewer]) -> Result<serde_json::Value> {
    let ends: Vec<ViewerStats> = joined_viewers
        .iter()
        .map(|one| one.viewer.seen().borrow().clone())
        .collect();
    // Every viewer should have the latest frame that any has. Frame numbers wrap, so compare them from one base.
    let base = joined_viewers
        .iter()
        .find_map(|one| one.before.picture)
        .context("no viewer")?;
    let newest = ends.iter().filter_map(|end| end.picture);
    let newest = newest
        .max_by_key(|picture| picture.wrapping_sub(base) & 0x7fff)
        .context("no viewer received a frame")?;
    let lost = |node_filter: &dyn Fn(usize) -> bool| {
        let mut sum = LossTotals::default();
        for (one, end) in joined_viewers
            .iter()
            .zip(&ends)
            .filter(|(one, _)| node_filter(one.node_index))
        {
            let before = one.before.picture.unwrap_or(newest);
            let received = end.frames - one.before.frames;
            sum.seen += received;
            sum.frames += missed(before, newest, received);
            sum.packets += end.missing.saturating_sub(one.before.missing);
            sum.connections += end.connections - one.before.connections;
        }
        sum
    };
    let (all, origin, relay) = (
        lost(&|_| true),
        lost(&|node_index| node_index == 0),
        lost(&|node_index| node_index == RELAY),
    );
    let mut figures = serde_json::json!({
        "bench": "join", "viewers": options.viewers, "seconds": options.seconds,
        "frames_seen": all.seen, "frames_lost": all.frames, "packets_lost": all.packets, "reconnects": all.connections,
        "origin_frames_lost": origin.frames, "origin_packets_lost": origin.packets,
        "relay_frames_lost": relay.frames, "relay_packets_lost": relay.packets,
    });
    for (name, node_filter) in [
        ("", None),
        ("origin_", Some(0)),
        ("neighbour_", Some(1)),
        ("relay_", Some(RELAY)),
    ] {
        let mut times = Histogram::<u64>::new(3)?;
        for one in joined_viewers
            .iter()
            .filter(|one| node_filter.is_none_or(|node_index| node_index == one.node_index))
        {
            times.record(one.joined.as_micros() as u64)?;
        }
        for (quantile, label) in [(0.5, "p50"), (0.99, "p99")] {
            let ms = times.value_at_quantile(quantile) as f64 / 1e3;
            figures[format!("join_{name}ms_{label}")] = ((ms * 10.0).round() / 10.0).into();
        }
    }
    Ok(figures)
}

/// The number of frames after `before` up to `newest`, minus the `received` ones. It saturates at 0, because an earlier
/// frame may complete within the interval.
fn missed(before: u16, newest: u16, received: u64) -> u64 {
    u64::from(newest.wrapping_sub(before) & 0x7fff).saturating_sub(received)
}

#[cfg(test)]
mod tests {
    use super::missed;

    #[test]
    fn missed_frames_are_counted_across_wraparound() {
        for (before, newest, received, lost) in [
            (10, 30, 20, 0),
            (10, 30, 17, 3),
            (32_760, 12, 20, 0),
            (32_760, 12, 19, 1),
            (10, 30, 21, 0),
        ] {
            assert_eq!(
                missed(before, newest, received),
                lost,
                "{before}..{newest}, had {received}"
            );
        }
    }
}
