//! Auction chat, sequenced by the leader of the auction's shard.
//!
//! A [`ChatRoom`] is one auction's chat. It numbers each message `(chat_epoch, cseq)`, keeps recent history and
//! deduplicates retries. It does no I/O and takes the time as an argument. The [`ChatRegistry`] holds a node's rooms
//! and their subscribers, and `node` serves it to the edges.
//!
//! Messages bypass the Raft log. A leader change starts a new `chat_epoch` and may lose the last second of messages.
//! The new leader loads history from Redis, or starts empty without it.
//!
//! Moderation settings are replicated in the shard and are checked before a message is sequenced. Deletions and changed
//! settings travel in the message stream as [`ChatEvent`]s. Edges also report reactions and viewer counts here, and
//! the leader broadcasts the totals.

mod emoji;
mod evict;
mod history_cache;
mod reactions;
pub mod word_filter;

use crate::redis_state::RedisState;
use auction::{AuctionId, Id, Reason};
use futures_util::{
    StreamExt,
    stream::{self, BoxStream},
};
use marketplace::moderation::ChatModeration;
use parking_lot::Mutex;
use router_auth::text::{CleanText, generated_name::visible_or_substitute};
use router_core::{
    ports::{ChatEvent, ChatMessage, PortError, ROOM_MESSAGES_PER_S, ReactionCounts, Refusal},
    presence::PresenceTally,
};
use std::{
    collections::{HashMap, VecDeque},
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::sync::broadcast;
use tokio_stream::wrappers::BroadcastStream;

/// Maximum message length in characters.
pub const TEXT_MAX: usize = 300;
/// Maximum display name length in characters.
pub const NAME_MAX: usize = 40;

/// Limits of chat rooms.
#[derive(Clone, Copy, Debug)]
pub struct ChatLimits {
    /// Messages kept for new subscribers and for deduplication.
    pub history: usize,
    /// Messages per sender within `window_ms`.
    pub per_window: usize,
    /// The sliding window of the per-sender limit.
    pub window_ms: u64,
    /// Messages per second in one room. More would be unreadable, and each goes to every viewer.
    pub room_per_s: usize,
    /// Senders tracked per room. If all of them are active, new senders are rate-limited.
    pub senders: usize,
    /// Rooms per node.
    pub rooms_max: usize,
    /// Messages that a subscriber may lag before its stream ends. It then resubscribes and gets the history.
    pub subscriber_lag_max: usize,
}

impl Default for ChatLimits {
    fn default() -> ChatLimits {
        ChatLimits {
            history: 200,
            per_window: 10,
            window_ms: 10_000,
            room_per_s: ROOM_MESSAGES_PER_S,
            senders: 10_000,
            rooms_max: 10_000,
            subscriber_lag_max: 256,
        }
    }
}

/// Why a message was rejected. Displays as the API error code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChatError {
    /// Empty, too long, or with control characters.
    #[error("invalid")]
    Invalid,
    /// A rate limit was exceeded.
    #[error("rate")]
    Rate,
    /// The id was already used with a different text.
    #[error("dup_body")]
    DupBody,
    /// Slow mode is on and the sender posted too recently.
    #[error("slow")]
    SlowMode,
    /// The sender is muted.
    #[error("quiet")]
    Muted,
    /// The message contains a banned word.
    #[error("word")]
    BannedWord,
    /// The sender's name contains a banned word.
    #[error("banned_name")]
    BannedName,
}

/// One auction's chat.
#[derive(Debug)]
pub struct ChatRoom {
    limits: ChatLimits,
    epoch: u64,
    next: u64,
    messages: VecDeque<ChatMessage>,
    /// The latest deleted messages, so that a sender's retry does not post one again.
    deleted: VecDeque<ChatMessage>,
    /// Each sender's recent message times, oldest first.
    sent_times: HashMap<Id, VecDeque<u64>>,
    /// Start of the current one-second window and the messages accepted in it.
    second: (u64, usize),
}

impl ChatRoom {
    /// An empty room. `epoch` must never have been used for this auction, like a Raft term or a start time.
    #[must_use]
    pub fn new(epoch: u64, limits: ChatLimits) -> ChatRoom {
        ChatRoom {
            limits,
            epoch,
            next: 1,
            messages: VecDeque::new(),
            deleted: VecDeque::new(),
            sent_times: HashMap::new(),
            second: (0, 0),
        }
    }

    /// A room with history from earlier epochs, oldest first.
    #[must_use]
    pub fn with_history(epoch: u64, limits: ChatLimits, before: Vec<ChatMessage>) -> ChatRoom {
        let skip = before.len().saturating_sub(limits.history);
        ChatRoom {
            messages: before.into_iter().skip(skip).collect(),
            ..ChatRoom::new(epoch, limits)
        }
    }

    /// Validates and sequences a message at monotonic time `now_ms`. A retry keeps its original number. The flag is
    /// true if the message is new and must be broadcast.
    pub fn post(
        &mut self,
        message: ChatMessage,
        now_ms: u64,
        rules: &SenderRules,
    ) -> Result<(ChatMessage, bool), ChatError> {
        let text = checked(CleanText::new(&message.text), TEXT_MAX)?;
        let name = checked(visible_or_substitute(&message.from, &message.name), NAME_MAX)?;
        if let Some(old) = self
            .messages
            .iter()
            .rev()
            .chain(&self.deleted)
            .find(|l| l.from == message.from && l.id == message.id)
        {
            return if old.text == text {
                Ok((old.clone(), false))
            } else {
                Err(ChatError::DupBody)
            };
        }
        if rules.muted {
            return Err(ChatError::Muted);
        }
        if rules.banned_word {
            return Err(ChatError::BannedWord);
        }
        if rules.banned_name {
            return Err(ChatError::BannedName);
        }
        self.admit(&message.from, now_ms, rules)?;
        let sequenced = self.sequence(ChatMessage {
            text,
            name,
            event: None,
            ..message
        });
        self.messages.push_back(sequenced.clone());
        if self.messages.len() > self.limits.history {
            self.messages.pop_front();
        }
        Ok((sequenced, true))
    }

    /// Removes a message from the history. Returns it and the deletion event to broadcast, or `None` if it is not
    /// there.
    pub fn delete(&mut self, position: (u64, u64), by: &Id) -> Option<(ChatMessage, ChatMessage)> {
        let at = self
            .messages
            .iter()
            .position(|l| (l.chat_epoch, l.cseq) == position && l.event.is_none())?;
        let deleted = self.messages.remove(at)?;
        let event = self.sequence(control_event(
            by,
            ChatEvent::Deleted((deleted.chat_epoch, deleted.cseq)),
        ));
        // Keep the event for subscribers that have the message and reconnect later.
        self.messages.push_back(event.clone());
        self.deleted.push_front(deleted.clone());
        self.deleted.truncate(self.limits.history);
        Some((deleted, event))
    }

    /// Assigns the next sequence number.
    fn sequence(&mut self, message: ChatMessage) -> ChatMessage {
        self.next += 1;
        ChatMessage {
            chat_epoch: self.epoch,
            cseq: self.next - 1,
            ..message
        }
    }

    /// The messages after `after`. Returns the whole history if `after` is from a future epoch, which happens after a
    /// restore.
    #[must_use]
    pub fn after(&self, after: Option<(u64, u64)>) -> Vec<ChatMessage> {
        let cursor = after.filter(|(epoch, _)| *epoch <= self.epoch).unwrap_or_default();
        let later = self.messages.iter().filter(|l| (l.chat_epoch, l.cseq) > cursor);
        later.cloned().collect()
    }

    fn admit(&mut self, from: &Id, now_ms: u64, rules: &SenderRules) -> Result<(), ChatError> {
        if now_ms.saturating_sub(self.second.0) >= 1_000 {
            self.second = (now_ms, 0);
        }
        if self.second.1 >= self.limits.room_per_s && !rules.is_moderator {
            return Err(ChatError::Rate);
        }
        let window_ms = self.limits.window_ms;
        let is_expired = |sent_at: &u64| now_ms.saturating_sub(*sent_at) >= window_ms;
        if !self.sent_times.contains_key(from) && self.sent_times.len() >= self.limits.senders {
            self.sent_times
                .retain(|_, times| times.back().is_some_and(|t| !is_expired(t)));
            if self.sent_times.len() >= self.limits.senders {
                return Err(ChatError::Rate);
            }
        }
        let times = self.sent_times.entry(from.clone()).or_default();
        if times
            .back()
            .is_some_and(|last| now_ms.saturating_sub(*last) < rules.slow_ms)
        {
            return Err(ChatError::SlowMode);
        }
        while times.front().is_some_and(is_expired) {
            times.pop_front();
        }
        if times.len() >= self.limits.per_window {
            return Err(ChatError::Rate);
        }
        times.push_back(now_ms);
        self.second.1 += 1;
        Ok(())
    }
}

/// The text to store, if it is one visible line within the limit.
fn checked(text: CleanText, max_chars: usize) -> Result<String, ChatError> {
    text.checked(max_chars)
        .map(CleanText::into_string)
        .map_err(|_| ChatError::Invalid)
}

/// The moderation settings as they apply to one message.
#[derive(Clone, Copy, Debug, Default)]
pub struct SenderRules {
    /// The sender is muted.
    pub muted: bool,
    /// The message contains a banned word.
    pub banned_word: bool,
    /// The sender's name contains a banned word.
    pub banned_name: bool,
    /// Minimum interval between the sender's messages.
    pub slow_ms: u64,
    /// The sender is the seller or a moderator of this chat, and is exempt from the room's rate limit.
    pub is_moderator: bool,
}

impl SenderRules {
    /// Evaluates the settings at wall time `now_ms`.
    #[must_use]
    pub fn of(
        settings: &ChatModeration,
        message: &ChatMessage,
        filter: &word_filter::WordFilter,
        now_ms: u64,
    ) -> SenderRules {
        let (who, is_moderator) = (&message.from, settings.is_seller_or_moderator(&message.from));
        SenderRules {
            is_moderator,
            banned_word: !is_moderator && filter.refuses(&settings.banned_words, &CleanText::new(&message.text)),
            banned_name: !is_moderator && filter.refuses_name(&settings.banned_words, &CleanText::new(&message.name)),
            muted: settings.is_muted(who, now_ms),
            slow_ms: if is_moderator {
                0
            } else {
                u64::from(settings.slow_mode_s) * 1_000
            },
        }
    }
}

/// Builds a control event.
fn control_event(by: &Id, event: ChatEvent) -> ChatMessage {
    ChatMessage {
        chat_epoch: 0,
        cseq: 0,
        from: by.clone(),
        name: String::new(),
        id: by.clone(),
        text: String::new(),
        event: Some(event),
        is_announcement: false,
        at_ms: 0,
    }
}

struct OpenChat {
    room: ChatRoom,
    reactions: ReactionCounts,
    /// The totals last broadcast, while a cooldown is running.
    cooling_reactions: Option<ReactionCounts>,
    presence: PresenceTally,
    subscribers: broadcast::Sender<ChatMessage>,
    /// Since when it has had no subscriber, from `ChatRegistry::started`. While it is set, `lines` has a buffer of one.
    idle_since: Option<Duration>,
}

/// The chat rooms of the auctions that this node leads, with their subscribers. Cheap to clone.
#[derive(Clone)]
pub struct ChatRegistry {
    limits: ChatLimits,
    /// Saves history for the next leader.
    redis: RedisState,
    started: Instant,
    chats: Arc<Mutex<HashMap<AuctionId, OpenChat>>>,
}

impl ChatRegistry {
    /// Creates an empty registry.
    #[must_use]
    pub fn new(limits: ChatLimits, redis: RedisState) -> ChatRegistry {
        let chats = Arc::default();
        if let Some(recoveries) = redis.recoveries() {
            erased::spawn(history_cache::rewrite_after_outages(
                Arc::downgrade(&chats),
                redis.clone(),
                recoveries,
            ));
        }
        ChatRegistry {
            limits,
            redis,
            started: Instant::now(),
            chats,
        }
    }

    /// Posts a message. `epoch` is the leader's current epoch, and a different one resets the room.
    pub fn post(
        &self,
        auction: &AuctionId,
        epoch: u64,
        message: ChatMessage,
        rules: &SenderRules,
    ) -> Result<ChatMessage, ChatError> {
        let now_ms = self.started.elapsed().as_millis() as u64;
        let mut chats = self.chats.lock();
        let chat = self.open_room(&mut chats, auction, epoch).ok_or(ChatError::Rate)?;
        let (sequenced, new) = chat.room.post(message, now_ms, rules)?;
        if new {
            // Sending fails without subscribers, which is fine because the history has the message.
            let _ = chat.subscribers.send(sequenced.clone());
            self.redis.save_message(auction, &sequenced);
        }
        Ok(sequenced)
    }

    /// Deletes a message and returns it, if it is in the history.
    pub fn delete(&self, auction: &AuctionId, epoch: u64, position: (u64, u64), by: &Id) -> Option<ChatMessage> {
        let mut chats = self.chats.lock();
        let chat = self.open_room(&mut chats, auction, epoch)?;
        let (deleted, event) = chat.room.delete(position, by)?;
        self.redis.save_message(auction, &event);
        let _ = chat.subscribers.send(event);
        Some(deleted)
    }

    /// Broadcasts changed moderation settings.
    pub fn publish_settings(&self, auction: &AuctionId, epoch: u64, settings: Arc<ChatModeration>) {
        let mut chats = self.chats.lock();
        if let Some(chat) = self.open_room(&mut chats, auction, epoch) {
            let event = chat
                .room
                .sequence(control_event(&settings.seller, ChatEvent::Settings(settings.clone())));
            let _ = chat.subscribers.send(event);
        }
    }

    /// Streams the moderation settings (if given), the history after `after`, and then new messages. The stream ends on
    /// a new epoch, when the room is closed, or when the subscriber lags too far. The subscriber then resumes from its
    /// last message.
    pub fn follow(
        &self,
        auction: &AuctionId,
        epoch: u64,
        after: Option<(u64, u64)>,
        settings: Option<Arc<ChatModeration>>,
    ) -> BoxStream<'static, ChatMessage> {
        let mut chats = self.chats.lock();
        let Some(chat) = self.open_room(&mut chats, auction, epoch) else {
            return stream::empty().boxed();
        };
        if chat.idle_since.take().is_some() {
            chat.subscribers = broadcast::channel(self.limits.subscriber_lag_max).0;
        }
        // Do both under the lock, so that no message falls between the history and the subscription.
        let history = chat.room.after(after);
        let next = BroadcastStream::new(chat.subscribers.subscribe());
        let rules = settings.map(|settings| control_event(&settings.seller, ChatEvent::Settings(settings.clone())));
        let reactions = (chat.reactions != ReactionCounts::default())
            .then(|| control_event(auction, ChatEvent::Reactions(chat.reactions)));
        stream::iter(rules.into_iter().chain(reactions).chain(history))
            .chain(
                next.take_while(|l| std::future::ready(l.is_ok()))
                    .filter_map(|l| std::future::ready(l.ok())),
            )
            .boxed()
    }

    /// The latest messages of an auction's chat.
    #[must_use]
    pub fn recent(&self, auction: &AuctionId, limit: usize) -> Vec<ChatMessage> {
        let chats = self.chats.lock();
        let mut lines = chats.get(auction).map(|o| o.room.after(None)).unwrap_or_default();
        lines.split_off(lines.len().saturating_sub(limit))
    }

    /// Closes the rooms for which `keep` returns false, such as those of shards that this node no longer leads.
    pub fn retain(&self, mut keep: impl FnMut(&AuctionId) -> bool) {
        self.chats.lock().retain(|auction, _| keep(auction));
    }

    fn open_room<'a>(
        &self,
        chats: &'a mut HashMap<AuctionId, OpenChat>,
        auction: &AuctionId,
        epoch: u64,
    ) -> Option<&'a mut OpenChat> {
        if chats.get(auction).is_some_and(|o| o.room.epoch != epoch) {
            chats.remove(auction);
        }
        if chats.len() >= self.limits.rooms_max && !chats.contains_key(auction) {
            chats.retain(|_, o| o.subscribers.receiver_count() > 0);
            if chats.len() >= self.limits.rooms_max {
                return None;
            }
        }
        let limits = self.limits;
        Some(chats.entry(auction.clone()).or_insert_with(|| OpenChat {
            room: ChatRoom::new(epoch, limits),
            reactions: ReactionCounts::default(),
            cooling_reactions: None,
            presence: PresenceTally::default(),
            subscribers: broadcast::channel(1).0,
            idle_since: Some(self.started.elapsed()),
        }))
    }
}

impl From<ChatError> for PortError {
    fn from(refusal: ChatError) -> PortError {
        PortError::Refused(match refusal {
            ChatError::Invalid => Refusal::Reason(Reason::Invalid),
            ChatError::Rate => Refusal::Reason(Reason::Rate),
            ChatError::DupBody => Refusal::Reason(Reason::DupBody),
            ChatError::SlowMode => Refusal::SlowMode,
            ChatError::Muted => Refusal::Muted,
            ChatError::BannedWord => Refusal::BannedWord,
            ChatError::BannedName => Refusal::BannedName,
        })
    }
}

#[cfg(test)]
mod tests;
