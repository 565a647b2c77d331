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
    let (what, why) = match action {
        Action::Pause { for_ms: None } => (sentence!("Paused auction {}", auction), None),
        Action::Pause { for_ms: Some(ms) } => (sentence!("Paused auction {}", auction).with("duration_ms", ms), None),
        Action::Resume => (sentence!("Resumed auction {}", auction), None),
        Action::Extend { ms } => (sentence!("Extended auction {}", auction).with("duration_ms", ms), None),
        Action::Cancel { reason } => (sentence!("Canceled auction {}", auction), Some(reason.as_str())),
        Action::RemoveBids { .. } => (
            sentence!("Removed the leading bidder's bids from auction {}", auction),
            None,
        ),
        Action::Delete { .. } => (sentence!("Deleted auction {}", auction), None),
        _ => return Ok(AuditedAction::default()),
    };
    if !user.rights.has(Rights::OPERATOR) {
        return Ok(AuditedAction::default());
    }
    let view = Box::pin(state.routes.find(auction, Freshness::AtLeast(0))).await;
    if view.is_ok_and(|view| view.definition.seller == user.id) {
        return Ok(AuditedAction::default());
    }
    state.audit.begin(user, what, why).await
}
