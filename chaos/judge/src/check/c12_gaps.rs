//! C12, availability: the longest time without a definite answer while someone waited, and (in `video`) the longest that
//! a viewer's picture stood still.
//!
//! Source: G9, G10 (`docs/guarantees.md`). A figure always; a promise where the run's meta names a limit
//! (`rto_max_ms`, `frozen_max_ms`), because what is allowed depends on the faults of the plan.

mod video;

use super::Outcome;
use crate::{
    history::{Nanos, Place},
    index::Book,
};
use std::collections::HashMap;

pub(super) fn check(book: &Book<'_>) -> Outcome {
    let mut out = Outcome::new("C12", "nobody waits too long");
    let meta = book.meta();
    let (silent, at) = silence(book, &mut out);
    out.figure("leaderless_ms_max", super::ms(silent));
    if let Some(limit) = meta.rto_max_ms.filter(|limit| super::ms(silent) > *limit as f64) {
        out.fail(
            format!(
                "no definite answer for {:.0} ms, {limit} are allowed",
                super::ms(silent)
            ),
            at,
        );
    }
    video::check(book, &mut out);
    out
}

/// Whoever gave up and asks again within this still waits.
const AGAIN: Nanos = 1_000_000_000;
/// Where so many have asked in vain, it isn't one caller's bad luck.
const MANY: u32 = 3;

/// A time in which operations were open and none was answered.
struct Wait {
    since: Nanos,
    at: Place,
    /// Operations in it.
    asked: u32,
    /// When the newest of them was given up.
    upto: (Nanos, Place),
}

/// The longest span, over all auctions, in which an operation was open all the time and none was answered. Bids are looked at by themselves,
/// too: a price that can be read is no comfort to whoever can't bid.
fn silence(book: &Book<'_>, out: &mut Outcome) -> (Nanos, Vec<Place>) {
    let mut points: HashMap<(&str, bool), Vec<(Nanos, bool, bool, Place)>> = HashMap::new();
    for (op, only_bids) in book.ops.iter().flat_map(|op| [(op, false), (op, true)]) {
        if only_bids && op.inv.f != "bid" {
            continue;
        }
        let list = points.entry((&op.inv.a, only_bids)).or_default();
        list.push((op.inv.t, true, false, op.inv_at));
        if let Some((ret, place)) = op.ret {
            list.push((ret.t, false, ret.st != "unk", place));
        }
    }
    let mut worst = (0, Vec::new());
    let mut waited = |wait: &Wait, (t, place): (Nanos, Place)| {
        if t - wait.since > worst.0 {
            worst = (t - wait.since, vec![wait.at, place]);
        }
    };
    for ((_, only_bids), points) in &mut points {
        out.judged += points.len() as u64;
        points.sort_unstable_by_key(|(t, call, ..)| (*t, *call));
        let mut open = 0u32;
        let mut wait: Option<Wait> = None;
        for (t, call, definite, place) in points.iter().copied() {
            let begin = |asked| Wait {
                since: t,
                at: place,
                asked,
                upto: (t, place),
            };
            if call {
                // All had given up long before: whoever comes now begins anew.
                if let Some(over) = wait.take_if(|wait| open == 0 && t - wait.upto.0 > AGAIN)
                    && over.asked >= MANY
                {
                    waited(&over, over.upto);
                }
                open += 1;
                wait.get_or_insert_with(|| begin(0)).asked += 1;
                continue;
            }
            open = open.saturating_sub(1);
            match &mut wait {
                Some(wait) if !definite => wait.upto = (t, place),
                Some(over) => {
                    if over.asked >= MANY || !*only_bids {
                        waited(over, (t, place));
                    }
                    wait = (open > 0).then(|| begin(open));
                }
                None => {}
            }
        }
        if let Some(never) = wait.filter(|wait| wait.asked >= MANY) {
            waited(&never, never.upto);
        }
    }
    worst
}
