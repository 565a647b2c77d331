//! A room's chat after removed messages have been filtered out.

use crate::{frames::RedactedUser, ports::ChatMessage};

/// What a room must publish next.
pub enum ChatUpdate {
    /// An item of the leader's stream.
    Item(ChatMessage),
    /// The message at this `(chat_epoch, cseq)` was removed.
    Removed((u64, u64)),
    /// A message that the room has shown, now without its sender's name.
    Anonymized(ChatMessage),
    /// The latest users whose messages or names a page must drop, wherever it got them.
    Users(Vec<RedactedUser>),
}
