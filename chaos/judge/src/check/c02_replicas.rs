//! C2: replicas agree (G2). For each auction, every replica's log is numbered from 1 without gaps, all logs are
//! identical, and the hash chain is valid.
//!
//! Comparing the last hashes would suffice, but every event is compared in order to report the first difference.

use super::CheckResult;
use crate::{
    history::{Location, Log},
    index::{HistoryIndex, log_of},
};
use sha2::{Digest, Sha256};

pub(super) fn check(index: &HistoryIndex<'_>) -> CheckResult {
    let mut out = CheckResult::new("C2", "replicas agree");
    let replicas = index.meta().replicas as usize;
    if index.auctions.is_empty() {
        out.unknown("no replica's log was dumped".into());
    }
    for (a, auction) in &index.auctions {
        if auction.logs.len() < replicas {
            out.unknown(format!("{a}: logs of {} replicas, not {replicas}", auction.logs.len()));
        }
        for log in auction.logs.values() {
            let mut previous: Option<(&Log, Location)> = None;
            for (log, location) in log.iter().filter_map(|at| log_of(at)) {
                out.judged += 1;
                let last = previous.map_or(0, |(log, _)| log.seq);
                if log.seq != last + 1 {
                    out.fail(
                        format!("{a}: node {} has {} after {last}", log.node, log.seq),
                        lines(previous, location),
                    );
                }
                previous = Some((log, location));
                match auction.version(log.seq) {
                    Some((other, at)) if !same_event(other, log) => {
                        out.fail(
                            format!("{a}: node {} differs from node {}", log.node, other.node),
                            vec![*at, location],
                        );
                    }
                    _ => {}
                }
            }
            let (have, longest) = (log.len(), auction.versions.len());
            if have < longest {
                let node = previous.map_or(0, |(log, _)| log.node);
                let missing = auction.versions.get(have).map(|(_, location)| *location);
                out.fail(
                    format!("{a}: node {node} has {have} of {longest} events"),
                    missing.into_iter().collect(),
                );
            }
        }
        check_hash_chain(a, &auction.versions, &mut out);
    }
    out
}

fn lines(previous: Option<(&Log, Location)>, location: Location) -> Vec<Location> {
    previous
        .map(|(_, location)| location)
        .into_iter()
        .chain([location])
        .collect()
}

/// Compares two events, ignoring the node and the term. The leader may change between two dumps.
fn same_event(one: &Log, other: &Log) -> bool {
    let normalize = |log: &Log| Log {
        node: 0,
        term: None,
        ..log.clone()
    };
    normalize(one) == normalize(other)
}

/// Checks that each hash covers the previous hash and its own event.
fn check_hash_chain(a: &str, versions: &[(&Log, Location)], out: &mut CheckResult) {
    let mut previous = genesis(a);
    for (log, location) in versions {
        if hash(&previous, log) != log.h {
            out.fail(
                format!("{a}: the hash of version {} does not match its event", log.seq),
                vec![*location],
            );
            return; // Every later hash depends on this one.
        }
        previous.clone_from(&log.h);
    }
}

/// The hash that precedes an auction's first event.
pub fn genesis(a: &str) -> String {
    format!("0000000000000000{a}")
}

/// The hash of `log`, given the hash of the previous event.
pub fn hash(previous: &str, log: &Log) -> String {
    let amt = log.amt.map(|amt| amt.to_string()).unwrap_or_default();
    let Log {
        seq,
        ty,
        idem,
        bidder,
        ct,
        dl,
        ..
    } = log;
    hex::encode(Sha256::digest(format!(
        "{previous}|{seq}|{ty}|{idem}|{bidder}|{amt}|{ct}|{dl}"
    )))
}
