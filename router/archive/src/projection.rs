//! What becomes of an auction in the archive, as values: from what is known of it and what its shard has now to what is written.

use crate::{Note, terms};
use serde::{Deserialize, Serialize};
use std::{borrow::Cow, collections::BTreeSet, ops::RangeInclusive};

/// Where in its life an auction is; what isn't shown to everybody isn't archived.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// To begin.
    Scheduled,
    /// Counting down, or paused.
    Live,
    /// Over.
    Closed,
}

impl Phase {
    /// Its list.
    #[must_use]
    pub fn word(self) -> &'static str {
        match self {
            Phase::Scheduled => "scheduled",
            Phase::Live => "live",
            Phase::Closed => "closed",
        }
    }
}

/// What an auction is judged by in a search. It stands in each of its rows, so that those that aren't meant need not be read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Told<'a> {
    /// What it is called, in `small` letters.
    #[serde(borrow)]
    pub title: Cow<'a, str>,
    /// Who sells.
    #[serde(borrow)]
    pub seller: Cow<'a, str>,
    /// ISO 4217.
    #[serde(borrow)]
    pub currency: Cow<'a, str>,
    /// Its last price. None: it isn't over, and its shard knows more.
    pub price: Option<u64>,
}

/// What became of a sale, as its shard has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Deal {
    /// To whom it is offered, or was last.
    pub to: String,
    /// When it last changed, unix ms; 0: nobody has asked anything of it yet.
    pub changed_ms: u64,
    /// What is shown of it, as JSON.
    pub body: String,
}

/// An auction as its shard has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seen {
    /// Its id.
    pub auction: String,
    /// Version of its definition.
    pub version: u32,
    /// Events so far.
    pub seq: u64,
    /// Where in its life.
    pub phase: Phase,
    /// What it is called.
    pub title: String,
    /// Who sells.
    pub seller: String,
    /// ISO 4217.
    pub currency: String,
    /// Its price by now, minor units.
    pub price: u64,
    /// When it is to begin, unix ms.
    pub start_ms: Option<u64>,
    /// The newest event's moment on the shard's own clock, ms.
    pub ct: u64,
    /// When it began or was called off, if that is among `events`: unix ms, and the same on the shard's clock.
    pub told_ms: Option<(u64, u64)>,
    /// How long the shard's clock stood, by these events, ms.
    pub held_ms: u64,
    /// What is shown of it, as JSON.
    pub body: String,
    /// Everybody who bid, once it is over; later it may be empty.
    pub bidders: BTreeSet<String>,
    /// Events that the archive doesn't have: `(seq, JSON)`.
    pub events: Vec<(u64, String)>,
    /// If it was sold.
    pub deal: Option<Deal>,
}

/// What the archive knows of an auction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Card {
    /// Its id.
    pub auction: String,
    /// Version of its definition.
    pub version: u32,
    /// Events that are here.
    pub seq: u64,
    /// Where in its life.
    pub phase: Phase,
    /// What it is called.
    pub title: String,
    /// Who sells.
    pub seller: String,
    /// By which time most lists have it, unix ms.
    pub at_ms: u64,
    /// When it ended, unix ms.
    pub over_ms: Option<u64>,
    /// What makes wall time of the shard's stamps, for this auction, after its newest event here.
    pub epoch_ms: Option<u64>,
    /// Of its sale: when it last changed, and all to whom it was ever offered.
    pub dealt: Option<(u64, BTreeSet<String>)>,
}

/// What is written of one auction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Write {
    /// What is known then.
    pub card: Card,
    /// `Told`, as JSON.
    pub told: String,
    /// What is shown of it, if it is over.
    pub body: Option<String>,
    /// Where it is listed anew: list and time.
    pub put: Vec<(String, u64)>,
    /// Where it isn't any more.
    pub drop: Vec<(String, u64)>,
    /// Events, as `(seq, JSON)`.
    pub events: Vec<(u64, String)>,
    /// Its order, in the lists of those whom it concerns.
    pub notes: Vec<Note>,
}

impl Write {
    /// Grows with the auction: of two writers whoever has the larger one knows more.
    #[must_use]
    pub fn order(&self) -> u64 {
        // A definition isn't changed any more once there are events, and an order not before they end.
        let dealt = self.card.dealt.as_ref().map_or(0, |(changed_ms, _)| *changed_ms);
        (u64::from(self.card.version) << 40) + self.card.seq + 1 + dealt
    }
}

/// The lists of auctions that are over and went for such prices: one for each number of digits. So an auction costs one row more, and the few that
/// are dear lie apart from the many that are cheap.
pub fn priced(currency: &str, prices: RangeInclusive<u64>) -> impl Iterator<Item = String> {
    let zeros = |price: &u64| price.checked_ilog10().unwrap_or_default();
    let lists = zeros(prices.start())..=zeros(prices.end());
    lists.map(move |zeros| format!("price/{currency}/{zeros}"))
}

/// Where an auction that is known like this is listed.
fn lists(card: &Card) -> BTreeSet<(String, u64)> {
    let words = terms::words(&card.title).into_iter().map(|word| format!("word/{word}"));
    let own = ["all".to_owned(), format!("seller/{}", card.seller)];
    let by_beginning = own.into_iter().chain(words).map(|list| (list, card.at_ms));
    let phase = (card.phase.word().to_owned(), card.over_ms.unwrap_or(card.at_ms));
    by_beginning.chain([phase]).collect()
}

/// When an auction was what, unix ms. All archives say the same, whenever they hear of it: its first event says when that was. (By logs of older
/// builds it doesn't; then it is when it was heard of.)
struct Times {
    at_ms: u64,
    over_ms: Option<u64>,
    epoch_ms: Option<u64>,
}

impl Times {
    fn of(known: Option<&Card>, seen: &Seen, now_ms: u64) -> Times {
        let began = seen.told_ms.map(|(at_ms, ct)| at_ms.saturating_sub(ct));
        let epoch_ms = known.and_then(|card| card.epoch_ms).or(began);
        let epoch_ms = match epoch_ms {
            Some(epoch_ms) => Some(epoch_ms + seen.held_ms),
            None => (seen.seq > 0).then(|| now_ms.saturating_sub(seen.ct)),
        };
        let ended_ms = || epoch_ms.map_or(now_ms, |epoch| epoch + seen.ct);
        let known_over = known.and_then(|card| card.over_ms);
        let over_ms = (seen.phase == Phase::Closed).then(|| known_over.unwrap_or_else(ended_ms));
        let told_ms = seen.told_ms.map(|(at_ms, _)| at_ms);
        let listed_ms = told_ms.or(known.map(|card| card.at_ms)).or(over_ms);
        let at_ms = if seen.phase == Phase::Scheduled {
            seen.start_ms
        } else {
            listed_ms
        };
        Times {
            at_ms: at_ms.unwrap_or(now_ms),
            over_ms,
            epoch_ms,
        }
    }
}

/// What is to be written of an auction, if anything. `now_ms`: wall time.
#[must_use]
pub fn fold(known: Option<&Card>, seen: Seen, now_ms: u64) -> Option<Write> {
    let is_same =
        known.is_some_and(|card| (card.version, card.seq, card.phase) == (seen.version, seen.seq, seen.phase));
    let dealt = known.and_then(|card| card.dealt.as_ref());
    // A shard forgets orders in the end: what it says of them then is older.
    let is_news = |deal: &Deal| dealt.is_none_or(|(changed_ms, _)| *changed_ms < deal.changed_ms);
    let Times {
        at_ms,
        over_ms,
        epoch_ms,
    } = Times::of(known, &seen, now_ms);
    let deal = seen.deal.filter(is_news);
    if is_same && deal.is_none() {
        return None;
    }
    let mut card = Card {
        auction: seen.auction,
        version: seen.version,
        seq: seen.seq,
        phase: seen.phase,
        title: seen.title,
        seller: seen.seller,
        at_ms,
        over_ms,
        epoch_ms,
        dealt: dealt.cloned(),
    };
    let notes = deal.map_or_else(Vec::new, |deal| orders(&mut card, deal));
    // What it went for changes no more: nothing is ever dropped there.
    let by_price = over_ms.filter(|_| !is_same).and_then(|over_ms| {
        let list = priced(&seen.currency, seen.price..=seen.price).next()?;
        Some((list, over_ms))
    });
    let told = Told {
        title: terms::small(&card.title).into(),
        seller: card.seller.as_str().into(),
        currency: seen.currency.into(),
        price: over_ms.map(|_| seen.price),
    };
    let told = serde_json::to_string(&told).unwrap_or_default();
    let (now, mut before) = (lists(&card), known.map(lists).unwrap_or_default());
    if over_ms.is_some() && !is_same {
        // A write that broke off may have listed it there, and no card tells of it.
        before.insert((Phase::Live.word().to_owned(), at_ms));
    }
    let is_told = is_same || over_ms.is_none() && known.is_some_and(|known| known.version == card.version);
    let put = now.iter().filter(|place| !(is_told && before.contains(*place)));
    let bidders = seen.bidders.iter().filter(|_| !is_same);
    let bidders = bidders.filter_map(|bidder| Some((format!("bidder/{bidder}"), over_ms?)));
    Some(Write {
        put: put.cloned().chain(bidders).chain(by_price).collect(),
        drop: before.difference(&now).cloned().collect(),
        told,
        body: over_ms.map(|_| seen.body),
        events: seen.events,
        notes,
        card,
    })
}

/// An order as its seller, operators and everybody to whom it was ever offered find it.
fn orders(card: &mut Card, deal: Deal) -> Vec<Note> {
    let (changed_ms, to) = card.dealt.get_or_insert_default();
    *changed_ms = deal.changed_ms;
    to.insert(deal.to);
    let people = to.iter().chain([&card.seller]).map(|person| format!("orders/{person}"));
    let note = |list| Note {
        list,
        at_ms: card.over_ms.unwrap_or(card.at_ms),
        id: card.auction.clone(),
        order: deal.changed_ms + 1,
        body: deal.body.clone(),
    };
    people.chain(["orders".to_owned()]).map(note).collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn seen(phase: Phase, seq: u64, ct: u64) -> Seen {
        Seen {
            auction: "a1".into(),
            version: 1,
            seq,
            phase,
            title: "Tea".into(),
            seller: "sue".into(),
            currency: "KRW".into(),
            price: 10 * seq,
            start_ms: (phase == Phase::Scheduled).then_some(5_000),
            ct,
            told_ms: None,
            held_ms: 0,
            body: format!("{{\"seq\":{seq}}}"),
            bidders: BTreeSet::new(),
            events: Vec::new(),
            deal: None,
        }
    }

    fn places(places: &[(String, u64)]) -> Vec<(&str, u64)> {
        let all = places.iter().map(|(list, at)| (list.as_str(), *at));
        let mut all: Vec<_> = all.filter(|(list, _)| !list.starts_with("word/")).collect();
        all.sort_unstable();
        all
    }

    #[test]
    fn an_auction_goes_from_list_to_list() {
        let first = fold(None, seen(Phase::Scheduled, 0, 0), 1_000).unwrap();
        let everywhere = [("all", 5_000), ("scheduled", 5_000), ("seller/sue", 5_000)];
        assert_eq!((places(&first.put), &first.drop), (everywhere.to_vec(), &vec![]));

        // On time: it only changes from one list to the other. Whenever it is heard of, it is listed by what its first event says.
        let begun = |told_ms| Seen {
            told_ms: Some((told_ms, 700)),
            ..seen(Phase::Live, 1, 700)
        };
        let live = fold(Some(&first.card), begun(5_000), 77_777).unwrap();
        assert_eq!(places(&live.put), [("live", 5_000)]);
        assert_eq!(places(&live.drop), [("scheduled", 5_000)]);
        let late = fold(Some(&first.card), begun(99_000), 111_111).unwrap();
        assert_eq!(
            places(&late.put),
            [("all", 99_000), ("live", 99_000), ("seller/sue", 99_000)]
        );

        // A bid changes no list.
        let bid = fold(Some(&live.card), seen(Phase::Live, 2, 800), 6_100).unwrap();
        assert_eq!((&bid.put, &bid.drop, &bid.body), (&vec![], &vec![], &None));
        assert_eq!(
            fold(Some(&bid.card), seen(Phase::Live, 2, 800), 9_999),
            None,
            "nothing new"
        );

        // Archived late: it ended when it ended.
        let end = Seen {
            bidders: ["ann".to_owned()].into(),
            held_ms: 50,
            ..seen(Phase::Closed, 3, 1_700)
        };
        let over = fold(Some(&bid.card), end.clone(), 99_000).unwrap();
        let at = 5_000 + 1_000 + 50;
        let everywhere = [
            ("all", 5_000),
            ("bidder/ann", at),
            ("closed", at),
            ("price/KRW/1", at),
            ("seller/sue", 5_000),
        ];
        assert_eq!(places(&over.put), everywhere);
        assert_eq!(places(&over.drop), [("live", 5_000)]);
        // An archive that is made anew says the same.
        let told_ms = Some((5_000, 700));
        let anew = fold(None, Seen { told_ms, ..end }, 222_222).unwrap();
        assert_eq!(places(&anew.drop), [("live", 5_000)], "by a write that broke off");
        assert_eq!((places(&anew.put), anew.card), (everywhere.to_vec(), over.card.clone()));
        assert_eq!(
            over.told,
            r#"{"title":"tea","seller":"sue","currency":"KRW","price":30}"#
        );
        assert!([&live, &over].iter().is_sorted_by_key(|write| write.order()) && first.order() < live.order());
    }

    #[test]
    fn prices_lie_in_lists_by_their_digits() {
        // from | up to | lists
        for (from, to, wanted) in [
            (0, 9, "price/KRW/0"),
            (10, 99, "price/KRW/1"),
            (99, 1_000, "price/KRW/1 price/KRW/2 price/KRW/3"),
            (10, 9, ""),
        ] {
            let lists: Vec<String> = priced("KRW", from..=to).collect();
            assert_eq!(lists.join(" "), wanted, "{from}..={to}");
        }
    }

    #[test]
    fn an_order_is_found_by_all_whom_it_ever_concerned() {
        let sold = |to: &str, changed_ms| Seen {
            deal: Some(Deal {
                to: to.into(),
                changed_ms,
                body: format!("to {to}"),
            }),
            ..seen(Phase::Closed, 3, 1_700)
        };
        let first = fold(None, sold("ann", 0), 9_000).unwrap();
        assert_eq!(fold(Some(&first.card), sold("ann", 0), 9_000), None);
        let next = fold(Some(&first.card), sold("bob", 50), 9_000).unwrap();
        assert_eq!((&next.put, &next.drop), (&vec![], &vec![]), "the auction is as it was");
        let lists: Vec<&str> = next.notes.iter().map(|note| note.list.as_str()).collect();
        assert_eq!(lists, ["orders/ann", "orders/bob", "orders/sue", "orders"]);
        assert!(
            next.notes
                .iter()
                .all(|note| note.body == "to bob" && note.at_ms == 9_000)
        );
        assert!(first.order() < next.order() && first.notes[0].order < next.notes[0].order);
    }
}
