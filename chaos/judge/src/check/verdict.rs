//! The verdict of one checker. A pass carries its evidence, so a checker that judged nothing cannot have one.

use super::Status;
use std::num::NonZeroU64;

/// The result of one checker. The maximum of several verdicts is their combined verdict.
///
/// ```
/// use judge::{check::{Verdict, check}, history::History};
///
/// let report = check(&History::default());
/// assert!(!report.results.iter().any(|result| matches!(result.verdict(), Verdict::Pass(_))));
/// ```
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Verdict {
    /// The history has nothing for this checker to judge.
    Unchecked,
    /// This many items were judged, and none violates the property.
    Pass(NonZeroU64),
    /// The history is inconclusive.
    Unknown,
    /// The property was violated.
    Fail,
}

impl Verdict {
    pub(super) fn new(judged: u64, worst_finding: Option<Status>) -> Verdict {
        match worst_finding {
            Some(Status::Fail) => Verdict::Fail,
            Some(Status::Unknown) => Verdict::Unknown,
            Some(Status::Pass) | None => NonZeroU64::new(judged).map_or(Verdict::Unchecked, Verdict::Pass),
        }
    }

    /// What this verdict contributes to the status of a run.
    pub(super) fn status(self) -> Option<Status> {
        match self {
            Verdict::Unchecked => None,
            Verdict::Pass(_) => Some(Status::Pass),
            Verdict::Unknown => Some(Status::Unknown),
            Verdict::Fail => Some(Status::Fail),
        }
    }

    /// The word printed in reports.
    pub fn as_str(self) -> &'static str {
        self.status().map_or("unchecked", Status::as_str)
    }
}
