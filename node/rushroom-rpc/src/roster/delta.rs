//! Chooses the roster changes to send to one stateless node.
//!
//! Sending every load change to every node would be quadratic. A stream therefore carries only the largest few each
//! second, and the rest wait until they are the largest. All other changes are sent at once.

use placement::NodeId;
use placement::roster::{Member, Roster};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// The roster as one stream's receiver knows it.
#[derive(Default)]
pub(super) struct SentRoster(BTreeMap<NodeId, Member>);

impl SentRoster {
    /// Returns the changed members and the removed ids, and records them as sent. At most `load_budget` of the members
    /// differ only in their load.
    pub(super) fn advance(&mut self, roster: &Roster, load_budget: usize) -> (Vec<Member>, Vec<NodeId>) {
        let is_removed = |id: &NodeId| roster.get(*id).is_none();
        let removed: Vec<NodeId> = self.0.keys().copied().filter(is_removed).collect();
        self.0.retain(|id, _| !is_removed(id));
        let (mut changed, mut loads) = (Vec::new(), Vec::new());
        for member in roster.members.values() {
            match self.0.get(&member.id) {
                Some(sent) if sent == member => {}
                Some(sent) if sent.eq_ignoring_load(member) => loads.push((load_drift_ppm(sent, member), member)),
                _ => changed.push(member.clone()),
            }
        }
        loads.sort_by_key(|(drift, _)| Reverse(*drift));
        changed.extend(loads.into_iter().take(load_budget).map(|(_, member)| member.clone()));
        self.0.extend(changed.iter().map(|member| (member.id, member.clone())));
        (changed, removed)
    }
}

/// The largest change of one of a node's loads, as a share of its capacity.
fn load_drift_ppm(sent: &Member, now: &Member) -> u64 {
    let pairs = sent.loads().into_iter().zip(now.loads());
    let drifts = pairs.map(|(sent, now)| sent.used.abs_diff(now.used).saturating_mul(1_000_000) / now.capacity.max(1));
    drifts.max().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use placement::roster::Load;

    /// Nodes `1..=count`, each with `used(id)` sockets.
    fn roster(count: u64, used: fn(u64) -> u64) -> Roster {
        let member = |id| Member {
            id: NodeId(id),
            sockets: Load {
                used: used(id),
                capacity: 1_000,
            },
            ..Member::default()
        };
        Roster {
            members: (1..=count).map(|id| (NodeId(id), member(id))).collect(),
        }
    }

    #[test]
    fn load_changes_are_rationed_and_the_largest_go_first() {
        let mut sent = SentRoster::default();
        let mut advance = |roster: &Roster, budget| {
            let (changed, removed) = sent.advance(roster, budget);
            (changed.iter().map(|member| member.id.0).collect::<Vec<_>>(), removed)
        };
        assert_eq!(advance(&roster(500, |_| 0), 0).0.len(), 500);
        let mut busy = roster(500, |id| id);
        assert_eq!(advance(&busy, 2).0, [500, 499]);
        assert_eq!(advance(&busy, 2).0, [498, 497]);

        busy.members.remove(&NodeId(9));
        busy.members.entry(NodeId(1)).or_default().draining = true;
        assert_eq!(advance(&busy, 0), (vec![1], vec![NodeId(9)]));
        assert_eq!(advance(&busy, 500).0.len(), 494);
        assert_eq!(advance(&busy, 500), (vec![], vec![]));
    }
}
