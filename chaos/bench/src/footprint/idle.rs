//! The CPU and memory cost of idle shards, and the latency of waking one.
//!
//! Measuring starts once the cluster has settled: all nodes name the same leader for every shard, and no replica's term
//! or applied index changed between two polls. The nodes get no requests during the measurement. Afterwards the leaders
//! must be unchanged, or the result would include an election.
//!
//! Each shard then gets two commands that create drafts. The first measures the latency of a quiesced shard, and the
//! second that of an active one. Both are durable on a majority.
//!
//! With `--live`, shards have a live auction without bids, so the result includes the cost of their tick entries. Its
//! deadline is ten minutes after the measurement, or with `--far` two hours later still, where shards tick less often.

use crate::{
    availability::maintenance::quantile,
    resource_usage::{self, CpuSnapshot},
    setup::{ids_in_shard, open_auction, start_cluster},
};
use anyhow::{Context as _, Result, bail, ensure};
use client::{
    Api, Role,
    wire::{Cluster, NewAuction},
};
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

/// Options of `chaos bench idle`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct IdleOptions {
    /// Number of shards.
    #[arg(long, default_value_t = 128)]
    shards: u32,
    /// How many of the shards have a live auction without bids. The others are empty.
    #[arg(long, default_value_t = 0)]
    live: u32,
    /// Put the live auctions' deadlines over two hours away, instead of ten minutes.
    #[arg(long)]
    far: bool,
    /// Seconds to measure, after the cluster has settled.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
}

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// CPU use is also reported per interval of this length.
const INTERVAL_SECONDS: u64 = 5;
/// Most shards whose wake-up latency is measured.
const MAX_WOKEN_SHARDS: u32 = 100;
/// What `--far` adds to each deadline.
const FAR_SECONDS: u64 = 7_200;
const SETTLE_TIMEOUT: Duration = Duration::from_secs(180);

/// A replica's reported state: (shard, leader, term, applied index).
type Replica = (u32, Option<u64>, Option<u64>, Option<u64>);

/// Runs the benchmark and returns its results as JSON.
pub(crate) async fn idle(options: &IdleOptions) -> Result<serde_json::Value> {
    ensure!(options.live <= options.shards, "--live must not exceed --shards");
    let began = Instant::now();
    let (dir, cluster, api) = start_cluster(options.shards).await?;
    let before_idle = wait_until_settled(&api, options.shards).await?;
    let settle = began.elapsed().as_secs_f64();
    tracing::info!(settle, "settled");
    start_live_auctions(&api, options).await?;
    let nodes = cluster.pids();
    let groups: [&[u32]; 1] = [&nodes];
    let (entries_before, counted_from) = (log_entries(&poll_replicas(&api).await?), Instant::now());
    let before = CpuSnapshot::now(&groups)?;
    let cpu_series = cpu_series(&groups, options.seconds).await?;
    let spent = before.since(&groups)?;
    let rss: Vec<f64> = nodes
        .iter()
        .map(|pid| resource_usage::rss_mib(*pid))
        .collect::<Result<_>>()?;
    let after = poll_replicas(&api).await?;
    let entries_per_s = (log_entries(&after) - entries_before) as f64 / counted_from.elapsed().as_secs_f64();
    ensure!(
        leaders(&before_idle) == leaders(&after),
        "leaders changed during the measurement, so the cluster was not idle"
    );
    let [mut first, mut second] = wake(&api, options.shards).await?;
    let panics = cluster.panics();
    ensure!(panics.is_empty(), "a node panicked: {panics:?}");
    drop((cluster, dir));
    Ok(serde_json::json!({
        "bench": "idle", "cpu_percent_of_core": (spent.groups[0] / spent.seconds * 1e4).round() / 100.0,
        "course_percent": cpu_series, "rss_mib_max": rss.iter().copied().fold(0.0, f64::max), "rss_mib_1": rss[0], "rss_mib_2": rss[1], "rss_mib_3": rss[2],
        "shards": options.shards, "live": options.live, "nodes": nodes.len(), "seconds": options.seconds,
        "far": options.far, "log_entries_per_s": resource_usage::round1(entries_per_s),
        "wake_ms_p50": quantile(&mut first, 0.5), "wake_ms_p99": quantile(&mut first, 0.99), "wake_ms_max": quantile(&mut first, 1.0),
        "awake_ms_p50": quantile(&mut second, 0.5), "awake_ms_p99": quantile(&mut second, 0.99), "woken": first.len(),
        "settle_s": resource_usage::round1(settle), "others_percent": spent.others_percent(),
    }))
}

async fn start_live_auctions(api: &Api, options: &IdleOptions) -> Result<()> {
    for shard in 1..=options.live {
        // Each auction has its own seller, to stay under the per-user rate limit. `wake` uses the first two ids.
        let seller = api.with_token(&api.guest(&format!("s{shard}"), Role::Seller).await?.token);
        let id = ids_in_shard(shard, options.shards).nth(2).context("no auction id")?;
        open_auction(
            &seller,
            &id,
            options.seconds + if options.far { FAR_SECONDS } else { 0 },
        )
        .await?;
    }
    Ok(())
}

/// Latencies in milliseconds of the first and of the second command to each quiesced shard.
async fn wake(api: &Api, shards: u32) -> Result<[Vec<f64>; 2]> {
    let session = api.guest("early", Role::Seller).await?;
    let api = api.with_token(&session.token);
    let mut took = [Vec::new(), Vec::new()];
    // The first shard's commands include connection setup and are not counted.
    for shard in 1..=shards.min(MAX_WOKEN_SHARDS) {
        for (times, id) in took.iter_mut().zip(ids_in_shard(shard, shards)) {
            let draft = NewAuction {
                id: Some(id.clone()),
                title: id,
                currency: "KRW".into(),
                start_price: 100,
                increments: Some(vec![[0, 1]]),
                duration_ms: 60_000,
                ..NewAuction::default()
            };
            let from = Instant::now();
            api.create(&draft).await?;
            if shard > 1 {
                times.push(from.elapsed().as_secs_f64() * 1e3);
            }
        }
    }
    Ok(took)
}

/// CPU use per interval, as a percentage of one core. Leftover startup work shows as a downward trend.
async fn cpu_series(nodes: &[&[u32]; 1], seconds: u64) -> Result<Vec<f64>> {
    let (mut left, mut cpu_series) = (seconds, Vec::new());
    while left > 0 {
        let interval = left.min(INTERVAL_SECONDS);
        let from = Instant::now();
        let spent = resource_usage::between(nodes, from, from + Duration::from_secs(interval)).await?;
        cpu_series.push((spent.groups[0] / spent.seconds * 1e4).round() / 100.0);
        left -= interval;
    }
    Ok(cpu_series)
}

/// Waits until two consecutive polls return the same state with agreed leaders, and returns that state.
async fn wait_until_settled(api: &Api, shards: u32) -> Result<Vec<Vec<Replica>>> {
    let until = Instant::now() + SETTLE_TIMEOUT;
    let mut last: Vec<Vec<Replica>> = Vec::new();
    loop {
        // A node that is busy with elections may time out, which counts as not settled.
        let now = poll_replicas(api).await.unwrap_or_default();
        if leaders_agree(&now, shards) && now == last {
            return Ok(now);
        }
        if Instant::now() >= until {
            bail!(
                "not settled after {SETTLE_TIMEOUT:?}: {}",
                describe_leaders(&now, shards)
            );
        }
        last = now;
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Every node's replicas, sorted by shard.
async fn poll_replicas(api: &Api) -> Result<Vec<Vec<Replica>>> {
    let mut all = Vec::new();
    for node in 0..api.nodes().len() {
        let cluster = api.pinned(node).cluster().await.context("a node did not respond")?;
        all.push(replicas(&cluster));
    }
    Ok(all)
}

fn replicas(cluster: &Cluster) -> Vec<Replica> {
    let shards = cluster.shards.iter();
    let mut all: Vec<Replica> = shards.map(|s| (s.id, s.leader, s.term, s.applied)).collect();
    all.sort_unstable();
    all
}

/// The length of all shards' logs, each counted once.
fn log_entries(all: &[Vec<Replica>]) -> u64 {
    let mut longest = BTreeMap::new();
    for (shard, _, _, applied) in all.iter().flatten() {
        let length = longest.entry(shard).or_insert(0);
        *length = applied.unwrap_or(0).max(*length);
    }
    longest.values().sum()
}

fn leaders(all: &[Vec<Replica>]) -> Vec<Vec<(u32, Option<u64>)>> {
    let of = |node: &Vec<Replica>| node.iter().map(|(shard, leader, ..)| (*shard, *leader)).collect();
    all.iter().map(of).collect()
}

/// Whether every node reports at least `shards` shards, and all name the same leader for each.
fn leaders_agree(all: &[Vec<Replica>], shards: u32) -> bool {
    let complete = |node: &Vec<Replica>| {
        node.len() >= shards as usize
            && node
                .iter()
                .all(|(_, leader, term, _)| leader.is_some() && term.is_some())
    };
    let leaders = leaders(all);
    !all.is_empty() && all.iter().all(complete) && leaders.windows(2).all(|pair| pair[0] == pair[1])
}

fn describe_leaders(all: &[Vec<Replica>], shards: u32) -> String {
    let nodes = all.iter().map(|node| {
        let led = node.iter().filter(|(_, leader, ..)| leader.is_some()).count();
        format!("{led} of {shards} shards led")
    });
    nodes.collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shards_log_is_counted_once() {
        let node = |first, second| vec![(1, None, None, first), (2, None, None, second)];
        assert_eq!(log_entries(&[node(Some(7), None), node(Some(5), Some(3))]), 10);
    }

    #[test]
    fn all_nodes_must_name_the_same_leader_for_each_shard() {
        let node = |leaders: &[Option<u64>]| -> Vec<Replica> {
            let shards = leaders.iter().enumerate();
            shards
                .map(|(n, leader)| (n as u32, *leader, Some(1), Some(9)))
                .collect()
        };
        let good = node(&[Some(1), Some(2)]);
        for (what, all, expected) in [
            ("no node responds", vec![], false),
            ("all agree", vec![good.clone(), good.clone(), good.clone()], true),
            ("one knows no leader", vec![good.clone(), node(&[Some(1), None])], false),
            ("two leaders", vec![good.clone(), node(&[Some(1), Some(3)])], false),
            ("a shard is missing", vec![good, node(&[Some(1)])], false),
        ] {
            assert_eq!(leaders_agree(&all, 2), expected, "{what}");
        }
    }
}
