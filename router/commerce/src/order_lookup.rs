//! Finds orders by their exact keys, and indexes the orders and ledgers from before cluster version 8.

use auction::Id;
use commerce_core::{
    context::{Context, Operation, Transaction, upgrade_pending},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    order_keys::{self, BackfillPage, BackfillStage},
    records::RecordKind,
    registry::Registry,
};
use commerce_orders::{
    key_names,
    lists::ListedLine,
    records::{list_name, sortable},
    sales_totals::IndexLedger,
};
use commerce_types::error::Result;
use futures_util::future::try_join_all;
use marketplace::{
    outbox::{shard_of_partition, shard_partition},
    record::{KeyScan, KeySource, ScanKey},
};
use order_model::{Order, ledger::Balances};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, sync::Arc, time::Duration};
use tokio::time::sleep;

pub use commerce_core::order_keys::is_complete;

const RECORDS_PER_RUN: usize = 32;
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// For a node on which no job is written after the upgrade.
const VERSION_RECHECK: Duration = Duration::from_secs(30);

pub(crate) fn register(registry: &mut Registry) {
    order_keys::register(registry);
    registry.job::<Backfill>().operation::<IndexOrders>();
}

/// Up to 100 lines with this order number or tracking number, newest first. Does no authorization.
#[erased::boxed]
pub async fn find(cx: &Context, number: &str) -> Result<Vec<ListedLine>> {
    let mut lines: Vec<ListedLine> = Vec::new();
    for (cursor, key) in order_keys::find(cx, number).await? {
        let known = lines
            .iter()
            .find(|row| row.order.id == key.order && row.order.seller == key.seller);
        let mut order = known.map(|row| row.order.clone());
        if order.is_none() {
            let stored = cx.records.get::<Order>(&key.seller, &sortable(key.order)).await?;
            order = stored.map(|stored| Arc::new(stored.value));
        }
        let Some(order) = order else { continue };
        let line = order.line_indexes().find(|at| list_name(&order.lines[*at]) == cursor);
        lines.extend(line.map(|line| ListedLine { cursor, order, line }));
    }
    Ok(lines)
}

/// Waits until the cluster version has the index, and then starts each shard's backfill.
pub(crate) async fn start_after_upgrade(cx: Arc<Context>) {
    let mut changes = cx.ports.cluster.job_changes();
    while !order_keys::is_enabled(&cx) || cx.ports.cluster.shard_count() == 0 {
        tokio::select! {
            biased;
            Ok(()) = changes.changed() => {}
            () = sleep(VERSION_RECHECK) => {}
        }
    }
    for partition in (1..=cx.ports.cluster.shard_count()).filter_map(shard_partition) {
        while order_keys::start_backfill(&cx, &partition).await.is_err() {
            sleep(RETRY_DELAY).await;
        }
    }
}

/// The handler of a [`BackfillPage`], whose own crate does not know orders.
#[derive(Serialize, Deserialize)]
#[serde(transparent)]
struct Backfill(BackfillPage);

impl Job for Backfill {
    const TYPE: &'static str = BackfillPage::TYPE;

    fn queue(&self) -> String {
        self.0.queue()
    }
}

#[erased::boxed]
impl RunJob for Backfill {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let Some(shard) = shard_of_partition(attempt.partition) else {
            return Ok(JobOutcome::Done);
        };
        // Until this leader knows of the upgrade, it adds orders without keys, which the scan could miss.
        if !order_keys::is_enabled(cx) {
            return Err(upgrade_pending());
        }
        cx.await_older_operations().await;
        let scan = |kind: &str| KeyScan {
            source: KeySource::Records(kind.into()),
            after: self.0.after.clone(),
            limit: RECORDS_PER_RUN,
        };
        let (keys, next_stage) = if self.0.stage == BackfillStage::Orders {
            let orders = cx.ports.cluster.scan_keys(shard, scan(Order::KIND)).await?;
            index_orders(cx, &orders).await?;
            (orders, BackfillStage::Ledgers)
        } else {
            let ledgers = cx.ports.cluster.scan_keys(shard, scan(Balances::KIND)).await?;
            for (seller, currency) in ledgers.clone() {
                cx.call(&IndexLedger { seller, currency }).await?;
            }
            (ledgers, BackfillStage::Done)
        };
        let after = keys.get(RECORDS_PER_RUN - 1).cloned();
        let next = BackfillPage {
            partition: attempt.partition.clone(),
            stage: if after.is_some() { self.0.stage } else { next_stage },
            after,
        };
        cx.call(&next).await.map(|()| JobOutcome::Done)
    }
}

async fn index_orders(cx: &Context, orders: &[ScanKey]) -> Result<()> {
    let mut batches = Vec::new();
    for of_seller in orders.chunk_by(|a, b| a.0 == b.0) {
        batches.push(IndexOrders {
            seller: of_seller[0].0.clone(),
            names: of_seller.iter().map(|(_, name)| name.clone()).collect(),
        });
    }
    let calls: Vec<_> = batches.iter().map(|batch| cx.call(batch)).collect();
    try_join_all(calls).await.map(drop)
}

/// Writes all keys of some orders. As a transaction of their seller, it cannot bring back an erased number.
#[derive(Serialize, Deserialize)]
struct IndexOrders {
    seller: Id,
    names: Vec<String>,
}

#[erased::boxed]
impl Operation for IndexOrders {
    const NAME: &'static str = "order_keys.index";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        if !order_keys::is_enabled(tx.context()) {
            return Err(upgrade_pending());
        }
        for name in &self.names {
            if let Some(order) = tx.get::<Order>(name).await? {
                order_keys::replace(tx, order.id, &BTreeSet::new(), &key_names(&order, None)).await?;
            }
        }
        Ok(())
    }
}
