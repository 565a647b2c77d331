//! C22: after all nodes and disks are lost, a restore gives the marketplace as it was at one moment (G20).
//!
//! ```text
//!   ---- must be restored ----|-- either --|-- must not be restored --X
//!                             '-- point --'                           destruction, at most 10 s later
//! ```
//!
//! A write takes effect between its request and its acknowledgement. Comparing those two times with the restore point
//! therefore needs no knowledge of the cluster's own timestamps.
//!
//! The rules for each restore:
//!
//! - The latest restore point is at most 10 s before the destruction. An earlier one is the requested one, and its open
//!   auctions are paused.
//! - A write that was acknowledged over 100 ms before the restore point is there, and one that began over 100 ms after
//!   it is not. Each auction's last bid has the hash that clients saw.
//! - `photo_ready` and `audit` may be missing for the last 10 s. `banned` and `erased` are there whenever they
//!   happened, except in the last 10 s before the destruction.
//! - Each fact has its cause, with the same detail. A show has started each of its opened lots, and runs at most one.
//! - Every ready photo opens, and every `cmd` succeeds.
//! - The restore's `admin check` finds nothing. It may only complete the creation of an auction or a show that was in
//!   flight at the restore point, by listing it in its seller's account.
//!
//! Over the whole run, no amount is charged twice, the provider sees no idempotency key with two requests, and a
//! webhook id has one type and `data`. Bids are accepted in the second half of each `hang-backup`. C22 is *unknown*
//! without both restores, bids in the last 10 s, a ban and an erasure after the earlier point, and each main kind of
//! write.

use crate::{
    check::{CheckResult, ms},
    history::{Destruction, ExternalEffects, Location, Nanos, RESTORE_TOLERANCE, RestoredCluster, Violation},
    index::HistoryIndex,
};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

/// The most that a disaster may lose.
const MAX_LOSS: Nanos = 10_000_000_000;

/// Each kind of fact, and the kind that must be true of the same subject.
const CAUSES: [(&str, &str); 13] = [
    ("opened", "created"),
    ("bid", "opened"),
    ("closed", "opened"),
    ("ordered", "closed"),
    ("checked_out", "ordered"),
    ("paid", "ordered"),
    ("shipped", "paid"),
    ("delivered", "shipped"),
    ("queued", "created"),
    ("started", "queued"),
    ("result", "closed"),
    ("photo", "created"),
    ("audit", "account"),
];

/// These reach the backup after their acknowledgement, so they may trail the restore point by up to `MAX_LOSS`.
const TRAILING: [&str; 2] = ["photo_ready", "audit"];
/// A restore applies these again, even if they follow its restore point.
const REVOCATIONS: [&str; 2] = ["banned", "erased"];
/// The latest restore must have been tested with each of these.
const REQUIRED_KINDS: [&str; 8] = [
    "bid",
    "started",
    "ordered",
    "checked_out",
    "paid",
    "shipped",
    "photo_ready",
    "audit",
];

/// A write to the destroyed cluster.
struct Write {
    fact: String,
    began: Option<Nanos>,
    acknowledged: Option<Nanos>,
    at: Location,
}

fn kind_of(fact: &str) -> &str {
    fact.split(' ').next().unwrap_or_default()
}

pub(in crate::check) fn check(index: &HistoryIndex<'_>) -> CheckResult {
    let mut out = CheckResult::new("C22", "a restore survives a disaster");
    let records = &index.disaster;
    let Some((destruction, _)) = records.destruction else {
        return out;
    };
    let writes = writes_before(index, destruction.t);
    for (restored, at) in &records.restores {
        check_point(destruction, restored, *at, &mut out);
        check_writes(destruction, &writes, restored, &mut out);
        check_hashes(index, destruction, restored, &mut out);
        check_causes(restored, &mut out);
        check_show_lots(restored, &mut out);
        check_violations(destruction, &writes, restored, &mut out);
        for problem in &restored.broken_photos {
            out.fail(format!("{}: {problem}", name(restored)), vec![]);
        }
    }
    for (command, at) in &records.commands {
        out.judged += 1;
        if let Some(error) = &command.error {
            out.fail(format!("`{}` failed: {error}", command.name), vec![*at]);
        }
    }
    match records.effects {
        Some(effects) => check_effects(effects, &mut out),
        None => out.unknown("the charges and webhooks were not recorded".into()),
    }
    check_store_outages(index, &mut out);
    check_coverage(index, destruction, &writes, &mut out);
    out
}

fn name(restored: &RestoredCluster) -> &'static str {
    match restored.requested_ms {
        Some(_) => "the earlier restore",
        None => "the latest restore",
    }
}

/// The recorded writes, and the bids among the operations. A bid begins with its first attempt.
fn writes_before(index: &HistoryIndex<'_>, end: Nanos) -> Vec<Write> {
    let recorded = index.disaster.writes.iter().map(|(write, at)| Write {
        fact: write.fact.clone(),
        began: write.t,
        acknowledged: Some(write.until),
        at: *at,
    });
    let bids = index.bids.iter().filter_map(|((a, _, idem), attempts)| {
        let attempts = || attempts.iter().map(|n| &index.ops[*n]);
        let first = attempts().next().filter(|op| op.inv.t < end)?;
        Some(Write {
            fact: format!("bid {a} {idem}"),
            began: Some(first.inv.t),
            acknowledged: attempts().filter_map(|op| Some(op.ok()?.t)).min(),
            at: first.inv_at,
        })
    });
    let mut writes: Vec<_> = recorded.chain(bids).collect();
    writes.sort_by_key(|write| write.at);
    writes
}

fn check_point(destruction: &Destruction, restored: &RestoredCluster, at: Location, out: &mut CheckResult) {
    let at_ms = restored.at_ms;
    let Some(requested_ms) = restored.requested_ms else {
        let age = destruction.t - destruction.time_of(at_ms);
        out.figure("restore_point_age_ms", ms(age));
        if !(-RESTORE_TOLERANCE..=MAX_LOSS).contains(&age) {
            let message = format!("the latest restore point is {:.0} ms before the destruction", ms(age));
            out.fail(message, vec![]);
        }
        return;
    };
    if requested_ms != at_ms {
        out.fail(format!("a restore to {requested_ms} reports {at_ms}"), vec![at]);
    }
    for a in &restored.resumed {
        out.fail(format!("the earlier restore did not pause {a}"), vec![]);
    }
}

fn check_writes(destruction: &Destruction, writes: &[Write], restored: &RestoredCluster, out: &mut CheckResult) {
    let facts: HashSet<&str> = restored.facts.iter().map(String::as_str).collect();
    let (name, point) = (name(restored), destruction.time_of(restored.at_ms));
    let is_latest = restored.requested_ms.is_none();
    let (mut lost, mut oldest_lost) = (0, destruction.t);
    for write in writes {
        out.judged += 1;
        let (fact, kind) = (write.fact.as_str(), kind_of(&write.fact));
        let is_revocation = REVOCATIONS.contains(&kind);
        if facts.contains(fact) {
            if let Some(began) = write.began.filter(|t| *t > point + RESTORE_TOLERANCE && !is_revocation) {
                let late = ms(began - point);
                let message = format!("{name} has `{fact}`, which began {late:.0} ms after its restore point");
                out.fail(message, vec![write.at]);
            }
            continue;
        }
        let Some(acknowledged) = write.acknowledged else {
            continue;
        };
        (lost, oldest_lost) = (lost + 1, oldest_lost.min(acknowledged));
        let required_before = match (TRAILING.contains(&kind), is_latest) {
            (true, true) => destruction.t - MAX_LOSS,
            (true, false) => point - MAX_LOSS,
            _ if is_revocation => (destruction.t - MAX_LOSS).max(point - RESTORE_TOLERANCE),
            _ => point - RESTORE_TOLERANCE,
        };
        if acknowledged < required_before {
            let offset = ms(acknowledged - point);
            let message = format!("{name} lacks `{fact}`, acknowledged {offset:+.0} ms from its restore point");
            out.fail(message, vec![write.at]);
        }
    }
    if is_latest {
        out.figure("lost_writes", f64::from(lost));
        out.figure("lost_ms", ms(destruction.t - oldest_lost));
    }
}

/// A repair would hide an inconsistent restore from the other rules. The exception is a creation that was in flight at
/// the restore point: it lists the auction or show in its seller's account with a second commit, as after a crash.
fn check_violations(destruction: &Destruction, writes: &[Write], restored: &RestoredCluster, out: &mut CheckResult) {
    let earliest = destruction.time_of(restored.at_ms) - RESTORE_TOLERANCE;
    for Violation { code, object, outcome } in &restored.violations {
        let creation = object.replacen("auction ", "created ", 1);
        let had_finished = |write: &Write| write.fact == creation && write.acknowledged.is_some_and(|t| t < earliest);
        let is_unlisted = ["auction_not_in_account", "show_not_in_account"].contains(&code.as_str());
        if !is_unlisted || outcome != "repaired" || writes.iter().any(had_finished) {
            out.fail(
                format!("{} has `{code}` for {object}: {outcome}", name(restored)),
                vec![],
            );
        }
    }
}

/// A hash covers all earlier events, so an equal hash of the last bid shows that the whole history is the same.
fn check_hashes(
    index: &HistoryIndex<'_>,
    destruction: &Destruction,
    restored: &RestoredCluster,
    out: &mut CheckResult,
) {
    let last_bids = restored.last_bids.iter();
    let hashes: HashMap<_, _> = last_bids.map(|(a, seq, h)| ((a.as_str(), *seq), h)).collect();
    for op in index.ops.iter().filter(|op| op.inv.t < destruction.t) {
        if let Some(ret) = op.ok()
            && let (Some(seq), Some(seen)) = (ret.seq, &ret.h)
            && hashes.get(&(op.inv.a.as_str(), seq)).is_some_and(|h| *h != seen)
        {
            let message = format!("{} has another version {seq} of {}", name(restored), op.inv.a);
            out.fail(message, op.lines());
        }
    }
}

/// Where a fact and its cause both have a detail, such as the winner and the price, the two must agree.
fn check_causes(restored: &RestoredCluster, out: &mut CheckResult) {
    let details: HashMap<_, _> = restored.facts.iter().map(|fact| split(fact)).collect();
    for fact in &restored.facts {
        let ((kind, subject), detail) = split(fact);
        let Some((_, cause)) = CAUSES.iter().find(|(effect, _)| *effect == kind) else {
            continue;
        };
        out.judged += 1;
        let agrees = |other: &&str| detail.is_empty() || other.is_empty() || *other == detail;
        if !details.get(&(*cause, subject)).is_some_and(agrees) {
            let message = format!("{} has `{fact}` without its cause `{cause}`", name(restored));
            out.fail(message, vec![]);
        }
    }
}

/// Splits a fact into ((kind, subject), detail).
fn split(fact: &str) -> ((&str, &str), &str) {
    let mut words = fact.splitn(3, ' ');
    let mut next = || words.next().unwrap_or_default();
    ((next(), next()), next())
}

/// Only its show opens a lot, and only after the previous lot has closed.
fn check_show_lots(restored: &RestoredCluster, out: &mut CheckResult) {
    let details: BTreeMap<_, _> = restored.facts.iter().map(|fact| split(fact)).collect();
    let mut unfinished: HashMap<&str, &str> = HashMap::new();
    for ((_, lot), show) in details.iter().filter(|((kind, _), _)| *kind == "queued") {
        let has = |kind| details.contains_key(&(kind, *lot));
        if has("opened") && !has("started") {
            let message = format!("{} has opened {lot}, but {show} has not started it", name(restored));
            out.fail(message, vec![]);
        }
        if has("started")
            && !has("closed")
            && let Some(other) = unfinished.insert(show, lot)
        {
            let message = format!("{} runs both {other} and {lot} in {show}", name(restored));
            out.fail(message, vec![]);
        }
    }
}

fn check_effects(effects: &ExternalEffects, out: &mut CheckResult) {
    out.judged += (effects.charges.len() + effects.webhooks.len()) as u64;
    let mut amounts = HashSet::new();
    for amount in effects.charges.iter().filter(|amount| !amounts.insert(**amount)) {
        out.fail(format!("the lot with the total {amount} was charged twice"), vec![]);
    }
    if effects.reused_keys > 0 {
        let message = format!("{} requests reused an idempotency key", effects.reused_keys);
        out.fail(message, vec![]);
    }
    let mut events = HashMap::new();
    for (id, event) in &effects.webhooks {
        if let Some(other) = events.insert(id, event).filter(|other| *other != event) {
            out.fail(format!("the webhook id {id} names both {other} and {event}"), vec![]);
        }
    }
    if effects.charges.is_empty() || effects.webhooks.is_empty() {
        out.unknown("the run had no charge or no webhook".into());
    }
}

/// C12 limits the gaps between responses. This shows that bids are also accepted in the second half of an outage.
fn check_store_outages(index: &HistoryIndex<'_>, out: &mut CheckResult) {
    for fault in index.faults.iter().filter(|fault| fault.nem.f == "hang-backup") {
        let length = fault.nem.d["for_ms"].as_i64().unwrap_or_default() * 1_000_000;
        let (from, to) = (fault.from + length / 2, fault.from + length);
        let bids = index.ops.iter().filter(|op| op.inv.f == "bid" && op.inv.t > from);
        if !bids.filter_map(|op| op.ok()).any(|ret| ret.t < to) {
            out.fail("no bid was accepted while the backup store was down".into(), vec![]);
        }
    }
}

fn check_coverage(index: &HistoryIndex<'_>, destruction: &Destruction, writes: &[Write], out: &mut CheckResult) {
    let records = &index.disaster;
    for name in ["verify", "decrypt", "check"] {
        if records.commands.iter().all(|(command, _)| command.name != name) {
            out.unknown(format!("`{name}` was not run"));
        }
    }
    let kinds_acknowledged = |from: Nanos, to: Nanos| -> BTreeSet<&str> {
        let is_within = |write: &&Write| write.acknowledged.is_some_and(|t| from < t && t < to);
        writes.iter().filter(is_within).map(|it| kind_of(&it.fact)).collect()
    };
    let mut require = |kinds: &[&str], (from, to), when: &str| {
        let found = kinds_acknowledged(from, to);
        for kind in kinds.iter().filter(|kind| !found.contains(*kind)) {
            out.unknown(format!("no `{kind}` was acknowledged {when}"));
        }
    };
    let horizon = destruction.t - MAX_LOSS;
    require(&REQUIRED_KINDS, (Nanos::MIN, horizon), "10 s before the destruction");
    require(&["bid"], (horizon, Nanos::MAX), "just before the destruction");
    let requested = records.restores.iter().filter_map(|(it, _)| it.requested_ms);
    for point in requested.clone().map(|at_ms| destruction.time_of(at_ms)) {
        require(&REVOCATIONS, (point, horizon), "after the earlier restore point");
    }
    let earlier = requested.count();
    if earlier == 0 || earlier == records.restores.len() {
        out.unknown("the latest or the earlier restore is missing".into());
    }
}

#[cfg(test)]
mod tests;
