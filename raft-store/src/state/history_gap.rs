//! What a restore or an unsafe recovery lost: history gaps and unreadable auctions, with their protobuf encoding.

use crate::codec::{DecodeError, ProtoCodec, parse_id, source_from_proto, source_to_proto};
use auction::AuctionId;
use placement::RecoverySource;
use proto::log::v1 as pb;
use std::{collections::BTreeMap, fmt};

/// The number of lost auctions that `Display` lists by id.
const MAX_LISTED: usize = 20;

/// A history gap from a restore or unsafe recovery. Any events after these versions were lost.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct HistoryGap {
    /// The feed epoch that starts at the gap: wall time in milliseconds.
    pub epoch: u64,
    /// The source from which the shard was recovered.
    pub from: RecoverySource,
    /// The auctions that had not closed, with their versions at the gap.
    pub auctions: BTreeMap<AuctionId, u64>,
}

/// Finalized auctions whose cold records were unreadable during an unsafe recovery. Requests for them fail as lost, and
/// they cannot be created again.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct LostAuctions {
    /// The lost auctions, each with its read error.
    pub auctions: BTreeMap<AuctionId, String>,
    /// The number of further lost auctions, whose ids are unknown.
    pub unnamed: u64,
    /// The ranges of records, accounts and orders that a recovery loses too. A replica's state does not keep them.
    pub keys: Vec<String>,
}

impl LostAuctions {
    /// Whether nothing was lost.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.auctions.is_empty() && self.unnamed == 0 && self.keys.is_empty()
    }

    /// The total number of lost auctions.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.auctions.len() as u64 + self.unnamed
    }

    /// Whether these losses are a subset of `other`, ignoring the reasons.
    #[must_use]
    pub(crate) fn is_subset_of(&self, other: &LostAuctions) -> bool {
        self.unnamed <= other.unnamed
            && self.auctions.keys().all(|auction| other.auctions.contains_key(auction))
            && self.keys.iter().all(|range| other.keys.contains(range))
    }
}

impl fmt::Display for LostAuctions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} auctions", self.count())?;
        for (n, (auction, reason)) in self.auctions.iter().take(MAX_LISTED).enumerate() {
            write!(f, "{} {auction} ({reason})", if n == 0 { ":" } else { "," })?;
        }
        match self.count() - self.auctions.len().min(MAX_LISTED) as u64 {
            0 => {}
            more => write!(f, ", {more} more")?,
        }
        for range in self.keys.iter().take(MAX_LISTED) {
            write!(f, "; {range}")?;
        }
        match self.keys.len().saturating_sub(MAX_LISTED) {
            0 => Ok(()),
            more => write!(f, "; {more} more ranges of keys"),
        }
    }
}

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
        let auctions = self.auctions.iter().map(|(auction, reason)| pb::LostAuction {
            auction: auction.into(),
            what: reason.clone(),
        });
        pb::LostAuctions {
            auctions: auctions.collect(),
            unnamed: self.unnamed,
            keys: self.keys.clone(),
        }
    }

    fn from_proto(proto: pb::LostAuctions) -> Result<LostAuctions, DecodeError> {
        let auctions = proto.auctions.into_iter();
        let auctions = auctions.map(|one| Ok((parse_id(&one.auction, "lost.auction")?, one.what)));
        Ok(LostAuctions {
            auctions: auctions.collect::<Result<_, DecodeError>>()?,
            unnamed: proto.unnamed,
            keys: proto.keys,
        })
    }
}
