//! Loads chat history from Redis at a new leader, and writes it again after a Redis outage.

use super::{ChatRegistry, ChatRoom, OpenChat};
use crate::redis_state::RedisState;
use auction::AuctionId;
use parking_lot::Mutex;
use std::{collections::HashMap, sync::Weak, time::Duration};
use tokio::{sync::watch, time};

/// Minimum interval between full rewrites, so that they do not overload a flapping Redis. Longer than the interval at
/// which edges poll it.
const MIN_BACKOFF: Duration = Duration::from_secs(2);
/// Maximum backoff for a Redis that fails after every rewrite, as one that is out of memory does.
const MAX_BACKOFF: Duration = Duration::from_secs(300);

impl ChatRegistry {
    /// Opens an auction's chat with the history that earlier leaders saved, unless it is already open. Call this before
    /// any other operation on the chat.
    #[erased::boxed]
    pub async fn load_history(&self, auction: &AuctionId, epoch: u64) {
        let is_open = || {
            self.chats
                .lock()
                .get(auction)
                .is_some_and(|chat| chat.room.epoch == epoch)
        };
        if !self.redis.is_configured() || is_open() {
            return;
        }
        let history = self.redis.recent(auction, epoch).await;
        // A concurrent caller may have opened it with the same history.
        if !history.is_empty() && !is_open() {
            let mut chats = self.chats.lock();
            if let Some(opened) = self.open_room(&mut chats, auction, epoch) {
                opened.room = ChatRoom::with_history(epoch, self.limits, history);
            }
        }
    }
}

/// Rewrites all chat history whenever Redis recovers, because it missed messages and may have lost the rest.
pub(super) async fn rewrite_after_outages(
    chats: Weak<Mutex<HashMap<AuctionId, OpenChat>>>,
    redis: RedisState,
    mut recoveries: watch::Receiver<u64>,
) {
    let mut backoff = MIN_BACKOFF;
    while recoveries.changed().await.is_ok() {
        let Some(chats) = chats.upgrade() else { return };
        let auctions: Vec<AuctionId> = chats.lock().keys().cloned().collect();
        for auction in auctions {
            let Some(permit) = redis.reserve().await else { return };
            // Read and enqueue under the lock, so that a later deletion is enqueued later.
            let all = chats.lock();
            let lines = all.get(&auction).map(|chat| chat.room.after(None));
            if let Some(lines) = lines.filter(|lines| !lines.is_empty()) {
                permit.send((auction, lines));
            }
        }
        time::sleep(backoff).await;
        backoff = if recoveries.has_changed().unwrap_or_default() {
            (backoff * 2).min(MAX_BACKOFF)
        } else {
            MIN_BACKOFF
        };
    }
}
