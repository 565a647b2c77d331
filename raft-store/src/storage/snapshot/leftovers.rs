//! Deletes the files that interrupted snapshot writes, transfers and restores leave behind. They hold copies of a
//! shard's state, so they must not outlive an erasure.

use super::SnapshotDir;
use disk::remove_matching;
use std::io;

impl SnapshotDir {
    /// Deletes the snapshots and partial transfers of groups whose replica was removed just before a crash. Blocks.
    pub(crate) fn remove_orphans(&self, should_keep: impl Fn(u32) -> bool) -> io::Result<()> {
        let group = |name: &str| match name.strip_prefix("shard-")?.rsplit_once('.')? {
            (stem, "snap" | "part" | "spool") => stem.split('-').next()?.parse::<u32>().ok(),
            _ => None,
        };
        remove_matching(&self.disk, &self.dir, |name| {
            group(name).is_some_and(|group| !should_keep(group))
        })
    }

    /// Deletes the partial transfers to a group's earlier replica. After a restore, the new replica may never reach
    /// their log indexes, so no scrub round would delete them. Blocks.
    pub(crate) fn remove_transfers(&self, group: u32) -> io::Result<()> {
        self.remove_obsolete_files(group, 0, u64::MAX)
    }

    /// Deletes unfinished snapshots. No replica may be open. Blocks.
    pub(crate) fn remove_temporary_files(&self) -> io::Result<()> {
        remove_matching(&self.disk, &self.dir, |name| name.ends_with(".tmp"))
    }

    /// Deletes a group's partial transfers up to log index `applied`, and the snapshots staged for replicas older than
    /// `replica`. Neither can be installed any more. Blocks.
    pub(crate) fn remove_obsolete_files(&self, group: u32, replica: u64, applied: u64) -> io::Result<()> {
        let (transfer, staged) = (format!("shard-{group:04}-"), format!("shard-{group:04}.plant-"));
        let transfer_index = |name: &str| {
            let name = name.strip_prefix(&transfer)?;
            let id = name.strip_suffix(".part").or_else(|| name.strip_suffix(".spool"))?;
            u64::from_str_radix(id.rsplit('-').next()?, 16).ok()
        };
        let staged_for = |name: &str| name.strip_prefix(&staged)?.parse::<u64>().ok();
        remove_matching(&self.disk, &self.dir, |name| {
            transfer_index(name).is_some_and(|index| index <= applied)
                || staged_for(name).is_some_and(|id| id < replica)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use disk::{AnyDisk, Disk};

    #[test]
    fn files_that_can_still_be_installed_are_kept() {
        let dir = tempfile::tempdir().unwrap();
        let kept = [
            "shard-0007-9-00000000-11.part",
            "shard-0007.plant-5",
            "shard-0007.snap",
            "shard-0008-9-00000000-1.part",
        ];
        let obsolete = ["shard-0007-9-00000000-10.part", "shard-0007.plant-4", "shard-0007.tmp"];
        for name in kept.iter().chain(&obsolete) {
            std::fs::write(dir.path().join(name), "state").unwrap();
        }
        let snapshots = SnapshotDir {
            disk: AnyDisk::Os,
            dir: dir.path().to_owned(),
        };
        snapshots.remove_temporary_files().unwrap();
        snapshots.remove_obsolete_files(7, 5, 0x10).unwrap();
        let mut left = snapshots.disk.list_dir(dir.path()).unwrap();
        left.sort();
        assert_eq!(left, kept);
    }
}
