//! The empty object that ties a snapshot's directory to its blocks. One listing of the snapshots reads all markers.

use super::parse_id;
use crate::backup::continuous::SnapshotFile;
use std::fmt;

/// `upload-UPLOAD-BASE-ANCHOR`, optionally followed by `-sweep`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::backup::continuous) struct Marker {
    /// The directory of the checkpoint's new blocks. The attempts of a resumed upload share it.
    pub(super) upload: u64,
    /// The upload of the checkpoint whose objects it reuses.
    pub(super) base: Option<u64>,
    pub(super) anchor: u64,
    /// Whether retention looks for leaked objects when this checkpoint expires.
    pub(super) sweeps: bool,
}

impl Marker {
    pub(in crate::backup::continuous) fn parse(file: &SnapshotFile) -> Option<Marker> {
        let mut parts = file.location.filename()?.strip_prefix("upload-")?.split('-');
        Some(Marker {
            upload: parse_id(parts.next()?)?,
            base: Some(parse_id(parts.next()?)?).filter(|base| *base != 0),
            anchor: parse_id(parts.next()?)?,
            sweeps: parts.next() == Some("sweep"),
        })
    }
}

impl fmt::Display for Marker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Marker { upload, anchor, .. } = self;
        let base = self.base.unwrap_or(0);
        let suffix = if self.sweeps { "-sweep" } else { "" };
        write!(f, "upload-{upload:016x}-{base:016x}-{anchor:016x}{suffix}")
    }
}
