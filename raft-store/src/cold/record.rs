//! The cold store's record format: one settled auction, in parts that can be read separately.
//!
//! ```text
//!   head    a log.v1.ColdHead: the view, all fields but events and ids, and the other parts' lengths and checksums
//!   events  log.v1.ColdEvents, `PIECE` events each, so that a page of history reads only its own chunks
//!   ids     a log.v1.ColdIds: the idempotency table
//! ```
//!
//! The header's checksum is in the index. A fully decoded record is also checked end to end: the auction's digest must
//! match the one in the index, which the snapshot's digest sum covers.
//!
//! Records are not compressed.

use super::damaged;
use crate::codec::Wire;
use auction::{AuctionParts, AuctionView, Event, Settled};
use bytes::Bytes;
use prost::Message;
use proto::log::v1 as pb;
use std::{fmt::Display, io, sync::Arc};

/// Events per chunk.
const PIECE: usize = 256;

/// Encodes an auction. Returns the record and the length of its header.
pub(super) fn encode(settled: &Settled) -> (Vec<u8>, u32) {
    let mut auction = settled.parts().to_proto();
    let (events, ids) = (std::mem::take(&mut auction.events), std::mem::take(&mut auction.once));
    let mut rest = Vec::new();
    let mut span = |first: u64, bytes: Vec<u8>| {
        rest.extend_from_slice(&bytes);
        pb::ColdSpan {
            first,
            len: bytes.len() as u64,
            crc32c: crc32c::crc32c(&bytes),
        }
    };
    let mut spans = Vec::new();
    for some in events.chunks(PIECE) {
        let first = some.first().map_or(0, |event| event.seq);
        let events = some.to_vec();
        spans.push(span(first, pb::ColdEvents { events }.encode_to_vec()));
    }
    let ids = span(0, pb::ColdIds { ids }.encode_to_vec());
    let head = pb::ColdHead {
        view: Some(settled.view().to_proto()),
        auction: Some(auction),
        events: spans,
        ids: Some(ids),
    };
    let mut record = head.encode_to_vec();
    let head = record.len() as u32;
    record.extend_from_slice(&rest);
    // The header length is also a trailer, so that a replica can decode a received record without the index.
    record.extend_from_slice(&head.to_le_bytes());
    (record, head)
}

fn bad(error: impl Display) -> io::Error {
    damaged(error)
}

/// The location and checksum of one part of a record.
#[derive(Clone, Copy)]
pub(super) struct Span {
    /// The offset from the start of the record.
    pub(super) at: u64,
    pub(super) len: usize,
    first: u64,
    crc32c: u32,
}

impl Span {
    fn checked(self, bytes: &[u8]) -> io::Result<()> {
        if bytes.len() == self.len && crc32c::crc32c(bytes) == self.crc32c {
            Ok(())
        } else {
            Err(bad(format!("the part at {} fails its checksum", self.at)))
        }
    }

    /// Verifies and decodes a chunk of events.
    pub(super) fn events(self, bytes: &Bytes) -> io::Result<Vec<Arc<Event>>> {
        self.checked(bytes)?;
        let all = pb::ColdEvents::decode(bytes.clone()).map_err(bad)?.events;
        let all = all.into_iter().map(|event| Event::from_proto(event).map(Arc::new));
        all.collect::<Result<_, _>>().map_err(bad)
    }
}

/// A decoded record header.
pub(super) struct Head {
    pub(super) view: AuctionView,
    auction: pb::AuctionParts,
    events: Vec<Span>,
    ids: Span,
}

impl Head {
    pub(super) fn read(bytes: Bytes) -> io::Result<Head> {
        let mut at = bytes.len() as u64;
        let head = pb::ColdHead::decode(bytes).map_err(bad)?;
        let mut place = |span: pb::ColdSpan| {
            let len = usize::try_from(span.len).map_err(bad)?;
            let (crc32c, first) = (span.crc32c, span.first);
            let placed = Span { at, len, first, crc32c };
            at = at.checked_add(span.len).ok_or_else(|| bad("a part without end"))?;
            Ok::<_, io::Error>(placed)
        };
        let events = head.events.into_iter().map(&mut place).collect::<Result<_, _>>()?;
        let ids = place(head.ids.ok_or_else(|| bad("no ids"))?)?;
        Ok(Head {
            view: AuctionView::from_proto(head.view.ok_or_else(|| bad("no view"))?).map_err(bad)?,
            auction: head.auction.ok_or_else(|| bad("no auction"))?,
            events,
            ids,
        })
    }

    /// The chunks that contain the events after version `after`.
    pub(super) fn events_after(&self, after: u64) -> impl Iterator<Item = Span> + '_ {
        // Start at the last chunk whose first event is at or before `next`.
        let next = after.saturating_add(1);
        let from = self.events.partition_point(|span| span.first <= next).saturating_sub(1);
        self.events[from..].iter().copied()
    }
}

/// Decodes and verifies a whole record. Returns the auction and the length of the header.
pub(super) fn decode(record: &[u8]) -> io::Result<(Settled, u32)> {
    let head = record.last_chunk::<4>().map(|bytes| u32::from_le_bytes(*bytes));
    let head = head.ok_or_else(|| bad("a record without end"))?;
    let part = |at: u64, len: usize| {
        let from = usize::try_from(at).ok()?;
        record.get(from..from.checked_add(len)?)
    };
    let bytes = part(0, head as usize).ok_or_else(|| bad("a head that is longer than its record"))?;
    let Head {
        mut auction,
        events,
        ids,
        ..
    } = Head::read(Bytes::copy_from_slice(bytes))?;
    let read = |span: Span| part(span.at, span.len).ok_or_else(|| bad("a part that isn't there"));
    for span in events {
        let bytes = read(span)?;
        span.checked(bytes)?;
        auction
            .events
            .extend(pb::ColdEvents::decode(bytes).map_err(bad)?.events);
    }
    let bytes = read(ids)?;
    ids.checked(bytes)?;
    auction.once = pb::ColdIds::decode(bytes).map_err(bad)?.ids;
    let parts = AuctionParts::from_proto(auction).map_err(bad)?;
    let settled = Settled::from_parts(parts).map_err(|error| bad(error.0))?;
    Ok((settled, head))
}
