//! A shard's state outside any replica, for restores, point-in-time recovery and unsafe recovery.
//!
//! Like a replica, it keeps its records and finalized auctions on disk, here in unlinked files. All methods block, and
//! fail with `InvalidData` if the backup or the log is at fault.

use super::{
    backup::{VerifiedBackup, read_backup, verify_auction, verify_state},
    backup_file::BackupFile,
};
use crate::{
    state::{
        ReplicatedState,
        lookup::cold_dependencies,
        records,
        snapshot::{StateSnapshot, write_records},
    },
    storage::{
        cold::ColdStore,
        scratch::ScratchDir,
        snapshot::{
            SnapshotFormat, VerifiedSnapshot,
            fields::malformed,
            records::{RecordWriter, StoredRecords},
        },
    },
    types::{EncodedPayload, Payload},
};
use auction::{AuctionId, FinalizedAuction};
use bytes::Bytes;
use std::{fmt, io, sync::Arc};

/// The effects of replayed entries are paged out after this much log.
const PAGE_OUT_BYTES: u64 = 16 * 1024 * 1024;
/// Paging out rewrites all records, so it waits longer if it would write more than this per byte of log.
const MAX_WRITE_AMPLIFICATION: u64 = 32;

/// The cold auctions of a `ShardReplay`.
pub(crate) struct StagedAuctions {
    pub(crate) store: ColdStore,
    /// The latest Unix time at which one of them started, or 0.
    pub(crate) latest_start_ms: u64,
    events: u64,
    scratch: ScratchDir,
}

impl StagedAuctions {
    pub(super) fn new(scratch: ScratchDir) -> io::Result<StagedAuctions> {
        let store = ColdStore::in_scratch(&scratch)?;
        Ok(StagedAuctions {
            store,
            latest_start_ms: 0,
            events: 0,
            scratch,
        })
    }

    pub(super) fn push(&mut self, auction: &FinalizedAuction) -> io::Result<()> {
        self.check_absent(auction.id())?;
        let started_ms = auction.events().first().and_then(|event| event.at_ms);
        self.latest_start_ms = self.latest_start_ms.max(started_ms.unwrap_or(0));
        self.events += auction.events().len() as u64;
        self.scratch.check_space(1)?;
        self.store.append(auction)
    }

    fn check_absent(&self, auction: &AuctionId) -> io::Result<()> {
        match self.store.find(auction, u64::MAX) {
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
    /// The size of the entries since the last page-out.
    replayed_bytes: u64,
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
        let (file, (mut state, cold_events)) = VerifiedSnapshot::in_scratch(scratch, |out| {
            let mut records = RecordWriter::new(out, SnapshotFormat::Compressed);
            let read = read_backup(backup, &mut |auction| cold.push(auction), &mut |record| {
                records.push(record)
            })?;
            records.finish().map(|()| read)
        })?;
        state.shard.views().try_for_each(|view| cold.check_absent(&view.id))?;
        state.stored_records = Arc::new(StoredRecords::scan(file, drop)?.0);
        Ok((verify_state(&state, cold_events)?, ShardReplay::new(state, cold)))
    }

    pub(super) fn new(state: ReplicatedState, cold: StagedAuctions) -> ShardReplay {
        ShardReplay {
            state,
            cold,
            replayed_bytes: 0,
        }
    }

    /// The disk space that a replica needs for the paged-out data.
    pub(crate) fn disk_bytes(&self, format: SnapshotFormat) -> u64 {
        let records = &self.state.stored_records;
        let saved_bytes = if format == SnapshotFormat::Compressed {
            records.saved_bytes()
        } else {
            0
        };
        records.bytes() - saved_bytes + self.cold.store.bytes()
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
            if self.replayed_bytes > PAGE_OUT_BYTES.max(self.state.stored_records.bytes() / MAX_WRITE_AMPLIFICATION) {
                self.page_out()?;
            }
        }
        self.state.applied += 1;
        Ok(true)
    }

    pub(super) fn apply_payload(&mut self, payload: &Payload) -> io::Result<()> {
        let (state, store) = (&mut self.state, &self.cold.store);
        let paged_in = cold_dependencies(store, state, payload);
        for number in &paged_in {
            state.shard.page_in(store.load(*number)?);
        }
        records::apply_blocking(state, payload)?;
        for number in paged_in {
            state.shard.evict_paged_in(number);
            store.trim_cache(0);
        }
        Ok(())
    }

    pub(super) fn page_out(&mut self) -> io::Result<()> {
        let state = &mut self.state;
        for auction in state.shard.warm().cloned().collect::<Vec<_>>() {
            verify_auction(&auction.view(), auction.events())?;
            self.cold.push(&auction)?;
            state.shard.page_out(auction.number());
        }
        let (file, ()) = VerifiedSnapshot::in_scratch(&self.cold.scratch, |out| {
            write_records(&state.records, &state.stored_records, out, SnapshotFormat::Compressed)
        })?;
        state.stored_records = Arc::new(StoredRecords::scan(file, drop)?.0);
        state.records.begin_snapshot();
        state.records.finish_snapshot(state.records.revision());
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
        let (verified, captured) = (self.verify()?, StateSnapshot::capture(&self.state));
        drop(self.state);
        let backup = BackupFile::write(&self.cold.scratch, |out| {
            captured.write_with_cold(&self.cold.store, out)
        })?;
        Ok((verified, backup))
    }
}
