//! Keeps an account from bidding against a guest that it has claimed.
//!
//! The auction knows that leading bidder only by the guest's id. The edge marks the account's bid, and the shard
//! rejects it, so that a retry still gets its first verdict. The check needs a read, so it is made only if this edge
//! knows that a guest leads and that the close is not near.

use crate::room::Rooms;
use auction::{Action, Command, Id, standing::LEADS_AS_GUEST};
use commerce::{
    orders::guests::{GuestOwner, OWNER_RECORD},
    ports::Consistency,
};
use router_core::{
    ports::Freshness,
    util::ids::{is_guest, is_registered},
};
use std::time::Duration;
use tokio::time::timeout;

/// The first cluster version in which every replica knows the mark.
const MARKED_SINCE: u32 = 7;
/// A bid must not depend on the guest's shard. After this long it is sent unmarked.
const LOOKUP_TIMEOUT: Duration = Duration::from_millis(250);
/// With less time left, the check and the trip to a distant leader could together make a bid miss the close.
const MIN_TIME_LEFT_MS: u64 = 2_000;

/// The guest whom an account's bid opposes, if the bid has time for [`mark`]. Decided from memory, so an edge with
/// neither a replica nor a room returns `None`.
pub(super) fn guest_to_check(rooms: &Rooms, bid: &Command) -> Option<Id> {
    let routes = &rooms.routes;
    if !is_registered(&bid.actor.id) || routes.map().cluster_version() < MARKED_SINCE {
        return None;
    }
    // A replica's rejection of a bid of nothing names the leading bidder and the deadline.
    let probe = Command {
        auction: bid.auction.clone(),
        actor: bid.actor.clone(),
        id: None,
        first_sent: None,
        action: Action::Bid { amount: 0 },
    };
    let shard = routes.shard_of(&bid.auction);
    let local = routes.auctions.local_verdict(shard, &probe);
    let latest = local.or_else(|| rooms.get(&bid.auction)?.latest_verdict())?;
    let guest = latest.leader.filter(is_guest)?;
    let now = routes.clocks.clock(shard)?.now;
    (now.plus(MIN_TIME_LEFT_MS) <= latest.ends_at?).then_some(guest)
}

/// Marks the bid if its account has claimed `guest`, who still leads.
#[erased::boxed]
pub(super) async fn mark(rooms: &Rooms, bid: &mut Command, guest: Id) {
    let records = rooms.commerce.records.with_consistency(Consistency::Leader);
    let Ok(Ok(claim)) = timeout(LOOKUP_TIMEOUT, records.get::<GuestOwner>(&guest, OWNER_RECORD)).await else {
        tracing::debug!(auction = %bid.auction, "cannot read who has claimed the leading guest");
        return;
    };
    if claim.is_none_or(|claim| claim.value.account != bid.actor.id) {
        return;
    }
    // A bidder who has just been outbid must not be refused because this edge lags.
    let view = rooms.routes.read(&bid.auction, Freshness::Linearizable).await;
    if view.ok().is_none_or(|view| view.leader == Some(guest)) {
        bid.actor.rights.0 |= LEADS_AS_GUEST;
    }
}
