//! The auctions, bidders, viewers and shows of a plan, as one unit that runs against one cluster.

use super::{
    Plan, Recorder, dump,
    marketplace::{Marketplace, SellerOrders, WebhookReceiver, read_books},
    regions::HostedShow,
    role_log::RoleLog,
    testbed::Testbed,
    viewers::EventViewers,
    workload::{self, Seller, SharedAuctions, Workload},
};
use anyhow::{Context as _, Error, Result};
use client::{Api, ApiOptions, wire::Auction};
use judge::history::Record;
use std::{sync::Arc, time::Duration};
use tokio_util::{sync::CancellationToken, task::AbortOnDropHandle};

/// The running clients.
pub(super) struct Trade {
    pub(super) auctions: Arc<SharedAuctions>,
    pub(super) role_log: RoleLog,
    api: Api,
    recorder: Arc<Recorder>,
    stop: CancellationToken,
    viewers: EventViewers,
    seller: AbortOnDropHandle<Result<()>>,
    seller_token: String,
    /// The auctions that an earlier trade has listed, under another seller.
    inherited: Vec<String>,
    clients: Workload,
    marketplace: Marketplace,
}

/// What the sellers have sold.
pub(super) struct FinishedTrade {
    api: Api,
    /// The auctions outside shows, and the token of their seller.
    pub(super) auctions: Vec<String>,
    seller_token: String,
    pub(super) hosts: Vec<SellerOrders>,
}

/// What a trade leaves behind when its cluster is destroyed.
pub(super) struct AbortedTrade {
    /// The auctions outside shows.
    pub(super) auctions: Vec<String>,
    /// The tokens of their seller and of the shows' hosts.
    pub(super) seller_tokens: Vec<String>,
}

/// Two clients with one seed would generate the same idempotency keys.
pub(super) fn api_options(seed: u64, salt: u64) -> ApiOptions {
    ApiOptions {
        seed: seed ^ salt,
        ..ApiOptions::default()
    }
}

impl Trade {
    /// Starts all clients. They also bid on and watch `inherited`, the auctions that a restore has brought back.
    pub(super) async fn start(
        plan: &Plan,
        seed: u64,
        testbed: &Testbed,
        recorder: &Arc<Recorder>,
        inherited: &[Auction],
        show: Option<&HostedShow>,
    ) -> Result<Trade> {
        let api = testbed.api(&testbed.topology.client_nodes(), api_options(seed, u64::MAX))?;
        let (edges, stop) = (api.nodes(), CancellationToken::new());
        let auctions = Arc::new(SharedAuctions::new(plan.rule.min_inc));
        let viewers = EventViewers::new(plan, &auctions, edges, recorder, seed, &stop);
        for (n, auction) in (0..).zip(inherited) {
            auctions.inherit(auction);
            viewers.follow(n, &auction.id);
        }
        let seller = Seller::open(plan, edges, &auctions, &viewers, recorder, seed, show).await?;
        Ok(Trade {
            seller_token: seller.token.clone(),
            seller: AbortOnDropHandle::new(tokio::spawn(seller.relist_until(stop.clone()))),
            role_log: RoleLog::start(plan, testbed, &auctions, recorder)?,
            clients: workload::start(plan, &auctions, &api, recorder, seed, &stop).await?,
            marketplace: Marketplace::start(plan, edges, recorder, seed, &stop).await?,
            inherited: inherited.iter().map(|auction| auction.id.clone()).collect(),
            recorder: recorder.clone(),
            auctions,
            api,
            stop,
            viewers,
        })
    }

    /// Stops the clients, waits for the last close and dumps the logs. After a step has failed, the rest still runs.
    pub(super) async fn finish(self, plan: &Plan, testbed: &Testbed, errors: &mut Vec<Error>) -> Result<FinishedTrade> {
        self.stop.cancel();
        self.clients.wait().await;
        errors.extend(self.seller.await?.err());
        let hosts = self.marketplace.finish().await.map_err(|error| errors.push(error));
        tracing::info!("workload stopped; waiting for the last close");
        let timeout = Duration::from_secs(plan.close_seconds);
        errors.extend(self.auctions.wait_until_closed(&self.api, timeout).await.err());
        drop(self.role_log);
        errors.extend(dump::dump_logs(&self.auctions, testbed, &self.recorder).await.err());
        self.viewers.finish().await;
        let mut auctions = self.auctions.ids();
        auctions.retain(|a| !self.inherited.contains(a));
        Ok(FinishedTrade {
            api: self.api,
            auctions,
            seller_token: self.seller_token,
            hosts: hosts.unwrap_or_default(),
        })
    }

    /// Ends all clients of a cluster that is gone, and reports those that had failed before.
    pub(super) async fn abort(self, errors: &mut Vec<Error>) -> AbortedTrade {
        self.stop.cancel();
        self.seller.abort();
        errors.extend(self.seller.await.ok().and_then(Result::err));
        let mut seller_tokens = self.marketplace.abort(errors).await;
        seller_tokens.push(self.seller_token);
        tokio::join!(self.clients.wait(), self.viewers.finish());
        AbortedTrade {
            auctions: self.auctions.ids(),
            seller_tokens,
        }
    }
}

impl FinishedTrade {
    /// Records the webhooks, and the books of every seller.
    pub(super) async fn record_orders(&self, webhooks: &WebhookReceiver, recorder: &Recorder) -> Result<()> {
        let actions: Vec<_> = self.hosts.iter().flat_map(|host| &host.actions).collect();
        webhooks.finish(&actions, recorder).await;
        let hosts = self.hosts.iter().map(|host| (&host.token, &host.auctions));
        for (token, auctions) in hosts.chain([(&self.seller_token, &self.auctions)]) {
            let books = read_books(&self.api, token, auctions).await;
            recorder.write(&Record::SellerBooks(books.context("reading a seller's books")?));
        }
        Ok(())
    }
}
