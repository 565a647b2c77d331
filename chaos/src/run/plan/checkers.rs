//! The checkers that a plan's workload and faults must give something to judge.

use super::{FaultKind, Plan};
use judge::check::BID_CHECKERS;
use std::collections::BTreeSet;

/// The ids of these checkers, given the kinds of fault that the run can inject.
pub(super) fn required(plan: &Plan, faults: &[FaultKind]) -> Vec<String> {
    let workload = &plan.workload;
    let regions = plan.regions.as_ref();
    let has_last_bids = regions.is_some_and(|it| it.last_bids > 0 && it.loss_percent == 0.0);
    let by_workload: [(bool, &[&str]); 10] = [
        (workload.viewers > 0, &["C10"]),
        (workload.viewers > 0 && workload.chatters > 0, &["C11"]),
        (plan.rto_max_ms.is_some() || plan.video.is_some(), &["C12"]),
        (plan.neighbour_max_ms.is_some(), &["C14"]),
        (workload.shows > 0, &["C16", "C17", "C18", "C20"]),
        (plan.payments.is_some(), &["C21"]),
        (plan.disaster.is_some(), &["C22"]),
        (regions.is_some_and(|it| it.quiet_seconds > 0), &["C23", "C24"]),
        (has_last_bids, &["C25"]),
        (plan.overload.is_some(), &["C27"]),
    ];
    let mut required = BTreeSet::from(BID_CHECKERS);
    for (applies, ids) in by_workload {
        if applies {
            required.extend(ids.iter().copied());
        }
    }
    for kind in faults {
        required.extend(fed_by(*kind).iter().copied());
    }
    required.into_iter().map(String::from).collect()
}

fn fed_by(kind: FaultKind) -> &'static [&'static str] {
    use FaultKind as Kind;
    match kind {
        Kind::Backup => &["C15"],
        Kind::Partition => &["C19"],
        Kind::KillRegion | Kind::IsolateRegion => &["C26"],
        Kind::RestoreBeside => &["C28"],
        Kind::RollBackSite | Kind::CloneNode => &["C29", "C31"],
        Kind::StepAllClocks => &["C30", "C31"],
        Kind::LoseBackupObjects => &["C31"],
        Kind::WipeDisk
        | Kind::RollBackDisk
        | Kind::RestartOnFullDisk
        | Kind::CorruptWal
        | Kind::CorruptWalTail
        | Kind::CorruptSnapshot
        | Kind::CorruptCold
        | Kind::TruncatePacks
        | Kind::CorruptBlocksWithKill
        | Kind::CorruptBlocksWithLag
        | Kind::CorruptBlocksWithWipe
        | Kind::CorruptBlocksOnAll
        | Kind::RollBackWithLag
        | Kind::BadSectorWithLag
        | Kind::EioWithLag => &["C32"],
        Kind::CloneWithLag | Kind::ReuseAddressWithLag => &["C32", "C33"],
        _ => &[],
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use judge::{check::check, history::History};
    use std::path::Path;

    #[test]
    fn every_checker_is_required_by_a_plan() {
        let mut required = BTreeSet::new();
        for entry in std::fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("plans")).unwrap() {
            let path = entry.unwrap().path();
            if !path.ends_with("README.md") {
                required.extend(Plan::load(Some(&path)).unwrap().meta(1, |_| true).required_checkers);
            }
        }
        let report = check(&History::default());
        let all: BTreeSet<String> = report.results.iter().map(|result| result.id.to_owned()).collect();
        assert_eq!(required, all);
    }

    #[test]
    fn a_skipped_fault_requires_no_checker() {
        let plan = Plan::load(None).unwrap();
        for is_possible in [true, false] {
            let required = plan.meta(1, |_| is_possible).required_checkers;
            assert_eq!(required.iter().any(|id| id == "C32"), is_possible);
        }
    }
}
