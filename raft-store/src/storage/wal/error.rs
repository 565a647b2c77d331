//! The errors of opening or inspecting a WAL, and of decoding its records.

use crate::codec::DecodeError;
use std::{io, path::PathBuf};

/// Why the WAL cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum WalError {
    /// An I/O operation failed.
    #[error("{what}: {source}")]
    Io {
        /// The operation that failed.
        what: String,
        /// The underlying error.
        source: io::Error,
    },
    /// Durable data is corrupt, and the affected groups cannot be determined.
    #[error("{} at byte {at}: {what}", path.display())]
    Corrupt {
        /// The file.
        path: PathBuf,
        /// The byte offset.
        at: usize,
        /// What is wrong.
        what: String,
    },
    /// The directory contains no WAL.
    #[error("{} contains no WAL", dir.display())]
    Missing {
        /// The directory that was searched.
        dir: PathBuf,
    },
}

impl WalError {
    /// A stable, machine-readable error code.
    #[must_use]
    pub fn code(&self) -> &'static str {
        match self {
            WalError::Io { .. } => "wal_io",
            WalError::Corrupt { .. } => "wal_damaged",
            WalError::Missing { .. } => "wal_missing",
        }
    }
}

/// Why a record with a valid checksum cannot be decoded.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum PayloadError {
    /// The payload does not have the layout of this kind of record.
    #[error("malformed {0} record")]
    Malformed(&'static str),
    /// No writer can have produced this log index.
    #[error("log index {0} is out of range")]
    IndexOutOfRange(u64),
    /// No writer can have produced this shard's row of a tally.
    #[error("the tally of shard {0} is out of range")]
    TallyOutOfRange(u32),
    /// An entry is neither blank, normal nor a membership.
    #[error("entry {index}: payload type {payload_type} is unknown")]
    UnknownType {
        /// The entry's log index.
        index: u64,
        /// The type byte.
        payload_type: u8,
    },
    /// An entry's content is invalid, or needs a newer build.
    #[error("entry {index}: {error}")]
    Entry {
        /// The entry's log index.
        index: u64,
        /// What is wrong with it.
        error: DecodeError,
    },
}
