//! The retry policy for requests to a shard: given a reply, it chooses the next node and the delay. It does no I/O.

use auction::{Reply, Verdict};
use placement::NodeId;

/// What to do next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Send to this node after a delay.
    Send { node: NodeId, after_ms: u64 },
    /// The command has a verdict.
    Done(Box<Verdict>),
    /// Stop retrying.
    GiveUp(RouteError),
}

/// Why a request failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RouteError {
    /// The command may have been applied. A retry with the same id returns its verdict.
    Timeout,
    /// The command was definitely not applied.
    Unavailable,
    /// The command was definitely not applied: the leader's disk is full and no other node took over.
    DiskFull,
    /// Reads only: the auction does not exist.
    NotFound,
    /// Reads only: the auction's record is lost on every replica.
    Lost,
}

/// Default retry delay, long enough not to flood a node that is becoming leader.
const RETRY_DELAY_MS: u64 = 20;

/// First delay after `NotExecuted`, doubled up to `RETRY_DELAY_MS`. A new leader is ready within a few milliseconds of
/// its election.
const FIRST_DELAY_MS: u64 = 5;

/// Retry delay once every replica has been tried.
const ROUND_DELAY_MS: u64 = 50;

/// `DiskFull` replies before giving up. By then the node has transferred leadership if it can.
const DISK_FULL_MAX: u32 = 4;

/// Cap on the delay that a busy node can request.
const BUSY_MS_MAX: u64 = 250;

/// The retry policy's state for one request.
#[derive(Debug)]
pub(crate) struct RetryState {
    replicas: Vec<NodeId>,
    target: NodeId,
    /// Consecutive redirects. Two are followed immediately, and more mean that the hints disagree.
    hops: u32,
    /// Consecutive unhelpful replies, used to detect a full round over the replicas.
    failures: usize,
    /// `DiskFull` replies.
    disk_full: u32,
    /// Consecutive `NotExecuted` replies.
    not_executed: u32,
    /// Some attempt may have been applied.
    unknown: bool,
    deadline_ms: u64,
}

impl RetryState {
    pub(crate) fn new(first: NodeId, replicas: Vec<NodeId>, deadline_ms: u64) -> RetryState {
        RetryState {
            replicas,
            target: first,
            hops: 0,
            failures: 0,
            disk_full: 0,
            not_executed: 0,
            unknown: false,
            deadline_ms,
        }
    }

    /// Updates the replicas after a map change.
    pub(crate) fn replicas(&mut self, replicas: Vec<NodeId>) {
        self.replicas = replicas;
    }

    /// Decides the next step after `reply`. `leader` is the leader as this node currently knows it.
    pub(crate) fn next(&mut self, reply: Reply, leader: Option<NodeId>, elapsed_ms: u64) -> Step {
        let other_leader = leader.filter(|l| *l != self.target);
        let not_executed = self.not_executed;
        self.not_executed = 0;
        let (node, after_ms) = match reply {
            Reply::Verdict(verdict) => return Step::Done(Box::new(verdict)),
            Reply::NotLeader { hint, .. } => {
                let hint = hint.map(NodeId).filter(|h| *h != self.target);
                match hint.or(other_leader) {
                    Some(node) => {
                        self.hops += 1;
                        (node, if self.hops <= 2 { 0 } else { RETRY_DELAY_MS })
                    }
                    None => self.next_replica(),
                }
            }
            Reply::Unknown => {
                self.unknown = true;
                match other_leader {
                    Some(node) if self.failures < self.replicas.len() => {
                        self.failures += 1;
                        (node, 0)
                    }
                    _ => self.next_replica(),
                }
            }
            Reply::Busy { retry_after_ms } => {
                self.hops = 0;
                (self.target, u64::from(retry_after_ms).clamp(1, BUSY_MS_MAX))
            }
            Reply::DiskFull { retry_after_ms } => {
                self.disk_full += 1;
                // A command that may have been applied is retried until the deadline.
                if self.disk_full >= DISK_FULL_MAX && !self.unknown {
                    return Step::GiveUp(RouteError::DiskFull);
                }
                let delay = u64::from(retry_after_ms).clamp(1, BUSY_MS_MAX);
                other_leader.map_or((self.target, delay), |node| (node, RETRY_DELAY_MS))
            }
            Reply::NotExecuted => {
                self.not_executed = not_executed + 1;
                let delay = (FIRST_DELAY_MS << not_executed.min(8)).min(RETRY_DELAY_MS);
                (other_leader.unwrap_or(self.target), delay)
            }
            // The node has missed a restore, or its map has just changed again.
            Reply::WrongEpoch { .. } => (other_leader.unwrap_or(self.target), RETRY_DELAY_MS),
        };
        if elapsed_ms + after_ms >= self.deadline_ms {
            return Step::GiveUp(if self.unknown {
                RouteError::Timeout
            } else {
                RouteError::Unavailable
            });
        }
        self.target = node;
        Step::Send { node, after_ms }
    }

    /// Switches to a new leader that was announced during a delay.
    pub(crate) fn switch_to(&mut self, leader: NodeId) {
        self.target = leader;
        (self.hops, self.failures) = (0, 0);
    }

    /// The next replica in order, with a longer delay once all have been tried.
    fn next_replica(&mut self) -> (NodeId, u64) {
        self.hops = 0;
        self.failures += 1;
        let at = self.replicas.iter().position(|r| *r == self.target);
        let next = at.map_or(0, |i| i + 1) % self.replicas.len().max(1);
        let node = self.replicas.get(next).copied().unwrap_or(self.target);
        (
            node,
            if self.failures < self.replicas.len() {
                RETRY_DELAY_MS
            } else {
                ROUND_DELAY_MS
            },
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use auction::{Phase, ShardTime};

    fn verdict() -> Verdict {
        Verdict {
            outcome: Ok(()),
            seq: 1,
            price: 1,
            min_next_bid: 2,
            leader: None,
            phase: Phase::Live,
            shard_time: ShardTime(1),
            ends_at: None,
            hash: [0; 32],
            duplicate: false,
        }
    }

    const REPLICAS: [u64; 3] = [1, 2, 3];

    fn send(node: u64, after_ms: u64) -> Step {
        Step::Send {
            node: NodeId(node),
            after_ms,
        }
    }

    /// Starts at node 1 and checks each row: reply | known leader | elapsed ms | expected step.
    fn check(rows: &[(Reply, Option<u64>, u64, Step)]) {
        let mut retry = RetryState::new(NodeId(1), REPLICAS.map(NodeId).to_vec(), 5_000);
        for (i, (reply, leader, elapsed, expected)) in rows.iter().enumerate() {
            assert_eq!(
                &retry.next(reply.clone(), leader.map(NodeId), *elapsed),
                expected,
                "row {i}"
            );
        }
    }

    fn hint(node: u64) -> Reply {
        Reply::NotLeader {
            hint: Some(node),
            term: 1,
        }
    }

    const NO_HINT: Reply = Reply::NotLeader { hint: None, term: 1 };

    #[test]
    fn a_stable_cluster_needs_one_request() {
        check(&[(Reply::Verdict(verdict()), Some(1), 1, Step::Done(Box::new(verdict())))]);
    }

    #[test]
    fn a_redirect_is_followed_at_once() {
        check(&[
            (hint(3), None, 1, send(3, 0)),
            (Reply::Verdict(verdict()), None, 2, Step::Done(Box::new(verdict()))),
        ]);
    }

    #[test]
    fn hints_that_disagree_slow_down() {
        check(&[
            (hint(2), None, 1, send(2, 0)),
            (hint(1), None, 2, send(1, 0)),
            (hint(2), None, 3, send(2, RETRY_DELAY_MS)),
        ]);
    }

    #[test]
    fn a_hint_to_the_same_node_is_ignored() {
        check(&[(hint(1), None, 1, send(2, RETRY_DELAY_MS))]);
    }

    #[test]
    fn without_a_hint_all_replicas_are_tried_then_it_backs_off() {
        check(&[
            (NO_HINT, None, 1, send(2, RETRY_DELAY_MS)),
            (NO_HINT, None, 2, send(3, RETRY_DELAY_MS)),
            (NO_HINT, None, 3, send(1, ROUND_DELAY_MS)),
        ]);
    }

    #[test]
    fn an_unknown_outcome_is_retried_at_the_current_leader() {
        check(&[
            (Reply::Unknown, Some(1), 1, send(2, RETRY_DELAY_MS)),
            (Reply::Unknown, Some(3), 2, send(3, 0)),
        ]);
    }

    #[test]
    fn a_dead_leader_does_not_trap_retries() {
        check(&[
            (NO_HINT, Some(2), 1, send(2, 0)),
            (Reply::Unknown, Some(2), 2, send(3, RETRY_DELAY_MS)),
            (Reply::Unknown, Some(2), 3, send(2, 0)),
            (Reply::Unknown, Some(2), 4, send(3, ROUND_DELAY_MS)),
            (Reply::Unknown, Some(2), 5, send(1, ROUND_DELAY_MS)),
        ]);
    }

    #[test]
    fn busy_and_not_judged_are_retried_after_a_delay() {
        check(&[
            (Reply::Busy { retry_after_ms: 40 }, Some(1), 1, send(1, 40)),
            (Reply::Busy { retry_after_ms: 60_000 }, Some(1), 2, send(1, BUSY_MS_MAX)),
            (Reply::NotExecuted, Some(1), 3, send(1, 5)),
            (Reply::NotExecuted, Some(2), 4, send(2, 10)),
            (Reply::NotExecuted, Some(2), 5, send(2, RETRY_DELAY_MS)),
            (Reply::NotExecuted, Some(2), 5, send(2, RETRY_DELAY_MS)),
            (Reply::WrongEpoch { epoch: 9 }, Some(2), 5, send(2, RETRY_DELAY_MS)),
            (Reply::WrongEpoch { epoch: 1 }, Some(3), 5, send(3, RETRY_DELAY_MS)),
        ]);
    }

    #[test]
    fn a_full_disk_fails_after_a_few_retries() {
        let full = || Reply::DiskFull { retry_after_ms: 1_000 };
        let full_disk = Step::GiveUp(RouteError::DiskFull);
        check(&[
            (full(), Some(1), 1, send(1, BUSY_MS_MAX)),
            (full(), Some(1), 251, send(1, BUSY_MS_MAX)),
            (full(), Some(2), 501, send(2, RETRY_DELAY_MS)),
            (full(), Some(2), 521, full_disk),
        ]);
        let mut asked = vec![(Reply::Unknown, None, 0, send(2, RETRY_DELAY_MS))];
        asked.extend((0..4).map(|n| (full(), None, 100 + n, send(2, BUSY_MS_MAX))));
        asked.push((full(), None, 4_990, Step::GiveUp(RouteError::Timeout)));
        check(&asked);
    }

    #[test]
    fn only_a_possibly_applied_command_times_out() {
        check(&[(NO_HINT, None, 4_990, Step::GiveUp(RouteError::Unavailable))]);
        check(&[(
            Reply::Busy { retry_after_ms: 50 },
            None,
            4_990,
            Step::GiveUp(RouteError::Unavailable),
        )]);
        check(&[(Reply::Unknown, None, 4_990, Step::GiveUp(RouteError::Timeout))]);
        check(&[
            (Reply::Unknown, None, 1, send(2, RETRY_DELAY_MS)),
            (NO_HINT, None, 4_990, Step::GiveUp(RouteError::Timeout)),
        ]);
        check(&[(Reply::Verdict(verdict()), None, 9_999, Step::Done(Box::new(verdict())))]);
    }
}
