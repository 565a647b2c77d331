//! Finalized (`FinalizedAuction`) auctions: closed auctions that can no longer change and can be paged out of memory.
//!
//! ```text
//!   closed, not lagging, no stored rejection, no stream --finalize--> numbered 0, 1, 2 … within its shard
//!     in memory:  Arc<FinalizedAuction> --page_out, lowest number first--> ColdSummary: the caller stores 0..count
//!                                       <--page_in, temporarily--
//! ```
//!
//! The log determines when an auction is finalized and its number, so all replicas agree on both. Whether it is in
//! memory is local to each replica and affects neither verdicts nor the digest, which is a sum over all auctions. The
//! cold auctions are always the lowest numbers, so a count identifies them.
//!
//! A finalized auction returns the original verdict for an accepted id and rejects everything else without a record. It
//! is therefore immutable, and can be shared and written to disk once.
//!
//! The caller decides when to page out and does the disk I/O. Before applying an entry it must page in the cold
//! auctions that the entry refers to. Otherwise `apply` treats them as unknown and could create them again.

use crate::{
    Action, AuctionId, AuctionView, Command, DigestSum, Event, InvalidSnapshot, Phase, Reason, Shard, ShardTime,
    Verdict, body_hash,
    hash::table::{PrehashedTable, hash_str},
    shard::{
        dedup_result,
        snapshot::{AuctionSnapshot, restore_auction, snapshot_auction},
    },
    state::{auction::Auction, idempotency::HashedKey},
};
use alloc::{collections::BTreeMap, sync::Arc, vec::Vec};

/// The finalized auctions that are paged out: those numbered below `count`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ColdSummary {
    /// The number of cold auctions.
    pub count: u64,
    /// The sum of their digests.
    pub sum: DigestSum,
}

impl ColdSummary {
    /// Adds the next auction, given its digest.
    #[must_use]
    pub fn plus(self, digest: &[u8; 32]) -> ColdSummary {
        ColdSummary {
            count: self.count + 1,
            sum: self.sum.plus(digest),
        }
    }
}

/// One finalized auction, with its full state.
#[derive(Debug)]
pub struct FinalizedAuction {
    number: u64,
    digest: [u8; 32],
    pub(crate) auction: Auction,
}

impl FinalizedAuction {
    fn new(number: u64, mut auction: Auction) -> FinalizedAuction {
        // Reset the fields that matter only while the auction can change.
        (auction.watermark, auction.next_stall) = (ShardTime(0), 0);
        FinalizedAuction {
            number,
            digest: auction.digest(None),
            auction,
        }
    }

    /// Its position in the shard's finalization order.
    #[must_use]
    pub fn number(&self) -> u64 {
        self.number
    }

    /// Its contribution to the shard's digest.
    #[must_use]
    pub fn digest(&self) -> &[u8; 32] {
        &self.digest
    }

    /// The auction's id.
    #[must_use]
    pub fn id(&self) -> &AuctionId {
        &self.auction.id
    }

    /// The auction's seller.
    #[must_use]
    pub fn seller(&self) -> &crate::Id {
        &self.auction.definition.seller
    }

    /// The reserve, if `user` is the seller.
    #[must_use]
    pub fn reserve_for(&self, user: &crate::Id) -> Option<crate::Money> {
        self.auction.reserve_for(user)
    }

    /// The detail view.
    #[must_use]
    pub fn view(&self) -> AuctionView {
        self.auction.detail_view()
    }

    /// All its events.
    #[must_use]
    pub fn events(&self) -> &[Arc<Event>] {
        &self.auction.events
    }

    /// The verdict for a command that arrives at `at`. Apart from its timestamp it never changes.
    #[must_use]
    pub fn verdict_for(&self, command: &Command, at: ShardTime) -> Verdict {
        let auction = &self.auction;
        let known = command.id.as_ref().and_then(|id| {
            let key = HashedKey::new(&command.actor.id, id);
            auction.idempotency.get(key, at, 0)
        });
        if let Some(record) = known {
            return dedup_result(auction, record, body_hash(&command.action), at).into_verdict();
        }
        auction.verdict(
            Err(auction.closed_rejection(&command.action).unwrap_or(Reason::Closed)),
            at,
        )
    }

    /// Its snapshot representation.
    #[must_use]
    pub fn snapshot(&self) -> AuctionSnapshot {
        let mut snapshot = self.unsorted_snapshot();
        snapshot.sort();
        snapshot
    }

    pub(crate) fn unsorted_snapshot(&self) -> AuctionSnapshot {
        AuctionSnapshot {
            finalized: Some(self.number),
            ..snapshot_auction(&self.auction)
        }
    }

    /// Restores a finalized auction from its snapshot representation.
    ///
    /// # Errors
    /// If `snapshot` is inconsistent or describes an auction that could still change.
    pub fn from_snapshot(snapshot: AuctionSnapshot) -> Result<FinalizedAuction, InvalidSnapshot> {
        let number = snapshot
            .finalized
            .ok_or(InvalidSnapshot("the auction is not finalized"))?;
        let auction = restore_auction(snapshot)?;
        if !auction.is_final() {
            return Err(InvalidSnapshot("a finalized auction can still change"));
        }
        Ok(FinalizedAuction::new(number, auction))
    }
}

impl Auction {
    /// Whether the auction can no longer change.
    fn is_final(&self) -> bool {
        let closed = matches!(self.phase, Phase::Closed(_)) && !self.lagging;
        closed && self.stream.is_none() && !self.idempotency.has_rejections()
    }

    /// The permanent rejection that a closed auction gives to `action`, for any actor. From rules version 2 it leaves
    /// no idempotency record. Only `StreamDown` for the current stream is still accepted.
    pub(crate) fn closed_rejection(&self, action: &Action) -> Option<Reason> {
        if !matches!(self.phase, Phase::Closed(_)) {
            return None;
        }
        match action {
            Action::Create(_) => Some(Reason::Taken),
            Action::StreamDown { stream } if self.stream.as_ref().is_some_and(|up| up.1 == *stream) => None,
            _ if self.definition.is_deleted() => Some(Reason::NotFound),
            _ => Some(Reason::Closed),
        }
    }
}

/// The index of a shard's finalized auctions.
#[derive(Clone, Debug, Default)]
pub(crate) struct FinalizedIndex {
    /// The number for the next finalized auction.
    next: u64,
    pub(crate) cold: ColdSummary,
    /// The sum of all their digests, whether cold or in memory.
    sum: DigestSum,
    /// Those in memory: every number from `cold.count` up, plus cold ones that are temporarily paged in.
    in_memory: BTreeMap<u64, Arc<FinalizedAuction>>,
    index: PrehashedTable<u64>,
}

impl FinalizedIndex {
    /// The number of finalized auctions, including cold ones.
    pub(crate) fn len(&self) -> u64 {
        self.next
    }

    pub(crate) fn sum(&self) -> DigestSum {
        self.sum
    }

    pub(crate) fn get(&self, id: &AuctionId) -> Option<&Arc<FinalizedAuction>> {
        if self.in_memory.is_empty() {
            return None;
        }
        let is = |number: &u64| self.in_memory.get(number).is_some_and(|finalized| finalized.id() == id);
        self.in_memory.get(self.index.get(hash_str(id.as_str()), is)?)
    }

    /// The finalized auctions that are not cold, by number.
    pub(crate) fn warm(&self) -> impl Iterator<Item = &Arc<FinalizedAuction>> {
        self.in_memory.range(self.cold.count..).map(|(_, finalized)| finalized)
    }

    fn insert(&mut self, finalized: Arc<FinalizedAuction>) {
        self.index.insert(hash_str(finalized.id().as_str()), finalized.number);
        self.in_memory.insert(finalized.number, finalized);
    }

    fn remove(&mut self, number: u64) -> Option<Arc<FinalizedAuction>> {
        let finalized = self.in_memory.remove(&number)?;
        self.index
            .remove(hash_str(finalized.id().as_str()), |known| *known == number);
        Some(finalized)
    }

    fn finalize(&mut self, auction: Auction) {
        let finalized = FinalizedAuction::new(self.next, auction);
        self.next += 1;
        self.sum = self.sum.plus(&finalized.digest);
        self.insert(Arc::new(finalized));
    }

    /// An index that contains only the cold auctions so far.
    pub(crate) fn from_cold(cold: ColdSummary) -> FinalizedIndex {
        FinalizedIndex {
            next: cold.count,
            cold,
            sum: cold.sum,
            ..FinalizedIndex::default()
        }
    }

    /// Adds the next finalized auction from a snapshot.
    pub(crate) fn restore(&mut self, finalized: FinalizedAuction) -> Result<(), InvalidSnapshot> {
        if finalized.number != self.next {
            return Err(InvalidSnapshot("finalized auctions are not numbered consecutively"));
        }
        self.next += 1;
        self.sum = self.sum.plus(&finalized.digest);
        self.insert(Arc::new(finalized));
        Ok(())
    }
}

impl Shard {
    /// Finalizes the candidates that can no longer change, in id order.
    pub(crate) fn finalize_candidates(&mut self) {
        if self.finalize_slots.is_empty() {
            return;
        }
        let candidates = core::mem::take(&mut self.finalize_slots).into_iter();
        let mut candidates: Vec<AuctionId> = candidates
            .filter_map(|slot| self.auctions.get(slot))
            .filter(|auction| auction.is_final())
            .map(|auction| auction.id.clone())
            .collect();
        candidates.sort_unstable();
        candidates.dedup();
        for id in candidates {
            if let Some(slot) = self.slot(&id) {
                let auction = self.remove(slot);
                self.finalized.finalize(auction);
            }
        }
    }

    /// The count and digest sum of the paged-out auctions.
    #[must_use]
    pub fn cold(&self) -> ColdSummary {
        self.finalized.cold
    }

    /// The number of finalized auctions, including cold ones.
    #[must_use]
    pub fn finalized_count(&self) -> u64 {
        self.finalized.len()
    }

    /// The finalized auctions that are not cold, by number.
    pub fn warm(&self) -> impl Iterator<Item = &Arc<FinalizedAuction>> {
        self.finalized.warm()
    }

    /// The view of a finalized auction, if it is in memory.
    #[must_use]
    pub fn finalized_view(&self, auction: &AuctionId) -> Option<AuctionView> {
        self.finalized.get(auction).map(|finalized| finalized.view())
    }

    /// Whether `auction` is in memory.
    #[must_use]
    pub fn is_in_memory(&self, auction: &AuctionId) -> bool {
        self.slot(auction).is_some() || self.finalized.get(auction).is_some()
    }

    /// Evicts a finalized auction that the caller has stored elsewhere.
    ///
    /// `number` must be the lowest that is not cold. Otherwise the call does nothing and returns `None`. Drop the
    /// returned value outside the latency-sensitive path.
    pub fn page_out(&mut self, number: u64) -> Option<Arc<FinalizedAuction>> {
        if number != self.finalized.cold.count {
            return None;
        }
        let finalized = self.finalized.remove(number)?;
        self.finalized.cold = self.finalized.cold.plus(&finalized.digest);
        Some(finalized)
    }

    /// Pages in a cold auction until `evict_paged_in` evicts it. Does nothing if it is not cold or is already in
    /// memory.
    pub fn page_in(&mut self, finalized: Arc<FinalizedAuction>) {
        if finalized.number < self.finalized.cold.count && !self.is_in_memory(finalized.id()) {
            self.finalized.insert(finalized);
        }
    }

    /// Evicts a cold auction that `page_in` loaded.
    pub fn evict_paged_in(&mut self, number: u64) -> Option<Arc<FinalizedAuction>> {
        let is_cold = number < self.finalized.cold.count;
        is_cold.then(|| self.finalized.remove(number)).flatten()
    }
}
