//! The state of the handlers, and their checks of the caller.

use auction::{Id, Reason, Rights};
use commerce::{Context, orders::model::ledger::Balances};
use router_audit::AuditLog;
use router_auth::{User, rate_limits::RateLimits};
use router_core::{
    http::problem::{EdgeCode, Problem},
    util::ids::is_registered,
};
use router_users::account_store::AccountStore;
use std::sync::Arc;

/// State of the endpoints of balances and statements.
pub struct BooksState {
    pub limits: Arc<RateLimits>,
    pub audit: AuditLog,
    pub accounts: Arc<AccountStore>,
    pub commerce: Arc<Context>,
}

impl BooksState {
    pub(crate) fn admit_operator(&self, user: &User) -> Result<(), Problem> {
        if !user.rights.has(Rights::OPERATOR) {
            return Err(Problem::reason(Reason::Auth).with_detail("requires the operator role"));
        }
        self.limits.check_command(user)
    }

    /// Admits an operator or an auditor.
    pub(crate) fn admit_staff(&self, user: &User) -> Result<(), Problem> {
        if !user.can_audit() {
            return Err(Problem::reason(Reason::Auth).with_detail("requires the operator or auditor role"));
        }
        self.limits.check_command(user)
    }

    /// Admits a read of the caller's own books, or of those of the seller whom staff name. Returns that seller.
    pub(crate) async fn admit_reader(&self, user: &User, seller: Option<&str>) -> Result<Id, Problem> {
        match seller.filter(|seller| *seller != user.id.as_str()) {
            Some(seller) => {
                self.admit_staff(user)?;
                self.find_seller(seller).await
            }
            None => self.limits.check_command(user).map(|()| user.id.clone()),
        }
    }

    /// Refuses a mistyped id. A guest or an erased account is known by its ledger.
    pub(crate) async fn find_seller(&self, id: &str) -> Result<Id, Problem> {
        let unknown = || Problem::edge(EdgeCode::NoAccount).with_detail("no account or ledger has this id");
        let id = Id::parse(id).ok_or_else(unknown)?;
        let is_known = self.commerce.records.count::<Balances>(&id).await? > 0
            || (is_registered(&id) && self.accounts.name_of(&id).await?.is_some());
        is_known.then_some(id).ok_or_else(unknown)
    }
}
