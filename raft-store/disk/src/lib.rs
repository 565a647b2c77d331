//! The file system abstraction under a shard node's storage. Tests use it to inject disk faults.
//!
//! ```text
//!   WAL, snapshots, packs and cold  --> Disk --> OsDisk      real files (production)
//!                                           |--> FaultyDisk  in memory, can crash at any byte (tests)
//!                                           '--> SlowDisk    FaultyDisk with fsync latency (simulation)
//! ```
//!
//! Callers are generic over `Disk` and `OsDisk` is zero-sized, so the abstraction costs nothing in production.
//! `fdatasync` persists both a file's data and its length. Creating, renaming or deleting a file also needs a directory
//! sync.
//!
//! There are no retries and no buffering.

pub mod bad_sector;
#[cfg(any(test, feature = "sim"))]
pub mod faulty;
#[cfg(feature = "sim")]
pub mod slow;
pub mod sparse;

use rustix::{fs::FallocateFlags, io::Errno};
use std::{
    fs::{File, OpenOptions},
    io,
    os::unix::fs::FileExt,
    path::Path,
};

/// A real or simulated file system.
pub trait Disk: Clone + Send + Sync + 'static {
    /// An open file.
    type File: DiskFile;
    /// Creates a directory and its missing parents.
    fn create_dir_all(&self, dir: &Path) -> io::Result<()>;
    /// Lists the file names in `dir`, unordered.
    fn list_dir(&self, dir: &Path) -> io::Result<Vec<String>>;
    /// Reads a whole file.
    fn read(&self, path: &Path) -> io::Result<Vec<u8>>;
    /// Like `read`, for a file that is mostly preallocated space.
    fn read_sparse(&self, path: &Path) -> io::Result<sparse::SparseFile> {
        self.read(path).map(Into::into)
    }
    /// Creates a file, truncating any existing one.
    fn create(&self, path: &Path) -> io::Result<Self::File>;
    /// Opens an existing file for reading and writing.
    fn open(&self, path: &Path) -> io::Result<Self::File>;
    /// Renames a file atomically, replacing `to`.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Unlinks a file. Open handles stay valid.
    fn remove(&self, path: &Path) -> io::Result<()>;
    /// Fsyncs the directory, which makes its entries durable.
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;
    /// Bytes available to an unprivileged process on the file system of `dir`.
    fn free_space(&self, dir: &Path) -> io::Result<u64>;
}

/// An open file with positional I/O.
#[expect(clippy::len_without_is_empty, reason = "mirrors `std::fs::Metadata::len`")]
pub trait DiskFile: Send + 'static {
    /// Reads up to `out.len()` bytes at offset `at`. Returns 0 at the end of the file.
    fn read_at(&self, out: &mut [u8], at: u64) -> io::Result<usize>;
    /// The file size in bytes.
    fn len(&self) -> io::Result<u64>;
    /// Writes all of `bytes` at offset `at`.
    fn write_at(&self, bytes: &[u8], at: u64) -> io::Result<()>;
    /// Truncates the file, or extends it with zeros.
    fn set_len(&self, len: u64) -> io::Result<()>;
    /// Grows the file to `len` with zeros, and reserves their blocks, so that writing there needs no free space. The
    /// default suits a simulated disk, which has no sparse files.
    fn allocate(&self, len: u64) -> io::Result<()> {
        self.set_len(len)
    }
    /// Makes earlier writes durable. Never retry it: after an error the contents on disk are unknown.
    fn sync(&self) -> io::Result<()>;
}

/// Fills `out` from offset `at`, like `read_exact_at`.
pub fn read_exact_at(file: &impl DiskFile, out: &mut [u8], at: u64) -> io::Result<()> {
    let mut done = 0;
    while done < out.len() {
        match file.read_at(&mut out[done..], at + done as u64)? {
            0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            n => done += n,
        }
    }
    Ok(())
}

/// Replaces `dir/name` atomically and durably.
pub fn replace_file(disk: &impl Disk, dir: &Path, name: &str, contents: &[u8]) -> io::Result<()> {
    let temporary = dir.join(format!("{name}.tmp"));
    let file = disk.create(&temporary)?;
    file.write_at(contents, 0)?;
    file.sync()?;
    disk.rename(&temporary, &dir.join(name))?;
    disk.sync_dir(dir)
}

/// Durably deletes the files in `dir` whose names match.
pub fn remove_matching(disk: &impl Disk, dir: &Path, matches: impl Fn(&str) -> bool) -> io::Result<()> {
    let mut names = disk.list_dir(dir)?;
    names.retain(|name| matches(name));
    for name in &names {
        match disk.remove(&dir.join(name)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    if names.is_empty() { Ok(()) } else { disk.sync_dir(dir) }
}

/// A node's disk: the real file system, unless the node runs in a simulation.
#[derive(Clone)]
pub enum AnyDisk {
    /// The real file system.
    Os,
    /// The disk of a simulated node.
    #[cfg(feature = "sim")]
    Sim(slow::SlowDisk),
    /// The disk of a unit test.
    #[cfg(feature = "sim")]
    Faulty(faulty::FaultyDisk),
}

/// An open file of an `AnyDisk`.
pub enum AnyFile {
    /// A real file.
    Os(File),
    /// A file of a simulated node.
    #[cfg(feature = "sim")]
    Sim(slow::SlowFile),
    /// A file of a unit test.
    #[cfg(feature = "sim")]
    Faulty(faulty::FaultyFile),
}

impl AnyDisk {
    /// A handle to this disk whose syncs are durable on return. Only a simulated disk ever defers them.
    pub fn with_immediate_sync(&self) -> AnyDisk {
        match self {
            AnyDisk::Os => AnyDisk::Os,
            #[cfg(feature = "sim")]
            AnyDisk::Sim(disk) => AnyDisk::Sim(disk.with_immediate_sync()),
            #[cfg(feature = "sim")]
            AnyDisk::Faulty(disk) => AnyDisk::Faulty(disk.clone()),
        }
    }
}

/// Forwards a call to the underlying disk.
macro_rules! delegate {
    ($disk:expr, $call:ident($($arg:expr),*)) => {
        match $disk {
            AnyDisk::Os => OsDisk.$call($($arg),*),
            #[cfg(feature = "sim")]
            AnyDisk::Sim(sim) => sim.$call($($arg),*),
            #[cfg(feature = "sim")]
            AnyDisk::Faulty(disk) => disk.$call($($arg),*),
        }
    };
}

impl Disk for AnyDisk {
    type File = AnyFile;

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        delegate!(self, create_dir_all(dir))
    }

    fn list_dir(&self, dir: &Path) -> io::Result<Vec<String>> {
        delegate!(self, list_dir(dir))
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        delegate!(self, read(path))
    }

    fn read_sparse(&self, path: &Path) -> io::Result<sparse::SparseFile> {
        delegate!(self, read_sparse(path))
    }

    fn create(&self, path: &Path) -> io::Result<AnyFile> {
        match self {
            AnyDisk::Os => OsDisk.create(path).map(AnyFile::Os),
            #[cfg(feature = "sim")]
            AnyDisk::Sim(sim) => sim.create(path).map(AnyFile::Sim),
            #[cfg(feature = "sim")]
            AnyDisk::Faulty(disk) => disk.create(path).map(AnyFile::Faulty),
        }
    }

    fn open(&self, path: &Path) -> io::Result<AnyFile> {
        match self {
            AnyDisk::Os => OsDisk.open(path).map(AnyFile::Os),
            #[cfg(feature = "sim")]
            AnyDisk::Sim(sim) => sim.open(path).map(AnyFile::Sim),
            #[cfg(feature = "sim")]
            AnyDisk::Faulty(disk) => disk.open(path).map(AnyFile::Faulty),
        }
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        delegate!(self, rename(from, to))
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        delegate!(self, remove(path))
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        delegate!(self, sync_dir(dir))
    }

    fn free_space(&self, dir: &Path) -> io::Result<u64> {
        delegate!(self, free_space(dir))
    }
}

/// Forwards a call to the underlying file.
macro_rules! delegate_to_file {
    ($file:expr, $call:ident($($arg:expr),*)) => {
        match $file {
            AnyFile::Os(file) => DiskFile::$call(file, $($arg),*),
            #[cfg(feature = "sim")]
            AnyFile::Sim(file) => file.$call($($arg),*),
            #[cfg(feature = "sim")]
            AnyFile::Faulty(file) => file.$call($($arg),*),
        }
    };
}

impl DiskFile for AnyFile {
    fn read_at(&self, out: &mut [u8], at: u64) -> io::Result<usize> {
        delegate_to_file!(self, read_at(out, at))
    }

    fn len(&self) -> io::Result<u64> {
        delegate_to_file!(self, len())
    }

    fn write_at(&self, bytes: &[u8], at: u64) -> io::Result<()> {
        delegate_to_file!(self, write_at(bytes, at))
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        delegate_to_file!(self, set_len(len))
    }

    fn allocate(&self, len: u64) -> io::Result<()> {
        delegate_to_file!(self, allocate(len))
    }

    fn sync(&self) -> io::Result<()> {
        delegate_to_file!(self, sync())
    }
}

/// The operating system's file system.
#[derive(Clone, Copy, Default, Debug)]
pub struct OsDisk;

impl Disk for OsDisk {
    type File = File;

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        std::fs::create_dir_all(dir)
    }

    fn list_dir(&self, dir: &Path) -> io::Result<Vec<String>> {
        let names = std::fs::read_dir(dir)?.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
        names.collect()
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        std::fs::read(path)
    }

    #[cfg(target_os = "linux")]
    fn read_sparse(&self, path: &Path) -> io::Result<sparse::SparseFile> {
        sparse::read(path)
    }

    fn create(&self, path: &Path) -> io::Result<File> {
        OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(true)
            .open(path)
    }

    fn open(&self, path: &Path) -> io::Result<File> {
        OpenOptions::new().read(true).write(true).open(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        std::fs::rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        std::fs::remove_file(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        File::open(dir)?.sync_all()
    }

    fn free_space(&self, dir: &Path) -> io::Result<u64> {
        let space = rustix::fs::statvfs(dir)?;
        Ok(space.f_bavail.saturating_mul(space.f_frsize))
    }
}

impl DiskFile for File {
    fn read_at(&self, out: &mut [u8], at: u64) -> io::Result<usize> {
        FileExt::read_at(self, out, at)
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.metadata()?.len())
    }

    fn write_at(&self, bytes: &[u8], at: u64) -> io::Result<()> {
        self.write_all_at(bytes, at)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        File::set_len(self, len)
    }

    fn allocate(&self, len: u64) -> io::Result<()> {
        match rustix::io::retry_on_intr(|| rustix::fs::fallocate(self, FallocateFlags::empty(), 0, len)) {
            Err(Errno::OPNOTSUPP | Errno::NOSYS) => append_zeros(self, len),
            result => Ok(result?),
        }
    }

    fn sync(&self) -> io::Result<()> {
        self.sync_data()
    }
}

/// Grows a file to `len` on a file system without `fallocate`.
fn append_zeros(file: &impl DiskFile, len: u64) -> io::Result<()> {
    let zeros = vec![0; 1 << 20];
    for at in (file.len()?..len).step_by(zeros.len()) {
        file.write_at(&zeros[..zeros.len().min((len - at) as usize)], at)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::MetadataExt as _;

    #[test]
    fn allocation_reserves_blocks_and_keeps_the_contents() {
        const LEN: u64 = (2 << 20) + 7;
        let dir = tempfile::tempdir().unwrap();
        let methods: [fn(&File, u64) -> io::Result<()>; 2] = [DiskFile::allocate, append_zeros];
        for allocate in methods {
            let path = dir.path().join("file");
            let file = OsDisk.create(&path).unwrap();
            DiskFile::write_at(&file, b"head", 0).unwrap();
            allocate(&file, LEN).unwrap();
            file.sync().unwrap();
            assert!(file.metadata().unwrap().blocks() * 512 >= LEN, "the file is sparse");
            let contents = OsDisk.read(&path).unwrap();
            assert_eq!((contents.len() as u64, &contents[..4]), (LEN, &b"head"[..]));
            assert!(contents[4..].iter().all(|byte| *byte == 0));
        }
    }
}
