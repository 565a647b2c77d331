//! Checks the guarantees against a recorded history. Each property has a file, and all read one `HistoryIndex`.
//!
//! ```text
//!   FILE… --> History --> HistoryIndex --> c01 … c33 --> Report --> exit 0 pass | 1 fail | 2 unknown
//! ```
//!
//! A checker reports each violation with the history lines that show it. *Unknown* means that the history is
//! inconclusive (no end record, too little coverage, missing logs), and never counts as a pass. Every checker is O(n
//! log n) or better, and is tested against injected bugs. One that judged nothing is *unchecked*.
//!
//! The rules are reimplemented here instead of imported from `auction`, so that a bug in the product cannot mask
//! itself. There is no search for a linearization: every response carries its version, and that witness is checked in
//! one pass.

mod c01_well_formed;
mod c02_replicas;
mod c03_durability;
mod c04_no_phantoms;
mod c05_idempotency;
mod c06_rules;
mod c07_linearizability;
mod c08_close;
mod c09_clock;
mod c10_streams;
mod c11_chat;
mod c12_gaps;
mod c13_coverage;
mod c14_neighbours;
mod c19_readiness;
mod c27_overload;
mod marketplace;
mod recovery;
mod regions;
mod timestamps;
mod verdict;

pub use verdict::Verdict;

/// The history format's hash chain, for code that generates histories.
pub mod hash {
    pub use super::c02_replicas::{genesis, hash as next};
}

use crate::{
    history::{History, Location},
    index::HistoryIndex,
};
use std::fmt;

/// How a finding of C12 begins if it concerns responses. Its other findings concern video.
pub const NO_RESPONSE: &str = "no definite response";

/// The checkers that have something to judge in every run with an accepted bid.
pub const BID_CHECKERS: [&str; 10] = ["C1", "C2", "C3", "C4", "C5", "C6", "C7", "C8", "C9", "C13"];

/// Findings stored per checker. Further ones are only counted.
const MAX_FINDINGS: usize = 50;

/// The result of a whole run, or the severity of a finding, ordered from best to worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Status {
    /// No violation was found.
    Pass,
    /// The history is inconclusive.
    Unknown,
    /// The property was violated.
    Fail,
}

impl Status {
    /// The process exit status for this result.
    pub fn code(self) -> u8 {
        match self {
            Status::Pass => 0,
            Status::Fail => 1,
            Status::Unknown => 2,
        }
    }

    /// The word printed in reports.
    pub fn as_str(self) -> &'static str {
        match self {
            Status::Pass => "pass",
            Status::Fail => "fail",
            Status::Unknown => "unknown",
        }
    }
}

/// A violation, or a reason why the history is inconclusive.
#[derive(Clone, Debug)]
pub struct Finding {
    /// `Fail` or `Unknown`.
    pub status: Status,
    /// Human-readable description.
    pub message: String,
    /// The history lines that show it.
    pub lines: Vec<Location>,
}

/// The result of one checker.
#[derive(Debug)]
pub struct CheckResult {
    /// `C1` to `C33`.
    pub id: &'static str,
    /// The property's name in reports.
    pub name: &'static str,
    /// Number of items that could have failed. Those that were only measured do not count.
    pub judged: u64,
    /// The first findings, at most 50.
    pub findings: Vec<Finding>,
    /// Number of findings beyond those stored.
    pub omitted: u64,
    /// Measurements taken while checking, by name.
    pub figures: Vec<(String, f64)>,
}

impl CheckResult {
    fn new(id: &'static str, name: &'static str) -> CheckResult {
        CheckResult {
            id,
            name,
            judged: 0,
            findings: Vec::new(),
            omitted: 0,
            figures: Vec::new(),
        }
    }

    fn add_finding(&mut self, status: Status, message: String, lines: Vec<Location>) {
        if self.findings.len() < MAX_FINDINGS {
            self.findings.push(Finding { status, message, lines });
        } else {
            self.omitted += 1;
        }
    }

    /// Records a violation.
    fn fail(&mut self, message: String, lines: Vec<Location>) {
        self.add_finding(Status::Fail, message, lines);
    }

    /// Records that the history is inconclusive.
    fn unknown(&mut self, message: String) {
        self.add_finding(Status::Unknown, message, Vec::new());
    }

    fn figure(&mut self, name: impl Into<String>, value: f64) {
        self.figures.push((name.into(), value));
    }

    /// The verdict that reports show.
    pub fn verdict(&self) -> Verdict {
        self.verdict_on(|_| true)
    }

    /// The verdict if only some of the findings count.
    pub fn verdict_on(&self, is_relevant: impl Fn(&Finding) -> bool) -> Verdict {
        let relevant = self.findings.iter().filter(|finding| is_relevant(finding));
        Verdict::new(self.judged, relevant.map(|finding| finding.status).max())
    }

    /// The worst finding, for tests of a checker's parts, which do not all count what they judge.
    #[cfg(test)]
    fn status(&self) -> Status {
        self.verdict().status().unwrap_or(Status::Pass)
    }
}

/// The results of all checkers.
#[derive(Debug)]
pub struct Report {
    /// One per checker.
    pub results: Vec<CheckResult>,
}

impl Report {
    /// The worst status among the checkers. It is unknown if all are unchecked.
    pub fn status(&self) -> Status {
        self.results
            .iter()
            .filter_map(|result| result.verdict().status())
            .max()
            .unwrap_or(Status::Unknown)
    }

    /// Fails a passing run if one of these checkers judged nothing. Any other run already names a cause, such as a
    /// fault that had no effect.
    fn require(&mut self, ids: &[String]) {
        if self.status() != Status::Pass {
            return;
        }
        for result in &mut self.results {
            if result.verdict() == Verdict::Unchecked && ids.iter().any(|id| id == result.id) {
                result.fail(
                    "the plan requires this checker, but it judged nothing".into(),
                    Vec::new(),
                );
            }
        }
    }

    /// Ids of the checkers that failed.
    pub fn failed(&self) -> Vec<&'static str> {
        self.results
            .iter()
            .filter(|o| o.verdict() == Verdict::Fail)
            .map(|o| o.id)
            .collect()
    }

    /// The `check` object of `report.json`.
    pub fn json(&self) -> serde_json::Value {
        let checks: serde_json::Map<_, _> = self
            .results
            .iter()
            .map(|o| {
                let figures: serde_json::Map<_, _> = o
                    .figures
                    .iter()
                    .map(|(name, value)| (name.clone(), (*value).into()))
                    .collect();
                let found: Vec<_> = o.findings.iter().take(5).map(|f| f.message.clone()).collect();
                let value = serde_json::json!({
                    "name": o.name, "status": o.verdict().as_str(), "judged": o.judged,
                    "findings": o.findings.len() as u64 + o.omitted, "first": found, "figures": figures,
                });
                (o.id.to_owned(), value)
            })
            .collect();
        serde_json::json!({ "status": self.status().as_str(), "checks": checks })
    }

    /// Prints a line per checker, followed by its findings and their history lines. The last line is the verdict.
    pub fn print(&self, history: &History, out: &mut dyn fmt::Write) -> fmt::Result {
        for o in &self.results {
            write!(
                out,
                "{:<4}{:<34}{:<9}{:>9} judged",
                o.id,
                o.name,
                o.verdict().as_str(),
                o.judged
            )?;
            for (name, value) in &o.figures {
                write!(out, "  {name}={}", (value * 100.0).round() / 100.0)?;
            }
            writeln!(out)?;
            for finding in &o.findings {
                writeln!(out, "    {}: {}", finding.status.as_str(), finding.message)?;
                for location in &finding.lines {
                    writeln!(out, "        {}", history.show(*location))?;
                }
            }
            if o.omitted > 0 {
                writeln!(out, "    … and {} more", o.omitted)?;
            }
        }
        writeln!(out, "{}", self.status().as_str())
    }
}

/// Runs every checker.
pub fn check(history: &History) -> Report {
    let full_index = HistoryIndex::of(history);
    let surviving = marketplace::rollback::surviving(history, &full_index);
    let surviving = surviving.as_ref().map(HistoryIndex::of);
    let index = surviving.as_ref().unwrap_or(&full_index);
    let mut results = vec![
        c01_well_formed::check(history, &full_index),
        c02_replicas::check(index),
        c03_durability::check(index),
        c04_no_phantoms::check(index),
        c05_idempotency::check(index),
        c06_rules::check(index),
        c07_linearizability::check(index),
        c08_close::check(index),
        c09_clock::check(index),
        c10_streams::check(index),
        c11_chat::check(index),
        c12_gaps::check(&full_index),
        c13_coverage::check(&full_index),
        c14_neighbours::check(index),
        marketplace::c15_backups::check(index),
        marketplace::c16_proxy_bids::check(index),
        marketplace::c17_shows::check(index),
        marketplace::c18_orders::check(index),
        c19_readiness::check(&full_index),
        marketplace::c20_order_guarantees::check(index),
        marketplace::c21_payments::check(index),
        marketplace::c22_disaster::check(&full_index),
    ];
    results.extend(regions::check(index));
    results.push(c27_overload::check(&full_index));
    results.extend(recovery::check(&full_index));
    let mut report = Report { results };
    report.require(&full_index.meta().required_checkers);
    report
}

/// Converts nanoseconds to milliseconds.
fn ms(nanos: i64) -> f64 {
    nanos as f64 / 1e6
}
