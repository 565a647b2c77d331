//! The HTTP API of payments, apart from an order's own actions. The rules are in `commerce::processor`.
//!
//! ```text
//!   site     how this site takes payments       wallet           a buyer's address and card
//!   webhook  the card processor's events        payout_account   a seller's account at the processor
//!   monitor  the gauge of stuck payments        reconciliation   the orders against the processor's records
//!   debt     a seller pays their debt
//! ```

pub(crate) mod debt;
pub mod monitor;
pub mod payout_account;
pub mod reconciliation;
pub(crate) mod site;
pub mod wallet;
pub(crate) mod webhook;

use auction::Reason;
use commerce::Context;
use router_audit::AuditLog;
use router_auth::{User, login::flow_state::is_local_path, rate_limits::RateLimits};
use router_core::{
    http::{problem::Problem, text::invalid},
    util::ids::is_registered,
};
use serde::Serialize;
use std::sync::Arc;
use utoipa::ToSchema;

/// State of the payment endpoints.
pub struct PaymentsState {
    pub options: Arc<router_core::options::Options>,
    pub limits: Arc<RateLimits>,
    pub tokens: Arc<router_auth::Tokens>,
    pub audit: AuditLog,
    pub commerce: Arc<Context>,
}

impl PaymentsState {
    /// Refuses a guest, and applies the rate limit of commands.
    fn admit(&self, user: &User) -> Result<(), Problem> {
        self.limits.check_command(user)?;
        let refused = || Problem::reason(Reason::Auth).with_detail("requires an account");
        is_registered(&user.id).then_some(()).ok_or_else(refused)
    }
}

/// A page of the payment provider.
#[derive(Serialize, ToSchema)]
pub(crate) struct ProviderPage {
    /// Where to send the browser.
    url: String,
}

/// Refuses a path that would make the provider's page redirect to another site.
fn check_return_path(path: &str) -> Result<(), Problem> {
    let cause = "must be a percent-encoded path on this site, such as /wallet, without a fragment";
    is_local_path(path)
        .then_some(())
        .ok_or_else(|| invalid("return_path", cause))
}
