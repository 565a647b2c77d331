//! The audit entries of operators' commands on other sellers' auctions.

use crate::AuctionsState;
use auction::{Action, AuctionId, Rights};
use router_audit::AuditedAction;
use router_auth::User;
use router_core::{http::problem::Problem, ports::Freshness, sentence};

/// Records a command before it is submitted, if it needs an entry.
pub(crate) async fn begin(
    state: &AuctionsState,
    user: &User,
    auction: &AuctionId,
    action: &Action,
) -> Result<AuditedAction, Problem> {
    let (verb, why) = match action {
        Action::Pause { .. } => ("Paused", None),
        Action::Resume => ("Resumed", None),
        Action::Extend { .. } => ("Extended", None),
        Action::Cancel { reason } => ("Canceled", Some(reason.as_str())),
        Action::RemoveBids { .. } => ("Removed the leading bidder's bids from", None),
        Action::Delete { .. } => ("Deleted", None),
        _ => return Ok(AuditedAction::default()),
    };
    if !user.rights.has(Rights::OPERATOR) {
        return Ok(AuditedAction::default());
    }
    let view = Box::pin(state.routes.find(auction, Freshness::AtLeast(0))).await;
    if view.is_ok_and(|view| view.definition.seller == user.id) {
        return Ok(AuditedAction::default());
    }
    state
        .audit
        .begin(user, sentence!("{} auction {}", verb, auction), why)
        .await
}
