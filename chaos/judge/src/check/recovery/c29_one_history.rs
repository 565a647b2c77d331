//! C29: after a rollback or a clone, a restore returns exactly the history that the operator chose (G26).

use crate::{check::CheckResult, index::HistoryIndex};

const FORKS: [&str; 2] = ["roll-back-site", "clone-node"];

pub(super) fn check(index: &HistoryIndex<'_>) -> CheckResult {
    let mut out = CheckResult::new("C29", "a restore returns one history");
    let branches = &index.disaster.branches;
    for (branch, at) in branches.iter().filter(|(branch, _)| FORKS.contains(&&*branch.f)) {
        out.judged += 1;
        let is_sibling = |id, sold| id == branch.id && sold != &branch.sold;
        let Some((other, other_at)) = branches.iter().find(|(other, _)| is_sibling(other.id, &other.sold)) else {
            out.unknown(format!("{} made no second branch", branch.f));
            continue;
        };
        let foreign: Vec<_> = branch.restored.difference(&branch.sold).collect();
        let problems = [
            branch.loss(),
            (!foreign.is_empty()).then(|| format!("the restore has {foreign:?} of the other branch")),
            (branch.history == other.history).then(|| "both branches write to one history".into()),
            (branch.origin.is_none() && other.origin.is_none()).then(|| "no status reports a new history".into()),
            (!branch.verified.contains(&branch.history)).then(|| "`backup verify` does not report it".into()),
            (branch.unchosen != "backup_ambiguous").then(|| "a restore does not ask which history".into()),
        ];
        for problem in problems.into_iter().flatten() {
            let message = format!("history {} after {}: {problem}", branch.history, branch.f);
            out.fail(message, vec![*at, *other_at]);
        }
    }
    out
}
