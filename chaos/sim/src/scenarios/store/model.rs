//! One client's records and accounts as ordered maps, which predict the response to each of its requests (K1).
//!
//! A client is the only writer of its data, and has one request at a time. Each commit is conditional on the version of
//! a counter record, so it applies once however often it is resent. The account commands are idempotent.

use super::secrets::{Secrets, markers_in};
use crate::scenarios::script::parse_id;
use auction::Id;
use client::SeededRng;
use marketplace::{
    account::{AccountError, AccountOp, AccountResult},
    record::{Change, RecordCommit, RecordQuery, RecordReply, RecordWrite, Selection},
};
use std::collections::{BTreeMap, BTreeSet};

const COUNTER: &str = "counter";
const ORDER: &str = "sim_order";
/// The kind that is sometimes cleared.
const NOTE: &str = "sim_note";
/// Long names make index blocks narrow, so that a few hundred records need three levels.
const NAME_PADDING: usize = 500;
const MAX_VALUE_PADDING: u64 = 1_200;
/// Deletions keep each kind near this size.
const RECORDS_PER_KIND: usize = 70;
const ACCOUNTS: u64 = 12;

#[derive(Clone)]
pub(super) enum Request {
    Query(RecordQuery),
    Commit(RecordCommit),
    Account(Id, AccountOp),
}

pub(super) enum Response {
    Records(RecordReply),
    Account(AccountResult),
}

pub(super) struct Model {
    partition: Id,
    rng: SeededRng,
    /// Values by kind and name.
    records: BTreeMap<String, BTreeMap<String, String>>,
    /// Display names.
    accounts: BTreeMap<Id, String>,
    /// `None` until the counter has been read after the last commit.
    counter_version: Option<u64>,
}

impl Model {
    pub(super) fn new(number: u64, rng: SeededRng) -> Model {
        Model {
            partition: parse_id(&format!("client-{number}")),
            rng,
            records: [COUNTER, ORDER, NOTE]
                .map(|kind| (kind.to_owned(), BTreeMap::new()))
                .into(),
            accounts: BTreeMap::new(),
            counter_version: None,
        }
    }

    pub(super) fn is_filled(&self) -> bool {
        self.records[ORDER].len() >= RECORDS_PER_KIND
    }

    /// The markers of the current values.
    pub(super) fn live_markers(&self) -> BTreeSet<String> {
        let values = self.records.values().flat_map(BTreeMap::values);
        values
            .chain(self.accounts.values())
            .flat_map(|value| markers_in(value))
            .collect()
    }

    /// Requests that read everything, including the accounts that must be absent.
    pub(super) fn audit(&self) -> Vec<Request> {
        let all = Selection::Range {
            after: None,
            limit: u32::MAX,
            descending: false,
        };
        let records = self.records.keys().map(|kind| self.query(kind, all.clone()));
        let accounts = (0..ACCOUNTS).map(|number| Request::Account(self.account_id(number), AccountOp::Read));
        records.chain(accounts).collect()
    }

    pub(super) fn next_request(&mut self, secrets: &mut Secrets) -> Request {
        let Some(version) = self.counter_version else {
            return self.query(COUNTER, Selection::Name(String::new()));
        };
        let kind = if self.rng.chance(80) { ORDER } else { NOTE };
        match self.rng.below(10) {
            0..4 => self.commit(kind, version, secrets),
            4..7 => self.account_command(secrets),
            7 => {
                let name = self.any_name(kind).filter(|_| self.rng.chance(70));
                self.query(kind, Selection::Name(name.unwrap_or_else(|| "5-absent".into())))
            }
            _ => {
                let range = Selection::Range {
                    after: self.any_name(kind).filter(|_| self.rng.chance(70)),
                    limit: self.rng.below(20) as u32,
                    descending: self.rng.chance(50),
                };
                self.query(kind, range)
            }
        }
    }

    fn query(&self, kind: &str, select: Selection) -> Request {
        Request::Query(RecordQuery {
            kind: kind.into(),
            partition: self.partition.clone(),
            select,
        })
    }

    fn any_name(&mut self, kind: &str) -> Option<String> {
        let mut names = self.records[kind].keys();
        let position = self.rng.below(names.len().max(1) as u64) as usize;
        names.nth(position).cloned()
    }

    fn commit(&mut self, kind: &str, counter_version: u64, secrets: &mut Secrets) -> Request {
        let counter = RecordWrite {
            kind: COUNTER.into(),
            name: String::new(),
            if_version: Some(counter_version),
            change: Change::Put(secrets.issue().as_bytes().into()),
        };
        let mut writes = vec![counter];
        let is_filling = self.records[ORDER].len() < RECORDS_PER_KIND * 3 / 4;
        for _ in 0..self.rng.between(1, if is_filling { 12 } else { 3 }) {
            let write = self.write(kind, secrets);
            if writes[1..].iter().all(|other| other.name != write.name) {
                writes.push(write);
            }
        }
        if kind == NOTE && self.rng.chance(10) {
            writes.push(RecordWrite {
                kind: kind.into(),
                name: String::new(),
                if_version: None,
                change: Change::Clear,
            });
        }
        Request::Commit(RecordCommit {
            partition: self.partition.clone(),
            writes,
        })
    }

    fn write(&mut self, kind: &str, secrets: &mut Secrets) -> RecordWrite {
        let value = secrets.issue() + &"v".repeat(self.rng.below(MAX_VALUE_PADDING) as usize);
        let put = Change::Put(value.as_bytes().into());
        let inserts = self.records[kind].len() <= RECORDS_PER_KIND && self.rng.chance(80);
        match self.any_name(kind).filter(|_| !inserts) {
            Some(name) => RecordWrite {
                kind: kind.into(),
                name,
                if_version: None,
                change: if self.rng.chance(50) { put } else { Change::Delete },
            },
            None => RecordWrite {
                kind: kind.into(),
                name: format!(
                    "{}-{}{}",
                    self.rng.below(1_000),
                    secrets.issue(),
                    "n".repeat(NAME_PADDING)
                ),
                if_version: Some(0),
                change: put,
            },
        }
    }

    fn account_id(&self, number: u64) -> Id {
        parse_id(&format!("user-{number}-of-{}", self.partition))
    }

    fn account_command(&mut self, secrets: &mut Secrets) -> Request {
        let number = self.rng.below(ACCOUNTS);
        let id = self.account_id(number);
        let op = match self.rng.below(10) {
            0..3 => AccountOp::Read,
            3 => AccountOp::Erase,
            4..7 => AccountOp::Rename { name: secrets.issue() },
            _ => AccountOp::SignIn {
                issuer: "issuer".into(),
                subject: id.to_string(),
                name: secrets.issue(),
                session: parse_id("session"),
                device: "d".repeat(NAME_PADDING),
                idle_timeout_ms: 86_400_000,
            },
        };
        Request::Account(id, op)
    }

    /// Compares a response with the model, and applies its request. If `was_resent`, an earlier attempt may have applied.
    pub(super) fn check(
        &mut self,
        request: &Request,
        response: &Response,
        was_resent: bool,
        secrets: &mut Secrets,
    ) -> Result<(), String> {
        match (request, response) {
            (Request::Query(query), Response::Records(reply)) => self.check_query(query, reply),
            // If no attempt has applied after all, the next read of the counter shows it.
            (Request::Commit(commit), Response::Records(reply)) if reply.committed || was_resent => {
                commit.writes.iter().for_each(|write| self.apply(write, secrets));
                self.counter_version = None;
                Ok(())
            }
            (Request::Account(id, op), Response::Account(result)) => self.check_account(id, op, result, secrets),
            _ => Err(format!(
                "K1: a commit of {} was refused, although its conditions held",
                self.partition
            )),
        }
    }

    fn apply(&mut self, write: &RecordWrite, secrets: &mut Secrets) {
        let records = self.records.entry(write.kind.clone()).or_default();
        let removed: BTreeMap<String, String> = match &write.change {
            Change::Put(value) => {
                let replaced = records.insert(write.name.clone(), String::from_utf8_lossy(value).into_owned());
                return secrets.erase(&replaced.unwrap_or_default());
            }
            Change::Delete => records.remove_entry(&write.name).into_iter().collect(),
            Change::Clear => std::mem::take(records),
        };
        for (name, value) in removed {
            secrets.erase(&name);
            secrets.erase(&value);
        }
    }

    fn check_query(&mut self, query: &RecordQuery, reply: &RecordReply) -> Result<(), String> {
        let records = &self.records[&query.kind];
        let mut expected: Vec<(&String, &[u8])> =
            records.iter().map(|(name, value)| (name, value.as_bytes())).collect();
        let mut total = 0;
        match &query.select {
            Selection::Name(wanted) => expected.retain(|(name, _)| *name == wanted),
            Selection::Range {
                after,
                limit,
                descending,
            } => {
                if let Some(after) = after {
                    expected.retain(|(name, _)| if *descending { *name < after } else { *name > after });
                }
                if *descending {
                    expected.reverse();
                }
                expected.truncate(*limit as usize);
                total = records.len() as u64;
            }
        }
        let returned = reply.records.iter().map(|record| (&record.name, &*record.value));
        if reply.total != total || !returned.eq(expected.iter().copied()) {
            return Err(format!(
                "K1: {} of {} returned {} of {} records, which differ from the model's {} of {total}",
                query.kind,
                self.partition,
                reply.records.len(),
                reply.total,
                expected.len()
            ));
        }
        if query.kind == COUNTER {
            self.counter_version = Some(reply.records.first().map_or(0, |record| record.version));
        }
        Ok(())
    }

    fn check_account(
        &mut self,
        id: &Id,
        op: &AccountOp,
        result: &AccountResult,
        secrets: &mut Secrets,
    ) -> Result<(), String> {
        let exists = self.accounts.contains_key(id);
        let replaced = match op {
            AccountOp::SignIn { name, .. } if !exists => self.accounts.insert(id.clone(), name.clone()),
            AccountOp::Rename { name } if exists => self.accounts.insert(id.clone(), name.clone()),
            AccountOp::Erase => self.accounts.remove(id),
            _ => None,
        };
        secrets.erase(&replaced.unwrap_or_default());
        let expected = self.accounts.get(id).ok_or(AccountError::NotFound);
        let returned = match result {
            Ok(account) if *op == AccountOp::Erase && account.name.is_empty() => Err(AccountError::NotFound),
            Ok(account) => Ok(&account.name),
            Err(error) => Err(*error),
        };
        if returned != expected {
            return Err(format!(
                "K1: account {id} is {returned:?}, but the model has {expected:?}"
            ));
        }
        Ok(())
    }
}
