//! The video part of C12 (G10): how long a viewer's video froze, and how long a seller took to publish again.
//!
//! A freeze lasts from one frame to the next with a higher number, so frames replayed on a join do not end it. The last
//! one lasts until the broadcast ends. How much of a freeze counts against the limit depends on the fault:
//!
//! ```text
//!   a relay dies                  all of it
//!   the origin dies or is paused  the part before the fault, and after the seller republished or the node returned
//!   all nodes die                 the part before the fault, and after all are back and the seller republished
//! ```
//!
//! Republishing has its own limit. It runs from the origin's death (or the last node's return, if all died) to the
//! response of the new origin. The seller's operations (`f` = admin, `arg` = publish or unpublish) identify the origin.

use super::super::{CheckResult, ms};
use crate::{
    history::{Location, Nanos},
    index::{Fault, HistoryIndex},
};
use std::collections::{BTreeMap, BTreeSet};

/// An interval without a new frame.
struct Freeze {
    from: Nanos,
    to: Nanos,
    lines: Vec<Location>,
}

pub(super) fn check(index: &HistoryIndex<'_>, out: &mut CheckResult) {
    let meta = index.meta();
    let viewers: BTreeSet<_> = index.frames.iter().map(|(frame, _)| frame.p).collect();
    if meta.frozen_max_ms.is_some() {
        out.judged += index.frames.len() as u64;
    }
    if let Some(n) = meta.video_viewers.filter(|n| viewers.len() as u64 != *n) {
        let seen = viewers.len();
        out.fail(format!("only {seen} of {n} video viewers received a frame"), vec![]);
    }
    if viewers.is_empty() {
        return;
    }
    let broadcasts = broadcasts(index);
    let (mut raw, mut counted): (f64, f64) = (0.0, 0.0);
    for (a, freeze) in freezes(index, &broadcasts) {
        let length = freeze.to - freeze.from;
        let counted_nanos = broadcasts
            .get(a)
            .map_or(length, |broadcast| broadcast.counted_length(index, &freeze));
        (raw, counted) = (raw.max(ms(length)), counted.max(ms(counted_nanos)));
        if let Some(limit) = meta.frozen_max_ms.filter(|limit| ms(counted_nanos) > *limit as f64) {
            let what = format!(
                "{a}: video froze for {:.0} ms, of which {:.0} ms count",
                ms(length),
                ms(counted_nanos)
            );
            out.fail(format!("{what}; the limit is {limit} ms"), freeze.lines);
        }
    }
    let mut republish_ms: f64 = 0.0;
    for (a, broadcast) in &broadcasts {
        republish_ms = republish_ms.max(broadcast.check_republish(index, a, meta.republish_max_ms, out));
    }
    out.figure("video_viewers", viewers.len() as f64);
    out.figure("frozen_ms_max", raw);
    out.figure("frozen_counted_ms_max", counted);
    out.figure("republish_ms_max", republish_ms);
}

/// The freezes of all viewers.
fn freezes<'h>(index: &HistoryIndex<'h>, broadcasts: &BTreeMap<&'h str, Broadcast>) -> Vec<(&'h str, Freeze)> {
    let mut frames = index.frames.clone();
    frames.sort_by_key(|(frame, location)| (frame.t, *location));
    let mut newest: BTreeMap<(u64, &str), (u64, Nanos, Location)> = BTreeMap::new();
    let mut all = Vec::new();
    for (frame, location) in frames {
        let before = newest
            .entry((frame.p, &frame.a))
            .or_insert((frame.n, frame.t, location));
        if frame.n > before.0 {
            let (from, to, lines) = (before.1, frame.t, vec![before.2, location]);
            all.push((frame.a.as_str(), Freeze { from, to, lines }));
            *before = (frame.n, frame.t, location);
        }
    }
    // Video that never resumes is frozen until the broadcast ends.
    for ((_, a), (_, from, location)) in newest {
        let to = broadcasts.get(a).map_or(from, |broadcast| broadcast.until);
        if to > from {
            let lines = vec![location];
            all.push((a, Freeze { from, to, lines }));
        }
    }
    all
}

/// One auction's broadcast, reconstructed from the seller's operations.
struct Broadcast {
    /// Each successful publish: (time, node, history line).
    publishes: Vec<(Nanos, u64, Location)>,
    /// When the seller stopped, or else the end of the history.
    until: Nanos,
}

fn broadcasts<'h>(index: &HistoryIndex<'h>) -> BTreeMap<&'h str, Broadcast> {
    let mut broadcasts: BTreeMap<&str, Broadcast> = BTreeMap::new();
    for op in index.ops.iter().filter(|op| op.inv.f == "admin") {
        let broadcast = || Broadcast {
            publishes: Vec::new(),
            until: index.last,
        };
        match (op.inv.arg.as_deref(), op.ret) {
            (Some("publish"), Some((ret, location))) if ret.st == "ok" => {
                let broadcast = broadcasts.entry(&op.inv.a).or_insert_with(broadcast);
                broadcast
                    .publishes
                    .push((ret.t, ret.node.or(op.inv.node).unwrap_or(0), location));
            }
            (Some("unpublish"), _) => broadcasts.entry(&op.inv.a).or_insert_with(broadcast).until = op.inv.t,
            _ => {}
        }
    }
    broadcasts
        .values_mut()
        .for_each(|broadcast| broadcast.publishes.sort_unstable());
    broadcasts
}

impl Broadcast {
    /// The origin node at time `t`.
    fn origin(&self, t: Nanos) -> Option<u64> {
        let n = self.publishes.partition_point(|(at, ..)| *at <= t);
        n.checked_sub(1).map(|i| self.publishes[i].1)
    }

    /// The first successful publish after `fault` began.
    fn republish(&self, fault: &Fault<'_>) -> Option<&(Nanos, u64, Location)> {
        self.publishes
            .get(self.publishes.partition_point(|(t, ..)| *t <= fault.from))
    }

    fn hits_origin(&self, fault: &Fault<'_>) -> bool {
        self.origin(fault.from)
            .is_some_and(|node| fault.nem.tgt.contains(&node))
    }

    /// The length of a freeze, less the time in which a fault left no stream to deliver.
    fn counted_length(&self, index: &HistoryIndex<'_>, freeze: &Freeze) -> Nanos {
        let mut counted_nanos = 0;
        let mut at = freeze.from;
        // Faults are sorted by start.
        for fault in index.faults.iter().filter(|f| f.from < freeze.to && freeze.from < f.to) {
            if !self.hits_origin(fault) && !hits_all_nodes(index, fault) {
                continue;
            }
            let republish = self.republish(fault).map(|(t, ..)| *t);
            let resumed = if hits_all_nodes(index, fault) {
                fault.to.max(republish.unwrap_or(fault.to))
            } else {
                republish.map_or(fault.to, |republish| republish.min(fault.to))
            };
            counted_nanos += (fault.from - at).max(0);
            at = at.max(resumed);
        }
        counted_nanos + (freeze.to - at).max(0)
    }

    /// Checks the time to republish after each death of the origin, and returns the longest in milliseconds.
    fn check_republish(&self, index: &HistoryIndex<'_>, a: &str, limit: Option<u64>, out: &mut CheckResult) -> f64 {
        let mut worst: f64 = 0.0;
        let dead = |fault: &&Fault<'_>| fault.nem.f.starts_with("kill") && self.hits_origin(fault);
        for fault in index.faults.iter().filter(dead) {
            let from = if hits_all_nodes(index, fault) {
                fault.to
            } else {
                fault.from
            };
            let republish = self.republish(fault);
            let delay_ms = ms((republish.map_or(self.until, |(t, ..)| *t) - from).max(0));
            worst = worst.max(delay_ms);
            if limit.is_some_and(|limit| delay_ms > limit as f64) {
                out.fail(
                    format!("{a}: the seller took {delay_ms:.0} ms to republish after its origin died"),
                    republish.map(|(.., location)| *location).into_iter().collect(),
                );
            }
        }
        worst
    }
}

fn hits_all_nodes(index: &HistoryIndex<'_>, fault: &Fault<'_>) -> bool {
    index.meta().nodes.iter().all(|node| fault.nem.tgt.contains(node))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        check::Status,
        history::{Completion, FaultEvent, History, Invocation, Meta, Record, VideoFrame},
    };

    const MS: Nanos = 1_000_000;

    /// Checks a 20 s broadcast with a frame every 50 ms, except during `frozen`. The seller publishes to node 1 at time
    /// 0, and again at each (time, node) of `republish`. Times are in ms. The limits are 2 s per freeze and 3 s to
    /// republish.
    fn status_of(frozen: (i64, i64), fault: Option<(&str, &[u64], i64, i64)>, republish: &[(i64, u64)]) -> Status {
        let meta = Meta {
            nodes: vec![1, 2, 3],
            frozen_max_ms: Some(2_000),
            republish_max_ms: Some(3_000),
            video_viewers: Some(1),
            ..Meta::default()
        };
        let mut records = vec![Record::Meta(meta)];
        let op = |op, t, arg: &str, node| {
            let inv = Invocation {
                t: t * MS,
                p: 5,
                op,
                f: "admin".into(),
                a: "x".into(),
                arg: Some(arg.into()),
                node,
                ..Invocation::default()
            };
            let ret = Completion {
                t: t * MS,
                p: 5,
                op,
                st: "ok".into(),
                ..Completion::default()
            };
            [Record::Invocation(inv), Record::Completion(ret)]
        };
        let publishes = std::iter::once(&(0, 1)).chain(republish).enumerate();
        publishes.for_each(|(n, (t, node))| records.extend(op(n as u64, *t, "publish", Some(*node))));
        records.extend(op(90, 20_000, "unpublish", None));
        if let Some((f, tgt, from, to)) = fault {
            for (ev, t) in [("start", from), ("stop", to)] {
                records.push(Record::FaultEvent(FaultEvent {
                    t: t * MS,
                    id: 1,
                    ev: ev.into(),
                    f: f.into(),
                    tgt: tgt.into(),
                    eff: "installed".into(),
                    ..FaultEvent::default()
                }));
            }
        }
        let shown = (0..400u64).filter(|n| !(frozen.0..frozen.1).contains(&(*n as i64 * 50)));
        records.extend(shown.map(|n| {
            let (t, a) = (n as Nanos * 50 * MS, "x".into());
            Record::VideoFrame(VideoFrame {
                t,
                p: 9,
                a,
                n,
                ..VideoFrame::default()
            })
        }));
        let mut out = CheckResult::new("C12", "test");
        check(&HistoryIndex::of(&History::of(&records)), &mut out);
        out.status()
    }

    #[test]
    #[rustfmt::skip]
    fn freezes_count_except_while_the_origin_is_down() {
        use Status::{Fail, Pass};
        let (relay, origin, all): (&[u64], &[u64], &[u64]) = (&[3], &[1], &[1, 2, 3]);
        let kill = |tgt| Some(("kill-relay", tgt, 5_000, 9_000));
        for (what, frozen, fault, republish, status) in [
            ("no freeze", (0, 0), None, &[][..], Pass),
            ("2 s without a fault", (5_000, 6_950), None, &[], Pass),
            ("more than 2 s without a fault", (5_000, 7_000), None, &[], Fail),
            ("a relay dies: 2 s", (5_000, 6_950), kill(relay), &[], Pass),
            ("a relay dies: more", (5_000, 7_000), kill(relay), &[], Fail),
            ("the origin dies: 2 s from the seller's return", (5_000, 9_600), kill(origin), &[(7_700, 2)], Pass),
            ("the origin dies: more", (5_000, 9_700), kill(origin), &[(7_600, 2)], Fail),
            ("the origin dies: an earlier freeze counts", (3_900, 8_600), kill(origin), &[(7_600, 2)], Fail),
            ("the origin dies: the seller takes too long", (5_000, 8_200), kill(origin), &[(8_100, 2)], Fail),
            ("the origin dies: the seller never republishes", (5_000, 20_000), kill(origin), &[], Fail),
            ("the origin is paused", (5_000, 7_500), Some(("pause-leader", origin, 5_000, 6_200)), &[], Pass),
            ("the origin is paused: more", (5_000, 8_300), Some(("pause-leader", origin, 5_000, 6_200)), &[], Fail),
            ("all die: from the return of the last", (5_000, 12_000), kill(all), &[(10_500, 2)], Pass),
            ("all die: the seller takes too long", (5_000, 12_500), kill(all), &[(12_100, 2)], Fail),
            ("video never resumes", (15_000, 20_000), None, &[], Fail),
            ("no frame at all", (0, 20_000), None, &[], Fail),
        ] {
            assert_eq!(status_of(frozen, fault, republish), status, "{what}");
        }
    }
}
