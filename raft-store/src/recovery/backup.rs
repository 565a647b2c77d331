//! Shard backups: the complete state of one shard at one applied index.
//!
//! ```text
//!   leader: ReadIndex (linearizable read) --> state with cold auctions, encoded as a snapshot body --> file
//!   anywhere: file --> every auction's hash chain and rules verified --> digest
//! ```
//!
//! A backup uses the encoding of a whole snapshot (`log.v1.State`), so it needs no other file.
//! The leader decodes and verifies each backup before returning it, so it never hands out one that cannot be restored.
//!
//! Finalized auctions, records and accounts are written and read one at a time. Only what a replica keeps in memory is
//! decoded as a whole.
//!
//! `node::backup` stores the backups.

use super::backup_file::BackupFile;
use crate::{
    codec::ProtoCodec,
    error::ReadError,
    state::{ReplicatedState, snapshot::BulkLoader},
    storage::snapshot::fields::{FieldHead, malformed},
};
use auction::{AuctionSnapshot, AuctionView, ColdSummary, Event, FinalizedAuction, RejectionLimits, verify};
use block_tree::Transaction;
use bytes::Bytes;
use prost::Message as _;
use proto::log::v1 as pb;
use std::{
    io::{self, BufRead, Read as _},
    sync::Arc,
};

/// The field number of `shard` in `log.v1.State`.
const SHARD_FIELD: u32 = 1;
/// The field number of `auctions` in `log.v1.ShardSnapshot`.
const AUCTIONS_FIELD: u32 = 7;

/// The summary of a verified backup.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct VerifiedBackup {
    /// The last log index that it includes.
    pub index: u64,
    /// The feed epoch, which changes when the shard is restored.
    pub epoch: u64,
    /// The shard clock at that index.
    pub top: u64,
    /// The number of auctions.
    pub auctions: u64,
    /// The number of events, each verified against the hash chain and the auction rules.
    pub events: u64,
    /// The state digest, as compared between replicas.
    pub digest: [u8; 32],
}

/// Why a backup could not be taken.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum BackupError {
    /// This node cannot serve a linearizable read of the shard now.
    #[error("{0}")]
    Read(#[from] ReadError),
    /// The state could not be loaded or failed verification.
    #[error("the shard's state failed verification: {0}")]
    Invalid(String),
    /// The backup could not be written to a temporary file.
    #[error("{0}")]
    Disk(String),
}

/// Decodes a backup and verifies every auction in it. Blocks.
///
/// # Errors
/// `InvalidData` with the first decoding or verification failure, or a failure of the local disk.
pub fn verify_backup(backup: &BackupFile) -> io::Result<VerifiedBackup> {
    let (state, cold_events) = read_backup(backup, None, &mut |_| Ok(()))?;
    verify_state(&state, cold_events)
}

/// Passes a backup's finalized auctions, verified, to the caller, and loads its tables into `trees`. Returns the state,
/// in which both are paged out, and the number of those auctions' events. Blocks.
pub(super) fn read_backup(
    backup: &BackupFile,
    trees: Option<&mut Transaction>,
    on_auction: &mut dyn FnMut(&FinalizedAuction) -> io::Result<()>,
) -> io::Result<(ReplicatedState, u64)> {
    let mut input = backup.contents()?;
    let mut shard = ShardReader::default();
    let mut loader = BulkLoader::new(trees);
    while let Some(head) = FieldHead::read(&mut input)? {
        match head.number {
            SHARD_FIELD => shard.read((&mut input).take(head.len), on_auction)?,
            number => loader.push(number, head.read_value(&mut input)?)?,
        }
    }
    let ShardReader {
        mut resident,
        cold,
        cold_events,
    } = shard;
    if resident.cold > 0 {
        return Err(malformed("the backup omits the shard's cold auctions"));
    }
    (resident.cold, resident.cold_sum) = (cold.count, Bytes::copy_from_slice(&cold.sum.0));
    Ok((loader.finish(Some(resident), RejectionLimits::default())?, cold_events))
}

/// Merges the `shard` fields of a backup. Releases before 0.4.0 wrote all auctions in one.
#[derive(Default)]
struct ShardReader {
    resident: pb::ShardSnapshot,
    cold: ColdSummary,
    cold_events: u64,
}

impl ShardReader {
    fn read(
        &mut self,
        mut input: io::Take<impl BufRead>,
        on_auction: &mut dyn FnMut(&FinalizedAuction) -> io::Result<()>,
    ) -> io::Result<()> {
        while let Some(head) = FieldHead::read(&mut input)? {
            let (number, field) = (head.number, head.read_value(&mut input)?);
            if number != AUCTIONS_FIELD {
                self.resident.merge(field.encoded).map_err(malformed)?;
                continue;
            }
            let auction = pb::AuctionSnapshot::decode(field.value).map_err(malformed)?;
            match auction.finalized {
                Some(_) => on_auction(&self.add_finalized(auction)?)?,
                None => self.resident.auctions.push(auction),
            }
        }
        match input.limit() {
            0 => Ok(()),
            _ => Err(malformed("the backup is truncated")),
        }
    }

    fn add_finalized(&mut self, auction: pb::AuctionSnapshot) -> io::Result<FinalizedAuction> {
        let auction = AuctionSnapshot::from_proto(auction).map_err(malformed)?;
        let finalized = FinalizedAuction::from_snapshot(auction).map_err(|invalid| malformed(invalid.0))?;
        if finalized.number() != self.cold.count {
            return Err(malformed("finalized auctions are not numbered consecutively"));
        }
        self.cold_events += verify_auction(&finalized.view(), finalized.events())?;
        self.cold = self.cold.plus(finalized.digest());
        Ok(finalized)
    }
}

/// Verifies the auctions in memory. The cold ones, which have `cold_events` events, must have been verified before.
pub(super) fn verify_state(state: &ReplicatedState, cold_events: u64) -> io::Result<VerifiedBackup> {
    let mut verified = VerifiedBackup {
        index: state.applied,
        epoch: state.feed_epoch,
        top: state.shard.time().0,
        auctions: state.shard.cold().count,
        events: cold_events,
        digest: state.digest(),
    };
    for view in state.shard.views() {
        verified.events += verify_auction(&view, state.shard.events(&view.id, 0, usize::MAX).unwrap_or_default())?;
        verified.auctions += 1;
    }
    Ok(verified)
}

/// Returns the number of events.
pub(super) fn verify_auction(view: &AuctionView, events: &[Arc<Event>]) -> io::Result<u64> {
    let bad = |message: String| malformed(format_args!("auction {}: {message}", view.id));
    let lines = events.iter().map(|event| verify::ExportedEvent::from(&**event));
    let summary = verify::verify(&verify::ExportHeader::from(view), lines).map_err(|broken| match broken.seq {
        Some(seq) => bad(format!("event {seq}: {}: {}", broken.code, broken.detail)),
        None => bad(format!("{}: {}", broken.code, broken.detail)),
    })?;
    Ok(summary.events)
}
