//! The archive of a node that stores nothing. It sends its records to another node, and its own reads find nothing, so
//! the edge reads from the shard nodes as it does for shards that it does not replicate.

use crate::epochs::EpochTable;
use crate::{ArchiveError, AuctionSummary, AuctionWrite, Checkpoint, Cursor, ListEntry, Record, Store, rejected};
use std::sync::Arc;

/// The destination of the records of [`Archive::remote`](crate::Archive::remote).
#[erased::boxed]
pub trait RecordSink: Send + Sync + 'static {
    /// Stores the records in another node's archive. After an error, the caller repeats all of them.
    async fn put_records(&self, records: Vec<Record>) -> Result<(), ArchiveError>;
}

pub(crate) struct Remote<S>(pub(crate) S);

#[erased::boxed]
impl<S: RecordSink> Store for Remote<S> {
    async fn summary(&self, _: &str) -> Result<Option<AuctionSummary>, ArchiveError> {
        Ok(None)
    }

    async fn delete_obsolete(&self, _: Arc<EpochTable>) -> Result<(), ArchiveError> {
        Ok(())
    }

    async fn put(&self, _: Vec<AuctionWrite>) -> Result<(), ArchiveError> {
        Err(rejected("this node archives no auctions"))
    }

    async fn list(&self, _: &str, _: Option<Cursor>, _: usize) -> Result<Vec<ListEntry>, ArchiveError> {
        Ok(Vec::new())
    }

    async fn bodies(&self, auctions: Vec<String>) -> Result<Vec<Option<String>>, ArchiveError> {
        Ok(vec![None; auctions.len()])
    }

    async fn events(&self, _: &str, _: u64, _: usize) -> Result<Vec<String>, ArchiveError> {
        Ok(Vec::new())
    }

    async fn put_records(&self, records: Vec<Record>) -> Result<(), ArchiveError> {
        self.0.put_records(records).await
    }

    async fn records(&self, _: &str, _: Option<Cursor>, _: usize) -> Result<Vec<Record>, ArchiveError> {
        Ok(Vec::new())
    }

    async fn checkpoint(&self, _: u32) -> Result<Checkpoint, ArchiveError> {
        Ok(Checkpoint::default())
    }

    async fn set_checkpoint(&self, _: u32, _: Checkpoint) -> Result<(), ArchiveError> {
        Err(rejected("this node archives no auctions"))
    }
}
