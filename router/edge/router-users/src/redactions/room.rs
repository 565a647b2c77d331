//! Applies tombstones to an open room: to its chat stream, to the messages that it has already shown, and to its pin.

use super::{
    mirror::{MAX_DISORDER_MS, Mirror},
    service::Redactions,
    tombstones::{ChatId, MessageRef, PinSource, Position, Redaction, Target, Tombstone},
};
use commerce_core::ports::Consistency;
use futures_util::{StreamExt, stream::BoxStream};
use router_core::{
    chat_update::ChatUpdate,
    frames::RedactedUser,
    ports::{ChatEvent, ChatMessage},
    util::time::wall_ms,
};
use std::{
    collections::{HashMap, VecDeque},
    sync::Arc,
    time::Duration,
};
use tokio::{
    sync::watch,
    time::{Instant, sleep_until},
};

/// The pause after a failed read. What needs a read is withheld meanwhile, so that new messages do not wait.
const RETRY_DELAY: Duration = Duration::from_secs(5);
/// The messages that a page of the web app keeps.
const MIN_REMEMBERED: usize = 200;
/// The users from earlier frames that a frame repeats, for viewers that were slow or reconnecting.
const REPEATED_USERS: usize = 16;

enum PinState {
    /// With the message that it was copied from, if any.
    Shown(Option<MessageRef>),
    Removed,
    Unchecked,
}

/// One room's filter. It outlives the room's subscriptions, as the room's buffer does.
pub struct RoomRedactor {
    redactions: Arc<Redactions>,
    chat: ChatId,
    opened_ms: u64,
    mirror: watch::Receiver<Mirror>,
    /// The number of the mirror's entries that have been applied.
    seen: usize,
    capacity: usize,
    /// Newest first.
    shown: VecDeque<ChatMessage>,
    /// The removals already published, newest first. Most arrive both from the leader and from the log.
    removed: VecDeque<Position>,
    /// The latest settings event, as the leader sent it.
    settings: Option<ChatMessage>,
    /// Newest first.
    users: Vec<RedactedUser>,
    pinned_text: String,
    pin: PinState,
    retry_at: Instant,
    updates: VecDeque<ChatUpdate>,
}

impl RoomRedactor {
    /// `buffer_len` is the number of messages that the room buffers.
    pub fn new(redactions: Arc<Redactions>, chat: ChatId, buffer_len: usize) -> RoomRedactor {
        let mirror = redactions.mirror.subscribe();
        let seen = mirror.borrow().added;
        RoomRedactor {
            redactions,
            chat,
            opened_ms: wall_ms(),
            mirror,
            seen,
            capacity: buffer_len.max(MIN_REMEMBERED),
            shown: VecDeque::new(),
            removed: VecDeque::new(),
            settings: None,
            users: Vec::new(),
            pinned_text: String::new(),
            pin: PinState::Shown(None),
            retry_at: Instant::now(),
            updates: VecDeque::new(),
        }
    }

    /// Notes a message that the room has shown to everybody.
    pub fn remember(&mut self, message: ChatMessage) {
        self.shown.truncate(self.capacity - 1);
        self.shown.push_front(message);
    }

    /// Waits for the next update. `None` when the leader's stream ends.
    pub async fn next_update(&mut self, items: &mut BoxStream<'static, ChatMessage>) -> Option<ChatUpdate> {
        while self.updates.is_empty() {
            let is_pin_unchecked = matches!(self.pin, PinState::Unchecked);
            let retry_at = self.retry_at;
            tokio::select! {
                biased;
                Ok(()) = self.mirror.changed() => {
                    self.apply_new_tombstones();
                    self.hide_unverifiable_pin();
                }
                () = sleep_until(retry_at), if is_pin_unchecked => self.check_pin().await,
                item = items.next() => self.receive(item?).await,
            }
        }
        self.updates.pop_front()
    }

    async fn receive(&mut self, item: ChatMessage) {
        match item.event.clone() {
            None => self.receive_message(item).await,
            Some(ChatEvent::Settings(settings)) => {
                self.settings = Some(item);
                if settings.pinned == self.pinned_text && matches!(self.pin, PinState::Shown(_)) {
                    self.publish_settings();
                } else {
                    self.pinned_text.clone_from(&settings.pinned);
                    self.check_pin().await;
                }
            }
            Some(ChatEvent::Deleted(position)) => {
                if self.forget(position) {
                    self.updates.push_back(ChatUpdate::Item(item));
                }
            }
            Some(ChatEvent::Reactions(_)) => self.updates.push_back(ChatUpdate::Item(item)),
        }
    }

    async fn receive_message(&mut self, message: ChatMessage) {
        let reference = MessageRef::from(&message);
        let checked = self.check(&reference).await;
        let Some(redaction) = checked.or_else(|| self.redactions.check_live(&self.chat, &reference)) else {
            return;
        };
        match redaction.apply(message) {
            Some(message) => {
                self.removed.retain(|position| *position != reference.position);
                self.updates.push_back(ChatUpdate::Item(message));
            }
            // A viewer who comes from another edge may have it.
            None => self.remove(reference.position),
        }
    }

    /// `None` if the tombstones are unavailable.
    async fn check(&mut self, message: &MessageRef) -> Option<Redaction> {
        let known = self.redactions.check_in_memory(&self.chat, message);
        if known.is_some() || Instant::now() < self.retry_at {
            return known;
        }
        // Live messages would queue behind a read that is bound to time out.
        if !self.redactions.is_cut_off()
            && let Ok(mut checked) = self.redactions.check(&self.chat, std::slice::from_ref(message)).await
        {
            return checked.pop();
        }
        self.retry_at = Instant::now() + RETRY_DELAY;
        None
    }

    fn hide_unverifiable_pin(&mut self) {
        if self.redactions.is_cut_off() && matches!(self.pin, PinState::Shown(Some(_))) {
            self.pin = PinState::Unchecked;
            self.publish_settings();
        }
    }

    async fn check_pin(&mut self) {
        self.pin = Box::pin(self.read_pin()).await;
        self.publish_settings();
    }

    async fn read_pin(&mut self) -> PinState {
        if self.pinned_text.is_empty() {
            return PinState::Shown(None);
        }
        let records = self.redactions.commerce.records.with_consistency(Consistency::Leader);
        let name = PinSource::record_name(&self.pinned_text);
        let stored = records.get::<PinSource>(&self.chat.room, &name).await;
        let source = match stored {
            Ok(Some(stored)) => stored.value.0,
            Ok(None) => return PinState::Shown(None),
            Err(_) => {
                self.retry_at = Instant::now() + RETRY_DELAY;
                return PinState::Unchecked;
            }
        };
        let redaction = self.check(&source).await;
        match redaction {
            Some(redaction) if redaction.removed_by.is_some() => PinState::Removed,
            Some(_) => PinState::Shown(Some(source)),
            None => PinState::Unchecked,
        }
    }

    fn publish_settings(&mut self) {
        let Some(mut item) = self.settings.clone() else { return };
        if !matches!(self.pin, PinState::Shown(_))
            && let Some(ChatEvent::Settings(settings)) = &mut item.event
        {
            Arc::make_mut(settings).pinned.clear();
        }
        self.updates.push_back(ChatUpdate::Item(item));
    }

    fn take_new_tombstones(&mut self) -> HashMap<Target, Tombstone> {
        let mirror = self.mirror.borrow();
        let mut tombstones = HashMap::new();
        for tombstone in mirror.since(self.seen) {
            if tombstone.target.applies_in(&self.chat) {
                tombstones.insert(tombstone.target.clone(), tombstone.clone());
            }
        }
        self.seen = mirror.added;
        tombstones
    }

    fn apply_new_tombstones(&mut self) {
        let tombstones = self.take_new_tombstones();
        if tombstones.is_empty() {
            return;
        }
        let chat = self.chat.clone();
        let check = |message: &MessageRef| Redaction::of(&chat, message, |target| tombstones.get(target));
        let mut positions = Vec::new();
        for message in self.shown.iter_mut().rev() {
            let redaction = check(&MessageRef::from(&*message));
            if redaction.removed_by.is_some() {
                positions.push((message.chat_epoch, message.cseq));
            } else if redaction.is_name_erased {
                message.name.clear();
                self.updates.push_back(ChatUpdate::Anonymized(message.clone()));
            }
        }
        for position in positions {
            self.remove(position);
        }
        self.notify_pages(&tombstones);
        if matches!(&self.pin, PinState::Shown(Some(source)) if check(source).removed_by.is_some()) {
            self.pin = PinState::Removed;
            self.publish_settings();
        }
    }

    /// Covers the messages that pages have loaded from the archive.
    fn notify_pages(&mut self, tombstones: &HashMap<Target, Tombstone>) {
        let mut users = Vec::new();
        for tombstone in tombstones.values() {
            // The first load brings old tombstones, which would only crowd the room's buffer.
            if tombstone.until_ms + MAX_DISORDER_MS < self.opened_ms {
                continue;
            }
            match &tombstone.target {
                Target::Message(_, position) | Target::Text(_, position, _) => {
                    let is_reused = self
                        .shown
                        .iter()
                        .any(|shown| (shown.chat_epoch, shown.cseq) == *position);
                    if !is_reused {
                        self.remove(*position);
                    }
                }
                Target::UserInRoom(_, user)
                | Target::UserAtSeller(_, user)
                | Target::User(user)
                | Target::Name(user) => {
                    users.push(RedactedUser {
                        from: String::from(user),
                        until_ms: tombstone.until_ms,
                        name_only: matches!(tombstone.target, Target::Name(_)),
                    });
                }
            }
        }
        if !users.is_empty() {
            users.extend(self.users.iter().take(REPEATED_USERS).cloned());
            self.users.clone_from(&users);
            self.updates.push_back(ChatUpdate::Users(users));
        }
    }

    fn remove(&mut self, position: Position) {
        if self.forget(position) {
            self.updates.push_back(ChatUpdate::Removed(position));
        }
    }

    /// Returns whether the removal is new.
    fn forget(&mut self, position: Position) -> bool {
        if self.removed.contains(&position) {
            return false;
        }
        self.shown.retain(|shown| (shown.chat_epoch, shown.cseq) != position);
        self.removed.truncate(self.capacity - 1);
        self.removed.push_front(position);
        true
    }
}
