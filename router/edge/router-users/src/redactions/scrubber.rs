//! Overwrites wiped texts in this node's archive, and removes them and erased names from Redis.
//!
//! Every node does so for every tombstone, and again at each start. That covers a node that was down, without a cursor.
//! It also does so after its chat logs were salvaged.
//!
//! A wipe that found no message has nothing to overwrite it with. The message may still be in a node's outbox, so each
//! node looks for it until its own outbox is empty, and repeats the wipe if it appears.

use super::{
    archived::{self, ListRange},
    service::Redactions,
    tombstones::{LOG_LEN, Target, Tombstone, WIPE_PREFIX},
};
use crate::revocations::partition;
use archive::Archive;
use auction::{AuctionId, Id};
use commerce_core::records::Page;
use commerce_types::error::Result;
use futures_util::FutureExt as _;
use router_core::{
    ports::{ChatCache, ChatMessage},
    records::OwnChatRecord,
    util::time::wall_ms,
};
use std::{
    collections::BTreeSet,
    sync::{Arc, Weak},
    time::Duration,
};
use tokio::{sync::watch, time::timeout};

const PAGE_SIZE: usize = 100;
const RETRY_DELAY: Duration = Duration::from_secs(10);
/// Another node's archive that hangs must not stop the other wipes.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a tombstone is applied repeatedly, because copies of its messages may still be queued.
const SETTLE_MS: u64 = 30_000;
/// After this time, every chat in Redis has expired or was filtered by a leader that wrote to it.
const NAME_WINDOW_MS: u64 = 2 * 86_400_000;

/// Runs until the edge is dropped. It makes no request while there is nothing to overwrite.
#[erased::boxed]
pub async fn scrub(redactions: Weak<Redactions>, cache: Option<Arc<dyn ChatCache>>) {
    let Some(current) = redactions.upgrade() else { return };
    let mut mirror = current.mirror.subscribe();
    let mut salvaged = current.archive.as_ref().and_then(Archive::chat_logs_salvaged);
    drop(current);
    if let Some(cache) = &cache {
        let mirror = mirror.clone();
        cache.set_filter(Box::new(move |room: &AuctionId, message: ChatMessage| {
            mirror.borrow().storable(room, message)
        }));
    }
    let mut seen = 0;
    let mut has_gap = false;
    let mut pending: Vec<Tombstone> = Vec::new();
    loop {
        {
            let current = mirror.borrow_and_update();
            has_gap |= current.added - seen >= LOG_LEN;
            pending.extend(current.since(seen).filter(|tombstone| needs_scrub(tombstone)).cloned());
            seen = current.added;
        }
        let Some(redactions) = redactions.upgrade() else { return };
        let stores = Stores {
            redactions,
            cache: cache.clone(),
        };
        if has_gap && let Ok(wipes) = stores.all_wipes().await {
            pending.extend(wipes);
            has_gap = false;
        }
        for tombstone in std::mem::take(&mut pending) {
            let is_settled = wall_ms() > tombstone.until_ms + SETTLE_MS;
            let is_applied = stores.apply(&tombstone).await.is_some();
            let repeated = timeout(SEARCH_TIMEOUT, stores.repeat_missed_wipe(&tombstone)).await;
            if !is_applied || repeated != Ok(Some(())) || !is_settled {
                pending.push(tombstone);
            }
        }
        drop(stores);
        tokio::select! {
            changed = mirror.changed() => if changed.is_err() { return },
            () = tokio::time::sleep(RETRY_DELAY), if has_gap || !pending.is_empty() => {}
            () = next_salvage(salvaged.as_mut()) => has_gap = true,
        }
    }
}

async fn next_salvage(salvaged: Option<&mut watch::Receiver<u64>>) {
    if let Some(salvaged) = salvaged
        && salvaged.changed().await.is_ok()
    {
        return;
    }
    std::future::pending::<()>().await;
}

fn needs_scrub(tombstone: &Tombstone) -> bool {
    match tombstone.target {
        Target::Text(..) => true,
        Target::Name(_) => tombstone.until_ms + NAME_WINDOW_MS > wall_ms(),
        _ => false,
    }
}

struct Stores {
    redactions: Arc<Redactions>,
    cache: Option<Arc<dyn ChatCache>>,
}

impl Stores {
    /// Includes the wipes that have left the log.
    async fn all_wipes(&self) -> Result<Vec<Tombstone>> {
        let records = &self.redactions.commerce.records;
        let mut wipes = Vec::new();
        let mut cursor = WIPE_PREFIX.to_owned();
        loop {
            let page = Page {
                after: Some(cursor.as_str()),
                ..Page::first(PAGE_SIZE)
            };
            let mut stored = records.list::<Tombstone>(&partition()?, page).await?;
            stored.retain(|record| record.name.starts_with(WIPE_PREFIX));
            let Some(last) = stored.last() else { return Ok(wipes) };
            cursor.clone_from(&last.name);
            wipes.extend(stored.into_iter().map(|record| record.value));
        }
    }

    /// `None` if a store is unavailable. The stores report their own outages.
    async fn apply(&self, tombstone: &Tombstone) -> Option<()> {
        if let Some(archive) = &self.redactions.archive
            && !tombstone.blanks.is_empty()
        {
            archive.put_records(tombstone.blanks.clone()).await.ok()?;
        }
        let Some(cache) = &self.cache else { return Some(()) };
        let rooms = match &tombstone.target {
            Target::Text(room, ..) => BTreeSet::from([room.clone()]),
            Target::Name(user) => self.rooms_of(user).await?,
            _ => BTreeSet::new(),
        };
        for room in rooms {
            cache.scrub(&room).await?;
        }
        Some(())
    }

    /// Repeats a wipe that found no message. `None` if a store is unavailable, or the message may still arrive.
    async fn repeat_missed_wipe(&self, tombstone: &Tombstone) -> Option<()> {
        let (Target::Text(room, position, shown_ms), []) = (&tombstone.target, &tombstone.blanks[..]) else {
            return Some(());
        };
        let redactions = &self.redactions;
        // Read before the search, so that an upload between the two is not missed.
        let mut is_final = redactions.journal.flushed().now_or_never().is_some();
        // The moderator's time may be inexact.
        for at_ms in [Some(*shown_ms), None] {
            let found = archived::messages(redactions, room, at_ms).await;
            is_final &= found.is_complete;
            let mut covered = found.items.iter().filter(|message| message.at_ms <= tombstone.until_ms);
            let Some(message) = covered.find(|message| (message.chat_epoch, message.cseq) == *position) else {
                continue;
            };
            // The log must stay in the order of time.
            let until_ms = tombstone.until_ms.max(wall_ms());
            let target = Target::Text(room.clone(), *position, message.at_ms);
            let repeat = Tombstone {
                blanks: archived::blanks(redactions, room, message, &tombstone.by).await?,
                ..Tombstone::new(target, &tombstone.by, until_ms)
            };
            return redactions.append(repeat).await.ok().map(drop);
        }
        is_final.then_some(())
    }

    /// The chats in which this node's archive has messages of a user.
    async fn rooms_of(&self, user: &Id) -> Option<BTreeSet<AuctionId>> {
        let range = ListRange::since(format!("said/{user}"), 0);
        let mut rooms = BTreeSet::new();
        for record in range.read(&self.redactions, None).await? {
            if let Ok(message) = serde_json::from_str::<OwnChatRecord>(&record.body) {
                rooms.extend(Id::parse(&message.auction));
            }
        }
        Some(rooms)
    }
}
