//! An edge's bounded copy of the latest tombstones. No I/O.
//!
//! A tombstone covers only earlier messages, so the latest tombstones suffice for the latest messages.

use super::tombstones::{ChatId, LOG_LEN, MessageRef, Redaction, Target, Tombstone};
use auction::{AuctionId, Id};
use router_core::ports::ChatMessage;
use std::collections::{HashMap, VecDeque};

/// How far the times in the log may be out of order, because different edges set them.
pub(super) const MAX_DISORDER_MS: u64 = 60_000;
/// Longer than any client retries a message. Afterwards, its sender may use the id again.
const RETRY_WINDOW_MS: u64 = 5 * 60_000;
/// The age up to which a message is live. It covers the wait for a failing read, and the offset of the leader's clock.
const LIVE_WINDOW_MS: u64 = 10_000;

#[derive(Default)]
pub(super) struct Mirror {
    log: VecDeque<Tombstone>,
    by_target: HashMap<Target, Tombstone>,
    /// The time of each removal, by retry key.
    retries: HashMap<u64, u64>,
    /// The name of the last log entry.
    pub(super) cursor: Option<String>,
    /// The number of entries ever added.
    pub(super) added: usize,
    pub(super) is_loaded: bool,
    /// The log is unreachable, so any message may have a tombstone that the mirror lacks.
    pub(super) is_cut_off: bool,
    /// The mirror may lack the tombstones of messages from before this time.
    horizon_ms: u64,
}

impl Mirror {
    /// Adds all log entries after some earlier `cursor`, with their names. Returns whether the mirror changed.
    pub(super) fn extend(&mut self, entries: Vec<(String, Tombstone)>) -> bool {
        self.is_loaded = true;
        let was_cut_off = std::mem::take(&mut self.is_cut_off);
        // Entries before a full log may have been deleted unread.
        if let Some((_, oldest)) = entries.iter().nth_back(LOG_LEN - 1) {
            self.horizon_ms = self.horizon_ms.max(oldest.until_ms + MAX_DISORDER_MS);
        }
        let before = self.added;
        for (name, tombstone) in entries {
            if Some(&name) > self.cursor.as_ref() {
                self.cursor = Some(name);
                self.push(tombstone);
            }
        }
        was_cut_off || self.added > before
    }

    fn push(&mut self, tombstone: Tombstone) {
        if self.log.len() == LOG_LEN
            && let Some(evicted) = self.log.pop_front()
        {
            self.horizon_ms = self.horizon_ms.max(evicted.until_ms + 1);
            for key in &evicted.retry_keys {
                self.retries.remove(key);
            }
            let latest = self.by_target.get(&evicted.target);
            if latest.is_some_and(|latest| latest.until_ms <= evicted.until_ms) {
                self.by_target.remove(&evicted.target);
            }
        }
        self.by_target.insert(tombstone.target.clone(), tombstone.clone());
        for key in &tombstone.retry_keys {
            self.retries.insert(*key, tombstone.until_ms);
        }
        self.log.push_back(tombstone);
        self.added += 1;
    }

    /// `None` if the mirror is not current, or the message is too old for it to decide.
    pub(super) fn check(&self, chat: &ChatId, message: &MessageRef) -> Option<Redaction> {
        let is_decided = self.is_loaded && !self.is_cut_off && message.at_ms >= self.horizon_ms;
        is_decided.then(|| Redaction::of(chat, message, |target| self.by_target.get(target)))
    }

    /// Checks a live message against the known tombstones, so that live chat does not depend on the log's shard. `None`
    /// for an earlier message.
    pub(super) fn check_live(&self, chat: &ChatId, message: &MessageRef, now_ms: u64) -> Option<Redaction> {
        let is_live = now_ms.saturating_sub(message.at_ms) <= LIVE_WINDOW_MS;
        is_live.then(|| Redaction::of(chat, message, |target| self.by_target.get(target)))
    }

    pub(super) fn is_removed_retry(&self, key: u64, now_ms: u64) -> bool {
        self.retries
            .get(&key)
            .is_some_and(|removed_ms| now_ms < removed_ms + RETRY_WINDOW_MS)
    }

    pub(super) fn name_erased_until_ms(&self, user: &Id) -> Option<u64> {
        Some(self.by_target.get(&Target::Name(user.clone()))?.until_ms)
    }

    /// What a cache may store of a message.
    pub(super) fn storable(&self, room: &AuctionId, mut message: ChatMessage) -> Option<ChatMessage> {
        if Some(message.at_ms) <= self.name_erased_until_ms(&message.from) {
            message.name.clear();
        }
        let text = Target::Text(room.clone(), (message.chat_epoch, message.cseq), message.at_ms);
        (!self.by_target.contains_key(&text)).then_some(message)
    }

    /// The entries after the first `seen`, oldest first.
    pub(super) fn since(&self, seen: usize) -> impl Iterator<Item = &Tombstone> {
        self.log.range(self.log.len().saturating_sub(self.added - seen)..)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::ops::RangeInclusive;

    const FULL: u64 = LOG_LEN as u64;

    fn id(text: &str) -> Id {
        Id::parse(text).unwrap()
    }

    /// Entry `n` deletes message `n` at second `n`.
    fn entries(numbers: RangeInclusive<u64>) -> Vec<(String, Tombstone)> {
        let tombstone = |n: u64| Tombstone::new(Target::Message(id("tea"), (1, n)), &id("sue"), n * 1_000);
        numbers.map(|n| (format!("{n:016x}"), tombstone(n))).collect()
    }

    fn is_removed(mirror: &Mirror, cseq: u64, at_s: u64) -> Option<bool> {
        let message = MessageRef {
            position: (1, cseq),
            from: id("eve"),
            at_ms: at_s * 1_000,
        };
        let chat = ChatId {
            room: id("tea"),
            seller: id("sue"),
        };
        Some(mirror.check(&chat, &message)?.removed_by.is_some())
    }

    #[test]
    fn the_mirror_never_passes_a_message_whose_tombstone_it_lacks() {
        let mut mirror = Mirror::default();
        assert_eq!(is_removed(&mirror, 1, 1), None, "not loaded");
        assert!(mirror.extend(entries(1..=5)));
        assert!(!mirror.extend(entries(1..=3)), "a slower concurrent read");
        assert_eq!(is_removed(&mirror, 1, 1), Some(true));
        assert_eq!(is_removed(&mirror, 1, 2), Some(false), "a reused position");

        mirror.is_cut_off = true;
        assert_eq!(is_removed(&mirror, 9, 9), None, "cut off");
        assert!(mirror.extend(Vec::new()), "rooms must learn that the log is back");
        assert_eq!(is_removed(&mirror, 9, 9), Some(false));

        mirror.extend(entries(6..=FULL + 1));
        assert_eq!(is_removed(&mirror, 1, 1), None, "evicted");
        assert_eq!(is_removed(&mirror, 2, 2), Some(true));
        assert_eq!(mirror.since(LOG_LEN).count(), 1);

        mirror.extend(entries(2 * FULL + 1..=3 * FULL));
        assert_eq!(
            is_removed(&mirror, 2 * FULL, 2 * FULL),
            None,
            "deleted from the log unread"
        );
        assert_eq!(mirror.by_target.len(), LOG_LEN);
    }
}
