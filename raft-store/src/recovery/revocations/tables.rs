//! Blocking reads and writes of the records and accounts of a state that no replica shares.

use crate::{
    state::{
        ReplicatedState,
        records::{self, PendingQuery, stored::RecordReader},
    },
    types::Payload,
};
use auction::{Id, RejectionLimits};
use block_tree::BlockSource;
use marketplace::{
    account::{AccountCommand, AccountOp},
    record::{Change, Record, RecordCommit, RecordQuery, RecordWrite, Selection},
};
use serde_json::Value;
use std::io;

/// A copy of only the records and accounts. It shares what is paged out.
pub(super) fn copy_tables(state: &ReplicatedState) -> ReplicatedState {
    ReplicatedState {
        accounts: state.accounts.clone(),
        records: state.records.clone(),
        trees: state.trees.clone(),
        ..ReplicatedState::new(RejectionLimits::default())
    }
}

/// Streams the records of one kind, in key order.
pub(super) fn for_each_record(
    state: &ReplicatedState,
    kind: &str,
    visit: impl FnMut(&Record) -> io::Result<()>,
) -> io::Result<()> {
    let positions = RecordReader::new(&state.trees, BlockSource::File).of_kind(kind)?;
    records::for_each(&state.records.copy_of_kind(kind), &state.trees, positions, visit)
}

/// The partition's only record of this kind.
pub(super) fn read(state: &ReplicatedState, partition: &Id, kind: &str) -> io::Result<Option<Record>> {
    read_named(state, partition, kind, "")
}

/// The record with the same key as one of another state.
pub(super) fn counterpart(state: &ReplicatedState, other: &Record) -> io::Result<Option<Record>> {
    read_named(state, &other.partition, &other.kind, &other.name)
}

fn read_named(state: &ReplicatedState, partition: &Id, kind: &str, name: &str) -> io::Result<Option<Record>> {
    let query = RecordQuery {
        kind: kind.into(),
        partition: partition.clone(),
        select: Selection::Name(name.into()),
    };
    Ok(PendingQuery::begin(state, query).finish()?.records.pop())
}

pub(super) fn write(
    state: &mut ReplicatedState,
    partition: &Id,
    kind: &str,
    name: &str,
    change: Change,
) -> io::Result<()> {
    let write = RecordWrite {
        kind: kind.into(),
        name: name.into(),
        if_version: None,
        change,
    };
    let (partition, writes) = (partition.clone(), vec![write]);
    records::apply_blocking(state, &Payload::Records(RecordCommit { partition, writes }))
}

/// Writes a record of another state.
pub(super) fn adopt(state: &mut ReplicatedState, other: &Record) -> io::Result<()> {
    let change = Change::Put(other.value.clone());
    write(state, &other.partition, &other.kind, &other.name, change)
}

/// Applies an account command. At time 0 no session expires, which is left to the restored cluster.
pub(super) fn execute(state: &mut ReplicatedState, account: &Id, op: AccountOp) -> io::Result<()> {
    let (account, now_ms) = (account.clone(), 0);
    records::apply_blocking(state, &Payload::Account(AccountCommand { account, now_ms, op }))
}

pub(super) fn field(record: &Record, name: &str) -> Value {
    let mut value: Value = serde_json::from_slice(&record.value).unwrap_or_default();
    value.get_mut(name).map(Value::take).unwrap_or_default()
}

pub(super) fn put(value: &Value) -> Change {
    Change::Put(value.to_string().as_bytes().into())
}
