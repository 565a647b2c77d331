//! Which lists were written to: one question in place of one for each list that somebody reads
//! (docs/design/storage.md).
//!
//! ```text
//!   a node that writes:  rows of lists, then its one row of `news`: how many lists it ever wrote to, and the last of them
//!   a node that reads:   all rows of `news`, ten times a second while it is asked for lists; each list that is named gets a new version
//! ```
//!
//! What was read of a list is true for as long as the list has the version that it had *before* it was read. No clocks are compared. Whatever is in
//! doubt (more was written than a row names, two lists share a slot) makes lists look changed that aren't, never the other way round.

use std::{
    collections::{BTreeSet, HashMap, VecDeque},
    time::{Duration, Instant},
};

/// Lists that a row names, two bytes each.
const NAMED: usize = 1_024;
/// Between two questions.
const ASK: Duration = Duration::from_millis(100);
/// So long an answer stands for the present: what another node writes is found that much later, at most.
const FRESH: Duration = Duration::from_millis(250);
/// Rows stay for an hour (`schema.cql`): whoever hasn't looked for half of that may have missed one.
const ABSENT: Duration = Duration::from_secs(1_800);

/// Who wrote, to how many lists so far, and the slots of the last ones, the oldest first.
pub(super) type Row = (i64, i64, Vec<u8>);

/// Of a list, as this node knows it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Version {
    /// Grows when the list may have changed.
    pub(super) number: u64,
    /// All that was written before then is counted.
    pub(super) as_of: Option<Instant>,
}

impl Version {
    pub(super) fn is_fresh(&self, now: Instant) -> bool {
        self.as_of.is_some_and(|then| now - then < FRESH)
    }
}

/// What this node has to say, and what it heard.
pub(super) struct News {
    me: i64,
    written: i64,
    last: VecDeque<u16>,
    /// How many lists each other node had written to.
    others: HashMap<i64, i64>,
    /// By slot.
    versions: Vec<u64>,
    /// How often any list may have changed.
    doubts: u64,
    as_of: Option<Instant>,
    asked: Option<Instant>,
    is_asking: bool,
}

/// The same at every node, and in every build.
fn slot(list: &str) -> u16 {
    xxhash_rust::xxh3::xxh3_64(list.as_bytes()) as u16
}

impl News {
    /// `me`: no other process has it, nor had.
    pub(super) fn new(me: i64) -> News {
        News {
            me,
            written: 0,
            last: VecDeque::new(),
            others: HashMap::new(),
            versions: vec![0; 1 << u16::BITS],
            doubts: 0,
            as_of: None,
            asked: None,
            is_asking: false,
        }
    }

    pub(super) fn version(&self, list: &str) -> Version {
        Version {
            number: self.doubts + self.versions[usize::from(slot(list))],
            as_of: self.as_of,
        }
    }

    /// These lists were written to from here: the row that says so, if there are any. It says all that an earlier one did, or that it can't.
    pub(super) fn wrote<'l>(&mut self, lists: impl Iterator<Item = &'l str>) -> Option<Row> {
        let slots: BTreeSet<u16> = lists.map(slot).collect();
        slots.first()?;
        for slot in slots {
            self.versions[usize::from(slot)] += 1;
            self.written += 1;
            self.last.push_back(slot);
        }
        self.last.drain(..self.last.len().saturating_sub(NAMED));
        let named = self.last.iter().flat_map(|slot| slot.to_be_bytes());
        Some((self.me, self.written, named.collect()))
    }

    /// Whether the caller is to ask now; then it must say what it `heard`.
    pub(super) fn is_due(&mut self, now: Instant) -> bool {
        let is_due = !self.is_asking && self.asked.is_none_or(|then| now - then >= ASK);
        if is_due {
            (self.asked, self.is_asking) = (Some(now), true);
        }
        is_due
    }

    /// All rows, or none where there was no answer.
    pub(super) fn heard(&mut self, rows: Option<Vec<Row>>) {
        self.is_asking = false;
        let Some(rows) = rows else { return };
        let between = self.asked.zip(self.as_of).map(|(now, then)| now - then);
        self.doubts += u64::from(between.is_none_or(|between| between >= ABSENT));
        self.as_of = self.asked;
        let before = std::mem::take(&mut self.others);
        for (writer, written, named) in rows.into_iter().filter(|row| row.0 != self.me) {
            self.others.insert(writer, written);
            let (named, _) = named.as_chunks::<2>();
            let new = usize::try_from(written.saturating_sub(before.get(&writer).copied().unwrap_or(0)));
            let Some(known) = new.ok().and_then(|new| named.len().checked_sub(new)) else {
                self.doubts += 1;
                continue;
            };
            for slot in &named[known..] {
                self.versions[usize::from(u16::from_be_bytes(*slot))] += 1;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// A node has heard that another wrote to `tea` and `jar`. What that one writes then | when it asks again | which of the two look changed
    #[track_caller]
    fn check(lists: &[&str], after: Duration, wanted: [bool; 2]) {
        let (mut writer, mut reader, began) = (News::new(1), News::new(2), Instant::now());
        let mut hear = |row: Row, now| {
            assert!(reader.is_due(now));
            reader.heard(Some(vec![row]));
            ["tea", "jar"].map(|list| reader.version(list).number)
        };
        let mut row = writer.wrote(["tea", "jar"].into_iter()).unwrap();
        let before = hear(row.clone(), began);
        for list in lists {
            row = writer.wrote([*list].into_iter()).unwrap();
        }
        let now = hear(row, began + after);
        assert_eq!([now[0] > before[0], now[1] > before[1]], wanted);
    }

    #[test]
    fn lists_look_changed_that_were_written_to_or_may_have_been() {
        check(&[], ASK, [false, false]);
        check(&["tea", "pot"], ASK, [true, false]);
        check(&["jar"; NAMED], ASK, [false, true]);
        check(&["pot"; NAMED + 1], ASK, [true, true]);
        check(&[], ABSENT, [true, true]);
    }

    #[test]
    fn one_asks_at_a_time_and_silence_is_no_news() {
        let (mut news, began) = (News::new(1), Instant::now());
        assert!(news.is_due(began) && !news.is_due(began + FRESH));
        news.heard(Some(Vec::new()));
        assert!(!news.is_due(began) && news.version("tea").is_fresh(began + ASK));
        assert!(news.is_due(began + FRESH));
        news.heard(None);
        assert!(!news.version("tea").is_fresh(began + FRESH));
    }
}
