//! Counts the orders from before a site had limits, so that its sellers and buyers start with their settled volume.
//!
//! Any change of an order counts it too, and counting is idempotent. Each shard's leader walks its orders once.

use crate::{
    balances::risk::{self, SyncBuyerClaim},
    jobs::payments::MakeTransfers,
    provider,
    restores::outages::AwaitsShards,
};
use auction::Id;
use commerce_core::{
    context::{Context, Operation, Transaction},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    records::{Erasure, Export, RecordKind, Retention},
    registry::Registry,
};
use commerce_types::error::Result;
use futures_util::future::try_join_all;
use marketplace::{
    outbox::shard_of_partition,
    record::{KeyScan, KeySource, ScanKey},
};
use order_model::Order;
use serde::{Deserialize, Serialize};

const ORDERS_PER_RUN: usize = 20;

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<HistoryCounted>().operation::<CountOrder>();
    registry.operation::<CountHistory>().job::<AwaitsShards<CountHistory>>();
}

/// In a shard's own partition, with an empty name. It commits with the first job, so a restore removes both or neither.
#[derive(Serialize, Deserialize)]
struct HistoryCounted {}

impl RecordKind for HistoryCounted {
    const KIND: &'static str = "exposure_migration";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("it belongs to no user");
    const ERASURE: Erasure = Erasure::Keep("it belongs to no user");
    const RETENTION: Retention = Retention::Permanent;
}

/// Starts the job of one shard, unless that has been done or the site has no limits.
pub(super) async fn start(cx: &Context, partition: &Id) -> Result<()> {
    if cx.balance_policy().is_none() || cx.records.get::<HistoryCounted>(partition, "").await?.is_some() {
        return Ok(());
    }
    let partition = partition.clone();
    cx.call(&CountHistory { partition, after: None }).await
}

/// The job that counts a shard's next orders, and the operation that schedules it.
#[derive(Serialize, Deserialize)]
pub(super) struct CountHistory {
    partition: Id,
    after: Option<ScanKey>,
}

#[erased::boxed]
impl Operation for CountHistory {
    const NAME: &'static str = "exposure.count_history";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.partition
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        if self.after.is_none() && tx.get::<HistoryCounted>("").await?.is_some() {
            return Ok(());
        }
        tx.put("", &HistoryCounted {}).await?;
        tx.schedule(self)
    }
}

impl Job for CountHistory {
    const TYPE: &'static str = "exposure.count_history";

    fn queue(&self) -> String {
        "ledgers".into()
    }
}

#[erased::boxed]
impl RunJob for CountHistory {
    async fn run(&self, cx: &Context, _: JobAttempt<'_>) -> Result<JobOutcome> {
        let Some(shard) = shard_of_partition(&self.partition) else {
            return Ok(JobOutcome::Done);
        };
        let scan = KeyScan {
            source: KeySource::Records(Order::KIND.into()),
            after: self.after.clone(),
            limit: ORDERS_PER_RUN,
        };
        let orders = cx.ports.cluster.scan_keys(shard, scan).await?;
        let after = orders.get(ORDERS_PER_RUN - 1).cloned();
        let counts: Vec<_> = orders.into_iter().map(|key| count_order(cx, key)).collect();
        try_join_all(counts).await?;
        if after.is_some() {
            let partition = self.partition.clone();
            cx.call(&CountHistory { partition, after }).await?;
        }
        Ok(JobOutcome::Done)
    }
}

async fn count_order(cx: &Context, (seller, name): ScanKey) -> Result<()> {
    match cx.call(&CountOrder { seller, name }).await? {
        Some(for_buyer) => for_buyer.call(cx).await,
        None => Ok(()),
    }
}

/// Counts an order for its seller. Returns the same work for its buyer, if the provider was paid.
#[derive(Serialize, Deserialize)]
struct CountOrder {
    seller: Id,
    name: String,
}

#[erased::boxed]
impl Operation for CountOrder {
    const NAME: &'static str = "exposure.count_order";
    type Output = Option<SyncBuyerClaim>;

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Option<SyncBuyerClaim>> {
        let is_paid = |order: &Order| order.payments.iter().any(|payment| payment.hold().is_some());
        let Some(order) = tx.get::<Order>(&self.name).await?.filter(is_paid) else {
            return Ok(None);
        };
        if risk::count_for_seller(tx, &order).await? {
            risk::note_change(tx, order.currency).await?;
        }
        // This job gives a stalled refund its deadline, and may have backed off for hours.
        if order.line_indexes().any(|at| order.has_unfunded_refund(at)) {
            tx.schedule(&MakeTransfers { order: order.id })?;
        }
        provider::check_earlier_reversals(tx, &order).await?;
        Ok(Some(SyncBuyerClaim::of(&order)))
    }
}
