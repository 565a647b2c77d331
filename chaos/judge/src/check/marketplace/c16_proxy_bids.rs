//! C16: replaying the accepted proxy bids gives each lot's winner and price (G1, G2).
//!
//! The highest maximum leads, at one increment above the runner-up's or at the maximum itself if that is lower. The
//! earlier maximum wins a tie, and a leader who raises its maximum does not change the price.
//!
//! Pre-bids come first, in the order placed. Only each bidder's latest amount counts. Before rules version 4, it
//! must also exceed the price at its turn. This check does not sort them, so that it is independent of the auction's method.

use crate::{
    check::CheckResult,
    history::{Meta, ProxyBid},
    index::HistoryIndex,
};
use std::collections::HashMap;

pub(in crate::check) fn check(index: &HistoryIndex<'_>) -> CheckResult {
    let mut out = CheckResult::new("C16", "proxy bids set winner and price");
    let meta = index.meta();
    let mut by_lot: HashMap<&str, Vec<_>> = HashMap::new();
    for bid in &index.proxy_bids {
        by_lot.entry(&bid.0.a).or_default().push(bid);
    }
    for (sale, location) in &index.sales {
        out.judged += 1;
        let bids = by_lot.entry(&sale.a).or_default();
        bids.sort_by_key(|(bid, _)| bid.seq);
        let (winner, price) = replay(&meta, sale.rules, in_force(bids.iter().map(|(bid, _)| *bid)));
        if (winner, price) != (sale.winner.as_str(), sale.price) {
            let (a, actual) = (&sale.a, (&sale.winner, sale.price));
            let lines = bids.iter().map(|(_, at)| *at).chain([*location]).collect();
            out.fail(
                format!("{a}: sold as {actual:?}, expected {:?}", (winner, price)),
                lines,
            );
        }
    }
    out.figure("proxy_bids", index.proxy_bids.len() as f64);
    let pre_bids = index.proxy_bids.iter().filter(|(bid, _)| bid.seq == 0);
    out.figure("pre_bids", pre_bids.count() as f64);
    out
}

/// `bids` without the pre-bids that were replaced or withdrawn. Repeating an amount keeps its place.
fn in_force<'h>(bids: impl Iterator<Item = &'h ProxyBid>) -> Vec<&'h ProxyBid> {
    let mut kept: Vec<&ProxyBid> = Vec::new();
    for bid in bids {
        if bid.seq == 0 {
            kept.retain(|earlier| earlier.bidder != bid.bidder || earlier.max == bid.max);
            if bid.max == 0 || kept.iter().any(|earlier| earlier.bidder == bid.bidder) {
                continue;
            }
        }
        kept.push(bid);
    }
    kept
}

/// The leader, or "", and the price after `bids`.
fn replay<'h>(meta: &Meta, rules: u32, bids: Vec<&'h ProxyBid>) -> (&'h str, u64) {
    let (mut leader, mut highest, mut price) = ("", 0, meta.start_price);
    for bid in bids {
        if rules < 4 && bid.seq == 0 && !leader.is_empty() && bid.max <= price {
            continue;
        }
        if !leader.is_empty() && leader != bid.bidder {
            price = price.max(highest.max(bid.max).min(highest.min(bid.max) + meta.min_inc));
        }
        if bid.max > highest {
            (leader, highest) = (&bid.bidder, bid.max);
        }
    }
    (leader, price)
}
