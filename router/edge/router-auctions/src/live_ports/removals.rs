//! Gives rooms access to the tombstones of chat messages.

use auction::{AuctionId, Id};
use futures_util::stream::BoxStream;
use router_core::{chat_update::ChatUpdate, ports::ChatMessage};
use router_live::ports::{ChatRemovals, PublishChat};
use router_users::redactions::{ChatId, Redactions, RoomRedactor};
use std::sync::Arc;

/// The tombstones, as this edge has mirrored them.
pub struct StoredRemovals {
    pub redactions: Arc<Redactions>,
    /// The number of messages that a room buffers.
    pub chat_buffer_len: usize,
}

#[erased::boxed]
impl ChatRemovals for StoredRemovals {
    fn is_cut_off(&self) -> bool {
        self.redactions.is_cut_off()
    }

    fn changes(&self) -> BoxStream<'static, ()> {
        self.redactions.changes()
    }

    fn name_erased_until_ms(&self, user: &Id) -> Option<u64> {
        self.redactions.name_erased_until_ms(user)
    }

    async fn is_removed_retry(&self, room: &AuctionId, message: &ChatMessage) -> bool {
        self.redactions.is_removed_retry(room, message).await
    }

    async fn filter(
        &self,
        room: AuctionId,
        seller: Id,
        mut messages: BoxStream<'static, ChatMessage>,
        publish: PublishChat,
    ) {
        let chat = ChatId { room, seller };
        let mut redactor = RoomRedactor::new(self.redactions.clone(), chat, self.chat_buffer_len);
        while let Some(update) = redactor.next_update(&mut messages).await {
            let is_shown = publish(&update);
            if is_shown && let ChatUpdate::Item(message) = update {
                redactor.remember(message);
            }
        }
    }
}
