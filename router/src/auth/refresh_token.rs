//! Single-use, rotating refresh tokens (called `key` in the API).
//!
//! A token is a signed triple of account, session and rotation counter. The account's shard stores the current counter
//! and increments it on each use. A refresh token is never accepted as an access token.

use super::signer::Seals;
use auction::Id;

const USE: &str = "session";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SessionKey {
    pub(crate) person: Id,
    pub(crate) session: Id,
    pub(crate) turn: u32,
}

impl SessionKey {
    pub(crate) fn sealed(&self, seals: &Seals) -> String {
        let SessionKey { person, session, turn } = self;
        seals.seal(USE, &format!("{person}.{session}.{turn}"))
    }

    pub(crate) fn open(seals: &Seals, key: &str) -> Option<SessionKey> {
        let opened = seals.open(USE, key)?;
        let mut parts = opened.text.split('.');
        Some(SessionKey {
            person: Id::parse(parts.next()?)?,
            session: Id::parse(parts.next()?)?,
            turn: parts.next()?.parse().ok()?,
        })
    }
}
