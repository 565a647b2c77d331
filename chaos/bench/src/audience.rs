//! `chaos bench audience`: what a large WebSocket audience of one auction costs.
//!
//! ```text
//!   this process --bids--> three shard nodes --feed--> edge-only nodes --WebSocket--> load processes (viewers)
//! ```
//!
//! Each part starts its own cluster. Viewers run in child processes, because one process may open only so many files.

mod crowd;
mod fleet;
mod frame_rate;
mod leader_load;
mod peer;
mod progress;
pub(super) mod viewers;

use crate::setup::{BidderPair, start_cluster};
use anyhow::{Context as _, Result, ensure};
use client::{Api, Role, wire::NewAuction};
use harness::{
    clock::wall_ms,
    cluster::{Cluster, FIRST_STATELESS_ID},
};
use serde_json::{Value, json};
use std::{path::PathBuf, time::Duration};
use tokio::time::{self, Instant};

/// Options of `chaos bench audience`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct AudienceOptions {
    /// The parts to run.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "crowd,leader,frames,peer")]
    parts: Vec<Part>,
    /// Viewers in the `crowd` part. The `leader` part compares a hundredth of them with half of them.
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u32).range(1_000..=1_000_000))]
    viewers: u32,
    /// The directory that `chaos/peers/install DIR audience` built Centrifuge into.
    #[arg(long, default_value = "out/peers")]
    peers: PathBuf,
    /// Run Centrifuge with its memory options instead of its defaults.
    #[arg(long)]
    tuned_peer: bool,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum Part {
    /// All viewers end with the right result, although an edge is killed.
    Crowd,
    /// Calls and bytes at the shard leader, with a small and a large audience.
    Leader,
    /// Frames per viewer in state mode, in a busy and in an idle room.
    Frames,
    /// Memory and CPU per viewer, compared with Centrifuge.
    Peer,
}

const AUCTION: &str = "lot";
/// Sockets per edge or load process, which leaves a margin below an open-file limit of 20,000.
const SOCKETS_PER_PROCESS: usize = 17_000;
/// For auctions that must not close during a run.
const ONE_HOUR: Duration = Duration::from_secs(3_600);

/// Runs the benchmark and returns its results as JSON.
pub(crate) async fn audience(options: &AudienceOptions) -> Result<Value> {
    let mut results = serde_json::Map::from_iter([("bench".to_owned(), json!("audience"))]);
    let viewers = options.viewers as usize;
    for part in &options.parts {
        let figures = match part {
            Part::Crowd => crowd::run(viewers).await,
            Part::Leader => leader_load::run(viewers / 100, viewers / 2).await,
            Part::Frames => frame_rate::run().await,
            Part::Peer => peer::run(&options.peers, options.tuned_peer).await,
        };
        let figures = figures.with_context(|| format!("in the part {part:?}"))?;
        tracing::info!(%figures, "finished the part {part:?}");
        results.extend(figures.as_object().cloned().unwrap_or_default());
    }
    Ok(results.into())
}

/// A cluster with edge-only nodes, and a scheduled auction that viewers can join before it starts.
struct AudienceCluster {
    cluster: Cluster,
    /// The seller's client, which talks to the shard nodes.
    seller: Api,
    bidders: BidderPair,
    /// The ids and base URLs of the edge-only nodes.
    edges: Vec<(u64, String)>,
    shard: u32,
    _dir: tempfile::TempDir,
}

impl AudienceCluster {
    async fn open(edges: usize, duration: Duration) -> Result<AudienceCluster> {
        let (dir, mut cluster, api) = start_cluster(8).await?;
        let mut started = Vec::new();
        for id in (FIRST_STATELESS_ID..).take(edges) {
            started.push((id, cluster.add_stateless(id, "edge", "seoul").await?));
        }
        let seller = api.with_token(&api.guest("seller", Role::Seller).await?.token);
        let new = NewAuction {
            id: Some(AUCTION.into()),
            title: "A brass lamp".into(),
            currency: "KRW".into(),
            start_price: 100,
            increments: Some(vec![[0, 1]]),
            duration_ms: duration.as_millis() as u64,
            guests: Some(true),
            ..NewAuction::default()
        };
        seller.create(&new).await?;
        let start_at_ms = wall_ms() + ONE_HOUR.as_millis() as u64;
        let shard = seller.schedule(AUCTION, start_at_ms).await?.shard;
        Ok(AudienceCluster {
            bidders: BidderPair::new(&api, AUCTION.into(), 0).await?,
            cluster,
            seller,
            edges: started,
            shard,
            _dir: dir,
        })
    }

    fn edge_urls(&self) -> Vec<String> {
        self.edges.iter().map(|(_, url)| url.clone()).collect()
    }

    /// Places `count` leading bids, one per `interval`. A bid that is late does not delay the schedule.
    async fn bid(&mut self, count: u32, interval: Duration) -> Result<()> {
        let began = Instant::now();
        for n in 0..count {
            time::sleep_until(began + interval * n).await;
            let verdict = self.bidders.bid().await.1.context("a bid got no verdict")?;
            ensure!(verdict.ok, "a bid was rejected: {verdict:?}");
        }
        time::sleep_until(began + interval * count).await;
        Ok(())
    }

    /// Waits for the close, and returns the result in the form in which viewers report it.
    async fn result(&self) -> Result<String> {
        loop {
            let auction = self.seller.auction(AUCTION).await?;
            if auction.is_closed() {
                return Ok(progress::result(auction.price, auction.leader.as_deref()));
            }
            time::sleep(Duration::from_secs(1)).await;
        }
    }

    fn finish(self) -> Result<()> {
        let panics = self.cluster.panics();
        ensure!(panics.is_empty(), "a node panicked: {panics:?}");
        Ok(())
    }
}

fn round2(value: f64) -> f64 {
    (value * 100.0).round() / 100.0
}
