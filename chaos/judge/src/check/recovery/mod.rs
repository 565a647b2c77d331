//! The checkers of copies, forked histories, wrong clocks, self-repair and node identity.

mod c28_copies;
mod c29_one_history;
mod c30_wall_clocks;
mod c31_backup_health;
mod c32_repair;
mod c33_identity;
#[cfg(test)]
mod tests;

use crate::{check::CheckResult, index::HistoryIndex};

pub(super) fn check(index: &HistoryIndex<'_>) -> [CheckResult; 6] {
    [
        c28_copies::check(index),
        c29_one_history::check(index),
        c30_wall_clocks::check(index),
        c31_backup_health::check(index),
        c32_repair::check(index),
        c33_identity::check(index),
    ]
}
