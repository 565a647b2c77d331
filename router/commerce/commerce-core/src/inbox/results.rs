//! Notifies an auction's losing bidders of its result, because they may have left before the close.
//!
//! Those are the bidders who left a maximum or a pre-bid, and the leader of an auction that did not sell. A plain bid
//! that was outbid gets no stored notice, so that a rush costs no commit for each of its bidders. The notice names no
//! amount, and so reveals nothing about a reserve.

use super::{
    Activity, ActivityKind,
    fan_out::{self, Audience},
};
use crate::{context::Context, guest_owner::same_person};
use auction::{AuctionView, Outcome, Phase};
use commerce_types::{error::Result, ids::is_rehearsal};

/// Bidders whose shard stays unavailable for this long are not notified.
const GIVE_UP_MS: u64 = 7 * 86_400_000;

/// The notice that an auction's close causes, if it can have a recipient.
#[must_use]
pub fn kind_of(cx: &Context, view: &AuctionView) -> Option<ActivityKind> {
    let Phase::Closed(outcome) = view.phase else {
        return None;
    };
    if view.bids == 0 || is_rehearsal(&view.id) || !cx.has_release_formats() {
        return None;
    }
    match outcome {
        Outcome::Sold => (!view.proxy_bids.is_empty()).then_some(ActivityKind::LotLost),
        Outcome::Unsold if view.reserve_met == Some(false) => Some(ActivityKind::ReserveNotMet),
        Outcome::Unsold => Some(ActivityKind::LotLost),
        Outcome::Cancelled => Some(ActivityKind::LotCanceled),
    }
}

/// Schedules the notifications for an auction that closed at the Unix time `closed_ms`. It is idempotent.
#[erased::boxed]
pub async fn announce(cx: &Context, view: &AuctionView, kind: ActivityKind, closed_ms: u64) -> Result<()> {
    let winner_ids = match &view.leader {
        Some(winner) => same_person(cx, winner).await?,
        None => Vec::new(),
    };
    let audience = Audience::Bidders {
        auction: view.id.clone(),
        close_seq: view.seq,
        winner_ids,
    };
    // After a restore, an auction can close again with another result.
    let occasion = format!("{} {}", view.id, serde_json::json!(view.hash));
    let notice = Activity {
        room: Some(view.id.clone()),
        ..Activity::new(kind, occasion, closed_ms).titled(&view.definition.title)
    };
    fan_out::start(cx, &view.id, audience, notice, cx.now_ms() + GIVE_UP_MS).await
}
