//! One auction with the whole audience. An edge is killed while bids arrive, and every viewer must still end with the
//! right price and winner. One viewer in ten follows the complete stream and must miss no event.

use super::{
    AUCTION, AudienceCluster, SOCKETS_PER_PROCESS,
    fleet::Fleet,
    round2,
    viewers::{LoadStats, Protocol},
};
use crate::resource_usage::rss_mib;
use anyhow::Result;
use serde_json::{Value, json};
use std::time::{Duration, Instant};

const DURATION: Duration = Duration::from_secs(60);
const BID_INTERVAL: Duration = Duration::from_secs(4);
const BIDS_BEFORE_KILL: u32 = 3;
const BIDS_AFTER_KILL: u32 = 10;
const TIMEOUT: Duration = Duration::from_secs(60);

pub(super) async fn run(viewers: usize) -> Result<Value> {
    // One more than the audience needs, so that the survivors have the capacity.
    let edges = viewers.div_ceil(SOCKETS_PER_PROCESS) + 1;
    let mut site = AudienceCluster::open(edges, DURATION).await?;
    let mut protocols = [Protocol::State; 10];
    protocols[0] = Protocol::Complete;
    let began = Instant::now();
    let mut fleet = Fleet::join(&site.edge_urls(), viewers, &protocols).await?;
    let join_s = began.elapsed().as_secs_f64();

    site.seller.start(AUCTION).await?;
    site.bid(BIDS_BEFORE_KILL, BID_INTERVAL).await?;
    let mut edges_mib = 0.0;
    for (id, _) in &site.edges {
        edges_mib += rss_mib(site.cluster.pid(*id)?)?;
    }
    site.cluster.kill(site.edges[0].0)?;
    let (killed, displaced) = (Instant::now(), viewers.div_ceil(edges) as u64);
    let rejoin = async {
        let all_back = |stats: &LoadStats| stats.reconnects >= displaced && stats.joined == viewers as u64;
        fleet.wait(TIMEOUT, all_back).await?;
        anyhow::Ok(killed.elapsed().as_secs_f64())
    };
    let (rejoin_s, ()) = tokio::try_join!(rejoin, site.bid(BIDS_AFTER_KILL, BID_INTERVAL))?;

    let result = site.result().await?;
    let all_closed = |stats: &LoadStats| stats.results.values().sum::<u64>() == viewers as u64;
    let stats = fleet.wait(TIMEOUT, all_closed).await?;
    drop(fleet);
    site.finish()?;
    Ok(json!({
        "crowd_viewers": viewers, "crowd_edges": edges, "crowd_join_s": round2(join_s),
        "crowd_edges_mib": round2(edges_mib), "crowd_displaced": displaced, "crowd_reconnects": stats.reconnects,
        "crowd_rejoin_s": round2(rejoin_s), "viewer_gaps": stats.gaps,
        "wrong_results": viewers as u64 - stats.results.get(&result).unwrap_or(&0),
    }))
}
