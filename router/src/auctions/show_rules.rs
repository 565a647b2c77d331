//! What the auction endpoints must observe for a show's lots and its stage.

use crate::{
    http::problem::{EdgeCode, Problem},
    show_store::{LotSummary, Show, ShowStore},
    util::ids::is_show,
};
use api::LotStatus;
use auction::{Action, AuctionId, Reason};

/// Refuses an action that would bypass a show.
pub(super) async fn check(store: &ShowStore, auction: &AuctionId, action: &Action) -> Result<(), Problem> {
    match action {
        Action::SetApproval { .. } => Ok(()),
        Action::Create(_) if is_show(auction) => Err(Problem::reason(Reason::Taken)),
        _ if is_show(auction) => Err(Problem::reason(Reason::NotFound)),
        Action::Start { .. } | Action::Schedule { .. } | Action::Delete { .. } | Action::Cancel { .. } => {
            let Some(show) = store.show_of(auction).await? else {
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
        Action::Edit { definition, .. } => match store.show_of(auction).await? {
            // A dry run, so that an edit is not applied if its show has no room for it.
            Some(mut show) => show.edit_lot(auction, LotSummary::from(&**definition)),
            None => Ok(()),
        },
        _ => Ok(()),
    }
}

/// Copies an edited auction's summary to its show, if it has one.
pub(super) async fn refresh_lot(store: &ShowStore, id: &AuctionId, auction: &api::Auction) -> Result<(), Problem> {
    let Some(show) = store.show_of(id).await? else {
        return Ok(());
    };
    let summary = LotSummary {
        title: auction.title.clone(),
        currency: auction.currency.clone(),
        start_price: auction.start_price,
        duration_ms: auction.duration_ms,
        buy_now: auction.buy_now,
    };
    let edit = |show: &mut Show| show.edit_lot(id, summary.clone());
    store.update(&show.id, edit).await.map(drop)
}
