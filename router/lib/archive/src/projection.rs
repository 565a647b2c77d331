//! The archive's projection: a pure function from an auction's stored summary and its current shard state to the rows
//! to write and delete.

use crate::{Record, terms};
use serde::{Deserialize, Serialize};
use std::{borrow::Cow, collections::BTreeSet, ops::RangeInclusive};

/// The highest definition version that adds 2^40 to a write timestamp. Later ones add 1, because ScyllaDB reads
/// timestamps as Unix microseconds and refuses those more than three days ahead.
const TIMESTAMP_BASE_MAX: u32 = 1_024;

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
    pub fn list_name(self) -> &'static str {
        match self {
            Phase::Scheduled => "scheduled",
            Phase::Live => "live",
            Phase::Closed => "closed",
        }
    }
}

/// The fields that a search filters on. They are copied into every list row, so filtering needs no further read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SearchFields<'a> {
    /// The title, lowercased by [`crate::lowercase`].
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
pub struct OrderRow {
    /// The buyer to whom the item is, or was last, offered.
    pub buyer: String,
    /// Time of the last change in Unix milliseconds, or 0 if there was none.
    pub changed_ms: u64,
    /// The order's public JSON.
    pub body: String,
}

/// An auction's current state, as read from its shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuctionState {
    /// Auction id.
    pub auction: String,
    /// Version of its definition.
    pub version: u32,
    /// Sequence number of the latest event that is archived or in `events`.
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
    pub shard_time_ms: u64,
    /// Unix time and shard time (ms) of the start or cancellation, if that event is in `events`.
    pub started_at: Option<(u64, u64)>,
    /// Total length of the clock stalls in `events`.
    pub stalled_ms: u64,
    /// The auction's public JSON.
    pub body: String,
    /// All bidders, once the auction is closed. May be empty on later reads.
    pub bidders: BTreeSet<String>,
    /// The events that the archive lacks, as `(seq, JSON)`.
    pub events: Vec<(u64, String)>,
    /// The order, if the item was sold.
    pub order: Option<OrderRow>,
}

/// An auction's stored summary, from which the next write is derived. The field names are part of the stored format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuctionSummary {
    /// The [`INDEX_VERSION`](crate::INDEX_VERSION) of its word rows. Reindexing keeps the write timestamp, and CQL
    /// breaks the tie in favour of the greater value. This field must therefore stay first in the JSON.
    #[serde(default)]
    pub index_version: u8,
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
    /// The version in the high bits of the write timestamp, if that is not `version` as it always is in release 0.1.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timestamp_base: Option<u32>,
}

/// The changes to apply for one auction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuctionWrite {
    /// The new summary.
    pub summary: AuctionSummary,
    /// The search fields ([`SearchFields`]) as JSON.
    pub search_fields: String,
    /// The auction's public JSON, if it is closed.
    pub body: Option<String>,
    /// List rows to write, as (list, time).
    pub put: Vec<(String, u64)>,
    /// List rows to delete.
    pub delete: Vec<(String, u64)>,
    /// New events, as `(seq, JSON)`.
    pub events: Vec<(u64, String)>,
    /// The order's record for each list it belongs in.
    pub records: Vec<Record>,
}

impl AuctionWrite {
    /// A version that increases with every change to the auction. Of two conflicting writes, the higher one wins.
    #[must_use]
    pub fn version(&self) -> u64 {
        // The sum is monotonic: the definition is final before the first event, and the order changes only after the
        // last.
        let dealt = self.summary.dealt.as_ref().map_or(0, |(changed_ms, _)| *changed_ms);
        let base = self.summary.timestamp_base.unwrap_or(self.summary.version);
        let later_edits = u64::from(self.summary.version.saturating_sub(base));
        (u64::from(base) << 40) + later_edits + self.summary.seq + 1 + dealt
    }
}

/// The lists of closed auctions that cover a price range. There is one list per order of magnitude, which costs one row
/// per auction and separates the few expensive items from the many cheap ones.
pub fn price_lists(currency: &str, prices: RangeInclusive<u64>) -> impl Iterator<Item = String> {
    let zeros = |price: &u64| price.checked_ilog10().unwrap_or_default();
    let lists = zeros(prices.start())..=zeros(prices.end());
    lists.map(move |zeros| format!("price/{currency}/{zeros}"))
}

/// The time, seller, word and phase lists that this summary belongs in, as (list, time).
fn list_rows(summary: &AuctionSummary) -> BTreeSet<(String, u64)> {
    let words = terms::index_terms(&summary.title)
        .into_iter()
        .map(|word| format!("word/{word}"));
    let own = ["all".to_owned(), format!("seller/{}", summary.seller)];
    let by_start = own.into_iter().chain(words).map(|list| (list, summary.at_ms));
    let phase = (
        summary.phase.list_name().to_owned(),
        summary.over_ms.unwrap_or(summary.at_ms),
    );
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
    fn derive(stored: Option<&AuctionSummary>, current: &AuctionState, now_ms: u64) -> Times {
        let began = current
            .started_at
            .map(|(at_ms, shard_time_ms)| at_ms.saturating_sub(shard_time_ms));
        let epoch_ms = stored.and_then(|summary| summary.epoch_ms).or(began);
        let epoch_ms = match epoch_ms {
            Some(epoch_ms) => Some(epoch_ms + current.stalled_ms),
            None => (current.seq > 0).then(|| now_ms.saturating_sub(current.shard_time_ms)),
        };
        let ended_ms = || epoch_ms.map_or(now_ms, |epoch| epoch + current.shard_time_ms);
        let stored_over_ms = stored.and_then(|summary| summary.over_ms);
        let over_ms = (current.phase == Phase::Closed).then(|| stored_over_ms.unwrap_or_else(ended_ms));
        let started_ms = current.started_at.map(|(at_ms, _)| at_ms);
        let listed_ms = started_ms.or(stored.map(|summary| summary.at_ms)).or(over_ms);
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
pub fn project(stored: Option<&AuctionSummary>, current: AuctionState, now_ms: u64) -> Option<AuctionWrite> {
    let is_unchanged = stored.is_some_and(|summary| {
        (summary.version, summary.seq, summary.phase) == (current.version, current.seq, current.phase)
    });
    let dealt = stored.and_then(|summary| summary.dealt.as_ref());
    // A shard eventually forgets an order's changes and then reports an older state, which must not overwrite ours.
    let is_newer = |order_row: &OrderRow| dealt.is_none_or(|(changed_ms, _)| *changed_ms < order_row.changed_ms);
    let Times {
        at_ms,
        over_ms,
        epoch_ms,
    } = Times::derive(stored, &current, now_ms);
    let order_row = current.order.filter(is_newer);
    let is_indexed = stored.is_some_and(|summary| summary.index_version >= terms::INDEX_VERSION);
    if is_unchanged && is_indexed && order_row.is_none() {
        return None;
    }
    let mut summary = AuctionSummary {
        index_version: terms::INDEX_VERSION,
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
        timestamp_base: timestamp_base(stored, current.version),
    };
    let records = order_row.map_or_else(Vec::new, |order_row| order_records(&mut summary, order_row));
    // The final price never changes, so price rows are never deleted.
    let by_price = over_ms.filter(|_| !is_unchanged).and_then(|over_ms| {
        let list = price_lists(&current.currency, current.price..=current.price).next()?;
        Some((list, over_ms))
    });
    let search_fields = search_fields_json(&summary, &current.currency, current.price);
    let (now, mut before) = (list_rows(&summary), stored.map(list_rows).unwrap_or_default());
    if over_ms.is_some() && !is_unchanged {
        // An interrupted write may have added this row without storing the summary.
        before.insert((Phase::Live.list_name().to_owned(), at_ms));
    }
    let rows_are_current =
        is_unchanged || over_ms.is_none() && stored.is_some_and(|stored| stored.version == summary.version);
    let is_stored = |row: &(String, u64)| before.contains(row) && (is_indexed || !row.0.starts_with("word/"));
    let put = now.iter().filter(|row| !(rows_are_current && is_stored(row)));
    let bidders = current.bidders.iter().filter(|_| !is_unchanged);
    let bidders = bidders.filter_map(|bidder| Some((format!("bidder/{bidder}"), over_ms?)));
    Some(AuctionWrite {
        put: put.cloned().chain(bidders).chain(by_price).collect(),
        delete: before.difference(&now).cloned().collect(),
        search_fields,
        body: over_ms.map(|_| current.body),
        events: current.events,
        records,
        summary,
    })
}

fn search_fields_json(summary: &AuctionSummary, currency: &str, price: u64) -> String {
    let fields = SearchFields {
        title: terms::lowercase(&summary.title).into(),
        seller: summary.seller.as_str().into(),
        currency: currency.into(),
        price: summary.over_ms.map(|_| price),
    };
    serde_json::to_string(&fields).unwrap_or_default()
}

/// Caps the high bits of the write timestamp, but never below those of the stored rows, which a write must supersede.
fn timestamp_base(stored: Option<&AuctionSummary>, version: u32) -> Option<u32> {
    let stored_base = stored.map_or(0, |summary| summary.timestamp_base.unwrap_or(summary.version));
    Some(stored_base.max(TIMESTAMP_BASE_MAX)).filter(|base| *base < version)
}

/// The order's records for the lists of its seller, every buyer it was offered to, and operators. Updates the summary.
fn order_records(summary: &mut AuctionSummary, order_row: OrderRow) -> Vec<Record> {
    let (changed_ms, to) = summary.dealt.get_or_insert_default();
    *changed_ms = order_row.changed_ms;
    to.insert(order_row.buyer);
    let user_lists = to.iter().chain([&summary.seller]).map(|user| format!("orders/{user}"));
    let record = |list| Record {
        list,
        at_ms: summary.over_ms.unwrap_or(summary.at_ms),
        id: summary.auction.clone(),
        order: order_row.changed_ms + 1,
        body: order_row.body.clone(),
    };
    user_lists.chain(["orders".to_owned()]).map(record).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn state(phase: Phase, seq: u64, shard_time_ms: u64) -> AuctionState {
        AuctionState {
            auction: "a1".into(),
            version: 1,
            seq,
            phase,
            title: "Tea".into(),
            seller: "sue".into(),
            currency: "KRW".into(),
            price: 10 * seq,
            start_ms: (phase == Phase::Scheduled).then_some(5_000),
            shard_time_ms,
            started_at: None,
            stalled_ms: 0,
            body: format!("{{\"seq\":{seq}}}"),
            bidders: BTreeSet::new(),
            events: Vec::new(),
            order: None,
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
        let first = project(None, state(Phase::Scheduled, 0, 0), 1_000).unwrap();
        let everywhere = [("all", 5_000), ("scheduled", 5_000), ("seller/sue", 5_000)];
        assert_eq!((sorted_rows(&first.put), &first.delete), (everywhere.to_vec(), &vec![]));

        // A punctual start only moves it between phase lists. The first event determines its time, whenever it is
        // archived.
        let started = |started_ms| AuctionState {
            started_at: Some((started_ms, 700)),
            ..state(Phase::Live, 1, 700)
        };
        let live = project(Some(&first.summary), started(5_000), 77_777).unwrap();
        assert_eq!(sorted_rows(&live.put), [("live", 5_000)]);
        assert_eq!(sorted_rows(&live.delete), [("scheduled", 5_000)]);
        let late = project(Some(&first.summary), started(99_000), 111_111).unwrap();
        assert_eq!(
            sorted_rows(&late.put),
            [("all", 99_000), ("live", 99_000), ("seller/sue", 99_000)]
        );

        // A bid changes no list.
        let bid = project(Some(&live.summary), state(Phase::Live, 2, 800), 6_100).unwrap();
        assert_eq!((&bid.put, &bid.delete, &bid.body), (&vec![], &vec![], &None));
        assert_eq!(
            project(Some(&bid.summary), state(Phase::Live, 2, 800), 9_999),
            None,
            "nothing new"
        );

        // Archiving late does not change the closing time.
        let end = AuctionState {
            bidders: ["ann".to_owned()].into(),
            stalled_ms: 50,
            ..state(Phase::Closed, 3, 1_700)
        };
        let closed = project(Some(&bid.summary), end.clone(), 99_000).unwrap();
        let at = 5_000 + 1_000 + 50;
        let everywhere = [
            ("all", 5_000),
            ("bidder/ann", at),
            ("closed", at),
            ("price/KRW/1", at),
            ("seller/sue", 5_000),
        ];
        assert_eq!(sorted_rows(&closed.put), everywhere);
        assert_eq!(sorted_rows(&closed.delete), [("live", 5_000)]);
        // A rebuilt archive gets the same rows.
        let started_at = Some((5_000, 700));
        let rebuilt = project(None, AuctionState { started_at, ..end }, 222_222).unwrap();
        assert_eq!(
            sorted_rows(&rebuilt.delete),
            [("live", 5_000)],
            "left by an interrupted write"
        );
        assert_eq!(
            (sorted_rows(&rebuilt.put), rebuilt.summary),
            (everywhere.to_vec(), closed.summary.clone())
        );
        assert_eq!(
            closed.search_fields,
            r#"{"title":"tea","seller":"sue","currency":"KRW","price":30}"#
        );
        assert!([&live, &closed].iter().is_sorted_by_key(|write| write.version()) && first.version() < live.version());
    }

    #[test]
    fn a_released_summary_is_reindexed_once() {
        const RELEASED: &str = concat!(
            r#"{"auction":"a1","version":1,"seq":3,"phase":"closed","title":"Pokémon","seller":"sue","#,
            r#""at_ms":5000,"over_ms":6000,"epoch_ms":4300,"dealt":null}"#
        );
        let stored: AuctionSummary = serde_json::from_str(RELEASED).unwrap();
        let current = AuctionState {
            title: "Pokémon".into(),
            ..state(Phase::Closed, 3, 1_700)
        };
        let write = project(Some(&stored), current.clone(), 99_000).unwrap();
        assert!(write.put.contains(&("word/pokem".to_owned(), 5_000)), "{write:?}");
        assert!(
            sorted_rows(&write.put).is_empty() && write.delete.is_empty(),
            "{write:?}"
        );
        let json = serde_json::to_string(&write.summary).unwrap();
        assert!(json.as_str() > RELEASED, "the new summary must win a CQL timestamp tie");
        assert_eq!(project(Some(&write.summary), current, 99_000), None);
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
            let lists: Vec<String> = price_lists("KRW", from..=to).collect();
            assert_eq!(lists.join(" "), expected, "{from}..={to}");
        }
    }

    #[test]
    fn an_order_is_listed_for_every_party_it_ever_had() {
        let sold = |to: &str, changed_ms| AuctionState {
            order: Some(OrderRow {
                buyer: to.into(),
                changed_ms,
                body: format!("to {to}"),
            }),
            ..state(Phase::Closed, 3, 1_700)
        };
        let first = project(None, sold("ann", 0), 9_000).unwrap();
        assert_eq!(project(Some(&first.summary), sold("ann", 0), 9_000), None);
        let next = project(Some(&first.summary), sold("bob", 50), 9_000).unwrap();
        assert_eq!((&next.put, &next.delete), (&vec![], &vec![]), "the lists are unchanged");
        let lists: Vec<&str> = next.records.iter().map(|record| record.list.as_str()).collect();
        assert_eq!(lists, ["orders/ann", "orders/bob", "orders/sue", "orders"]);
        assert!(
            next.records
                .iter()
                .all(|record| record.body == "to bob" && record.at_ms == 9_000)
        );
        assert!(first.version() < next.version() && first.records[0].order < next.records[0].order);
    }

    fn edited(stored: Option<&AuctionSummary>, version: u32) -> AuctionWrite {
        project(
            stored,
            AuctionState {
                version,
                ..state(Phase::Scheduled, 0, 0)
            },
            1_000,
        )
        .unwrap()
    }

    #[test]
    fn write_timestamps_increase_and_stay_in_the_past_after_any_number_of_edits() {
        const YEAR_2020_US: u64 = 1_577_836_800_000_000;
        let mut last = edited(None, 1);
        for version in (2..2_000).chain([1 << 23, u32::MAX]) {
            let next = edited(Some(&last.summary), version);
            assert!(
                (last.version() + 1..YEAR_2020_US).contains(&next.version()),
                "{version}"
            );
            assert_eq!(
                next.version(),
                edited(None, version).version(),
                "writers agree on {version}"
            );
            last = next;
        }
    }

    #[test]
    fn write_timestamps_supersede_rows_of_release_0_1_0() {
        let released = |version: u32| (u64::from(version) << 40) + 1;
        assert_eq!(edited(None, 1_024).version(), released(1_024));
        for version in [1_024, 1_635, 5_000] {
            let stored = AuctionSummary {
                timestamp_base: None,
                ..edited(None, version).summary
            };
            let next = edited(Some(&stored), version + 1);
            let last = edited(Some(&next.summary), version + 2);
            assert_eq!(
                [next.version(), last.version()],
                [released(version) + 1, released(version) + 2]
            );
        }
    }
}
