//! The seller of the checked auctions. With `relist`, it replaces each auction that closes by a new one.

use super::SharedAuctions;
use crate::run::{Plan, Recorder, regions::HostedShow, viewers::EventViewers};
use anyhow::{Context as _, Result};
use client::{
    Api, ApiOptions, Role,
    wire::{Auction, NewAuction, Rush},
};
use harness::clock;
use judge::history::{Completion, Invocation};
use std::{sync::Arc, time::Duration};
use tokio_util::sync::CancellationToken;

/// Closed auctions stay in the bidders' choice for up to this long, which exercises late bids.
const RELIST_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) struct Seller {
    api: Api,
    pub(crate) token: String,
    plan: Plan,
    seed: u64,
    recorder: Arc<Recorder>,
    auctions: Arc<SharedAuctions>,
    viewers: EventViewers,
    listed: u64,
    /// The show whose lots the auctions are, if any.
    show: Option<HostedShow>,
}

impl Seller {
    /// Creates and starts the plan's auctions, each with its viewers. Inherited ones that are open count among them.
    pub(crate) async fn open(
        plan: &Plan,
        nodes: &[String],
        auctions: &Arc<SharedAuctions>,
        viewers: &EventViewers,
        recorder: &Arc<Recorder>,
        seed: u64,
        show: Option<&HostedShow>,
    ) -> Result<Seller> {
        let api = Api::new(ApiOptions {
            nodes: nodes.into(),
            // Starting a lot takes several commits in a row, each of which may cross regions.
            attempt: Duration::from_secs(if show.is_some() { 8 } else { 2 }),
            patience: Duration::from_secs(90),
            seed,
            ..ApiOptions::default()
        })?;
        let token = match show {
            Some(show) => show.token.clone(),
            None => api.guest("seller", Role::Seller).await?.token,
        };
        let mut seller = Seller {
            api: api.with_token(&token),
            token,
            plan: plan.clone(),
            seed,
            recorder: recorder.clone(),
            auctions: auctions.clone(),
            viewers: viewers.clone(),
            listed: 0,
            show: show.cloned(),
        };
        for slot in auctions.slot_count()..plan.workload.auctions as usize {
            seller.list(slot).await?;
        }
        Ok(seller)
    }

    pub(crate) async fn relist_until(mut self, stop: CancellationToken) -> Result<()> {
        while self.plan.workload.relist && !stop.is_cancelled() {
            for slot in self.auctions.closed_slots() {
                self.list(slot)
                    .await
                    .inspect_err(|error| tracing::error!("{error:#}"))?;
            }
            stop.run_until_cancelled(tokio::time::sleep(RELIST_INTERVAL)).await;
        }
        Ok(())
    }

    async fn list(&mut self, slot: usize) -> Result<()> {
        let (rule, n) = (&self.plan.rule, self.listed);
        let a = format!("{}-{}-{n}", self.plan.name, self.seed);
        let workload = &self.plan.workload;
        let is_short = slot as u64 + workload.short_auctions >= workload.auctions;
        let new = NewAuction {
            id: Some(a.clone()),
            title: format!("Lot {n}"),
            currency: "KRW".into(),
            start_price: rule.start_price,
            increments: Some(vec![[0, rule.min_inc]]),
            duration_ms: workload.duration_ms / if is_short { 5 } else { 1 },
            rush: Some(Rush {
                cut_ppm_max: rule.cap_ppm,
                cut_per_raise_ppm: rule.k_ppm,
                floor_ms: rule.floor_ms,
            }),
            guests: Some(true),
            ..NewAuction::default()
        };
        let auction = match &self.show {
            Some(show) => self.open_lot(show, new).await?,
            None => self.open_auction(&a, &new).await?,
        };
        let a = auction.id.clone();
        self.auctions.put(slot, auction);
        self.viewers.follow(n, &a);
        self.listed += 1;
        Ok(())
    }

    async fn open_auction(&self, a: &str, new: &NewAuction) -> Result<Auction> {
        let began = clock::now();
        self.recorded("create", a, self.api.create(new)).await?;
        self.recorder.acknowledge_lot(began, a, &self.token);
        let began = clock::now();
        let auction = self.recorded("open", a, self.api.start(a)).await?;
        self.recorder.acknowledge(began, format!("opened {a}"));
        Ok(auction)
    }

    /// The edge chooses the id, which places the lot in the seller's region.
    async fn open_lot(&self, show: &HostedShow, new: NewAuction) -> Result<Auction> {
        let draft = self.api.create(&NewAuction { id: None, ..new }).await;
        let a = draft.context("creating a lot")?.id;
        self.recorded("open", &a, show.start_lot(&self.api, &a)).await
    }

    async fn recorded<E: Into<anyhow::Error>>(
        &self,
        f: &str,
        a: &str,
        request: impl Future<Output = Result<Auction, E>>,
    ) -> Result<Auction> {
        let invocation = Invocation {
            f: f.into(),
            a: a.into(),
            ..Invocation::default()
        };
        let pending = self.recorder.invoke(self.recorder.new_process(), invocation);
        let auction = request
            .await
            .map_err(E::into)
            .with_context(|| format!("the seller's `{f}` of {a}"))?;
        let completion = Completion {
            st: "ok".into(),
            ..Completion::default()
        };
        self.recorder.complete(pending, completion);
        Ok(auction)
    }
}
