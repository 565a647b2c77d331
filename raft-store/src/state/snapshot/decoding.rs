//! Decodes and validates the body of a snapshot.

use crate::{
    codec::{ProtoCodec, decode_all},
    state::{
        FIRST_FEED_EPOCH, LostAuctions, ReplicatedState,
        records::stored::RECORDS,
        tables::{PagedAccounts, PagedOrders},
        term_jumps::TermJump,
    },
    storage::snapshot::{VerifiedSnapshot, fields::malformed, records::for_each_field},
};
use auction::{DigestSum, RejectionLimits, Shard, ShardSnapshot};
use block_tree::View;
use bytes::Bytes;
use marketplace::{
    item_media::Galleries,
    moderation::ChatModerations,
    record::{Record, RecordTable},
};
use placement::ClusterMap;
use prost::Message as _;
use proto::log::v1 as log_pb;
use std::{io, sync::Arc};

/// The field number of `lost` in `log.v1.State`.
const LOST_FIELD: u32 = 6;

/// Decodes a self-contained body, with all its contents in memory.
pub(crate) fn decode(body: Bytes, limits: RejectionLimits) -> io::Result<ReplicatedState> {
    from_proto(log_pb::State::decode(body).map_err(malformed)?, limits)
}

pub(super) fn from_proto(proto: log_pb::State, limits: RejectionLimits) -> io::Result<ReplicatedState> {
    if proto.record_overlay.is_some() {
        return Err(malformed("the data is the head of a snapshot, without its trees"));
    }
    let shard = proto.shard.ok_or_else(|| malformed("the snapshot has no shard"))?;
    let shard = ShardSnapshot::from_proto(shard).map_err(malformed)?;
    let map = proto.map.map(ClusterMap::from_proto).transpose().map_err(malformed)?;
    let lost = proto
        .lost
        .map(LostAuctions::from_proto)
        .transpose()
        .map_err(malformed)?;
    Ok(ReplicatedState {
        shard: Shard::from_snapshot(limits, shard).map_err(|error| malformed(format_args!("{error:?}")))?,
        map: map.map(Arc::new),
        applied: proto.applied,
        feed_epoch: proto.feed_epoch.max(FIRST_FEED_EPOCH),
        history_gaps: decode_all(proto.history_gaps).map_err(malformed)?,
        lost_auctions: lost.unwrap_or_default(),
        accounts: PagedAccounts::from_snapshot(decode_all(proto.accounts).map_err(malformed)?),
        moderation: ChatModerations::from_snapshot(decode_all(proto.moderation).map_err(malformed)?),
        orders: PagedOrders::from_snapshot(decode_all(proto.orders).map_err(malformed)?),
        records: RecordTable::from_snapshot(proto.record_revision, decode_all(proto.records).map_err(malformed)?),
        trees: View::default(),
        record_pins: Default::default(),
        term_jumps: proto.term_jumps.into_iter().map(TermJump::from_proto).collect(),
        item_media: Galleries::from_snapshot(decode_all(proto.galleries).map_err(malformed)?),
    })
}

/// Decodes the body of a head over its trees. Reads no block.
pub(crate) fn from_head(body: Bytes, trees: View, limits: RejectionLimits) -> io::Result<ReplicatedState> {
    from_decoded_head(log_pb::State::decode(body).map_err(malformed)?, trees, limits)
}

/// Reads and verifies a file of version 4. Blocks.
pub(crate) fn read_head(file: &VerifiedSnapshot) -> io::Result<log_pb::State> {
    let head = log_pb::State::decode(file.read_body()?).map_err(malformed)?;
    if head.block_store.is_empty() {
        return Err(malformed("the head does not name its trees"));
    }
    Ok(head)
}

pub(crate) fn from_decoded_head(
    mut head: log_pb::State,
    trees: View,
    limits: RejectionLimits,
) -> io::Result<ReplicatedState> {
    let records = take_records(&mut head, &trees)?;
    let accounts = PagedAccounts::from_head(&mut head, &trees)?;
    let orders = PagedOrders::from_head(&mut head, &trees)?;
    Ok(ReplicatedState {
        records,
        accounts,
        orders,
        trees,
        ..from_proto(head, limits)?
    })
}

/// Lets a head decode over trees that lack some entries. `record_sum` is the digest sum of the lost records.
pub(crate) fn subtract_lost(head: &mut log_pb::State, record_sum: &DigestSum) -> io::Result<()> {
    if let Some(overlay) = &mut head.record_overlay {
        let sum = DigestSum(overlay.digest_sum[..].try_into().map_err(malformed)?);
        overlay.digest_sum = Bytes::copy_from_slice(&sum.minus(&record_sum.0).0);
    }
    // The head's copies of these orders then count, whether or not the tree still has them.
    head.merged_orders.clear();
    Ok(())
}

fn take_records(head: &mut log_pb::State, trees: &View) -> io::Result<RecordTable> {
    let overlay = head.record_overlay.take();
    let overlay = overlay.ok_or_else(|| malformed("the head has no record overlay"))?;
    let sum = DigestSum(overlay.digest_sum[..].try_into().map_err(malformed)?);
    let superseded: Vec<Record> = decode_all(overlay.superseded).map_err(malformed)?;
    let records = decode_all(std::mem::take(&mut head.records)).map_err(malformed)?;
    let table = RecordTable::from_snapshot(head.record_revision, records);
    // Subtracting superseded records would need their blocks.
    if superseded.is_empty() && table.digest_sum().plus(&trees.tree(RECORDS.name).sum().0) != sum {
        return Err(malformed("the head does not match the tree of records"));
    }
    Ok(table.into_overlay(overlay.merged_revision, &superseded, sum))
}

/// Whether an unsafe recovery has given up any of the snapshot's auctions. Blocks.
pub(crate) fn has_lost_auctions(file: &VerifiedSnapshot) -> io::Result<bool> {
    let mut is_found = false;
    for_each_field(file, |number, _| {
        is_found |= number == LOST_FIELD;
        Ok(())
    })?;
    Ok(is_found)
}
