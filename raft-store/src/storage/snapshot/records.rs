//! Reads the records of a backup, or of a snapshot file of version 2 or 3.
//!
//! They are one run of protobuf fields, sorted by kind, partition and name. In version 3, a full block of them is one
//! field that holds a zstd frame.

use super::{
    VerifiedSnapshot,
    fields::{Field, FieldHead},
};
use crate::{codec::ProtoCodec, storage::compression};
use bytes::Bytes;
use marketplace::record::Record;
use std::{fmt, io};

/// The field number of `records` in `log.v1.State`.
pub(crate) const RECORDS_FIELD: u32 = 11;
/// The field number of a compressed block.
const COMPRESSED_FIELD: u32 = 13;
/// A larger block is never compressed, which bounds what a corrupt frame can allocate.
const MAX_COMPRESSIBLE_BYTES: usize = 1024 * 1024;

/// Checks that the keys of a sequence of records ascend.
#[derive(Default)]
pub(crate) struct KeyOrder(String, String, String);

impl KeyOrder {
    pub(crate) fn decode_next(&mut self, value: Bytes) -> io::Result<Record> {
        let record = Record::from_bytes(value).map_err(corrupt)?;
        let (kind, partition, name) = record.key();
        if record.key() <= (self.0.as_str(), self.1.as_str(), self.2.as_str()) {
            return Err(corrupt("they are out of order"));
        }
        kind.clone_into(&mut self.0);
        partition.clone_into(&mut self.1);
        name.clone_into(&mut self.2);
        Ok(record)
    }
}

fn corrupt(what: impl fmt::Display) -> io::Error {
    io::Error::new(
        io::ErrorKind::InvalidData,
        format!("the snapshot's records are corrupt: {what}"),
    )
}

/// Passes the fields of a body and their numbers to `visit`, with compressed blocks expanded. Blocks.
pub(crate) fn for_each_field(
    file: &VerifiedSnapshot,
    mut visit: impl FnMut(u32, Field) -> io::Result<()>,
) -> io::Result<()> {
    let mut body = file.body_reader();
    while let Some(head) = FieldHead::read(&mut body)? {
        if head.number != COMPRESSED_FIELD {
            visit(head.number, head.read_value(&mut body)?)?;
            continue;
        }
        let block = compression::decompress(&head.read_value(&mut body)?.value, MAX_COMPRESSIBLE_BYTES)?;
        let mut records = &block[..];
        while let Some(head) = FieldHead::read(&mut records)? {
            visit(head.number, head.read_value(&mut records)?)?;
        }
    }
    Ok(())
}
