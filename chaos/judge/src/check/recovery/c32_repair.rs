//! C32: a node recovers from a fault of its disk without an operator (G22). C2 and C3 check that it has the right data.

use crate::{check::CheckResult, index::HistoryIndex};

pub(super) fn check(index: &HistoryIndex<'_>) -> CheckResult {
    let mut out = CheckResult::new("C32", "the cluster repairs itself");
    let repairs = &index.disaster.repairs;
    for (repair, at) in repairs {
        out.judged += 1;
        for problem in repair.problems() {
            out.fail(format!("after {}, node {} {problem}", repair.f, repair.node), vec![*at]);
        }
    }
    if let Some(longest) = repairs.iter().map(|(repair, _)| repair.took_ms).max() {
        out.figure("repair_ms_max", longest as f64);
    }
    out
}
