//! The stored tombstones, and which messages each one covers.
//!
//! `raft_store::recovery::revocations` carries the tombstones and their log across a restore.

use crate::revocations::append_marker;
use archive::Record;
use auction::{AuctionId, Id};
use commerce_core::{
    context::{Operation, Transaction},
    records::{Erasure, Export, Page, RecordKind, Retention},
    registry::Registry,
};
use commerce_types::error::Result;
use router_core::{ports::ChatMessage, presence::viewer_hash};
use serde::{Deserialize, Serialize};

/// Entries that the log, and each edge's mirror of it, keeps.
pub(super) const LOG_LEN: usize = 10_000;
/// A restore can leave the log too long, so an append may delete several entries.
const DELETIONS_PER_APPEND: usize = 8;

/// A message's `(chat_epoch, cseq)`.
pub(super) type Position = (u64, u64);

pub fn register(registry: &mut Registry) {
    registry.kind::<Tombstone>().kind::<LogEntry>().kind::<PinSource>();
    registry.operation::<AppendTombstone>();
}

/// Starts the record names of wiped messages.
pub(super) const WIPE_PREFIX: &str = "text/";

/// Identifies a chat and its owner.
#[derive(Clone)]
pub struct ChatId {
    pub room: AuctionId,
    pub seller: Id,
}

/// Identifies a message within its room.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MessageRef {
    pub position: Position,
    pub from: Id,
    pub at_ms: u64,
}

impl From<&ChatMessage> for MessageRef {
    fn from(message: &ChatMessage) -> MessageRef {
        MessageRef {
            position: (message.chat_epoch, message.cseq),
            from: message.from.clone(),
            at_ms: message.at_ms,
        }
    }
}

/// What a tombstone removes.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Target {
    Message(AuctionId, Position),
    UserInRoom(AuctionId, Id),
    /// A user's messages in all chats of a seller. The seller is first.
    UserAtSeller(Id, Id),
    User(Id),
    /// The message with this position and time, and its stored text.
    Text(AuctionId, Position, u64),
    /// Only the name on a user's messages.
    Name(Id),
}

impl Target {
    /// Every target that includes a message.
    pub(super) fn all_of(chat: &ChatId, message: &MessageRef) -> [Target; 6] {
        let ChatId { room, seller } = chat;
        [
            Target::Message(room.clone(), message.position),
            Target::UserInRoom(room.clone(), message.from.clone()),
            Target::UserAtSeller(seller.clone(), message.from.clone()),
            Target::User(message.from.clone()),
            Target::Text(room.clone(), message.position, message.at_ms),
            Target::Name(message.from.clone()),
        ]
    }

    pub(super) fn applies_in(&self, chat: &ChatId) -> bool {
        match self {
            Target::Message(own, _) | Target::UserInRoom(own, _) | Target::Text(own, ..) => *own == chat.room,
            Target::UserAtSeller(seller, _) => *seller == chat.seller,
            Target::User(_) | Target::Name(_) => true,
        }
    }

    pub(super) fn record_name(&self) -> String {
        match self {
            Target::Message(room, (chat_epoch, cseq)) => format!("message/{room}/{chat_epoch}/{cseq}"),
            Target::UserInRoom(room, user) => format!("user/{user}/{room}"),
            Target::UserAtSeller(seller, user) => format!("seller/{seller}/{user}"),
            Target::Text(room, (chat_epoch, cseq), at_ms) => format!("{WIPE_PREFIX}{room}/{chat_epoch}/{cseq}/{at_ms}"),
            Target::User(user) => format!("user/{user}"),
            Target::Name(user) => format!("name/{user}"),
        }
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Tombstone {
    pub(super) target: Target,
    pub(super) by: Id,
    /// Later messages are not covered: a user may return, and positions repeat after a restore.
    pub(super) until_ms: u64,
    /// For a wipe, the versions without the text that replace the archive's records.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) blanks: Vec<Record>,
    /// The [`retry_key`] of the latest removed messages, which a new leader would accept again.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) retry_keys: Vec<u64>,
}

/// The same for a message and its sender's retries.
pub(super) fn retry_key(room: &AuctionId, message: &ChatMessage) -> u64 {
    viewer_hash(&format!("{room}/{}/{}", message.from, message.id))
}

impl Tombstone {
    pub(super) fn new(target: Target, by: &Id, until_ms: u64) -> Tombstone {
        Tombstone {
            target,
            by: by.clone(),
            until_ms,
            blanks: Vec::new(),
            retry_keys: Vec::new(),
        }
    }
}

impl RecordKind for Tombstone {
    const KIND: &'static str = "chat_tombstone";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("it holds only ids and a time");
    const ERASURE: Erasure = Erasure::Keep("it keeps messages and names hidden, and holds only ids");
    const RETENTION: Retention = Retention::Permanent;
}

/// Named by the partition's sequence, which never goes back, even in a restore.
#[derive(Serialize, Deserialize)]
pub(super) struct LogEntry(pub(super) Tombstone);

impl RecordKind for LogEntry {
    const KIND: &'static str = "chat_tombstone_log";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Tombstone::EXPORT;
    const ERASURE: Erasure = Tombstone::ERASURE;
    const RETENTION: Retention = Retention::Until("10,000 later entries");
}

/// The message from which a pinned text was copied. In the room's partition.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct PinSource(pub(super) MessageRef);

impl PinSource {
    pub(super) fn record_name(text: &str) -> String {
        format!("{:016x}", viewer_hash(text))
    }
}

impl RecordKind for PinSource {
    const KIND: &'static str = "chat_pin_source";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Tombstone::EXPORT;
    const ERASURE: Erasure = Tombstone::ERASURE;
    const RETENTION: Retention = Retention::Permanent;
}

/// What must be hidden of one message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Redaction {
    /// The moderator who removed it.
    pub removed_by: Option<Id>,
    pub is_name_erased: bool,
    /// Not even moderators may read the text.
    pub is_wiped: bool,
}

impl Redaction {
    /// `find` returns a target's tombstone.
    pub(super) fn of<'a>(
        chat: &ChatId,
        message: &MessageRef,
        find: impl Fn(&Target) -> Option<&'a Tombstone>,
    ) -> Redaction {
        let mut redaction = Redaction::default();
        let targets = Target::all_of(chat, message);
        let tombstones = targets.iter().filter_map(find);
        for tombstone in tombstones.filter(|tombstone| message.at_ms <= tombstone.until_ms) {
            redaction.is_wiped |= matches!(tombstone.target, Target::Text(..));
            if matches!(tombstone.target, Target::Name(_)) {
                redaction.is_name_erased = true;
            } else if redaction.removed_by.is_none() {
                redaction.removed_by = Some(tombstone.by.clone());
            }
        }
        redaction
    }

    /// The message as viewers get it, if they do.
    pub(super) fn apply(&self, mut message: ChatMessage) -> Option<ChatMessage> {
        if self.is_name_erased {
            message.name.clear();
        }
        self.removed_by.is_none().then_some(message)
    }
}

/// Returns whether the target had no tombstone yet.
#[derive(Serialize, Deserialize)]
pub(super) struct AppendTombstone {
    pub(super) partition: Id,
    pub(super) tombstone: Tombstone,
}

#[erased::boxed]
impl Operation for AppendTombstone {
    const NAME: &'static str = "chat.append_tombstone";
    type Output = bool;

    fn partition(&self) -> &Id {
        &self.partition
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<bool> {
        let name = self.tombstone.target.record_name();
        let known = tx.get::<Tombstone>(&name).await?;
        let is_repeat = known.as_ref().is_some_and(|known| match known.target {
            // A repeated wipe no longer finds the text, and so has fewer blanks, unless the first found none.
            Target::Text(..) => !known.blanks.is_empty() || self.tombstone.blanks.is_empty(),
            _ => known.until_ms >= self.tombstone.until_ms,
        });
        if is_repeat {
            return Ok(false);
        }
        let excess = (tx.count::<LogEntry>().await? as usize + 1).saturating_sub(LOG_LEN);
        if excess > 0 {
            let oldest = Page::first(excess.min(DELETIONS_PER_APPEND));
            for entry in tx.list::<LogEntry>(oldest).await? {
                tx.delete::<LogEntry>(&entry.name).await?;
            }
        }
        let sequence = append_marker(tx).await?;
        let entry = LogEntry(self.tombstone.clone());
        tx.put(&sequence, &entry).await?;
        tx.put(&name, &self.tombstone).await?;
        Ok(known.is_none())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_formats_do_not_change() {
        for (target, name) in [
            (r#"{"message":["tea",[1,2]]}"#, "message/tea/1/2"),
            (r#"{"user_in_room":["tea","m-eve"]}"#, "user/m-eve/tea"),
            (r#"{"user":"m-eve"}"#, "user/m-eve"),
            (r#"{"user_at_seller":["m-sue","m-eve"]}"#, "seller/m-sue/m-eve"),
            (r#"{"text":["tea",[1,2],3]}"#, "text/tea/1/2/3"),
            (r#"{"name":"m-eve"}"#, "name/m-eve"),
        ] {
            let stored = format!(r#"{{"target":{target},"by":"m-sue","until_ms":5}}"#);
            let entry: LogEntry = serde_json::from_str(&stored).unwrap();
            assert_eq!(serde_json::to_string(&entry).unwrap(), stored);
            assert_eq!(entry.0.target.record_name(), name);
        }
        let stored = r#"{"position":[1,2],"from":"m-eve","at_ms":5}"#;
        let source: PinSource = serde_json::from_str(stored).unwrap();
        assert_eq!(serde_json::to_string(&source).unwrap(), stored);
    }
}
