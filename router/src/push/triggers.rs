//! Decides which notification a change between two polls triggers. Mirrors the per-event rules in `notices.ts`.

use auction::{AuctionView, Id, Outcome, Phase, people::Ties};

/// How long before its start an auction is announced.
const SOON_MS: u64 = 5 * 60_000;

/// The kind of a notification.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Outbid,
    Soon,
    Begun,
    Won,
    /// A second-chance offer. Sent by the order handler, not by polling.
    Offered,
}

impl Kind {
    pub(super) fn word(self) -> &'static str {
        match self {
            Kind::Outbid => "outbid",
            Kind::Soon => "soon",
            Kind::Begun => "begun",
            Kind::Won => "won",
            Kind::Offered => "offered",
        }
    }
}

/// An auction's state at one poll.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Seen {
    pub(super) seq: u64,
    pub(super) leader: Option<Id>,
    phase: Phase,
    is_soon: bool,
}

impl Seen {
    pub(super) fn of(view: &AuctionView, now: u64) -> Seen {
        Seen {
            seq: view.seq,
            leader: view.leader.clone(),
            phase: view.phase,
            is_soon: view.phase == Phase::Scheduled && wait(view, now) == 0,
        }
    }

    /// The baseline for the first poll: unchanged, except that an imminent start is still announced.
    pub(super) fn at_first(&self) -> Seen {
        Seen {
            is_soon: false,
            ..self.clone()
        }
    }

    fn is_over(&self) -> bool {
        matches!(self.phase, Phase::Closed(_))
    }

    fn has_begun(&self) -> bool {
        !matches!(self.phase, Phase::Draft | Phase::Scheduled)
    }
}

/// Milliseconds until the auction should be announced, or `u64::MAX` without a start time.
pub(super) fn wait(view: &AuctionView, now: u64) -> u64 {
    view.start_wall_ms
        .map_or(u64::MAX, |start| start.saturating_sub(SOON_MS).saturating_sub(now))
}

/// The notification for `who`, if any. `led` lists the leading bidders since the previous poll, including the one at
/// that poll.
pub(super) fn news((before, now): (&Seen, &Seen), led: &[Id], (who, ties): (&Id, Ties), seller: &Id) -> Option<Kind> {
    if before.is_over() || ties == Ties::default() {
        return None;
    }
    let leads = now.leader.as_ref() == Some(who);
    if now.phase == Phase::Closed(Outcome::Sold) && leads {
        return Some(Kind::Won);
    }
    if !leads && now.leader.is_some() && led.contains(who) {
        return Some(Kind::Outbid);
    }
    if now.is_over() || who == seller {
        return None;
    }
    if now.has_begun() && !before.has_begun() {
        return Some(Kind::Begun);
    }
    (now.is_soon && !before.is_soon).then_some(Kind::Soon)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn seen(phase: Phase, leader: &str, is_soon: bool) -> Seen {
        Seen {
            seq: 0,
            leader: Id::parse(leader),
            phase,
            is_soon,
        }
    }

    /// Checks the notification for ann, who watches and bids, in an auction that bob sells.
    #[track_caller]
    fn check(before: &Seen, now: &Seen, led: &[&str], expected: Option<Kind>) {
        let id = |text: &str| Id::parse(text).unwrap();
        let led: Vec<Id> = led.iter().map(|who| id(who)).collect();
        let told = news((before, now), &led, (&id("ann"), Ties(3)), &id("bob"));
        assert_eq!(told, expected, "{before:?} {now:?} {led:?}");
        assert_eq!(news((before, now), &[], (&id("bob"), Ties::SELLS), &id("bob")), None);
    }

    #[test]
    fn who_is_away_hears_what_concerns_them_once() {
        let (scheduled, near) = (seen(Phase::Scheduled, "", false), seen(Phase::Scheduled, "", true));
        let live = |leader| seen(Phase::Live, leader, false);
        let over = |outcome, leader| seen(Phase::Closed(outcome), leader, false);
        check(&scheduled, &near, &[], Some(Kind::Soon));
        check(&near.at_first(), &near, &[], Some(Kind::Soon));
        check(&near, &near, &[], None);
        // The first poll notices a user who was outbid before it.
        check(
            &live("eve").at_first(),
            &live("eve"),
            &["ann", "eve"],
            Some(Kind::Outbid),
        );
        check(&near, &live(""), &[], Some(Kind::Begun));
        check(&live(""), &live("eve"), &["eve"], None);
        check(&live("ann"), &live("eve"), &["ann", "eve"], Some(Kind::Outbid));
        // Took and lost the lead between two polls, and the reverse.
        check(&live("eve"), &live("kim"), &["eve", "ann", "kim"], Some(Kind::Outbid));
        check(&live("ann"), &live("ann"), &["ann", "eve", "ann"], None);
        check(&live("ann"), &over(Outcome::Sold, "ann"), &["ann"], Some(Kind::Won));
        check(
            &live("ann"),
            &over(Outcome::Sold, "eve"),
            &["ann", "eve"],
            Some(Kind::Outbid),
        );
        check(&live("ann"), &over(Outcome::Unsold, "ann"), &["ann"], None);
        check(&over(Outcome::Sold, "ann"), &over(Outcome::Sold, "ann"), &["ann"], None);
    }
}
