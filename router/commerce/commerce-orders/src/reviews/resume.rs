//! Resumes held charges once they fit. Each passes both limits again, so the room that is read here is only a hint.

use super::index::{IndexExposure, read_one};
use crate::{
    balances::risk::{self, ExposureKey, HeldOrder, ReviewExposure},
    provider,
    records::LineRef,
    store,
};
use auction::Id;
use commerce_core::{
    bidders::history::OrderKey,
    context::{Context, Operation, Transaction},
    jobs::{JobAttempt, JobOutcome, RunJob},
    records::Page,
    registry::Registry,
    seller_status::SellerStatus,
    wallet::Wallet,
};
use commerce_types::{
    error::{Error, Result},
    ids::is_registered,
};
use order_model::{Action, Money, Party};
use serde::{Deserialize, Serialize};

const ORDERS_PER_READ: usize = 200;
/// How often a listed exposure is indexed again, in case a restore of the list's shard has lost it.
const REINDEX_MS: u64 = 86_400_000;
/// How often held charges are tried without a change of the exposure, to notice a new policy.
const HELD_RECHECK_MS: u64 = 600_000;

pub(super) fn register(registry: &mut Registry) {
    registry.job::<ReviewExposure>().operation::<ReleaseCharges>();
}

#[erased::boxed]
impl RunJob for ReviewExposure {
    async fn run(&self, cx: &Context, _: JobAttempt<'_>) -> Result<JobOutcome> {
        // One order's unavailable shard must not hide the exposure from staff.
        let resumed = resume_charges(cx, &self.exposure).await;
        let listed = cx.call(&IndexExposure(self.exposure.clone())).await?;
        resumed?;
        let Some(exposure) = listed.filter(|_| self.is_recurring).map(|entry| entry.exposure) else {
            return Ok(JobOutcome::Done);
        };
        let wait_ms = match exposure.held_charges.is_zero() {
            true => REINDEX_MS,
            false => HELD_RECHECK_MS,
        };
        let settles_ms = exposure.next_settlement_ms.unwrap_or(u64::MAX);
        Ok(JobOutcome::RunAt(settles_ms.min(cx.now_ms() + wait_ms)))
    }
}

async fn resume_charges(cx: &Context, key: &ExposureKey) -> Result<()> {
    let current = read_one(cx, key).await?.map(|found| found.exposure);
    let Some(exposure) = current.filter(|found| !found.held_charges.is_zero()) else {
        return Ok(());
    };
    let terms = risk::risk_terms(cx, key.currency).unwrap_or_default();
    let least_cost = terms.cost_of_charge(key.party, Money::ZERO);
    let prefix = key.book_name();
    let mut room = exposure.charge_room;
    let mut after = prefix.clone();
    loop {
        let page = Page {
            after: Some(&after),
            ..Page::first(ORDERS_PER_READ)
        };
        let held = cx.records.list::<HeldOrder>(&key.user, page).await?;
        let is_last_page = held.len() < ORDERS_PER_READ;
        for entry in held {
            if room.is_zero() || room < least_cost || !entry.name.starts_with(&prefix) {
                return Ok(());
            }
            let release = ReleaseCharges {
                order: entry.value.order,
                party: key.party,
                room,
            };
            room = cx.call(&release).await?;
            after = entry.name;
        }
        if is_last_page {
            return Ok(());
        }
    }
}

/// Releases those of an order's charges that wait for one party and fit in `room`. Returns the room that is left.
#[derive(Serialize, Deserialize)]
struct ReleaseCharges {
    order: OrderKey,
    party: Party,
    room: Money,
}

#[erased::boxed]
impl Operation for ReleaseCharges {
    const NAME: &'static str = "exposure.release_charges";
    type Output = Money;

    fn partition(&self) -> &Id {
        &self.order.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Money> {
        let cx = tx.context();
        let mut room = self.room;
        // The ban's job is about to cancel the lots.
        if SellerStatus::read(tx).await?.is_banned {
            return Ok(room);
        }
        let mut order = match store::load(tx, self.order.order).await {
            Err(Error::NotFound(_)) => return Ok(room),
            found => found?,
        };
        let terms = risk::risk_terms(cx, order.currency).unwrap_or_default();
        for line in order.line_indexes() {
            let own = &order.lines[line];
            let cost = terms.cost_of_charge(self.party, order.amount_due(line));
            if own.awaits_limit() != Some(self.party) || cost > room {
                continue;
            }
            room -= cost;
            let source = match is_registered(&own.buyer) && provider::can_charge_automatically(cx, &order, line) {
                true => Wallet::of(cx, &own.buyer).await?.charge_source(),
                false => None,
            };
            let at = LineRef { order: order.id, line };
            let period_ms = cx.options.payment_period_ms;
            order = store::apply_as_system(tx, at, Action::ReleaseCharge { period_ms, source }).await?;
        }
        Ok(room)
    }
}
