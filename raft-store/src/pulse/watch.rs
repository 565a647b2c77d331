//! Sans-IO election and heartbeat timer for one replica: decides when to send a heartbeat, quiesce or campaign.
//!
//! It replaces openraft's timers, so that ticking all replicas of a node costs about as much as one group's timer.
//!
//! **A leader** sends a heartbeat when the last acknowledgement of its slowest live follower is `fresh` old. A shard
//! with a live auction commits ten tick entries a second and needs none. After `rest_after` of idleness, with all live
//! followers caught up, the leader sends a quiesce request *instead of* a heartbeat. It quiesces once all have agreed,
//! unless something happened in between. Otherwise its next heartbeat wakes the followers that already quiesced.
//!
//! **A follower** campaigns when its leader is gone. Followers go in succession order, one `step` apart, to avoid split
//! votes. The timeout depends on the evidence (`silence` is the leader's lease):
//!
//! ```text
//!   leader's process exited (`lives`)    none, and voters ignore the lease. Tried once, as it works only if the log
//!                                        matches that leader's; after that, as in the next row
//!   leader's node lost or restarted      `silence` since the leader's last message, and not before the detection
//!   no known leader (election failed)    `silence` since any message; after a forced campaign, a step plus jitter
//!   node alive, but its replica silent   3 x `silence`, because the node may only be busy
//! ```
//!
//! Rejected votes reveal which log is longer. A replica with a longer log campaigns at once, and one with a shorter log
//! last.

use super::lives::Known;

/// Intervals, in milliseconds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Options {
    /// Minimum interval between heartbeats.
    pub(crate) pace: u64,
    /// A follower that acknowledged within this time needs no heartbeat.
    pub(crate) fresh: u64,
    /// The leader's lease.
    pub(crate) silence: u64,
    /// Delay between ranks in the succession order, and the minimum interval between campaigns.
    pub(crate) step: u64,
    /// Idle time after which the shard quiesces. 0 disables quiescence.
    pub(crate) rest_after: u64,
}

/// A replica's next action.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Do {
    /// Send a heartbeat.
    Speak,
    /// Send a quiesce request to the live followers.
    Ask,
    /// Quiesce, unless there was activity since the request.
    Rest,
    /// Campaign.
    Stand,
    /// Force a campaign after the leader's process exited. Voters do not wait for its lease to expire.
    Inherit,
}

/// A leader's current state.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Leader {
    /// The last log index. A change counts as activity.
    pub(crate) last: u64,
    /// Send time of the message that the slowest live follower last acknowledged. `None` before its first
    /// acknowledgement, and the current time if no follower is alive.
    pub(crate) acked: Option<u64>,
    /// Every entry is applied, and replicated to every live follower.
    pub(crate) matched: bool,
}

/// A follower's current state.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Follower {
    /// When it last accepted a leader's message or granted a vote.
    pub(crate) heard: u64,
    /// Liveness of the leader's node, or `None` if no leader is known.
    pub(crate) leader: Option<Known>,
    /// Number of live replicas ahead of this one in the succession order.
    pub(crate) rank: u64,
    /// An election showed that another replica has a shorter log.
    pub(crate) longer: bool,
    /// This node is shutting down.
    pub(crate) leaves: bool,
    /// Random value for election jitter.
    pub(crate) dice: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Asking {
    at: u64,
    yes: u32,
    of: u32,
}

/// A replica's timer state between ticks.
#[derive(Clone, Debug, Default)]
pub(crate) struct Watch {
    /// When it was last seen as leader.
    led: u64,
    last: u64,
    worked: u64,
    spoke: Option<u64>,
    asking: Option<Asking>,
    stood: Option<u64>,
    /// It forced a campaign, and no leader is known yet.
    heir: bool,
    /// Exit time of the leader against which it last forced a campaign. If that leader is still current, the attempt
    /// failed.
    claimed: Option<u64>,
}

/// Timeout of a quiesce request, in heartbeat intervals.
const ASK_PACES: u64 = 3;

impl Watch {
    /// Creates the timer of a replica that starts at `now`.
    pub(crate) fn new(now: u64) -> Watch {
        Watch {
            worked: now,
            ..Watch::default()
        }
    }

    /// Records activity: cancels any quiesce request and restarts the idle timer.
    pub(crate) fn stirred(&mut self, now: u64) {
        self.worked = now;
        self.asking = None;
    }

    /// Records that a quiesce request was sent to `of` followers.
    pub(crate) fn asked(&mut self, now: u64, of: u32) {
        self.asking = Some(Asking { at: now, yes: 0, of });
    }

    /// Records a response to the quiesce request sent at `at`.
    pub(crate) fn answered(&mut self, at: u64, yes: bool) {
        if let Some(asking) = &mut self.asking
            && asking.at == at
        {
            if yes {
                asking.yes += 1;
            } else {
                self.asking = None;
                // Wait for another idle period before the next request.
                self.worked = self.worked.max(at);
            }
        }
    }

    /// A leader's next action. `still` is called lazily, and returns whether the shard has no commands, timers or
    /// imminent starts.
    pub(crate) fn lead(&mut self, now: u64, o: &Options, leader: Leader, still: impl FnOnce() -> bool) -> Option<Do> {
        (self.stood, self.led) = (None, now);
        if leader.last != self.last {
            self.last = leader.last;
            self.stirred(now);
        }
        if let Some(asking) = self.asking {
            if asking.yes >= asking.of {
                self.asking = None;
                self.worked = now;
                return Some(Do::Rest);
            }
            if now < asking.at + o.pace * ASK_PACES {
                return None;
            }
            self.stirred(now);
        }
        let spoke_ago = self.spoke.map(|at| now.saturating_sub(at));
        let idle = o.rest_after > 0 && now >= self.worked + o.rest_after;
        // A heartbeat in flight would wake the followers again.
        let quiet = spoke_ago.is_none_or(|ago| ago >= o.pace);
        if idle && quiet && leader.matched && still() {
            return Some(Do::Ask);
        }
        let stale = leader.acked.is_none_or(|at| now >= at + o.fresh);
        if stale && quiet {
            self.spoke = Some(now);
            return Some(Do::Speak);
        }
        None
    }

    /// A follower's next action.
    pub(crate) fn follow(&mut self, now: u64, o: &Options, follower: Follower) -> Option<Do> {
        (self.asking, self.worked) = (None, now);
        if follower.leaves {
            // It would depose the node that it just transferred the shard to, and then exit.
            return None;
        }
        let turn = follower.rank * o.step;
        // A former leader has received no leader message for a long time, and must not depose its successor at once.
        let heard = follower.heard.max(self.led);
        let ended = match follower.leader {
            Some(Known::Lost { at, surely: true }) => Some(at),
            _ => None,
        };
        let heir = ended.is_some() && ended != self.claimed;
        if follower.leader.is_some() {
            self.heir = false;
        }
        let mut due = match follower.leader {
            // Only this election failed, so there is no lease to wait for.
            None if self.heir || follower.longer => heard + turn,
            Some(Known::Lost { at, .. }) if heir && follower.longer => at,
            Some(Known::Lost { at, .. }) if heir => at + turn,
            Some(Known::Lost { at, .. }) => (heard + o.silence).max(at + turn),
            // The leader's node restarted, so it no longer leads.
            Some(Known::Alive { since }) if since > heard => (heard + o.silence).max(since + turn),
            Some(Known::Alive { .. } | Known::Unknown) => heard + o.silence * 3 + turn,
            None => heard + o.silence + turn,
        };
        // Skip the backoff after a rejection by a replica with a shorter log: the next term will outrank its vote.
        if let Some(stood) = self.stood.filter(|_| !follower.longer) {
            due = due.max(stood + o.step + follower.dice % o.step.max(1));
        }
        if now < due {
            return None;
        }
        self.stood = Some(now);
        self.heir |= heir;
        if heir {
            self.claimed = ended;
        }
        Some(if heir { Do::Inherit } else { Do::Stand })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const O: Options = Options {
        pace: 50,
        fresh: 150,
        silence: 300,
        step: 75,
        rest_after: 2_000,
    };

    fn leader(acked: Option<u64>, matched: bool) -> Leader {
        Leader {
            last: 7,
            acked,
            matched,
        }
    }

    /// The times of a leader's heartbeats, given its follower's acknowledgements. Ticks every 25 ms from 10,000.
    fn speaks(acked: impl Fn(u64) -> Option<u64>) -> Vec<u64> {
        let mut watch = Watch::new(0);
        let o = Options { rest_after: 0, ..O };
        let look = |now: &u64| watch.lead(*now, &o, leader(acked(*now), true), || true) == Some(Do::Speak);
        (10_000..10_401).step_by(25).filter(look).collect()
    }

    #[test]
    fn a_leader_speaks_when_it_must() {
        assert!(speaks(|now| Some(now - 100)).is_empty(), "beats do it");
        assert_eq!(
            speaks(|_| None).first(),
            Some(&10_000),
            "a follower that never answered"
        );
        assert_eq!(
            speaks(|_| Some(9_900)),
            (10_050..10_401).step_by(50).collect::<Vec<_>>(),
            "one that stopped"
        );
        // A follower that acknowledges each heartbeat gets one every `fresh`.
        let mut watch = Watch::new(0);
        let (mut acked, mut spoken) = (9_900, 0);
        for now in (10_000..13_000).step_by(25) {
            let o = Options { rest_after: 0, ..O };
            if watch.lead(now, &o, leader(Some(acked), true), || true) == Some(Do::Speak) {
                (acked, spoken) = (now, spoken + 1);
            }
        }
        assert_eq!(spoken, 20, "3,000 ms at one each 150");
    }

    #[test]
    fn a_leader_rests_when_all_have_said_yes_and_nothing_happened() {
        // (name, events after the quiesce request, action on the next tick)
        type Then = fn(&mut Watch);
        let cases: [(&str, Then, Option<Do>); 6] = [
            ("nothing yet", |_| {}, None),
            ("one of two", |w| w.answered(20_000, true), None),
            (
                "both",
                |w| (0..2).for_each(|_| w.answered(20_000, true)),
                Some(Do::Rest),
            ),
            (
                "one no",
                |w| [true, false].into_iter().for_each(|yes| w.answered(20_000, yes)),
                Some(Do::Speak),
            ),
            (
                "answers to another question",
                |w| (0..2).for_each(|_| w.answered(19_000, true)),
                None,
            ),
            (
                "both, but it stirred",
                |w| {
                    (0..2).for_each(|_| w.answered(20_000, true));
                    w.stirred(20_010);
                },
                Some(Do::Speak),
            ),
        ];
        for (name, then, next) in cases {
            let mut watch = Watch::new(0);
            // The first tick sees a new index, which counts as activity.
            assert_eq!(watch.lead(10_000, &O, leader(Some(9_990), true), || true), None);
            assert_eq!(
                watch.lead(20_000, &O, leader(Some(19_990), true), || true),
                Some(Do::Ask),
                "{name}"
            );
            watch.asked(20_000, 2);
            then(&mut watch);
            assert_eq!(
                watch.lead(20_025, &O, leader(Some(19_870), true), || true),
                next,
                "{name}"
            );
        }
    }

    #[test]
    fn a_leader_does_not_ask_while_anything_is_to_do() {
        for (name, idle, matched, still, asks) in [
            ("idle", 2_000, true, true, true),
            ("not for long enough", 1_999, true, true, false),
            ("a follower lags", 5_000, false, true, false),
            ("a timer pends", 5_000, true, false, false),
        ] {
            let mut watch = Watch::new(0);
            watch.lead(10_000, &O, leader(Some(10_000), true), || true);
            let now = 10_000 + idle;
            let next = watch.lead(now, &O, leader(Some(now), matched), || still);
            assert_eq!(next == Some(Do::Ask), asks, "{name}");
        }
    }

    #[test]
    fn a_question_without_answers_is_void_and_heartbeats_go_on() {
        let mut watch = Watch::new(0);
        watch.lead(10_000, &O, leader(Some(10_000), true), || true);
        assert_eq!(
            watch.lead(12_000, &O, leader(Some(12_000), true), || true),
            Some(Do::Ask)
        );
        watch.asked(12_000, 2);
        assert_eq!(watch.lead(12_149, &O, leader(Some(12_000), true), || true), None);
        assert_eq!(
            watch.lead(12_150, &O, leader(Some(12_000), true), || true),
            Some(Do::Speak)
        );
        assert_eq!(
            watch.lead(12_200, &O, leader(Some(12_150), true), || true),
            None,
            "it waits its time again"
        );
    }

    /// The first campaign of a follower whose last leader message came at 10,000. Ticks every 5 ms.
    fn stands(leader: Option<Known>, rank: u64) -> Option<(Do, u64)> {
        let mut watch = Watch::new(0);
        let follower = Follower {
            heard: 10_000,
            leader,
            rank,
            longer: false,
            leaves: false,
            dice: 0,
        };
        (10_000..12_001)
            .step_by(5)
            .find_map(|now| Some((watch.follow(now, &O, follower)?, now)))
    }

    #[test]
    fn a_follower_stands_in_its_turn() {
        let alive = |since| Some(Known::Alive { since });
        let lost = |at| Some(Known::Lost { at, surely: false });
        for (name, leader, rank, at) in [
            ("no leader is known", None, 0, 10_300),
            ("no leader is known, second", None, 1, 10_375),
            ("its node is lost", lost(10_290), 0, 10_300),
            ("its node is lost, second", lost(10_290), 1, 10_365),
            (
                "lost late: a shard that rests hears nothing for hours",
                lost(11_000),
                0,
                11_000,
            ),
            ("lost late, third", lost(11_000), 2, 11_150),
            ("its node started again", alive(10_100), 0, 10_300),
            ("its node started again, later", alive(10_500), 1, 10_575),
            ("its node lives", alive(9_000), 0, 10_900),
            ("its node may be starting", Some(Known::Unknown), 1, 10_975),
        ] {
            assert_eq!(stands(leader, rank), Some((Do::Stand, at)), "{name}");
        }
    }

    #[test]
    fn a_node_that_leaves_stands_for_nothing() {
        for leaves in [false, true] {
            let follower = Follower {
                heard: 10_000,
                leader: None,
                rank: 0,
                longer: true,
                leaves,
                dice: 0,
            };
            let stands = Watch::new(0).follow(12_000, &O, follower);
            assert_eq!(stands, (!leaves).then_some(Do::Stand), "leaves: {leaves}");
        }
    }

    #[test]
    fn an_heir_waits_for_no_lease() {
        for (name, rank, at) in [("first", 0, 10_005), ("second", 1, 10_080), ("third", 2, 10_155)] {
            let ended = Known::Lost {
                at: 10_005,
                surely: true,
            };
            assert_eq!(stands(Some(ended), rank), Some((Do::Inherit, at)), "{name}");
        }
    }

    #[test]
    fn who_stood_in_vain_waits_a_step_and_a_throw() {
        let mut watch = Watch::new(0);
        let follower = |dice| Follower {
            heard: 10_000,
            leader: None,
            rank: 0,
            longer: false,
            leaves: false,
            dice,
        };
        assert_eq!(watch.follow(10_300, &O, follower(80)), Some(Do::Stand));
        assert_eq!(watch.follow(10_379, &O, follower(80)), None);
        assert_eq!(
            watch.follow(10_380, &O, follower(80)),
            Some(Do::Stand),
            "75 and 80 % 75"
        );
    }

    /// The time of the next campaign after a forced one failed.
    fn stands_again(rank: u64, longer: bool, dice: u64) -> Option<u64> {
        let mut watch = Watch::new(0);
        let follower = |leader, rank, longer| Follower {
            heard: 10_000,
            leader,
            rank,
            longer,
            leaves: false,
            dice,
        };
        let ended = Known::Lost {
            at: 10_005,
            surely: true,
        };
        assert_eq!(
            watch.follow(10_155, &O, follower(Some(ended), 0, false)),
            Some(Do::Inherit)
        );
        let mut again =
            (10_156..12_001).filter_map(|now| Some((now, watch.follow(now, &O, follower(None, rank, longer))?)));
        again.next().map(|(now, _)| now)
    }

    #[test]
    fn an_heir_that_was_refused_stands_again_soon_and_with_the_longer_log_at_once() {
        for (name, rank, longer, dice, at) in [
            ("a step and a throw", 0, false, 30, 10_155 + 75 + 30),
            ("its log is the longer one", 0, true, 30, 10_156),
            ("its log is the shorter one", 3, false, 0, 10_155 + 75),
        ] {
            assert_eq!(stands_again(rank, longer, dice), Some(at), "{name}");
        }
    }

    /// openraft ignores a forced campaign if the dead leader's log never matched the local one. Repeating it would
    /// leave the shard leaderless until that node returns.
    #[test]
    fn an_heir_whose_claim_did_not_count_stands_like_everyone() {
        let mut watch = Watch::new(0);
        let mut look = |now, at| {
            let follower = Follower {
                heard: 10_000,
                leader: Some(Known::Lost { at, surely: true }),
                rank: 0,
                longer: false,
                leaves: false,
                dice: 0,
            };
            watch.follow(now, &O, follower)
        };
        assert_eq!(look(10_005, 10_005), Some(Do::Inherit));
        let mut again = (10_006..12_001).filter_map(|now| Some((now, look(now, 10_005)?)));
        assert_eq!(again.next(), Some((10_300, Do::Stand)), "when the lease is over");
        assert_eq!(again.next(), Some((10_375, Do::Stand)), "a step later");
        drop(again);
        assert_eq!(look(12_100, 12_090), Some(Do::Inherit), "of the next one that ends");
    }

    /// A former leader has received no leader message since its own election. It must not take the shard back before
    /// its successor's first heartbeat.
    #[test]
    fn who_led_until_now_gives_the_next_leader_time() {
        let mut watch = Watch::new(0);
        watch.lead(60_000, &O, leader(Some(59_990), true), || false);
        let follower = |longer| Follower {
            heard: 10_000,
            leader: None,
            rank: 0,
            longer,
            leaves: false,
            dice: 0,
        };
        let mut looks = (60_001..61_000).filter(|now| watch.clone().follow(*now, &O, follower(false)).is_some());
        assert_eq!(looks.next(), Some(60_300));
        assert_eq!(
            watch.follow(60_001, &O, follower(true)),
            Some(Do::Stand),
            "whoever stood can't win"
        );
    }

    #[test]
    fn the_longer_log_stands_only_if_nobody_leads() {
        for (name, leader, stands) in [
            ("a leader that lives", Some(Known::Alive { since: 9_000 }), None),
            (
                "one that is silent",
                Some(Known::Lost {
                    at: 10_000,
                    surely: false,
                }),
                None,
            ),
            (
                "one that has ended",
                Some(Known::Lost {
                    at: 10_000,
                    surely: true,
                }),
                Some(Do::Inherit),
            ),
            ("none", None, Some(Do::Stand)),
        ] {
            let follower = Follower {
                heard: 9_990,
                leader,
                rank: 0,
                longer: true,
                leaves: false,
                dice: 0,
            };
            assert_eq!(Watch::new(0).follow(10_001, &O, follower), stands, "{name}");
        }
    }
}
