//! One shard in memory: the real state machines, with the outbox's hooks between them. Every test cluster is built on it.

use auction::{ApplyOutput, ApplyResult, AuctionView, Id, Reason, ShardEntry, ShardTime, TimedCommand, WallTime};
use marketplace::{
    account::{AccountCommand, AccountResult, Accounts},
    order::{Order, OrderResult, Orders},
    outbox::{self, ConsistentCut},
    record::{KeyScan, RecordCommit, RecordTable, ScanKey},
};
use std::{collections::BTreeMap, sync::Arc};

/// A clone is a backup. A write to a field bypasses the outbox, and so schedules no job.
#[derive(Clone, Default)]
pub struct MemoryShard {
    /// The auctions.
    pub auctions: auction::Shard,
    /// The records and jobs.
    pub records: RecordTable,
    /// The accounts.
    pub accounts: Accounts,
    /// The orders that releases before 0.3.0 stored beside their auctions.
    pub orders: Orders,
    /// For each auction that was open in the latest backup: the epoch of the restore, and the auction's version.
    truncations: BTreeMap<Id, (u64, u64)>,
}

impl MemoryShard {
    /// A shard with the newest auction rules, and without its outbox marker.
    #[must_use]
    pub fn new(mut auctions: auction::Shard) -> MemoryShard {
        auctions.raise_rules(auction::RULES_VERSION);
        MemoryShard {
            auctions,
            ..MemoryShard::default()
        }
    }

    /// Applies the next log entry, which also closes the auctions that are due.
    pub fn apply_entry(&mut self, at: ShardTime, wall_ms: Option<u64>, commands: Vec<TimedCommand>) -> ApplyOutput {
        let entry = ShardEntry {
            epoch: self.auctions.epoch(),
            seq: self.auctions.next_entry_seq(),
            at,
            commands,
            wall: wall_ms.map(|ms| WallTime { ms, error_ms: 0 }),
            ..ShardEntry::default()
        };
        let result = self.auctions.apply(&entry);
        outbox::after_entry(&mut self.records, &entry, &result);
        let ApplyResult::Applied(applied) = result else {
            unreachable!("the entry follows the previous one")
        };
        applied
    }

    /// Writes records. Returns `false` if a condition fails.
    pub fn commit(&mut self, commit: &RecordCommit) -> bool {
        outbox::apply_commit(&mut self.records, commit)
    }

    /// Runs a command or a query on an account.
    pub fn account(&mut self, command: &AccountCommand) -> AccountResult {
        let result = self.accounts.apply(command);
        outbox::after_account_command(&mut self.records, command, &result);
        result
    }

    /// Reads an auction, with the truncation that a restore has caused.
    #[must_use]
    pub fn view(&self, auction: &Id) -> Option<AuctionView> {
        let truncations = Vec::from_iter(self.truncations.get(auction).copied());
        let view = self.auctions.view(auction)?;
        Some(AuctionView { truncations, ..view })
    }

    /// A sale's order as releases before 0.3.0 stored it, or else as the auction's result implies it.
    pub fn stored_order(&self, auction: &Id) -> OrderResult {
        let derived = || self.auctions.sale(auction).map(|sale| Arc::new(Order::from_sale(sale)));
        let stored = self.orders.get(auction).cloned();
        stored.or_else(derived).ok_or(Reason::NotFound)
    }

    /// A page of the keys of its auctions or records.
    #[must_use]
    pub fn scan_keys(&self, scan: &KeyScan) -> Vec<ScanKey> {
        scan.in_memory(&self.auctions, &self.records)
    }

    /// Prepares a backup to serve as the shard with this number. `cut` identifies a restore of all shards to one moment.
    pub fn mark_restored(&mut self, number: u32, cut: Option<u64>, epoch: u64) {
        let open = self.auctions.unclosed_views();
        self.truncations = open.map(|view| (view.id, (epoch, view.seq))).collect();
        if let Some(id) = cut {
            let cut = ConsistentCut {
                id,
                ..ConsistentCut::default()
            };
            outbox::record_cut(&mut self.records, &self.auctions, cut, number, epoch);
        } else {
            outbox::after_recovery(&mut self.records, number);
            outbox::record_restore(&mut self.records, &self.auctions, 0, number, epoch);
        }
    }
}
