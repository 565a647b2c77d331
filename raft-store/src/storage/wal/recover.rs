//! WAL crash recovery: replays the segments, truncates a torn tail and attributes earlier corruption to groups.
//!
//! ```text
//!   segments, oldest first --> scan (records, corrupt ranges, the end) --> integrity (affected groups)
//!                                             |                          |
//!                                             v                          v
//!                                          group index, visit         visit(Corrupt), or the WAL fails to open
//! ```
//!
//! Truncation zeroes the segment from the torn offset and writes a `TornTail` record as its own batch, so that the next
//! recovery sees only complete batches. The readable prefix of the torn batch is kept: it was neither acknowledged nor
//! reported as failed.
//!
//! **A lost end.** A log that ends before its `durable_end`, or at a sector that gives EIO, is corrupt and not torn. No
//! tally follows such a loss, so the WAL does not open. Other bad sectors are replayed as zeros.
//!
//! **Missing and extra files.** A segment gets its footer only after the next file is durable. So a blank last segment
//! after one without a footer is harmless and is deleted, while a footer without a next segment means data
//! loss. A segment missing in the middle counts as corruption. If the directory does not replay cleanly, but its newer
//! segments hold every entry that they list as live, the older files are strays (from an old backup, say) and are
//! renamed to `*.stray`. Each header has the previous segment's salt, which detects a segment from another WAL.
//!
//! Recovery repairs nothing. A corrupt replica is rebuilt from its peers.

use super::{
    PayloadError, WalError,
    group_index::{self, GroupIndex},
    integrity::IntegrityCheck,
    mutants::{self, WalMutant},
    record::{
        MAX_COUNTER, ParsedRecord, RecordKind, RecordMeta, SEGMENT_HEADER_LEN, SegmentFormat, SegmentHeader, WalRecord,
    },
    scan::{ScanItem, SegmentScanner},
    segment::{
        self, Segment,
        durable_end::{self, WalPosition},
    },
};
use bytes::Bytes;
use disk::{
    Disk, DiskFile,
    bad_sector::{self, SalvagedFile},
};
use metric_table::DamageKind;
use std::{
    collections::BTreeMap,
    io,
    ops::Range,
    path::{Path, PathBuf},
};

/// Receives each group record as (group, kind, payload), and finally a `Corrupt` for each group affected by corruption.
pub(crate) type RecordVisitor<'a> = dyn FnMut(u32, RecordKind, Bytes) -> Result<(), PayloadError> + 'a;

/// The recovered state from which the writer starts.
pub(super) struct RecoveredWal<F> {
    /// The open last segment and its write offset. `None` if a new segment must be created.
    pub(super) tail: Option<(Segment<F>, u64)>,
    /// The sequence number of the next segment to create.
    pub(super) next_seq: u64,
    pub(super) next_batch: u64,
    /// The salt of the last segment, or 0 if there is none.
    pub(super) previous_salt: u64,
    pub(super) group_index: GroupIndex,
    /// The groups newly found corrupt, with the reason for each.
    pub(super) corrupt: BTreeMap<u32, String>,
}

/// The result of a read-only replay of a WAL directory.
pub(super) struct ReplayResult {
    pub(super) group_index: GroupIndex,
    pub(super) corrupt: BTreeMap<u32, String>,
    pub(super) scanner: SegmentScanner,
    /// The segment in which the log ends.
    pub(super) tail: Option<TailSegment>,
    /// A blank segment after the tail, to be deleted.
    pub(super) blank: Option<PathBuf>,
    /// Segments that do not belong to this WAL, to be renamed.
    pub(super) strays: Vec<PathBuf>,
    pub(super) next_seq: u64,
    /// The salt of the last segment, or 0 if there is none.
    pub(super) previous_salt: u64,
    /// A tally was read, so the set of live entries is known.
    has_tally: bool,
}

/// Where the log ends.
pub(super) struct TailSegment {
    pub(super) path: PathBuf,
    pub(super) header: SegmentHeader,
    pub(super) offset: usize,
    pub(super) torn: bool,
    pub(super) len: usize,
    /// The file has only zeros from here on.
    data_end: usize,
}

impl TailSegment {
    /// Fails if a bad sector may hide the end of the log. One in unused space is overwritten like a torn write.
    fn check_bad_sectors(&mut self, bad_sectors: &[Range<usize>]) -> Result<(), WalError> {
        let Some(bad) = bad_sectors.iter().find(|bad| bad.end > self.offset) else {
            return Ok(());
        };
        if (self.torn || bad.start <= self.offset) && !mutants::is_enabled(WalMutant::BadSectorTreatedAsTorn) {
            return Err(corruption_error(
                &self.path,
                bad.start,
                "the end of the WAL is unreadable (EIO)",
            ));
        }
        self.torn = true;
        Ok(())
    }
}

impl ReplayResult {
    /// The position after the last readable record.
    pub(super) fn end(&self) -> WalPosition {
        WalPosition {
            segment: self.tail.as_ref().map_or(self.next_seq, |tail| tail.header.seq),
            offset: self.tail.as_ref().map_or(0, |tail| tail.offset as u64),
        }
    }
}

/// Replays `dir` into `visit` and prepares its tail for appending.
pub(super) fn recover<D: Disk>(
    disk: &D,
    dir: &Path,
    visit: &mut RecordVisitor<'_>,
) -> Result<RecoveredWal<D::File>, WalError> {
    let failed = |what: String| move |source| WalError::Io { what, source };
    disk.create_dir_all(dir)
        .map_err(failed(format!("creating {}", dir.display())))?;
    segment::remove_preallocated(disk, dir)
        .map_err(failed(format!("removing preallocated files from {}", dir.display())))?;
    let read = read(disk, dir, visit)?;
    let rename_stray = |path: &PathBuf| {
        tracing::warn!(path = %path.display(), "segment does not belong to this WAL; renaming it to *.stray");
        disk.rename(path, &path.with_extension("stray"))
    };
    read.strays
        .iter()
        .try_for_each(rename_stray)
        .and_then(|()| read.blank.as_ref().map_or(Ok(()), |path| disk.remove(path)))
        .and_then(|()| disk.sync_dir(dir))
        .map_err(failed(format!("removing unused segments from {}", dir.display())))?;
    for (group, reason) in &read.corrupt {
        DamageKind::Wal.count_found();
        tracing::error!(group, %reason, "WAL corruption affects this group; its replica stays offline until it is rebuilt");
        let reason = Bytes::from(reason.clone().into_bytes());
        visit(*group, RecordKind::Corrupt, reason).map_err(|error| corruption_error(dir, 0, error.to_string()))?;
    }
    let known = read.group_index.groups.values().filter(|state| state.is_corrupt());
    crate::metrics::wal_corrupt_shards(known.count() + read.corrupt.len());
    let mut out = RecoveredWal {
        tail: None,
        next_seq: read.next_seq,
        next_batch: read.scanner.next_batch(),
        previous_salt: read.previous_salt,
        group_index: read.group_index,
        corrupt: read.corrupt,
    };
    if let Some(tail) = read.tail {
        out.open_tail(disk, tail)?;
    }
    Ok(out)
}

impl<F: DiskFile> RecoveredWal<F> {
    fn open_tail<D: Disk<File = F>>(&mut self, disk: &D, tail: TailSegment) -> Result<(), WalError> {
        let failed = |source| WalError::Io {
            what: format!("opening {}", tail.path.display()),
            source,
        };
        let file = disk.open(&tail.path).map_err(failed)?;
        let mut at = tail.offset;
        if tail.torn {
            at = self.truncate_torn_tail(&file, &tail).map_err(failed)?;
            crate::metrics::wal_torn_tail();
            tracing::warn!(path = %tail.path.display(), at = tail.offset, "truncated a torn write at the end of the WAL");
        }
        let segment = Segment {
            header: tail.header,
            file,
            capacity: tail.len as u64,
        };
        self.tail = Some((segment, at as u64));
        Ok(())
    }

    /// Zeroes the torn tail and writes a `TornTail` record. Returns the new write offset.
    fn truncate_torn_tail(&mut self, file: &F, tail: &TailSegment) -> io::Result<usize> {
        // Use a batch number that no torn record can have, because later recoveries compare against it.
        let batch = self.next_batch + 2;
        let meta = RecordMeta {
            batch,
            last: true,
            copy: false,
            group_seq: 0,
        };
        let mut bytes = Vec::new();
        WalRecord::new(0, RecordKind::TornTail, vec![0; 8], Bytes::new()).encode(
            &mut bytes,
            tail.offset,
            tail.header.format,
            meta,
        );
        if !mutants::is_enabled(WalMutant::TornTailNotZeroed) {
            file.write_at(&vec![0; tail.data_end.saturating_sub(tail.offset)], tail.offset as u64)?;
            file.sync()?;
        }
        file.write_at(&bytes, tail.offset as u64)?;
        file.sync()?;
        self.next_batch = batch + 1;
        Ok(tail.offset + bytes.len())
    }
}

/// Replays `dir` into `visit` without modifying it.
pub(super) fn read(disk: &impl Disk, dir: &Path, visit: &mut RecordVisitor<'_>) -> Result<ReplayResult, WalError> {
    // Read before the segments, because a running node advances it.
    let synced = durable_end::read(disk, dir).map_err(|source| WalError::Io {
        what: format!("reading {}", dir.join(durable_end::FILE_NAME).display()),
        source,
    })?;
    let replayed = read_segments(disk, dir, visit)?;
    let end = replayed.end();
    match synced {
        Some(synced) if end < synced && !mutants::is_enabled(WalMutant::DurableEndIgnored) => {
            let what = format!(
                "[wal_end_lost] the WAL ends here, but was synced up to byte {} of segment {}",
                synced.offset, synced.segment
            );
            Err(corruption_error(
                &segment::path(dir, end.segment),
                end.offset as usize,
                what,
            ))
        }
        _ => Ok(replayed),
    }
}

/// Reads a segment, skipping its bad sectors.
pub(super) fn load(disk: &impl Disk, path: &Path) -> Result<SalvagedFile, WalError> {
    bad_sector::salvage(disk, path).map_err(|source| {
        if bad_sector::is_bad_sector(&source) {
            return corruption_error(path, 0, format!("the segment is unreadable (EIO): {source}"));
        }
        WalError::Io {
            what: format!("reading {}", path.display()),
            source,
        }
    })
}

fn read_segments(disk: &impl Disk, dir: &Path, visit: &mut RecordVisitor<'_>) -> Result<ReplayResult, WalError> {
    let segments = segment::list(disk, dir).map_err(|source| WalError::Io {
        what: format!("listing {}", dir.display()),
        source,
    })?;
    let replays_cleanly = |from: usize| {
        let result = replay(disk, &segments[from..], &mut |_, _, _| Ok(()));
        // A new segment without a checkpoint lists no entries, so it would pass as complete.
        result.is_ok_and(|result| result.corrupt.is_empty() && (from == 0 || result.has_tally))
    };
    // Usually all segments form the WAL. If they do not replay cleanly, look for a self-contained suffix.
    if segments.len() == 1 || replays_cleanly(0) {
        return replay(disk, &segments, visit);
    }
    let from = (1..segments.len()).find(|from| replays_cleanly(*from)).unwrap_or(0);
    let mut out = replay(disk, &segments[from..], visit)?;
    out.strays = segments[..from].iter().map(|(_, path)| path.clone()).collect();
    Ok(out)
}

fn replay(
    disk: &impl Disk,
    segments: &[(u64, PathBuf)],
    visit: &mut RecordVisitor<'_>,
) -> Result<ReplayResult, WalError> {
    let mut replay = Replay {
        visit,
        integrity: IntegrityCheck::default(),
        previous_format: None,
        last_footer: None,
        out: ReplayResult {
            group_index: GroupIndex::default(),
            corrupt: BTreeMap::new(),
            scanner: SegmentScanner::default(),
            tail: None,
            blank: None,
            strays: Vec::new(),
            next_seq: 1,
            previous_salt: 0,
            has_tally: false,
        },
    };
    let blank = match segments {
        [.., _, (_, last)] => is_blank_file(disk, last)?.then(|| last.clone()),
        _ => None,
    };
    let tail = segments.len().saturating_sub(1 + usize::from(blank.is_some()));
    for (i, (seq, path)) in segments.iter().enumerate() {
        check_counter(path, 0, "segment number", *seq)?;
        if i > 0 && *seq != replay.out.next_seq {
            replay.integrity.note_loss(path, 0);
            replay.previous_format = None;
        }
        let SalvagedFile {
            bytes,
            data_end,
            bad_sectors,
        } = load(disk, path)?;
        if !bad_sectors.is_empty() {
            DamageKind::Wal.count_found();
            tracing::error!(path = %path.display(), ?bad_sectors, "a WAL segment has unreadable sectors (EIO); check the disk");
        }
        let has_footer = replay.segment(*seq, path, bytes, data_end, i >= tail)?;
        if let Some(tail) = &mut replay.out.tail {
            tail.check_bad_sectors(&bad_sectors)?;
        }
        if !has_footer && i == tail && blank.is_some() {
            replay.out.blank = blank;
            break;
        }
        replay.out.next_seq = seq + 1;
    }
    // Format 1 wrote the footer before it created the next file.
    if let Some((path, at, 2..)) = &replay.last_footer {
        return Err(corruption_error(
            path,
            *at,
            "the segment has a footer, but the next segment is missing",
        ));
    }
    replay.out.previous_salt = replay.previous_format.map_or(0, |format| format.salt);
    replay.out.has_tally = replay.integrity.has_baseline;
    replay.out.corrupt = replay.integrity.finish(&replay.out.group_index)?;
    Ok(replay.out)
}

pub(super) fn is_blank_file(disk: &impl Disk, path: &Path) -> Result<bool, WalError> {
    // The first sector of a used segment has records. If it cannot be read, `load` finds out why.
    let mut first = [0; bad_sector::SECTOR_BYTES];
    let read = disk
        .open(path)
        .and_then(|file| disk::read_exact_at(&file, &mut first, 0));
    if read.is_ok() && !is_blank(&first) {
        return Ok(false);
    }
    let file = load(disk, path)?;
    let used = file.data_end.max(SEGMENT_HEADER_LEN).min(file.bytes.len());
    Ok(is_blank(&file.bytes[..used]))
}

/// Whether the segment has a valid header and only zeros after it.
pub(super) fn is_blank(file: &[u8]) -> bool {
    SegmentHeader::parse(file).is_ok_and(|header| {
        let rest = file.get(header.len()..).unwrap_or_default();
        rest.iter().all(|byte| *byte == 0)
    })
}

pub(super) fn corruption_error(path: &Path, at: usize, what: impl Into<String>) -> WalError {
    WalError::Corrupt {
        path: path.to_owned(),
        at,
        what: what.into(),
    }
}

/// Rejects a number that no writer can have produced. A valid checksum does not rule that out.
fn check_counter(path: &Path, at: usize, name: &str, value: u64) -> Result<(), WalError> {
    if value > MAX_COUNTER {
        return Err(corruption_error(path, at, format!("{name} {value} is out of range")));
    }
    Ok(())
}

struct Replay<'a, 'b> {
    visit: &'a mut RecordVisitor<'b>,
    integrity: IntegrityCheck,
    /// The previous segment's format and salt, if its header was readable.
    previous_format: Option<SegmentFormat>,
    /// Path, end offset and format version of the latest segment, if it has a footer.
    last_footer: Option<(PathBuf, usize, u8)>,
    out: ReplayResult,
}

impl Replay<'_, '_> {
    /// Replays one segment. Returns whether it has a footer.
    fn segment(
        &mut self,
        seq: u64,
        path: &Path,
        file: Vec<u8>,
        data_end: usize,
        is_tail: bool,
    ) -> Result<bool, WalError> {
        let file = Bytes::from(file);
        let header = match SegmentHeader::parse(&file) {
            Ok(header) => header,
            // The next segment's checkpoint may show which groups lost records.
            Err(_) if !is_tail => {
                self.integrity.note_loss(path, 0);
                self.previous_format = None;
                return Ok(true);
            }
            Err(what) => return Err(corruption_error(path, 0, what)),
        };
        self.check_succession(seq, path, &header)?;
        self.out.group_index.pins.entry(seq).or_default();
        let mut scanner = self.out.scanner;
        let end = scanner.scan(&file, data_end, &header, is_tail, |item| match item {
            ScanItem::Record(found) => self.record(seq, path, &file, found),
            ScanItem::Corrupt { from, .. } => {
                self.integrity.note_loss(path, from);
                // Format 1 has no per-group sequence numbers to attribute the loss.
                let is_format_1 = header.format.version == 1;
                if is_format_1 {
                    Err(corruption_error(path, from, "unreadable data"))
                } else {
                    Ok(())
                }
            }
        })?;
        check_counter(path, end.offset, "batch number", scanner.next_batch())?;
        self.out.scanner = scanner;
        if !is_tail && !end.has_footer {
            self.integrity.note_loss(path, end.offset);
            if header.format.version == 1 {
                return Err(corruption_error(
                    path,
                    end.offset,
                    "unreadable data before the end of the WAL",
                ));
            }
        }
        self.last_footer = end
            .has_footer
            .then(|| (path.to_owned(), end.offset, header.format.version));
        if is_tail && !end.has_footer {
            self.out.tail = Some(TailSegment {
                path: path.to_owned(),
                header,
                offset: end.offset,
                torn: end.torn,
                len: file.len(),
                data_end,
            });
        }
        Ok(end.has_footer)
    }

    /// Checks that a segment is the one that its name says, and follows the previous one.
    fn check_succession(&mut self, seq: u64, path: &Path, header: &SegmentHeader) -> Result<(), WalError> {
        if header.seq != seq {
            return Err(corruption_error(
                path,
                8,
                "the header's sequence number does not match the file name",
            ));
        }
        let previous = self.previous_format.replace(header.format);
        if header.format.version > 1 && previous.is_some_and(|previous| previous.salt != header.previous_salt) {
            return Err(corruption_error(
                path,
                24,
                "the segment and its predecessor belong to different WALs",
            ));
        }
        Ok(())
    }

    fn record(&mut self, seq: u64, path: &Path, file: &Bytes, found: ParsedRecord) -> Result<(), WalError> {
        let payload = file.slice(found.payload_start..found.payload_end);
        if found.kind == RecordKind::Tally {
            let rows = group_index::parse_tally(&payload)
                .map_err(|error| corruption_error(path, found.payload_start, error.to_string()))?;
            return self.integrity.check_tally(&mut self.out.group_index, &rows);
        }
        let record = WalRecord::new(found.group, found.kind, Vec::new(), payload.clone());
        if matches!(found.kind, RecordKind::Entry | RecordKind::Purge) {
            check_counter(path, found.payload_start, "log index", record.index())?;
        }
        if found.kind.belongs_to_group() {
            check_counter(path, found.offset, "sequence number", found.meta.group_seq)?;
            self.integrity.check_record(&mut self.out.group_index, found, &record);
            self.out.group_index.apply(seq, &record);
        }
        match found.kind {
            RecordKind::Footer | RecordKind::TornTail | RecordKind::Tally => Ok(()),
            // Copy the payload: a slice would keep the whole segment in memory as long as one entry is live.
            kind => (self.visit)(found.group, kind, Bytes::copy_from_slice(&payload))
                .map_err(|error| corruption_error(path, found.payload_start, error.to_string())),
        }
    }
}
