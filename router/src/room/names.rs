//! Names of people with accounts who appear in a room: one frame with the newest of them, shared by all who watch.
//!
//! Deliberately absent: guests, whose ids tell their names.

use super::Room;
use crate::{accounts::name_cache::is_member, dto::Say};
use auction::{Event, Id};
use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};
use tokio::sync::mpsc;

/// People that wait to be looked up. Whoever finds no place is named again with the next bid.
pub(super) const WAITING_MAX: usize = 64;
/// Names that a room tells.
const TOLD_MAX: usize = 64;
/// Before somebody whose shard didn't answer is looked up again.
const AGAIN: Duration = Duration::from_secs(1);

impl Room {
    /// Somebody appears.
    pub(super) fn appears(&self, id: Option<&Id>) {
        if let Some(id) = id.filter(|id| is_member(id)) {
            let _ = self.unnamed.try_send(id.clone());
        }
    }

    /// Whoever an event names.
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

/// Looks up who appears, and tells the room what is new.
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
