//! Mutation tests of the checkers: a correct simulated run must pass, and each injected bug must fail exactly the
//! expected checkers.
//!
//! ```text
//!   seed, mutant --> model (a small auction service, written from the history format) --> History --> check
//! ```
//!
//! A hand-written history shows only that a checker reads its records. Finding one bug among ten thousand correct
//! records, while the other checkers stay silent, shows that it is both sensitive and specific.

mod model;
mod mutants;

pub(crate) use mutants::{MUTANTS, Mutant};

use judge::{
    check::{Report, Status, check},
    history::History,
};

/// Simulates a run with one mutant and checks its history.
fn run(seed: u64, mutant: Mutant) -> (History, Report) {
    let history = History::of(&model::simulate(seed, mutant));
    let report = check(&history);
    (history, report)
}

/// Runs every mutant with one seed and prints a row for each. Returns whether all results were as expected.
pub(crate) fn run_all(seed: u64, out: &mut dyn std::fmt::Write) -> Result<bool, std::fmt::Error> {
    let mut all_expected = true;
    for row in MUTANTS {
        let (history, report) = run(seed, row.mutant);
        let expected = report.failed() == row.caught && report.status() == row.status;
        let (caught, mark) = (
            report.failed().join(" "),
            if expected { "as expected" } else { "WRONG" },
        );
        writeln!(
            out,
            "{:<16}{:<54}{:<9}{caught:<8} {mark}",
            format!("{:?}", row.mutant),
            row.what,
            report.status().as_str()
        )?;
        if !expected {
            all_expected = false;
            report.print(&history, out)?;
        }
    }
    Ok(all_expected)
}

/// The exit status for the result of `run_all`.
pub(crate) fn status(all_expected: bool) -> Status {
    if all_expected { Status::Pass } else { Status::Fail }
}

#[cfg(test)]
mod tests {
    use super::*;
    use judge::history::{Meta, Record};
    use std::collections::BTreeSet;

    fn expect(seed: u64, mutant: Mutant, status: Status, caught: &[&str]) {
        let (history, report) = run(seed, mutant);
        let mut text = String::new();
        report.print(&history, &mut text).unwrap();
        let replay = format!("replay: chaos mutation --seed {seed}");
        assert_eq!(
            (report.status(), report.failed()),
            (status, caught.to_vec()),
            "{mutant:?}, {replay}\n{text}"
        );
    }

    #[test]
    fn a_correct_run_passes_with_any_seed() {
        for seed in 1..=3 {
            expect(seed, Mutant::Correct, Status::Pass, &[]);
        }
    }

    #[test]
    fn each_mutant_fails_exactly_its_checkers() {
        for row in MUTANTS {
            expect(4, row.mutant, row.status, row.caught);
        }
    }

    /// A correct run, which has no card payments for C21, with other metadata.
    fn run_with(change: impl Fn(&mut Meta)) -> (History, Report) {
        let mut records = model::simulate(1, Mutant::Correct);
        for record in &mut records {
            if let Record::Meta(meta) = record {
                change(meta);
            }
        }
        let history = History::of(&records);
        let report = check(&history);
        (history, report)
    }

    #[test]
    fn a_checker_that_judged_nothing_or_only_measured_is_unchecked() {
        let (history, report) = run_with(|meta| meta.neighbour_max_ms = None);
        let mut text = String::new();
        report.print(&history, &mut text).unwrap();
        for (id, verdict) in [("C3", "pass"), ("C14", "unchecked"), ("C21", "unchecked")] {
            assert_eq!(report.json()["checks"][id]["status"], verdict);
            let line = text.lines().find(|line| line.starts_with(&format!("{id} "))).unwrap();
            assert!(line.contains(verdict), "{line}");
        }
        assert_eq!(report.status(), Status::Pass);
    }

    #[test]
    fn a_required_checker_that_judged_nothing_fails_the_run() {
        let (_, report) = run_with(|meta| meta.required_checkers = vec!["C3".into(), "C21".into()]);
        assert_eq!(report.status(), Status::Fail);
        assert_eq!(report.failed(), ["C21"]);
    }

    #[test]
    fn every_checker_has_a_mutant() {
        let caught: BTreeSet<_> = MUTANTS.iter().flat_map(|row| row.caught.iter().copied()).collect();
        let all: BTreeSet<_> = (1..=12).chain([14, 27]).map(|n| format!("C{n}")).collect();
        assert_eq!(caught.into_iter().map(String::from).collect::<BTreeSet<_>>(), all);
        // C13 never fails a run. It makes it unknown.
        assert!(
            MUTANTS
                .iter()
                .any(|row| row.mutant == Mutant::LowCoverage && row.status == Status::Unknown)
        );
    }
}
