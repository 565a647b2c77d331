//! Sans-IO election and heartbeat timer for one replica: decides when to send a heartbeat, quiesce or campaign.
//!
//! It replaces openraft's timers, so that ticking all replicas of a node costs about as much as one group's timer.
//!
//! **A leader** sends a heartbeat when the last acknowledgement of its slowest live follower is `fresh_ack_ms` old. A
//! shard with a live auction commits ten tick entries a second and needs none. After `quiesce_after_ms` of idleness,
//! with all live followers caught up, the leader sends a quiesce request *instead of* a heartbeat. It quiesces once all
//! have agreed, unless something happened in between. Otherwise its next heartbeat wakes the followers that already
//! quiesced.
//!
//! **A follower** campaigns when its leader is gone. Followers go in succession order, one step (`stagger_ms`) apart,
//! to avoid split votes. The timeout depends on the evidence:
//!
//! ```text
//!   leader's process exited              none, and voters ignore the lease. Tried once, as it works only if the log
//!                                        matches that leader's; after that, as in the next row
//!   leader's node lost or restarted      one lease since the leader's last message, and not before the detection
//!   no known leader (election failed)    one lease since any message; after a forced campaign, a step plus jitter
//!   node alive, but its replica silent   three leases, because the node may only be busy
//! ```
//!
//! Rejected votes reveal which log is longer. A replica with a longer log campaigns at once, and one with a shorter log
//! last.

use super::failure_detector::PeerLiveness;

/// Intervals, in milliseconds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct TimerOptions {
    /// Minimum interval between heartbeats.
    pub(crate) heartbeat_ms: u64,
    /// A follower that acknowledged within this time needs no heartbeat.
    pub(crate) fresh_ack_ms: u64,
    /// The leader's lease.
    pub(crate) lease_ms: u64,
    /// Delay between ranks in the succession order, and the minimum interval between campaigns.
    pub(crate) stagger_ms: u64,
    /// Idle time after which the shard quiesces. 0 disables quiescence.
    pub(crate) quiesce_after_ms: u64,
}

/// A replica's next action.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum TimerAction {
    /// Send a heartbeat.
    Heartbeat,
    /// Send a quiesce request to the live followers.
    RequestQuiesce,
    /// Quiesce, unless there was activity since the request.
    Quiesce,
    /// Campaign.
    Campaign,
    /// Force a campaign after the leader's process exited. Voters do not wait for its lease to expire.
    ForceCampaign,
}

/// A leader's current state.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct LeaderStatus {
    /// The last log index. A change counts as activity.
    pub(crate) last_index: u64,
    /// Send time of the message that the slowest live follower last acknowledged. `None` before its first
    /// acknowledgement, and the current time if no follower is alive.
    pub(crate) acked: Option<u64>,
    /// Every entry is applied, and replicated to every live follower.
    pub(crate) matched: bool,
}

/// A follower's current state.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct FollowerStatus {
    /// When it last accepted a leader's message or granted a vote.
    pub(crate) last_contact: u64,
    /// Liveness of the leader's node, or `None` if no leader is known.
    pub(crate) leader: Option<PeerLiveness>,
    /// Number of live replicas ahead of this one in the succession order.
    pub(crate) rank: u64,
    /// An election showed that another replica has a shorter log.
    pub(crate) has_longer_log: bool,
    /// This node is shutting down.
    pub(crate) leaving: bool,
    /// Random value for election jitter.
    pub(crate) jitter: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct QuiesceRound {
    at: u64,
    accepted: u32,
    followers: u32,
}

/// A replica's timer state between ticks.
#[derive(Clone, Debug, Default)]
pub(crate) struct ElectionTimer {
    /// When it was last seen as leader.
    last_led_at: u64,
    last_index: u64,
    last_activity: u64,
    last_heartbeat: Option<u64>,
    round: Option<QuiesceRound>,
    last_campaign: Option<u64>,
    /// It forced a campaign, and no leader is known yet.
    forced: bool,
    /// Exit time of the leader against which it last forced a campaign. If that leader is still current, the attempt
    /// failed.
    forced_against: Option<u64>,
}

/// Timeout of a quiesce request, in heartbeat intervals.
const QUIESCE_TIMEOUT_INTERVALS: u64 = 3;

impl ElectionTimer {
    /// Creates the timer of a replica that starts at `now`.
    pub(crate) fn new(now: u64) -> ElectionTimer {
        ElectionTimer {
            last_activity: now,
            ..ElectionTimer::default()
        }
    }

    /// Records activity: cancels any quiesce request and restarts the idle timer.
    pub(crate) fn record_activity(&mut self, now: u64) {
        self.last_activity = now;
        self.round = None;
    }

    /// Records that a quiesce request was sent to this many `followers`.
    pub(crate) fn quiesce_requested(&mut self, now: u64, followers: u32) {
        self.round = Some(QuiesceRound {
            at: now,
            accepted: 0,
            followers,
        });
    }

    /// Records a response to the quiesce request sent at `at`.
    pub(crate) fn record_quiesce_response(&mut self, at: u64, agreed: bool) {
        if let Some(round) = &mut self.round
            && round.at == at
        {
            if agreed {
                round.accepted += 1;
            } else {
                self.round = None;
                // Wait for another idle period before the next request.
                self.last_activity = self.last_activity.max(at);
            }
        }
    }

    /// A leader's next action. `is_idle` is called lazily, and returns whether the shard has no commands, timers or
    /// imminent starts.
    pub(crate) fn tick_leader(
        &mut self,
        now: u64,
        options: &TimerOptions,
        leader: LeaderStatus,
        is_idle: impl FnOnce() -> bool,
    ) -> Option<TimerAction> {
        (self.last_campaign, self.last_led_at) = (None, now);
        if leader.last_index != self.last_index {
            self.last_index = leader.last_index;
            self.record_activity(now);
        }
        if let Some(round) = self.round {
            if round.accepted >= round.followers {
                self.round = None;
                self.last_activity = now;
                return Some(TimerAction::Quiesce);
            }
            if now < round.at + options.heartbeat_ms * QUIESCE_TIMEOUT_INTERVALS {
                return None;
            }
            self.record_activity(now);
        }
        let since_heartbeat = self.last_heartbeat.map(|at| now.saturating_sub(at));
        let idle = options.quiesce_after_ms > 0 && now >= self.last_activity + options.quiesce_after_ms;
        // A heartbeat in flight would wake the followers again.
        let quiet = since_heartbeat.is_none_or(|ago| ago >= options.heartbeat_ms);
        if idle && quiet && leader.matched && is_idle() {
            return Some(TimerAction::RequestQuiesce);
        }
        let stale = leader.acked.is_none_or(|at| now >= at + options.fresh_ack_ms);
        if stale && quiet {
            self.last_heartbeat = Some(now);
            return Some(TimerAction::Heartbeat);
        }
        None
    }

    /// A follower's next action.
    pub(crate) fn tick_follower(
        &mut self,
        now: u64,
        options: &TimerOptions,
        follower: FollowerStatus,
    ) -> Option<TimerAction> {
        (self.round, self.last_activity) = (None, now);
        if follower.leaving {
            // It would depose the node that it just transferred the shard to, and then exit.
            return None;
        }
        let delay = follower.rank * options.stagger_ms;
        // A former leader has received no leader message for a long time, and must not depose its successor at once.
        let last_contact = follower.last_contact.max(self.last_led_at);
        let exited_at = match follower.leader {
            Some(PeerLiveness::Lost { at, exited: true }) => Some(at),
            _ => None,
        };
        let may_force = exited_at.is_some() && exited_at != self.forced_against;
        if follower.leader.is_some() {
            self.forced = false;
        }
        let mut due = match follower.leader {
            // Only this election failed, so there is no lease to wait for.
            None if self.forced || follower.has_longer_log => last_contact + delay,
            Some(PeerLiveness::Lost { at, .. }) if may_force && follower.has_longer_log => at,
            Some(PeerLiveness::Lost { at, .. }) if may_force => at + delay,
            Some(PeerLiveness::Lost { at, .. }) => (last_contact + options.lease_ms).max(at + delay),
            // The leader's node restarted, so it no longer leads.
            Some(PeerLiveness::Alive { since }) if since > last_contact => {
                (last_contact + options.lease_ms).max(since + delay)
            }
            Some(PeerLiveness::Alive { .. } | PeerLiveness::Unknown) => last_contact + options.lease_ms * 3 + delay,
            None => last_contact + options.lease_ms + delay,
        };
        // Skip the backoff after a rejection by a replica with a shorter log: the next term will outrank its vote.
        if let Some(last_campaign) = self.last_campaign.filter(|_| !follower.has_longer_log) {
            due = due.max(last_campaign + options.stagger_ms + follower.jitter % options.stagger_ms.max(1));
        }
        if now < due {
            return None;
        }
        self.last_campaign = Some(now);
        self.forced |= may_force;
        if may_force {
            self.forced_against = exited_at;
        }
        Some(if may_force {
            TimerAction::ForceCampaign
        } else {
            TimerAction::Campaign
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const O: TimerOptions = TimerOptions {
        heartbeat_ms: 50,
        fresh_ack_ms: 150,
        lease_ms: 300,
        stagger_ms: 75,
        quiesce_after_ms: 2_000,
    };

    fn leader(acked: Option<u64>, matched: bool) -> LeaderStatus {
        LeaderStatus {
            last_index: 7,
            acked,
            matched,
        }
    }

    /// The times of a leader's heartbeats, given its follower's acknowledgements. Ticks every 25 ms from 10,000.
    fn heartbeat_times(acked: impl Fn(u64) -> Option<u64>) -> Vec<u64> {
        let mut timer = ElectionTimer::new(0);
        let options = TimerOptions {
            quiesce_after_ms: 0,
            ..O
        };
        let tick = |now: &u64| {
            timer.tick_leader(*now, &options, leader(acked(*now), true), || true) == Some(TimerAction::Heartbeat)
        };
        (10_000..10_401).step_by(25).filter(tick).collect()
    }

    #[test]
    fn leader_sends_heartbeats_only_when_acks_are_stale() {
        assert!(
            heartbeat_times(|now| Some(now - 100)).is_empty(),
            "tick entries replace heartbeats"
        );
        assert_eq!(
            heartbeat_times(|_| None).first(),
            Some(&10_000),
            "a follower that never acknowledged"
        );
        assert_eq!(
            heartbeat_times(|_| Some(9_900)),
            (10_050..10_401).step_by(50).collect::<Vec<_>>(),
            "one that stopped"
        );
        // A follower that acknowledges each heartbeat gets one every `fresh_ack_ms`.
        let mut timer = ElectionTimer::new(0);
        let (mut acked, mut heartbeats) = (9_900, 0);
        for now in (10_000..13_000).step_by(25) {
            let options = TimerOptions {
                quiesce_after_ms: 0,
                ..O
            };
            if timer.tick_leader(now, &options, leader(Some(acked), true), || true) == Some(TimerAction::Heartbeat) {
                (acked, heartbeats) = (now, heartbeats + 1);
            }
        }
        assert_eq!(heartbeats, 20, "3,000 ms at one each 150");
    }

    #[test]
    fn leader_quiesces_once_all_followers_agree() {
        // (name, events after the quiesce request, action on the next tick)
        type Then = fn(&mut ElectionTimer);
        let cases: [(&str, Then, Option<TimerAction>); 6] = [
            ("nothing yet", |_| {}, None),
            ("one of two", |w| w.record_quiesce_response(20_000, true), None),
            (
                "both",
                |w| (0..2).for_each(|_| w.record_quiesce_response(20_000, true)),
                Some(TimerAction::Quiesce),
            ),
            (
                "one no",
                |w| {
                    [true, false]
                        .into_iter()
                        .for_each(|agreed| w.record_quiesce_response(20_000, agreed));
                },
                Some(TimerAction::Heartbeat),
            ),
            (
                "responses to an older request",
                |w| (0..2).for_each(|_| w.record_quiesce_response(19_000, true)),
                None,
            ),
            (
                "both, but there was activity",
                |w| {
                    (0..2).for_each(|_| w.record_quiesce_response(20_000, true));
                    w.record_activity(20_010);
                },
                Some(TimerAction::Heartbeat),
            ),
        ];
        for (name, then, next) in cases {
            let mut timer = ElectionTimer::new(0);
            // The first tick sees a new index, which counts as activity.
            assert_eq!(timer.tick_leader(10_000, &O, leader(Some(9_990), true), || true), None);
            assert_eq!(
                timer.tick_leader(20_000, &O, leader(Some(19_990), true), || true),
                Some(TimerAction::RequestQuiesce),
                "{name}"
            );
            timer.quiesce_requested(20_000, 2);
            then(&mut timer);
            assert_eq!(
                timer.tick_leader(20_025, &O, leader(Some(19_870), true), || true),
                next,
                "{name}"
            );
        }
    }

    #[test]
    fn busy_leader_does_not_request_quiescence() {
        for (name, idle, matched, is_idle, requests) in [
            ("idle", 2_000, true, true, true),
            ("not for long enough", 1_999, true, true, false),
            ("a follower lags", 5_000, false, true, false),
            ("a timer is pending", 5_000, true, false, false),
        ] {
            let mut timer = ElectionTimer::new(0);
            timer.tick_leader(10_000, &O, leader(Some(10_000), true), || true);
            let now = 10_000 + idle;
            let next = timer.tick_leader(now, &O, leader(Some(now), matched), || is_idle);
            assert_eq!(next == Some(TimerAction::RequestQuiesce), requests, "{name}");
        }
    }

    #[test]
    fn unanswered_quiesce_request_expires_and_heartbeats_resume() {
        let mut timer = ElectionTimer::new(0);
        timer.tick_leader(10_000, &O, leader(Some(10_000), true), || true);
        assert_eq!(
            timer.tick_leader(12_000, &O, leader(Some(12_000), true), || true),
            Some(TimerAction::RequestQuiesce)
        );
        timer.quiesce_requested(12_000, 2);
        assert_eq!(timer.tick_leader(12_149, &O, leader(Some(12_000), true), || true), None);
        assert_eq!(
            timer.tick_leader(12_150, &O, leader(Some(12_000), true), || true),
            Some(TimerAction::Heartbeat)
        );
        assert_eq!(
            timer.tick_leader(12_200, &O, leader(Some(12_150), true), || true),
            None,
            "the idle timer restarts"
        );
    }

    /// The first campaign of a follower whose last leader message came at 10,000. Ticks every 5 ms.
    fn first_campaign(leader: Option<PeerLiveness>, rank: u64) -> Option<(TimerAction, u64)> {
        let mut timer = ElectionTimer::new(0);
        let follower = FollowerStatus {
            last_contact: 10_000,
            leader,
            rank,
            has_longer_log: false,
            leaving: false,
            jitter: 0,
        };
        (10_000..12_001)
            .step_by(5)
            .find_map(|now| Some((timer.tick_follower(now, &O, follower)?, now)))
    }

    #[test]
    fn followers_campaign_in_succession_order() {
        let alive = |since| Some(PeerLiveness::Alive { since });
        let lost = |at| Some(PeerLiveness::Lost { at, exited: false });
        for (name, leader, rank, at) in [
            ("no leader is known", None, 0, 10_300),
            ("no leader is known, second", None, 1, 10_375),
            ("its node is lost", lost(10_290), 0, 10_300),
            ("its node is lost, second", lost(10_290), 1, 10_365),
            (
                "lost late: a quiesced shard gets no message for hours",
                lost(11_000),
                0,
                11_000,
            ),
            ("lost late, third", lost(11_000), 2, 11_150),
            ("its node started again", alive(10_100), 0, 10_300),
            ("its node started again, later", alive(10_500), 1, 10_575),
            ("its node is alive", alive(9_000), 0, 10_900),
            ("its node may be starting", Some(PeerLiveness::Unknown), 1, 10_975),
        ] {
            assert_eq!(
                first_campaign(leader, rank),
                Some((TimerAction::Campaign, at)),
                "{name}"
            );
        }
    }

    #[test]
    fn node_that_is_shutting_down_never_campaigns() {
        for leaving in [false, true] {
            let follower = FollowerStatus {
                last_contact: 10_000,
                leader: None,
                rank: 0,
                has_longer_log: true,
                leaving,
                jitter: 0,
            };
            let action = ElectionTimer::new(0).tick_follower(12_000, &O, follower);
            assert_eq!(action, (!leaving).then_some(TimerAction::Campaign), "leaves: {leaving}");
        }
    }

    #[test]
    fn forced_campaign_does_not_wait_for_the_lease() {
        for (name, rank, at) in [("first", 0, 10_005), ("second", 1, 10_080), ("third", 2, 10_155)] {
            let exited_at = PeerLiveness::Lost {
                at: 10_005,
                exited: true,
            };
            assert_eq!(
                first_campaign(Some(exited_at), rank),
                Some((TimerAction::ForceCampaign, at)),
                "{name}"
            );
        }
    }

    #[test]
    fn failed_campaign_backs_off_with_jitter() {
        let mut timer = ElectionTimer::new(0);
        let follower = |jitter| FollowerStatus {
            last_contact: 10_000,
            leader: None,
            rank: 0,
            has_longer_log: false,
            leaving: false,
            jitter,
        };
        assert_eq!(
            timer.tick_follower(10_300, &O, follower(80)),
            Some(TimerAction::Campaign)
        );
        assert_eq!(timer.tick_follower(10_379, &O, follower(80)), None);
        assert_eq!(
            timer.tick_follower(10_380, &O, follower(80)),
            Some(TimerAction::Campaign),
            "75 and 80 % 75"
        );
    }

    /// The time of the next campaign after a forced one failed.
    fn next_campaign_after_forced(rank: u64, has_longer_log: bool, jitter: u64) -> Option<u64> {
        let mut timer = ElectionTimer::new(0);
        let follower = |leader, rank, has_longer_log| FollowerStatus {
            last_contact: 10_000,
            leader,
            rank,
            has_longer_log,
            leaving: false,
            jitter,
        };
        let exited_at = PeerLiveness::Lost {
            at: 10_005,
            exited: true,
        };
        assert_eq!(
            timer.tick_follower(10_155, &O, follower(Some(exited_at), 0, false)),
            Some(TimerAction::ForceCampaign)
        );
        let mut again = (10_156..12_001)
            .filter_map(|now| Some((now, timer.tick_follower(now, &O, follower(None, rank, has_longer_log))?)));
        again.next().map(|(now, _)| now)
    }

    #[test]
    fn rejected_forced_campaign_is_retried_at_once_with_the_longer_log() {
        for (name, rank, has_longer_log, jitter, at) in [
            ("one step plus jitter", 0, false, 30, 10_155 + 75 + 30),
            ("its log is the longer one", 0, true, 30, 10_156),
            ("its log is the shorter one", 3, false, 0, 10_155 + 75),
        ] {
            assert_eq!(
                next_campaign_after_forced(rank, has_longer_log, jitter),
                Some(at),
                "{name}"
            );
        }
    }

    /// openraft ignores a forced campaign if the dead leader's log never matched the local one. Repeating it would
    /// leave the shard leaderless until that node returns.
    #[test]
    fn ignored_forced_campaign_falls_back_to_a_normal_one() {
        let mut timer = ElectionTimer::new(0);
        let mut tick = |now, at| {
            let follower = FollowerStatus {
                last_contact: 10_000,
                leader: Some(PeerLiveness::Lost { at, exited: true }),
                rank: 0,
                has_longer_log: false,
                leaving: false,
                jitter: 0,
            };
            timer.tick_follower(now, &O, follower)
        };
        assert_eq!(tick(10_005, 10_005), Some(TimerAction::ForceCampaign));
        let mut again = (10_006..12_001).filter_map(|now| Some((now, tick(now, 10_005)?)));
        assert_eq!(
            again.next(),
            Some((10_300, TimerAction::Campaign)),
            "when the lease expires"
        );
        assert_eq!(again.next(), Some((10_375, TimerAction::Campaign)), "a step later");
        drop(again);
        assert_eq!(
            tick(12_100, 12_090),
            Some(TimerAction::ForceCampaign),
            "when the next leader exits"
        );
    }

    /// A former leader has received no leader message since its own election. It must not take the shard back before
    /// its successor's first heartbeat.
    #[test]
    fn former_leader_waits_for_its_successor() {
        let mut timer = ElectionTimer::new(0);
        timer.tick_leader(60_000, &O, leader(Some(59_990), true), || false);
        let follower = |has_longer_log| FollowerStatus {
            last_contact: 10_000,
            leader: None,
            rank: 0,
            has_longer_log,
            leaving: false,
            jitter: 0,
        };
        let mut ticks = (60_001..61_000).filter(|now| timer.clone().tick_follower(*now, &O, follower(false)).is_some());
        assert_eq!(ticks.next(), Some(60_300));
        assert_eq!(
            timer.tick_follower(60_001, &O, follower(true)),
            Some(TimerAction::Campaign),
            "the other candidate cannot win"
        );
    }

    #[test]
    fn longer_log_campaigns_early_only_without_a_leader() {
        for (name, leader, expected) in [
            ("a live leader", Some(PeerLiveness::Alive { since: 9_000 }), None),
            (
                "one that is silent",
                Some(PeerLiveness::Lost {
                    at: 10_000,
                    exited: false,
                }),
                None,
            ),
            (
                "one that has exited",
                Some(PeerLiveness::Lost {
                    at: 10_000,
                    exited: true,
                }),
                Some(TimerAction::ForceCampaign),
            ),
            ("none", None, Some(TimerAction::Campaign)),
        ] {
            let follower = FollowerStatus {
                last_contact: 9_990,
                leader,
                rank: 0,
                has_longer_log: true,
                leaving: false,
                jitter: 0,
            };
            assert_eq!(
                ElectionTimer::new(0).tick_follower(10_001, &O, follower),
                expected,
                "{name}"
            );
        }
    }
}
