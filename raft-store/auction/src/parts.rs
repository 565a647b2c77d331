//! A shard's snapshot as plain values, and conversion in both directions.
//!
//! `raft-store` does the encoding. Derived state (indexes, counts, sums, the latest hash) is omitted and rebuilt by
//! `from_parts`, so it cannot disagree with the rest of the snapshot. A round trip preserves the digest.

use crate::{
    AuctionId, BodyHash, Cold, Definition, Event, Hold, Id, Limits, Money, Office, Phase, RULES_VERSION, Reason, Shard,
    Stamp, Standing,
    auction::Auction,
    bidders::Bidders,
    bound::Maximum,
    cold::{Settled, Shelf},
    fold::definition_hash,
    hold::Holds,
    once::{Once, Record, Seen},
};
use alloc::boxed::Box;
use alloc::{sync::Arc, vec::Vec};

/// A snapshot of one shard.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Parts {
    /// The current leader epoch.
    pub office: Office,
    /// The sequence number of that epoch's last applied entry.
    pub n: u64,
    /// The current shard time.
    pub top: Stamp,
    /// The number of timestamps that had to be clamped. Must stay 0.
    pub clamped: u64,
    /// Clock stalls that some auction's watermark has not passed yet, oldest first.
    pub holds: Vec<Hold>,
    /// The number of the first stall in `holds`. Stalls are numbered from 0 over the shard's lifetime.
    pub hold_first: u64,
    /// The auctions that can still change, then the finalized ones by number.
    pub auctions: Vec<AuctionParts>,
    /// The rules version for auctions that go live.
    pub rules: u32,
    /// The finalized auctions that are not in `auctions`. The caller stores them separately.
    pub cold: Cold,
}

/// A snapshot of one auction.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AuctionParts {
    /// The auction.
    pub id: AuctionId,
    /// Version of definition and schedule.
    pub version: u32,
    /// The definition, including the reserve.
    pub definition: Definition,
    /// The lifecycle phase.
    pub phase: Phase,
    /// Wall time of a scheduled start, unix ms.
    pub start_wall_ms: Option<u64>,
    /// Visible price.
    pub price: Money,
    /// The leading bidder.
    pub leader: Option<Id>,
    /// The leading bidder's hidden maximum, or 0 before the first bid.
    pub maximum: Money,
    /// Accepted bids.
    pub bids: u64,
    /// Soft-close extensions used.
    pub extensions: u32,
    /// When it went live.
    pub live_at: Stamp,
    /// The deadline. While paused, the deadline from before the pause.
    pub ends_at: Option<Stamp>,
    /// When the current pause began.
    pub paused_at: Option<Stamp>,
    /// When a timed pause ends.
    pub until: Option<Stamp>,
    /// Whether the pause is due to the stream being down.
    pub paused_by_stream: bool,
    /// The seller's stream: (node, stream id).
    pub stream: Option<(u64, Id)>,
    /// Whether the stream was up and then went down.
    pub stream_gone: bool,
    /// The watermark, if it is below the shard's `top`.
    pub behind: Option<Stamp>,
    /// The number of the first clock stall that it has not processed.
    pub hold_next: u64,
    /// Its event log.
    pub events: Vec<Arc<Event>>,
    /// The idempotency table, sorted by (actor, id).
    pub once: Vec<OnceParts>,
    /// The rules version that it went live with.
    pub rules: u32,
    /// Its number in the shard's finalization order, if it is finalized.
    pub settled: Option<u64>,
    /// An operator paused it.
    pub frozen: bool,
    /// The cancellation reason.
    pub cancel_reason: Option<Box<str>>,
    /// Bidder approval status, by id. A staff ban follows the status that the seller set for the same bidder.
    pub bidders: Vec<(Id, Standing)>,
    /// Every proxy bid that has a commitment in the log, in event order.
    pub maxima: Vec<Maximum>,
}

/// One idempotency record.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct OnceParts {
    /// The sender.
    pub actor: Id,
    /// The command's id.
    pub id: Id,
    /// The hash of the command's body.
    pub body: BodyHash,
    /// `None`: accepted.
    pub refused: Option<Reason>,
    /// The auction version that the command produced or saw.
    pub seq: u64,
    /// When the command was executed.
    pub ct: Stamp,
    /// The price in the verdict.
    pub price: Money,
    /// The minimum next bid in the verdict.
    pub least: Money,
    /// The phase in the verdict.
    pub phase: Phase,
}

/// Why a snapshot is invalid.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct BadParts(pub &'static str);

impl Parts {
    /// Sorts the collections that are unordered in memory, so that equal states give equal snapshots.
    pub fn arrange(&mut self) {
        for auction in &mut self.auctions {
            auction.arrange();
        }
    }
}

impl AuctionParts {
    pub(crate) fn arrange(&mut self) {
        self.once
            .sort_unstable_by(|a, b| (&a.actor, &a.id).cmp(&(&b.actor, &b.id)));
    }
}

impl Shard {
    /// Takes a snapshot in canonical order.
    #[must_use]
    pub fn parts(&self) -> Parts {
        let mut parts = self.loose_parts();
        parts.arrange();
        parts
    }

    /// Takes an unsorted snapshot, for `Parts::arrange` to sort later. Bids wait during the snapshot, and a busy
    /// auction can have a hundred thousand idempotency records.
    #[must_use]
    pub fn loose_parts(&self) -> Parts {
        Parts {
            office: self.office,
            n: self.n,
            top: self.top,
            clamped: self.clamped,
            holds: self.holds.list.iter().copied().collect(),
            hold_first: self.holds.first,
            auctions: self
                .auctions
                .iter()
                .map(auction_parts)
                .chain(self.shelf.warm().map(|settled| settled.loose_parts()))
                .collect(),
            rules: self.rules(),
            cold: self.shelf.cold,
        }
    }

    /// Restores a shard from a snapshot.
    ///
    /// # Errors
    /// If the snapshot is inconsistent (a duplicate id, a gap in a log) or has an unsupported rules version.
    pub fn from_parts(limits: Limits, parts: Parts) -> Result<Shard, BadParts> {
        if parts.auctions.iter().any(|a| a.rules > RULES_VERSION) || parts.rules > RULES_VERSION {
            return Err(BadParts("the rules version is newer than this build supports"));
        }
        let mut shard = Shard::new(limits);
        shard.rules = parts.rules.max(1);
        (shard.office, shard.n, shard.top, shard.clamped) = (parts.office, parts.n, parts.top, parts.clamped);
        shard.holds = Holds {
            first: parts.hold_first,
            list: parts.holds.into(),
        };
        shard.shelf = Shelf::of(parts.cold);
        for parts in parts.auctions {
            if shard.is_here(&parts.id) {
                return Err(BadParts("duplicate auction id"));
            }
            if parts.settled.is_some() {
                shard.shelf.restore(Settled::from_parts(parts)?)?;
                continue;
            }
            let auction = auction_of(parts)?;
            let slot = shard.insert(auction);
            shard.reindex(slot);
        }
        Ok(shard)
    }
}

pub(crate) fn auction_parts(a: &Auction) -> AuctionParts {
    let once = a.once.all().map(|Seen { actor, id, record }| OnceParts {
        actor: actor.clone(),
        id: id.clone(),
        body: record.body,
        refused: record.refused,
        seq: record.seq,
        ct: record.ct,
        price: record.price,
        least: record.least,
        phase: record.phase,
    });
    AuctionParts {
        id: a.id.clone(),
        version: a.version,
        definition: a.definition.clone(),
        phase: a.phase,
        start_wall_ms: a.start_wall_ms,
        price: a.price,
        leader: a.leader.clone(),
        maximum: a.maximum,
        bids: a.bids,
        extensions: a.extensions,
        live_at: a.live_at,
        ends_at: a.ends_at,
        paused_at: a.paused_at,
        until: a.until,
        paused_by_stream: a.paused_by_stream,
        stream: a.stream.clone(),
        stream_gone: a.stream_gone,
        behind: a.lagging.then_some(a.watermark),
        hold_next: a.hold_next,
        events: a.events.clone(),
        once: once.collect(),
        rules: a.rules,
        settled: None,
        frozen: a.frozen,
        cancel_reason: a.cancel_reason.clone(),
        bidders: a.bidders.all(),
        maxima: a.maxima.clone(),
    }
}

pub(crate) fn auction_of(parts: AuctionParts) -> Result<Auction, BadParts> {
    for (event, seq) in parts.events.iter().zip(1..) {
        if event.seq != seq || event.auction != parts.id {
            return Err(BadParts("an event log has a gap"));
        }
    }
    let seen = parts.once.into_iter().map(|o| {
        let (body, refused, seq, ct) = (o.body, o.refused, o.seq, o.ct);
        let record = Record {
            body,
            refused,
            seq,
            ct,
            price: o.price,
            least: o.least,
            phase: o.phase,
        };
        Seen {
            actor: o.actor,
            id: o.id,
            record,
        }
    });
    Ok(Auction {
        id: parts.id,
        version: parts.version,
        definition_hash: definition_hash(&parts.definition),
        definition: parts.definition,
        phase: parts.phase,
        start_wall_ms: parts.start_wall_ms,
        price: parts.price,
        leader: parts.leader,
        maximum: parts.maximum,
        bids: parts.bids,
        extensions: parts.extensions,
        live_at: parts.live_at,
        ends_at: parts.ends_at,
        paused_at: parts.paused_at,
        until: parts.until,
        paused_by_stream: parts.paused_by_stream,
        stream: parts.stream,
        stream_gone: parts.stream_gone,
        hold_next: parts.hold_next,
        events: parts.events,
        once: Once::of(seen.collect()),
        rules: parts.rules.max(1),
        frozen: parts.frozen,
        cancel_reason: parts.cancel_reason,
        bidders: Bidders::of(parts.bidders),
        maxima: parts.maxima,
        watermark: parts.behind.unwrap_or_default(),
        lagging: parts.behind.is_some(),
        timer: None,
        expiry: None,
        start_key: None,
    })
}
