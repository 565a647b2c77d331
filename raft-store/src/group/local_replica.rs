//! A local replica together with its proposer: the unit that the host opens and closes, and the ticker drives.

use super::Group;
use crate::{error::GroupOpError, proposer::ProposerHandle};
use placement::NodeId;
use std::sync::Arc;

/// A local replica and its proposer. Shard 0 has no proposer, because it has no clock.
pub(crate) struct LocalReplica {
    pub(crate) group: Arc<Group>,
    pub(crate) proposer: Option<ProposerHandle>,
}

impl LocalReplica {
    /// If this replica leads, transfers leadership to an eligible node, if possible to `preferred`.
    pub(crate) async fn transfer_leadership(
        &self,
        preferred: Option<NodeId>,
        is_eligible: impl Fn(NodeId) -> bool,
    ) -> Result<(), GroupOpError> {
        let done = self
            .group
            .transfer_leadership(self.proposer.as_ref(), preferred, is_eligible)
            .await;
        tracing::debug!(shard = self.group.shard.0, ?done, "leadership transfer finished");
        done
    }
}
