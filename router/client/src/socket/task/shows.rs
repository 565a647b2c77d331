//! Tracks the lots that the server joins for a show, so that they resume like any auction after a reconnect.

use super::Task;
use crate::{
    socket::{Position, open::Room},
    wire::Show,
};

/// The server keeps a viewer joined to the current lot and the one before.
const LOTS_JOINED: usize = 2;

impl Task {
    pub(super) fn on_show(&mut self, show: Show) {
        let Some(room) = self.rooms.get_mut(&show.id) else {
            return;
        };
        room.busy_since = None;
        let mode = room.mode;
        let mut shared = self.shared.lock();
        if let Some(current) = show.current.as_ref().filter(|lot| !self.rooms.contains_key(*lot)) {
            self.rooms.insert(
                current.clone(),
                Room {
                    mode,
                    ..Room::default()
                },
            );
            let lots = self.show_lots.entry(show.id.clone()).or_default();
            lots.push(current.clone());
            if lots.len() > LOTS_JOINED {
                let oldest = lots.remove(0);
                self.rooms.remove(&oldest);
                shared.countdowns.remove(&oldest);
            }
        }
        if let Some(latest) = shared.shows.get(&show.id) {
            latest.send_replace(Some(show));
        }
    }

    /// Whether the server joins this auction for a show.
    pub(super) fn is_show_lot(&self, auction: &str) -> bool {
        self.show_lots.values().flatten().any(|lot| lot == auction)
    }

    /// The lot with which a show resumes.
    pub(super) fn lot_to_resume(&self, show: &str) -> Option<(String, Position)> {
        let lot = self.show_lots.get(show)?.last()?;
        Some((lot.clone(), self.rooms.get(lot)?.position?))
    }

    /// Forgets a show's lots. Does nothing for an auction.
    pub(super) fn leave_show(&mut self, show: &str) {
        let mut shared = self.shared.lock();
        shared.shows.remove(show);
        for lot in self.show_lots.remove(show).unwrap_or_default() {
            self.rooms.remove(&lot);
            shared.countdowns.remove(&lot);
        }
    }
}
