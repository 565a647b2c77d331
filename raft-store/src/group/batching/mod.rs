//! Shares a leader's round trips to its quorum among linearizable reads, record commits and account commands.
//!
//! `rounds` decides what goes together and when. This module connects it to a group.

mod prefetch;
mod rounds;
#[cfg(test)]
mod tests;

pub(super) use rounds::Batcher;

use super::{Group, WRITE_TIMEOUT};
use crate::{metrics, state::replicated_log::ProposeError, types::Payload};
use placement::NodeId;
use rounds::{Quorum, WriteResult};
use std::{sync::Weak, time::Duration};
use tokio::time::timeout;

/// How long a read waits for a quorum on a LAN.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(1);

impl Group {
    /// Like `write_with_timeout`, but a record commit or an account command shares its entry with concurrent ones. It
    /// may then be logged in a later term of this replica, because it does not depend on the leader's state.
    ///
    /// The payload is proposed once the records, accounts or orders that it names are in memory.
    pub(crate) async fn write_batched(&self, term: u64, payload: Payload) -> WriteResult {
        let is_batched = payload.is_batchable();
        let written = timeout(WRITE_TIMEOUT, async {
            let _place = self.proposals.untimed_window.acquire().await;
            let pins = self.prefetch(&payload).await?;
            let result = match is_batched {
                true => self.batcher.write(payload).await,
                false => self.write(term, payload, Vec::new()).await,
            };
            pins.release();
            result
        });
        written.await.unwrap_or(Err(ProposeError::Unknown))
    }

    /// Like `read_index`, in a round that concurrent requests share.
    pub(crate) async fn shared_read_index(&self) -> Result<(), Option<NodeId>> {
        if timeout(CONFIRM_TIMEOUT + self.loss_allowance(), self.batcher.read()).await == Ok(true) {
            return Ok(());
        }
        let latest = self.current_leadership();
        Err(latest.leader.filter(|_| !latest.leading))
    }
}

impl Quorum for Weak<Group> {
    async fn commit(&self, payload: Payload) -> WriteResult {
        metrics::batched_writes(payload.parts().len());
        let written = {
            let group = self.upgrade().ok_or(ProposeError::Unknown)?;
            group.write(group.current_leadership().term, payload, Vec::new())
        };
        let written = timeout(WRITE_TIMEOUT, written).await;
        written.unwrap_or(Err(ProposeError::Unknown))
    }

    async fn confirm(&self) -> bool {
        let Some(group) = self.upgrade() else { return false };
        metrics::read_index_round();
        group.read_index(CONFIRM_TIMEOUT).await.is_ok()
    }

    fn distance(&self) -> Duration {
        Duration::from_millis(self.upgrade().map_or(0, |group| group.quorum_allowance_ms()))
    }
}
