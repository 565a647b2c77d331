//! Endpoints for the site's bidder levels, a bidder's standing and strikes, and bans of guests.

pub mod guest_bans;
pub mod restrictions;
pub mod standing;
pub mod topic;

use crate::AuctionsState;
use auction::{Id, Reason, Rights};
use router_auth::{Tokens, User};
use router_core::http::{problem::Problem, text::invalid};
use std::sync::Arc;

/// State of the bidder endpoints.
pub struct BiddersState {
    pub auctions: Arc<AuctionsState>,
    pub tokens: Arc<Tokens>,
}

impl BiddersState {
    /// Admits a moderator or an operator, and parses the id of the user that their request is about.
    fn authorize_staff(&self, user: &User, target: &str) -> Result<Id, Problem> {
        self.auctions.limits.check_command(user)?;
        if !user.rights.has(Rights::MODERATOR) && !user.rights.has(Rights::OPERATOR) {
            return Err(Problem::reason(Reason::Auth).with_detail("requires the moderator or operator role"));
        }
        Id::parse(target).ok_or_else(|| invalid("id", "must be a user id"))
    }
}
