//! Recording: remuxes a stream's RTP packets into fragmented MP4, without re-encoding.
//!
//! ```text
//!   Tap --packets--> Depacketizer --frames--> Segmenter --segments--> Backlog --> Writer --files, manifest--> store
//! ```
//!
//! The depacketizer and the segmenter use no I/O and no clock. The node supplies the store as a `RecordingStore`.

mod backlog;
pub mod depacketizer;
pub mod h264;
pub mod journal;
pub mod manifest;
pub mod mp4;
mod recorder;
pub mod segment;
pub(crate) mod setup;
pub(crate) mod stall;
#[cfg(test)]
pub(crate) mod tests;
pub(crate) mod writer;

pub use setup::{AuctionClock, RecordingOptions};
pub use writer::{MANIFEST, RecordingStore, StoreError};
