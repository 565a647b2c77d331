//! `ViewerTransport`: a viewer's encrypted connection, implemented by `ice_lite`.
//!
//! The transport is sans-IO. It takes datagrams and the current time, and writes datagrams to a `SendBatch`. The worker
//! owns the timers and the socket. It is therefore independent of UDP or TCP, and another implementation can replace it
//! without changes to the packet path.

pub(crate) mod dtls_budget;
pub(crate) mod ice_lite;
mod index_history;
mod path_validation;
mod srtp;
pub(crate) mod stun;

use crate::net::path::Path;
use crate::net::send_batch::SendBatch;
use forward::Codec;
use forward::rtp::{Header, HeaderRewrite};
use forward::subscriber::codec_munger::PictureIdOffset;
use std::time::Instant;

/// A packet with the rewrites to apply for one viewer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OutgoingPacket<'a> {
    /// The bytes that `header`'s ranges index.
    pub(crate) raw: &'a [u8],
    pub(crate) header: &'a Header,
    pub(crate) stamp: HeaderRewrite,
    /// The SRTP packet index: the outgoing sequence number, extended by its rollover counter.
    pub(crate) index: u64,
    /// For an RTX packet, the original sequence number.
    pub(crate) rtx_sequence: Option<u16>,
    /// Whether to send padding in place of the payload, which must be empty.
    pub(crate) is_padding: bool,
    pub(crate) codec: Codec,
    /// Offsets for the picture ids in the payload.
    pub(crate) picture_ids: PictureIdOffset,
}

/// An ICE agent's username fragment and password.
#[derive(Clone, Default)]
pub(crate) struct IceCredentials {
    pub(crate) ufrag: String,
    pub(crate) password: String,
}

/// Connection state of a transport.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum TransportState {
    /// ICE or DTLS is in progress.
    Handshaking,
    /// SRTP keys are established.
    Open,
    /// Closed by either side, or the handshake failed.
    Closed,
}

/// Whether a viewer's datagram is SRTCP, as opposed to STUN or DTLS (RFC 7983). Viewers send no RTP.
pub(crate) fn is_srtcp(datagram: &[u8]) -> bool {
    matches!(datagram.first(), Some(128..=191))
}

/// One viewer's encrypted connection.
pub(crate) trait ViewerTransport: Send {
    /// Handles a STUN or DTLS datagram. Returns true if it authenticated `from` as a path to this viewer.
    fn receive(&mut self, now: Instant, from: Path, bytes: &[u8], out: &mut SendBatch) -> bool;
    /// The transaction id of the pending path challenge.
    fn challenge(&self) -> Option<[u8; 12]>;
    /// Runs the timers. Call it when `deadline` has passed.
    fn timeout(&mut self, now: Instant, out: &mut SendBatch);
    /// When `timeout` is next due.
    fn deadline(&self) -> Option<Instant>;
    fn state(&self) -> TransportState;
    /// When the last authenticated packet arrived.
    fn last_received(&self) -> Instant;
    /// Decrypts an SRTCP datagram into `compound`. Returns false if it is not authentic or is a replay.
    fn receive_rtcp(&mut self, now: Instant, bytes: &[u8], compound: &mut Vec<u8>) -> bool;
    /// Rewrites, encrypts and queues an RTP packet, and returns whether it succeeded. Must not allocate, except to grow
    /// `out`. Fails if the packet's index was used for different bytes.
    fn send_rtp(&mut self, packet: OutgoingPacket<'_>, out: &mut SendBatch) -> bool;
    /// Encrypts and queues a compound RTCP packet.
    fn send_rtcp(&mut self, packet: &[u8], out: &mut SendBatch);
    /// Switches to the credentials of an ICE restart.
    fn restart(&mut self, local: IceCredentials, remote: IceCredentials);
    /// Sends a DTLS `close_notify` and closes the transport.
    fn close(&mut self, now: Instant, out: &mut SendBatch);
}
