//! The jobs that the shards' own state machines write. Each reads the current state and passes it to the features.

use auction::{AuctionId, AuctionView, Id, Phase};
use commerce_core::{
    bidders::card_links,
    close_time::closed_ms,
    context::{Context, Operation, Transaction},
    inbox::results,
    jobs::{Job, JobAttempt, JobOutcome, JobVersion, RunJob, can_share_commit},
    ports::Consistency,
    registry::Registry,
    webhooks::{self, WebhookEvent},
};
use commerce_orders::{handover::hand_over_view, terms};
use commerce_shows as shows;
use commerce_types::{
    error::Result,
    ids::{RoomId, is_rehearsal},
};
use marketplace::outbox::{AUCTION_CLOSED, AUCTION_OPENED, AUCTION_QUEUE, job_name};
use serde::{Deserialize, Serialize};

pub(crate) fn register(registry: &mut Registry) {
    registry.job::<AuctionOpened>().job::<AuctionClosed>();
    registry.operation::<PublishWebhook>();
}

/// Reads an auction, unless it is a show's stage.
async fn read_auction(cx: &Context, id: &Id) -> Result<Option<AuctionView>> {
    let RoomId::Auction(auction) = RoomId::of(id) else {
        return Ok(None);
    };
    cx.ports.cluster.auction(&auction, Consistency::Linearizable).await
}

/// Schedules the deliveries of an auction's event. A repeat delivers it again under the same id.
#[derive(Serialize, Deserialize)]
struct PublishWebhook {
    auction: AuctionId,
    event: WebhookEvent,
}

#[erased::boxed]
impl Operation for PublishWebhook {
    const NAME: &'static str = "webhook.publish";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.auction
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        webhooks::publish(tx, &self.event)
    }
}

async fn publish(cx: &Context, auction: &AuctionId, event: WebhookEvent) -> Result<()> {
    if cx.ports.webhooks.endpoints().is_empty() || is_rehearsal(auction) {
        return Ok(());
    }
    let auction = auction.clone();
    cx.call(&PublishWebhook { auction, event }).await
}

async fn announce_start(cx: &Context, view: &AuctionView) -> Result<()> {
    let Some(opened_ms) = terms::opened_ms(cx, view).await? else {
        return Ok(());
    };
    let occurrence = format!("{} {opened_ms}", view.id);
    let data = webhooks::auction_started_data(view);
    let event = WebhookEvent::new("auction.started", &occurrence, &data, opened_ms);
    publish(cx, &view.id, event).await
}

async fn announce_close(cx: &Context, view: &AuctionView) -> Result<()> {
    let Phase::Closed(outcome) = view.phase else {
        return Ok(());
    };
    let data = webhooks::auction_closed_data(view, outcome);
    let occurrence = format!("{} {}", view.id, hex::encode(view.hash));
    publish(
        cx,
        &view.id,
        WebhookEvent::new("auction.closed", &occurrence, &data, cx.now_ms()),
    )
    .await
}

/// Notifies the bidders who did not win. The winner's notice comes with the order.
async fn notify_losers(cx: &Context, view: &AuctionView) -> Result<()> {
    shows::pre_bids::after_close(cx, view).await?;
    let Some(kind) = results::kind_of(cx, view) else {
        return Ok(());
    };
    let closed_ms = Some(closed_ms(cx, view).await?).filter(|at_ms| *at_ms > 0);
    results::announce(cx, view, kind, closed_ms.unwrap_or_else(|| cx.now_ms())).await
}

/// Notifies the bidders whose pre-bid a ban has dropped. A show's ban reaches its lot only at the start.
async fn notify_banned(cx: &Context, view: &AuctionView) -> Result<()> {
    if view.seq == 0 || view.bidders.is_empty() {
        return Ok(());
    }
    shows::pre_bids::request_review(cx, &view.id).await
}

/// Does the work of an opening that has no webhook. The terms come last, so that their commit can delete the job.
async fn open_on_seller_shard(cx: &Context, view: &AuctionView) -> Result<()> {
    let job = JobVersion::read(cx, &view.id, &job_name(AUCTION_QUEUE, AUCTION_OPENED, "")).await?;
    let (banned, observed, notified) = tokio::join!(
        card_links::ban_from_auction(cx, &view.definition.seller, &view.id),
        shows::observe_lot(cx, view),
        notify_banned(cx, view)
    );
    let result = banned.and(observed).and(notified);
    terms::freeze(cx, view, job.filter(|_| result.is_ok())).await?;
    result
}

#[derive(Serialize, Deserialize)]
struct AuctionOpened {}

impl Job for AuctionOpened {
    const TYPE: &'static str = AUCTION_OPENED;

    fn queue(&self) -> String {
        AUCTION_QUEUE.into()
    }
}

#[erased::boxed]
impl RunJob for AuctionOpened {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let view = read_auction(cx, attempt.partition).await?;
        // A restore can turn it back into a draft.
        if let Some(view) = view.filter(|view| !view.is_private()) {
            if can_share_commit(cx, &view.id, &view.definition.seller) && cx.ports.webhooks.endpoints().is_empty() {
                return open_on_seller_shard(cx, &view).await.map(|()| JobOutcome::Done);
            }
            // Not `try_join`: one part's unavailable shard must not cancel the others.
            let (banned, observed, frozen, announced, notified) = tokio::join!(
                card_links::ban_from_auction(cx, &view.definition.seller, &view.id),
                shows::observe_lot(cx, &view),
                terms::of_lot(cx, &view),
                announce_start(cx, &view),
                notify_banned(cx, &view)
            );
            banned.and(observed).and(frozen).and(announced).and(notified)?;
        }
        Ok(JobOutcome::Done)
    }
}

#[derive(Serialize, Deserialize)]
struct AuctionClosed {}

impl Job for AuctionClosed {
    const TYPE: &'static str = AUCTION_CLOSED;

    fn queue(&self) -> String {
        AUCTION_QUEUE.into()
    }
}

#[erased::boxed]
impl RunJob for AuctionClosed {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let Some(view) = read_auction(cx, attempt.partition).await? else {
            return Ok(JobOutcome::Done);
        };
        let (observed, handed_over, notified) = tokio::join!(
            shows::observe_lot(cx, &view),
            hand_over_view(cx, &view),
            notify_losers(cx, &view)
        );
        observed.and(handed_over).and(notified)?;
        // A receiver that reads the order on this event finds it without a handover of its own.
        if !view.is_private() {
            announce_close(cx, &view).await?;
        }
        Ok(JobOutcome::Done)
    }
}
