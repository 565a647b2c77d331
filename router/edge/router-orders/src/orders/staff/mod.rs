//! What operators and auditors see of the whole site's orders: the sales report, the search, and its export.

pub(crate) mod export;
pub(crate) mod report;
pub(crate) mod search;

use super::OrdersState;
use auction::Reason;
use router_auth::User;
use router_core::http::problem::Problem;

fn authorize(state: &OrdersState, user: &User) -> Result<(), Problem> {
    if !user.can_audit() {
        return Err(Problem::reason(Reason::Auth).with_detail("requires the operator or auditor role"));
    }
    state.limits.check_command(user)
}
