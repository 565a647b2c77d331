//! An order-independent checksum: the sum of SHA-256 digests, which can be updated one element at a time.

/// A sum of digests, modulo 2^256, little-endian.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct DigestSum(pub [u8; 32]);

impl DigestSum {
    /// Subtracts a digest that is part of the sum.
    #[must_use]
    pub fn minus(self, digest: &[u8; 32]) -> DigestSum {
        // Two's complement negation.
        let mut one = [0; 32];
        one[0] = 1;
        self.plus(&digest.map(|byte| !byte)).plus(&one)
    }

    /// Adds a digest.
    #[must_use]
    pub fn plus(self, digest: &[u8; 32]) -> DigestSum {
        let mut sum = self.0;
        let mut carry = 0;
        for (byte, more) in sum.iter_mut().zip(digest) {
            let total = u16::from(*byte) + u16::from(*more) + carry;
            *byte = (total & 0xff) as u8;
            carry = total >> 8;
        }
        DigestSum(sum)
    }
}
