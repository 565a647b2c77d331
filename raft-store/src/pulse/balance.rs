//! Leader rebalancing: decides when a shard's leadership returns to its preferred node, one shard at a time.
//!
//! The map spreads preferred leaders evenly over the nodes, but a failover leaves leaders elsewhere. A leadership
//! returns once the preferred node has been alive for a while and its replica has caught up. Idle shards return first.
//! A shard with a live auction waits longer and avoids the time just before a timer, for at most `Options::quiet_wait`.
//! Each shard has a cooldown between transfers.
//!
//! This module is sans-IO; the caller performs the transfer.

use placement::ShardId;
use std::collections::BTreeMap;

/// Delays, in milliseconds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Options {
    /// Required uptime of the preferred node for an idle shard.
    pub(crate) settled: u64,
    /// Required uptime of the preferred node for an active shard.
    pub(crate) settled_live: u64,
    /// A live shard waits while its next timer is due sooner than this.
    pub(crate) margin: u64,
    /// Longest such wait, for a shard that always has a timer coming up.
    pub(crate) quiet_wait: u64,
    /// Minimum interval between transfers from this node.
    pub(crate) apart: u64,
    /// Cooldown between transfers of one shard. A failed transfer (same leader and term) is retried after `settled`.
    pub(crate) mute: u64,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            settled: 10_000,
            settled_live: 60_000,
            margin: 30_000,
            quiet_wait: 300_000,
            apart: 100,
            mute: 300_000,
        }
    }
}

/// A shard that this node leads, although it is not the preferred leader.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Stray {
    /// When the preferred node came up.
    pub(crate) since: u64,
    /// Whether the preferred replica has caught up, or nearly so.
    pub(crate) matched: bool,
    /// The current term.
    pub(crate) term: u64,
    /// Milliseconds until the next timer, or `None` if the shard is idle.
    pub(crate) live: Option<u64>,
}

/// Recent transfers, for rate limiting.
#[derive(Debug, Default)]
pub(crate) struct Balance {
    last: Option<u64>,
    /// The time and term of each shard's last transfer.
    moved: BTreeMap<ShardId, (u64, u64)>,
    /// When, and in which term, a timer first kept each shard from returning.
    deferred: BTreeMap<ShardId, (u64, u64)>,
}

impl Balance {
    /// Clears the cooldowns, because an operator changed which nodes should lead.
    pub(crate) fn forget(&mut self) {
        self.moved.clear();
    }

    /// Whether to transfer this shard now. If so, records the transfer.
    pub(crate) fn may_go(&mut self, now: u64, o: &Options, shard: ShardId, stray: Stray) -> bool {
        let settled = if stray.live.is_none() {
            o.settled
        } else {
            o.settled_live
        };
        let lived = now.saturating_sub(stray.since) >= settled;
        let calm = stray.live.is_none_or(|left| left >= o.margin);
        let apart = self.last.is_none_or(|at| now >= at + o.apart);
        let muted = self.moved.get(&shard).is_some_and(|(at, term)| {
            let mute = if *term == stray.term { o.settled } else { o.mute };
            now < at + mute
        });
        let ready = lived && stray.matched && !muted;
        let goes = ready && (calm || self.defer(now, shard, stray.term) >= o.quiet_wait) && apart;
        if goes {
            self.last = Some(now);
            self.moved.insert(shard, (now, stray.term));
            // Drop expired cooldowns to bound the map.
            self.moved.retain(|_, (at, _)| now < *at + o.mute);
        }
        goes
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

    const IDLE: Stray = Stray {
        since: 0,
        matched: true,
        term: 1,
        live: None,
    };

    #[test]
    fn strays_go_back_gently() {
        let live = |left| Stray {
            live: Some(left),
            ..IDLE
        };
        for (name, now, stray, goes) in [
            ("idle", 10_000, IDLE, true),
            ("the node came only now", 9_999, IDLE, false),
            ("its replica lags", 60_000, Stray { matched: false, ..IDLE }, false),
            ("live, and the node came lately", 59_999, live(90_000), false),
            ("live", 60_000, live(30_000), true),
            ("closing soon", 60_000, live(29_999), false),
        ] {
            let mut balance = Balance::default();
            assert_eq!(
                balance.may_go(now, &Options::default(), ShardId(1), stray),
                goes,
                "{name}"
            );
        }
    }

    #[test]
    fn a_shard_that_always_has_a_close_coming_up_returns_after_a_bounded_wait() {
        let (options, mut balance) = (Options::default(), Balance::default());
        for (now, term, goes) in [
            (60_000, 1, false),
            (359_999, 1, false),
            (360_000, 1, true),
            (900_000, 3, false),
            (1_200_000, 3, true),
        ] {
            let live = Some(5_000);
            let stray = Stray { term, live, ..IDLE };
            assert_eq!(balance.may_go(now, &options, ShardId(1), stray), goes, "at {now}");
        }
    }

    #[test]
    fn one_at_a_time_and_none_twice() {
        let (o, mut balance) = (Options::default(), Balance::default());
        let mut went = |now, shard, term| balance.may_go(now, &o, ShardId(shard), Stray { term, ..IDLE });
        assert!(went(10_000, 1, 7));
        assert!(!went(10_099, 2, 7), "too soon after another");
        assert!(went(10_100, 2, 7));
        assert!(!went(19_999, 2, 7), "it didn't succeed: again, but not at once");
        assert!(went(20_100, 2, 7));
        assert!(!went(309_999, 1, 9), "it went, and came back: muted");
        assert!(went(310_000, 1, 9));
        balance.forget();
        assert!(
            balance.may_go(310_100, &o, ShardId(1), Stray { term: 11, ..IDLE }),
            "an operator wants it so"
        );
    }
}
