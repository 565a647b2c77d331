//! Verification of the search index's files. tantivy maps them into memory, and checks no checksum by itself.

use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};
use tantivy::{
    Index, SegmentMeta,
    indexer::{LogMergePolicy, MergeCandidate, MergePolicy},
};

/// The extensions of a segment's immutable files.
const SEGMENT_FILES: [&str; 6] = ["idx", "pos", "term", "store", "fast", "fieldnorm"];
const MARKER_FILE: &str = "unverified";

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
        self.verify_deletions(segment)
    }

    /// Any commit may copy this bitmap into a file with a new checksum.
    pub(super) fn verify_deletions(&self, segment: &SegmentMeta) -> tantivy::Result<()> {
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

/// A file that exists while this process uses segments that it has not verified.
///
/// A crash leaves it behind, and the next start then verifies every segment. That ends a loop of `SIGBUS` crashes.
pub(super) struct UnverifiedMarker(PathBuf);

impl UnverifiedMarker {
    /// `None` if a crash left the marker, or if it cannot be written.
    pub(super) fn create(dir: &Path) -> Option<UnverifiedMarker> {
        let path = dir.join(MARKER_FILE);
        File::create_new(&path).ok().map(|_| UnverifiedMarker(path))
    }

    /// Removes a marker that a crash left. A failure only makes the next start verify more.
    pub(super) fn clear(dir: &Path) {
        let _ = fs::remove_file(dir.join(MARKER_FILE));
    }
}

impl Drop for UnverifiedMarker {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.0);
    }
}
