//! The queue in front of a group's log. It keeps record and account writes from delaying the shard clock.
//!
//! *Timed* entries (ticks, bids and closes) overtake the *untimed* ones that are still queued. An entry cannot overtake
//! what is already in the log, so only a window of untimed entries may be uncommitted.

use crate::types::{Payload, TypeConfig};
use bytes::Bytes;
use openraft::{raft::ClientWriteResult, type_config::alias::OneshotReceiverOf};
use tokio::sync::{Semaphore, mpsc, oneshot};

/// Capacity of each queue. It exceeds the proposer's window, so the proposer cannot fill it.
const PROPOSALS_MAX: usize = 1024;
/// Maximum uncommitted untimed entries.
pub(super) const UNTIMED_WINDOW: usize = 128;

type WriteReceiver = OneshotReceiverOf<TypeConfig, ClientWriteResult<TypeConfig>>;

pub(super) struct Proposal {
    pub(super) term: u64,
    pub(super) payload: Payload,
    /// The encodings of the payload's commands, if the proposer has them.
    pub(super) commands: Vec<Bytes>,
    /// Receives the outcome channel once openraft has accepted the proposal. Dropped if it never does.
    pub(super) accepted: oneshot::Sender<WriteReceiver>,
}

pub(super) struct ProposalQueue {
    timed: mpsc::Sender<Proposal>,
    untimed: mpsc::Sender<Proposal>,
    /// An untimed write holds a permit until it is applied.
    pub(super) untimed_window: Semaphore,
}

/// The forwarder's end of the queue.
pub(super) struct WaitingProposals {
    timed: mpsc::Receiver<Proposal>,
    untimed: mpsc::Receiver<Proposal>,
}

impl ProposalQueue {
    pub(super) fn new() -> (ProposalQueue, WaitingProposals) {
        let (timed, untimed) = (mpsc::channel(PROPOSALS_MAX), mpsc::channel(PROPOSALS_MAX));
        let queue = ProposalQueue {
            timed: timed.0,
            untimed: untimed.0,
            untimed_window: Semaphore::new(UNTIMED_WINDOW),
        };
        let (timed, untimed) = (timed.1, untimed.1);
        (queue, WaitingProposals { timed, untimed })
    }

    /// Returns `false` if the queue is full or the group has stopped.
    pub(super) fn push(&self, proposal: Proposal) -> bool {
        let queue = match proposal.payload {
            Payload::Entry { .. } => &self.timed,
            _ => &self.untimed,
        };
        queue.try_send(proposal).is_ok()
    }
}

impl WaitingProposals {
    /// The next proposal, or `None` once the group is dropped.
    pub(super) async fn next(&mut self) -> Option<Proposal> {
        tokio::select! {
            biased;
            Some(proposal) = self.timed.recv() => Some(proposal),
            proposal = self.untimed.recv() => proposal,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use auction::{Id, ShardEntry};
    use marketplace::account::{AccountCommand, AccountOp};

    fn proposal(term: u64, payload: Payload) -> Proposal {
        Proposal {
            term,
            payload,
            commands: Vec::new(),
            accepted: oneshot::channel().0,
        }
    }

    #[tokio::test]
    async fn ticks_overtake_a_full_queue_of_account_writes() {
        let (queue, mut waiting) = ProposalQueue::new();
        let write = || {
            Payload::Account(AccountCommand {
                account: Id::parse("ann").unwrap(),
                now_ms: 0,
                op: AccountOp::Read,
            })
        };
        while queue.push(proposal(0, write())) {}
        for term in [1, 2] {
            assert!(queue.push(proposal(term, Payload::entry(ShardEntry::default()))));
        }
        for term in [1, 2, 0] {
            assert_eq!(waiting.next().await.unwrap().term, term);
        }
    }
}
