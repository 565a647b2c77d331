//! Socket I/O without WebRTC state: UDP, ICE-TCP connections, and batched sending and receiving.

pub(crate) mod path;
pub(crate) mod publisher_paths;
pub(crate) mod receive_batch;
pub(crate) mod send_batch;
pub(crate) mod tcp;
pub(crate) mod tcp_queue;
pub(crate) mod udp;
