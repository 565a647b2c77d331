//! The chat messages that await confirmation: when each is sent again, and when it has failed. No I/O.
//!
//! A leader acknowledges a message from memory, so only the room's broadcast or a `posted` frame confirms it. The edge
//! deduplicates by id.

use std::time::{Duration, Instant};

/// Unconfirmed messages. Beyond this the oldest fails.
const CAPACITY: usize = 32;
/// The delay before the first repeat. It doubles, because repeats count towards the sender's rate limit.
const RESEND_AFTER: Duration = Duration::from_secs(2);
const GIVE_UP_AFTER: Duration = Duration::from_secs(20);

pub(super) struct PendingChat {
    /// The auction or show whose chat it is.
    pub(super) room: String,
    pub(super) id: String,
    pub(super) text: String,
    sends: u32,
    send_at: Instant,
    /// The end of the wait that the edge has asked for.
    not_before: Instant,
    until: Instant,
}

#[derive(Default)]
pub(super) struct Outbox(Vec<PendingChat>);

impl Outbox {
    /// Adds a message that is due at once. It replaces one with the same id.
    pub(super) fn push(&mut self, room: String, id: String, text: String, now: Instant) {
        self.remove(&room, &id);
        self.0.push(PendingChat {
            room,
            id,
            text,
            sends: 0,
            send_at: now,
            not_before: now,
            until: now + GIVE_UP_AFTER,
        });
    }

    /// Forgets a message that was confirmed or refused for good.
    pub(super) fn remove(&mut self, room: &str, id: &str) {
        self.0.retain(|chat| chat.room != room || chat.id != id);
    }

    /// Whether a message was sent more than once, so that an earlier copy may still succeed.
    pub(super) fn is_repeated(&self, room: &str, id: &str) -> bool {
        self.0
            .iter()
            .any(|chat| chat.room == room && chat.id == id && chat.sends > 1)
    }

    /// Sends a message again at `at`, and no earlier.
    pub(super) fn postpone(&mut self, room: &str, id: &str, at: Instant) {
        for chat in self.0.iter_mut().filter(|chat| chat.room == room && chat.id == id) {
            (chat.send_at, chat.not_before) = (at, at);
        }
    }

    /// Makes the messages of one room, or of all, due as soon as the edge allows.
    pub(super) fn resend(&mut self, room: Option<&str>, now: Instant) {
        for chat in self
            .0
            .iter_mut()
            .filter(|chat| room.is_none_or(|room| chat.room == room))
        {
            chat.send_at = now.max(chat.not_before);
        }
    }

    /// The messages to send now, oldest first.
    pub(super) fn due(&mut self, now: Instant) -> impl Iterator<Item = &PendingChat> {
        self.0
            .iter_mut()
            .filter(move |chat| chat.send_at <= now)
            .map(move |chat| {
                chat.send_at = now + RESEND_AFTER * (1 << chat.sends.min(2));
                chat.sends += 1;
                &*chat
            })
    }

    /// Removes the messages that have run out of time or space.
    pub(super) fn take_failed(&mut self, now: Instant) -> Vec<PendingChat> {
        let mut failed: Vec<_> = self.0.drain(..self.0.len().saturating_sub(CAPACITY)).collect();
        failed.extend(self.0.extract_if(.., |chat| chat.until <= now));
        failed
    }

    /// When `due` or `take_failed` next has a message.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.0.iter().map(|chat| chat.send_at.min(chat.until)).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds at which an unconfirmed message is sent, and the one at which it fails.
    fn schedule(mut interfere: impl FnMut(&mut Outbox, u64, Instant)) -> (Vec<u64>, u64) {
        let (start, mut outbox, mut sent) = (Instant::now(), Outbox::default(), Vec::new());
        outbox.push("lot".into(), "m".into(), "hello".into(), start);
        for second in 0..60 {
            let now = start + Duration::from_secs(second);
            interfere(&mut outbox, second, now);
            if !outbox.take_failed(now).is_empty() {
                return (sent, second);
            }
            sent.extend(outbox.due(now).map(|_| second));
        }
        panic!("the message never failed");
    }

    #[test]
    fn an_unconfirmed_message_is_repeated_and_then_fails() {
        assert_eq!(schedule(|_, _, _| {}), (vec![0, 2, 6, 14], 20));
    }

    #[test]
    fn a_new_epoch_does_not_shorten_the_wait_that_the_edge_asked_for() {
        let (sent, _) = schedule(|outbox, second, now| match second {
            1 => outbox.postpone("lot", "m", now + Duration::from_secs(4)),
            3 | 7 => outbox.resend(Some("lot"), now),
            8 => outbox.resend(Some("other"), now),
            _ => {}
        });
        assert_eq!(sent, [0, 5, 7, 15]);
    }

    #[test]
    fn the_oldest_message_fails_when_the_outbox_is_full() {
        let (now, mut outbox) = (Instant::now(), Outbox::default());
        for n in 0..=CAPACITY {
            outbox.push("lot".into(), n.to_string(), String::new(), now);
        }
        let failed: Vec<_> = outbox.take_failed(now).into_iter().map(|chat| chat.id).collect();
        assert_eq!(failed, ["0"]);
    }
}
