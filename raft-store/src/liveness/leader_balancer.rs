//! Leader rebalancing: decides when a shard's leadership returns to its preferred node, one shard at a time.
//!
//! The map spreads preferred leaders evenly over the nodes, but a failover leaves leaders elsewhere. A leadership
//! returns once the preferred node has been alive for a while and its replica has caught up. Idle shards return first.
//! A shard with a live auction waits longer and avoids the time just before a timer, for at most
//! `BalancerOptions::max_deferral`. Each shard has a cooldown between transfers.
//!
//! This module is sans-IO; the caller performs the transfer.

use placement::ShardId;
use std::collections::BTreeMap;

/// Delays, in milliseconds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct BalancerOptions {
    /// Required uptime of the preferred node for an idle shard.
    pub(crate) min_uptime_idle: u64,
    /// Required uptime of the preferred node for an active shard.
    pub(crate) min_uptime_live: u64,
    /// A live shard waits while its next timer is due sooner than this.
    pub(crate) timer_margin: u64,
    /// Longest such wait, for a shard that always has a timer coming up.
    pub(crate) max_deferral: u64,
    /// Minimum interval between transfers from this node.
    pub(crate) min_interval: u64,
    /// Cooldown between transfers of one shard. A failed transfer (same leader and term) is retried after
    /// `min_uptime_idle`.
    pub(crate) cooldown: u64,
}

impl Default for BalancerOptions {
    fn default() -> BalancerOptions {
        BalancerOptions {
            min_uptime_idle: 10_000,
            min_uptime_live: 60_000,
            timer_margin: 30_000,
            max_deferral: 300_000,
            min_interval: 100,
            cooldown: 300_000,
        }
    }
}

/// A shard that this node leads, although it is not the preferred leader.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct MisplacedLeader {
    /// When the preferred node came up.
    pub(crate) preferred_up_since: u64,
    /// Whether the preferred replica has caught up, or nearly so.
    pub(crate) matched: bool,
    /// The current term.
    pub(crate) term: u64,
    /// Milliseconds until the next timer, or `None` if the shard is idle.
    pub(crate) next_timer_in: Option<u64>,
}

/// Recent transfers, for rate limiting.
#[derive(Debug, Default)]
pub(crate) struct LeaderBalancer {
    last: Option<u64>,
    /// The time and term of each shard's last transfer.
    moved: BTreeMap<ShardId, (u64, u64)>,
    /// When, and in which term, a timer first kept each shard from returning.
    deferred: BTreeMap<ShardId, (u64, u64)>,
}

impl LeaderBalancer {
    /// Clears the cooldowns, because an operator changed which nodes should lead.
    pub(crate) fn clear_cooldowns(&mut self) {
        self.moved.clear();
    }

    /// Whether to transfer this shard now. If so, records the transfer.
    pub(crate) fn should_transfer(
        &mut self,
        now: u64,
        o: &BalancerOptions,
        shard: ShardId,
        misplaced: MisplacedLeader,
    ) -> bool {
        let min_uptime = if misplaced.next_timer_in.is_none() {
            o.min_uptime_idle
        } else {
            o.min_uptime_live
        };
        let is_stable = now.saturating_sub(misplaced.preferred_up_since) >= min_uptime;
        let no_timer_soon = misplaced.next_timer_in.is_none_or(|left| left >= o.timer_margin);
        let is_spaced = self.last.is_none_or(|at| now >= at + o.min_interval);
        let in_cooldown = self.moved.get(&shard).is_some_and(|(at, term)| {
            let cooldown = if *term == misplaced.term {
                o.min_uptime_idle
            } else {
                o.cooldown
            };
            now < at + cooldown
        });
        let ready = is_stable && misplaced.matched && !in_cooldown;
        let transfers =
            ready && (no_timer_soon || self.defer(now, shard, misplaced.term) >= o.max_deferral) && is_spaced;
        if transfers {
            self.last = Some(now);
            self.moved.insert(shard, (now, misplaced.term));
            // Drop expired cooldowns to bound the map.
            self.moved.retain(|_, (at, _)| now < *at + o.cooldown);
        }
        transfers
    }

    /// Records that a timer holds the shard back, and returns the time since that first happened in this term.
    fn defer(&mut self, now: u64, shard: ShardId, term: u64) -> u64 {
        let first = self.deferred.entry(shard).or_insert((now, term));
        if first.1 != term {
            *first = (now, term);
        }
        now.saturating_sub(first.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const IDLE: MisplacedLeader = MisplacedLeader {
        preferred_up_since: 0,
        matched: true,
        term: 1,
        next_timer_in: None,
    };

    #[test]
    fn leadership_returns_only_when_it_is_not_disruptive() {
        let live = |left| MisplacedLeader {
            next_timer_in: Some(left),
            ..IDLE
        };
        for (name, now, misplaced, transfers) in [
            ("idle", 10_000, IDLE, true),
            ("the node has only just started", 9_999, IDLE, false),
            (
                "its replica lags",
                60_000,
                MisplacedLeader { matched: false, ..IDLE },
                false,
            ),
            ("live, and the node started recently", 59_999, live(90_000), false),
            ("live", 60_000, live(30_000), true),
            ("closing soon", 60_000, live(29_999), false),
        ] {
            let mut balancer = LeaderBalancer::default();
            assert_eq!(
                balancer.should_transfer(now, &BalancerOptions::default(), ShardId(1), misplaced),
                transfers,
                "{name}"
            );
        }
    }

    #[test]
    fn a_shard_that_always_has_a_close_coming_up_returns_after_a_bounded_wait() {
        let (options, mut balancer) = (BalancerOptions::default(), LeaderBalancer::default());
        for (now, term, transfers) in [
            (60_000, 1, false),
            (359_999, 1, false),
            (360_000, 1, true),
            (900_000, 3, false),
            (1_200_000, 3, true),
        ] {
            let live = Some(5_000);
            let misplaced = MisplacedLeader {
                term,
                next_timer_in: live,
                ..IDLE
            };
            assert_eq!(
                balancer.should_transfer(now, &options, ShardId(1), misplaced),
                transfers,
                "at {now}"
            );
        }
    }

    #[test]
    fn transfers_are_rate_limited_per_node_and_per_shard() {
        let (o, mut balancer) = (BalancerOptions::default(), LeaderBalancer::default());
        let mut transferred =
            |now, shard, term| balancer.should_transfer(now, &o, ShardId(shard), MisplacedLeader { term, ..IDLE });
        assert!(transferred(10_000, 1, 7));
        assert!(!transferred(10_099, 2, 7), "too soon after another");
        assert!(transferred(10_100, 2, 7));
        assert!(!transferred(19_999, 2, 7), "a failed transfer is retried after a delay");
        assert!(transferred(20_100, 2, 7));
        assert!(
            !transferred(309_999, 1, 9),
            "it moved and came back, so the cooldown applies"
        );
        assert!(transferred(310_000, 1, 9));
        balancer.clear_cooldowns();
        assert!(
            balancer.should_transfer(310_100, &o, ShardId(1), MisplacedLeader { term: 11, ..IDLE }),
            "an operator's change clears the cooldown"
        );
    }
}
