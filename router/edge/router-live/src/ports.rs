//! What bids, rooms and chat need from commerce and from users' accounts. `router-auctions` implements these traits.
//!
//! Calling an `async` method allocates its future, so a method that every bid calls must be synchronous.

use auction::{AuctionId, Currency, Id, Money};
use erased::BoxFuture;
use futures_util::stream::BoxStream;
use router_core::{chat_update::ChatUpdate, http::problem::Problem, ports::ChatMessage};
use site_types::{destination::Destination, error::Error, ids::ShowId};
use std::time::Duration;

/// Where lots ship to.
pub trait LotDestinations: Send + Sync {
    /// Whether a lot ships to a bidder, by what this edge has in memory. It is true while that is unknown.
    fn ships_to(&self, lot: &AuctionId, destination: &Destination) -> bool;
}

/// A new bidder's bid on a lot that limits such bidders.
pub struct LimitedBid {
    pub bidder: Id,
    pub auction: AuctionId,
    pub currency: Currency,
    /// The most that the bid can cost.
    pub amount: Money,
    /// The lot's limit.
    pub limit: Money,
    /// How long the bid may take to reach its shard.
    pub in_flight_ms: u64,
}

/// What new bidders' open bids and unpaid wins could cost them.
pub trait BidReservations: Send + Sync {
    /// Reserves the bid's amount, and returns whether it fits the limit.
    ///
    /// It is not an `async fn`, so that an implementation can return a boxed future without boxing it again.
    fn reserve(&self, bid: LimitedBid) -> BoxFuture<'_, Result<bool, Error>>;
}

/// Users' names and indexes.
#[erased::boxed]
pub trait UserDirectory: Send + Sync {
    /// Adds an auction to a bidder's index in the background.
    fn index_bid(&self, bidder: &Id, auction: &AuctionId);

    /// A user's display name, as a bidder on `lot` if one is given. It is empty if it was erased, and `None` if the user
    /// is unknown.
    async fn name_in_room(&self, user: &Id, lot: Option<&AuctionId>) -> Result<Option<String>, Problem>;

    /// A display name that is seconds old, or the last known one if the read takes longer than `timeout`.
    async fn recent_name(&self, user: &Id, timeout: Duration) -> Result<Option<String>, Problem>;
}

/// The show that a lot belongs to.
#[derive(PartialEq, Eq)]
pub struct LotShow {
    pub id: ShowId,
    pub title: String,
}

/// Which show each lot belongs to.
#[erased::boxed]
pub trait LotShows: Send + Sync {
    /// `None` for a stand-alone auction.
    async fn show_of(&self, lot: &AuctionId) -> Result<Option<LotShow>, Problem>;
}

/// The rules for chat that the site and its sellers set, beyond each room's own.
#[erased::boxed]
pub trait ChatPolicy: Send + Sync {
    /// The site's name, under which only staff and a room's seller may post.
    fn site_name(&self) -> String;

    /// Refuses a sender whom the room's seller has barred, or a word that they have banned.
    async fn check(&self, room: &AuctionId, message: &ChatMessage) -> Result<(), Problem>;
}

/// Publishes an update in a room. Returns whether it was a message that every viewer gets.
pub type PublishChat = Box<dyn Fn(&ChatUpdate) -> bool + Send + Sync>;

/// The chat messages that moderators have removed, and the names of erased accounts.
#[erased::boxed]
pub trait ChatRemovals: Send + Sync {
    /// Whether this edge cannot tell what was removed, and so must serve only live messages.
    fn is_cut_off(&self) -> bool;

    /// Yields whenever this edge may have learned of a removal.
    fn changes(&self) -> BoxStream<'static, ()>;

    /// For a recently erased account, the time up to which a read may have returned its old name.
    fn name_erased_until_ms(&self, user: &Id) -> Option<u64>;

    /// Whether a new message is a retry of a removed one.
    async fn is_removed_retry(&self, room: &AuctionId, message: &ChatMessage) -> bool;

    /// Publishes a room's `messages` without the removed ones, and each later removal. Runs until the stream ends.
    async fn filter(
        &self,
        room: AuctionId,
        seller: Id,
        messages: BoxStream<'static, ChatMessage>,
        publish: PublishChat,
    );
}
