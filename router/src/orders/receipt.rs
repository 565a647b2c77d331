//! The receipt of a sale: what was sold, to whom, for how much, how it came to that, and the pictures around it.
//!
//! Nothing of it is stored: it follows from the auction's events and the recording, at any node and at any time. What it says
//! of the sale goes out twice, from one value: in the receipt, and in the file of the clip, which may travel alone.

use crate::{
    auctions::queries::query,
    dto::EventBody,
    edge::State,
    http::{
        AuctionPath,
        problem::{EdgeCode, Problem},
    },
    recordings::{
        Clip, Part, Piece, Recording,
        cache::{Told, told},
        handlers::{SALE, codecs, hls_plays, length_ms, path},
        label, sold,
    },
};
use auction::{AuctionId, EventKind};
use axum::extract::{Query, State as FromState, rejection::QueryRejection};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::{IntoParams, ToSchema};

/// Bids on a receipt.
const BIDS: usize = 10;

/// A file of a clip.
#[derive(Serialize, ToSchema)]
pub(crate) struct PartBody {
    name: String,
    bytes: u64,
    sha256: String,
}

/// The sale in pictures.
#[derive(Serialize, ToSchema)]
#[schema(as = Clip)]
pub(crate) struct ClipBody {
    stream: String,
    /// The node that recorded it.
    node: u64,
    /// HLS.
    playlist: String,
    /// False: browsers don't play the playlist (VP8 in MP4); `file` is for download, and some play it whole.
    hls: bool,
    /// The same as one MP4 file.
    file: String,
    /// When the auction closed, unix ms by that node's clock.
    sold_at_ms: u64,
    /// Where in the clip that is, ms.
    moment_ms: u64,
    duration_ms: u64,
    /// False: the last seconds are still to come.
    whole: bool,
    /// Something is missing in it.
    lossy: bool,
    /// Its tracks (RFC 6381).
    codecs: Vec<String>,
    /// Its files after the initialization file.
    parts: Vec<PartBody>,
}

/// What was sold, to whom, for how much, and how it came to that.
///
/// Anyone may read it, and it is the same at every node: nothing belongs here that only some may know, or that a node says
/// of itself.
#[derive(Serialize, ToSchema)]
#[schema(as = Sale)]
pub(crate) struct SaleBody {
    auction: String,
    title: String,
    seller: String,
    currency: String,
    price: u64,
    winner: Option<String>,
    /// The auction's last event; its `h` binds all before it.
    close: EventBody,
    /// The last ten bids that were accepted, oldest first.
    bids: Vec<EventBody>,
}

/// A sale, and where its pictures are.
#[derive(Serialize, ToSchema)]
#[schema(as = Receipt)]
pub(crate) struct ReceiptBody {
    #[serde(flatten)]
    sale: SaleBody,
    /// Absent: the stream wasn't up then, or wasn't recorded, or another node has it (`shared`).
    #[serde(skip_serializing_if = "Option::is_none")]
    clip: Option<ClipBody>,
    /// False: another node may have the clip.
    shared: bool,
}

/// Which version.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct ReceiptQuery {
    /// The `seq` of the close, if the caller has heard of it: no replica that is behind answers then.
    at_least: Option<u64>,
}

impl SaleBody {
    /// None: it isn't sold.
    pub(crate) fn of(auction: &AuctionId, told: &Told) -> Option<SaleBody> {
        let close = told.tail.iter().rev().find(|event| sold(event))?;
        let bids = told
            .tail
            .iter()
            .filter(|event| matches!(event.kind, EventKind::Bid { .. }));
        let mut bids: Vec<EventBody> = bids.rev().take(BIDS).map(|event| (&**event).into()).collect();
        bids.reverse();
        let definition = &told.view.definition;
        Some(SaleBody {
            auction: auction.into(),
            title: definition.title.clone(),
            seller: (&definition.seller).into(),
            currency: definition.terms.currency.as_str().into(),
            price: close.price,
            winner: close.leader.as_ref().map(Into::into),
            close: (&**close).into(),
            bids,
        })
    }

    /// The same for the file of its clip.
    pub(crate) fn label(&self) -> Option<Part> {
        let facts = serde_json::to_string(self).ok()?;
        Some(label(&self.title, &facts))
    }
}

fn clip_body(auction: &AuctionId, (one, clip): (&Recording, Clip<'_>)) -> ClipBody {
    let start_us = clip.pieces.first().map_or(clip.moment_us, |piece| piece.start_us);
    let part = |piece: &&Piece| PartBody {
        name: piece.name.clone(),
        bytes: piece.bytes,
        sha256: piece.sha256.clone(),
    };
    ClipBody {
        stream: one.stream.clone(),
        node: one.node,
        playlist: path(auction, &one.stream, "sale.m3u8"),
        hls: hls_plays(one, &clip.pieces),
        file: path(auction, &one.stream, SALE),
        sold_at_ms: clip.moment_us / 1_000,
        moment_ms: clip.moment_us.saturating_sub(start_us) / 1_000,
        duration_ms: length_ms(&clip.pieces),
        whole: clip.whole,
        lossy: clip.pieces.iter().any(|piece| piece.lossy),
        codecs: codecs(one, &clip.pieces),
        parts: clip.pieces.iter().map(part).collect(),
    }
}

/// The receipt of a sale: its last bids, and the pictures around it.
#[utoipa::path(get, path = "/api/v1/auctions/{id}/receipt", params(("id" = String, Path), ReceiptQuery),
    responses((status = 200, body = ReceiptBody), (status = 404, body = Problem), (status = 503, body = Problem)))]
pub(crate) async fn receipt(
    FromState(state): FromState<Arc<State>>,
    AuctionPath(auction): AuctionPath,
    wish: Result<Query<ReceiptQuery>, QueryRejection>,
) -> Result<axum::Json<ReceiptBody>, Problem> {
    let at_least = query(wish)?.at_least.unwrap_or(0);
    let told = told(&state, &auction, at_least).await?;
    let sale = SaleBody::of(&auction, &told).ok_or_else(|| Problem::edge(EdgeCode::NotSold))?;
    Ok(axum::Json(ReceiptBody {
        sale,
        clip: told.clip().map(|clip| clip_body(&auction, clip)),
        shared: state.ports.recordings.shared(),
    }))
}
