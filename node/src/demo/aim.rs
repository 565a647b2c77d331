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

use super::cluster::{NODES, SHARDS};
use super::crowd::Door;
use super::smoke::{FRAMES_FIRST, FRAMES_WAIT, Running, VIEWER};
use super::video::Frames;
use anyhow::{Context as _, Result, bail};
use client::Dice;
use client::wire::Cluster;
use std::time::Duration;

/// Attempts to find a stable leader. Each takes about a second.
const LOOKS_MAX: usize = 10;
/// Retry delay while no node qualifies.
const LOOK: Duration = Duration::from_millis(200);
/// Minimum remaining time of the auction, so that it does not close before the failover is observed.
const LEFT_MS_MIN: u64 = 10_000;

/// The kill target.
pub(super) struct Aim {
    /// The busiest auction that the first viewer's node does not lead.
    pub(super) auction: String,
    /// The node index of its leader.
    pub(super) place: usize,
    /// The second viewer, which receives its video from that node.
    pub(super) second: Frames,
}

/// Picks the kill target and waits until a second viewer receives frames from it.
pub(super) async fn take(
    door: &Door,
    ids: &[String],
    stream: &str,
    token: &str,
    running: &mut Running,
    dice: &mut Dice,
) -> Result<Aim> {
    for _ in 0..LOOKS_MAX {
        let Some((auction, place)) = hottest_elsewhere(door, ids).await? else {
            tokio::time::sleep(LOOK).await;
            continue;
        };
        running.heat(door, &auction, dice).await?;
        let second = Frames::follow(door, place, stream, token)?;
        second
            .at_least(FRAMES_FIRST, FRAMES_WAIT)
            .await
            .context("waiting for the second viewer's video")?;
        if leader_of(door, &auction).await? == Some(place) {
            return Ok(Aim { auction, place, second });
        }
        tracing::info!(auction, "its leader moved while we took aim; looking again");
    }
    bail!("after {LOOKS_MAX} looks no live auction has a leader outside the viewer's node that stays")
}

/// The live auction with the most bids that the viewer's node does not lead, and its leader's node index.
async fn hottest_elsewhere(door: &Door, ids: &[String]) -> Result<Option<(String, usize)>> {
    let mut live = Vec::new();
    for id in ids {
        let auction = door.api().auction(id).await.with_context(|| format!("reading {id}"))?;
        let left = auction
            .ends_at
            .zip(auction.now)
            .map(|(end, now)| end.saturating_sub(now));
        if auction.phase == "live" && left.is_some_and(|left| left >= LEFT_MS_MIN) {
            live.push((auction.bids, id));
        }
    }
    let cluster = cluster(door).await?;
    let place = |id: &str| leader_in(&cluster, id).filter(|place| *place != VIEWER);
    let hottest = live.into_iter().filter_map(|(bids, id)| Some((bids, id, place(id)?)));
    Ok(hottest
        .max_by_key(|(bids, ..)| *bids)
        .map(|(_, id, place)| (id.clone(), place)))
}

/// The node index of the auction's shard leader. Asks the viewer's node, which is never killed.
pub(super) async fn leader_of(door: &Door, auction: &str) -> Result<Option<usize>> {
    Ok(leader_in(&cluster(door).await?, auction))
}

async fn cluster(door: &Door) -> Result<Cluster> {
    let asked = door.api().pinned(VIEWER);
    asked.cluster().await.context("asking for the cluster")
}

fn leader_in(cluster: &Cluster, auction: &str) -> Option<usize> {
    let leader = cluster.leader(placement::shard_of(auction, SHARDS).0)?;
    NODES.iter().position(|n| n.0 == leader)
}
