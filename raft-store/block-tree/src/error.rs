//! The kinds of errors that callers must tell apart.

use std::{fmt, io};

#[derive(Debug, thiserror::Error)]
#[error("this view of the stored data was revoked; read from a new one")]
struct Revoked;

/// Whether an operation failed because its view was revoked or its store closed. Nothing is corrupt.
pub fn is_revoked(error: &io::Error) -> bool {
    error.get_ref().is_some_and(|inner| inner.is::<Revoked>())
}

pub(crate) fn revoked() -> io::Error {
    io::Error::new(io::ErrorKind::StaleNetworkFileHandle, Revoked)
}

pub(crate) fn corrupt(reason: impl fmt::Display) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason.to_string())
}

pub(crate) fn invalid_input(reason: impl fmt::Display) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, reason.to_string())
}

/// A block from elsewhere failed a check, which says nothing about this store.
pub(crate) fn invalid_block(reason: impl fmt::Display) -> io::Error {
    invalid_input(format_args!("a received block is invalid: {reason}"))
}
