//! Accepts one process for each peer node, so that a clone cannot act beside its original.
//!
//! ```text
//!   heartbeat of an unknown process --> the accepted one still runs --> refused: [duplicate_node]
//!                                   --> otherwise                   --> accepted; the previous one is [superseded]
//! ```
//!
//! A process is named by its incarnation. Raft requests and responses of any other process of that node are discarded,
//! and a process that most peers refuse stops itself. A new process gets the positions that it needs to vote only
//! from peers that have accepted it (`host::confirmation`), so by then its predecessor can no longer reach a quorum.

use parking_lot::RwLock;
use placement::NodeId;
use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};
use tokio::time::Instant;
use tonic::{Status, metadata::MetadataMap};

/// The stream header with the sender's node id, incarnation and address.
const HEADER: &str = "rushroom-process";
/// How many of a node's former processes are remembered.
const SUPERSEDED_MAX: usize = 8;
/// A duplicate is refused for good after this many tries. Time alone would also pass while the peer is frozen.
const DUPLICATE_REFUSALS: u32 = 50;
const DUPLICATE_CODE: &str = "[duplicate_node]";
const SUPERSEDED_CODE: &str = "[superseded]";

/// One run of a node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct NodeProcess {
    pub(crate) node: NodeId,
    pub(crate) incarnation: u64,
    /// Its gRPC address, which the cluster map may not have yet.
    pub(crate) address: Option<String>,
}

impl NodeProcess {
    /// The sender of a stream.
    pub(crate) fn from_headers(headers: &MetadataMap) -> Option<NodeProcess> {
        let mut parts = headers.get(HEADER)?.to_str().ok()?.split_whitespace();
        Some(NodeProcess {
            node: NodeId(parts.next()?.parse().ok()?),
            incarnation: parts.next()?.parse().ok()?,
            address: parts.next().map(String::from),
        })
    }

    pub(crate) fn add_to(&self, headers: &mut MetadataMap) {
        let address = self.address.as_deref().unwrap_or_default();
        let text = format!("{} {} {address}", self.node.0, self.incarnation);
        if let Ok(value) = text.trim_end().parse() {
            headers.insert(HEADER, value);
        }
    }
}

/// Why a process may not act as its node.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub(crate) enum ProcessRefusal {
    #[error(
        "{DUPLICATE_CODE} another process is running as node {}. If this is a copy of its disk, delete the copy; a new \
         node needs its own node.id and an empty node.dir",
        .0.0
    )]
    Duplicate(NodeId),
    #[error(
        "{SUPERSEDED_CODE} another process has run as node {} while this one was unreachable. Keep only one of the two",
        .0.0
    )]
    Superseded(NodeId),
}

impl From<ProcessRefusal> for Status {
    fn from(refusal: ProcessRefusal) -> Status {
        Status::already_exists(refusal.to_string())
    }
}

#[derive(Default)]
struct ProcessHistory {
    accepted: Option<NodeProcess>,
    superseded: VecDeque<u64>,
}

/// The accepted process of each peer.
#[derive(Default)]
pub(crate) struct PeerProcesses(RwLock<BTreeMap<NodeId, ProcessHistory>>);

impl PeerProcesses {
    /// Accepts the sender of a heartbeat. `is_vacant` says that no other process seems to run as its node.
    pub(crate) fn accept(&self, process: &NodeProcess, is_vacant: bool) -> Result<(), ProcessRefusal> {
        let mut nodes = self.0.write();
        let history = nodes.entry(process.node).or_default();
        let accepted = history.accepted.as_ref().map(|accepted| accepted.incarnation);
        if accepted == Some(process.incarnation) {
            return Ok(());
        }
        if !mutant_accepts_clones() {
            if history.superseded.contains(&process.incarnation) {
                return Err(ProcessRefusal::Superseded(process.node));
            }
            if !is_vacant {
                return Err(ProcessRefusal::Duplicate(process.node));
            }
        }
        if history.superseded.len() == SUPERSEDED_MAX {
            history.superseded.pop_front();
        }
        history.superseded.extend(accepted);
        history.accepted = Some(process.clone());
        Ok(())
    }

    /// The incarnation of the accepted process of `node`.
    pub(crate) fn incarnation_of(&self, node: NodeId) -> Option<u64> {
        Some(self.0.read().get(&node)?.accepted.as_ref()?.incarnation)
    }

    /// The address that the accepted process of `node` has stated.
    pub(crate) fn address_of(&self, node: NodeId) -> Option<String> {
        self.0.read().get(&node)?.accepted.as_ref()?.address.clone()
    }

    /// Whether another process is accepted as the node of `process`.
    pub(crate) fn is_refused(&self, process: Option<&NodeProcess>) -> bool {
        let Some(process) = process else { return false };
        let accepted = self.incarnation_of(process.node);
        accepted.is_some_and(|accepted| accepted != process.incarnation) && !mutant_accepts_clones()
    }
}

fn mutant_accepts_clones() -> bool {
    #[cfg(feature = "sim")]
    return crate::testing::is_enabled(crate::testing::Mutant::CloneAccepted);
    #[cfg(not(feature = "sim"))]
    false
}

/// The consecutive refusals of this process's heartbeats by one peer.
struct RefusalStreak {
    count: u32,
    since: Instant,
    latest: Instant,
    is_reported: bool,
}

/// Decides from the peers' refusals whether this process must stop. Safety does not depend on that, because a peer
/// ignores the process that it refuses.
#[derive(Default)]
pub(crate) struct PeerRefusals {
    streaks: BTreeMap<NodeId, RefusalStreak>,
    /// This process has been confirmed in shard 0. It wins a tie, which a clone that only one peer accepts must lose.
    pub(crate) is_established: bool,
}

impl PeerRefusals {
    /// Records how the heartbeats to `node` ended, and returns whether this process must stop. After a power loss,
    /// a peer takes the previous process for alive during up to `detection_time`.
    pub(super) fn must_stop(
        &mut self,
        node: NodeId,
        error: Option<&Status>,
        live_peers: &[NodeId],
        detection_time: Duration,
    ) -> bool {
        let reason = error.map_or("", Status::message);
        let is_superseded = reason.starts_with(SUPERSEDED_CODE);
        if !is_superseded && !reason.starts_with(DUPLICATE_CODE) {
            self.streaks.remove(&node);
            return false;
        }
        let now = Instant::now();
        // An accepted stream does not end, so acceptance shows only as the absence of further refusals.
        self.streaks
            .retain(|peer, streak| *peer == node || now - streak.latest <= detection_time);
        let is_accepting = |peer: &&NodeId| **peer != node && !self.streaks.contains_key(*peer);
        let accepting = live_peers.iter().filter(is_accepting).count();
        let streak = self.streaks.entry(node).or_insert(RefusalStreak {
            count: 0,
            since: now,
            latest: now,
            is_reported: false,
        });
        streak.count = streak.count.saturating_add(1);
        streak.latest = now;
        let is_final = now - streak.since > detection_time && (is_superseded || streak.count >= DUPLICATE_REFUSALS);
        if is_final && !std::mem::replace(&mut streak.is_reported, true) {
            tracing::warn!(node = node.0, accepting, "a peer keeps refusing this process: {reason}");
        }
        is_final && self.streaks.len() >= accepting + usize::from(self.is_established)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODE: NodeId = NodeId(2);

    fn process(incarnation: u64) -> NodeProcess {
        NodeProcess {
            node: NODE,
            incarnation,
            address: Some(format!("host-{incarnation}:7001")),
        }
    }

    #[test]
    fn a_process_takes_only_a_vacant_place_and_never_takes_it_back() {
        let processes = PeerProcesses::default();
        assert_eq!(processes.accept(&process(1), true), Ok(()));
        assert_eq!(
            processes.accept(&process(2), false),
            Err(ProcessRefusal::Duplicate(NODE))
        );
        assert!(processes.is_refused(Some(&process(2))));
        assert_eq!(processes.address_of(NODE), process(1).address);

        assert_eq!(processes.accept(&process(2), true), Ok(()));
        assert_eq!(
            processes.accept(&process(1), true),
            Err(ProcessRefusal::Superseded(NODE))
        );
        assert!(processes.is_refused(Some(&process(1))));
        assert!(!processes.is_refused(Some(&process(2))));
    }

    #[test]
    fn a_process_survives_its_header() {
        for address in [None, Some("[::1]:7001".to_owned())] {
            let sent = NodeProcess { address, ..process(7) };
            let mut headers = MetadataMap::new();
            sent.add_to(&mut headers);
            assert_eq!(NodeProcess::from_headers(&headers), Some(sent));
        }
    }

    const DETECTION_TIME: Duration = Duration::from_secs(3);
    const PEERS: [NodeId; 2] = [NodeId(1), NodeId(3)];

    #[tokio::test(start_paused = true)]
    async fn a_restarted_process_outlasts_the_refusals_of_a_frozen_peer() {
        let duplicate = Status::from(ProcessRefusal::Duplicate(NODE));
        let mut refusals = PeerRefusals::default();
        let mut must_stop = |error: Option<&Status>| refusals.must_stop(PEERS[0], error, &[], DETECTION_TIME);
        for _ in 1..DUPLICATE_REFUSALS {
            assert!(!must_stop(Some(&duplicate)));
            tokio::time::advance(DETECTION_TIME).await;
        }
        assert!(must_stop(Some(&duplicate)));
        assert!(!must_stop(None));
        assert!(!must_stop(Some(&duplicate)));
    }

    #[tokio::test(start_paused = true)]
    async fn one_peer_cannot_stop_an_established_process_that_another_accepts() {
        for refusal in [ProcessRefusal::Duplicate(NODE), ProcessRefusal::Superseded(NODE)] {
            let error = Status::from(refusal);
            for (is_established, refusing, live, expected) in [
                (true, 1, 2, false),
                (true, 2, 2, true),
                (true, 1, 0, true),
                (false, 1, 2, true),
            ] {
                let mut refusals = PeerRefusals {
                    is_established,
                    ..PeerRefusals::default()
                };
                // A single refusal stops nothing, and is forgotten unless it is repeated.
                assert!(!refusals.must_stop(PEERS[1], Some(&error), &[], DETECTION_TIME));
                let mut has_stopped = false;
                for _ in 0..DUPLICATE_REFUSALS {
                    for peer in &PEERS[..refusing] {
                        has_stopped |= refusals.must_stop(*peer, Some(&error), &PEERS[..live], DETECTION_TIME);
                    }
                    tokio::time::advance(DETECTION_TIME / 4).await;
                }
                assert_eq!(has_stopped, expected, "{refusal:?} {is_established} {refusing} {live}");
            }
        }
    }
}
