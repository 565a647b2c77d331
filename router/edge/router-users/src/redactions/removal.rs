//! A moderator's removals in one chat. Each deletes the leader's copies, and then stores a tombstone for all others.
//!
//! In that order, live chat can be moderated while the tombstones' shard is down. Every step can be repeated.
//!
//! A leader can crash after it has sent a message to the edges and before any store has it. A caller who knows the time
//! of a message that is not found has seen such a one, and gets its tombstone anyway.

use super::{
    archived,
    mirror::MAX_DISORDER_MS,
    service::Redactions,
    tombstones::{ChatId, MessageRef, PinSource, Position, Target, Tombstone, retry_key},
};
use archive::Record;
use auction::{Actor, AuctionId, Id, Phase, Reason};
use commerce_core::seller_moderation::SellerLists;
use futures_util::StreamExt;
use marketplace::moderation::{ChatModeration, ChatModerations, ModerationAction, ModerationCommand};
use router_auth::{User, visibility::read_visible};
use router_core::{
    http::problem::{EdgeCode, Problem},
    ports::{ChatCommand, ChatEvent, ChatMessage, Freshness},
    records,
    util::time::wall_ms,
};
use std::{sync::Arc, time::Duration};
use tokio::time::{Instant, timeout, timeout_at};

/// How long to wait for the settings, which start the leader's stream.
const SETTINGS_TIMEOUT: Duration = Duration::from_secs(2);
/// The same for a closed auction, whose stream has no settings once it is cold.
const CLOSED_SETTINGS_TIMEOUT: Duration = Duration::from_millis(300);
/// How long to read the history, which follows the settings and has no end marker.
const HISTORY_WINDOW: Duration = Duration::from_millis(100);
/// An archive that hangs must not stop moderation.
const ARCHIVE_TIMEOUT: Duration = Duration::from_secs(3);
/// The messages that a user can send in the 20 seconds for which clients retry.
const RETRIED_MAX: usize = 30;

/// Whether the caller gave a time at which a message can have been shown.
fn is_past(at_ms: Option<u64>) -> bool {
    at_ms.is_some_and(|at_ms| at_ms <= wall_ms() + MAX_DISORDER_MS)
}

/// A chat that the caller may moderate. The `at_ms` of its methods is the message's time, if the caller knows it.
pub struct ModeratedChat {
    redactions: Arc<Redactions>,
    room: AuctionId,
    actor: Actor,
    pub settings: Arc<ChatModeration>,
    /// The leader's messages, oldest first, until `select` narrows them.
    recent: Vec<ChatMessage>,
}

impl ModeratedChat {
    /// Reads a chat from its leader. Fails unless `user` may moderate it.
    #[erased::boxed]
    pub async fn open(redactions: &Arc<Redactions>, room: &AuctionId, user: &User) -> Result<ModeratedChat, Problem> {
        let routes = &redactions.routes;
        let view = read_visible(routes, room, Freshness::AtLeast(0), Some(user)).await?;
        let follow = |node| redactions.chats.follow(node, room, None);
        let mut items = routes.at_leader(routes.shard_of(room), follow).await?;
        let mut settings = ChatModerations::default().get(room, &view.definition.seller);
        let mut recent = Vec::new();
        let mut deadline = match view.phase {
            Phase::Closed(_) => Instant::now() + CLOSED_SETTINGS_TIMEOUT,
            _ => Instant::now() + SETTINGS_TIMEOUT,
        };
        while let Ok(Some(item)) = timeout_at(deadline, items.next()).await {
            deadline = deadline.min(Instant::now() + HISTORY_WINDOW);
            match item.event {
                None => recent.push(item),
                Some(ChatEvent::Settings(current)) => settings = current,
                Some(_) => {}
            }
        }
        let actor = user.actor();
        // A closed room's settings still list the moderators who were dismissed later.
        if matches!(view.phase, Phase::Closed(_)) && settings.moderators.contains(&actor.id) {
            let lists = SellerLists::of(&redactions.commerce, &settings.seller).await?;
            if lists.dismissed.contains(&actor.id) {
                Arc::make_mut(&mut settings).moderators.remove(&actor.id);
            }
        }
        if !settings.may_moderate(&actor) {
            let lists = SellerLists::of(&redactions.commerce, &settings.seller).await?;
            if !lists.moderators.contains(&actor.id) {
                return Err(Problem::reason(Reason::Auth));
            }
        }
        Ok(ModeratedChat {
            redactions: redactions.clone(),
            room: room.clone(),
            actor,
            settings,
            recent,
        })
    }

    /// Keeps the leader's messages that match, or else takes one from the archive. Returns whether there is certainly
    /// none. While an archive is unavailable, a removal proceeds without the message.
    async fn select(&mut self, at_ms: Option<u64>, matches: impl Fn(&ChatMessage) -> bool + Send + Sync) -> bool {
        self.recent.retain(&matches);
        if !self.recent.is_empty() {
            return false;
        }
        let search = archived::messages(&self.redactions, &self.room, at_ms);
        let Ok(found) = timeout(ARCHIVE_TIMEOUT, search).await else {
            return false;
        };
        self.recent.extend(found.items.into_iter().find(matches));
        self.recent.is_empty() && found.is_complete
    }

    /// Whether a tombstone already covers the selected message.
    async fn is_removed(&self) -> Result<bool, Problem> {
        let chat = ChatId {
            room: self.room.clone(),
            seller: self.settings.seller.clone(),
        };
        let selected: Vec<MessageRef> = self.recent.iter().map(MessageRef::from).collect();
        let checked = self.redactions.check(&chat, &selected).await?;
        Ok(checked.iter().any(|redaction| redaction.removed_by.is_some()))
    }

    /// Deletes a message of any age.
    #[erased::boxed]
    pub async fn delete(&mut self, position: Position, at_ms: Option<u64>) -> Result<(), Problem> {
        let is_missing = self
            .select(at_ms, |message| (message.chat_epoch, message.cseq) == position)
            .await;
        let command = self.deletion(position);
        let was_at_leader = self.send(&command).await?;
        if !was_at_leader && (is_missing && !is_past(at_ms) || self.is_removed().await?) {
            return Err(Problem::edge(EdgeCode::MessageNotFound));
        }
        let is_first = self
            .finish(Target::Message(self.room.clone(), position), Vec::new(), at_ms)
            .await?;
        if was_at_leader {
            return Ok(());
        }
        if !is_first && self.recent.is_empty() {
            return Err(Problem::edge(EdgeCode::MessageNotFound));
        }
        // The leader logs only its own deletions.
        if let Some(entry) = records::moderation(&command, wall_ms()) {
            self.redactions.journal.push(entry);
        }
        Ok(())
    }

    /// Deletes a message, even a deleted one, and makes every node overwrite its text. The caller must be staff.
    #[erased::boxed]
    pub async fn wipe(&mut self, position: Position, at_ms: Option<u64>) -> Result<(), Problem> {
        let unavailable = || Problem::edge(EdgeCode::Unavailable).with_detail("an archive is unavailable");
        let matches = |message: &ChatMessage| (message.chat_epoch, message.cseq) == position;
        let mut is_missing = self.select(at_ms, matches).await;
        if is_missing && at_ms.is_some() {
            // The caller's time may be inexact.
            is_missing = self.select(None, matches).await;
        }
        if is_missing {
            let shown_ms = at_ms.filter(|_| is_past(at_ms));
            let shown_ms = shown_ms.ok_or_else(|| Problem::edge(EdgeCode::MessageNotFound))?;
            // This tombstone hides the message whatever its time.
            let deletion = Target::Message(self.room.clone(), position);
            self.finish(deletion, Vec::new(), at_ms).await?;
            let target = Target::Text(self.room.clone(), position, shown_ms);
            return self.finish(target, Vec::new(), at_ms).await.map(drop);
        }
        let message = self.recent.last().ok_or_else(unavailable)?;
        let target = Target::Text(self.room.clone(), position, message.at_ms);
        let blanks = archived::blanks(&self.redactions, &self.room, message, &self.actor.id).await;
        let blanks = blanks.ok_or_else(unavailable)?;
        let command = self.deletion(position);
        self.send(&command).await?;
        self.finish(target, blanks, at_ms).await.map(drop)
    }

    /// Removes all of a user's messages so far. Like a bar, the seller's own removal covers all of their chats.
    #[erased::boxed]
    pub async fn remove_user(&mut self, user: &Id, at_ms: Option<u64>) -> Result<(), Problem> {
        let is_missing = self.select(at_ms, |message| message.from == *user).await;
        if is_missing && !is_past(at_ms) {
            let why = "has no recent message in this chat; send the at_ms of an older one";
            return Err(Problem::reason(Reason::Invalid).with_field("who", why));
        }
        for message in self.recent.clone() {
            let command = self.deletion((message.chat_epoch, message.cseq));
            self.send(&command).await?;
        }
        let target = if self.actor.id == self.settings.seller {
            Target::UserAtSeller(self.actor.id.clone(), user.clone())
        } else {
            Target::UserInRoom(self.room.clone(), user.clone())
        };
        self.finish(target, Vec::new(), at_ms).await.map(drop)
    }

    /// Records which message a text is copied from, before it is pinned. The pin is then removed with that message.
    #[erased::boxed]
    pub async fn link_pin(&mut self, text: &str, at_ms: Option<u64>) -> Result<(), Problem> {
        let is_missing = self.select(at_ms, |message| message.text == text).await;
        let records = &self.redactions.commerce.records;
        let name = PinSource::record_name(text);
        if let Some(message) = self.recent.last() {
            records
                .put(&self.room, &name, &PinSource(MessageRef::from(message)))
                .await?;
        } else if is_missing {
            records.delete::<PinSource>(&self.room, &name).await?;
        }
        Ok(())
    }

    /// Stores the tombstone, once `recent` holds only removed messages. Returns whether it is the target's first.
    async fn finish(&mut self, target: Target, blanks: Vec<Record>, at_ms: Option<u64>) -> Result<bool, Problem> {
        let is_pinned = self.recent.iter().any(|message| message.text == self.settings.pinned);
        if is_pinned && !self.settings.pinned.is_empty() {
            let unpin = ChatCommand::Settings(ModerationCommand {
                auction: self.room.clone(),
                actor: self.actor.clone(),
                now_ms: 0,
                action: ModerationAction::Pin { text: String::new() },
            });
            self.send(&unpin).await?;
        }
        // The leader's clock may be ahead of this edge's.
        let until_ms = self
            .recent
            .iter()
            .map(|message| message.at_ms)
            .chain(at_ms.filter(|_| is_past(at_ms)))
            .fold(wall_ms(), u64::max);
        let latest = self.recent.iter().rev().take(RETRIED_MAX);
        let tombstone = Tombstone {
            blanks,
            retry_keys: latest.map(|message| retry_key(&self.room, message)).collect(),
            ..Tombstone::new(target, &self.actor.id, until_ms)
        };
        Ok(self.redactions.append(tombstone).await?)
    }

    fn deletion(&self, position: Position) -> ChatCommand {
        ChatCommand::Delete {
            auction: self.room.clone(),
            actor: self.actor.clone(),
            position,
        }
    }

    /// Returns false if the leader no longer holds the message or the chat.
    async fn send(&mut self, command: &ChatCommand) -> Result<bool, Problem> {
        let routes = &self.redactions.routes;
        let chats = &self.redactions.chats;
        let send = |node| chats.moderate(node, command.clone());
        let result = routes.at_leader(routes.shard_of(&self.room), send).await?;
        match result {
            Ok(settings) => self.settings = settings,
            Err(Reason::Stale | Reason::Closed | Reason::NotFound) => return Ok(false),
            // The room lacks the seller's list of moderators, so the tombstone does all the work.
            Err(Reason::Auth) if !self.settings.may_moderate(&self.actor) => return Ok(false),
            Err(reason) => return Err(Problem::reason(reason)),
        }
        Ok(true)
    }
}
