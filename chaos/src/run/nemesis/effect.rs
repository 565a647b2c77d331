//! Evidence that a fault took effect.

use crate::run::testbed::retry;
use anyhow::Result;
use std::time::Duration;
use tokio::time::Instant;

/// How long a fault may be prolonged while its effect has not shown yet.
const EVIDENCE_TIMEOUT: Duration = Duration::from_secs(20);

/// Whether a step took effect, with a sentence that says how that is known.
pub(super) enum Effect {
    Observed(String),
    Missing(String),
}

impl Effect {
    pub(super) fn new(is_observed: bool, evidence: String) -> Effect {
        match is_observed {
            true => Effect::Observed(evidence),
            false => Effect::Missing(evidence),
        }
    }

    /// Polls `probe` until it returns evidence, and then waits out the rest of `length`.
    pub(super) async fn watch<F: Future<Output = Result<String>>>(
        length: Duration,
        probe: impl FnMut() -> F,
    ) -> Effect {
        let end = Instant::now() + length;
        let evidence = retry(length.max(EVIDENCE_TIMEOUT), Duration::from_millis(200), probe).await;
        tokio::time::sleep_until(end).await;
        evidence.map_or_else(|error| Effect::Missing(format!("{error:#}")), Effect::Observed)
    }
}
