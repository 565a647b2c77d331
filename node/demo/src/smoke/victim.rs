//! Picks the node that the smoke script kills: the leader of the busiest auction, which also serves a second viewer.
//!
//! ```text
//!   1. pick:     the auction with the most bids that the first viewer's node does not lead
//!   2. load:     add bidders if it has few                   (so that it stays the busiest)
//!   3. watch:    connect a second viewer to its leader       (so that the kill cuts a stream)
//!   4. recheck:  start over if leadership has moved
//! ```
//!
//! The choice is made just before the kill. During the twelve seconds of bidding, leadership may move to the first
//! viewer's node, and killing that node would not show that video in the other region keeps playing.

use super::{FRAMES_REQUIRED, FRAMES_TIMEOUT, VIEWER, Workload};
use crate::cluster::SHARDS;
use crate::guests::ClientFactory;
use crate::video::FrameCounter;
use anyhow::{Context as _, Result, bail};
use client::SeededRng;
use client::wire::Cluster;
use local_cluster::INITIAL_MEMBERS;
use std::time::Duration;

/// Attempts to find a stable leader. Each takes about a second.
const ATTEMPTS_MAX: usize = 10;
/// Retry delay while no node qualifies.
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// Minimum remaining time of the auction, so that it does not close before the failover is observed.
const REMAINING_MS_MIN: u64 = 10_000;

/// The kill target.
pub(crate) struct KillTarget {
    /// The busiest auction that the first viewer's node does not lead.
    pub(crate) auction: String,
    /// The node index of its leader.
    pub(crate) node_index: usize,
    /// The second viewer, which receives its video from that node.
    pub(crate) second_viewer: FrameCounter,
}

/// Picks the kill target and waits until a second viewer receives frames from it.
pub(crate) async fn choose(
    clients: &ClientFactory,
    ids: &[String],
    stream: &str,
    token: &str,
    running: &mut Workload,
    rng: &mut SeededRng,
) -> Result<KillTarget> {
    for _ in 0..ATTEMPTS_MAX {
        let Some((auction, node_index)) = busiest_led_elsewhere(clients, ids).await? else {
            tokio::time::sleep(RETRY_DELAY).await;
            continue;
        };
        running.make_hot(clients, &auction, rng).await?;
        let second_viewer = FrameCounter::watch_with_failover(clients, node_index, stream, token)?;
        second_viewer
            .wait_for_frames(FRAMES_REQUIRED, FRAMES_TIMEOUT)
            .await
            .context("waiting for the second viewer's video")?;
        if leader_of(clients, &auction).await? == Some(node_index) {
            return Ok(KillTarget {
                auction,
                node_index,
                second_viewer,
            });
        }
        tracing::info!(auction, "the auction's leader moved; choosing another kill target");
    }
    bail!("after {ATTEMPTS_MAX} attempts, no live auction has a stable leader outside the viewer's node")
}

/// The live auction with the most bids that the viewer's node does not lead, and its leader's node index.
async fn busiest_led_elsewhere(clients: &ClientFactory, ids: &[String]) -> Result<Option<(String, usize)>> {
    let mut live = Vec::new();
    for id in ids {
        let auction = clients
            .api()
            .auction(id)
            .await
            .with_context(|| format!("reading {id}"))?;
        let left = auction
            .ends_at
            .zip(auction.now)
            .map(|(end, now)| end.saturating_sub(now));
        if auction.phase == "live" && left.is_some_and(|left| left >= REMAINING_MS_MIN) {
            live.push((auction.bids, id));
        }
    }
    let cluster = cluster(clients).await?;
    let node_index = |id: &str| leader_in(&cluster, id).filter(|node_index| *node_index != VIEWER);
    let hottest = live
        .into_iter()
        .filter_map(|(bids, id)| Some((bids, id, node_index(id)?)));
    Ok(hottest
        .max_by_key(|(bids, ..)| *bids)
        .map(|(_, id, node_index)| (id.clone(), node_index)))
}

/// The node index of the auction's shard leader. Asks the viewer's node, which is never killed.
pub(crate) async fn leader_of(clients: &ClientFactory, auction: &str) -> Result<Option<usize>> {
    Ok(leader_in(&cluster(clients).await?, auction))
}

async fn cluster(clients: &ClientFactory) -> Result<Cluster> {
    let api = clients.api().pinned(VIEWER);
    api.cluster().await.context("fetching the cluster status")
}

fn leader_in(cluster: &Cluster, auction: &str) -> Option<usize> {
    let leader = cluster.leader(placement::shard_of(auction, SHARDS).0)?;
    INITIAL_MEMBERS.iter().position(|member| member.id == leader)
}
