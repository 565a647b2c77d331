//! Protobuf encoding of history gaps (`HistoryGap`) and lost auctions (`LostAuctions`), which a restore or unsafe recovery records.

use super::{
    DecodeError, ProtoCodec, parse_id,
    rebalance::{source_from_proto, source_to_proto},
};
use crate::state::{HistoryGap, LostAuctions};
use proto::log::v1 as pb;

impl ProtoCodec for HistoryGap {
    type Proto = pb::HistoryGap;

    fn to_proto(&self) -> pb::HistoryGap {
        let auctions = self.auctions.iter().map(|(auction, seq)| pb::HistoryGapAuction {
            auction: auction.into(),
            seq: *seq,
        });
        pb::HistoryGap {
            epoch: self.epoch,
            from: source_to_proto(self.from).into(),
            auctions: auctions.collect(),
        }
    }

    fn from_proto(proto: pb::HistoryGap) -> Result<HistoryGap, DecodeError> {
        let auctions = proto
            .auctions
            .iter()
            .map(|one| Ok((parse_id(&one.auction, "cut.auction")?, one.seq)));
        Ok(HistoryGap {
            epoch: proto.epoch,
            from: source_from_proto(proto.from)?,
            auctions: auctions.collect::<Result<_, DecodeError>>()?,
        })
    }
}

impl ProtoCodec for LostAuctions {
    type Proto = pb::LostAuctions;

    fn to_proto(&self) -> pb::LostAuctions {
        let auctions = self.auctions.iter().map(|(auction, what)| pb::LostAuction {
            auction: auction.into(),
            what: what.clone(),
        });
        pb::LostAuctions {
            auctions: auctions.collect(),
            unnamed: self.unnamed,
        }
    }

    fn from_proto(proto: pb::LostAuctions) -> Result<LostAuctions, DecodeError> {
        let auctions = proto.auctions.into_iter();
        let auctions = auctions.map(|one| Ok((parse_id(&one.auction, "lost.auction")?, one.what)));
        Ok(LostAuctions {
            auctions: auctions.collect::<Result<_, DecodeError>>()?,
            unnamed: proto.unnamed,
        })
    }
}
