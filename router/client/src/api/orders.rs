//! Orders: payment and delivery after a sale.

use super::{Api, ApiError, Order, OrderAction, to_value};

impl Api {
    /// Reads an auction's order. Available to its buyer and seller.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn order(&self, id: &str) -> Result<Order, ApiError> {
        self.get(&format!("/api/v1/auctions/{id}/order")).await
    }

    /// Advances an order, for example by paying or settling it.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn advance_order(&self, id: &str, action: &OrderAction) -> Result<Order, ApiError> {
        let path = format!("/api/v1/auctions/{id}/order");
        self.post(&path, to_value(action)?, None).await
    }
}
