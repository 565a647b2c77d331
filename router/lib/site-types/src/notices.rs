//! The notices that a running auction causes, and the topics by which users choose among all notices.

use crate::ids::short_hash;
use serde::{Deserialize, Serialize};
use strum::VariantArray;

/// A group of notices that a user can turn on or off for each channel. The names are a stored format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, VariantArray)]
#[serde(rename_all = "snake_case")]
pub enum NoticeTopic {
    /// Payments that the user owes, offers and discarded pre-bids.
    Payments,
    /// The progress of the user's purchases.
    Purchases,
    /// The user's sales, and their application to sell.
    Sales,
    /// Messages about orders.
    Messages,
    /// Disputes and chargebacks.
    Disputes,
    /// The lead and the result of auctions in which the user bids.
    Bids,
    /// The start of saved shows, watched auctions and lots with a reminder.
    Reminders,
    /// The shows of followed sellers.
    Following,
    /// Work for the staff.
    Staff,
}

impl NoticeTopic {
    /// Every topic.
    pub const ALL: [NoticeTopic; NoticeTopic::VARIANTS.len()] = *Self::VARIANTS.first_chunk().unwrap();
}

/// A transient notice about an auction. A room sends it to open pages, and commerce pushes it to devices.
#[derive(Clone, Copy, Debug, PartialEq, Eq, VariantArray)]
pub enum AuctionNotice {
    /// The user has lost the lead.
    Outbid,
    /// The user leads again, because a higher bid was removed.
    LeadRestored,
    /// The auction starts in a few minutes.
    Soon,
    /// It has started.
    Started,
    /// It has closed with the user in the lead.
    Won,
}

impl AuctionNotice {
    /// Its `kind` in `notice` frames and push messages.
    #[must_use]
    pub fn short_name(self) -> &'static str {
        match self {
            AuctionNotice::Outbid => "outbid",
            AuctionNotice::LeadRestored => "restored",
            AuctionNotice::Soon => "soon",
            AuctionNotice::Started => "begun",
            AuctionNotice::Won => "won",
        }
    }

    /// The row of the user's preferences that decides on its channels.
    #[must_use]
    pub fn topic(self) -> NoticeTopic {
        match self {
            AuctionNotice::Outbid | AuctionNotice::LeadRestored | AuctionNotice::Won => NoticeTopic::Bids,
            AuctionNotice::Soon | AuctionNotice::Started => NoticeTopic::Reminders,
        }
    }

    /// Identifies the notice for one occasion. It is the same on every edge and in every release, so that a page that
    /// reconnects recognizes a repetition.
    #[must_use]
    pub fn id(self, occasion: &str) -> String {
        let kind = match self {
            AuctionNotice::Outbid => "outbid",
            AuctionNotice::LeadRestored => "lead_restored",
            AuctionNotice::Soon => "auction_soon",
            AuctionNotice::Started => "auction_started",
            AuctionNotice::Won => "auction_won",
        };
        short_hash(&format!("\"{kind}\" {occasion}"), 10)
    }
}
