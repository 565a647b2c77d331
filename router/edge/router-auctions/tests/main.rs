//! Drafts, bidders and the moderation of chat.

#![allow(clippy::unwrap_used, clippy::expect_used)]

mod bidders;
mod drafts;
mod markets;
mod moderation;
mod seller_moderation;
