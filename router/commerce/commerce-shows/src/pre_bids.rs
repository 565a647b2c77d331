//! The indexes of pre-bids, and the notice to a bidder whose pre-bid was discarded.
//!
//! The auction has the truth, and discards pre-bids without an event. A *review* compares its pre-bidders with the
//! show's `LotPreBidders`, and notifies those who are gone without having withdrawn. Every change of that record
//! schedules another review, so concurrent reviews converge. The indexes hold no amounts.

use super::{
    claims::{discard_after_removal, show_of},
    model::Lot,
    scheduled_pre_bids::{self, BATCH_SIZE, is_called_off, notice_kind},
    store::{SweepPreBids, find},
};
use auction::{Action, Actor, AuctionId, AuctionView, Command, Id, Outcome, Phase, Rights};
use commerce_core::{
    bidders::reviews,
    context::{Context, Operation, Transaction},
    inbox::{self, Activity},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    ports::Consistency,
    records::{Erasure, Export, Page, RecordKind, Retention, contention},
    registry::Registry,
};
use commerce_types::{error::Result, ids::ShowId};
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The delay of the review that covers a crash during a request. It must exceed the time that a command can be in flight.
const FALLBACK_DELAY_MS: u64 = 60_000;
/// The scheduled auctions that a bidder's index remembers.
const MAX_SCHEDULED: usize = 500;

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<PlacedPreBid>().kind::<LotPreBidders>();
    registry.kind::<ScheduledPreBids>().kind::<PreBidWithdrawal>();
    registry.operation::<UpdatePreBidders>();
    registry.job::<ReviewPreBids>().job::<SweepPreBids>();
}

/// In the bidder's partition, named after the lot. The pre-bid may no longer stand.
#[derive(Clone, Serialize, Deserialize)]
pub struct PlacedPreBid {
    /// The lot's show.
    pub show: ShowId,
    /// The lot's title as the bidder knew it.
    title: String,
    placed_at_ms: u64,
    /// The bidder has asked to withdraw it, and needs no notice.
    is_withdrawn: bool,
}

impl PlacedPreBid {
    fn new(show: &ShowId, title: &str, now_ms: u64) -> PlacedPreBid {
        PlacedPreBid {
            show: show.clone(),
            title: title.into(),
            placed_at_ms: now_ms,
            is_withdrawn: false,
        }
    }
}

impl RecordKind for PlacedPreBid {
    const KIND: &'static str = "placed_pre_bid";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("an index of the pre-bids");
    const ERASURE: Erasure = Erasure::Delete;
    const RETENTION: Retention = Retention::Until("the pre-bid is withdrawn or discarded, or its show ends");
}

/// In the show's partition, named after the lot.
#[derive(Default, Serialize, Deserialize)]
struct LotPreBidders {
    bidders: BTreeSet<Id>,
}

impl RecordKind for LotPreBidders {
    const KIND: &'static str = "lot_pre_bidders";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("an index of the pre-bids");
    const ERASURE: Erasure = Erasure::Keep("only anonymous ids, like bids");
    const RETENTION: Retention = Retention::Until("the lot has no pre-bids, or its show ends");
}

/// In the bidder's partition: the auctions outside shows on which they last placed a pre-bid, oldest first.
#[derive(Default, Serialize, Deserialize)]
struct ScheduledPreBids {
    auctions: Vec<AuctionId>,
}

impl RecordKind for ScheduledPreBids {
    const KIND: &'static str = "scheduled_pre_bids";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("an index of the pre-bids");
    const ERASURE: Erasure = Erasure::Delete;
    const RETENTION: Retention = Retention::UntilDeleted;
}

/// In the auction's partition, named after the bidder. `raft_store::recovery::revocations` reads it.
#[derive(Clone, Serialize, Deserialize)]
struct PreBidWithdrawal {
    at_ms: u64,
}

impl RecordKind for PreBidWithdrawal {
    const KIND: &'static str = "pre_bid_withdrawal";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("only a time, for restores");
    const ERASURE: Erasure = Erasure::Keep("a restore must not bring back an erased account's pre-bid");
    const RETENTION: Retention = Retention::Permanent;
}

/// Records that a pre-bid has been withdrawn or lowered, so that a restore to an earlier time drops it.
#[erased::boxed]
pub async fn record_withdrawal(cx: &Context, bidder: &Id, auction: &AuctionId) -> Result<()> {
    let withdrawal = PreBidWithdrawal { at_ms: cx.now_ms() };
    cx.records.put(auction, bidder.as_str(), &withdrawal).await
}

/// Indexes a pre-bid that a scheduled auction has accepted.
#[erased::boxed]
pub async fn index_scheduled(cx: &Context, bidder: &Id, auction: &AuctionId) -> Result<()> {
    let add = |index: Option<ScheduledPreBids>| {
        let ScheduledPreBids { mut auctions } = index.unwrap_or_default();
        auctions.retain(|other| other != auction);
        auctions.push(auction.clone());
        auctions.drain(..auctions.len().saturating_sub(MAX_SCHEDULED));
        Ok(ScheduledPreBids { auctions })
    };
    cx.records.update(bidder, "", add).await?;
    scheduled_pre_bids::add(cx, bidder, auction).await
}

/// The auctions in a bidder's indexes. Their pre-bids may no longer stand.
#[erased::boxed]
pub async fn indexed_auctions(cx: &Context, bidder: &Id) -> Result<BTreeSet<AuctionId>> {
    let lots = cx.records.list::<PlacedPreBid>(bidder, Page::first(usize::MAX)).await?;
    let scheduled = cx.records.get::<ScheduledPreBids>(bidder, "").await?;
    let scheduled = scheduled.into_iter().flat_map(|stored| stored.value.auctions);
    Ok(lots
        .iter()
        .filter_map(|lot| Id::parse(&lot.name))
        .chain(scheduled)
        .collect())
}

/// Discards the pre-bids of an auction that has not opened.
#[erased::boxed]
pub async fn discard(cx: &Context, auction: &AuctionId) -> Result<()> {
    let view = cx.ports.cluster.auction(auction, Consistency::Leader).await?;
    if !view.is_some_and(|view| matches!(view.phase, Phase::Draft | Phase::Scheduled)) {
        return Ok(());
    }
    // Not `DiscardPreBids`, which a scheduled auction rejects.
    let bidders = cx.ports.cluster.pre_bidders(auction).await?;
    discard_of(cx, auction, &bidders).await
}

/// Discards these bidders' pre-bids, and notifies them.
#[erased::boxed]
pub async fn discard_of(cx: &Context, auction: &AuctionId, bidders: &[Id]) -> Result<()> {
    if bidders.is_empty() {
        return Ok(());
    }
    let index = before_change(cx, auction).await?;
    for batch in bidders.chunks(BATCH_SIZE) {
        let mut withdrawals = Vec::new();
        for bidder in batch {
            withdrawals.push(withdraw(cx, bidder, auction));
        }
        join_all(withdrawals).await.into_iter().collect::<Result<()>>()?;
    }
    if let Some(index) = index {
        after_change(cx, &index, auction).await;
    }
    Ok(())
}

/// Withdraws a pre-bid on its bidder's behalf.
#[erased::boxed]
pub async fn withdraw(cx: &Context, bidder: &Id, auction: &AuctionId) -> Result<()> {
    let command = Command {
        auction: auction.clone(),
        actor: Actor {
            id: bidder.clone(),
            rights: Rights::default(),
        },
        id: None,
        first_sent: None,
        action: Action::WithdrawPreBid,
    };
    // A rejection means that there is no pre-bid, or that it has become a bid.
    cx.ports.cluster.submit(command).await.map(drop)
}

/// The number of pre-bids by lot. It can include lots that no longer wait.
#[erased::boxed]
pub async fn counts(cx: &Context, show: &ShowId) -> Result<BTreeMap<AuctionId, usize>> {
    let all = Page::first(usize::MAX);
    let lots = cx.records.list::<LotPreBidders>(show.as_id(), all).await?.into_iter();
    let counts = lots.filter_map(|lot| Some((Id::parse(&lot.name)?, lot.value.bidders.len())));
    Ok(counts.collect())
}

/// Indexes a pre-bid that the lot has accepted.
#[erased::boxed]
pub async fn after_placing(cx: &Context, bidder: &Id, show: &ShowId, lot: &AuctionId, title: &str) -> Result<()> {
    let placed = PlacedPreBid::new(show, title, cx.now_ms());
    cx.records.put(bidder, lot.as_str(), &placed).await?;
    let mut update = UpdatePreBidders::review(show, lot, 0);
    update.added.push(bidder.clone());
    cx.call(&update).await
}

/// The index of an auction's pre-bidders.
pub enum PreBidIndex {
    /// That of the lot's show.
    Show(ShowId),
    /// The scheduled auction's own.
    Auction,
}

/// Marks a pre-bid that is about to be withdrawn. If this returns an index, call [`after_change`] afterwards.
#[erased::boxed]
pub async fn before_withdrawal(cx: &Context, bidder: &Id, lot: &AuctionId) -> Result<Option<PreBidIndex>> {
    scheduled_pre_bids::remove(cx, bidder, lot).await?;
    let Some(mut placed) = cx.records.get::<PlacedPreBid>(bidder, lot.as_str()).await? else {
        return Ok(None);
    };
    placed.value.is_withdrawn = true;
    // After a conflict, the record is gone or stands for a newer pre-bid.
    cx.records
        .put_if(bidder, &placed.name, &placed.value, placed.version)
        .await?;
    let show = placed.value.show;
    cx.call(&UpdatePreBidders::review(&show, lot, FALLBACK_DELAY_MS))
        .await?;
    Ok(Some(PreBidIndex::Show(show)))
}

/// Indexes a lot's pre-bids before a command that can discard them. If this returns an index, call
/// [`after_change`] afterwards.
#[erased::boxed]
pub async fn before_change(cx: &Context, lot: &AuctionId) -> Result<Option<PreBidIndex>> {
    let Some(show) = show_of(cx, lot).await? else {
        let has_bidders = scheduled_pre_bids::schedule_review(cx, lot, FALLBACK_DELAY_MS).await?;
        return Ok(has_bidders.then_some(PreBidIndex::Auction));
    };
    if !show.lot(lot).is_some_and(Lot::is_waiting) {
        return Ok(None);
    }
    if review(cx, &show.id, lot).await? > 0 {
        cx.call(&UpdatePreBidders::review(&show.id, lot, FALLBACK_DELAY_MS))
            .await?;
    }
    Ok(Some(PreBidIndex::Show(show.id)))
}

/// Schedules a review. A failure only delays it until the fallback.
#[erased::boxed]
pub async fn after_change(cx: &Context, index: &PreBidIndex, lot: &AuctionId) {
    let scheduled = match index {
        PreBidIndex::Show(show) => cx.call(&UpdatePreBidders::review(show, lot, 0)).await,
        PreBidIndex::Auction => scheduled_pre_bids::schedule_review(cx, lot, 0).await.map(drop),
    };
    if let Err(error) = scheduled {
        tracing::debug!(%lot, %error, "failed to schedule a review of pre-bids");
    }
}

/// Schedules a review of an auction's pre-bids, which notifies the bidders whose pre-bid is gone.
#[erased::boxed]
pub async fn request_review(cx: &Context, auction: &AuctionId) -> Result<()> {
    match show_of(cx, auction).await? {
        Some(show) => cx.call(&UpdatePreBidders::review(&show.id, auction, 0)).await,
        None => scheduled_pre_bids::schedule_review(cx, auction, 0).await.map(drop),
    }
}

/// Schedules a review of a bidder's pre-bids, which a ban may have dropped. After a failure, each lot's opening does.
#[erased::boxed]
pub async fn after_ban(cx: &Context, bidder: &Id) {
    let scheduled = match indexed_auctions(cx, bidder).await {
        Ok(auctions) if auctions.is_empty() => Ok(()),
        Ok(_) => reviews::request(cx, bidder).await,
        Err(error) => Err(error),
    };
    if let Err(error) = scheduled {
        tracing::debug!(%bidder, %error, "failed to schedule a review of pre-bids");
    }
}

/// Notifies the pre-bidders of an auction that was cancelled before it opened, and empties a scheduled one's index.
#[erased::boxed]
pub async fn after_close(cx: &Context, view: &AuctionView) -> Result<()> {
    // Any other close reveals its proxy bids, among which its pre-bids would be.
    if view.phase != Phase::Closed(Outcome::Cancelled) && view.proxy_bids.is_empty() {
        return Ok(());
    }
    scheduled_pre_bids::schedule_review(cx, &view.id, 0).await?;
    if is_called_off(view)
        && let Some(show) = show_of(cx, &view.id).await?
    {
        cx.call(&UpdatePreBidders::review(&show.id, &view.id, 0)).await?;
    }
    Ok(())
}

/// Makes the indexes agree with the lot, and returns the number of pre-bids that wait for it.
async fn review(cx: &Context, id: &ShowId, auction: &AuctionId) -> Result<usize> {
    // Read before the auction, so that a bidder who is added meanwhile does not seem to be gone.
    let indexed = cx.records.get::<LotPreBidders>(id.as_id(), auction.as_str()).await?;
    let indexed = indexed.map(|stored| stored.value.bidders).unwrap_or_default();
    let show = find(cx, id).await?;
    let lot = show.as_ref().and_then(|show| show.value.lot(auction));
    let (mut update, mut waiting) = (UpdatePreBidders::review(id, auction, 0), BTreeSet::new());
    match lot {
        Some(lot) if lot.is_waiting() => {
            waiting.extend(cx.ports.cluster.pre_bidders(auction).await?);
            update.added.extend(waiting.difference(&indexed).cloned());
            let placed = PlacedPreBid::new(id, &lot.summary.title, cx.now_ms());
            for bidder in &update.added {
                cx.records.put_if(bidder, auction.as_str(), &placed, 0).await?;
            }
        }
        None if !indexed.is_empty() => discard_after_removal(cx, id, auction).await?,
        _ => {}
    }
    update.removed.extend(indexed.difference(&waiting).cloned());
    let mut result = Ok(());
    for batch in update.removed.chunks(BATCH_SIZE) {
        let mut removals = Vec::new();
        for bidder in batch {
            removals.push(unindex(cx, id, auction, bidder));
        }
        // One bidder's unavailable shard must not delay the others' notices.
        result = result.and(join_all(removals).await.into_iter().collect::<Result<()>>());
    }
    result?;
    if !update.added.is_empty() || !update.removed.is_empty() {
        cx.call(&update).await?;
    }
    Ok(waiting.len())
}

/// Deletes a bidder's record, after a notice if the pre-bid has ended before its lot opened.
async fn unindex(cx: &Context, show: &ShowId, lot: &AuctionId, bidder: &Id) -> Result<()> {
    let placed = cx.records.get::<PlacedPreBid>(bidder, lot.as_str()).await?;
    let Some(placed) = placed.filter(|placed| placed.value.show == *show) else {
        return Ok(());
    };
    let is_silent = placed.value.is_withdrawn || show.is_rehearsal();
    // The auction is read again, because the record may be that of a pre-bid placed since the review read it.
    if !is_silent && !cx.ports.cluster.pre_bidders(lot).await?.contains(bidder) {
        let view = cx.ports.cluster.auction(lot, Consistency::Linearizable).await?;
        if let Some(kind) = notice_kind(cx, view.as_ref()) {
            let key = format!("{lot}.{}", placed.value.placed_at_ms);
            let notice = Activity::new(kind, key, cx.now_ms());
            let notice = notice.titled(&placed.value.title).in_show(show.as_id(), lot);
            inbox::deliver(cx, bidder, notice).await?;
        }
    }
    let is_deleted = cx.records.delete_unchanged(&placed).await?;
    is_deleted.then_some(()).ok_or_else(contention)
}

/// Changes a lot's indexed pre-bidders, and schedules a review.
#[derive(Serialize, Deserialize)]
struct UpdatePreBidders {
    show: ShowId,
    lot: AuctionId,
    added: Vec<Id>,
    removed: Vec<Id>,
    delay_ms: u64,
}

impl UpdatePreBidders {
    fn review(show: &ShowId, lot: &AuctionId, delay_ms: u64) -> UpdatePreBidders {
        UpdatePreBidders {
            show: show.clone(),
            lot: lot.clone(),
            added: Vec::new(),
            removed: Vec::new(),
            delay_ms,
        }
    }
}

#[erased::boxed]
impl Operation for UpdatePreBidders {
    const NAME: &'static str = "pre_bids.update";
    type Output = ();

    fn partition(&self) -> &Id {
        self.show.as_id()
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let name = self.lot.as_str();
        let mut index = tx.get::<LotPreBidders>(name).await?.unwrap_or_default();
        index.bidders.extend(self.added.iter().cloned());
        if index.bidders.is_empty() {
            return Ok(());
        }
        index.bidders.retain(|bidder| !self.removed.contains(bidder));
        match index.bidders.is_empty() {
            true => tx.delete::<LotPreBidders>(name).await?,
            false => tx.put(name, &index).await?,
        }
        let (lot, is_fallback) = (self.lot.clone(), self.delay_ms > 0);
        let due_ms = tx.now_ms() + self.delay_ms;
        tx.schedule_at(&ReviewPreBids { lot, is_fallback }, due_ms)
    }
}

/// In the show's partition: reviews one lot.
#[derive(Serialize, Deserialize)]
struct ReviewPreBids {
    lot: AuctionId,
    /// A fallback has its own key, so that an earlier review does not replace it.
    is_fallback: bool,
}

impl Job for ReviewPreBids {
    const TYPE: &'static str = "pre_bids.review";

    fn queue(&self) -> String {
        SweepPreBids::QUEUE.into()
    }

    fn key(&self) -> String {
        format!("{}.{}", self.lot, u8::from(self.is_fallback))
    }
}

#[erased::boxed]
impl RunJob for ReviewPreBids {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        if let Some(show) = ShowId::parse(attempt.partition) {
            review(cx, &show, &self.lot).await?;
        }
        Ok(JobOutcome::Done)
    }
}

impl Job for SweepPreBids {
    const TYPE: &'static str = SweepPreBids::NAME;

    fn queue(&self) -> String {
        SweepPreBids::QUEUE.into()
    }
}

#[erased::boxed]
impl RunJob for SweepPreBids {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let Some(id) = ShowId::parse(attempt.partition) else {
            return Ok(JobOutcome::Done);
        };
        let (show, counts) = tokio::try_join!(find(cx, &id), counts(cx, &id))?;
        for auction in counts.keys() {
            let lot = show.as_ref().and_then(|show| show.value.lot(auction));
            if !lot.is_some_and(Lot::is_waiting) {
                cx.call(&UpdatePreBidders::review(&id, auction, 0)).await?;
            }
        }
        Ok(JobOutcome::Done)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde::de::DeserializeOwned;

    #[track_caller]
    fn assert_format<T: Serialize + DeserializeOwned>(json: &str) {
        let value: T = serde_json::from_str(json).unwrap();
        assert_eq!(serde_json::to_string(&value).unwrap(), json);
    }

    #[test]
    fn stored_formats_do_not_change() {
        let placed = r#"{"show":"show-012345678944ph","title":"t","placed_at_ms":1,"is_withdrawn":false}"#;
        assert_format::<PlacedPreBid>(placed);
        assert_format::<LotPreBidders>(r#"{"bidders":["ann"]}"#);
        assert_format::<ScheduledPreBids>(r#"{"auctions":["tea"]}"#);
        assert_format::<PreBidWithdrawal>(r#"{"at_ms":1}"#);
        assert_format::<ReviewPreBids>(r#"{"lot":"tea","is_fallback":true}"#);
    }
}
