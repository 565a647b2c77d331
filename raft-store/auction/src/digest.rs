//! The state digest: one hash of a whole shard, for detecting divergence between replicas.
//!
//! Each auction contributes its latest chain hash (which covers its log), its scalar fields, its definition hash and
//! its idempotency table's checksum: a few hundred bytes, however long its history. Every scalar that `apply` reads is
//! included, so the next comparison finds a divergence even before it has any effect.
//!
//! From rules version 2, the digest covers the sum of the auctions' digests. The sum is independent of slot order, and
//! a finalized auction's term is computed once, so the cost depends only on the auctions that can still change.

use crate::{
    Id, Phase, Shard,
    auction::Auction,
    cold::{self, Sum},
    once::phase_number,
};
use sha2::{Digest, Sha256};

/// Encodes values unambiguously for hashing: fixed-width numbers, length-prefixed strings and tagged options.
struct Sink(Sha256);

impl Sink {
    fn word(&mut self, word: u64) {
        self.0.update(word.to_le_bytes());
    }

    fn maybe(&mut self, word: Option<u64>) {
        self.word(u64::from(word.is_some()));
        self.word(word.unwrap_or(0));
    }

    fn id(&mut self, id: Option<&Id>) {
        let text = id.map_or("", Id::as_str);
        self.word(text.len() as u64);
        self.0.update(text.as_bytes());
    }

    fn auction(&mut self, a: &Auction) {
        self.id(Some(&a.id));
        self.word(a.definition_hash);
        self.0
            .update(a.definition.terms.reserve.map_or([0; 32], |reserve| reserve.salt));
        self.id(a.leader.as_ref());
        self.id(a.stream.as_ref().map(|stream| &stream.1));
        let words = [
            u64::from(a.version),
            phase_number(a.phase),
            a.price,
            a.maximum,
            a.bids,
            u64::from(a.extensions),
            a.live_at.0,
            u64::from(a.paused_by_stream),
            u64::from(a.stream_gone),
            a.seq(),
            a.once.sum(),
        ];
        for word in words {
            self.word(word);
        }
        let stamps = [a.ends_at, a.paused_at, a.until, a.lagging.then_some(a.watermark)];
        for stamp in stamps {
            self.maybe(stamp.map(|stamp| stamp.0));
        }
        // A closed auction keeps its start time only for display, and older builds drop it.
        self.maybe(a.start_wall_ms.filter(|_| !matches!(a.phase, Phase::Closed(_))));
        self.maybe(a.stream.as_ref().map(|stream| stream.0));
        self.0.update(a.hash());
        // Newer fields are hashed only when set, so that builds that lack them compute the same digest.
        if a.rules > 1 {
            self.word(u64::from(a.rules));
        }
        if a.frozen {
            self.word(1);
        }
        // The chain hash already covers the proxy bids through their commitments.
        if let Some(bidders) = a.bidders.digest() {
            self.word(bidders);
        }
    }
}

impl Auction {
    /// The auction's contribution to the shard's digest. `hold` is its clock stall cursor, if that can affect it.
    pub(crate) fn digest(&self, hold: Option<u64>) -> [u8; 32] {
        let mut sink = Sink(Sha256::new());
        sink.auction(self);
        sink.maybe(hold);
        sink.0.finalize().into()
    }
}

impl Shard {
    /// A hash of the whole state: equal on replicas that applied the same log.
    #[must_use]
    pub fn digest(&self) -> [u8; 32] {
        let mut sink = Sink(Sha256::new());
        self.scalars(&mut sink);
        if self.rules() >= cold::SINCE {
            sink.word(self.auctions.len() as u64 + self.shelf.len());
            sink.0.update(self.auctions_sum().0);
        } else {
            self.each(&mut sink);
        }
        if self.rules() > 1 {
            sink.word(u64::from(self.rules()));
        }
        sink.0.finalize().into()
    }

    fn auctions_sum(&self) -> Sum {
        let waits = !self.holds.list.is_empty();
        self.auctions.iter().fold(self.shelf.sum(), |sum, auction| {
            let matters = waits && !matches!(auction.phase, Phase::Closed(_));
            let hold = matters.then(|| auction.hold_next.max(self.holds.first));
            sum.plus(&auction.digest(hold))
        })
    }

    fn scalars(&self, sink: &mut Sink) {
        for word in [
            self.office.term,
            u64::from(self.office.turn),
            self.n,
            self.top.0,
            self.clamped,
        ] {
            sink.word(word);
        }
        sink.word(self.holds.list.len() as u64);
        for hold in &self.holds.list {
            sink.word(hold.stamp.0);
            sink.word(hold.lost_ms);
        }
        sink.word(self.holds.first);
    }

    /// Hashes every auction in creation order (rules version 1).
    fn each(&self, sink: &mut Sink) {
        for auction in &self.auctions {
            sink.auction(auction);
            // The stall cursor matters only while a stall is pending.
            sink.word(if self.holds.list.is_empty() {
                0
            } else {
                auction.hold_next.max(self.holds.first)
            });
        }
    }
}
