//! The leader's side of presence: sums the edges' viewers and reactions, and broadcasts reaction totals.
//!
//! The first reaction is broadcast at once and starts a cooldown, after which any later ones go out together. Each edge
//! therefore gets at most one message a second, however many edges report.

use super::{ChatRegistry, OpenChat, control_event};
use auction::AuctionId;
use router_core::{
    ports::{ChatEvent, ReactionCounts},
    presence::{PresenceReport, RemotePresence},
};
use std::time::Duration;

const BROADCAST_INTERVAL: Duration = Duration::from_secs(1);

impl OpenChat {
    fn broadcast_reactions(&mut self, auction: &AuctionId) {
        self.cooling_reactions = Some(self.reactions);
        let totals = control_event(auction, ChatEvent::Reactions(self.reactions));
        let _ = self.subscribers.send(totals);
    }
}

impl ChatRegistry {
    /// Records an edge's presence report, and returns the other edges' counts. It does not open a room: that would skip
    /// loading the history, and there would be no subscriber anyway.
    pub fn report_presence(&self, auction: &AuctionId, epoch: u64, report: &PresenceReport) -> RemotePresence {
        let now_ms = self.started.elapsed().as_millis() as u64;
        let mut chats = self.chats.lock();
        let Some(chat) = chats.get_mut(auction).filter(|chat| chat.room.epoch == epoch) else {
            return RemotePresence::default();
        };
        for (sum, more) in chat.reactions.iter_mut().zip(report.reactions) {
            *sum = sum.saturating_add(more);
        }
        if report.reactions != ReactionCounts::default() && chat.cooling_reactions.is_none() {
            chat.broadcast_reactions(auction);
            erased::spawn(self.clone().cool_down(auction.clone(), epoch));
        }
        chat.presence.record(report, now_ms)
    }

    /// Broadcasts the totals at intervals, until they stop changing.
    async fn cool_down(self, auction: AuctionId, epoch: u64) {
        loop {
            tokio::time::sleep(BROADCAST_INTERVAL).await;
            let mut chats = self.chats.lock();
            let Some(chat) = chats.get_mut(&auction).filter(|chat| chat.room.epoch == epoch) else {
                return;
            };
            if chat.cooling_reactions.take().is_none_or(|sent| sent == chat.reactions) {
                return;
            }
            chat.broadcast_reactions(&auction);
        }
    }
}
