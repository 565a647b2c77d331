//! Remembers where a group's log continued after each override of a wait for voters (`host::confirmation`).
//!
//! An override raises the term by far more than elections do, so each replica finds these places as it applies the log.
//! Snapshots keep them. Like Kafka's leader epoch cache, they show where two logs part without needing the entries.

use crate::types::{LogId, Vote};
use proto::log::v1 as pb;

/// What an override adds to the term. The missing node may have seen later terms. If it returns, its entries must
/// neither share their ids with new ones nor win an election against them.
pub(crate) const OVERRIDE_TERM_STEP: u64 = 1_000_000;

/// Whether an override may lie between two entries. Elections during an override shorten its step.
pub(crate) fn spans_override(earlier: LogId, later: LogId) -> bool {
    later.leader_id.term.saturating_sub(earlier.leader_id.term) >= OVERRIDE_TERM_STEP / 2
}

/// In the group's log, an entry of `next_term` directly follows `last`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct TermJump {
    last: LogId,
    next_term: u64,
}

impl TermJump {
    /// The jump between two adjacent entries, if there is one.
    pub(crate) fn between(last: LogId, next: LogId) -> Option<TermJump> {
        let next_term = next.leader_id.term;
        spans_override(last, next).then_some(TermJump { last, next_term })
    }

    /// The first index after the jump, if it skips `id`. Ids ascend within a log, so the log cannot have that entry.
    pub(crate) fn skips(self, id: LogId) -> Option<u64> {
        (self.last < id && id.leader_id.term < self.next_term).then_some(self.last.index + 1)
    }

    pub(super) fn to_proto(self) -> pb::TermJump {
        pb::TermJump {
            last_term: self.last.leader_id.term,
            last_leader: self.last.leader_id.node_id,
            last_index: self.last.index,
            next_term: self.next_term,
        }
    }

    pub(super) fn from_proto(proto: pb::TermJump) -> TermJump {
        TermJump {
            last: LogId {
                leader_id: Vote::new(proto.last_term, proto.last_leader).leader_id,
                index: proto.last_index,
            },
            next_term: proto.next_term,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(term: u64, index: u64) -> LogId {
        let leader_id = Vote::new(term, 1).leader_id;
        LogId { leader_id, index }
    }

    #[test]
    fn a_jump_skips_only_the_entries_that_the_override_gave_up() {
        assert_eq!(TermJump::between(id(5, 100), id(900, 101)), None);
        let raised = 6 + OVERRIDE_TERM_STEP;
        let jump = TermJump::between(id(5, 100), id(raised, 101)).unwrap();
        assert_eq!(TermJump::from_proto(jump.to_proto()), jump);
        for kept in [id(3, 40), id(5, 100), id(raised, 101), id(2 * raised, 500)] {
            assert_eq!(jump.skips(kept), None, "{kept}");
        }
        for lost in [id(5, 101), id(6, 90), id(9, 500)] {
            assert_eq!(jump.skips(lost), Some(101), "{lost}");
        }
    }
}
