//! Withdrawals and returns, as an order shows them. They add no value to its `state`, which released clients parse.

use commerce::orders::{
    OrderView,
    model::{Line, LineIndex, Order, ReturnStage, Role},
};
use serde::Serialize;
use utoipa::ToSchema;

/// How far a withdrawal has come. `canceled` (before shipping) and `accepted` have ended the sale, and the order's
/// `state` follows the refund. The sale stands after `lapsed` (the lot was not sent in time), `retracted` (the buyer
/// keeps it), `rejected` (by staff) and `settled` (the buyer has accepted a partial refund).
///
/// An unsent return becomes `contested` instead of `lapsed` if staff recorded it, or if its seller was banned or had no
/// return address. It is never refunded by default: it lapses at the next deadline, and its dispute stays open. A buyer
/// cannot withdraw the dispute of a contested return. A chargeback suspends the deadline, and replaces the refund if it
/// is lost.
#[derive(Clone, Copy, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum WithdrawalStage {
    Canceled,
    Requested,
    Shipped,
    Received,
    Contested,
    Accepted,
    Lapsed,
    Retracted,
    Rejected,
    Settled,
}

/// The buyer's latest withdrawal from a lot, and its return.
#[derive(Serialize, ToSchema)]
pub(crate) struct OrderWithdrawal {
    stage: WithdrawalStage,
    /// When the site received it.
    requested_ms: u64,
    /// The deadline of this stage, or of a refund that is made by hand.
    #[serde(skip_serializing_if = "Option::is_none")]
    due_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    carrier: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) tracking_number: Option<String>,
}

/// A lot that the caller can withdraw from.
#[derive(Serialize, ToSchema)]
pub(crate) struct WithdrawableLot {
    auction: String,
    title: String,
    /// Its refund if the buyer keeps the other lots.
    refund: u64,
}

/// What a withdrawal from the lots of a parcel would refund. For the buyer and operators, while one is possible.
///
/// The parcel's base fee moves to a lot that the buyer keeps. It moves only between paid lots whose money the seller
/// has not yet earned, never from a partly refunded one, and not while a refund is offered or staff or a bank must
/// decide. Otherwise each lot is refunded what it was charged. If the fee is refunded, the parcel's unpaid lots return
/// to checkout. The seller's processing fee is not returned.
#[derive(Serialize, ToSchema)]
pub(crate) struct WithdrawalQuote {
    lots: Vec<WithdrawableLot>,
    /// The refund for all of `lots`. It includes the parcel's base fee if the buyer keeps nothing.
    refund: u64,
    /// Whether cancelling a win before it ships can earn a strike.
    strikes_cancellations: bool,
}

pub(crate) fn stage(line: &Line) -> Option<WithdrawalStage> {
    Some(match line.withdrawal.as_ref()?.stage {
        ReturnStage::Canceled => WithdrawalStage::Canceled,
        ReturnStage::Lapsed => WithdrawalStage::Lapsed,
        ReturnStage::Retracted => WithdrawalStage::Retracted,
        ReturnStage::Rejected => WithdrawalStage::Rejected,
        ReturnStage::Settled => WithdrawalStage::Settled,
        _ if line.open_return().is_none() => WithdrawalStage::Accepted,
        ReturnStage::Requested => WithdrawalStage::Requested,
        ReturnStage::Shipped => WithdrawalStage::Shipped,
        ReturnStage::Received => WithdrawalStage::Received,
        ReturnStage::Contested => WithdrawalStage::Contested,
    })
}

pub(crate) fn withdrawal(order: &Order, at: LineIndex) -> Option<OrderWithdrawal> {
    let line = &order.lines[at];
    let own = line.withdrawal.as_ref()?;
    let shown = |text: &str| (!text.is_empty()).then(|| text.to_owned());
    Some(OrderWithdrawal {
        stage: stage(line)?,
        requested_ms: own.requested_ms,
        due_ms: order.return_due_ms(at),
        carrier: shown(&own.carrier),
        tracking_number: shown(&own.tracking_number),
    })
}

pub(crate) fn quote(view: &OrderView, now_ms: u64) -> Option<WithdrawalQuote> {
    let order = &view.order;
    let role = view.actor.role;
    let mut lines = order.parcel_lines(view.line, |line| role != Role::Seller && line.terms.returns.is_some());
    lines.retain(|at| order.check_withdrawable(*at, role, now_ms).is_ok());
    let lot = |at: &LineIndex| WithdrawableLot {
        auction: String::from(&order.lines[*at].auction),
        title: order.lines[*at].title.clone(),
        refund: order.withdrawal_refund(&[*at]).get(),
    };
    let mut terms = lines.iter().filter_map(|at| order.lines[*at].terms.returns);
    (!lines.is_empty()).then(|| WithdrawalQuote {
        lots: lines.iter().map(lot).collect(),
        refund: order.withdrawal_refund(&lines).get(),
        strikes_cancellations: terms.any(|terms| terms.strikes_cancellations),
    })
}
