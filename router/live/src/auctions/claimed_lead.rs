//! Keeps an account from bidding against a guest that it has claimed.
//!
//! The auction knows that leading bidder only by the guest's id. The edge marks the account's bid, and the shard
//! rejects it, so that a retry still gets its first verdict. An account's bid waits for a read if a guest leads, or if
//! this edge does not know who does.

use crate::room::Rooms;
use auction::{Action, Command, Id, standing::LEADS_AS_GUEST};
use commerce::{
    orders::guests::{GuestOwner, OWNER_RECORD},
    ports::Consistency,
};
use router_core::{
    http::problem::Problem,
    ports::Freshness,
    util::ids::{is_guest, is_registered},
};
use std::time::Duration;

/// The first cluster version in which every replica knows the mark.
const MARKED_SINCE: u32 = 7;
/// A bid must not depend on the guest's shard. After this long it is sent unmarked.
const LOOKUP_TIMEOUT: Duration = Duration::from_millis(250);

/// A leading bidder who may be the bidder's own guest.
pub(super) enum Suspect {
    Guest(Id),
    /// This edge has neither a replica nor a room.
    Unknown,
}

/// Decides from memory whether a bid needs [`mark`].
pub(super) fn suspect(rooms: &Rooms, bid: &Command) -> Option<Suspect> {
    let routes = &rooms.routes;
    if !is_registered(&bid.actor.id) || routes.map().cluster_version() < MARKED_SINCE {
        return None;
    }
    // A replica's rejection of a bid of nothing names the leading bidder.
    let probe = Command {
        auction: bid.auction.clone(),
        actor: bid.actor.clone(),
        id: None,
        first_sent: None,
        action: Action::Bid { amount: 0 },
    };
    let local = routes.auctions.local_verdict(routes.shard_of(&bid.auction), &probe);
    match local.or_else(|| rooms.get(&bid.auction)?.latest_verdict()) {
        Some(verdict) => verdict.leader.filter(is_guest).map(Suspect::Guest),
        None => Some(Suspect::Unknown),
    }
}

/// Marks the bid if its account has claimed the leading bidder.
#[erased::boxed]
pub(super) async fn mark(rooms: &Rooms, bid: &mut Command, suspect: Suspect) {
    match tokio::time::timeout(LOOKUP_TIMEOUT, claimed_leader(rooms, bid, suspect)).await {
        Ok(Ok(Some(guest))) => {
            // A bidder who has just been outbid must not be refused because this edge lags.
            let view = rooms.routes.read(&bid.auction, Freshness::Linearizable).await;
            if view.ok().is_none_or(|view| view.leader == Some(guest)) {
                bid.actor.rights.0 |= LEADS_AS_GUEST;
            }
        }
        Ok(Ok(None)) => {}
        Ok(Err(_)) | Err(_) => tracing::debug!(auction = %bid.auction, "cannot read who has claimed the leading guest"),
    }
}

async fn claimed_leader(rooms: &Rooms, bid: &Command, suspect: Suspect) -> Result<Option<Id>, Problem> {
    let leader = match suspect {
        Suspect::Guest(guest) => Some(guest),
        Suspect::Unknown => rooms.routes.read(&bid.auction, Freshness::AtLeast(0)).await?.leader,
    };
    let Some(guest) = leader.filter(is_guest) else {
        return Ok(None);
    };
    let records = rooms.commerce.records.with_consistency(Consistency::Leader);
    let claim = records.get::<GuestOwner>(&guest, OWNER_RECORD).await?;
    Ok(claim.filter(|claim| claim.value.account == bid.actor.id).map(|_| guest))
}
