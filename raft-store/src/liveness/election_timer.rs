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
//!
//! All intervals grow with the round trip to the group's farthest member (`TimerOptions::new`).

use super::failure_detector::PeerLiveness;
use crate::config::{RaftOptions, millis};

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
    /// The network time of a pre-vote and a vote. An earlier second campaign would abort the first.
    pub(crate) campaign_ms: u64,
}

impl TimerOptions {
    /// The intervals of a group whose farthest member has this allowance.
    pub(crate) fn new(raft: &RaftOptions, allowance_ms: u64) -> TimerOptions {
        let lease_ms = raft.lease_ms(allowance_ms);
        TimerOptions {
            // A heartbeat is not repeated before its response is due, unless a pinned lease is too short for that.
            heartbeat_ms: millis(raft.heartbeat).max(2) + allowance_ms.min(lease_ms / 3),
            fresh_ack_ms: (millis(raft.election_max) / 2 + allowance_ms).min(lease_ms / 2),
            lease_ms,
            stagger_ms: raft.stagger_ms(allowance_ms),
            quiesce_after_ms: millis(raft.quiesce_after),
            campaign_ms: 2 * allowance_ms,
        }
    }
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
    /// It cannot apply its log, so it could only hand its entries to the others.
    pub(crate) is_stalled: bool,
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
        let mut delay = follower.rank * options.stagger_ms;
        if follower.is_stalled && !follower.has_longer_log {
            // The others wait three leases for a leader whose node is alive, as it is after this replica has resigned.
            delay += options.lease_ms * 4;
        }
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
        if now < due || self.last_campaign.is_some_and(|at| now < at + options.campaign_ms) {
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
mod tests;
