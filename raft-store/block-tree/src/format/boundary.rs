//! Content-defined chunking: the rule that decides where a block ends.

use xxhash_rust::xxh3::xxh3_64_with_seed;

const LEAF_BYTES: usize = 4096;
/// Hashes do not compress, so larger index blocks would dominate the bytes that a change writes.
const INDEX_BYTES: usize = 1024;
/// A block ends at this multiple of its minimum size, whatever its keys.
const MAX_FACTOR: usize = 8;
/// No entry of any block starts after this many hashed bytes.
pub(super) const MAX_ENTRY_OFFSET: usize = MAX_FACTOR * LEAF_BYTES;

/// The minimum sizes of blocks, which average twice as much. Tests lower them to get tall trees; larger values than
/// the default have no effect. Stores with different sizes can import each other's trees, but share few blocks.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct BlockSizes {
    /// For leaves.
    pub leaf_bytes: usize,
    /// For index blocks, counting only hashed fields.
    pub index_bytes: usize,
}

impl Default for BlockSizes {
    fn default() -> BlockSizes {
        BlockSizes {
            leaf_bytes: LEAF_BYTES,
            index_bytes: INDEX_BYTES,
        }
    }
}

impl BlockSizes {
    /// Whether a block ends with the entry that has taken it to `block_bytes`.
    pub(crate) fn is_boundary(self, level: u8, key: &[u8], entry_bytes: usize, block_bytes: usize) -> bool {
        let minimum = match level {
            0 => self.leaf_bytes.clamp(1, LEAF_BYTES),
            _ => self.index_bytes.clamp(1, INDEX_BYTES),
        };
        if block_bytes < minimum {
            return false;
        }
        block_bytes >= MAX_FACTOR * minimum
            || xxh3_64_with_seed(key, level.into()) % (minimum as u64) < entry_bytes as u64
    }
}
