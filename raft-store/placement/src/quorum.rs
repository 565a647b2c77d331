//! Raft's quorum rule, including joint consensus.

use crate::ReplicaId;
use std::collections::BTreeSet;

/// Whether `counts` holds for a majority of every voter set.
pub(crate) fn is_quorum(configs: &[BTreeSet<ReplicaId>], counts: impl Fn(ReplicaId) -> bool) -> bool {
    let is_majority = |voters: &BTreeSet<ReplicaId>| voters.iter().filter(|id| counts(**id)).count() * 2 > voters.len();
    !configs.is_empty() && configs.iter().all(is_majority)
}
