//! A shard's state outside any replica, for restores, point-in-time recovery and unsafe recovery.
//!
//! Like a replica, it keeps its tables and finalized auctions on disk, here in unlinked files. All methods block, and
//! fail with `InvalidData` if the backup or the log is at fault.

use super::{
    backup::{VerifiedBackup, read_backup, verify_auction, verify_state},
    backup_file::BackupFile,
    checkpoint::LostRange,
    lost_conditions::LostConditions,
};
use crate::{
    state::{
        ReplicatedState,
        detached::{self, DetachedStore},
        lookup::read_cold_dependencies,
        records,
        snapshot::StateSnapshot,
    },
    storage::{cold::ColdStore, scratch::ScratchDir, snapshot::fields::malformed},
    types::{EncodedPayload, Payload},
};
use auction::{AuctionId, FinalizedAuction, Id, RejectionLimits};
use bytes::Bytes;
use marketplace::outbox::LatestSales;
use std::{fmt, io};

/// Finalized auctions are paged out after this much log.
const PAGE_OUT_BYTES: u64 = 1024 * 1024;
/// The overlay is merged at this size. A smaller one would rewrite the same blocks more often.
const MERGE_BYTES: u64 = 8 * 1024 * 1024;

/// The cold auctions of a `ShardReplay`.
pub(crate) struct StagedAuctions {
    pub(crate) store: ColdStore,
    /// The latest Unix time at which one of them started, or 0.
    pub(crate) latest_start_ms: u64,
    pub(crate) latest_sales: LatestSales,
    events: u64,
    scratch: ScratchDir,
}

impl StagedAuctions {
    pub(super) fn new(scratch: ScratchDir) -> io::Result<StagedAuctions> {
        let store = ColdStore::in_scratch(&scratch)?;
        Ok(StagedAuctions {
            store,
            latest_start_ms: 0,
            latest_sales: LatestSales::default(),
            events: 0,
            scratch,
        })
    }

    pub(super) fn push(&mut self, auction: &FinalizedAuction) -> io::Result<()> {
        self.check_absent(auction.id())?;
        let started_ms = auction.events().first().and_then(|event| event.at_ms);
        self.latest_start_ms = self.latest_start_ms.max(started_ms.unwrap_or(0));
        self.latest_sales.note(&auction.view(), auction.events());
        self.events += auction.events().len() as u64;
        self.scratch.check_space(1)?;
        self.store.append(auction)
    }

    pub(super) fn check_absent(&self, auction: &AuctionId) -> io::Result<()> {
        match self.store.find(auction, u64::MAX)? {
            Some(_) => Err(malformed(format_args!("auction {auction} occurs twice"))),
            None => Ok(()),
        }
    }
}

/// A shard's state, which log entries advance.
pub struct ShardReplay {
    /// The state after the entries so far. Most records and finalized auctions are paged out.
    pub state: ReplicatedState,
    pub(crate) cold: StagedAuctions,
    blocks: DetachedStore,
    /// The size of the entries since the last page-out.
    replayed_bytes: u64,
    /// `None` unless the checkpoint was salvaged, and has lost something.
    lost: Option<LostConditions>,
}

impl fmt::Debug for ShardReplay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a shard at index {}", self.state.applied)
    }
}

impl ShardReplay {
    /// Verifies a shard backup and starts from it.
    ///
    /// # Errors
    /// The first decoding or verification failure, or a failure to write to `scratch`.
    pub fn open(backup: &BackupFile, scratch: &ScratchDir) -> io::Result<(VerifiedBackup, ShardReplay)> {
        let mut cold = StagedAuctions::new(scratch.clone())?;
        let mut blocks = DetachedStore::new(scratch)?;
        let (trees, (mut state, cold_events)) =
            blocks.write(|trees| read_backup(backup, Some(trees), &mut |auction| cold.push(auction)))?;
        state.set_trees(trees);
        state.shard.views().try_for_each(|view| cold.check_absent(&view.id))?;
        Ok((
            verify_state(&state, cold_events)?,
            ShardReplay::new(state, cold, blocks),
        ))
    }

    pub(super) fn new(state: ReplicatedState, cold: StagedAuctions, blocks: DetachedStore) -> ShardReplay {
        ShardReplay {
            state,
            cold,
            blocks,
            replayed_bytes: 0,
            lost: None,
        }
    }

    pub(super) fn give_up(&mut self, ranges: Vec<LostRange>) {
        self.lost = (!ranges.is_empty()).then(|| LostConditions::new(ranges));
    }

    /// What [`ShardReplay::salvage_checkpoint`] has left out. Later log entries may have written some of it again.
    #[must_use]
    pub fn lost_ranges(&self) -> &[LostRange] {
        self.lost.as_ref().map_or(&[], |lost| &lost.ranges)
    }

    /// The disk space that a replica needs for the paged-out data.
    pub(crate) fn disk_bytes(&self) -> u64 {
        detached::disk_bytes(&self.state) + self.cold.store.bytes()
    }

    /// Whether the state is from a release before 0.4.0. Later ones need no migration that users could notice.
    pub(crate) fn needs_migration(&self) -> bool {
        self.state.shard.rules() < auction::rules::RULES_V4
    }

    /// An auction or an account whose id matches.
    pub(crate) fn find_id(&self, matches: impl Fn(&Id) -> bool) -> io::Result<Option<Id>> {
        let mut found = self.cold.store.find_id(&matches)?;
        if found.is_none() {
            found = self.state.shard.views().map(|view| view.id).find(&matches);
        }
        self.state.accounts.for_each(|id, _| {
            if found.is_none() && matches(id) {
                found = Some(id.clone());
            }
            Ok(())
        })?;
        Ok(found)
    }

    /// The index of the entry that `apply` expects.
    #[must_use]
    pub fn next_index(&self) -> u64 {
        self.state.applied + 1
    }

    /// Applies the next entry and returns `true`, unless its timestamp is after `until_us`. The payload of a blank or
    /// membership entry is empty.
    ///
    /// # Errors
    /// If this build cannot decode the entry, or a temporary file fails.
    pub fn apply(&mut self, payload: Bytes, until_us: u64) -> io::Result<bool> {
        if !payload.is_empty() {
            let invalid = |error| {
                let message = format!("log entry {}: {error}", self.next_index());
                io::Error::new(io::ErrorKind::InvalidData, message)
            };
            let entry = EncodedPayload::decode(payload).map_err(invalid)?;
            if entry.timestamp() > until_us {
                return Ok(false);
            }
            self.apply_payload(entry.payload())?;
            self.replayed_bytes += entry.bytes().len() as u64;
            if self.replayed_bytes > PAGE_OUT_BYTES {
                self.page_out(MERGE_BYTES)?;
            }
        }
        self.state.applied += 1;
        Ok(true)
    }

    pub(super) fn apply_payload(&mut self, payload: &Payload) -> io::Result<()> {
        let (state, store) = (&mut self.state, &self.cold.store);
        let paged_in = read_cold_dependencies(store, state, payload)?;
        for number in &paged_in {
            state.shard.page_in(store.load(*number)?);
        }
        match &mut self.lost {
            Some(lost) => lost.apply(state, payload)?,
            None => records::apply_blocking(state, payload)?,
        }
        for number in paged_in {
            state.shard.evict_paged_in(number);
            store.trim_cache(0);
        }
        Ok(())
    }

    /// Pages out the finalized auctions, and the overlay if it has reached `merge_bytes`.
    pub(super) fn page_out(&mut self, merge_bytes: u64) -> io::Result<()> {
        let state = &mut self.state;
        for auction in state.shard.warm().cloned().collect::<Vec<_>>() {
            verify_auction(&auction.view(), auction.events())?;
            self.cold.push(&auction)?;
            state.shard.page_out(auction.number());
        }
        if state.overlay_bytes() >= merge_bytes {
            self.blocks.merge(state)?;
        }
        self.replayed_bytes = 0;
        Ok(())
    }

    /// Verifies the state.
    ///
    /// # Errors
    /// The first verification failure.
    pub fn verify(&self) -> io::Result<VerifiedBackup> {
        verify_state(&self.state, self.cold.events)
    }

    /// Verifies the state, and encodes it as a shard backup.
    ///
    /// # Errors
    /// The first verification failure, or a failure to write the file.
    pub fn finish(self) -> io::Result<(VerifiedBackup, BackupFile)> {
        self.stop().finish()
    }

    /// Ends the replay at the current entry.
    #[must_use]
    pub fn stop(self) -> ReplayedShard {
        ReplayedShard {
            state: self.state,
            cold_events: self.cold.events,
            cold: self.cold,
        }
    }

    /// Like `stop`, but lets `look_ahead` apply later entries to a copy that shares the files.
    ///
    /// # Errors
    /// If the state cannot be copied.
    pub fn stop_and<T>(mut self, look_ahead: impl FnOnce(&mut ShardReplay) -> T) -> io::Result<(ReplayedShard, T)> {
        // The state pins its blocks, and ignores the cold records after its own.
        let state = StateSnapshot::capture(&self.state).into_state(RejectionLimits::default())?;
        let cold_events = self.cold.events;
        let seen = look_ahead(&mut self);
        let cold = self.cold;
        Ok((
            ReplayedShard {
                state,
                cold,
                cold_events,
            },
            seen,
        ))
    }
}

/// A shard's state at the moment to restore.
pub struct ReplayedShard {
    /// Further changes, such as revocations, stay in memory.
    pub state: ReplicatedState,
    cold: StagedAuctions,
    cold_events: u64,
}

impl fmt::Debug for ReplayedShard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a shard replayed to index {}", self.state.applied)
    }
}

impl ReplayedShard {
    /// Verifies the state, and encodes it as a shard backup.
    ///
    /// # Errors
    /// The first verification failure, or a failure to write the file.
    pub fn finish(self) -> io::Result<(VerifiedBackup, BackupFile)> {
        let verified = verify_state(&self.state, self.cold_events)?;
        let captured = StateSnapshot::capture(&self.state);
        drop(self.state);
        let backup = BackupFile::write(&self.cold.scratch, |out| {
            captured.write_with_cold(&self.cold.store, out)
        })?;
        Ok((verified, backup))
    }
}
