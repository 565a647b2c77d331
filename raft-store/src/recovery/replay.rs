//! Point-in-time recovery of one shard: applies the log entries of a continuous backup to a snapshot, without a node.

use super::backup::{VerifiedBackup, decode_backup, verify_state};
use crate::{
    state::{
        ReplicatedState,
        snapshot::{self, StateSnapshot},
    },
    types::EncodedPayload,
};
use bytes::Bytes;
use std::io;

/// A shard's whole state in memory, which log entries advance.
#[derive(Debug)]
pub struct ShardReplay {
    /// The state after the entries so far.
    pub state: ReplicatedState,
}

impl ShardReplay {
    /// Starts from a shard backup. `finish` verifies its auctions.
    ///
    /// # Errors
    /// If the backup cannot be decoded.
    pub fn new(backup: Bytes) -> io::Result<ShardReplay> {
        let state = snapshot::decode(backup, auction::RejectionLimits::default())?;
        Ok(ShardReplay { state })
    }

    /// Like `new`, but verifies the backup first.
    ///
    /// # Errors
    /// The first decoding or verification failure.
    pub fn verified(backup: Bytes) -> io::Result<(VerifiedBackup, ShardReplay)> {
        decode_backup(backup).map(|(verified, state)| (verified, ShardReplay { state }))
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
    /// If this build cannot decode the entry.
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
            self.state.apply(entry.payload());
        }
        self.state.applied += 1;
        Ok(true)
    }

    /// Verifies the state, and encodes it as a shard backup.
    ///
    /// # Errors
    /// The first verification failure.
    pub fn finish(self) -> io::Result<(VerifiedBackup, Bytes)> {
        let verified = verify_state(&self.state)?;
        let captured = StateSnapshot::capture(&self.state);
        drop(self);
        Ok((verified, captured.encode()?.into()))
    }
}
