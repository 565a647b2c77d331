//! Bids and rooms.

#![allow(clippy::unwrap_used, clippy::expect_used)]

mod bid_cost;
mod capacity;
mod overload;
mod rooms;
mod routing;
