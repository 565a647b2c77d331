//! Read-only inspection of a WAL directory, for the `rushroom wal` commands.
//!
//! It shares `scan` and `integrity` with recovery, so its verdict matches what a node would find at startup. It also
//! works while a node is running. In that case an incomplete last batch may be a write in progress, and a segment may
//! be deleted between two reads.
//!
//! ```text
//!   data or WAL directory --> read --> WalReport: segments, shards, corrupt ranges (ls, verify)
//!                         '-> dump --> one RecordSummary per record, in file order (dump)
//! ```
//!
//! User data is never shown: an entry is described by its log id and size.

use super::{
    error::WalError,
    payload,
    record::{ParsedRecord, RecordKind, SegmentHeader},
    recover,
    scan::{ScanItem, SegmentScanner},
    segment,
};
use bytes::Bytes;
use disk::OsDisk;
use std::{
    collections::{BTreeMap, BTreeSet},
    convert::Infallible,
    io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    time::Duration,
};

/// Maximum attempts to read a directory that is changing.
const MAX_ATTEMPTS: usize = 5;
/// Delay before rereading a tail that may be a write in progress.
const REREAD_DELAY: Duration = Duration::from_millis(50);

/// Whether a running node holds the directory's lock.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LockState {
    /// The process with this id holds the lock. The id is 0 for a process in another PID namespace.
    Held(u32),
    /// No process holds the lock.
    Free,
    /// There is no lock file, or `/proc/locks` is unreadable.
    Unknown,
}

/// A corrupt byte range: once durable, now unreadable.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CorruptRange {
    /// The file.
    pub file: PathBuf,
    /// The offset of the first corrupt byte.
    pub from: usize,
    /// The offset at which the file is readable again.
    pub to: usize,
}

/// One segment file.
#[derive(Clone, Debug)]
pub struct SegmentSummary {
    /// The sequence number.
    pub seq: u64,
    /// The format version, or 0 if the header is unreadable.
    pub format: u8,
    /// Length of the file.
    pub bytes: u64,
    /// The offset just past the last record.
    pub used: u64,
    /// The number of valid records.
    pub records: u64,
    /// The first and the last batch in it.
    pub batches: Option<(u64, u64)>,
    /// The number of shards with records in it.
    pub shards: usize,
    /// The shards that pin it with live entries.
    pub pinned_by: Vec<u32>,
    /// One of `sealed` (has a footer), `end`, `blank`, `open` (no footer, but not the end) and `unreadable`.
    pub state: &'static str,
}

/// One shard's log.
#[derive(Clone, Debug)]
pub struct ShardSummary {
    /// The shard.
    pub shard: u32,
    /// The shard's record count.
    pub records: u64,
    /// The live entries, as a half-open range of indexes.
    pub entries: (u64, u64),
    /// Descriptions of the latest `born` (replica id), `vote`, `purge` and `commit` records.
    pub metadata: BTreeMap<&'static str, String>,
    /// Why this replica is corrupt, if it is.
    pub corruption: Option<String>,
}

/// A summary of a WAL directory.
#[derive(Clone, Debug)]
pub struct WalReport {
    /// The directory that holds the segments.
    pub dir: PathBuf,
    /// Whether a node has it open.
    pub lock_state: LockState,
    /// The segments, oldest first.
    pub segments: Vec<SegmentSummary>,
    /// The shards in order. Empty if recovery would fail.
    pub shards: Vec<ShardSummary>,
    /// The corrupt ranges.
    pub corrupt_ranges: Vec<CorruptRange>,
    /// The last batch is incomplete and is not being written. Recovery will truncate it.
    pub torn: bool,
    /// The end of the WAL, as segment number and offset.
    pub end: (u64, usize),
    /// The error with which recovery would fail.
    pub recovery_error: Option<String>,
}

/// The integrity of a WAL, or of one shard in it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum WalVerdict {
    /// All durable data is provably present.
    Sound,
    /// The last batch is incomplete, and its shards are unknown. It lies beyond the recorded durable end.
    Torn,
    /// Durable data is missing. For a shard: some of that data is, or may be, its own.
    Damaged,
}

impl WalVerdict {
    /// The name used in command output.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            WalVerdict::Sound => "sound",
            WalVerdict::Torn => "torn",
            WalVerdict::Damaged => "damaged",
        }
    }
}

impl WalReport {
    /// The verdict for the whole WAL or for one shard. `None` if the WAL is sound and has no records of that shard.
    ///
    /// In a corrupt WAL, a shard is sound only if its sequence numbers run without a gap up to a tally after the
    /// corruption. Otherwise it counts as damaged.
    #[must_use]
    pub fn verdict(&self, shard: Option<u32>) -> Option<WalVerdict> {
        let end = if self.torn { WalVerdict::Torn } else { WalVerdict::Sound };
        let is_corrupt = |line: &ShardSummary| line.corruption.is_some();
        let damaged = !self.corrupt_ranges.is_empty() || self.shards.iter().any(is_corrupt);
        let Some(shard) = shard else {
            let damaged = damaged || self.recovery_error.is_some();
            return Some(if damaged { WalVerdict::Damaged } else { end });
        };
        match self.shards.iter().find(|line| line.shard == shard) {
            _ if self.recovery_error.is_some() => Some(WalVerdict::Damaged),
            Some(line) if is_corrupt(line) => Some(WalVerdict::Damaged),
            Some(_) => Some(end),
            // The corrupt range may have held all of this shard's records.
            None if damaged => Some(WalVerdict::Damaged),
            None => (end != WalVerdict::Sound).then_some(end),
        }
    }
}

/// One record.
#[derive(Clone, Debug)]
pub struct RecordSummary {
    /// Its segment.
    pub segment: u64,
    /// Its offset in the segment.
    pub offset: usize,
    /// Its batch number, and whether it is the batch's last record.
    pub batch: (u64, bool),
    /// Its shard, if it belongs to one.
    pub shard: Option<u32>,
    /// Its sequence number within the shard; 0 in format 1.
    pub group_seq: u64,
    /// Whether it is a checkpoint's copy of an earlier record.
    pub copy: bool,
    /// The record type, or `lost` for a corrupt range.
    pub kind: &'static str,
    /// A description of the payload.
    pub description: String,
}

/// Finds the segment directory: `dir/raft/wal`, `dir/wal` or `dir` itself.
fn segment_dir(dir: &Path) -> Result<PathBuf, WalError> {
    let inner = ["raft/wal", "wal"].map(|inner| dir.join(inner));
    let segment_dir = inner.into_iter().find(|inner| inner.is_dir());
    let segment_dir = segment_dir.unwrap_or_else(|| dir.to_owned());
    match segment::list(&OsDisk, &segment_dir) {
        Ok(found) if found.is_empty() => Err(WalError::Missing { dir: segment_dir }),
        Ok(_) => Ok(segment_dir),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Err(WalError::Missing { dir: segment_dir }),
        Err(source) => Err(WalError::Io {
            what: format!("listing {}", segment_dir.display()),
            source,
        }),
    }
}

/// Looks up the lock file next to `segment_dir` in `/proc/locks`, without taking the lock.
fn lock_state(segment_dir: &Path) -> LockState {
    let lock = segment_dir.parent().map(|parent| parent.join("lock"));
    let Some(Ok(lock)) = lock.map(std::fs::metadata) else {
        return LockState::Unknown;
    };
    let Ok(locks) = std::fs::read_to_string("/proc/locks") else {
        return LockState::Unknown;
    };
    let (major, minor) = (rustix::fs::major(lock.dev()), rustix::fs::minor(lock.dev()));
    let lock_id = format!("{major:02x}:{minor:02x}:{}", lock.ino());
    // 1: FLOCK  ADVISORY  WRITE 4711 fe:01:1234 0 EOF
    let holder = locks.lines().find_map(|line| {
        let words: Vec<&str> = line.split_whitespace().collect();
        let at = words.iter().position(|word| *word == lock_id)?;
        words.get(at.checked_sub(1)?)?.parse().ok()
    });
    holder.map_or(LockState::Free, LockState::Held)
}

/// Retries `attempt` if a file disappears, because a running node deletes old segments.
fn retry_if_deleted<T>(mut attempt: impl FnMut() -> Result<T, WalError>) -> Result<T, WalError> {
    let is_deleted =
        |error: &WalError| matches!(error, WalError::Io { source, .. } if source.kind() == io::ErrorKind::NotFound);
    for _ in 1..MAX_ATTEMPTS {
        match attempt() {
            Err(error) if is_deleted(&error) => {}
            other => return other,
        }
    }
    attempt()
}

/// Summarizes the WAL in `dir`, which is a data directory or the segment directory.
///
/// # Errors
/// If there is no WAL or an I/O operation fails. Corruption is part of the report, not an error.
pub fn read(dir: &Path) -> Result<WalReport, WalError> {
    let segment_dir = segment_dir(dir)?;
    let mut report_now = retry_if_deleted(|| report(&segment_dir))?;
    for _ in 1..MAX_ATTEMPTS {
        if !(report_now.torn && matches!(report_now.lock_state, LockState::Held(_))) {
            break;
        }
        // If the end advances, the incomplete batch was a write in progress.
        std::thread::sleep(REREAD_DELAY);
        let before = report_now.end;
        report_now = retry_if_deleted(|| report(&segment_dir))?;
        if report_now.end > before {
            report_now.torn = false;
        }
    }
    Ok(report_now)
}

fn report(segment_dir: &Path) -> Result<WalReport, WalError> {
    let mut out = WalReport {
        dir: segment_dir.to_owned(),
        lock_state: lock_state(segment_dir),
        segments: Vec::new(),
        shards: Vec::new(),
        corrupt_ranges: Vec::new(),
        torn: false,
        end: (0, 0),
        recovery_error: None,
    };
    for_each_segment(segment_dir, &mut |line, lost| {
        out.segments.push(line);
        out.corrupt_ranges.extend(lost);
    })?;
    let read = match recover::read(&OsDisk, segment_dir, &mut |_, _, _| Ok(())) {
        Ok(read) => read,
        Err(damaged @ WalError::Corrupt { .. }) => {
            out.recovery_error = Some(damaged.to_string());
            return Ok(out);
        }
        Err(other) => return Err(other),
    };
    out.torn = read.tail.as_ref().is_some_and(|tail| tail.torn);
    let end = read.end();
    out.end = (end.segment, end.offset as usize);
    for line in &mut out.segments {
        let pinned_by = read.group_index.pins.get(&line.seq);
        line.pinned_by = pinned_by.map_or_else(Vec::new, |groups| groups.keys().copied().collect());
    }
    for (shard, group_state) in &read.group_index.groups {
        let describe = |kind: RecordKind| {
            let record = group_state.metadata(kind)?;
            Some((
                kind.name(),
                payload::describe(kind, &Bytes::from(record.prefix.clone())),
            ))
        };
        let kinds = [
            RecordKind::ReplicaCreated,
            RecordKind::Vote,
            RecordKind::Purge,
            RecordKind::Commit,
        ];
        let before = group_state
            .metadata(RecordKind::Corrupt)
            .map(|reason| String::from_utf8_lossy(&reason.prefix).into_owned());
        out.shards.push(ShardSummary {
            shard: *shard,
            records: group_state.last_seq,
            entries: (group_state.first, group_state.end),
            metadata: kinds.into_iter().filter_map(describe).collect(),
            corruption: read.corrupt.get(shard).cloned().or(before),
        });
    }
    Ok(out)
}

fn load(path: &Path) -> Result<Vec<u8>, WalError> {
    Ok(recover::load(&OsDisk, path)?.bytes)
}

fn list(segment_dir: &Path) -> Result<Vec<(u64, PathBuf)>, WalError> {
    segment::list(&OsDisk, segment_dir).map_err(|source| WalError::Io {
        what: format!("listing {}", segment_dir.display()),
        source,
    })
}

/// The position of the tail segment: the last one, or the one before it if the last is blank.
fn tail_position(segments: &[(u64, PathBuf)]) -> Result<usize, WalError> {
    let blank = match segments {
        [.., _, (_, last)] => recover::is_blank_file(&OsDisk, last)?,
        _ => false,
    };
    Ok(segments.len().saturating_sub(1 + usize::from(blank)))
}

fn for_each_segment(
    segment_dir: &Path,
    emit: &mut dyn FnMut(SegmentSummary, Vec<CorruptRange>),
) -> Result<(), WalError> {
    let segments = list(segment_dir)?;
    let tail = tail_position(&segments)?;
    let mut scanner = SegmentScanner::default();
    for (i, (seq, path)) in segments.iter().enumerate() {
        let file = load(path)?;
        let is_tail = i >= tail;
        let mut line = SegmentSummary {
            seq: *seq,
            format: 0,
            bytes: file.len() as u64,
            used: 0,
            records: 0,
            batches: None,
            shards: 0,
            pinned_by: Vec::new(),
            state: "unreadable",
        };
        let mut lost = Vec::new();
        let Ok(header) = SegmentHeader::parse(&file) else {
            let (from, to) = (0, file.len());
            emit(
                line,
                vec![CorruptRange {
                    file: path.clone(),
                    from,
                    to,
                }],
            );
            continue;
        };
        let mut shards = BTreeSet::new();
        let Ok(end) = scanner.scan(&file, file.len(), &header, is_tail, |item| {
            match item {
                ScanItem::Record(found) => {
                    line.records += 1;
                    let first = line.batches.map_or(found.meta.batch, |(first, _)| first);
                    line.batches = Some((first, found.meta.batch));
                    shards.extend(found.kind.belongs_to_group().then_some(found.group));
                }
                ScanItem::Corrupt { from, to } => lost.push(CorruptRange {
                    file: path.clone(),
                    from,
                    to,
                }),
            }
            Ok::<(), Infallible>(())
        });
        line.format = header.format.version;
        (line.used, line.shards) = (end.offset as u64, shards.len());
        line.state = match is_tail {
            _ if end.has_footer => "sealed",
            _ if recover::is_blank(&file) => "blank",
            true => "end",
            false => "open",
        };
        emit(line, lost);
    }
    Ok(())
}

/// Passes the records of one shard, or all records, to `emit` in file order, until it returns `false`.
///
/// # Errors
/// If there is no WAL or an I/O operation fails.
pub fn dump(dir: &Path, shard: Option<u32>, emit: &mut dyn FnMut(RecordSummary) -> bool) -> Result<(), WalError> {
    let segment_dir = segment_dir(dir)?;
    let segments = retry_if_deleted(|| list(&segment_dir))?;
    let tail = retry_if_deleted(|| tail_position(&segments))?;
    let mut scanner = SegmentScanner::default();
    for (i, (seq, path)) in segments.iter().enumerate() {
        let file = match load(path) {
            Ok(file) => Bytes::from(file),
            // A running node has deleted this segment.
            Err(WalError::Io { source, .. }) if source.kind() == io::ErrorKind::NotFound => continue,
            Err(other) => return Err(other),
        };
        let Ok(header) = SegmentHeader::parse(&file) else {
            if !emit(summarize_corruption(*seq, 0, file.len())) {
                return Ok(());
            }
            continue;
        };
        let walked = scanner.scan(&file, file.len(), &header, i >= tail, |item| {
            let line = match item {
                ScanItem::Corrupt { from, to } => summarize_corruption(*seq, from, to),
                ScanItem::Record(found)
                    if shard.is_some_and(|shard| !found.kind.belongs_to_group() || shard != found.group) =>
                {
                    return Ok(());
                }
                ScanItem::Record(found) => summarize_record(*seq, &file, found),
            };
            if emit(line) { Ok(()) } else { Err(()) }
        });
        if walked.is_err() {
            return Ok(());
        }
    }
    Ok(())
}

fn summarize_corruption(segment: u64, from: usize, to: usize) -> RecordSummary {
    RecordSummary {
        segment,
        offset: from,
        batch: (0, false),
        shard: None,
        group_seq: 0,
        copy: false,
        kind: "lost",
        description: format!("{} bytes are unreadable", to - from),
    }
}

fn summarize_record(segment: u64, file: &Bytes, found: ParsedRecord) -> RecordSummary {
    let payload = file.slice(found.payload_start..found.payload_end);
    RecordSummary {
        segment,
        offset: found.offset,
        batch: (found.meta.batch, found.meta.last),
        shard: found.kind.belongs_to_group().then_some(found.group),
        group_seq: found.meta.group_seq,
        copy: found.meta.copy,
        kind: found.kind.name(),
        description: payload::describe(found.kind, &payload),
    }
}
