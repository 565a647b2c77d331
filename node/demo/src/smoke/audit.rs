//! Post-run checker: compares each replica's event log with the acknowledged bids and with what viewers saw.

use super::bidder::{AcceptedBid, BidLog};
use super::report::Report;
use crate::guests::ClientFactory;
use anyhow::{Context as _, Result};
use auction::verify::{ExportHeader, ExportedEvent, verify};
use client::bots::WatcherReport;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Timeout for a restarted replica to catch up.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(15);
/// Poll interval while a replica lags.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Parses the text of an auction export. The binary passes in the strict parser of `rushroom verify`.
pub type ExportParser = fn(&str) -> Result<(ExportHeader, Vec<ExportedEvent>)>;

/// Checks every auction on every replica, and records violations in `report`.
pub(crate) async fn check(
    report: &mut Report,
    clients: &ClientFactory,
    ids: &[String],
    bid_logs: &[BidLog],
    watched: &[(String, WatcherReport)],
    parse_export: ExportParser,
) -> Result<()> {
    (report.winners_ok, report.hash_chain_ok) = (true, true);
    let mut lost = BTreeSet::new();
    let mut twice = BTreeSet::new();
    for id in ids {
        let mut hashes = BTreeSet::new();
        for node_index in 0..clients.urls().len() {
            let (header, events) = closed_export(clients, id, node_index, parse_export).await?;
            match verify(&header, events.iter().cloned()) {
                Ok(summary) => {
                    hashes.insert(summary.hash);
                }
                Err(error) => report_violation(&mut report.hash_chain_ok, id, node_index, &format!("{error:?}")),
            }
            let accepted = bid_logs.iter().flat_map(|b| &b.accepted).filter(|a| a.auction == *id);
            lost.extend(
                accepted
                    .filter(|a| !holds(&events, a))
                    .map(|a| (a.user.clone(), a.id.clone())),
            );
            twice.extend(
                duplicate_bids(&events)
                    .into_iter()
                    .map(|(user, bid)| (id.clone(), user, bid)),
            );
            if let Err(reason) = check_winner(&events) {
                report_violation(&mut report.winners_ok, id, node_index, &reason);
            }
            let shown = watched
                .iter()
                .filter(|(a, _)| a == id)
                .all(|(_, w)| viewer_agrees(&events, w));
            if !shown {
                report_violation(
                    &mut report.winners_ok,
                    id,
                    node_index,
                    "a viewer saw a different close, a gap or a duplicate",
                );
            }
        }
        if hashes.len() > 1 {
            report_violation(&mut report.hash_chain_ok, id, 0, "replicas differ");
        }
    }
    for (user, bid) in lost.iter().take(10) {
        tracing::error!(user, bid, "an acknowledged bid is not in a replica's log");
    }
    (report.acked_lost, report.duplicates) = (lost.len() as u64, twice.len() as u64);
    Ok(())
}

fn report_violation(holds: &mut bool, auction: &str, node_index: usize, reason: &str) {
    *holds = false;
    tracing::error!(auction, node_index, reason, "a guarantee is violated");
}

/// Fetches one replica's export. Waits up to `CATCH_UP_TIMEOUT` for it to include the close.
async fn closed_export(
    clients: &ClientFactory,
    id: &str,
    node_index: usize,
    parse_export: ExportParser,
) -> Result<(ExportHeader, Vec<ExportedEvent>)> {
    let deadline = tokio::time::Instant::now() + CATCH_UP_TIMEOUT;
    let api = clients.api().pinned(node_index);
    loop {
        let export = match api.export(id, true).await {
            Ok(text) => {
                Some(parse_export(&text).with_context(|| format!("the export of {id} at node {}", node_index + 1))?)
            }
            Err(_) => None,
        };
        let timed_out = tokio::time::Instant::now() >= deadline;
        match export {
            Some((header, events)) if timed_out || events.last().is_some_and(|e| e.ty == "close") => {
                return Ok((header, events));
            }
            None if timed_out => anyhow::bail!("node {} returned no export of {id}", node_index + 1),
            _ => tokio::time::sleep(POLL_INTERVAL).await,
        }
    }
}

/// Whether the log contains the bid exactly as it was acknowledged.
pub(crate) fn holds(events: &[ExportedEvent], bid: &AcceptedBid) -> bool {
    let at = usize::try_from(bid.verdict.seq)
        .ok()
        .and_then(|seq| events.get(seq.checked_sub(1)?));
    at.is_some_and(|event| {
        event.seq == bid.verdict.seq
            && event.actor.as_deref() == Some(&bid.user)
            && event.id.as_deref() == Some(&bid.id)
            && event.amount == Some(bid.amount)
            && hex::encode(event.h) == bid.verdict.h
    })
}

/// The bids that appear more than once, as (bidder, bid id).
fn duplicate_bids(events: &[ExportedEvent]) -> Vec<(String, String)> {
    let mut seen = BTreeMap::new();
    for event in events.iter().filter(|e| e.ty == "bid") {
        if let (Some(actor), Some(id)) = (&event.actor, &event.id) {
            *seen.entry((actor.clone(), id.clone())).or_insert(0) += 1;
        }
    }
    seen.into_iter()
        .filter(|(_, times)| *times > 1)
        .map(|(key, _)| key)
        .collect()
}

/// Checks that there is exactly one close, that it is the last event, and that the last bidder won.
fn check_winner(events: &[ExportedEvent]) -> Result<(), String> {
    let closes = events.iter().filter(|e| e.ty == "close").count();
    let Some(close) = events.last().filter(|e| e.ty == "close" && closes == 1) else {
        return Err(format!("{closes} close events, or an event after the close"));
    };
    let last = events.iter().rev().find(|e| e.ty == "bid");
    let sold = close.outcome.as_deref() == Some("sold");
    let right = last.map_or(!sold && close.leader.is_none(), |bid| sold && close.leader == bid.actor);
    if right {
        Ok(())
    } else {
        Err(format!(
            "closed to {:?} after a bid by {:?}",
            close.leader,
            last.map(|b| &b.actor)
        ))
    }
}

/// Whether the viewer saw a close with the same hash, and no gaps or duplicates.
fn viewer_agrees(events: &[ExportedEvent], watched: &WatcherReport) -> bool {
    let close = events.last();
    let same = watched
        .close
        .as_ref()
        .zip(close)
        .is_some_and(|((seen, _), close)| seen.h == hex::encode(close.h));
    same && watched.gaps == 0 && watched.repeats == 0
}

#[cfg(test)]
mod tests {
    use super::*;

    fn export(events: &[(&str, Option<&str>, Option<&str>)]) -> Vec<ExportedEvent> {
        let events = events.iter().enumerate().map(|(i, (ty, actor, id))| ExportedEvent {
            seq: i as u64 + 1,
            ty: (*ty).into(),
            actor: actor.map(Into::into),
            id: id.map(Into::into),
            leader: actor.map(Into::into),
            outcome: (*ty == "close").then(|| {
                if actor.is_some() {
                    "sold".into()
                } else {
                    "unsold".into()
                }
            }),
            ..ExportedEvent::default()
        });
        events.collect()
    }

    #[test]
    fn an_auction_closes_once_to_its_last_bidder() {
        let (kim, lee) = (Some("kim"), Some("lee"));
        let table = [
            (
                export(&[("open", None, None), ("bid", kim, kim), ("close", kim, None)]),
                true,
            ),
            (export(&[("open", None, None), ("close", None, None)]), true),
            (
                export(&[("open", None, None), ("bid", kim, kim), ("close", lee, None)]),
                false,
            ),
            (
                export(&[("open", None, None), ("bid", kim, kim), ("close", None, None)]),
                false,
            ),
            (export(&[("close", None, None), ("close", None, None)]), false),
            (export(&[("open", None, None)]), false),
        ];
        for (i, (export, right)) in table.iter().enumerate() {
            assert_eq!(check_winner(export).is_ok(), *right, "row {i}");
        }
    }

    #[test]
    fn duplicate_bids_are_detected() {
        let (kim, a, b) = (Some("kim"), Some("a"), Some("b"));
        assert_eq!(
            duplicate_bids(&export(&[("bid", kim, a), ("bid", kim, b), ("bid", kim, a)])),
            [("kim".into(), "a".into())]
        );
        assert!(duplicate_bids(&export(&[("bid", kim, a), ("bid", Some("lee"), a)])).is_empty());
    }
}
