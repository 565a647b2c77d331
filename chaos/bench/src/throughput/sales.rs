//! The CPU time of a sale on a three-node cluster: listing, start, buy-now bid, checkout and payment.
//!
//! The number of sales is fixed, so that two builds do the same work. Each client has its own seller and buyer.

use crate::{
    resource_usage::CpuSnapshot,
    setup::{SETUP_CONCURRENCY, start_cluster_with_variables},
};
use anyhow::{Context as _, Result, ensure};
use client::{Api, OrderAction, Role, wire::NewAuction};
use futures_util::{StreamExt as _, TryStreamExt as _, future::try_join_all, stream};
use serde_json::{Value, json};
use std::{ops::Range, time::Duration};

/// Options of `chaos bench sales`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct SalesOptions {
    /// Sales to measure, after a warm-up of two per client.
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(1..))]
    sales: u32,
    /// Sales in progress at a time.
    #[arg(long, default_value_t = 16, value_parser = clap::value_parser!(u16).range(1..=4096))]
    clients: u16,
    /// Number of shards.
    #[arg(long, default_value_t = 4)]
    shards: u32,
}

const BUY_NOW_PRICE: u64 = 1_000;
/// Time for the jobs that follow a payment, which are part of a sale's cost.
const JOBS_TIME: Duration = Duration::from_secs(1);

/// Runs the benchmark and returns its results as JSON.
pub(crate) async fn sales(options: &SalesOptions) -> Result<Value> {
    let provider = vec![("RUSHROOM_PAYMENTS_PROVIDER".into(), "fake".into())];
    let (_dir, cluster, api) = start_cluster_with_variables(None, options.shards, "", provider).await?;
    let (clients, sales) = (usize::from(options.clients), options.sales as usize);
    let parties = stream::iter(0..clients).map(|n| Parties::new(&api, n));
    let parties: Vec<Parties> = parties.buffered(SETUP_CONCURRENCY).try_collect().await?;
    let sell = async |lots: Range<usize>| {
        let shares = parties.iter().enumerate();
        try_join_all(shares.map(|(n, parties)| parties.sell_each(lots.start + n..lots.end, clients))).await?;
        tokio::time::sleep(JOBS_TIME).await;
        anyhow::Ok(())
    };
    let warm_up = 2 * clients;
    sell(0..warm_up).await?;
    let nodes = cluster.pids();
    let before = CpuSnapshot::now(&[&nodes])?;
    sell(warm_up..warm_up + sales).await?;
    let spent = before.since(&[&nodes])?;
    let panics = cluster.panics();
    ensure!(panics.is_empty(), "a node panicked: {panics:?}");
    Ok(json!({
        "bench": "sales", "sales": sales, "clients": clients, "shards": options.shards, "loop": "closed",
        "cpu_us_per_sale": (spent.groups[0] * 1e6 / sales as f64).round(),
        "sales_per_s": (sales as f64 / (spent.seconds - JOBS_TIME.as_secs_f64())).round(),
        "others_percent": spent.others_percent(),
    }))
}

/// A seller and a buyer.
struct Parties {
    seller: Api,
    buyer: Api,
    buyer_token: String,
    node: String,
    http: reqwest::Client,
}

impl Parties {
    async fn new(api: &Api, n: usize) -> Result<Parties> {
        let seller = api.guest(&format!("seller{n}"), Role::Seller).await?.token;
        let buyer_token = api.guest(&format!("buyer{n}"), Role::Bidder).await?.token;
        let nodes = api.nodes();
        Ok(Parties {
            seller: api.with_token(&seller),
            buyer: api.with_token(&buyer_token),
            buyer_token,
            node: nodes[n % nodes.len()].clone(),
            http: client::tls::http().build()?,
        })
    }

    async fn sell_each(&self, lots: Range<usize>, step: usize) -> Result<()> {
        for n in lots.step_by(step) {
            let id = format!("lot-{n}");
            self.sell(&id).await.with_context(|| format!("selling {id}"))?;
        }
        Ok(())
    }

    async fn sell(&self, id: &str) -> Result<()> {
        let auction = NewAuction {
            id: Some(id.into()),
            title: format!("Film camera {id}"),
            currency: "KRW".into(),
            start_price: 100,
            increments: Some(vec![[0, 1]]),
            buy_now: Some(BUY_NOW_PRICE),
            duration_ms: 600_000,
            guests: Some(true),
            ..NewAuction::default()
        };
        self.seller.create(&auction).await?;
        self.seller.start(id).await?;
        let verdict = self.buyer.bid(id, BUY_NOW_PRICE, "buy-now").await?;
        ensure!(verdict.ok, "the bid was rejected: {verdict:?}");
        self.check_out(id).await?;
        let method = String::new();
        self.buyer.advance_order(id, &OrderAction::Pay { method }).await?;
        Ok(())
    }

    async fn check_out(&self, id: &str) -> Result<()> {
        let address = json!({
            "name": "Ada", "phone": "010-1234-5678", "country": "KR", "postal_code": "06236", "line1": "152 Teheran-ro",
        });
        let request = self.http.put(format!("{}/api/v1/orders/{id}/checkout", self.node));
        let request = request
            .bearer_auth(&self.buyer_token)
            .json(&json!({"address": address}));
        let response = request.send().await?;
        let (status, body) = (response.status(), response.text().await?);
        ensure!(status.is_success(), "the checkout failed with {status}: {body}");
        Ok(())
    }
}
