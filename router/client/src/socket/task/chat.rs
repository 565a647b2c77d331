//! Sends the outbox's chat messages, and applies what the edge says about them.

use super::Task;
use crate::{
    retry_after,
    socket::{SocketEvent, link::Link},
    wire::{ChatMessage, ClientFrame, Problem},
};
use std::time::Instant;

impl Task {
    pub(super) fn queue_chat(&mut self, a: &str, id: String, text: String) {
        // A show's lots share its chat, and the edge names the show in its replies.
        let show = self.show_lots.iter().find(|(_, lots)| lots.iter().any(|lot| lot == a));
        let (room, now) = (show.map_or(a, |(show, _)| show).to_owned(), Instant::now());
        self.chats.push(room, id, text, now);
        self.due = now;
    }

    /// Buffers the messages that are due. Returns false if the connection is dead.
    pub(super) async fn feed_due_chats(&mut self, link: &mut Link) -> bool {
        let due: Vec<_> = self.chats.due(Instant::now()).collect();
        for chat in due {
            let (a, id, text) = (&chat.room, &chat.id, &chat.text);
            if !link.feed(&ClientFrame::Chat { a, id, text }).await {
                return false;
            }
        }
        true
    }

    pub(super) async fn report_failed_chats(&mut self) {
        for chat in self.chats.take_failed(Instant::now()) {
            self.report_timeout(chat.room, Some(chat.id), "the chat message was not confirmed")
                .await;
        }
    }

    /// Tells the caller that the socket has stopped retrying a join or a chat message.
    pub(super) async fn report_timeout(&self, a: String, id: Option<String>, detail: &str) {
        let problem = Box::new(Problem {
            code: "timeout".into(),
            status: 504,
            detail: detail.into(),
            ..Problem::default()
        });
        self.notify(SocketEvent::Problem {
            problem,
            a: Some(a),
            id,
        })
        .await;
    }

    pub(super) fn on_chat(&mut self, a: &str, message: &ChatMessage, now: Instant) {
        if self.user.as_ref().is_none_or(|user| *user == message.from) {
            self.chats.remove(a, &message.id);
        }
        let room = self.rooms.get_mut(a);
        let previous = room.and_then(|room| room.chat_epoch.replace(message.chat_epoch));
        // The previous leader may have taken the unconfirmed messages with it.
        if previous.is_some_and(|epoch| epoch != message.chat_epoch) {
            self.chats.resend(Some(a), now);
            self.due = now;
        }
    }

    /// Applies a problem with a chat message. Returns false if the caller must not take it for the message's outcome.
    pub(super) fn on_chat_problem(&mut self, a: &str, id: &str, problem: &Problem) -> bool {
        if let Some(delay) = retry_after::busy_delay(problem) {
            let at = Instant::now() + delay;
            self.chats.postpone(a, id, at);
            self.due = self.due.min(at);
        } else if problem.code == "rate" && self.chats.is_repeated(a, id) {
            // The repeat exceeded the limit, which says nothing about the original.
            return false;
        } else if !problem.is_open() {
            self.chats.remove(a, id);
        }
        true
    }
}
