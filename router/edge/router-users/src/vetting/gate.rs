//! What the site requires of a seller, beyond the role. A site that requires nothing causes no read.
//!
//! An approved application is needed for everything. An accepted identity is needed only to go public, so that a seller
//! can import lots and rehearse while staff verify theirs.

use auction::{AuctionId, Id, Phase, Rights};
use commerce_core::{
    context::Context,
    site::{
        self, Selling,
        applications::{self, ApplicationStatus},
        consents::Consents,
    },
};
use commerce_identity::selling;
use marketplace::account::AccountOp;
use router_auth::{User, granted_rights};
use router_core::{
    http::problem::{EdgeCode, Problem},
    options::Options,
    ports::Freshness,
    routing::ShardRouter,
};

/// Whether the user needs an approved application. Operators do not, because they could approve themselves.
#[erased::boxed]
pub async fn needs_approval(cx: &Context, user: &User) -> Result<bool, Problem> {
    Ok(!user.rights.has(Rights::OPERATOR) && site::current(cx).await?.settings.selling == Selling::Approval)
}

/// Admits a request that makes a lot or a show public. It may notify the user, so check first that they own the object.
#[erased::boxed]
pub async fn require_identity(cx: &Context, user: &User) -> Result<(), Problem> {
    let is_admitted = admit(cx, user).await?;
    is_admitted
        .then_some(())
        .ok_or_else(|| Problem::edge(EdgeCode::IdentityRequired))
}

/// Like [`require_identity`], for an auction whose owner is not yet known. Its shard rejects anyone else's command.
#[erased::boxed]
pub async fn require_identity_of_owner(
    cx: &Context,
    routes: &ShardRouter,
    user: &User,
    auction: &AuctionId,
) -> Result<(), Problem> {
    match own_phase(cx, routes, user, auction).await? {
        Some(_) => require_identity(cx, user).await,
        None => Ok(()),
    }
}

/// Admits an edit. A scheduled auction opens by itself, so an edit could put another item on sale.
#[erased::boxed]
pub async fn require_identity_if_scheduled(
    cx: &Context,
    routes: &ShardRouter,
    user: &User,
    auction: &AuctionId,
) -> Result<(), Problem> {
    match own_phase(cx, routes, user, auction).await? {
        Some(Phase::Scheduled) => require_identity(cx, user).await,
        _ => Ok(()),
    }
}

/// `None` if the site requires no identity, or the auction is not the user's.
async fn own_phase(
    cx: &Context,
    routes: &ShardRouter,
    user: &User,
    auction: &AuctionId,
) -> Result<Option<Phase>, Problem> {
    if !selling::is_required(cx).await? {
        return Ok(None);
    }
    let view = routes.read(auction, Freshness::Linearizable).await?;
    Ok((view.definition.seller == user.id).then_some(view.phase))
}

/// Operators also start other sellers' lots.
async fn admit(cx: &Context, user: &User) -> Result<bool, Problem> {
    Ok(user.rights.has(Rights::OPERATOR) || selling::admit(cx, &user.id).await?)
}

/// Whether a seller's shows must stay private, for a request that is not made with the seller's own token.
#[erased::boxed]
pub async fn awaits_identity(cx: &Context, options: &Options, seller: &Id) -> Result<bool, Problem> {
    if !selling::is_overdue(cx, seller).await? {
        return Ok(false);
    }
    let account = cx.ports.cluster.account(seller, AccountOp::Read).await?;
    Ok(!account.is_ok_and(|account| granted_rights(options, &account).has(Rights::OPERATOR)))
}

/// Admits a request that creates, rehearses or starts a lot.
#[erased::boxed]
pub async fn require_approval(cx: &Context, user: &User) -> Result<(), Problem> {
    if !needs_approval(cx, user).await? {
        return Ok(());
    }
    match Box::pin(applications::of(cx, &user.id)).await? {
        Some(application) if application.status == ApplicationStatus::Approved => Ok(()),
        _ => Err(Problem::edge(EdgeCode::SellerNotApproved)),
    }
}

/// Admits a request that creates a lot or a show. Starting one needs no consent, so new terms interrupt no queue.
#[erased::boxed]
pub async fn require_may_list(cx: &Context, user: &User) -> Result<(), Problem> {
    require_approval(cx, user).await?;
    // Starts the grace period.
    admit(cx, user).await?;
    let site = site::current(cx).await?;
    if site.documents.is_empty() {
        return Ok(());
    }
    let consents = Box::pin(Consents::of(cx, &user.id)).await?;
    let is_complete = consents.pending(&site).is_empty();
    is_complete
        .then_some(())
        .ok_or_else(|| Problem::edge(EdgeCode::ConsentRequired))
}
