//! Computes an experiment's result from the bots' bid logs and the auction's history.

use crate::smoke::audit::holds;
use crate::smoke::bidder::{AcceptedBid, BidLog};
use anyhow::{Context as _, Result, ensure};
use auction::verify::ExportedEvent;
use client::api::admin::{DemoExperiment, DemoResult};
use std::time::Instant;

/// What was observed of a kill.
#[derive(Clone, Copy)]
pub(super) struct Failover {
    pub(super) killed_at: Instant,
    /// Whether the node led the auction's shard. Otherwise bidding has no reason to pause.
    pub(super) was_leader: bool,
    pub(super) leaders_moved: u64,
}

pub(super) fn summarize(
    auction: String,
    logs: &[BidLog],
    history: &[ExportedEvent],
    failover: Option<Failover>,
) -> Result<DemoResult> {
    let accepted: Vec<&AcceptedBid> = logs.iter().flat_map(|log| &log.accepted).collect();
    let rejected: u64 = logs.iter().flat_map(|log| log.rejected.values()).sum();
    ensure!(!accepted.is_empty(), "no bid was accepted");
    let of_leader = failover.filter(|failover| failover.was_leader);
    let pause_ms = of_leader.map(|failover| pause_ms(&accepted, failover.killed_at));
    Ok(DemoResult {
        auction,
        bids: accepted.len() as u64 + rejected,
        accepted: accepted.len() as u64,
        missing: accepted.iter().filter(|bid| !holds(history, bid)).count() as u64,
        leaders_moved: failover.map(|failover| failover.leaders_moved),
        pause_ms: pause_ms.transpose()?,
    })
}

/// A bid that was sent before the kill does not count, because the killed node may have accepted it.
fn pause_ms(accepted: &[&AcceptedBid], killed_at: Instant) -> Result<u64> {
    let later = accepted.iter().filter(|bid| bid.sent > killed_at);
    let first = later.map(|bid| bid.got).min();
    let first = first.context("no bid was accepted after the kill")?;
    Ok((first - killed_at).as_millis() as u64)
}

/// The terminal's line for an experiment that has ended.
pub(super) fn describe(experiment: &DemoExperiment) -> String {
    let name = match experiment.node {
        Some(node) => format!("kill of node {node}"),
        None => "rush".to_owned(),
    };
    let Some(result) = &experiment.result else {
        let error = experiment.error.as_deref().unwrap_or_default();
        return format!("{name}: not measured: {error}");
    };
    let failover = match result.leaders_moved.zip(result.pause_ms) {
        Some((moved, pause_ms)) => format!("{moved} leaders moved, bidding paused for {pause_ms} ms, "),
        None => String::new(),
    };
    format!(
        "{name}: {failover}{} of {} bids accepted, {} missing from the history",
        result.accepted, result.bids, result.missing
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use client::wire::Verdict;
    use std::time::Duration;

    /// The bids of one bidder, as the milliseconds after `start` of each request and response, and their events.
    fn race(start: Instant, times_ms: &[(u64, u64)]) -> ([BidLog; 1], Vec<ExportedEvent>) {
        let mut log = BidLog::default();
        let mut history = Vec::new();
        for (seq, (sent_ms, got_ms)) in (1..).zip(times_ms) {
            let event = ExportedEvent {
                seq,
                actor: Some("kim".into()),
                id: Some(format!("bid-{seq}")),
                amount: Some(seq * 100),
                ..ExportedEvent::default()
            };
            log.accepted.push(AcceptedBid {
                auction: "tea".into(),
                user: "kim".into(),
                id: format!("bid-{seq}"),
                amount: seq * 100,
                sent: start + Duration::from_millis(*sent_ms),
                got: start + Duration::from_millis(*got_ms),
                verdict: Verdict {
                    seq,
                    h: hex::encode(event.h),
                    ..Verdict::default()
                },
            });
            history.push(event);
        }
        log.rejected.insert("too_low".into(), 2);
        ([log], history)
    }

    fn kill_at(start: Instant, after_ms: u64) -> Option<Failover> {
        Some(Failover {
            killed_at: start + Duration::from_millis(after_ms),
            was_leader: true,
            leaders_moved: 5,
        })
    }

    #[test]
    fn the_pause_ends_with_the_first_bid_that_was_sent_after_the_kill() {
        let start = Instant::now();
        let (logs, history) = race(start, &[(0, 10), (95, 105), (110, 350), (400, 410)]);
        let experiment = DemoExperiment {
            node: Some(2),
            result: summarize("tea".into(), &logs, &history, kill_at(start, 100)).ok(),
            error: None,
        };
        assert_eq!(
            describe(&experiment),
            "kill of node 2: 5 leaders moved, bidding paused for 250 ms, 4 of 6 bids accepted, 0 missing from the history"
        );
    }

    #[test]
    fn the_kill_of_a_node_that_leads_nothing_reports_no_pause() {
        let start = Instant::now();
        let (logs, history) = race(start, &[(0, 10), (110, 350)]);
        let failover = Failover {
            killed_at: start + Duration::from_millis(100),
            was_leader: false,
            leaders_moved: 0,
        };
        let result = summarize("tea".into(), &logs, &history, Some(failover)).unwrap();
        assert_eq!((result.leaders_moved, result.pause_ms), (Some(0), None));
    }

    #[test]
    fn a_bid_that_the_history_lacks_or_has_changed_is_missing() {
        let (logs, mut history) = race(Instant::now(), &[(0, 10), (20, 30), (40, 50)]);
        history.pop();
        history[0].amount = Some(1);
        assert_eq!(summarize("tea".into(), &logs, &history, None).unwrap().missing, 2);
    }

    #[test]
    fn a_run_without_accepted_bids_is_no_success() {
        let start = Instant::now();
        assert!(summarize("tea".into(), &[], &[], None).is_err());
        let (logs, history) = race(start, &[(0, 10)]);
        assert!(summarize("tea".into(), &logs, &history, kill_at(start, 100)).is_err());
    }
}
