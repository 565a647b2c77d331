//! The strike for a lost chargeback, which ends if the bank changes its decision or the seller is banned.

use super::{is_charged_back, strike};
use crate::records::sortable;
use auction::Id;
use commerce_core::{
    bidders::{
        self,
        history::{RecordOutcome, Strikes},
    },
    context::{Context, Operation, Transaction},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    records::Page,
    registry::Registry,
    seller_status::SellerStatus,
};
use commerce_types::error::Result;
use order_model::{CancelReason, Fault, Incident, Line, Order};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

const ORDERS_PER_JOB: usize = 32;

pub(super) fn register(registry: &mut Registry) {
    registry.operation::<SyncStrike>().job::<SyncStrike>();
    registry.operation::<ExcuseChargebacks>().job::<ExcuseChargebacks>();
}

fn has_lost_chargeback(order: &Order) -> bool {
    order.payments.iter().any(is_charged_back)
}

async fn is_banned(cx: &Context, seller: &Id) -> Result<bool> {
    let status = cx.records.get::<SellerStatus>(seller, "").await?;
    Ok(status.is_some_and(|status| status.value.is_banned))
}

/// Schedules the strikes that the change of an order from `old` to `order` earns or removes.
pub(crate) async fn track(tx: &mut Transaction<'_>, old: &Order, order: &Order) -> Result<()> {
    if order.payments.iter().all(|payment| payment.chargeback.is_none()) {
        return Ok(());
    }
    let incident = Incident::Chargeback {
        at_ms: tx.now_ms(),
        is_seller_banned: SellerStatus::read(tx).await?.is_banned,
    };
    let is_ended_by_bank = |line: &Line| line.cancel_reason() == Some(CancelReason::Chargeback);
    let may_have_strike = has_lost_chargeback(old) || old.lines.iter().any(is_ended_by_bank);
    let is_reversed = may_have_strike && !has_lost_chargeback(order);
    for at in old.line_indexes() {
        let was_standing = old.payment_of(at).is_some_and(|payment| !is_charged_back(payment));
        let is_taken = was_standing && order.payment_of(at).is_some_and(is_charged_back);
        let is_earned = is_taken && old.fault(at, incident) == Fault::Buyer;
        let outcome = RecordOutcome {
            is_chargeback: true,
            ..strike(order, &order.lines[at], tx.now_ms())
        };
        if is_earned || is_reversed {
            tx.schedule(&SyncStrike { outcome, is_earned })?;
        }
    }
    Ok(())
}

/// Adds or removes the strike. It reads the order and the ban again, so it may run late, twice or out of order.
#[derive(Serialize, Deserialize)]
struct SyncStrike {
    outcome: RecordOutcome,
    is_earned: bool,
}

#[erased::boxed]
impl Operation for SyncStrike {
    const NAME: &'static str = "bidder.sync_chargeback";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.outcome.bidder
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        // The order is read after the buyer's head, which is always rewritten, so an older read cannot commit later.
        tx.force_commit();
        let key = &self.outcome.order;
        let stored = tx
            .context()
            .records
            .get::<Order>(&key.seller, &sortable(key.order))
            .await?;
        if !stored.is_some_and(|order| has_lost_chargeback(&order.value))
            || is_banned(tx.context(), &key.seller).await?
        {
            Strikes::remove_chargeback(tx, key).await?;
        } else if self.is_earned {
            self.outcome.apply(tx).await?;
        }
        Ok(())
    }
}

impl Job for SyncStrike {
    const TYPE: &'static str = "bidder.sync_chargeback";

    fn queue(&self) -> String {
        bidders::QUEUE.into()
    }

    fn key(&self) -> String {
        self.outcome.key()
    }
}

#[erased::boxed]
impl RunJob for SyncStrike {
    async fn run(&self, cx: &Context, _: JobAttempt<'_>) -> Result<JobOutcome> {
        cx.call(self).await.map(|()| JobOutcome::Done)
    }
}

/// Schedules the removal of the strikes for chargebacks against the transaction's seller, who has been banned.
pub fn excuse_chargebacks(tx: &mut Transaction<'_>) -> Result<()> {
    let seller = tx.partition().clone();
    tx.schedule(&ExcuseChargebacks { seller, after: None })
}

/// Handles one page of a banned seller's orders, and schedules the next.
#[derive(Serialize, Deserialize)]
struct ExcuseChargebacks {
    seller: Id,
    after: Option<String>,
}

#[erased::boxed]
impl Operation for ExcuseChargebacks {
    const NAME: &'static str = "seller.excuse_chargebacks";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let page = Page {
            after: self.after.as_deref(),
            ..Page::first(ORDERS_PER_JOB)
        };
        let orders = tx.list::<Order>(page).await?;
        for stored in orders.iter().filter(|stored| has_lost_chargeback(&stored.value)) {
            let order = &stored.value;
            let mut buyers = BTreeSet::new();
            for line in order.lines.iter().filter(|line| buyers.insert(line.buyer.clone())) {
                let outcome = RecordOutcome {
                    is_chargeback: true,
                    ..strike(order, line, tx.now_ms())
                };
                tx.schedule(&SyncStrike {
                    outcome,
                    is_earned: false,
                })?;
            }
        }
        if let Some(last) = orders.get(ORDERS_PER_JOB - 1) {
            tx.schedule(&ExcuseChargebacks {
                seller: self.seller.clone(),
                after: Some(last.name.clone()),
            })?;
        }
        Ok(())
    }
}

impl Job for ExcuseChargebacks {
    const TYPE: &'static str = "seller.excuse_chargebacks";

    fn queue(&self) -> String {
        bidders::QUEUE.into()
    }

    fn key(&self) -> String {
        self.after.clone().unwrap_or_default()
    }
}

#[erased::boxed]
impl RunJob for ExcuseChargebacks {
    async fn run(&self, cx: &Context, _: JobAttempt<'_>) -> Result<JobOutcome> {
        cx.call(self).await.map(|()| JobOutcome::Done)
    }
}
