//! Finds out whether a lot's payout has come back. Only the balance records that, not the order.

use crate::balances::{Funds, PayoutBlock, Wait};
use auction::Id;
use commerce_core::{
    context::{Context, Transaction},
    records::Page,
    seller_status::SellerStatus,
};
use commerce_types::error::Result;
use order_model::{
    LineIndex, Order,
    batches::{BatchStatus, PayoutBatch},
};

/// A return pauses the payouts, so it is among the seller's latest batches until its money is sent again.
const BATCHES_TO_READ: usize = 20;

/// What a lot that was paid out waits for, if its transfer has failed and was not sent again.
pub(crate) async fn wait_of_lot(tx: &mut Transaction<'_>, order: &Order, at: LineIndex) -> Result<Option<Wait>> {
    let line = &order.lines[at];
    let was_transferred = tx.context().pays_balances() && line.is_paid_out() && order.debt_repaid(at).is_zero();
    let Some(earning) = line.earning.filter(|_| was_transferred) else {
        return Ok(None);
    };
    let mut batches = tx.list::<PayoutBatch>(Page::last(BATCHES_TO_READ)).await?;
    batches.retain(|batch| batch.value.created_ms >= earning.credited_ms);
    if batches.len() == BATCHES_TO_READ {
        // An older batch may have paid it.
        return Ok(None);
    }
    batches.retain(|batch| batch.value.currency == order.currency);
    let statuses: Vec<BatchStatus> = batches.iter().map(|batch| batch.value.status).collect();
    if !batches.iter().any(|batch| batch.value.has_come_back()) {
        return Ok(None);
    }
    let status = SellerStatus::read(tx).await?;
    let destination = PayoutBlock::check(tx, status).await?;
    let funds = Funds::read(tx, order.currency).await?;
    let is_paid = statuses.contains(&BatchStatus::Paid) || statuses.contains(&BatchStatus::ByHand);
    // The lot was in the oldest of them. A later one that was paid before the return has not made up for it.
    let has_come_back = batches.last().is_some_and(|own| own.value.has_come_back());
    let state = &funds.book.batches;
    let is_paused = destination.as_ref().ok().is_none_or(|id| state.is_paused(id));
    let is_still_back = has_come_back && !funds.is_exhausted() && (is_paused || state.has_sent_none());
    Ok((!is_paid || is_still_back).then(|| funds.wait_of_lot(&destination)))
}

/// Whether one of a seller's latest transfers has failed. If not, none of their lots waits for a returned one.
#[erased::boxed]
pub async fn has_failed_transfer(cx: &Context, seller: &Id) -> Result<bool> {
    let batches = cx
        .records
        .list::<PayoutBatch>(seller, Page::last(BATCHES_TO_READ))
        .await?;
    Ok(batches.iter().any(|batch| batch.value.has_come_back()))
}
