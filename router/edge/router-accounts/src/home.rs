//! Creates a new account in the edge's market, and finds it again from its identity.
//!
//! The record under the identity's own id decides where the account is: it becomes either the account or an alias of a
//! home id, whichever is committed first. Edges that race, disagree about the markets or fail halfway therefore all
//! reach one account. `marketplace::account::home_ids` describes the ids.

use super::AccountsState;
use auction::Id;
use marketplace::account::{Account, AccountError, AccountOp, LinkOp, home_ids};
use router_auth::text::generated_name;
use router_core::{http::problem::Problem, util::home_shard::first_in_market};
use router_users::account_store::to_problem;
use std::sync::Arc;

fn alias_of(account: &Id) -> AccountOp {
    let (to, from) = (Some(account.clone()), None);
    AccountOp::Link(LinkOp::SetAlias { to, from })
}

/// Points a new identity to a home id in this edge's market. An identity that has an account keeps it.
async fn claim_home(state: &AccountsState, identity: &Id) -> Result<(), Problem> {
    let Some(home) = first_in_market(&state.routes.map(), &state.options.region, home_ids(identity)) else {
        return Ok(());
    };
    // An erased account keeps its id. A new one would shed its strikes, ratings and bans by sellers.
    if commerce::accounts::was_erased(&state.commerce, identity).await? {
        return Ok(());
    }
    match state.accounts.try_command(identity, alias_of(&home)).await? {
        Ok(_) | Err(AccountError::Taken) => Ok(()),
        Err(refusal) => Err(to_problem(refusal)),
    }
}

/// Runs a sign-in on the record that stands for an identity, and returns that record.
pub(super) async fn sign_in(state: &AccountsState, identity: &Id, command: AccountOp) -> Result<Arc<Account>, Problem> {
    claim_home(state, identity).await?;
    let found = sign_in_at(state, identity, command.clone()).await?;
    match found.home() {
        Some(home) => sign_in_at(state, home, command).await,
        None => Ok(found),
    }
}

/// Runs a sign-in on one record. An account that was erased starts with a generated name: its id is in old auctions,
/// and the provider's name is probably the one that was erased.
pub(super) async fn sign_in_at(
    state: &AccountsState,
    id: &Id,
    mut command: AccountOp,
) -> Result<Arc<Account>, Problem> {
    if let AccountOp::SignIn { name, .. } = &mut command
        && commerce::accounts::was_erased(&state.commerce, id).await?
    {
        *name = generated_name::random().into_string();
    }
    state.accounts.command(id, command).await
}

/// Makes the record that stands for an identity an alias of `account`, and returns that record's id.
pub(super) async fn link(state: &AccountsState, identity: &Id, account: &Id) -> Result<Id, Problem> {
    let record = match state.accounts.try_command(identity, alias_of(account)).await? {
        // The identity may point to its home id, whose record then stands for it.
        Err(AccountError::Taken) => {
            let found = state.accounts.command(identity, AccountOp::Read).await?;
            let home = found.home().ok_or_else(|| to_problem(AccountError::Taken))?;
            state.accounts.command(home, alias_of(account)).await?
        }
        result => result.map_err(to_problem)?,
    };
    Ok(record.id.clone())
}
