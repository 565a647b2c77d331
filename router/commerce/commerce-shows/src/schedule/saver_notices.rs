//! Tells the users who have saved a show that it is rescheduled, is cancelled or has started.
//!
//! The show's job compares the show with what they know, so any number of edits between two notices is one change.

use super::{
    saved::{SaverNoticeState, savers},
    series::MISSED_AFTER_MS,
};
use crate::{model::Show, timing::HOUR_MS};
use auction::Id;
use commerce_core::{
    context::{Context, Operation, Transaction},
    inbox::{Activity, ActivityKind, fan_out::fan_out},
    registry::Registry,
};
use commerce_types::error::Result;
use serde::{Deserialize, Serialize};

/// The pause after the first notice of a new start. Each further one doubles it.
const FIRST_PAUSE_MS: u64 = HOUR_MS / 4;
const DOUBLINGS_MAX: u32 = 5;
/// A notice that is this late is dropped.
const START_LIFETIME_MS: u64 = HOUR_MS / 2;
const CHANGE_LIFETIME_MS: u64 = 24 * HOUR_MS;

pub(super) fn register(registry: &mut Registry) {
    registry.operation::<NotifySavers>();
}

/// Returns when a notice that has to wait is due.
#[erased::boxed]
pub(super) async fn send_due(cx: &Context, show: &Show) -> Result<Option<u64>> {
    let now_ms = cx.now_ms();
    let Some((kind, expires_ms)) = possible_notice(show, now_ms).filter(|(_, expires_ms)| now_ms < *expires_ms) else {
        return Ok(None);
    };
    let id = show.id.as_id();
    let start_at_ms = show
        .details
        .start_at_ms
        .filter(|_| kind == ActivityKind::ShowRescheduled);
    let notify = NotifySavers {
        show: id.clone(),
        start_at_ms,
        activity: Activity::of_show(kind, id, &show.seller, start_at_ms, now_ms).titled(&show.details.title),
        expires_ms,
    };
    match cx.records.get::<SaverNoticeState>(id, "").await? {
        Some(state) if notify.is_news(&state.value) => cx.call(&notify).await,
        _ => Ok(None),
    }
}

/// The kind of notice that the show's phase can cause, and when it expires.
fn possible_notice(show: &Show, now_ms: u64) -> Option<(ActivityKind, u64)> {
    let missed_at_ms = show
        .details
        .start_at_ms
        .map_or(u64::MAX, |at_ms| at_ms + MISSED_AFTER_MS);
    match (show.live_at_ms, show.ended_at_ms) {
        (None, None) => Some((
            ActivityKind::ShowRescheduled,
            missed_at_ms.min(now_ms + CHANGE_LIFETIME_MS),
        )),
        (None, Some(at_ms)) => Some((ActivityKind::ShowCanceled, missed_at_ms.min(at_ms + CHANGE_LIFETIME_MS))),
        (Some(at_ms), None) => Some((ActivityKind::ShowStarted, at_ms + START_LIFETIME_MS)),
        (Some(_), Some(_)) => None,
    }
}

#[derive(Serialize, Deserialize)]
struct NotifySavers {
    show: Id,
    start_at_ms: Option<u64>,
    activity: Activity,
    expires_ms: u64,
}

impl NotifySavers {
    fn is_final(&self) -> bool {
        self.activity.kind != ActivityKind::ShowRescheduled
    }

    fn is_news(&self, state: &SaverNoticeState) -> bool {
        !state.is_final && (self.is_final() || state.start_at_ms != self.start_at_ms)
    }
}

#[erased::boxed]
impl Operation for NotifySavers {
    const NAME: &'static str = "show.notify_savers";
    type Output = Option<u64>;

    fn partition(&self) -> &Id {
        &self.show
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Option<u64>> {
        let state = tx.get::<SaverNoticeState>("").await?;
        let Some(state) = state.filter(|state| self.is_news(state)) else {
            return Ok(None);
        };
        if !self.is_final() && tx.now_ms() < state.quiet_until_ms {
            return Ok(Some(state.quiet_until_ms));
        }
        fan_out(tx, savers(&self.show), self.activity.clone(), self.expires_ms)?;
        let state = SaverNoticeState {
            start_at_ms: self.start_at_ms,
            notices: state.notices + 1,
            quiet_until_ms: tx.now_ms() + (FIRST_PAUSE_MS << state.notices.min(DOUBLINGS_MAX)),
            is_final: self.is_final(),
        };
        tx.put("", &state).await.map(|()| None)
    }
}
