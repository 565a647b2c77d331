//! Salvages the readable records of a possibly corrupt cold store, for unsafe recovery from a last surviving replica.
//!
//! ```text
//!   own files, even if known corrupt  --each cold number--> the record, if it matches its index entry
//!                                                       '--> else the same record from an earlier replica's files
//!                                                       '--> else a gap: the auction's id and the error
//! ```
//!
//! Salvage is read-only. It never marks, truncates or deletes a file, so it is safe in a dry run, and unreadable data
//! is preserved. Records are verified as in any other read. Without a valid index entry, a record is located from
//! the previous one, and accepted if its hash chain and the auction rules verify.
//!
//! Only one record is in memory at a time.
//!
//! Unsafe recovery records the gaps as `state::LostAuctions`.

use super::{
    ColdDir, FILE_HEADER_LEN, INDEX_ENTRY_LEN, IndexEntry, corruption_error, is_other_replica, own_prefix, record,
};
use auction::{AuctionId, ColdSummary, DigestSum, FinalizedAuction, verify};
use disk::{AnyFile, Disk, DiskFile, read_exact_at};
use std::{cell::Cell, io};

/// The reads that are tried in turn to get a header of unknown length.
const HEADER_READ_BYTES: [u64; 3] = [16 << 10, 1 << 20, 64 << 20];

/// A finalized auction that cannot be read.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct UnreadableAuction {
    /// Its id, if the index entry is readable.
    pub(crate) auction: Option<AuctionId>,
    /// Why it cannot be read.
    pub(crate) reason: String,
}

/// Passes each readable auction below `cold.count` to `each`, in order, and returns the unreadable ones. Blocks.
pub(crate) fn salvage(
    cold_dir: &ColdDir,
    group: u32,
    replica: u64,
    cold: &ColdSummary,
    mut each: impl FnMut(FinalizedAuction) -> io::Result<()>,
) -> io::Result<Vec<UnreadableAuction>> {
    if cold.count == 0 {
        return Ok(Vec::new());
    }
    let own = ReplicaFiles::open(cold_dir, own_prefix(group, replica).trim_end_matches('.'));
    let predecessors = open_predecessors(cold_dir, group, replica)?;
    let (mut gaps, mut sum) = (Vec::new(), DigestSum::default());
    for number in 0..cold.count {
        let read = own.read(number).or_else(|error| {
            // Accept an earlier replica's record only if its digest matches our index entry.
            let index_entry = own.entry(number).map_err(|_| error.to_string());
            let known = index_entry.and_then(|entry| {
                let same = |finalized: &FinalizedAuction| *finalized.digest() == entry.digest;
                let mut candidates = predecessors.iter().filter_map(|files| files.read(number).ok());
                candidates.find(same).ok_or_else(|| error.to_string())
            });
            known.map_err(|reason| UnreadableAuction {
                auction: own.entry(number).ok().map(|entry| entry.id),
                reason,
            })
        });
        match read {
            Ok(finalized) => {
                sum = sum.plus(finalized.digest());
                each(finalized)?;
            }
            Err(gap) => gaps.push(gap),
        }
    }
    if gaps.is_empty() && sum != cold.sum {
        gaps.push(UnreadableAuction {
            auction: None,
            reason: "the records are intact but do not match the snapshot".into(),
        });
    }
    Ok(gaps)
}

/// The record with this number and digest, from the files of the replica, or of an earlier one. Blocks.
pub(super) fn find(
    cold_dir: &ColdDir,
    group: u32,
    replica: u64,
    number: u64,
    digest: &[u8],
) -> io::Result<FinalizedAuction> {
    let own = ReplicaFiles::open(cold_dir, own_prefix(group, replica).trim_end_matches('.'));
    let predecessors = open_predecessors(cold_dir, group, replica)?;
    let mut copies = std::iter::once(&own).chain(&predecessors);
    let found = copies.find_map(|files| files.read(number).ok().filter(|copy| copy.digest() == digest));
    found.ok_or_else(|| io::Error::new(io::ErrorKind::NotFound, format!("no readable copy of record {number}")))
}

/// Opens the files that earlier replicas of the group left on this node.
fn open_predecessors(cold_dir: &ColdDir, group: u32, replica: u64) -> io::Result<Vec<ReplicaFiles>> {
    let names = match cold_dir.disk.list_dir(&cold_dir.dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        names => names?,
    };
    let is_former = is_other_replica(group, replica);
    let others = names.iter().filter(|name| is_former(name));
    let stems = others.filter_map(|name| name.strip_suffix(".cold"));
    Ok(stems.map(|stem| ReplicaFiles::open(cold_dir, stem)).collect())
}

/// One replica's record and index files, or the errors from opening them.
struct ReplicaFiles {
    records: io::Result<AnyFile>,
    index: io::Result<AnyFile>,
    /// The number and the offset of the record after the last one that was located.
    next: Cell<(u64, u64)>,
}

fn opened(file: &io::Result<AnyFile>) -> io::Result<&AnyFile> {
    file.as_ref().map_err(corruption_error)
}

impl ReplicaFiles {
    fn open(cold_dir: &ColdDir, stem: &str) -> ReplicaFiles {
        let open = |extension: &str| {
            let path = cold_dir.dir.join(format!("{stem}.{extension}"));
            let file = cold_dir.disk.open(&path);
            file.map_err(|error| io::Error::other(format!("{}: {error}", path.display())))
        };
        ReplicaFiles {
            records: open("cold"),
            // Releases up to 0.5.0 rename the index of a corrupt store.
            index: open("damaged").or_else(|_| open("cidx")),
            next: Cell::new((0, FILE_HEADER_LEN)),
        }
    }

    fn entry(&self, number: u64) -> io::Result<IndexEntry> {
        let mut bytes = [0; INDEX_ENTRY_LEN];
        read_exact_at(opened(&self.index)?, &mut bytes, INDEX_ENTRY_LEN as u64 * (1 + number))?;
        IndexEntry::from_bytes(&bytes).ok_or_else(|| corruption_error("corrupt index entry"))
    }

    fn read(&self, number: u64) -> io::Result<FinalizedAuction> {
        let known = self.entry(number);
        let (at, end) = match &known {
            Ok(entry) => (entry.offset, entry.offset.saturating_add(entry.len)),
            Err(_) => self.infer_range(number)?,
        };
        self.next.set((number + 1, end));
        let records = opened(&self.records)?;
        if at > end || end > records.len()? {
            return Err(corruption_error("the record file is truncated"));
        }
        let mut bytes = vec![0; usize::try_from(end - at).map_err(io::Error::other)?];
        read_exact_at(records, &mut bytes, at)?;
        let (finalized, head) = record::decode(&bytes)?;
        let is_valid = match &known {
            Ok(entry) => *finalized.digest() == entry.digest && head == entry.header_len,
            Err(_) => verifies_standalone(&finalized),
        };
        if finalized.number() == number && is_valid {
            Ok(finalized)
        } else {
            Err(corruption_error("digest mismatch"))
        }
    }

    /// Infers a record's byte range from the end of the previous record and from its own header.
    fn infer_range(&self, number: u64) -> io::Result<(u64, u64)> {
        let at = match self.next.get() {
            (next, at) if next == number => at,
            _ => self
                .entry(number.saturating_sub(1))
                .map(|entry| entry.offset.saturating_add(entry.len))?,
        };
        let records = opened(&self.records)?;
        for size in HEADER_READ_BYTES {
            let mut prefix = vec![0; records.len()?.saturating_sub(at).min(size) as usize];
            read_exact_at(records, &mut prefix, at)?;
            if let Some(len) = record::length(&prefix) {
                return Ok((at, at.saturating_add(len)));
            }
        }
        Err(corruption_error("neither its index entry nor its header is readable"))
    }
}

/// Whether the auction's hash chain verifies and replaying its events gives the stored result.
fn verifies_standalone(finalized: &FinalizedAuction) -> bool {
    let lines = finalized
        .events()
        .iter()
        .map(|event| verify::ExportedEvent::from(&**event));
    verify::verify(&verify::ExportHeader::from(&finalized.view()), lines).is_ok()
}
