//! zstd compression of transfer chunks, and of the blocks in snapshots of version 3.

use bytes::Bytes;
use std::io;

/// The fastest regular level, because a node compresses while it serves bids.
pub(crate) const LEVEL: i32 = 1;

/// Returns `None` unless compression makes the data smaller.
pub(crate) fn compress(data: &[u8]) -> Option<Bytes> {
    let frame = zstd::bulk::compress(data, LEVEL).ok()?;
    (frame.len() < data.len()).then(|| frame.into())
}

/// Fails with `InvalidData` if the frame is malformed or expands to more than `max_len` bytes.
pub(crate) fn decompress(frame: &[u8], max_len: usize) -> io::Result<Bytes> {
    let invalid = |reason: String| io::Error::new(io::ErrorKind::InvalidData, format!("invalid zstd frame: {reason}"));
    let len = zstd::zstd_safe::get_frame_content_size(frame).ok().flatten();
    let len = len.filter(|len| *len <= max_len as u64);
    let len = len.ok_or_else(|| invalid(format!("it does not declare a size of at most {max_len} bytes")))?;
    let data = zstd::bulk::decompress(frame, len as usize);
    data.map(Bytes::from).map_err(|error| invalid(error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_truncated_or_oversized_frame_is_refused() {
        let frame = compress(&[7; 1_000]).unwrap();
        assert_eq!(decompress(&frame, 1_000).unwrap(), [7; 1_000][..]);
        assert!(decompress(&frame, 999).is_err());
        assert!((0..frame.len()).all(|len| decompress(&frame[..len], 1_000).is_err()));
        assert_eq!(compress(b"short"), None);
    }
}
