//! Publishes the display names of the registered users that appear in a room, as one frame shared by all viewers.
//!
//! Guests are skipped, because their ids contain their names.

use super::{Room, event_buffer::Topic};
use auction::{Event, Id};
use router_core::{frames::ServerFrame, util::ids::is_registered};
use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};
use tokio::sync::mpsc;

/// Capacity of the lookup queue. A dropped user is queued again by the next bid.
pub(super) const QUEUE_CAPACITY: usize = 64;
/// Names in the frame.
const MAX_NAMES: usize = 64;
const RETRY_DELAY: Duration = Duration::from_secs(1);

impl Room {
    /// Queues a lookup if the id belongs to a registered user.
    pub(super) fn queue_name(&self, id: Option<&Id>) {
        if let Some(id) = id.filter(|id| is_registered(id)) {
            let _ = self.name_lookups.try_send(id.clone());
        }
    }

    /// Queues lookups for an event's actor and leading bidder.
    pub(super) fn queue_names_of(&self, event: &Event) {
        self.queue_name(event.actor.as_ref());
        self.queue_name(
            event
                .leader
                .as_ref()
                .filter(|leader| event.actor.as_ref() != Some(*leader)),
        );
    }
}

/// Resolves queued names and publishes changes.
pub(super) async fn publish_names(room: Arc<Room>, mut lookups: mpsc::Receiver<Id>) {
    let mut published: VecDeque<(Id, Option<String>)> = VecDeque::new();
    while let Some(id) = lookups.recv().await {
        let Ok(name) = room.registry.accounts.name_of(&id).await else {
            tokio::time::sleep(RETRY_DELAY).await;
            room.queue_name(Some(&id));
            continue;
        };
        if published
            .iter()
            .any(|(known, known_name)| *known == id && *known_name == name)
        {
            continue;
        }
        published.retain(|(known, _)| *known != id);
        if published.len() >= MAX_NAMES {
            // Only a snapshot queues the seller, so that name would never come back.
            let is_seller_oldest = published.front().map(|(id, _)| id) == room.seller().as_ref();
            published.remove(usize::from(is_seller_oldest));
        }
        published.push_back((id, name));
        let names = published
            .iter()
            .filter_map(|(id, name)| Some((id.as_str(), name.as_deref()?)));
        let names: BTreeMap<&str, &str> = names.collect();
        let frame = room.encode(&ServerFrame::Names {
            a: room.id.as_str(),
            names,
        });
        room.buffers.lock().frames.set(Topic::Names, frame);
        room.fanout.wake();
    }
}
