//! People who were shut out, or have signed out everywhere: their tokens are worth nothing before they end.
//!
//! A token has no number of its own; when it ends tells when it was made. So what is known of a person is the latest end that no good token
//! has any more, and that it may be forgotten then.
//!
//! An entry is never evicted before it expires, because that would make revoked tokens valid again. The map is bounded by
//! the number of accounts that were revoked within one token lifetime.

use super::{User, wall_ms};
use auction::Id;
use parking_lot::Mutex;
use std::{
    collections::HashMap,
    sync::atomic::{AtomicBool, Ordering},
};

#[derive(Default)]
pub(super) struct Denied {
    /// There is somebody: it is asked with each call, and there hardly ever is.
    any: AtomicBool,
    until_ms: Mutex<HashMap<Id, u64>>,
}

impl Denied {
    pub(super) fn add(&self, person: &Id, until_ms: u64) {
        if until_ms <= wall_ms() {
            return;
        }
        let mut denied = self.until_ms.lock();
        if denied.len() == denied.capacity() {
            let now_ms = wall_ms();
            denied.retain(|_, until| *until > now_ms);
            // Leave room for as many entries again, so that the sweeps cost constant time per insertion.
            let live = denied.len();
            denied.reserve(live);
        }
        let until = denied.entry(person.clone()).or_default();
        *until = until_ms.max(*until);
        self.any.store(true, Ordering::Relaxed);
    }

    /// Those whom it still concerns.
    pub(super) fn all(&self) -> Vec<(Id, u64)> {
        let (denied, now_ms) = (self.until_ms.lock(), wall_ms());
        let lasting = denied.iter().filter(|(_, until_ms)| **until_ms > now_ms);
        lasting.map(|(person, until_ms)| (person.clone(), *until_ms)).collect()
    }

    pub(super) fn holds(&self, user: &User) -> bool {
        let until = || self.until_ms.lock().get(&user.id).copied();
        self.any.load(Ordering::Relaxed) && until().is_some_and(|until| user.expires_at_ms <= until)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn account(n: usize) -> Id {
        Id::parse(&format!("account-{n}")).unwrap()
    }

    #[test]
    fn no_revocation_is_dropped_before_it_expires() {
        const ACCOUNTS: usize = 100_001;
        let (denied, until_ms) = (Denied::default(), wall_ms() + 3_600_000);
        (0..ACCOUNTS).for_each(|n| denied.add(&account(n), until_ms));
        assert_eq!(denied.all().len(), ACCOUNTS);
    }

    #[test]
    fn expired_revocations_are_swept() {
        let denied = Denied::default();
        denied.until_ms.lock().insert(account(0), 1);
        (1..100).for_each(|n| denied.add(&account(n), wall_ms() + 3_600_000));
        assert!(!denied.until_ms.lock().contains_key(&account(0)));
    }
}
