//! Adds the sales from before a site had identity thresholds to a seller's volume, one page of orders per commit.

use crate::related::ratings::was_paid;
use auction::Id;
use commerce_core::{
    context::{Context, Operation, Transaction},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    records::Page,
    registry::Registry,
};
use commerce_identity::{
    counting::{self, Backfill, CountEarlierSales},
    selling::{self, EarlierSale},
};
use commerce_types::error::Result;
use order_model::Order;
use serde::{Deserialize, Serialize};

const ORDERS_PER_COMMIT: usize = 20;

pub(crate) fn register(registry: &mut Registry) {
    registry.job::<RunCount>().operation::<CountPage>();
}

/// [`CountEarlierSales`], with the same name and stored format. The orphan rule requires a local type for its handler.
#[derive(Serialize, Deserialize)]
#[serde(transparent)]
struct RunCount(CountEarlierSales);

impl Job for RunCount {
    const TYPE: &'static str = CountEarlierSales::TYPE;

    fn queue(&self) -> String {
        self.0.queue()
    }
}

#[erased::boxed]
impl RunJob for RunCount {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let has_more = cx.call(&CountPage(attempt.partition.clone())).await?;
        Ok(if has_more {
            JobOutcome::RunAt(cx.now_ms())
        } else {
            JobOutcome::Done
        })
    }
}

fn sales_of(order: &Order) -> Vec<EarlierSale> {
    let mut sales = Vec::new();
    for at in order.lines_where(was_paid) {
        let line = &order.lines[at];
        let received_ms = order.payment_of(at).and_then(|payment| payment.received_ms);
        sales.push(EarlierSale {
            currency: order.currency,
            total: line.total().get(),
            paid_ms: received_ms.unwrap_or(line.created_ms),
        });
    }
    sales
}

/// Returns whether another page follows.
#[derive(Serialize, Deserialize)]
struct CountPage(Id);

#[erased::boxed]
impl Operation for CountPage {
    const NAME: &'static str = "identity.count_sales";
    type Output = bool;

    fn partition(&self) -> &Id {
        &self.0
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<bool> {
        let Some(Backfill { before_ms, after }) = counting::backfill(tx).await? else {
            return Ok(false);
        };
        let page = Page {
            after: after.as_deref(),
            ..Page::first(ORDERS_PER_COMMIT)
        };
        let orders = tx.list::<Order>(page).await?;
        let mut sales: Vec<EarlierSale> = orders.iter().flat_map(|stored| sales_of(&stored.value)).collect();
        sales.retain(|sale| sale.paid_ms < before_ms);
        let next = orders.get(ORDERS_PER_COMMIT - 1).map(|last| Backfill {
            before_ms,
            after: Some(last.name.clone()),
        });
        let has_more = next.is_some();
        selling::count_earlier(tx, sales, next).await?;
        Ok(has_more)
    }
}
