//! A refusal, and its retry delay.

use crate::{Class, metrics};
use std::time::Duration;

/// A refusal. The work has had no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Busy {
    /// How long the client should wait before it retries.
    pub retry_after_ms: u32,
}

impl Busy {
    /// Counts a refusal.
    #[must_use]
    pub fn new(class: Class, delay: Duration) -> Busy {
        metrics::refused(class);
        Busy {
            retry_after_ms: delay.as_millis() as u32,
        }
    }
}
