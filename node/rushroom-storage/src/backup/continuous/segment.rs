//! The encoding of a log segment. Numbers are little-endian, and the messages are in `log/v1/backup.proto`.
//!
//! ```text
//!   header length u32 | header CRC32C u32 | SegmentHeader | SegmentBody, gzipped and then optionally encrypted
//! ```

use super::ClusterId;
use crate::backup::{BackupError, Identities, Recipients};
use bytes::{Buf as _, BufMut as _, Bytes};
use flate2::{Compression, read::GzDecoder, write::GzEncoder};
use placement::MAX_SHARDS;
use prost::Message as _;
use proto::log::v1 as pb;
use raft_store::{BackupPosition, LogBatch, ShardLog, codec::ProtoCodec};
use std::io::{Read as _, Write as _};
use std::time::Duration;

pub(crate) const SEGMENT_FORMAT: &str = "rushroom-log-segment/1";
/// A prefix of this size holds the header, even if one node leads every shard.
pub(super) const MAX_HEADER_BYTES: u64 = 64 * MAX_SHARDS as u64;
/// The largest segment that is read, before and after decompression. It is far above any batch.
pub(super) const MAX_SEGMENT_BYTES: u64 = 1 << 30;

fn corrupt(message: impl ToString) -> BackupError {
    BackupError::Corrupt(message.to_string())
}

pub(super) fn encode(
    cluster: ClusterId,
    shards: u32,
    idle_interval: Duration,
    batch: LogBatch,
    recipients: &Recipients,
) -> Result<Bytes, BackupError> {
    let split = |log: ShardLog| {
        (
            log.position.to_proto(log.shard),
            pb::ShardEntries { payloads: log.payloads },
        )
    };
    let previous_hashes = batch.shards.iter().map(|log| log.previous_hash).collect();
    let (positions, entries) = batch.shards.into_iter().map(split).unzip();
    let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
    gzip.write_all(&pb::SegmentBody { shards: entries }.encode_to_vec())?;
    let body = recipients.encrypt(gzip.finish()?.into())?;
    let header = pb::SegmentHeader {
        format: SEGMENT_FORMAT.into(),
        cluster_id: cluster.0,
        shards,
        collected_ms: batch.collected_ms,
        has_data: batch.has_data,
        encrypted: !recipients.is_empty(),
        body_crc32c: crc32c::crc32c(&body),
        positions,
        previous_hashes,
        idle_interval_ms: idle_interval.as_millis() as u64,
        regions: batch.regions.as_ref().map(ProtoCodec::to_proto),
    };
    let header = header.encode_to_vec();
    let mut out = Vec::with_capacity(8 + header.len() + body.len());
    out.put_u32_le(header.len() as u32);
    out.put_u32_le(crc32c::crc32c(&header));
    out.put_slice(&header);
    out.put_slice(&body);
    Ok(out.into())
}

/// Takes the header off the front of a segment of `cluster`.
pub(super) fn take_header(bytes: &mut Bytes, cluster: ClusterId) -> Result<pb::SegmentHeader, BackupError> {
    let truncated = || corrupt("the header is truncated");
    let length = bytes.try_get_u32_le().map_err(|_| truncated())? as usize;
    let checksum = bytes.try_get_u32_le().map_err(|_| truncated())?;
    if length > bytes.len() {
        return Err(truncated());
    }
    let encoded = bytes.split_to(length);
    if crc32c::crc32c(&encoded) != checksum {
        return Err(corrupt("the header fails its checksum"));
    }
    let header = pb::SegmentHeader::decode(encoded).map_err(corrupt)?;
    if header.format != SEGMENT_FORMAT {
        let format = header.format.escape_debug();
        return Err(corrupt(format!(
            "its format is {format}, but this build reads {SEGMENT_FORMAT}"
        )));
    }
    if header.cluster_id != cluster.0 || !(1..=MAX_SHARDS).contains(&header.shards) {
        return Err(corrupt("it belongs to another cluster"));
    }
    Ok(header)
}

/// A whole segment whose checksums are right.
pub(super) struct CheckedSegment {
    header: pb::SegmentHeader,
    body: Bytes,
}

/// Needs no secret key.
pub(super) fn check(mut bytes: Bytes, cluster: ClusterId) -> Result<CheckedSegment, BackupError> {
    let header = take_header(&mut bytes, cluster)?;
    if crc32c::crc32c(&bytes) != header.body_crc32c {
        return Err(corrupt("the body fails its checksum"));
    }
    Ok(CheckedSegment { header, body: bytes })
}

/// Each position of the result covers only the entries that the segment holds.
pub(super) fn decode(segment: CheckedSegment, identities: &Identities) -> Result<LogBatch, BackupError> {
    let CheckedSegment { header, body } = segment;
    let bytes = if header.encrypted {
        identities.decrypt(&body)?
    } else {
        body
    };
    let mut plain = Vec::new();
    let mut gzip = GzDecoder::new(&bytes[..]).take(MAX_SEGMENT_BYTES);
    gzip.read_to_end(&mut plain).map_err(corrupt)?;
    let body = pb::SegmentBody::decode(Bytes::from(plain)).map_err(corrupt)?;
    let mismatch = || corrupt("the body does not match the header");
    if body.shards.len() != header.positions.len() {
        return Err(mismatch());
    }
    let mut previous_hashes = header.previous_hashes.iter().copied();
    let join = |(position, entries): (&pb::BackupPosition, pb::ShardEntries)| {
        let (shard, mut position) = BackupPosition::from_proto(position);
        position.first_index = position.end_index.checked_sub(entries.payloads.len() as u64)?;
        Some(ShardLog {
            shard,
            position,
            previous_hash: previous_hashes.next().unwrap_or(0),
            payloads: entries.payloads,
        })
    };
    let shards: Option<Vec<ShardLog>> = header.positions.iter().zip(body.shards).map(join).collect();
    Ok(LogBatch {
        collected_ms: header.collected_ms,
        shards: shards.ok_or_else(mismatch)?,
        has_data: header.has_data,
        ..LogBatch::default()
    })
}
