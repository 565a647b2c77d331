//! The tax on an order.

use commerce::orders::model::Line;
use router_core::viewer_state::TaxLiability;
use router_users::seller_bodies::tax_liability;
use serde::Serialize;
use utoipa::ToSchema;

/// Whether an order's tax is known. Only a `calculated` order can be paid. While it is `pending`, a payment gets 503
/// and can be retried. A checkout's quote has no added tax yet.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum OrderTaxStatus {
    /// The buyer has not checked out.
    NeedsAddress,
    /// It is being calculated.
    Pending,
    /// The buyer must check out with another address.
    AddressRefused,
    Calculated,
}

/// The tax on one lot's price and shipping fee, in minor units.
#[derive(Serialize, ToSchema)]
pub(crate) struct OrderTax {
    status: OrderTaxStatus,
    /// Whether the price and the shipping fee include it. Otherwise `total` has it on top of them.
    inclusive: bool,
    liability: TaxLiability,
    /// 0 until it is calculated.
    pub(crate) amount: u64,
    /// The part of it that the buyer has been granted back.
    refunded: u64,
    /// Where it is owed, such as `US-CA`.
    #[serde(skip_serializing_if = "Option::is_none")]
    jurisdiction: Option<String>,
    /// The rate in parts per million.
    #[serde(skip_serializing_if = "Option::is_none")]
    rate_ppm: Option<u32>,
}

impl OrderTax {
    pub(crate) fn of(line: &Line) -> Option<OrderTax> {
        let sale = line.sale_tax()?;
        let amounts = line.tax.amounts.as_ref();
        let status = match amounts {
            Some(_) => OrderTaxStatus::Calculated,
            None if line.tax.waiting_since_ms.is_some() => OrderTaxStatus::Pending,
            None if line.tax.is_address_refused => OrderTaxStatus::AddressRefused,
            None => OrderTaxStatus::NeedsAddress,
        };
        Some(OrderTax {
            status,
            inclusive: sale.is_inclusive,
            liability: tax_liability(sale.liability),
            amount: line.tax_amount().get(),
            refunded: line.refunded_tax().get(),
            jurisdiction: amounts.map(|tax| tax.jurisdiction.clone()),
            rate_ppm: amounts.map(|tax| tax.rate_ppm),
        })
    }
}
