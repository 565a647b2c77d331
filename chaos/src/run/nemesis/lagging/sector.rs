//! Damages the last sectors of a stopped node's WAL.

use crate::run::{nemesis::disk::entries, testbed::sandbox};
use anyhow::{Result, bail};
use std::{
    fs::{self, File},
    ops::Range,
    os::unix::fs::{FileExt as _, MetadataExt as _},
    path::{Path, PathBuf},
    process::Command,
};

const SECTOR_BYTES: usize = 4096;

/// The sectors with the last 4 KiB of the log. The very last one alone might hold no entry.
pub(super) struct WalEnd {
    segment: PathBuf,
    bytes: Range<usize>,
}

impl WalEnd {
    pub(super) fn find(wal: &Path) -> Result<WalEnd> {
        let files = entries(wal)?.into_iter().rev();
        for segment in files.filter(|path| path.extension().is_some_and(|it| it == "seg")) {
            if let Some(last) = fs::read(&segment)?.iter().rposition(|byte| *byte != 0) {
                let sector = last / SECTOR_BYTES;
                let bytes = sector.saturating_sub(1) * SECTOR_BYTES..(sector + 1) * SECTOR_BYTES;
                return Ok(WalEnd { segment, bytes });
            }
        }
        bail!("{} has no WAL", wal.display())
    }

    pub(super) fn zero(&self) -> Result<()> {
        let file = File::options().write(true).open(&self.segment)?;
        Ok(file.write_all_at(&vec![0; self.bytes.len()], self.bytes.start as u64)?)
    }

    /// Builds a library in `dir`, which is on the WAL's disk. Returns the environment in which these sectors give EIO.
    pub(super) fn fail_reads(&self, dir: &Path, id: u64) -> Result<[(&'static str, PathBuf); 1]> {
        // The link keeps a later file from getting the same inode.
        fs::hard_link(&self.segment, dir.join(format!("eio-{id}.inode")))?;
        let file = self.segment.metadata()?;
        let library = dir.join(format!("eio-{id}.so"));
        let mut compiler = Command::new("cc");
        compiler.args([
            format!("-DBAD_DEVICE={}ULL", file.dev()),
            format!("-DBAD_INODE={}ULL", file.ino()),
            format!("-DBAD_FROM={}", self.bytes.start),
            format!("-DBAD_TO={}", self.bytes.end),
        ]);
        compiler
            .args(["-shared", "-fPIC", "-x", "c", "-", "-ldl", "-o"])
            .arg(&library);
        sandbox::run(&mut compiler, include_str!("eio.c"))?;
        Ok([("LD_PRELOAD", library)])
    }
}
