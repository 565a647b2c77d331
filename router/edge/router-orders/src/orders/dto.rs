//! The bodies of the order API. They are separate from the stored types, so that either can change alone.

mod bill;
pub(super) mod tax;

pub(super) use bill::{ChargedCard, ParcelBill};

use crate::address::ShippingAddress;
use crate::payout_wait::PayoutWait;
use crate::returns::{OrderWithdrawal, WithdrawalQuote, WithdrawalStage};
use auction::{AuctionId, Id};
use commerce::{
    orders::{
        OrderRef,
        model::{ActionName, BookedAmounts, CancelReason, LineState, Role, TransferKind},
    },
    ports::cards::{Chargeback, DeclineReason},
};
use router_core::{http::problem::Problem, seller_identity::SaleIdentity};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

/// An order's progress in a summary. A refund counts as `canceled`, and a dispute changes nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum OrderStatus {
    AwaitingCheckout,
    AwaitingPayment,
    PaymentReported,
    Paid,
    Shipped,
    Delivered,
    Canceled,
}

impl From<LineState> for OrderStatus {
    fn from(state: LineState) -> OrderStatus {
        match state {
            LineState::AwaitingCheckout => Self::AwaitingCheckout,
            LineState::AwaitingPayment => Self::AwaitingPayment,
            LineState::PaymentReported => Self::PaymentReported,
            LineState::Paid => Self::Paid,
            LineState::Shipped => Self::Shipped,
            LineState::Delivered => Self::Delivered,
            LineState::Canceled | LineState::RefundDue | LineState::Refunded | LineState::Disputed => Self::Canceled,
        }
    }
}

/// Defines an enum of the API with the same variants as one of `commerce`.
macro_rules! mirror_enum {
    ($(#[$meta:meta])* $name:ident from $source:ident { $($variant:ident),* $(,)? }) => {
        $(#[$meta])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
        #[serde(rename_all = "snake_case")]
        pub(crate) enum $name { $($variant),* }

        impl From<$source> for $name {
            fn from(value: $source) -> $name {
                match value { $($source::$variant => $name::$variant),* }
            }
        }
    };
}

mirror_enum! {
    /// An order's state.
    OrderState from LineState {
        AwaitingCheckout, AwaitingPayment, PaymentReported, Paid, Shipped, Delivered, Canceled, RefundDue, Refunded,
        Disputed,
    }
}

mirror_enum! {
    /// Who or what ended a sale. `superseded`: the auction closed differently after a restore.
    OrderCancelReason from CancelReason {
        Buyer, Seller, Operator, Expired, SellerUnavailable, Superseded, Chargeback, NotShipped,
    }
}

mirror_enum! {
    /// Why a card payment failed. `abandoned`: its payment page was closed.
    ChargeFailure from DeclineReason { Declined, AuthenticationRequired, Abandoned }
}

mirror_enum! {
    /// The state of a dispute that the buyer has opened with their bank. `lost`: the bank has returned the money.
    ///
    /// A bank can change `lost` to `won`. The lot then returns to its earlier state, and the history has
    /// `sale_restored`. A refund that had been granted is still made, and a lot that was offered to another bidder
    /// meanwhile is disputed.
    ChargebackStatus from Chargeback { Open, Won, Lost }
}

/// The progress of a card payment.
#[derive(Clone, Copy, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ChargeStatus {
    Pending,
    PageOpen,
    Failed,
}

/// The current or last card payment for an unpaid order.
#[derive(Serialize, ToSchema)]
pub(crate) struct OrderCharge {
    pub(super) status: ChargeStatus,
    /// The open payment page. Only for the buyer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) url: Option<String>,
    /// Why the last attempt failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) reason: Option<ChargeFailure>,
}

/// The progress of a payout. `needs_account`: the seller must finish their payout account. `held`: see `hold`.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum PayoutStatus {
    AwaitingDelivery,
    Scheduled,
    NeedsAccount,
    Held,
    Processing,
    Paid,
}

/// What the seller gets from the payment provider for a lot.
///
/// A lot that opened with a `payout_schedule` is paid from the seller's balance. It counts as paid out once paid
/// batches cover its earnings less its reserve, or a debt has taken them, and stays so if a batch fails afterwards. Any
/// other lot has a payout of its own, which only its `transfers` list, and which a refund reverses.
#[derive(Serialize, ToSchema)]
pub(crate) struct OrderPayout {
    pub(super) status: PayoutStatus,
    /// The total, less partial refunds, the commission and the processing fee.
    pub(super) amount: u64,
    /// The part of `amount` that has repaid the seller's debt instead.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) debt_repaid: Option<u64>,
    /// Why it is held.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) hold: Option<PayoutHold>,
    /// Why it has not been sent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) wait: Option<PayoutWait>,
    /// The part of `amount` that goes to the rolling reserve. Absent once it is released.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) reserve: Option<u64>,
    /// When that part is released. Absent until the lot is credited to the seller's balance.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) reserve_until_ms: Option<u64>,
    /// When a scheduled payout is made, or becomes available for the next batch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) due_ms: Option<u64>,
}

/// Why a payout is held. `unconfirmed`: the seller has settled a lot without shipping it, and the buyer or an operator
/// must confirm the delivery. `refused`: the provider has refused it. Later releases may add values.
#[derive(Clone, Copy, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum PayoutHold {
    Dispute,
    Banned,
    Staff,
    Unconfirmed,
    Refused,
}

/// Why an unpaid order should not be paid now. `seller_account`: the seller cannot receive payouts yet, and the buyer
/// is not charged until they can. `earlier_charge`: the buyer paid for this lot before a restore.
/// `seller_limit` and `buyer_limit`: the charge would exceed that party's exposure limit, and waits for a review.
///
/// During `buyer_limit`, the buyer cannot bid on lots with a bidder level, and cancelling the win earns the usual
/// strike.
#[derive(Clone, Copy, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum PaymentHold {
    SellerAccount,
    EarlierCharge,
    SellerLimit,
    BuyerLimit,
}

/// One movement of the money that the payment provider holds for a lot.
#[derive(Serialize, ToSchema)]
pub(crate) struct OrderTransfer {
    /// `payout`, `refund`, `reversal` (of a payout), `repayment` (of the seller's debt) or `void`.
    #[schema(value_type = String)]
    pub(super) kind: TransferKind,
    /// `pending`, `needs_funds` (a refund that waits for the seller's money), `refused` (it is retried), `failed` (only
    /// an operator retries it), `done`, `by_hand`, `skipped` or `replaced`. Later releases may add values.
    pub(super) status: &'static str,
    /// What the seller or the buyer gains or loses.
    pub(super) amount: u64,
    /// When it was requested or last retried.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) requested_ms: Option<u64>,
    /// The provider's id of it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) reference: Option<String>,
    /// `true` for a `pending` refund that the provider has accepted. It usually waits for the operator's balance.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) is_accepted: Option<bool>,
    /// The provider's reason for its last refusal, or for the wait of an accepted refund. Only for operators.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) reason: Option<String>,
}

/// An order's deadlines, and where its money is.
#[derive(Default, Serialize, ToSchema)]
pub(crate) struct OrderProgress {
    /// For a paid lot: when the buyer may cancel it, unless it has shipped.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) ship_by_ms: Option<u64>,
    /// For a shipped lot: when it counts as delivered.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) completes_ms: Option<u64>,
    /// The days after the delivery in which the buyer can withdraw. Absent if the lot was sold without that right.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) withdrawal_days: Option<u64>,
    /// For a delivered lot: when that right ends.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) withdraw_by_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) withdrawal: Option<OrderWithdrawal>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) payment_hold: Option<PaymentHold>,
    /// Who received the payment: `seller`, `provider` or `operator`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) held_by: Option<&'static str>,
    /// The provider's id of the charge, or the `reference` of `mark-paid`. Only for staff.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) payment_reference: Option<String>,
    /// The provider that took the payment, such as `stripe`. Only for staff.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) payment_provider: Option<String>,
    /// The seller's fee for the payment. For the seller and operators.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) processing_fee: Option<u64>,
    /// The part of the parcel's base fee that nobody has paid, because the lot that carried it was cancelled unpaid.
    /// For the seller and operators.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) unpaid_shipping: Option<u64>,
    /// `true` if the open `chargeback` is only an inquiry, which a refund settles.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) is_inquiry: Option<bool>,
    /// The partial refund that the seller offers, to settle the dispute.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) refund_offer: Option<u64>,
    /// While a refund is unfinished: the Unix time at which it is sent at the latest, whatever the seller's balance.
    /// A lot with a payout of its own has none once its charge is older than the risk window. Its refund then waits for
    /// the payout's reversal, a repayment or an operator.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) refund_by_ms: Option<u64>,
    /// Oldest first. A buyer sees only the refunds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) transfers: Option<Vec<OrderTransfer>>,
}

/// The caller's relation to an order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum OrderRole {
    Buyer,
    Seller,
    Operator,
}

impl From<Role> for OrderRole {
    fn from(role: Role) -> OrderRole {
        match role {
            Role::Buyer => Self::Buyer,
            Role::Seller => Self::Seller,
            Role::Operator | Role::System => Self::Operator,
        }
    }
}

/// `direct`: the buyer pays the seller, who confirms it. `provider`: a payment provider holds the money.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum PaymentMode {
    Direct,
    Provider,
}

/// An action that the caller may take. `offer` is `POST /orders/{id}/offers`, and `checkout` has its own route too.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum AvailableAction {
    Checkout,
    Pay,
    ReportPayment,
    ConfirmPayment,
    RejectPayment,
    Ship,
    ConfirmDelivery,
    Cancel,
    CorrectAddress,
    Refund,
    RefundPart,
    ConfirmRefund,
    OpenDispute,
    ResolveDispute,
    Offer,
    AdvanceRefund,
    ConfirmPayout,
    RetryTransfers,
    OfferRefund,
    AcceptRefund,
    DeclineRefund,
    ReleasePayout,
    Withdraw,
    ShipReturn,
    ReceiveReturn,
    AcceptReturn,
    CloseReturn,
    SetDeadline,
}

impl AvailableAction {
    /// The API's name of an action, or `None` if an order's page never offers it.
    pub(super) fn from_model(name: ActionName) -> Option<AvailableAction> {
        Some(match name {
            ActionName::Checkout => Self::Checkout,
            ActionName::Pay => Self::Pay,
            ActionName::ReportPayment => Self::ReportPayment,
            ActionName::ConfirmPayment => Self::ConfirmPayment,
            ActionName::RejectPayment => Self::RejectPayment,
            ActionName::Ship => Self::Ship,
            ActionName::ConfirmDelivery => Self::ConfirmDelivery,
            ActionName::Cancel => Self::Cancel,
            ActionName::RefundInFull => Self::Refund,
            ActionName::RefundPart => Self::RefundPart,
            ActionName::CorrectAddress => Self::CorrectAddress,
            ActionName::ConfirmRefund => Self::ConfirmRefund,
            ActionName::OpenDispute => Self::OpenDispute,
            ActionName::ResolveDispute => Self::ResolveDispute,
            ActionName::AdvanceRefund => Self::AdvanceRefund,
            ActionName::ConfirmPayout => Self::ConfirmPayout,
            ActionName::RetryTransfers => Self::RetryTransfers,
            ActionName::OfferRefund => Self::OfferRefund,
            ActionName::AcceptRefund => Self::AcceptRefund,
            ActionName::DeclineRefund => Self::DeclineRefund,
            ActionName::ReleasePayout => Self::ReleasePayout,
            ActionName::Withdraw => Self::Withdraw,
            ActionName::ShipReturn => Self::ShipReturn,
            ActionName::ReceiveReturn => Self::ReceiveReturn,
            ActionName::AcceptReturn => Self::AcceptReturn,
            ActionName::CloseReturn => Self::CloseReturn,
            ActionName::SetDeadline => Self::SetDeadline,
            ActionName::MarkPaid
            | ActionName::Settle
            | ActionName::Decline
            | ActionName::EndOverdue
            | ActionName::Refund
            | ActionName::Internal => return None,
        })
    }
}

/// Selects one offer of a lot.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct OfferQuery {
    /// The offer's number. By default, a buyer's own latest offer, and for anyone else the latest of all.
    pub(super) offer: Option<u32>,
}

impl OfferQuery {
    pub(super) fn target(&self, auction: &AuctionId) -> OrderRef {
        OrderRef {
            auction: auction.clone(),
            offer: self.offer,
        }
    }
}

pub(crate) fn parse_lots(lots: &[String]) -> Result<Vec<AuctionId>, Problem> {
    router_core::http::text::check_count("lots", lots.len(), commerce::orders::model::MAX_LINES)?;
    let ids: Option<Vec<Id>> = lots.iter().map(|lot| Id::parse(lot)).collect();
    ids.ok_or_else(|| router_core::http::text::invalid("lots", "must be auction ids"))
}

/// A buyer or seller.
#[derive(Serialize, ToSchema)]
pub struct OrderParty {
    pub id: String,
    /// Empty if the account was erased.
    pub name: String,
}

/// An order. Amounts are in minor units, and times in Unix milliseconds.
#[derive(Serialize, ToSchema)]
pub struct OrderDetails {
    pub auction: String,
    /// The order number to quote. A second-chance offer has a new one.
    pub number: String,
    pub(super) title: String,
    /// The lot's number in its show.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) lot_number: Option<u32>,
    /// The seller's own lot number, which people see instead of `lot_number`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) lot_label: Option<String>,
    /// When the auction closed.
    pub created_ms: u64,
    /// Use `state`. Only the previous release's page needs this field, and the next release removes it.
    #[schema(deprecated, value_type = String)]
    pub(super) status: OrderStatus,
    pub(crate) state: OrderState,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) cancel_reason: Option<OrderCancelReason>,
    pub role: OrderRole,
    pub seller: OrderParty,
    pub buyer: OrderParty,
    pub(super) currency: String,
    pub amount: u64,
    /// This lot's share of the shipping fee. 0 before checkout.
    pub(super) shipping_fee: u64,
    pub(super) total: u64,
    /// The operator's share of `amount`, which the seller pays once the buyer has paid. 0 if the sale has ended.
    pub(super) commission: u64,
    /// The tax on the commission, which the seller pays too. Absent if there is none, and for the buyer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) commission_tax: Option<u64>,
    /// Absent if the sale is not taxed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) tax: Option<tax::OrderTax>,
    /// The sum of the partial refunds.
    pub(super) refunded: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) chargeback: Option<ChargebackStatus>,
    /// For the seller and operators, if the payment provider has the money.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) payout: Option<OrderPayout>,
    /// 1 for the winner, and one more for each second-chance offer.
    pub offer: u32,
    /// The payment deadline. After a rejected payment, the buyer has at least another hour. Where buyers usually pay on
    /// one page after the show, as with PortOne, each win moves the earlier unpaid ones to its own deadline, by at most
    /// 12 hours and without an event.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub due_ms: Option<u64>,
    /// The auctions that were checked out together, including this one.
    pub(super) combined: Vec<String>,
    /// The amounts to show to people.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) parcel: Option<ParcelBill>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) card: Option<ChargedCard>,
    /// Absent before checkout, in a canceled order, after its retention period, and after account erasure.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) address: Option<ShippingAddress>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) payment_note: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) reported_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) paid_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) carrier: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) tracking_number: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) shipped_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) delivered_ms: Option<u64>,
    #[serde(flatten)]
    pub(super) progress: OrderProgress,
    /// For the exports, whose columns add up to the ledger.
    #[serde(skip)]
    pub(super) booked: BookedAmounts,
}

impl OrderDetails {
    pub(super) fn remove_personal_data(&mut self) {
        (self.address, self.payment_note, self.tracking_number) = (None, None, None);
        if let Some(withdrawal) = &mut self.progress.withdrawal {
            withdrawal.tracking_number = None;
        }
    }
}

/// One lot of a shipment.
#[derive(Serialize, ToSchema)]
pub(crate) struct OrderLot {
    pub(super) auction: String,
    pub(super) title: String,
    /// The lot's number in its show.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) lot_number: Option<u32>,
    /// The seller's own lot number, which people see instead of `lot_number`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) lot_label: Option<String>,
    pub(super) amount: u64,
    pub(super) shipping_fee: u64,
    /// Use `state`. Only the previous release's page needs this field, and the next release removes it.
    #[schema(deprecated, value_type = String)]
    pub(super) status: OrderStatus,
    pub(super) state: OrderState,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) withdrawal_stage: Option<WithdrawalStage>,
}

/// A lot that a parcel's amounts cover.
#[derive(Serialize, ToSchema)]
pub(crate) struct BilledLot {
    #[serde(flatten)]
    pub(super) lot: OrderLot,
    pub(super) offer: u32,
    /// For how many days after the delivery the buyer may withdraw.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) withdrawal_days: Option<u64>,
}

/// An order with its combined lots and the caller's next steps.
#[derive(Serialize, ToSchema)]
pub(crate) struct OrderPage {
    #[serde(flatten)]
    pub(super) details: OrderDetails,
    pub(super) payment_mode: PaymentMode,
    /// How to pay the seller, while a direct payment is due.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) payment_instructions: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) charge: Option<OrderCharge>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) withdrawal_quote: Option<WithdrawalQuote>,
    /// Where to send the lot, while its return is open: the seller's `return_address`, or else the trader's address
    /// that the lot showed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) return_address: Option<String>,
    /// Who sells the lot, if the site collects identities and the seller has given one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) seller_identity: Option<SaleIdentity>,
    /// `false` if the seller is banned and must not be paid.
    pub(super) seller_active: bool,
    /// This lot and those that ship with it.
    pub(super) lots: Vec<OrderLot>,
    /// The lots that `parcel` covers, in the order in which they were won.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) parcel_lots: Option<Vec<BilledLot>>,
    /// The amount that one payment for the combined lots covers, including shipping. 0 once paid.
    pub(super) amount_due: u64,
    /// The number of bidders left for second-chance offers. For the seller and operators.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) runners_up: Option<u64>,
    pub(super) available_actions: Vec<AvailableAction>,
    /// Send it as `If-Match` with an action, to get 412 if the lot's state, refunds, return, address or shipment have
    /// changed since.
    pub(super) etag: String,
}

/// The cost of a checkout in minor units. The sums cover the lots that are still to be paid.
#[derive(Serialize, ToSchema)]
pub(crate) struct Quote {
    pub(super) currency: String,
    pub(super) lots: Vec<OrderLot>,
    pub(super) subtotal: u64,
    pub(super) shipping_fee: u64,
    pub(super) total: u64,
    /// Present if tax will be added to `total`. The checkout returns the amount to pay, as `amount_due`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) plus_tax: Option<bool>,
    /// The address that one of the lots already has.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) address: Option<ShippingAddress>,
    /// The lots join a paid shipment, so the checkout must use `address`.
    pub(super) address_locked: bool,
    /// Present if the shipping fee can depend on the address, so that another address needs another quote.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) by_destination: Option<bool>,
    pub(super) payment_mode: PaymentMode,
}
