//! Checks at the end of a run that the replicas have compared their state digests.
//!
//! A follower quiesces only if it has its leader's last index and digest, and stops its node if the digests differ. A
//! shard with a live auction never quiesces, so it has only the comparison that nodes make every 1,024 entries.

use super::{Testbed, retry};
use anyhow::{Context as _, Result, ensure};
use std::time::Duration;

const QUIESCE_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

impl Testbed {
    /// Waits until the replicas of every shard without a live auction have quiesced. All clients must have stopped.
    pub(crate) async fn wait_for_equal_digests(&self) -> Result<()> {
        for id in self.member_ids() {
            let quiesced = retry(QUIESCE_TIMEOUT, POLL_INTERVAL, async || self.check_quiesced(id).await).await;
            quiesced.with_context(|| format!("node {id} has not confirmed its leaders' state digests"))?;
        }
        Ok(())
    }

    async fn check_quiesced(&self, id: u64) -> Result<()> {
        let shards = self.cluster_view(id).await?.shards;
        let idle = shards
            .iter()
            .filter(|shard| shard.id > 0 && shard.replicas.contains(&id) && shard.auctions_live == 0);
        // Every member also has a replica of shard 0.
        let expected = u32::try_from(idle.count())? + 1;
        let quiesced = self.metric(id, "rushroom_raft_quiesced_groups").await;
        let quiesced = quiesced.context("it does not report its quiesced replicas")?;
        ensure!(
            quiesced >= f64::from(expected),
            "{quiesced} of its {expected} idle replicas have quiesced"
        );
        Ok(())
    }
}
