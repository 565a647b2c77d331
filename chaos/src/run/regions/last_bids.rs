//! Bids that are sent when the displayed countdown reads 50 ms.
//!
//! Two bidders of one region take turns on an auction with a soft close. An accepted bid resets the countdown to one
//! second, so each such duel yields a bid a second. Every bid is valid and has no competitor, so it is accepted exactly
//! if it arrives in time. A late bid closes the auction, and the duel continues on a new one.
//!
//! Every second duel is on lots with a limit for new bidders, so each of its bids first commits a reservation.

use crate::run::{
    Recorder,
    marketplace::{OrderClient, OrderRequest},
    testbed::Testbed,
    trade::api_options,
};
use anyhow::{Context as _, Result};
use client::{
    Api, BidError, Role, SeededRng, Socket, SocketOptions,
    clock::CountdownDisplay,
    wire::{NewAuction, SoftClose},
};
use harness::clock;
use judge::history::{LastBid, Record};
use std::{sync::Arc, time::Duration};
use tokio::{task::JoinSet, time::sleep};

/// Bids of one duel, which takes about as many seconds, unless that needs more than `DUELS_MAX`.
const BIDS_PER_DUEL: u64 = 60;
/// Per region.
const DUELS_MAX: u64 = 20;
const RESET_MS: u64 = 1_000;
/// Long enough for the sockets to join and to sample their edge's clock.
const FIRST_COUNTDOWN_MS: u64 = 4_000;
const COUNTDOWN_TIMEOUT: Duration = Duration::from_secs(30);

/// Sends `count` bids from each region, on auctions of the home region.
pub(super) async fn run(count: u64, testbed: &Testbed, recorder: &Arc<Recorder>, seed: u64) -> Result<()> {
    let (edges, mut rng) = (testbed.topology.client_nodes(), SeededRng::new(seed).fork(0x1a57));
    let home = testbed.api(&edges[..1], api_options(seed, 1 << 61))?;
    let (duels, mut tasks) = (count.div_ceil(BIDS_PER_DUEL).min(DUELS_MAX), JoinSet::new());
    for (edge, n) in edges.iter().flat_map(|edge| (0..duels).map(move |n| (*edge, n))) {
        let duel = Duel {
            home: home.clone(),
            edge: testbed.url(edge)?,
            region: testbed.topology.region_of(edge).unwrap_or_default().into(),
            has_limit: n % 2 == 1,
            rng: SeededRng::new(rng.next_u64()),
            recorder: recorder.clone(),
        };
        tasks.spawn(duel.run((count + n) / duels));
    }
    tasks.join_all().await.into_iter().collect()
}

struct Duel {
    home: Api,
    edge: String,
    region: String,
    has_limit: bool,
    rng: SeededRng,
    recorder: Arc<Recorder>,
}

impl Duel {
    async fn run(mut self, mut remaining: u64) -> Result<()> {
        // Spreads the deadlines of all duels over the second.
        sleep(Duration::from_millis(self.rng.below(3 * RESET_MS))).await;
        let token = self.home.guest("duel", Role::Seller).await?.token;
        let (seller, sockets) = (
            self.home.with_token(&token),
            [self.connect().await?, self.connect().await?],
        );
        while remaining > 0 {
            let a = self.create_auction(&token).await?;
            let mut deadline = seller.start(&a).await?.ends_at;
            for socket in &sockets {
                socket.join(&a).await;
            }
            for (amount, socket) in (1..=remaining).zip(sockets.iter().cycle()) {
                let Some(ends_at) = deadline else { break };
                deadline = self.bid(socket, &a, amount, ends_at).await?;
                remaining -= 1;
            }
            for socket in &sockets {
                socket.leave(&a).await;
            }
        }
        Ok(())
    }

    /// Returns its id. The client's `NewAuction` cannot name a bidder level.
    async fn create_auction(&mut self, token: &str) -> Result<String> {
        let id = self.rng.id("duel-");
        let mut auction = serde_json::to_value(soft_close_auction(&id, self.has_limit))?;
        if self.has_limit {
            auction["bidder_level"] = "anyone".into();
        }
        let request = OrderRequest {
            key: Some(id.clone()),
            ..OrderRequest::post("auctions".into(), token, auction)
        };
        OrderClient::new(self.home.nodes())?.call(&request, 0).await?;
        Ok(id)
    }

    async fn connect(&self) -> Result<Socket> {
        let options = SocketOptions {
            nodes: vec![self.edge.clone()],
            token: Some(self.home.guest("sniper", Role::Bidder).await?.token),
            ..SocketOptions::default()
        };
        Ok(Socket::open(options).0)
    }

    /// Bids just before `ends_at`, and returns the next deadline if the bid was accepted.
    async fn bid(&mut self, socket: &Socket, a: &str, amount: u64, ends_at: u64) -> Result<Option<u64>> {
        let shown = tokio::time::timeout(COUNTDOWN_TIMEOUT, last_moment(socket, a, ends_at)).await;
        let shown_ms = shown.with_context(|| format!("the countdown of {a} did not run out in {}", self.region))?;
        let t = clock::now();
        let accepted = match socket.bid(a, amount, &self.rng.id("l-")).await {
            Ok(verdict) if verdict.ok => Ok(verdict),
            Ok(verdict) => Err(verdict.code.unwrap_or_default()),
            Err(BidError::Refused(problem)) => Err(problem.code),
            Err(_) => Err("unknown".into()),
        };
        self.recorder.write(&Record::LastBid(LastBid {
            t,
            region: self.region.clone(),
            a: a.into(),
            shown_ms,
            margin_ms: accepted.as_ref().ok().map(|verdict| ends_at.saturating_sub(verdict.ct)),
            code: accepted.as_ref().err().cloned(),
        }));
        Ok(accepted.ok().and_then(|verdict| verdict.ends_at))
    }
}

/// Waits until the countdown to `ends_at` displays at most 50 ms, and returns what it displays.
async fn last_moment(socket: &Socket, a: &str, ends_at: u64) -> u64 {
    loop {
        let known = socket.countdown(a).map(|(countdown, _)| countdown.ends_at);
        let left_ms = match (known, socket.time_to_bid(a)) {
            // The auction has closed.
            (Some(None), _) => return 0,
            (Some(Some(known)), Some(display)) if known >= ends_at => match display {
                CountdownDisplay::Left { left_ms, .. } => left_ms,
                CountdownDisplay::Closing => 0,
            },
            // This socket has not yet received the other bidder's extension.
            _ => RESET_MS,
        };
        if left_ms <= LastBid::SHOWN_MS {
            return left_ms;
        }
        sleep(Duration::from_millis((left_ms - LastBid::SHOWN_MS).min(100))).await;
    }
}

fn soft_close_auction(id: &str, has_limit: bool) -> NewAuction {
    NewAuction {
        id: Some(id.into()),
        title: "Last moment".into(),
        currency: "KRW".into(),
        start_price: 1,
        increments: Some(vec![[0, 1]]),
        duration_ms: FIRST_COUNTDOWN_MS,
        soft_close: Some(SoftClose {
            window_ms: RESET_MS,
            reset_to_ms: RESET_MS,
            extensions_max: 10_000,
        }),
        guests: (!has_limit).then_some(true),
        ..NewAuction::default()
    }
}
