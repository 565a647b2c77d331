//! The body of a Raft snapshot: a copy of the `ReplicatedState`, encoded as a `log.v1.State`.
//!
//! Auctions in the cold store are represented only by their count and the sum of their digests, unless a backup or an
//! unsafe recovery inlines them. `storage::snapshot` stores the encoded body in a file. Records are streamed to and
//! from that file, and are paged out once it has them.

use super::{FIRST_FEED_EPOCH, HistoryGap, LostAuctions, ReplicatedState, records};
use crate::{
    codec::{self, ProtoCodec},
    storage::{
        cold::ColdStore,
        snapshot::{
            SnapshotFile, VerifiedSnapshot,
            records::{StoredRecords, write_record},
        },
    },
    types::SnapshotMeta,
};
use auction::{AuctionSnapshot, ColdSummary, RejectionLimits, Shard, ShardSnapshot};
use bytes::Bytes;
use marketplace::{
    account::{Account, Accounts},
    item_media::Galleries,
    moderation::ChatModerations,
    order::Orders,
    record::{RecordTable, is_resident},
};
use parking_lot::{RwLock, RwLockWriteGuard};
use placement::ClusterMap;
use prost::Message;
use proto::log::v1 as log_pb;
use std::{
    io::{self, Write},
    sync::Arc,
};

/// A point-in-time copy of the state, so that encoding does not hold the state lock.
#[derive(Clone)]
pub(crate) struct StateSnapshot {
    shard: ShardSnapshot,
    map: Option<Arc<ClusterMap>>,
    applied: u64,
    feed_epoch: u64,
    history_gaps: Vec<HistoryGap>,
    lost_auctions: LostAuctions,
    accounts: Accounts,
    moderation: ChatModerations,
    orders: Orders,
    item_media: Galleries,
    records: RecordTable,
    stored_records: Arc<StoredRecords>,
}

impl StateSnapshot {
    pub(crate) fn capture(state: &ReplicatedState) -> StateSnapshot {
        StateSnapshot {
            shard: capture_shard(&state.shard),
            map: state.map.clone(),
            applied: state.applied,
            feed_epoch: state.feed_epoch,
            history_gaps: state.history_gaps.clone(),
            lost_auctions: state.lost_auctions.clone(),
            accounts: state.accounts.clone(),
            moderation: state.moderation.clone(),
            orders: state.orders.clone(),
            item_media: state.item_media.clone(),
            records: state.records.clone(),
            stored_records: state.stored_records.clone(),
        }
    }

    /// Captures a replica's state for `store`.
    pub(crate) fn begin(state: &RwLock<ReplicatedState>) -> StateSnapshot {
        let mut state = state.write();
        state.records.begin_snapshot();
        StateSnapshot::capture(&RwLockWriteGuard::downgrade(state))
    }

    /// Writes the copy as in `SnapshotFile::write`, and pages the records of `state` out to the new file. Blocks.
    pub(crate) fn store(
        self,
        file: &SnapshotFile,
        meta: &SnapshotMeta,
        state: &RwLock<ReplicatedState>,
        on_success: impl FnOnce(),
    ) -> io::Result<(SnapshotMeta, Arc<VerifiedSnapshot>)> {
        let has_records =
            self.stored_records.bytes() > 0 || self.records.iter().any(|record| !is_resident(&record.kind));
        let (revision, cold) = (self.records.revision(), self.cold());
        let (current, written) = file.write(meta, &cold, |out| self.write_to(out), on_success)?;
        let written = Arc::new(written);
        if has_records && current.last_log_id == meta.last_log_id {
            page_out_records(state, written.clone(), revision)?;
        }
        Ok((current, written))
    }

    /// Count and digest sum of the cold auctions, which the copy omits.
    pub(crate) fn cold(&self) -> ColdSummary {
        self.shard.cold
    }

    /// Loads all cold auctions from `store`, which makes the copy self-contained. Blocks.
    pub(crate) fn load_cold(self, store: &ColdStore) -> io::Result<StateSnapshot> {
        let count = self.shard.cold.count;
        let cold = (0..count).map(|number| store.parts(number));
        let cold: Vec<AuctionSnapshot> = cold.collect::<io::Result<_>>()?;
        Ok(self.with_cold(cold))
    }

    /// Inlines `cold` as the paged-out auctions. Finalized auctions are renumbered, because some may have been lost.
    pub(crate) fn with_cold(mut self, cold: Vec<AuctionSnapshot>) -> StateSnapshot {
        let auctions = &mut self.shard.auctions;
        let first = auctions.iter().position(|auction| auction.finalized.is_some());
        let first = first.unwrap_or(auctions.len());
        auctions.splice(first..first, cold);
        for (number, auction) in (0..).zip(&mut auctions[first..]) {
            auction.finalized = Some(number);
        }
        self.shard.cold = ColdSummary::default();
        self
    }

    /// Converts the copy back into a state without encoding it.
    pub(crate) fn into_state(self, limits: RejectionLimits) -> io::Result<ReplicatedState> {
        let invalid = |error| io::Error::new(io::ErrorKind::InvalidData, format!("{error:?}"));
        Ok(ReplicatedState {
            shard: Shard::from_snapshot(limits, self.shard).map_err(invalid)?,
            map: self.map,
            applied: self.applied,
            feed_epoch: self.feed_epoch,
            history_gaps: self.history_gaps,
            lost_auctions: self.lost_auctions,
            accounts: self.accounts,
            moderation: self.moderation,
            orders: self.orders,
            item_media: self.item_media,
            records: self.records,
            stored_records: self.stored_records,
        })
    }

    /// Encodes the whole body in memory. Blocks.
    pub(crate) fn encode(self) -> io::Result<Vec<u8>> {
        let mut body = Vec::new();
        self.write_to(&mut body)?;
        Ok(body)
    }

    /// Streams the body. Concatenated protobuf messages decode as one, so the records are appended one by one. Blocks.
    pub(crate) fn write_to(mut self, out: &mut dyn Write) -> io::Result<()> {
        self.shard.sort();
        let proto = log_pb::State {
            shard: Some(self.shard.to_proto()),
            map: self.map.as_ref().map(|map| map.to_proto()),
            applied: self.applied,
            // The first epoch is omitted, so that the encoding matches that of builds without epochs.
            feed_epoch: if self.feed_epoch == FIRST_FEED_EPOCH {
                0
            } else {
                self.feed_epoch
            },
            history_gaps: self.history_gaps.iter().map(ProtoCodec::to_proto).collect(),
            lost: (!self.lost_auctions.is_empty()).then(|| self.lost_auctions.to_proto()),
            accounts: self.accounts.iter().map(|account| account.to_proto()).collect(),
            moderation: self
                .moderation
                .iter()
                .map(|(auction, settings)| (auction.clone(), settings.clone()).to_proto())
                .collect(),
            orders: self
                .orders
                .iter()
                .map(|(auction, order)| (auction.clone(), order.clone()).to_proto())
                .collect(),
            galleries: self
                .item_media
                .iter()
                .map(|(auction, gallery)| (auction.clone(), gallery.clone()).to_proto())
                .collect(),
            records: Vec::new(),
            record_revision: 0,
        };
        out.write_all(&proto.encode_to_vec())?;
        drop(proto);
        let stored = &self.stored_records;
        records::for_each(&self.records, stored, stored.all(), |record| write_record(out, record))?;
        let last_field = log_pb::State {
            record_revision: self.records.revision(),
            ..log_pb::State::default()
        };
        out.write_all(&last_field.encode_to_vec())
    }
}

/// Does nothing if a snapshot from the leader has replaced the state since `StateSnapshot::begin`.
fn page_out_records(state: &RwLock<ReplicatedState>, file: Arc<VerifiedSnapshot>, revision: u64) -> io::Result<()> {
    let (stored, _) = StoredRecords::scan(file, drop)?;
    let mut state = state.write();
    let freed = state.records.finish_snapshot(revision);
    let freed = freed.map(|table| (table, std::mem::replace(&mut state.stored_records, Arc::new(stored))));
    // Freeing the records and closing the old file can be slow.
    drop(state);
    drop(freed);
    Ok(())
}

fn capture_shard(shard: &Shard) -> ShardSnapshot {
    #[cfg(feature = "sim")]
    if crate::testing::is_enabled(crate::testing::Mutant::SnapshotOmitsIds) {
        let mut snapshot = shard.snapshot();
        for auction in &mut snapshot.auctions {
            auction.idempotency.clear();
        }
        return snapshot;
    }
    shard.unsorted_snapshot()
}

/// Loads and validates a snapshot, leaving its records in the file. Blocks.
pub(crate) fn load(file: Arc<VerifiedSnapshot>, limits: RejectionLimits) -> io::Result<ReplicatedState> {
    let mut records = RecordTable::default();
    let (stored, other_fields) = StoredRecords::scan(file, |record| records.load_stored(record))?;
    let state = decode(other_fields, limits)?;
    records.finish_loading(state.records.revision());
    Ok(ReplicatedState {
        records,
        stored_records: Arc::new(stored),
        ..state
    })
}

/// Decodes and validates a snapshot body, with all its records in memory.
pub(crate) fn decode(body: Bytes, limits: RejectionLimits) -> io::Result<ReplicatedState> {
    let invalid = |message: String| io::Error::new(io::ErrorKind::InvalidData, message);
    let proto = log_pb::State::decode(body).map_err(|error| invalid(error.to_string()))?;
    let parts = proto.shard.ok_or_else(|| invalid("the snapshot has no shard".into()))?;
    let parts = ShardSnapshot::from_proto(parts).map_err(|error| invalid(error.to_string()))?;
    let shard = Shard::from_snapshot(limits, parts).map_err(|error| invalid(format!("{error:?}")))?;
    let map = proto
        .map
        .map(ClusterMap::from_proto)
        .transpose()
        .map_err(|error| invalid(error.to_string()))?;
    Ok(ReplicatedState {
        shard,
        map: map.map(Arc::new),
        applied: proto.applied,
        feed_epoch: proto.feed_epoch.max(FIRST_FEED_EPOCH),
        history_gaps: proto
            .history_gaps
            .into_iter()
            .map(HistoryGap::from_proto)
            .collect::<Result<_, _>>()
            .map_err(|error| invalid(error.to_string()))?,
        lost_auctions: proto
            .lost
            .map(LostAuctions::from_proto)
            .transpose()
            .map_err(|error| invalid(error.to_string()))?
            .unwrap_or_default(),
        accounts: proto
            .accounts
            .into_iter()
            .map(Account::from_proto)
            .collect::<Result<_, _>>()
            .map(Accounts::from_snapshot)
            .map_err(|error| invalid(error.to_string()))?,
        moderation: proto
            .moderation
            .into_iter()
            .map(ProtoCodec::from_proto)
            .collect::<Result<_, _>>()
            .map(ChatModerations::from_snapshot)
            .map_err(|error| invalid(error.to_string()))?,
        orders: codec::decode_all(proto.orders)
            .map(Orders::from_snapshot)
            .map_err(|error| invalid(error.to_string()))?,
        records: codec::decode_all(proto.records)
            .map(|records| RecordTable::from_snapshot(proto.record_revision, records))
            .map_err(|error| invalid(error.to_string()))?,
        stored_records: Arc::default(),
        item_media: codec::decode_all(proto.galleries)
            .map(Galleries::from_snapshot)
            .map_err(|error| invalid(error.to_string()))?,
    })
}
