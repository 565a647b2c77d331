//! How lists are cut into partitions: by time, so that none grows without end, and the newest rows of a list lie together.
//!
//! Which spans of a list have rows is written down, too, before the rows. All rows leave `live` and `scheduled` in the end: an empty day of theirs
//! that is long over is forgotten by whoever finds it, or each search would read every day since the beginning. A row may still come there (of an
//! auction that began long ago and is archived late). So nobody relies on having written down a day that is over: it is written again.

use parking_lot::Mutex;
use std::{
    collections::{HashMap, HashSet},
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;
/// Of a chat: a room takes 500 lines a second at most, so no partition of one has more than 150,000 rows.
const CHAT_MS: u64 = 5 * 60_000;
/// What makes ages of times.
const AGE: u64 = 1 << 53;
/// Auctions enter and leave it: what is left of those that left would slow down whoever reads it, were it all in one place.
const HOT: &str = "live";
const HOT_PARTS: i32 = 8;
/// Lists that all rows leave in the end.
pub(super) const PASSING: [&str; 2] = [HOT, "scheduled"];
/// What was written down within this time isn't forgotten: its row may be on its way, and clocks differ.
pub(super) const MARKED_MS: u64 = HOUR_MS;
/// Typical size of one list's entries in `Spans`.
const LIST_BYTES: usize = 250;
/// How long the spans of a list are cached.
const HOLD: Duration = Duration::from_secs(10);

/// In how many parts a span of a list lies.
pub(super) fn parts(list: &str) -> i32 {
    if list == HOT { HOT_PARTS } else { 1 }
}

/// In which of them an auction is.
pub(super) fn part(list: &str, auction: &str) -> i32 {
    let sum = auction
        .bytes()
        .fold(0_i32, |sum, byte| sum.wrapping_mul(31).wrapping_add(i32::from(byte)));
    sum.rem_euclid(parts(list))
}

/// In which span of a list a time lies: five minutes of a chat, a day of what everything is in, thirty of others.
pub(super) fn span(list: &str, at_ms: u64) -> i32 {
    let width = match list.split_once('/') {
        Some(("chat", _)) => CHAT_MS,
        Some(_) => 30 * DAY_MS,
        None => DAY_MS,
    };
    i32::try_from(at_ms / width).unwrap_or(i32::MAX)
}

/// How many spans of a list have begun after one.
fn begun_after(list: &str, one: i32) -> i32 {
    span(list, wall_ms()).saturating_sub(one)
}

pub(super) fn wall_ms() -> u64 {
    let wall = SystemTime::now().duration_since(UNIX_EPOCH);
    wall.map_or(0, |wall| wall.as_millis() as u64)
}

pub(super) fn age(at_ms: u64) -> i64 {
    AGE.saturating_sub(at_ms).cast_signed()
}

pub(super) fn at_ms(age: i64) -> u64 {
    AGE.saturating_sub(age.cast_unsigned())
}

/// The spans in which lists have anything.
pub(super) struct Spans {
    lists_max: usize,
    /// Those that were written down from here.
    marked: Mutex<HashSet<(String, i32)>>,
    /// What was read, and when: the newest first.
    heard: Mutex<HashMap<String, (Instant, Vec<i32>)>>,
}

impl Spans {
    /// Uses an eighth of `cache_bytes`.
    pub(super) fn new(cache_bytes: usize) -> Spans {
        Spans {
            lists_max: cache_bytes / 8 / LIST_BYTES,
            marked: Mutex::default(),
            heard: Mutex::default(),
        }
    }

    pub(super) fn is_marked(&self, list: &str, span: i32) -> bool {
        // Another node may have had it forgotten.
        let may_be_gone = PASSING.contains(&list) && begun_after(list, span) > 0;
        !may_be_gone && self.marked.lock().contains(&(list.to_owned(), span))
    }

    /// Whether an empty span is to be forgotten, and by whoever asks. That is a day after anybody last relied on it: his row has come by then.
    pub(super) fn forget(&self, list: &str, span: i32) -> bool {
        if !PASSING.contains(&list) || begun_after(list, span) < 2 {
            return false;
        }
        let mut heard = self.heard.lock();
        let Some((_, spans)) = heard.get_mut(list) else {
            return false;
        };
        let place = spans.iter().position(|one| *one == span);
        place.map(|place| spans.remove(place)).is_some()
    }

    pub(super) fn mark(&self, list: &str, span: i32) {
        let mut marked = self.marked.lock();
        if marked.len() >= self.lists_max {
            marked.clear();
        }
        marked.insert((list.to_owned(), span));
        // Whoever writes it here finds it here at once.
        if let Some((_, spans)) = self.heard.lock().get_mut(list) {
            *spans = with(spans, span);
        }
    }

    /// The spans of a list, the newest first, if they were heard a moment ago. What begins just now may be new: its span is among them.
    pub(super) fn of(&self, list: &str) -> Option<Vec<i32>> {
        let heard = self.heard.lock();
        let (_, spans) = heard.get(list).filter(|(at, _)| at.elapsed() < HOLD)?;
        Some(with(spans, span(list, wall_ms())))
    }

    /// They are to be read anew: rows that will be believed for long mustn't miss a span that another node has just begun.
    pub(super) fn doubt(&self, list: &str) {
        self.heard.lock().remove(list);
    }

    /// Remembers them. That there are none isn't remembered: whoever looks for something new looks for it again and again.
    pub(super) fn heard(&self, list: &str, spans: Vec<i32>) -> Vec<i32> {
        if !spans.is_empty() {
            let mut heard = self.heard.lock();
            if heard.len() >= self.lists_max {
                heard.clear();
            }
            // This answer may have been overtaken by one that knows more.
            let known = heard.get(list).filter(|(at, _)| at.elapsed() < HOLD);
            let known = known.into_iter().flat_map(|(_, known)| known);
            let all = known.fold(spans.clone(), |all, one| with(&all, *one));
            heard.insert(list.to_owned(), (Instant::now(), all));
        }
        spans
    }
}

/// Spans with one more, the newest first.
fn with(spans: &[i32], one: i32) -> Vec<i32> {
    let mut spans = spans.to_vec();
    if let Err(place) = spans.binary_search_by(|span| one.cmp(span)) {
        spans.insert(place, one);
    }
    spans
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_that_was_overtaken_hides_no_span() {
        let spans = Spans::new(crate::CQL_CACHE_BYTES);
        spans.heard("all", vec![9, 4]);
        spans.heard("all", vec![9]);
        assert!(spans.of("all").is_some_and(|known| known.ends_with(&[9, 4])));
    }

    #[test]
    fn lists_are_cut_by_time() {
        // list | days until its next span
        for (list, days) in [("all", 1), ("live", 1), ("seller/ann", 30), ("orders/ann", 30)] {
            let first = span(list, 60 * DAY_MS);
            assert_eq!(span(list, (60 + days) * DAY_MS - 1), first, "{list}");
            assert_eq!(span(list, (60 + days) * DAY_MS), first + 1, "{list}");
        }
        let chat = [0, 1].map(|ms| span("chat/jar", HOUR_MS - 1 + ms));
        assert_eq!(chat, [11, 12], "five minutes");
        assert_eq!((at_ms(age(77)), age(5) > age(6)), (77, true));
    }

    #[test]
    fn live_auctions_lie_in_all_parts_of_their_list() {
        // list | parts
        for (list, many) in [("live", HOT_PARTS), ("all", 1)] {
            let reached: HashSet<i32> = (0..100).map(|n| part(list, &format!("lot-{n}"))).collect();
            assert_eq!(reached, (0..many).collect::<HashSet<_>>(), "{list}");
        }
    }

    #[test]
    fn what_begins_now_is_among_what_was_heard() {
        assert_eq!(with(&[9, 5, 2], 7), [9, 7, 5, 2]);
        assert_eq!(with(&[9, 5, 2], 5), [9, 5, 2]);
        let spans = Spans::new(crate::CQL_CACHE_BYTES);
        spans.heard("all", vec![3, 1]);
        assert!(spans.of("all").is_some_and(|spans| spans[1..] == [3, 1]));
        spans.heard("word/new", Vec::new());
        assert_eq!(spans.of("word/new"), None);
    }

    #[test]
    fn empty_days_that_are_over_are_forgotten_once() {
        let spans = Spans::new(crate::CQL_CACHE_BYTES);
        // list | days ago | relied on | forgotten
        for (list, ago, relied, forgotten) in [
            ("live", 0, true, false),
            ("live", 1, false, false),
            ("live", 2, false, true),
            ("scheduled", -9, true, false),
            ("scheduled", 400, false, true),
            ("all", 400, true, false),
        ] {
            let day = span(list, wall_ms()) - ago;
            spans.heard(list, vec![day]);
            spans.mark(list, day);
            assert_eq!(spans.is_marked(list, day), relied, "{list} {ago}");
            assert_eq!(spans.forget(list, day), forgotten, "{list} {ago}");
            assert!(!spans.forget(list, day), "{list} {ago}: twice");
        }
    }
}
