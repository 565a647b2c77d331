//! The inputs and outputs of the order model: who acts, what they do, and what follows.

mod event;
mod name;

pub use event::{Effect, Event, EventKind};
pub use name::ActionName;

use crate::state::{CancelReason, EarlierCharge, Money, Party, PaymentIndex, TaxFiling, TransferIndex};
use auction::{AuctionId, Id};
use commerce_types::{
    activity::ChargeActivity,
    address::Address,
    cards::{ChargeOutcome, ChargeSource, ChargedLot, PreparedCharge},
    ids::system_actor,
    tax::TaxQuote,
};
use serde::{Deserialize, Serialize};

/// An actor's relation to an order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// The buyer, or the account that has claimed the buyer.
    Buyer,
    /// The seller.
    Seller,
    /// An operator who is neither.
    Operator,
    /// A job.
    System,
}

/// Who takes an action.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Actor {
    /// The user.
    pub id: Id,
    /// The user's relation to the order.
    pub role: Role,
}

impl Actor {
    /// The actor of jobs.
    #[must_use]
    pub fn system() -> Actor {
        Actor {
            id: system_actor().id,
            role: Role::System,
        }
    }
}

/// How buyers pay on a site.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PaymentMode {
    /// The buyer pays the seller, who confirms it.
    Direct,
    /// A payment provider holds the money until delivery.
    Provider,
}

/// The provider's response to an authorization.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Authorization {
    /// It holds the money under this id.
    Held(String),
    /// It declined the payment.
    Declined,
}

/// An action on one line, and on the lines that share its parcel or payment where the description says so.
///
/// An `amount` is the amount due that the person saw. The action fails if it differs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// Puts the line and these other lots in one parcel, and fixes their shipping fees.
    Checkout {
        /// Where the parcel goes.
        address: Address,
        /// The other lots.
        lots: Vec<AuctionId>,
        /// The quoted total of the unpaid lots.
        total: Option<u64>,
        /// The buyer's name, if the buyer is a guest.
        guest_name: String,
    },
    /// Changes the address of a paid parcel that has not shipped.
    CorrectAddress {
        /// The new address.
        address: Address,
    },
    /// Pays the parcel's unpaid lots through the provider.
    Pay {
        /// The provider's id of the payment method.
        method: String,
        /// The amount that the buyer saw.
        amount: Option<u64>,
    },
    /// Pays the parcel's unpaid lots through the card processor.
    Charge {
        /// How they are paid.
        source: ChargeSource,
        /// The amount that the buyer saw.
        amount: Option<u64>,
    },
    /// Pays or reports a payment, even before checkout. Only an edge of the previous release sends it.
    PayWithoutCheckout {
        /// The provider's id of the payment method.
        method: String,
    },
    /// Reports a direct payment for the parcel's unpaid lots.
    ReportPayment {
        /// Helps the seller to find the payment.
        note: String,
        /// The amount that the buyer saw.
        amount: Option<u64>,
    },
    /// Confirms a direct payment: the reported one, or else one for the parcel's unpaid lots.
    ConfirmPayment {
        /// The amount that the seller saw.
        amount: Option<u64>,
    },
    /// Records a payment that the operator's own system has received.
    MarkPaid {
        /// Its id in that system.
        reference: String,
        /// The amount received.
        amount: Option<u64>,
    },
    /// The reported payment has not arrived.
    RejectPayment,
    /// Ships paid lots of the parcel, or corrects the tracking of a parcel that has shipped.
    Ship {
        /// The carrier.
        carrier: String,
        /// The tracking number.
        tracking_number: String,
        /// The other lots in the box. `None` means all paid lots of the parcel.
        lots: Option<Vec<AuctionId>>,
    },
    /// The parcel has arrived.
    ConfirmDelivery,
    /// This lot has been handed over, with or without shipping. Only an edge of the previous release sends it.
    Settle,
    /// Ends the sale of this lot: as `Decline` if it is unpaid, and otherwise as `Refund`. A buyer can end a paid sale
    /// only if it was not shipped in time.
    Cancel,
    /// The buyer ends an unpaid sale. Only an edge of the previous release sends it.
    Decline,
    /// Ends an unpaid sale whose deadline has passed.
    EndOverdue,
    /// Ends a sale whose payment the seller has, or accepts as reported. Only an edge of the previous release sends it.
    Refund,
    /// As `Refund`, but also after the delivery.
    RefundInFull,
    /// Returns part of the money for this lot. Unlike other actions, repeating it does it again.
    RefundPart {
        /// How much.
        amount: u64,
    },
    /// The buyer has been refunded outside the payment provider.
    ConfirmRefund,
    /// The operator pays for a refund that could not be recovered from the seller, who then owes that money.
    AdvanceRefund,
    /// The operator has paid the seller outside the payment provider.
    ConfirmPayout,
    /// Calls the provider again for this lot's refused and failed transfers.
    RetryTransfers,
    /// Moves the payment deadline.
    SetDeadline {
        /// The payment period, starting now.
        for_ms: u64,
    },
    /// Asks an operator to decide.
    OpenDispute,
    /// Ends a dispute. The buyer can only withdraw it.
    ResolveDispute {
        /// Whether the buyer is refunded.
        refund: bool,
    },
    /// As `Cancel`, for an unshipped lot that its seller cannot ship. The caller has established that.
    Abandon,
    /// The seller offers a partial refund to settle a dispute.
    OfferRefund {
        /// How much.
        amount: u64,
    },
    /// The buyer takes the offered refund, which ends the dispute.
    AcceptRefund {
        /// The offer that the buyer saw.
        amount: Option<u64>,
    },
    /// The buyer declines the offered refund.
    DeclineRefund,
    /// Withdraws from the sale of this lot, or advances its return.
    Return {
        /// What happens.
        step: ReturnStep,
        /// The other lots of the parcel that it happens to.
        lots: Vec<AuctionId>,
    },
    /// An operator lets the payout go ahead during a bank's inquiry.
    ReleasePayout,
    /// Stores the provider's response.
    FinishAuthorization {
        /// The payment.
        payment: PaymentIndex,
        /// The response.
        result: Authorization,
    },
    /// Checks out a lot that has just been won with the buyer's saved address, and starts its charge.
    CheckOutWin {
        /// The saved address.
        address: Address,
        /// The saved card.
        source: Option<ChargeSource>,
    },
    /// Stores the object that the card processor has created for a payment.
    StorePreparedCharge {
        /// The payment.
        payment: PaymentIndex,
        /// The object.
        prepared: PreparedCharge,
    },
    /// Withdraws a charge that has not been prepared, because it would exceed an exposure limit.
    HoldCharge {
        /// The payment.
        payment: PaymentIndex,
        /// Whose limit.
        party: Party,
    },
    /// The limit has room now, so the line and those that are paid with it can be charged.
    ReleaseCharge {
        /// The new payment period.
        period_ms: u64,
        /// The buyer's saved card.
        source: Option<ChargeSource>,
    },
    /// Stores the outcome of a card payment.
    FinishCharge {
        /// The payment.
        payment: PaymentIndex,
        /// The object that has this outcome. `None` if the payment fails before it has one.
        prepared: Option<PreparedCharge>,
        /// The outcome.
        outcome: ChargeOutcome,
    },
    /// Makes the order agree with what the card processor has recorded for a payment.
    RecordActivity {
        /// The payment.
        payment: PaymentIndex,
        /// `ProviderFacts::revision` from before the processor was read. If it has changed, the read may be outdated,
        /// and is ignored.
        revision: u32,
        /// What the processor has recorded.
        activity: ChargeActivity,
    },
    /// Requests the payouts that are due.
    ReleasePayouts {
        /// The seller's account at the card processor. Empty for another provider.
        destination: String,
        /// What the seller owes, which the payouts repay first.
        #[serde(default)]
        debt: Money,
    },
    /// Takes back a requested payout that the provider has not made, so that it waits again.
    WithdrawPayout {
        /// The transfer.
        transfer: TransferIndex,
    },
    /// The provider has refused a transfer.
    RecordRefusal {
        /// The transfer.
        transfer: TransferIndex,
        /// The number of its refusals before this one.
        #[serde(default)]
        attempt: u32,
        /// The provider's reason.
        #[serde(default)]
        reason: String,
    },
    /// The provider has accepted a refund, and will report its end.
    RecordPendingRefund {
        /// The refund.
        transfer: TransferIndex,
        /// The number of its refusals before this call.
        attempt: u32,
        /// Why it waits, or empty.
        reason: String,
    },
    /// The provider has made a transfer.
    FinishTransfer {
        /// The transfer.
        transfer: TransferIndex,
        /// The provider's id of it.
        #[serde(default)]
        reference: String,
    },
    /// The seller has no debt, so the refunds that wait for the seller's money can be made.
    FundRefunds,
    /// Changes how long refunds wait for the seller's money.
    Funding(FundingAction),
    /// Stores a response of the tax port.
    Tax(TaxAction),
    /// The payouts of the seller's balance have covered this line.
    MarkPaidOut,
    /// The seller can receive payouts now, so the lines that have waited for that can be charged.
    ResumePayment {
        /// The new payment period.
        period_ms: u64,
        /// The buyer's saved card.
        source: Option<ChargeSource>,
    },
    /// The platform cannot take this line's payment, so its buyer earns no strike.
    Excuse,
    /// Changes nothing but the order's format.
    Upgrade,
    /// Advances every line whose deadline has passed.
    Expire,
    /// Cancels every unpaid line.
    CancelUnpaid {
        /// Why.
        reason: CancelReason,
    },
    /// The lot has a newer offer.
    MarkReplaced,
    /// The close that created this line is no longer part of the auction's history.
    Supersede,
    /// Takes account of what happened before a restore.
    AfterRestore(RestoreAction),
    /// Erases addresses, notes, tracking numbers and a guest's name.
    ErasePersonalData {
        /// Wait until the lots that are paid, or reported as paid, have shipped.
        is_deferrable: bool,
    },
}

/// A step of a withdrawal. A seller contests a return with `Action::OpenDispute`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReturnStep {
    /// Cancels a paid lot that has not shipped, or starts the return of one that has. An operator records a withdrawal
    /// that was declared in another way, even after the period.
    Withdraw {
        /// The caller has established that the seller cannot ship the lot, or has named no address to return it to.
        is_excused: bool,
    },
    /// The buyer has sent the lot back, or corrects the tracking.
    Ship {
        /// The carrier.
        carrier: String,
        /// The tracking number.
        tracking_number: String,
    },
    /// The return has arrived.
    Receive,
    /// Refunds the lot, whether or not it has arrived.
    Accept,
    /// The buyer keeps a lot that they have not sent, or an operator rejects the return.
    Close,
}

/// What a job does to the refunds that need the seller's money.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FundingAction {
    /// Gives each line with a new refund this deadline, and removes those of the finished refunds.
    SetDeadlines {
        /// Unix time.
        due_ms: u64,
    },
    /// The seller's balance or the site pays for the line's refunds.
    Fund,
    /// A reversal begins. The line's refunds wait even after it, because it may overdraw the seller's account.
    Withhold,
    /// That reversal has not overdrawn the account.
    Release,
}

/// A response of the tax port. One for a basis that the order no longer has is ignored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TaxAction {
    /// Gives the lines their tax, and starts the charge that has waited for it.
    StoreQuote {
        /// `TaxBasis::hash`.
        basis: String,
        /// The tax.
        quote: TaxQuote,
        /// The buyer's saved card.
        source: Option<ChargeSource>,
    },
    /// The tax for the lines' address cannot be determined.
    RefuseAddress {
        /// `TaxBasis::hash`.
        basis: String,
        /// The address may be right, and missing from the site's rates.
        #[serde(default)]
        is_excused: bool,
    },
    /// Remembers the ids of the service's entries for a payment.
    NoteEntries {
        /// The payment.
        payment: PaymentIndex,
        /// Its quote and all of its entries.
        filing: TaxFiling,
    },
}

/// What a job does to a line because of a restore.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RestoreAction {
    /// Records that the buyer of an unpaid line has been charged for it before.
    Hold(EarlierCharge),
    /// Records an earlier charge as the payment of its lots.
    Adopt {
        /// The processor's id of the charge.
        hold: String,
        /// What it paid for.
        lots: Vec<ChargedLot>,
    },
    /// The auction has closed again with the same buyer and price, so the line stands.
    KeepSale {
        /// The new closing hash.
        closing_hash: String,
    },
}
