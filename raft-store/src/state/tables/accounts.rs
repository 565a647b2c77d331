//! A replica's accounts, with the trees of push subscribers and of sellers that each merge derives from them.

use super::{
    lazy_index::{IndexRead, LazyIndex},
    paged_map::{Lookup, Overlay, PagedMap, PinnedEntry, TreeValue, corrupt, key_of, parse_key, stored_digest},
};
use crate::codec::ProtoCodec;
use auction::Id;
use block_tree::{BlockSource, Table, Transaction, Tree, UnreadableBlock, View};
use bytes::Bytes;
use marketplace::account::{
    Account, AccountCommand, AccountResult, PushChanges, PushCursor, PushSubscribers, SellerNames,
};
use proto::log::v1 as log_pb;
use std::{collections::BTreeSet, io, mem, sync::Arc};

/// A `log.v1.Account` for each id.
pub(crate) const ACCOUNTS: Table = Table {
    name: "accounts",
    digest: Some(stored_digest::<Account>),
};
/// A copy of each account that has a push subscription, so that a new leader reads no others.
pub(crate) const SUBSCRIBERS: Table = Table {
    name: "subscribers",
    digest: None,
};
/// The display name of each account that sells.
pub(crate) const SELLERS: Table = Table {
    name: "sellers",
    digest: None,
};

/// The estimated memory of a session or a linked identity.
const SESSION_BYTES: usize = 256;
const RELATION_BYTES: usize = 64;

impl TreeValue for Account {
    const TABLE: Table = ACCOUNTS;

    fn encode(&self, _: &Id) -> Bytes {
        self.to_bytes()
    }

    fn decode(encoded: Bytes) -> io::Result<(Id, Account)> {
        let account = Account::from_bytes(encoded).map_err(corrupt)?;
        Ok((account.id.clone(), account))
    }

    fn entry_digest(&self, _: &Id) -> [u8; 32] {
        self.digest()
    }

    fn memory_bytes(&self) -> usize {
        let sessions = (self.sessions.len() + self.linked.len()) * SESSION_BYTES;
        size_of::<Account>() + sessions + self.auctions.len() * RELATION_BYTES
    }
}

/// An account's value in `SUBSCRIBERS` or `SELLERS`, if it has one.
fn derived_value(table: &Table, account: &Account) -> Option<Bytes> {
    if table.name == SUBSCRIBERS.name {
        account.has_push_subscription().then(|| account.to_bytes())
    } else {
        account.seller_name().map(|name| name.clone().into())
    }
}

/// Derives the entries of a corrupt block of `SUBSCRIBERS` or `SELLERS` again, from the accounts in `txn`. Blocks.
pub(crate) fn rederive(txn: &mut Transaction, lost: &UnreadableBlock) -> io::Result<()> {
    let mut reader = txn.tree(ACCOUNTS.name)?.reader(BlockSource::File);
    let start = reader.partition_point(|key| Some(key) <= lost.after.as_deref())?;
    let end = reader.partition_point(|key| *key <= *lost.block.summary.last_key)?;
    for entry in reader.entries(start..end) {
        let (id, account) = Account::decode(entry?.value)?;
        if let Some(value) = derived_value(&lost.table, &account) {
            txn.put(&lost.table, key_of(&id), &value)?;
        }
    }
    txn.end_run(lost.table.name)
}

/// All accounts of a shard.
#[derive(Clone, Debug, Default)]
pub(crate) struct PagedAccounts {
    all: PagedMap<Account>,
    subscriber_tree: Tree,
    seller_tree: Tree,
    subscribers: LazyIndex<PushSubscribers>,
    sellers: LazyIndex<Arc<SellerNames>>,
}

impl PagedAccounts {
    /// A table that has all of `accounts` in its overlay.
    pub(crate) fn from_snapshot(accounts: Vec<Account>) -> PagedAccounts {
        let mut table = PagedAccounts::default();
        for account in accounts {
            let id = account.id.clone();
            table.all.update(&id, |stored| *stored = Some(Arc::new(account)));
        }
        table
    }

    /// Takes the fields that `write_head` wrote.
    pub(crate) fn from_head(head: &mut log_pb::State, trees: &View) -> io::Result<PagedAccounts> {
        let mut overlay = Overlay::new();
        for id in mem::take(&mut head.removed_accounts) {
            overlay.insert(parse_key(id.as_bytes())?, None);
        }
        for account in mem::take(&mut head.accounts) {
            let account = Account::from_proto(account).map_err(corrupt)?;
            overlay.insert(account.id.clone(), Some(Arc::new(account)));
        }
        let mut table = PagedAccounts {
            all: PagedMap::open(overlay, &head.account_sum, trees)?,
            ..PagedAccounts::default()
        };
        table.set_trees(trees);
        Ok(table)
    }

    pub(crate) fn write_head(&self, head: &mut log_pb::State) {
        for (id, account) in self.all.overlay() {
            match account {
                Some(account) => head.accounts.push(account.to_proto()),
                None => head.removed_accounts.push(id.as_str().into()),
            }
        }
        head.account_sum = self.digest().into_iter().collect();
    }

    /// The checksum of all accounts. Zero if there are none.
    pub(crate) fn digest(&self) -> [u8; 32] {
        self.all.digest()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.digest() == [0; 32]
    }

    pub(crate) fn lookup(&self, id: &Id) -> Lookup<Account> {
        self.all.lookup(id)
    }

    /// Blocks.
    pub(crate) fn read(&self, id: &Id) -> io::Result<Option<Arc<Account>>> {
        self.lookup(id).read(BlockSource::CacheOrFile)
    }

    /// Visits all accounts, by id. Blocks.
    pub(crate) fn for_each(&self, visit: impl FnMut(&Id, &Arc<Account>) -> io::Result<()>) -> io::Result<()> {
        self.all.for_each(visit)
    }

    /// Visits the accounts that `older` lacks or holds differently, by id. Reads no subtree that both have. Blocks.
    pub(crate) fn for_each_differing(
        &self,
        older: &PagedAccounts,
        mut visit: impl FnMut(&Arc<Account>) -> io::Result<()>,
    ) -> io::Result<()> {
        let mut compare = |id: &Id| match self.read(id)? {
            Some(account) if older.read(id)?.as_ref() != Some(&account) => visit(&account),
            _ => Ok(()),
        };
        let written: BTreeSet<&Id> = self.all.overlay().keys().chain(older.all.overlay().keys()).collect();
        let mut written = written.into_iter().peekable();
        for difference in block_tree::sync::diff(older.all.tree(), self.all.tree()) {
            let id = parse_key(&difference?.key)?;
            while let Some(earlier) = written.next_if(|other| **other < id) {
                compare(earlier)?;
            }
            written.next_if(|other| **other == id);
            compare(&id)?;
        }
        written.try_for_each(compare)
    }

    /// See `PushSubscribers::changes`.
    pub(crate) fn push_changes(
        &self,
        term: u64,
        after: Option<&PushCursor>,
    ) -> IndexRead<PushChanges, PushSubscribers> {
        let changes = |subscribers: &PushSubscribers| subscribers.changes(term, after);
        self.subscribers
            .read(&self.subscriber_tree, self.all.overlay(), changes)
    }

    /// Frees the index of subscribers, which only a leader needs.
    pub(crate) fn unload_subscribers(&self) {
        self.subscribers.unload();
    }

    /// The names of the accounts that sell in an auction. While the caller keeps the `Arc`, a change replaces it.
    pub(crate) fn sellers(&self) -> IndexRead<Arc<SellerNames>, Arc<SellerNames>> {
        self.sellers.read(&self.seller_tree, self.all.overlay(), Arc::clone)
    }

    pub(crate) fn pin(&self, id: &Id) -> PinnedEntry<Account> {
        self.all.pin(id)
    }

    /// # Panics
    /// If the account is paged out and not pinned.
    pub(crate) fn apply(&mut self, command: &AccountCommand) -> AccountResult {
        self.all.update(&command.account, |stored| {
            let result = command.apply_to(stored);
            self.subscribers.record_write(&command.account, stored.as_ref());
            self.sellers.record_write(&command.account, stored.as_ref());
            result
        })
    }

    /// The estimated memory that a merge would free. Zero if there is nothing to merge.
    pub(crate) fn overlay_bytes(&self) -> u64 {
        self.all.overlay_bytes()
    }

    /// Adds the next account of a full snapshot to the digest, and to the trees of `txn`. Blocks.
    pub(crate) fn bulk_load(&mut self, encoded: Bytes, mut txn: Option<&mut Transaction>) -> io::Result<()> {
        let (id, account) = Account::decode(encoded)?;
        self.all.bulk_load(&id, &account, txn.as_deref_mut())?;
        txn.map_or(Ok(()), |txn| self.write_derived(&id, Some(&account), txn))
    }

    /// See `PagedMap::changes`.
    pub(crate) fn changes(&self) -> impl Iterator<Item = (Bytes, Option<Bytes>)> {
        self.all.changes()
    }

    /// Writes the overlay to the trees. Blocks.
    pub(crate) fn write_changes(&self, txn: &mut Transaction) -> io::Result<()> {
        self.all.write_changes(txn)?;
        for (id, account) in self.all.overlay() {
            self.write_derived(id, account.as_deref(), txn)?;
        }
        Ok(())
    }

    fn write_derived(&self, id: &Id, account: Option<&Account>, txn: &mut Transaction) -> io::Result<()> {
        for (table, tree) in [(&SUBSCRIBERS, &self.subscriber_tree), (&SELLERS, &self.seller_tree)] {
            if let Some(value) = account.and_then(|account| derived_value(table, account)) {
                txn.put(table, key_of(id), &value)?;
            // A repair has replaced an unreadable block in `txn`, and any other transaction meets it again.
            } else if tree
                .reader(BlockSource::CacheOrFile)
                .may_contain(key_of(id))
                .unwrap_or(true)
            {
                txn.delete(table, key_of(id))?;
            }
        }
        Ok(())
    }

    /// Switches to the trees that the earlier copy `merged` was written to.
    pub(crate) fn finish_merge(&mut self, merged: &PagedAccounts, trees: &View) {
        self.all.finish_merge(&merged.all, trees);
        self.set_trees(trees);
    }

    /// Switches to other trees with the same contents, or to those of a bulk load.
    pub(crate) fn set_trees(&mut self, trees: &View) {
        self.all.set_trees(trees);
        self.subscriber_tree = trees.tree(SUBSCRIBERS.name);
        self.seller_tree = trees.tree(SELLERS.name);
    }
}
