//! Finalized (`Settled`) auctions: closed auctions that can no longer change and can be paged out of memory.
//!
//! ```text
//!   closed, not lagging, no stored rejection, no stream --finalize--> numbered 0, 1, 2 … within its shard
//!     in memory:  Arc<Settled>  --page_out, lowest number first-->  Cold {count, sum}: the caller stores 0..count
//!                               <--page_in, temporarily--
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
    Action, AuctionId, AuctionView, BadParts, Command, Event, Phase, Reason, Shard, Stamp, Verdict,
    auction::Auction,
    fold::body_hash,
    once::Key,
    parts::{AuctionParts, auction_of, auction_parts},
    shard::tell,
    table::{Table, hash_one},
};
use alloc::{collections::BTreeMap, sync::Arc, vec::Vec};

/// The rules version that introduced finalization.
pub(crate) const SINCE: u32 = 2;

/// A sum of digests, modulo 2^256, little-endian.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Sum(pub [u8; 32]);

impl Sum {
    /// Subtracts a digest that is part of the sum.
    #[must_use]
    pub fn minus(self, digest: &[u8; 32]) -> Sum {
        // Two's complement negation.
        let mut one = [0; 32];
        one[0] = 1;
        self.plus(&digest.map(|byte| !byte)).plus(&one)
    }

    /// Adds a digest.
    #[must_use]
    pub fn plus(self, digest: &[u8; 32]) -> Sum {
        let mut sum = self.0;
        let mut carry = 0;
        for (byte, more) in sum.iter_mut().zip(digest) {
            let total = u16::from(*byte) + u16::from(*more) + carry;
            *byte = (total & 0xff) as u8;
            carry = total >> 8;
        }
        Sum(sum)
    }
}

/// The finalized auctions that are paged out: those numbered below `count`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Cold {
    /// The number of cold auctions.
    pub count: u64,
    /// The sum of their digests.
    pub sum: Sum,
}

impl Cold {
    /// Adds the next auction, given its digest.
    #[must_use]
    pub fn plus(self, digest: &[u8; 32]) -> Cold {
        Cold {
            count: self.count + 1,
            sum: self.sum.plus(digest),
        }
    }
}

/// One finalized auction, with its full state.
#[derive(Debug)]
pub struct Settled {
    number: u64,
    digest: [u8; 32],
    pub(crate) auction: Auction,
}

impl Settled {
    fn new(number: u64, mut auction: Auction) -> Settled {
        // Reset the fields that matter only while the auction can change.
        (auction.watermark, auction.hold_next) = (Stamp(0), 0);
        Settled {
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

    /// The detail view.
    #[must_use]
    pub fn view(&self) -> AuctionView {
        self.auction.whole()
    }

    /// All its events.
    #[must_use]
    pub fn events(&self) -> &[Arc<Event>] {
        &self.auction.events
    }

    /// The verdict for a command that arrives at `at`. Apart from its timestamp it never changes.
    #[must_use]
    pub fn answer(&self, command: &Command, at: Stamp) -> Verdict {
        let auction = &self.auction;
        let known = command.id.as_ref().and_then(|id| {
            let key = Key::new(&command.actor.id, id);
            auction.once.look(key, at, 0)
        });
        if let Some(record) = known {
            return tell(auction, record, body_hash(&command.action), at).verdict();
        }
        auction.verdict(Err(auction.over(&command.action).unwrap_or(Reason::Closed)), at)
    }

    /// Its snapshot representation.
    #[must_use]
    pub fn parts(&self) -> AuctionParts {
        let mut parts = self.loose_parts();
        parts.arrange();
        parts
    }

    pub(crate) fn loose_parts(&self) -> AuctionParts {
        AuctionParts {
            settled: Some(self.number),
            ..auction_parts(&self.auction)
        }
    }

    /// Restores a finalized auction from its snapshot representation.
    ///
    /// # Errors
    /// If `parts` is inconsistent or describes an auction that could still change.
    pub fn from_parts(parts: AuctionParts) -> Result<Settled, BadParts> {
        let number = parts.settled.ok_or(BadParts("the auction is not finalized"))?;
        let auction = auction_of(parts)?;
        if !auction.is_settled() {
            return Err(BadParts("a finalized auction can still change"));
        }
        Ok(Settled::new(number, auction))
    }
}

impl Auction {
    /// Whether the auction can no longer change.
    fn is_settled(&self) -> bool {
        let over = matches!(self.phase, Phase::Closed(_)) && !self.lagging;
        over && self.stream.is_none() && !self.once.has_refusals()
    }

    /// The permanent rejection that a closed auction gives to `action`, for any actor. From rules version 2 it leaves
    /// no idempotency record. Only `StreamDown` for the current stream is still accepted.
    pub(crate) fn over(&self, action: &Action) -> Option<Reason> {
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
pub(crate) struct Shelf {
    /// The number for the next finalized auction.
    next: u64,
    pub(crate) cold: Cold,
    /// The sum of all their digests, whether cold or in memory.
    sum: Sum,
    /// Those in memory: every number from `cold.count` up, plus cold ones that are temporarily paged in.
    here: BTreeMap<u64, Arc<Settled>>,
    index: Table<u64>,
}

impl Shelf {
    /// The number of finalized auctions, including cold ones.
    pub(crate) fn len(&self) -> u64 {
        self.next
    }

    pub(crate) fn sum(&self) -> Sum {
        self.sum
    }

    pub(crate) fn get(&self, id: &AuctionId) -> Option<&Arc<Settled>> {
        if self.here.is_empty() {
            return None;
        }
        let is = |number: &u64| self.here.get(number).is_some_and(|settled| settled.id() == id);
        self.here.get(self.index.get(hash_one(id.as_str()), is)?)
    }

    /// The finalized auctions that are not cold, by number.
    pub(crate) fn warm(&self) -> impl Iterator<Item = &Arc<Settled>> {
        self.here.range(self.cold.count..).map(|(_, settled)| settled)
    }

    fn put(&mut self, settled: Arc<Settled>) {
        self.index.insert(hash_one(settled.id().as_str()), settled.number);
        self.here.insert(settled.number, settled);
    }

    fn take(&mut self, number: u64) -> Option<Arc<Settled>> {
        let settled = self.here.remove(&number)?;
        self.index
            .remove(hash_one(settled.id().as_str()), |known| *known == number);
        Some(settled)
    }

    fn settle(&mut self, auction: Auction) {
        let settled = Settled::new(self.next, auction);
        self.next += 1;
        self.sum = self.sum.plus(&settled.digest);
        self.put(Arc::new(settled));
    }

    /// An index that contains only the cold auctions so far.
    pub(crate) fn of(cold: Cold) -> Shelf {
        Shelf {
            next: cold.count,
            cold,
            sum: cold.sum,
            ..Shelf::default()
        }
    }

    /// Adds the next finalized auction from a snapshot.
    pub(crate) fn restore(&mut self, settled: Settled) -> Result<(), BadParts> {
        if settled.number != self.next {
            return Err(BadParts("finalized auctions are not numbered consecutively"));
        }
        self.next += 1;
        self.sum = self.sum.plus(&settled.digest);
        self.put(Arc::new(settled));
        Ok(())
    }
}

impl Shard {
    /// Finalizes the candidates that can no longer change, in id order.
    pub(crate) fn settle(&mut self) {
        if self.ripe.is_empty() {
            return;
        }
        let ripe = core::mem::take(&mut self.ripe).into_iter();
        let mut ripe: Vec<AuctionId> = ripe
            .filter_map(|slot| self.auctions.get(slot))
            .filter(|auction| auction.is_settled())
            .map(|auction| auction.id.clone())
            .collect();
        ripe.sort_unstable();
        ripe.dedup();
        for id in ripe {
            if let Some(slot) = self.slot(&id) {
                let auction = self.take_out(slot);
                self.shelf.settle(auction);
            }
        }
    }

    /// The count and digest sum of the paged-out auctions.
    #[must_use]
    pub fn cold(&self) -> Cold {
        self.shelf.cold
    }

    /// The number of finalized auctions, including cold ones.
    #[must_use]
    pub fn settled_count(&self) -> u64 {
        self.shelf.len()
    }

    /// The finalized auctions that are not cold, by number.
    pub fn warm(&self) -> impl Iterator<Item = &Arc<Settled>> {
        self.shelf.warm()
    }

    /// The view of a finalized auction, if it is in memory.
    #[must_use]
    pub fn past(&self, auction: &AuctionId) -> Option<AuctionView> {
        self.shelf.get(auction).map(|settled| settled.view())
    }

    /// Whether `auction` is in memory.
    #[must_use]
    pub fn is_here(&self, auction: &AuctionId) -> bool {
        self.slot(auction).is_some() || self.shelf.get(auction).is_some()
    }

    /// Evicts a finalized auction that the caller has stored elsewhere.
    ///
    /// `number` must be the lowest that is not cold. Otherwise the call does nothing and returns `None`. Drop the
    /// returned value outside the latency-sensitive path.
    pub fn page_out(&mut self, number: u64) -> Option<Arc<Settled>> {
        if number != self.shelf.cold.count {
            return None;
        }
        let settled = self.shelf.take(number)?;
        self.shelf.cold = self.shelf.cold.plus(&settled.digest);
        Some(settled)
    }

    /// Pages in a cold auction until `send_away` evicts it. Does nothing if it is not cold or is already in memory.
    pub fn page_in(&mut self, settled: Arc<Settled>) {
        if settled.number < self.shelf.cold.count && !self.is_here(settled.id()) {
            self.shelf.put(settled);
        }
    }

    /// Evicts a cold auction that `page_in` loaded.
    pub fn send_away(&mut self, number: u64) -> Option<Arc<Settled>> {
        let guest = number < self.shelf.cold.count;
        guest.then(|| self.shelf.take(number)).flatten()
    }
}
