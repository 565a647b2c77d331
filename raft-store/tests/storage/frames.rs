//! Searches files that may hold compressed blocks.

const ZSTD_MAGIC: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];

/// Whether the file, or any zstd frame in it, contains `text`.
pub(crate) fn contains_text(file: &[u8], text: &str) -> bool {
    let contains = |bytes: &[u8]| String::from_utf8_lossy(bytes).contains(text);
    let mut frames = (0..file.len()).filter(|at| file[*at] == ZSTD_MAGIC[0] && file[*at..].starts_with(&ZSTD_MAGIC));
    contains(file) || frames.any(|at| expand(&file[at..]).is_some_and(|block| contains(&block)))
}

fn expand(rest: &[u8]) -> Option<Vec<u8>> {
    let len = zstd::zstd_safe::find_frame_compressed_size(rest).ok()?;
    zstd::decode_all(&rest[..len]).ok()
}
