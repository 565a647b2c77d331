//! Publishes the `lot` frame, which names the show of a room's auction. The room reads it for all of its viewers.
//!
//! Only a draft can join or leave a show, so a draft is polled and any other auction is read once. A stand-alone
//! auction has no such frame.

use super::{Room, Rooms, event_buffer::Topic};
use crate::ports::LotShow;
use auction::{AuctionId, Phase};
use axum::extract::ws::Utf8Bytes;
use router_core::frames::ServerFrame;
use site_types::ids::RoomId;
use std::time::Duration;
use tokio::time;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Runs until the auction's show is known and can no longer change.
pub(super) async fn publish_show(room: &Room) {
    let RoomId::Auction(lot) = RoomId::of(&room.id) else {
        return;
    };
    let mut published: Option<LotShow> = None;
    loop {
        // Checked before the read, which then sees every change from before the start.
        let is_final = *room.head.borrow() > 0 || room.private_view().is_none_or(|view| view.phase != Phase::Draft);
        if let Ok(show) = room.registry.shows.show_of(&lot).await {
            if show != published {
                let frame = room.encode(&ServerFrame::Lot {
                    a: room.id.as_str(),
                    show: show.as_ref().map(|show| show.id.as_id().as_str()),
                    show_title: show.as_ref().map(|show| show.title.as_str()),
                });
                room.buffers.lock().frames.set(Topic::Lot, frame);
                room.fanout.wake();
                published = show;
            }
            room.is_show_known.send_replace(true);
            if is_final {
                return;
            }
        }
        time::sleep(POLL_INTERVAL).await;
    }
}

impl Rooms {
    /// The `lot` frame for a viewer who may not join a draft. Waits briefly for the room's first read.
    #[erased::boxed]
    pub async fn lot_frame(&self, id: &AuctionId) -> Option<Utf8Bytes> {
        let room = self.get(id)?;
        let mut is_known = room.is_show_known.subscribe();
        let timeout = Duration::from_millis(self.options.node_timeout_ms);
        time::timeout(timeout, is_known.wait_for(|known| *known))
            .await
            .ok()?
            .ok()?;
        room.buffers.lock().frames.get(Topic::Lot)
    }
}
