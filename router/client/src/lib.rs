//! The Rust client library of Rushroom: the HTTP API, a reconnecting WebSocket for live auctions, WHIP and WHEP clients
//! (feature `media`), and bots built on them.
//!
//! ```text
//!   Bidder, Chatter, Watcher          seeded bots
//!        |            |
//!        v            v
//!      Api          Socket ---- Countdown (EdgeClock estimates the server's time from pings)
//!   (typed errors,  (retries bids with the same id, fails over to
//!    retries)        another node, resumes by epoch and offset)
//! ```
//!
//! An unknown outcome is not a rejection. A bid whose response was lost is retried with the same idempotency key, on
//! any node, until a verdict arrives or the timeout expires. The error is then `Unknown`, never `Refused`.
//!
//! The client does not implement the auction rules. Only the server validates bids, so the two cannot disagree.

pub mod api;
pub mod bidders;
pub mod bots;
pub mod clock;
#[cfg(feature = "media")]
pub mod media;
mod retry_after;
pub mod rng;
pub mod socket;
pub mod tls;
pub mod wire;

pub use self::api::{
    Api, ApiError, ApiOptions, ChatSettings, ModerationAction, MyAuction, Order, OrderAction, OrderDetails, OrderParty,
    Role, Search, SearchResult, Session, ShippingAddress,
};
pub use self::api::{Lot, LotStatus, NewShow, Show, ShowPhase};
pub use clock::{Countdown, EdgeClock};
pub use rng::SeededRng;
pub use socket::{BidError, Position, Socket, SocketEvent, SocketEvents, SocketOptions};
