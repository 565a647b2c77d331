//! The list of users whose access tokens were revoked by a demotion, a ban or a global logout.
//!
//! Tokens have no id, but a token's expiry implies when it was issued. An entry therefore holds the latest expiry that
//! is revoked, and can be dropped at that time.
//!
//! An entry is never evicted before it expires, because that would make revoked tokens valid again. The map is bounded by
//! the number of accounts that were revoked within one token lifetime.

use auction::Id;
use parking_lot::RwLock;
use router_core::util::time::wall_ms;
use std::{
    collections::{HashMap, HashSet},
    sync::atomic::{AtomicBool, Ordering},
};

#[derive(Default)]
pub(super) struct RevocationList {
    /// Lets every request skip the lock in the common case that nothing was ever revoked.
    any: AtomicBool,
    until_ms: RwLock<HashMap<Id, u64>>,
    /// Banned guests. Unlike a revocation, a ban can be lifted.
    banned: RwLock<HashSet<Id>>,
}

impl RevocationList {
    pub(super) fn add(&self, user_id: &Id, until_ms: u64) {
        if until_ms <= wall_ms() {
            return;
        }
        let mut list = self.until_ms.write();
        if list.len() == list.capacity() {
            let now_ms = wall_ms();
            list.retain(|_, until| *until > now_ms);
            // Leave room for as many entries again, so that the sweeps cost constant time per insertion.
            let live = list.len();
            list.reserve(live);
        }
        let until = list.entry(user_id.clone()).or_default();
        *until = until_ms.max(*until);
        self.any.store(true, Ordering::Relaxed);
    }

    pub(super) fn set_banned(&self, guests: Vec<Id>) {
        self.any.fetch_or(!guests.is_empty(), Ordering::Relaxed);
        *self.banned.write() = guests.into_iter().collect();
    }

    /// The entries that have not expired.
    pub(super) fn all(&self) -> Vec<(Id, u64)> {
        let (list, now_ms) = (self.until_ms.read(), wall_ms());
        let active = list.iter().filter(|(_, until_ms)| **until_ms > now_ms);
        active.map(|(user_id, until_ms)| (user_id.clone(), *until_ms)).collect()
    }

    pub(super) fn is_banned(&self, guest: &Id) -> bool {
        self.banned.read().contains(guest)
    }

    pub(super) fn contains(&self, user_id: &Id, expires_at_ms: u64) -> bool {
        let until = || self.until_ms.read().get(user_id).copied();
        let is_revoked = || until().is_some_and(|until| expires_at_ms <= until);
        self.any.load(Ordering::Relaxed) && (is_revoked() || self.is_banned(user_id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn account(n: usize) -> Id {
        Id::parse(&format!("account-{n}")).unwrap()
    }

    #[test]
    fn no_revocation_is_dropped_before_it_expires() {
        const ACCOUNTS: usize = 100_001;
        let (list, until_ms) = (RevocationList::default(), wall_ms() + 3_600_000);
        (0..ACCOUNTS).for_each(|n| list.add(&account(n), until_ms));
        assert_eq!(list.all().len(), ACCOUNTS);
    }

    #[test]
    fn expired_revocations_are_swept() {
        let list = RevocationList::default();
        list.until_ms.write().insert(account(0), 1);
        (1..100).for_each(|n| list.add(&account(n), wall_ms() + 3_600_000));
        assert!(!list.until_ms.read().contains_key(&account(0)));
    }
}
