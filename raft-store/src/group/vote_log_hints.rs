//! Uses the last log id in a granted vote to skip a new leader's probing of that follower's log.
//!
//! ```text
//!   openraft, once elected: "do you have entry 4500? 6750? 7875? …"  sequential probes, a dozen for 9,000 entries
//!   the voter, earlier:     "vote granted; my log ends at 9000, from leader 3"  -->  the probes are resolved locally
//! ```
//!
//! A new leader finds a lagging follower's match index by binary search, and sends it nothing new until then. On busy
//! nodes that stalls a shard for about 100 ms. But a vote response includes the voter's last log id. If both logs end
//! with entries from the same leader, and the voter's is no longer, then it is a prefix of the leader's (Raft's Log
//! Matching property). Those entries are durable, because the vote was written after them.
//!
//! openraft counts every response as proof of leadership, which these local ones are not. Writes are safe, because new
//! entries need real acknowledgements, but `ReadIndex` relies on that proof alone. So the hints expire `HINT_LIFETIME`
//! after the vote, plus a round trip at a distance. Reads wait until then, and repeat if a late vote adds a hint.

use crate::types::{LogId, TypeConfig, Vote};
use openraft::raft::{AppendEntriesRequest, VoteRequest, VoteResponse};
use parking_lot::Mutex;
use std::{collections::BTreeMap, time::Duration};
use tokio::time::Instant;

/// Lifetime of a hint. It is many times as long as the search takes.
const HINT_LIFETIME: Duration = Duration::from_millis(50);

struct LogHint {
    vote: Vote,
    /// The voter's log matches the local one up to this index.
    match_index: u64,
    expires_at: Instant,
}

/// Log hints from the votes that this replica recently received, by voter.
#[derive(Default)]
pub(crate) struct VoteLogHints(Mutex<BTreeMap<u64, LogHint>>);

impl VoteLogHints {
    /// Records a vote response, if it proves that the voter's log is a prefix of the local one. The hint's lifetime
    /// counts from `needed_at`.
    pub(crate) fn record(
        &self,
        voter: u64,
        request: &VoteRequest<TypeConfig>,
        response: &VoteResponse<TypeConfig>,
        needed_at: Instant,
    ) {
        let (Some(ours), Some(theirs), true) = (request.last_log_id, response.last_log_id, response.vote_granted)
        else {
            return;
        };
        if theirs.leader_id == ours.leader_id && theirs.index <= ours.index {
            let hint = LogHint {
                vote: request.vote,
                match_index: theirs.index,
                expires_at: needed_at + HINT_LIFETIME,
            };
            self.0.lock().insert(voter, hint);
        }
    }

    /// The last entry of a request, if `voter` is known to have them all.
    pub(crate) fn last_known(
        &self,
        voter: u64,
        request: &AppendEntriesRequest<TypeConfig>,
        now: Instant,
    ) -> Option<LogId> {
        let last = request.entries.last()?.log_id;
        let hints = self.0.lock();
        let hint = hints.get(&voter)?;
        let applies =
            hint.vote.leader_id == request.vote.leader_id && last.index <= hint.match_index && now < hint.expires_at;
        applies.then_some(last)
    }

    /// Whether a hint may have answered a request since `since`.
    pub(crate) fn was_live_since(&self, since: Instant) -> bool {
        self.0.lock().values().any(|hint| hint.expires_at > since)
    }

    /// Waits until all hints have expired, after which every response is a real one.
    pub(crate) async fn wait_until_expired(&self) {
        let last = self.0.lock().values().map(|hint| hint.expires_at).max();
        if let Some(last) = last.filter(|until| *until > Instant::now()) {
            tokio::time::sleep_until(last).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{LeaderId, LogEntry, LogPayload};
    use openraft::vote::RaftLeaderId as _;

    fn id(term: u64, index: u64) -> LogId {
        LogId {
            leader_id: LeaderId::new(term, 1),
            index,
        }
    }

    /// Replica 1 campaigns in term 5 with its log ending at `ours`, and replica 2 responds with `theirs`. Checks
    /// whether a probe for index `last`, sent in `term` after `after` ms, is resolved locally.
    fn check(ours: LogId, theirs: LogId, granted: bool, (term, last, after): (u64, u64, u64), known: bool) {
        let (hints, now) = (VoteLogHints::default(), Instant::now());
        let vote = |term| Vote::new(term, 1);
        let response = VoteResponse::new(vote(5), Some(theirs), granted);
        hints.record(2, &VoteRequest::new(vote(5), Some(ours)), &response, now);
        let request = AppendEntriesRequest {
            vote: vote(term),
            prev_log_id: None,
            entries: vec![LogEntry {
                log_id: id(3, last),
                payload: LogPayload::Blank,
            }],
            leader_commit: None,
        };
        let got = hints.last_known(2, &request, now + Duration::from_millis(after));
        assert_eq!(got.is_some(), known, "{ours:?} {theirs:?} {term} {last} {after}");
        assert_eq!(hints.last_known(3, &request, now), None, "replica 3 did not vote");
        assert!(!known || hints.was_live_since(now), "a concurrent read is repeated");
        assert!(!hints.was_live_since(now + HINT_LIFETIME));
    }

    #[test]
    fn granted_vote_resolves_probes_within_the_voters_log() {
        let now = (5, 90, 0);
        check(id(3, 100), id(3, 100), true, now, true);
        check(id(3, 100), id(3, 90), true, now, true);
        check(id(3, 100), id(3, 89), true, now, false);
        // The voter's last entries may differ from the leader's.
        check(id(3, 100), id(2, 100), true, now, false);
        check(id(3, 100), id(3, 101), true, now, false);
        check(id(3, 100), id(3, 100), false, now, false);
        check(id(3, 100), id(3, 100), true, (6, 90, 0), false);
        check(id(3, 100), id(3, 100), true, (5, 90, 49), true);
        check(id(3, 100), id(3, 100), true, (5, 90, 50), false);
    }
}
