//! Derives shard clock readings from bid timestamps for C8 and C9, and validates the `behind` records used to do so.
//!
//! A timestamp is the clock's reading when the command arrived, with one exception. During the grace period of a leader
//! epoch the clock stays at `base`. An auction that had a backlog when the previous epoch ended has a watermark below
//! `base`. Its bids are timestamped from that watermark on, so that bids which arrived in time are not lost. Taken as
//! readings, those timestamps would look like a clock that lagged and then jumped. `behind` records identify them:
//!
//! ```text
//!   previous epoch           | new epoch, base 1000; a has watermark 750 at version 7
//!   a: ... v7 timestamp 700  | a: v8 timestamp 750, v9 timestamp 760    | v10 timestamp 1004
//!      reading: 700          |    reading: 1000, 1000 (grace period)    |     reading: 1004
//! ```
//!
//! The reading is therefore exactly the larger of the timestamp and the `base` of the auction's latest backlog before
//! that version. Without such a backlog it is the timestamp.
//!
//! Because these records excuse anomalies, they are checked too. A wrong `base` shifts the readings, which C9 reports
//! as a jump. The other conditions are checked here:
//!
//! - All replicas report the same values for an epoch.
//! - A base is above the watermark, and never decreases from epoch to epoch.
//! - Earlier timestamps of the auction are at most the watermark, and later ones at least the watermark.
//! - A command for the auction was in flight, since nothing else causes a backlog.

use super::CheckResult;
use crate::{
    history::{Backlog, Location, Nanos},
    index::{Auction, HistoryIndex},
};
use std::collections::{BTreeMap, HashMap};

/// The shard clock's reading for one acknowledged bid, taken between `inv` and `ret`.
pub(super) struct ClockReading {
    pub(super) read: u64,
    pub(super) inv: Nanos,
    pub(super) ret: Nanos,
    pub(super) lines: Vec<Location>,
}

/// The shard times at which an auction opened on a shard that had no other open, in order. A shard's clock stops while
/// it has no timer, so readings on different sides of such a time say nothing about lost time.
pub(super) fn idle_ends(index: &HistoryIndex<'_>, shard: u32) -> Vec<u64> {
    let span = |auction: &Auction<'_>| {
        let close = auction.closed.and_then(|seq| auction.version(seq));
        Some((auction.version(1)?.0.ct, close.map_or(u64::MAX, |(log, _)| log.ct)))
    };
    let on_shard = index.auctions.values().filter(|auction| auction.shard == shard);
    let mut spans: Vec<(u64, u64)> = on_shard.filter_map(span).collect();
    spans.sort_unstable();
    let (mut ends, mut busy_until) = (Vec::new(), 0);
    for (open, close) in spans {
        ends.extend((open >= busy_until).then_some(open));
        busy_until = busy_until.max(close);
    }
    ends
}

/// The backlog records of each auction, in epoch order.
pub(super) struct Backlogs<'b> {
    by_auction: HashMap<&'b str, Vec<(&'b Backlog, Location)>>,
}

impl<'b> Backlogs<'b> {
    pub(super) fn of(index: &HistoryIndex<'b>) -> Backlogs<'b> {
        let mut by_auction: HashMap<&str, Vec<(&Backlog, Location)>> = HashMap::new();
        for (record, location) in &index.backlogs {
            by_auction.entry(&record.a).or_default().push((*record, *location));
        }
        Backlogs { by_auction }
    }

    /// The auction's latest backlog before version `seq`.
    fn latest_backlog(&self, a: &str, seq: u64) -> Option<(&'b Backlog, Location)> {
        let records = self.by_auction.get(a)?;
        records.iter().rfind(|(backlog, _)| backlog.seq < seq).copied()
    }

    /// The clock reading for a version with timestamp `ct`, and the backlog's history line if the two differ.
    pub(super) fn read(&self, a: &str, seq: u64, ct: u64) -> (u64, Option<Location>) {
        match self.latest_backlog(a, seq).filter(|(backlog, _)| backlog.base > ct) {
            Some((backlog, location)) => (backlog.base, Some(location)),
            None => (ct, None),
        }
    }

    /// A reading for each accepted bid, per shard, in clock order. Its interval runs from the first attempt to the
    /// first acknowledgement, because a duplicate returns the original timestamp.
    pub(super) fn readings(&self, index: &HistoryIndex) -> BTreeMap<u32, Vec<ClockReading>> {
        let mut shards: BTreeMap<u32, Vec<ClockReading>> = BTreeMap::new();
        for ((a, ..), attempts) in &index.bids {
            let Some(auction) = index.auctions.get(a) else { continue };
            let attempts: Vec<_> = attempts.iter().map(|i| &index.ops[*i]).collect();
            let first_ack = attempts
                .iter()
                .filter_map(|op| Some((op.ok()?, op)))
                .min_by_key(|(ret, _)| ret.t);
            let (Some((ret, op)), Some(inv)) = (first_ack, attempts.iter().map(|op| op.inv.t).min()) else {
                continue;
            };
            let Some(ct) = ret.ct else { continue };
            // Without a version no backlog matches, and the timestamp is the reading.
            let (read, line) = self.read(a, ret.seq.unwrap_or(0), ct);
            shards.entry(auction.shard).or_default().push(ClockReading {
                read,
                inv,
                ret: ret.t,
                lines: op.lines().into_iter().chain(line).collect(),
            });
        }
        let sort = |readings: &mut Vec<ClockReading>| readings.sort_by_key(|r| (r.read, r.ret));
        shards.values_mut().for_each(sort);
        shards
    }
}

/// Validates the history's backlog records.
pub(super) fn check_backlogs(index: &HistoryIndex, out: &mut CheckResult) {
    let mut first: BTreeMap<(u32, u64, u32, &str), (&Backlog, Location)> = BTreeMap::new();
    let mut bases: BTreeMap<u32, (&Backlog, Location)> = BTreeMap::new();
    for (backlog, location) in &index.backlogs {
        let epoch = format!(
            "shard {}, leader epoch {}.{}",
            backlog.shard, backlog.term, backlog.turn
        );
        let key = (backlog.shard, backlog.term, backlog.turn, backlog.a.as_str());
        let (other, at) = *first.entry(key).or_insert((backlog, *location));
        if (other.base, other.ct, other.seq) != (backlog.base, backlog.ct, backlog.seq) {
            out.fail(
                format!("{epoch}: replicas disagree on the backlog of {}", backlog.a),
                vec![at, *location],
            );
        }
        if let Some((before, at)) = bases.insert(backlog.shard, (backlog, *location))
            && before.base > backlog.base
        {
            out.fail(
                format!(
                    "{epoch}: base {} is below the previous base {}",
                    backlog.base, before.base
                ),
                vec![at, *location],
            );
        }
    }
    out.figure("behind", first.len() as f64);
    let backlogs = Backlogs::of(index);
    let lags = first
        .values()
        .map(|(backlog, _)| backlog.base.saturating_sub(backlog.ct));
    out.figure("behind_ms_max", lags.max().unwrap_or(0) as f64);
    for (backlog, location) in first.values() {
        let Some(auction) = index.auctions.get(backlog.a.as_str()) else {
            continue;
        };
        check_watermark(backlog, *location, auction, out);
        if !had_queued_command(index, &backlogs, backlog) {
            let what = format!("{} had a backlog, but no command was in flight", backlog.a);
            out.fail(what, vec![*location]);
        }
    }
    for auction in index.auctions.values() {
        for (log, at) in auction.versions.iter().filter(|(log, _)| log.ty == "bid") {
            if let Some((backlog, location)) = backlogs.latest_backlog(&log.a, log.seq)
                && log.ct < backlog.ct
            {
                let what = format!("{}: timestamp {} is below the watermark {}", log.a, log.ct, backlog.ct);
                out.fail(what, vec![location, *at]);
            }
        }
    }
}

/// Checks that the watermark is below the base, and not below the auction's previous timestamp.
fn check_watermark(backlog: &Backlog, location: Location, auction: &Auction, out: &mut CheckResult) {
    if backlog.ct >= backlog.base {
        let what = format!(
            "{} has watermark {}, at or above the base {}",
            backlog.a, backlog.ct, backlog.base
        );
        out.fail(what, vec![location]);
    }
    if let Some((log, at)) = auction.version(backlog.seq)
        && log.ct > backlog.ct
    {
        let what = format!(
            "{} has watermark {}, below its previous timestamp {}",
            backlog.a, backlog.ct, log.ct
        );
        out.fail(what, vec![*at, location]);
    }
}

/// Whether a command can have been queued: invoked by then, and not yet evaluated at that version.
///
/// Two cases need no such command. An epoch that ends during its grace period passes its backlog on. In runs with
/// video, the origin sends commands of its own, which the history omits.
fn had_queued_command(index: &HistoryIndex, backlogs: &Backlogs, backlog: &Backlog) -> bool {
    let earlier = |(other, _): &(&Backlog, Location)| {
        (other.term, other.turn) < (backlog.term, backlog.turn) && other.base == backlog.base
    };
    let inherited = backlogs
        .by_auction
        .get(backlog.a.as_str())
        .is_some_and(|records| records.iter().any(earlier));
    if inherited || index.meta().video_viewers.is_some() {
        return true;
    }
    index.ops.iter().any(|op| {
        let is_command = op.inv.a == backlog.a && !matches!(op.inv.f.as_str(), "read" | "chat");
        let evaluated = op.ret.filter(|(ret, _)| ret.st != "unk").and_then(|(ret, _)| {
            let seq = ret.seq?;
            Some(if ret.st == "ok" {
                seq <= backlog.seq
            } else {
                seq < backlog.seq
            })
        });
        is_command && op.inv.t <= backlog.t && evaluated != Some(true)
    })
}

#[cfg(test)]
mod tests;
