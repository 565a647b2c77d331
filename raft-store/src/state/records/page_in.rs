//! Applies a payload once the records, accounts and orders that it names are in memory.
//!
//! A `PageIn` pins them, including the absent ones, and reads them without the state lock. The leader runs one before
//! it proposes the payload. Without that, `apply` returns one, so the outcome never depends on a prefetch.

use super::{
    pinned::{PinnedRecords, RecordKey},
    stored::{self, RecordReader},
};
use crate::{
    state::{ReplicatedState, tables::PinnedEntry},
    storage::run_blocking,
    types::{ApplyResponse, Payload},
};
use auction::Id;
use block_tree::{BlockSource, View};
use marketplace::{
    account::Account,
    order::Order,
    outbox,
    record::{Record, RecordTable, is_resident},
};
use parking_lot::RwLock;
use std::{collections::BTreeSet, io};

/// Once loaded, keeps everything that a payload needs in memory until it is dropped.
#[derive(Default)]
#[must_use]
pub(crate) struct PageIn {
    accounts: Vec<PinnedEntry<Account>>,
    orders: Vec<PinnedEntry<Order>>,
    records: Vec<PinnedRecords>,
    /// The trees to read `records` from. `None` once they are loaded.
    unread: Option<View>,
}

impl PageIn {
    /// Pins the keys of a payload. Does no I/O.
    pub(crate) fn begin(state: &ReplicatedState, payload: &Payload) -> PageIn {
        let mut page_in = PageIn::without_records(state, payload);
        for part in payload.parts() {
            let Payload::Records(commit) = part else { continue };
            let pageable = commit
                .writes
                .iter()
                .filter(|write| !is_resident(write.target(&commit.partition).0));
            let keys = pageable.map(|write| RecordKey::of(commit, write));
            page_in
                .records
                .extend(keys.map(|key| state.record_pins.pin(&state.records, key)));
        }
        page_in.unread = (!page_in.records.is_empty()).then(|| state.trees.clone());
        page_in
    }

    fn without_records(state: &ReplicatedState, payload: &Payload) -> PageIn {
        let mut page_in = PageIn::default();
        for part in payload.parts() {
            match part {
                Payload::Account(command) => page_in.accounts.push(state.accounts.pin(&command.account)),
                Payload::Order(command) => page_in.orders.push(state.orders.pin(&command.auction)),
                _ => {}
            }
        }
        page_in
    }

    /// Pins and loads what a payload needs, so that applying it reads nothing while the result exists.
    pub(crate) async fn prefetch(state: &RwLock<ReplicatedState>, payload: &Payload) -> io::Result<PageIn> {
        loop {
            let (page_in, revision) = {
                let state = state.read();
                (PageIn::begin(&state, payload), state.records.merged_revision())
            };
            let loaded = page_in.finish(state).await?;
            // A merge updates only the record pins that are loaded by then.
            let is_overtaken = !loaded.records.is_empty() && state.read().records.merged_revision() != revision;
            if !is_overtaken {
                return Ok(loaded);
            }
        }
    }

    fn is_loaded(&self) -> bool {
        self.unread.is_none()
            && self.accounts.iter().all(PinnedEntry::is_loaded)
            && self.orders.iter().all(PinnedEntry::is_loaded)
    }

    /// Reads what is not loaded yet. Blocks, unless `source` is the cache.
    pub(crate) fn load(&mut self, source: BlockSource) -> io::Result<()> {
        if let Some(trees) = &self.unread {
            let mut reader = RecordReader::new(trees, source);
            self.records.iter().try_for_each(|pinned| pinned.load(&mut reader))?;
        }
        self.unread = None;
        self.accounts.iter_mut().try_for_each(|pinned| pinned.load(source))?;
        self.orders.iter_mut().try_for_each(|pinned| pinned.load(source))
    }

    /// Loads from the cache, or else on a blocking thread. If `state` has replaced and revoked the trees meanwhile, the
    /// result pins nothing, and `apply` asks again.
    pub(crate) async fn finish(mut self, state: &RwLock<ReplicatedState>) -> io::Result<PageIn> {
        if self.load(BlockSource::Cache).is_ok() {
            return Ok(self);
        }
        match run_blocking(move || self.load(BlockSource::CacheOrFile).map(|()| self)).await {
            Err(error) if block_tree::is_revoked(&error) && !state.read().trees.is_revoked() => Ok(PageIn::default()),
            result => result,
        }
    }
}

/// Applies a payload, or changes nothing and returns a `PageIn`. The caller loads that, and keeps it for the next call.
pub(crate) fn apply(state: &mut ReplicatedState, payload: &Payload) -> Result<ApplyResponse, PageIn> {
    // Another holder can release its pins at any time, without the state lock.
    let pinned = PageIn::without_records(state, payload);
    match tree_records(state, payload).filter(|_| pinned.is_loaded()) {
        Some(stored) if stored.is_empty() => Ok(state.apply(payload)),
        Some(stored) => Ok(apply_paged_in(state, payload, &stored)),
        None => Err(PageIn::begin(state, payload)),
    }
}

/// The tree's records that a payload refers to, if the pins and the cached filters determine them.
fn tree_records(state: &ReplicatedState, payload: &Payload) -> Option<Vec<Record>> {
    let mut keys = BTreeSet::new();
    for part in payload.parts() {
        let Payload::Records(commit) = part else { continue };
        keys.extend(
            state
                .records
                .writes_to_page_in(commit)
                .map(|write| RecordKey::of(commit, write)),
        );
    }
    let mut all = Vec::new();
    for key in &keys {
        match state.record_pins.get(&state.records, key) {
            Some(records) => all.extend(records),
            None if stored::may_contain(&state.trees, &key.kind, &key.partition, key.name.as_deref()) => return None,
            None => {}
        }
    }
    Some(all)
}

/// `with_paged_in` leaves out the records that an earlier part of a batch has replaced.
fn apply_paged_in(state: &mut ReplicatedState, payload: &Payload, stored: &[Record]) -> ApplyResponse {
    match payload {
        Payload::Batch(parts) => {
            ApplyResponse::Batch(parts.iter().map(|part| apply_paged_in(state, part, stored)).collect())
        }
        Payload::Records(commit) => {
            let targets = commit.writes.iter().map(|write| write.target(&commit.partition));
            let partitions: BTreeSet<Id> = targets.map(|(_, partition)| partition).collect();
            let own = stored.iter().filter(|record| partitions.contains(&record.partition));
            let apply = |records: &mut RecordTable| outbox::apply_commit(records, commit);
            let committed = state.records.with_paged_in(own.cloned().collect(), apply);
            ApplyResponse::Records { committed }
        }
        _ => state.apply(payload),
    }
}

/// Applies a payload to a state that no replica shares, reading what it needs. Blocks.
pub(crate) fn apply_blocking(state: &mut ReplicatedState, payload: &Payload) -> io::Result<()> {
    let mut pins = Vec::new();
    while let Err(mut page_in) = apply(state, payload) {
        page_in.load(BlockSource::CacheOrFile)?;
        pins.push(page_in);
    }
    Ok(())
}
