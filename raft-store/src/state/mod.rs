//! A Raft group's replicated state: auctions, accounts, chat moderation, orders, item media, records and the map.
//!
//! Log entries change it only through `ReplicatedState::apply`, which is deterministic. The same log gives the same
//! state on every replica, and `ReplicatedState::digest` lets replicas verify that.
//!
//! Applying does no I/O. `machine` connects the state to openraft, `feed` publishes its events, `store` makes it
//! durable, and `records` and `tables` read what is paged out.

pub(crate) mod backlog_audit;
pub(crate) mod backup_fence;
pub(crate) mod captures;
pub mod cluster_version;
pub(crate) mod commit_urgency;
pub(crate) mod consistency_check;
pub(crate) mod detached;
pub mod feed;
mod history_gap;
pub(crate) mod lookup;
pub(crate) mod machine;
pub(crate) mod records;
pub mod replicated_log;
pub(crate) mod snapshot;
pub(crate) mod store;
pub(crate) mod tables;
pub(crate) mod term_jumps;
pub(crate) mod watchers;

pub use history_gap::{HistoryGap, LostAuctions};

use crate::{
    codec::ProtoCodec,
    types::{ApplyResponse, MetaCommand, Payload},
};
use auction::{Action, ApplyResult, AuctionView, Phase, Shard, ShardEntry, TimedCommand, rules::phase::Access};
use block_tree::{Transaction, View};
use marketplace::{item_media::Galleries, moderation::ChatModerations, outbox, record::RecordTable};
use placement::{ClusterMap, RecoverySource};
use std::{io, sync::Arc};
use tables::{PagedAccounts, PagedOrders};

/// The number of history gaps retained.
const MAX_HISTORY_GAPS: usize = 64;

/// The replicated state of one group.
#[derive(Debug)]
pub struct ReplicatedState {
    /// The auctions, with their clock and their stored verdicts. Empty in shard 0.
    pub shard: Shard,
    /// The cluster map. Present only in shard 0, after bootstrap.
    pub map: Option<Arc<ClusterMap>>,
    /// Index of the newest log entry in this state.
    pub applied: u64,
    /// The feed epoch, which changes only at a restore, an unsafe recovery or a rollback of the site.
    pub feed_epoch: u64,
    /// History gaps, oldest first.
    pub history_gaps: Vec<HistoryGap>,
    /// Auctions dropped by an unsafe recovery.
    pub lost_auctions: LostAuctions,
    /// Accounts.
    pub(crate) accounts: PagedAccounts,
    /// Chat moderation settings of the auction rooms.
    pub moderation: ChatModerations,
    /// The orders of sold auctions. An order is stored from its first command on.
    pub(crate) orders: PagedOrders,
    /// Item images and videos.
    pub item_media: Galleries,
    /// Records whose formats belong to the edge, such as shows and checkouts. Excludes those in `trees`.
    pub records: RecordTable,
    /// The records, accounts and orders that are paged out.
    pub(crate) trees: View,
    /// The records of `trees` that pending commits need. They are local to the replica.
    pub(crate) record_pins: records::RecordPins,
    /// One for each override, oldest first. The digest omits them, because releases before 0.5.0 record none.
    pub(crate) term_jumps: Vec<term_jumps::TermJump>,
}

/// The changes since the last merge, as they were when the next one began.
pub(crate) struct Overlays {
    records: RecordTable,
    accounts: PagedAccounts,
    orders: PagedOrders,
}

impl Overlays {
    /// Merges the changes into the trees. Blocks.
    pub(crate) fn write_changes(&self, transaction: &mut Transaction) -> io::Result<()> {
        self.write_tables(transaction)?;
        transaction.compact()
    }

    fn write_tables(&self, transaction: &mut Transaction) -> io::Result<()> {
        records::stored::write_changes(&self.records, transaction)?;
        self.accounts.write_changes(transaction)?;
        self.orders.write_changes(transaction)
    }
}

/// The feed epoch of a shard that was never restored.
pub const FIRST_FEED_EPOCH: u64 = 1;

impl ReplicatedState {
    /// The empty state, before the first entry.
    #[must_use]
    pub fn new(limits: auction::RejectionLimits) -> ReplicatedState {
        ReplicatedState {
            shard: Shard::new(limits),
            map: None,
            applied: 0,
            feed_epoch: FIRST_FEED_EPOCH,
            history_gaps: Vec::new(),
            lost_auctions: LostAuctions::default(),
            accounts: PagedAccounts::default(),
            moderation: ChatModerations::default(),
            orders: PagedOrders::default(),
            item_media: Galleries::default(),
            records: RecordTable::default(),
            trees: View::default(),
            record_pins: records::RecordPins::default(),
            term_jumps: Vec::new(),
        }
    }

    /// The size of the changes that the trees lack.
    pub(crate) fn overlay_bytes(&self) -> u64 {
        self.records.overlay_bytes() + self.accounts.overlay_bytes() + self.orders.overlay_bytes()
    }

    /// The size of the trees' contents, before compression.
    pub(crate) fn tree_bytes(&self) -> u64 {
        self.trees
            .names()
            .iter()
            .map(|name| self.trees.tree(name).bytes())
            .sum()
    }

    /// Copies the overlays for a merge. Entries may be applied until `finish_merge`, which a failed merge omits.
    pub(crate) fn begin_merge(&mut self) -> Overlays {
        self.records.begin_merge();
        self.overlays()
    }

    fn overlays(&self) -> Overlays {
        Overlays {
            records: self.records.clone(),
            accounts: self.accounts.clone(),
            orders: self.orders.clone(),
        }
    }

    /// Switches to the trees that include `merged`, and pages those changes out.
    pub(crate) fn finish_merge(&mut self, merged: &Overlays, trees: View) {
        let revision = merged.records.revision();
        if let Some(freed) = self.records.finish_merge(revision) {
            self.record_pins.finish_merge(&freed, revision);
        }
        self.accounts.finish_merge(&merged.accounts, &trees);
        self.orders.finish_merge(&merged.orders, &trees);
        self.trees = trees;
    }

    /// Switches to trees that hold exactly what is paged out.
    pub(crate) fn set_trees(&mut self, trees: View) {
        self.accounts.set_trees(&trees);
        self.orders.set_trees(&trees);
        self.trees = trees;
    }

    /// Records a history gap and starts a new feed epoch, which invalidates earlier offsets. `at_ms` is wall time, so
    /// that two restores from the same backup get different epochs.
    pub fn record_history_gap(&mut self, from: RecoverySource, at_ms: u64) {
        self.feed_epoch = at_ms.max(self.feed_epoch + 1);
        let unclosed = self
            .shard
            .views()
            .filter(|view| !matches!(view.phase, Phase::Closed(_)));
        let gap = HistoryGap {
            epoch: self.feed_epoch,
            from,
            auctions: unclosed.map(|view| (view.id.clone(), view.seq)).collect(),
        };
        if self.history_gaps.len() >= MAX_HISTORY_GAPS {
            self.history_gaps.remove(0);
        }
        self.history_gaps.push(gap);
    }

    /// Adds the history gaps that affect an auction to its view, as pairs of epoch and version.
    pub(crate) fn with_history_gaps(&self, view: AuctionView) -> AuctionView {
        let gap = |gap: &HistoryGap| Some((gap.epoch, *gap.auctions.get(&view.id)?));
        let history_gaps = self.history_gaps.iter().filter_map(gap).collect();
        AuctionView {
            truncations: history_gaps,
            ..view
        }
    }

    /// Applies one payload. The auctions, records, accounts and orders that it refers to must be in memory.
    pub fn apply(&mut self, payload: &Payload) -> ApplyResponse {
        match payload {
            Payload::Entry { entry, .. } => {
                let applied = self.shard.apply(entry);
                self.abandon_item_media(entry, &applied);
                outbox::after_entry(&mut self.records, entry, &applied);
                ApplyResponse::Entry(Arc::new(applied))
            }
            Payload::Meta(command) => self.apply_meta(command),
            Payload::Rules(version) => {
                self.shard.raise_rules(*version);
                ApplyResponse::Empty
            }
            Payload::Rollback { shard, epoch, since_ms } => {
                if self.feed_epoch < *epoch {
                    self.record_history_gap(RecoverySource::Survivor, *epoch);
                    outbox::after_recovery(&mut self.records, *shard);
                    outbox::record_rewind(&mut self.records, *shard, *epoch, *since_ms);
                }
                ApplyResponse::Empty
            }
            Payload::Account(command) => {
                let result = self.accounts.apply(command);
                outbox::after_account_command(&mut self.records, command, &result);
                ApplyResponse::Account(result)
            }
            Payload::Moderation(command) => {
                let shard = &self.shard;
                ApplyResponse::Moderation(
                    self.moderation
                        .apply(command, |auction| shard.seller(auction, Access::Moderation)),
                )
            }
            Payload::Order(command) => {
                let shard = &self.shard;
                let allowed = outbox::check_order_command(&self.records, &command.action);
                ApplyResponse::Order(allowed.and_then(|()| self.orders.apply(command, |auction| shard.sale(auction))))
            }
            Payload::Records(commit) => ApplyResponse::Records {
                committed: backup_fence::apply(self, commit)
                    .unwrap_or_else(|| outbox::apply_commit(&mut self.records, commit)),
            },
            Payload::Batch(parts) => ApplyResponse::Batch(parts.iter().map(|part| self.apply(part)).collect()),
            Payload::ItemMedia(command) => {
                let shard = &self.shard;
                ApplyResponse::ItemMedia(
                    self.item_media
                        .apply(command, |auction| shard.seller(auction, Access::ItemMedia)),
                )
            }
        }
    }

    /// Abandons the item media of the drafts that `entry` deleted.
    fn abandon_item_media(&mut self, entry: &ShardEntry, applied: &ApplyResult) {
        let ApplyResult::Applied(done) = applied else { return };
        for (TimedCommand { command, .. }, verdict) in entry.commands.iter().zip(&done.verdicts) {
            if matches!(command.action, Action::Delete { .. }) && verdict.outcome.is_ok() {
                self.item_media.delete_all(&command.auction);
            }
        }
    }

    fn apply_meta(&mut self, command: &MetaCommand) -> ApplyResponse {
        let epoch = self.map.as_ref().map_or(0, |map| map.epoch);
        let (stored, map) = match command {
            MetaCommand::StoreMap { expected, map } => (*expected == epoch && map.epoch == epoch + 1, map),
            MetaCommand::UpdateMap { expected, map } => {
                let present = self.map.as_ref().map(|map| map.rebalance.version);
                (
                    present == Some(*expected) && map.rebalance.version > *expected && map.epoch >= epoch,
                    map,
                )
            }
        };
        if stored {
            self.map = Some(Arc::new((**map).clone()));
        }
        ApplyResponse::Meta {
            epoch: if stored { map.epoch } else { epoch },
            stored,
        }
    }

    /// A digest of the replicated state. It is equal on replicas that applied the same log.
    #[must_use]
    pub fn digest(&self) -> [u8; 32] {
        let mut digest = self.shard.digest();
        if let Some(map) = &self.map {
            // Release 0.6.0 omits this field, and its replicas compare digests with ours.
            let mut map = ClusterMap::clone(map);
            map.run_state.is_migrating = false;
            let bytes = map.to_bytes();
            for (i, byte) in xxhash_rust::xxh3::xxh3_128(&bytes).to_le_bytes().iter().enumerate() {
                digest[i] ^= byte;
            }
        }
        // Zero in the first epoch, so that the digest matches that of builds without epochs.
        let epoch = self.feed_epoch ^ FIRST_FEED_EPOCH;
        for (i, byte) in epoch.to_le_bytes().iter().enumerate() {
            digest[16 + i] ^= byte;
        }
        // Likewise, an empty table leaves the digest unchanged.
        let (accounts, moderation) = (self.accounts.digest(), self.moderation.digest());
        let (orders, item_media) = (self.orders.digest(), self.item_media.digest());
        for more in [accounts, moderation, orders, item_media, self.records.digest()] {
            digest.iter_mut().zip(more).for_each(|(byte, more)| *byte ^= more);
        }
        digest
    }
}
