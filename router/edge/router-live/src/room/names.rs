//! Publishes the display names of a room's seller and latest bidders, as one frame shared by all viewers.
//!
//! The task follows the room's head and reads the buffered events, so a bid does no work for it. However many users
//! bid, a round looks up at most [`MAX_NAMES`] of them and sends at most one frame.

use super::{Room, event_buffer::Topic};
use auction::{FeedPosition, Id};
use futures_util::{StreamExt, future::join_all};
use router_core::{
    frames::ServerFrame,
    util::{
        ids::{is_guest, is_registered},
        time::wall_ms,
    },
};
use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};
use tokio::time::{sleep, timeout};

/// Names in the frame.
const MAX_NAMES: usize = 64;
/// The minimum time between two rounds.
const ROUND_INTERVAL: Duration = Duration::from_millis(200);
/// The age at which an active user's name is looked up again.
const MAX_AGE_MS: u64 = 10_000;
/// One user's unavailable shard delays the other names by this much.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_DELAY: Duration = Duration::from_secs(1);

struct RoomUser {
    id: Id,
    /// Empty if it was erased.
    name: Option<String>,
    read_ms: u64,
    needs_lookup: bool,
}

#[derive(Default)]
struct RoomNames {
    /// The least recently active user is first.
    users: VecDeque<RoomUser>,
    /// The end of the events that have been read.
    position: Option<FeedPosition>,
}

impl RoomNames {
    fn note_user(&mut self, id: &Id, now_ms: u64) {
        if !is_registered(id) && !is_guest(id) {
            return;
        }
        let index = self.users.iter().rposition(|user| user.id == *id);
        let known = index.and_then(|index| self.users.remove(index));
        let mut user = known.unwrap_or_else(|| RoomUser {
            id: id.clone(),
            name: None,
            read_ms: 0,
            needs_lookup: true,
        });
        user.needs_lookup |= now_ms > user.read_ms + MAX_AGE_MS;
        if self.users.len() == MAX_NAMES {
            self.users.pop_front();
        }
        self.users.push_back(user);
    }

    /// Notes the users of the new events. The leader and the seller come last, so that they are never evicted.
    fn note_events(&mut self, room: &Room, seller: Option<&Id>) {
        let now_ms = wall_ms();
        let buffers = room.buffers.lock();
        let events = &buffers.events;
        let previous = std::mem::replace(&mut self.position, events.position());
        let read = previous.filter(|at| at.epoch == events.epoch).map_or(0, |at| at.offset);
        let unread = events.last.saturating_sub(read).min(MAX_NAMES as u64);
        let bidders = events
            .recent(events.last, unread as usize)
            .flat_map(|event| event.actor.iter().chain(&event.leader));
        let leader = buffers.latest.as_ref().and_then(|latest| latest.leader.as_ref());
        for id in bidders.chain(leader).chain(seller) {
            self.note_user(id, now_ms);
        }
    }

    /// Looks up the names that need it. Returns whether one has changed.
    async fn look_up(&mut self, room: &Room, seller: Option<&Id>) -> bool {
        if !self.has_lookups() {
            return false;
        }
        let users = self.users.iter_mut().filter(|user| user.needs_lookup);
        let lookups: Vec<_> = users.map(|user| user.look_up(room, seller)).collect();
        join_all(lookups).await.contains(&true)
    }

    fn has_lookups(&self) -> bool {
        self.users.iter().any(|user| user.needs_lookup)
    }

    /// Clears the names that were read before their erasure was complete. Returns whether one has changed.
    fn clear_erased(&mut self, room: &Room) -> bool {
        let mut has_changed = false;
        for user in &mut self.users {
            if Some(user.read_ms) <= room.registry.removals.name_erased_until_ms(&user.id) {
                has_changed |= user.name.replace(String::new()).is_none_or(|old| !old.is_empty());
            }
        }
        has_changed
    }

    fn publish(&self, room: &Room) {
        let names = self
            .users
            .iter()
            .filter_map(|user| Some((user.id.as_str(), user.name.as_deref()?)));
        let names: BTreeMap<&str, &str> = names.collect();
        let frame = room.encode(&ServerFrame::Names {
            a: room.id.as_str(),
            names,
        });
        room.buffers.lock().frames.set(Topic::Names, frame);
        room.fanout.wake();
    }
}

impl RoomUser {
    /// Returns whether the name has changed.
    async fn look_up(&mut self, room: &Room, seller: Option<&Id>) -> bool {
        let read_ms = wall_ms();
        let lot = (Some(&self.id) != seller).then_some(&room.id);
        let lookup = timeout(LOOKUP_TIMEOUT, room.registry.users.name_in_room(&self.id, lot));
        let Ok(Ok(name)) = lookup.await else { return false };
        (self.read_ms, self.needs_lookup) = (read_ms, false);
        let has_changed = self.name != name;
        self.name = name;
        has_changed
    }
}

/// Runs a round after each new event and each erasure.
pub(super) async fn publish_names(room: Arc<Room>) {
    let mut names = RoomNames::default();
    let mut head = room.head.subscribe();
    // The first snapshot may have arrived before this task started.
    head.mark_changed();
    let mut tombstones = room.registry.removals.changes();
    loop {
        tokio::select! {
            Ok(()) = head.changed() => {}
            Some(()) = tombstones.next() => {}
            () = sleep(RETRY_DELAY), if names.has_lookups() => {}
            else => return,
        }
        let seller = room.seller();
        names.note_events(&room, seller.as_ref());
        let has_new_name = names.look_up(&room, seller.as_ref()).await;
        if names.clear_erased(&room) || has_new_name {
            names.publish(&room);
        }
        if !names.users.is_empty() {
            sleep(ROUND_INTERVAL).await;
        }
    }
}
