//! Reads a preallocated file without reading the space that was never written.
//!
//! `SEEK_DATA` and `SEEK_HOLE` find the ranges for which the file system would return zeros without accessing the
//! device. Skipping them gives the same bytes as a full read, so it hides no damage.

/// The contents of a file that may end in many zeros.
pub struct SparseFile {
    /// As long as the file.
    pub bytes: Vec<u8>,
    /// All bytes from this offset on are zero.
    pub data_end: usize,
}

impl From<Vec<u8>> for SparseFile {
    fn from(bytes: Vec<u8>) -> SparseFile {
        let data_end = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
        SparseFile { bytes, data_end }
    }
}

#[cfg(target_os = "linux")]
pub(crate) fn read(path: &std::path::Path) -> std::io::Result<SparseFile> {
    use rustix::{
        fs::{Advice, SeekFrom, fadvise, seek},
        io::Errno,
    };
    let file = std::fs::File::open(path)?;
    let len = file.metadata()?.len();
    let mut data_end = 0;
    while data_end < len {
        let hole = seek(&file, SeekFrom::Data(data_end)).and_then(|data| seek(&file, SeekFrom::Hole(data)));
        data_end = match hole {
            Ok(hole) if hole > data_end => hole.min(len),
            Err(Errno::NXIO) => break,
            // The file system cannot tell.
            _ => len,
        };
    }
    // Pages that were read ahead would count as data the next time.
    let _ = fadvise(&file, 0, None, Advice::Random);
    // The kernel backs zeroed memory only when it is touched.
    let mut bytes = vec![0; len as usize];
    let data_end = data_end as usize;
    crate::read_exact_at(&file, &mut bytes[..data_end], 0)?;
    Ok(SparseFile { bytes, data_end })
}
