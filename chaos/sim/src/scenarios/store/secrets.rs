//! Unique markers in every name and value, by which erased data is recognized on a disk.

use raft_store::storage::SimulatedDisk;
use std::{collections::BTreeSet, path::PathBuf};

const PREFIX: &str = "secret-";
const DIGITS: usize = 6;

/// The markers that the clients have issued.
#[derive(Default)]
pub(super) struct Secrets {
    issued: u64,
    /// Those whose replacement or deletion has been acknowledged.
    pub(super) erased: BTreeSet<String>,
}

impl Secrets {
    pub(super) fn issue(&mut self) -> String {
        self.issued += 1;
        // The check digits keep a partial marker in a compressed block from passing for another one.
        format!(
            "{PREFIX}{:0DIGITS$}{:0DIGITS$}",
            self.issued,
            self.issued * 7_919 % 999_983
        )
    }

    pub(super) fn erase(&mut self, text: &str) {
        self.erased.extend(markers_in(text));
    }
}

pub(super) fn markers_in(text: &str) -> BTreeSet<String> {
    let starts = text.match_indices(PREFIX).map(|(at, _)| at);
    let markers = starts.filter_map(|at| text.get(at..at + PREFIX.len() + 2 * DIGITS));
    markers.map(str::to_owned).collect()
}

/// The markers in each file, compressed or not.
pub(super) fn markers_on(disk: &SimulatedDisk) -> Vec<(PathBuf, BTreeSet<String>)> {
    let files = disk.expanded_files().into_iter();
    files
        .map(|(path, bytes)| (path, markers_in(&String::from_utf8_lossy(&bytes))))
        .collect()
}
