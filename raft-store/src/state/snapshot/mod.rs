//! The body of a Raft snapshot: a copy of the `ReplicatedState`, encoded as a `log.v1.State`.
//!
//! Auctions in the cold store are represented only by their count and the sum of their digests, unless a backup inlines
//! them. `storage::snapshot` stores the encoded body in a file. A head also omits the contents of the trees. Older
//! versions and backups have them, as a stream.
//!
//! Concatenated protobuf messages decode as one, so a body is written as many small ones.

mod bulk_load;
mod decoding;

pub(crate) use bulk_load::{BulkLoader, load_into_memory, load_into_trees};
#[cfg(test)]
pub(crate) use decoding::decode;
pub(crate) use decoding::{from_decoded_head, from_head, has_lost_auctions, read_head, subtract_lost};

use super::{
    FIRST_FEED_EPOCH, HistoryGap, LostAuctions, Overlays, ReplicatedState,
    records::{self, stored},
    tables::{self, PagedAccounts, PagedOrders},
    term_jumps::TermJump,
};
use crate::{
    codec::ProtoCodec,
    storage::{
        cold::ColdStore,
        snapshot::{SnapshotFile, VerifiedSnapshot},
    },
    types::SnapshotMeta,
};
use auction::{ColdSummary, RejectionLimits, Shard, ShardSnapshot};
use block_tree::{Table, View};
use bytes::Bytes;
use marketplace::{item_media::Galleries, moderation::ChatModerations, record::RecordTable};
use placement::ClusterMap;
use prost::Message;
use proto::log::v1 as log_pb;
use std::{
    io::{self, Write},
    sync::Arc,
};

/// The trees of a replica.
pub(crate) const TABLES: [Table; 5] = [
    stored::RECORDS,
    tables::ACCOUNTS,
    tables::SUBSCRIBERS,
    tables::SELLERS,
    tables::ORDERS,
];

/// A point-in-time copy of the state, so that encoding does not hold the state lock. It pins the trees.
#[derive(Clone)]
pub(crate) struct StateSnapshot {
    shard: ShardSnapshot,
    map: Option<Arc<ClusterMap>>,
    applied: u64,
    feed_epoch: u64,
    history_gaps: Vec<HistoryGap>,
    lost_auctions: LostAuctions,
    accounts: PagedAccounts,
    moderation: ChatModerations,
    orders: PagedOrders,
    item_media: Galleries,
    records: RecordTable,
    trees: View,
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
            trees: state.trees.clone(),
            term_jumps: state.term_jumps.clone(),
        }
    }

    /// Like `ReplicatedState::finish_merge`, for a copy that was captured when the merge began.
    pub(crate) fn finish_merge(&mut self, merged: &Overlays, trees: View) {
        self.records.finish_merge(merged.records.revision());
        self.accounts.finish_merge(&merged.accounts, &trees);
        self.orders.finish_merge(&merged.orders, &trees);
        self.trees = trees;
    }

    /// Writes the copy as a head that includes `block_store`. See `SnapshotFile::write_temporary`. Blocks.
    pub(crate) fn write_temporary(
        &mut self,
        file: &SnapshotFile,
        meta: &SnapshotMeta,
        block_store: Bytes,
    ) -> io::Result<VerifiedSnapshot> {
        file.write_temporary(meta, &self.cold(), |out| self.write_head_with(block_store, out))
    }

    pub(crate) fn trees(&self) -> &View {
        &self.trees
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
        self.write_full(out)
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
            trees: self.trees,
            record_pins: Default::default(),
            term_jumps: self.term_jumps,
        })
    }

    /// Encodes the whole body in memory. Blocks.
    #[cfg(test)]
    pub(crate) fn encode(mut self) -> io::Result<Vec<u8>> {
        let mut body = Vec::new();
        self.write_full(&mut body)?;
        Ok(body)
    }

    /// Streams the body of a head, without the roots and the locations of its trees.
    pub(crate) fn write_head(mut self, out: &mut dyn Write) -> io::Result<()> {
        self.write_head_with(Bytes::new(), out)
    }

    fn write_head_with(&mut self, block_store: Bytes, out: &mut dyn Write) -> io::Result<()> {
        self.write_shard(out)?;
        self.write_moderation(out)?;
        self.write_galleries(out)?;
        for record in self.records.iter() {
            write_fragment(out, |state| state.records.push(record.to_proto()))?;
        }
        write_fragment(out, |state| {
            self.accounts.write_head(state);
            self.orders.write_head(state);
            state.record_revision = self.records.revision();
            state.record_overlay = Some(record_overlay(&self.records));
            state.block_store = block_store;
        })
    }

    /// Streams a backup's body, which has the contents of the trees. Blocks.
    fn write_full(&mut self, out: &mut dyn Write) -> io::Result<()> {
        self.write_shard(out)?;
        self.accounts
            .for_each(|_, account| write_fragment(out, |state| state.accounts.push(account.to_proto())))?;
        self.write_moderation(out)?;
        self.orders.for_each(|auction, order| {
            let order = (auction.clone(), (**order).clone()).to_proto();
            write_fragment(out, |state| state.orders.push(order))
        })?;
        self.write_galleries(out)?;
        records::for_each(&self.records, &self.trees, stored::all(&self.trees), |record| {
            write_fragment(out, |state| state.records.push(record.to_proto()))
        })?;
        write_fragment(out, |state| state.record_revision = self.records.revision())
    }

    fn write_shard(&mut self, out: &mut dyn Write) -> io::Result<()> {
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
        out.write_all(&proto.encode_to_vec())
    }

    fn write_moderation(&self, out: &mut dyn Write) -> io::Result<()> {
        for (auction, settings) in self.moderation.iter() {
            write_fragment(out, |state| {
                state.moderation.push((auction.clone(), settings.clone()).to_proto());
            })?;
        }
        Ok(())
    }

    fn write_galleries(&self, out: &mut dyn Write) -> io::Result<()> {
        for (auction, gallery) in self.item_media.iter() {
            write_fragment(out, |state| {
                state.galleries.push((auction.clone(), gallery.clone()).to_proto());
            })?;
        }
        Ok(())
    }
}

fn write_fragment(out: &mut dyn Write, fill: impl FnOnce(&mut log_pb::State)) -> io::Result<()> {
    let mut fragment = log_pb::State::default();
    fill(&mut fragment);
    out.write_all(&fragment.encode_to_vec())
}

fn record_overlay(records: &RecordTable) -> log_pb::RecordOverlay {
    let superseded = records.superseded_keys().map(|(kind, partition, name)| log_pb::Record {
        kind: kind.into(),
        partition: partition.into(),
        name: name.into(),
        ..log_pb::Record::default()
    });
    log_pb::RecordOverlay {
        merged_revision: records.merged_revision(),
        superseded: superseded.collect(),
        digest_sum: Bytes::copy_from_slice(&records.digest_sum().0),
    }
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
