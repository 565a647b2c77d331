//! Access to user accounts for all features: commands at the account's shard, cached display names, and each user's
//! index of auctions.

mod auction_index;
pub(crate) mod handles;
mod name_cache;

use crate::{
    auth::User,
    http::problem::{EdgeCode, Problem},
    ports::Accounts,
    rate_limits::RateLimits,
    routing::ShardRouter,
};
use auction::{Id, Reason, Rights};
pub(crate) use auction_index::IndexQueue;
use marketplace::account::{self, Account, AccountOp};
use name_cache::NameCache;
use std::sync::Arc;

/// The edge's client of the accounts in the shards.
pub(crate) struct AccountStore {
    pub(crate) routes: Arc<ShardRouter>,
    pub(crate) limits: Arc<RateLimits>,
    pub(crate) port: Arc<dyn Accounts>,
    pub(crate) names: NameCache,
    /// Pending and recent updates to users' auction indexes.
    pub(crate) index_queue: IndexQueue,
}

impl AccountStore {
    /// Runs an account command or query at the leader of the account's shard.
    pub(crate) async fn command(
        &self,
        account: &Id,
        command: account::AccountOp,
    ) -> Result<Arc<account::Account>, Problem> {
        let shard = self.routes.shard_of(account);
        let response = self.routes.at_leader(shard, |node| {
            let command = command.clone();
            async move { self.port.account_command(node, shard, account, command).await }
        });
        response.await?.map_err(|refusal| match refusal {
            account::AccountError::NotFound => Problem::edge(EdgeCode::NoAccount),
            account::AccountError::SessionEnded | account::AccountError::TokenReused => {
                Problem::edge(EdgeCode::SessionEnded)
            }
            account::AccountError::Banned => Problem::edge(EdgeCode::Blocked),
            account::AccountError::TooLong => Problem::edge(EdgeCode::TooLarge),
            account::AccountError::Taken => Problem::edge(EdgeCode::IdentityTaken),
            account::AccountError::TooMany => {
                let most = format!("at most {} linked identities", account::LINKS_MAX);
                Problem::reason(Reason::Invalid).with_detail(most)
            }
        })
    }

    /// Runs a rate-limited command on the caller's own account.
    pub(crate) async fn own_command(&self, user: &User, command: AccountOp) -> Result<Arc<Account>, Problem> {
        self.limits.check_command(user)?;
        if !user.rights.has(Rights::MEMBER) {
            return Err(Problem::reason(Reason::Auth).with_detail("guests have no account"));
        }
        self.command(&user.id, command).await
    }
}
