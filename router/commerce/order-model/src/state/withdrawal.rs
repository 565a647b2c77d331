//! A buyer's withdrawal from the sale of one lot, and the lot's way back to the seller.

use super::{is_default, line::Line};
use serde::{Deserialize, Serialize};

/// How far a withdrawal has come. A refund ends the sale and leaves this as it is, so that the return continues if a
/// bank restores the sale. The names are a stored format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReturnStage {
    /// The lot had not shipped, so nothing is returned.
    Canceled,
    /// The buyer must send the lot back.
    Requested,
    /// It is on its way to the seller.
    Shipped,
    /// It has arrived, or should have. The seller must refund or contest it.
    Received,
    /// The line's dispute decides it.
    Contested,
    /// The buyer did not send the lot in time.
    Lapsed,
    /// The buyer keeps the lot after all.
    Retracted,
    /// The sale stands, by an operator's decision or by the site's default.
    Rejected,
    /// The buyer has accepted a partial refund instead.
    Settled,
}

/// A withdrawal from one line.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Withdrawal {
    /// When it was declared.
    pub requested_ms: u64,
    /// How far it has come.
    pub stage: ReturnStage,
    /// When the present deadline began to run.
    pub since_ms: u64,
    /// The carrier of the return.
    #[serde(default, skip_serializing_if = "is_default")]
    pub carrier: String,
    /// Its tracking number. Empty after erasure.
    #[serde(default, skip_serializing_if = "is_default")]
    pub tracking_number: String,
    /// The buyer is not to blame for a cancellation or an unsent return: staff recorded it, or the seller was banned or
    /// had no return address.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_excused: bool,
    /// Its refund is made by hand, and has been reported to staff as overdue.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_escalated: bool,
}

impl Line {
    /// When the buyer's right to withdraw ends. `None` before the delivery, or without that right.
    #[must_use]
    pub fn withdraw_by_ms(&self) -> Option<u64> {
        Some(self.withdrawal_from_ms? + self.terms.returns?.withdrawal_ms)
    }

    /// Its withdrawal, unless that has ended with the sale standing.
    #[must_use]
    pub fn standing_withdrawal(&self) -> Option<&Withdrawal> {
        use ReturnStage::{Lapsed, Rejected, Retracted, Settled};
        let withdrawal = self.withdrawal.as_ref();
        withdrawal.filter(|own| !matches!(own.stage, Lapsed | Retracted | Rejected | Settled))
    }

    /// The stage of its return, while that is unfinished.
    #[must_use]
    pub fn open_return(&self) -> Option<ReturnStage> {
        let stage = self.standing_withdrawal()?.stage;
        self.undisputed_state().is_paid().then_some(stage)
    }

    /// How long after the delivery the right to withdraw holds the seller's earnings.
    pub(crate) fn withdrawal_hold_ms(&self) -> Option<u64> {
        let hold_ms = self.withdraw_by_ms()?.saturating_sub(self.delivered_ms?);
        (!self.terms.returns?.is_seller_trusted).then_some(hold_ms)
    }
}
