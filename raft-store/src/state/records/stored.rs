//! The tree of a shard's records. A key is the kind, partition and name. A value is the version, as a varint, followed
//! by the record's value. Records of resident kinds are never in it.

use crate::storage::snapshot::fields::malformed;
use auction::{DigestSum, Id};
use block_tree::{BlockSource, Reader, Table, Transaction, View, join_key, split_key};
use bytes::Bytes;
use marketplace::record::{Record, RecordTable, is_resident};
use prost::encoding::{decode_varint, encode_varint, encoded_len_varint};
use std::{io, ops::Range};

pub(crate) const RECORDS: Table = Table {
    name: "records",
    digest: Some(entry_digest),
};

/// A record's kind, partition and name.
type Key<'a> = (&'a str, &'a str, &'a str);

fn encode_key((kind, partition, name): Key<'_>) -> Vec<u8> {
    join_key(&[kind, partition, name])
}

fn entry_digest(key: &[u8], value: &[u8]) -> io::Result<[u8; 32]> {
    Ok(decode_entry(key, value)?.digest())
}

pub(crate) fn decode_entry(key: &[u8], mut value: &[u8]) -> io::Result<Record> {
    let [kind, partition, name] = split_key(key)?;
    let version = decode_varint(&mut value).map_err(malformed)?;
    Ok(Record {
        kind: kind.into_owned(),
        partition: Id::parse(&partition).ok_or_else(|| malformed("a stored record has an invalid partition"))?,
        name: name.into_owned(),
        version,
        value: value.into(),
    })
}

/// Writes one record. Keys must ascend within a transaction. Blocks.
pub(crate) fn put(transaction: &mut Transaction, record: &Record) -> io::Result<()> {
    transaction
        .put(&RECORDS, &encode_key(record.key()), &encode_value(record))
        .map(drop)
}

fn encode_value(record: &Record) -> Vec<u8> {
    let mut value = Vec::with_capacity(encoded_len_varint(record.version) + record.value.len());
    encode_varint(record.version, &mut value);
    value.extend_from_slice(&record.value);
    value
}

/// The table's overlay as keys and values of the tree. `None` deletes its key, unless the key occurs again later.
pub(crate) fn changes(table: &RecordTable) -> impl Iterator<Item = (Bytes, Option<Bytes>)> {
    let superseded = table.superseded_keys();
    let deleted = superseded.map(|(kind, partition, name)| (encode_key((kind, partition.as_str(), name)).into(), None));
    let written = table.iter().filter(|record| !is_resident(&record.kind));
    deleted.chain(written.map(|record| (encode_key(record.key()).into(), Some(encode_value(record).into()))))
}

/// The digest sum that the tree has once the table's overlay is merged.
pub(crate) fn merged_sum(table: &RecordTable) -> DigestSum {
    let resident = table.iter().filter(|record| is_resident(&record.kind));
    resident.fold(table.digest_sum(), |sum, record| sum.minus(&record.digest()))
}

/// Merges the table's overlay into the tree. Blocks.
pub(crate) fn write_changes(table: &RecordTable, transaction: &mut Transaction) -> io::Result<()> {
    let mut written = table.iter().filter(|record| !is_resident(&record.kind)).peekable();
    for (kind, partition, name) in table.superseded_keys() {
        let key = (kind, partition.as_str(), name);
        while let Some(earlier) = written.next_if(|record| record.key() < key) {
            put(transaction, earlier)?;
        }
        if written.peek().is_none_or(|record| record.key() != key) {
            #[cfg(feature = "sim")]
            if crate::testing::is_enabled(crate::testing::Mutant::MergeKeepsDeleted) {
                continue;
            }
            transaction.delete(&RECORDS, &encode_key(key))?;
        }
    }
    written.try_for_each(|record| put(transaction, record))
}

/// The positions of all records.
pub(crate) fn all(trees: &View) -> Range<u64> {
    0..trees.tree(RECORDS.name).len()
}

/// Whether the tree may have this record, or without a name any record of the kind and partition. It consults only
/// cached filters, and does no I/O.
pub(crate) fn may_contain(trees: &View, kind: &str, partition: &Id, name: Option<&str>) -> bool {
    if is_resident(kind) {
        return false;
    }
    let mut reader = trees.tree(RECORDS.name).reader(BlockSource::Cache);
    let filtered = match name {
        Some(name) => reader.may_contain(&encode_key((kind, partition.as_str(), name))),
        None => reader.may_contain_prefix(&join_key(&[kind, partition.as_str()])),
    };
    filtered.unwrap_or(true)
}

/// Reads records by key or position. `InvalidData` means that a pack is corrupt.
pub(crate) struct RecordReader(Reader);

impl RecordReader {
    pub(crate) fn new(trees: &View, source: BlockSource) -> RecordReader {
        RecordReader(trees.tree(RECORDS.name).reader(source))
    }

    /// The record at a position.
    pub(crate) fn get(&mut self, position: u64) -> io::Result<Record> {
        let entry = self.0.get(position)?;
        decode_entry(&entry.key, &entry.value)
    }

    /// The record with this key.
    pub(crate) fn find(&mut self, key: Key<'_>) -> io::Result<Option<Record>> {
        let key = encode_key(key);
        self.0.find(&key)?.map(|value| decode_entry(&key, &value)).transpose()
    }

    /// The positions of the records of one kind. A resident kind needs no I/O.
    pub(crate) fn of_kind(&mut self, kind: &str) -> io::Result<Range<u64>> {
        if is_resident(kind) {
            return Ok(0..0);
        }
        self.0.prefix_range(&join_key(&[kind]))
    }

    /// The positions of the records of one kind and partition.
    pub(crate) fn of_partition(&mut self, kind: &str, partition: &Id) -> io::Result<Range<u64>> {
        self.0.prefix_range(&join_key(&[kind, partition.as_str()]))
    }

    /// The position of the first record whose key is at least `key`.
    pub(crate) fn lower_bound(&mut self, key: Key<'_>) -> io::Result<u64> {
        let key = encode_key(key);
        self.0.partition_point(|other| other < key.as_slice())
    }

    /// The position of the first record whose key is greater than `key`.
    pub(crate) fn upper_bound(&mut self, key: Key<'_>) -> io::Result<u64> {
        let key = encode_key(key);
        self.0.partition_point(|other| other <= key.as_slice())
    }
}
