//! An order, and the queries that span its parts.

use super::{
    amount::Money,
    index::{LineIndex, ParcelIndex, PaymentIndex, TransferIndex, indexed_by},
    is_default,
    line::Line,
    payment::{Payment, PaymentMethod, PaymentStatus},
    progress::LineState,
    transfer::{Transfer, TransferKind},
};
use auction::{Currency, Id};
use commerce_types::{activity::Chargeback, address::Address, ids::ShowId, shipping::RateTable};
use serde::{Deserialize, Serialize};

/// Lots in one order. A buyer's further wins start another.
pub const MAX_LINES: usize = 100;

/// Which releases can write an order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum OrderFormat {
    /// Release 0.3.0 can, so the order uses only that release's fields, events and ledger accounts.
    #[default]
    V1,
    /// The format of release 0.4.0.
    V2,
    /// The format since release 0.5.0.
    V3,
}

/// One buyer's purchase of one or more lots from one seller.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Order {
    /// Unique in the seller's partition.
    pub id: u64,
    /// The seller.
    pub seller: Id,
    /// The currency of all amounts.
    pub currency: Currency,
    /// The show whose further lots join this order.
    pub show: Option<ShowId>,
    /// The lots, in the order in which they were won.
    pub lines: Vec<Line>,
    /// The distinct rate tables of its lots.
    #[serde(default, skip_serializing_if = "is_default")]
    pub rate_tables: Vec<RateTable>,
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
    /// Its format, which its next change raises to the newest.
    #[serde(default, skip_serializing_if = "is_default")]
    pub format: OrderFormat,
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

indexed_by!(Parcel, ParcelIndex);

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
            rate_tables: Vec::new(),
            parcels: Vec::new(),
            payments: Vec::new(),
            transfers: Vec::new(),
            guest_name: String::new(),
            personal_data_ms: None,
            is_erasure_pending: false,
            requests: Vec::new(),
            format: OrderFormat::V1,
        }
    }

    /// Whether it still has the format of release 0.3.0.
    #[must_use]
    pub fn is_v1(&self) -> bool {
        self.format == OrderFormat::V1
    }

    /// Whether it has the newest format, as every order does after a change.
    #[must_use]
    pub fn is_v3(&self) -> bool {
        self.format >= OrderFormat::V3
    }

    /// The indexes of all lines.
    pub fn line_indexes(&self) -> impl DoubleEndedIterator<Item = LineIndex> + Clone + use<> {
        (0..self.lines.len()).map(LineIndex)
    }

    /// The lines that satisfy `is_selected`.
    pub fn lines_where(&self, is_selected: impl Fn(&Line) -> bool) -> Vec<LineIndex> {
        self.line_indexes().filter(|at| is_selected(&self.lines[*at])).collect()
    }

    /// The payments that satisfy `is_selected`.
    pub fn payments_where(&self, is_selected: impl Fn(&Payment) -> bool) -> Vec<PaymentIndex> {
        let all = (0..self.payments.len()).map(PaymentIndex);
        all.filter(|at| is_selected(&self.payments[*at])).collect()
    }

    /// The transfers that satisfy `is_selected`.
    pub fn transfers_where(&self, is_selected: impl Fn(&Transfer) -> bool) -> Vec<TransferIndex> {
        let all = (0..self.transfers.len()).map(TransferIndex);
        all.filter(|at| is_selected(&self.transfers[*at])).collect()
    }

    /// Appends a payment.
    pub fn add_payment(&mut self, payment: Payment) -> PaymentIndex {
        self.payments.push(payment);
        PaymentIndex(self.payments.len() - 1)
    }

    /// Appends a parcel.
    pub fn add_parcel(&mut self, parcel: Parcel) -> ParcelIndex {
        self.parcels.push(parcel);
        ParcelIndex(self.parcels.len() - 1)
    }

    /// The lines in a line's parcel that satisfy `is_selected`. A line without a parcel is alone.
    pub fn parcel_lines(&self, line: LineIndex, is_selected: impl Fn(&Line) -> bool) -> Vec<LineIndex> {
        match self.lines[line].parcel {
            Some(parcel) => self.lines_where(|other| other.parcel == Some(parcel) && is_selected(other)),
            None => Vec::from_iter(is_selected(&self.lines[line]).then_some(line)),
        }
    }

    /// A line's parcel.
    #[must_use]
    pub fn parcel_of(&self, line: LineIndex) -> Option<&Parcel> {
        self.parcels.get(self.lines[line].parcel?.0)
    }

    /// Where a line ships to.
    #[must_use]
    pub fn address_of(&self, line: LineIndex) -> Option<&Address> {
        self.parcel_of(line)?.address.as_ref()
    }

    /// A line's own payment.
    #[must_use]
    pub fn payment_of(&self, line: LineIndex) -> Option<&Payment> {
        self.payments.get(self.lines[line].payment()?.0)
    }

    /// The payment that has this hold.
    #[must_use]
    pub fn payment_with_hold(&self, hold: &str) -> Option<PaymentIndex> {
        let found = self.payments.iter().position(|payment| payment.hold() == Some(hold));
        found.map(PaymentIndex)
    }

    /// The payments that cover a line.
    pub fn payments_for(&self, line: LineIndex) -> impl Iterator<Item = &Payment> {
        let funding = self.lines[line].funding.iter();
        funding.map(|funding| &self.payments[funding.payment])
    }

    /// Whether a bank has yet to decide an inquiry or a chargeback about a payment for this line.
    #[must_use]
    pub fn has_open_chargeback(&self, line: LineIndex) -> bool {
        self.payments_for(line)
            .any(|payment| payment.chargeback == Some(Chargeback::Open))
    }

    /// The amount of the payment that would cover a line, or that is pending for it. 0 once it is paid or has ended.
    #[must_use]
    pub fn amount_due(&self, line: LineIndex) -> Money {
        let own = &self.lines[line];
        match self.payment_of(line) {
            Some(payment) if payment.status() == PaymentStatus::Pending => payment.amount,
            _ if !own.is_payable() => Money::ZERO,
            _ if own.state() == LineState::AwaitingCheckout => own.price + own.terms.base_fee,
            _ => self.payable_with(line).iter().map(|at| self.lines[*at].total()).sum(),
        }
    }

    /// The lines that one payment for a payable line covers.
    pub(crate) fn payable_with(&self, line: LineIndex) -> Vec<LineIndex> {
        let own = &self.lines[line];
        // A tax quote is for one set of lines, and the others' payment leaves this line out.
        let is_quoted_alone = own.earlier_charge.is_some() && self.lines.iter().any(|other| other.sale_tax().is_some());
        if own.state() == LineState::AwaitingCheckout || is_quoted_alone {
            return vec![line];
        }
        let mut lines = self.parcel_lines(line, |other| {
            other.is_payable() && other.state() == LineState::AwaitingPayment
        });
        lines.retain(|at| *at == line || self.lines[*at].earlier_charge.is_none());
        lines
    }

    /// The payments that the provider has yet to accept or decline.
    #[must_use]
    pub fn pending_authorizations(&self) -> Vec<PaymentIndex> {
        self.payments_where(|payment| {
            payment.method == PaymentMethod::Provider && payment.status() == PaymentStatus::Pending
        })
    }

    /// The number of attempts to pay that have failed.
    pub(crate) fn failed_payments(&self) -> usize {
        self.payments_where(|payment| payment.status() == PaymentStatus::Failed && !payment.is_withheld)
            .len()
    }

    /// Whether the payment provider must be called, now or after a dispute.
    #[must_use]
    pub fn has_provider_call(&self) -> bool {
        !self.pending_authorizations().is_empty() || self.transfers.iter().any(|made| made.status.is_active())
    }

    /// Whether the seller, the buyer, an operator or the provider still has something to do. A reversal that has failed
    /// does not count, because its amount has become the seller's debt.
    #[must_use]
    pub fn is_open(&self) -> bool {
        use LineState::{Canceled, Delivered, Refunded};
        let is_finished = |line: &Line| {
            matches!(line.state(), Delivered | Canceled | Refunded)
                && !line.payout.is_waiting()
                && !line.awaits_batch()
                && line.open_return().is_none()
        };
        let owes_refund = |made: &Transfer| made.kind == TransferKind::Refund && made.status.is_unfinished();
        self.has_provider_call() || self.transfers.iter().any(owes_refund) || !self.lines.iter().all(is_finished)
    }
}
