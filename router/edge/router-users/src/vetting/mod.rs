//! The edge's part in deciding who may bid. The shard enforces it (`auction::Vetting`), see `docs/api/auctions.md`.
//!
//! - `levels` turns a seller's choice and the operator's policy into a lot's terms.
//! - `standing` summarizes a bidder's wallet and history for their access token.
//! - `seller_lists` caches each seller's barred users, banned words and moderators.

pub mod gate;
pub mod levels;
pub mod seller_lists;
pub mod standing;
