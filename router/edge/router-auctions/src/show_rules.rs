//! What the auction endpoints must observe for a show's lots and its stage.

use crate::AuctionsState;
use api::LotStatus;
use auction::{Action, AuctionId, AuctionView, Phase, Reason, Rights};
use commerce_core::{context::Context, seller_moderation};
use commerce_shows as shows;
use commerce_shows::{LotSummary, Show};
use commerce_types::ids::RoomId;
use marketplace::outbox::shard_of_partition;
use router_auth::User;
use router_core::{
    http::problem::{EdgeCode, Problem},
    options::Options,
};
use router_users::vetting::gate;

/// Refuses an action that would bypass a show.
pub(crate) async fn check(cx: &Context, auction: &AuctionId, action: &Action) -> Result<(), Problem> {
    if let RoomId::Show(_) = RoomId::of(auction) {
        return match action {
            Action::SetApproval { .. } => Ok(()),
            Action::Create(_) => Err(Problem::reason(Reason::Taken)),
            _ => Err(Problem::reason(Reason::NotFound)),
        };
    }
    match action {
        Action::Create(_) if shard_of_partition(auction).is_some() => Err(Problem::reason(Reason::Taken)),
        Action::Start { .. } | Action::Schedule { .. } | Action::Delete { .. } | Action::Cancel { .. } => {
            let Some(show) = shows::show_of(cx, auction).await? else {
                return Ok(());
            };
            let is_cancel = matches!(action, Action::Cancel { .. });
            let is_held = show
                .lot(auction)
                .is_some_and(|lot| lot.is_waiting() || (lot.status == LotStatus::Starting && !is_cancel));
            if is_held {
                let detail = format!(
                    "the auction is a waiting lot of show {}: remove it from there first",
                    show.id
                );
                return Err(Problem::edge(EdgeCode::InShow).with_detail(detail));
            }
            Ok(())
        }
        _ => Ok(()),
    }
}

/// Refuses the stream that would make a show live while its seller may not go public. A live show may reconnect, and
/// only its seller can watch a stand-alone draft.
#[erased::boxed]
pub async fn check_stream(cx: &Context, options: &Options, stage: &AuctionView) -> Result<(), Problem> {
    let RoomId::Show(id) = RoomId::of(&stage.id) else {
        return Ok(());
    };
    if id.is_rehearsal() || !gate::awaits_identity(cx, options, &stage.definition.seller).await? {
        return Ok(());
    }
    match shows::get(cx, &id).await?.value.live_at_ms {
        Some(_) => Ok(()),
        None => Err(Problem::edge(EdgeCode::IdentityRequired)),
    }
}

/// Claims a draft that `action` will start or schedule, so that no show can add it meanwhile, and gives it its
/// seller's moderation lists.
pub(crate) async fn claim_for_start(
    state: &AuctionsState,
    user: &User,
    auction: &AuctionId,
    action: &Action,
) -> Result<(), Problem> {
    if !matches!(action, Action::Start { .. } | Action::Schedule { .. }) {
        return Ok(());
    }
    let draft = match shows::read_draft(&state.commerce, auction).await {
        // The shard rejects the command for the same reason.
        Err(commerce_types::error::Error::Rejected(_)) => return Ok(()),
        draft => draft?,
    };
    // The shard rejects a stranger's command, which must not keep the draft out of its seller's shows.
    let is_authorized = draft.view.definition.seller == user.id || user.rights.has(Rights::OPERATOR);
    if draft.view.phase == Phase::Draft && is_authorized {
        seller_moderation::inherit(&state.commerce, &draft.view.definition.seller, auction).await?;
        shows::claim_for_start(&state.commerce, draft).await?;
    }
    Ok(())
}

/// Copies an edited auction's summary to its show, if it has one.
pub(crate) async fn refresh_lot(cx: &Context, id: &AuctionId, auction: &api::Auction) -> Result<(), Problem> {
    let Some(show) = shows::show_of(cx, id).await? else {
        return Ok(());
    };
    let summary = LotSummary {
        title: auction.title.clone(),
        currency: auction.currency.clone(),
        start_price: auction.start_price,
        duration_ms: auction.duration_ms,
        buy_now: auction.buy_now,
    };
    let edit = |show: &mut Show| {
        show.edit_lot(id, summary.clone());
        Ok(())
    };
    shows::update(cx, &show.id, edit).await?;
    Ok(())
}
