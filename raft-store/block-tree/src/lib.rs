//! Copy-on-write prolly trees of compressed blocks, as in Noms and Dolt. The README describes the format.
//!
//! A [`Store`] holds named, sorted maps in append-only pack files. Block boundaries depend only on the contents, so
//! equal maps have equal hashes, and two stores can exchange just the blocks in which they differ.
//!
//! The store has no commit point of its own: the caller persists [`Prepared::state`] in a file, called the head.
//!
//! | Error | Meaning |
//! |---|---|
//! | `InvalidData` | The store is corrupt |
//! | `InvalidInput` | The caller passed a bad key, value or frame |
//! | `WouldBlock` | A cache-only read missed |
//! | `ResourceBusy` | The store has another writer |
//! | [`is_revoked`] | The view was revoked, or its store closed |

mod error;
mod format;
mod pack;
mod read;
mod store;
pub mod sync;
mod write;

pub use error::is_revoked;
pub use format::{
    block::{BlockRef, BlockSummary, Entry, EntryDigest},
    boundary::BlockSizes,
    frame::{FrameContents, MAX_FRAME_BYTES},
    key::{join_key, split_key},
    state::roots_of_state,
};
pub use pack::{
    cache::{BlockCache, CacheStats},
    files::{StoreConfig, store_of_pack},
};
pub use read::{
    pin::BlockSource,
    reader::{Entries, Reader},
    tree::{Tree, View},
    verify::VerifiedSlice,
};
pub use store::{
    Store, StoreStats, UnreadableBlock,
    transaction::{Prepared, Table, Transaction},
};
