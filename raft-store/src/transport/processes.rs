//! Accepts one process for each peer node, so that a clone cannot act beside its original.
//!
//! ```text
//!   heartbeat of an unknown process --> the accepted one still runs --> refused: [duplicate_node]
//!                                   --> otherwise                   --> accepted; the previous one is [superseded]
//! ```
//!
//! A process is named by its incarnation. Raft requests and responses of any other process of that node are discarded,
//! and a refused process stops itself. A new process gets the positions that it needs to vote only from peers that have
//! accepted it (`host::confirmation`), so by then its predecessor can no longer reach a quorum.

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
/// A process stops after this many refusals in a row. Time alone would also pass while the peer is frozen.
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
    /// The sender of a stream. Releases before 0.5.0 do not name it.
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
#[derive(Default)]
pub(super) struct RefusalStreak {
    count: u32,
    since: Option<Instant>,
}

impl RefusalStreak {
    /// Records how a heartbeat stream ended, and returns whether this process must stop. After a power loss, the peer
    /// takes the previous process for alive during up to `detection_time`.
    pub(super) fn is_final(&mut self, error: Option<&Status>, detection_time: Duration) -> bool {
        let message = error.map_or("", Status::message);
        if !message.starts_with(DUPLICATE_CODE) {
            *self = RefusalStreak::default();
            return message.starts_with(SUPERSEDED_CODE);
        }
        self.count += 1;
        self.since.get_or_insert_with(Instant::now).elapsed() > detection_time && self.count >= DUPLICATE_REFUSALS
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

    #[tokio::test(start_paused = true)]
    async fn a_restarted_process_outlasts_the_refusals_of_a_frozen_peer() {
        let detection_time = Duration::from_secs(3);
        let duplicate = Status::from(ProcessRefusal::Duplicate(NODE));
        let mut streak = RefusalStreak::default();
        for _ in 1..DUPLICATE_REFUSALS {
            assert!(!streak.is_final(Some(&duplicate), detection_time));
            tokio::time::advance(detection_time).await;
        }
        assert!(streak.is_final(Some(&duplicate), detection_time));
        assert!(!streak.is_final(None, detection_time));
        assert!(!streak.is_final(Some(&duplicate), detection_time));
        assert!(streak.is_final(Some(&ProcessRefusal::Superseded(NODE).into()), detection_time));
    }
}
