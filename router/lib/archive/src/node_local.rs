//! The records that exist only in the embedded archive of the node that wrote them, and their move to another node.

use crate::{Archive, ArchiveError, Record};

/// The version of a chat record whose text was wiped. It is above those of a posted and of a deleted message, so that a
/// late write cannot bring the text back.
pub const WIPED_VERSION: u64 = 3;

/// Whether a list comes from the outbox. Every replica can rebuild the other lists from its shard.
pub(crate) fn is_node_local(list: &str) -> bool {
    list == "audit" || matches!(list.split_once('/'), Some(("chat" | "kept" | "said", _)))
}

impl Archive {
    /// Reads up to `limit` of the chat, moderation and audit records that only this node has. `after` is the last record
    /// of the previous page. A shared archive has none.
    ///
    /// # Errors
    /// Fails if the archive is unavailable.
    #[erased::boxed]
    pub async fn local_records(&self, after: Option<Record>, limit: usize) -> Result<Vec<Record>, ArchiveError> {
        self.track_read(self.store.local_records(after, limit).await)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(list: &str, order: u64) -> Record {
        Record {
            list: list.into(),
            at_ms: 5,
            id: "a".into(),
            order,
            body: order.to_string(),
        }
    }

    #[tokio::test]
    async fn a_late_write_does_not_undo_a_deletion() {
        let dir = tempfile::tempdir().unwrap();
        let archive = Archive::embedded(dir.path()).unwrap();
        for order in [1, 2, 1] {
            archive.put_records(vec![record("chat/a", order)]).await.unwrap();
        }
        assert_eq!(archive.records("chat/a", None, 9).await.unwrap(), [record("chat/a", 2)]);
    }

    #[tokio::test]
    async fn merged_records_keep_deletions_and_are_paged_without_derived_ones() {
        let dir = tempfile::tempdir().unwrap();
        let archive = Archive::embedded(dir.path()).unwrap();
        let own = vec![record("chat/a", 2), record("chat/b", 1), record("orders", 1)];
        archive.put_records(own).await.unwrap();
        let received = vec![record("chat/a", 1), record("chat/b", 2), record("said/ann", 1)];
        archive.put_records(received).await.unwrap();
        let mut page = archive.local_records(None, 2).await.unwrap();
        assert_eq!(page, [record("chat/a", 2), record("chat/b", 2)]);
        let rest = archive.local_records(page.pop(), 2).await.unwrap();
        assert_eq!(rest, [record("said/ann", 1)]);
    }
}
