//! Recording: what came in by RTP, put into files as it is, never re-encoded.
//!
//! ```text
//!   Tap --packets--> Assembler --frames--> Segmenter --segments (fragmented MP4)--> Backlog --> Writer: files, manifest
//! ```
//!
//! Between tap and backlog all is values in, values out: no I/O, no clock. The store is a port, `Shelf`.

mod backlog;
pub mod depacketizer;
pub mod h264;
pub mod manifest;
pub mod mp4;
mod recorder;
pub mod segment;
pub(crate) mod tap;
#[cfg(test)]
mod tests;
pub(crate) mod writer;

pub use tap::{Recording, Stamps};
pub use writer::{MANIFEST, Shelf, ShelfError};
