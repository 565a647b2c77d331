//! When a leader goes back to where it should be: gently, one at a time.
//!
//! The map names a preferred leader for each shard, spread evenly over the nodes. After a fail-over leaders stand
//! elsewhere, and would stay there. They go back when the preferred node has lived for a while, its replica has the whole
//! log, and nobody would notice: a shard in which nothing is to do goes first; one with a live auction only after longer,
//! and not twice within a good while. It avoids the time shortly before a timer, but for at most `Options::quiet_wait`.
//!
//! Values in, values out. Deliberately absent: the hand-over itself.

use placement::ShardId;
use std::collections::BTreeMap;

/// The paces, in ms.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Options {
    /// The preferred node must have lived for so long …
    pub(crate) settled: u64,
    /// … and for a shard with something to do, for so long.
    pub(crate) settled_live: u64,
    /// A live shard waits while its next timer is due sooner than this.
    pub(crate) margin: u64,
    /// Longest such wait, for a shard that always has a timer coming up.
    pub(crate) quiet_wait: u64,
    /// Between two moves of one node's leaderships.
    pub(crate) apart: u64,
    /// Between two moves of the same shard. One that didn't succeed (it is led here still, in the same term) is tried
    /// again after `settled`.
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

/// A shard that is led in another place than the preferred one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Stray {
    /// Since when the preferred node lives.
    pub(crate) since: u64,
    /// Its replica has all that is logged, or nearly.
    pub(crate) matched: bool,
    /// The term in which the shard is led here.
    pub(crate) term: u64,
    /// `None`: nothing is to do. Else ms until the next timer.
    pub(crate) live: Option<u64>,
}

/// What was moved lately.
#[derive(Debug, Default)]
pub(crate) struct Balance {
    last: Option<u64>,
    /// When, and from which term.
    moved: BTreeMap<ShardId, (u64, u64)>,
    /// When, and in which term, a timer first kept each shard from returning.
    deferred: BTreeMap<ShardId, (u64, u64)>,
}

impl Balance {
    /// Operators have said anew who is to lead: what was moved before says nothing about what they want now.
    pub(crate) fn forget(&mut self) {
        self.moved.clear();
    }

    /// Whether this shard may go now. True also notes that it does.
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
            // It holds no more than there are strays in a while.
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
