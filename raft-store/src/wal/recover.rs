//! WAL crash recovery: replays the segments, truncates a torn tail and attributes earlier corruption to groups.
//!
//! ```text
//!   segments, oldest first --> scan (records, corrupt ranges, the end) --> proof (affected groups)
//!                                             |                          |
//!                                             v                          v
//!                                          ledger, visit              visit(Hurt), or the WAL fails to open
//! ```
//!
//! Truncation zeroes the segment from the torn offset and writes a `Cut` record as its own batch, so that the next
//! recovery sees only complete batches. The readable prefix of the torn batch is kept: it was neither acknowledged nor
//! reported as failed.
//!
//! **Missing and extra files.** A segment gets its footer (`Seal`) only after the next file is durable. So a blank last
//! segment after one without a footer is harmless and is deleted, while a footer without a next segment means data
//! loss. A segment missing in the middle counts as corruption. If the directory does not replay cleanly, but its newer
//! segments hold every entry that they list as live, the older files are strays (from an old backup, say) and are
//! renamed to `*.stray`. Each header has the previous segment's salt, which detects a segment from another WAL.
//!
//! Recovery repairs nothing. A corrupt replica is rebuilt from its peers.

use super::{
    disk::{Disk, DiskFile},
    ledger::{self, Ledger},
    plant::{self, Plant},
    proof::Proof,
    record::{Form, Found, Header, Kind, Mark, Record},
    scan::{Piece, Walk},
    segment::{self, Segment},
};
use bytes::Bytes;
use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
};

/// Receives each group record as (group, kind, payload), and finally a `Hurt` for each group affected by corruption.
pub(crate) type Visit<'a> = dyn FnMut(u32, Kind, Bytes) -> Result<(), String> + 'a;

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
    Damaged {
        /// The file.
        path: PathBuf,
        /// The byte offset.
        at: usize,
        /// What is wrong.
        what: String,
    },
    /// The directory contains no WAL.
    #[error("{} holds no log", dir.display())]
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
            WalError::Damaged { .. } => "wal_damaged",
            WalError::Missing { .. } => "wal_missing",
        }
    }
}

/// The recovered state from which the writer starts.
pub(super) struct Recovered<F> {
    /// The open last segment and its write offset. `None` if a new segment must be created.
    pub(super) tail: Option<(Segment<F>, u64)>,
    /// The sequence number of the next segment to create.
    pub(super) next_seq: u64,
    pub(super) next_batch: u64,
    /// The salt of the last segment, or 0 if there is none.
    pub(super) before: u64,
    pub(super) ledger: Ledger,
    /// The groups newly found corrupt, with the reason for each.
    pub(super) hurt: BTreeMap<u32, String>,
}

/// The result of a read-only replay of a WAL directory.
pub(super) struct Read {
    pub(super) ledger: Ledger,
    pub(super) hurt: BTreeMap<u32, String>,
    pub(super) walk: Walk,
    /// The segment in which the log ends.
    pub(super) tail: Option<Tail>,
    /// A blank segment after the tail, to be deleted.
    pub(super) blank: Option<PathBuf>,
    /// Segments that do not belong to this WAL, to be renamed.
    pub(super) strays: Vec<PathBuf>,
    pub(super) next_seq: u64,
    /// The salt of the last segment, or 0 if there is none.
    pub(super) before: u64,
    /// A tally was read, so the set of live entries is known.
    told: bool,
}

/// Where the log ends.
pub(super) struct Tail {
    pub(super) path: PathBuf,
    pub(super) header: Header,
    pub(super) at: usize,
    pub(super) torn: bool,
    pub(super) len: usize,
}

/// Replays `dir` into `visit` and prepares its tail for appending.
pub(super) fn recover<D: Disk>(disk: &D, dir: &Path, visit: &mut Visit<'_>) -> Result<Recovered<D::File>, WalError> {
    let failed = |what: String| move |source| WalError::Io { what, source };
    disk.make_dir(dir)
        .map_err(failed(format!("making {}", dir.display())))?;
    segment::sweep(disk, dir).map_err(failed(format!("sweeping {}", dir.display())))?;
    let read = read(disk, dir, visit)?;
    let aside = |path: &PathBuf| {
        tracing::warn!(path = %path.display(), "put a stray segment aside: the log doesn't need it");
        disk.rename(path, &path.with_extension("stray"))
    };
    read.strays
        .iter()
        .try_for_each(aside)
        .and_then(|()| read.blank.as_ref().map_or(Ok(()), |path| disk.remove(path)))
        .and_then(|()| disk.sync_dir(dir))
        .map_err(failed(format!("tidying {}", dir.display())))?;
    for (group, why) in &read.hurt {
        tracing::error!(group, %why, "damage in the log hurt this group's replica: it must not go on");
        let why = Bytes::from(why.clone().into_bytes());
        visit(*group, Kind::Hurt, why).map_err(|what| damaged(dir, 0, what))?;
    }
    let known = read.ledger.accounts.values().filter(|account| account.is_hurt());
    crate::metrics::hurt(known.count() + read.hurt.len());
    let mut out = Recovered {
        tail: None,
        next_seq: read.next_seq,
        next_batch: read.walk.next_batch(),
        before: read.before,
        ledger: read.ledger,
        hurt: read.hurt,
    };
    if let Some(tail) = read.tail {
        out.open(disk, tail)?;
    }
    Ok(out)
}

impl<F: DiskFile> Recovered<F> {
    fn open<D: Disk<File = F>>(&mut self, disk: &D, tail: Tail) -> Result<(), WalError> {
        let failed = |source| WalError::Io {
            what: format!("opening {}", tail.path.display()),
            source,
        };
        let file = disk.open(&tail.path).map_err(failed)?;
        let mut at = tail.at;
        if tail.torn {
            at = self.cut(&file, &tail).map_err(failed)?;
            crate::metrics::cut();
            tracing::warn!(path = %tail.path.display(), at = tail.at, "cut the torn end of the log");
        }
        let segment = Segment {
            header: tail.header,
            file,
            capacity: tail.len as u64,
        };
        self.tail = Some((segment, at as u64));
        Ok(())
    }

    /// Zeroes the torn tail and writes a `Cut` record. Returns the new write offset.
    fn cut(&mut self, file: &F, tail: &Tail) -> io::Result<usize> {
        // Use a batch number that no torn record can have, because later recoveries compare against it.
        let batch = self.next_batch + 2;
        let mark = Mark {
            batch,
            last: true,
            copy: false,
            nth: 0,
        };
        let mut bytes = Vec::new();
        Record::new(0, Kind::Cut, vec![0; 8], Bytes::new()).write(&mut bytes, tail.at, tail.header.form, mark);
        if !plant::is(Plant::CutKeptPieces) {
            file.write_at(&vec![0; tail.len.saturating_sub(tail.at)], tail.at as u64)?;
            file.sync()?;
        }
        file.write_at(&bytes, tail.at as u64)?;
        file.sync()?;
        self.next_batch = batch + 1;
        Ok(tail.at + bytes.len())
    }
}

/// Replays `dir` into `visit` without modifying it.
pub(super) fn read(disk: &impl Disk, dir: &Path, visit: &mut Visit<'_>) -> Result<Read, WalError> {
    let segments = segment::list(disk, dir).map_err(|source| WalError::Io {
        what: format!("listing {}", dir.display()),
        source,
    })?;
    let whole = |from: usize| {
        let alone = replay(disk, &segments[from..], &mut |_, _, _| Ok(()));
        // A new segment without a checkpoint lists no entries, so it would pass as complete.
        alone.is_ok_and(|alone| alone.hurt.is_empty() && (from == 0 || alone.told))
    };
    // Usually all segments form the WAL. If they do not replay cleanly, look for a self-contained suffix.
    if whole(0) {
        return replay(disk, &segments, visit);
    }
    let from = (1..segments.len()).find(|from| whole(*from)).unwrap_or(0);
    let mut out = replay(disk, &segments[from..], visit)?;
    out.strays = segments[..from].iter().map(|(_, path)| path.clone()).collect();
    Ok(out)
}

fn replay(disk: &impl Disk, segments: &[(u64, PathBuf)], visit: &mut Visit<'_>) -> Result<Read, WalError> {
    let mut replay = Replay {
        visit,
        proof: Proof::default(),
        before: None,
        sealed: None,
        out: Read {
            ledger: Ledger::default(),
            hurt: BTreeMap::new(),
            walk: Walk::default(),
            tail: None,
            blank: None,
            strays: Vec::new(),
            next_seq: 1,
            before: 0,
            told: false,
        },
    };
    let load = |path: &Path| {
        disk.read(path).map_err(|source| WalError::Io {
            what: format!("reading {}", path.display()),
            source,
        })
    };
    let blank = match segments {
        [.., _, (_, last)] => is_blank(&load(last)?).then(|| last.clone()),
        _ => None,
    };
    let tail = segments.len().saturating_sub(1 + usize::from(blank.is_some()));
    for (i, (seq, path)) in segments.iter().enumerate() {
        if i > 0 && *seq != replay.out.next_seq {
            replay.proof.lost(path, 0);
            replay.before = None;
        }
        let sealed = replay.segment(*seq, path, load(path)?, i >= tail)?;
        if !sealed && i == tail && blank.is_some() {
            replay.out.blank = blank;
            break;
        }
        replay.out.next_seq = seq + 1;
    }
    // Format 1 wrote the footer before it created the next file.
    if let Some((path, at, 2..)) = &replay.sealed {
        return Err(damaged(path, *at, "is sealed, and the segment after it is missing"));
    }
    replay.out.before = replay.before.map_or(0, |form| form.salt);
    replay.out.told = replay.proof.based;
    replay.out.hurt = replay.proof.end(&replay.out.ledger)?;
    Ok(replay.out)
}

/// Whether the segment has a valid header and only zeros after it.
pub(super) fn is_blank(file: &[u8]) -> bool {
    Header::read(file).is_ok_and(|header| {
        let rest = file.get(header.len()..).unwrap_or_default();
        rest.iter().all(|byte| *byte == 0)
    })
}

pub(super) fn damaged(path: &Path, at: usize, what: impl Into<String>) -> WalError {
    WalError::Damaged {
        path: path.to_owned(),
        at,
        what: what.into(),
    }
}

struct Replay<'a, 'b> {
    visit: &'a mut Visit<'b>,
    proof: Proof,
    /// The previous segment's format and salt, if its header was readable.
    before: Option<Form>,
    /// Path, end offset and format version of the latest segment, if it has a footer.
    sealed: Option<(PathBuf, usize, u8)>,
    out: Read,
}

impl Replay<'_, '_> {
    /// Replays one segment. Returns whether it has a footer.
    fn segment(&mut self, seq: u64, path: &Path, file: Vec<u8>, is_tail: bool) -> Result<bool, WalError> {
        let file = Bytes::from(file);
        let header = match Header::read(&file) {
            Ok(header) => header,
            // The next segment's checkpoint may show which groups lost records.
            Err(_) if !is_tail => {
                self.proof.lost(path, 0);
                self.before = None;
                return Ok(true);
            }
            Err(what) => return Err(damaged(path, 0, what)),
        };
        if header.seq != seq {
            return Err(damaged(path, 8, "has another segment's number"));
        }
        let follows = self.before.replace(header.form);
        if header.form.version > 1 && follows.is_some_and(|before| before.salt != header.before) {
            return Err(damaged(
                path,
                24,
                "doesn't follow the segment before it: one of them is of another log",
            ));
        }
        self.out.ledger.pins.entry(seq).or_default();
        let mut walk = self.out.walk;
        let end = walk.segment(&file, &header, is_tail, |piece| match piece {
            Piece::Record(found) => self.record(seq, path, &file, found),
            Piece::Lost { from, .. } => {
                self.proof.lost(path, from);
                // Format 1 has no per-group sequence numbers to attribute the loss.
                let bare = header.form.version == 1;
                if bare {
                    Err(damaged(path, from, "can't be read"))
                } else {
                    Ok(())
                }
            }
        })?;
        self.out.walk = walk;
        if !is_tail && !end.sealed {
            self.proof.lost(path, end.at);
            if header.form.version == 1 {
                return Err(damaged(path, end.at, "can't be read, and it isn't the end of the log"));
            }
        }
        self.sealed = end.sealed.then(|| (path.to_owned(), end.at, header.form.version));
        if is_tail && !end.sealed {
            self.out.tail = Some(Tail {
                path: path.to_owned(),
                header,
                at: end.at,
                torn: end.torn,
                len: file.len(),
            });
        }
        Ok(end.sealed)
    }

    fn record(&mut self, seq: u64, path: &Path, file: &Bytes, found: Found) -> Result<(), WalError> {
        let payload = file.slice(found.from..found.to);
        if found.kind == Kind::Tally {
            let lines = ledger::read_tally(&payload).map_err(|what| damaged(path, found.from, what))?;
            return self.proof.tally(&mut self.out.ledger, &lines);
        }
        let record = Record::new(found.group, found.kind, Vec::new(), payload.clone());
        if found.kind.is_of_group() {
            self.proof.record(&mut self.out.ledger, found, &record);
            self.out.ledger.take(seq, &record);
        }
        match found.kind {
            Kind::Seal | Kind::Cut | Kind::Tally => Ok(()),
            // Copy the payload: a slice would keep the whole segment in memory as long as one entry is live.
            kind => (self.visit)(found.group, kind, Bytes::copy_from_slice(&payload))
                .map_err(|what| damaged(path, found.from, what)),
        }
    }
}
