//! C30: a step of all wall clocks neither expires the backup, nor hides later writes from a restore (G26).

use crate::{check::CheckResult, index::HistoryIndex};

/// A window that ends further ahead would keep the backup's age at zero, and so silence its alert.
const MAX_AHEAD_MS: u64 = 10_000;

pub(super) fn check(index: &HistoryIndex<'_>) -> CheckResult {
    let mut out = CheckResult::new("C30", "wall clocks choose no data");
    let branches = index.disaster.branches.iter();
    for (branch, at) in branches.filter(|(branch, _)| branch.f == "step-all-clocks") {
        out.judged += 1;
        if let Some(loss) = branch.loss() {
            out.fail(format!("after a clock step, {loss}"), vec![*at]);
        }
        if branch.is_healthy && branch.ahead_ms > MAX_AHEAD_MS {
            let message = format!("a healthy backup's window ends {} ms in the future", branch.ahead_ms);
            out.fail(message, vec![*at]);
        }
    }
    out
}
