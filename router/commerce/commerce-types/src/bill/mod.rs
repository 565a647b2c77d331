//! What a parcel costs its buyer, and how it was paid. Amounts are in minor units.

pub mod timing;

use crate::identity::{BusinessDetails, SellerKind};
use auction::{AuctionId, Currency, Id, Money};
use serde::{Deserialize, Serialize};

/// How a receipt names a card or another payment method. Its JSON is a stored format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CardLabel {
    /// The card network, such as `visa`, or the method, such as `kakao_pay` or `ideal`.
    pub brand: String,
    /// The last four digits of its number, in which the processor may mask some with `*`. Empty without a card.
    pub last4: String,
}

impl std::fmt::Display for CardLabel {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let name = self.brand.replace('_', " ").to_uppercase();
        if self.last4.is_empty() {
            return f.write_str(&name);
        }
        write!(f, "{name} •••• {}", self.last4)
    }
}

/// A payment that has arrived.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BillCharge {
    /// Unix time. `None` if a release before 0.3.0 did not store it.
    pub at_ms: Option<u64>,
    /// All of it, as on the buyer's statement.
    pub amount: Money,
    /// Whether it went to the seller, as a bank transfer does.
    pub is_direct: bool,
    /// The card, from when the processor has named it until the order's personal data is erased.
    pub card: Option<CardLabel>,
}

/// The amounts of one parcel, or of one receipt.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Bill {
    /// The prices.
    pub subtotal: Money,
    /// `None` before checkout.
    pub shipping_fee: Option<Money>,
    /// The tax on top of the prices and the shipping fee.
    pub added_tax: Money,
    /// The tax that they include.
    pub included_tax: Money,
    /// Everything, before refunds.
    pub total: Money,
    /// What has arrived, before refunds.
    pub paid: Money,
    /// What the buyer owes, including payments that are only reported or in progress.
    pub due: Money,
    /// What the buyer has been granted back, whether or not it has arrived.
    pub refunded: Money,
    /// What is left of the totals of the disputed lots.
    pub disputed: Money,
}

/// A lot in a [`ParcelSummary`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SummaryLot {
    /// The lot.
    pub auction: AuctionId,
    /// Its title.
    pub title: String,
    /// Its price.
    pub price: Money,
    /// For how many days after the delivery the buyer may withdraw. `None` without that right.
    pub withdrawal_days: Option<u64>,
}

/// What an e-mail says about a parcel. It has personal data, so it is read when the e-mail is sent, and never stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ParcelSummary {
    /// The order number of its first lot.
    pub number: String,
    /// The seller.
    pub seller: Id,
    /// Empty unless the seller has an account.
    pub seller_name: String,
    /// Each identity under which the seller sold these lots, with its public details.
    pub identities: Vec<(SellerKind, Option<BusinessDetails>)>,
    /// In the order in which they were won.
    pub lots: Vec<SummaryLot>,
    /// The currency.
    pub currency: Currency,
    /// The amounts.
    pub bill: Bill,
    /// The charges, if it is a receipt.
    pub charges: Vec<BillCharge>,
    /// Empty until it has shipped.
    pub carrier: String,
    /// Empty if there is none.
    pub tracking_number: String,
}
