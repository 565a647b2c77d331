//! Sessions and refresh token rotation. Each token generation (`turn`) can be used once (see `people`).

use super::{Person, Push, Refusal};
use crate::Id;
use alloc::string::String;

/// Maximum number of sessions per account. The least recently used one is evicted.
pub const SESSIONS_MAX: usize = 16;
/// Grace period after a rotation in which the previous token is still accepted, in case the response was lost.
pub const AGAIN_MS: u64 = 30_000;

/// One signed-in browser or other client.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Session {
    /// The generation of the current refresh token.
    pub turn: u32,
    /// Unix time of the last rotation.
    pub turned_ms: u64,
    /// Unix time of the sign-in.
    pub since_ms: u64,
    /// Unix time at which the session expires unless it is refreshed.
    pub ends_ms: u64,
    /// A human-readable description of the device.
    pub device: String,
    /// The Web Push subscription.
    pub push: Option<Push>,
}

impl Person {
    pub(super) fn open(&mut self, id: &Id, device: &str, now: u64, lasts_ms: u64) {
        if self.sessions.contains_key(id) {
            return;
        }
        while self.sessions.len() >= SESSIONS_MAX {
            let oldest = self.sessions.iter().min_by_key(|(_, session)| session.turned_ms);
            let Some(oldest) = oldest.map(|(id, _)| id.clone()) else {
                break;
            };
            self.sessions.remove(&oldest);
        }
        let session = Session {
            turn: 0,
            turned_ms: now,
            since_ms: now,
            ends_ms: now.saturating_add(lasts_ms),
            device: device.into(),
            push: None,
        };
        self.sessions.insert(id.clone(), session);
    }

    pub(super) fn turn(&mut self, id: &Id, turn: u32, now: u64, lasts_ms: u64) -> Result<(), Refusal> {
        let session = self.sessions.get_mut(id).ok_or(Refusal::Ended)?;
        if turn == session.turn {
            session.turn = turn.saturating_add(1);
            (session.turned_ms, session.ends_ms) = (now, now.saturating_add(lasts_ms));
            return Ok(());
        }
        if turn.checked_add(1) == Some(session.turn) && now <= session.turned_ms.saturating_add(AGAIN_MS) {
            return Ok(());
        }
        self.sessions.remove(id);
        Err(Refusal::Reused)
    }
}
