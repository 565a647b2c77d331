//! The errors of opening or inspecting a WAL.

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
