//! Sessions and refresh token rotation. Each token generation can be used once (see `account`).

use super::{Account, AccountError, PushSubscription};
use alloc::string::String;
use auction::Id;

/// Maximum number of sessions per account. The least recently used one is evicted.
pub const SESSIONS_MAX: usize = 16;
/// Grace period after a rotation in which the previous token is still accepted, in case the response was lost.
pub const REFRESH_GRACE_MS: u64 = 30_000;

/// One signed-in browser or other client.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Session {
    /// The generation of the current refresh token.
    pub generation: u32,
    /// Unix time of the last rotation.
    pub refreshed_ms: u64,
    /// Unix time of the sign-in.
    pub created_ms: u64,
    /// Unix time at which the session expires unless it is refreshed.
    pub expires_ms: u64,
    /// A human-readable description of the device.
    pub device: String,
    /// The Web Push subscription.
    pub push: Option<PushSubscription>,
}

impl Account {
    pub(super) fn open_session(&mut self, id: &Id, device: &str, now: u64, idle_timeout_ms: u64) {
        if self.sessions.contains_key(id) {
            return;
        }
        while self.sessions.len() >= SESSIONS_MAX {
            let oldest = self.sessions.iter().min_by_key(|(_, session)| session.refreshed_ms);
            let Some(oldest) = oldest.map(|(id, _)| id.clone()) else {
                break;
            };
            self.sessions.remove(&oldest);
        }
        let session = Session {
            generation: 0,
            refreshed_ms: now,
            created_ms: now,
            expires_ms: now.saturating_add(idle_timeout_ms),
            device: device.into(),
            push: None,
        };
        self.sessions.insert(id.clone(), session);
    }

    pub(super) fn refresh(
        &mut self,
        id: &Id,
        generation: u32,
        now: u64,
        idle_timeout_ms: u64,
    ) -> Result<(), AccountError> {
        let session = self.sessions.get_mut(id).ok_or(AccountError::SessionEnded)?;
        if generation == session.generation {
            session.generation = generation.saturating_add(1);
            (session.refreshed_ms, session.expires_ms) = (now, now.saturating_add(idle_timeout_ms));
            return Ok(());
        }
        if generation.checked_add(1) == Some(session.generation)
            && now <= session.refreshed_ms.saturating_add(REFRESH_GRACE_MS)
        {
            return Ok(());
        }
        self.sessions.remove(id);
        Err(AccountError::TokenReused)
    }
}
