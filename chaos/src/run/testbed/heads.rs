//! Checks after a migration that the nodes have converted their snapshots to heads and packs.

use super::{Testbed, retry};
use anyhow::{Context as _, Result, ensure};
use std::{fs, time::Duration};

/// A snapshot's magic number, and version 4.
const HEAD_PREFIX: &[u8] = b"RUSHSNAP\x04\0\0\0";
const CONVERSION_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

impl Testbed {
    /// Waits until every replica of an auction shard has a head.
    pub(crate) async fn wait_for_heads(&self) -> Result<()> {
        let converted = retry(CONVERSION_TIMEOUT, POLL_INTERVAL, async || self.check_heads().await).await;
        converted.context("the snapshots were not converted")
    }

    async fn check_heads(&self) -> Result<()> {
        for (shard, ids) in self.placement().await?.into_iter().filter(|(shard, _)| *shard > 0) {
            for id in ids {
                let path = self.home(id).join(format!("data/raft/snapshots/shard-{shard:04}.snap"));
                let bytes = fs::read(&path).with_context(|| format!("reading {}", path.display()))?;
                ensure!(bytes.starts_with(HEAD_PREFIX), "{} has an old format", path.display());
            }
        }
        Ok(())
    }
}
