//! The receipt of a sale: item, winner, price, final bids and a video clip of the close.
//!
//! Receipts are not stored. Any node derives one from the auction's events and recording. The same sale data is
//! embedded in the clip's MP4 file, so that the file is self-contained.

use super::{
    cache::{AuctionRecordings, RecordingsState, load},
    handlers::{SALE, length_ms, path},
};
use auction::{AuctionId, EventKind};
use axum::{
    extract::{Query, State, rejection::QueryRejection},
    http::HeaderMap,
    response::Response,
};
use router_core::{
    dto::{EventBody, event_body},
    http::{
        AuctionPath,
        problem::{EdgeCode, Problem, Problems},
        public_json::PublicJson,
        query,
    },
    playback::{Clip, Part, codecs, hls_plays, metadata_box, sold},
    ports::{Recording, Segment},
    viewer_state::{ClipBody, ClipPart},
};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::{IntoParams, ToSchema};

/// Bids shown on a receipt.
const MAX_BIDS: usize = 10;

/// The public facts of a sale.
///
/// They are the same on every node and contain nothing private.
#[derive(Serialize, ToSchema)]
#[schema(as = Sale)]
pub(crate) struct SaleBody {
    auction: String,
    title: String,
    seller: String,
    currency: String,
    price: u64,
    winner: Option<String>,
    /// The auction's last event. Its hash `h` commits to all earlier events.
    close: EventBody,
    /// The last ten accepted bids, oldest first.
    bids: Vec<EventBody>,
}

/// A sale and its clip.
#[derive(Serialize, ToSchema)]
#[schema(as = Receipt)]
pub(crate) struct ReceiptBody {
    #[serde(flatten)]
    sale: SaleBody,
    /// Absent if the stream was down or not recorded, or if another node has the recording (see `shared`).
    #[serde(skip_serializing_if = "Option::is_none")]
    clip: Option<ClipBody>,
    /// False if nodes have separate stores, so that another node may have the clip.
    shared: bool,
}

/// Read consistency.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct ReceiptQuery {
    /// The `seq` of the close, if known. Excludes replicas that are behind it.
    at_least: Option<u64>,
}

impl SaleBody {
    /// `None` if the auction did not sell.
    pub(crate) fn of(auction: &AuctionId, loaded: &AuctionRecordings) -> Option<SaleBody> {
        let close = loaded.tail.iter().rev().find(|event| sold(event))?;
        let bids = loaded
            .tail
            .iter()
            .filter(|event| matches!(event.kind, EventKind::Bid { .. }));
        let mut bids: Vec<EventBody> = bids.rev().take(MAX_BIDS).map(|event| event_body(event)).collect();
        bids.reverse();
        let definition = &loaded.view.definition;
        Some(SaleBody {
            auction: auction.into(),
            title: definition.title.clone(),
            seller: (&definition.seller).into(),
            currency: definition.terms.currency.as_str().into(),
            price: close.price,
            winner: close.leader.as_ref().map(Into::into),
            close: event_body(close),
            bids,
        })
    }

    /// The sale as MP4 metadata for the clip.
    pub(crate) fn metadata_box(&self) -> Option<Part> {
        let facts = serde_json::to_string(self).ok()?;
        Some(metadata_box(&self.title, &facts))
    }
}

pub(super) fn clip_body(auction: &AuctionId, (recording, clip): (&Recording, Clip<'_>)) -> ClipBody {
    let start_us = clip.segments.first().map_or(clip.moment_us, |segment| segment.start_us);
    let part = |segment: &&Segment| ClipPart {
        name: segment.name.clone(),
        bytes: segment.bytes,
        sha256: segment.sha256.clone(),
    };
    ClipBody {
        stream: recording.stream.clone(),
        node: recording.node,
        playlist: path(auction, &recording.stream, "sale.m3u8"),
        hls: hls_plays(recording, &clip.segments),
        file: path(auction, &recording.stream, SALE),
        sold_at_ms: clip.moment_us / 1_000,
        moment_ms: clip.moment_us.saturating_sub(start_us) / 1_000,
        duration_ms: length_ms(&clip.segments),
        complete: clip.complete,
        lossy: clip.lossy,
        codecs: codecs(recording, &clip.segments),
        parts: clip.segments.iter().map(part).collect(),
    }
}

/// Get the receipt of a sale, with its final bids and a clip of the close.
///
/// The clip runs from 10 s before the close to 3 s after it, and continues across a change of resolution or of tracks.
/// The response has an `ETag`, and a cache may keep it for a second.
#[utoipa::path(get, path = "/api/v1/auctions/{id}/receipt", tag = "receipt",
    params(("id" = String, Path), ReceiptQuery),
    responses((status = 200, body = ReceiptBody), (status = 304), Problems<404, 503>))]
pub(crate) async fn receipt(
    State(state): State<Arc<RecordingsState>>,
    AuctionPath(auction): AuctionPath,
    params: Result<Query<ReceiptQuery>, QueryRejection>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let at_least = query(params)?.at_least.unwrap_or(0);
    let loaded = load(&state, &auction, at_least).await?;
    let body = loaded.receipt.get_or_init(|| {
        PublicJson::encode(&ReceiptBody {
            sale: SaleBody::of(&auction, &loaded).ok_or_else(|| Problem::edge(EdgeCode::NotSold))?,
            clip: loaded.clip().map(|clip| clip_body(&auction, clip)),
            shared: state.recordings.is_shared(),
        })
    });
    Ok(body.as_ref().map_err(Problem::clone)?.respond(&headers))
}
