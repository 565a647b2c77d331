//! Protobuf encoding of auction views.

use super::{DecodeError, ProtoCodec, hash_bytes, optional_id, parse_hash, parse_id, required};
use auction::{AuctionView, Definition, Id, Phase, ShardTime};
use proto::log::v1 as pb;

impl ProtoCodec for AuctionView {
    type Proto = pb::View;

    fn to_proto(&self) -> pb::View {
        pb::View {
            id: (&self.id).into(),
            version: self.version,
            definition: Some(self.definition.to_proto()),
            phase: Some(self.phase.to_proto()),
            seq: self.seq,
            price: self.price,
            min_next_bid: self.min_next_bid,
            leader: self.leader.as_ref().map(Into::into),
            bids: self.bids,
            reserve_met: self.reserve_met,
            ends_at: self.ends_at.map(|stamp| stamp.0),
            left_ms: self.left_ms,
            start_wall_ms: self.start_wall_ms,
            shard_time: self.shard_time.0,
            hash: hash_bytes(&self.hash),
            stream: stream_to_proto(self.stream.as_ref()),
            history_gaps: self
                .truncations
                .iter()
                .map(|&(epoch, seq)| pb::ViewHistoryGap { epoch, seq })
                .collect(),
            rules: super::snapshot::rules_to_proto(self.rules),
            frozen: self.frozen,
            cancel_reason: self.cancel_reason.as_deref().map(String::from),
            bidders: self.bidders.iter().map(ProtoCodec::to_proto).collect(),
            proxy_bids: self.proxy_bids.iter().map(ProtoCodec::to_proto).collect(),
        }
    }

    fn from_proto(proto: pb::View) -> Result<AuctionView, DecodeError> {
        Ok(AuctionView {
            id: parse_id(&proto.id, "view.id")?,
            version: proto.version,
            definition: Definition::from_proto(required(proto.definition, "view.definition")?)?,
            phase: Phase::from_proto(required(proto.phase, "view.phase")?)?,
            seq: proto.seq,
            price: proto.price,
            min_next_bid: proto.min_next_bid,
            leader: optional_id(proto.leader, "view.leader")?,
            bids: proto.bids,
            reserve_met: proto.reserve_met,
            ends_at: proto.ends_at.map(ShardTime),
            left_ms: proto.left_ms,
            start_wall_ms: proto.start_wall_ms,
            shard_time: ShardTime(proto.shard_time),
            hash: parse_hash(&proto.hash)?,
            stream: stream_from_proto(proto.stream)?,
            truncations: proto.history_gaps.iter().map(|gap| (gap.epoch, gap.seq)).collect(),
            rules: proto.rules.max(1),
            frozen: proto.frozen,
            cancel_reason: proto.cancel_reason.map(Into::into),
            bidders: super::decode_all(proto.bidders)?,
            proxy_bids: super::decode_all(proto.proxy_bids)?,
        })
    }
}

pub(super) fn stream_to_proto(stream: Option<&(u64, Id)>) -> Option<pb::StreamRef> {
    stream.map(|(node, stream)| pb::StreamRef {
        node: *node,
        stream: stream.into(),
    })
}

pub(super) fn stream_from_proto(stream: Option<pb::StreamRef>) -> Result<Option<(u64, Id)>, DecodeError> {
    stream.map(|s| Ok((s.node, parse_id(&s.stream, "stream")?))).transpose()
}
