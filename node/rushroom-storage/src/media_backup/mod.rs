//! Incremental backup of item media and recordings. All clusters and backups in one location share one copy of a file.
//!
//! ```text
//!   live store                      backup location
//!   AUCTION/ID/w320.webp    ---->   URL/media/AUCTION/ID/w320.webp.SIZE.KEYS        (or URL/recordings/…)
//!   AUCTION/ID/list.json    ---->   URL/media/AUCTION/ID/list.json.latest.KEYS
//!   .deleted/AUCTION/ID     ---->   URL/media/AUCTION/ID/deleted.UNIX_MS.CLUSTER    a tombstone
//!                                   URL/media/AUCTION/ID/kept-UNIX_MS-CLUSTER-BY    cancels it for the cluster BY
//! ```
//!
//! A copy's name holds what `plan` needs, so two listings are enough to compare a store with its backup. `KEYS` is
//! `plain`, or identifies the age recipients, so that new recipients get new copies.
//!
//! Only a tombstone removes copies. A file that is merely absent proves nothing: its disk may be lost, it may be on
//! another node, or the cluster may be waiting for a restore. A tombstone speaks only for the history that wrote it.
//!
//! `transfer` copies a whole store in either direction, on a node or in the CLI. `mirror` follows a running node's writes.

mod copies;
mod inherit;
mod live;
mod mirror;
mod plan;
mod queue;
#[cfg(test)]
mod tests;
mod transfer;
mod tree;

pub use copies::CopyStore;
pub use inherit::is_index_file;
pub use live::{FileStore, LiveStore};
pub use mirror::{ClusterView, Mirror, MirrorStatus};
pub use plan::RestorePoint;
pub use transfer::{Transfer, TransferStats};
pub use tree::{Listing, is_valid_key};

use proto::cluster::v1 as pb;

/// A kind of files with a store of its own.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Collection {
    Items,
    Recordings,
}

impl Collection {
    pub const ALL: [Collection; 2] = [Collection::Items, Collection::Recordings];

    /// Its directory in a backup location.
    pub fn directory(self) -> &'static str {
        match self {
            Collection::Items => "media",
            Collection::Recordings => "recordings",
        }
    }

    /// Its name in messages.
    pub fn label(self) -> &'static str {
        match self {
            Collection::Items => "item media",
            Collection::Recordings => "recordings",
        }
    }

    pub fn to_proto(self) -> i32 {
        match self {
            Collection::Items => pb::MediaCollection::Items.into(),
            Collection::Recordings => pb::MediaCollection::Recordings.into(),
        }
    }
}
