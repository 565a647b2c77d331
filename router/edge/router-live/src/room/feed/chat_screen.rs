//! Predicts from a room's chat stream which messages the leader would reject: mutes, slow mode and the room's rate.
//!
//! The prediction can be a moment out of date, for example just after a mute is lifted. A few such messages a second
//! therefore still go to the leader, which keeps a quiet room exact and bounds what a flood costs the leader. A retry
//! of a recent message always goes there, because the leader accepts it again.

use auction::Id;
use marketplace::moderation::ChatModeration;
use router_core::ports::{ChatEvent, ChatMessage, ROOM_MESSAGES_PER_S};
use std::{
    collections::{HashMap, VecDeque},
    hash::{BuildHasher, RandomState},
    sync::Arc,
};

/// Messages per second that go to the leader although it will probably reject them.
const PROBES_PER_S: u32 = 5;
/// Senders tracked for slow mode. The leader decides for any others.
const SENDERS_MAX: usize = 10_000;

/// Why the edge rejected a chat message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ChatRefusal {
    Muted,
    SlowMode,
    Rate,
}

/// What is known about one auction's chat. Times are Unix milliseconds.
#[derive(Default)]
pub(super) struct ChatScreen {
    settings: Option<Arc<ChatModeration>>,
    /// The name on the seller's latest message.
    pub(super) seller_name: Option<String>,
    /// The time, and a hash of the sender and id, of the latest `ROOM_MESSAGES_PER_S` messages.
    recent: VecDeque<(u64, u64)>,
    hasher: RandomState,
    /// The time of each sender's latest message, while slow mode is on.
    last_posted: HashMap<Id, u64>,
    pruned_at: u64,
    /// The current second, and the probes sent in it.
    probes: (u64, u32),
}

impl ChatScreen {
    /// Applies an item of the chat stream.
    pub(super) fn observe(&mut self, message: &ChatMessage, now_ms: u64) {
        if let Some(event) = &message.event {
            if let ChatEvent::Settings(settings) = event {
                self.settings = Some(settings.clone());
            }
            return;
        }
        // A leader whose clock is ahead must not make senders wait longer.
        let at_ms = message.at_ms.min(now_ms);
        if self.recent.len() == ROOM_MESSAGES_PER_S {
            self.recent.pop_front();
        }
        self.recent.push_back((at_ms, self.key(message)));
        let slow_ms = self.slow_ms();
        if now_ms.abs_diff(self.pruned_at) >= 1_000 {
            self.pruned_at = now_ms;
            self.last_posted.retain(|_, at| *at + slow_ms > now_ms);
        }
        if slow_ms > 0 && self.last_posted.len() < SENDERS_MAX {
            self.last_posted.insert(message.from.clone(), at_ms);
        }
    }

    /// Stops predicting until the next stream has sent the settings.
    pub(super) fn disconnect(&mut self) {
        self.settings = None;
    }

    /// Whether `user` is exempt from the room's limits.
    pub(super) fn is_moderator(&self, user: &Id) -> bool {
        let settings = self.settings.as_ref();
        settings.is_some_and(|settings| settings.is_seller_or_moderator(user))
    }

    /// Decides whether a message goes to the leader.
    pub(super) fn check(&mut self, message: &ChatMessage, now_ms: u64) -> Result<(), ChatRefusal> {
        let Some(refusal) = self.predict(&message.from, now_ms) else {
            return Ok(());
        };
        let key = self.key(message);
        if self.recent.iter().any(|(_, known)| *known == key) {
            return Ok(());
        }
        if self.probes.0 != now_ms / 1_000 {
            self.probes = (now_ms / 1_000, 0);
        }
        if self.probes.1 == PROBES_PER_S {
            return Err(refusal);
        }
        self.probes.1 += 1;
        Ok(())
    }

    fn predict(&self, sender: &Id, now_ms: u64) -> Option<ChatRefusal> {
        let settings = self.settings.as_ref()?;
        let is_within = |at_ms: u64, span_ms: u64| (at_ms..at_ms + span_ms).contains(&now_ms);
        let oldest = self.recent.front().filter(|_| self.recent.len() == ROOM_MESSAGES_PER_S);
        let previous = self.last_posted.get(sender);
        if settings.is_muted(sender, now_ms) {
            Some(ChatRefusal::Muted)
        } else if settings.is_seller_or_moderator(sender) {
            None
        } else if oldest.is_some_and(|(at_ms, _)| is_within(*at_ms, 1_000)) {
            Some(ChatRefusal::Rate)
        } else if previous.is_some_and(|at_ms| is_within(*at_ms, self.slow_ms())) {
            Some(ChatRefusal::SlowMode)
        } else {
            None
        }
    }

    fn slow_ms(&self) -> u64 {
        let settings = self.settings.as_ref();
        settings.map_or(0, |settings| u64::from(settings.slow_mode_s) * 1_000)
    }

    fn key(&self, message: &ChatMessage) -> u64 {
        self.hasher.hash_one((&message.from, &message.id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: u64 = 1_000_000;

    fn id(text: &str) -> Id {
        Id::parse(text).unwrap()
    }

    fn message(from: &str, key: &str) -> ChatMessage {
        ChatMessage {
            chat_epoch: 1,
            cseq: 0,
            from: id(from),
            name: from.into(),
            id: id(key),
            text: "hello".into(),
            event: None,
            is_announcement: false,
            at_ms: NOW,
        }
    }

    /// Slow mode is five seconds, `eve` is muted for a minute, and `ann`, `eve` and the seller `sue` have just posted.
    fn screen() -> ChatScreen {
        let settings = ChatModeration {
            seller: id("sue"),
            slow_mode_s: 5,
            muted: [(id("eve"), NOW + 60_000)].into(),
            moderators: Default::default(),
            pinned: String::new(),
            banned_words: Default::default(),
        };
        let event = Some(ChatEvent::Settings(Arc::new(settings)));
        let mut screen = ChatScreen::default();
        screen.observe(
            &ChatMessage {
                event,
                ..message("sue", "sue")
            },
            NOW,
        );
        for sender in ["ann", "eve", "sue"] {
            screen.observe(&message(sender, "first"), NOW);
        }
        screen
    }

    /// Sends a message 100 times, and returns how many were forwarded and the last result.
    fn flood(screen: &mut ChatScreen, from: &str, key: &str, now_ms: u64) -> (u32, Result<(), ChatRefusal>) {
        let results: Vec<_> = (0..100).map(|_| screen.check(&message(from, key), now_ms)).collect();
        (results.iter().flatten().count() as u32, results[99])
    }

    #[test]
    fn only_a_few_messages_that_the_leader_would_reject_are_forwarded() {
        // sender | message id | ms later | result
        for (from, key, later_ms, expected) in [
            ("eve", "second", 0, (PROBES_PER_S, Err(ChatRefusal::Muted))),
            ("eve", "first", 0, (100, Ok(()))),
            ("eve", "second", 60_000, (100, Ok(()))),
            ("ann", "second", 4_999, (PROBES_PER_S, Err(ChatRefusal::SlowMode))),
            ("ann", "first", 0, (100, Ok(()))),
            ("ann", "second", 5_000, (100, Ok(()))),
            ("sue", "second", 0, (100, Ok(()))),
            ("bob", "first", 0, (100, Ok(()))),
        ] {
            let result = flood(&mut screen(), from, key, NOW + later_ms);
            assert_eq!(result, expected, "{from} {key} {later_ms}");
        }
    }

    #[test]
    fn a_full_room_admits_only_moderators_until_the_second_has_passed() {
        let mut screen = screen();
        for n in 0..ROOM_MESSAGES_PER_S {
            screen.observe(&message(&format!("user{n}"), "first"), NOW);
        }
        let full = (PROBES_PER_S, Err(ChatRefusal::Rate));
        assert_eq!(flood(&mut screen, "bob", "first", NOW + 999), full);
        assert_eq!(flood(&mut screen, "sue", "second", NOW + 999), (100, Ok(())));
        assert_eq!(flood(&mut screen, "bob", "first", NOW + 1_000), (100, Ok(())));
    }
}
