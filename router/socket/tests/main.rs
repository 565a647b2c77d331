//! WebSocket frames and watches.

#![allow(clippy::unwrap_used, clippy::expect_used)]

mod frame_schemas;
mod live_updates;
