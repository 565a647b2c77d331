//! A transfer: one movement of the money that the payment provider holds for a line.

use super::{
    amount::Money,
    index::{LineIndex, TransferIndex, indexed_by},
    is_default,
};
use serde::{Deserialize, Serialize};

/// What a transfer does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TransferKind {
    /// Pays part of a hold to the seller.
    Payout,
    /// Returns part of a hold to the buyer.
    Refund,
    /// Takes part of a payout back from the seller.
    Reversal,
    /// Releases a hold that an older release may have made without recording it.
    Void,
    /// Credits part of a hold to the seller's balance instead of paying it out. It needs no call.
    Repayment,
}

/// A transfer's progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StatusJson", into = "StatusJson")]
pub enum TransferStatus {
    /// The provider must be called.
    Pending,
    /// The provider has refused it, and is called again later.
    Refused,
    /// Only an operator retries it: a refund that has failed at the bank, or a reversal that was refused.
    Failed,
    /// The provider has made it.
    Done,
    /// An operator has made it outside the provider.
    ByHand,
    /// It is no longer needed. For a refund: a chargeback or an outside refund has returned that money.
    Skipped,
    /// Other transfers have taken its place.
    Replaced,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct StatusJson {
    is_done: bool,
    #[serde(skip_serializing_if = "is_default")]
    is_refused: bool,
    #[serde(skip_serializing_if = "is_default")]
    is_skipped: bool,
    #[serde(skip_serializing_if = "is_default")]
    is_given_up: bool,
}

impl From<StatusJson> for TransferStatus {
    fn from(json: StatusJson) -> TransferStatus {
        match (json.is_done, json.is_skipped, json.is_refused, json.is_given_up) {
            (false, _, _, true) => TransferStatus::Failed,
            (false, _, true, false) => TransferStatus::Refused,
            (false, _, false, false) => TransferStatus::Pending,
            (true, false, _, _) => TransferStatus::Done,
            (true, true, _, true) => TransferStatus::Replaced,
            (true, true, true, false) => TransferStatus::ByHand,
            (true, true, false, false) => TransferStatus::Skipped,
        }
    }
}

impl From<TransferStatus> for StatusJson {
    fn from(status: TransferStatus) -> StatusJson {
        use TransferStatus::{ByHand, Failed, Refused, Replaced, Skipped};
        StatusJson {
            is_done: !status.is_unfinished(),
            is_refused: matches!(status, Refused | Failed | ByHand),
            is_skipped: matches!(status, ByHand | Skipped | Replaced),
            is_given_up: matches!(status, Failed | Replaced),
        }
    }
}

impl TransferStatus {
    /// Whether a job calls the provider for it.
    #[must_use]
    pub fn is_active(self) -> bool {
        matches!(self, TransferStatus::Pending | TransferStatus::Refused)
    }

    /// Whether its money has yet to move.
    #[must_use]
    pub fn is_unfinished(self) -> bool {
        self.is_active() || self == TransferStatus::Failed
    }

    /// The status's name in the API.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            TransferStatus::Pending => "pending",
            TransferStatus::Refused => "refused",
            TransferStatus::Failed => "failed",
            TransferStatus::Done => "done",
            TransferStatus::ByHand => "by_hand",
            TransferStatus::Skipped => "skipped",
            TransferStatus::Replaced => "replaced",
        }
    }
}

/// One movement of a line's money.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transfer {
    /// What it does.
    pub kind: TransferKind,
    /// Its line.
    pub line: LineIndex,
    /// The provider's id of the hold. For a void, the idempotency key of the authorization.
    pub hold: String,
    /// The amount that leaves the hold, or that a reversal returns to it.
    pub amount: Money,
    /// The operator's part of a payout or a reversal.
    pub commission: Money,
    /// Its progress.
    #[serde(flatten)]
    pub status: TransferStatus,
    /// The seller's account at the card processor, for a payout.
    #[serde(default, skip_serializing_if = "is_default")]
    pub destination: String,
    /// The provider's id of it, once it is made.
    #[serde(default, skip_serializing_if = "is_default")]
    pub reference: String,
    /// When it was requested or retried. `None` in the first format.
    #[serde(default, skip_serializing_if = "is_default")]
    pub requested_ms: Option<u64>,
    /// How often the provider has refused it. Each retry has a new idempotency key.
    #[serde(default, skip_serializing_if = "is_default")]
    pub refusals: u32,
    /// The provider's reason for the last refusal.
    #[serde(default, skip_serializing_if = "is_default")]
    pub refusal_reason: String,
    /// Set while the provider has accepted a refund and has yet to finish it: why it waits, or empty.
    #[serde(default, skip_serializing_if = "is_default")]
    pub pending_reason: Option<String>,
}

indexed_by!(Transfer, TransferIndex);

impl Transfer {
    /// A transfer that has not been made.
    #[must_use]
    pub fn new(kind: TransferKind, line: LineIndex, hold: &str, amount: Money) -> Transfer {
        Transfer {
            kind,
            line,
            hold: hold.into(),
            amount,
            commission: Money::ZERO,
            status: TransferStatus::Pending,
            destination: String::new(),
            reference: String::new(),
            requested_ms: None,
            refusals: 0,
            refusal_reason: String::new(),
            pending_reason: None,
        }
    }

    /// Whether the provider has accepted it, and will report its end.
    #[must_use]
    pub fn is_accepted(&self) -> bool {
        self.pending_reason.is_some()
    }

    /// What the seller or the buyer gains or loses.
    #[must_use]
    pub fn net(&self) -> Money {
        self.amount - self.commission
    }
}
