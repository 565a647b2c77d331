//! A show's stored state and its transitions. No I/O. The JSON of these types is a stored format.
//!
//! ```text
//!   skipped <--> queued --next--> starting --its auction opened--> live --its auction closed--> closed
//! ```
//!
//! At most one lot is starting or live, and a lot never returns to the queue. A delayed or repeated start command can
//! therefore only concern a lot whose turn has come. Every transition is idempotent, because a compare-and-swap whose
//! response is lost runs again on its own result.

mod numbers;

pub(crate) use numbers::LotTag;
pub use numbers::parse_label;

use crate::timing::{HOUR_MS, Occurrence};
use api::{BidderLevel, LotStatus, ShowPhase, StreamLocation};
use auction::{AuctionId, AuctionView, Definition, Id, Outcome, Phase};
use commerce_types::{
    error::{Error, Result, ShowRefusal},
    etag::Etag,
    ids::ShowId,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The lots of a show, including the closed ones.
const LOTS_MAX: usize = 1_000;

/// A show leaves the home page when its start is this late, or when it has had no video or lot for this long.
const UNLIST_AFTER_MS: u64 = HOUR_MS;
/// A live show or a rehearsal ends after this long without video or a lot.
const LIVE_IDLE_MS: u64 = 12 * HOUR_MS;
/// A show that never went live ends this long after its creation or its announced start.
const UPCOMING_IDLE_MS: u64 = 90 * 24 * HOUR_MS;

/// The fields of a show that its seller edits.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShowDetails {
    /// One line.
    pub title: String,
    /// Plain text.
    pub description: String,
    /// The announced start. Nothing starts automatically.
    pub start_at_ms: Option<u64>,
    /// The seller's IANA time zone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
    /// Next week's show is still to be created.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub repeats_weekly: bool,
    /// The weakest bidder level of a lot that can be added.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bidder_level: Option<BidderLevel>,
    /// The id of one of the site's categories, which may since have been removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub category: Option<String>,
}

/// A seller's queue of lots, with their results.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Show {
    /// The id, which is also that of its stage.
    pub id: ShowId,
    /// The seller of every lot.
    pub seller: Id,
    /// Counts the writes.
    pub revision: u64,
    /// What the seller edits.
    pub details: ShowDetails,
    /// When it was created.
    pub created_at_ms: u64,
    /// When its first stream or lot started.
    pub live_at_ms: Option<u64>,
    /// When it ended.
    pub ended_at_ms: Option<u64>,
    /// When a lot last closed or the stream last changed.
    pub active_at_ms: u64,
    /// The seller's announcement has been stored.
    pub is_announced: bool,
    /// Present if a weekly series created the show.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub occurrence: Option<Occurrence>,
    /// A copy of the stage's stream.
    pub stream: Option<StreamLocation>,
    /// The show's latest rehearsal, whose id only the seller may learn.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rehearsal: Option<ShowId>,
    /// For a rehearsal, the drafts that were made for it. Its end deletes those that have not run.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub drafts: BTreeSet<AuctionId>,
    /// Started lots, followed by waiting ones.
    pub lots: Vec<Lot>,
}

/// The public part of a lot's definition. The show keeps a copy, so that reading it needs no other shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LotSummary {
    /// The item.
    pub title: String,
    /// The ISO 4217 code.
    pub currency: String,
    /// In minor units.
    pub start_price: u64,
    /// The initial countdown.
    pub duration_ms: u64,
    /// The price that ends the auction at once.
    pub buy_now: Option<u64>,
}

impl From<&Definition> for LotSummary {
    fn from(definition: &Definition) -> LotSummary {
        LotSummary {
            title: definition.title.clone(),
            currency: definition.terms.currency.as_str().into(),
            start_price: definition.terms.start_price,
            duration_ms: definition.terms.duration_ms,
            buy_now: definition.terms.buy_now,
        }
    }
}

/// An auction in a show.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lot {
    /// The auction.
    pub auction: AuctionId,
    /// What people call it. The write that adds the lot assigns it, and it never changes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub number: Option<u32>,
    /// The seller's own number, such as `1a`, which people see instead of `number`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub label: Option<String>,
    /// A copy of its terms.
    pub summary: LotSummary,
    /// How far it has come. It can lag behind the auction.
    pub status: LotStatus,
    /// A hash of the idempotency key of the request that started it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub started_by: Option<u64>,
    /// The auction's `seq` at which the loss of the stream paused it, until it resumes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub paused_at_seq: Option<u64>,
    /// How its auction closed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outcome: Option<String>,
    /// The winner and the price.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sale: Option<(String, u64)>,
    /// The auction that offers the item again.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub relisted_as: Option<String>,
    /// For a copy or a relisted lot, the auction that has the item's media.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub media_of: Option<String>,
}

impl Lot {
    /// A lot that waits for its turn.
    #[must_use]
    pub fn queued(auction: AuctionId, definition: &Definition) -> Lot {
        Lot {
            auction,
            number: None,
            label: None,
            summary: definition.into(),
            status: LotStatus::Queued,
            started_by: None,
            paused_at_seq: None,
            outcome: None,
            sale: None,
            relisted_as: None,
            media_of: None,
        }
    }

    /// Whether it is queued or skipped.
    #[must_use]
    pub fn is_waiting(&self) -> bool {
        matches!(self.status, LotStatus::Queued | LotStatus::Skipped)
    }

    /// Whether the lot is starting or live.
    pub fn is_running(&self) -> bool {
        matches!(self.status, LotStatus::Starting | LotStatus::Live)
    }
}

/// A show's entry in the list for the home page.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Listing {
    /// Whether it has gone live.
    pub is_live: bool,
    /// Whether its stream is up.
    pub has_video: bool,
    /// When it went live, or is due to.
    pub at_ms: u64,
}

/// The precondition of a request for the next lot.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum After {
    /// There is none.
    #[default]
    Any,
    /// No lot has started yet.
    Nothing,
    /// This lot started most recently.
    Lot(AuctionId),
}

fn no_such_lot() -> Error {
    Error::NotFound("the show has no such lot".into())
}

fn already_started() -> Error {
    Error::WrongState("the lot has already started".into())
}

impl Show {
    /// A show without lots.
    #[must_use]
    pub fn new(id: ShowId, seller: Id, details: ShowDetails, now_ms: u64) -> Show {
        Show {
            id,
            seller,
            revision: 0,
            details,
            created_at_ms: now_ms,
            live_at_ms: None,
            ended_at_ms: None,
            active_at_ms: now_ms,
            is_announced: false,
            occurrence: None,
            stream: None,
            rehearsal: None,
            drafts: BTreeSet::new(),
            lots: Vec::new(),
        }
    }

    /// Upcoming, live or ended.
    #[must_use]
    pub fn phase(&self) -> ShowPhase {
        match (self.live_at_ms, self.ended_at_ms) {
            (_, Some(_)) => ShowPhase::Ended,
            (Some(_), None) => ShowPhase::Live,
            (None, None) => ShowPhase::Upcoming,
        }
    }

    /// The version of the details. Lots and streams do not change it.
    #[must_use]
    pub fn etag(&self) -> Etag {
        Etag::of(&self.details)
    }

    /// The version of the waiting lots' order and labels.
    #[must_use]
    pub fn queue_etag(&self) -> Etag {
        let waiting = self.lots.iter().filter(|lot| lot.is_waiting());
        Etag::of(&Vec::from_iter(waiting.map(|lot| (&lot.auction, &lot.label))))
    }

    /// Finds a lot by its auction.
    #[must_use]
    pub fn lot(&self, auction: &AuctionId) -> Option<&Lot> {
        self.lots.iter().find(|lot| lot.auction == *auction)
    }

    /// Finds a lot that must exist.
    pub fn lot_mut(&mut self, auction: &AuctionId) -> Result<&mut Lot> {
        let lot = self.lots.iter_mut().find(|lot| lot.auction == *auction);
        lot.ok_or_else(no_such_lot)
    }

    /// The first lot with this status.
    #[must_use]
    pub fn first_with(&self, status: LotStatus) -> Option<&Lot> {
        self.lots.iter().find(|lot| lot.status == status)
    }

    /// The lot that is starting or live.
    #[must_use]
    pub fn running(&self) -> Option<&Lot> {
        self.lots.iter().find(|lot| lot.is_running())
    }

    /// The lots that have started, oldest first.
    #[must_use]
    pub fn started(&self) -> &[Lot] {
        &self.lots[..self.lots.partition_point(|lot| !lot.is_waiting())]
    }

    /// Since when the show has had neither video nor a lot, or has been overdue. The time can be in the future.
    fn idle_since_ms(&self) -> Option<u64> {
        let due_ms = self.details.start_at_ms.filter(|_| self.live_at_ms.is_none());
        (self.stream.is_none() && self.running().is_none()).then(|| self.active_at_ms.max(due_ms.unwrap_or(0)))
    }

    /// When the show ends by itself, unless something happens first.
    pub(super) fn abandoned_at_ms(&self) -> Option<u64> {
        let is_upcoming = self.live_at_ms.is_none() && !self.id.is_rehearsal();
        let limit_ms = if is_upcoming { UPCOMING_IDLE_MS } else { LIVE_IDLE_MS };
        Some(self.idle_since_ms()?.saturating_add(limit_ms))
    }

    pub(super) fn is_abandoned(&self, now_ms: u64) -> bool {
        self.abandoned_at_ms().is_some_and(|at_ms| at_ms <= now_ms)
    }

    /// When the show leaves the home page, unless something happens first.
    pub(super) fn unlisted_at_ms(&self) -> Option<u64> {
        Some(self.idle_since_ms()?.saturating_add(UNLIST_AFTER_MS))
    }

    /// The entry that the home page should have for the show.
    pub fn listing(&self, now_ms: u64) -> Option<Listing> {
        if self.id.is_rehearsal() {
            return None;
        }
        let listing = Listing {
            is_live: self.live_at_ms.is_some(),
            has_video: self.stream.is_some(),
            at_ms: self.live_at_ms.or(self.details.start_at_ms)?,
        };
        (self.ended_at_ms.is_none() && self.unlisted_at_ms().is_none_or(|at_ms| now_ms < at_ms)).then_some(listing)
    }

    /// Fails once the show has ended.
    pub fn check_not_ended(&self) -> Result<()> {
        match self.ended_at_ms {
            Some(_) => Err(ShowRefusal::Ended.into()),
            None => Ok(()),
        }
    }

    fn check_size(&self) -> Result<()> {
        if self.lots.len() > LOTS_MAX {
            return Err(ShowRefusal::Full(format!("a show has at most {LOTS_MAX} lots")).into());
        }
        Ok(())
    }

    /// Replaces the details.
    pub fn edit(&mut self, details: ShowDetails) -> Result<()> {
        self.check_not_ended()?;
        self.details = details;
        Ok(())
    }

    /// Replaces the summary of a lot, if the show has it.
    pub fn edit_lot(&mut self, auction: &AuctionId, summary: LotSummary) {
        if let Ok(lot) = self.lot_mut(auction) {
            lot.summary = summary;
        }
    }

    /// Inserts a new lot at `position` in the queue, or at its end.
    pub fn add(&mut self, lot: Lot, position: Option<usize>) -> Result<()> {
        self.check_not_ended()?;
        let index = self.started().len().saturating_add(position.unwrap_or(usize::MAX));
        self.lots.insert(index.min(self.lots.len()), lot);
        self.check_size()
    }

    /// Checks that the show can take the lots that were appended to it.
    pub fn check_additions(&self) -> Result<()> {
        self.check_not_ended()?;
        self.check_size()
    }

    /// Removes a waiting lot, if the show has it.
    pub fn remove(&mut self, auction: &AuctionId) -> Result<()> {
        self.remove_all(&BTreeSet::from([auction.clone()]))
    }

    /// Removes those of these lots that the show has, unless one has started.
    pub fn remove_all(&mut self, auctions: &BTreeSet<AuctionId>) -> Result<()> {
        if let Some(lot) = self.started().iter().find(|lot| auctions.contains(&lot.auction)) {
            return Err(Error::WrongState(format!(
                "the lot {} has already started",
                lot.auction
            )));
        }
        self.lots.retain(|lot| !auctions.contains(&lot.auction));
        Ok(())
    }

    /// Moves these waiting lots to the front of the queue. The others keep their order.
    pub fn reorder(&mut self, order: &[AuctionId]) -> Result<()> {
        self.check_not_ended()?;
        if let Some(unknown) = order.iter().find(|auction| self.lot(auction).is_none()) {
            return Err(Error::Stale(format!("order: {unknown} is not in this show")));
        }
        let rank = |lot: &Lot| order.iter().position(|id| *id == lot.auction).unwrap_or(usize::MAX);
        let started = self.started().len();
        self.lots[started..].sort_by_cached_key(rank);
        Ok(())
    }

    /// Sets a waiting lot's status to `Skipped` or `Queued`.
    pub fn set_waiting(&mut self, auction: &AuctionId, status: LotStatus) -> Result<()> {
        self.check_not_ended()?;
        let lot = self.lot_mut(auction)?;
        if !lot.is_waiting() {
            return Err(already_started());
        }
        lot.status = status;
        Ok(())
    }

    /// Records the intent to start the first queued lot. A request that has already taken effect changes nothing.
    pub fn next(&mut self, after: &After, key: u64, now_ms: u64) -> Result<()> {
        let started = self.started();
        if started.iter().any(|lot| lot.started_by == Some(key)) {
            return Ok(());
        }
        let seen = match after {
            After::Any => started.len(),
            After::Nothing => 0,
            After::Lot(auction) => {
                let unknown = || Error::Stale("after: this show has not started that lot".into());
                1 + started
                    .iter()
                    .position(|lot| lot.auction == *auction)
                    .ok_or_else(unknown)?
            }
        };
        if seen < started.len() {
            return Ok(());
        }
        self.check_not_ended()?;
        if self.running().is_some() {
            // Without a precondition, this cannot be told from a repeat of the request that started the running lot.
            return match after {
                After::Any => Ok(()),
                After::Nothing | After::Lot(_) => Err(ShowRefusal::LotRunning.into()),
            };
        }
        let queued = self.lots.iter().position(|lot| lot.status == LotStatus::Queued);
        self.start_at(queued.ok_or(ShowRefusal::QueueEmpty)?, Some(key), now_ms);
        Ok(())
    }

    /// Records the intent to start a waiting lot ahead of the queue. A lot that has started changes nothing.
    pub fn choose(&mut self, auction: &AuctionId, now_ms: u64) -> Result<()> {
        if self.lot(auction).is_some_and(|lot| !lot.is_waiting()) {
            return Ok(());
        }
        self.check_not_ended()?;
        let index = self.lots.iter().position(|lot| lot.auction == *auction);
        let index = index.ok_or_else(no_such_lot)?;
        if self.running().is_some() {
            return Err(ShowRefusal::LotRunning.into());
        }
        self.start_at(index, None, now_ms);
        Ok(())
    }

    fn start_at(&mut self, index: usize, key: Option<u64>, now_ms: u64) {
        let (turn, mut lot) = (self.started().len(), self.lots.remove(index));
        (lot.status, lot.started_by) = (LotStatus::Starting, key);
        self.lots.insert(turn, lot);
        self.live_at_ms.get_or_insert(now_ms);
    }

    /// Advances the running lot to the phase of its auction. `None` means that the auction no longer exists.
    pub fn observe(&mut self, auction: &AuctionId, view: Option<&AuctionView>, now_ms: u64) {
        let Some(lot) = self.lot_mut(auction).ok().filter(|lot| lot.is_running()) else {
            return;
        };
        match view.map_or(Phase::Closed(Outcome::Cancelled), |view| view.phase) {
            Phase::Draft | Phase::Scheduled => {}
            Phase::Paused => lot.status = LotStatus::Live,
            Phase::Live => {
                lot.status = LotStatus::Live;
                lot.paused_at_seq
                    .take_if(|paused| view.is_some_and(|view| view.seq > *paused));
            }
            Phase::Closed(outcome) => {
                let sold = view.filter(|_| outcome == Outcome::Sold);
                lot.sale = sold.and_then(|view| Some((String::from(view.leader.as_ref()?), view.price)));
                lot.outcome = Some(outcome.as_str().into());
                (lot.status, lot.paused_at_seq) = (LotStatus::Closed, None);
                self.active_at_ms = now_ms;
            }
        }
    }

    /// Records the seller's stream. The first one makes the show live.
    pub(super) fn set_stream(&mut self, stream: Option<StreamLocation>, now_ms: u64) {
        if self.ended_at_ms.is_some() || self.stream == stream {
            return;
        }
        (self.stream, self.active_at_ms) = (stream, now_ms);
        self.live_at_ms.get_or_insert(now_ms);
    }

    /// Ends the show and releases its waiting lots. A running lot remains, to be cancelled.
    pub(super) fn end(&mut self, now_ms: u64) {
        self.ended_at_ms.get_or_insert(now_ms);
        self.stream = None;
        self.lots.retain(|lot| !lot.is_waiting());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use auction::{Currency, Terms};
    use serde_json::json;

    fn id(text: &str) -> Id {
        Id::parse(text).unwrap()
    }

    fn lot(auction: &str, title: &str) -> Lot {
        let definition = Definition {
            seller: id("sue"),
            title: title.into(),
            description: String::new(),
            terms: Terms::new(Currency::parse("KRW").unwrap(), 1_000, 10_000),
            relist_of: None,
        };
        Lot::queued(id(auction), &definition)
    }

    fn show(lots: &[&str]) -> Show {
        let mut show = Show::new(
            ShowId::from_name("0123456789").unwrap(),
            id("sue"),
            ShowDetails::default(),
            1,
        );
        for auction in lots {
            show.add(lot(auction, "Teapot"), None).unwrap();
        }
        show
    }

    fn order(show: &Show) -> Vec<&str> {
        show.lots.iter().map(|lot| lot.auction.as_str()).collect()
    }

    #[test]
    fn a_repeated_request_starts_no_further_lot() {
        let mut show = show(&["a", "b", "c"]);
        show.next(&After::Nothing, 1, 2).unwrap();
        show.next(&After::Any, 2, 2).unwrap();
        assert_eq!(
            show.next(&After::Lot(id("a")), 3, 2).unwrap_err(),
            ShowRefusal::LotRunning.into()
        );
        assert!(matches!(show.next(&After::Lot(id("b")), 3, 2), Err(Error::Stale(_))));
        show.observe(&id("a"), None, 3);
        show.next(&After::Any, 1, 4).unwrap();
        show.next(&After::Nothing, 4, 4).unwrap();
        assert_eq!((show.started().len(), show.running()), (1, None));
        show.next(&After::Lot(id("a")), 5, 4).unwrap();
        assert_eq!(show.running().unwrap().auction, id("b"));
    }

    #[test]
    fn started_lots_stay_ahead_of_the_queue() {
        let mut show = show(&["a", "b", "c"]);
        show.set_waiting(&id("a"), LotStatus::Skipped).unwrap();
        show.next(&After::Any, 1, 2).unwrap();
        show.add(lot("d", "Cup"), Some(0)).unwrap();
        assert_eq!(order(&show), ["b", "d", "a", "c"]);
        show.reorder(&[id("c"), id("b")]).unwrap();
        assert_eq!(order(&show), ["b", "c", "d", "a"]);
        assert!(show.remove(&id("b")).is_err());
        assert!(show.set_waiting(&id("b"), LotStatus::Queued).is_err());
        show.end(3);
        assert_eq!(order(&show), ["b"]);
    }

    #[test]
    fn a_moved_lot_keeps_its_tag_or_adds_a_suffix_to_it() {
        let mut show = show(&["a", "b"]);
        show.number_lots();
        show.set_label(&id("b"), Some("Twelve-chars".into())).unwrap();
        let label = |text: &str| LotTag::Label(text.into());
        for (auction, tag, shown) in [
            ("c", LotTag::Number(7), "7"),
            ("d", LotTag::Number(1), "1-2"),
            ("e", LotTag::Number(1), "1-3"),
            ("f", LotTag::Number(2), "2"),
            ("g", label("4a"), "4a"),
            ("h", label("twelve-CHARS"), "twelve-CHA-2"),
        ] {
            show.add(lot(auction, "Cup"), None).unwrap();
            show.keep_tag(&id(auction), &tag);
            show.number_lots();
            assert_eq!(show.lot(&id(auction)).unwrap().shown_number().unwrap(), shown);
        }
        let numbers: BTreeSet<_> = show.lots.iter().map(|lot| lot.number).collect();
        assert_eq!(numbers.len(), show.lots.len());
    }

    #[test]
    fn a_show_takes_a_thousand_lots_with_the_longest_titles() {
        let mut full = show(&[]);
        let nth = |n: usize| lot(&format!("{n:064}"), &"🏺".repeat(120));
        for n in 0..1_000 {
            full.add(nth(n), None).unwrap();
        }
        let refused = full.add(nth(1_000), None);
        assert!(matches!(refused, Err(Error::Show(ShowRefusal::Full(_)))));
    }

    #[test]
    fn an_idle_show_is_unlisted_and_later_ends() {
        let state = |show: &Show, hour: u64| {
            (
                show.listing(hour * HOUR_MS).is_some(),
                show.is_abandoned(hour * HOUR_MS),
            )
        };
        let mut show = show(&[]);
        assert_eq!(state(&show, 0), (false, false));
        show.details.start_at_ms = Some(5_000 * HOUR_MS);
        assert_eq!(state(&show, 4_000), (true, false));
        assert_eq!(state(&show, 5_002), (false, false));
        assert_eq!(state(&show, 8_000), (false, true));
        let stream = StreamLocation {
            node: 1,
            id: "cam".into(),
        };
        show.set_stream(Some(stream), HOUR_MS);
        assert_eq!(state(&show, 100), (true, false));
        show.set_stream(None, 100 * HOUR_MS);
        assert_eq!(
            [100, 102, 113].map(|hour| state(&show, hour)),
            [(true, false), (false, false), (false, true)]
        );
    }

    #[test]
    fn the_stored_format_is_stable() {
        let stored = json!({
            "id": "s", "seller": "sue", "revision": 4,
            "details": {"title": "Tea", "description": "", "start_at_ms": 5},
            "created_at_ms": 1, "live_at_ms": 2, "ended_at_ms": null, "active_at_ms": 3, "is_announced": true,
            "stream": {"node": 1, "id": "cam"}, "rehearsal": "r", "drafts": ["a"],
            "lots": [{
                "auction": "a", "number": 1, "status": "closed", "started_by": 7, "paused_at_seq": 2, "outcome": "sold",
                "sale": ["ann", 1_200], "relisted_as": "b", "media_of": "z", "label": "1a",
                "summary": {"title": "Pot", "currency": "KRW", "start_price": 1, "duration_ms": 9, "buy_now": null},
            }],
        });
        let show: Show = serde_json::from_value(stored.clone()).unwrap();
        assert_eq!(json!(show), stored);
    }
}
