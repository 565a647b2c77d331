//! Account endpoints: guests, login, profiles, handles, linked identities, a user's auctions and data export.

pub(crate) mod export;
pub(crate) mod guest;
pub(crate) mod handles;
mod home;
pub(crate) mod identities;
pub(crate) mod login;
pub(crate) mod my_auctions;
pub(crate) mod profile;

use crate::{
    account_store::AccountStore,
    auctions::AuctionsState,
    audit::AuditLog,
    auth::{Authorizer, Tokens, login::ProviderEntry, signer::Signer},
    options::Options,
    rate_limits::RateLimits,
    redis_state::RedisState,
    routing::ShardRouter,
    social::Social,
    util::time::wall_ms,
};
use auction::Id;
use commerce::Commerce;
use std::sync::Arc;

/// State of the login and profile endpoints.
pub(crate) struct AccountsState {
    pub(crate) options: Arc<Options>,
    pub(crate) routes: Arc<ShardRouter>,
    pub(crate) limits: Arc<RateLimits>,
    pub(crate) tokens: Arc<Tokens>,
    pub(crate) authorizer: Arc<Authorizer>,
    pub(crate) signer: Arc<Signer>,
    pub(crate) providers: Arc<Vec<ProviderEntry>>,
    pub(crate) redis: RedisState,
    pub(crate) audit: AuditLog,
    pub(crate) accounts: Arc<AccountStore>,
    pub(crate) commerce: Arc<Commerce>,
    pub(crate) auctions: Arc<AuctionsState>,
    pub(crate) social: Arc<Social>,
}

impl AccountsState {
    /// Revokes all of a user's access tokens: immediately on this edge, and within a second on edges that share Redis.
    fn revoke_tokens(&self, account: &Id) {
        let until_ms = wall_ms() + self.options.access_token_ttl_ms;
        self.tokens.revoke(account, until_ms);
        let (redis, account) = (self.redis.clone(), account.clone());
        tokio::spawn(async move { redis.publish_revocations(&[(account, until_ms)]).await });
    }
}
