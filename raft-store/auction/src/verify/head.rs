//! Compares an export's header with the final state of the replay. Each field has its own error code.

use super::{
    Check, Head, holds,
    replay::{At, Replay},
};
use crate::chain;
use alloc::{format, string::String};
use core::fmt::Debug;

/// Checks the claimed state. The fixed terms were already checked against the `open` event.
pub(super) fn check(head: &Head, end: &Replay<'_>) -> Check {
    let shown = &head.shown;
    // Check the length first, so that a truncated export is reported as such.
    same("seq", &shown.seq, &end.seq)?;
    same("h", &hex(&shown.h), &hex(&end.hash.unwrap_or(chain::genesis())))?;
    same("ct", &shown.ct, &end.ct)?;
    phase(head, end)?;
    same("outcome", &shown.outcome, &end.outcome)?;
    same("price", &shown.price, &end.price)?;
    same("leader", &shown.leader, &end.leader)?;
    same("bids", &shown.bids, &end.bids)?;
    same(
        "least",
        &shown.least,
        &head.terms.least(end.price, end.leader.is_some()),
    )?;
    same("ends_at", &shown.ends_at, &(end.seq > 0).then_some(end.dl))?;
    let left = match end.at {
        At::Paused { since, .. } => Some(end.dl.saturating_sub(since)),
        _ => None,
    };
    same("left_ms", &shown.left_ms, &left)?;
    // An auction cancelled before its start may or may not have been scheduled.
    let waits = match shown.phase.as_str() {
        "closed" if !end.bound => shown.start_at_ms.is_some(),
        phase => phase == "scheduled",
    };
    holds(shown.start_at_ms.is_some() == waits, "start_at_ms", || {
        format!("start time {:?} does not fit phase {}", shown.start_at_ms, shown.phase)
    })?;
    reserve(head, end)?;
    // The replay already matched each commitment to its maximum, so only the count is left.
    let due = if end.exact() { end.sealed } else { 0 };
    holds(head.maxima.len() == due, "maxima", || {
        format!("{} proxy bids are revealed, expected {due}", head.maxima.len())
    })
}

fn phase(head: &Head, end: &Replay<'_>) -> Check {
    let shown = head.shown.phase.as_str();
    let fits = match end.at {
        At::Before => matches!(shown, "draft" | "scheduled"),
        At::Live => shown == "live",
        At::Paused { .. } => shown == "paused",
        At::Closed => shown == "closed",
    };
    holds(fits, "phase", || {
        format!("the header claims {shown:?}, but the events end in {:?}", end.at)
    })
}

/// The reserve must be revealed exactly when it decided the outcome, and `reserve_met` must be consistent with it.
fn reserve(head: &Head, end: &Replay<'_>) -> Check {
    let due = end.seal.is_some() && matches!(end.outcome.as_deref(), Some("sold" | "unsold"));
    holds(head.terms.reserve.is_some() == due, "reserve", || {
        String::from(if due {
            "the reserve was committed to but is not revealed"
        } else {
            "the header reveals a reserve that must be absent or hidden"
        })
    })?;
    if let Some(reserve) = head.terms.reserve {
        let met = end.bids > 0 && end.price >= reserve.amount;
        return same("reserve_met", &head.shown.reserve_met, &Some(met));
    }
    // Without an `open` event, nothing proves whether there is a reserve.
    let told = head.shown.reserve_met.is_some();
    holds(!end.bound || told == end.seal.is_some(), "reserve_met", || {
        let seal = if end.seal.is_some() { "a" } else { "no" };
        format!(
            "the header claims {:?}, but there is {seal} reserve",
            head.shown.reserve_met
        )
    })
}

fn same<T: PartialEq + Debug>(field: &'static str, shown: &T, replayed: &T) -> Check {
    holds(shown == replayed, field, || {
        format!("the header claims {shown:?}, but the events give {replayed:?}")
    })
}

fn hex(hash: &chain::Hash) -> String {
    hash.iter().map(|byte| format!("{byte:02x}")).collect()
}
