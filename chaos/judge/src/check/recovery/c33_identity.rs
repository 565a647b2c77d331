//! C33: a process with a running member's id, or with another member's address, is refused and changes nothing (G28).

use crate::{check::CheckResult, index::HistoryIndex};

pub(super) fn check(index: &HistoryIndex<'_>) -> CheckResult {
    let mut out = CheckResult::new("C33", "no node is impersonated");
    for (impostor, at) in &index.disaster.impostors {
        out.judged += 1;
        let what = format!("{}: the process in place of node {}", impostor.f, impostor.node);
        if impostor.has_changed_map {
            out.fail(format!("{what} entered the cluster map"), vec![*at]);
        } else if !impostor.is_refused {
            out.fail(format!("{what} did not exit with its refusal"), vec![*at]);
        }
    }
    out
}
