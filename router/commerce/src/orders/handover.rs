//! The handover of a closed auction to its seller's partition, where the sale becomes a line of an order. Any node may
//! run it any number of times.

use super::{
    close::{self, Close},
    migration::import::import,
    model::{self, Action, Actor, CancelReason, Line, Order},
    records::{LineRef, Offer, Sale},
    store,
};
use crate::{
    context::{Context, Operation, Transaction},
    error::Result,
    ports::Consistency,
    registry::Registry,
    seller_status::SellerStatus,
};
use async_trait::async_trait;
use auction::{AuctionId, Id, Phase};
use serde::{Deserialize, Serialize};

pub(super) fn register(registry: &mut Registry) {
    registry.operation::<RecordClose>();
}

/// Hands an auction over if it has closed. Returns whether it sold.
pub async fn hand_over(cx: &Context, auction: &AuctionId) -> Result<bool> {
    let Some(view) = cx.ports.cluster.auction(auction, Consistency::Linearizable).await? else {
        return Ok(false);
    };
    let is_sold = close::is_sold(&view);
    // A close without a sale matters only if it replaces one from before a restore.
    let may_supersede = matches!(view.phase, Phase::Closed(_)) && !view.truncations.is_empty();
    if !is_sold && !may_supersede {
        return Ok(false);
    }
    let known = cx
        .records
        .get::<Sale>(&view.definition.seller, auction.as_str())
        .await?;
    let known_hash = known.map(|sale| sale.value.closing_hash);
    if known_hash == Some(close::closing_hash(&view)) {
        return Ok(is_sold);
    }
    let close = close::read(cx, &view).await?;
    if is_sold && !close.has_job && known_hash.is_none() {
        import(cx, close).await?;
    } else {
        cx.call(&RecordClose(close)).await?;
    }
    Ok(is_sold)
}

/// Records a close in the seller's partition.
#[derive(Serialize, Deserialize)]
struct RecordClose(Close);

#[async_trait]
impl Operation for RecordClose {
    const NAME: &'static str = "order.record_close";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.0.lot.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let (close, name) = (&self.0, self.0.lot.auction.as_str());
        let mut sale = match tx.get::<Sale>(name).await? {
            Some(sale) if sale.closing_hash == close.closing_hash || sale.restore_epoch > close.restore_epoch => {
                return Ok(());
            }
            None if close.win.is_none() => return Ok(()),
            sale => sale.unwrap_or_default(),
        };
        if let Some(superseded) = sale.offers.last() {
            store::apply_as_system(tx, superseded.at, Action::Supersede).await?;
            store::apply_as_system(tx, superseded.at, Action::MarkReplaced).await?;
        }
        (sale.closing_hash, sale.restore_epoch) = (close.closing_hash.clone(), close.restore_epoch);
        sale.runners_up.clear();
        if let Some(win) = &close.win {
            let number = sale.offers.last().map_or(1, |offer| offer.number + 1);
            let line = close.line(win, number, close.lot.apply(tx).await?);
            let order = close.order_to_join(tx, 1).await?;
            let at = add_line(tx, &order, line, &Actor::system()).await?;
            if !SellerStatus::refresh(tx).await?.can_sell_lot(close.lot.opened_ms) {
                let reason = CancelReason::SellerUnavailable;
                store::apply_as_system(tx, at, Action::CancelUnpaid { reason }).await?;
            }
            let buyer = win.buyer.clone();
            sale.offers.push(Offer { number, buyer, at });
            sale.runners_up.clone_from(&win.runners_up);
        }
        tx.put(name, &sale).await
    }
}

/// Adds a line with the default deadline.
pub(super) async fn add_line(tx: &mut Transaction<'_>, order: &Order, line: Line, actor: &Actor) -> Result<LineRef> {
    let line = Line {
        due_ms: Some(tx.now_ms() + tx.context().options.payment_period_ms),
        expires: true,
        ..line
    };
    store::save(tx, model::add_line(order, line, actor, tx.now_ms())?).await?;
    Ok(LineRef {
        order: order.id,
        line: order.lines.len(),
    })
}
