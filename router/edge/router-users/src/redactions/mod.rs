//! Keeps removed chat messages, and the names of erased accounts, from being served.
//!
//! A message has copies at its leader, in Redis, in the edges' rooms and in any node's archive. None is replicated, and
//! some may be unreachable or not yet written. A removal is therefore a replicated tombstone, which the edge applies to
//! whatever copy it serves. For a wiped text or an erased name, every node also overwrites the stored copies.
//! An edge that cannot read the log does not know what was removed. It then passes only live messages.
//!
//! ```text
//!   one commit --+--> a permanent tombstone ---------> point reads, for messages older than the log
//!                '--> a log of the latest ones ------> each edge's mirror --> open rooms, recent chat, history
//! ```

mod archived;
mod mirror;
mod removal;
mod room;
mod scrubber;
mod service;
mod tombstones;

pub use removal::ModeratedChat;
pub use room::RoomRedactor;
pub use scrubber::scrub;
pub use service::{Redactions, follow};
pub use tombstones::{ChatId, MessageRef, Redaction, register};
