//! After a restore, reads the charges of the orders that have survived it, so that their ledgers follow the processor.
//!
//! The discarded history has consumed their webhooks. The processor lists the charges whose refunds, reversals and
//! disputes have changed. A payout is not listed, but can only belong to an order that was open at the restore point.

use super::{activity, charges::refresh_payment, load, lost_batches, payout_reports, processor, with_timeout};
use crate::{jobs::payments::READ_QUEUE, records::OpenOrder};
use auction::{Currency, Id};
use commerce_core::{
    context::{Context, Operation, Transaction},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    records::{Page, RecordKind},
    registry::Registry,
};
use commerce_types::error::Result;
use marketplace::record::{KeyScan, KeySource, ScanKey};
use order_model::ledger::Balances;
use serde::{Deserialize, Serialize};

const LEDGERS_PER_RUN: usize = 20;
const ORDERS_PER_RUN: usize = 10;

pub(super) fn register(registry: &mut Registry) {
    registry.operation::<Reread>().job::<Reread>();
}

/// Starts reading for the shard that owns `partition`.
pub(super) async fn start(cx: &Context, partition: &Id, epoch: u64, since_ms: u64) -> Result<()> {
    let (partition, step) = (partition.clone(), RereadStep::Changes { since_ms, cursor: None });
    cx.call(&Reread { partition, epoch, step }).await
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum RereadStep {
    /// In the shard's partition: a page of the processor's changes.
    Changes { since_ms: u64, cursor: Option<String> },
    /// In the shard's partition: a page of its ledgers.
    Ledgers { after: Option<ScanKey> },
    /// In a seller's partition: a page of their open orders, and after the last one the payouts of their credit.
    Orders { currency: Currency, after: Option<String> },
    /// Only schedules the job that reads those payouts.
    Credit { currency: Currency },
}

/// The job that takes one step, and the operation that schedules it.
#[derive(Serialize, Deserialize)]
struct Reread {
    partition: Id,
    epoch: u64,
    step: RereadStep,
}

impl Reread {
    async fn schedule(&self, cx: &Context, partition: &Id, step: RereadStep) -> Result<()> {
        let (partition, epoch) = (partition.clone(), self.epoch);
        cx.call(&Reread { partition, epoch, step }).await
    }

    async fn read_changes(&self, cx: &Context, since_ms: u64, cursor: Option<&str>) -> Result<RereadStep> {
        let page = with_timeout(cx, processor(cx)?.changed_payments(since_ms, cursor)).await?;
        let shard = cx.ports.cluster.shard_number(&self.partition);
        for payment in &page.items {
            if cx.ports.cluster.shard_number(&payment.seller) == shard {
                refresh_payment(cx, payment).await?;
            }
        }
        Ok(match page.next {
            None => RereadStep::Ledgers { after: None },
            cursor => RereadStep::Changes { since_ms, cursor },
        })
    }

    async fn find_ledgers(&self, cx: &Context, after: Option<ScanKey>) -> Result<Option<RereadStep>> {
        let scan = KeyScan {
            source: KeySource::Records(Balances::KIND.into()),
            after,
            limit: LEDGERS_PER_RUN,
        };
        let shard = cx.ports.cluster.shard_number(&self.partition);
        let ledgers = cx.ports.cluster.scan_keys(shard, scan).await?;
        for (seller, code) in &ledgers {
            if let Some(currency) = Currency::parse(code) {
                self.schedule(cx, seller, RereadStep::Orders { currency, after: None })
                    .await?;
            }
        }
        let after = ledgers.get(LEDGERS_PER_RUN - 1).cloned();
        Ok(after.is_some().then_some(RereadStep::Ledgers { after }))
    }

    async fn read_orders(&self, cx: &Context, currency: Currency, after: Option<&str>) -> Result<RereadStep> {
        let page = Page {
            after,
            ..Page::first(ORDERS_PER_RUN)
        };
        let open = cx.records.list::<OpenOrder>(&self.partition, page).await?;
        for entry in &open {
            let mut order = load(cx, &self.partition, entry.value.order).await?;
            let holds = order.payments_where(|payment| payment.hold().is_some() && order.currency == currency);
            for payment in holds {
                activity::sync(cx, &mut order, payment).await?;
            }
        }
        Ok(match open.get(ORDERS_PER_RUN - 1).map(|entry| entry.name.clone()) {
            None => {
                lost_batches::adopt(cx, &self.partition, currency, self.epoch).await?;
                RereadStep::Credit { currency }
            }
            after => RereadStep::Orders { currency, after },
        })
    }
}

#[erased::boxed]
impl Operation for Reread {
    const NAME: &'static str = "restore.reread";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.partition
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        match self.step {
            RereadStep::Credit { currency } => payout_reports::read_soon(tx, currency),
            _ => tx.schedule(self),
        }
    }
}

impl Job for Reread {
    const TYPE: &'static str = "restore.reread";

    fn queue(&self) -> String {
        READ_QUEUE.into()
    }

    fn key(&self) -> String {
        match &self.step {
            RereadStep::Orders { currency, .. } => format!("{}.{}", self.epoch, currency.as_str()),
            _ => self.epoch.to_string(),
        }
    }
}

#[erased::boxed]
impl RunJob for Reread {
    async fn run(&self, cx: &Context, _: JobAttempt<'_>) -> Result<JobOutcome> {
        let next = match &self.step {
            RereadStep::Changes { since_ms, cursor } => {
                Some(self.read_changes(cx, *since_ms, cursor.as_deref()).await?)
            }
            RereadStep::Ledgers { after } => self.find_ledgers(cx, after.clone()).await?,
            RereadStep::Orders { currency, after } => Some(self.read_orders(cx, *currency, after.as_deref()).await?),
            RereadStep::Credit { .. } => None,
        };
        if let Some(step) = next {
            self.schedule(cx, &self.partition, step).await?;
        }
        Ok(JobOutcome::Done)
    }
}
