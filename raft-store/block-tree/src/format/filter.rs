//! A leaf's Bloom filter, with double hashing (Kirsch and Mitzenmacher). Its bits are stored, so it cannot come from a
//! library that may change its hash.

use super::key::TERMINATOR;
use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

/// With `PROBES`, gives about 1% of false positives.
const BITS_PER_ITEM: usize = 10;
const PROBES: u64 = 6;

/// Builds the filter of ascending keys, and of their prefixes that end with a part.
pub(crate) fn build<'a>(keys: impl Iterator<Item = &'a [u8]>) -> Bytes {
    let mut hashes = Vec::new();
    let mut previous: &[u8] = &[];
    for key in keys {
        let shared = key.iter().zip(previous).take_while(|(a, b)| a == b).count();
        let prefix_lengths = (shared + 1..key.len()).filter(|len| key[len - 1] == TERMINATOR);
        hashes.extend(prefix_lengths.map(|len| xxh3_64(&key[..len])));
        hashes.push(xxh3_64(key));
        previous = key;
    }
    let mut filter = vec![0_u8; (hashes.len() * BITS_PER_ITEM).div_ceil(8)];
    for hash in hashes {
        for bit in probes(hash, filter.len()) {
            filter[bit / 8] |= 1 << (bit % 8);
        }
    }
    filter.into()
}

pub(crate) fn may_contain(filter: &[u8], item: &[u8]) -> bool {
    filter.is_empty() || probes(xxh3_64(item), filter.len()).all(|bit| filter[bit / 8] & (1 << (bit % 8)) != 0)
}

fn probes(hash: u64, filter_bytes: usize) -> impl Iterator<Item = usize> {
    (0..PROBES).map(move |probe| {
        let fraction = hash.wrapping_add(probe * (hash >> 32)) & 0xffff_ffff;
        ((fraction * filter_bytes as u64 * 8) >> 32) as usize
    })
}
