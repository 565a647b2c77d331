//! Entry points to the WAL's private encoders and parsers, for the fuzz targets in `chaos/fuzz`. Not a stable API.

use super::{
    PayloadError, Wal, WalError, WalOptions, WriteOp, payload,
    record::{self, RecordKind, SegmentHeader, WalRecord},
    writer::Batch,
};
use crate::{
    storage::log_store::replay::LogReplay,
    types::{EncodedPayload, LogPayload},
};
use bytes::Bytes;
use disk::OsDisk;
use std::{collections::BTreeMap, io, path::Path};

/// A record's group, kind number and payload.
pub type RawRecord = (u32, u8, Vec<u8>);

/// Tiny segments and frequent tallies, so that a few records exercise the whole format.
fn options() -> WalOptions {
    WalOptions {
        segment_bytes: 1024,
        tally_bytes: 256,
        preallocate: false,
        reserve_segments: 0,
        low_water_bytes: 0,
        ..WalOptions::default()
    }
}

/// Appends one batch per record to the WAL in `dir`, and then a tally.
pub fn append(dir: &Path, records: &[RawRecord]) -> io::Result<()> {
    let (mut writer, _) =
        Wal::recover_writer(OsDisk, dir, options(), &mut |_, _, _| Ok(())).map_err(io::Error::other)?;
    for (i, (group, kind, payload)) in records.iter().enumerate() {
        let kind = RecordKind::from_number(*kind).ok_or(io::ErrorKind::InvalidInput)?;
        let record = WalRecord::new(*group, kind, payload.clone(), Bytes::new());
        writer.commit(Batch {
            ops: vec![WriteOp::new(vec![record], None)],
            pending_commits: BTreeMap::new(),
            tally_due: i + 1 == records.len(),
        })?;
    }
    Ok(())
}

/// Recovers the WAL in `dir` as a node does at startup. Returns the term and index at which each group's log ends.
pub fn recover(dir: &Path) -> Result<BTreeMap<u32, (u64, u64)>, WalError> {
    let mut replay = LogReplay::default();
    let mut visit = |group, kind, payload| replay.visit(group, kind, payload);
    Wal::recover_writer(OsDisk, dir, options(), &mut visit)?;
    let logs = replay
        .finish()
        .map_err(|error| super::recover::corruption_error(dir, 0, error.to_string()))?;
    Ok(logs
        .iter()
        .map(|(group, log)| (*group, log.last_term_and_index()))
        .collect())
}

/// Parses a segment up to its first invalid record. Returns the offset and a fresh encoding of the header and of each
/// record, without padding.
pub fn reencode_segment(file: &[u8]) -> Vec<(usize, Vec<u8>)> {
    let Ok(header) = SegmentHeader::parse(file) else {
        return Vec::new();
    };
    let mut parts = vec![(0, header.encode()[..header.len() - 4].to_vec())];
    let mut at = header.len();
    while let Some(found) = record::parse(file, at, header.format) {
        let payload = file[found.payload_start..found.payload_end].to_vec();
        let mut bytes = Vec::new();
        WalRecord::new(found.group, found.kind, payload, Bytes::new()).encode(
            &mut bytes,
            at,
            header.format,
            found.meta,
        );
        bytes.truncate(found.payload_end - at);
        parts.push((at, bytes));
        at = found.next_offset();
    }
    parts
}

/// Decodes an entry record's payload into domain types and encodes those again.
pub fn reencode_entry(bytes: &[u8]) -> Result<Vec<u8>, PayloadError> {
    let mut entry = payload::read_entry(Bytes::copy_from_slice(bytes))?;
    if let LogPayload::Normal(encoded) = &mut entry.payload {
        *encoded = EncodedPayload::encode(encoded.payload().clone());
    }
    let record = payload::entry_record(0, &entry);
    Ok([&record.prefix[..], &record.body[..]].concat())
}
