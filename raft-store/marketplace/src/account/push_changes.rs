//! Tells the sender of push messages which subscribers have changed, so that it need not list them all again.
//!
//! The log is local to a replica, and is in neither snapshots nor digests.

use super::Account;
use alloc::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};
use auction::Id;

/// A reader that is further behind gets all subscribers.
const LOG_MAX: usize = 4_096;

/// A position in a leader's log of changes. It is valid for one term, because a follower may install a snapshot.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PushCursor {
    term: u64,
    generation: u64,
    revision: usize,
}

/// A shard's changed subscribers.
#[derive(Debug)]
pub struct PushChanges {
    /// The position after these changes.
    pub cursor: PushCursor,
    /// Whether `accounts` has all subscribers.
    pub is_complete: bool,
    /// `None` for an account that no longer subscribes.
    pub accounts: BTreeMap<Id, Option<Arc<Account>>>,
}

/// By shard number.
pub type PushCursors = BTreeMap<u32, PushCursor>;
/// By shard number.
pub type PushChangesByShard = BTreeMap<u32, PushChanges>;

#[derive(Clone, Debug, Default)]
struct PushLog {
    revision: usize,
    newest_first: VecDeque<Id>,
}

impl PushLog {
    fn record(&mut self, account: &Id) {
        self.revision += 1;
        self.newest_first.truncate(LOG_MAX - 1);
        self.newest_first.push_front(account.clone());
    }

    fn after(&self, revision: usize) -> Option<BTreeSet<Id>> {
        let count = self.revision.checked_sub(revision)?;
        (count <= self.newest_first.len()).then(|| self.newest_first.iter().take(count).cloned().collect())
    }
}

/// A shard's accounts that have a push subscription, and the log of their changes.
#[derive(Clone, Debug, Default)]
pub struct PushSubscribers {
    generation: u64,
    accounts: BTreeMap<Id, Arc<Account>>,
    log: PushLog,
}

impl PushSubscribers {
    /// Indexes the subscribers among `accounts`. The cursors of another `generation` of the index are not valid for it.
    pub fn new(generation: u64, accounts: impl IntoIterator<Item = Arc<Account>>) -> PushSubscribers {
        let subscribers = accounts.into_iter().filter(|account| account.has_push_subscription());
        PushSubscribers {
            generation,
            accounts: subscribers.map(|account| (account.id.clone(), account)).collect(),
            log: PushLog::default(),
        }
    }

    /// Records an account's new state, which is `None` if it was deleted.
    pub fn update(&mut self, id: &Id, account: Option<&Arc<Account>>) {
        if let Some(subscriber) = account.filter(|account| account.has_push_subscription()) {
            self.accounts.insert(id.clone(), subscriber.clone());
            self.log.record(id);
        } else if self.accounts.remove(id).is_some() {
            self.log.record(id);
        }
    }

    /// The subscribers that have changed since `after`, on the leader of `term`.
    #[must_use]
    pub fn changes(&self, term: u64, after: Option<&PushCursor>) -> PushChanges {
        let after = after.filter(|after| after.term == term && after.generation == self.generation);
        let changed = after.and_then(|after| self.log.after(after.revision));
        let with_account = |id: &Id| (id.clone(), self.accounts.get(id).cloned());
        PushChanges {
            cursor: PushCursor {
                term,
                generation: self.generation,
                revision: self.log.revision,
            },
            is_complete: changed.is_none(),
            accounts: match changed {
                Some(ids) => ids.iter().map(with_account).collect(),
                None => self.accounts.keys().map(with_account).collect(),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cursor_of_another_term_or_beyond_the_log_gets_all_subscribers() {
        let mut subscribers = PushSubscribers::default();
        let cursor = subscribers.changes(1, None).cursor;
        assert!(subscribers.changes(2, Some(&cursor)).is_complete);
        assert!(PushSubscribers::new(1, []).changes(1, Some(&cursor)).is_complete);
        for _ in 0..=LOG_MAX {
            assert!(subscribers.log.newest_first.len() <= LOG_MAX);
            subscribers.log.record(&Id::parse("ann").unwrap());
        }
        let caught_up = subscribers.changes(1, Some(&cursor));
        assert!(caught_up.is_complete);
        assert!(!subscribers.changes(1, Some(&caught_up.cursor)).is_complete);
    }
}
