//! What every kind of record declares, and its encoding.
//!
//! A value is a JSON object. From format 2 on its first field is `_format`, so format 1 is what release 0.2.0 stored.

use crate::error::{Error, Result};
use auction::Id;
use marketplace::record::Record;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::sync::Arc;

/// A type that is stored as records. Its JSON is a stored format: a field is never renamed, and a new field needs a
/// default and a higher [`RecordKind::FORMAT`]. Register each kind in its feature's `register`.
pub trait RecordKind: Serialize + DeserializeOwned + Send + Sync + 'static {
    /// The unique name of the kind.
    const KIND: &'static str;
    /// The newest format that this build reads, from 1.
    const FORMAT: u32;
    /// What an account's export includes.
    const EXPORT: Export;
    /// What the erasure of an account does.
    const ERASURE: Erasure;
    /// How long a record is kept otherwise.
    const RETENTION: Retention;

    /// The format of this value. A kind overrides it to keep writing an older format for older nodes.
    fn format(&self) -> u32 {
        Self::FORMAT
    }
}

/// How a kind of record appears in an account's export.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Export {
    /// The records in the user's partition are exported as they are stored.
    Verbatim,
    /// This section of the export is built from the records.
    Section(&'static str),
    /// The records are left out, for this reason.
    Omitted(&'static str),
}

/// What happens to a kind of record when an account is erased.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Erasure {
    /// The records in the user's partition are deleted.
    Delete,
    /// The feature's erasure hook does what this text describes.
    Custom(&'static str),
    /// The records stay, for this reason.
    Keep(&'static str),
}

/// How long a kind of record is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retention {
    /// For as long as the cluster exists.
    Permanent,
    /// Until the user deletes it or the account is erased.
    UntilDeleted,
    /// Until the event that this text describes.
    Until(&'static str),
}

/// Stands for the version of a record that this build must not rewrite. No conditional write can match it.
pub const NEWER_FORMAT_VERSION: u64 = u64::MAX;

/// A decoded record.
#[derive(Clone, Debug)]
pub struct Stored<T> {
    /// The record's partition.
    pub partition: Id,
    /// The record's name.
    pub name: String,
    /// The version that a conditional write must name, or [`NEWER_FORMAT_VERSION`].
    pub version: u64,
    /// The value. Fields of a newer format are missing.
    pub value: T,
}

#[derive(Deserialize)]
struct FormatField {
    #[serde(rename = "_format")]
    format: Option<u32>,
}

#[derive(Serialize)]
struct WithFormat<'a, T> {
    #[serde(rename = "_format")]
    format: u32,
    #[serde(flatten)]
    value: &'a T,
}

/// The stored form of a value.
pub fn encode<T: RecordKind>(value: &T) -> Result<Arc<[u8]>> {
    let json = match value.format() {
        1 => serde_json::to_vec(value),
        format => serde_json::to_vec(&WithFormat { format, value }),
    };
    json.map(Arc::from).map_err(|_| Error::Corrupt(T::KIND.into()))
}

/// Fails if this build would drop fields by rewriting the record.
pub fn check_writable<T: RecordKind>(record: &Record) -> Result<()> {
    if !record.value.starts_with(br#"{"_format":"#) {
        return Ok(());
    }
    let field = serde_json::from_slice::<FormatField>(&record.value).ok();
    match field.and_then(|field| field.format) {
        Some(format) if format > T::FORMAT => Err(Error::NewerFormat(T::KIND.into())),
        _ => Ok(()),
    }
}

/// Decodes a record. One of a newer format gets [`NEWER_FORMAT_VERSION`], so that it cannot be rewritten.
pub fn decode<T: RecordKind>(record: &Record) -> Result<Stored<T>> {
    let value = serde_json::from_slice(&record.value).map_err(|error| {
        check_writable::<T>(record).err().unwrap_or_else(|| {
            // The error's text can quote the value, which may be private.
            let (partition, column) = (&record.partition, error.column());
            tracing::error!(kind = T::KIND, %partition, column, "cannot decode a record");
            Error::Corrupt(T::KIND.into())
        })
    })?;
    Ok(Stored {
        partition: record.partition.clone(),
        name: record.name.clone(),
        version: check_writable::<T>(record).map_or(NEWER_FORMAT_VERSION, |()| record.version),
        value,
    })
}
