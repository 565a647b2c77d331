//! The order model: `(order, actor, action) -> (order, events, ledger postings, effects)`. No I/O and no clock.
//!
//! ```text
//!   awaiting_checkout -> awaiting_payment -> payment_reported -> paid -> shipped -> delivered
//!           |                   |                                  |        |
//!           '--> canceled <-----'                                  '--------'--> refund_due -> refunded
//!
//!   disputed: entered from paid, shipped, delivered or canceled; left for the same state or for refund_due
//! ```
//!
//! `rules` change the order and name the event. Refunds, reversals, postings and effects are derived afterwards, so no
//! rule can forget them. A change that does not conserve money is refused.

mod action;
mod apply;
mod draft;
mod fault;
mod money;
pub mod pricing;
mod records;
mod rules;
mod state;
mod transition;

pub use action::{
    Action, ActionName, Actor, Authorization, Effect, Event, EventKind, FundingAction, PaymentMode, RestoreAction,
    ReturnStep, Role, TaxAction,
};
pub use apply::{Request, add_line, apply, available_actions, import};
pub use commerce_types::address::Address;
pub use fault::{Fault, Incident};
pub use money::{BookedAmounts, DebtPaymentTotals, Flow, Receipt, batches, exposure, ledger, outlook};
pub use records::FINANCIAL_RECORD;
pub use rules::checkout::Quote;
pub use rules::tax::TaxBasis;
pub use state::{
    Attempt, CancelReason, Charge, Deadline, Deadlines, DisputeOpener, EarlierCharge, Earning, EarningTerms, Funding,
    Line, LineIndex, LineState, MAX_LINES, Money, Order, OrderFormat, OutsideRefund, Parcel, ParcelIndex, Payment,
    PaymentIndex, PaymentMethod, PaymentState, PaymentStatus, PayoutState, Progress, ProviderFacts, SaleTerms, Stage,
    Transfer, TransferIndex, TransferKind, TransferStatus,
};
pub use state::{LimitHold, Party, ReturnStage, Withdrawal};
pub use state::{LineTax, QuoteRef, TaxFiling};
pub use transition::Transition;
