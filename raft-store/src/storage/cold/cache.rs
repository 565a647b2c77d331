//! The cold auctions that a replica loaded most recently, so that repeated requests decode each one once.

use auction::FinalizedAuction;
use std::{collections::VecDeque, sync::Arc};

/// Auctions per replica.
const ENTRIES_MAX: usize = 8;
/// Size of a decoded auction relative to its record.
const DECODED_FACTOR: u64 = 4;

struct CachedAuction {
    auction: Arc<FinalizedAuction>,
    bytes: u64,
    /// Requested since the last `trim`.
    in_use: bool,
}

/// A FIFO cache of decoded cold auctions.
#[derive(Default)]
pub(super) struct AuctionCache(VecDeque<CachedAuction>);

impl AuctionCache {
    pub(super) fn get(&mut self, number: u64) -> Option<Arc<FinalizedAuction>> {
        let cached = self.0.iter_mut().find(|cached| cached.auction.number() == number)?;
        cached.in_use = true;
        Some(cached.auction.clone())
    }

    pub(super) fn insert(&mut self, auction: Arc<FinalizedAuction>, record_bytes: usize) {
        if self.0.len() >= ENTRIES_MAX {
            self.0.pop_front();
        }
        self.0.push_back(CachedAuction {
            auction,
            bytes: record_bytes as u64 * DECODED_FACTOR,
            in_use: true,
        });
    }

    /// Evicts the oldest auctions until the rest fit in `max_bytes`, and returns them to be dropped outside the lock.
    /// An auction in use stays, or one larger than the limit would be decoded again after every call.
    pub(super) fn trim(&mut self, max_bytes: u64) -> Vec<Arc<FinalizedAuction>> {
        let mut total: u64 = self.0.iter().map(|cached| cached.bytes).sum();
        let mut evicted = Vec::new();
        self.0.retain_mut(|cached| {
            let stays = std::mem::take(&mut cached.in_use) || total <= max_bytes;
            if !stays {
                total -= cached.bytes;
                evicted.push(cached.auction.clone());
            }
            stays
        });
        evicted
    }
}
