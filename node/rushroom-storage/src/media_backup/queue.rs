//! The bounded queue of a node's changes that are not yet in the backup. Pure.

use std::collections::BTreeMap;

/// Enough for the segments of several long videos.
pub(super) const CAPACITY: usize = 4_096;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Change {
    pub(super) directory: String,
    /// The file that was written. `None` if the directory was deleted.
    pub(super) file: Option<String>,
}

#[derive(Debug)]
struct Entry {
    since_ms: u64,
    position: u64,
    is_running: bool,
    /// It happened again after the running attempt began.
    must_repeat: bool,
    has_failed: bool,
}

#[derive(Default, Debug)]
pub(super) struct Queue {
    entries: BTreeMap<Change, Entry>,
    last_position: u64,
}

impl Queue {
    /// Returns false if the queue is full.
    pub(super) fn push(&mut self, change: Change, now_ms: u64) -> bool {
        if let Some(entry) = self.entries.get_mut(&change) {
            entry.must_repeat = entry.is_running;
            return true;
        }
        if self.entries.len() >= CAPACITY {
            return false;
        }
        self.last_position += 1;
        let entry = Entry {
            since_ms: now_ms,
            position: self.last_position,
            is_running: false,
            must_repeat: false,
            has_failed: false,
        };
        self.entries.insert(change, entry);
        true
    }

    pub(super) fn has_waiting(&self) -> bool {
        self.entries.values().any(|entry| !entry.is_running)
    }

    /// Starts the oldest waiting change. Video segments yield to the rest, so that no photo waits for a long video.
    pub(super) fn start_next(&mut self) -> Option<Change> {
        let is_segment = |change: &Change| change.file.as_ref().is_some_and(|name| name.ends_with(".ts"));
        let waiting = self.entries.iter_mut().filter(|(_, entry)| !entry.is_running);
        let (change, entry) = waiting.min_by_key(|(change, entry)| (is_segment(change), entry.position))?;
        entry.is_running = true;
        Some(change.clone())
    }

    /// A change that failed, or happened again meanwhile, goes to the back of the queue.
    pub(super) fn finish(&mut self, change: &Change, has_failed: bool) {
        match self.entries.get_mut(change) {
            Some(entry) if has_failed || entry.must_repeat => {
                self.last_position += 1;
                (entry.position, entry.has_failed) = (self.last_position, has_failed);
                (entry.is_running, entry.must_repeat) = (false, false);
            }
            _ => drop(self.entries.remove(change)),
        }
    }

    /// Makes the running changes wait again, after their workers were cancelled.
    pub(super) fn requeue_running(&mut self) {
        for entry in self.entries.values_mut() {
            (entry.is_running, entry.must_repeat) = (false, false);
        }
    }

    pub(super) fn has_directory(&self, directory: &str) -> bool {
        let first = Change {
            directory: directory.to_owned(),
            file: None,
        };
        let next = self.entries.range(first..).next();
        next.is_some_and(|(change, _)| change.directory == directory)
    }

    pub(super) fn has_failures(&self) -> bool {
        self.entries.values().any(|entry| entry.has_failed)
    }

    pub(super) fn oldest_ms(&self) -> Option<u64> {
        self.entries.values().map(|entry| entry.since_ms).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(name: &str) -> Change {
        Change {
            directory: "lot/a".into(),
            file: Some(name.into()),
        }
    }

    #[test]
    fn images_overtake_segments_and_a_change_stays_until_its_last_version_is_copied() {
        let mut queue = Queue::default();
        for (now_ms, name) in [(1, "0.ts"), (2, "z.webp"), (3, "list.json"), (4, "z.webp")] {
            assert!(queue.push(written(name), now_ms));
        }
        let started: Vec<Change> = std::iter::from_fn(|| queue.start_next()).collect();
        assert_eq!(started, ["z.webp", "list.json", "0.ts"].map(written));
        queue.push(written("list.json"), 5);
        for (name, has_failed) in [("z.webp", true), ("list.json", false), ("0.ts", false)] {
            queue.finish(&written(name), has_failed);
        }
        assert_eq!((queue.oldest_ms(), queue.has_failures()), (Some(2), true));
        for name in ["z.webp", "list.json"] {
            assert!(queue.has_directory("lot/a") && !queue.has_directory("lot/"));
            assert_eq!(queue.start_next(), Some(written(name)));
            queue.finish(&written(name), false);
        }
        assert_eq!(queue.oldest_ms(), None);
    }
}
