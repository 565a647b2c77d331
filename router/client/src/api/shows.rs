//! Shows: one stream and one chat for a queue of lots.

use super::{Api, ApiError, Call, Show, to_value, with_query};
use reqwest::Method;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// A show's details.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize)]
pub struct NewShow {
    /// Single-line title.
    pub title: String,
    /// Free-text description.
    pub description: String,
    /// The announced start in Unix milliseconds.
    pub start_at_ms: Option<u64>,
}

#[derive(Deserialize)]
struct ShowList {
    items: Vec<Show>,
}

impl Api {
    /// Creates a show.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn create_show(&self, show: &NewShow) -> Result<Show, ApiError> {
        self.post("/api/v1/shows", to_value(show)?, None).await
    }

    /// Reads a show. The read is linearizable.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn show(&self, id: &str) -> Result<Show, ApiError> {
        self.get(&format!("/api/v1/shows/{id}")).await
    }

    /// Lists a seller's latest shows, newest first.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn shows_of(&self, seller: &str) -> Result<Vec<Show>, ApiError> {
        let path = with_query("/api/v1/shows", &json!({ "seller": seller }));
        Ok(self.get::<ShowList>(&path).await?.items)
    }

    /// Replaces a show's details.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn edit_show(&self, id: &str, show: &NewShow) -> Result<Show, ApiError> {
        self.change_show(Method::PUT, id, to_value(show)?).await
    }

    /// Returns a show's private rehearsal, which the first call creates.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn rehearse_show(&self, id: &str) -> Result<Show, ApiError> {
        self.change_show(Method::POST, &format!("{id}/rehearsal"), json!({}))
            .await
    }

    /// Queues a draft at `position`, where 0 is next, or at the end.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn add_lot(&self, id: &str, auction: &str, position: Option<u16>) -> Result<Show, ApiError> {
        let body = json!({ "auction": auction, "position": position });
        self.change_show(Method::POST, &format!("{id}/lots"), body).await
    }

    /// Moves these lots to the front of the queue.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn reorder_lots(&self, id: &str, order: &[&str]) -> Result<Show, ApiError> {
        let body = json!({ "order": order });
        self.change_show(Method::PUT, &format!("{id}/lots"), body).await
    }

    /// Removes a waiting lot, which becomes an ordinary draft.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn remove_lot(&self, id: &str, lot: &str) -> Result<Show, ApiError> {
        let path = format!("{id}/lots/{lot}");
        self.change_show(Method::DELETE, &path, json!({})).await
    }

    /// Skips a waiting lot, or returns it to the queue.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn set_lot_skipped(&self, id: &str, lot: &str, is_skipped: bool) -> Result<Show, ApiError> {
        let path = format!("{id}/lots/{lot}/{}", if is_skipped { "skip" } else { "requeue" });
        self.change_show(Method::POST, &path, json!({})).await
    }

    /// Queues a closed lot's item again. The old lot's `relisted_as` names the new one.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn relist_lot(&self, id: &str, lot: &str) -> Result<Show, ApiError> {
        let path = format!("{id}/lots/{lot}/relist");
        self.change_show(Method::POST, &path, json!({})).await
    }

    /// Starts the lot that follows `after`, which is the show's `last`. Repeating the call starts no further lot.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn next_lot(&self, id: &str, after: Option<&str>) -> Result<Show, ApiError> {
        let body = json!({ "after": after });
        self.change_show(Method::POST, &format!("{id}/next"), body).await
    }

    /// Ends a show.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn end_show(&self, id: &str) -> Result<Show, ApiError> {
        self.change_show(Method::POST, &format!("{id}/end"), json!({})).await
    }

    /// Sends a request that is idempotent without a key.
    async fn change_show(&self, method: Method, path: &str, body: Value) -> Result<Show, ApiError> {
        self.call(Call {
            method,
            path: &format!("/api/v1/shows/{path}"),
            body: Some(body),
            key: None,
        })
        .await
    }
}
