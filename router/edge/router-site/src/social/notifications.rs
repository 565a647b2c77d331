//! A user's list of the followed sellers who went live, and of the reminders that were sent.
//!
//! It is built from the sellers' [`announcements`], and from any [`LiveNotice`] that release 0.2.0 stored for the user.

use super::{
    Social,
    follows::{FOLLOWING_MAX, following},
    reminders,
};
use auction::Id;
use axum::extract::State;
use commerce_core::follows::Following;
use commerce_core::records::{Page, RecordStore, Stored};
use commerce_shows::announcements::{self, LiveNotice};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use router_auth::AuthUser;
use router_core::{
    http::problem::{Problem, Problems},
    user_summary::{LotReminder, Notification},
    util::time::wall_ms,
};
use serde::Serialize;
use std::{cmp::Reverse, collections::HashSet, sync::Arc};
use utoipa::ToSchema;

const MAX_CONCURRENT_SELLERS: usize = 16;
/// How long a notice is listed.
const LISTED_MS: u64 = 24 * 3_600_000;

/// The notifications of the last 24 hours, newest first.
#[derive(Serialize, ToSchema)]
pub(crate) struct Notifications {
    items: Vec<Notification>,
    /// The reminders for queued lots that were sent in that time.
    reminders: Vec<LotReminder>,
}

/// List the followed sellers who went live in the last 24 hours, and the reminders that were sent.
#[utoipa::path(get, path = "/api/v1/me/notifications", tag = "notifications",
    responses((status = 200, body = Notifications), Problems<401, 403>))]
pub(crate) async fn list(
    State(state): State<Arc<Social>>,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<Notifications>, Problem> {
    state.check_member(&user)?;
    let stored = notices(&state.commerce.records, &user.id).await?.into_iter();
    let mut notices: Vec<_> = stored.map(|notice| (notice.name, notice.value)).collect();
    notices.extend(announced(&state, &user.id).await?);
    notices.sort_by_key(|(_, notice)| Reverse(notice.at_ms));
    let mut listed = HashSet::new();
    notices.retain(|(seller, notice)| notice.at_ms + LISTED_MS > wall_ms() && listed.insert(seller.clone()));
    let sellers: Vec<Id> = notices.iter().filter_map(|(seller, _)| Id::parse(seller)).collect();
    let mut names = state.accounts.names_of(sellers).await;
    let row = |(seller, notice): (String, LiveNotice)| Notification {
        kind: "live",
        seller_name: names.remove(&seller).unwrap_or_default(),
        seller,
        show: notice.show,
        title: notice.title,
        at_ms: notice.at_ms,
    };
    let items = notices.into_iter().map(row).collect();
    let mut reminders = reminders::of_user(&state.commerce.records, &user.id).await?;
    reminders.retain(|reminder| reminder.sent_at_ms.is_some_and(|at_ms| at_ms + LISTED_MS > wall_ms()));
    reminders.sort_by_key(|reminder| Reverse(reminder.sent_at_ms));
    Ok(axum::Json(Notifications { items, reminders }))
}

/// What each followed seller has announced since the user began to follow them.
async fn announced(state: &Social, user: &Id) -> Result<Vec<(String, LiveNotice)>, Problem> {
    let read = |follow: Stored<Following>| async move {
        let Some(seller) = Id::parse(&follow.name) else {
            return Ok(None);
        };
        let latest = announcements::latest(&state.commerce, &seller).await?;
        let notice = latest.filter(|latest| latest.at_ms >= follow.value.since_ms);
        Ok::<_, Problem>(notice.map(|notice| (follow.name, notice)))
    };
    let reads = stream::iter(following(&state.commerce.records, user).await?).map(read);
    let notices: Vec<_> = reads.buffered(MAX_CONCURRENT_SELLERS).try_collect().await?;
    Ok(notices.into_iter().flatten().collect())
}

/// A value that changes with each new [`LiveNotice`] of the user, and with each reminder that is sent.
#[erased::boxed]
pub async fn version(records: &RecordStore, user: &Id) -> Result<(u64, usize, Option<u64>), Problem> {
    let (notices, reminders) = tokio::try_join!(notices(records, user), reminders::of_user(records, user))?;
    let latest_notice = notices.iter().map(|notice| notice.version).max().unwrap_or(0);
    let sent: Vec<u64> = reminders.iter().filter_map(|reminder| reminder.sent_at_ms).collect();
    Ok((latest_notice, sent.len(), sent.iter().max().copied()))
}

async fn notices(records: &RecordStore, user: &Id) -> Result<Vec<Stored<LiveNotice>>, Problem> {
    Ok(records.list(user, Page::first(2 * FOLLOWING_MAX)).await?)
}
