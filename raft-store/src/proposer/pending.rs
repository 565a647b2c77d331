//! Deduplicates queued and in-flight commands (single flight), and tracks the senders waiting for each verdict.
//!
//! A retry of a pending command must not execute twice, so it *joins* the original and gets the same reply. The key is
//! (auction, actor, id), bound to a hash of the body. A different body under a pending key gets `NotExecuted`, because
//! it is not yet known which body will be committed. Replying `dup_body` would be wrong if the original were then lost
//! (the model's injected bug `pending_dup_body`).
//!
//! ```text
//!   submit --> idempotency table? --> pending? --> early refusal? --> queue     (in order, under the state lock)
//! ```
//!
//! A command leaves this map only after it is applied. A caller that checks the idempotency table and then this map,
//! under one read lock, therefore cannot miss it in both.
//!
//! `W` is the caller's reply handle.

use super::fair_queue::Ticket;
use auction::{BodyHash, Command, IdempotencyKey};
use std::collections::HashMap;

#[derive(Debug)]
struct PendingCommand<W> {
    key: Option<IdempotencyKey>,
    body: BodyHash,
    first: W,
    retries: Vec<W>,
}

/// The pending commands of one leader epoch.
#[derive(Debug)]
pub struct PendingCommands<W> {
    keys: HashMap<IdempotencyKey, Ticket>,
    commands: HashMap<Ticket, PendingCommand<W>>,
    next: u64,
    joiners_max: usize,
}

/// The result of `PendingCommands::join`.
#[derive(Debug)]
pub enum JoinResult<W> {
    /// The sender now waits on the original command.
    Joined,
    /// The key is not pending. Returns the waiter.
    New(W),
    /// The key is pending with a different body, or has too many waiters. Reply with `NotExecuted`.
    Refused(W),
}

impl<W> PendingCommands<W> {
    /// Creates an empty map that lets up to `joiners_max` retries join each command.
    #[must_use]
    pub fn new(joiners_max: usize) -> Self {
        Self {
            keys: HashMap::new(),
            commands: HashMap::new(),
            next: 0,
            joiners_max,
        }
    }

    /// Number of pending commands.
    #[must_use]
    pub fn len(&self) -> usize {
        self.commands.len()
    }

    /// Whether nothing is pending.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.commands.is_empty()
    }

    /// Joins the pending command of that key, if there is one.
    pub fn join(&mut self, key: &IdempotencyKey, body: BodyHash, waiter: W) -> JoinResult<W> {
        let Some(entry) = self.keys.get(key).and_then(|ticket| self.commands.get_mut(ticket)) else {
            return JoinResult::New(waiter);
        };
        if entry.body != body || entry.retries.len() >= self.joiners_max {
            return JoinResult::Refused(waiter);
        }
        entry.retries.push(waiter);
        JoinResult::Joined
    }

    /// Registers a command. Its key, if it has one, must not be pending.
    pub fn add(&mut self, key: Option<IdempotencyKey>, body: BodyHash, waiter: W) -> Ticket {
        self.next += 1;
        let ticket = Ticket(self.next);
        if let Some(key) = &key {
            self.keys.insert(key.clone(), ticket);
        }
        self.commands.insert(
            ticket,
            PendingCommand {
                key,
                body,
                first: waiter,
                retries: Vec::new(),
            },
        );
        ticket
    }

    /// The first sender of a pending command.
    #[must_use]
    pub fn first(&self, ticket: Ticket) -> Option<&W> {
        self.commands.get(&ticket).map(|entry| &entry.first)
    }

    /// Like `first`, for modification.
    pub fn first_mut(&mut self, ticket: Ticket) -> Option<&mut W> {
        self.commands.get_mut(&ticket).map(|entry| &mut entry.first)
    }

    /// Removes a command and returns its waiters.
    pub fn complete(&mut self, ticket: Ticket) -> impl Iterator<Item = W> + use<W> {
        let entry = self.commands.remove(&ticket);
        if let Some(key) = entry.as_ref().and_then(|entry| entry.key.as_ref()) {
            self.keys.remove(key);
        }
        entry
            .into_iter()
            .flat_map(|entry| std::iter::once(entry.first).chain(entry.retries))
    }

    /// Removes all commands and returns their waiters.
    pub fn drain(&mut self) -> impl Iterator<Item = W> + use<W> {
        self.keys.clear();
        let commands = std::mem::take(&mut self.commands);
        commands
            .into_values()
            .flat_map(|entry| std::iter::once(entry.first).chain(entry.retries))
    }
}

/// A command's idempotency key, if it has an id.
#[must_use]
pub fn key_of(command: &Command) -> Option<IdempotencyKey> {
    let id = command.id.clone()?;
    Some(IdempotencyKey {
        auction: command.auction.clone(),
        actor: command.actor.id.clone(),
        id,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use auction::Id;

    fn key(id: &str) -> IdempotencyKey {
        let [auction, actor, id] = ["a", "ann", id].map(|text| Id::parse(text).unwrap());
        IdempotencyKey { auction, actor, id }
    }

    #[test]
    fn retry_joins_the_original_and_gets_the_same_reply() {
        let mut pending = PendingCommands::new(2);
        assert!(matches!(pending.join(&key("1"), 7, "early"), JoinResult::New("early")));
        let ticket = pending.add(Some(key("1")), 7, "first");
        assert!(matches!(pending.join(&key("1"), 7, "again"), JoinResult::Joined));
        assert!(matches!(
            pending.join(&key("1"), 8, "other body"),
            JoinResult::Refused("other body")
        ));
        assert!(matches!(
            pending.join(&key("2"), 7, "other id"),
            JoinResult::New("other id")
        ));
        assert_eq!(pending.first(ticket), Some(&"first"));
        assert_eq!(pending.complete(ticket).collect::<Vec<_>>(), ["first", "again"]);
        assert!(pending.is_empty());
        assert!(matches!(pending.join(&key("1"), 7, "later"), JoinResult::New("later")));
    }

    #[test]
    fn joiners_are_bounded() {
        let mut pending = PendingCommands::new(1);
        let ticket = pending.add(Some(key("1")), 7, 0);
        assert!(matches!(pending.join(&key("1"), 7, 1), JoinResult::Joined));
        assert!(matches!(pending.join(&key("1"), 7, 2), JoinResult::Refused(2)));
        assert_eq!(pending.complete(ticket).count(), 2);
    }

    #[test]
    fn drain_returns_every_waiter_once() {
        let mut pending = PendingCommands::new(8);
        pending.add(Some(key("1")), 7, 1);
        pending.add(None, 7, 2);
        pending.join(&key("1"), 7, 3);
        let mut waiters: Vec<_> = pending.drain().collect();
        waiters.sort_unstable();
        assert_eq!((waiters, pending.len()), (vec![1, 2, 3], 0));
    }
}
