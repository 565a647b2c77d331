//! What the archive's users see of a recovery. Only an embedded archive has one.

use super::Embedded;
use crate::{Archive, ArchiveError};
use std::sync::{Arc, atomic::Ordering};
use tokio::sync::watch;

impl Embedded {
    pub(super) fn is_rebuilding(&self) -> bool {
        self.inner.recovery.is_rebuilding.load(Ordering::Relaxed)
    }

    /// Why the lists cannot be read.
    pub(crate) fn outage_warning(&self) -> Option<String> {
        let state = match self.inner.lists.closed_reason() {
            Some(reason) => format!("is unavailable ({reason})"),
            None if self.is_rebuilding() => "is being rebuilt from the shards".into(),
            None => return None,
        };
        Some(format!("the local archive {state}: it serves no search meanwhile"))
    }

    /// The faults that leave the lists readable.
    pub(crate) fn other_warnings(&self) -> impl Iterator<Item = String> {
        self.inner
            .index
            .warning()
            .into_iter()
            .chain(self.inner.chat_logs.warning())
    }
}

impl Archive {
    /// Whether this node's lists are being verified or rebuilt. Reads of them fail, and another replica can serve them.
    #[must_use]
    pub fn is_recovering(&self) -> bool {
        let embedded = self.embedded.as_ref();
        embedded.is_some_and(|store| store.is_rebuilding() || store.inner.lists.closed_reason().is_some())
    }

    /// An archiver's handle, which fails once [`Archive::reopened`] no longer has the value `reopen_count`. A write
    /// that builds on lost ones, or a checkpoint that covers them, would leave a permanent gap.
    #[must_use]
    pub fn fenced(&self, reopen_count: u64) -> Archive {
        let mut archive = self.clone();
        if let Some(store) = &mut archive.embedded {
            store.fence = Some(reopen_count);
            archive.store = Arc::new(store.clone());
        }
        archive
    }

    /// Ends a rebuild, if there is one. Call it on the [fenced](Archive::fenced) handle that has archived every shard.
    ///
    /// # Errors
    /// Fails if the archive is unavailable. The call can be repeated.
    #[erased::boxed]
    pub async fn finish_rebuild(&self) -> Result<(), ArchiveError> {
        match self.embedded.as_ref().filter(|store| store.is_rebuilding()) {
            Some(store) => self.track(store.run_write(|inner| inner.finish_rebuild()).await),
            None => Ok(()),
        }
    }

    /// Changes after the chat logs were salvaged, which can bring back the earlier version of a wiped record. The
    /// receiver must then store all wiped records again. `None` if the chat logs are not on this node.
    #[must_use]
    pub fn chat_logs_salvaged(&self) -> Option<watch::Receiver<u64>> {
        Some(self.embedded.as_ref()?.inner.recovery.salvage_count.subscribe())
    }
}
