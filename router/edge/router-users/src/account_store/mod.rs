//! Access to user accounts for all features: commands at the account's shard, cached display names, and each user's
//! index of auctions.

mod auction_index;
pub mod handles;
mod identities;
mod name_cache;

use auction::{Id, Reason, Rights};
pub use auction_index::IndexQueue;
use marketplace::account::{self, Account, AccountOp};
pub use name_cache::{NameCache, UserName};
use router_auth::{User, rate_limits::RateLimits, text::generated_name::visible_or_substitute};
use router_core::{
    http::problem::{EdgeCode, Problem},
    ports::Accounts,
    routing::{ShardRouter, account_effect},
};
use std::sync::Arc;

/// The edge's client of the accounts in the shards.
pub struct AccountStore {
    pub routes: Arc<ShardRouter>,
    pub limits: Arc<RateLimits>,
    pub port: Arc<dyn Accounts>,
    pub names: NameCache,
    /// Pending and recent updates to users' auction indexes.
    pub index_queue: IndexQueue,
}

impl AccountStore {
    /// Runs an account command or query at the leader of the account's shard.
    #[erased::boxed]
    pub async fn command(&self, account: &Id, command: account::AccountOp) -> Result<Arc<account::Account>, Problem> {
        self.try_command(account, command).await?.map_err(to_problem)
    }

    /// Like [`AccountStore::command`], for a caller that handles some of the shard's rejections.
    #[erased::boxed]
    pub async fn try_command(&self, account: &Id, command: AccountOp) -> Result<account::AccountResult, Problem> {
        let shard = self.routes.shard_of(account);
        let response = self.routes.call_leader(shard, account_effect(&command), |node| {
            let command = command.clone();
            async move { self.port.account_command(node, shard, account, command).await }
        });
        Ok(response.await?.map(with_clean_name))
    }

    /// Runs a rate-limited command on the caller's own account.
    #[erased::boxed]
    pub async fn own_command(&self, user: &User, command: AccountOp) -> Result<Arc<Account>, Problem> {
        self.limits.check_command(user)?;
        if !user.rights.has(Rights::MEMBER) {
            return Err(Problem::reason(Reason::Auth).with_detail("guests have no account"));
        }
        self.command(&user.id, command).await
    }
}

/// Earlier releases stored names as they were typed. An alias and an erased account have none.
fn with_clean_name(mut account: Arc<Account>) -> Arc<Account> {
    if !account.name.is_empty() {
        let name = visible_or_substitute(&account.id, &account.name).into_string();
        if name != account.name {
            Arc::make_mut(&mut account).name = name;
        }
    }
    account
}

/// The response to a rejected account command.
pub fn to_problem(refusal: account::AccountError) -> Problem {
    match refusal {
        account::AccountError::NotFound => Problem::edge(EdgeCode::NoAccount),
        account::AccountError::SessionEnded | account::AccountError::TokenReused => {
            Problem::edge(EdgeCode::SessionEnded)
        }
        account::AccountError::Banned => Problem::edge(EdgeCode::Blocked),
        account::AccountError::TooLong => Problem::edge(EdgeCode::TooLarge),
        account::AccountError::Taken => Problem::edge(EdgeCode::IdentityTaken),
        account::AccountError::RightsChanged => commerce_types::error::Error::PreconditionFailed.into(),
        account::AccountError::TooMany => {
            let most = format!("at most {} linked identities", account::LINKS_MAX);
            Problem::reason(Reason::Invalid).with_detail(most)
        }
    }
}
