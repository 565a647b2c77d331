//! The archive's projection: a pure function from an auction's stored summary and its current shard state to the rows
//! to write and delete.

use crate::{Note, terms};
use serde::{Deserialize, Serialize};
use std::{borrow::Cow, collections::BTreeSet, ops::RangeInclusive};

/// The phase of an archived auction. Drafts are private and are not archived.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// Not started yet.
    Scheduled,
    /// Counting down or paused.
    Live,
    /// Closed, with any outcome.
    Closed,
}

impl Phase {
    /// The name of this phase's list.
    #[must_use]
    pub fn word(self) -> &'static str {
        match self {
            Phase::Scheduled => "scheduled",
            Phase::Live => "live",
            Phase::Closed => "closed",
        }
    }
}

/// The fields that a search filters on. They are copied into every list row, so filtering needs no further read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Told<'a> {
    /// The title, lowercased by [`crate::small`].
    #[serde(borrow)]
    pub title: Cow<'a, str>,
    /// The seller's user id.
    #[serde(borrow)]
    pub seller: Cow<'a, str>,
    /// ISO 4217 currency code.
    #[serde(borrow)]
    pub currency: Cow<'a, str>,
    /// The final price. `None` while the auction is open, when its shard has the current price.
    pub price: Option<u64>,
}

/// The order of a sold auction, as read from its shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Deal {
    /// The buyer to whom the item is, or was last, offered.
    pub to: String,
    /// Time of the last change in Unix milliseconds, or 0 if there was none.
    pub changed_ms: u64,
    /// The order's public JSON.
    pub body: String,
}

/// An auction's current state, as read from its shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seen {
    /// Auction id.
    pub auction: String,
    /// Version of its definition.
    pub version: u32,
    /// Sequence number of the latest event.
    pub seq: u64,
    /// Current phase.
    pub phase: Phase,
    /// Title.
    pub title: String,
    /// The seller's user id.
    pub seller: String,
    /// ISO 4217 currency code.
    pub currency: String,
    /// Current price in minor units.
    pub price: u64,
    /// Scheduled start in Unix milliseconds.
    pub start_ms: Option<u64>,
    /// Shard time of the latest event.
    pub ct: u64,
    /// Unix time and shard time (ms) of the start or cancellation, if that event is in `events`.
    pub told_ms: Option<(u64, u64)>,
    /// Total length of the clock stalls in `events`.
    pub held_ms: u64,
    /// The auction's public JSON.
    pub body: String,
    /// All bidders, once the auction is closed. May be empty on later reads.
    pub bidders: BTreeSet<String>,
    /// The events that the archive lacks, as `(seq, JSON)`.
    pub events: Vec<(u64, String)>,
    /// The order, if the item was sold.
    pub deal: Option<Deal>,
}

/// An auction's stored summary, from which the next write is derived. The field names are part of the stored format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Card {
    /// Auction id.
    pub auction: String,
    /// Version of its definition.
    pub version: u32,
    /// Sequence number of the latest archived event.
    pub seq: u64,
    /// Current phase.
    pub phase: Phase,
    /// Title.
    pub title: String,
    /// The seller's user id.
    pub seller: String,
    /// The time by which most lists sort it, in Unix milliseconds.
    pub at_ms: u64,
    /// Closing time in Unix milliseconds.
    pub over_ms: Option<u64>,
    /// The offset that converts this auction's shard time to Unix time, as of its latest archived event.
    pub epoch_ms: Option<u64>,
    /// When its order last changed, and every buyer it was ever offered to.
    pub dealt: Option<(u64, BTreeSet<String>)>,
}

/// The changes to apply for one auction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Write {
    /// The new summary.
    pub card: Card,
    /// The search fields ([`Told`]) as JSON.
    pub told: String,
    /// The auction's public JSON, if it is closed.
    pub body: Option<String>,
    /// List rows to write, as (list, time).
    pub put: Vec<(String, u64)>,
    /// List rows to delete.
    pub drop: Vec<(String, u64)>,
    /// New events, as `(seq, JSON)`.
    pub events: Vec<(u64, String)>,
    /// The order's record for each list it belongs in.
    pub notes: Vec<Note>,
}

impl Write {
    /// A version that increases with every change to the auction. Of two conflicting writes, the higher one wins.
    #[must_use]
    pub fn order(&self) -> u64 {
        // The sum is monotonic: the definition is final before the first event, and the order changes only after the
        // last.
        let dealt = self.card.dealt.as_ref().map_or(0, |(changed_ms, _)| *changed_ms);
        (u64::from(self.card.version) << 40) + self.card.seq + 1 + dealt
    }
}

/// The lists of closed auctions that cover a price range. There is one list per order of magnitude, which costs one row
/// per auction and separates the few expensive items from the many cheap ones.
pub fn priced(currency: &str, prices: RangeInclusive<u64>) -> impl Iterator<Item = String> {
    let zeros = |price: &u64| price.checked_ilog10().unwrap_or_default();
    let lists = zeros(prices.start())..=zeros(prices.end());
    lists.map(move |zeros| format!("price/{currency}/{zeros}"))
}

/// The time, seller, word and phase lists that this summary belongs in, as (list, time).
fn list_rows(card: &Card) -> BTreeSet<(String, u64)> {
    let words = terms::index_terms(&card.title)
        .into_iter()
        .map(|word| format!("word/{word}"));
    let own = ["all".to_owned(), format!("seller/{}", card.seller)];
    let by_start = own.into_iter().chain(words).map(|list| (list, card.at_ms));
    let phase = (card.phase.word().to_owned(), card.over_ms.unwrap_or(card.at_ms));
    by_start.chain([phase]).collect()
}

/// An auction's times in Unix milliseconds. They derive from its first event, so all archives agree whenever they
/// process it. Logs of older builds lack that timestamp, and then the time of archiving is used.
struct Times {
    at_ms: u64,
    over_ms: Option<u64>,
    epoch_ms: Option<u64>,
}

impl Times {
    fn derive(stored: Option<&Card>, current: &Seen, now_ms: u64) -> Times {
        let began = current.told_ms.map(|(at_ms, ct)| at_ms.saturating_sub(ct));
        let epoch_ms = stored.and_then(|card| card.epoch_ms).or(began);
        let epoch_ms = match epoch_ms {
            Some(epoch_ms) => Some(epoch_ms + current.held_ms),
            None => (current.seq > 0).then(|| now_ms.saturating_sub(current.ct)),
        };
        let ended_ms = || epoch_ms.map_or(now_ms, |epoch| epoch + current.ct);
        let stored_over_ms = stored.and_then(|card| card.over_ms);
        let over_ms = (current.phase == Phase::Closed).then(|| stored_over_ms.unwrap_or_else(ended_ms));
        let told_ms = current.told_ms.map(|(at_ms, _)| at_ms);
        let listed_ms = told_ms.or(stored.map(|card| card.at_ms)).or(over_ms);
        let at_ms = if current.phase == Phase::Scheduled {
            current.start_ms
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

/// Computes the write that brings the archive from `stored` to `current`, or `None` if nothing changed. `now_ms` is
/// Unix time.
#[must_use]
pub fn fold(stored: Option<&Card>, current: Seen, now_ms: u64) -> Option<Write> {
    let is_unchanged = stored
        .is_some_and(|card| (card.version, card.seq, card.phase) == (current.version, current.seq, current.phase));
    let dealt = stored.and_then(|card| card.dealt.as_ref());
    // A shard eventually forgets an order's changes and then reports an older state, which must not overwrite ours.
    let is_newer = |deal: &Deal| dealt.is_none_or(|(changed_ms, _)| *changed_ms < deal.changed_ms);
    let Times {
        at_ms,
        over_ms,
        epoch_ms,
    } = Times::derive(stored, &current, now_ms);
    let deal = current.deal.filter(is_newer);
    if is_unchanged && deal.is_none() {
        return None;
    }
    let mut card = Card {
        auction: current.auction,
        version: current.version,
        seq: current.seq,
        phase: current.phase,
        title: current.title,
        seller: current.seller,
        at_ms,
        over_ms,
        epoch_ms,
        dealt: dealt.cloned(),
    };
    let notes = deal.map_or_else(Vec::new, |deal| order_records(&mut card, deal));
    // The final price never changes, so price rows are never deleted.
    let by_price = over_ms.filter(|_| !is_unchanged).and_then(|over_ms| {
        let list = priced(&current.currency, current.price..=current.price).next()?;
        Some((list, over_ms))
    });
    let told = Told {
        title: terms::small(&card.title).into(),
        seller: card.seller.as_str().into(),
        currency: current.currency.into(),
        price: over_ms.map(|_| current.price),
    };
    let told = serde_json::to_string(&told).unwrap_or_default();
    let (now, mut before) = (list_rows(&card), stored.map(list_rows).unwrap_or_default());
    if over_ms.is_some() && !is_unchanged {
        // An interrupted write may have added this row without storing the summary.
        before.insert((Phase::Live.word().to_owned(), at_ms));
    }
    let rows_are_current =
        is_unchanged || over_ms.is_none() && stored.is_some_and(|stored| stored.version == card.version);
    let put = now
        .iter()
        .filter(|place| !(rows_are_current && before.contains(*place)));
    let bidders = current.bidders.iter().filter(|_| !is_unchanged);
    let bidders = bidders.filter_map(|bidder| Some((format!("bidder/{bidder}"), over_ms?)));
    Some(Write {
        put: put.cloned().chain(bidders).chain(by_price).collect(),
        drop: before.difference(&now).cloned().collect(),
        told,
        body: over_ms.map(|_| current.body),
        events: current.events,
        notes,
        card,
    })
}

/// The order's records for the lists of its seller, every buyer it was offered to, and operators. Updates the summary.
fn order_records(card: &mut Card, deal: Deal) -> Vec<Note> {
    let (changed_ms, to) = card.dealt.get_or_insert_default();
    *changed_ms = deal.changed_ms;
    to.insert(deal.to);
    let user_lists = to.iter().chain([&card.seller]).map(|user| format!("orders/{user}"));
    let note = |list| Note {
        list,
        at_ms: card.over_ms.unwrap_or(card.at_ms),
        id: card.auction.clone(),
        order: deal.changed_ms + 1,
        body: deal.body.clone(),
    };
    user_lists.chain(["orders".to_owned()]).map(note).collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn state(phase: Phase, seq: u64, ct: u64) -> Seen {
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

    fn sorted_rows(rows: &[(String, u64)]) -> Vec<(&str, u64)> {
        let all = rows.iter().map(|(list, at)| (list.as_str(), *at));
        let mut all: Vec<_> = all.filter(|(list, _)| !list.starts_with("word/")).collect();
        all.sort_unstable();
        all
    }

    #[test]
    fn an_auction_moves_between_lists_with_its_phase() {
        let first = fold(None, state(Phase::Scheduled, 0, 0), 1_000).unwrap();
        let everywhere = [("all", 5_000), ("scheduled", 5_000), ("seller/sue", 5_000)];
        assert_eq!((sorted_rows(&first.put), &first.drop), (everywhere.to_vec(), &vec![]));

        // A punctual start only moves it between phase lists. The first event determines its time, whenever it is
        // archived.
        let begun = |told_ms| Seen {
            told_ms: Some((told_ms, 700)),
            ..state(Phase::Live, 1, 700)
        };
        let live = fold(Some(&first.card), begun(5_000), 77_777).unwrap();
        assert_eq!(sorted_rows(&live.put), [("live", 5_000)]);
        assert_eq!(sorted_rows(&live.drop), [("scheduled", 5_000)]);
        let late = fold(Some(&first.card), begun(99_000), 111_111).unwrap();
        assert_eq!(
            sorted_rows(&late.put),
            [("all", 99_000), ("live", 99_000), ("seller/sue", 99_000)]
        );

        // A bid changes no list.
        let bid = fold(Some(&live.card), state(Phase::Live, 2, 800), 6_100).unwrap();
        assert_eq!((&bid.put, &bid.drop, &bid.body), (&vec![], &vec![], &None));
        assert_eq!(
            fold(Some(&bid.card), state(Phase::Live, 2, 800), 9_999),
            None,
            "nothing new"
        );

        // Archiving late does not change the closing time.
        let end = Seen {
            bidders: ["ann".to_owned()].into(),
            held_ms: 50,
            ..state(Phase::Closed, 3, 1_700)
        };
        let closed = fold(Some(&bid.card), end.clone(), 99_000).unwrap();
        let at = 5_000 + 1_000 + 50;
        let everywhere = [
            ("all", 5_000),
            ("bidder/ann", at),
            ("closed", at),
            ("price/KRW/1", at),
            ("seller/sue", 5_000),
        ];
        assert_eq!(sorted_rows(&closed.put), everywhere);
        assert_eq!(sorted_rows(&closed.drop), [("live", 5_000)]);
        // A rebuilt archive gets the same rows.
        let told_ms = Some((5_000, 700));
        let rebuilt = fold(None, Seen { told_ms, ..end }, 222_222).unwrap();
        assert_eq!(
            sorted_rows(&rebuilt.drop),
            [("live", 5_000)],
            "left by an interrupted write"
        );
        assert_eq!(
            (sorted_rows(&rebuilt.put), rebuilt.card),
            (everywhere.to_vec(), closed.card.clone())
        );
        assert_eq!(
            closed.told,
            r#"{"title":"tea","seller":"sue","currency":"KRW","price":30}"#
        );
        assert!([&live, &closed].iter().is_sorted_by_key(|write| write.order()) && first.order() < live.order());
    }

    #[test]
    fn price_lists_are_split_by_order_of_magnitude() {
        // Minimum price, maximum price, expected lists.
        for (from, to, expected) in [
            (0, 9, "price/KRW/0"),
            (10, 99, "price/KRW/1"),
            (99, 1_000, "price/KRW/1 price/KRW/2 price/KRW/3"),
            (10, 9, ""),
        ] {
            let lists: Vec<String> = priced("KRW", from..=to).collect();
            assert_eq!(lists.join(" "), expected, "{from}..={to}");
        }
    }

    #[test]
    fn an_order_is_listed_for_every_party_it_ever_had() {
        let sold = |to: &str, changed_ms| Seen {
            deal: Some(Deal {
                to: to.into(),
                changed_ms,
                body: format!("to {to}"),
            }),
            ..state(Phase::Closed, 3, 1_700)
        };
        let first = fold(None, sold("ann", 0), 9_000).unwrap();
        assert_eq!(fold(Some(&first.card), sold("ann", 0), 9_000), None);
        let next = fold(Some(&first.card), sold("bob", 50), 9_000).unwrap();
        assert_eq!((&next.put, &next.drop), (&vec![], &vec![]), "the lists are unchanged");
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
