//! Charges that succeeded in a history which a restore has discarded, and what becomes of them.
//!
//! The commit that brings such a charge and an unpaid line of the same lot and buyer together puts the line on hold,
//! whichever of them comes first. A job then reads the charge again, because it may have been refunded meanwhile:
//!
//! | The charge | Outcome |
//! |---|---|
//! | Matches lines of one order | The order adopts it |
//! | Has been returned in full | The buyer may pay, but is not charged automatically |
//! | Anything else | The line stays on hold, and reconciliation reports the charge |
//!
//! Nothing is refunded automatically, because the lot may have shipped.

use super::{close_pages, load, processor, with_timeout};
use crate::{
    jobs::payments::RefreshPayment,
    order_number,
    records::{LineRef, Sale, sortable},
    related::lost_charges::{LostCharge, LostChargeState, LostChargesOfLot, ReviewLostCharge, earlier_charge, name_of},
    store,
};
use auction::{Currency, Id, Money};
use commerce_core::{
    context::{Context, Operation, Transaction},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    registry::Registry,
};
use commerce_types::{
    activity::ChargeActivity,
    cards::{ChargedLot, PaymentRef},
    error::{Error, Result},
};
use order_model::{Action, EarlierCharge, Order, RestoreAction};
use serde::{Deserialize, Serialize};

/// How often a charge that keeps a line on hold is read, to notice its refund.
const POLL_INTERVAL_MS: u64 = 300_000;
/// How long to wait for the outcome of a payment that was pending at the restore point.
const PENDING_RECHECK_MS: u64 = 1_000;

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<LostCharge>().kind::<LostChargesOfLot>();
    registry.operation::<RecordLostCharge>().operation::<SettleLostCharge>();
    registry.operation::<LocateCharge>().job::<ReviewLostCharge>();
}

/// For each of the lots that is now offered to the same buyer: its line and that line's order.
async fn current_lines(tx: &mut Transaction<'_>, lots: &[ChargedLot]) -> Result<Vec<(LineRef, Order)>> {
    let mut lines = Vec::new();
    for lot in lots {
        let sale = tx.get::<Sale>(lot.auction.as_str()).await?;
        let latest = sale.and_then(|mut sale| sale.offers.pop());
        if let Some(offer) = latest.filter(|offer| offer.buyer == lot.buyer) {
            lines.push((offer.at, store::load(tx, offer.at.order).await?));
        }
    }
    Ok(lines)
}

fn is_on_hold((at, order): &(LineRef, Order)) -> bool {
    let line = &order.lines[at.line];
    line.state().is_unpaid() && line.earlier_charge == Some(EarlierCharge::Unsettled)
}

async fn update_hold(tx: &mut Transaction<'_>, (at, order): &(LineRef, Order)) -> Result<()> {
    if let Some(earlier) = earlier_charge(tx, &order.lines[at.line]).await? {
        store::apply_as_system(tx, *at, Action::AfterRestore(RestoreAction::Hold(earlier))).await?;
    }
    Ok(())
}

/// Records a successful charge as lost, unless its order has it.
#[derive(Serialize, Deserialize)]
pub(super) struct RecordLostCharge {
    pub(super) payment: PaymentRef,
    pub(super) hold: String,
    pub(super) lots: Vec<ChargedLot>,
}

#[erased::boxed]
impl Operation for RecordLostCharge {
    const NAME: &'static str = "restore.record_lost_charge";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.payment.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let (name, order) = (name_of(&self.payment), sortable(self.payment.order));
        let order = tx.get::<Order>(&order).await?;
        let is_recorded = order.is_some_and(|order| order.payment_with_hold(&self.hold).is_some());
        if is_recorded || tx.get::<LostCharge>(&name).await?.is_some() {
            return Ok(());
        }
        let lost = LostCharge {
            hold: self.hold.clone(),
            lots: self.lots.clone(),
            state: LostChargeState::Unmatched,
        };
        tx.put(&name, &lost).await?;
        for lot in self.lots.iter().map(|lot| lot.auction.as_str()) {
            let mut index = tx.get::<LostChargesOfLot>(lot).await?.unwrap_or_default();
            index.payments.push(self.payment.clone());
            tx.put(lot, &index).await?;
        }
        for line in current_lines(tx, &self.lots).await? {
            update_hold(tx, &line).await?;
        }
        Ok(())
    }
}

/// Handles a webhook if it is about a lost charge, and returns whether it is.
pub(super) async fn refresh(tx: &mut Transaction<'_>, payment: &PaymentRef) -> Result<bool> {
    let Some(lost) = tx.get::<LostCharge>(&name_of(payment)).await? else {
        return Ok(false);
    };
    let LostChargeState::Adopted(order) = lost.state else {
        return tx.schedule(&ReviewLostCharge(payment.clone())).map(|()| true);
    };
    if let Some(adopted) = store::load(tx, order).await?.payment_with_hold(&lost.hold) {
        tx.schedule(&RefreshPayment(PaymentRef::new(
            payment.seller.clone(),
            order,
            adopted.0,
        )))?;
    }
    Ok(true)
}

#[erased::boxed]
impl RunJob for ReviewLostCharge {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let Some(lost) = cx.records.get::<LostCharge>(attempt.partition, &self.key()).await? else {
            return Ok(JobOutcome::Done);
        };
        let hold = lost.value.hold;
        let record = with_timeout(cx, processor(cx)?.charge(&hold)).await?;
        let missing = || format!("the processor has no charge {hold} for this site; check payments.stripe_site");
        let record = record.ok_or_else(|| Error::Unavailable(missing()))?;
        let settle = SettleLostCharge {
            payment: self.0.clone(),
            currency: record.currency,
            amount: record.amount,
            is_returned: record.is_returned(),
            activity: record.activity,
        };
        Ok(match cx.call(&settle).await? {
            Settlement::Finished => JobOutcome::Done,
            Settlement::OnHold => JobOutcome::RunAt(cx.now_ms() + POLL_INTERVAL_MS),
            Settlement::PaymentPending(at) => {
                close_pages(cx, &mut load(cx, attempt.partition, at.order).await?, Some(at.line)).await?;
                JobOutcome::RunAt(cx.now_ms() + PENDING_RECHECK_MS)
            }
        })
    }
}

/// Decides about a lost charge, given its current state at the processor.
#[derive(Serialize, Deserialize)]
struct SettleLostCharge {
    payment: PaymentRef,
    currency: Currency,
    amount: Money,
    is_returned: bool,
    #[serde(default)]
    activity: ChargeActivity,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Settlement {
    Finished,
    /// The charge matches no order, and keeps a line from being paid.
    OnHold,
    /// This line's payment from before the restore point must finish first. It may be the charge itself.
    PaymentPending(LineRef),
}

impl SettleLostCharge {
    fn matches(&self, order: &Order, lots: &[ChargedLot]) -> bool {
        let total: Money = lots.iter().map(ChargedLot::total).sum();
        (order.currency, total) == (self.currency, self.amount) && order.lines_to_adopt(lots).is_some()
    }

    async fn adopt(&self, tx: &mut Transaction<'_>, at: LineRef, lost: &LostCharge) -> Result<()> {
        let (hold, lots) = (lost.hold.clone(), lost.lots.clone());
        let order = store::apply_as_system(tx, at, Action::AfterRestore(RestoreAction::Adopt { hold, lots })).await?;
        if let Some(payment) = order.payment_with_hold(&lost.hold) {
            let record = Action::RecordActivity {
                payment,
                revision: 0,
                activity: self.activity.clone(),
            };
            store::apply_as_system(tx, at, record).await?;
        }
        Ok(())
    }
}

#[erased::boxed]
impl Operation for SettleLostCharge {
    const NAME: &'static str = "restore.settle_lost_charge";
    type Output = Settlement;

    fn partition(&self) -> &Id {
        &self.payment.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Settlement> {
        use LostChargeState::{Adopted, InReview, Returned, Unmatched};
        let name = name_of(&self.payment);
        let lost = tx.get::<LostCharge>(&name).await?;
        let Some(mut lost) = lost.filter(|lost| matches!(lost.state, InReview | Unmatched)) else {
            return Ok(Settlement::Finished);
        };
        let lines = current_lines(tx, &lost.lots).await?;
        let held: Vec<_> = lines.iter().filter(|line| is_on_hold(line)).collect();
        if let Some((at, _)) = held.iter().find(|(at, order)| !order.lines[at.line].is_payable()) {
            return Ok(Settlement::PaymentPending(*at));
        }
        lost.state = match lines.first() {
            Some((at, order)) if order.payment_with_hold(&lost.hold).is_some() => Adopted(at.order),
            _ if self.is_returned => Returned,
            Some((at, order)) if self.matches(order, &lost.lots) => {
                self.adopt(tx, *at, &lost).await?;
                Adopted(at.order)
            }
            _ => Unmatched,
        };
        tx.put(&name, &lost).await?;
        if lost.state == Returned {
            for line in &held {
                update_hold(tx, line).await?;
            }
        }
        Ok(match lost.state {
            Unmatched if !held.is_empty() => Settlement::OnHold,
            _ => Settlement::Finished,
        })
    }
}

/// Finds the order of a successful charge, for reconciliation.
#[derive(Serialize, Deserialize)]
pub struct LocateCharge(pub PaymentRef);

/// What a seller's partition knows of one of the processor's charges.
#[derive(PartialEq, Eq, Serialize, Deserialize)]
pub struct LocatedCharge {
    /// The order that has adopted the charge, or else the one that it was made for.
    pub order: Option<Order>,
    /// Its record, if it is a lost charge.
    pub lost: Option<LostCharge>,
    /// The number of an order that the charge keeps on hold.
    pub held_order: Option<String>,
}

#[erased::boxed]
impl Operation for LocateCharge {
    const NAME: &'static str = "restore.locate_charge";
    const IS_READ_ONLY: bool = true;
    type Output = LocatedCharge;

    fn partition(&self) -> &Id {
        &self.0.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<LocatedCharge> {
        let lost = tx.get::<LostCharge>(&name_of(&self.0)).await?;
        let order = match lost.as_ref().map(|lost| lost.state) {
            Some(LostChargeState::Adopted(order)) => order,
            _ => self.0.order,
        };
        let lots = lost.as_ref().map_or(&[][..], |lost| &lost.lots);
        let held = current_lines(tx, lots).await?.into_iter().find(is_on_hold);
        Ok(LocatedCharge {
            order: tx.get::<Order>(&sortable(order)).await?,
            held_order: held.map(|(at, order)| order_number(&order.lines[at.line].auction, order.lines[at.line].offer)),
            lost,
        })
    }
}
