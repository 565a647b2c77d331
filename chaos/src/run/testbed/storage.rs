//! A node's own disk: an ext4 image on a loop device, which can be filled or lose its unsynced writes.
//!
//! The image is on the sandbox's tmpfs. It receives only what the node's file system has written back, as a disk does.

use super::sandbox::{require, run};
use anyhow::{Context as _, Result};
use rustix::{fs::FallocateFlags, io::Errno};
use std::{
    fs::File,
    path::{Path, PathBuf},
    process::Command,
};

const DISK_BYTES: u64 = 256 << 20;
const BLOCK_BYTES: u64 = 4096;

fn image(id: u64) -> PathBuf {
    format!("/run/disk{id}.img").into()
}

/// Fails with the reason if this machine cannot provide such disks.
pub(super) fn check_available() -> Result<()> {
    require("mkfs.ext4", "e2fsprogs")?;
    let probe = Path::new("/run/probe");
    create(0, probe).context("mounting a loop device, which needs root")?;
    unmount(probe)
}

pub(super) fn create(id: u64, at: &Path) -> Result<()> {
    File::create(image(id))?.set_len(DISK_BYTES)?;
    let block = BLOCK_BYTES.to_string();
    run(
        Command::new("mkfs.ext4")
            .args(["-q", "-m", "0", "-b", &block])
            .arg(image(id)),
        "",
    )?;
    std::fs::create_dir_all(at)?;
    mount(id, at)?;
    Ok(std::fs::remove_dir(at.join("lost+found"))?)
}

fn mount(id: u64, at: &Path) -> Result<()> {
    run(Command::new("mount").args(["-o", "loop"]).arg(image(id)).arg(at), "").map(drop)
}

fn unmount(at: &Path) -> Result<()> {
    run(Command::new("umount").arg(at), "").map(drop)
}

/// Stops all writeback without flushing the journal (`FS_IOC_SHUTDOWN`), and mounts the disk again.
pub(crate) fn cut_power(id: u64, at: &Path) -> Result<()> {
    run(Command::new("xfs_io").args(["-x", "-c", "shutdown"]).arg(at), "")?;
    unmount(at)?;
    mount(id, at)
}

/// Grows `filler` until its disk has no free block.
pub(crate) fn fill(filler: &File) -> Result<()> {
    let mut chunk = DISK_BYTES;
    while chunk >= BLOCK_BYTES {
        match rustix::fs::fallocate(filler, FallocateFlags::empty(), filler.metadata()?.len(), chunk) {
            Err(Errno::NOSPC) => chunk /= 2,
            result => result?,
        }
    }
    Ok(())
}

/// Copies a disk's files to the directory beneath its mount point, so that they outlive the sandbox.
pub(super) fn preserve(at: &Path) -> Result<()> {
    let copy = at.with_extension("copy");
    run(Command::new("cp").arg("-a").arg(at).arg(&copy), "")?;
    unmount(at)?;
    Ok(std::fs::rename(copy, at)?)
}
