//! Endpoints for the site's bidder levels, a bidder's standing and strikes, and bans of guests.

pub(crate) mod guest_bans;
pub(crate) mod standing;

use crate::{
    auctions::AuctionsState,
    auth::{Tokens, User},
    http::{problem::Problem, text::invalid},
};
use auction::{Id, Reason, Rights};
use std::sync::Arc;

/// State of the bidder endpoints.
pub(crate) struct BiddersState {
    pub(crate) auctions: Arc<AuctionsState>,
    pub(crate) tokens: Arc<Tokens>,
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
