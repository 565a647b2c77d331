//! Web Push subscriptions: a browser's push endpoint (RFC 8030) and its message encryption keys (RFC 8291).
//!
//! A subscription belongs to a session and ends with it. The sender (`router::push`) removes subscriptions that the
//! push service no longer knows.

use super::{Person, Refusal, TEXT_MAX};
use crate::Id;
use alloc::string::String;

/// Maximum length of an endpoint URL, in bytes.
pub const ENDPOINT_MAX: usize = 2_048;

/// A session's Web Push subscription.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Push {
    /// The URL that messages are posted to.
    pub endpoint: String,
    /// The browser's public key, base64url.
    pub key: String,
    /// The browser's authentication secret, base64url.
    pub auth: String,
    /// The application server (VAPID) public key that the subscription is bound to, base64url.
    pub ours: String,
}

impl Push {
    pub(super) fn fits(&self) -> bool {
        self.endpoint.len() <= ENDPOINT_MAX && self.texts()[1..].iter().all(|text| text.len() <= TEXT_MAX)
    }

    pub(super) fn texts(&self) -> [&str; 4] {
        [&self.endpoint, &self.key, &self.auth, &self.ours]
    }
}

impl Person {
    /// Whether any session has a push subscription.
    #[must_use]
    pub fn listens(&self) -> bool {
        self.sessions.values().any(|session| session.push.is_some())
    }

    pub(super) fn hear(&mut self, session: &Id, to: Option<&Push>) -> Result<(), Refusal> {
        let session = self.sessions.get_mut(session).ok_or(Refusal::Ended)?;
        session.push = to.cloned();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::super::{Ask, People, Wish};
    use super::*;

    #[test]
    fn who_listens_is_known_until_their_last_such_session_ends() {
        let id = |text: &str| Id::parse(text).unwrap();
        let mut people = People::default();
        let mut ask = |wish| {
            let told = people.apply(&Ask {
                person: id("m-ann"),
                now_ms: 1,
                wish,
            });
            (told.map(|_| ()), people.listening().count())
        };
        let sign_in = Wish::SignIn {
            issuer: "https://id.example".into(),
            subject: "ann".into(),
            name: "Ann".into(),
            session: id("s"),
            device: String::new(),
            lasts_ms: 1_000,
        };
        let hear = |session: &str, to| Wish::Push {
            session: id(session),
            to,
        };
        assert_eq!(ask(sign_in), (Ok(()), 0));
        assert_eq!(ask(hear("other", Some(Push::default()))), (Err(Refusal::Ended), 0));
        let endpoint = "x".repeat(ENDPOINT_MAX + 1);
        let long = Push {
            endpoint,
            ..Push::default()
        };
        assert_eq!(ask(hear("s", Some(long))), (Err(Refusal::TooLong), 0));
        assert_eq!(ask(hear("s", Some(Push::default()))), (Ok(()), 1));
        assert_eq!(ask(hear("s", None)), (Ok(()), 0));
        assert_eq!(ask(hear("s", Some(Push::default()))), (Ok(()), 1));
        assert_eq!(ask(Wish::SignOut { session: Some(id("s")) }), (Ok(()), 0));
    }
}
