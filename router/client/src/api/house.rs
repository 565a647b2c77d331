//! Chat moderation, available to an auction's seller, its chat moderators, site moderators and operators.

use super::{Api, ApiError, to_value};
use serde::{Deserialize, Serialize};

/// The moderation settings of an auction's chat.
#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(default)]
pub struct House {
    /// Slow mode: minimum seconds between two messages of one user. 0 disables it.
    pub slow_s: u32,
    /// Users who may moderate besides the seller.
    pub hosts: Vec<String>,
    /// The pinned message, or empty for none.
    pub pinned: String,
    /// Banned words.
    pub words: Vec<String>,
    /// Users who are currently muted.
    pub quiet: Vec<Silenced>,
}

/// A muted user.
#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Silenced {
    /// User id.
    pub who: String,
    /// When the mute ends, in Unix milliseconds.
    pub until_ms: u64,
}

/// A moderation action.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum ChatOrder {
    /// Sets slow mode.
    Slow {
        /// Minimum seconds between two messages of one user, at most 600. 0 disables slow mode.
        s: u32,
    },
    /// Mutes a user.
    Quiet {
        /// User id.
        who: String,
        /// Duration, at most 10,080 (a week). 0 unmutes.
        minutes: u32,
    },
    /// Adds or removes a chat moderator.
    Host {
        /// User id.
        who: String,
        /// True to add, false to remove.
        is: bool,
    },
    /// Pins a message above the chat.
    Pin {
        /// The message. Empty unpins it.
        text: String,
    },
    /// Deletes a message.
    Delete {
        /// The message's `chat_epoch`.
        chat_epoch: u64,
        /// The message's `cseq`.
        cseq: u64,
    },
    /// Bans or unbans a word.
    Word {
        /// The word, at least two letters or digits long.
        word: String,
        /// True to ban, false to unban.
        is: bool,
    },
    /// Posts an announcement.
    Announce {
        /// The announcement.
        text: String,
    },
}

impl Api {
    /// Reads a chat's moderation settings. Requires moderation rights.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn chat_rules(&self, id: &str) -> Result<House, ApiError> {
        self.get(&format!("/api/v1/auctions/{id}/chat/orders")).await
    }

    /// Applies a moderation action and returns the updated settings.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn order_chat(&self, id: &str, order: &ChatOrder) -> Result<House, ApiError> {
        let path = format!("/api/v1/auctions/{id}/chat/orders");
        self.post(&path, to_value(order)?, None).await
    }
}
