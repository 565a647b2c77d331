//! Read-only inspection of a WAL directory, for the `rushroom wal` commands.
//!
//! It shares `scan` and `proof` with recovery, so its verdict matches what a node would find at startup. It also works
//! while a node is running. In that case an incomplete last batch may be a write in progress, and a segment may be
//! deleted between two reads.
//!
//! ```text
//!   data or WAL directory --> read --> Report { segments, shards, lost, end }      (ls, verify)
//!                         '-> dump --> one Line per record, in file order          (dump)
//! ```
//!
//! User data is never shown: an entry is described by its log id and size.

use super::{
    disk::{Disk, Os},
    record::{Found, Header, Kind},
    recover::{self, WalError},
    scan::{Piece, Walk},
    segment,
};
use bytes::Bytes;
use std::{
    collections::{BTreeMap, BTreeSet},
    convert::Infallible,
    io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    time::Duration,
};

/// Maximum attempts to read a directory that is changing.
const LOOKS: usize = 5;
/// Delay before rereading a tail that may be a write in progress.
const AGAIN: Duration = Duration::from_millis(50);

/// Whether a running node holds the directory's lock.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Life {
    /// The process with this id holds the lock. The id is 0 for a process in another PID namespace.
    Live(u32),
    /// No process holds the lock.
    Dead,
    /// There is no lock file, or `/proc/locks` is unreadable.
    Unknown,
}

/// A corrupt byte range: once durable, now unreadable.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Lost {
    /// The file.
    pub file: PathBuf,
    /// The offset of the first corrupt byte.
    pub from: usize,
    /// The offset at which the file is readable again.
    pub to: usize,
}

/// One segment file.
#[derive(Clone, Debug)]
pub struct SegmentLine {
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
    pub kept_by: Vec<u32>,
    /// One of `sealed` (has a footer), `end`, `blank`, `open` (no footer, but not the end) and `unreadable`.
    pub state: &'static str,
}

/// One shard's log.
#[derive(Clone, Debug)]
pub struct ShardLine {
    /// The shard.
    pub shard: u32,
    /// The shard's record count.
    pub records: u64,
    /// The live entries, as a half-open range of indexes.
    pub entries: (u64, u64),
    /// Descriptions of the latest `born` (replica id), `vote`, `purge` and `commit` records.
    pub small: BTreeMap<&'static str, String>,
    /// Why this replica is corrupt, if it is.
    pub hurt: Option<String>,
}

/// A summary of a WAL directory.
#[derive(Clone, Debug)]
pub struct Report {
    /// The directory that holds the segments.
    pub dir: PathBuf,
    /// Whether a node has it open.
    pub life: Life,
    /// The segments, oldest first.
    pub segments: Vec<SegmentLine>,
    /// The shards in order. Empty if recovery would fail.
    pub shards: Vec<ShardLine>,
    /// The corrupt ranges.
    pub lost: Vec<Lost>,
    /// The last batch is incomplete and is not being written. Recovery will truncate it.
    pub torn: bool,
    /// The end of the WAL, as segment number and offset.
    pub end: (u64, usize),
    /// The error with which recovery would fail.
    pub refused: Option<String>,
}

/// The integrity of a WAL, or of one shard in it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Verdict {
    /// All durable data is provably present.
    Sound,
    /// The last batch is incomplete, and its shards are unknown. After a crash this is an unacknowledged write; after a
    /// clean shutdown it is corruption.
    Torn,
    /// Durable data is missing. For a shard: some of that data is, or may be, its own.
    Damaged,
}

impl Verdict {
    /// The name used in command output.
    #[must_use]
    pub fn word(self) -> &'static str {
        match self {
            Verdict::Sound => "sound",
            Verdict::Torn => "torn",
            Verdict::Damaged => "damaged",
        }
    }
}

impl Report {
    /// The verdict for the whole WAL or for one shard. `None` if the WAL is sound and has no records of that shard.
    ///
    /// In a corrupt WAL, a shard is sound only if its sequence numbers run without a gap up to a tally after the
    /// corruption. Otherwise it counts as damaged.
    #[must_use]
    pub fn verdict(&self, shard: Option<u32>) -> Option<Verdict> {
        let end = if self.torn { Verdict::Torn } else { Verdict::Sound };
        let hurt = |line: &ShardLine| line.hurt.is_some();
        let damaged = !self.lost.is_empty() || self.shards.iter().any(hurt);
        let Some(shard) = shard else {
            let damaged = damaged || self.refused.is_some();
            return Some(if damaged { Verdict::Damaged } else { end });
        };
        match self.shards.iter().find(|line| line.shard == shard) {
            _ if self.refused.is_some() => Some(Verdict::Damaged),
            Some(line) if hurt(line) => Some(Verdict::Damaged),
            Some(_) => Some(end),
            // The corrupt range may have held all of this shard's records.
            None if damaged => Some(Verdict::Damaged),
            None => (end != Verdict::Sound).then_some(end),
        }
    }
}

/// One record.
#[derive(Clone, Debug)]
pub struct Line {
    /// Its segment.
    pub segment: u64,
    /// Its offset in the segment.
    pub at: usize,
    /// Its batch number, and whether it is the batch's last record.
    pub batch: (u64, bool),
    /// Its shard, if it belongs to one.
    pub shard: Option<u32>,
    /// Its sequence number within the shard; 0 in format 1.
    pub nth: u64,
    /// Whether it is a checkpoint's copy of an earlier record.
    pub copy: bool,
    /// The record type, or `lost` for a corrupt range.
    pub kind: &'static str,
    /// A description of the payload.
    pub what: String,
}

/// Finds the segment directory: `dir/raft/wal`, `dir/wal` or `dir` itself.
fn home(dir: &Path) -> Result<PathBuf, WalError> {
    let inner = ["raft/wal", "wal"].map(|inner| dir.join(inner));
    let home = inner.into_iter().find(|inner| inner.is_dir());
    let home = home.unwrap_or_else(|| dir.to_owned());
    match segment::list(&Os, &home) {
        Ok(found) if found.is_empty() => Err(WalError::Missing { dir: home }),
        Ok(_) => Ok(home),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Err(WalError::Missing { dir: home }),
        Err(source) => Err(WalError::Io {
            what: format!("listing {}", home.display()),
            source,
        }),
    }
}

/// Looks up the lock file next to `home` in `/proc/locks`, without taking the lock.
fn life(home: &Path) -> Life {
    let lock = home.parent().map(|parent| parent.join("lock"));
    let Some(Ok(lock)) = lock.map(std::fs::metadata) else {
        return Life::Unknown;
    };
    let Ok(locks) = std::fs::read_to_string("/proc/locks") else {
        return Life::Unknown;
    };
    let (major, minor) = (rustix::fs::major(lock.dev()), rustix::fs::minor(lock.dev()));
    let place = format!("{major:02x}:{minor:02x}:{}", lock.ino());
    // 1: FLOCK  ADVISORY  WRITE 4711 fe:01:1234 0 EOF
    let holder = locks.lines().find_map(|line| {
        let words: Vec<&str> = line.split_whitespace().collect();
        let at = words.iter().position(|word| *word == place)?;
        words.get(at.checked_sub(1)?)?.parse().ok()
    });
    holder.map_or(Life::Dead, Life::Live)
}

/// Retries `look` if a file disappears, because a running node deletes old segments.
fn patiently<T>(mut look: impl FnMut() -> Result<T, WalError>) -> Result<T, WalError> {
    let gone =
        |error: &WalError| matches!(error, WalError::Io { source, .. } if source.kind() == io::ErrorKind::NotFound);
    for _ in 1..LOOKS {
        match look() {
            Err(error) if gone(&error) => {}
            other => return other,
        }
    }
    look()
}

/// Summarizes the WAL in `dir`, which is a data directory or the segment directory.
///
/// # Errors
/// If there is no WAL or an I/O operation fails. Corruption is part of the report, not an error.
pub fn read(dir: &Path) -> Result<Report, WalError> {
    let home = home(dir)?;
    let mut report_now = patiently(|| report(&home))?;
    for _ in 1..LOOKS {
        if !(report_now.torn && matches!(report_now.life, Life::Live(_))) {
            break;
        }
        // If the end advances, the incomplete batch was a write in progress.
        std::thread::sleep(AGAIN);
        let before = report_now.end;
        report_now = patiently(|| report(&home))?;
        if report_now.end > before {
            report_now.torn = false;
        }
    }
    Ok(report_now)
}

fn report(home: &Path) -> Result<Report, WalError> {
    let mut out = Report {
        dir: home.to_owned(),
        life: life(home),
        segments: Vec::new(),
        shards: Vec::new(),
        lost: Vec::new(),
        torn: false,
        end: (0, 0),
        refused: None,
    };
    each_segment(home, &mut |line, lost| {
        out.segments.push(line);
        out.lost.extend(lost);
    })?;
    let read = match recover::read(&Os, home, &mut |_, _, _| Ok(())) {
        Ok(read) => read,
        Err(damaged @ WalError::Damaged { .. }) => {
            out.refused = Some(damaged.to_string());
            return Ok(out);
        }
        Err(other) => return Err(other),
    };
    out.torn = read.tail.as_ref().is_some_and(|tail| tail.torn);
    out.end = read
        .tail
        .as_ref()
        .map_or((read.next_seq, 0), |tail| (tail.header.seq, tail.at));
    for line in &mut out.segments {
        let kept_by = read.ledger.pins.get(&line.seq);
        line.kept_by = kept_by.map_or_else(Vec::new, |groups| groups.keys().copied().collect());
    }
    for (shard, account) in &read.ledger.accounts {
        let told = |kind: Kind| {
            let record = account.small(kind)?;
            Some((
                kind.name(),
                crate::log_store::describe(kind, &Bytes::from(record.prefix.clone())),
            ))
        };
        let kinds = [Kind::Born, Kind::Vote, Kind::Purge, Kind::Commit];
        let before = account
            .small(Kind::Hurt)
            .map(|why| String::from_utf8_lossy(&why.prefix).into_owned());
        out.shards.push(ShardLine {
            shard: *shard,
            records: account.nth,
            entries: (account.first, account.end),
            small: kinds.into_iter().filter_map(told).collect(),
            hurt: read.hurt.get(shard).cloned().or(before),
        });
    }
    Ok(out)
}

fn load(path: &Path) -> Result<Vec<u8>, WalError> {
    Os.read(path).map_err(|source| WalError::Io {
        what: format!("reading {}", path.display()),
        source,
    })
}

fn list(home: &Path) -> Result<Vec<(u64, PathBuf)>, WalError> {
    segment::list(&Os, home).map_err(|source| WalError::Io {
        what: format!("listing {}", home.display()),
        source,
    })
}

/// The position of the tail segment: the last one, or the one before it if the last is blank.
fn tail(segments: &[(u64, PathBuf)]) -> Result<usize, WalError> {
    let blank = match segments {
        [.., _, (_, last)] => recover::is_blank(&load(last)?),
        _ => false,
    };
    Ok(segments.len().saturating_sub(1 + usize::from(blank)))
}

fn each_segment(home: &Path, tell: &mut dyn FnMut(SegmentLine, Vec<Lost>)) -> Result<(), WalError> {
    let segments = list(home)?;
    let tail = tail(&segments)?;
    let mut walk = Walk::default();
    for (i, (seq, path)) in segments.iter().enumerate() {
        let file = load(path)?;
        let is_tail = i >= tail;
        let mut line = SegmentLine {
            seq: *seq,
            format: 0,
            bytes: file.len() as u64,
            used: 0,
            records: 0,
            batches: None,
            shards: 0,
            kept_by: Vec::new(),
            state: "unreadable",
        };
        let mut lost = Vec::new();
        let Ok(header) = Header::read(&file) else {
            let (from, to) = (0, file.len());
            tell(
                line,
                vec![Lost {
                    file: path.clone(),
                    from,
                    to,
                }],
            );
            continue;
        };
        let mut shards = BTreeSet::new();
        let Ok(end) = walk.segment(&file, &header, is_tail, |piece| {
            match piece {
                Piece::Record(found) => {
                    line.records += 1;
                    let first = line.batches.map_or(found.mark.batch, |(first, _)| first);
                    line.batches = Some((first, found.mark.batch));
                    shards.extend(found.kind.is_of_group().then_some(found.group));
                }
                Piece::Lost { from, to } => lost.push(Lost {
                    file: path.clone(),
                    from,
                    to,
                }),
            }
            Ok::<(), Infallible>(())
        });
        line.format = header.form.version;
        (line.used, line.shards) = (end.at as u64, shards.len());
        line.state = match is_tail {
            _ if end.sealed => "sealed",
            _ if recover::is_blank(&file) => "blank",
            true => "end",
            false => "open",
        };
        tell(line, lost);
    }
    Ok(())
}

/// Passes the records of one shard, or all records, to `tell` in file order, until it returns `false`.
///
/// # Errors
/// If there is no WAL or an I/O operation fails.
pub fn dump(dir: &Path, shard: Option<u32>, tell: &mut dyn FnMut(Line) -> bool) -> Result<(), WalError> {
    let home = home(dir)?;
    let segments = patiently(|| list(&home))?;
    let tail = patiently(|| tail(&segments))?;
    let mut walk = Walk::default();
    for (i, (seq, path)) in segments.iter().enumerate() {
        let file = match load(path) {
            Ok(file) => Bytes::from(file),
            // A running node has deleted this segment.
            Err(WalError::Io { source, .. }) if source.kind() == io::ErrorKind::NotFound => continue,
            Err(other) => return Err(other),
        };
        let Ok(header) = Header::read(&file) else {
            if !tell(lost(*seq, 0, file.len())) {
                return Ok(());
            }
            continue;
        };
        let walked = walk.segment(&file, &header, i >= tail, |piece| {
            let line = match piece {
                Piece::Lost { from, to } => lost(*seq, from, to),
                Piece::Record(found)
                    if shard.is_some_and(|shard| !found.kind.is_of_group() || shard != found.group) =>
                {
                    return Ok(());
                }
                Piece::Record(found) => told(*seq, &file, found),
            };
            if tell(line) { Ok(()) } else { Err(()) }
        });
        if walked.is_err() {
            return Ok(());
        }
    }
    Ok(())
}

fn lost(segment: u64, from: usize, to: usize) -> Line {
    Line {
        segment,
        at: from,
        batch: (0, false),
        shard: None,
        nth: 0,
        copy: false,
        kind: "lost",
        what: format!("{} bytes can't be read", to - from),
    }
}

fn told(segment: u64, file: &Bytes, found: Found) -> Line {
    let payload = file.slice(found.from..found.to);
    Line {
        segment,
        at: found.at,
        batch: (found.mark.batch, found.mark.last),
        shard: found.kind.is_of_group().then_some(found.group),
        nth: found.mark.nth,
        copy: found.mark.copy,
        kind: found.kind.name(),
        what: crate::log_store::describe(found.kind, &payload),
    }
}
