//! The handover of a closed auction to its seller's partition, where the sale becomes a line of an order. Any node may
//! run it any number of times.

use super::{
    close::{self, Close},
    migration::import::import,
    model::{self, Action, Actor, Address, CancelReason, Line, Order},
    records::{LineRef, Offer, Sale},
    store,
};
use crate::{
    context::{Context, Operation, Transaction},
    error::Result,
    ids::is_registered,
    ports::{Consistency, cards::ChargeSource},
    registry::Registry,
    seller_status::SellerStatus,
    wallet::Wallet,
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
        let saved = SavedCheckout::of_winner(cx, &close).await?;
        cx.call(&RecordClose(close, saved)).await?;
    }
    Ok(is_sold)
}

/// What a winner has saved for checkouts.
#[derive(Serialize, Deserialize)]
struct SavedCheckout {
    address: Address,
    source: Option<ChargeSource>,
    /// A time before the wallet was read.
    read_ms: u64,
}

impl SavedCheckout {
    async fn of_winner(cx: &Context, close: &Close) -> Result<Option<SavedCheckout>> {
        let Some(win) = close.win.as_ref().filter(|win| is_registered(&win.buyer)) else {
            return Ok(None);
        };
        let read_ms = cx.now_ms();
        let wallet = Wallet::of(cx, &win.buyer).await?;
        let source = cx.ports.payments.cards().and(wallet.charge_source());
        Ok(wallet.address.map(|address| SavedCheckout {
            address,
            source,
            read_ms,
        }))
    }

    async fn check_out(&self, tx: &mut Transaction<'_>, at: LineRef) -> Result<()> {
        // The edge and the leader may be configured differently for a moment.
        let source = tx.context().ports.payments.cards().and(self.source.clone());
        let address = self.address.clone();
        let order = store::apply_as_system(tx, at, Action::CheckOutWin { address, source }).await?;
        // The account may have been erased since the read, and that erasure must reach this copy of the address.
        store::index_purchase(tx, &order, at.line, self.read_ms)
    }
}

/// Records a close in the seller's partition, with the winner's checkout and the start of their charge.
#[derive(Serialize, Deserialize)]
struct RecordClose(Close, Option<SavedCheckout>);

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
            } else if let Some(saved) = &self.1 {
                saved.check_out(tx, at).await?;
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
