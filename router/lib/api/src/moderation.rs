//! Chat moderation. The moderation log stores serialized actions, so a changed name needs a reader for the stored one.

use serde::{Deserialize, Serialize};

/// A chat moderation action.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(tag = "kind", rename_all = "snake_case", deny_unknown_fields)]
pub enum ModerationAction {
    /// Sets slow mode.
    Slow {
        /// Minimum seconds between two messages of one user, at most 600. 0 disables slow mode.
        #[cfg_attr(feature = "openapi", schema(maximum = 600))]
        s: u32,
    },
    /// Mutes a user.
    Mute {
        /// User id.
        #[cfg_attr(feature = "openapi", schema(pattern = "^[A-Za-z0-9_-]{1,64}$"))]
        who: String,
        /// Duration, at most 10,080 (a week). 0 unmutes.
        #[cfg_attr(feature = "openapi", schema(maximum = 10_080))]
        minutes: u32,
    },
    /// Adds or removes a chat moderator.
    Moderator {
        /// User id.
        #[cfg_attr(feature = "openapi", schema(pattern = "^[A-Za-z0-9_-]{1,64}$"))]
        who: String,
        /// True to add, false to remove.
        is: bool,
    },
    /// Pins a message above the chat.
    Pin {
        /// The message. Empty unpins it.
        #[cfg_attr(feature = "openapi", schema(max_length = 300))]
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
    BanWord {
        /// The word, at least two letters or digits long.
        #[cfg_attr(
            feature = "openapi",
            schema(max_length = 30, pattern = "[가-힣a-zA-Z0-9].*[가-힣a-zA-Z0-9]")
        )]
        word: String,
        /// True to ban, false to unban.
        is: bool,
    },
    /// Posts an announcement.
    Announce {
        /// The announcement.
        #[cfg_attr(
            feature = "openapi",
            schema(
                min_length = 1,
                max_length = 300,
                pattern = r"^[^\x00-\x1f\x7f-\x9f]*[^\s\x00-\x1f\x7f-\x9f][^\x00-\x1f\x7f-\x9f]*$"
            )
        )]
        text: String,
    },
}

/// A muted user.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(default)]
pub struct MutedUser {
    /// User id.
    pub who: String,
    /// When the mute ends, in Unix milliseconds.
    pub until_ms: u64,
}

/// The lists that hold in all of a seller's shows and lots.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SellerModeration {
    /// The ids of the users who can neither bid nor chat.
    pub barred: Vec<String>,
    /// Banned words, in their normalized form.
    pub words: Vec<String>,
    /// The ids of the users who moderate the seller's chats.
    pub moderators: Vec<String>,
}

/// One of a seller's moderation lists.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum ModerationList {
    /// Barred users.
    Barred,
    /// Banned words.
    Words,
    /// Chat moderators.
    Moderators,
}

/// Adds a value to one of a seller's moderation lists, or removes it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct ModerationListChange {
    /// The list.
    pub list: ModerationList,
    /// A user id, or a word of at most 30 characters.
    pub value: String,
    /// True to add, false to remove.
    pub listed: bool,
}
