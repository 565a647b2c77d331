//! Publishes the display names of the registered users that appear in a room, as one frame shared by all viewers.
//!
//! Guests are skipped, because their ids contain their names.

use super::{Room, event_buffer::Topic};
use auction::{Event, Id};
use futures_util::StreamExt;
use router_core::{
    frames::ServerFrame,
    http::problem::Problem,
    util::{ids::is_registered, time::wall_ms},
};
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

struct KnownName {
    id: Id,
    name: Option<String>,
    read_ms: u64,
}

/// Resolves queued names, drops erased ones, and publishes changes.
pub(super) async fn publish_names(room: Arc<Room>, mut lookups: mpsc::Receiver<Id>) {
    let mut published: VecDeque<KnownName> = VecDeque::new();
    let mut tombstones = room.registry.removals.changes();
    loop {
        let has_changed = tokio::select! {
            id = lookups.recv() => {
                let Some(id) = id else { return };
                add(&room, &mut published, id).await
            }
            Some(()) = tombstones.next() => drop_erased(&room, &mut published),
        };
        if has_changed {
            publish(&room, &published);
        }
    }
}

async fn read_name(room: &Room, id: &Id, now_ms: u64) -> Result<Option<String>, Problem> {
    let erased_ms = room.registry.removals.name_erased_until_ms(id).unwrap_or(0);
    if now_ms <= erased_ms {
        return Ok(None);
    }
    let max_age = Duration::from_millis(now_ms - erased_ms);
    room.registry.users.name_within(id, max_age).await
}

/// Returns whether the names have changed.
async fn add(room: &Room, published: &mut VecDeque<KnownName>, id: Id) -> bool {
    let read_ms = wall_ms();
    let Ok(name) = read_name(room, &id, read_ms).await else {
        tokio::time::sleep(RETRY_DELAY).await;
        room.queue_name(Some(&id));
        return false;
    };
    if published.iter().any(|known| known.id == id && known.name == name) {
        return false;
    }
    published.retain(|known| known.id != id);
    if published.len() >= MAX_NAMES {
        // Only a snapshot queues the seller, so that name would never come back.
        let is_seller_oldest = published.front().map(|known| &known.id) == room.seller().as_ref();
        published.remove(usize::from(is_seller_oldest));
    }
    published.push_back(KnownName { id, name, read_ms });
    true
}

/// Returns whether the names have changed.
fn drop_erased(room: &Room, published: &mut VecDeque<KnownName>) -> bool {
    let before = published.len();
    published.retain(|known| Some(known.read_ms) > room.registry.removals.name_erased_until_ms(&known.id));
    published.len() < before
}

fn publish(room: &Room, published: &VecDeque<KnownName>) {
    let names = published
        .iter()
        .filter_map(|known| Some((known.id.as_str(), known.name.as_deref()?)));
    let names: BTreeMap<&str, &str> = names.collect();
    let frame = room.encode(&ServerFrame::Names {
        a: room.id.as_str(),
        names,
    });
    room.buffers.lock().frames.set(Topic::Names, frame);
    room.fanout.wake();
}
