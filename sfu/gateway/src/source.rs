//! What the relay needs from an encoder's connection, whatever its protocol.

use crate::flv::{Tag, TrackKind};
use std::io;
use std::time::Duration;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SourceEvent {
    Tag(Tag),
    /// Data of this track was lost. The damaged frame is not delivered.
    Damage(TrackKind),
}

pub(crate) trait TagSource: Send {
    /// Cancel-safe. Yields to the runtime and bounds its rate under a flood. Fails with `UnexpectedEof` at the end.
    fn receive(&mut self) -> impl Future<Output = io::Result<SourceEvent>> + Send;

    /// How long the transport holds back all data: SRT's negotiated latency, or zero.
    fn transport_delay(&self) -> Duration;

    /// Whether another encoder with a key for the same room has just been refused.
    fn has_rival(&self) -> bool {
        false
    }
}
