//! The terms on which a lot is sold.

use super::{amount::Money, is_default};
use commerce_types::identity::{IdentityTerms, SellerKind};
use commerce_types::returns::ReturnTerms;
use commerce_types::tax::TaxTerms;
use serde::{Deserialize, Serialize};

/// What a lot costs beyond its price, and how long each step may take. It is frozen when the lot opens.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SaleTerms {
    /// The shipping fee for a parcel's first lot.
    pub base_fee: Money,
    /// The shipping fee for each further lot.
    pub additional_fee: Money,
    /// The lot has a rate table. A checkout then replaces both fees with those of its destination.
    #[serde(default, skip_serializing_if = "is_default")]
    pub has_rate_table: bool,
    /// The operator's share of the price, in hundredths of a percent.
    pub commission_bps: u32,
    /// How long the payout waits after a delivery that only the seller has confirmed.
    #[serde(default, skip_serializing_if = "is_default")]
    pub payout_delay_ms: u64,
    /// The least commission, unless the price is lower.
    #[serde(default, skip_serializing_if = "is_default")]
    pub min_commission: Money,
    /// The seller's fee for a payment through the provider, in hundredths of a percent of the lot's total.
    #[serde(default, skip_serializing_if = "is_default")]
    pub processing_bps: u32,
    /// The fixed part of that fee, which the first lot of each payment pays.
    #[serde(default, skip_serializing_if = "is_default")]
    pub processing_fixed: Money,
    /// `None` if the site had no tax when the lot opened.
    #[serde(default, skip_serializing_if = "is_default")]
    pub tax: Option<TaxTerms>,
    /// `None` if the site collected no identities, or the seller had given none.
    #[serde(default, skip_serializing_if = "is_default")]
    pub identity: Option<IdentityTerms>,
    /// `None` if the lot opened before release 0.4.0.
    #[serde(default, skip_serializing_if = "is_default")]
    pub deadlines: Option<Deadlines>,
    /// `None` if the buyer cannot withdraw from the sale.
    #[serde(default, skip_serializing_if = "is_default")]
    pub returns: Option<ReturnTerms>,
    /// `None` if the lot has a payout of its own, instead of being paid from the seller's balance.
    #[serde(default, skip_serializing_if = "is_default")]
    pub earnings: Option<EarningTerms>,
}

/// How a lot's earnings reach the seller's balance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EarningTerms {
    /// The least time from the delivery until they are credited.
    pub availability_ms: u64,
    /// The share that then stays in the rolling reserve, in hundredths of a percent.
    pub reserve_bps: u32,
    /// How long it stays there.
    pub reserve_ms: u64,
    /// Whether a payment that staff have marked as paid is credited too. Otherwise the operator pays the seller.
    #[serde(default, skip_serializing_if = "is_default")]
    pub covers_marked_payments: bool,
}

/// The time limits after a lot is paid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deadlines {
    /// From the payment until the buyer may cancel a lot that has not shipped.
    pub ship_ms: u64,
    /// From shipping until the lot counts as delivered.
    pub complete_ms: u64,
    /// How long the payout waits after a delivery, unless an operator confirms that. 0 for an established seller.
    #[serde(default, skip_serializing_if = "is_default")]
    pub min_payout_delay_ms: u64,
}

impl SaleTerms {
    /// Whether the seller has a trader's duties. Only declaring themselves private exempts them.
    #[must_use]
    pub fn is_trader(&self) -> bool {
        self.identity.is_none_or(|identity| identity.kind == SellerKind::Trader)
    }

    /// Whether the first format lacks some of these terms.
    #[must_use]
    pub fn needs_format_2(&self) -> bool {
        let has_fees = !self.min_commission.is_zero() || self.processing_bps > 0 || !self.processing_fixed.is_zero();
        has_fees || self.deadlines.is_some()
    }
}
