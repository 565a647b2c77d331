//! A parcel's amounts, as the lists, an order's page and the receipt return them.

use commerce::{
    bill::{Bill, CardLabel},
    orders::{
        model::{LineIndex, Order},
        order_number,
    },
};
use serde::Serialize;
use utoipa::ToSchema;

/// The amounts of the lots that ship together, or that await checkout together, in minor units.
#[derive(Serialize, ToSchema)]
pub(crate) struct ParcelBill {
    /// The order number of its first lot. Orders with the same seller and the same value here share the parcel.
    number: String,
    /// It includes refunded lots.
    lot_count: u64,
    /// The prices.
    subtotal: u64,
    /// Absent before checkout.
    #[serde(skip_serializing_if = "Option::is_none")]
    shipping_fee: Option<u64>,
    /// The tax on top of the prices and the shipping fee.
    added_tax: u64,
    /// The tax that they include.
    included_tax: u64,
    /// Everything, before refunds.
    total: u64,
    /// What has arrived, before refunds.
    paid: u64,
    /// What the buyer owes, including payments that are only reported or in progress.
    due: u64,
    /// What the buyer has been granted back, whether or not it has arrived.
    refunded: u64,
    /// What is left of the totals of the disputed lots.
    disputed: u64,
}

impl ParcelBill {
    pub(crate) fn of(order: &Order, at: LineIndex) -> ParcelBill {
        ParcelBill::new(order, &order.billed_with(at), &order.bill(at))
    }

    pub(crate) fn new(order: &Order, lines: &[LineIndex], bill: &Bill) -> ParcelBill {
        let first = &order.lines[lines[0]];
        ParcelBill {
            number: order_number(&first.auction, first.offer),
            lot_count: lines.len() as u64,
            subtotal: bill.subtotal,
            shipping_fee: bill.shipping_fee,
            added_tax: bill.added_tax,
            included_tax: bill.included_tax,
            total: bill.total,
            paid: bill.paid,
            due: bill.due,
            refunded: bill.refunded,
            disputed: bill.disputed,
        }
    }
}

/// The card that paid. Only the buyer sees it, until the order's personal data is erased.
#[derive(Serialize, ToSchema)]
pub(crate) struct ChargedCard {
    /// The card network, such as `visa`, or another payment method, such as `kakao_pay`.
    brand: String,
    /// Empty without a card. The processor may mask digits with `*`.
    last4: String,
}

impl From<CardLabel> for ChargedCard {
    fn from(CardLabel { brand, last4 }: CardLabel) -> ChargedCard {
        ChargedCard { brand, last4 }
    }
}
