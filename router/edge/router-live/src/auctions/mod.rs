//! The submission of bids and other auction commands, and the endpoints that a bidder calls during an auction.

pub(crate) mod bids;
pub mod dispatch;
pub mod standing;
pub mod submit;

use router_auth::rate_limits::RateLimits;
use router_core::routing::ShardRouter;
use std::sync::Arc;
use submit::CommandSubmitter;

/// State of the endpoints of bids.
pub struct BidsState {
    pub routes: Arc<ShardRouter>,
    pub limits: Arc<RateLimits>,
    pub submitter: Arc<CommandSubmitter>,
}
