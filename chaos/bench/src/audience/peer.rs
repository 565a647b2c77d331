//! Memory and CPU of one edge-only node, compared with Centrifuge (`chaos/peers/centrifuge`) with 50 ms batching.
//!
//! Both serve the same number of viewers, and Centrifuge publishes a real bid event at the rate of our bids. The two
//! take turns, and a round ends when every viewer is up to date. Shard nodes are not counted, because Centrifuge
//! stores nothing.

use super::{
    AUCTION, AudienceCluster, ONE_HOUR,
    fleet::Fleet,
    round2,
    viewers::{LoadStats, Protocol},
};
use crate::{
    resource_usage::{CpuSnapshot, rss_mib},
    setup::median,
};
use anyhow::{Context as _, Result, ensure};
use harness::{
    cluster::free_port,
    process::{LineProcess, supervised_command},
};
use serde_json::{Value, json};
use std::{path::Path, process::Stdio, time::Duration};
use tokio::time::{self, Instant};

const MEMORY_VIEWERS: usize = 10_000;
/// Few enough that neither server saturates two cores.
const CPU_VIEWERS: usize = 2_000;
const ROUNDS: usize = 3;
const ROUND_SECONDS: u32 = 6;
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) async fn run(peers: &Path, tuned: bool) -> Result<Value> {
    let mut results = json!({
        "peer_tuned": tuned, "peer_memory_viewers": MEMORY_VIEWERS, "peer_cpu_viewers": CPU_VIEWERS,
    });
    let mut record = |name: &str, unit: &str, [ours, theirs]: [f64; 2]| {
        results[format!("{name}_{unit}")] = round2(ours).into();
        results[format!("centrifuge_{name}_{unit}")] = round2(theirs).into();
        results[format!("ratio_{name}")] = round2(theirs / ours).into();
    };
    let mut servers = Servers::start(peers, tuned).await?;
    record("memory", "bytes_per_viewer", servers.memory().await?);
    servers.site.finish()?;
    drop(servers.centrifuge);
    for (name, protocol, rate) in [("complete_5", Protocol::Complete, 5), ("state_50", Protocol::State, 50)] {
        let mut servers = Servers::start(peers, tuned).await?;
        record(name, "cpu_us_per_viewer_s", servers.cpu(protocol, rate).await?);
        servers.site.finish()?;
    }
    Ok(results)
}

/// A fresh edge with a live auction, and a fresh Centrifuge. Pairs of values are in that order.
struct Servers {
    site: AudienceCluster,
    centrifuge: LineProcess,
    centrifuge_url: String,
    pids: [u32; 2],
    /// The frame of a real bid, which Centrifuge publishes.
    payload: String,
    published: u64,
}

impl Servers {
    async fn start(peers: &Path, tuned: bool) -> Result<Servers> {
        let mut site = AudienceCluster::open(1, ONE_HOUR).await?;
        site.seller.start(AUCTION).await?;
        site.bid(2, Duration::ZERO).await?;
        let url = format!("{}/api/v1/auctions/{AUCTION}/events", site.edges[0].1);
        let http = reqwest::Client::builder().no_proxy().build()?;
        let page: Value = serde_json::from_str(&http.get(url).send().await?.text().await?)?;
        let event = page["items"].as_array().and_then(|events| events.last());
        let payload = json!({"t": "event", "a": AUCTION, "event": event.context("the auction has no events")?});

        let address = format!("127.0.0.1:{}", free_port()?);
        let mut command = supervised_command(peers.join("bin/centrifuge"));
        command.args(["-listen", &address, &format!("-tuned={tuned}")]);
        command.stdin(Stdio::piped());
        let mut centrifuge = LineProcess::start(command)?;
        let ready = centrifuge.expect("ready", Duration::from_secs(10)).await;
        ready.context("starting Centrifuge; `make bench-audience` builds it")?;
        Ok(Servers {
            pids: [site.cluster.pid(site.edges[0].0)?, centrifuge.pid()?],
            site,
            centrifuge,
            centrifuge_url: format!("http://{address}"),
            payload: payload.to_string(),
            published: 0,
        })
    }

    async fn join(&self, viewers: usize, protocol: Protocol) -> Result<[Fleet; 2]> {
        let peer = std::slice::from_ref(&self.centrifuge_url);
        Ok([
            Fleet::join(&self.site.edge_urls(), viewers, &[protocol]).await?,
            Fleet::join(peer, viewers, &[Protocol::Centrifuge]).await?,
        ])
    }

    /// The growth of resident memory per viewer, in bytes, once the viewers have received some bids.
    async fn memory(&mut self) -> Result<[f64; 2]> {
        let before = [rss_mib(self.pids[0])?, rss_mib(self.pids[1])?];
        let mut fleets = self.join(MEMORY_VIEWERS, Protocol::Complete).await?;
        let mut growth = [0.0; 2];
        for (side, fleet) in fleets.iter_mut().enumerate() {
            self.round(side, 1, fleet).await?;
            growth[side] = (rss_mib(self.pids[side])? - before[side]) * 1_048_576.0 / MEMORY_VIEWERS as f64;
        }
        Ok(growth)
    }

    /// The median CPU time per viewer and second of bidding, in microseconds.
    async fn cpu(&mut self, protocol: Protocol, rate: u32) -> Result<[f64; 2]> {
        let mut fleets = self.join(CPU_VIEWERS, protocol).await?;
        let mut rounds = [Vec::new(), Vec::new()];
        for _ in 0..ROUNDS {
            for (side, fleet) in fleets.iter_mut().enumerate() {
                let pid = [self.pids[side]];
                let before = CpuSnapshot::now(&[&pid])?;
                self.round(side, rate, fleet).await?;
                let cpu_us = before.since(&[&pid])?.groups[0] * 1e6;
                rounds[side].push(cpu_us / f64::from(ROUND_SECONDS) / CPU_VIEWERS as f64);
            }
        }
        Ok(rounds.map(|values| median(values.into_iter()).unwrap_or_default()))
    }

    /// Bids or publishes at `rate` per second, then waits until all of that side's viewers are up to date.
    async fn round(&mut self, side: usize, rate: u32, fleet: &mut Fleet) -> Result<()> {
        let (count, interval) = (rate * ROUND_SECONDS, Duration::from_secs(1) / rate);
        let newest = if side == 0 {
            self.site.bid(count, interval).await?;
            self.site.seller.auction(AUCTION).await?.seq
        } else {
            let began = Instant::now();
            for n in 1..=count {
                self.centrifuge.send(&self.payload).await?;
                time::sleep_until(began + interval * n).await;
            }
            self.published += u64::from(count);
            self.published
        };
        let up_to_date = |stats: &LoadStats| stats.positions.keys().eq([&newest]);
        let stats = fleet.wait(CATCH_UP_TIMEOUT, up_to_date).await?;
        ensure!(
            up_to_date(&stats) && stats.gaps + stats.reconnects == 0,
            "viewers missed events: {}",
            serde_json::to_string(&stats)?
        );
        Ok(())
    }
}
