//! The body of a Raft snapshot: a copy of the `ReplicatedState`, encoded as a `log.v1.State`.
//!
//! Auctions in the cold store are represented only by their count and the sum of their digests, unless a backup inlines
//! them. `storage::snapshot` stores the encoded body in a file. Records are streamed to and from that file, and are
//! paged out once it has them.
//!
//! Concatenated protobuf messages decode as one, so a body is written as many small ones.

use super::{FIRST_FEED_EPOCH, HistoryGap, LostAuctions, ReplicatedState, records, term_jumps::TermJump};
use crate::{
    codec::{self, ProtoCodec},
    storage::{
        cold::ColdStore,
        snapshot::{
            OpenSnapshot, SnapshotFile, SnapshotFormat, VerifiedSnapshot,
            records::{RecordWriter, StoredRecords},
        },
    },
    types::SnapshotMeta,
};
use auction::{ColdSummary, RejectionLimits, Shard, ShardSnapshot};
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
    term_jumps: Vec<TermJump>,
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
            term_jumps: state.term_jumps.clone(),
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
        format: SnapshotFormat,
        state: &RwLock<ReplicatedState>,
        on_success: impl FnOnce(),
    ) -> io::Result<OpenSnapshot> {
        let has_records =
            self.stored_records.bytes() > 0 || self.records.iter().any(|record| !is_resident(&record.kind));
        let (revision, cold) = (self.records.revision(), self.cold());
        let (current, written) = file.write(meta, &cold, format, |out| self.write_to(out, format), on_success)?;
        if has_records && current.last_log_id == meta.last_log_id {
            page_out_records(state, written.clone(), revision)?;
        }
        Ok((current, written))
    }

    /// Count and digest sum of the cold auctions, which the copy omits.
    pub(crate) fn cold(&self) -> ColdSummary {
        self.shard.cold
    }

    /// Streams a self-contained body, with the cold auctions of `store` first. Blocks.
    pub(crate) fn write_with_cold(mut self, store: &ColdStore, out: &mut dyn Write) -> io::Result<()> {
        let numbers = 0..std::mem::take(&mut self.shard.cold).count;
        for number in numbers {
            let auctions = vec![store.parts(number)?.to_proto()];
            let shard = log_pb::ShardSnapshot {
                auctions,
                ..log_pb::ShardSnapshot::default()
            };
            write_fragment(out, |state| state.shard = Some(shard))?;
        }
        self.write_to(out, SnapshotFormat::Plain)
    }

    /// Replaces the cold auctions by those that were salvaged, and renumbers the finalized ones after them.
    pub(crate) fn with_cold(mut self, cold: ColdSummary) -> StateSnapshot {
        let numbers = self
            .shard
            .auctions
            .iter_mut()
            .filter_map(|auction| auction.finalized.as_mut());
        numbers.zip(cold.count..).for_each(|(number, new)| *number = new);
        self.shard.cold = cold;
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
            term_jumps: self.term_jumps,
        })
    }

    /// Encodes the whole body in memory. Blocks.
    #[cfg(test)]
    pub(crate) fn encode(self) -> io::Result<Vec<u8>> {
        let mut body = Vec::new();
        self.write_to(&mut body, SnapshotFormat::Plain)?;
        Ok(body)
    }

    /// Streams the body. Blocks.
    pub(crate) fn write_to(mut self, out: &mut dyn Write, format: SnapshotFormat) -> io::Result<()> {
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
            term_jumps: self.term_jumps.iter().copied().map(TermJump::to_proto).collect(),
            ..log_pb::State::default()
        };
        out.write_all(&proto.encode_to_vec())?;
        drop(proto);
        for account in self.accounts.iter() {
            write_fragment(out, |state| state.accounts.push(account.to_proto()))?;
        }
        for (auction, settings) in self.moderation.iter() {
            write_fragment(out, |state| {
                state.moderation.push((auction.clone(), settings.clone()).to_proto());
            })?;
        }
        for (auction, order) in self.orders.iter() {
            write_fragment(out, |state| {
                state.orders.push((auction.clone(), order.clone()).to_proto());
            })?;
        }
        for (auction, gallery) in self.item_media.iter() {
            write_fragment(out, |state| {
                state.galleries.push((auction.clone(), gallery.clone()).to_proto());
            })?;
        }
        write_records(&self.records, &self.stored_records, out, format)?;
        write_fragment(out, |state| state.record_revision = self.records.revision())
    }
}

fn write_fragment(out: &mut dyn Write, fill: impl FnOnce(&mut log_pb::State)) -> io::Result<()> {
    let mut fragment = log_pb::State::default();
    fill(&mut fragment);
    out.write_all(&fragment.encode_to_vec())
}

/// Streams all current records. Blocks.
pub(crate) fn write_records(
    table: &RecordTable,
    stored: &StoredRecords,
    out: &mut dyn Write,
    format: SnapshotFormat,
) -> io::Result<()> {
    let mut writer = RecordWriter::new(out, format);
    records::for_each(table, stored, stored.all(), |record| writer.push(record))?;
    writer.finish()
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
    let proto = log_pb::State::decode(body).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
    from_proto(proto, limits)
}

pub(crate) fn from_proto(proto: log_pb::State, limits: RejectionLimits) -> io::Result<ReplicatedState> {
    let invalid = |message: String| io::Error::new(io::ErrorKind::InvalidData, message);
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
        term_jumps: proto.term_jumps.into_iter().map(TermJump::from_proto).collect(),
        item_media: codec::decode_all(proto.galleries)
            .map(Galleries::from_snapshot)
            .map_err(|error| invalid(error.to_string()))?,
    })
}
