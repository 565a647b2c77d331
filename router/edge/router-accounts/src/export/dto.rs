//! The schema of an account's export, and the rows that only the export has.

use crate::profile;
use auction::Id;
use marketplace::account::{AuctionRef, Relations};
use router_auctions::bidders_api::standing::BidderRecord;
use router_core::records::OwnChatRecord;
use router_inbox::{activity, email_settings::EmailSettings};
use router_orders::orders::SaleSummary;
use router_orders::{
    aftersale::dto::{OrderMessage, OrderRating},
    orders::{privacy::CheckoutExport, settings::SellerSettings},
    payments_api::{payout_account::PayoutAccountBody, wallet::WalletBody},
};
use router_site::{
    site::{applications::ApplicationBody, consents::AcceptedDocument},
    social::{follows, reminders, saved_shows},
};
use serde::Serialize;
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// An account and all of its data.
#[derive(ToSchema)]
#[schema(as = AccountExport)]
#[expect(dead_code, reason = "schema only: `ExportWriter` streams it")]
pub(crate) struct ExportBody {
    #[serde(flatten)]
    account: profile::AccountBody,
    bio: String,
    /// The last handles that the user claimed.
    recent_handles: Vec<String>,
    /// The address that the identity provider reported, if any.
    email: Option<String>,
    email_settings: EmailSettings,
    /// The inbox, newest first.
    activity: Vec<activity::InboxItem>,
    following: Vec<follows::FollowedSeller>,
    /// The `photo` and the `banner`, as `data:` URLs.
    images: BTreeMap<String, String>,
    reminders: Vec<reminders::LotReminder>,
    saved_shows: Vec<saved_shows::SavedShowEntry>,
    /// The versions of the terms and the privacy policy that the user has accepted.
    consents: Vec<AcceptedDocument>,
    seller_application: Option<ApplicationBody>,
    auctions: Vec<RelatedAuctionBody>,
    /// Purchases and sales, newest first. Each offer of a lot is a row.
    orders: Vec<SaleSummary>,
    checkouts: Vec<CheckoutExport>,
    seller_settings: SellerSettings,
    /// The threads of the user's purchases and sales, each oldest first.
    order_messages: Vec<OrderMessage>,
    /// The photos of those messages.
    order_photos: Vec<ExportedPhoto>,
    /// The ratings that the user gave.
    ratings: Vec<OrderRating>,
    wallet: WalletBody,
    payout_account: PayoutAccountBody,
    bidding: BidderRecord,
    /// Further records by their kind, such as balances, payout batches and statements about open chargebacks.
    records: BTreeMap<String, Vec<ExportedRecord>>,
    /// Grouped by auction, oldest first within each.
    bids: Vec<BidBody>,
    /// The pre-bids on auctions that have not opened.
    pre_bids: Vec<WaitingPreBid>,
    /// The user's chat messages, newest first.
    messages: Vec<OwnChatRecord>,
}

/// An auction that the user watches, bid on or sells. Its history is at `GET /api/v1/auctions/{id}/events`.
#[derive(Serialize, ToSchema)]
#[schema(as = RelatedAuction)]
pub(crate) struct RelatedAuctionBody {
    auction: String,
    /// Unix milliseconds.
    since_ms: u64,
    watching: bool,
    bids: bool,
    sells: bool,
}

impl RelatedAuctionBody {
    pub(super) fn of(auction: &Id, related: AuctionRef) -> RelatedAuctionBody {
        RelatedAuctionBody {
            auction: auction.into(),
            since_ms: related.since_ms,
            watching: related.relations.any(Relations::WATCHES),
            bids: related.relations.any(Relations::BIDS),
            sells: related.relations.any(Relations::SELLS),
        }
    }
}

/// A bid placed by the user.
#[derive(Serialize, ToSchema)]
#[schema(as = AccountBid)]
pub(crate) struct BidBody {
    pub(super) auction: String,
    /// Sequence number of the bid's event.
    pub(super) seq: u64,
    /// Unix milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) at_ms: Option<u64>,
    /// In minor units. For a maximum bid, the resulting price.
    pub(super) amount: u64,
    /// The maximum, revealed once the auction has closed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) max: Option<u64>,
}

/// A pre-bid placed by the user.
#[derive(Serialize, ToSchema)]
#[schema(as = AccountPreBid)]
pub(crate) struct WaitingPreBid {
    pub(super) auction: String,
    /// The maximum, in minor units.
    pub(super) amount: u64,
}

/// A photo of an order's message.
#[derive(Serialize, ToSchema)]
pub(crate) struct ExportedPhoto {
    pub(super) auction: String,
    #[schema(value_type = u32)]
    pub(super) number: usize,
    /// A `data:` URL.
    pub(super) url: String,
}

/// A record as it is stored. Its fields can change between releases.
#[derive(Serialize, ToSchema)]
pub(crate) struct ExportedRecord {
    pub(super) name: String,
    /// The record's JSON text.
    pub(super) json: String,
}
