//! C17: a show runs its lots one at a time and in queue order, and a repeated request starts no second lot (G6).

use crate::{check::CheckResult, index::HistoryIndex};

pub(in crate::check) fn check(index: &HistoryIndex<'_>) -> CheckResult {
    let mut out = CheckResult::new("C17", "shows run one lot at a time");
    for (state, location) in &index.shows {
        out.judged += 1;
        let (show, started, running) = (&state.show, &state.started, state.running);
        let expected = state.queued.get(..state.requested).unwrap_or(&state.queued);
        if started != expected {
            let message = format!("{show}: started {started:?}, expected {expected:?}");
            out.fail(message, vec![*location]);
        }
        if running > 1 {
            out.fail(format!("{show}: {running} lots run at once"), vec![*location]);
        }
    }
    out
}
