//! The HTTP side of media: WHIP, WHEP, HLS, recordings, and item images and videos.

#![allow(missing_docs, reason = "items are public only for the other crates of the edge")]

pub mod hls;
pub mod item_media;
pub mod recordings;
mod routes;
pub mod video;

pub use routes::MediaRoutes;
