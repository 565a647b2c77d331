//! Verification of the search index's files. tantivy maps them into memory, and checks no checksum by itself.

use std::{
    fs::File,
    io,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};
use tantivy::{
    Index, SegmentMeta, TantivyError,
    directory::error::{LockError, OpenDirectoryError, OpenReadError},
    indexer::{LogMergePolicy, MergeCandidate, MergePolicy},
};

/// The extensions of a segment's immutable files.
const SEGMENT_FILES: [&str; 6] = ["idx", "pos", "term", "store", "fast", "fieldnorm"];

/// `ENOMEM`, `ENFILE`, `EMFILE` and `ENOSPC`.
const SHORTAGE_ERRNOS: [i32; 4] = [12, 23, 24, 28];

/// Whether a lack of memory, file descriptors or space causes an error, which then says nothing about the files.
pub(super) fn is_shortage(error: &TantivyError) -> bool {
    let (TantivyError::IoError(io_error)
    | TantivyError::LockFailure(LockError::IoError(io_error), _)
    | TantivyError::OpenReadError(OpenReadError::IoError { io_error, .. })
    | TantivyError::OpenDirectoryError(OpenDirectoryError::IoError { io_error, .. })) = error
    else {
        return false;
    };
    io_error
        .raw_os_error()
        .is_some_and(|errno| SHORTAGE_ERRNOS.contains(&errno))
}

/// An index with the path of its directory, which tantivy does not expose.
#[derive(Clone, Debug)]
pub(super) struct IndexFiles {
    pub(super) dir: Arc<Path>,
    pub(super) index: Index,
}

impl IndexFiles {
    pub(super) fn verify_segment(&self, segment: &SegmentMeta) -> tantivy::Result<()> {
        let id = segment.id().uuid_string();
        for extension in SEGMENT_FILES {
            self.verify_file(&format!("{id}.{extension}"))?;
        }
        let Some(opstamp) = segment.delete_opstamp() else {
            return Ok(());
        };
        self.verify_file(&format!("{}.{opstamp}.del", segment.id().uuid_string()))
    }

    fn verify_file(&self, name: &str) -> tantivy::Result<()> {
        // A bad sector is an error here, but `SIGBUS` in the memory map that the checksum reads.
        io::copy(&mut File::open(self.dir.join(name))?, &mut io::sink())?;
        if self.index.directory().validate_checksum(Path::new(name))? {
            return Ok(());
        }
        Err(io::Error::new(io::ErrorKind::InvalidData, format!("{name} has a wrong checksum")).into())
    }
}

/// Refuses to merge a corrupt segment, because the result would have a valid checksum and hide the damage.
#[derive(Debug)]
pub(super) struct VerifyingMergePolicy {
    pub(super) policy: LogMergePolicy,
    pub(super) files: IndexFiles,
    pub(super) found_corruption: Arc<AtomicBool>,
}

impl MergePolicy for VerifyingMergePolicy {
    fn compute_merge_candidates(&self, segments: &[SegmentMeta]) -> Vec<MergeCandidate> {
        let merges = self.policy.compute_merge_candidates(segments);
        let mut inputs = segments
            .iter()
            .filter(|segment| merges.iter().any(|merge| merge.0.contains(&segment.id())));
        if inputs.all(|segment| self.files.verify_segment(segment).is_ok()) {
            return merges;
        }
        self.found_corruption.store(true, Ordering::Relaxed);
        Vec::new()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lack_of_file_descriptors_is_no_damage_but_a_bad_sector_is() {
        for (errno, expected) in [(24, true), (5, false)] {
            let error = || io::Error::from_raw_os_error(errno);
            assert_eq!(is_shortage(&error().into()), expected);
            let unopened = OpenReadError::wrap_io_error(error(), "meta.json".into());
            assert_eq!(is_shortage(&unopened.into()), expected);
        }
    }
}
