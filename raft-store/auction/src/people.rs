//! User accounts and their sessions, as replicated by a shard.
//!
//! An account's id is derived from its identity provider and subject (`issuer`, `subject`) and selects its shard, so
//! sign-in needs no directory. `People::apply` is deterministic: the time is an argument.
//!
//! Sessions use refresh token rotation with reuse detection. A `turn` is a token's generation:
//!
//! ```text
//!   SignIn --> session, turn 0 --Turn{0}--> turn 1 --Turn{1}--> turn 2 …      one refresh token per turn
//!                                             |
//!                      Turn{0} again: soon --> turn 1 again (the response was lost)
//!                                     later -> the token was copied: the session is revoked
//! ```
//!
//! A refresh token is (account, session, turn), signed by the cluster. The shard stores only the counter, so a log or
//! backup is not enough to sign in. The edge handles signatures and identity providers, display names reach other users
//! in tokens, and there are no passwords.

mod link;
mod push;
mod session;

pub use link::{LINKS_MAX, Link, Linked};
pub use push::{ENDPOINT_MAX, Push};
pub use session::{AGAIN_MS, SESSIONS_MAX, Session};

use crate::{
    Id, Rights,
    kept::{Hashed, Kept},
};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    string::String,
    sync::Arc,
    vec::Vec,
};
use sha2::{Digest, Sha256};

/// Maximum number of related auctions per account. The oldest is evicted first.
pub const LOTS_MAX: usize = 500;
/// Maximum length in bytes of an issuer, subject, name, device or reason.
pub const TEXT_MAX: usize = 512;

/// An account's default rights.
pub const USUAL: Rights = Rights::MEMBER.and(Rights::BIDDER).and(Rights::SELLER);

/// The account of a user who signed in through an identity provider.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Person {
    /// Derived from issuer and subject.
    pub id: Id,
    /// The identity provider. Empty if the account was erased.
    pub issuer: String,
    /// The user's stable, unique id at the provider.
    pub subject: String,
    /// The display name.
    pub name: String,
    /// Unix time at which the account was created.
    pub since_ms: u64,
    /// The user's rights, initially `USUAL`. A user who can neither bid nor sell is a viewer.
    pub rights: Rights,
    /// The ban reason, if the user is banned.
    pub blocked: Option<String>,
    /// The user's sessions, by id.
    pub sessions: BTreeMap<Id, Session>,
    /// Auctions that the user watches, bids in or sells in.
    pub lots: BTreeMap<Id, Lot>,
    /// If set, this record is only an alias that points to that account.
    pub leads: Option<Id>,
    /// Other identities that can sign in to this account.
    pub linked: BTreeMap<Id, Linked>,
    /// The id of the record for the user's handle, a unique short name.
    pub handle: Option<Id>,
}

/// A user's relation to one auction.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Lot {
    /// The kinds of relation.
    pub ties: Ties,
    /// Unix time at which the first relation was added.
    pub since_ms: u64,
}

/// A bit set of relations between a user and an auction.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Ties(pub u8);

impl Ties {
    /// The auction is on the user's watchlist.
    pub const WATCHES: Ties = Ties(1);
    /// The user has bid.
    pub const BIDS: Ties = Ties(1 << 1);
    /// The user is the seller.
    pub const SELLS: Ties = Ties(1 << 2);

    /// Whether any of `other` is in `self`.
    #[must_use]
    pub const fn any(self, other: Ties) -> bool {
        self.0 & other.0 != 0
    }
}

/// A command on an account.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Ask {
    /// The account's id.
    pub person: Id,
    /// The leader's wall time.
    pub now_ms: u64,
    /// The operation.
    pub wish: Wish,
}

/// An operation on an account.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Wish {
    /// Reads the account. Never written to the log.
    Look,
    /// Opens a session for a user whom a provider has authenticated. Creates the account on first sign-in.
    SignIn {
        /// The identity provider.
        issuer: String,
        /// The user's id at the provider.
        subject: String,
        /// The initial display name.
        name: String,
        /// The new session's id. A retry with the same id is idempotent.
        session: Id,
        /// A human-readable description of the device.
        device: String,
        /// The session's idle timeout.
        lasts_ms: u64,
    },
    /// Rotates a session's refresh token.
    Turn {
        /// The session.
        session: Id,
        /// The generation of the presented token.
        turn: u32,
        /// The idle timeout from now on.
        lasts_ms: u64,
    },
    /// Ends one session, or all.
    SignOut {
        /// The session to end, or `None` for all.
        session: Option<Id>,
    },
    /// Changes the display name.
    Rename {
        /// The new name.
        name: String,
    },
    /// Sets the user's rights (operators only).
    Grant {
        /// The complete set. `MEMBER` is always added.
        rights: Rights,
    },
    /// Bans or unbans the user (operators only).
    Block {
        /// The ban reason. `None` lifts the ban.
        reason: Option<String>,
    },
    /// Erases the user's data. A ban and revoked rights are kept, to protect other users.
    Erase,
    /// Updates the user's relations to an auction.
    Note {
        /// The auction.
        auction: Id,
        /// Relations to add.
        add: Ties,
        /// Relations to remove.
        drop: Ties,
    },
    /// An operation on linked identities.
    Link(Link),
    /// Sets or removes a session's Web Push subscription.
    Push {
        /// The session.
        session: Id,
        /// The subscription. `None` removes it.
        to: Option<Push>,
    },
}

impl Wish {
    /// Whether the first version of accounts already supported this operation.
    #[must_use]
    pub fn is_first(&self) -> bool {
        !matches!(self, Wish::Note { .. } | Wish::Link(_) | Wish::Push { .. })
    }
}

/// Why an account command was rejected.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u8)]
pub enum Refusal {
    /// There is no such account.
    NoSuch = 1,
    /// The session has ended.
    Ended,
    /// A stale refresh token was presented. The session is now revoked for every holder.
    Reused,
    /// The user is banned.
    Blocked,
    /// A string exceeds its length limit.
    TooLong,
    /// The identity has its own account or is linked to another.
    Taken,
    /// The account has the maximum number of linked identities.
    TooMany,
}

impl Refusal {
    /// Every rejection reason.
    pub const ALL: [Refusal; 7] = [
        Refusal::NoSuch,
        Refusal::Ended,
        Refusal::Reused,
        Refusal::Blocked,
        Refusal::TooLong,
        Refusal::Taken,
        Refusal::TooMany,
    ];
}

/// The updated account, or the rejection reason.
pub type Told = Result<Arc<Person>, Refusal>;

impl Person {
    fn take(&mut self, wish: &Wish, now: u64) -> Result<(), Refusal> {
        self.sessions.retain(|_, session| session.ends_ms > now);
        let comes_in = match wish {
            Wish::SignIn { .. } | Wish::Turn { .. } => true,
            Wish::Link(link) => link.comes_in(),
            _ => false,
        };
        if comes_in && self.blocked.is_some() {
            return Err(Refusal::Blocked);
        }
        match wish {
            Wish::Look => {}
            // An alias: the response's `leads` names the account to sign in to.
            Wish::SignIn { .. } if self.leads.is_some() => {}
            Wish::SignIn {
                issuer,
                subject,
                name,
                session,
                device,
                lasts_ms,
            } => {
                // The first sign-in, or the first since the account was erased.
                if self.issuer.is_empty() {
                    (self.name, self.since_ms) = (name.clone(), now);
                }
                (self.issuer, self.subject) = (issuer.clone(), subject.clone());
                self.open(session, device, now, *lasts_ms);
            }
            Wish::Turn {
                session,
                turn,
                lasts_ms,
            } => return self.turn(session, *turn, now, *lasts_ms),
            Wish::SignOut { session: Some(session) } => drop(self.sessions.remove(session)),
            Wish::SignOut { session: None } => self.sessions.clear(),
            Wish::Rename { name } => self.name.clone_from(name),
            Wish::Grant { rights } => self.rights = Rights::MEMBER.and(*rights),
            Wish::Block { reason } => {
                self.blocked.clone_from(reason);
                if reason.is_some() {
                    self.sessions.clear();
                }
            }
            Wish::Erase => {
                self.forget_links();
                let (blocked, linked) = (self.blocked.take(), core::mem::take(&mut self.linked));
                // Staff roles are dropped, and revoked rights stay revoked.
                let rights = Rights(self.rights.0 & USUAL.0);
                *self = Person::new(&self.id, self.since_ms);
                (self.blocked, self.linked, self.rights) = (blocked, linked, rights);
            }
            Wish::Note { auction, add, drop } => self.note(auction, *add, *drop, now),
            Wish::Link(link) => return self.link(link, now),
            Wish::Push { session, to } => return self.hear(session, to.as_ref()),
        }
        Ok(())
    }

    fn new(id: &Id, now: u64) -> Person {
        Person {
            id: id.clone(),
            issuer: String::new(),
            subject: String::new(),
            name: String::new(),
            since_ms: now,
            rights: USUAL,
            blocked: None,
            sessions: BTreeMap::new(),
            lots: BTreeMap::new(),
            leads: None,
            linked: BTreeMap::new(),
            handle: None,
        }
    }

    fn note(&mut self, auction: &Id, add: Ties, drop: Ties, now: u64) {
        let known = self.lots.get(auction).copied();
        let since_ms = known.map_or(now, |lot| lot.since_ms);
        let ties = Ties((known.map_or(0, |lot| lot.ties.0) | add.0) & !drop.0);
        if ties == Ties::default() {
            self.lots.remove(auction);
            return;
        }
        if known.is_none() && self.lots.len() >= LOTS_MAX {
            let oldest = self.lots.iter().min_by_key(|(_, lot)| lot.since_ms);
            if let Some(oldest) = oldest.map(|(id, _)| id.clone()) {
                self.lots.remove(&oldest);
            }
        }
        self.lots.insert(auction.clone(), Lot { ties, since_ms });
    }

    /// Whether the record holds nothing worth keeping.
    fn is_gone(&self) -> bool {
        self.issuer.is_empty() && self.blocked.is_none() && self.leads.is_none() && self.rights == USUAL
    }
}

impl Hashed for Person {
    fn hashed(&self, _: &Id) -> [u8; 32] {
        let mut hash = Sha256::new();
        let mut text = |text: &str| {
            hash.update((text.len() as u64).to_le_bytes());
            hash.update(text.as_bytes());
        };
        for part in [self.id.as_str(), &self.issuer, &self.subject, &self.name] {
            text(part);
        }
        text(self.blocked.as_deref().unwrap_or("-"));
        for (id, session) in &self.sessions {
            text(id.as_str());
            text(&session.device);
            session.push.iter().flat_map(Push::texts).for_each(&mut text);
        }
        self.lots.keys().for_each(|auction| text(auction.as_str()));
        self.leads.iter().for_each(|to| text(to.as_str()));
        self.handle.iter().for_each(|place| {
            text("handle");
            text(place.as_str());
        });
        for (identity, linked) in &self.linked {
            for part in [identity.as_str(), &linked.issuer, &linked.subject] {
                text(part);
            }
        }
        let mut word = |word: u64| hash.update(word.to_le_bytes());
        for number in [
            self.since_ms,
            u64::from(self.rights.0),
            u64::from(self.blocked.is_some()),
        ] {
            word(number);
        }
        for session in self.sessions.values() {
            let Session {
                turned_ms,
                since_ms,
                ends_ms,
                ..
            } = session;
            for number in [u64::from(session.turn), *turned_ms, *since_ms, *ends_ms] {
                word(number);
            }
        }
        for lot in self.lots.values() {
            word(u64::from(lot.ties.0));
            word(lot.since_ms);
        }
        self.linked.values().for_each(|linked| word(linked.since_ms));
        hash.finalize().into()
    }
}

impl Wish {
    fn fits(&self) -> bool {
        let texts: [&str; 4] = match self {
            Wish::Push { to: Some(push), .. } => return push.fits(),
            Wish::SignIn {
                issuer,
                subject,
                name,
                device,
                ..
            } => [issuer, subject, name, device],
            Wish::Link(link) => link.texts(),
            Wish::Rename { name } => [name, "", "", ""],
            Wish::Block { reason: Some(reason) } => [reason, "", "", ""],
            _ => [""; 4],
        };
        texts.iter().all(|text| text.len() <= TEXT_MAX)
    }
}

/// All accounts of a shard.
#[derive(Clone, Debug, Default)]
pub struct People {
    all: Kept<Person>,
    /// An index of the accounts in `all` that have a push subscription.
    listening: BTreeSet<Id>,
}

impl People {
    /// Restores the accounts from a snapshot.
    #[must_use]
    pub fn of(people: Vec<Person>) -> People {
        let listening = people.iter().filter(|person| person.listens());
        let listening = listening.map(|person| person.id.clone()).collect();
        let all = Kept::of(people.into_iter().map(|person| (person.id.clone(), person)));
        People { all, listening }
    }

    /// Looks up an account.
    #[must_use]
    pub fn get(&self, id: &Id) -> Option<&Arc<Person>> {
        self.all.get(id)
    }

    /// All accounts, by id.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<Person>> {
        self.all.iter().map(|(_, person)| person)
    }

    /// The accounts that have a push subscription.
    pub fn listening(&self) -> impl Iterator<Item = &Arc<Person>> {
        self.listening.iter().filter_map(|id| self.all.get(id))
    }

    /// Applies an account command.
    pub fn apply(&mut self, ask: &Ask) -> Told {
        if !ask.wish.fits() {
            return Err(Refusal::TooLong);
        }
        let mut person = match (self.all.get(&ask.person), &ask.wish) {
            (Some(known), _) => (**known).clone(),
            (None, Wish::SignIn { .. } | Wish::Link(Link::Lead { .. })) => Person::new(&ask.person, ask.now_ms),
            (None, _) => return Err(Refusal::NoSuch),
        };
        let done = person.take(&ask.wish, ask.now_ms);
        let person = Arc::new(person);
        if person.listens() {
            self.listening.insert(person.id.clone());
        } else {
            self.listening.remove(&person.id);
        }
        if person.is_gone() {
            self.all.remove(&ask.person);
        } else {
            // Stored even after a rejection, which may have revoked a session.
            self.all.put(ask.person.clone(), person.clone());
        }
        done.map(|()| person)
    }

    /// The checksum of all accounts. Zero if there are none.
    #[must_use]
    pub fn digest(&self) -> [u8; 32] {
        self.all.digest()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use alloc::{format, string::ToString as _};

    const WEEK: u64 = 7 * 86_400_000;

    fn id(text: &str) -> Id {
        Id::parse(text).unwrap()
    }

    fn sign_in(session: &str) -> Wish {
        Wish::SignIn {
            issuer: "https://id.example".into(),
            subject: "ann".into(),
            name: "Ann".into(),
            session: id(session),
            device: "a browser".into(),
            lasts_ms: WEEK,
        }
    }

    fn turn(session: &str, turn: u32) -> Wish {
        Wish::Turn {
            session: id(session),
            turn,
            lasts_ms: WEEK,
        }
    }

    fn ask(people: &mut People, now_ms: u64, wish: Wish) -> Told {
        people.apply(&Ask {
            person: id("m-ann"),
            now_ms,
            wish,
        })
    }

    /// Runs rotations of (time, presented generation, expected current generation or rejection).
    fn check(asks: &[(u64, u32, Result<u32, Refusal>)]) {
        let mut people = People::default();
        ask(&mut people, 0, sign_in("s")).unwrap();
        for (at, held, expect) in asks {
            let told = ask(&mut people, *at, turn("s", *held)).map(|person| person.sessions[&id("s")].turn);
            assert_eq!(told, *expect, "turn {held} at {at} of {asks:?}");
        }
    }

    #[test]
    fn a_turn_is_taken_once_but_for_a_lost_answer() {
        check(&[(10, 0, Ok(1)), (20, 1, Ok(2)), (30, 2, Ok(3))]);
        check(&[(10, 0, Ok(1)), (10 + AGAIN_MS, 0, Ok(1)), (50_000, 1, Ok(2))]);
        // Reuse revokes the session for both the thief and the owner.
        check(&[
            (10, 0, Ok(1)),
            (11 + AGAIN_MS, 0, Err(Refusal::Reused)),
            (60_000, 1, Err(Refusal::Ended)),
        ]);
        check(&[(10, 0, Ok(1)), (20, 1, Ok(2)), (30, 0, Err(Refusal::Reused))]);
        check(&[(10, 7, Err(Refusal::Reused))]);
        check(&[(WEEK, 0, Err(Refusal::Ended))]);
        check(&[(WEEK - 1, 0, Ok(1)), (2 * WEEK - 2, 1, Ok(2))]);
    }

    #[test]
    fn sessions_are_few_and_the_idlest_gives_way() {
        let mut people = People::default();
        for n in 0..SESSIONS_MAX as u64 {
            ask(&mut people, n, sign_in(&format!("s{n}"))).unwrap();
        }
        ask(&mut people, 100, turn("s0", 0)).unwrap();
        let person = ask(&mut people, 200, sign_in("new")).unwrap();
        let has = |session: &str| person.sessions.contains_key(&id(session));
        assert_eq!(
            (person.sessions.len(), has("s0"), has("s1"), has("new")),
            (SESSIONS_MAX, true, false, true)
        );
        assert_eq!(ask(&mut people, 300, sign_in("new")).unwrap(), person, "sign-in is idempotent");
        let person = ask(&mut people, 400, Wish::SignOut { session: None }).unwrap();
        assert!(person.sessions.is_empty());
    }

    #[test]
    fn a_block_outlives_the_account() {
        let mut people = People::default();
        assert_eq!(ask(&mut people, 0, Wish::Erase), Err(Refusal::NoSuch));
        ask(&mut people, 0, sign_in("s")).unwrap();
        let reason = Some("shill bids".to_string());
        ask(&mut people, 1, Wish::Block { reason }).unwrap();
        assert_eq!(ask(&mut people, 2, turn("s", 0)), Err(Refusal::Blocked));
        ask(&mut people, 3, Wish::Erase).unwrap();
        let left = people.get(&id("m-ann")).unwrap();
        assert_eq!((left.name.as_str(), left.subject.as_str()), ("", ""));
        assert_eq!(ask(&mut people, 4, sign_in("t")), Err(Refusal::Blocked));
        // Once the ban is lifted, the erased record is removed.
        ask(&mut people, 5, Wish::Block { reason: None }).unwrap();
        assert!(people.get(&id("m-ann")).is_none());
    }

    #[test]
    fn what_was_taken_away_outlives_the_account() {
        let mut people = People::default();
        let grant = |rights| Wish::Grant { rights };
        ask(&mut people, 0, sign_in("s")).unwrap();
        let seller = Rights::MEMBER.and(Rights::SELLER);
        let office = grant(Rights::SELLER.and(Rights::OPERATOR));
        let person = ask(&mut people, 1, office).unwrap();
        assert_eq!(person.rights, seller.and(Rights::OPERATOR), "MEMBER is always added");
        let forgotten = ask(&mut people, 2, Wish::Erase).unwrap();
        assert_eq!((forgotten.rights, forgotten.name.as_str()), (seller, ""));
        let again = ask(&mut people, 3, sign_in("t")).unwrap();
        assert_eq!((again.rights, again.name.as_str(), again.since_ms), (seller, "Ann", 3));
        // With default rights restored, erasing removes the record.
        ask(&mut people, 4, grant(USUAL)).unwrap();
        ask(&mut people, 5, Wish::Erase).unwrap();
        assert!(people.get(&id("m-ann")).is_none());
    }

    #[test]
    fn a_name_is_the_persons_own_and_a_long_text_is_refused() {
        let mut people = People::default();
        ask(&mut people, 0, sign_in("s")).unwrap();
        ask(&mut people, 1, Wish::Rename { name: "Anna".into() }).unwrap();
        assert_eq!(
            ask(&mut people, 2, sign_in("t")).unwrap().name,
            "Anna",
            "the provider's name does not overwrite it"
        );
        let name = "x".repeat(TEXT_MAX + 1);
        assert_eq!(ask(&mut people, 3, Wish::Rename { name }), Err(Refusal::TooLong));
    }

    #[test]
    fn auctions_are_remembered_for_what_they_are_and_the_oldest_go() {
        let mut people = People::default();
        ask(&mut people, 0, sign_in("s")).unwrap();
        let note = |auction: &str, add, drop| Wish::Note {
            auction: id(auction),
            add,
            drop,
        };
        let none = Ties::default();
        ask(&mut people, 1, note("first", Ties::BIDS, none)).unwrap();
        let person = ask(&mut people, 2, note("first", Ties::WATCHES, none)).unwrap();
        assert_eq!(
            (person.lots[&id("first")].ties.0, person.lots[&id("first")].since_ms),
            (3, 1)
        );
        let person = ask(&mut people, 3, note("first", none, Ties(3))).unwrap();
        assert!(person.lots.is_empty());
        for n in 0..=LOTS_MAX as u64 {
            ask(&mut people, 10 + n, note(&format!("lot{n}"), Ties::SELLS, none)).unwrap();
        }
        let person = people.get(&id("m-ann")).unwrap();
        assert_eq!(
            (person.lots.len(), person.lots.contains_key(&id("lot0"))),
            (LOTS_MAX, false)
        );
    }

    #[test]
    fn whatever_changes_shows_in_the_digest() {
        let mut people = People::default();
        let mut seen = alloc::vec![people.digest()];
        assert_eq!(seen[0], [0; 32]);
        let grant = Wish::Grant {
            rights: Rights::MODERATOR,
        };
        let reason = Some("-".to_string());
        let wishes = [
            sign_in("s"),
            turn("s", 0),
            turn("s", 1),
            Wish::Rename { name: "A".into() },
            grant,
            Wish::Note {
                auction: id("lot"),
                add: Ties::WATCHES,
                drop: Ties::default(),
            },
            Wish::Push {
                session: id("s"),
                to: Some(Push::default()),
            },
            Wish::Block { reason },
        ];
        for (now, wish) in (1..).zip(wishes) {
            ask(&mut people, now, wish.clone()).unwrap();
            let digest = people.digest();
            assert!(!seen.contains(&digest), "{wish:?}");
            assert_eq!(
                People::of(people.iter().map(|p| (**p).clone()).collect()).digest(),
                digest
            );
            seen.push(digest);
        }
    }
}
