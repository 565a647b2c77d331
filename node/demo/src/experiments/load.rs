//! One experiment: bots race in a short auction of their own, and their acknowledged bids are checked after its close.
//!
//! A show's lot would not do: the rush would price visitors out, and a kill needs an auction that the node leads.

use super::measure::{self, Failover};
use crate::cluster::SHARDS;
use crate::guests::ClientFactory;
use crate::sellers::Sellers;
use crate::smoke::audit::ExportParser;
use crate::smoke::bidder::{BidLog, RecordingBidder};
use anyhow::{Context as _, Result, anyhow, ensure};
use client::api::admin::DemoResult;
use client::wire::NewAuction;
use client::{SeededRng, Session};
use futures_util::future::try_join_all;
use std::time::{Duration, Instant};
use tokio::sync::{Mutex, mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};
use tokio_util::sync::{CancellationToken, DropGuard};

/// The size of a load.
struct Load {
    title: &'static str,
    bidders: usize,
    duration_ms: u64,
}

const RUSH: Load = Load {
    title: "입찰 폭주 · Rush of bids",
    bidders: 18,
    duration_ms: 10_000,
};
/// It closes before the killed node restarts.
const FAILOVER: Load = Load {
    title: "장애 조치 시험 · Failover test",
    bidders: 6,
    duration_ms: 6_000,
};
const THINK_MS: (u64, u64) = (40, 160);
/// No bot reaches it, so the auction leaves no order.
const RESERVE: u64 = 5_000_000;
const BEFORE_KILL: Duration = Duration::from_secs(1);
const ELECTION_TIMEOUT: Duration = Duration::from_secs(4);
const ELECTION_POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Long enough for a shard that has lost its majority to get it back.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(60);

/// A request to the owner of the node processes. It is dropped if the node is not running.
pub(super) struct KillRequest {
    pub(super) node: u64,
    pub(super) killed_at: oneshot::Sender<Instant>,
}

/// An auction with its bidders, which stop when this is dropped.
struct Race {
    auction: String,
    bidders: Vec<JoinHandle<BidLog>>,
    _stop: DropGuard,
}

pub(super) struct LoadGenerator {
    clients: ClientFactory,
    sellers: Sellers,
    parse_export: ExportParser,
    kills: mpsc::Sender<KillRequest>,
    /// Kept between experiments, because a sign-in does not fail over.
    seller: Mutex<Option<Session>>,
}

impl LoadGenerator {
    pub(super) fn new(
        clients: ClientFactory,
        sellers: Sellers,
        parse_export: ExportParser,
        kills: mpsc::Sender<KillRequest>,
    ) -> LoadGenerator {
        LoadGenerator {
            clients,
            sellers,
            parse_export,
            kills,
            seller: Mutex::default(),
        }
    }

    /// Kills `victim` under load, or without one sends a rush.
    pub(super) async fn run(&self, victim: Option<u64>) -> Result<DemoResult> {
        let Some(node) = victim else {
            return self.finish(self.start(&RUSH, &[]).await?, None).await;
        };
        let prepared = self.prepare_kill(node).await;
        // The visitor asked for a kill, so it happens even if it cannot be measured.
        let killed_at = self.kill(node).await?;
        let (race, shards) = prepared?;
        let failover = Failover {
            killed_at,
            was_leader: !shards.is_empty(),
            leaders_moved: self.count_moved_leaders(node, &shards).await?,
        };
        self.finish(race, Some(failover)).await
    }

    /// Starts bidding on a shard that `node` leads, if there is one. Also returns all auction shards that it leads.
    async fn prepare_kill(&self, node: u64) -> Result<(Race, Vec<u32>)> {
        let cluster = self.clients.api().cluster().await.context("finding the leaders")?;
        let is_led = |shard: &u32| cluster.leader(*shard) == Some(node);
        let shards: Vec<u32> = (1..=SHARDS).filter(is_led).collect();
        let race = self.start(&FAILOVER, &shards).await?;
        sleep(BEFORE_KILL).await;
        Ok((race, shards))
    }

    async fn kill(&self, node: u64) -> Result<Instant> {
        let (killed_at, killed) = oneshot::channel();
        // If the demo is stopping, the request is dropped and `killed` fails.
        let _ = self.kills.send(KillRequest { node, killed_at }).await;
        killed.await.with_context(|| format!("node {node} is not running"))
    }

    async fn count_moved_leaders(&self, killed: u64, shards: &[u32]) -> Result<u64> {
        let deadline = Instant::now() + ELECTION_TIMEOUT;
        loop {
            sleep(ELECTION_POLL_INTERVAL).await;
            let cluster = self.clients.api().cluster().await.context("finding the new leaders")?;
            let leaders = shards.iter().filter_map(|shard| cluster.leader(*shard));
            let moved = leaders.filter(|leader| *leader != killed).count();
            if moved == shards.len() || Instant::now() >= deadline {
                return Ok(moved as u64);
            }
        }
    }

    /// Starts an auction on one of `shards`, or on any if there are none.
    async fn start(&self, load: &Load, shards: &[u32]) -> Result<Race> {
        let mut rng = SeededRng::new(rand::random());
        let auction = loop {
            let id = rng.id("load-");
            if shards.is_empty() || shards.contains(&placement::shard_of(&id, SHARDS).0) {
                break id;
            }
        };
        let guests = (0..load.bidders).map(|node_index| self.clients.guest("Bot", node_index, rand::random()));
        let guests = try_join_all(guests).await?;
        self.open_auction(load, &auction).await?;
        let stop = CancellationToken::new();
        let bidders = guests.into_iter().map(|guest| {
            let bidder = RecordingBidder {
                guest,
                auction: auction.clone(),
                seed: rng.next_u64(),
                think_ms: THINK_MS,
            };
            tokio::spawn(bidder.run(stop.clone()))
        });
        Ok(Race {
            bidders: bidders.collect(),
            auction,
            _stop: stop.drop_guard(),
        })
    }

    async fn open_auction(&self, load: &Load, id: &str) -> Result<()> {
        let mut kept = self.seller.lock().await;
        if let Some(seller) = &*kept
            && self.open_auction_as(seller, load, id).await.is_ok()
        {
            return Ok(());
        }
        // The token may have expired, or the site may have new terms to accept.
        let seller = kept.insert(self.sellers.sign_in("Load test").await?);
        self.open_auction_as(seller, load, id).await
    }

    async fn open_auction_as(&self, seller: &Session, load: &Load, id: &str) -> Result<()> {
        let api = self.clients.api().with_token(&seller.token);
        let auction = NewAuction {
            id: Some(id.to_owned()),
            title: load.title.to_owned(),
            currency: "KRW".into(),
            start_price: 1_000,
            increments: Some(vec![[0, 100]]),
            reserve: Some(RESERVE),
            duration_ms: load.duration_ms,
            guests: Some(true),
            ..NewAuction::default()
        };
        api.create(&auction).await.context("creating an auction")?;
        api.start(id).await.context("starting an auction")?;
        Ok(())
    }

    async fn finish(&self, race: Race, failover: Option<Failover>) -> Result<DemoResult> {
        let closed = timeout(CLOSE_TIMEOUT, try_join_all(race.bidders)).await;
        let mut logs = closed.context("the auction did not close")??;
        for log in &mut logs {
            log.retry_pending(&self.clients).await;
            ensure!(log.pending.is_empty(), "the outcome of a bid stays unknown");
        }
        let export = self.clients.api().export(&race.auction, false).await;
        let (header, events) = (self.parse_export)(&export.context("reading the history")?)?;
        let verified = auction::verify::verify(&header, events.iter().cloned());
        verified.map_err(|error| anyhow!("the history of {} is invalid: {error:?}", race.auction))?;
        measure::summarize(race.auction, &logs, &events, failover)
    }
}
