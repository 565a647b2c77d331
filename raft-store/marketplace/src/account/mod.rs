//! User accounts and their sessions, as replicated by a shard.
//!
//! An account's id is derived from its identity provider and subject (`issuer`, `subject`) and selects its shard, so
//! sign-in needs no directory. An account that is created in a market has one of its identity's [`home_ids`] instead.
//! `AccountCommand::apply_to` is deterministic: the time is an argument.
//!
//! Sessions use refresh token rotation with reuse detection. Each rotation starts a new token generation:
//!
//! ```text
//!   SignIn --> generation 0 --Refresh{0}--> generation 1 --Refresh{1}--> generation 2 …
//!                                             |
//!                   Refresh{0} again: soon --> generation 1 again (the response was lost)
//!                                     later -> the token was copied: the session is revoked
//! ```
//!
//! A refresh token is (account, session, generation), signed by the cluster. The shard stores only the counter, so a
//! log or backup is not enough to sign in. The edge handles signatures and identity providers, display names reach
//! other users in tokens, and there are no passwords.

mod home;
mod link;
mod push;
mod push_changes;
mod session;

pub use home::{home_ids, is_home_id, is_home_of};
pub use link::{LINKS_MAX, LinkOp, LinkedIdentity};
pub use push::{ENDPOINT_MAX, PushSubscription};
pub use push_changes::{PushChanges, PushChangesByShard, PushCursor, PushCursors, PushSubscribers};
pub use session::{REFRESH_GRACE_MS, SESSIONS_MAX, Session};

use crate::digest_map::{DigestMap, Digestible};
use alloc::{collections::BTreeMap, string::String, sync::Arc, vec::Vec};
use auction::{Id, Rights};
use sha2::{Digest, Sha256};

/// Maximum number of related auctions per account. The oldest is evicted first.
pub const RELATED_AUCTIONS_MAX: usize = 500;
/// Maximum length in bytes of an issuer, subject, name, device or reason.
pub const TEXT_MAX: usize = 512;

/// An account's default rights.
pub const DEFAULT_RIGHTS: Rights = Rights::MEMBER.and(Rights::BIDDER).and(Rights::SELLER);

/// The account of a user who signed in through an identity provider.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Account {
    /// Derived from issuer and subject.
    pub id: Id,
    /// The identity provider. Empty if the account was erased.
    pub issuer: String,
    /// The user's stable, unique id at the provider.
    pub subject: String,
    /// The display name.
    pub name: String,
    /// Unix time at which the account was created.
    pub created_ms: u64,
    /// The user's rights, initially `DEFAULT_RIGHTS`. A user who can neither bid nor sell is a viewer.
    pub rights: Rights,
    /// The ban reason, if the user is banned.
    pub ban_reason: Option<String>,
    /// The user's sessions, by id.
    pub sessions: BTreeMap<Id, Session>,
    /// Auctions that the user watches, bids in or sells in.
    pub auctions: BTreeMap<Id, AuctionRef>,
    /// If set, this record is only an alias that points to that account.
    pub alias_of: Option<Id>,
    /// Other identities that can sign in to this account.
    pub linked: BTreeMap<Id, LinkedIdentity>,
    /// The id of the record for the user's handle, a unique short name.
    pub handle: Option<Id>,
}

/// A user's relation to one auction.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct AuctionRef {
    /// The kinds of relation.
    pub relations: Relations,
    /// Unix time at which the first relation was added.
    pub since_ms: u64,
}

/// A bit set of relations between a user and an auction.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Relations(pub u8);

impl Relations {
    /// The auction is on the user's watchlist.
    pub const WATCHES: Relations = Relations(1);
    /// The user has bid.
    pub const BIDS: Relations = Relations(1 << 1);
    /// The user is the seller.
    pub const SELLS: Relations = Relations(1 << 2);

    /// Whether any of `other` is in `self`.
    #[must_use]
    pub const fn any(self, other: Relations) -> bool {
        self.0 & other.0 != 0
    }
}

/// A command on an account.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AccountCommand {
    /// The account's id.
    pub account: Id,
    /// The leader's wall time.
    pub now_ms: u64,
    /// The operation.
    pub op: AccountOp,
}

/// An operation on an account.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum AccountOp {
    /// Reads the account. Never written to the log.
    Read,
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
        idle_timeout_ms: u64,
    },
    /// Rotates a session's refresh token.
    Refresh {
        /// The session.
        session: Id,
        /// The generation of the presented token.
        generation: u32,
        /// The idle timeout from now on.
        idle_timeout_ms: u64,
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
    SetRights {
        /// The complete set. `MEMBER` is always added.
        rights: Rights,
    },
    /// Bans or unbans the user (operators only).
    Ban {
        /// The ban reason. `None` lifts the ban.
        reason: Option<String>,
    },
    /// Erases the user's data. A ban and revoked rights are kept, to protect other users.
    Erase,
    /// Updates the user's relations to an auction.
    Relate {
        /// The auction.
        auction: Id,
        /// Relations to add.
        add: Relations,
        /// Relations to remove.
        drop: Relations,
    },
    /// An operation on linked identities.
    Link(LinkOp),
    /// Sets or removes a session's Web Push subscription.
    SetPush {
        /// The session.
        session: Id,
        /// The subscription. `None` removes it.
        to: Option<PushSubscription>,
    },
    /// A compare-and-set of the user's rights (operators only). It needs cluster version 9.
    ReplaceRights {
        /// The rights that the operator saw.
        expected: Rights,
        /// The complete set. `MEMBER` is always added.
        rights: Rights,
    },
}

impl AccountOp {
    /// Whether the first version of accounts already supported this operation.
    #[must_use]
    pub fn is_in_first_version(&self) -> bool {
        !matches!(
            self,
            AccountOp::Relate { .. } | AccountOp::Link(_) | AccountOp::SetPush { .. } | AccountOp::ReplaceRights { .. }
        )
    }
}

/// Why an account command was rejected.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u8)]
pub enum AccountError {
    /// There is no such account.
    NotFound = 1,
    /// The session has ended.
    SessionEnded,
    /// A stale refresh token was presented. The session is now revoked for every holder.
    TokenReused,
    /// The user is banned.
    Banned,
    /// A string exceeds its length limit.
    TooLong,
    /// The identity has its own account or is linked to another.
    Taken,
    /// The account has the maximum number of linked identities.
    TooMany,
    /// The account does not have the expected rights.
    RightsChanged,
}

impl AccountError {
    /// Every rejection reason.
    pub const ALL: [AccountError; 8] = [
        AccountError::NotFound,
        AccountError::SessionEnded,
        AccountError::TokenReused,
        AccountError::Banned,
        AccountError::TooLong,
        AccountError::Taken,
        AccountError::TooMany,
        AccountError::RightsChanged,
    ];
}

/// The updated account, or the rejection reason.
pub type AccountResult = Result<Arc<Account>, AccountError>;

impl Account {
    fn apply(&mut self, op: &AccountOp, now: u64) -> Result<(), AccountError> {
        self.sessions.retain(|_, session| session.expires_ms > now);
        let grants_access = match op {
            AccountOp::SignIn { .. } | AccountOp::Refresh { .. } => true,
            AccountOp::Link(link) => link.grants_access(),
            _ => false,
        };
        if grants_access && self.ban_reason.is_some() {
            return Err(AccountError::Banned);
        }
        match op {
            AccountOp::Read => {}
            // An alias: the response's `alias_of` names the account to sign in to.
            AccountOp::SignIn { .. } if self.alias_of.is_some() => {}
            AccountOp::SignIn {
                issuer,
                subject,
                name,
                session,
                device,
                idle_timeout_ms,
            } => {
                // The first sign-in, or the first since the account was erased.
                if self.issuer.is_empty() {
                    (self.name, self.created_ms) = (name.clone(), now);
                }
                (self.issuer, self.subject) = (issuer.clone(), subject.clone());
                self.open_session(session, device, now, *idle_timeout_ms);
            }
            AccountOp::Refresh {
                session,
                generation,
                idle_timeout_ms,
            } => return self.refresh(session, *generation, now, *idle_timeout_ms),
            AccountOp::SignOut { session: Some(session) } => drop(self.sessions.remove(session)),
            AccountOp::SignOut { session: None } => self.sessions.clear(),
            AccountOp::Rename { name } => self.name.clone_from(name),
            AccountOp::SetRights { rights } => self.rights = Rights::MEMBER.and(*rights),
            AccountOp::ReplaceRights { expected, rights } => return self.replace_rights(*expected, *rights),
            AccountOp::Ban { reason } => {
                self.ban_reason.clone_from(reason);
                if reason.is_some() {
                    self.sessions.clear();
                }
            }
            // A home alias is permanent: without it, the identity could get a second account.
            AccountOp::Erase if self.home().is_some() => {}
            AccountOp::Erase => {
                self.erase_links();
                let (ban_reason, linked) = (self.ban_reason.take(), core::mem::take(&mut self.linked));
                // Staff roles are dropped, and revoked rights stay revoked.
                let rights = Rights(self.rights.0 & DEFAULT_RIGHTS.0);
                *self = Account::new(&self.id, self.created_ms);
                (self.ban_reason, self.linked, self.rights) = (ban_reason, linked, rights);
            }
            AccountOp::Relate { auction, add, drop } => self.relate(auction, *add, *drop, now),
            AccountOp::Link(link) => return self.apply_link(link, now),
            AccountOp::SetPush { session, to } => return self.set_push(session, to.as_ref()),
        }
        Ok(())
    }

    fn new(id: &Id, now: u64) -> Account {
        Account {
            id: id.clone(),
            issuer: String::new(),
            subject: String::new(),
            name: String::new(),
            created_ms: now,
            rights: DEFAULT_RIGHTS,
            ban_reason: None,
            sessions: BTreeMap::new(),
            auctions: BTreeMap::new(),
            alias_of: None,
            linked: BTreeMap::new(),
            handle: None,
        }
    }

    /// A repeat finds the new rights, and succeeds too.
    fn replace_rights(&mut self, expected: Rights, rights: Rights) -> Result<(), AccountError> {
        let rights = Rights::MEMBER.and(rights);
        if self.rights != expected && self.rights != rights {
            return Err(AccountError::RightsChanged);
        }
        self.rights = rights;
        Ok(())
    }

    fn relate(&mut self, auction: &Id, add: Relations, drop: Relations, now: u64) {
        let known = self.auctions.get(auction).copied();
        let since_ms = known.map_or(now, |related| related.since_ms);
        let relations = Relations((known.map_or(0, |related| related.relations.0) | add.0) & !drop.0);
        if relations == Relations::default() {
            self.auctions.remove(auction);
            return;
        }
        if known.is_none() && self.auctions.len() >= RELATED_AUCTIONS_MAX {
            let oldest = self.auctions.iter().min_by_key(|(_, related)| related.since_ms);
            if let Some(oldest) = oldest.map(|(id, _)| id.clone()) {
                self.auctions.remove(&oldest);
            }
        }
        self.auctions
            .insert(auction.clone(), AuctionRef { relations, since_ms });
    }

    /// The display name, if the user sells in an auction.
    #[must_use]
    pub fn seller_name(&self) -> Option<&String> {
        let sells = self
            .auctions
            .values()
            .any(|related| related.relations.any(Relations::SELLS));
        (sells && !self.name.is_empty()).then_some(&self.name)
    }

    /// The account's term in its shard's digest sum.
    #[must_use]
    pub fn digest(&self) -> [u8; 32] {
        self.entry_digest(&self.id)
    }

    /// Whether the record holds nothing worth keeping.
    fn is_empty(&self) -> bool {
        self.issuer.is_empty() && self.ban_reason.is_none() && self.alias_of.is_none() && self.rights == DEFAULT_RIGHTS
    }
}

impl Digestible for Account {
    fn entry_digest(&self, _: &Id) -> [u8; 32] {
        let mut hash = Sha256::new();
        let mut text = |text: &str| {
            hash.update((text.len() as u64).to_le_bytes());
            hash.update(text.as_bytes());
        };
        for part in [self.id.as_str(), &self.issuer, &self.subject, &self.name] {
            text(part);
        }
        text(self.ban_reason.as_deref().unwrap_or("-"));
        for (id, session) in &self.sessions {
            text(id.as_str());
            text(&session.device);
            session
                .push
                .iter()
                .flat_map(PushSubscription::texts)
                .for_each(&mut text);
        }
        self.auctions.keys().for_each(|auction| text(auction.as_str()));
        self.alias_of.iter().for_each(|to| text(to.as_str()));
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
            self.created_ms,
            u64::from(self.rights.0),
            u64::from(self.ban_reason.is_some()),
        ] {
            word(number);
        }
        for session in self.sessions.values() {
            let Session {
                refreshed_ms,
                created_ms,
                expires_ms,
                ..
            } = session;
            for number in [u64::from(session.generation), *refreshed_ms, *created_ms, *expires_ms] {
                word(number);
            }
        }
        for related in self.auctions.values() {
            word(u64::from(related.relations.0));
            word(related.since_ms);
        }
        self.linked.values().for_each(|linked| word(linked.since_ms));
        hash.finalize().into()
    }
}

impl AccountOp {
    fn is_within_limits(&self) -> bool {
        let texts: [&str; 4] = match self {
            AccountOp::SetPush { to: Some(push), .. } => return push.is_within_limits(),
            AccountOp::SignIn {
                issuer,
                subject,
                name,
                device,
                ..
            } => [issuer, subject, name, device],
            AccountOp::Link(link) => link.texts(),
            AccountOp::Rename { name } => [name, "", "", ""],
            AccountOp::Ban { reason: Some(reason) } => [reason, "", "", ""],
            _ => [""; 4],
        };
        texts.iter().all(|text| text.len() <= TEXT_MAX)
    }
}

impl AccountCommand {
    /// Applies the command to the stored account, where `None` means that it does not exist. The caller must store
    /// the outcome even after a rejection, which may have revoked a session.
    pub fn apply_to(&self, stored: &mut Option<Arc<Account>>) -> AccountResult {
        if !self.op.is_within_limits() {
            return Err(AccountError::TooLong);
        }
        let mut account = match (stored.as_deref(), &self.op) {
            (Some(known), _) => known.clone(),
            (None, AccountOp::SignIn { .. } | AccountOp::Link(LinkOp::SetAlias { .. })) => {
                Account::new(&self.account, self.now_ms)
            }
            (None, _) => return Err(AccountError::NotFound),
        };
        let result = account.apply(&self.op, self.now_ms);
        let account = Arc::new(account);
        *stored = (!account.is_empty()).then(|| account.clone());
        result.map(|()| account)
    }
}

/// Display names by account id.
pub type SellerNames = BTreeMap<Id, String>;

/// All accounts of a shard, in memory. It is the reference for a replica's table, which pages them out.
#[derive(Clone, Debug, Default)]
pub struct Accounts {
    all: DigestMap<Account>,
    push_subscribers: PushSubscribers,
}

impl Accounts {
    /// Restores the accounts from a snapshot.
    #[must_use]
    pub fn from_snapshot(accounts: Vec<Account>) -> Accounts {
        let all = DigestMap::from_entries(accounts.into_iter().map(|account| (account.id.clone(), account)));
        let push_subscribers = PushSubscribers::new(0, all.iter().map(|(_, account)| account.clone()));
        Accounts { all, push_subscribers }
    }

    /// Looks up an account.
    #[must_use]
    pub fn get(&self, id: &Id) -> Option<&Arc<Account>> {
        self.all.get(id)
    }

    /// All accounts, by id.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<Account>> {
        self.all.iter().map(|(_, account)| account)
    }

    /// See [`PushSubscribers::changes`].
    #[must_use]
    pub fn push_changes(&self, term: u64, after: Option<&PushCursor>) -> PushChanges {
        self.push_subscribers.changes(term, after)
    }

    /// Applies an account command.
    pub fn apply(&mut self, command: &AccountCommand) -> AccountResult {
        let mut stored = self.all.get(&command.account).cloned();
        let result = command.apply_to(&mut stored);
        self.push_subscribers.update(&command.account, stored.as_ref());
        match stored {
            Some(account) => self.all.insert(command.account.clone(), account),
            None => self.all.remove(&command.account),
        }
        result
    }

    /// The checksum of all accounts. Zero if there are none.
    #[must_use]
    pub fn digest(&self) -> [u8; 32] {
        self.all.digest()
    }
}

#[cfg(test)]
mod tests;
