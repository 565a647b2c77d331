//! C3: durability (G1). Every acknowledged bid is in the final log, with the acknowledged version, timestamp, deadline
//! and hash.
//!
//! The final log is the longest replica's. C2 checks that the others are equal to it.

use super::CheckResult;
use crate::{
    history::{Completion, Location, Log},
    index::{Auction, HistoryIndex},
};
use std::collections::HashMap;

/// Bid events by (bidder, idempotency key).
type BidsByKey<'h> = HashMap<(&'h str, &'h str), Vec<(&'h Log, Location)>>;

pub(super) fn check(index: &HistoryIndex<'_>) -> CheckResult {
    let mut out = CheckResult::new("C3", "no acknowledged bid is lost");
    let by_id: HashMap<&str, BidsByKey<'_>> = index.auctions.iter().map(|(a, auction)| (*a, by_id(auction))).collect();
    let mut lost = 0.0;
    for op in index.ops.iter().filter(|op| op.inv.f == "bid") {
        let (Some(ret), a) = (op.ok(), op.inv.a.as_str()) else {
            continue;
        };
        let Some(ids) = by_id.get(a) else {
            out.unknown(format!("{a}: no log of an auction with accepted bids"));
            continue;
        };
        out.judged += 1;
        let (bidder, idem) = (
            op.inv.bidder.as_deref().unwrap_or(""),
            op.inv.idem.as_deref().unwrap_or(""),
        );
        let entries = ids.get(&(bidder, idem)).map_or(&[][..], Vec::as_slice);
        let Some((_, location)) = entries.first() else {
            lost += 1.0;
            out.fail(format!("{a}: an acknowledged bid is in no log"), op.lines());
            continue;
        };
        // C5 reports duplicates. Here it is enough that one entry matches the acknowledgement.
        if !entries.iter().any(|(log, _)| matches_ack(ret, log)) {
            let lines = op.lines().into_iter().chain([*location]).collect();
            out.fail(format!("{a}: the logged bid differs from its acknowledgement"), lines);
        }
    }
    out.figure("acked_lost", lost);
    out
}

fn matches_ack(ret: &Completion, log: &Log) -> bool {
    let same = (ret.seq, ret.ct, ret.h.as_deref()) == (Some(log.seq), Some(log.ct), Some(log.h.as_str()));
    same && ret.dl.is_none_or(|dl| dl == log.dl)
}

fn by_id<'h>(auction: &Auction<'h>) -> BidsByKey<'h> {
    let mut ids = BidsByKey::new();
    for (log, location) in auction.versions.iter().filter(|(log, _)| log.ty == "bid") {
        ids.entry((log.bidder.as_str(), log.idem.as_str()))
            .or_default()
            .push((*log, *location));
    }
    ids
}
