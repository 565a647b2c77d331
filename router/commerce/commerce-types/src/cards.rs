//! The data of the ports to a card processor: saved cards, charges, their pages and the processor's events.

pub use crate::activity::Chargeback;

use crate::{activity::ChargeActivity, address::Address, error::PaymentError, tax::ChargedTax};
use auction::{AuctionId, Currency, Id, Money};
use serde::{Deserialize, Serialize};

/// The result of a call to the processor.
pub type ProviderResult<T> = Result<T, PaymentError>;

/// A page on the processor's site, or a form on ours (see `provider_events`).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostedPage {
    /// The processor's id of the page.
    pub id: String,
    /// Where to send the user.
    pub url: String,
}

/// A card that the processor keeps.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedCard {
    /// The processor's id of the payment method.
    pub id: String,
    /// The card network, such as `visa`.
    pub brand: String,
    /// The last four digits of its number.
    pub last4: String,
    /// The same for every copy of one card number, whoever saved it. Empty if it is unknown.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub fingerprint: String,
}

/// The progress of a page that saves a card.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CardSetup {
    /// The buyer can still finish it.
    Open,
    /// The buyer has saved this card.
    Saved(SavedCard),
    /// It ended without a card.
    Expired,
}

/// Identifies a payment of an order. The processor stores it with the charge, so that events lead back to the order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PaymentRef {
    /// The seller, whose partition has the order.
    pub seller: Id,
    /// The order's id.
    pub order: u64,
    /// The payment's index in the order.
    pub payment: usize,
    /// The latest restore of the seller's shard when the charge was prepared, or 0. A restore lets an index repeat.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub restore_epoch: u64,
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}

impl PaymentRef {
    /// Whether it pays a seller's debt instead of an order. `payment` is then its number in the seller's partition.
    #[must_use]
    pub fn is_for_debt(&self) -> bool {
        self.order == 0
    }

    /// A payment with a restore epoch of 0.
    #[must_use]
    pub fn new(seller: Id, order: u64, payment: usize) -> PaymentRef {
        PaymentRef {
            seller,
            order,
            payment,
            restore_epoch: 0,
        }
    }
}

/// A lot that a charge pays for. The processor stores it with the charge, so that an order can adopt the charge after a
/// restore. Its JSON is a stored format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChargedLot {
    /// The lot.
    pub auction: AuctionId,
    /// The number of its offer.
    pub offer: u32,
    /// The buyer.
    pub buyer: Id,
    /// The price.
    pub price: Money,
    /// Its share of the shipping fee.
    pub shipping_fee: Money,
    /// Whether that share is its parcel's base fee.
    pub has_base_fee: bool,
    /// The operator's share of the price, in hundredths of a percent.
    pub commission_bps: u32,
    /// Its tax, if its terms have any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tax: Option<ChargedTax>,
}

impl ChargedLot {
    /// Its part of the charge.
    #[must_use]
    pub fn total(&self) -> Money {
        let added_tax = self.tax.as_ref().map_or(0, ChargedTax::added);
        self.price.saturating_add(self.shipping_fee).saturating_add(added_tax)
    }
}

/// How a charge is paid. Its JSON is a stored format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ChargeSource {
    /// With a saved card, while the buyer is absent.
    SavedCard {
        /// The processor's id of the buyer.
        customer: String,
        /// [`SavedCard::id`].
        card: String,
    },
    /// On a hosted page, which can take another card and perform 3-D Secure.
    PaymentPage,
}

/// A request to prepare a charge.
#[derive(Clone, Debug)]
pub struct ChargeRequest<'a> {
    /// Names this attempt. It always comes with the same other fields.
    pub key: &'a str,
    /// The payment.
    pub payment: PaymentRef,
    /// The lots that it covers.
    pub lots: &'a [ChargedLot],
    /// The amount in ISO 4217 minor units, including shipping.
    pub amount: Money,
    /// The currency.
    pub currency: Currency,
    /// The order number, for the buyer's receipt.
    pub order_number: &'a str,
    /// Where the lots go. Banks use it to detect fraud, and it is evidence in a dispute.
    pub shipping: Option<&'a Address>,
    /// How it is paid.
    pub source: &'a ChargeSource,
    /// The path on our site to which a payment page returns.
    pub return_path: &'a str,
}

/// A charge that has moved no money yet. Its JSON is a stored format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PreparedCharge {
    /// The processor's id.
    pub id: String,
    /// The payment page. `None` for a saved card.
    pub url: Option<String>,
}

/// Why a charge failed. The names are a stored format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DeclineReason {
    /// The card was declined, or can no longer be used.
    Declined,
    /// The bank requires 3-D Secure, which needs the buyer.
    AuthenticationRequired,
    /// The payment page was closed unpaid.
    Abandoned,
}

/// The state of a prepared charge.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ChargeOutcome {
    /// The processor holds the money under this id, which payouts and refunds name as their `hold`.
    Paid(String),
    /// It has failed, and **can never succeed**, unless the processor has a `Charges::late_payment_window`.
    Failed(DeclineReason),
    /// The page is still open, or the processor is still working on it.
    Pending,
}

/// What a webhook of the processor is about. Events can be late, repeated or reordered, so each is only a prompt to
/// read the current state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProcessorEvent {
    /// A charge has changed, or its payment page, one of its refunds or payouts, or its disputes.
    Payment(PaymentRef),
    /// A charge or its payment page has an outcome, or its fee is known. Nothing else has changed.
    Charge(PaymentRef),
    /// Like `Charge`, for a processor with a `Charges::late_payment_window`: money has arrived, which the order may no
    /// longer expect.
    Paid {
        /// The payment that it was made for.
        payment: PaymentRef,
        /// The id under which `Charges::charge` reads it.
        hold: String,
    },
    /// This user has finished a page that saves a card.
    CardSetup(Id),
    /// This seller's payout account has changed.
    PayoutAccount(Id),
    /// A payout from this seller's balance has changed.
    Payouts(Id),
    /// It concerns nothing on this site.
    Ignored,
}

/// Why a webhook or a form was not accepted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EventError {
    /// Its signature, its timestamp or its body is invalid.
    #[error("{0}")]
    Invalid(String),
    /// Another submission of the form is in flight, which is no outage.
    #[error("this payment is already being confirmed; retry")]
    InFlight,
    /// The processor could not be reached to interpret it.
    #[error(transparent)]
    Provider(#[from] PaymentError),
}

/// A successful charge of this site, as the processor has recorded it. Amounts are in ISO 4217 minor units.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChargeRecord {
    /// The id in [`ChargeOutcome::Paid`].
    pub hold: String,
    /// The payment that it was made for.
    pub payment: PaymentRef,
    /// The currency.
    pub currency: Currency,
    /// The amount charged.
    pub amount: Money,
    /// Its fee, refunds, payouts and disputes.
    pub activity: ChargeActivity,
}

impl ChargeRecord {
    /// Whether the buyer has all of it back.
    #[must_use]
    pub fn is_returned(&self) -> bool {
        let lost = self
            .activity
            .disputes
            .iter()
            .filter(|one| one.status == Chargeback::Lost);
        lost.fold(self.activity.refunded(), |sum, one| sum.saturating_add(one.withdrawn)) >= self.amount
    }
}

/// A charge of this site that has succeeded, or still can.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChargeAttempt {
    /// The hold if it is paid, and otherwise [`PreparedCharge::id`].
    pub id: String,
    /// Whether it has succeeded.
    pub is_paid: bool,
    /// The payment that it was made for.
    pub payment: PaymentRef,
    /// The lots that it covers. Empty if they cannot be read.
    pub lots: Vec<ChargedLot>,
    /// The name of the site that made it, unless that is this site's current name.
    pub other_site: Option<String>,
}

/// A page of [`crate::charges::Charges::attempts`].
#[derive(Clone, Debug, Default)]
pub struct AttemptPage {
    /// The attempts. There may be none although more follow.
    pub attempts: Vec<ChargeAttempt>,
    /// The cursor of the next page. `None` on the last.
    pub next: Option<String>,
}

/// A page of [`crate::charges::Charges::list_charges`].
#[derive(Clone, Debug, Default)]
pub struct ChargePage {
    /// The charges, in the processor's order.
    pub charges: Vec<ChargeRecord>,
    /// The cursor of the next page. `None` on the last.
    pub next: Option<String>,
}

/// What the operator's account at the processor can do. A list is empty if it is unknown, and then restricts nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AccountLimits {
    /// The currencies in which buyers can be charged and sellers paid.
    pub currencies: Vec<Currency>,
    /// The ISO 3166-1 alpha-2 codes of the countries in which sellers can be paid.
    pub payout_countries: Vec<String>,
    /// How long the site may hold a seller's money.
    pub max_holding_ms: Option<u64>,
    /// Why the processor would refuse every payout batch.
    pub payout_obstacle: Option<&'static str>,
}
