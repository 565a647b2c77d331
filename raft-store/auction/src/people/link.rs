//! Account linking: several identities that sign in to one account.
//!
//! ```text
//!   m-ann   linked: { m-eve: issuer, subject }     the account; its list is authoritative
//!   m-eve   leads: m-ann                           an alias that only points to the account
//! ```
//!
//! The two records can be in different shards, which cannot be updated atomically. A sign-in as `m-eve` is therefore
//! redirected to `m-ann`, which accepts it only if it lists `m-eve`. A half-created or half-removed link grants no
//! access, and the identity becomes a separate account again.
//!
//! Only an identity without history can become an alias. Otherwise its auctions, bids and rights would be orphaned.

use super::{Person, Refusal, USUAL};
use crate::Id;
use alloc::string::String;

/// Maximum number of identities linked to an account, in addition to its own.
pub const LINKS_MAX: usize = 8;

/// An additional identity that can sign in to an account.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Linked {
    /// The identity provider. Empty if the account was erased and the link is kept to enforce a ban or revoked rights.
    pub issuer: String,
    /// The user's id at the provider.
    pub subject: String,
    /// Unix time at which the identity was linked.
    pub since_ms: u64,
}

/// An operation on linked identities or handles.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Link {
    /// Links another identity to this account. `Lead` updates that identity's own record.
    Add {
        /// The id derived from `issuer` and `subject`.
        identity: Id,
        /// The identity provider.
        issuer: String,
        /// The user's id at the provider.
        subject: String,
    },
    /// Unlinks an identity.
    Drop {
        /// The identity to unlink.
        identity: Id,
    },
    /// Opens a session for a user who authenticated with a linked identity.
    Enter {
        /// The linked identity.
        by: Id,
        /// The new session's id. A retry with the same id is idempotent.
        session: Id,
        /// A human-readable description of the device.
        device: String,
        /// The session's idle timeout.
        lasts_ms: u64,
    },
    /// Makes this record an alias of an account. A handle's record is an alias too, but cannot be used to sign in.
    Lead {
        /// The target account. `None` removes the alias.
        to: Option<Id>,
        /// The expected current target, for compare-and-set. Nothing changes if the alias points elsewhere.
        from: Option<Id>,
    },
    /// Sets or removes this account's handle.
    Handle {
        /// The id of the handle's alias record, or `None` for no handle.
        handle: Option<Id>,
    },
}

impl Link {
    /// Whether the operation grants access, so that a ban must reject it.
    pub(super) fn comes_in(&self) -> bool {
        matches!(self, Link::Enter { .. } | Link::Lead { to: Some(_), .. })
    }

    pub(super) fn texts(&self) -> [&str; 4] {
        match self {
            Link::Add { issuer, subject, .. } => [issuer, subject, "", ""],
            Link::Enter { device, .. } => [device, "", "", ""],
            Link::Drop { .. } | Link::Lead { .. } | Link::Handle { .. } => [""; 4],
        }
    }
}

impl Person {
    pub(super) fn link(&mut self, link: &Link, now: u64) -> Result<(), Refusal> {
        match link {
            Link::Add {
                identity,
                issuer,
                subject,
            } => {
                let linked = Linked {
                    issuer: issuer.clone(),
                    subject: subject.clone(),
                    since_ms: now,
                };
                return self.add(identity, linked);
            }
            Link::Drop { identity } => drop(self.linked.remove(identity)),
            Link::Enter {
                by,
                session,
                device,
                lasts_ms,
            } => {
                if !self.linked.contains_key(by) {
                    return Err(Refusal::NoSuch);
                }
                // Only the primary identity can reactivate an erased account.
                if self.issuer.is_empty() {
                    return Err(Refusal::Blocked);
                }
                self.open(session, device, now, *lasts_ms);
            }
            Link::Lead { to: None, from } if from.is_some() && self.leads != *from => {}
            Link::Lead { to: None, .. } => self.leads = None,
            Link::Lead { to: Some(to), from } => {
                self.lead(to, from.as_ref())?;
                if from.is_some() {
                    self.since_ms = now;
                }
            }
            Link::Handle { handle } => self.handle.clone_from(handle),
        }
        Ok(())
    }

    fn lead(&mut self, to: &Id, from: Option<&Id>) -> Result<(), Refusal> {
        let elsewhere = self
            .leads
            .as_ref()
            .is_some_and(|known| known != to && Some(known) != from);
        let has_history =
            self.handle.is_some() || !self.lots.is_empty() || !self.linked.is_empty() || self.rights != USUAL;
        if elsewhere || has_history || to == &self.id {
            return Err(Refusal::Taken);
        }
        *self = Person::new(&self.id, self.since_ms);
        self.leads = Some(to.clone());
        Ok(())
    }

    fn add(&mut self, identity: &Id, linked: Linked) -> Result<(), Refusal> {
        if self.leads.is_some() || identity == &self.id {
            return Err(Refusal::Taken);
        }
        if self.linked.len() >= LINKS_MAX && !self.linked.contains_key(identity) {
            return Err(Refusal::TooMany);
        }
        let known = self.linked.entry(identity.clone()).or_default();
        if known.issuer.is_empty() {
            *known = linked;
        }
        Ok(())
    }

    /// Erases linked identities, but keeps their ids if they could be used to evade a ban or revoked rights.
    pub(super) fn forget_links(&mut self) {
        if self.blocked.is_none() && self.rights.has(USUAL) {
            self.linked.clear();
        }
        for linked in self.linked.values_mut() {
            *linked = Linked::default();
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::{
        Rights,
        people::{Ask, People, Ties, Told, Wish},
    };
    use alloc::{format, string::ToString as _};

    fn id(text: &str) -> Id {
        Id::parse(text).unwrap()
    }

    fn ask(people: &mut People, person: &str, wish: Wish) -> Told {
        people.apply(&Ask {
            person: id(person),
            now_ms: 1,
            wish,
        })
    }

    fn sign_in(subject: &str) -> Wish {
        Wish::SignIn {
            issuer: "https://id.example".into(),
            subject: subject.into(),
            name: subject.into(),
            session: id("s"),
            device: String::new(),
            lasts_ms: 100,
        }
    }

    fn link(identity: &str) -> Wish {
        Wish::Link(Link::Add {
            identity: id(identity),
            issuer: "https://other.example".into(),
            subject: "eve".into(),
        })
    }

    fn enter(by: &str) -> Wish {
        Wish::Link(Link::Enter {
            by: id(by),
            session: id("t"),
            device: String::new(),
            lasts_ms: 100,
        })
    }

    fn lead(to: &str) -> Wish {
        Wish::Link(Link::Lead {
            to: Some(id(to)),
            from: None,
        })
    }

    #[test]
    fn an_identity_lets_in_while_its_account_lists_it() {
        let mut people = People::default();
        ask(&mut people, "m-ann", sign_in("ann")).unwrap();
        ask(&mut people, "m-eve", lead("m-ann")).unwrap();
        let eve = ask(&mut people, "m-eve", sign_in("eve")).unwrap();
        assert_eq!(
            (eve.leads.as_ref(), eve.sessions.len()),
            (Some(&id("m-ann")), 0),
            "redirected to the account"
        );
        assert_eq!(
            ask(&mut people, "m-ann", enter("m-eve")),
            Err(Refusal::NoSuch),
            "half a link"
        );
        ask(&mut people, "m-ann", link("m-eve")).unwrap();
        let ann = ask(&mut people, "m-ann", enter("m-eve")).unwrap();
        assert_eq!((ann.sessions.len(), ann.subject.as_str()), (2, "ann"));

        ask(&mut people, "m-ann", Wish::Link(Link::Drop { identity: id("m-eve") })).unwrap();
        assert_eq!(ask(&mut people, "m-ann", enter("m-eve")), Err(Refusal::NoSuch));
        ask(&mut people, "m-eve", Wish::Link(Link::Lead { to: None, from: None })).unwrap();
        assert!(people.get(&id("m-eve")).is_none(), "nothing of it is left");
        assert_eq!(ask(&mut people, "m-eve", sign_in("eve")).unwrap().sessions.len(), 1);
    }

    #[test]
    fn who_has_a_history_leads_nowhere() {
        let note = Wish::Note {
            auction: id("lot"),
            add: Ties::BIDS,
            drop: Ties::default(),
        };
        let rights = Rights::MODERATOR;
        let reason = Some("shill bids".to_string());
        for (what, wish, expect) in [
            ("nothing", Wish::Look, Ok(())),
            ("bids", note, Err(Refusal::Taken)),
            ("rights", Wish::Grant { rights }, Err(Refusal::Taken)),
            ("an identity of its own", link("m-bob"), Err(Refusal::Taken)),
            ("another account", lead("m-bob"), Err(Refusal::Taken)),
            ("this account already", lead("m-ann"), Ok(())),
            ("a block", Wish::Block { reason }, Err(Refusal::Blocked)),
        ] {
            let mut people = People::default();
            ask(&mut people, "m-eve", sign_in("eve")).unwrap();
            ask(&mut people, "m-eve", wish).unwrap();
            assert_eq!(ask(&mut people, "m-eve", lead("m-ann")).map(drop), expect, "{what}");
        }
        let mut people = People::default();
        assert_eq!(ask(&mut people, "m-eve", lead("m-eve")), Err(Refusal::Taken), "itself");
        ask(&mut people, "m-eve", lead("m-ann")).unwrap();
        assert_eq!(
            ask(&mut people, "m-eve", link("m-bob")),
            Err(Refusal::Taken),
            "no chains"
        );
    }

    #[test]
    fn identities_are_few_and_a_block_remembers_them() {
        let mut people = People::default();
        ask(&mut people, "m-ann", sign_in("ann")).unwrap();
        for n in 0..LINKS_MAX {
            ask(&mut people, "m-ann", link(&format!("m-{n}"))).unwrap();
        }
        assert_eq!(ask(&mut people, "m-ann", link("m-more")), Err(Refusal::TooMany));
        ask(&mut people, "m-ann", link("m-0")).unwrap();
        let reason = Some("shill bids".to_string());
        ask(&mut people, "m-ann", Wish::Block { reason }).unwrap();
        ask(&mut people, "m-ann", Wish::Erase).unwrap();
        assert_eq!(ask(&mut people, "m-ann", enter("m-0")), Err(Refusal::Blocked));
        assert_eq!(people.get(&id("m-ann")).unwrap().linked[&id("m-0")], Linked::default());
    }

    #[test]
    fn no_identity_is_a_way_back_to_rights_that_were_taken_away() {
        let fewer = Rights::MEMBER.and(Rights::BIDDER);
        // rights when erased | sign-in by the linked identity | the same after the primary identity signs in again
        for (rights, left, back) in [
            (USUAL, Refusal::NoSuch, Err(Refusal::NoSuch)),
            (fewer, Refusal::Blocked, Ok(fewer)),
        ] {
            let mut people = People::default();
            let grant = Wish::Grant { rights };
            for wish in [sign_in("ann"), link("m-eve"), grant, Wish::Erase] {
                ask(&mut people, "m-ann", wish).unwrap();
            }
            assert_eq!(ask(&mut people, "m-ann", enter("m-eve")), Err(left), "{rights:?}");
            ask(&mut people, "m-ann", sign_in("ann")).unwrap();
            let entered = ask(&mut people, "m-ann", enter("m-eve")).map(|ann| ann.rights);
            assert_eq!(entered, back, "{rights:?}");
        }
    }

    #[test]
    fn a_handle_goes_on_only_from_whom_it_was_found_with() {
        let mut people = People::default();
        let claim = |to: &str, from: Option<&str>| {
            let (to, from) = (Some(id(to)), from.map(id));
            Wish::Link(Link::Lead { to, from })
        };
        for (to, from, expected) in [
            ("m-ann", None, true),
            ("m-eve", None, false),
            ("m-eve", Some("m-kim"), false),
            ("m-eve", Some("m-ann"), true),
            ("m-kim", Some("m-ann"), false),
        ] {
            let told = ask(&mut people, "h-tea", claim(to, from));
            assert_eq!(told.is_ok(), expected, "{to} from {from:?}");
        }
        // A previous owner cannot release the handle either.
        for (from, expected) in [("m-ann", true), ("m-eve", false)] {
            let let_go = Link::Lead {
                to: None,
                from: Some(id(from)),
            };
            ask(&mut people, "h-tea", Wish::Link(let_go)).unwrap();
            assert_eq!(people.get(&id("h-tea")).is_some(), expected, "{from}");
        }
    }
}
