//! Runs the merges and conversions that no snapshot triggers, in the background and one at a time.

use crate::{group::Group, state::store::WriteReason};
use erased::JoinSetExt as _;
use parking_lot::Mutex;
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::{task::JoinSet, time::Instant};

/// How long a shard is skipped after a failure.
const RETRY_DELAY: Duration = Duration::from_secs(10);

/// Dropping it stops the work after the current replica.
#[derive(Default)]
pub(super) struct BackgroundMerges {
    running: JoinSet<()>,
    /// By shard.
    failed_at: Arc<Mutex<BTreeMap<u32, Instant>>>,
}

impl BackgroundMerges {
    /// Starts on `groups`, unless earlier ones are unfinished.
    pub(super) fn offer(&mut self, mut groups: Vec<Arc<Group>>) {
        self.running.try_join_next();
        let failed_at = self.failed_at.clone();
        failed_at.lock().retain(|_, at| at.elapsed() < RETRY_DELAY);
        groups.retain(|group| !failed_at.lock().contains_key(&group.shard.0));
        if groups.is_empty() || !self.running.is_empty() {
            return;
        }
        self.running.spawn_boxed(async move {
            for group in groups {
                if let Err(error) = group.persist(WriteReason::Merge).await
                    && !group.stopping.is_cancelled()
                {
                    crate::metrics::merge_failed();
                    tracing::warn!(shard = group.shard.0, %error, "cannot page out a shard's recent changes; retrying later");
                    failed_at.lock().insert(group.shard.0, Instant::now());
                }
            }
        });
    }
}
