//! The on-disk format of the WAL, version 2. All numbers are little-endian.
//!
//! ```text
//!  segment file  wal-0000000000000001.seg
//!   0  magic    "RUSHWAL" 0x02        the 8th byte is the format's version
//!   8  seq      u64                   1, 2, 3 … without gaps
//!  16  salt     u64                   random; seeds the checksum of every record in this file
//!  24  previous u64                   the previous segment's salt, or 0
//!  32  batch    u64                   the number of the segment's first batch
//!  40  crc32c   u32  of bytes 0..40
//!  44  zero     u32
//!  48  record, record, … zeros
//!
//!  record (a multiple of 8 bytes)
//!   0  len      u32  of the payload, > 0
//!   4  crc32c   u32  of salt, the record's file offset (u64), len, bytes 8..32, payload
//!   8  batch    u64  rises by one with each fdatasync
//!  16  group    u32  the shard
//!  20  kind     u8   see `RecordKind`
//!  21  flags    u8   bit 0: last record of its batch; bit 1: checkpoint copy of an earlier record
//!  22  zero     u16
//!  24  seq      u64  sequence number within the group; 0 if the record belongs to no group
//!  32  payload, then zeros up to a multiple of 8
//! ```
//!
//! The checksum is salted because payloads contain user input. Otherwise an auction title could embed a forged record,
//! which recovery would accept when it scans for valid records after a torn one.
//!
//! The checksum covers the file offset so that the records in a misdirected disk block are invalid.
//!
//! `batch` and the `last` flag distinguish a torn tail from corruption. After corruption, `group_seq` shows which
//! groups lost nothing. See `recover`.
//!
//! **Format 1** lacks the header's previous salt and `batch`, the offset in the checksum, and `group_seq`. Its segment
//! header is 32 bytes (crc32c at 24) and its record header 24. It is still read, and its segments get a format 1
//! footer.

use super::mutants::{self, WalMutant};
use bytes::Bytes;

const MAGIC: [u8; 7] = *b"RUSHWAL";
/// The format version of new segments.
pub(super) const VERSION: u8 = 2;
/// Maximum payload size, far above the largest batch of commands. More means corruption.
pub(super) const MAX_PAYLOAD_LEN: usize = 256 * 1024 * 1024;
/// Maximum segment number, batch number, sequence number and log index. No writer gets near it, and the headroom keeps
/// arithmetic on recovered values from overflowing.
pub(super) const MAX_COUNTER: u64 = u64::MAX / 2;

const FLAG_LAST: u8 = 1;
const FLAG_COPY: u8 = 2;

/// The record type.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[repr(u8)]
pub(crate) enum RecordKind {
    /// A log entry. Payload: index u64, then `log_store`'s encoding. A later record of the same index replaces it.
    Entry = 1,
    /// The group's vote.
    Vote = 2,
    /// Removes the entries from an index on. Payload: that index, u64.
    Truncate = 3,
    /// Removes the entries up to a log id, which a snapshot covers. Payload: the log id, index first.
    Purge = 4,
    /// The newest committed log id.
    Commit = 5,
    /// The segment footer. Payload: the next segment's number.
    Footer = 6,
    /// Marks where recovery truncated a torn tail. Payload: zeros.
    TornTail = 7,
    /// A replica was created. Payload: its id, u64, or 0 for none. A new id invalidates the group's earlier records.
    ReplicaCreated = 8,
    /// Every group's record count and live entry range at this position. Payload: see `group_index`.
    Tally = 9,
    /// The group lost records to corruption, so its replica must stay offline. Payload: the reason, as text.
    Corrupt = 10,
}

impl RecordKind {
    pub(super) fn from_number(n: u8) -> Option<RecordKind> {
        Some(match n {
            1 => RecordKind::Entry,
            2 => RecordKind::Vote,
            3 => RecordKind::Truncate,
            4 => RecordKind::Purge,
            5 => RecordKind::Commit,
            6 => RecordKind::Footer,
            7 => RecordKind::TornTail,
            8 => RecordKind::ReplicaCreated,
            9 => RecordKind::Tally,
            10 => RecordKind::Corrupt,
            _ => return None,
        })
    }

    /// The name used in text and JSON output.
    pub(super) fn name(self) -> &'static str {
        match self {
            RecordKind::Entry => "entry",
            RecordKind::Vote => "vote",
            RecordKind::Truncate => "truncate",
            RecordKind::Purge => "purge",
            RecordKind::Commit => "commit",
            RecordKind::Footer => "seal",
            RecordKind::TornTail => "cut",
            RecordKind::ReplicaCreated => "born",
            RecordKind::Tally => "tally",
            RecordKind::Corrupt => "hurt",
        }
    }

    /// Whether the record belongs to a group rather than to the WAL itself.
    pub(super) fn belongs_to_group(self) -> bool {
        !matches!(self, RecordKind::Footer | RecordKind::TornTail | RecordKind::Tally)
    }
}

/// A segment's record format: version and checksum salt.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct SegmentFormat {
    pub(super) version: u8,
    pub(super) salt: u64,
}

impl SegmentFormat {
    /// Size of a record header.
    pub(super) fn record_header_len(self) -> usize {
        if self.version == 1 { 24 } else { 32 }
    }

    /// Size of the footer, which is reserved at the end of each segment.
    pub(super) fn footer_len(self) -> usize {
        self.record_header_len() + 8
    }

    fn checksum(self, at: usize, record: &[u8]) -> u32 {
        let salt = if mutants::is_enabled(WalMutant::ChecksumOmitsSalt) {
            0
        } else {
            self.salt
        };
        let mut crc = crc32c::crc32c(&salt.to_le_bytes());
        if self.version > 1 && !mutants::is_enabled(WalMutant::ChecksumOmitsOffset) {
            crc = crc32c::crc32c_append(crc, &(at as u64).to_le_bytes());
        }
        crc = crc32c::crc32c_append(crc, &record[..4]);
        crc32c::crc32c_append(crc, &record[8..])
    }
}

/// A record to write. The payload is `prefix` followed by `body`, so that prefixing an entry does not copy it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct WalRecord {
    pub(crate) group: u32,
    pub(crate) kind: RecordKind,
    pub(crate) prefix: Vec<u8>,
    pub(crate) body: Bytes,
}

/// The record header fields that the writer assigns.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct RecordMeta {
    pub(super) batch: u64,
    pub(super) last: bool,
    pub(super) copy: bool,
    pub(super) group_seq: u64,
}

impl WalRecord {
    pub(crate) fn new(group: u32, kind: RecordKind, prefix: Vec<u8>, body: Bytes) -> WalRecord {
        WalRecord {
            group,
            kind,
            prefix,
            body,
        }
    }

    /// The first u64 of the payload, or 0. In an `Entry`, `Truncate` or `Purge` record this is a log index.
    pub(super) fn index(&self) -> u64 {
        let payload = if self.prefix.is_empty() {
            &self.body[..]
        } else {
            &self.prefix
        };
        payload.first_chunk::<8>().map_or(0, |bytes| u64::from_le_bytes(*bytes))
    }

    /// Bytes on disk.
    pub(super) fn size(&self, format: SegmentFormat) -> usize {
        padded(format.record_header_len() + self.prefix.len() + self.body.len())
    }

    /// Appends the encoded record to `out`, which starts at file offset `base`.
    pub(super) fn encode(&self, out: &mut Vec<u8>, base: usize, format: SegmentFormat, meta: RecordMeta) {
        let start = out.len();
        let len = (self.prefix.len() + self.body.len()) as u32;
        out.extend_from_slice(&len.to_le_bytes());
        out.extend_from_slice(&[0; 4]);
        out.extend_from_slice(&meta.batch.to_le_bytes());
        out.extend_from_slice(&self.group.to_le_bytes());
        let flags = u8::from(meta.last) * FLAG_LAST + u8::from(meta.copy) * FLAG_COPY;
        out.extend_from_slice(&[self.kind as u8, flags, 0, 0]);
        if format.version > 1 {
            out.extend_from_slice(&meta.group_seq.to_le_bytes());
        }
        out.extend_from_slice(&self.prefix);
        out.extend_from_slice(&self.body);
        let crc = format.checksum(base + start, &out[start..]);
        out[start + 4..start + 8].copy_from_slice(&crc.to_le_bytes());
        out.resize(start + self.size(format), 0);
    }
}

/// A valid record found in a segment.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct ParsedRecord {
    pub(super) group: u32,
    pub(super) kind: RecordKind,
    pub(super) meta: RecordMeta,
    /// File offset of the record.
    pub(super) offset: usize,
    /// The payload's byte range in the file.
    pub(super) payload_start: usize,
    pub(super) payload_end: usize,
}

impl ParsedRecord {
    /// File offset of the next record.
    pub(super) fn next_offset(&self) -> usize {
        padded(self.payload_end)
    }
}

/// Parses the record at offset `at`. Returns `None` unless it is complete and its checksum matches.
pub(super) fn parse(file: &[u8], at: usize, format: SegmentFormat) -> Option<ParsedRecord> {
    let header = file.get(at..at.checked_add(format.record_header_len())?)?;
    let len = u32::from_le_bytes(*header.first_chunk()?) as usize;
    // Cheap checks first: the scan over a corrupt range calls this at every eighth byte.
    if len == 0 || len > MAX_PAYLOAD_LEN || header[21] > FLAG_LAST + FLAG_COPY || header[22..24] != [0; 2] {
        return None;
    }
    let kind = RecordKind::from_number(header[20])?;
    let record = file.get(at..at + format.record_header_len() + len)?;
    let crc = u32::from_le_bytes(*header[4..].first_chunk()?);
    if crc != format.checksum(at, record) {
        return None;
    }
    let group_seq = header.get(24..).and_then(|group_seq| group_seq.first_chunk::<8>());
    Some(ParsedRecord {
        group: u32::from_le_bytes(*header[16..].first_chunk()?),
        kind,
        meta: RecordMeta {
            batch: u64::from_le_bytes(*header[8..].first_chunk()?),
            last: header[21] & FLAG_LAST != 0,
            copy: header[21] & FLAG_COPY != 0,
            group_seq: group_seq.map_or(0, |bytes| u64::from_le_bytes(*bytes)),
        },
        offset: at,
        payload_start: at + format.record_header_len(),
        payload_end: at + format.record_header_len() + len,
    })
}

fn padded(len: usize) -> usize {
    len.next_multiple_of(8)
}

/// A segment header.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct SegmentHeader {
    pub(super) format: SegmentFormat,
    pub(super) seq: u64,
    pub(super) previous_salt: u64,
    pub(super) batch: u64,
}

/// Size of a format 2 segment header.
pub(super) const SEGMENT_HEADER_LEN: usize = 48;

impl SegmentHeader {
    /// Size of this header, and so the offset of the first record.
    pub(super) fn len(&self) -> usize {
        if self.format.version == 1 {
            32
        } else {
            SEGMENT_HEADER_LEN
        }
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(SEGMENT_HEADER_LEN);
        out.extend_from_slice(&MAGIC);
        out.push(self.format.version);
        out.extend_from_slice(&self.seq.to_le_bytes());
        out.extend_from_slice(&self.format.salt.to_le_bytes());
        if self.format.version > 1 {
            out.extend_from_slice(&self.previous_salt.to_le_bytes());
            out.extend_from_slice(&self.batch.to_le_bytes());
        }
        let crc = crc32c::crc32c(&out);
        out.extend_from_slice(&crc.to_le_bytes());
        out.extend_from_slice(&[0; 4]);
        out
    }

    /// Parses and verifies the header at the start of `file`.
    pub(super) fn parse(file: &[u8]) -> Result<SegmentHeader, &'static str> {
        if file.get(..7) != Some(&MAGIC[..]) {
            return Err("not a WAL segment, or its header is corrupt");
        }
        let version = file.get(7).copied().unwrap_or(0);
        let crc_at = match version {
            1 => 24,
            VERSION => 40,
            _ => return Err("unsupported segment format; use a newer build"),
        };
        let (Some(covered), Some(crc)) = (file.get(..crc_at), file.get(crc_at..crc_at + 4)) else {
            return Err("the file is shorter than its header");
        };
        if crc != crc32c::crc32c(covered).to_le_bytes() {
            return Err("corrupt segment header");
        }
        let word = |at: usize| {
            let bytes = covered.get(at..).and_then(|bytes| bytes.first_chunk::<8>());
            bytes.map_or(0, |bytes| u64::from_le_bytes(*bytes))
        };
        Ok(SegmentHeader {
            format: SegmentFormat {
                version,
                salt: word(16),
            },
            seq: word(8),
            previous_salt: word(24),
            batch: word(32),
        })
    }
}
