//! The caller's own auctions, and search. Both are paginated with [`Page::cursor`].

use super::{Api, ApiError, Call, Order, to_value, with_query};
use crate::wire::{Auction, Page};
use reqwest::Method;
use serde::{Deserialize, Serialize};

/// An auction that the caller watches, bid in or sells.
#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(default)]
pub struct MyAuction {
    /// The auction's current state.
    pub auction: Auction,
    /// Whether it is on the caller's watch list.
    pub watching: bool,
    /// Whether the caller bid in it.
    pub bid: bool,
    /// Whether the caller is the seller.
    pub sells: bool,
    /// The order, if the caller is a party to the sale.
    pub order: Option<Order>,
}

/// Search filters. An absent filter matches everything.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize)]
pub struct Search {
    /// Words or word prefixes of the title.
    pub q: Option<String>,
    /// `live`, `scheduled` or `closed`.
    pub state: Option<String>,
    /// The seller's user id.
    pub seller: Option<String>,
    /// ISO 4217 currency code.
    pub currency: Option<String>,
    /// Minimum price in minor units.
    pub min: Option<u64>,
    /// Maximum price in minor units.
    pub max: Option<u64>,
    /// Inclusive lower bound on [`SearchResult::at_ms`].
    pub from_ms: Option<u64>,
    /// Exclusive upper bound on [`SearchResult::at_ms`].
    pub to_ms: Option<u64>,
    /// Page size, at most 100.
    pub limit: Option<u32>,
}

/// A search result.
#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(default)]
pub struct SearchResult {
    /// Actual or scheduled start in Unix milliseconds. In lists of closed auctions, the closing time.
    pub at_ms: u64,
    /// The auction's current or final state.
    pub auction: Auction,
}

impl Api {
    /// Lists the caller's auctions. Requires an account. `what` is `watching`, `bids`, `sales`, `bought`, or empty for
    /// all.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn my_auctions(&self, what: &str, cursor: Option<&str>) -> Result<Page<MyAuction>, ApiError> {
        let what = Some(what).filter(|what| !what.is_empty());
        let query = serde_json::json!({ "what": what, "cursor": cursor });
        self.get(&with_query("/api/v1/me/auctions", &query)).await
    }

    /// Adds an auction to the caller's watch list, or removes it.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn watch(&self, id: &str, watching: bool) -> Result<(), ApiError> {
        let path = format!("/api/v1/me/auctions/{id}");
        let call = Call {
            method: Method::PUT,
            path: &path,
            body: Some(serde_json::json!({ "watching": watching })),
            key: None,
        };
        self.send_call(&call).await.map(|_| ())
    }

    /// Searches for auctions that match all filters, newest first.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn search(&self, filters: &Search, cursor: Option<&str>) -> Result<Page<SearchResult>, ApiError> {
        let mut query = to_value(filters)?;
        query["cursor"] = cursor.into();
        self.get(&with_query("/api/v1/search", &query)).await
    }
}
