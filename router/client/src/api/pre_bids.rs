//! Pre-bids: hidden maximums on lots that have not opened.

use super::{Api, ApiError, Call};
use reqwest::Method;
use serde::Deserialize;
use serde_json::{Value, json};

#[derive(Deserialize)]
struct PreBid {
    amount: Option<u64>,
}

impl Api {
    /// Places or replaces a pre-bid on a show's waiting lot, or on a scheduled auction. With the `version` that the
    /// bidder saw, it is refused as `stale` if the seller has edited the auction since.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn place_pre_bid(&self, id: &str, maximum: u64, version: Option<u32>) -> Result<(), ApiError> {
        let body = json!({ "amount": maximum, "version": version });
        self.change_pre_bid(Method::PUT, id, Some(body)).await
    }

    /// Withdraws the caller's pre-bid, if there is one.
    ///
    /// # Errors
    /// See [`ApiError`]. It is refused as `wrong_phase` once the auction has opened.
    pub async fn withdraw_pre_bid(&self, id: &str) -> Result<(), ApiError> {
        self.change_pre_bid(Method::DELETE, id, None).await
    }

    /// Reads the maximum of the caller's pre-bid. `None` if there is none, or once the auction has opened.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn pre_bid(&self, id: &str) -> Result<Option<u64>, ApiError> {
        let path = format!("/api/v1/auctions/{id}/pre-bid");
        Ok(self.get::<PreBid>(&path).await?.amount)
    }

    async fn change_pre_bid(&self, method: Method, id: &str, body: Option<Value>) -> Result<(), ApiError> {
        let (path, key) = (format!("/api/v1/auctions/{id}/pre-bid"), self.key());
        let call = Call {
            method,
            path: &path,
            body,
            key: Some(&key),
        };
        self.send_call(&call).await.map(drop)
    }
}
