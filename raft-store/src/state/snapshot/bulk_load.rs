//! Streams a body that has all its records, accounts and orders into trees: a snapshot of version 2 or 3, or a backup.

use super::decoding::{decode, from_proto};
use crate::{
    state::{
        ReplicatedState,
        records::stored,
        tables::{PagedAccounts, PagedOrders},
    },
    storage::snapshot::{
        VerifiedSnapshot,
        fields::{Field, malformed},
        records::{KeyOrder, RECORDS_FIELD, for_each_field},
    },
};
use auction::RejectionLimits;
use block_tree::Transaction;
use bytes::Bytes;
use marketplace::record::{RecordTable, is_resident};
use prost::Message as _;
use proto::log::v1 as log_pb;
use std::io;

/// The field number of `accounts` in `log.v1.State`.
const ACCOUNTS_FIELD: u32 = 7;
/// The field number of `orders` in `log.v1.State`.
const ORDERS_FIELD: u32 = 9;

/// Builds a state from the fields of a `log.v1.State`, and keeps in memory only what a replica does.
pub(crate) struct BulkLoader<'a> {
    transaction: Option<&'a mut Transaction>,
    records: RecordTable,
    key_order: KeyOrder,
    newest_version: u64,
    accounts: PagedAccounts,
    orders: PagedOrders,
    other_fields: Vec<u8>,
}

impl<'a> BulkLoader<'a> {
    /// The transaction's trees must be empty. Without one, the loader only validates the body and computes its digest.
    pub(crate) fn new(transaction: Option<&'a mut Transaction>) -> BulkLoader<'a> {
        BulkLoader {
            transaction,
            records: RecordTable::default(),
            key_order: KeyOrder::default(),
            newest_version: 0,
            accounts: PagedAccounts::default(),
            orders: PagedOrders::default(),
            other_fields: Vec::new(),
        }
    }

    /// Adds the next top-level field. Blocks.
    pub(crate) fn push(&mut self, number: u32, field: Field) -> io::Result<()> {
        match number {
            RECORDS_FIELD => self.push_record(field.value),
            ACCOUNTS_FIELD => self.accounts.bulk_load(field.value, self.transaction.as_deref_mut()),
            ORDERS_FIELD => self.orders.bulk_load(field.value, self.transaction.as_deref_mut()),
            _ => {
                self.other_fields.extend_from_slice(&field.encoded);
                Ok(())
            }
        }
    }

    fn push_record(&mut self, encoded: Bytes) -> io::Result<()> {
        let record = self.key_order.decode_next(encoded)?;
        self.newest_version = self.newest_version.max(record.version);
        if let Some(transaction) = &mut self.transaction
            && !is_resident(&record.kind)
        {
            stored::put(transaction, &record)?;
        }
        self.records.load_stored(record);
        Ok(())
    }

    /// Returns the state, which needs `set_trees` before it is read. `shard` replaces the field of that name.
    pub(crate) fn finish(
        mut self,
        shard: Option<log_pb::ShardSnapshot>,
        limits: RejectionLimits,
    ) -> io::Result<ReplicatedState> {
        let mut proto = log_pb::State::decode(Bytes::from(self.other_fields)).map_err(malformed)?;
        // The revision is the last field.
        if proto.record_revision < self.newest_version {
            return Err(malformed("the backup is truncated"));
        }
        self.records.finish_loading(proto.record_revision);
        proto.shard = shard.or(proto.shard);
        Ok(ReplicatedState {
            records: self.records,
            accounts: self.accounts,
            orders: self.orders,
            ..from_proto(proto, limits)?
        })
    }
}

/// Replaces all trees with the contents of a file of version 2 or 3. The result needs `set_trees`. Blocks.
pub(crate) fn load_into_trees(
    file: &VerifiedSnapshot,
    transaction: &mut Transaction,
    limits: RejectionLimits,
) -> io::Result<ReplicatedState> {
    transaction.clear_all()?;
    let mut loader = BulkLoader::new(Some(transaction));
    for_each_field(file, |number, field| loader.push(number, field))?;
    loader.finish(None, limits)
}

/// Loads a file of version 2 or 3 without writing to the disk. All its contents become the overlay. Blocks.
pub(crate) fn load_into_memory(file: &VerifiedSnapshot, limits: RejectionLimits) -> io::Result<ReplicatedState> {
    let mut body = Vec::new();
    for_each_field(file, |_, field| {
        body.extend_from_slice(&field.encoded);
        Ok(())
    })?;
    decode(body.into(), limits)
}
