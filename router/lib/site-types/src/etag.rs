//! Optimistic concurrency control for forms: entity tags, and the condition of `If-Match` (RFC 9110, section 13.1.1).
//!
//! A tag is a hash of the values that a form shows, so it needs no storage, and other changes of the same record do not
//! disturb the form. As the RFC permits, a write whose result is already in place passes with any tag. A retry of a write
//! that succeeded is therefore not refused.

use crate::{
    error::{Error, Result},
    ids::short_hash,
};
use serde::Serialize;

const HASH_BYTES: usize = 8;

/// An opaque version of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Etag(String);

impl Etag {
    /// The tag of these values. Pass no secret that could be guessed from its hash, and no map without a fixed order.
    #[must_use]
    pub fn of(shown: &impl Serialize) -> Etag {
        let json = serde_json::to_string(shown);
        debug_assert!(json.is_ok(), "the values of a tag must be serializable as JSON");
        Etag(short_hash(&json.unwrap_or_default(), HASH_BYTES))
    }

    /// The tag of a record that counts its own versions.
    #[must_use]
    pub fn numbered(version: u64) -> Etag {
        Etag(version.to_string())
    }

    /// The tag of a record that does not exist.
    #[must_use]
    pub fn none() -> Etag {
        Etag("none".into())
    }
}

impl From<Etag> for String {
    fn from(etag: Etag) -> String {
        etag.0
    }
}

/// The versions of a record that a write may replace. The default allows any.
#[derive(Clone, Debug, Default)]
pub struct Precondition(Option<Vec<String>>);

impl Precondition {
    /// Allows only these tags.
    #[must_use]
    pub fn one_of(tags: Vec<String>) -> Precondition {
        Precondition(Some(tags))
    }

    /// Whether it can refuse a write.
    #[must_use]
    pub fn is_set(&self) -> bool {
        self.0.is_some()
    }

    /// Refuses unless the record has an allowed tag.
    pub fn check(&self, current: &Etag) -> Result<()> {
        let is_allowed = self.0.as_ref().is_none_or(|tags| tags.contains(&current.0));
        is_allowed.then_some(()).ok_or(Error::PreconditionFailed)
    }

    /// Like [`Precondition::check`], but passes a write that changes nothing.
    pub fn check_change(&self, before: &Etag, after: &Etag) -> Result<()> {
        if before == after {
            return Ok(());
        }
        self.check(before)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stale_tag_passes_only_if_the_write_changes_nothing() {
        let [seen, current, new] = ["seen", "current", "new"].map(|text| Etag::of(&text));
        let precondition = Precondition::one_of(vec![seen.clone().into()]);
        assert_eq!(precondition.check_change(&seen, &new), Ok(()));
        assert_eq!(
            precondition.check_change(&current, &new),
            Err(Error::PreconditionFailed)
        );
        assert_eq!(precondition.check_change(&new, &new), Ok(()));
        assert_eq!(Precondition::default().check_change(&current, &new), Ok(()));
    }
}
