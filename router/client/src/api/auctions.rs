//! Creating, running and reading auctions.

use super::{Api, ApiError, Call, to_value, with_query};
use crate::wire::{Auction, ChatMessage, Event, NewAuction, Page};
use reqwest::Method;

impl Api {
    /// Lists auctions. `state` is a comma-separated subset of `live,scheduled,closed`, or empty for all.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn auctions(&self, state: &str, limit: u32, cursor: Option<&str>) -> Result<Page<Auction>, ApiError> {
        let state = Some(state).filter(|state| !state.is_empty());
        let query = serde_json::json!({ "state": state, "limit": limit, "cursor": cursor });
        self.get(&with_query("/api/v1/auctions", &query)).await
    }

    /// Creates a draft auction.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn create(&self, auction: &NewAuction) -> Result<Auction, ApiError> {
        self.post("/api/v1/auctions", to_value(auction)?, None).await
    }

    /// Replaces an auction's definition, provided that `version` is still the current one.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn edit(&self, id: &str, version: u32, auction: &NewAuction) -> Result<Auction, ApiError> {
        let mut body = to_value(auction)?;
        body["version"] = version.into();
        let key = self.key();
        let path = format!("/api/v1/auctions/{id}");
        self.call(Call {
            method: Method::PUT,
            path: &path,
            body: Some(body),
            key: Some(&key),
        })
        .await
    }

    /// Reads an auction. The read is linearizable.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn auction(&self, id: &str) -> Result<Auction, ApiError> {
        self.get(&format!("/api/v1/auctions/{id}")).await
    }

    /// Reads an auction from any replica that has reached version `seq`.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn auction_at_least(&self, id: &str, seq: u64) -> Result<Auction, ApiError> {
        self.get(&format!("/api/v1/auctions/{id}?at_least={seq}")).await
    }

    /// Schedules an auction to start at a Unix time.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn schedule(&self, id: &str, start_at_ms: u64) -> Result<Auction, ApiError> {
        self.post_action(id, "schedule", serde_json::json!({ "start_at_ms": start_at_ms }))
            .await
    }

    /// Starts an auction now.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn start(&self, id: &str) -> Result<Auction, ApiError> {
        self.post_action(id, "start", serde_json::json!({})).await
    }

    /// Pauses the countdown, for `for_ms` or until resumed.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn pause(&self, id: &str, for_ms: Option<u64>) -> Result<Auction, ApiError> {
        let body = for_ms.map_or_else(|| serde_json::json!({}), |ms| serde_json::json!({ "for_ms": ms }));
        self.post_action(id, "pause", body).await
    }

    /// Resumes a paused countdown.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn resume(&self, id: &str) -> Result<Auction, ApiError> {
        self.post_action(id, "resume", serde_json::json!({})).await
    }

    /// Extends the countdown by `ms`.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn extend(&self, id: &str, ms: u64) -> Result<Auction, ApiError> {
        self.post_action(id, "extend", serde_json::json!({ "ms": ms })).await
    }

    /// Cancels an auction.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn cancel(&self, id: &str, reason: &str) -> Result<Auction, ApiError> {
        self.post_action(id, "cancel", serde_json::json!({ "reason": reason }))
            .await
    }

    /// Lists an auction's events after sequence number `after`.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn events(&self, id: &str, after: u64, limit: u32) -> Result<Page<Event>, ApiError> {
        self.get(&format!("/api/v1/auctions/{id}/events?after={after}&limit={limit}"))
            .await
    }

    /// Exports an auction as JSON Lines. With `local`, reads the node's own replica (use with [`Api::pinned`]).
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn export(&self, id: &str, local: bool) -> Result<String, ApiError> {
        let query = if local { "?replica=local" } else { "" };
        let path = format!("/api/v1/auctions/{id}/export{query}");
        let bytes = self
            .send_call(&Call {
                method: Method::GET,
                path: &path,
                body: None,
                key: None,
            })
            .await?;
        String::from_utf8(bytes).map_err(|e| ApiError::Malformed(e.to_string()))
    }

    /// Lists the most recent chat messages.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn chat(&self, id: &str) -> Result<Page<ChatMessage>, ApiError> {
        self.get(&format!("/api/v1/auctions/{id}/chat")).await
    }

    async fn post_action(&self, id: &str, verb: &str, body: serde_json::Value) -> Result<Auction, ApiError> {
        self.post(&format!("/api/v1/auctions/{id}/{verb}"), body, None).await
    }
}
