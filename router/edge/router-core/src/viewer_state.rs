//! The bodies that both an HTTP route and a WebSocket frame carry: a bidder's standing, a lot's terms and its replays.

use crate::seller_identity::SaleIdentity;
use serde::Serialize;
use utoipa::ToSchema;

/// Whether the caller leads.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum BidderStatus {
    /// No bid among the auction's last 20,000 events. Also for the losing bidders of an auction that closed long ago.
    None,
    Leading,
    Outbid,
    Won,
    Lost,
}

/// The caller's position in an auction.
#[derive(Serialize, ToSchema)]
pub struct OwnStanding {
    /// The auction's version.
    pub seq: u64,
    pub status: BidderStatus,
    /// The caller's max bid, while they lead and it is above the price.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_bid: Option<u64>,
}

/// What a lot costs beyond its price. Amounts are in minor units.
#[derive(Serialize, ToSchema)]
pub struct SaleTerms {
    pub currency: String,
    /// The shipping fee for a parcel's first lot.
    pub shipping_fee: u64,
    /// The shipping fee for each further lot of the same show.
    pub additional_shipping_fee: u64,
    /// The fees by destination, which replace the two above. Absent if those apply everywhere.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shipping_areas: Option<Vec<ShippingArea>>,
    /// The operator's share of the price in hundredths of a percent, which the seller pays.
    pub commission_bps: u32,
    /// The days after the delivery in which the buyer can withdraw. Absent if the lot is sold without that right.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub withdrawal_days: Option<u64>,
    /// The least commission, unless the price is lower.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_commission: Option<u64>,
    /// The seller's fee for a payment through the provider, in hundredths of a percent of the price and the shipping.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub processing_bps: Option<u32>,
    /// The fixed part of that fee, once for each payment.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub processing_fixed: Option<u64>,
    /// Absent if the sale is not taxed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tax: Option<SaleTax>,
    /// The rate that the seller pays on top of the commission, in parts per million.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub commission_tax_ppm: Option<u32>,
    /// Who sells the lot, if the site collects identities and the seller has given one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seller_identity: Option<SaleIdentity>,
    /// Whether the terms are final, which they are from the lot's start.
    pub frozen: bool,
}

/// A lot's shipping fees to an area, in minor units. An address takes those of the longest `prefix` that it matches.
#[derive(Serialize, ToSchema)]
pub struct ShippingArea {
    /// A country code, optionally followed by the start of a postal code, as in `KR63`. Empty for the rest of the world.
    pub prefix: String,
    /// The fee for a parcel's first lot. Absent if the lot does not ship there.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fee: Option<u64>,
    /// The fee for each further lot.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub additional_fee: Option<u64>,
}

/// Who owes the tax on a sale. The site withholds the tax that it owes, and pays a seller the tax that they owe.
#[derive(Clone, Copy, Serialize, serde::Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum TaxLiability {
    Site,
    Seller,
}

/// How a sale is taxed. The amount depends on the buyer's address.
#[derive(Clone, Serialize, ToSchema)]
pub struct SaleTax {
    /// Whether the price and the shipping fee include the tax. Otherwise it is added at checkout.
    pub inclusive: bool,
    pub liability: TaxLiability,
}

/// A recording of an auction's stream.
#[derive(Serialize, ToSchema)]
#[schema(as = Recording)]
pub struct RecordingBody {
    pub stream: String,
    /// The node that recorded it.
    pub node: u64,
    /// `live` (still growing), `whole` (ended with its stream) or `broken_off` (its node failed first).
    pub state: &'static str,
    /// Start of the visible part, in Unix milliseconds.
    pub from_ms: u64,
    pub duration_ms: u64,
    pub bytes: u64,
    /// Some media is missing.
    pub lossy: bool,
    /// The codecs (RFC 6381), with one entry per track change.
    pub codecs: Vec<String>,
    /// URL of the HLS playlist.
    pub playlist: String,
    /// False if browsers cannot play the playlist (VP8 in MP4, or audio that starts late). Use `file` instead.
    pub hls: bool,
    /// URL of the recording as one MP4 file. Absent if release 0.2.0 or earlier recorded a change of tracks.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
}

/// A segment file of a clip.
#[derive(Serialize, ToSchema)]
pub struct ClipPart {
    pub name: String,
    pub bytes: u64,
    pub sha256: String,
}

/// A video clip of the close.
#[derive(Serialize, ToSchema)]
#[schema(as = Clip)]
pub struct ClipBody {
    pub stream: String,
    /// The node that recorded it.
    pub node: u64,
    /// URL of the HLS playlist.
    pub playlist: String,
    /// False if browsers cannot play the playlist (VP8 in MP4, or audio that starts late). Use `file` instead.
    pub hls: bool,
    /// URL of the clip as one MP4 file.
    pub file: String,
    /// Time of the close in Unix milliseconds, by the recording node's clock.
    pub sold_at_ms: u64,
    /// Offset of the close within the clip, in milliseconds.
    pub moment_ms: u64,
    pub duration_ms: u64,
    /// False while the last seconds are still being recorded.
    pub complete: bool,
    /// Some media is missing, or the stream did not span the ten seconds before the close.
    pub lossy: bool,
    /// The codecs (RFC 6381).
    pub codecs: Vec<String>,
    /// The segments that follow the initialization segment.
    pub parts: Vec<ClipPart>,
}
