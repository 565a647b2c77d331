//! A stable non-cryptographic hash for command bodies and table checksums.
//!
//! Each step mixes in eight little-endian bytes by rotating and multiplying, and the finalizer is Murmur3's. Byte
//! strings are length-prefixed to keep field boundaries unambiguous. The values are persisted (`BodyHash`), so the
//! function must never change (`protocol::body_hash` has golden vectors).

/// The hasher's state.
#[derive(Clone, Copy)]
pub(crate) struct StableHasher(u64);

impl StableHasher {
    pub(crate) fn new(tag: u64) -> StableHasher {
        StableHasher(0x9e37_79b9_7f4a_7c15).number(tag)
    }

    pub(crate) fn number(self, word: u64) -> StableHasher {
        StableHasher((self.0.rotate_left(29) ^ word).wrapping_mul(0xd6e8_feb8_6659_fd93))
    }

    pub(crate) fn optional(self, word: Option<u64>) -> StableHasher {
        match word {
            Some(word) => self.number(1).number(word),
            None => self.number(0),
        }
    }

    pub(crate) fn bytes(self, bytes: &[u8]) -> StableHasher {
        let mut hasher = self.number(bytes.len() as u64);
        for chunk in bytes.chunks(8) {
            let mut word = [0; 8];
            word[..chunk.len()].copy_from_slice(chunk);
            hasher = hasher.number(u64::from_le_bytes(word));
        }
        hasher
    }

    pub(crate) fn finish(self) -> u64 {
        let mut h = self.0;
        h = (h ^ (h >> 33)).wrapping_mul(0xff51_afd7_ed55_8ccd);
        h = (h ^ (h >> 33)).wrapping_mul(0xc4ce_b9fe_1a85_ec53);
        h ^ (h >> 33)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn field_boundaries_affect_the_hash() {
        let a = StableHasher::new(0).bytes(b"ab").bytes(b"c").finish();
        let b = StableHasher::new(0).bytes(b"a").bytes(b"bc").finish();
        let c = StableHasher::new(0).bytes(b"ab\0").bytes(b"c").finish();
        assert!(a != b && a != c && b != c);
    }
}
