//! SHA-256 over canonical text: the `|`-separated format that the hash chain and the commitments are defined on.

use sha2::{Digest, Sha256};

/// A SHA-256 hash.
pub type Hash = [u8; 32];

/// Fits any line with valid ids, so that a typical event is hashed in one call without allocating.
const BUFFER_BYTES: usize = 512;

/// A buffered SHA-256 writer for canonical text.
pub(crate) struct CanonicalText {
    bytes: [u8; BUFFER_BYTES],
    len: usize,
    hash: Sha256,
}

impl CanonicalText {
    pub(crate) fn new() -> CanonicalText {
        CanonicalText {
            bytes: [0; BUFFER_BYTES],
            len: 0,
            hash: Sha256::new(),
        }
    }

    pub(crate) fn text(&mut self, text: &str) {
        self.raw(text.as_bytes());
    }

    fn raw(&mut self, bytes: &[u8]) {
        if self.len + bytes.len() > BUFFER_BYTES {
            self.hash.update(&self.bytes[..self.len]);
            self.len = 0;
        }
        match self.bytes.get_mut(self.len..self.len + bytes.len()) {
            Some(free) => {
                free.copy_from_slice(bytes);
                self.len += bytes.len();
            }
            None => self.hash.update(bytes),
        }
    }

    pub(crate) fn field(&mut self, text: &str) {
        self.raw(b"|");
        self.text(text);
    }

    /// Writes a separator, then the hash as 64 hex digits if there is one.
    pub(crate) fn hash_field(&mut self, hash: Option<&Hash>) {
        self.raw(b"|");
        if let Some(hash) = hash {
            self.hex(hash);
        }
    }

    /// Writes numbers separated by `separator`.
    pub(crate) fn numbers(&mut self, separator: &str, numbers: impl IntoIterator<Item = u64>) {
        for (index, number) in numbers.into_iter().enumerate() {
            self.text(if index == 0 { "" } else { separator });
            self.number(number);
        }
    }

    pub(crate) fn number_field(&mut self, number: u64) {
        self.raw(b"|");
        self.number(number);
    }

    pub(crate) fn number(&mut self, number: u64) {
        let mut digits = [0; 20];
        let mut at = digits.len();
        let mut rest = number;
        loop {
            at -= 1;
            digits[at] = b'0' + (rest % 10) as u8;
            rest /= 10;
            if rest == 0 {
                break;
            }
        }
        self.raw(&digits[at..]);
    }

    pub(crate) fn hex(&mut self, hash: &Hash) {
        const DIGITS: &[u8; 16] = b"0123456789abcdef";
        let mut text = [0; 64];
        for (pair, byte) in text.as_chunks_mut::<2>().0.iter_mut().zip(hash) {
            pair[0] = DIGITS[usize::from(byte >> 4)];
            pair[1] = DIGITS[usize::from(byte & 15)];
        }
        self.raw(&text);
    }

    pub(crate) fn finish(mut self) -> Hash {
        self.hash.update(&self.bytes[..self.len]);
        self.hash.finalize().into()
    }
}
