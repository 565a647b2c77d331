//! The HTML report of a run: one self-contained page with the verdicts, a timeline and every fault's evidence.

mod chart;
mod timeline;

use html_escape::encode_quoted_attribute as escape;
use judge::{
    check::{CheckResult, NO_RESPONSE, Report, Status, Verdict},
    history::{History, Meta, Record},
};
use timeline::Timeline;

const STYLE: &str = include_str!("report/style.css");

/// The checkers of each guarantee in `docs/guarantees.md`.
const GUARANTEES: [(&str, &[&str]); 26] = [
    ("G1 Durability", &["C3", "C15"]),
    ("G2 Linearizability", &["C2", "C4", "C6", "C7", "C8", "C16"]),
    ("G3 Arrival time decides", &[]),
    ("G4 Timely closes", &["C8"]),
    ("G5 Outages cost no bidding time", &["C8", "C9"]),
    ("G6 Idempotency", &["C4", "C5", "C17", "C18"]),
    ("G7 Isolation between auctions", &["C14"]),
    ("G8 No silent gaps", &["C10"]),
    ("G9 Online operations", &["C3", "C12", "C26"]),
    ("G10 Video failover", &["C12"]),
    ("G11 Optional services", &["C12"]),
    ("G12 Truthful readiness", &["C19"]),
    ("G13 Every sale has one order", &["C18", "C20"]),
    ("G14 Atomic order actions", &["C18", "C20"]),
    ("G15 The ledger balances", &["C20"]),
    ("G16 Webhooks are delivered", &["C20"]),
    ("G19 Card payments settle once", &["C21"]),
    ("G20 A disaster loses at most 10 s", &["C22"]),
    ("G21 Overload is shed", &["C4", "C27"]),
    ("G22 The cluster repairs itself", &["C32"]),
    ("G23 The operator's money is safe", &["C21"]),
    ("G24 Every order ends", &["C21"]),
    ("G25 A copy never acts on the world", &["C28"]),
    ("G26 A restore returns one history", &["C29", "C30", "C31"]),
    ("G27 Replicas never disagree", &["C2"]),
    ("G28 A majority of disks loses nothing", &["C3", "C33"]),
];

/// What the harness knows about a run beyond its history.
#[derive(Default)]
pub(crate) struct Run {
    pub(crate) plan: String,
    pub(crate) replay: String,
    pub(crate) started_ms: u64,
    pub(crate) seconds: u64,
    /// Failures that no checker sees, such as a node that did not restart.
    pub(crate) errors: Vec<String>,
    pub(crate) panics: Vec<String>,
}

impl Run {
    pub(crate) fn status(&self, report: &Report) -> Status {
        match self.errors.is_empty() && self.panics.is_empty() {
            true => report.status(),
            false => Status::Fail,
        }
    }
}

pub(crate) fn meta(history: &History) -> Meta {
    let meta = history.records.iter().find_map(|at| match &at.record {
        Record::Meta(meta) => Some(meta.clone()),
        _ => None,
    });
    meta.unwrap_or_default()
}

pub(crate) fn html(run: &Run, history: &History, report: &Report) -> String {
    let (meta, timeline) = (meta(history), Timeline::of(history));
    let title = format!("Chaos run {}, seed {}", run.plan, meta.seed);
    let title = escape(&title);
    let problems = run.errors.iter().chain(&run.panics);
    let problems: String = problems.map(|text| format!("<pre>{}</pre>", escape(text))).collect();
    let accepted: u64 = timeline.buckets.iter().map(|bucket| bucket.accepted).sum();
    let effective = timeline
        .faults
        .iter()
        .filter(|fault| fault.effect == "installed")
        .count();
    format!(
        "<!doctype html><html lang=en><meta charset=utf-8><meta name=viewport content='width=device-width'>\
         <title>{title}</title><style>{STYLE}</style><h1>{title} {}</h1>\
         <p>{:.0} s on {} shard nodes. {accepted} bids accepted. {effective} of {} faults and operations took effect. \
         Replay: <code>{}</code></p>{problems}\
         <h2>Guarantees</h2><ul class=guarantees>{}</ul><h2>Timeline</h2>{}\
         <h2>Checkers</h2><table><tr><th>Checker<th>Verdict<th>Checked<th>Figures and findings{}</table>\
         <h2>Faults and operations</h2><table><tr><th>Start<th>Length<th>Kind<th>Nodes<th>Effect<th>Evidence{}</table></html>",
        badge(run.status(report).as_str()),
        timeline.seconds,
        meta.nodes.len(),
        timeline.faults.len(),
        escape(&run.replay),
        guarantees(report, &meta, &timeline),
        chart::svg(&timeline),
        report.results.iter().map(checker_row).collect::<String>(),
        timeline.faults.iter().map(fault_row).collect::<String>(),
    )
}

fn badge(verdict: &str) -> String {
    format!("<span class='badge {0}'>{0}</span>", escape(verdict))
}

fn guarantees(report: &Report, meta: &Meta, timeline: &Timeline) -> String {
    let has_hang = timeline
        .faults
        .iter()
        .any(|f| f.kind.starts_with("hang-") && f.effect == "installed");
    let has_judged = |id: &str| report.results.iter().any(|it| it.id == id && it.judged > 0);
    let item = |(name, checkers): &(&str, &[&str])| {
        // Without a limit, these checkers only measure.
        let applies = match name.split(' ').next() {
            Some("G7") => meta.neighbour_max_ms.is_some(),
            Some("G9") => meta.rto_max_ms.is_some(),
            Some("G10") => meta.frozen_max_ms.is_some(),
            Some("G11") => meta.rto_max_ms.is_some() && has_hang,
            // C3 and C4 judge the bids of every run, also without the conditions of these guarantees.
            Some("G21") => has_judged("C27"),
            Some("G28") => has_judged("C32"),
            _ => true,
        };
        let results = report
            .results
            .iter()
            .filter(|result| applies && checkers.contains(&result.id));
        // C12 covers both video, which is G10, and responses.
        let verdict_of = |result: &CheckResult| {
            result.verdict_on(|f| result.id != "C12" || f.message.starts_with(NO_RESPONSE) != name.starts_with("G10"))
        };
        let verdict = results.map(verdict_of).max().unwrap_or(Verdict::Unchecked).as_str();
        format!("<li>{} {name} <small>{}</small>", badge(verdict), checkers.join(" "))
    };
    GUARANTEES.iter().map(item).collect()
}

fn checker_row(result: &CheckResult) -> String {
    let figure = |(name, value): &(String, f64)| format!("{name}={} ", (value * 10.0).round() / 10.0);
    let findings = result
        .findings
        .iter()
        .take(5)
        .map(|f| format!("<p>{}", escape(&f.message)));
    let details: String = result.figures.iter().map(figure).chain(findings).collect();
    let CheckResult { id, name, judged, .. } = result;
    let verdict = badge(result.verdict().as_str());
    format!("<tr><td>{id} {name}<td>{verdict}<td>{judged}<td>{details}")
}

fn fault_row(fault: &timeline::Fault) -> String {
    let effect = if fault.effect == "installed" {
        "observed"
    } else {
        &fault.effect
    };
    let nodes: Vec<_> = fault.targets.iter().map(u64::to_string).collect();
    format!(
        "<tr><td>{:.1} s<td>{:.1} s<td>{}<td>{}<td>{}<td>{}",
        fault.from,
        fault.to - fault.from,
        escape(&fault.kind),
        nodes.join(", "),
        badge(effect),
        escape(&fault.evidence)
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_report_shows_verdicts_and_keeps_text_as_text() {
        let records = json!([
            {"k": "meta", "format": 1, "clock_policy": "stop", "replicas": 1},
            {"k": "inv", "t": 0, "p": 1, "op": 1, "f": "bid", "a": "x", "idem": "k", "bidder": "b", "amt": 5},
            {"k": "ret", "t": 2_000_000, "p": 1, "op": 1, "st": "ok"},
            {"k": "log", "a": "x", "seq": 1, "ty": "open"},
            {"k": "nem", "t": 1, "id": 1, "ev": "start", "f": "<kill>"},
            {"k": "nem", "t": 9, "id": 1, "ev": "stop", "eff": "failed", "d": {"evidence": "<script>"}},
        ]);
        let history = History::of(&serde_json::from_value::<Vec<_>>(records).unwrap());
        let run = Run {
            errors: vec!["<img>".into()],
            ..Run::default()
        };
        let page = html(&run, &history, &judge::check::check(&history));
        assert!(page.contains(">fail</span> G1 Durability") && page.contains(">unchecked</span> G10"));
        assert!(page.contains(">unchecked</span> G21") && page.contains(">unchecked</span> G28"));
        assert!(page.contains("C27 overload is shed<td><span class='badge unchecked'>"));
        for text in ["kill", "script", "img"] {
            assert!(page.contains(&format!("&lt;{text}&gt;")) && !page.contains(&format!("<{text}>")));
        }
    }
}
