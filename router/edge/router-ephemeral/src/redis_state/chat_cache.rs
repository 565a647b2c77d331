//! Removes wiped messages and erased names from the chat history in Redis.
//!
//! The archive does not list every sender's chats. A leader therefore also filters the chats that it writes to, since
//! each write postpones the expiry of all their messages.

use super::{ChatWrite, HISTORY_TTL_S, Inner, RedisState, chat_key, decode_message, encode_message};
use auction::AuctionId;
use futures_util::future::{BoxFuture, join_all};
use router_core::ports::{CacheFilter, ChatCache, ChatMessage};
use std::{collections::HashSet, sync::Arc, time::Duration};
use tokio::time::Instant;

const REFILTER_INTERVAL: Duration = Duration::from_secs(60);

/// The chats that the writer has filtered in the current interval.
pub(super) struct FilteredChats {
    rooms: HashSet<AuctionId>,
    since: Instant,
}

impl FilteredChats {
    pub(super) fn new() -> FilteredChats {
        FilteredChats {
            rooms: HashSet::new(),
            since: Instant::now(),
        }
    }

    /// Filters the written chats that are due. One that fails is due again at its next write.
    pub(super) async fn filter_written(&mut self, redis: &Inner, writes: &[ChatWrite]) {
        if redis.chat_filter.get().is_none() {
            return;
        }
        if self.since.elapsed() >= REFILTER_INTERVAL {
            *self = FilteredChats::new();
        }
        let mut due = Vec::new();
        for (room, _) in writes {
            if !self.rooms.contains(room) && !due.contains(&room) {
                due.push(room);
            }
        }
        let mut requests = Vec::new();
        for room in due {
            requests.push(async move { redis.filter_stored(room).await.map(|()| room.clone()) });
        }
        let filtered = join_all(requests).await;
        self.rooms.extend(filtered.into_iter().flatten());
    }
}

impl RedisState {
    /// `None` without Redis.
    #[must_use]
    pub fn chat_cache(&self) -> Option<Arc<dyn ChatCache>> {
        let inner: Arc<Inner> = self.0.clone()?;
        Some(inner)
    }
}

impl Inner {
    pub(super) fn storable(&self, room: &AuctionId, message: ChatMessage) -> Option<ChatMessage> {
        match self.chat_filter.get() {
            Some(filter) => filter(room, message),
            None => Some(message),
        }
    }

    async fn filter_stored(&self, room: &AuctionId) -> Option<()> {
        let key = chat_key(room);
        let mut request = redis::cmd("ZRANGE");
        request.arg(&key).arg(0).arg(-1);
        let members: Vec<String> = self.cmd("chat", &request).await?;
        for member in members {
            let Some(message) = decode_message(&member) else {
                continue;
            };
            let kept = self.storable(room, message.clone());
            if kept.as_ref() == Some(&message) {
                continue;
            }
            let mut pipe = redis::pipe();
            pipe.cmd("ZREM").arg(&key).arg(&member).ignore();
            if let Some(kept) = kept {
                pipe.cmd("ZADD").arg(&key).arg(0).arg(encode_message(&kept)).ignore();
                // Removing the last member deletes the key with its TTL.
                pipe.cmd("EXPIRE").arg(&key).arg(HISTORY_TTL_S).ignore();
            }
            self.pipe::<()>("chat", &pipe).await?;
        }
        Some(())
    }
}

impl ChatCache for Inner {
    fn set_filter(&self, filter: CacheFilter) {
        let _ = self.chat_filter.set(filter);
    }

    fn scrub<'a>(&'a self, room: &'a AuctionId) -> BoxFuture<'a, Option<()>> {
        Box::pin(self.filter_stored(room))
    }
}
