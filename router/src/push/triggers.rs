//! What somebody who is away wants to hear of an auction: the rules of `notices.ts`, between two looks instead of at each event.

use auction::{AuctionView, Id, Outcome, Phase, people::Ties};

/// So long before its start an auction is announced, ms.
const SOON_MS: u64 = 5 * 60_000;

/// What is told.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Outbid,
    Soon,
    Begun,
    Won,
    /// The winner didn't take it: they may. Told when it is offered, not after a look.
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

/// An auction as it was at a look.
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

    /// What stands for the look before the first: nothing has happened since, but what is near is told.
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

/// How long until it is time to announce an auction, ms. Without a start that is never.
pub(super) fn wait(view: &AuctionView, now: u64) -> u64 {
    view.start_wall_ms
        .map_or(u64::MAX, |start| start.saturating_sub(SOON_MS).saturating_sub(now))
}

/// What `who` is to hear of an auction after a look; `led`: who has led it since the one before, that leader included.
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

    /// What ann hears who watches and bids, where bob sells.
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
        // A first look finds who has bid and was outbid before it.
        check(
            &live("eve").at_first(),
            &live("eve"),
            &["ann", "eve"],
            Some(Kind::Outbid),
        );
        check(&near, &live(""), &[], Some(Kind::Begun));
        check(&live(""), &live("eve"), &["eve"], None);
        check(&live("ann"), &live("eve"), &["ann", "eve"], Some(Kind::Outbid));
        // Bid and outbid between two looks; and back again.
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
