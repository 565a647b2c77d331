//! Recordings of sellers' streams: where this node puts and reads them.
//!
//! ```text
//!   sfu --RecordingStore::put--> Store: a folder or a bucket --of, file--> edge
//!                         ^-- sweep: ends what a crash left open, deletes what is old
//!
//!   PLACE/AUCTION/STREAM/manifest.json  init-0.mp4  000001.m4s …
//! ```
//!
//! Recordings are a side service: a disk that gets full is left to the log of bids (`media.record_free_bytes`), and a store that
//! is away costs pictures, never a bid.

mod store;
mod sweep;
#[cfg(test)]
mod tests;

pub(crate) use store::Store;
pub(crate) use sweep::keep_tidy;
