//! Orders: payment and delivery after a sale.

use super::{Api, ApiError, Call, to_value};
use reqwest::Method;
use serde::{Deserialize, Serialize};
use serde_json::json;

/// An order. Amounts are in minor units.
#[derive(Clone, PartialEq, Eq, Debug, Deserialize)]
#[non_exhaustive]
pub struct OrderDetails {
    /// The auction's id, which is also the order's.
    pub auction: String,
    /// The order number that people quote.
    pub number: String,
    /// 1 for the winner, and one more for each second-chance offer.
    pub offer: u32,
    /// The order's state, such as `awaiting_payment` or `paid`.
    pub state: String,
    /// The seller.
    pub seller: OrderParty,
    /// The recipient of this offer.
    pub buyer: OrderParty,
    /// The ISO 4217 currency code.
    pub currency: String,
    /// The lot's price.
    pub amount: u64,
    /// What one payment for the combined lots covers, including shipping. 0 once paid.
    pub amount_due: u64,
    /// The payment deadline in Unix milliseconds.
    pub due_ms: Option<u64>,
    /// The number of bidders left for second-chance offers. Hidden from the buyer.
    pub runners_up: Option<u64>,
    /// The names of the actions that the caller can take next.
    pub available_actions: Vec<String>,
}

/// A buyer or a seller.
#[derive(Clone, PartialEq, Eq, Debug, Deserialize)]
pub struct OrderParty {
    /// The user's id.
    pub id: String,
    /// Empty if the account was erased.
    pub name: String,
}

/// Where a parcel goes. The country decides which fields may be empty.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize)]
pub struct ShippingAddress {
    /// The recipient.
    pub name: String,
    /// The recipient's phone number.
    pub phone: String,
    /// The ISO 3166-1 alpha-2 code.
    pub country: String,
    /// The postal code.
    pub postal_code: String,
    /// The state or province.
    pub region: String,
    /// The city.
    pub city: String,
    /// The street address.
    pub line1: String,
    /// The building or unit.
    pub line2: String,
}

/// An action on an order. An `amount` is the `amount_due` that the user saw, and the action fails if that has changed.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[serde(tag = "action", rename_all = "snake_case")]
#[non_exhaustive]
pub enum OrderAction {
    /// The buyer pays through the payment provider.
    Pay {
        /// `saved_card`, or the provider's id of the payment method.
        method: String,
        /// The amount to pay.
        amount: u64,
    },
    /// The buyer reports a direct payment.
    ReportPayment {
        /// The amount sent.
        amount: u64,
    },
    /// The seller has received a direct payment.
    ConfirmPayment {
        /// The amount received.
        amount: u64,
    },
    /// The seller has not received the reported payment.
    RejectPayment,
    /// The seller moves the payment deadline.
    SetDeadline {
        /// The time left to pay, from 1 to 720.
        hours: u32,
    },
    /// The seller has shipped the order, or handed it over in person.
    Ship {
        /// Any name, such as `Pickup`.
        carrier: String,
        /// May be empty.
        tracking_number: String,
    },
    /// The order has arrived.
    ConfirmDelivery,
    /// Ends the sale of this lot.
    Cancel,
    /// The seller refunds this lot in full.
    Refund,
    /// The seller has returned a direct payment.
    ConfirmRefund,
}

impl Api {
    /// Reads an auction's order. Available to its buyer, its seller and operators.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn order(&self, id: &str) -> Result<OrderDetails, ApiError> {
        self.get(&format!("/api/v1/orders/{id}")).await
    }

    /// Gives the address for one lot, which fixes its shipping fee. The buyer can then pay.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn check_out(&self, id: &str, address: &ShippingAddress) -> Result<OrderDetails, ApiError> {
        let call = Call {
            method: Method::PUT,
            path: &format!("/api/v1/orders/{id}/checkout"),
            body: Some(json!({ "address": address })),
            key: None,
        };
        self.call(call).await
    }

    /// Advances an order, for example by paying or shipping it.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn advance_order(&self, id: &str, action: &OrderAction) -> Result<OrderDetails, ApiError> {
        let path = format!("/api/v1/orders/{id}/actions");
        self.post(&path, to_value(action)?, None).await
    }

    /// Offers a lot whose sale has ended to the next bidder, if the price reaches the reserve. `offer` is the new
    /// offer's number, so that a retry cannot skip a bidder.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn offer_to_next(&self, id: &str, offer: u32) -> Result<OrderDetails, ApiError> {
        let path = format!("/api/v1/orders/{id}/offers");
        self.post(&path, json!({ "offer": offer }), None).await
    }

    /// Exports the caller's sales as a CSV file.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn sales_csv(&self) -> Result<Vec<u8>, ApiError> {
        self.download("/api/v1/me/sales.csv").await
    }

    /// Exports the caller's sales as an Excel workbook, in which text stays text.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn sales_xlsx(&self) -> Result<Vec<u8>, ApiError> {
        self.download("/api/v1/me/sales.xlsx").await
    }

    pub(super) async fn download(&self, path: &str) -> Result<Vec<u8>, ApiError> {
        let call = Call {
            method: Method::GET,
            path,
            body: None,
            key: None,
        };
        self.send_call(&call).await
    }
}
