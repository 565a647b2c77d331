//! The part of a history that survives a disaster.
//!
//! A restore rolls the cluster back to its restore point, and C22 checks that rollback. The checkers that compare
//! responses with the final state must not count it as a loss. To them, the cluster was down from the restore point on.
//!
//! A `nem` of type `destroy` lasts until the first restore has been read. Except for C1, C12, C13, C19 and C22, the
//! checkers let it begin 100 ms before the restore point. They ignore the `ret`, `evt`, `held`, `behind` and `act`
//! records and the opening `sub` records from then until the first `restore` record. Their final logs and books are
//! those of the restored cluster.

use crate::{
    history::{History, Located, Nanos, RESTORE_TOLERANCE, Record},
    index::HistoryIndex,
};

/// `history` without what its clients received between the restore point and the start of the new cluster. Returns
/// `None` if nothing was restored.
pub(in crate::check) fn surviving(history: &History, index: &HistoryIndex<'_>) -> Option<History> {
    let (destruction, _) = index.disaster.destruction?;
    let mut restores = index.disaster.restores.iter();
    let (restored, restored_at) = restores.find(|(restored, _)| restored.requested_ms.is_none())?;
    let point = destruction.time_of(restored.at_ms) - RESTORE_TOLERANCE;
    let (mut surviving, mut is_past_point) = (History::default(), false);
    for Located { location, record } in &history.records {
        // A record without a time is written as soon as its response arrives, so its position dates it.
        let t = time_of(record);
        is_past_point |= t.is_some_and(|t| t >= point);
        let is_rolled_back = location < restored_at && t.map_or(is_past_point, |t| t >= point);
        let mut record = record.clone();
        match &mut record {
            Record::FaultEvent(nem) if nem.f == "destroy" && nem.ev == "start" => nem.t = point,
            Record::Subscription(sub) if is_rolled_back && sub.ev == "open" => continue,
            Record::Completion(_)
            | Record::ViewerEvent(_)
            | Record::ClockStall(_)
            | Record::Backlog(_)
            | Record::OrderAction(_)
                if is_rolled_back =>
            {
                continue;
            }
            _ => {}
        }
        let location = *location;
        surviving.records.push(Located { location, record });
    }
    Some(surviving)
}

fn time_of(record: &Record) -> Option<Nanos> {
    match record {
        Record::Invocation(inv) => Some(inv.t),
        Record::Completion(ret) => Some(ret.t),
        Record::ViewerEvent(evt) => Some(evt.t),
        Record::Subscription(sub) => Some(sub.t),
        Record::AcknowledgedWrite(write) => Some(write.until),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use crate::{check::check, history::History};
    use serde_json::json;

    #[test]
    fn only_a_bid_between_the_restore_point_and_the_restore_may_be_lost() {
        const S: i64 = 1_000_000_000;
        for (acknowledged_s, is_lost) in [(7, true), (9, false), (21, true)] {
            let t = acknowledged_s * S;
            let bid = [
                json!({"k": "inv", "t": t, "op": 1, "f": "bid", "a": "x"}),
                json!({"k": "ret", "t": t, "op": 1, "st": "ok"}),
            ];
            let mut records = vec![
                json!({"k": "destroy", "t": 10 * S, "wall_ms": 10_000}),
                json!({"k": "restore", "at_ms": 8_000}),
                json!({"k": "log", "a": "x", "seq": 1, "ty": "open"}),
            ];
            let position = if acknowledged_s < 10 { 0 } else { 2 };
            records.splice(position..position, bid);
            let history = History::of(&serde_json::from_value::<Vec<_>>(records.into()).unwrap());
            assert_eq!(check(&history).failed().contains(&"C3"), is_lost, "{acknowledged_s} s");
        }
    }
}
