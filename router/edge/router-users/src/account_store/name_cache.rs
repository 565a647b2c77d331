//! A TTL cache of registered users' display names, filled from the accounts' shards.

use super::AccountStore;
use auction::Id;
use futures_util::{StreamExt, stream};
use marketplace::account::AccountOp;
use quick_cache::sync::Cache;
use router_core::{
    http::problem::{EdgeCode, Problem},
    util::ids::is_registered,
};
use std::{
    collections::BTreeMap,
    future,
    sync::Arc,
    time::{Duration, Instant},
};

const TTL: Duration = Duration::from_secs(300);
const RECENT_TTL: Duration = Duration::from_secs(10);
const MAX_CONCURRENT_LOOKUPS: usize = 8;

#[derive(Clone)]
pub struct CachedName {
    /// `None` if the account does not exist.
    name: Option<String>,
    at: Instant,
}

pub(crate) type NameCache = Cache<Id, CachedName>;

impl AccountStore {
    /// A registered user's display name, or `None` if there is no such account.
    #[erased::boxed]
    pub async fn name_of(&self, id: &Id) -> Result<Option<String>, Problem> {
        self.name_within(id, TTL).await
    }

    /// Like [`Self::name_of`], but ignores a cached name that is older than `max_age`.
    #[erased::boxed]
    pub async fn name_within(&self, id: &Id, max_age: Duration) -> Result<Option<String>, Problem> {
        if let Some(cached) = self
            .names
            .get(id)
            .filter(|cached| cached.at.elapsed() < max_age.min(TTL))
        {
            return Ok(cached.name);
        }
        self.read_name(id).await
    }

    /// Like [`Self::name_of`], but notices a change within seconds. While the account's shard is down, it returns the
    /// last known name, and fails if there is none.
    #[erased::boxed]
    pub async fn recent_name_of(&self, id: &Id, timeout: Duration) -> Result<Option<String>, Problem> {
        let known = self.names.get(id);
        match &known {
            Some(cached) if cached.at.elapsed() < RECENT_TTL => return Ok(cached.name.clone()),
            // Other callers use the known name meanwhile, so only this one waits.
            Some(cached) => self.cache_name(id, cached.name.clone()),
            None => {}
        }
        match tokio::time::timeout(timeout, self.read_name(id)).await {
            Ok(Ok(name)) => Ok(name),
            _ => known
                .map(|cached| cached.name)
                .ok_or_else(|| Problem::edge(EdgeCode::Unavailable)),
        }
    }

    async fn read_name(&self, id: &Id) -> Result<Option<String>, Problem> {
        let name = match self.command(id, AccountOp::Read).await {
            Ok(account) => Some(account.name.clone()),
            Err(Problem { code: "no_account", .. }) => None,
            Err(problem) => return Err(problem),
        };
        self.cache_name(id, name.clone());
        Ok(name)
    }

    /// Display names by id. Omits guests and failed lookups.
    pub async fn names_of(self: &Arc<AccountStore>, ids: impl IntoIterator<Item = Id>) -> BTreeMap<String, String> {
        let lookups = ids.into_iter().filter(is_registered).map(|id| {
            let store = self.clone();
            async move { Some((String::from(&id), store.name_of(&id).await.ok()??)) }
        });
        let found = stream::iter(lookups)
            .buffer_unordered(MAX_CONCURRENT_LOOKUPS)
            .filter_map(future::ready);
        found.collect().await
    }

    /// Caches a new name, or `None` for a deleted account. Other edges see the change when their entry expires.
    pub fn cache_name(&self, id: &Id, name: Option<String>) {
        let at = Instant::now();
        self.names.insert(id.clone(), CachedName { name, at });
    }
}
