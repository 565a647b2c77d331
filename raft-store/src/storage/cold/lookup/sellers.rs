//! The cold auctions by seller, from a 24-bit hash in each index entry.
//!
//! Release 0.4.0 writes zeros in those bytes and ignores them. Such an auction is a candidate for every seller until
//! its view has been read. Hashes can also collide, so the caller must check each auction's seller.

use super::trees::{Change, ColdTable};
use crate::storage::cold::{ColdStore, IndexEntry};
use auction::{AuctionId, Id};
use block_tree::BlockSource;
use std::io;

/// The hash of a seller's id. It is a stored format.
pub(crate) type SellerTag = [u8; 3];

const UNKNOWN: SellerTag = [0; 3];

pub(crate) fn tag_of(seller: &Id) -> SellerTag {
    let [low, middle, high, _] = crc32c::crc32c(seller.as_str().as_bytes()).to_le_bytes();
    [low.max(1), middle, high]
}

pub(super) fn key(tag: SellerTag, auction: &AuctionId) -> Vec<u8> {
    [&tag[..], auction.as_str().as_bytes()].concat()
}

impl ColdStore {
    /// Records the seller of an auction whose index entry has none. After a failure, it stays a candidate. Blocks.
    pub(in crate::storage::cold) fn learn_seller(&self, entry: &IndexEntry, seller: &Id) {
        if entry.seller != UNKNOWN {
            return;
        }
        let trees = self.lookup.trees();
        let unknown = key(UNKNOWN, &entry.id);
        if let Ok(Some(number)) = trees.find(ColdTable::Sellers, &unknown, BlockSource::CacheOrFile) {
            for (key, is_removal) in [(key(tag_of(seller), &entry.id), false), (unknown, true)] {
                trees.change(ColdTable::Sellers, key, Change { number, is_removal });
            }
        }
    }

    /// Up to `limit` sorted ids after `after` that may be this seller's, among the records below `below`. Blocks.
    pub(crate) fn ids_of_seller(
        &self,
        seller: &Id,
        after: Option<&AuctionId>,
        limit: usize,
        below: u64,
    ) -> io::Result<Vec<AuctionId>> {
        self.read_trees(|trees| {
            let mut found = Vec::new();
            // In this order, an auction that `learn_seller` moves meanwhile is seen at least once.
            for tag in [UNKNOWN, tag_of(seller)] {
                let page = trees.page(ColdTable::Sellers, &tag, after, limit, |number| number < below)?;
                found.extend(page.into_iter().map(|(id, _)| id));
            }
            found.sort_unstable();
            found.dedup();
            found.truncate(limit);
            Ok(found)
        })
    }
}
