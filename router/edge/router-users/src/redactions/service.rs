//! Writes tombstones, tails their log, and checks messages against them.

use super::{
    mirror::Mirror,
    tombstones::{AppendTombstone, ChatId, LogEntry, MessageRef, Redaction, Target, Tombstone, retry_key},
};
use crate::revocations::partition;
use archive::{Archive, Outbox};
use auction::{AuctionId, Id};
use commerce_core::{context::Context, guest_owner::party_ids, ports::Consistency, records::Page};
use commerce_types::error::{Error, Result};
use futures_util::{
    StreamExt,
    future::try_join_all,
    stream::{self, BoxStream},
};
use router_core::{
    ports::{ChatMessage, Chats},
    routing::ShardRouter,
    util::time::wall_ms,
};
use std::{
    collections::{HashMap, HashSet},
    sync::{Arc, Weak},
    time::Duration,
};
use tokio::{
    sync::{OnceCell, watch},
    time::timeout,
};

const MAX_CONCURRENT_READS: usize = 16;
/// Covers the messages that a user sends until every edge has learnt of their ban or erasure.
const REVOCATION_DELAY_MS: u64 = 5_000;
/// How late a poll of the log may succeed before the edge counts as cut off. It outlasts an election.
const POLL_GRACE: Duration = Duration::from_secs(5);

/// An edge's access to the tombstones of chat messages.
pub struct Redactions {
    pub(super) commerce: Arc<Context>,
    pub(super) routes: Arc<ShardRouter>,
    pub(super) chats: Arc<dyn Chats>,
    /// The queue for the moderation log.
    pub(super) journal: Outbox,
    pub(super) archive: Option<Archive>,
    pub(super) mirror: watch::Sender<Mirror>,
    /// Lets the rooms of a starting edge share one read of the log. If it fails, `follow` repeats it.
    first_load: OnceCell<()>,
}

impl Redactions {
    pub fn new(
        commerce: &Arc<Context>,
        routes: &Arc<ShardRouter>,
        chats: &Arc<dyn Chats>,
        journal: &Outbox,
        archive: Option<Archive>,
    ) -> Arc<Redactions> {
        Arc::new(Redactions {
            commerce: commerce.clone(),
            routes: routes.clone(),
            chats: chats.clone(),
            journal: journal.clone(),
            archive,
            mirror: watch::Sender::new(Mirror::default()),
            first_load: OnceCell::new(),
        })
    }

    /// Removes a user's messages so far from every chat.
    #[erased::boxed]
    pub async fn remove_everywhere(&self, user: &Id, by: &Id) -> Result<()> {
        let until_ms = wall_ms() + REVOCATION_DELAY_MS;
        self.append(Tombstone::new(Target::User(user.clone()), by, until_ms))
            .await
            .map(drop)
    }

    /// Removes the name from a user's messages so far.
    #[erased::boxed]
    pub async fn erase_name(&self, user: &Id) -> Result<()> {
        let until_ms = wall_ms() + REVOCATION_DELAY_MS;
        self.append(Tombstone::new(Target::Name(user.clone()), user, until_ms))
            .await
            .map(drop)
    }

    /// The same for an account's claimed guests, so it must run while those are still listed.
    #[erased::boxed]
    pub async fn erase_guest_names(&self, account: &Id) -> Result<()> {
        let ids = party_ids(&self.commerce, account).await?;
        for guest in ids {
            if guest != *account {
                self.erase_name(&guest).await?;
            }
        }
        Ok(())
    }

    /// For a recently erased account, the time up to which a read may have returned its old name.
    pub fn name_erased_until_ms(&self, user: &Id) -> Option<u64> {
        self.mirror.borrow().name_erased_until_ms(user)
    }

    /// Yields whenever this edge may have read new tombstones.
    pub fn changes(&self) -> BoxStream<'static, ()> {
        let changes = stream::unfold(self.mirror.subscribe(), |mut mirror| async move {
            mirror.changed().await.ok()?;
            Some(((), mirror))
        });
        changes.fuse().boxed()
    }

    /// Stores a tombstone. Returns whether that was the target's first.
    pub(super) async fn append(&self, tombstone: Tombstone) -> Result<bool> {
        let append = AppendTombstone {
            partition: partition()?,
            tombstone,
        };
        let is_first = self.commerce.call(&append).await?;
        self.refresh().await;
        Ok(is_first)
    }

    /// Reads the new tombstones. Returns whether it could.
    async fn refresh(&self) -> bool {
        self.catch_up().await.is_ok()
    }

    async fn catch_up(&self) -> Result<()> {
        // A stale read would not be repeated until the next removal.
        let records = self.commerce.records.with_consistency(Consistency::Linearizable);
        let cursor = self.mirror.borrow().cursor.clone();
        let page = Page {
            after: cursor.as_deref(),
            ..Page::first(usize::MAX)
        };
        let stored = records.list::<LogEntry>(&partition()?, page).await;
        let stored = stored.inspect_err(|error| {
            tracing::debug!(%error, "cannot read the log of removed chat messages");
            self.note_cut_off();
        })?;
        let entries = stored.into_iter().map(|entry| (entry.name, entry.value.0)).collect();
        self.mirror.send_if_modified(|mirror| mirror.extend(entries));
        Ok(())
    }

    fn note_cut_off(&self) {
        self.mirror
            .send_if_modified(|mirror| !std::mem::replace(&mut mirror.is_cut_off, true));
    }

    /// Whether this edge cannot read the tombstones, and so must serve only live messages.
    pub fn is_cut_off(&self) -> bool {
        self.mirror.borrow().is_cut_off
    }

    async fn load_once(&self) {
        let load = || async {
            self.refresh().await;
        };
        self.first_load.get_or_init(load).await;
    }

    /// Whether a new message is a retry of one that a moderator has removed.
    #[erased::boxed]
    pub async fn is_removed_retry(&self, room: &AuctionId, message: &ChatMessage) -> bool {
        let is_loaded = self.mirror.borrow().is_loaded;
        if !is_loaded {
            self.load_once().await;
        }
        self.mirror
            .borrow()
            .is_removed_retry(retry_key(room, message), wall_ms())
    }

    /// `None` if the check needs a read.
    pub(super) fn check_in_memory(&self, chat: &ChatId, message: &MessageRef) -> Option<Redaction> {
        self.mirror.borrow().check(chat, message)
    }

    /// `None` unless the message is live.
    pub(super) fn check_live(&self, chat: &ChatId, message: &MessageRef) -> Option<Redaction> {
        self.mirror.borrow().check_live(chat, message, wall_ms())
    }

    fn check_all_in_memory(&self, chat: &ChatId, messages: &[MessageRef]) -> Option<Vec<Redaction>> {
        messages
            .iter()
            .map(|message| self.check_in_memory(chat, message))
            .collect()
    }

    /// What to hide of each message, in the same order. Only messages that are older than the log cost reads.
    #[erased::boxed]
    pub async fn check(&self, chat: &ChatId, messages: &[MessageRef]) -> Result<Vec<Redaction>> {
        if messages.is_empty() {
            return Ok(Vec::new());
        }
        let is_loaded = self.mirror.borrow().is_loaded;
        if self.is_cut_off() {
            self.catch_up().await?;
        } else if !is_loaded {
            self.load_once().await;
        }
        if let Some(redactions) = self.check_all_in_memory(chat, messages) {
            return Ok(redactions);
        }
        if self.is_cut_off() {
            return Err(Error::Unavailable(
                "cannot read which chat messages were removed".into(),
            ));
        }
        let mut names = HashSet::new();
        for message in messages {
            names.extend(Target::all_of(chat, message).iter().map(Target::record_name));
        }
        let found = self.read_tombstones(Vec::from_iter(names)).await?;
        let check = |message: &MessageRef| Redaction::of(chat, message, |target| found.get(target));
        Ok(messages.iter().map(check).collect())
    }

    async fn read_tombstones(&self, names: Vec<String>) -> Result<HashMap<Target, Tombstone>> {
        let records = self.commerce.records.with_consistency(Consistency::Leader);
        let partition = partition()?;
        let mut found = HashMap::new();
        for batch in names.chunks(MAX_CONCURRENT_READS) {
            let reads: Vec<_> = batch
                .iter()
                .map(|name| records.get::<Tombstone>(&partition, name))
                .collect();
            for stored in try_join_all(reads).await?.into_iter().flatten() {
                found.insert(stored.value.target.clone(), stored.value);
            }
        }
        Ok(found)
    }

    /// The messages as viewers get them. An edge that is cut off returns only the live ones.
    #[erased::boxed]
    pub async fn redact(&self, chat: &ChatId, messages: Vec<ChatMessage>) -> Result<Vec<ChatMessage>> {
        if self.is_cut_off() {
            let live = |message: ChatMessage| self.check_live(chat, &MessageRef::from(&message))?.apply(message);
            return Ok(messages.into_iter().filter_map(live).collect());
        }
        let references: Vec<MessageRef> = messages.iter().map(MessageRef::from).collect();
        let checked = self.check(chat, &references).await?.into_iter().zip(messages);
        Ok(checked
            .filter_map(|(redaction, message)| redaction.apply(message))
            .collect())
    }
}

/// Reads the tombstones at the start, and whenever the log of revoked tokens has grown. Any entry counts, because it may
/// have deleted a tombstone's marker. `token_cursors` changes after each successful poll of that log.
#[erased::boxed]
pub async fn follow(
    redactions: Weak<Redactions>,
    mut token_cursors: watch::Receiver<Option<String>>,
    poll_interval: Duration,
) {
    let mut last_cursor = None;
    let mut is_stale = true;
    loop {
        let polled = timeout(poll_interval + POLL_GRACE, token_cursors.changed()).await;
        let Some(redactions) = redactions.upgrade() else { return };
        match polled {
            Ok(Ok(())) => {
                let cursor = token_cursors.borrow_and_update().clone();
                if is_stale || redactions.is_cut_off() || cursor != last_cursor {
                    is_stale = !redactions.refresh().await;
                }
                last_cursor = cursor;
            }
            Ok(Err(_)) => return,
            Err(_) => redactions.note_cut_off(),
        }
    }
}
