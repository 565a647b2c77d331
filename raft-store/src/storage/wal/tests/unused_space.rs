//! A start skips the part of a segment that was never written, and still sees everything that was.

use super::{entry, fill, open, segments};
use crate::storage::wal::{WalOptions, recover};
use disk::OsDisk;
use std::os::unix::fs::FileExt as _;

const MIB: usize = 1024 * 1024;

#[tokio::test]
async fn only_the_written_part_of_a_segment_is_read() {
    for segment_bytes in [4 * MIB as u64, 40 * MIB as u64] {
        let dir = tempfile::tempdir().unwrap();
        let options = WalOptions {
            segment_bytes,
            reserve_segments: 0,
            ..WalOptions::default()
        };
        for index in 0..3 {
            fill(dir.path(), options, &[vec![entry(1, index, b"a bid")]]).await;
        }
        let path = &segments(dir.path())[0];
        let segment = recover::load(&OsDisk, path).unwrap();
        assert!(segment.data_end <= 2 * MIB, "{} bytes were read", segment.data_end);
        assert!(segment.bytes == std::fs::read(path).unwrap());
    }
}

#[tokio::test]
async fn a_torn_write_beyond_a_hole_is_found_and_zeroed() {
    let dir = tempfile::tempdir().unwrap();
    let options = WalOptions {
        segment_bytes: 4 * MIB as u64,
        ..WalOptions::default()
    };
    fill(dir.path(), options, &[vec![entry(1, 0, b"a bid")]]).await;
    let path = &segments(dir.path())[0];
    let file = std::fs::File::options().write(true).open(path).unwrap();
    file.write_all_at(b"torn", 3 * MIB as u64).unwrap();
    let (wal, found) = open(dir.path(), options).unwrap();
    wal.close();
    assert_eq!(found.len(), 1);
    assert_eq!(std::fs::read(path).unwrap()[3 * MIB..][..4], [0; 4]);
}
