//! Shard backups: the complete state of one shard at one applied index.
//!
//! ```text
//!   leader: ReadIndex (linearizable read) --> state with cold auctions, encoded as a snapshot body --> bytes
//!   anywhere: bytes --> state --> every auction's hash chain and rules verified --> digest
//! ```
//!
//! A backup uses the snapshot encoding (`log.v1.State`), so a restore runs code that replication exercises every day.
//! The leader decodes and verifies each backup before returning it, so it never hands out one that cannot be restored.
//!
//! `node::backup` stores the backups.

use crate::{
    error::ReadError,
    state::{ReplicatedState, snapshot},
};
use auction::verify;
use bytes::Bytes;
use std::io;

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
}

/// Decodes a backup and verifies every auction in it.
///
/// # Errors
/// The first decoding or verification failure.
pub fn verify_backup(body: Bytes) -> io::Result<VerifiedBackup> {
    decode_backup(body).map(|(verified, _)| verified)
}

/// Like `verify_backup`, but also returns the decoded state.
pub(crate) fn decode_backup(body: Bytes) -> io::Result<(VerifiedBackup, ReplicatedState)> {
    let state = snapshot::decode(body, auction::RejectionLimits::default())?;
    Ok((verify_state(&state)?, state))
}

/// Verifies every auction of a state that is wholly in memory.
pub(super) fn verify_state(state: &ReplicatedState) -> io::Result<VerifiedBackup> {
    if state.shard.cold().count > 0 {
        let message = "the backup omits the shard's cold auctions";
        return Err(io::Error::new(io::ErrorKind::InvalidData, message));
    }
    let mut verified = VerifiedBackup {
        index: state.applied,
        epoch: state.feed_epoch,
        top: state.shard.time().0,
        auctions: 0,
        events: 0,
        digest: state.digest(),
    };
    for view in state.shard.views() {
        verified.events += verify_auction(state, &view)?;
        verified.auctions += 1;
    }
    Ok(verified)
}

fn verify_auction(state: &ReplicatedState, view: &auction::AuctionView) -> io::Result<u64> {
    let bad = |message: String| io::Error::new(io::ErrorKind::InvalidData, format!("auction {}: {message}", view.id));
    let events = state.shard.events(&view.id, 0, usize::MAX);
    let lines = events
        .unwrap_or_default()
        .iter()
        .map(|event| verify::ExportedEvent::from(&**event));
    let summary = verify::verify(&verify::ExportHeader::from(view), lines).map_err(|broken| match broken.seq {
        Some(seq) => bad(format!("event {seq}: {}: {}", broken.code, broken.detail)),
        None => bad(format!("{}: {}", broken.code, broken.detail)),
    })?;
    Ok(summary.events)
}
