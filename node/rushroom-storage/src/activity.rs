//! Whether a backup location holds a site, and whether a cluster is still writing to it.

use crate::backup::{BackupError, BackupStore, ClusterId};
use std::collections::BTreeMap;
use std::time::Duration;

/// One observation of a cluster's continuous backup.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Activity {
    /// Differs between two observations if the cluster has written in between.
    pub mark: u64,
    /// How long the cluster may write nothing while it runs.
    pub longest_pause: Duration,
}

impl BackupStore {
    /// Whether there is a manual backup, or a continuous one with an auction or an account.
    #[erased::boxed]
    pub async fn holds_a_site(&self) -> Result<bool, BackupError> {
        let clusters = self.survey_continuous().await?;
        if clusters.iter().any(|cluster| cluster.has_data_since_ms.is_some()) {
            return Ok(true);
        }
        Ok(self.list(None).await?.iter().any(|backup| backup.manifest.is_some()))
    }

    /// Observes the continuous backup of each cluster.
    #[erased::boxed]
    pub async fn activity(&self) -> Result<BTreeMap<ClusterId, Activity>, BackupError> {
        let mut observed = BTreeMap::new();
        for cluster in self.continuous_clusters().await? {
            if let Some((mark, longest_pause)) = self.continuous(cluster).last_write().await? {
                observed.insert(cluster, Activity { mark, longest_pause });
            }
        }
        Ok(observed)
    }
}
