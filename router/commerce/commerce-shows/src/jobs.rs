//! The two jobs of an active show. Its shard schedules both when its record changes, and the step also when its stage's
//! stream or bans do. They have separate queues, so that the home page's shard cannot delay a lot.

use super::{
    listings,
    model::Show,
    reminders, schedule,
    steps::{finish, reconcile},
    store::{find, modify, retire},
};
use crate::announcements;
use api::LotStatus;
use auction::Id;
use commerce_core::{
    context::Context,
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    registry::Registry,
};
use commerce_types::{
    error::{Error, Result},
    ids::{ShowId, is_registered},
};
use marketplace::{
    account::AccountOp,
    outbox::{SHOW_PUBLISH, SHOW_PUBLISH_QUEUE, SHOW_STEP, SHOW_STEP_QUEUE},
};
use serde::{Deserialize, Serialize};

/// When a show that is not idle is checked again. A restore can lose its running lot without a close.
const RECHECK_MS: u64 = 3_600_000;

pub(super) fn register(registry: &mut Registry) {
    registry.job::<StepShow>().job::<PublishShow>();
}

async fn show_in(cx: &Context, partition: &Id) -> Result<Option<Show>> {
    let Some(id) = ShowId::parse(partition) else {
        return Ok(None);
    };
    Ok(find(cx, &id).await?.map(|stored| stored.value))
}

/// Completes interrupted requests, follows the stage, and ends an abandoned show. Returns when to run again, or `None`
/// once the show has ended and its last lot and its stage are closed.
async fn step(cx: &Context, show: Show) -> Result<Option<u64>> {
    let lot_is_stuck = |state: &str| Error::Unavailable(format!("the show's lot has not {state}"));
    if show.ended_at_ms.is_some() {
        let is_finished = finish(cx, show).await?.running().is_none();
        return is_finished.then_some(None).ok_or_else(|| lot_is_stuck("closed"));
    }
    let (show, now_ms) = (reconcile(cx, show).await?, cx.now_ms());
    if show.first_with(LotStatus::Starting).is_some() {
        return Err(lot_is_stuck("opened"));
    }
    if show.is_abandoned(now_ms) {
        let end = |show: &mut Show| {
            if show.is_abandoned(now_ms) {
                show.end(now_ms);
            }
        };
        modify(cx, &show.id, end).await?;
    }
    Ok(Some(show.abandoned_at_ms().unwrap_or(now_ms + RECHECK_MS)))
}

/// Lists the show, announces it once it is live, sends the reminders that are due, and ends it if its seller is banned.
/// Returns when its listing expires, or when `schedule` has work, if that is sooner.
async fn publish(cx: &Context, show: &Show) -> Result<Option<u64>> {
    if show.id.is_rehearsal() {
        return end_if_banned(cx, show).await.map(|()| None);
    }
    // Not `try_join`: one part's unavailable shard must not cancel the others.
    let (listed, announced, reminded, scheduled, checked) = tokio::join!(
        listings::refresh(cx, show),
        announce(cx, show),
        Box::pin(reminders::schedule_due(cx, show)),
        schedule::publish(cx, show),
        end_if_banned(cx, show)
    );
    announced.and(reminded).and(checked)?;
    Ok(listed?.into_iter().chain(scheduled?).min())
}

async fn announce(cx: &Context, show: &Show) -> Result<()> {
    let Some(at_ms) = show
        .live_at_ms
        .filter(|_| !show.is_announced && show.ended_at_ms.is_none())
    else {
        return Ok(());
    };
    let announcement = announcements::Announce {
        seller: show.seller.clone(),
        show: show.id.clone(),
        title: show.details.title.clone(),
        at_ms,
    };
    cx.call(&announcement).await?;
    modify(cx, &show.id, |show| show.is_announced = true).await.map(drop)
}

/// A ban ends the shows that exist at that time. This covers a show that was being created, and the bans of
/// releases before 0.3.0.
async fn end_if_banned(cx: &Context, show: &Show) -> Result<()> {
    if show.ended_at_ms.is_some() || !is_registered(&show.seller) {
        return Ok(());
    }
    let account = cx.ports.cluster.account(&show.seller, AccountOp::Read).await?;
    if account.is_ok_and(|account| account.ban_reason.is_some()) {
        let now_ms = cx.now_ms();
        modify(cx, &show.id, |show| show.end(now_ms)).await?;
    }
    Ok(())
}

#[derive(Serialize, Deserialize)]
struct StepShow {}

impl Job for StepShow {
    const TYPE: &'static str = SHOW_STEP;

    fn queue(&self) -> String {
        SHOW_STEP_QUEUE.into()
    }
}

#[erased::boxed]
impl RunJob for StepShow {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let Some(show) = show_in(cx, attempt.partition).await? else {
            return Ok(JobOutcome::Done);
        };
        let id = show.id.clone();
        match step(cx, show).await? {
            Some(due_ms) => Ok(JobOutcome::RunAt(due_ms)),
            None => retire(cx, &id).await.map(|()| JobOutcome::Done),
        }
    }
}

#[derive(Serialize, Deserialize)]
struct PublishShow {}

impl Job for PublishShow {
    const TYPE: &'static str = SHOW_PUBLISH;

    fn queue(&self) -> String {
        SHOW_PUBLISH_QUEUE.into()
    }
}

#[erased::boxed]
impl RunJob for PublishShow {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let Some(show) = show_in(cx, attempt.partition).await? else {
            return Ok(JobOutcome::Done);
        };
        Ok(publish(cx, &show).await?.map_or(JobOutcome::Done, JobOutcome::RunAt))
    }
}
