//! The setup that benchmarks share: a fresh cluster, auctions, and pairs of bidders.

use anyhow::Result;
use client::{
    Api, BidError, Role, SeededRng, Socket, SocketOptions,
    wire::{NewAuction, Verdict},
};
use futures_util::{StreamExt as _, TryStreamExt as _};
use harness::cluster::{self, Cluster};
use std::{
    path::Path,
    time::{Duration, Instant},
};
use tokio::task::JoinSet;

/// Clients that are set up concurrently.
pub(crate) const SETUP_CONCURRENCY: usize = 32;
/// A node is ready once its shards have leaders, which takes minutes with a thousand shards on two cores.
const READY_TIMEOUT: Duration = Duration::from_secs(180);

/// The median. For an even count it is the mean of the middle two, so that neither half is ignored.
pub(crate) fn median(values: impl Iterator<Item = f64>) -> Option<f64> {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    let upper = values.get(values.len() / 2)?;
    Some(upper.midpoint(values[(values.len() - 1) / 2]))
}

/// Starts a cluster in a temporary directory and waits until it is ready.
pub(crate) async fn start_cluster(shards: u32) -> Result<(tempfile::TempDir, Cluster, Api)> {
    start_cluster_in(None, shards).await
}

/// Like [`start_cluster`], with the directory under `parent`.
pub(crate) async fn start_cluster_in(parent: Option<&Path>, shards: u32) -> Result<(tempfile::TempDir, Cluster, Api)> {
    start_cluster_with(parent, shards, "").await
}

/// Like [`start_cluster_in`], with TOML appended to the nodes' configuration. `CHAOS_TLS` in the environment turns on mutual
/// TLS, and `CHAOS_KEEP` keeps the directory.
pub(crate) async fn start_cluster_with(
    parent: Option<&Path>,
    shards: u32,
    more: &str,
) -> Result<(tempfile::TempDir, Cluster, Api)> {
    start_cluster_with_variables(parent, shards, more, Vec::new()).await
}

/// Like [`start_cluster_with`], with environment variables for every node.
pub(crate) async fn start_cluster_with_variables(
    parent: Option<&Path>,
    shards: u32,
    more: &str,
    variables: Vec<(String, String)>,
) -> Result<(tempfile::TempDir, Cluster, Api)> {
    start_limited_cluster(parent, shards, more, variables, None).await
}

/// Like [`start_cluster_with_variables`], with nodes that size themselves for a CPU quota of `cores`. The quota is
/// lifted once they are ready, so that the setup is quick. [`Cluster::limit_cpu`] applies it again.
pub(crate) async fn start_limited_cluster(
    parent: Option<&Path>,
    shards: u32,
    more: &str,
    variables: Vec<(String, String)>,
    cores: Option<f64>,
) -> Result<(tempfile::TempDir, Cluster, Api)> {
    let binary = cluster::binary()?;
    let mut dir = parent.map_or_else(tempfile::tempdir, tempfile::tempdir_in)?;
    if std::env::var_os("CHAOS_KEEP").is_some() {
        dir.disable_cleanup(true);
        eprintln!("keeping the nodes' directories in {}", dir.path().display());
    }
    let options = cluster::Options {
        dir: dir.path().into(),
        shards,
        tls: std::env::var_os("CHAOS_TLS").is_some(),
        proxy_ports: Vec::new(),
        // Raise the per-user rate limits, because a few benchmark clients stand in for many users.
        extra_config: format!("\n[limits]\nbids_per_s = 100000\nframes_per_s = 250000\n{more}"),
    };
    let mut cluster = Cluster::start_limited(&binary, &options, variables, cores)?;
    let api = cluster.api(Duration::from_secs(6), 1)?;
    for node in 1..=3 {
        cluster.ready(node, READY_TIMEOUT).await?;
    }
    cluster.limit_cpu(None)?;
    Ok((dir, cluster, api))
}

/// Opens an auction without time rules that lasts `seconds` plus a margin, and returns its shard. `api` is the
/// seller's.
pub(crate) async fn open_auction(api: &Api, id: &str, seconds: u64) -> Result<u32> {
    let new = NewAuction {
        id: Some(id.into()),
        title: id.into(),
        currency: "KRW".into(),
        start_price: 100,
        increments: Some(vec![[0, 1]]),
        duration_ms: (seconds + 600) * 1000,
        guests: Some(true),
        ..NewAuction::default()
    };
    api.create(&new).await?;
    Ok(api.start(id).await?.shard)
}

/// Auction ids that hash to `shard`.
pub(crate) fn ids_in_shard(shard: u32, shards: u32) -> impl Iterator<Item = String> {
    let all = (0u64..).map(|n| format!("q-{n}"));
    all.filter(move |id| placement::shard_of(id, shards).0 == shard)
}

/// Two bidders who take turns outbidding each other on their own auction. Every bid leads, so every bid is a durable
/// write. Bidders in a crowd would mostly be rejected, and then rate-limited.
pub(crate) struct BidderPair {
    pub(crate) sockets: [Socket; 2],
    pub(crate) auction: String,
    pub(crate) amount: u64,
    pub(crate) turn: usize,
    rng: SeededRng,
}

impl BidderPair {
    pub(crate) async fn new(api: &Api, auction: String, n: usize) -> Result<BidderPair> {
        let mut sockets = Vec::with_capacity(2);
        for side in 0..2 {
            let token = Some(api.guest(&format!("b{n}x{side}"), Role::Bidder).await?.token);
            let (nodes, first, seed) = (api.nodes().to_vec(), n, (n * 2 + side) as u64);
            let options = SocketOptions {
                nodes,
                first,
                token,
                seed,
                ..SocketOptions::default()
            };
            sockets.push(Socket::open(options).0);
        }
        let sockets = sockets.try_into().map_err(|_| anyhow::anyhow!("two sockets"))?;
        Ok(BidderPair {
            sockets,
            auction,
            amount: 99,
            turn: 0,
            rng: SeededRng::new(n as u64),
        })
    }

    /// Places the next bid. Returns its id and its result.
    pub(crate) async fn bid(&mut self) -> (String, Result<Verdict, BidError>) {
        self.amount += 1;
        let id = self.rng.id("b-");
        let verdict = self.sockets[self.turn].bid(&self.auction, self.amount, &id).await;
        // Switch sides even after an unknown outcome: the other bidder's higher bid is valid either way.
        self.turn = 1 - self.turn;
        (id, verdict)
    }
}

/// Pairs of bidders, each with an auction that lasts `seconds`.
pub(crate) async fn pairs_with_auctions(api: &Api, clients: usize, seconds: u64) -> Result<Vec<BidderPair>> {
    // Each auction has its own seller, to stay under the per-user rate limit.
    let one = |n: usize| {
        let id = format!("bench-{n}");
        async move {
            let seller = api.with_token(&api.guest(&format!("s{n}"), Role::Seller).await?.token);
            open_auction(&seller, &id, seconds).await?;
            BidderPair::new(api, id, n).await
        }
    };
    futures_util::stream::iter(0..clients)
        .map(one)
        .buffer_unordered(SETUP_CONCURRENCY)
        .try_collect()
        .await
}

/// Bids on the pairs' auctions for `time`, and returns how many bids were accepted.
pub(crate) async fn bid_for(pairs: &mut Vec<BidderPair>, time: Duration) -> Result<u64> {
    let until = Instant::now() + time;
    let mut tasks = JoinSet::new();
    for mut pair in pairs.drain(..) {
        tasks.spawn(async move {
            let mut accepted = 0;
            while Instant::now() < until {
                let (_, verdict) = pair.bid().await;
                accepted += u64::from(verdict.is_ok_and(|verdict| verdict.ok));
            }
            (pair, accepted)
        });
    }
    let mut all = 0;
    while let Some(done) = tasks.join_next().await {
        let (pair, accepted) = done?;
        pairs.push(pair);
        all += accepted;
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_of_an_even_count_is_the_midpoint() {
        for (values, expected) in [(vec![], 0.0), (vec![3.0, 1.0], 2.0), (vec![9.0, 1.0, 2.0], 2.0)] {
            let found = median(values.iter().copied()).unwrap_or_default();
            assert_eq!(found, expected, "{values:?}");
        }
    }

    #[test]
    fn ids_fall_into_their_shard() {
        for shard in 1..=16 {
            for id in ids_in_shard(shard, 16).take(3) {
                assert_eq!(placement::shard_of(&id, 16).0, shard, "{id}");
            }
        }
    }
}
