//! A TTL cache of the display names of accounts and guests, filled from their shards.
//!
//! Bids and orders hold only ids, so this is where an erasure takes the name away. An account that returns has its
//! old id, and therefore has no name in what happened before the erasure.

use super::AccountStore;
use crate::redactions::Redactions;
use auction::Id;
use commerce_core::{
    guest_name,
    ports::{Cluster, Consistency},
    records::RecordStore,
    seller_status::SellerStatus,
};
use futures_util::{StreamExt, stream};
use marketplace::account::AccountOp;
use quick_cache::sync::Cache;
use router_core::{
    http::problem::{EdgeCode, Problem},
    util::{
        ids::{is_guest, is_registered, name_in_guest_id},
        time::wall_ms,
    },
};
use std::{
    collections::BTreeMap,
    future,
    sync::{Arc, OnceLock, Weak},
    time::{Duration, Instant},
};

const TTL: Duration = Duration::from_secs(300);
const RECENT_TTL: Duration = Duration::from_secs(10);
const MAX_CONCURRENT_LOOKUPS: usize = 8;

/// A user's display name, and since when it applies.
#[derive(Clone, Default)]
pub struct UserName {
    /// `None` if the user is erased or unknown.
    pub current: Option<String>,
    /// When the user was last erased.
    pub erased_ms: Option<u64>,
}

impl UserName {
    /// The name to show for something that the user did at `at_ms`. It is empty if an erasure covers that, and `None`
    /// if the user is unknown.
    #[must_use]
    pub fn at(self, at_ms: u64) -> Option<String> {
        match self.erased_ms {
            None => self.current,
            Some(erased_ms) => Some(self.current.filter(|_| at_ms > erased_ms).unwrap_or_default()),
        }
    }
}

#[derive(Clone)]
struct CachedName {
    name: UserName,
    /// When the entry was last stored.
    at: Instant,
    /// The Unix time at which its read began.
    read_ms: u64,
}

pub struct NameCache {
    entries: Cache<Id, CachedName>,
    records: RecordStore,
    /// Weak, and set later, because the tombstones depend on commerce, which depends on the accounts.
    erasures: OnceLock<Weak<Redactions>>,
}

impl NameCache {
    pub fn new(capacity: usize, cluster: Arc<dyn Cluster>) -> NameCache {
        NameCache {
            entries: Cache::new(capacity),
            records: RecordStore::new(cluster).with_consistency(Consistency::Leader),
            erasures: OnceLock::new(),
        }
    }

    /// Invalidates a name as soon as this edge learns of its erasure.
    pub fn follow_erasures(&self, redactions: &Arc<Redactions>) {
        self.erasures.get_or_init(|| Arc::downgrade(redactions));
    }

    fn get(&self, id: &Id) -> Option<CachedName> {
        let redactions = self.erasures.get().and_then(Weak::upgrade);
        let erased_until_ms = redactions.and_then(|redactions| redactions.name_erased_until_ms(id));
        self.entries
            .get(id)
            .filter(|cached| Some(cached.read_ms) > erased_until_ms)
    }

    fn insert(&self, id: &Id, name: UserName, read_ms: u64) {
        let at = Instant::now();
        self.entries.insert(id.clone(), CachedName { name, at, read_ms });
    }
}

impl AccountStore {
    /// A user's display name, or `None` if the user is erased or unknown.
    #[erased::boxed]
    pub async fn name_of(&self, id: &Id) -> Result<Option<String>, Problem> {
        Ok(self.user_name(id).await?.current)
    }

    /// Like [`Self::name_of`], for showing the name on a bid or a purchase.
    #[erased::boxed]
    pub async fn user_name(&self, id: &Id) -> Result<UserName, Problem> {
        // A new guest's name may still be on its way to the shard.
        let ttl = |name: &UserName| match (is_guest(id), &name.current, name.erased_ms) {
            (true, None, None) => RECENT_TTL,
            _ => TTL,
        };
        match self.names.get(id) {
            Some(cached) if cached.at.elapsed() < ttl(&cached.name) => Ok(cached.name),
            _ => self.read_name(id).await,
        }
    }

    /// Like [`Self::name_of`], but notices a change within seconds. While the account's shard is down, it returns the
    /// last known name, and fails if there is none.
    #[erased::boxed]
    pub async fn recent_name_of(&self, id: &Id, timeout: Duration) -> Result<Option<String>, Problem> {
        let known = self.names.get(id);
        match &known {
            Some(cached) if cached.at.elapsed() < RECENT_TTL => return Ok(cached.name.current.clone()),
            // Other callers use the known name meanwhile, so only this one waits.
            Some(cached) => self.names.insert(id, cached.name.clone(), cached.read_ms),
            None => {}
        }
        match tokio::time::timeout(timeout, self.read_name(id)).await {
            Ok(Ok(name)) => Ok(name.current),
            _ => known
                .map(|cached| cached.name.current)
                .ok_or_else(|| Problem::edge(EdgeCode::Unavailable)),
        }
    }

    async fn read_name(&self, id: &Id) -> Result<UserName, Problem> {
        let read_ms = wall_ms();
        let (stored, status) = tokio::join!(self.stored_name(id), self.names.records.get::<SellerStatus>(id, ""));
        let erased_ms = status?.and_then(|status| status.value.erased_ms);
        // An erased guest cannot return, and an earlier guest's id still contains the name.
        let current = stored?.filter(|_| erased_ms.is_none() || !is_guest(id));
        let name = UserName { current, erased_ms };
        self.names.insert(id, name.clone(), read_ms);
        Ok(name)
    }

    async fn stored_name(&self, id: &Id) -> Result<Option<String>, Problem> {
        if is_guest(id) {
            return match name_in_guest_id(id.as_str()) {
                Some(name) => Ok(Some(name)),
                None => Ok(guest_name::read(&self.names.records, id).await?),
            };
        }
        match self.command(id, AccountOp::Read).await {
            Ok(account) => Ok(Some(account.name.clone())),
            Err(Problem { code: "no_account", .. }) => Ok(None),
            Err(problem) => Err(problem),
        }
    }

    /// Display names by id. Omits erased and unknown users, and failed lookups.
    pub async fn names_of(self: &Arc<AccountStore>, ids: impl IntoIterator<Item = Id>) -> BTreeMap<String, String> {
        self.look_up_all(ids.into_iter().collect(), |_, name| name.current)
            .await
    }

    /// The names of a seller and of the buyers in a show that began at `since_ms`. See [`UserName::at`].
    #[erased::boxed]
    pub async fn names_in_show(&self, users: Vec<Id>, seller: &Id, since_ms: u64) -> BTreeMap<String, String> {
        let shown = |id: &Id, name: UserName| if id == seller { name.current } else { name.at(since_ms) };
        self.look_up_all(users, shown).await
    }

    async fn look_up_all(
        &self,
        mut ids: Vec<Id>,
        shown: impl Fn(&Id, UserName) -> Option<String> + Sync,
    ) -> BTreeMap<String, String> {
        ids.retain(|id| is_registered(id) || is_guest(id));
        let shown = &shown;
        let look_up = |id: Id| async move {
            let name = self.user_name(&id).await.ok()?;
            Some((String::from(&id), shown(&id, name)?))
        };
        let lookups: Vec<_> = ids.into_iter().map(look_up).collect();
        let found = stream::iter(lookups)
            .buffer_unordered(MAX_CONCURRENT_LOOKUPS)
            .filter_map(future::ready);
        found.collect().await
    }

    /// Updates a cached name, with `None` for a deleted account. Other edges see a new name when their entry expires.
    pub fn cache_name(&self, id: &Id, name: Option<String>) {
        if let Some(mut cached) = self.names.entries.get(id) {
            cached.name.current = name;
            self.names.insert(id, cached.name, cached.read_ms);
        }
    }

    /// Stores the name of a guest who has none. It needs cluster version 9.
    #[erased::boxed]
    pub async fn store_guest_name(&self, guest: &Id, name: &str) -> Result<(), Problem> {
        let current = Some(name.to_owned());
        let erased_ms = None;
        self.names.insert(guest, UserName { current, erased_ms }, wall_ms());
        let stored = guest_name::store(&self.names.records, guest, name).await;
        Ok(stored.inspect_err(|_| drop(self.names.entries.remove(guest)))?)
    }
}
