//! Single-use, rotating refresh tokens (called `key` in the API).
//!
//! A token is a signed triple of account, session and rotation counter. The account's shard stores the current counter
//! and increments it on each use. A refresh token is never accepted as an access token.

use super::signer::Signer;
use auction::Id;
use router_core::http::problem::{EdgeCode, Problem};

const PURPOSE: &str = "session";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RefreshToken {
    pub account: Id,
    pub session: Id,
    pub rotation: u32,
}

impl RefreshToken {
    pub fn encode(&self, signer: &Signer) -> String {
        let RefreshToken {
            account,
            session,
            rotation,
        } = self;
        signer.sign(PURPOSE, &format!("{account}.{session}.{rotation}"))
    }

    /// Parses a token from a request. An invalid one is reported as an ended session.
    pub fn parse(signer: &Signer, token: &str) -> Result<RefreshToken, Problem> {
        RefreshToken::decode(signer, token).ok_or_else(|| Problem::edge(EdgeCode::SessionEnded))
    }

    pub fn decode(signer: &Signer, key: &str) -> Option<RefreshToken> {
        let verified = signer.verify(PURPOSE, key)?;
        let mut parts = verified.text.split('.');
        Some(RefreshToken {
            account: Id::parse(parts.next()?)?,
            session: Id::parse(parts.next()?)?,
            rotation: parts.next()?.parse().ok()?,
        })
    }
}
