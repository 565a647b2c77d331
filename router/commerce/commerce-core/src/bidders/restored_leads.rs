//! Enforces the limit for new bidders after a bid removal.
//!
//! The previous leader regains the lead, but may have used up their limit on other lots since they were outbid.

use super::{
    history::BidderHistory,
    reservations::{Reservation, ReserveBid},
};
use crate::{context::Context, guest_owner::party_ids, ports::Consistency};
use auction::{Action, ApprovalStatus, AuctionId, AuctionView, Command, Id, Phase, Reason};
use commerce_types::{
    error::{Error, Result},
    ids::{is_registered, is_rehearsal, system_actor},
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
    let terms = &view.definition.terms;
    let limit = terms.vetting.and_then(|vetting| vetting.new_bidder_limit);
    let Some(limit) = limit.filter(|limit| view.price <= *limit) else {
        return Ok(true);
    };
    let mut statuses = view.bidders.iter();
    let is_approved = statuses.any(|(who, status)| who == leader && matches!(status, ApprovalStatus::Approved { .. }));
    if is_approved || is_rehearsal(&view.id) || cx.options.new_bidder_limits.is_empty() {
        return Ok(true);
    }
    let ids = match is_registered(leader) {
        true => party_ids(cx, leader).await?,
        false => vec![leader.clone()],
    };
    let history = BidderHistory::of(cx, &ids).await?;
    if history.is_established(leader, cx.options.established_orders) {
        return Ok(true);
    }
    let request = ReserveBid {
        bidder: leader.clone(),
        bid: Reservation {
            auction: view.id.clone(),
            currency: terms.currency,
            amount: view.price,
            in_flight_until_ms: 0,
        },
        limit,
    };
    request.send(cx).await
}
