//! Makes a show agree with its lots after a restore has rewound one or the other. Only the consistency check calls this.
//!
//! These are the only transitions that move a lot backwards. Each reads the show, then the lot, and writes the show at
//! the version that it read.

pub use super::{
    claims::{claimant, reclaim},
    listings::{CheckListing, PARTITION as LISTINGS},
    store::{add_to_account, is_in_account},
};

use super::{
    model::{Lot, Show},
    steps::{read_lot, submit},
    store::{find, get, modify, replace},
};
use api::LotStatus;
use auction::{Action, AuctionId, AuctionView, Outcome, Phase};
use commerce_core::{
    context::Context,
    records::{MAX_ATTEMPTS, contention},
};
use commerce_types::{
    error::{Result, ShowRefusal},
    ids::{ShowId, system_actor},
};

/// The change that makes a lot agree with its auction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LotCorrection {
    /// Takes the lot out of the show.
    Remove,
    /// Puts the lot back in the queue.
    Requeue,
    /// Makes the lot the running one again.
    Resume,
    /// Records the lot's close.
    Close,
}

impl LotCorrection {
    /// `None` if they agree, or if the lot is starting and its show's job will see to it.
    pub fn of(lot: &Lot, view: Option<&AuctionView>) -> Option<LotCorrection> {
        let Some(view) = view else {
            return match lot.status {
                LotStatus::Closed => None,
                _ if lot.is_waiting() => Some(LotCorrection::Remove),
                _ => Some(LotCorrection::Close),
            };
        };
        match view.phase {
            Phase::Draft | Phase::Scheduled => {
                matches!(lot.status, LotStatus::Live | LotStatus::Closed).then_some(LotCorrection::Requeue)
            }
            Phase::Live | Phase::Paused => (!lot.is_running()).then_some(LotCorrection::Resume),
            Phase::Closed(outcome) => {
                let winner = view.leader.as_ref().filter(|_| outcome == Outcome::Sold);
                let sale = winner.map(|winner| (String::from(winner), view.price));
                let agrees = lot.outcome.as_deref() == Some(outcome.as_str()) && lot.sale == sale;
                (!agrees).then_some(LotCorrection::Close)
            }
        }
    }
}

/// Corrects one lot, and keeps the started lots ahead of the queue with the running one last.
fn correct(show: &mut Show, auction: &AuctionId, view: Option<&AuctionView>, now_ms: u64) -> Result<()> {
    let Some(index) = show.lots.iter().position(|lot| lot.auction == *auction) else {
        return Ok(());
    };
    let Some(correction) = LotCorrection::of(&show.lots[index], view) else {
        return Ok(());
    };
    let mut lot = show.lots.remove(index);
    let (turn, is_another_running) = (show.started().len(), show.running().is_some());
    (lot.outcome, lot.sale, lot.paused_at_seq) = (None, None, None);
    match correction {
        LotCorrection::Remove => {}
        LotCorrection::Requeue if show.ended_at_ms.is_some() => {}
        LotCorrection::Requeue => {
            (lot.status, lot.started_by) = (LotStatus::Queued, None);
            show.lots.insert(turn, lot);
        }
        LotCorrection::Resume if show.ended_at_ms.is_some() => return Err(ShowRefusal::Ended.into()),
        LotCorrection::Resume if is_another_running => return Err(ShowRefusal::LotRunning.into()),
        LotCorrection::Resume | LotCorrection::Close => {
            let position = match correction {
                LotCorrection::Close => index.min(turn.saturating_sub(is_another_running.into())),
                _ => turn,
            };
            lot.status = LotStatus::Live;
            show.lots.insert(position, lot);
            show.live_at_ms.get_or_insert(now_ms);
            show.observe(auction, view, now_ms);
        }
    }
    Ok(())
}

/// Gives a lot the state of its auction.
#[erased::boxed]
pub async fn correct_lot(cx: &Context, id: ShowId, lot: AuctionId) -> Result<()> {
    // The show's jobs write it too, and an earlier correction wakes them.
    for _ in 0..MAX_ATTEMPTS {
        let mut stored = get(cx, &id).await?;
        let view = read_lot(cx, &lot).await?;
        let view = view.filter(|view| view.definition.seller == stored.value.seller);
        correct(&mut stored.value, &lot, view.as_ref(), cx.now_ms())?;
        if replace(cx, &mut stored).await? {
            return Ok(());
        }
    }
    Err(contention())
}

/// Cancels a lot that is running out of turn, and records that.
#[erased::boxed]
pub async fn cancel_lot(cx: &Context, id: ShowId, lot: AuctionId) -> Result<()> {
    // The seller may have given it its turn since the check.
    if get(cx, &id).await?.value.lot(&lot).is_none_or(Lot::is_running) {
        return Ok(());
    }
    let reason = "A restore reopened this lot out of turn.".to_owned();
    submit(cx, &lot, system_actor(), "repair", Action::Cancel { reason }).await?;
    correct_lot(cx, id, lot).await
}

/// Ends a show. Its job cancels the running lot.
#[erased::boxed]
pub async fn end(cx: &Context, id: ShowId) -> Result<()> {
    let now_ms = cx.now_ms();
    modify(cx, &id, |show| show.end(now_ms)).await.map(drop)
}

/// Whether the show is stored.
#[erased::boxed]
pub async fn exists(cx: &Context, id: &ShowId) -> Result<bool> {
    Ok(find(cx, id).await?.is_some())
}
