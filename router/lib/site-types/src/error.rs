//! The errors of operations on the shards' records. The edge turns each into an HTTP problem.
//!
//! They are serializable, because an operation runs at its shard's leader.

use crate::ids::ShowId;
use auction::Reason;
use serde::{Deserialize, Serialize};
use std::ops::RangeInclusive;

/// The result of an operation.
pub type Result<T> = std::result::Result<T, Error>;

/// Why an operation failed. The texts are for the caller, and never quote personal data.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Error {
    /// The object does not exist, or the caller may not know of it.
    #[error("{0}")]
    NotFound(String),
    /// The auction has no order, or the caller is not a party to it.
    #[error("the auction has no order")]
    NotSold,
    /// The payment provider declined the payment.
    #[error("the payment was declined")]
    Declined,
    /// The action needs a lot that the buyer is paying for on the card processor's page.
    #[error("the buyer has a payment page open")]
    PaymentPageOpen,
    /// The caller may not do this.
    #[error("{0}")]
    Forbidden(String),
    /// The object's state does not allow the action.
    #[error("{0}")]
    WrongState(String),
    /// The request rests on a value that has since changed.
    #[error("{0}")]
    Stale(String),
    /// A field of the request is invalid.
    #[error("{field}: {why}")]
    Invalid {
        /// The field's path in the request.
        field: String,
        /// What is wrong with it.
        why: String,
        /// The bound that its value or length violates.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        bound: Option<Bound>,
    },
    /// A quota or a size limit would be exceeded.
    #[error("{0}")]
    Limit(String),
    /// A refusal for the `auction::Reason` of this number.
    #[error("refused with reason {0}")]
    Rejected(u16),
    /// A rule of shows forbids the request.
    #[error(transparent)]
    Show(#[from] ShowRefusal),
    /// A record of this kind was written by a newer release, and rewriting it would lose data.
    #[error("a {0} record has a newer format than this node supports; finish the upgrade")]
    NewerFormat(String),
    /// A stored record of this kind cannot be decoded.
    #[error("a {0} record cannot be decoded")]
    Corrupt(String),
    /// The change would not conserve money, which is a bug. Nothing was committed.
    #[error("the change was refused, because it would not conserve money ({0}); report this as a bug")]
    Unbalanced(String),
    /// A write got no response in time. It may still take effect.
    #[error("the request timed out")]
    Timeout,
    /// The disk of a shard's leader is full.
    #[error("the disk of a shard's leader is full")]
    DiskFull,
    /// A shard or a service cannot be used at the moment.
    #[error("{0}")]
    Unavailable(String),
    /// A refusal with the specifics that a client needs to explain it.
    #[error("{error}")]
    Explained {
        /// The refusal, which determines the code and the status.
        error: Box<Error>,
        /// Which rule refused.
        cause: Cause,
        /// The largest value that the rule allows.
        limit: Option<u64>,
    },
    /// The record is not the version that the request names in `If-Match`.
    #[error("the record has changed since it was read")]
    PreconditionFailed,
}

/// One end of a field's range, in the unit of that field.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Bound {
    /// The smallest value or length that is accepted.
    AtLeast(u64),
    /// The largest value or length that is accepted.
    AtMost(u64),
}

impl Bound {
    /// The end of `range` that `value` violates, if any.
    #[must_use]
    pub fn violated(value: u64, range: &RangeInclusive<u64>) -> Option<Bound> {
        match value {
            _ if value < *range.start() => Some(Bound::AtLeast(*range.start())),
            _ if value > *range.end() => Some(Bound::AtMost(*range.end())),
            _ => None,
        }
    }
}

/// Refuses a number that is out of its range.
pub fn check_range(field: &str, value: u64, range: RangeInclusive<u64>) -> Result<()> {
    let why = match Bound::violated(value, &range) {
        None => return Ok(()),
        Some(_) if *range.start() == 0 => format!("must be at most {}", range.end()),
        Some(_) => format!("must be from {} to {}", range.start(), range.end()),
    };
    Err(Error::invalid(field, why).outside(value, range))
}

/// Tells apart refusals that share a problem code and a field. The serialized names are part of the HTTP API.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Cause {
    /// The site cannot advance this refund within the seller's limit.
    RefundLimit,
    /// The seller owes nothing.
    NoDebt,
    /// The debt cannot be paid by card.
    DebtByStaff,
    /// A payout may be in flight.
    PayoutInFlight,
    /// The amount exceeds the payable balance.
    PayoutTooLarge,
    /// An erasure waits for a debt.
    EraseDebt,
    /// An erasure waits for a payout.
    EraseBalance,
    /// An erasure waits for the card payment of a debt.
    ErasePayment,
    /// An erasure waits for payments to settle.
    EraseUnsettled,
    /// The tax at the address cannot be determined.
    TaxUnknown,
    /// The address has another tax than the one that was charged.
    TaxDiffers,
    /// The party has sent as many photos about the order as it may.
    TooManyPhotos,
    /// The remaining WebRTC capacity is reserved for bidders.
    ReservedForBidders,
    /// The bearer token has expired.
    TokenExpired,
    /// An erasure waits until the account no longer leads a live auction.
    EraseLeading,
    /// An operator cannot ban their own account.
    OwnAccount,
}

impl Cause {
    /// Every cause, for the API's description.
    pub const ALL: [Cause; 16] = [
        Cause::RefundLimit,
        Cause::NoDebt,
        Cause::DebtByStaff,
        Cause::PayoutInFlight,
        Cause::PayoutTooLarge,
        Cause::EraseDebt,
        Cause::EraseBalance,
        Cause::ErasePayment,
        Cause::EraseUnsettled,
        Cause::TaxUnknown,
        Cause::TaxDiffers,
        Cause::TooManyPhotos,
        Cause::ReservedForBidders,
        Cause::TokenExpired,
        Cause::EraseLeading,
        Cause::OwnAccount,
    ];
}

/// The refusals that only shows have.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ShowRefusal {
    /// The auction is a lot of this show.
    #[error("the auction is a lot of show {0}")]
    InShow(ShowId),
    /// The show has ended.
    #[error("the show has ended")]
    Ended,
    /// The show has reached a limit on its size.
    #[error("{0}")]
    Full(String),
    /// Another item of the show has this label or number.
    #[error("this show already has a lot {0}")]
    LabelTaken(String),
    /// A lot is starting or live.
    #[error("a lot is running")]
    LotRunning,
    /// No lot is queued.
    #[error("no lot is queued")]
    QueueEmpty,
    /// The seller has reached this quota.
    #[error("a seller may have at most {0} shows that have not ended")]
    TooMany(usize),
}

/// The error for an id that names no show.
#[must_use]
pub fn no_such_show() -> Error {
    Error::NotFound("there is no such show".into())
}

impl Error {
    /// An invalid field.
    pub fn invalid(field: &str, why: impl Into<String>) -> Error {
        Error::Invalid {
            field: field.into(),
            why: why.into(),
            bound: None,
        }
    }

    /// Adds to an invalid field the smallest value or length that is accepted.
    #[must_use]
    pub fn at_least(self, minimum: u64) -> Error {
        self.with_bound(Some(Bound::AtLeast(minimum)))
    }

    /// Adds to an invalid field the largest value or length that is accepted.
    #[must_use]
    pub fn at_most(self, limit: u64) -> Error {
        self.with_bound(Some(Bound::AtMost(limit)))
    }

    /// Adds to an invalid field the end of `range` that its value or length violates, if any.
    #[must_use]
    pub fn outside(self, value: u64, range: RangeInclusive<u64>) -> Error {
        self.with_bound(Bound::violated(value, &range))
    }

    fn with_bound(mut self, violated: Option<Bound>) -> Error {
        if let Error::Invalid { bound, .. } = &mut self {
            *bound = violated;
        }
        self
    }

    /// Names the rule that refused.
    #[must_use]
    pub fn because(self, cause: Cause) -> Error {
        Error::Explained {
            error: Box::new(self),
            cause,
            limit: None,
        }
    }

    /// Names the rule that refused, and the largest value that it allows.
    #[must_use]
    pub fn exceeding(self, cause: Cause, limit: u64) -> Error {
        Error::Explained {
            error: Box::new(self),
            cause,
            limit: Some(limit),
        }
    }

    /// A refusal for a reason that the state machines use too.
    #[must_use]
    pub fn rejected(reason: Reason) -> Error {
        Error::Rejected(reason.number())
    }

    /// Whether the caller lacks the right to the action. Such a caller must not learn whether a tag is current.
    #[must_use]
    pub fn is_denial(&self) -> bool {
        matches!(self, Error::Forbidden(_) | Error::NotFound(_) | Error::NotSold)
    }

    /// Whether the error is temporary, so that the same request may succeed later.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        matches!(self, Error::Timeout | Error::DiskFull | Error::Unavailable(_))
    }
}
