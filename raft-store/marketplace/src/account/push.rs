//! Web Push subscriptions: a browser's push endpoint (RFC 8030) and its message encryption keys (RFC 8291).
//!
//! A subscription belongs to a session and ends with it. The sender (`router-outbound`) removes subscriptions that the
//! push service no longer knows.

use super::{Account, AccountError, TEXT_MAX};
use alloc::string::String;
use auction::Id;

/// Maximum length of an endpoint URL, in bytes.
pub const ENDPOINT_MAX: usize = 2_048;

/// A session's Web Push subscription.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct PushSubscription {
    /// The URL that messages are posted to.
    pub endpoint: String,
    /// The browser's public key, base64url.
    pub key: String,
    /// The browser's authentication secret, base64url.
    pub auth: String,
    /// The application server (VAPID) public key that the subscription is bound to, base64url.
    pub vapid_key: String,
}

impl PushSubscription {
    pub(super) fn is_within_limits(&self) -> bool {
        self.endpoint.len() <= ENDPOINT_MAX && self.texts()[1..].iter().all(|text| text.len() <= TEXT_MAX)
    }

    pub(super) fn texts(&self) -> [&str; 4] {
        [&self.endpoint, &self.key, &self.auth, &self.vapid_key]
    }
}

impl Account {
    /// Whether any session has a push subscription.
    #[must_use]
    pub fn has_push_subscription(&self) -> bool {
        self.sessions.values().any(|session| session.push.is_some())
    }

    pub(super) fn set_push(&mut self, session: &Id, to: Option<&PushSubscription>) -> Result<(), AccountError> {
        let session = self.sessions.get_mut(session).ok_or(AccountError::SessionEnded)?;
        session.push = to.cloned();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::account::{AccountCommand, AccountOp, Accounts};

    #[test]
    fn subscriber_index_follows_sessions() {
        let id = |text: &str| Id::parse(text).unwrap();
        let mut accounts = Accounts::default();
        let mut apply = |op| {
            let result = accounts.apply(&AccountCommand {
                account: id("m-ann"),
                now_ms: 1,
                op,
            });
            (result.map(|_| ()), accounts.push_changes(1, None).accounts.len())
        };
        let sign_in = AccountOp::SignIn {
            issuer: "https://id.example".into(),
            subject: "ann".into(),
            name: "Ann".into(),
            session: id("s"),
            device: String::new(),
            idle_timeout_ms: 1_000,
        };
        let set_push = |session: &str, to| AccountOp::SetPush {
            session: id(session),
            to,
        };
        assert_eq!(apply(sign_in), (Ok(()), 0));
        assert_eq!(
            apply(set_push("other", Some(PushSubscription::default()))),
            (Err(AccountError::SessionEnded), 0)
        );
        let endpoint = "x".repeat(ENDPOINT_MAX + 1);
        let long = PushSubscription {
            endpoint,
            ..PushSubscription::default()
        };
        assert_eq!(apply(set_push("s", Some(long))), (Err(AccountError::TooLong), 0));
        assert_eq!(apply(set_push("s", Some(PushSubscription::default()))), (Ok(()), 1));
        assert_eq!(apply(set_push("s", None)), (Ok(()), 0));
        assert_eq!(apply(set_push("s", Some(PushSubscription::default()))), (Ok(()), 1));
        assert_eq!(apply(AccountOp::SignOut { session: Some(id("s")) }), (Ok(()), 0));
    }
}
