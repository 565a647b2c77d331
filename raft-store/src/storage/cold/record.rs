//! The cold store's record format: one finalized auction, in parts that can be read separately.
//!
//! ```text
//!   head    a log.v1.ColdHead: the view, all fields but events and ids, and the other parts' lengths and checksums
//!   events  log.v1.ColdEvents, `EVENTS_PER_CHUNK` events each, so that a page of history reads only its own chunks
//!   ids     a log.v1.ColdIds: the idempotency table
//! ```
//!
//! The header's checksum is in the index. A fully decoded record is also checked end to end: the auction's digest must
//! match the one in the index, which the snapshot's digest sum covers.
//!
//! Records are not compressed.

use super::corruption_error;
use crate::codec::ProtoCodec;
use auction::{AuctionSnapshot, AuctionView, Event, FinalizedAuction};
use bytes::Bytes;
use prost::Message;
use proto::log::v1 as pb;
use std::{fmt::Display, io, sync::Arc};

/// Events per chunk.
const EVENTS_PER_CHUNK: usize = 256;

/// Encodes an auction. Returns the record and the length of its header.
pub(super) fn encode(finalized: &FinalizedAuction) -> (Vec<u8>, u32) {
    let mut auction = finalized.snapshot().to_proto();
    let (events, ids) = (
        std::mem::take(&mut auction.events),
        std::mem::take(&mut auction.idempotency),
    );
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
    for chunk in events.chunks(EVENTS_PER_CHUNK) {
        let first = chunk.first().map_or(0, |event| event.seq);
        let events = chunk.to_vec();
        spans.push(span(first, pb::ColdEvents { events }.encode_to_vec()));
    }
    let ids = span(0, pb::ColdIds { ids }.encode_to_vec());
    let header = pb::ColdHead {
        view: Some(finalized.view().to_proto()),
        auction: Some(auction),
        events: spans,
        ids: Some(ids),
    };
    let mut record = header.encode_to_vec();
    let header = record.len() as u32;
    record.extend_from_slice(&rest);
    // The header length is also a trailer, so that a replica can decode a received record without the index.
    record.extend_from_slice(&header.to_le_bytes());
    (record, header)
}

fn corrupt(error: impl Display) -> io::Error {
    corruption_error(error)
}

/// The location and checksum of one part of a record.
#[derive(Clone, Copy)]
pub(super) struct RecordPart {
    /// The offset from the start of the record.
    pub(super) at: u64,
    pub(super) len: usize,
    first: u64,
    crc32c: u32,
}

impl RecordPart {
    fn verify(self, bytes: &[u8]) -> io::Result<()> {
        if bytes.len() == self.len && crc32c::crc32c(bytes) == self.crc32c {
            Ok(())
        } else {
            Err(corrupt(format!("the part at {} fails its checksum", self.at)))
        }
    }

    /// Verifies and decodes a chunk of events.
    pub(super) fn events(self, bytes: &Bytes) -> io::Result<Vec<Arc<Event>>> {
        self.verify(bytes)?;
        let all = pb::ColdEvents::decode(bytes.clone()).map_err(corrupt)?.events;
        let all = all.into_iter().map(|event| Event::from_proto(event).map(Arc::new));
        all.collect::<Result<_, _>>().map_err(corrupt)
    }
}

/// A decoded record header.
pub(super) struct RecordHeader {
    pub(super) view: AuctionView,
    auction: pb::AuctionSnapshot,
    events: Vec<RecordPart>,
    ids: RecordPart,
}

impl RecordHeader {
    pub(super) fn parse(bytes: Bytes) -> io::Result<RecordHeader> {
        let mut at = bytes.len() as u64;
        let header = pb::ColdHead::decode(bytes).map_err(corrupt)?;
        let mut locate = |span: pb::ColdSpan| {
            let len = usize::try_from(span.len).map_err(corrupt)?;
            let (crc32c, first) = (span.crc32c, span.first);
            let placed = RecordPart { at, len, first, crc32c };
            at = at
                .checked_add(span.len)
                .ok_or_else(|| corrupt("a part's length overflows"))?;
            Ok::<_, io::Error>(placed)
        };
        let events = header.events.into_iter().map(&mut locate).collect::<Result<_, _>>()?;
        let ids = locate(
            header
                .ids
                .ok_or_else(|| corrupt("the header lacks the idempotency table"))?,
        )?;
        Ok(RecordHeader {
            view: AuctionView::from_proto(header.view.ok_or_else(|| corrupt("the header lacks the view"))?)
                .map_err(corrupt)?,
            auction: header.auction.ok_or_else(|| corrupt("the header lacks the auction"))?,
            events,
            ids,
        })
    }

    /// The chunks that contain the events after version `after`.
    pub(super) fn events_after(&self, after: u64) -> impl Iterator<Item = RecordPart> + '_ {
        // Start at the last chunk whose first event is at or before `next`.
        let next = after.saturating_add(1);
        let from = self.events.partition_point(|span| span.first <= next).saturating_sub(1);
        self.events[from..].iter().copied()
    }
}

/// The length of the record that `prefix` begins with. `None` unless it holds a whole, valid header.
pub(super) fn length(prefix: &[u8]) -> Option<u64> {
    /// The key of `ColdHead.ids`, which is encoded last. All fields are length-delimited, with keys of one byte.
    const IDS_KEY: u8 = (4 << 3) | 2;
    let mut rest = prefix;
    loop {
        let (key, mut field) = rest.split_first()?;
        let len = prost::decode_length_delimiter(&mut field).ok()?;
        rest = field.get(len..)?;
        if *key == IDS_KEY {
            break;
        }
    }
    let header = RecordHeader::parse(Bytes::copy_from_slice(&prefix[..prefix.len() - rest.len()])).ok()?;
    (header.ids.at + header.ids.len as u64).checked_add(size_of::<u32>() as u64)
}

/// Decodes and verifies a whole record. Returns the auction and the length of the header.
pub(super) fn decode(record: &[u8]) -> io::Result<(FinalizedAuction, u32)> {
    let header = record.last_chunk::<4>().map(|bytes| u32::from_le_bytes(*bytes));
    let header = header.ok_or_else(|| corrupt("the record is too short"))?;
    let part = |at: u64, len: usize| {
        let from = usize::try_from(at).ok()?;
        record.get(from..from.checked_add(len)?)
    };
    let bytes = part(0, header as usize).ok_or_else(|| corrupt("the header is longer than the record"))?;
    let RecordHeader {
        mut auction,
        events,
        ids,
        ..
    } = RecordHeader::parse(Bytes::copy_from_slice(bytes))?;
    let read = |span: RecordPart| part(span.at, span.len).ok_or_else(|| corrupt("a part lies outside the record"));
    for span in events {
        let bytes = read(span)?;
        span.verify(bytes)?;
        auction
            .events
            .extend(pb::ColdEvents::decode(bytes).map_err(corrupt)?.events);
    }
    let bytes = read(ids)?;
    ids.verify(bytes)?;
    auction.idempotency = pb::ColdIds::decode(bytes).map_err(corrupt)?.ids;
    let parts = AuctionSnapshot::from_proto(auction).map_err(corrupt)?;
    let finalized = FinalizedAuction::from_snapshot(parts).map_err(|error| corrupt(error.0))?;
    Ok((finalized, header))
}

/// Why a stored record is not the one that its index entry describes.
#[derive(Debug, thiserror::Error)]
pub(super) enum VerifyError {
    #[error(transparent)]
    Undecodable(#[from] io::Error),
    #[error("header checksum mismatch")]
    HeaderChecksum,
    #[error("digest mismatch")]
    Digest,
}
