//! Chat moderation, available to an auction's seller, its chat moderators, site moderators and operators.

use super::{Api, ApiError, ModerationAction, ModerationListChange, MutedUser, SellerModeration, to_value};
use serde::Deserialize;

/// The moderation settings of an auction's chat.
#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(default)]
pub struct ChatSettings {
    /// Slow mode: minimum seconds between two messages of one user. 0 disables it.
    pub slow_s: u32,
    /// Users who may moderate besides the seller.
    pub moderators: Vec<String>,
    /// The pinned message, or empty for none.
    pub pinned: String,
    /// Banned words.
    pub words: Vec<String>,
    /// Users who are currently muted.
    pub muted: Vec<MutedUser>,
}

#[derive(Deserialize)]
struct Removal {
    complete: bool,
}

impl Api {
    /// Removes a user's messages so far from the chat of an auction or a show. Returns false if that covered only the
    /// chat's last 200 messages. The seller's own request covers all of their chats. `at_ms` is the time of one of the
    /// messages, and is needed if none is among the chat's last 1,000.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn remove_chat_messages(&self, id: &str, user: &str, at_ms: Option<u64>) -> Result<bool, ApiError> {
        let path = format!("/api/v1/auctions/{id}/chat/removals");
        let removal: Removal = self
            .post(&path, serde_json::json!({"who": user, "at_ms": at_ms}), None)
            .await?;
        Ok(removal.complete)
    }

    /// Deletes the message at `(chat_epoch, cseq)` and overwrites its stored text. For site moderators and operators.
    /// Its time `at_ms` is needed unless it is among the chat's last 1,000.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn wipe_chat_message(&self, id: &str, position: (u64, u64), at_ms: Option<u64>) -> Result<(), ApiError> {
        let body = serde_json::json!({"room": id, "chat_epoch": position.0, "cseq": position.1, "at_ms": at_ms});
        self.post::<Removal>("/api/v1/admin/chat/wipes", body, None)
            .await
            .map(drop)
    }

    /// Removes a user's messages so far from every chat. For site moderators and operators.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn remove_chat_messages_everywhere(&self, user: &str) -> Result<(), ApiError> {
        let body = serde_json::json!({"who": user});
        self.post::<Removal>("/api/v1/admin/chat/removals", body, None)
            .await
            .map(drop)
    }

    /// Reads a seller's barred users, banned words and moderators. For the seller and those moderators.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn seller_moderation(&self, seller: &str) -> Result<SellerModeration, ApiError> {
        self.get(&format!("/api/v1/sellers/{seller}/moderation")).await
    }

    /// Changes one of a seller's lists in all of their shows and lots, and returns the lists.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn change_seller_moderation(
        &self,
        seller: &str,
        change: &ModerationListChange,
    ) -> Result<SellerModeration, ApiError> {
        let path = format!("/api/v1/sellers/{seller}/moderation");
        self.post(&path, to_value(change)?, None).await
    }

    /// Reads a chat's moderation settings. Requires moderation rights.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn chat_settings(&self, id: &str) -> Result<ChatSettings, ApiError> {
        self.get(&format!("/api/v1/auctions/{id}/chat/moderation")).await
    }

    /// Applies a moderation action and returns the updated settings.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn moderate_chat(&self, id: &str, action: &ModerationAction) -> Result<ChatSettings, ApiError> {
        let path = format!("/api/v1/auctions/{id}/chat/moderation");
        self.post(&path, to_value(action)?, None).await
    }
}
