//! The marketplace workload: sellers run shows lot by lot, bidders place pre-bids and proxy bids, and winners
//! check out.
//!
//! Every request is repeated until its outcome is known, as the web app does. The checkers (C16 to C18, and C20) can therefore
//! compute the one correct state after each step.

mod books;
mod cards;
mod fulfilment;
mod orders;
mod webhooks;

pub(crate) use books::{items, read_books, read_pages, text};
pub(crate) use cards::{CardSales, CardServices};
pub(crate) use orders::{OrderClient, OrderRequest};
pub(crate) use webhooks::WebhookReceiver;

use super::{Plan, Recorder, testbed::retry};
use anyhow::{Context as _, Error, Result, ensure};
use client::{Api, ApiError, ApiOptions, LotStatus, NewShow, Role, SeededRng, Session, Show, wire::NewAuction};
use fulfilment::{FinishedParcel, Fulfilment};
use futures_util::future::try_join_all;
use harness::clock;
use judge::history::{OrderAction, ProxyBid, Record, Sale, ShowState};
use reqwest::Method;
use serde_json::json;
use std::{sync::Arc, time::Duration};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

const LOTS_PER_SHOW: usize = 3;
const LOT_DURATION_MS: u64 = 5_000;
const BIDDERS: usize = 3;
const BIDS_PER_BIDDER: usize = 2;
/// How long a request or a lot may take, across faults.
const TIMEOUT: Duration = Duration::from_secs(90);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The tasks of all sellers.
pub(crate) struct Marketplace {
    tasks: JoinSet<Result<SellerOrders>>,
    tokens: Vec<String>,
}

/// What one seller has sold.
pub(crate) struct SellerOrders {
    pub(crate) token: String,
    /// The lots with a winner.
    pub(crate) auctions: Vec<String>,
    /// The acknowledged actions whose webhooks are guaranteed.
    pub(crate) actions: Vec<OrderAction>,
}

impl Marketplace {
    pub(crate) async fn start(
        plan: &Plan,
        nodes: &[String],
        recorder: &Arc<Recorder>,
        seed: u64,
        stop: &CancellationToken,
    ) -> Result<Marketplace> {
        let (mut tasks, mut tokens) = (JoinSet::new(), Vec::new());
        for n in 0..plan.workload.shows {
            let mut rng = SeededRng::new(seed).fork(0x5409 + n);
            let api = Api::new(ApiOptions {
                nodes: nodes.into(),
                first: n as usize,
                attempt: Duration::from_secs(3),
                patience: TIMEOUT,
                seed: rng.next_u64(),
                ..ApiOptions::default()
            })?;
            let mut bidders = Vec::new();
            for bidder in 0..BIDDERS {
                bidders.push(api.guest(&format!("buyer{n}x{bidder}"), Role::Bidder).await?);
            }
            let token = api.guest(&format!("host{n}"), Role::Seller).await?.token;
            tokens.push(token.clone());
            let host = ShowHost {
                api: api.with_token(&token),
                orders: OrderClient::new(nodes)?,
                token,
                bidders,
                prices: (plan.rule.start_price, plan.rule.min_inc),
                pays_directly: plan.payments.is_none(),
                recorder: recorder.clone(),
            };
            tasks.spawn(host.run(rng, stop.clone()));
        }
        Ok(Marketplace { tasks, tokens })
    }

    /// Waits until every seller has finished its current lot and all its orders.
    pub(crate) async fn finish(self) -> Result<Vec<SellerOrders>> {
        self.tasks.join_all().await.into_iter().collect()
    }

    /// Ends the sellers at once, reports those that had failed before, and returns their tokens.
    pub(crate) async fn abort(mut self, errors: &mut Vec<Error>) -> Vec<String> {
        self.tasks.abort_all();
        while let Some(result) = self.tasks.join_next().await {
            errors.extend(result.ok().and_then(Result::err));
        }
        self.tokens
    }
}

/// A seller with its audience.
struct ShowHost {
    api: Api,
    orders: OrderClient,
    token: String,
    bidders: Vec<Session>,
    /// The start price and the increment.
    prices: (u64, u64),
    pays_directly: bool,
    recorder: Arc<Recorder>,
}

impl ShowHost {
    async fn run(self, rng: SeededRng, stop: CancellationToken) -> Result<SellerOrders> {
        let parcels = self.run_shows(rng, &stop).await.context("the marketplace workload");
        let parcels = parcels.inspect_err(|error| tracing::error!("{error:#}"))?;
        let (mut auctions, mut actions) = (Vec::new(), Vec::new());
        for parcel in parcels {
            // Later faults must not have undone anything.
            parcel.record(&self.orders, &self.token, &self.recorder).await?;
            auctions.extend(parcel.lots);
            actions.extend(parcel.actions);
        }
        Ok(SellerOrders {
            token: self.token,
            auctions,
            actions,
        })
    }

    /// Fulfils the orders of each show during the next one.
    async fn run_shows(&self, mut rng: SeededRng, stop: &CancellationToken) -> Result<Vec<FinishedParcel>> {
        self.set_shipping_rates().await?;
        let (mut finished, mut sales) = (Vec::new(), Vec::new());
        while !stop.is_cancelled() {
            let fulfilment = self.fulfil(&sales, SeededRng::new(rng.next_u64()), stop);
            let (parcels, next) = tokio::try_join!(fulfilment, self.run_show(&mut rng, stop))?;
            finished.extend(parcels);
            sales = next;
        }
        finished.extend(self.fulfil(&sales, rng, stop).await?);
        Ok(finished)
    }

    async fn set_shipping_rates(&self) -> Result<()> {
        let rate = json!({ "currency": "KRW", "fee": 3_000, "additional_fee": 500 });
        let request = OrderRequest {
            method: Method::PUT,
            body: Some(json!({ "shipping": [rate], "payment_instructions": "" })),
            ..OrderRequest::get("me/seller-settings".into(), &self.token)
        };
        self.orders.call(&request, 0).await.map(drop)
    }

    async fn fulfil(
        &self,
        sales: &[Sale],
        mut rng: SeededRng,
        stop: &CancellationToken,
    ) -> Result<Vec<FinishedParcel>> {
        let parcels = self.bidders.iter().map(|buyer| {
            let won = sales.iter().filter(|sale| sale.winner == buyer.user.id);
            Fulfilment {
                client: &self.orders,
                recorder: &self.recorder,
                buyer: &buyer.token,
                seller: &self.token,
                pays_directly: self.pays_directly,
                lots: won.map(|sale| sale.a.clone()).collect(),
            }
        });
        let mut runs = Vec::new();
        for parcel in parcels.filter(|parcel| !parcel.lots.is_empty()) {
            runs.push(parcel.run(SeededRng::new(rng.next_u64()), stop));
        }
        try_join_all(runs).await.context("fulfilling an order")
    }

    async fn run_show(&self, rng: &mut SeededRng, stop: &CancellationToken) -> Result<Vec<Sale>> {
        let details = NewShow {
            title: "Chaos".into(),
            ..NewShow::default()
        };
        let began = clock::now();
        let id = self.api.create_show(&details).await.context("creating a show")?.id;
        self.recorder.acknowledge(began, format!("show {id}"));
        let (mut lots, mut sales) = (Vec::new(), Vec::new());
        for _ in 0..LOTS_PER_SHOW {
            let lot = self.create_lot(rng).await.context("creating a lot")?;
            let began = clock::now();
            self.api.add_lot(&id, &lot, None).await.context("queueing a lot")?;
            self.recorder.acknowledge(began, format!("queued {lot} {id}"));
            self.pre_bid(&lot, rng).await.context("pre-bidding")?;
            lots.push(lot);
        }
        for (n, lot) in lots.iter().enumerate().take_while(|_| !stop.is_cancelled()) {
            let previous = n.checked_sub(1).map(|n| lots[n].as_str());
            let began = clock::now();
            let started = self.api.next_lot(&id, previous).await.context("starting a lot")?;
            self.recorder.acknowledge(began, format!("started {lot} {id}"));
            self.record_show(&started, &lots, n + 1);
            let sale = self.sell(lot, rng).await.with_context(|| format!("selling {lot}"))?;
            let is_idle = || async {
                Some(self.api.show(&id).await?)
                    .filter(|s| s.current.is_none())
                    .context("a lot runs")
            };
            retry(TIMEOUT, POLL_INTERVAL, is_idle)
                .await
                .with_context(|| format!("after the close of {lot}"))?;
            // A late duplicate of the request that started this lot, now that the next one could start.
            unless_refused(self.api.next_lot(&id, previous).await)?;
            self.record_show(&self.api.show(&id).await?, &lots, n + 1);
            if !sale.winner.is_empty() {
                let order = self.orders.read(&self.token, lot, 0).await?;
                let bought = outcome(Some(&order.buyer), order.amount);
                self.recorder.observe(format!("ordered {lot} {bought}"));
                self.recorder.write(&Record::OrderState(order));
                sales.push(sale);
            }
        }
        let began = clock::now();
        self.api.end_show(&id).await.context("ending a show")?;
        self.recorder.acknowledge(began, format!("ended {id}"));
        Ok(sales)
    }

    async fn create_lot(&self, rng: &mut SeededRng) -> Result<String> {
        let lot = NewAuction {
            id: Some(rng.id("lot-")),
            title: "A lot of a show".into(),
            currency: "KRW".into(),
            start_price: self.prices.0,
            increments: Some(vec![[0, self.prices.1]]),
            duration_ms: LOT_DURATION_MS,
            guests: Some(true),
            ..NewAuction::default()
        };
        let began = clock::now();
        let a = self.api.create(&lot).await?.id;
        self.recorder.acknowledge_lot(began, &a, &self.token);
        Ok(a)
    }

    /// Places, replaces and withdraws pre-bids on about half of the lots, one at a time so that their order is known.
    async fn pre_bid(&self, a: &str, rng: &mut SeededRng) -> Result<()> {
        if rng.chance(50) {
            return Ok(());
        }
        let (start_price, increment) = self.prices;
        for _ in 0..=BIDDERS {
            let bidder = &self.bidders[rng.below(BIDDERS as u64) as usize];
            let api = self.api.with_token(&bidder.token);
            let max = if rng.chance(20) {
                api.withdraw_pre_bid(a).await?;
                0
            } else {
                let max = start_price + rng.between(0, 5) * increment / 2;
                api.place_pre_bid(a, max, None).await?;
                max
            };
            let (a, bidder) = (a.into(), bidder.user.id.clone());
            self.recorder
                .write(&Record::ProxyBid(ProxyBid { a, bidder, max, seq: 0 }));
        }
        Ok(())
    }

    fn record_show(&self, show: &Show, queued: &[String], requested: usize) {
        let is_waiting = |status| matches!(status, LotStatus::Queued | LotStatus::Skipped);
        let started = || show.lots.iter().filter(|lot| !is_waiting(lot.status));
        self.recorder.write(&Record::ShowState(ShowState {
            show: show.id.clone(),
            queued: queued.into(),
            requested,
            started: started().map(|lot| lot.auction.clone()).collect(),
            running: started().filter(|lot| lot.status != LotStatus::Closed).count(),
        }));
    }

    /// Lets the bidders compete for a lot, and waits for its close.
    async fn sell(&self, a: &str, rng: &mut SeededRng) -> Result<Sale> {
        let has_opened = || async {
            ensure!(self.api.auction(a).await?.seq > 0, "the lot has not opened");
            Ok(())
        };
        retry(TIMEOUT, POLL_INTERVAL, has_opened).await?;
        let rngs: Vec<_> = (0..BIDDERS).map(|_| SeededRng::new(rng.next_u64())).collect();
        let bids = self
            .bidders
            .iter()
            .zip(rngs)
            .map(|(bidder, rng)| self.bid(a, bidder, rng));
        try_join_all(bids).await?;
        let closed = || async {
            Some(self.api.auction(a).await?)
                .filter(|lot| lot.outcome.is_some())
                .context("no close")
        };
        let lot = retry(TIMEOUT, POLL_INTERVAL, closed).await?;
        let result = outcome(lot.leader.as_deref(), lot.price);
        self.recorder.observe(format!("closed {a} {result}"));
        let sale = Sale {
            a: a.into(),
            winner: lot.leader.unwrap_or_default(),
            price: lot.price,
            rules: lot.rules,
        };
        self.recorder.write(&Record::Sale(sale.clone()));
        Ok(sale)
    }

    async fn bid(&self, a: &str, bidder: &Session, mut rng: SeededRng) -> Result<()> {
        let (api, (mut max, increment)) = (self.api.with_token(&bidder.token), self.prices);
        for _ in 0..BIDS_PER_BIDDER {
            tokio::time::sleep(Duration::from_millis(rng.below(LOT_DURATION_MS / 3))).await;
            // Few distinct values make ties likely, and half steps put maximums less than an increment apart.
            max += rng.between(1, 8) * increment / 2;
            let (key, began) = (rng.id("m-"), clock::now());
            let verdict = unless_refused(api.max_bid(a, max, &key).await)?;
            if let Some(verdict) = verdict.filter(|verdict| verdict.ok) {
                self.recorder.acknowledge(began, format!("bid {a} {key}"));
                let (a, bidder, seq) = (a.into(), bidder.user.id.clone(), verdict.seq);
                self.recorder.write(&Record::ProxyBid(ProxyBid { a, bidder, max, seq }));
            }
        }
        Ok(())
    }
}

/// The detail of a fact about a close or its order.
pub(crate) fn outcome(winner: Option<&str>, price: u64) -> String {
    winner.map_or("unsold".into(), |winner| format!("{winner} {price}"))
}

/// A refusal is a known outcome. Any other error is not.
fn unless_refused<T>(result: Result<T, ApiError>) -> Result<Option<T>> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(ApiError::Refused(_)) => Ok(None),
        Err(error) => Err(error.into()),
    }
}
