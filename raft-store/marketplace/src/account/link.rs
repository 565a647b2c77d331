//! Account linking: several identities that sign in to one account.
//!
//! ```text
//!   m-ann   linked: { m-eve: issuer, subject }     the account; its list is authoritative
//!   m-eve   alias_of: m-ann                        an alias that only points to the account
//! ```
//!
//! The two records can be in different shards, which cannot be updated atomically. A sign-in as `m-eve` is therefore
//! redirected to `m-ann`, which accepts it only if it lists `m-eve`. A half-created or half-removed link grants no
//! access, and the identity becomes a separate account again.
//!
//! Only an identity without history can become an alias. Otherwise its auctions, bids and rights would be orphaned.

use super::{Account, AccountError, DEFAULT_RIGHTS, is_home_of};
use alloc::string::String;
use auction::Id;

/// Maximum number of identities linked to an account, in addition to its own.
pub const LINKS_MAX: usize = 8;

/// An additional identity that can sign in to an account.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct LinkedIdentity {
    /// The identity provider. Empty if the account was erased and the link is kept to enforce a ban or revoked rights.
    pub issuer: String,
    /// The user's id at the provider.
    pub subject: String,
    /// Unix time at which the identity was linked.
    pub since_ms: u64,
}

/// An operation on linked identities or handles.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum LinkOp {
    /// Links another identity to this account. `SetAlias` updates that identity's own record.
    Add {
        /// The id derived from `issuer` and `subject`.
        identity: Id,
        /// The identity provider.
        issuer: String,
        /// The user's id at the provider.
        subject: String,
    },
    /// Unlinks an identity.
    Remove {
        /// The identity to unlink.
        identity: Id,
    },
    /// Opens a session for a user who authenticated with a linked identity.
    SignIn {
        /// The linked identity.
        by: Id,
        /// The new session's id. A retry with the same id is idempotent.
        session: Id,
        /// A human-readable description of the device.
        device: String,
        /// The session's idle timeout.
        idle_timeout_ms: u64,
    },
    /// Makes this record an alias of an account. A handle's record is an alias too, but cannot be used to sign in.
    SetAlias {
        /// The target account. `None` removes the alias.
        to: Option<Id>,
        /// The expected current target, for compare-and-set. Nothing changes if the alias points elsewhere.
        from: Option<Id>,
    },
    /// Sets or removes this account's handle.
    SetHandle {
        /// The id of the handle's alias record, or `None` for no handle.
        handle: Option<Id>,
    },
}

impl LinkOp {
    /// Whether the operation grants access, so that a ban must reject it.
    pub(super) fn grants_access(&self) -> bool {
        matches!(self, LinkOp::SignIn { .. } | LinkOp::SetAlias { to: Some(_), .. })
    }

    pub(super) fn texts(&self) -> [&str; 4] {
        match self {
            LinkOp::Add { issuer, subject, .. } => [issuer, subject, "", ""],
            LinkOp::SignIn { device, .. } => [device, "", "", ""],
            LinkOp::Remove { .. } | LinkOp::SetAlias { .. } | LinkOp::SetHandle { .. } => [""; 4],
        }
    }
}

impl Account {
    pub(super) fn apply_link(&mut self, link: &LinkOp, now: u64) -> Result<(), AccountError> {
        match link {
            LinkOp::Add {
                identity,
                issuer,
                subject,
            } => {
                let linked = LinkedIdentity {
                    issuer: issuer.clone(),
                    subject: subject.clone(),
                    since_ms: now,
                };
                return self.add_identity(identity, linked);
            }
            LinkOp::Remove { identity } => drop(self.linked.remove(identity)),
            LinkOp::SignIn {
                by,
                session,
                device,
                idle_timeout_ms,
            } => {
                if !self.linked.contains_key(by) {
                    return Err(AccountError::NotFound);
                }
                // Only the primary identity can reactivate an erased account.
                if self.issuer.is_empty() {
                    return Err(AccountError::Banned);
                }
                self.open_session(session, device, now, *idle_timeout_ms);
            }
            LinkOp::SetAlias { to: None, from } if from.is_some() && self.alias_of != *from => {}
            LinkOp::SetAlias { to: None, .. } => self.alias_of = None,
            LinkOp::SetAlias { to: Some(to), from } => {
                self.set_alias(to, from.as_ref())?;
                if from.is_some() {
                    self.created_ms = now;
                }
            }
            LinkOp::SetHandle { handle } => self.handle.clone_from(handle),
        }
        Ok(())
    }

    fn set_alias(&mut self, to: &Id, from: Option<&Id>) -> Result<(), AccountError> {
        let elsewhere = self
            .alias_of
            .as_ref()
            .is_some_and(|known| known != to && Some(known) != from);
        let has_history = self.handle.is_some()
            || !self.auctions.is_empty()
            || !self.linked.is_empty()
            || self.rights != DEFAULT_RIGHTS;
        // Only a new identity gets a home id. An existing account never moves, however little it holds.
        let would_move = is_home_of(to, &self.id) && !self.issuer.is_empty();
        if elsewhere || has_history || would_move || to == &self.id {
            return Err(AccountError::Taken);
        }
        *self = Account::new(&self.id, self.created_ms);
        self.alias_of = Some(to.clone());
        Ok(())
    }

    fn add_identity(&mut self, identity: &Id, linked: LinkedIdentity) -> Result<(), AccountError> {
        if self.alias_of.is_some() || identity == &self.id {
            return Err(AccountError::Taken);
        }
        if self.linked.len() >= LINKS_MAX && !self.linked.contains_key(identity) {
            return Err(AccountError::TooMany);
        }
        let known = self.linked.entry(identity.clone()).or_default();
        if known.issuer.is_empty() {
            *known = linked;
        }
        Ok(())
    }

    /// Erases linked identities, but keeps their ids if they could be used to evade a ban or revoked rights.
    pub(super) fn erase_links(&mut self) {
        if self.ban_reason.is_none() && self.rights.has(DEFAULT_RIGHTS) {
            self.linked.clear();
        }
        for linked in self.linked.values_mut() {
            *linked = LinkedIdentity::default();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::account::{AccountCommand, AccountOp, AccountResult, Accounts, Relations};
    use alloc::{format, string::ToString as _};
    use auction::Rights;

    fn id(text: &str) -> Id {
        Id::parse(text).unwrap()
    }

    fn apply(accounts: &mut Accounts, account: &str, op: AccountOp) -> AccountResult {
        accounts.apply(&AccountCommand {
            account: id(account),
            now_ms: 1,
            op,
        })
    }

    fn sign_in(subject: &str) -> AccountOp {
        AccountOp::SignIn {
            issuer: "https://id.example".into(),
            subject: subject.into(),
            name: subject.into(),
            session: id("s"),
            device: String::new(),
            idle_timeout_ms: 100,
        }
    }

    fn link(identity: &str) -> AccountOp {
        AccountOp::Link(LinkOp::Add {
            identity: id(identity),
            issuer: "https://other.example".into(),
            subject: "eve".into(),
        })
    }

    fn sign_in_via(by: &str) -> AccountOp {
        AccountOp::Link(LinkOp::SignIn {
            by: id(by),
            session: id("t"),
            device: String::new(),
            idle_timeout_ms: 100,
        })
    }

    fn set_alias(to: &str) -> AccountOp {
        AccountOp::Link(LinkOp::SetAlias {
            to: Some(id(to)),
            from: None,
        })
    }

    #[test]
    fn linked_identity_signs_in_only_while_the_account_lists_it() {
        let mut accounts = Accounts::default();
        apply(&mut accounts, "m-ann", sign_in("ann")).unwrap();
        apply(&mut accounts, "m-eve", set_alias("m-ann")).unwrap();
        let eve = apply(&mut accounts, "m-eve", sign_in("eve")).unwrap();
        assert_eq!(
            (eve.alias_of.as_ref(), eve.sessions.len()),
            (Some(&id("m-ann")), 0),
            "redirected to the account"
        );
        assert_eq!(
            apply(&mut accounts, "m-ann", sign_in_via("m-eve")),
            Err(AccountError::NotFound),
            "half a link"
        );
        apply(&mut accounts, "m-ann", link("m-eve")).unwrap();
        let ann = apply(&mut accounts, "m-ann", sign_in_via("m-eve")).unwrap();
        assert_eq!((ann.sessions.len(), ann.subject.as_str()), (2, "ann"));

        apply(
            &mut accounts,
            "m-ann",
            AccountOp::Link(LinkOp::Remove { identity: id("m-eve") }),
        )
        .unwrap();
        assert_eq!(
            apply(&mut accounts, "m-ann", sign_in_via("m-eve")),
            Err(AccountError::NotFound)
        );
        apply(
            &mut accounts,
            "m-eve",
            AccountOp::Link(LinkOp::SetAlias { to: None, from: None }),
        )
        .unwrap();
        assert!(accounts.get(&id("m-eve")).is_none(), "nothing of it is left");
        assert_eq!(apply(&mut accounts, "m-eve", sign_in("eve")).unwrap().sessions.len(), 1);
    }

    #[test]
    fn identity_with_history_cannot_become_an_alias() {
        let relate = AccountOp::Relate {
            auction: id("lot"),
            add: Relations::BIDS,
            drop: Relations::default(),
        };
        let rights = Rights::MODERATOR;
        let reason = Some("shill bids".to_string());
        for (what, op, expect) in [
            ("nothing", AccountOp::Read, Ok(())),
            ("bids", relate, Err(AccountError::Taken)),
            ("rights", AccountOp::SetRights { rights }, Err(AccountError::Taken)),
            ("an identity of its own", link("m-bob"), Err(AccountError::Taken)),
            ("another account", set_alias("m-bob"), Err(AccountError::Taken)),
            ("this account already", set_alias("m-ann"), Ok(())),
            ("a block", AccountOp::Ban { reason }, Err(AccountError::Banned)),
        ] {
            let mut accounts = Accounts::default();
            apply(&mut accounts, "m-eve", sign_in("eve")).unwrap();
            apply(&mut accounts, "m-eve", op).unwrap();
            assert_eq!(
                apply(&mut accounts, "m-eve", set_alias("m-ann")).map(drop),
                expect,
                "{what}"
            );
        }
        let mut accounts = Accounts::default();
        assert_eq!(
            apply(&mut accounts, "m-eve", set_alias("m-eve")),
            Err(AccountError::Taken),
            "itself"
        );
        apply(&mut accounts, "m-eve", set_alias("m-ann")).unwrap();
        assert_eq!(
            apply(&mut accounts, "m-eve", link("m-bob")),
            Err(AccountError::Taken),
            "no chains"
        );
    }

    #[test]
    fn links_are_limited_and_a_ban_keeps_them() {
        let mut accounts = Accounts::default();
        apply(&mut accounts, "m-ann", sign_in("ann")).unwrap();
        for n in 0..LINKS_MAX {
            apply(&mut accounts, "m-ann", link(&format!("m-{n}"))).unwrap();
        }
        assert_eq!(
            apply(&mut accounts, "m-ann", link("m-more")),
            Err(AccountError::TooMany)
        );
        apply(&mut accounts, "m-ann", link("m-0")).unwrap();
        let reason = Some("shill bids".to_string());
        apply(&mut accounts, "m-ann", AccountOp::Ban { reason }).unwrap();
        apply(&mut accounts, "m-ann", AccountOp::Erase).unwrap();
        assert_eq!(
            apply(&mut accounts, "m-ann", sign_in_via("m-0")),
            Err(AccountError::Banned)
        );
        assert_eq!(
            accounts.get(&id("m-ann")).unwrap().linked[&id("m-0")],
            LinkedIdentity::default()
        );
    }

    #[test]
    fn linked_identity_cannot_restore_revoked_rights() {
        let fewer = Rights::MEMBER.and(Rights::BIDDER);
        // rights when erased | sign-in by the linked identity | the same after the primary identity signs in again
        for (rights, left, back) in [
            (DEFAULT_RIGHTS, AccountError::NotFound, Err(AccountError::NotFound)),
            (fewer, AccountError::Banned, Ok(fewer)),
        ] {
            let mut accounts = Accounts::default();
            let grant = AccountOp::SetRights { rights };
            for op in [sign_in("ann"), link("m-eve"), grant, AccountOp::Erase] {
                apply(&mut accounts, "m-ann", op).unwrap();
            }
            assert_eq!(
                apply(&mut accounts, "m-ann", sign_in_via("m-eve")),
                Err(left),
                "{rights:?}"
            );
            apply(&mut accounts, "m-ann", sign_in("ann")).unwrap();
            let entered = apply(&mut accounts, "m-ann", sign_in_via("m-eve")).map(|ann| ann.rights);
            assert_eq!(entered, back, "{rights:?}");
        }
    }

    #[test]
    fn handle_changes_owner_by_compare_and_set() {
        let mut accounts = Accounts::default();
        let claim = |to: &str, from: Option<&str>| {
            let (to, from) = (Some(id(to)), from.map(id));
            AccountOp::Link(LinkOp::SetAlias { to, from })
        };
        for (to, from, expected) in [
            ("m-ann", None, true),
            ("m-eve", None, false),
            ("m-eve", Some("m-kim"), false),
            ("m-eve", Some("m-ann"), true),
            ("m-kim", Some("m-ann"), false),
        ] {
            let result = apply(&mut accounts, "h-tea", claim(to, from));
            assert_eq!(result.is_ok(), expected, "{to} from {from:?}");
        }
        // A previous owner cannot release the handle either.
        for (from, expected) in [("m-ann", true), ("m-eve", false)] {
            let release = LinkOp::SetAlias {
                to: None,
                from: Some(id(from)),
            };
            apply(&mut accounts, "h-tea", AccountOp::Link(release)).unwrap();
            assert_eq!(accounts.get(&id("h-tea")).is_some(), expected, "{from}");
        }
    }
}
