//! C11: within a chat epoch, all viewers see one gapless order of messages, which is FIFO per sender.
//!
//! `cseq` numbers the messages of a `chat_epoch`. A joining viewer receives the latest messages and then every new one,
//! so `cseq` is consecutive within a connection and epoch. A new leader starts a new epoch. Chat is not durable, so
//! messages may be lost between epochs. A gap after a snapshot is also allowed: it means that the viewer had fallen
//! behind. So is the gap that an edge leaves when it drops a retried message which the new leader has numbered again.

use super::CheckResult;
use crate::{
    history::{Location, Nanos, ViewerEvent},
    index::HistoryIndex,
};
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// Position of a message: (auction, epoch, cseq).
type Position<'h> = (&'h str, u64, u64);
/// The first delivery of each message.
type Messages<'h> = BTreeMap<Position<'h>, (&'h ViewerEvent, Location)>;
/// When the sending of each (auction, id) began and ended.
type Sends<'h> = HashMap<(&'h str, &'h str), (Nanos, Nanos, Location)>;

pub(super) fn check(index: &HistoryIndex<'_>) -> CheckResult {
    let mut out = CheckResult::new("C11", "chat keeps its order");
    let mut messages = Messages::new();
    let mut jumps = Vec::new();
    let mut newest: HashMap<(u64, u64, &str), (Position<'_>, bool, Location)> = HashMap::new();
    for (evt, location) in &index.events {
        if evt.ty == "snap" {
            // After a snapshot the sequence may skip ahead, but never go back.
            if let Some((_, gap_allowed, _)) = newest.get_mut(&(evt.p, evt.sub, evt.a.as_str())) {
                *gap_allowed = true;
            }
        }
        if evt.ty != "chat" {
            continue;
        }
        out.judged += 1;
        let position: Position<'_> = (&evt.a, evt.chat_epoch.unwrap_or(0), evt.cseq.unwrap_or(0));
        let (first, at) = *messages.entry(position).or_insert((*evt, *location));
        if (&first.idem, &first.bidder) != (&evt.idem, &evt.bidder) {
            out.fail(
                format!(
                    "{}: two viewers received different messages at {}.{}",
                    evt.a, position.1, position.2
                ),
                vec![at, *location],
            );
        }
        // Within one connection and epoch, `cseq` increases.
        if let Some((before, gap_allowed, at)) = newest.insert((evt.p, evt.sub, &evt.a), (position, false, *location))
            && before.1 == position.1
            && (position.2 <= before.2 || (position.2 > before.2 + 1 && !gap_allowed))
        {
            jumps.push((evt.p, before, position, vec![at, *location]));
        }
    }
    let sent = sends(index);
    let mut excused = BTreeSet::new();
    for (viewer, before, after, locations) in jumps {
        if after <= before || !skips_only_repeats(&messages, &sent, &mut excused, before, after) {
            let why = format!(
                "{}: viewer {viewer} received message {} after {}",
                after.0, after.2, before.2
            );
            out.fail(why, locations);
        }
    }
    check_fifo(&sent, &messages, &mut out);
    out
}

fn sends<'h>(index: &HistoryIndex<'h>) -> Sends<'h> {
    let mut sent = Sends::new();
    for op in index.ops.iter().filter(|op| op.inv.f == "chat") {
        let Some(idem) = op.inv.idem.as_deref() else { continue };
        // A message with an unknown outcome is still in flight, so it is concurrent with every later one.
        let done = op.ok().or(op.fail()).map_or(Nanos::MAX, |ret| ret.t);
        sent.entry((&op.inv.a, idem)).or_insert((op.inv.t, done, op.inv_at));
    }
    sent
}

/// Whether the messages between two positions of one epoch repeat messages of earlier epochs. One that no viewer has
/// received must be explained by an earlier message that was still being sent when the epoch began. Each such message
/// explains one position of an epoch, so `excused` collects the positions of all gaps.
fn skips_only_repeats<'h>(
    messages: &Messages<'h>,
    sent: &Sends<'h>,
    excused: &mut BTreeSet<Position<'h>>,
    before: Position<'h>,
    after: Position<'h>,
) -> bool {
    let (auction, epoch, _) = after;
    let in_range = |from, to| messages.range(from..to).map(|(_, (evt, _))| *evt);
    let earlier = || in_range((auction, 0, 0), (auction, epoch, 0));
    let is_repeat = |evt: &&ViewerEvent| earlier().any(|old| (&old.idem, &old.bidder) == (&evt.idem, &evt.bidder));
    let whole_epoch = || in_range((auction, epoch, 0), (auction, epoch, u64::MAX));
    let skipped: Vec<_> = in_range((auction, epoch, before.2 + 1), after).collect();

    let began = in_range((auction, epoch, 0), after).map(|evt| evt.t).min();
    let unrepeated = earlier().filter(|old| whole_epoch().all(|evt| evt.idem != old.idem));
    let unrepeated: BTreeSet<_> = unrepeated.filter_map(|old| old.idem.as_deref()).collect();
    let sends = unrepeated.into_iter().filter_map(|id| sent.get(&(auction, id)));
    let in_flight = sends.filter(|(_, done, _)| Some(*done) > began).count();

    let gap = (before.2 + 1..after.2).map(|cseq| (auction, epoch, cseq));
    let unreceived = gap.filter(|position| !messages.contains_key(position));
    excused.extend(unreceived.take(in_flight + 1));
    let excused_in_epoch = excused.range((auction, epoch, 0)..(auction, epoch, u64::MAX)).count();
    skipped.iter().all(is_repeat) && excused_in_epoch <= in_flight
}

/// Checks per sender and epoch that messages which were not sent concurrently appear in sending order.
fn check_fifo(sent: &Sends<'_>, messages: &Messages<'_>, out: &mut CheckResult) {
    let mut newest: HashMap<(&str, u64, &str), (Nanos, Location)> = HashMap::new();
    for ((a, epoch, _), (evt, location)) in messages {
        let (Some(idem), Some(from)) = (evt.idem.as_deref(), evt.bidder.as_deref()) else {
            continue;
        };
        let Some((called, done, _)) = sent.get(&(*a, idem)) else {
            continue;
        };
        if let Some((before, at)) = newest.insert((*a, *epoch, from), (*called, *location))
            && *done < before
        {
            out.fail(
                format!("{a}: {from} sent {idem} before the message that precedes it"),
                vec![at, *location],
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        check::Status,
        history::{History, Record},
    };

    /// Checks what one connection received: `Some((epoch, cseq))` is a message and `None` is a snapshot.
    fn failed(seen: &[Option<(u64, u64)>]) -> bool {
        let evt = |(t, seen): (usize, &Option<(u64, u64)>)| {
            let ty = if seen.is_some() { "chat" } else { "snap" };
            let (chat_epoch, cseq) = (seen.map(|s| s.0), seen.map(|s| s.1));
            let (t, a, ty) = (t as Nanos, "x".into(), ty.into());
            Record::ViewerEvent(ViewerEvent {
                t,
                a,
                ty,
                chat_epoch,
                cseq,
                ..ViewerEvent::default()
            })
        };
        let records: Vec<_> = seen.iter().enumerate().map(evt).collect();
        check(&HistoryIndex::of(&History::of(&records))).status() == Status::Fail
    }

    #[test]
    fn messages_are_consecutive_except_after_a_snapshot_or_new_epoch() {
        for (what, seen, fails) in [
            ("any starting point", &[Some((1, 7)), Some((1, 8))][..], false),
            ("a gap", &[Some((1, 7)), Some((1, 9))], true),
            ("a duplicate", &[Some((1, 7)), Some((1, 7))], true),
            ("out of order", &[Some((1, 7)), Some((1, 6))], true),
            ("a new epoch", &[Some((1, 7)), Some((2, 1))], false),
            (
                "a gap in the new epoch",
                &[Some((1, 7)), Some((2, 1)), Some((2, 3))],
                true,
            ),
            ("a gap after a snapshot", &[Some((1, 7)), None, Some((1, 20))], false),
            (
                "a second gap after a snapshot",
                &[Some((1, 7)), None, Some((1, 20)), Some((1, 22))],
                true,
            ),
            (
                "out of order after a snapshot",
                &[Some((1, 7)), None, Some((1, 6))],
                true,
            ),
        ] {
            assert_eq!(failed(seen), fails, "{what}");
        }
    }

    fn message(t: u64, viewer: u64, epoch: u64, cseq: u64, id: &str) -> serde_json::Value {
        serde_json::json!({
            "k": "evt", "t": t, "p": viewer, "a": "x", "ty": "chat", "bidder": "b",
            "chat_epoch": epoch, "cseq": cseq, "idem": id,
        })
    }

    /// Viewer 1 receives `m1` in epoch 1, and then skips message 2 of epoch 2, which viewer 2 may receive.
    #[test]
    fn only_the_repeat_of_an_earlier_epochs_message_may_be_skipped() {
        for (skipped, confirmed_at, is_reported) in [
            (Some("m1"), 3, false),
            (Some("other"), 9, true),
            (None, 9, false),
            (None, 3, true),
        ] {
            let mut records = vec![
                serde_json::json!({"k": "inv", "t": 1, "p": 3, "op": 1, "f": "chat", "a": "x", "idem": "m1"}),
                serde_json::json!({"k": "ret", "t": confirmed_at, "p": 3, "op": 1, "st": "ok"}),
                message(2, 1, 1, 7, "m1"),
                message(4, 1, 2, 1, "m2"),
                message(5, 1, 2, 3, "m3"),
            ];
            records.extend(skipped.map(|id| message(6, 2, 2, 2, id)));
            let history = History::of(&serde_json::from_value::<Vec<_>>(records.into()).unwrap());
            let findings = check(&HistoryIndex::of(&history)).findings;
            assert_eq!(!findings.is_empty(), is_reported, "{skipped:?}, {confirmed_at}");
        }
    }

    #[test]
    fn a_message_in_flight_explains_only_one_gap_of_an_epoch() {
        for (what, later, is_reported) in [
            (
                "the same gap",
                [message(6, 2, 2, 1, "m2"), message(7, 2, 2, 3, "m3")],
                false,
            ),
            (
                "a second gap",
                [message(6, 1, 2, 4, "m4"), message(7, 1, 2, 6, "m5")],
                true,
            ),
            (
                "its repeat",
                [message(6, 2, 2, 3, "m3"), message(7, 2, 2, 4, "m1")],
                true,
            ),
        ] {
            let mut records = vec![
                serde_json::json!({"k": "inv", "t": 1, "p": 3, "op": 1, "f": "chat", "a": "x", "idem": "m1"}),
                message(2, 1, 1, 7, "m1"),
                message(4, 1, 2, 1, "m2"),
                message(5, 1, 2, 3, "m3"),
            ];
            records.extend(later);
            let history = History::of(&serde_json::from_value::<Vec<_>>(records.into()).unwrap());
            let findings = check(&HistoryIndex::of(&history)).findings;
            assert_eq!(!findings.is_empty(), is_reported, "{what}");
        }
    }

    #[test]
    fn a_message_that_was_received_in_two_epochs_still_explains_only_one_gap() {
        let records = serde_json::json!([
            {"k": "inv", "t": 1, "p": 3, "op": 1, "f": "chat", "a": "x", "idem": "m1"},
            message(2, 1, 1, 7, "m1"),
            message(3, 2, 2, 1, "m1"),
            message(4, 1, 3, 1, "m2"),
            message(5, 1, 3, 3, "m3"),
            message(6, 1, 3, 5, "m4"),
        ]);
        let history = History::of(&serde_json::from_value::<Vec<_>>(records).unwrap());
        assert_eq!(check(&HistoryIndex::of(&history)).findings.len(), 1);
    }

    #[test]
    fn only_a_message_with_an_unknown_outcome_may_be_overtaken() {
        for (st, is_reported) in [("ok", true), ("unk", false)] {
            let records = serde_json::json!([
                {"k": "inv", "t": 1, "p": 1, "op": 1, "f": "chat", "a": "x", "idem": "m1"},
                {"k": "ret", "t": 2, "p": 1, "op": 1, "st": st},
                {"k": "inv", "t": 3, "p": 2, "op": 2, "f": "chat", "a": "x", "idem": "m2"},
                {"k": "evt", "t": 4, "a": "x", "ty": "chat", "bidder": "b", "chat_epoch": 1, "cseq": 1, "idem": "m2"},
                {"k": "evt", "t": 5, "a": "x", "ty": "chat", "bidder": "b", "chat_epoch": 1, "cseq": 2, "idem": "m1"},
            ]);
            let history = History::of(&serde_json::from_value::<Vec<_>>(records).unwrap());
            let findings = check(&HistoryIndex::of(&history)).findings;
            assert_eq!(!findings.is_empty(), is_reported, "{st}");
        }
    }
}
