//! Keys to the next token: what a browser keeps for as long as somebody stays signed in (a refresh token).
//!
//! A key says whose session it opens and which turn of it, under the cluster's seal. The account's shard knows the turn that is
//! good (`auction::people`): a key opens once, and gives the next one. It is no token: it proves nobody anywhere else.

use super::signer::Seals;
use auction::Id;

const USE: &str = "session";

/// What a key opens.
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
