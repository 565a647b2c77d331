//! Decides which notice a change between two polls of an auction triggers, for devices and open pages alike.

use auction::{AuctionView, Event, EventKind, Id, Outcome, Phase};
use marketplace::account::Relations;
use site_types::notices::AuctionNotice;
use std::sync::Arc;

/// How long before its start an auction is announced.
const SOON_MS: u64 = 5 * 60_000;

/// An auction's state at one poll.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PollState {
    pub seq: u64,
    pub leader: Option<Id>,
    pub phase: Phase,
    is_soon: bool,
}

impl PollState {
    pub fn of(view: &AuctionView, now: u64) -> PollState {
        PollState {
            seq: view.seq,
            leader: view.leader.clone(),
            phase: view.phase,
            is_soon: view.phase == Phase::Scheduled && ms_until_soon(view, now) == 0,
        }
    }

    /// The state after an event. Only an auction that has begun has events.
    pub fn after(event: &Event) -> PollState {
        PollState {
            seq: event.seq,
            leader: event.leader.clone(),
            phase: match event.kind {
                EventKind::Close { outcome } => Phase::Closed(outcome),
                _ => Phase::Live,
            },
            is_soon: false,
        }
    }

    /// The baseline for the first poll: unchanged, except that an imminent start is still announced.
    #[must_use]
    pub fn initial_baseline(&self) -> PollState {
        PollState {
            is_soon: false,
            ..self.clone()
        }
    }

    /// The baseline for a user who has missed what happened after `since_ms`, and the leading bidders since then.
    ///
    /// Only the opening has a Unix time, so the latest `events` are dated from it. A clock stall makes them seem older,
    /// and never makes an old one seem new.
    pub fn rewound(&self, opening: Option<&Event>, events: &[Arc<Event>], since_ms: u64) -> (PollState, Vec<Id>) {
        let mut before = self.initial_baseline();
        let Some((opened_ms, opened)) = opening.and_then(|event| Some((event.at_ms?, event.shard_time))) else {
            return (before, Vec::new());
        };
        let seen = events.partition_point(|event| opened_ms + event.shard_time.0.saturating_sub(opened.0) <= since_ms);
        if opened_ms > since_ms {
            before.phase = Phase::Scheduled;
        } else if seen < events.len() {
            before.phase = Phase::Live;
        }
        (before, leaders_in(&events[seen.saturating_sub(1)..]))
    }

    fn is_closed(&self) -> bool {
        matches!(self.phase, Phase::Closed(_))
    }

    fn has_begun(&self) -> bool {
        !matches!(self.phase, Phase::Draft | Phase::Scheduled)
    }
}

/// The bidders who led at one of the events.
pub fn leaders_in(events: &[Arc<Event>]) -> Vec<Id> {
    let mut leaders: Vec<Id> = events.iter().filter_map(|event| event.leader.clone()).collect();
    leaders.dedup();
    leaders
}

/// The bidder whom a removal among `events` made the leader, if they have led the running auction since.
pub fn restored_leader(events: &[Arc<Event>]) -> Option<&Id> {
    let last = events
        .last()
        .filter(|event| !matches!(event.kind, EventKind::Close { .. }))?;
    let mut lead = events.iter().rev().take_while(|event| event.leader == last.leader);
    let is_restored = lead.any(|event| matches!(event.kind, EventKind::Remove { .. }));
    last.leader.as_ref().filter(|_| is_restored)
}

/// Milliseconds until the auction should be announced, or `u64::MAX` without a start time.
pub fn ms_until_soon(view: &AuctionView, now: u64) -> u64 {
    view.start_wall_ms
        .map_or(u64::MAX, |start| start.saturating_sub(SOON_MS).saturating_sub(now))
}

/// The notification for `who`, if any. `leaders` lists the leading bidders since the previous poll, including the one
/// at that poll.
pub fn notification_for(
    (before, now): (&PollState, &PollState),
    leaders: &[Id],
    (who, relations): (&Id, Relations),
    seller: &Id,
) -> Option<AuctionNotice> {
    if before.is_closed() || relations == Relations::default() {
        return None;
    }
    let leads = now.leader.as_ref() == Some(who);
    if now.phase == Phase::Closed(Outcome::Sold) && leads {
        return Some(AuctionNotice::Won);
    }
    if !leads && now.leader.is_some() && leaders.contains(who) {
        return Some(AuctionNotice::Outbid);
    }
    if now.is_closed() || who == seller {
        return None;
    }
    if now.has_begun() && !before.has_begun() {
        return Some(AuctionNotice::Started);
    }
    (now.is_soon && !before.is_soon).then_some(AuctionNotice::Soon)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn polled(phase: Phase, leader: &str, is_soon: bool) -> PollState {
        PollState {
            seq: 0,
            leader: Id::parse(leader),
            phase,
            is_soon,
        }
    }

    /// Checks the notification for ann, who watches and bids, in an auction that bob sells.
    #[track_caller]
    fn check(before: &PollState, now: &PollState, leaders: &[&str], expected: Option<AuctionNotice>) {
        let id = |text: &str| Id::parse(text).unwrap();
        let leaders: Vec<Id> = leaders.iter().map(|who| id(who)).collect();
        let kind = notification_for((before, now), &leaders, (&id("ann"), Relations(3)), &id("bob"));
        assert_eq!(kind, expected, "{before:?} {now:?} {leaders:?}");
        assert_eq!(
            notification_for((before, now), &[], (&id("bob"), Relations::SELLS), &id("bob")),
            None
        );
    }

    #[test]
    fn a_restored_lead_is_announced_only_while_it_lasts() {
        let event = |kind, leader: &str| {
            Arc::new(Event {
                auction: Id::parse("jar").unwrap(),
                seq: 1,
                shard_time: auction::ShardTime(0),
                ends_at: auction::ShardTime(0),
                actor: None,
                id: None,
                price: 1,
                leader: Id::parse(leader),
                kind,
                at_ms: None,
                hash: [0; 32],
            })
        };
        let after_removal =
            |next| restored_leader(&[event(EventKind::Remove { duration_ms: 0 }, "ann"), next]).cloned();
        let raise = || EventKind::Raise { commitment: None };
        assert_eq!(after_removal(event(raise(), "ann")), Id::parse("ann"));
        assert_eq!(after_removal(event(raise(), "kim")), None);
        assert_eq!(
            after_removal(event(EventKind::Close { outcome: Outcome::Sold }, "ann")),
            None
        );
    }

    #[test]
    fn each_change_notifies_the_affected_user_once() {
        let (scheduled, near) = (polled(Phase::Scheduled, "", false), polled(Phase::Scheduled, "", true));
        let live = |leader| polled(Phase::Live, leader, false);
        let closed = |outcome, leader| polled(Phase::Closed(outcome), leader, false);
        check(&scheduled, &near, &[], Some(AuctionNotice::Soon));
        check(&near.initial_baseline(), &near, &[], Some(AuctionNotice::Soon));
        check(&near, &near, &[], None);
        // The first poll notices a user who was outbid before it.
        check(
            &live("eve").initial_baseline(),
            &live("eve"),
            &["ann", "eve"],
            Some(AuctionNotice::Outbid),
        );
        check(&near, &live(""), &[], Some(AuctionNotice::Started));
        check(&live(""), &live("eve"), &["eve"], None);
        check(&live("ann"), &live("eve"), &["ann", "eve"], Some(AuctionNotice::Outbid));
        // Took and lost the lead between two polls, and the reverse.
        check(
            &live("eve"),
            &live("kim"),
            &["eve", "ann", "kim"],
            Some(AuctionNotice::Outbid),
        );
        check(&live("ann"), &live("ann"), &["ann", "eve", "ann"], None);
        check(
            &live("ann"),
            &closed(Outcome::Sold, "ann"),
            &["ann"],
            Some(AuctionNotice::Won),
        );
        check(
            &live("ann"),
            &closed(Outcome::Sold, "eve"),
            &["ann", "eve"],
            Some(AuctionNotice::Outbid),
        );
        check(&live("ann"), &closed(Outcome::Unsold, "ann"), &["ann"], None);
        check(
            &closed(Outcome::Sold, "ann"),
            &closed(Outcome::Sold, "ann"),
            &["ann"],
            None,
        );
    }
}
