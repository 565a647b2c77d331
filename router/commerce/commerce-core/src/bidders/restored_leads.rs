//! Enforces the limit for new bidders after a bid removal.
//!
//! The previous leader regains the lead, but may have used up their limit on other lots since they were outbid.

use super::{
    history::BidderHistory,
    reservations::{Reservation, ReserveBid, new_bidder_limit},
};
use crate::{context::Context, guest_owner::own_ids, ports::Consistency};
use auction::{Action, AuctionId, AuctionView, Command, Id, Phase, Reason};
use commerce_types::{
    error::{Error, Result},
    ids::{is_rehearsal, system_actor},
};

/// Removes the bids of each leader in turn until one stays within their limit, and returns the lot.
#[erased::boxed]
pub async fn remove_leads_over_limit(cx: &Context, auction: &AuctionId) -> Result<AuctionView> {
    let mut removed = None;
    loop {
        let view = cx.ports.cluster.auction(auction, Consistency::Linearizable).await?;
        let view = view.ok_or_else(|| Error::rejected(Reason::NotFound))?;
        let Some(bidder) = view.leader.clone().filter(|_| view.leader != removed) else {
            return Ok(view);
        };
        if matches!(view.phase, Phase::Closed(_)) || reserve_lead(cx, &view, &bidder).await? {
            return Ok(view);
        }
        removed = Some(bidder.clone());
        cx.ports.cluster.submit(removal(auction, bidder)).await?;
    }
}

/// The command that removes a leader's bids. It is rejected if they do not lead.
#[must_use]
pub fn removal(auction: &AuctionId, bidder: Id) -> Command {
    Command {
        auction: auction.clone(),
        actor: system_actor(),
        id: None,
        first_sent: None,
        action: Action::RemoveBids { bidder },
    }
}

async fn reserve_lead(cx: &Context, view: &AuctionView, leader: &Id) -> Result<bool> {
    let Some(limit) = new_bidder_limit(view, leader).filter(|limit| view.price <= *limit) else {
        return Ok(true);
    };
    if is_rehearsal(&view.id) || cx.options.new_bidder_limits.is_empty() {
        return Ok(true);
    }
    let history = BidderHistory::of(cx, &own_ids(cx, leader).await?).await?;
    if history.is_established(leader, cx.options.established_orders) {
        return Ok(true);
    }
    let request = ReserveBid {
        bidder: leader.clone(),
        bid: Reservation {
            auction: view.id.clone(),
            currency: view.definition.terms.currency,
            amount: view.price,
            in_flight_until_ms: 0,
        },
        limit,
    };
    request.send(cx).await
}
