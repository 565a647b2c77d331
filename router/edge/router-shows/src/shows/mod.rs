//! The endpoints of shows, and the feed that sends them to sockets. `commerce_shows` stores and runs them.
//!
//! The stream, chat, moderation, bans and viewer count belong to the show's stage, so they work as for any auction and
//! outlast each lot.

pub(crate) mod batches;
mod delta;
mod directory;
pub mod feed;
pub(crate) mod handlers;
pub(crate) mod lot_details;
pub(crate) mod lots;
pub(crate) mod pre_bids;
pub(crate) mod removals;
pub(crate) mod reserves;
pub(crate) mod schedule;
pub(crate) mod stage;

use auction::{Reason, Rights};
use axum::{extract::FromRequestParts, http::request::Parts};
use commerce_core::context::Context;
use commerce_shows as shows;
use commerce_shows::{Show, StoredShow};
use commerce_types::{etag::Precondition, ids::ShowId};
pub use directory::ShowDirectory;
use router_auctions::{AuctionsState, commands::require_seller};
use router_auth::User;
use router_core::{
    http::{AuctionPath, problem::Problem},
    sentence,
};
use router_users::vetting::gate;
use std::sync::Arc;

/// The show in the path. Any other id is a 404.
pub(crate) struct ShowPath(ShowId);

impl<S: Send + Sync> FromRequestParts<S> for ShowPath {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<ShowPath, Problem> {
        let AuctionPath(id) = AuctionPath::from_request_parts(parts, state).await?;
        Ok(ShowPath(ShowId::parse(&id).ok_or_else(shows::no_such_show)?))
    }
}

/// Whether a show has been announced or has gone live. Until then it is not on the home page or in search.
fn is_public(show: &Show) -> bool {
    !show.id.is_rehearsal() && (show.details.start_at_ms.is_some() || show.live_at_ms.is_some())
}

/// State of the show endpoints.
pub struct ShowsState {
    pub auctions: Arc<AuctionsState>,
    pub commerce: Arc<Context>,
    pub show_directory: Arc<ShowDirectory>,
}

impl ShowsState {
    /// Reads a show that the user may change.
    async fn authorize(&self, id: &ShowId, user: &User, action: &'static str) -> Result<StoredShow, Problem> {
        self.auctions.limits.check_command(user)?;
        let stored = shows::get(&self.commerce, id).await?;
        self.check_access(&stored.value, user, action).await?;
        Ok(stored)
    }

    /// Reads a show in which the user may start a lot. A rehearsal needs no identity.
    async fn authorize_sale(&self, id: &ShowId, user: &User, action: &'static str) -> Result<StoredShow, Problem> {
        require_seller(user)?;
        gate::require_approval(&self.commerce, user).await?;
        let stored = self.authorize(id, user, action).await?;
        if !id.is_rehearsal() {
            gate::require_identity(&self.commerce, user).await?;
        }
        Ok(stored)
    }

    /// The lots of a public show are searchable, so adding one is going public.
    async fn check_addition(&self, show: &Show, user: &User) -> Result<(), Problem> {
        if is_public(show) {
            gate::require_identity(&self.commerce, user).await?;
        }
        Ok(())
    }

    /// Admits the seller, and an operator, whose access to another seller's show is audited.
    async fn check_access(&self, show: &Show, user: &User, action: &'static str) -> Result<(), Problem> {
        if show.seller != user.id {
            if !user.rights.has(Rights::OPERATOR) {
                return Err(Problem::reason(Reason::Auth).with_detail("only the show's seller can change it"));
            }
            let what = sentence!("Asked to {} show {}", action, show.id);
            self.auctions.audit.record_ahead(user.id.as_str(), what).await?;
        }
        Ok(())
    }

    /// Applies a user's change, which must be idempotent, and responds with the show.
    async fn change(
        &self,
        id: &ShowId,
        user: &User,
        action: &'static str,
        change: impl Fn(&mut Show) -> commerce_types::error::Result<()> + Send,
    ) -> Result<axum::Json<api::Show>, Problem> {
        self.authorize(id, user, action).await?;
        self.respond(shows::update(&self.commerce, id, change).await?).await
    }

    /// Like [`Self::change`], if the queue is as the user saw it.
    async fn change_queue(
        &self,
        id: &ShowId,
        user: &User,
        action: &'static str,
        precondition: &Precondition,
        change: impl Fn(&mut Show) -> commerce_types::error::Result<()> + Send + Sync,
    ) -> Result<axum::Json<api::Show>, Problem> {
        let checked = |show: &mut Show| {
            let before = show.queue_etag();
            change(show)?;
            precondition.check_change(&before, &show.queue_etag())
        };
        self.change(id, user, action, checked).await
    }

    async fn respond(&self, show: Show) -> Result<axum::Json<api::Show>, Problem> {
        Ok(axum::Json(self.show_directory.describe(show).await))
    }
}
