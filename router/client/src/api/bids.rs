//! Bids, and the seller's decisions on bidders.

use super::{Api, ApiError, Call};
use crate::{
    bidders::{BidderStatus, Bidders},
    wire::{Auction, Verdict},
};
use reqwest::Method;

impl Api {
    /// Places a bid with idempotency key `key`. A bid that the shard rejects returns a [`Verdict`] with `ok: false`.
    /// One that the edge rejects returns [`ApiError::Refused`].
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn bid(&self, id: &str, amount: u64, key: &str) -> Result<Verdict, ApiError> {
        self.retry_bid(id, amount, key, None).await
    }

    /// Retries a bid whose key was sent before. `sent` is the value given on the first attempt, or else the latest
    /// shard time that the caller had seen by then.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn retry_bid(&self, id: &str, amount: u64, key: &str, sent: Option<u64>) -> Result<Verdict, ApiError> {
        let body = match sent {
            Some(sent) => serde_json::json!({ "amount": amount, "sent": sent }),
            None => serde_json::json!({ "amount": amount }),
        };
        self.post_bid(id, body, key).await
    }

    /// Sets a hidden maximum bid. The server bids as much of it as is needed to lead.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn max_bid(&self, id: &str, maximum: u64, key: &str) -> Result<Verdict, ApiError> {
        let body = serde_json::json!({ "amount": maximum, "max": true });
        self.post_bid(id, body, key).await
    }

    async fn post_bid(&self, id: &str, body: serde_json::Value, key: &str) -> Result<Verdict, ApiError> {
        let path = format!("/api/v1/auctions/{id}/bids");
        let call = Call {
            method: Method::POST,
            path: &path,
            body: Some(body),
            key: Some(key),
        };
        match self.call(call).await {
            Err(ApiError::Refused(mut problem)) => match problem.verdict.take() {
                Some(verdict) => Ok(verdict),
                None => Err(ApiError::Refused(problem)),
            },
            other => other,
        }
    }

    /// Lists the bidders' approval statuses. The seller sees all of them, other users only their own.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn bidders(&self, id: &str) -> Result<Bidders, ApiError> {
        self.get(&format!("/api/v1/auctions/{id}/bidders")).await
    }

    /// Requests the seller's approval to bid.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn request_approval(&self, id: &str) -> Result<Bidders, ApiError> {
        let path = format!("/api/v1/auctions/{id}/bidders");
        self.call(Call {
            method: Method::POST,
            path: &path,
            body: None,
            key: None,
        })
        .await
    }

    /// Removes all bids of a banned bidder who leads the auction.
    ///
    /// # Errors
    /// See [`ApiError`]. The code is `stale` if the bidder does not lead.
    pub async fn remove_bids(&self, id: &str, who: &str) -> Result<Auction, ApiError> {
        let path = format!("/api/v1/auctions/{id}/bidders/{who}/bids");
        let key = self.key();
        self.call(Call {
            method: Method::DELETE,
            path: &path,
            body: None,
            key: Some(&key),
        })
        .await
    }

    /// Approves or bans a bidder. [`BidderStatus::None`] clears the status.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn set_bidder_status(&self, id: &str, who: &str, status: &BidderStatus) -> Result<Bidders, ApiError> {
        let path = format!("/api/v1/auctions/{id}/bidders/{who}");
        let body = serde_json::to_value(status).unwrap_or_default();
        self.call(Call {
            method: Method::PUT,
            path: &path,
            body: Some(body),
            key: None,
        })
        .await
    }
}
