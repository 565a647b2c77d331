//! Brings leadership to each shard's home region, under a region policy.
//!
//! A plan requests one transfer per shard. Everything else, such as a failed transfer or a region that returns after an
//! outage, is left to each node's leader balancer, which knows the successor's uptime and health. Repeating the request
//! here would keep moving leadership to a node that gives it away again.

use super::{CLOSES_SOON, GroupOp, ReconcilePass};
use crate::{Constraint, NodeId, ShardId};

impl ReconcilePass<'_> {
    /// The last step of a shard's plan: transfers leadership to `preferred`, if that brings it home. Returns `false`
    /// while that must wait for an imminent close.
    pub(super) fn transfer_leadership_home(&mut self, shard: ShardId, preferred: NodeId) -> bool {
        let (map, group) = (&self.map, self.observed.groups.get(&shard));
        let is_led_away = group.is_some_and(|group| map.is_away_from_home(shard, group.leader));
        let replica = map.replica_on(shard, preferred);
        let can_lead = map.effective_weight(preferred) > 0 && replica.is_some_and(|id| self.is_open(shard, id));
        if !is_led_away || !can_lead || map.is_away_from_home(shard, preferred) {
            return true;
        }
        if self.defers_move(shard, map.rebalance.forced.is_some()) {
            self.wait(shard, CLOSES_SOON);
            return false;
        }
        self.request(shard, GroupOp::TransferLeadership(Some(preferred)));
        true
    }

    /// Prefers a leader in the home region again once the override that chose another has expired. A rolling restart
    /// leaves such an override on every shard that has only one replica at home.
    pub(super) fn restore_preferred_leaders(&mut self) {
        for shard in (1..=self.map.shards).map(ShardId) {
            let (map, state) = (&self.map, &self.map.rebalance);
            let preferred = map.preferred_leader(shard);
            let Some(away) = preferred.filter(|node| map.is_away_from_home(shard, *node)) else {
                continue;
            };
            let mut overrides = state.overrides.iter().filter(|o| o.until_ms > self.observed.now_ms);
            let is_overridden = overrides.any(|o| o.shard == shard && o.constraint == Constraint::PreferLeader(away));
            if is_overridden || state.target.contains_key(&shard) || state.moves.contains_key(&shard) {
                continue;
            }
            let can_lead = |node: NodeId| map.effective_weight(node) > 0 && !map.is_away_from_home(shard, node);
            let home = map.replicas_of(shard).iter().position(|replica| can_lead(replica.0));
            if let (Some(home), Some(placement)) = (home, self.map.placement.get_mut(&shard)) {
                placement.replicas[..=home].rotate_right(1);
                self.map.epoch += 1;
                self.note_change(format!("shard {} prefers a leader in its home region again", shard.0));
            }
        }
    }
}
