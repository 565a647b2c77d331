//! Tells a seller's followers of a scheduled show, at most once in 20 hours for all of the seller's shows.
//!
//! A show that has to wait is announced later with the start that it then has. Its savers have notices of their own.

use super::saved::savers;
use crate::{model::Show, timing::HOUR_MS};
use api::ShowPhase;
use auction::Id;
use commerce_core::{
    context::{Context, Operation, Transaction},
    inbox::{
        Activity, ActivityKind,
        fan_out::{Audience, fan_out_except},
    },
    records::{Erasure, Export, RecordKind, Retention},
    registry::Registry,
    seller_status::SellerStatus,
};
use commerce_types::error::Result;
use serde::{Deserialize, Serialize};

/// Less than a day, so that a seller who schedules a show each morning never waits.
const COOLDOWN_MS: u64 = 20 * HOUR_MS;
/// A weekly show is announced this long before its start, because it is created as the previous one goes live.
const SERIES_LEAD_MS: u64 = 24 * HOUR_MS;
const REMEMBERED_MAX: usize = 64;

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<AnnouncedStarts>().operation::<AnnounceStart>();
}

/// In the seller's partition.
#[derive(Default, Serialize, Deserialize)]
struct AnnouncedStarts {
    /// Each show with the start that was announced, oldest first.
    shows: Vec<(Id, u64)>,
    quiet_until_ms: u64,
}

impl RecordKind for AnnouncedStarts {
    const KIND: &'static str = "announced_starts";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("only ids and times of public shows");
    const ERASURE: Erasure = Erasure::Delete;
    const RETENTION: Retention = Retention::UntilDeleted;
}

/// Returns when a notice that has to wait is due.
#[erased::boxed]
pub(super) async fn send_due(cx: &Context, show: &Show) -> Result<Option<u64>> {
    let now_ms = cx.now_ms();
    let is_ahead = |at_ms: &u64| *at_ms > now_ms && show.phase() == ShowPhase::Upcoming;
    let Some(start_at_ms) = show.details.start_at_ms.filter(is_ahead) else {
        return Ok(None);
    };
    if show.occurrence.is_some() && now_ms + SERIES_LEAD_MS < start_at_ms {
        return Ok(Some(start_at_ms - SERIES_LEAD_MS));
    }
    let announce = AnnounceStart {
        seller: show.seller.clone(),
        show: show.id.as_id().clone(),
        title: show.details.title.clone(),
        created_at_ms: show.created_at_ms,
        start_at_ms,
    };
    cx.call(&announce).await
}

#[derive(Serialize, Deserialize)]
struct AnnounceStart {
    seller: Id,
    show: Id,
    title: String,
    created_at_ms: u64,
    start_at_ms: u64,
}

#[erased::boxed]
impl Operation for AnnounceStart {
    const NAME: &'static str = "show.announce_start";
    type Output = Option<u64>;

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Option<u64>> {
        let now_ms = tx.now_ms();
        let mut announced = tx.get::<AnnouncedStarts>("").await?.unwrap_or_default();
        let entry = (self.show.clone(), self.start_at_ms);
        if announced.shows.contains(&entry) || !SellerStatus::read(tx).await?.can_sell_lot(self.created_at_ms) {
            return Ok(None);
        }
        if now_ms < announced.quiet_until_ms {
            return Ok(Some(announced.quiet_until_ms));
        }
        announced
            .shows
            .retain(|(show, at_ms)| *show != self.show && *at_ms > now_ms);
        if announced.shows.len() >= REMEMBERED_MAX {
            announced.shows.remove(0);
        }
        announced.shows.push(entry);
        announced.quiet_until_ms = now_ms + COOLDOWN_MS;
        let kind = ActivityKind::ShowScheduled;
        let activity = Activity::of_show(kind, &self.show, &self.seller, Some(self.start_at_ms), now_ms);
        let followers = Audience::followers(&self.seller);
        let expires_ms = self.start_at_ms.min(announced.quiet_until_ms);
        fan_out_except(
            tx,
            followers,
            Some(savers(&self.show)),
            activity.titled(&self.title),
            expires_ms,
        )?;
        tx.put("", &announced).await.map(|()| None)
    }
}
