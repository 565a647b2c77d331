//! JSON types of the HTTP and WebSocket APIs (`docs/api/`), shared by the server (`router`) and the Rust client.
//!
//! Amounts are in minor currency units. "Shard time" is milliseconds on the replicated clock of the auction's shard.
//! Hashes are hex strings.

mod account;
pub mod admin;
mod auction;
pub mod bank;
mod event;
mod moderation;
mod order;
mod show;
pub mod webhook;

pub use account::{Session, User};
pub use auction::{Auction, BidderLevel, Reserve, Rush, SoftClose, StreamLocation};
pub use event::{Event, Verdict};
pub use moderation::{ModerationAction, ModerationList, ModerationListChange, MutedUser, SellerModeration};
pub use order::Order;
pub use show::{Lot, LotStatus, Show, ShowCard, ShowPhase};

/// The `User-Agent` of outgoing requests. Web application firewalls commonly refuse a request without one.
pub const USER_AGENT: &str = concat!("Rushroom/", env!("CARGO_PKG_VERSION"));
