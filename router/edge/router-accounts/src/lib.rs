//! Account endpoints: guests, login, profiles, handles, linked identities, a user's auctions and data export.

#![allow(missing_docs, reason = "items are public only for the other crates of the edge")]

mod aliases;
pub mod export;
pub(crate) mod guest;
pub(crate) mod guest_cookie;
pub(crate) mod handles;
mod home;
pub(crate) mod identities;
pub(crate) mod login;
pub mod my_auctions;
mod names;
pub(crate) mod profile;
mod purchase_index;
pub mod refresh_retry;
mod routes;
pub mod summary;

pub use names::NamePolicy;
pub use routes::AccountRoutes;

use auction::Id;
use commerce::{Context, orders::guests::party_ids};
use marketplace::account::{Account, AccountOp};
use router_auctions::AuctionsState;
use router_audit::AuditLog;
use router_auth::{Authorizer, Tokens, login::ProviderEntry, rate_limits::RateLimits, signer::Signer};
use router_core::{http::problem::Problem, options::Options, routing::ShardRouter, util::time::wall_ms};
use router_ephemeral::redis_state::RedisState;
use router_site::social::Social;
use router_users::{
    account_store::AccountStore,
    redactions::Redactions,
    revocations::{PlannedRevocation, Reach, revoke_guest_tokens},
};
use std::sync::Arc;

/// A guest can renew their token at an edge that has yet to learn of its revocation. This covers such tokens too.
const GUEST_RENEWAL_MARGIN_MS: u64 = 86_400_000;

/// State of the login and profile endpoints.
pub struct AccountsState {
    pub options: Arc<Options>,
    pub routes: Arc<ShardRouter>,
    pub limits: Arc<RateLimits>,
    pub tokens: Arc<Tokens>,
    pub authorizer: Arc<Authorizer>,
    pub signer: Arc<Signer>,
    pub providers: Arc<Vec<ProviderEntry>>,
    pub redis: RedisState,
    pub audit: AuditLog,
    pub accounts: Arc<AccountStore>,
    pub redactions: Arc<Redactions>,
    pub commerce: Arc<Context>,
    pub auctions: Arc<AuctionsState>,
    pub social: Arc<Social>,
    pub name_policy: NamePolicy,
}

impl AccountsState {
    /// Runs a command that takes access away, and revokes the user's access tokens: immediately on this edge, and
    /// through a job on all others.
    async fn withdraw_access(&self, id: &Id, command: AccountOp, reach: Reach) -> Result<Arc<Account>, Problem> {
        let revocation = PlannedRevocation::store(&self.commerce, id, reach).await?;
        let account = self.accounts.command(id, command).await?;
        let until_ms = wall_ms() + self.options.access_token_ttl_ms;
        self.revoke_here_and_in_redis(id, until_ms);
        revocation.start(&self.commerce, until_ms).await;
        Ok(account)
    }

    /// Revokes the tokens of an account's claimed guests, so it must run while those are still listed.
    async fn revoke_claimed_guests(&self, account: &Id) -> Result<(), Problem> {
        let until_ms = wall_ms() + self.options.token_ttl_ms + GUEST_RENEWAL_MARGIN_MS;
        let mut guests = party_ids(&self.commerce, account).await?;
        guests.retain(|id| id != account);
        for guest in &guests {
            revoke_guest_tokens(&self.commerce, guest, until_ms).await?;
            self.revoke_here_and_in_redis(guest, until_ms);
        }
        Ok(())
    }

    /// Redis reaches the edges that cannot read the log of revoked tokens.
    fn revoke_here_and_in_redis(&self, id: &Id, until_ms: u64) {
        self.tokens.revoke(id, until_ms);
        let redis = self.redis.clone();
        let revocations = [(id.clone(), until_ms)];
        erased::spawn(async move { redis.publish_revocations(&revocations).await });
    }
}
