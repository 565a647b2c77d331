//! Indexes the order numbers, tracking numbers and ledgers from before cluster version 8.

use crate::{key_names, restores::outages::AwaitsShards, sales_totals::IndexLedger};
use auction::Id;
use commerce_core::{
    context::{Context, Operation, Transaction},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    order_keys::{self, BackfillStarted},
    records::RecordKind,
    registry::Registry,
};
use commerce_types::error::Result;
use futures_util::future::try_join_all;
use marketplace::{
    outbox::shard_of_partition,
    record::{KeyScan, KeySource, ScanKey},
};
use order_model::{Order, ledger::Balances};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

const RECORDS_PER_RUN: usize = 32;

pub(super) fn register(registry: &mut Registry) {
    registry.operation::<BackfillPage>().operation::<IndexOrders>();
    registry.job::<AwaitsShards<BackfillPage>>();
}

/// Starts the backfill of one shard, unless that has been done.
pub(super) async fn start(cx: &Context, shard: &Id) -> Result<()> {
    if cx.records.get::<BackfillStarted>(shard, "").await?.is_some() {
        return Ok(());
    }
    let first = BackfillPage {
        partition: shard.clone(),
        stage: BackfillStage::Orders,
        after: None,
    };
    cx.call(&first).await
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum BackfillStage {
    Orders,
    /// For the sales report.
    Ledgers,
    Done,
}

/// The job that indexes a shard's next page, and the operation that schedules it.
#[derive(Serialize, Deserialize)]
pub(super) struct BackfillPage {
    partition: Id,
    stage: BackfillStage,
    after: Option<ScanKey>,
}

impl Job for BackfillPage {
    const TYPE: &'static str = "order_keys.backfill";

    fn queue(&self) -> String {
        "backfills".into()
    }
}

#[erased::boxed]
impl Operation for BackfillPage {
    const NAME: &'static str = "order_keys.backfill";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.partition
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let is_first = self.stage == BackfillStage::Orders && self.after.is_none();
        let started = tx.get::<BackfillStarted>("").await?;
        if started.is_some_and(|started| is_first || started.is_done) {
            return Ok(());
        }
        let is_done = self.stage == BackfillStage::Done;
        tx.put("", &BackfillStarted { is_done }).await?;
        if is_done {
            return Ok(());
        }
        tx.schedule(self)
    }
}

#[erased::boxed]
impl RunJob for BackfillPage {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let Some(shard) = shard_of_partition(attempt.partition) else {
            return Ok(JobOutcome::Done);
        };
        let scan = |kind: &str| KeyScan {
            source: KeySource::Records(kind.into()),
            after: self.after.clone(),
            limit: RECORDS_PER_RUN,
        };
        let (keys, next_stage) = if self.stage == BackfillStage::Orders {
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
            stage: if after.is_some() { self.stage } else { next_stage },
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
        for name in &self.names {
            if let Some(order) = tx.get::<Order>(name).await? {
                order_keys::replace(tx, order.id, &BTreeSet::new(), &key_names(&order, None))?;
            }
        }
        Ok(())
    }
}
