//! Uses the last log id in a granted vote to skip a new leader's probing of that follower's log.
//!
//! ```text
//!   openraft, once elected: "do you have entry 4500? 6750? 7875? …"  sequential probes, a dozen for 9,000 entries
//!   the voter, earlier:     "vote granted; my log ends at 9000, from leader 3"  -->  the probes are resolved locally
//! ```
//!
//! A new leader finds each follower's match index by binary search, and replicates nothing new until then. On busy
//! nodes that stalls a shard for about 100 ms. But a vote response includes the voter's last log id. If both logs end
//! with entries from the same leader, and the voter's is no longer, then it is a prefix of the leader's (Raft's Log
//! Matching property). Those entries are durable, because the vote was written after them.
//!
//! openraft counts every response as proof of leadership, which these local ones are not. Writes are safe, because new
//! entries need real acknowledgements, but `ReadIndex` relies on that proof alone. So the hints expire `GIVEN_FOR`
//! after the vote, and reads wait until then.

use crate::types::{LogId, TypeConfig, Vote};
use openraft::raft::{AppendEntriesRequest, VoteRequest, VoteResponse};
use parking_lot::Mutex;
use std::{collections::BTreeMap, time::Duration};
use tokio::time::Instant;

/// Lifetime of a hint. It is many times as long as the search takes.
const GIVEN_FOR: Duration = Duration::from_millis(50);

struct Grant {
    vote: Vote,
    /// The voter's log matches the local one up to this index.
    upto: u64,
    until: Instant,
}

/// Log hints from the votes that this replica recently received, by voter.
#[derive(Default)]
pub(crate) struct Grants(Mutex<BTreeMap<u64, Grant>>);

impl Grants {
    /// Records a vote response, if it proves that the voter's log is a prefix of the local one.
    pub(crate) fn note(
        &self,
        voter: u64,
        asked: &VoteRequest<TypeConfig>,
        said: &VoteResponse<TypeConfig>,
        now: Instant,
    ) {
        let (Some(ours), Some(theirs), true) = (asked.last_log_id, said.last_log_id, said.vote_granted) else {
            return;
        };
        if theirs.leader_id == ours.leader_id && theirs.index <= ours.index {
            let grant = Grant {
                vote: asked.vote,
                upto: theirs.index,
                until: now + GIVEN_FOR,
            };
            self.0.lock().insert(voter, grant);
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
        let grants = self.0.lock();
        let grant = grants.get(&voter)?;
        let holds = grant.vote.leader_id == request.vote.leader_id && last.index <= grant.upto && now < grant.until;
        holds.then_some(last)
    }

    /// Waits until all hints have expired, after which every response is a real one.
    pub(crate) async fn over(&self) {
        let last = self.0.lock().values().map(|grant| grant.until).max();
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
        let (grants, now) = (Grants::default(), Instant::now());
        let vote = |term| Vote::new(term, 1);
        let said = VoteResponse::new(vote(5), Some(theirs), granted);
        grants.note(2, &VoteRequest::new(vote(5), Some(ours)), &said, now);
        let request = AppendEntriesRequest {
            vote: vote(term),
            prev_log_id: None,
            entries: vec![LogEntry {
                log_id: id(3, last),
                payload: LogPayload::Blank,
            }],
            leader_commit: None,
        };
        let got = grants.last_known(2, &request, now + Duration::from_millis(after));
        assert_eq!(got.is_some(), known, "{ours:?} {theirs:?} {term} {last} {after}");
        assert_eq!(grants.last_known(3, &request, now), None, "nobody asked replica 3");
    }

    #[test]
    fn a_voter_has_what_it_said_it_has() {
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
