//! C31: a backup that the status calls healthy can be restored, with every sale in its window (G26).
//!
//! A status that is never healthy would satisfy that, so the backup must also recover from each fault.

use crate::{check::CheckResult, index::HistoryIndex};

pub(super) fn check(index: &HistoryIndex<'_>) -> CheckResult {
    let mut out = CheckResult::new("C31", "a healthy backup restores");
    for (branch, at) in &index.disaster.branches {
        out.judged += 1;
        if !branch.is_healthy {
            out.fail(format!("after {}, the backup stayed unhealthy", branch.f), vec![*at]);
        } else if let Some(loss) = branch.loss() {
            out.fail(
                format!("after {}, the status was healthy, but {loss}", branch.f),
                vec![*at],
            );
        }
        if branch.sold.is_empty() {
            out.unknown(format!("nothing was sold around {}", branch.f));
        }
    }
    out
}
