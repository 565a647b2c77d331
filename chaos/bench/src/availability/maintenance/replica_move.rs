//! Adds a fourth node under load and lets the cluster rebalance, then moves replicas manually, one shard at a time.
//!
//! ```text
//!   baseline --> node 4 joins: placement assigns it shards (two concurrent moves per node)
//!            --> per shard: leader's replica --> free node (learner, catch-up, joint consensus, transfer, removal)
//! ```
//!
//! The manual moves take the leader's replica, because that is the case that can affect bidders.

use super::{AdminClient, Bidders, LoadOptions, STEP_TIMEOUT, Totals, measure_baseline, wait_for_leaders};
use crate::setup::start_cluster;
use anyhow::{Context as _, Result, ensure};
use client::api::admin::{ClusterOverview, MapChange};
use serde_json::{Value, json};
use std::time::{Duration, Instant};

/// Options of `chaos bench move`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct MoveOptions {
    #[command(flatten)]
    load: LoadOptions,
    /// Number of shards to move, one at a time.
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u64).range(1..=128))]
    moves: u64,
    /// Seconds of baseline measurement.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=600))]
    base: u64,
}

/// The node that joins.
const NEW_NODE: u64 = 4;
/// Time for bids in flight at the end of a move to complete.
const DRAIN_TIME: Duration = Duration::from_millis(300);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Pause between two moves.
const PAUSE: Duration = Duration::from_secs(1);

/// Runs the benchmark and returns its results as JSON.
pub(crate) async fn replica_move(options: &MoveOptions) -> Result<Value> {
    let load = &options.load;
    let moves = options.moves.min(u64::from(load.shards));
    let (dir, mut cluster, api) = start_cluster(load.shards).await?;
    let bidders = Bidders::start(&api, load, options.base + moves * 60 + 300).await?;
    wait_for_leaders(&api, 0, load.shards, |leads| leads.len() == 3).await?;
    let admin = AdminClient::at(&api)?;
    let (baseline, mut figures) = measure_baseline(&cluster, &bidders, options.base).await?;
    let mut joining = Totals::default();
    let began = Instant::now();
    cluster.join(NEW_NODE)?;
    let has_joined = |overview: &ClusterOverview| overview.nodes.iter().any(|node| node.id == NEW_NODE);
    wait_until(&admin, "the new node is in the cluster map", has_joined).await?;
    wait_for_moves(&admin).await?;
    let took = began.elapsed();
    tokio::time::sleep(DRAIN_TIME).await;
    joining.add(bidders.window(began, Instant::now())?, took)?;
    tokio::time::sleep(PAUSE).await;
    let mut totals = Totals::default();
    for shard in 1..=moves as u32 {
        move_leader(&admin, &bidders, shard, &mut totals).await?;
    }
    let (acked, lost) = bidders.end(&api).await?;
    let panics = cluster.panics();
    ensure!(panics.is_empty(), "a node panicked: {panics:?}");
    drop((cluster, dir));
    let summary = json!({
        "bench": "move", "rate": load.rate, "pairs": load.pairs, "shards": load.shards, "moves": moves,
        "move_ms_p50": totals.took_ms(0.5), "move_ms": totals.took_ms(1.0), "acked": acked, "acked_lost": lost,
    });
    super::insert_prefixed(&mut figures, "", summary);
    super::insert_prefixed(&mut figures, "", totals.figures());
    super::insert_prefixed(&mut figures, "join_", joining.figures());
    super::insert_prefixed(&mut figures, "base_", super::window_figures(&baseline));
    Ok(figures)
}

/// Moves one shard's leader replica and records that shard's stall.
async fn move_leader(admin: &AdminClient, bidders: &Bidders, shard: u32, totals: &mut Totals) -> Result<()> {
    let shards = admin.overview().await?.shards;
    let placement = shards
        .iter()
        .find(|placement| placement.id == shard)
        .context("no such shard")?;
    let from = placement.leader.context("the shard has no leader")?;
    let to = (1..=NEW_NODE)
        .find(|node| !placement.replicas.contains(node))
        .context("every node already has a replica")?;
    let began = Instant::now();
    admin.change(MapChange::Move { shard, from, to }).await?;
    wait_for_moves(admin).await?;
    let took = began.elapsed();
    tokio::time::sleep(DRAIN_TIME).await;
    let stats = bidders.window(began, Instant::now())?;
    tracing::info!(shard, from, to, ms = took.as_millis() as u64, stall = stats.stalls[&shard], errors = ?stats.errors, "moved");
    totals.add_shard(shard, stats, took)?;
    tokio::time::sleep(PAUSE).await;
    Ok(())
}

async fn wait_for_moves(admin: &AdminClient) -> Result<()> {
    let is_settled = |overview: &ClusterOverview| {
        overview.moves.is_empty() && overview.shards.iter().all(|shard| shard.target.is_none())
    };
    wait_until(admin, "no move is running or planned", is_settled).await
}

async fn wait_until(admin: &AdminClient, condition: &str, holds: fn(&ClusterOverview) -> bool) -> Result<()> {
    let deadline = Instant::now() + STEP_TIMEOUT;
    loop {
        let overview = admin.overview().await?;
        if holds(&overview) {
            return Ok(());
        }
        ensure!(
            Instant::now() < deadline,
            "timed out waiting until {condition}: {overview:#?}"
        );
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
