//! The SFU's packet path as sans-I/O state machines: everything that happens to an RTP packet between publisher and
//! subscriber.
//!
//! Each type takes an input and the current time from its caller, updates only itself, and returns the action to take.
//! Times are in milliseconds unless stated otherwise. The threads and sockets are in `sfu`, which holds no forwarding
//! policy, so every rule can be unit-tested here.
//!
//! ```text
//!   RTP packet --> rtp (parse) --> codec (keyframe?) --> packet_cache --+--> rtp_munger, codec_munger --> subscriber
//!                                                          |    |       '--> pacer, trunk --> child node --> nack, fec
//!                                  retransmit (on a NACK) -'    '- gop (on a join)
//!
//!   subscriber's PLI  --> keyframe (coalesce) --> publisher
//!   subscriber's TWCC --> twcc (parse) --> controller (estimate, send budget, probes, layer or pause)
//! ```
//!
//! The crate uses no floating point and no encryption, and it rewrites packets into the caller's buffer without
//! allocating.

#![no_std]

extern crate alloc;
#[cfg(test)]
extern crate std;

pub mod capture;
pub mod codec;
pub mod congestion;
pub mod nack;
pub mod publisher;
pub mod relay;
pub mod rtp;
pub mod sequence;
pub mod stream;
pub mod subscriber;

pub use codec::Codec;
