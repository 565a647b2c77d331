//! The gRPC messages and bytes that the shard leader handles for a small and for a large audience, on the same edges.
//!
//! Viewers replay the room page's traffic. The compared interval runs from the auction's start until after its close.
//! Page loads are reported separately and per second, because a large audience takes longer to arrive.
//!
//! A run gives a ratio only if every viewer has the result and the `ended` frame 20 s after the close. Without that
//! frame, each viewer makes two HTTP requests. On a slow machine, lower `--viewers`.

use super::{AUCTION, AudienceCluster, SOCKETS_PER_PROCESS, fleet::Fleet, round2, viewers::Protocol};
use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::{self, Instant};

const DURATION: Duration = Duration::from_secs(30);
/// Long enough for every page to load the receipt.
const AFTER_CLOSE: Duration = Duration::from_secs(20);
const BID_INTERVAL: Duration = Duration::from_secs(3);
const BIDS: u32 = 9;

/// The leader's counters.
#[derive(Clone, Copy)]
struct Traffic {
    calls: f64,
    bytes: f64,
}

pub(super) async fn run(small: usize, large: usize) -> Result<Value> {
    let edges = large.div_ceil(SOCKETS_PER_PROCESS);
    let (few, few_loading) = measure(edges, small).await?;
    let (many, many_loading) = measure(edges, large).await?;
    Ok(json!({
        "leader_edges": edges, "leader_small_viewers": small, "leader_large_viewers": large,
        "leader_small_calls": few.calls, "leader_large_calls": many.calls,
        "leader_small_bytes": few.bytes, "leader_large_bytes": many.bytes,
        "leader_calls_ratio": round2(many.calls / few.calls), "leader_bytes_ratio": round2(many.bytes / few.bytes),
        "leader_small_loading_calls_per_s": round2(few_loading), "leader_large_loading_calls_per_s": round2(many_loading),
    }))
}

/// Returns the traffic during the auction, and the calls per second while the viewers arrived.
async fn measure(edges: usize, viewers: usize) -> Result<(Traffic, f64)> {
    let mut site = AudienceCluster::open(edges, DURATION).await?;
    let (before, began) = (traffic(&site).await?, Instant::now());
    let mut fleet = Fleet::join(&site.edge_urls(), viewers, &[Protocol::Page]).await?;
    let loaded = traffic(&site).await?;
    let loading_calls_per_s = (loaded.calls - before.calls) / began.elapsed().as_secs_f64();

    let end = Instant::now() + DURATION + AFTER_CLOSE;
    site.seller.start(AUCTION).await?;
    site.bid(BIDS, BID_INTERVAL).await?;
    time::sleep_until(end).await;
    let after = traffic(&site).await?;
    let (result, stats) = (site.result().await?, fleet.stats().await?);
    let notified = stats.results.get(&result).copied().unwrap_or(0).min(stats.receipts);
    ensure!(
        notified == viewers as u64,
        "only {notified} of {viewers} viewers saw the result and the receipt"
    );
    drop(fleet);
    site.finish()?;
    let during = Traffic {
        calls: after.calls - loaded.calls,
        bytes: after.bytes - loaded.bytes,
    };
    Ok((during, loading_calls_per_s))
}

async fn traffic(site: &AudienceCluster) -> Result<Traffic> {
    let leader = site.seller.cluster().await?.leader(site.shard);
    let url = &site.seller.nodes()[leader.context("the shard has no leader")? as usize - 1];
    let http = reqwest::Client::builder().no_proxy().build()?;
    let text = http.get(format!("{url}/metrics")).send().await?.text().await?;
    let counter = |name: &str| {
        let line = text.lines().find(|line| line.starts_with(name));
        let value = line.and_then(|line| line.rsplit(' ').next()?.parse().ok());
        value.with_context(|| format!("the leader has no metric {name}"))
    };
    Ok(Traffic {
        calls: counter("rushroom_shard_calls_total")?,
        bytes: counter("rushroom_shard_bytes_total")?,
    })
}
