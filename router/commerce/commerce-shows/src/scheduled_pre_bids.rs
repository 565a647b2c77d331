//! The pre-bidders of a scheduled auction, and their notices if it drops a pre-bid or is cancelled before it opens.
//!
//! The auction does both without an event that names the bidders, so its partition has an index of them. A review
//! compares the two, as `pre_bids` does for a show's lot.

use auction::{AuctionId, AuctionView, Id, Outcome, Phase};
use commerce_core::{
    context::Context,
    inbox::{self, Activity, ActivityKind},
    jobs::{self, Job, JobAttempt, JobOutcome, RunJob},
    ports::Consistency,
    records::{Erasure, Export, Page, RecordKind, Retention, Stored},
    registry::Registry,
};
use commerce_types::error::Result;
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};

/// Bidders whose records are changed concurrently.
pub(super) const BATCH_SIZE: usize = 32;

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<ScheduledPreBidder>().job::<ReviewScheduledPreBids>();
}

/// In the auction's partition, named after the bidder.
#[derive(Clone, Serialize, Deserialize)]
struct ScheduledPreBidder {
    placed_at_ms: u64,
}

impl RecordKind for ScheduledPreBidder {
    const KIND: &'static str = "scheduled_pre_bidder";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("an index of the pre-bids");
    const ERASURE: Erasure = Erasure::Keep("only an anonymous id, like a bid");
    const RETENTION: Retention = Retention::Until("the pre-bid is withdrawn or discarded, or the auction closes");
}

/// Indexes a pre-bid that the auction has accepted.
pub(super) async fn add(cx: &Context, bidder: &Id, auction: &AuctionId) -> Result<()> {
    if !cx.has_release_formats() {
        return Ok(());
    }
    let placed_at_ms = cx.now_ms();
    cx.records
        .put(auction, bidder.as_str(), &ScheduledPreBidder { placed_at_ms })
        .await
}

/// Forgets a pre-bid that its bidder is about to withdraw, so that it gets no notice.
pub(super) async fn remove(cx: &Context, bidder: &Id, auction: &AuctionId) -> Result<()> {
    match cx.records.get::<ScheduledPreBidder>(auction, bidder.as_str()).await? {
        Some(entry) => cx.records.delete_unchanged(&entry).await.map(drop),
        None => Ok(()),
    }
}

/// Schedules a review if the auction has indexed pre-bidders, and returns whether it has.
pub(super) async fn schedule_review(cx: &Context, auction: &AuctionId, delay_ms: u64) -> Result<bool> {
    if cx.records.count::<ScheduledPreBidder>(auction).await? == 0 {
        return Ok(false);
    }
    let job = ReviewScheduledPreBids {
        is_fallback: delay_ms > 0,
    };
    let write = jobs::scheduling_write(&job, cx.now_ms() + delay_ms)?;
    cx.records.commit(auction, vec![write]).await
}

/// Whether an auction was cancelled before it opened. Its only event is then the close.
pub(super) fn is_called_off(view: &AuctionView) -> bool {
    view.phase == Phase::Closed(Outcome::Cancelled) && view.seq == 1
}

/// What to tell a bidder whose pre-bid the auction no longer lists. Read the auction after that list.
pub(super) fn notice_kind(cx: &Context, view: Option<&AuctionView>) -> Option<ActivityKind> {
    match view {
        Some(view) if is_called_off(view) && cx.has_release_formats() => Some(ActivityKind::LotCanceled),
        // The pre-bids became bids, whose result `inbox::results` announces.
        Some(view) if view.seq > 1 && matches!(view.phase, Phase::Closed(_)) => None,
        _ => Some(ActivityKind::PreBidDiscarded),
    }
}

/// In the auction's partition. An auction has at most `PRE_BIDS_MAX` pre-bids, which bounds its work.
#[derive(Serialize, Deserialize)]
struct ReviewScheduledPreBids {
    /// A fallback has its own key, so that an earlier review does not replace it.
    is_fallback: bool,
}

impl Job for ReviewScheduledPreBids {
    const TYPE: &'static str = "pre_bids.review_scheduled";

    fn queue(&self) -> String {
        "indexes".into()
    }

    fn key(&self) -> String {
        u8::from(self.is_fallback).to_string()
    }
}

#[erased::boxed]
impl RunJob for ReviewScheduledPreBids {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let (auction, cluster) = (attempt.partition, &cx.ports.cluster);
        // In this order, so that neither a new pre-bid nor one that a close has cleared seems discarded.
        let mut entries: Vec<Stored<ScheduledPreBidder>> = cx.records.list(auction, Page::first(usize::MAX)).await?;
        let bidders = cluster.pre_bidders(auction).await?;
        let view = cluster.auction(auction, Consistency::Linearizable).await?;
        let news = view.as_ref().zip(notice_kind(cx, view.as_ref()));
        let is_gone = |name: &str| bidders.iter().all(|bidder| bidder.as_str() != name);
        // After a cancellation that came between those reads, the next review notifies the rest.
        if view.as_ref().is_some_and(|view| view.seq == 0 || is_called_off(view)) {
            entries.retain(|entry| is_gone(&entry.name));
        }
        let mut result = Ok(());
        for batch in entries.chunks(BATCH_SIZE) {
            let mut removals = Vec::new();
            for entry in batch {
                removals.push(unindex(cx, entry, news.filter(|_| is_gone(&entry.name))));
            }
            // One bidder's unavailable shard must not delay the others' notices.
            result = result.and(join_all(removals).await.into_iter().collect::<Result<()>>());
        }
        result.map(|()| JobOutcome::Done)
    }
}

async fn unindex(
    cx: &Context,
    entry: &Stored<ScheduledPreBidder>,
    news: Option<(&AuctionView, ActivityKind)>,
) -> Result<()> {
    if let Some(((view, kind), bidder)) = news.zip(Id::parse(&entry.name)) {
        let occasion = format!("{}.{}", view.id, entry.value.placed_at_ms);
        let notice = Activity {
            room: Some(view.id.clone()),
            ..Activity::new(kind, occasion, cx.now_ms()).titled(&view.definition.title)
        };
        inbox::deliver(cx, &bidder, notice).await?;
    }
    // After a conflict, the entry stands for a newer pre-bid.
    cx.records.delete_unchanged(entry).await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn stored_formats_do_not_change() {
        assert_eq!(
            json!(ScheduledPreBidder { placed_at_ms: 1 }),
            json!({"placed_at_ms": 1})
        );
        let job = ReviewScheduledPreBids { is_fallback: true };
        assert_eq!(json!(job), json!({"is_fallback": true}));
    }
}
