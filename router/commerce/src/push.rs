//! The job that pushes an entry of an inbox, at least once, unless it is no longer news.

use commerce_core::{
    context::Context,
    inbox::{self, Activity, ActivityKind, Channel, InboxEntry, contact::Contact, push},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    registry::Registry,
};
use commerce_orders::{model::Order, records::sortable};
use commerce_types::error::Result;
use serde::{Deserialize, Serialize};

/// An older entry has waited out an outage, or has come from a guest whom the account has just claimed.
const MAX_AGE_MS: u64 = 86_400_000;

pub(crate) fn register(registry: &mut Registry) {
    registry.job::<PushEntry>();
}

#[derive(Serialize, Deserialize)]
#[serde(transparent)]
struct PushEntry(push::PushEntry);

impl Job for PushEntry {
    const TYPE: &'static str = push::PushEntry::TYPE;

    fn queue(&self) -> String {
        self.0.queue()
    }

    fn key(&self) -> String {
        self.0.key()
    }
}

#[erased::boxed]
impl RunJob for PushEntry {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let user = attempt.partition;
        let Some(stored) = cx.records.get::<InboxEntry>(user, &self.0.id).await? else {
            return Ok(JobOutcome::Done);
        };
        let InboxEntry { activity, is_read, .. } = stored.value;
        // An entry whose topic is off in the app arrives as read.
        let was_seen = is_read
            && Contact::of(cx, user)
                .await?
                .preferences
                .allows(&activity, Channel::Inbox);
        if !was_seen
            && cx.now_ms() < activity.at_ms + MAX_AGE_MS
            && !inbox::is_too_late(cx, &activity).await?
            && let Some(mut activity) = with_current_order(cx, activity).await?
        {
            inbox::name_seller(cx, &mut activity).await;
            push::send(cx, user, &activity).await?;
        }
        Ok(JobOutcome::Done)
    }
}

/// Gives an offer its price without shipping. `None` for a step that the delivery has overtaken.
async fn with_current_order(cx: &Context, mut activity: Activity) -> Result<Option<Activity>> {
    let is_step = matches!(activity.kind, ActivityKind::PaymentConfirmed | ActivityKind::Shipped);
    let Some(link) = activity
        .order
        .clone()
        .filter(|_| is_step || activity.kind == ActivityKind::Offered)
    else {
        return Ok(Some(activity));
    };
    let Some(stored) = cx.records.get::<Order>(&link.seller, &sortable(link.id)).await? else {
        return Ok(None);
    };
    let mut lines = stored.value.lines.iter();
    let Some(line) = lines.find(|line| line.auction == link.auction && line.offer == link.offer) else {
        return Ok(None);
    };
    if !is_step {
        activity.amount = Some((line.price.get(), stored.value.currency));
    }
    Ok(line.delivered_ms.is_none().then_some(activity))
}
