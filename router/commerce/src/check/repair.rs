//! Runs the repairs of an object's confirmed violations, and verifies them.

use super::{
    reader::Reader,
    scan::Pass,
    suspect::{Evidence, Remedy, Suspect},
    violation::{Outcome, Violation},
};
use commerce_core::context::Context;
use commerce_types::error::Result;
use marketplace::record::ScanKey;

/// The audit log of a check with repairs.
#[erased::boxed]
pub trait RepairLog: Sync {
    /// Stores an entry durably. The repair begins afterwards, so none is made without an entry.
    async fn record(&self, entry: &str) -> Result<()>;
}

/// Gives each violation its outcome. `subject` is examined again after its repairs, and that decides whether they
/// succeeded: a repair that timed out may have taken effect.
pub(super) async fn resolve(
    cx: &Context,
    log: Option<&dyn RepairLog>,
    subject: Option<(Pass, &ScanKey)>,
    suspects: Vec<Suspect<'_>>,
) -> Result<Vec<Violation>> {
    let (mut violations, mut attempts) = (Vec::new(), Vec::new());
    for Suspect { evidence, remedy } in suspects {
        match (remedy, log) {
            (Remedy::Manual(action), _) => violations.push(evidence.into_violation(Outcome::Manual(action))),
            (Remedy::Repair(action, _), None) => violations.push(evidence.into_violation(Outcome::Repairable(action))),
            (Remedy::Repair(action, work), Some(log)) => {
                log.record(&evidence.audit_entry(action)).await?;
                let result = work.await;
                let is_left_to_job = result.is_ok() && evidence.has_pending_job(cx).await?;
                attempts.push((evidence, action, result, is_left_to_job));
            }
        }
    }
    let mut remaining: Option<Vec<Evidence>> = None;
    if let Some((pass, key)) = subject.filter(|_| !attempts.is_empty()) {
        remaining = Some(pass.evidence(&Reader::linearizable(cx), key).await?);
    }
    for (evidence, action, result, is_left_to_job) in attempts {
        let is_gone = match &remaining {
            Some(remaining) => !remaining.iter().any(|other| other.is_same_mismatch(&evidence)),
            None => result.is_ok(),
        };
        let outcome = match result {
            _ if is_gone || is_left_to_job => Outcome::Repaired(action),
            Ok(()) => Outcome::Failed("The repair had no effect.".into()),
            Err(error) => Outcome::Failed(format!("The repair failed: {error}.")),
        };
        violations.push(evidence.into_violation(outcome));
    }
    Ok(violations)
}
