//! The selective forwarding unit (SFU): WHIP ingest, WHEP egress, and cascading between nodes.
//!
//! ```text
//!   seller --WHIP--> publisher --> stream --> workers --> viewers              node A, the origin
//!                                    |
//!                                    '--> trunk (one encrypted UDP flow per node pair)
//!                                           |
//!                                           v
//!                                         relay --> stream --> workers --> viewers     node B, a relay for its region
//! ```
//!
//! A `StreamHub` holds one auction's stream on this node. Each of its tracks has one shared ring buffer, which serves
//! live packets, retransmissions to viewers and to other nodes, and the GOP that a new viewer starts with. An origin
//! and a relay differ only in where the hub's packets come from.
//!
//! | module | role |
//! |---|---|
//! | `media` | the public handle, which starts and connects everything else |
//! | `publisher` | WHIP sessions: ports, ICE restarts, sender reports |
//! | `relay` | leases and trunks between nodes |
//! | `worker` | threads that own viewers and sockets, and the routes between them |
//! | `subscriber` | per-viewer forwarding: downtracks, simulcast layers, RTCP |
//! | `transport` | per-viewer ICE-lite, DTLS and SRTP |
//! | `hls` | Low-Latency HLS, packaged on demand |
//! | `record` | remuxing to fragmented MP4 |
//! | `stream` | tracks and their ring buffers |
//! | `signaling`, `net` | SDP; sockets |
//!
//! The SFU and the auction are coupled only by events: `StreamEvent` goes out and `Media::set_origin` comes in. HTTP
//! and authorization belong to the router, and nothing is decoded or mixed. The packet logic is in the pure `forward`
//! crate; this crate owns the sockets, threads and clocks.

mod config;
mod error;
#[doc(hidden)]
pub mod fuzzing;
pub mod hls;
mod media;
pub mod metrics;
mod net;
mod publisher;
pub mod record;
mod relay;
mod signaling;
mod stream;
mod subscriber;
#[cfg(test)]
mod testing;
mod transport;
mod worker;

pub use config::{Options, Peer};
pub use error::{ControlError, MediaError};
pub use forward::relay::tree::weight as relay_weight;
pub use forward::stream::encoder::EncoderReport;
pub use media::ingest_reports::IngestReports;
pub use media::progress::{IngestProgress, original_stream_id, reported_stream_id};
pub use media::relay_service::{CallerNode, RelayServer, RelayService};
pub use media::{Answer, Media, StreamEvent, StreamStats};
pub use relay::grpc::{RelayControl, TonicControl};
pub use relay::probe::probe_trunk;
pub use stream::capture_time::CaptureInfo;
pub use subscriber::layer_allocator::LayerPreference;
