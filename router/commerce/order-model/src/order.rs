//! An order's state. The JSON of these types is a stored format.
//!
//! Lines, parcels, payments and transfers refer to each other by index, and are never removed.

use auction::{AuctionId, Currency, Id, Money};
pub use commerce_types::address::Address;
use commerce_types::{
    cards::{ChargeSource, Chargeback, DeclineReason, PreparedCharge},
    ids::ShowId,
};
use serde::{Deserialize, Serialize};

/// Lots in one order. A buyer's further wins start another.
pub const MAX_LINES: usize = 100;

pub(super) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// One buyer's purchase of one or more lots from one seller.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Order {
    /// Unique in the seller's partition.
    pub id: u64,
    /// The seller.
    pub seller: Id,
    /// The currency of all amounts, which are in minor units.
    pub currency: Currency,
    /// The show whose further lots join this order.
    pub show: Option<ShowId>,
    /// The lots, in the order in which they were won.
    pub lines: Vec<Line>,
    /// The shipments, including those that lines have left.
    pub parcels: Vec<Parcel>,
    /// Every attempt to pay.
    pub payments: Vec<Payment>,
    /// Payouts and refunds through the payment provider.
    #[serde(default, skip_serializing_if = "is_default")]
    pub transfers: Vec<Transfer>,
    /// The buyer's display name, if the buyer is a guest.
    #[serde(default, skip_serializing_if = "is_default")]
    pub guest_name: String,
    /// When the retention period of the personal data began. `None` if the order holds none.
    pub personal_data_ms: Option<u64>,
    /// The buyer's account is erased, and the personal data is kept only until the paid lots have shipped.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_erasure_pending: bool,
    /// The ids of the latest requests that changed the order.
    #[serde(default, skip_serializing_if = "is_default")]
    pub requests: Vec<String>,
}

/// What a lot costs beyond its price. It is frozen when the lot opens.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SaleTerms {
    /// The shipping fee for a parcel's first lot.
    pub base_fee: Money,
    /// The shipping fee for each further lot.
    pub additional_fee: Money,
    /// The operator's share of the price, in hundredths of a percent.
    pub commission_bps: u32,
    /// How long the payout waits after a delivery that only the seller has confirmed.
    #[serde(default, skip_serializing_if = "is_default")]
    pub payout_delay_ms: u64,
}

/// A line's progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LineState {
    /// The buyer has not given an address.
    AwaitingCheckout,
    /// The buyer has checked out.
    AwaitingPayment,
    /// The buyer has reported a direct payment, which the seller must confirm or reject.
    PaymentReported,
    /// The lot is paid and can ship.
    Paid,
    /// The lot is on its way.
    Shipped,
    /// The buyer has the lot.
    Delivered,
    /// The sale ended unpaid.
    Canceled,
    /// The sale ended after payment, and the buyer has not got the money back yet.
    RefundDue,
    /// The buyer has got the money back.
    Refunded,
    /// An operator must decide whether the buyer is refunded.
    Disputed,
}

impl LineState {
    /// The state's name in the API.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            LineState::AwaitingCheckout => "awaiting_checkout",
            LineState::AwaitingPayment => "awaiting_payment",
            LineState::PaymentReported => "payment_reported",
            LineState::Paid => "paid",
            LineState::Shipped => "shipped",
            LineState::Delivered => "delivered",
            LineState::Canceled => "canceled",
            LineState::RefundDue => "refund_due",
            LineState::Refunded => "refunded",
            LineState::Disputed => "disputed",
        }
    }

    /// Whether no payment has been made or reported, and one is expected.
    #[must_use]
    pub const fn is_unpaid(self) -> bool {
        matches!(self, LineState::AwaitingCheckout | LineState::AwaitingPayment)
    }

    /// Whether the buyer has paid and keeps the lot.
    #[must_use]
    pub const fn is_paid(self) -> bool {
        matches!(self, LineState::Paid | LineState::Shipped | LineState::Delivered)
    }

    /// Whether the lot is still to be shipped.
    #[must_use]
    pub const fn is_unshipped(self) -> bool {
        self.is_unpaid() || matches!(self, LineState::PaymentReported | LineState::Paid)
    }

    /// Whether the buyer does not get the lot, so that it can be offered to another bidder.
    #[must_use]
    pub const fn is_ended(self) -> bool {
        matches!(self, LineState::Canceled | LineState::RefundDue | LineState::Refunded)
    }
}

/// Why a sale ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CancelReason {
    /// The buyer cancelled.
    Buyer,
    /// The seller cancelled.
    Seller,
    /// An operator cancelled, or decided a dispute.
    Operator,
    /// The payment deadline passed.
    Expired,
    /// The seller is banned or has erased their account.
    SellerUnavailable,
    /// A restore rewound the auction, and it closed differently.
    Superseded,
    /// The buyer's bank has reversed the charge.
    Chargeback,
}

/// A charge for the same lot and buyer from before a restore. The names are a stored format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EarlierCharge {
    /// The buyer is still out of that money, so the line is on hold and takes no payment.
    Unsettled,
    /// The buyer gets it back. They may pay the line, but are not charged automatically and earn no strike.
    Returned,
}

/// An amount that one payment contributes to a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Funding {
    /// The index of the payment.
    pub payment: usize,
    /// The amount.
    pub amount: Money,
    /// The part of it that partial refunds return.
    #[serde(default, skip_serializing_if = "is_default")]
    pub refunded: Money,
}

impl Funding {
    /// An amount of which nothing has been refunded.
    #[must_use]
    pub fn new(payment: usize, amount: Money) -> Funding {
        Funding {
            payment,
            amount,
            refunded: 0,
        }
    }

    /// What is left after partial refunds.
    #[must_use]
    pub fn remainder(&self) -> Money {
        self.amount - self.refunded
    }
}

/// One lot of an order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Line {
    /// The lot.
    pub auction: AuctionId,
    /// 1 for the winner, and one more for each further offer of this auction.
    pub offer: u32,
    /// The start of the auction's closing hash, in hex.
    pub closing_hash: String,
    /// The lot's title.
    pub title: String,
    /// The bidder. The lines of one order belong to one account, or to guests that it has claimed.
    pub buyer: Id,
    /// The price.
    pub price: Money,
    /// The frozen terms.
    pub terms: SaleTerms,
    /// When the auction closed.
    pub created_ms: u64,
    /// The state.
    pub state: LineState,
    /// While it is disputed: the state that it was in.
    #[serde(default, skip_serializing_if = "is_default")]
    pub disputed_from: Option<LineState>,
    /// A chargeback opened its dispute, so the bank's decision ends it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_disputed_by_bank: bool,
    /// Its share of the shipping fee. 0 before checkout or payment.
    pub shipping_fee: Money,
    /// Whether that share is its parcel's base fee.
    pub has_base_fee: bool,
    /// The index of its parcel, from checkout on.
    pub parcel: Option<usize>,
    /// The payments that cover its total, which may be only reported or in progress. The first is its own. Any other
    /// brings the base fee of a refunded lot.
    pub funding: Vec<Funding>,
    /// The payment deadline.
    pub due_ms: Option<u64>,
    /// Whether the line expires at `due_ms`. A deadline from an older release only allows the seller to end it.
    pub expires: bool,
    /// When a checkout last raised the amount due for this lot.
    #[serde(default, skip_serializing_if = "is_default")]
    pub amount_raised_ms: Option<u64>,
    /// When the buyer had the lot.
    #[serde(default, skip_serializing_if = "is_default")]
    pub delivered_ms: Option<u64>,
    /// From the delivery until the payout is requested: the earliest time for that.
    #[serde(default, skip_serializing_if = "is_default")]
    pub payout_due_ms: Option<u64>,
    /// Why its last card payment failed.
    #[serde(default, skip_serializing_if = "is_default")]
    pub decline_reason: Option<DeclineReason>,
    /// While it is unpaid: the buyer was charged for this lot before a restore.
    #[serde(default, skip_serializing_if = "is_default")]
    pub earlier_charge: Option<EarlierCharge>,
    /// Whether the payment provider has paid the seller.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_paid_out: bool,
    /// Why the sale ended. Unknown if an older release ended it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub cancel_reason: Option<CancelReason>,
    /// Whether the lot has since been offered to another bidder.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_replaced: bool,
    /// The time of its last event after its creation, or 0.
    #[serde(default, skip_serializing_if = "is_default")]
    pub changed_ms: u64,
}

impl Line {
    /// A lot that has just been won or offered, without a deadline.
    #[must_use]
    pub fn new(auction: AuctionId, offer: u32, buyer: Id, price: Money, terms: SaleTerms) -> Line {
        Line {
            auction,
            offer,
            closing_hash: String::new(),
            title: String::new(),
            buyer,
            price,
            terms,
            created_ms: 0,
            state: LineState::AwaitingCheckout,
            disputed_from: None,
            is_disputed_by_bank: false,
            shipping_fee: 0,
            has_base_fee: false,
            parcel: None,
            funding: Vec::new(),
            due_ms: None,
            expires: false,
            amount_raised_ms: None,
            delivered_ms: None,
            payout_due_ms: None,
            decline_reason: None,
            earlier_charge: None,
            is_paid_out: false,
            cancel_reason: None,
            is_replaced: false,
            changed_ms: 0,
        }
    }

    /// The price and the shipping fee.
    #[must_use]
    pub fn total(&self) -> Money {
        self.price + self.shipping_fee
    }

    /// The sum of its partial refunds.
    #[must_use]
    pub fn refunded(&self) -> Money {
        self.funding.iter().map(|funding| funding.refunded).sum()
    }

    /// The operator's share, rounded down. A partial refund counts as a lower price.
    #[must_use]
    pub fn commission(&self) -> Money {
        let refunded = self.funding.first().map_or(0, |own| own.refunded);
        let price = self.price.saturating_sub(refunded);
        (u128::from(price) * u128::from(self.terms.commission_bps.min(10_000)) / 10_000) as Money
    }

    /// The state, looking through a dispute.
    #[must_use]
    pub fn undisputed_state(&self) -> LineState {
        self.disputed_from.unwrap_or(self.state)
    }

    /// The index of the line's own payment.
    #[must_use]
    pub fn payment(&self) -> Option<usize> {
        self.funding.first().map(|funding| funding.payment)
    }

    /// Whether a payment can be started. It cannot while an authorization is in flight.
    #[must_use]
    pub fn is_payable(&self) -> bool {
        self.state.is_unpaid() && self.funding.is_empty()
    }

    /// Whether it is unpaid after its deadline.
    #[must_use]
    pub fn is_overdue(&self, now_ms: u64) -> bool {
        self.is_payable() && self.due_ms.is_some_and(|due_ms| due_ms <= now_ms)
    }

    /// Names this offer of this close. It differs if a restore makes the auction close again.
    #[must_use]
    pub fn key(&self) -> String {
        format!("{}.{}.{}", self.auction, self.offer, self.closing_hash)
    }

    /// Names this offer among the lots of one hold. It stays the same if a restore makes the auction close again, so
    /// the transfers of an adopted charge are found and not repeated.
    #[must_use]
    pub fn transfer_name(&self) -> String {
        format!("{}.{}", self.auction, self.offer)
    }
}

/// Lots that ship together.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Parcel {
    /// `None` after erasure.
    pub address: Option<Address>,
    /// When the buyer last checked it out.
    pub checkout_ms: Option<u64>,
    /// The carrier.
    #[serde(skip_serializing_if = "is_default")]
    pub carrier: String,
    /// The carrier's tracking number.
    #[serde(skip_serializing_if = "is_default")]
    pub tracking_number: String,
    /// When it was first marked as shipped.
    pub shipped_ms: Option<u64>,
}

/// Where a payment goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PaymentMethod {
    /// To the seller.
    Direct,
    /// To the payment provider, which holds it until delivery.
    Provider,
    /// To the operator's own payment system.
    External,
}

/// A payment's progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PaymentStatus {
    /// An authorization is in flight, or the seller has yet to confirm or reject the buyer's report.
    Pending,
    /// The money has arrived.
    Received,
    /// The provider declined it, or the seller did not receive it.
    Failed,
}

/// A payment through the card processor, while it is pending.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Charge {
    /// How it is paid.
    pub source: ChargeSource,
    /// The only object at the processor that may be collected for it. It is set once.
    pub prepared: Option<PreparedCharge>,
}

/// One attempt to pay. Its amount never rises.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Payment {
    /// Where it goes.
    pub method: PaymentMethod,
    /// Its progress.
    pub status: PaymentStatus,
    /// The sum of the totals of its lines.
    pub amount: Money,
    /// The provider's id of the buyer's payment method at first, and then of its hold. For an external payment,
    /// its id in that system.
    #[serde(default, skip_serializing_if = "is_default")]
    pub reference: String,
    /// The buyer's note to the seller.
    #[serde(default, skip_serializing_if = "is_default")]
    pub note: String,
    /// When the buyer reported it.
    pub reported_ms: Option<u64>,
    /// When it was confirmed or authorized.
    pub received_ms: Option<u64>,
    /// It came through the `pay` step of the first order API, which shows even a reported payment as `held`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_pay_step: bool,
    /// The progress of a pending card payment.
    #[serde(default, skip_serializing_if = "is_default")]
    pub charge: Option<Charge>,
    /// The buyer has disputed it with their bank.
    #[serde(default, skip_serializing_if = "is_default")]
    pub chargeback: Option<Chargeback>,
    /// It was made before a restore, possibly for an order with another id.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_adopted: bool,
}

impl Payment {
    /// A payment that has just begun.
    #[must_use]
    pub fn pending(method: PaymentMethod, amount: Money) -> Payment {
        Payment {
            method,
            status: PaymentStatus::Pending,
            amount,
            reference: String::new(),
            note: String::new(),
            reported_ms: None,
            received_ms: None,
            is_pay_step: false,
            charge: None,
            chargeback: None,
            is_adopted: false,
        }
    }

    /// Whether it is waiting for the buyer on a payment page.
    #[must_use]
    pub fn is_on_page(&self) -> bool {
        self.charge
            .as_ref()
            .is_some_and(|charge| charge.source == ChargeSource::PaymentPage)
    }
}

impl Order {
    /// An order without lines.
    #[must_use]
    pub fn new(id: u64, seller: Id, currency: Currency, show: Option<ShowId>) -> Order {
        Order {
            id,
            seller,
            currency,
            show,
            lines: Vec::new(),
            parcels: Vec::new(),
            payments: Vec::new(),
            transfers: Vec::new(),
            guest_name: String::new(),
            personal_data_ms: None,
            is_erasure_pending: false,
            requests: Vec::new(),
        }
    }

    /// The indexes of the lines that satisfy `is_selected`.
    pub fn lines_where(&self, is_selected: impl Fn(&Line) -> bool) -> Vec<usize> {
        (0..self.lines.len())
            .filter(|at| is_selected(&self.lines[*at]))
            .collect()
    }

    /// The lines in a line's parcel that satisfy `is_selected`. A line without a parcel is alone.
    pub fn parcel_lines(&self, line: usize, is_selected: impl Fn(&Line) -> bool) -> Vec<usize> {
        match self.lines[line].parcel {
            Some(parcel) => self.lines_where(|other| other.parcel == Some(parcel) && is_selected(other)),
            None => Vec::from_iter(is_selected(&self.lines[line]).then_some(line)),
        }
    }

    /// A line's parcel.
    #[must_use]
    pub fn parcel_of(&self, line: usize) -> Option<&Parcel> {
        self.parcels.get(self.lines[line].parcel?)
    }

    /// A line's own payment.
    #[must_use]
    pub fn payment_of(&self, line: usize) -> Option<&Payment> {
        self.payments.get(self.lines[line].payment()?)
    }

    /// The amount of the payment that would cover a line, or that is pending for it. 0 once it is paid or has ended.
    #[must_use]
    pub fn amount_due(&self, line: usize) -> Money {
        let own = &self.lines[line];
        match self.payment_of(line) {
            Some(payment) if payment.status == PaymentStatus::Pending => payment.amount,
            _ if !own.is_payable() => 0,
            _ if own.state == LineState::AwaitingCheckout => own.price + own.terms.base_fee,
            _ => self.payable_with(line).iter().map(|at| self.lines[*at].total()).sum(),
        }
    }

    /// The lines that one payment for a payable line covers.
    pub(super) fn payable_with(&self, line: usize) -> Vec<usize> {
        if self.lines[line].state == LineState::AwaitingCheckout {
            return vec![line];
        }
        let mut lines = self.parcel_lines(line, |other| {
            other.is_payable() && other.state == LineState::AwaitingPayment
        });
        lines.retain(|at| *at == line || self.lines[*at].earlier_charge.is_none());
        lines
    }

    /// When the next line expires.
    #[must_use]
    pub fn next_deadline_ms(&self) -> Option<u64> {
        let expiring = self.lines.iter().filter(|line| line.is_payable() && line.expires);
        expiring.filter_map(|line| line.due_ms).min()
    }

    /// The indexes of the payments that the provider has yet to accept or decline.
    #[must_use]
    pub fn pending_authorizations(&self) -> Vec<usize> {
        let is_pending = |at: &usize| {
            let payment = &self.payments[*at];
            payment.method == PaymentMethod::Provider && payment.status == PaymentStatus::Pending
        };
        (0..self.payments.len()).filter(is_pending).collect()
    }

    /// The number of attempts to pay that have failed.
    pub(super) fn failed_payments(&self) -> usize {
        self.payments
            .iter()
            .filter(|payment| payment.status == PaymentStatus::Failed)
            .count()
    }

    /// Whether the payment provider must be called, now or after a dispute.
    #[must_use]
    pub fn has_provider_call(&self) -> bool {
        !self.pending_authorizations().is_empty() || self.transfers.iter().any(|transfer| !transfer.is_done)
    }

    /// Whether the seller, the buyer, an operator or the provider still has something to do.
    #[must_use]
    pub fn is_open(&self) -> bool {
        use LineState::{Canceled, Delivered, Refunded};
        let is_finished =
            |line: &Line| matches!(line.state, Delivered | Canceled | Refunded) && line.payout_due_ms.is_none();
        self.has_provider_call() || !self.lines.iter().all(is_finished)
    }
}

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
}

/// A call that the payment provider must get. Its JSON is a stored format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transfer {
    /// What it does.
    pub kind: TransferKind,
    /// The index of its line.
    pub line: usize,
    /// The provider's id of the hold. For a void, the idempotency key of the authorization.
    pub hold: String,
    /// The amount that leaves the hold, or that a reversal returns to it.
    pub amount: Money,
    /// The operator's part of a payout or a reversal.
    pub commission: Money,
    /// Whether the provider has confirmed it.
    pub is_done: bool,
    /// The seller's account at the card processor, for a payout.
    #[serde(default, skip_serializing_if = "is_default")]
    pub destination: String,
    /// The provider has refused this refund. It is still retried, until an operator confirms it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_refused: bool,
    /// It is done although the provider has moved no money: a refund that a chargeback or an operator has made instead,
    /// or a refused payout that is no longer owed, with its reversals.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_skipped: bool,
}

impl Transfer {
    /// A transfer that has not been made.
    #[must_use]
    pub fn new(kind: TransferKind, line: usize, hold: &str, amount: Money) -> Transfer {
        Transfer {
            kind,
            line,
            hold: hold.into(),
            amount,
            commission: 0,
            is_done: false,
            destination: String::new(),
            is_refused: false,
            is_skipped: false,
        }
    }
}
