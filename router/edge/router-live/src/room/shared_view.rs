//! Answers HTTP reads of an auction from its room, so that an audience's requests share the room's view.

use super::{Room, RoomStatus, Rooms};
use auction::{AuctionId, AuctionView, Id, Phase};
use router_auth::visibility::authorize_read;
use router_core::{http::problem::Problem, ports::Freshness, presence::PresenceReport};
use std::sync::{Arc, atomic::Ordering};

impl Rooms {
    fn open_room(&self, id: &AuctionId) -> Option<Arc<Room>> {
        self.get(id).filter(|room| *room.status.borrow() == RoomStatus::Open)
    }

    /// The latest `seq` of an auction whose room is open.
    pub fn latest_seq(&self, id: &AuctionId) -> Option<u64> {
        let room = self.open_room(id)?;
        let seq = *room.head.borrow();
        Some(seq)
    }

    /// The people in a room on all edges. The leader knows those on other edges, so this opens no room.
    #[erased::boxed]
    pub async fn audience(&self, id: &AuctionId) -> u64 {
        let report = match self.open_room(id) {
            Some(room) => room.presence_report([0; 4]),
            None => PresenceReport {
                edge: self.routes.me(),
                ..PresenceReport::default()
            },
        };
        let exchange = |node| self.chats.report_presence(node, id, report.clone());
        let others = self.routes.at_leader(self.routes.shard_of(id), exchange).await;
        report.viewers + others.map_or(0, |others| others.viewers)
    }

    /// The seller of a public auction whose room is open. Any version will do, because neither fact can change.
    pub fn public_seller(&self, id: &AuctionId) -> Option<Id> {
        let room = self.open_room(id)?;
        let cached = room.cached_view.lock();
        let view = &cached.as_ref()?.view;
        (!view.is_private() && !view.definition.is_deleted()).then(|| view.definition.seller.clone())
    }

    /// Applies `read` to an open room's cached view, which may be behind the room's events.
    pub(crate) fn read_cached_view<T>(&self, id: &AuctionId, read: impl FnOnce(&AuctionView) -> T) -> Option<T> {
        let room = self.open_room(id)?;
        let cached = room.cached_view.lock();
        Some(read(&cached.as_ref()?.view))
    }

    /// The view of an auction whose room is open, with every event and verdict that this edge has seen. It costs at
    /// most one read per version, which joining viewers share.
    #[erased::boxed]
    pub async fn current_view(&self, id: &AuctionId) -> Option<AuctionView> {
        let room = self.open_room(id)?;
        let head = *room.head.borrow();
        let at_least = head.max(room.expected.load(Ordering::Relaxed));
        room.snapshot(at_least).await.ok()?;
        let view = room.cached_view.lock().as_ref()?.view.clone();
        (!view.definition.is_deleted()).then_some(view)
    }

    /// Like [`authorize_read`], but from the room. If there is none, opens one for the next caller.
    pub async fn authorize_shared(
        self: &Arc<Self>,
        id: &AuctionId,
        check: impl Fn(&AuctionView) -> Result<(), Problem>,
    ) -> Result<AuctionView, Problem> {
        if let Some(view) = self.current_view(id).await {
            let verdict = check(&view);
            // The leader confirms a denial, unless the auction can no longer change.
            if verdict.is_ok() || matches!(view.phase, Phase::Closed(_)) {
                return verdict.map(|()| view);
            }
        }
        let view = authorize_read(&self.routes, id, Freshness::AtLeast(0), check).await?;
        drop(self.guard(id));
        Ok(view)
    }
}
