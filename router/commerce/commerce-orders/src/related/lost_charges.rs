//! The records of charges that a restore has discarded, which put a new line of the same lot and buyer on hold.
//! `provider` finds and settles them.

use commerce_core::{
    context::Transaction,
    jobs::Job,
    records::{Erasure, Export, RecordKind, Retention},
};
use commerce_types::{
    cards::{ChargedLot, PaymentRef},
    error::{Error, Result},
};
use marketplace::outbox::RESTORE_QUEUE;
use order_model::{EarlierCharge, Line};
use serde::{Deserialize, Serialize};

const FINANCIAL_RECORD: Erasure = Erasure::Keep("a financial record, with ids but no personal data");

/// In the seller's partition, named by [`name_of`] the payment that it was made for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostCharge {
    pub(crate) hold: String,
    pub lots: Vec<ChargedLot>,
    pub state: LostChargeState,
}

/// How far a lost charge has been resolved.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LostChargeState {
    /// A job is about to compare it with a line.
    InReview,
    /// No order matches it.
    Unmatched,
    /// The order with this id has it as a payment.
    Adopted(u64),
    /// The buyer has all of it back.
    Returned,
}

impl RecordKind for LostCharge {
    const KIND: &'static str = "lost_charge";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("a copy of the card processor's record");
    const ERASURE: Erasure = FINANCIAL_RECORD;
    const RETENTION: Retention = Retention::Permanent;
}

/// In the seller's partition, named after an auction.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct LostChargesOfLot {
    pub(crate) payments: Vec<PaymentRef>,
}

impl RecordKind for LostChargesOfLot {
    const KIND: &'static str = "lost_charges_of_lot";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("an index of the lost charges");
    const ERASURE: Erasure = FINANCIAL_RECORD;
    const RETENTION: Retention = Retention::Permanent;
}

/// At most one charge succeeds for a payment in one restore epoch.
pub(crate) fn name_of(payment: &PaymentRef) -> String {
    format!("{}.{}.{}", payment.order, payment.payment, payment.restore_epoch)
}

/// What the lost charges mean for a line. Those that are still unmatched are reviewed again.
pub(crate) async fn earlier_charge(tx: &mut Transaction<'_>, line: &Line) -> Result<Option<EarlierCharge>> {
    if tx.last_restore().await?.is_none() {
        return Ok(None);
    }
    let index = tx.get::<LostChargesOfLot>(line.auction.as_str()).await?;
    let mut found = None;
    for payment in index.unwrap_or_default().payments {
        let is_for_line = |lot: &ChargedLot| (&lot.auction, &lot.buyer) == (&line.auction, &line.buyer);
        let lost = tx.get::<LostCharge>(&name_of(&payment)).await?;
        let Some(mut lost) = lost.filter(|lost| lost.lots.iter().any(is_for_line)) else {
            continue;
        };
        match lost.state {
            LostChargeState::Adopted(_) => {}
            LostChargeState::Returned => found = found.or(Some(EarlierCharge::Returned)),
            LostChargeState::InReview | LostChargeState::Unmatched => {
                (found, lost.state) = (Some(EarlierCharge::Unsettled), LostChargeState::InReview);
                tx.put(&name_of(&payment), &lost).await?;
                tx.schedule(&ReviewLostCharge(payment))?;
            }
        }
    }
    Ok(found)
}

pub(crate) fn scan_pending() -> Error {
    Error::Unavailable("the card payments made after the restore point are still being looked up".into())
}

/// Reads a lost charge at the processor, and settles it. It stays scheduled while the charge keeps a line on hold.
#[derive(Serialize, Deserialize)]
pub(crate) struct ReviewLostCharge(pub(crate) PaymentRef);

impl Job for ReviewLostCharge {
    const TYPE: &'static str = "restore.review_lost_charge";

    fn queue(&self) -> String {
        RESTORE_QUEUE.into()
    }

    fn key(&self) -> String {
        name_of(&self.0)
    }
}
