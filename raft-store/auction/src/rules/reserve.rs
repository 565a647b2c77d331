//! The hidden reserve price and its salted commitment. `event_log::commitment` describes the commit-reveal scheme.

use crate::{
    Money,
    hash::canonical_text::{CanonicalText, Hash},
};

/// A hidden reserve price and the salt for its commitment.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Reserve {
    /// The lowest price at which the item sells.
    pub amount: Money,
    /// 32 random bytes.
    pub salt: [u8; 32],
}

/// Keeps the amount and salt out of logs.
impl core::fmt::Debug for Reserve {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("Reserve(hidden)")
    }
}

impl Reserve {
    /// The commitment that is published while the reserve is hidden.
    #[must_use]
    pub fn commitment(&self, auction: &str) -> Hash {
        let mut text = CanonicalText::new();
        text.text("rushroom-reserve/1");
        text.field(auction);
        text.number_field(self.amount);
        text.hash_field(Some(&self.salt));
        text.finish()
    }
}
