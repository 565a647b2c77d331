//! Second-chance offers. Each is a new order, and the earlier ones stay as they are.

use super::{
    access::{Access, Caller, OrderRef, OrderView},
    actions,
    handover::add_line,
    records::{LineRef, Offer},
    store,
};
use auction::{AuctionId, Id};
use commerce_core::{
    context::{Context, Operation, Transaction},
    ports::Consistency,
    registry::Registry,
    seller_moderation::SellerLists,
};
use commerce_types::error::{Error, Result};
use order_model as model;
use order_model::{
    Action, Line, Order, Role,
    pricing::{OfferPrice, PlacedBid, second_chance_price},
};
use serde::{Deserialize, Serialize};

const EVENTS_PER_READ: usize = 1_000;

pub(super) fn register(registry: &mut Registry) {
    registry.operation::<MakeOffer>();
}

/// The offer that a seller can make next.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NextOffer {
    /// The number that it would have.
    pub number: u32,
    /// Its recipient.
    pub buyer: Id,
    /// Its price.
    pub price: OfferPrice,
}

/// Prices the next offer of a lot, for its seller or an operator.
#[erased::boxed]
pub async fn next_offer(cx: &Context, view: &OrderView) -> Result<NextOffer> {
    if view.actor.role == Role::Buyer {
        return Err(Error::Forbidden("this action is for the other party".into()));
    }
    // The price reveals information about the next bidder's maximum, so it is hidden during an active offer.
    let line = &view.order.lines[view.line];
    if !line.state().is_ended() && !line.is_overdue(cx.now_ms()) {
        return Err(Error::WrongState(
            "the current offer must be cancelled or overdue first".into(),
        ));
    }
    let no_bidder = || Error::WrongState("there is no next bidder".into());
    let barred = SellerLists::of(cx, &view.order.seller).await?.barred;
    let buyer = view.sale.runners_up.iter().find(|bidder| !barred.contains(*bidder));
    let buyer = buyer.ok_or_else(no_bidder)?.clone();
    let (cluster, lot) = (&cx.ports.cluster, &line.auction);
    let auction = cluster
        .auction(lot, Consistency::Linearizable)
        .await?
        .ok_or_else(no_bidder)?;
    let mut history = Vec::new();
    let mut after = 0;
    while after < auction.seq {
        let events = cluster.events(lot, after, EVENTS_PER_READ, auction.seq).await?;
        after = events.last().map_or(auction.seq, |event| event.seq);
        history.extend(events);
    }
    let bids = PlacedBid::all(&history, &auction);
    let offered = view.sale.offers.iter().map(|offer| offer.buyer.clone());
    let earlier_buyers: Vec<Id> = offered.chain(auction.leader.clone()).chain(barred).collect();
    Ok(NextOffer {
        number: view.sale.offers.last().map_or(1, |offer| offer.number + 1),
        price: second_chance_price(&auction.definition.terms, &bids, &buyer, &earlier_buyers).ok_or_else(no_bidder)?,
        buyer,
    })
}

/// What the seller saw and agreed to.
#[derive(Clone, Copy, Debug, Default)]
pub struct OfferConsent {
    /// The number of the new offer. With it, a repeated request cannot skip a bidder.
    pub number: Option<u32>,
    /// The price may be below the reserve.
    pub below_reserve: bool,
}

/// Offers a lot to the next bidder, and returns the new order. An overdue offer is ended in the same commit.
#[erased::boxed]
pub async fn offer_to_next(
    cx: &Context,
    auction: &AuctionId,
    caller: &Caller,
    consent: OfferConsent,
) -> Result<OrderView> {
    let target = OrderRef {
        auction: auction.clone(),
        offer: None,
    };
    let view = actions::read(cx, &target, caller).await?;
    let current = view.order.lines[view.line].offer;
    if view.actor.role != Role::Buyer && current > 1 && consent.number == Some(current) {
        return Ok(view);
    }
    let next = next_offer(cx, &view).await?;
    if consent.number.is_some_and(|number| number != next.number) {
        return Err(Error::Stale(format!("offer: the next offer is {}", next.number)));
    }
    if next.price.is_below_reserve && !consent.below_reserve {
        let why = format!(
            "the price of {} is below the reserve; confirm it with `below_reserve`",
            next.price.price
        );
        return Err(Error::WrongState(why));
    }
    let access = Access::new(cx, &target, caller).await?;
    let operation = MakeOffer { access, next };
    operation.access.call(cx, &operation).await
}

#[derive(Serialize, Deserialize)]
struct MakeOffer {
    access: Access,
    next: NextOffer,
}

#[erased::boxed]
impl Operation for MakeOffer {
    const NAME: &'static str = "order.offer";
    type Output = Option<OrderView>;

    fn partition(&self) -> &Id {
        &self.access.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Option<OrderView>> {
        let Some(mut view) = self.access.view(tx).await? else {
            return Ok(None);
        };
        let (previous, NextOffer { number, buyer, price }) = (view.order.lines[view.line].clone(), self.next.clone());
        if (previous.offer, &previous.buyer) == (number, &buyer) {
            return Ok(Some(view));
        }
        if previous.offer + 1 != number || view.sale.runners_up.first() != Some(&buyer) {
            return Err(Error::Stale(format!("offer: the current offer is {}", previous.offer)));
        }
        if !view.is_seller_active {
            return Err(Error::WrongState("the seller can no longer sell".into()));
        }
        let end = store::request(tx, view.actor.clone(), view.line, Action::EndOverdue);
        store::save(tx, model::apply(&view.order, &end)?).await?;
        let ended = LineRef {
            order: view.order.id,
            line: view.line,
        };
        store::apply_as_system(tx, ended, Action::MarkReplaced).await?;
        // The previous line has the fees of its own buyer's destination.
        let mut terms = previous.terms;
        if terms.has_rate_table
            && let Some(frozen) = tx.get::<model::SaleTerms>(previous.auction.as_str()).await?
        {
            terms.base_fee = frozen.base_fee;
            terms.additional_fee = frozen.additional_fee;
        }
        let line = Line {
            closing_hash: previous.closing_hash,
            title: previous.title,
            lot_number: previous.lot_number,
            lot_label: previous.lot_label,
            tax: model::LineTax::in_category(&previous.tax.category),
            created_ms: previous.created_ms,
            ..Line::new(previous.auction, number, buyer.clone(), price.price.into(), terms)
        };
        let id = tx.next_published_sequence().await?;
        let order = Order::new(id, view.order.seller.clone(), view.order.currency, None);
        let at = add_line(tx, &order, line, &view.actor).await?;
        view.sale.runners_up.remove(0);
        view.sale.offers.push(Offer { number, buyer, at });
        tx.put(self.access.target.auction.as_str(), &view.sale).await?;
        self.access.view(tx).await
    }
}
