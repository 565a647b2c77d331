//! Home ids: the ids of accounts that were created on a chosen shard, to keep them in their user's region.
//!
//! An identity's own id is a hash, so its shard cannot be chosen. A home id starts with the same 88 bits, and ends with
//! a marker and a nonce that selects the shard. The record under the identity's own id is then a permanent alias of the
//! home id, which takes the identity's place in everything else, linking included.
//!
//! ```text
//!   m-3f9c0a51d7e2b8846c1f0d 92ab47 e105    the identity's id; alias_of: the home id
//!   m-3f9c0a51d7e2b8846c1f0d b0a7ed 0002    the account
//! ```
//!
//! A home id keeps the form of an account id, because released clients recognize accounts by it.

use super::Account;
use alloc::format;
use auction::Id;

/// `m-` and 22 hex digits.
const SHARED_LEN: usize = 24;
const MARKER: &str = "b0a7ed";
const NONCE_LEN: usize = 4;

/// The home ids that an identity can have, in order of preference.
pub fn home_ids(identity: &Id) -> impl Iterator<Item = Id> + '_ {
    let shared = identity.as_str().get(..SHARED_LEN);
    (0..=u16::MAX).map_while(move |nonce| Id::parse(&format!("{}{MARKER}{nonce:04x}", shared?)))
}

/// Whether an id has the form of a home id.
#[must_use]
pub fn is_home_id(id: &Id) -> bool {
    let tail = id.as_str().get(SHARED_LEN..).and_then(|tail| tail.strip_prefix(MARKER));
    id.as_str().starts_with("m-") && tail.is_some_and(|nonce| nonce.len() == NONCE_LEN)
}

/// Whether `account` is one of the identity's home ids.
#[must_use]
pub fn is_home_of(account: &Id, identity: &Id) -> bool {
    is_home_id(account) && account.as_str().get(..SHARED_LEN) == identity.as_str().get(..SHARED_LEN)
}

impl Account {
    /// The home id, if this record is an identity's alias of one.
    #[must_use]
    pub fn home(&self) -> Option<&Id> {
        self.alias_of.as_ref().filter(|to| is_home_of(to, &self.id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::account::{AccountCommand, AccountError, AccountOp, Accounts, LinkOp};
    use alloc::string::String;

    fn identity() -> Id {
        Id::parse("m-3f9c0a51d7e2b8846c1f0d92ab47e105").unwrap()
    }

    #[test]
    fn a_home_id_belongs_to_one_identity() {
        let home = home_ids(&identity()).nth(2).unwrap();
        assert_eq!(home.as_str(), "m-3f9c0a51d7e2b8846c1f0db0a7ed0002");
        assert!(is_home_of(&home, &identity()));
        assert!(!is_home_id(&identity()));
        for other in ["m-3f9c0a51d7e2b8846c1f0e92ab47e105", "m-ann"] {
            assert!(!is_home_of(&home, &Id::parse(other).unwrap()), "{other}");
        }
    }

    #[test]
    fn the_first_command_decides_where_an_identity_has_its_account() {
        let [first, second] = [0, 1].map(|nonce| home_ids(&identity()).nth(nonce).unwrap());
        let choose = |home: &Id| {
            let (to, from) = (Some(home.clone()), None);
            AccountOp::Link(LinkOp::SetAlias { to, from })
        };
        let sign_in = AccountOp::SignIn {
            issuer: "https://id.example".into(),
            subject: "ann".into(),
            name: "Ann".into(),
            session: Id::parse("s").unwrap(),
            device: String::new(),
            idle_timeout_ms: 100,
        };
        for (winner, home, sessions) in [(choose(&first), Some(&first), 0), (sign_in, None, 1)] {
            let mut accounts = Accounts::default();
            let mut apply = |op| {
                let (account, now_ms) = (identity(), 1);
                accounts.apply(&AccountCommand { account, now_ms, op })
            };
            apply(winner).unwrap();
            assert_eq!(apply(choose(&second)), Err(AccountError::Taken));
            let record = apply(AccountOp::Read).unwrap();
            assert_eq!((record.home(), record.sessions.len()), (home, sessions));
            apply(AccountOp::Erase).unwrap();
            let erased = apply(AccountOp::Read).ok();
            assert_eq!(erased.as_ref().and_then(|record| record.home()), home);
        }
    }
}
