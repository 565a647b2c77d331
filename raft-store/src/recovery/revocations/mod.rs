//! What a restore must not undo: erasures, bans, and the loss of rights, sessions, linked identities and API tokens.
//!
//! They are read from the newest state of a shard that the backups hold, and applied to the older state that is being
//! restored. Only access is taken away: a ban that was lifted later, or a role that was granted later, is not replayed.
//!
//! An erased account leaves no account behind, so the evidence is the time of the erasure in the user's
//! `seller_status` record. The erasure of the user's other records needs other shards. This module stores a
//! `pending_erasure` record, and the job `account.changed` does the rest after the restore (`commerce::accounts`).
//! That crate and the router own the JSON formats that are named here.

mod grants;
mod opt_outs;
mod tables;
#[cfg(test)]
mod tests;

use crate::state::ReplicatedState;
use auction::{Id, Rights};
use marketplace::{
    account::{Account, AccountOp, DEFAULT_RIGHTS, LinkOp, Relations},
    outbox::{ACCOUNT_CHANGED, ACCOUNT_QUEUE, JOB_KIND, job_name, job_value},
    record::{Change, Record},
};
use serde_json::{Map, Value, json};
use std::io;
use tables::{adopt, copy_tables, counterpart, execute, field, for_each_record, put, read, write};

const SELLER_STATUS_KIND: &str = "seller_status";
const PENDING_ERASURE_KIND: &str = "pending_erasure";
const GUEST_BANS_KIND: &str = "guest_bans";
const TOKEN_REVOCATION_KIND: &str = "token_revocation";
const CHAT_TOMBSTONE_KINDS: [&str; 2] = ["chat_tombstone", "chat_tombstone_log"];
const API_TOKEN_KIND: &str = "api_token";

/// The revocations in one shard's state. They are read from its files as they are applied.
#[derive(Debug)]
pub struct Revocations {
    latest: Box<ReplicatedState>,
}

/// How many revocations an older state lacked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Reapplied {
    /// Erased accounts.
    pub erased: u64,
    /// Banned accounts and guests.
    pub banned: u64,
    /// Accounts that lost a role.
    pub demoted: u64,
    /// Ended sessions and unlinked identities, other than those of erased and banned accounts.
    pub signed_out: u64,
    /// Revoked API tokens.
    pub revoked_tokens: u64,
}

impl Reapplied {
    /// Adds another shard's counts.
    pub fn add(&mut self, other: Reapplied) {
        self.erased += other.erased;
        self.banned += other.banned;
        self.demoted += other.demoted;
        self.signed_out += other.signed_out;
        self.revoked_tokens += other.revoked_tokens;
    }
}

impl Revocations {
    /// Keeps the records and accounts of a state as they are now.
    #[must_use]
    pub fn of(state: &ReplicatedState) -> Revocations {
        let latest = Box::new(copy_tables(state));
        Revocations { latest }
    }

    /// Applies the revocations that an older state of the same shard lacks. Blocks.
    ///
    /// # Errors
    /// If the paged-out data of either state cannot be read.
    pub fn apply(&self, state: &mut ReplicatedState) -> io::Result<Reapplied> {
        let latest = &*self.latest;
        let older = copy_tables(state);
        let mut done = Reapplied::default();
        // Bans come first, because the erasure of a banned account keeps its linked identities locked out.
        latest.accounts.for_each_differing(&older.accounts, |account| {
            done.add(restrict(state, account)?);
            Ok(())
        })?;
        for_each_record(latest, SELLER_STATUS_KIND, |status| {
            // The records are erased before the account. If it still exists, the request failed in between.
            if let Some(at_ms) = erased_ms(status)
                && !predates(latest, &status.partition, at_ms)?
            {
                done.erased += u64::from(erase(state, &status.partition, at_ms)?);
            }
            Ok(())
        })?;
        latest.accounts.for_each_differing(&older.accounts, |account| {
            done.signed_out += sign_out(state, account)?;
            keep_alias(state, account)
        })?;
        for_each_record(latest, GUEST_BANS_KIND, |bans| {
            done.banned += ban_guests(state, bans)?;
            Ok(())
        })?;
        opt_outs::apply(state, latest)?;
        grants::review_changed(state, &older, latest)?;
        extend_token_log(state, latest)?;
        keep_chat_tombstones(state, latest)?;
        done.revoked_tokens = revoke_api_tokens(state, &older, latest)?;
        Ok(done)
    }
}

/// Appends the later entries of the log of revoked access tokens.
fn extend_token_log(state: &mut ReplicatedState, latest: &ReplicatedState) -> io::Result<()> {
    let mut last: Option<String> = None;
    for_each_record(state, TOKEN_REVOCATION_KIND, |entry| {
        last = last.take().max(Some(entry.name.clone()));
        Ok(())
    })?;
    for_each_record(latest, TOKEN_REVOCATION_KIND, |entry| {
        if Some(&entry.name) > last.as_ref() {
            adopt(state, entry)?;
        }
        Ok(())
    })
}

/// The archive's copies of removed chat messages outlast a restore.
fn keep_chat_tombstones(state: &mut ReplicatedState, latest: &ReplicatedState) -> io::Result<()> {
    let until_ms = |tombstone: &Record| field(tombstone, "until_ms").as_u64();
    for kind in CHAT_TOMBSTONE_KINDS {
        for_each_record(latest, kind, |tombstone| {
            if counterpart(state, tombstone)?.as_ref().and_then(until_ms) < until_ms(tombstone) {
                adopt(state, tombstone)?;
            }
            Ok(())
        })?;
    }
    Ok(())
}

/// Deletes the tokens of `older` that `latest` has deleted or replaced. Returns their number.
fn revoke_api_tokens(
    state: &mut ReplicatedState,
    older: &ReplicatedState,
    latest: &ReplicatedState,
) -> io::Result<u64> {
    let mut revoked = 0;
    for_each_record(older, API_TOKEN_KIND, |token| {
        let is_valid = counterpart(latest, token)?.is_some_and(|current| current.value == token.value);
        if !is_valid && token.version <= latest.records.revision() {
            write(state, &token.partition, API_TOKEN_KIND, &token.name, Change::Delete)?;
            revoked += 1;
        }
        Ok(())
    })?;
    Ok(revoked)
}

/// Applies the ban and the lost rights of `latest`.
fn restrict(state: &mut ReplicatedState, latest: &Account) -> io::Result<Reapplied> {
    let (id, known) = (&latest.id, state.accounts.read(&latest.id)?);
    let had = known.as_ref().map_or(DEFAULT_RIGHTS, |known| known.rights);
    let rights = Rights(had.0 & latest.rights.0);
    let is_demoted = rights != had;
    let is_banned = latest.ban_reason.is_some() && known.as_ref().is_none_or(|known| known.ban_reason.is_none());
    // Only an existing account can be restricted. Erasing a placeholder leaves just the restrictions.
    let needs_placeholder = known.is_none() && (is_demoted || is_banned);
    if needs_placeholder {
        let sign_in = AccountOp::SignIn {
            issuer: "restore".into(),
            subject: String::new(),
            name: String::new(),
            session: id.clone(),
            device: String::new(),
            idle_timeout_ms: 0,
        };
        execute(state, id, sign_in)?;
    }
    if is_demoted {
        execute(state, id, AccountOp::SetRights { rights })?;
    }
    if is_banned {
        let reason = latest.ban_reason.clone();
        execute(state, id, AccountOp::Ban { reason })?;
    }
    if needs_placeholder {
        execute(state, id, AccountOp::Erase)?;
    }
    Ok(Reapplied {
        banned: is_banned.into(),
        demoted: is_demoted.into(),
        ..Reapplied::default()
    })
}

/// Points an identity to the account that it led to later, so that its sign-in meets that account's ban, which may be
/// in another shard, and keeps its market. This grants nothing: an account admits only the identities that it lists.
fn keep_alias(state: &mut ReplicatedState, latest: &Account) -> io::Result<()> {
    // The other aliases are handles.
    let is_identity = latest.id.as_str().starts_with("m-");
    let from = state
        .accounts
        .read(&latest.id)?
        .and_then(|known| known.alias_of.clone());
    if is_identity && latest.alias_of.is_some() && latest.alias_of != from {
        let to = latest.alias_of.clone();
        execute(state, &latest.id, AccountOp::Link(LinkOp::SetAlias { to, from }))?;
    }
    Ok(())
}

/// Ends the sessions and unlinks the identities that `latest` no longer has. Returns their number.
fn sign_out(state: &mut ReplicatedState, latest: &Account) -> io::Result<u64> {
    let Some(known) = state.accounts.read(&latest.id)? else {
        return Ok(0);
    };
    let ended = known.sessions.keys().filter(|id| !latest.sessions.contains_key(*id));
    let unlinked = known.linked.keys().filter(|id| !latest.linked.contains_key(*id));
    let ops: Vec<AccountOp> = (ended.cloned().map(|id| AccountOp::SignOut { session: Some(id) }))
        .chain(
            unlinked
                .cloned()
                .map(|identity| AccountOp::Link(LinkOp::Remove { identity })),
        )
        .collect();
    let count = ops.len() as u64;
    for op in ops {
        execute(state, &latest.id, op)?;
    }
    Ok(count)
}

/// Repeats an erasure of time `at_ms`, unless the state has it. Returns whether that erased an account.
fn erase(state: &mut ReplicatedState, user: &Id, at_ms: u64) -> io::Result<bool> {
    let has_account = predates(state, user, at_ms)?;
    let are_records_erased = read(state, user, SELLER_STATUS_KIND)?.as_ref().and_then(erased_ms) >= Some(at_ms);
    if !has_account && (are_records_erased || read(state, user, PENDING_ERASURE_KIND)?.is_some()) {
        return Ok(false);
    }
    // The job needs these, and the erased account no longer lists them.
    let (mut auctions, mut aliases) = (Vec::new(), Vec::new());
    let before = state.accounts.read(user)?.filter(|_| has_account);
    if let Some(before) = &before {
        execute(state, user, AccountOp::Erase)?;
        let after = state.accounts.read(user)?;
        let is_released = |id: &&Id| after.as_ref().is_none_or(|after| !after.linked.contains_key(*id));
        let released = before.linked.keys().filter(is_released).chain(&before.handle);
        aliases.extend(released.map(Id::as_str));
        let own = before.auctions.iter();
        let own = own.filter(|(_, entry)| entry.relations.any(Relations::SELLS));
        auctions.extend(own.map(|(id, _)| id.as_str()));
    }
    let pending = json!({"aliases": aliases, "auctions": auctions});
    write(state, user, PENDING_ERASURE_KIND, "", put(&pending))?;
    // The command writes no job for a guest, or in a state from before the outbox.
    let job = job_name(ACCOUNT_QUEUE, ACCOUNT_CHANGED, "");
    write(state, user, JOB_KIND, &job, Change::Put(job_value(0, &[])))?;
    Ok(has_account)
}

/// Adds the guests of `latest` to the state's banned guests. Returns how many were missing.
fn ban_guests(state: &mut ReplicatedState, latest: &Record) -> io::Result<u64> {
    let guests = |record: &Record| -> Map<String, Value> {
        let bans = field(record, "until_ms");
        bans.as_object().cloned().unwrap_or_default()
    };
    let known = read(state, &latest.partition, GUEST_BANS_KIND)?;
    let known = known.as_ref().map(guests).unwrap_or_default();
    let mut merged = known.clone();
    merged.extend(guests(latest));
    if merged != known {
        let bans = put(&json!({"until_ms": merged}));
        write(state, &latest.partition, GUEST_BANS_KIND, "", bans)?;
    }
    Ok((merged.len() - known.len()) as u64)
}

/// Whether the user has an account that was created before `at_ms` and is not erased.
fn predates(state: &ReplicatedState, user: &Id, at_ms: u64) -> io::Result<bool> {
    let account = state.accounts.read(user)?;
    Ok(account.is_some_and(|account| !account.issuer.is_empty() && account.created_ms < at_ms))
}

fn erased_ms(status: &Record) -> Option<u64> {
    field(status, "erased_ms").as_u64()
}
