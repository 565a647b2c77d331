//! The on-disk format of the WAL, version 2. All numbers are little-endian.
//!
//! ```text
//!  segment file  wal-0000000000000001.seg
//!   0  magic    "RUSHWAL" 0x02        the 8th byte is the format's version
//!   8  seq      u64                   1, 2, 3 … without gaps
//!  16  salt     u64                   random; seeds the checksum of every record in this file
//!  24  before   u64                   the previous segment's salt, or 0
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
//!  20  kind     u8   see `Kind`
//!  21  flags    u8   bit 0: last record of its batch; bit 1: checkpoint copy of an earlier record
//!  22  zero     u16
//!  24  nth      u64  sequence number within the group; 0 if the record belongs to no group
//!  32  payload, then zeros up to a multiple of 8
//! ```
//!
//! The checksum is salted because payloads contain user input. Otherwise an auction title could embed a forged record,
//! which recovery would accept when it scans for valid records after a torn one.
//!
//! The checksum covers the file offset so that the records in a misdirected disk block are invalid.
//!
//! `batch` and the `last` flag distinguish a torn tail from corruption. After corruption, `nth` shows which groups lost
//! nothing. See `recover`.
//!
//! **Format 1** lacks the header's `before` and `batch`, the offset in the checksum, and `nth`. Its segment header is
//! 32 bytes (crc32c at 24) and its record header 24. It is still read, and its segments get a format 1 footer.

use super::plant::{self, Plant};
use bytes::Bytes;

const MAGIC: [u8; 7] = *b"RUSHWAL";
/// The format version of new segments.
pub(super) const VERSION: u8 = 2;
/// Maximum payload size, far above the largest entry (`lanes::Options::entry_max` commands). More means corruption.
pub(super) const PAYLOAD_MAX: usize = 256 * 1024 * 1024;

const LAST: u8 = 1;
const COPY: u8 = 2;

/// The record type.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[repr(u8)]
pub(crate) enum Kind {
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
    Seal = 6,
    /// Marks where recovery truncated a torn tail. Payload: zeros.
    Cut = 7,
    /// A replica was created. Payload: its id, u64, or 0 for none. A new id invalidates the group's earlier records.
    Born = 8,
    /// Every group's record count and live entry range at this position. Payload: see `ledger`.
    Tally = 9,
    /// The group lost records to corruption, so its replica must stay offline. Payload: the reason, as text.
    Hurt = 10,
}

impl Kind {
    fn from_number(n: u8) -> Option<Kind> {
        Some(match n {
            1 => Kind::Entry,
            2 => Kind::Vote,
            3 => Kind::Truncate,
            4 => Kind::Purge,
            5 => Kind::Commit,
            6 => Kind::Seal,
            7 => Kind::Cut,
            8 => Kind::Born,
            9 => Kind::Tally,
            10 => Kind::Hurt,
            _ => return None,
        })
    }

    /// The name used in text and JSON output.
    pub(super) fn name(self) -> &'static str {
        match self {
            Kind::Entry => "entry",
            Kind::Vote => "vote",
            Kind::Truncate => "truncate",
            Kind::Purge => "purge",
            Kind::Commit => "commit",
            Kind::Seal => "seal",
            Kind::Cut => "cut",
            Kind::Born => "born",
            Kind::Tally => "tally",
            Kind::Hurt => "hurt",
        }
    }

    /// Whether the record belongs to a group rather than to the WAL itself.
    pub(super) fn is_of_group(self) -> bool {
        !matches!(self, Kind::Seal | Kind::Cut | Kind::Tally)
    }
}

/// A segment's record format: version and checksum salt.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Form {
    pub(super) version: u8,
    pub(super) salt: u64,
}

impl Form {
    /// Size of a record header.
    pub(super) fn head(self) -> usize {
        if self.version == 1 { 24 } else { 32 }
    }

    /// Size of the footer, which is reserved at the end of each segment.
    pub(super) fn seal(self) -> usize {
        self.head() + 8
    }

    fn checksum(self, at: usize, record: &[u8]) -> u32 {
        let salt = if plant::is(Plant::SaltUncovered) { 0 } else { self.salt };
        let mut crc = crc32c::crc32c(&salt.to_le_bytes());
        if self.version > 1 && !plant::is(Plant::PlaceUncovered) {
            crc = crc32c::crc32c_append(crc, &(at as u64).to_le_bytes());
        }
        crc = crc32c::crc32c_append(crc, &record[..4]);
        crc32c::crc32c_append(crc, &record[8..])
    }
}

/// A record to write. The payload is `prefix` followed by `body`, so that prefixing an entry does not copy it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Record {
    pub(crate) group: u32,
    pub(crate) kind: Kind,
    pub(crate) prefix: Vec<u8>,
    pub(crate) body: Bytes,
}

/// The record header fields that the writer assigns.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Mark {
    pub(super) batch: u64,
    pub(super) last: bool,
    pub(super) copy: bool,
    pub(super) nth: u64,
}

impl Record {
    pub(crate) fn new(group: u32, kind: Kind, prefix: Vec<u8>, body: Bytes) -> Record {
        Record {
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
    pub(super) fn size(&self, form: Form) -> usize {
        padded(form.head() + self.prefix.len() + self.body.len())
    }

    /// Appends the encoded record to `out`, which starts at file offset `base`.
    pub(super) fn write(&self, out: &mut Vec<u8>, base: usize, form: Form, mark: Mark) {
        let start = out.len();
        let len = (self.prefix.len() + self.body.len()) as u32;
        out.extend_from_slice(&len.to_le_bytes());
        out.extend_from_slice(&[0; 4]);
        out.extend_from_slice(&mark.batch.to_le_bytes());
        out.extend_from_slice(&self.group.to_le_bytes());
        let flags = u8::from(mark.last) * LAST + u8::from(mark.copy) * COPY;
        out.extend_from_slice(&[self.kind as u8, flags, 0, 0]);
        if form.version > 1 {
            out.extend_from_slice(&mark.nth.to_le_bytes());
        }
        out.extend_from_slice(&self.prefix);
        out.extend_from_slice(&self.body);
        let crc = form.checksum(base + start, &out[start..]);
        out[start + 4..start + 8].copy_from_slice(&crc.to_le_bytes());
        out.resize(start + self.size(form), 0);
    }
}

/// A valid record found in a segment.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Found {
    pub(super) group: u32,
    pub(super) kind: Kind,
    pub(super) mark: Mark,
    /// File offset of the record.
    pub(super) at: usize,
    /// The payload's byte range in the file.
    pub(super) from: usize,
    pub(super) to: usize,
}

impl Found {
    /// File offset of the next record.
    pub(super) fn next(&self) -> usize {
        padded(self.to)
    }
}

/// Parses the record at offset `at`. Returns `None` unless it is complete and its checksum matches.
pub(super) fn read(file: &[u8], at: usize, form: Form) -> Option<Found> {
    let head = file.get(at..at.checked_add(form.head())?)?;
    let len = u32::from_le_bytes(*head.first_chunk()?) as usize;
    // Cheap checks first: the scan over a corrupt range calls this at every eighth byte.
    if len == 0 || len > PAYLOAD_MAX || head[21] > LAST + COPY || head[22..24] != [0; 2] {
        return None;
    }
    let kind = Kind::from_number(head[20])?;
    let whole = file.get(at..at + form.head() + len)?;
    let crc = u32::from_le_bytes(*head[4..].first_chunk()?);
    if crc != form.checksum(at, whole) {
        return None;
    }
    let nth = head.get(24..).and_then(|nth| nth.first_chunk::<8>());
    Some(Found {
        group: u32::from_le_bytes(*head[16..].first_chunk()?),
        kind,
        mark: Mark {
            batch: u64::from_le_bytes(*head[8..].first_chunk()?),
            last: head[21] & LAST != 0,
            copy: head[21] & COPY != 0,
            nth: nth.map_or(0, |bytes| u64::from_le_bytes(*bytes)),
        },
        at,
        from: at + form.head(),
        to: at + form.head() + len,
    })
}

fn padded(len: usize) -> usize {
    len.next_multiple_of(8)
}

/// A segment header.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Header {
    pub(super) form: Form,
    pub(super) seq: u64,
    pub(super) before: u64,
    pub(super) batch: u64,
}

/// Size of a format 2 segment header.
pub(super) const HEADER: usize = 48;

impl Header {
    /// Size of this header, and so the offset of the first record.
    pub(super) fn len(&self) -> usize {
        if self.form.version == 1 { 32 } else { HEADER }
    }

    pub(super) fn write(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(HEADER);
        out.extend_from_slice(&MAGIC);
        out.push(self.form.version);
        out.extend_from_slice(&self.seq.to_le_bytes());
        out.extend_from_slice(&self.form.salt.to_le_bytes());
        if self.form.version > 1 {
            out.extend_from_slice(&self.before.to_le_bytes());
            out.extend_from_slice(&self.batch.to_le_bytes());
        }
        let crc = crc32c::crc32c(&out);
        out.extend_from_slice(&crc.to_le_bytes());
        out.extend_from_slice(&[0; 4]);
        out
    }

    /// Parses and verifies the header at the start of `file`.
    pub(super) fn read(file: &[u8]) -> Result<Header, &'static str> {
        if file.get(..7) != Some(&MAGIC[..]) {
            return Err("is no segment, or its header is damaged");
        }
        let version = file.get(7).copied().unwrap_or(0);
        let crc_at = match version {
            1 => 24,
            VERSION => 40,
            _ => return Err("has a format that this version doesn't know"),
        };
        let (Some(covered), Some(crc)) = (file.get(..crc_at), file.get(crc_at..crc_at + 4)) else {
            return Err("is shorter than a header");
        };
        if crc != crc32c::crc32c(covered).to_le_bytes() {
            return Err("has a damaged header");
        }
        let word = |at: usize| {
            let bytes = covered.get(at..).and_then(|bytes| bytes.first_chunk::<8>());
            bytes.map_or(0, |bytes| u64::from_le_bytes(*bytes))
        };
        Ok(Header {
            form: Form {
                version,
                salt: word(16),
            },
            seq: word(8),
            before: word(24),
            batch: word(32),
        })
    }
}
