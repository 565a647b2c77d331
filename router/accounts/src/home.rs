//! Creates a new account in the edge's market, and finds it again from its identity.
//!
//! The record under the identity's own id decides where the account is: it becomes either the account or an alias of a
//! home id, whichever is committed first. Edges that race, disagree about the markets or fail halfway therefore all
//! reach one account. `marketplace::account::home_ids` describes the ids.

use super::AccountsState;
use auction::Id;
use marketplace::account::{Account, AccountOp, LinkOp, home_ids};
use router_core::{
    http::problem::{EdgeCode, Problem},
    util::home_shard::first_in_market,
};
use std::sync::Arc;

fn alias_of(account: &Id) -> AccountOp {
    let (to, from) = (Some(account.clone()), None);
    AccountOp::Link(LinkOp::SetAlias { to, from })
}

fn is_taken(problem: &Problem) -> bool {
    problem.code == Problem::edge(EdgeCode::IdentityTaken).code
}

/// Runs a sign-in on the record that stands for an identity, and returns that record.
pub(super) async fn sign_in(state: &AccountsState, identity: &Id, command: AccountOp) -> Result<Arc<Account>, Problem> {
    let home = first_in_market(&state.routes.map(), &state.options.region, home_ids(identity));
    // An erased account keeps its id. A new one would shed its strikes, ratings and bans by sellers.
    if let Some(home) = home
        && !commerce::accounts::was_erased(&state.commerce, identity).await?
        && let Err(problem) = state.accounts.command(identity, alias_of(&home)).await
        && !is_taken(&problem)
    {
        return Err(problem);
    }
    let found = state.accounts.command(identity, command.clone()).await?;
    match found.home() {
        Some(home) => state.accounts.command(home, command).await,
        None => Ok(found),
    }
}

/// Makes the record that stands for an identity an alias of `account`, and returns that record's id.
pub(super) async fn link(state: &AccountsState, identity: &Id, account: &Id) -> Result<Id, Problem> {
    let record = match state.accounts.command(identity, alias_of(account)).await {
        Err(problem) if is_taken(&problem) => {
            let found = state.accounts.command(identity, AccountOp::Read).await?;
            let home = found.home().ok_or(problem)?;
            state.accounts.command(home, alias_of(account)).await?
        }
        result => result?,
    };
    Ok(record.id.clone())
}
