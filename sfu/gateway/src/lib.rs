//! The gateway: accepts RTMP and SRT encoders, and republishes their streams by WHIP.
//!
//! ```text
//!   rtmp ----------+-- FLV tags --> relay --> tracks (ffmpeg, sandboxed) --> whip --RTP--> an SFU
//!   srt -> mpegts -'                  '--> cluster (key checks, problems) --HTTP--> an edge
//! ```
//!
//! No client, with or without a key, may disturb another seller's stream. `admission` bounds the clients that have not
//! shown a key, and `server` bounds the streams and gives each its own task. The gateway is an ordinary client of the
//! cluster, also when it runs inside a node.
//!
//! Streams share no buffer. The memory ceiling in `docs/operations/video.md` is the sum of these limits and some
//! smaller ones: 44 MiB for a stream, and 75 MiB for a transcoder, which may run two layers.
//!
//! | Buffer | Limit | Beyond it |
//! |---|---|---|
//! | A frame that is being received | 4 MiB | RTMP disconnects; SRT drops the frame |
//! | Received frames that are being processed | 8 MiB | Reads pause |
//! | The current GOP | 10 MiB | A new transcoder waits for a keyframe |
//! | Packets that wait for the SFU | About 11 MiB | The WHIP session restarts |
//! | Packets kept for retransmission | About 4 MiB | The oldest are dropped |
//! | The audio ffmpeg's queues | 5 MiB | The process restarts |
//! | Each video ffmpeg's queues | 37 MiB | The process restarts |

mod admission;
mod cluster;
mod diagnosis;
mod flv;
pub mod fuzzing;
mod metrics;
mod mpegts;
mod rate_limit;
mod refusal_log;
mod relay;
mod rtmp;
mod server;
mod settings;
mod source;
mod srt;
mod tracks;
mod whip;

pub use server::{Gateway, bind_tcp, check_srt, check_tools};
pub use settings::{
    DEFAULT_MAX_STREAMS, DEFAULT_SRT_LATENCY, RtmpsSettings, Settings, SrtSettings, StartError, ToolSettings,
};
pub use srt::run_srt_receiver_if_requested;
