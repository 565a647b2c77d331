//! The cold auctions in a checkpoint: a tree over their sequence numbers, in which only the rightmost path changes.
//!
//! A leaf is a zstd stream of length-delimited `log.v1.AuctionSnapshot`s. The other blocks are empty. Finalized auctions
//! never change within a feed epoch, so a block is identified by its range, without reading its records.

use super::{CheckpointBlock, LostRange, SharedBlock, salvage::PartialBlocks};
use crate::{
    codec::ProtoCodec,
    recovery::{backup::verify_auction, replay::StagedAuctions},
    storage::{cold::ColdStore, compression, snapshot::fields::malformed},
};
use auction::{AuctionSnapshot, ColdSummary, FinalizedAuction};
use bytes::Bytes;
use prost::Message as _;
use proto::log::v1 as pb;
use std::{
    io::{self, Write as _},
    ops::Range,
    sync::Arc,
};

/// The records below a block of level 1.
const RECORDS_PER_GROUP: u64 = 256;
/// The children of a block above level 1.
const FAN_OUT: u64 = 16;
/// A leaf ends at this size. Until then, each checkpoint that adds a record uploads it again.
const LEAF_BYTES: u64 = 64 * 1024;

struct ColdBlock {
    store: Arc<ColdStore>,
    level: u8,
    numbers: Range<u64>,
    last_digest: [u8; 32],
}

/// The most records below a block of level 1 or higher.
fn capacity(level: u8) -> u64 {
    RECORDS_PER_GROUP.saturating_mul(FAN_OUT.saturating_pow(u32::from(level) - 1))
}

/// The ranges of the children of a block above level 1.
fn split(level: u8, numbers: Range<u64>) -> Vec<Range<u64>> {
    let step = capacity(level - 1);
    let end = numbers.end;
    numbers
        .step_by(step as usize)
        .map(|start| start..end.min(start + step))
        .collect()
}

impl ColdBlock {
    fn shared(store: Arc<ColdStore>, level: u8, numbers: Range<u64>) -> io::Result<SharedBlock> {
        let last_digest = store.index_entry(numbers.end - 1)?.digest;
        Ok(Arc::new(ColdBlock {
            store,
            level,
            numbers,
            last_digest,
        }))
    }

    fn leaves(&self) -> io::Result<Vec<Range<u64>>> {
        let mut leaves = Vec::new();
        let mut start = self.numbers.start;
        let mut bytes = 0;
        for number in self.numbers.clone() {
            bytes += self.store.index_entry(number)?.len;
            let end = number + 1;
            if bytes >= LEAF_BYTES || end == self.numbers.end {
                leaves.push(start..end);
                start = end;
                bytes = 0;
            }
        }
        Ok(leaves)
    }
}

impl CheckpointBlock for ColdBlock {
    fn level(&self) -> u8 {
        self.level
    }

    fn identity(&self) -> Vec<u8> {
        let place = format!("cold {} {} {} ", self.level, self.numbers.start, self.numbers.end);
        [place.as_bytes(), &self.last_digest].concat()
    }

    fn children(&self) -> io::Result<Vec<SharedBlock>> {
        let ranges = match self.level {
            0 => Vec::new(),
            1 => self.leaves()?,
            level => split(level, self.numbers.clone()),
        };
        let child = |numbers| ColdBlock::shared(self.store.clone(), self.level - 1, numbers);
        ranges.into_iter().map(child).collect()
    }

    fn read(&self) -> io::Result<Bytes> {
        if self.level > 0 {
            return Ok(Bytes::new());
        }
        let mut encoder = zstd::Encoder::new(Vec::new(), compression::LEVEL)?;
        for number in self.numbers.clone() {
            let auction = self.store.parts(number)?;
            encoder.write_all(&auction.to_proto().encode_length_delimited_to_vec())?;
            verified(auction)?;
        }
        Ok(encoder.finish()?.into())
    }
}

fn verified(auction: AuctionSnapshot) -> io::Result<FinalizedAuction> {
    let finalized = FinalizedAuction::from_snapshot(auction).map_err(|invalid| malformed(invalid.0))?;
    verify_auction(&finalized.view(), finalized.events())?;
    Ok(finalized)
}

/// The root of the first `count` records, if there are any. Blocks.
pub(super) fn export(store: Arc<ColdStore>, count: u64) -> io::Result<Option<SharedBlock>> {
    let mut level = 1;
    while capacity(level) < count {
        level += 1;
    }
    (count > 0)
        .then(|| ColdBlock::shared(store, level, 0..count))
        .transpose()
}

/// Verifies and stages the auctions in all remaining blocks. Blocks.
pub(super) fn import(staged: &mut StagedAuctions, blocks: &mut dyn Iterator<Item = Bytes>) -> io::Result<ColdSummary> {
    let mut summary = ColdSummary::default();
    for block in blocks {
        for auction in decode_block(&block)? {
            let finalized = verified(auction)?;
            if finalized.number() != summary.count {
                return Err(malformed("finalized auctions are not numbered consecutively"));
            }
            staged.push(&finalized)?;
            summary = summary.plus(finalized.digest());
        }
    }
    Ok(summary)
}

/// Like `import`, but numbers the auctions anew, and adds the gaps between them to `lost`. Blocks.
pub(super) fn salvage(
    staged: &mut StagedAuctions,
    blocks: PartialBlocks<'_>,
    stored: ColdSummary,
    lost: &mut Vec<LostRange>,
) -> io::Result<ColdSummary> {
    let gap = |after, count| LostRange {
        table: "auctions",
        after,
        last: None,
        count,
    };
    let mut summary = ColdSummary::default();
    let mut next_number = 0;
    let mut previous_id = None;
    for block in blocks.flatten() {
        for auction in decode_block(&block)? {
            let number = auction
                .finalized
                .filter(|number| (next_number..stored.count).contains(number));
            let number = number.ok_or_else(|| malformed("finalized auctions are out of order"))?;
            if number > next_number {
                lost.push(gap(previous_id, number - next_number));
            }
            let finalized = verified(AuctionSnapshot {
                finalized: Some(summary.count),
                ..auction
            })?;
            staged.push(&finalized)?;
            summary = summary.plus(finalized.digest());
            next_number = number + 1;
            previous_id = Some(Bytes::copy_from_slice(finalized.id().as_str().as_bytes()));
        }
    }
    if next_number < stored.count {
        lost.push(gap(previous_id, stored.count - next_number));
    }
    if summary.count == stored.count && summary != stored {
        return Err(malformed("the checkpoint's cold auctions do not match its head"));
    }
    Ok(summary)
}

fn decode_block(block: &[u8]) -> io::Result<Vec<AuctionSnapshot>> {
    let mut auctions = Vec::new();
    if block.is_empty() {
        return Ok(auctions);
    }
    let mut records = Bytes::from(zstd::decode_all(block).map_err(malformed)?);
    while !records.is_empty() {
        let auction = pb::AuctionSnapshot::decode_length_delimited(&mut records).map_err(malformed)?;
        auctions.push(AuctionSnapshot::from_proto(auction).map_err(malformed)?);
    }
    Ok(auctions)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn more_records_change_only_the_last_child() {
        assert_eq!(split(2, 0..257), [0..256, 256..257]);
        assert_eq!(split(2, 0..512), [0..256, 256..512]);
        assert_eq!(split(3, 0..4_400), [0..4_096, 4_096..4_400]);
        assert_eq!(split(2, 4_096..4_400), [4_096..4_352, 4_352..4_400]);
    }
}
