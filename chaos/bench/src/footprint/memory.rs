//! Resident memory of three nodes as finished auctions accumulate.
//!
//! Each auction is created, started, sold after two bids and reported paid. One in ten also has a viewer and a chat
//! message. At each checkpoint the load stops, and memory is read once every auction is cold and its room has closed.
//! The growth per auction is the slope between the last two checkpoints, so the caches must be full by the first of them.
//!
//! The default 256 clients can saturate the CPUs and cause leader changes; `--clients` lowers their number. A leader
//! change can lose a chat message, so the viewer resends it, and `chats_resent` counts that.

use crate::{
    resource_usage,
    setup::{SETUP_CONCURRENCY, start_cluster_with},
};
use anyhow::{Context, Result, ensure};
use client::{Api, OrderAction, Role, Socket, SocketEvent, SocketEvents, SocketOptions, wire::NewAuction};
use futures_util::{StreamExt as _, TryStreamExt as _, future::try_join_all, stream};
use serde_json::{Value, json};
use std::{
    ops::Range,
    path::PathBuf,
    time::{Duration, Instant},
};

/// The checkpoints and the shape of the load.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct MemoryOptions {
    /// Numbers of finished auctions at which memory is read, ascending.
    #[arg(long, value_delimiter = ',', default_value = "10000,50000,100000")]
    auctions: Vec<usize>,
    /// Auctions in progress at a time.
    #[arg(long, default_value_t = 256, value_parser = clap::value_parser!(u16).range(1..=4096))]
    clients: u16,
    /// Shards of the cluster.
    #[arg(long, default_value_t = 16)]
    shards: u32,
    /// Idle time before each reading. An edge closes a room 30 s after its last viewer left.
    #[arg(long, default_value_t = 35)]
    idle_s: u64,
    /// Where the nodes keep their data. Defaults to the temporary directory.
    #[arg(long)]
    dir: Option<PathBuf>,
}

/// Shortens the time that a settled auction stays in memory. All cache sizes keep their defaults.
const SETTINGS: &str = "\n[raft]\ncold_after_ms = 1000\n";
const WATCHED_EVERY: usize = 10;
const START_PRICE: u64 = 100;
const BUY_NOW_PRICE: u64 = 1_000;
const NOTICE_TIMEOUT: Duration = Duration::from_secs(60);
const CHAT_RESEND_INTERVAL: Duration = Duration::from_secs(10);

/// Runs the benchmark and returns its figures.
pub(crate) async fn memory(options: &MemoryOptions) -> Result<Value> {
    let mut checkpoints = vec![0];
    checkpoints.extend(&options.auctions);
    ensure!(
        checkpoints.is_sorted_by(|a, b| a < b),
        "--auctions must be positive and ascending"
    );
    let (dir, cluster, api) = start_cluster_with(options.dir.as_deref(), options.shards, SETTINGS).await?;
    let clients = usize::from(options.clients);
    let traders = stream::iter(0..clients).map(|n| Traders::new(&api, n));
    let mut traders: Vec<Traders> = traders.buffered(SETUP_CONCURRENCY).try_collect().await?;
    let largest_rss_mib = || -> Result<f64> {
        let mut all = cluster.pids().into_iter().map(resource_usage::rss_mib);
        all.try_fold(0.0, |largest, rss| Ok(rss?.max(largest)))
    };

    let began = Instant::now();
    let mut before_mib = largest_rss_mib()?;
    let mut figures = json!({"bench": "memory", "shards": options.shards, "clients": clients, "rss_mib_0": before_mib});
    for (&from, &to) in checkpoints.iter().zip(&options.auctions) {
        let shares = traders.iter_mut().enumerate();
        try_join_all(shares.map(|(n, traders)| traders.run(from + n..to, clients))).await?;
        super::closed_auctions::wait_until_cold(dir.path(), 3 * to as u64).await?;
        tokio::time::sleep(Duration::from_secs(options.idle_s)).await;
        let rss_mib = largest_rss_mib()?;
        let bytes_per_auction = ((rss_mib - before_mib) * 1024.0 * 1024.0 / (to - from) as f64).round();
        let seconds = began.elapsed().as_secs();
        tracing::info!(auctions = to, rss_mib, bytes_per_auction, seconds, "checkpoint");
        figures[format!("rss_mib_{to}")] = json!(rss_mib);
        figures["bytes_per_auction"] = json!(bytes_per_auction);
        figures["seconds"] = json!(seconds);
        before_mib = rss_mib;
    }
    figures["chats_resent"] = json!(traders.iter().map(|traders| traders.chats_resent).sum::<usize>());
    let panics = cluster.panics();
    ensure!(panics.is_empty(), "a node panicked: {panics:?}");
    Ok(figures)
}

/// A seller and two bidders who run one auction after another.
struct Traders {
    seller: Api,
    runner_up: Api,
    winner: Api,
    viewer: Socket,
    notices: SocketEvents,
    finished: usize,
    chats_resent: usize,
}

impl Traders {
    async fn new(api: &Api, n: usize) -> Result<Traders> {
        let seller = api.guest(&format!("seller{n}"), Role::Seller).await?.token;
        let runner_up = api.guest(&format!("second{n}"), Role::Bidder).await?.token;
        let winner = api.guest(&format!("winner{n}"), Role::Bidder).await?.token;
        let (viewer, notices) = Socket::open(SocketOptions {
            nodes: api.nodes().to_vec(),
            first: n,
            token: Some(winner.clone()),
            seed: n as u64,
            ..SocketOptions::default()
        });
        Ok(Traders {
            seller: api.with_token(&seller),
            runner_up: api.with_token(&runner_up),
            winner: api.with_token(&winner),
            viewer,
            notices,
            finished: n,
            chats_resent: 0,
        })
    }

    async fn run(&mut self, numbers: Range<usize>, step: usize) -> Result<()> {
        for n in numbers.step_by(step) {
            let id = format!("lot-{n}");
            self.sell(&id).await.with_context(|| format!("auction {id}"))?;
            self.finished += 1;
        }
        Ok(())
    }

    async fn sell(&mut self, id: &str) -> Result<()> {
        let auction = NewAuction {
            id: Some(id.into()),
            title: format!("Film camera {id}"),
            description: Some("In working order, with its original case and strap. ".repeat(4)),
            currency: "KRW".into(),
            start_price: START_PRICE,
            increments: Some(vec![[0, 1]]),
            buy_now: Some(BUY_NOW_PRICE),
            duration_ms: 600_000,
            guests: Some(true),
            ..NewAuction::default()
        };
        self.seller.create(&auction).await?;
        self.seller.start(id).await?;
        if self.finished.is_multiple_of(WATCHED_EVERY) {
            let watched = tokio::time::timeout(NOTICE_TIMEOUT, self.watch(id)).await;
            watched.context("the chat message did not come back")??;
        }
        for (bidder, amount) in [(&self.runner_up, START_PRICE), (&self.winner, BUY_NOW_PRICE)] {
            let verdict = bidder.bid(id, amount, &format!("bid-{amount}")).await?;
            ensure!(verdict.ok, "the bid of {amount} was rejected: {verdict:?}");
        }
        let method = String::new();
        self.winner.advance_order(id, &OrderAction::Pay { method }).await?;
        Ok(())
    }

    /// Joins the room, sends a chat message, waits for the response and leaves.
    ///
    /// A leader change may lose the message, so it is resent with the same id. A leader that already has it does not
    /// broadcast it again, so a message that is lost between that leader and the viewer still fails the run.
    async fn watch(&mut self, id: &str) -> Result<()> {
        self.viewer.join(id).await;
        loop {
            self.viewer.chat(id, id, "Does the light meter work?").await;
            match tokio::time::timeout(CHAT_RESEND_INTERVAL, self.chat_response(id)).await {
                Ok(response) => break response?,
                Err(_) => self.chats_resent += 1,
            }
        }
        self.viewer.leave(id).await;
        Ok(())
    }

    async fn chat_response(&mut self, id: &str) -> Result<()> {
        loop {
            match self.notices.recv().await.context("the socket closed")? {
                SocketEvent::Chat { a, .. } | SocketEvent::Problem { a: Some(a), .. } if a == id => return Ok(()),
                _ => {}
            }
        }
    }
}
