//! Publishes the display names of the registered users that appear in a room, as one frame shared by all viewers.
//!
//! Guests are skipped, because their ids contain their names.

use super::Room;
use crate::{accounts::name_cache::is_member, dto::Say};
use auction::{Event, Id};
use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};
use tokio::sync::mpsc;

/// Capacity of the lookup queue. A dropped user is queued again by the next bid.
pub(super) const WAITING_MAX: usize = 64;
/// Names in the frame.
const TOLD_MAX: usize = 64;
const AGAIN: Duration = Duration::from_secs(1);

impl Room {
    /// Queues a lookup if the id belongs to a registered user.
    pub(super) fn appears(&self, id: Option<&Id>) {
        if let Some(id) = id.filter(|id| is_member(id)) {
            let _ = self.unnamed.try_send(id.clone());
        }
    }

    /// Queues lookups for an event's actor and leading bidder.
    pub(super) fn appear_in(&self, event: &Event) {
        self.appears(event.actor.as_ref());
        self.appears(
            event
                .leader
                .as_ref()
                .filter(|leader| event.actor.as_ref() != Some(*leader)),
        );
    }
}

/// Resolves queued names and publishes changes.
pub(super) async fn tell(room: Arc<Room>, mut unnamed: mpsc::Receiver<Id>) {
    let mut told: VecDeque<(Id, Option<String>)> = VecDeque::new();
    while let Some(id) = unnamed.recv().await {
        let Ok(name) = room.state.name_of(&id).await else {
            tokio::time::sleep(AGAIN).await;
            room.appears(Some(&id));
            continue;
        };
        if told.iter().any(|(known, called)| *known == id && *called == name) {
            continue;
        }
        told.retain(|(known, _)| *known != id);
        if told.len() >= TOLD_MAX {
            told.pop_front();
        }
        told.push_back((id, name));
        let names = told
            .iter()
            .filter_map(|(id, name)| Some((id.as_str(), name.as_deref()?)));
        let names: BTreeMap<&str, &str> = names.collect();
        let frame = room.encode(&Say::Names {
            a: room.id.as_str(),
            names,
        });
        room.board.lock().names.set(frame);
        room.audience.wake();
    }
}
