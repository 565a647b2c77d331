//! Repairs a publisher's streams: sends NACKs, and turns RTX (RFC 4588) and RED (RFC 2198) back into plain packets.
//!
//! The interceptor runs after those for TWCC and receiver reports. The publisher's bandwidth estimator therefore learns
//! of every probe and of the link's real loss, while the hub sees neither padding probes nor redundant copies.

use crate::metrics;
use crate::signaling::publisher_repair::{RedFormat, RepairOffer};
use crate::signaling::sdp::TWCC_URI;
use bytes::Bytes;
use forward::nack::LossTracker;
use forward::publisher::red;
use rtc::interceptor::{
    AttributedPacket, Interceptor, Packet, RTPHeaderExtension, Registry, Slot, StreamInfo, TaggedPacket,
    TwccReceiverBuilder,
};
use rtc::rtcp::transport_feedbacks::transport_layer_nack::{TransportLayerNack, nack_pairs_from_sequence_numbers};
use rtc::rtp;
use rtc::sansio::Protocol;
use rtc::shared::TransportContext;
use rtc::shared::error::Error;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A position after all of the library's interceptors.
const SLOT: Slot = Slot::Custom(14_000);
/// More streams than a publisher can have tracks.
const STREAMS_MAX: usize = 32;

/// What repair needs from the publisher's session.
pub(crate) trait RepairContext: Send + Sync {
    /// The round trip to the publisher.
    fn round_trip(&self) -> Duration;
    /// Called when a stream has lost packets for good.
    fn on_unrepairable_loss(&self, ssrc: u32);
}

/// The interceptors for repair and for TWCC feedback.
pub(crate) fn interceptors(offer: RepairOffer, context: Arc<dyn RepairContext>, now: Instant) -> Registry {
    let mut twcc = TwccReceiverBuilder::new().build();
    // The library learns the extension's id from the first media stream, but a browser probes before it sends media.
    let extension = offer.twcc_id.map(|id| RTPHeaderExtension {
        uri: TWCC_URI.into(),
        id: id.into(),
    });
    twcc.bind_remote_stream(&StreamInfo {
        rtp_header_extensions: extension.into_iter().collect(),
        ..StreamInfo::default()
    });
    let repair = RepairInterceptor {
        offer,
        context,
        start: now,
        rtcp_ssrc: rand::random(),
        streams: Vec::new(),
        incoming: VecDeque::new(),
        outgoing: VecDeque::new(),
    };
    Registry::new().with(Slot::TwccReceiver, twcc).with(SLOT, repair)
}

/// An audio or video stream, or one simulcast layer.
#[derive(Default)]
struct RepairedStream {
    ssrc: u32,
    rtx_ssrc: Option<u32>,
    /// From the header extensions, which a sender omits after its first packets.
    mid: Option<Bytes>,
    rid: Option<Bytes>,
    is_video: bool,
    accepts_nacks: bool,
    loss: LossTracker,
}

struct RepairInterceptor {
    offer: RepairOffer,
    context: Arc<dyn RepairContext>,
    start: Instant,
    rtcp_ssrc: u32,
    streams: Vec<RepairedStream>,
    incoming: VecDeque<TaggedPacket>,
    outgoing: VecDeque<TaggedPacket>,
}

fn tagged(packet: Packet, now: Instant) -> TaggedPacket {
    TaggedPacket {
        now,
        transport: TransportContext::default(),
        message: AttributedPacket::new(packet),
    }
}

fn extension(header: &rtp::Header, id: Option<u8>) -> Option<Bytes> {
    header.get_extension(id?)
}

impl RepairInterceptor {
    fn elapsed_ms(&self, now: Instant) -> u64 {
        now.saturating_duration_since(self.start).as_millis() as u64
    }

    fn on_rtp(&mut self, packet: rtp::Packet, now: Instant) {
        let payload_type = packet.header.payload_type;
        if let Some(original_type) = self.offer.rtx_types.get(&payload_type).copied() {
            if let Some(original) = self.unwrap_rtx(packet, original_type) {
                self.deliver(original, true, now);
            }
        } else if let Some(format) = self.offer.red.filter(|format| format.red == payload_type) {
            self.unwrap_red(packet, format, now);
        } else {
            self.deliver(packet, false, now);
        }
    }

    /// Passes a packet on, unless it is a copy of one that has arrived.
    fn deliver(&mut self, packet: rtp::Packet, is_copy: bool, now: Instant) {
        let now_ms = self.elapsed_ms(now);
        let header = &packet.header;
        let Some(stream) = self.streams.iter_mut().find(|stream| stream.ssrc == header.ssrc) else {
            return;
        };
        if stream.mid.is_none() {
            stream.mid = extension(header, self.offer.mid_id);
            stream.rid = extension(header, self.offer.rid_id);
        }
        let is_new = stream.loss.on_rtp_packet(header.sequence_number, now_ms);
        if stream.loss.take_keyframe_need() {
            self.context.on_unrepairable_loss(stream.ssrc);
        }
        if is_new || !is_copy {
            self.incoming.push_back(tagged(Packet::Rtp(packet), now));
        }
    }

    /// The SSRC that an RTX packet repairs: as declared in the offer, or else by its MID and repaired RID (RFC 8852).
    fn repaired_ssrc(&mut self, header: &rtp::Header) -> Option<u32> {
        if let Some(declared) = self.offer.rtx_ssrcs.get(&header.ssrc) {
            return Some(*declared);
        }
        if let Some(known) = self.streams.iter().find(|stream| stream.rtx_ssrc == Some(header.ssrc)) {
            return Some(known.ssrc);
        }
        let mid = extension(header, self.offer.mid_id);
        let rid = extension(header, self.offer.repaired_rid_id);
        let mut streams = self.streams.iter_mut();
        let stream =
            streams.rfind(|stream| stream.is_video && stream.rid == rid && (mid.is_none() || stream.mid == mid))?;
        stream.rtx_ssrc = Some(header.ssrc);
        Some(stream.ssrc)
    }

    /// The original of an RTX packet. `None` for a padding probe or an unknown stream.
    fn unwrap_rtx(&mut self, mut packet: rtp::Packet, original_type: u8) -> Option<rtp::Packet> {
        packet.header.ssrc = self.repaired_ssrc(&packet.header)?;
        packet.header.sequence_number = u16::from_be_bytes(*packet.payload.first_chunk::<2>()?);
        packet.header.payload_type = original_type;
        packet.header.padding = false;
        packet.payload = packet.payload.slice(2..);
        Some(packet)
    }

    fn unwrap_red(&mut self, packet: rtp::Packet, format: RedFormat, now: Instant) {
        let rtp::Packet { mut header, payload } = packet;
        header.payload_type = format.opus;
        if payload.is_empty() {
            // Padding takes a sequence number, which viewers would otherwise count as lost.
            self.deliver(rtp::Packet { header, payload }, false, now);
            return;
        }
        let Some(blocks) = red::blocks(&payload) else {
            metrics::dropped("malformed");
            return;
        };
        for block in blocks.filter(|block| block.payload_type == format.opus && !block.data.is_empty()) {
            let payload = payload.slice(block.data);
            if block.distance == 0 {
                self.deliver(rtp::Packet { header, payload }, false, now);
                return;
            }
            // The marker and the extensions, such as the capture time, describe only the primary block.
            let header = rtp::Header {
                version: 2,
                payload_type: format.opus,
                sequence_number: header.sequence_number.wrapping_sub(block.distance),
                timestamp: header.timestamp.wrapping_sub(block.timestamp_offset),
                ssrc: header.ssrc,
                ..rtp::Header::default()
            };
            self.deliver(rtp::Packet { header, payload }, true, now);
        }
    }
}

impl Protocol<TaggedPacket, TaggedPacket, ()> for RepairInterceptor {
    type Rout = TaggedPacket;
    type Wout = TaggedPacket;
    type Eout = ();
    type Error = Error;
    type Time = Instant;

    fn handle_read(&mut self, message: TaggedPacket) -> Result<(), Error> {
        match message.message.packet {
            Packet::Rtp(packet) => self.on_rtp(packet, message.now),
            _ => self.incoming.push_back(message),
        }
        Ok(())
    }

    fn poll_read(&mut self) -> Option<TaggedPacket> {
        self.incoming.pop_front()
    }

    fn handle_write(&mut self, message: TaggedPacket) -> Result<(), Error> {
        self.outgoing.push_back(message);
        Ok(())
    }

    fn poll_write(&mut self) -> Option<TaggedPacket> {
        self.outgoing.pop_front()
    }

    fn handle_timeout(&mut self, now: Instant) -> Result<(), Error> {
        let now_ms = self.elapsed_ms(now);
        let rtt_ms = self.context.round_trip().as_millis() as u64;
        let layers = self.streams.iter().filter(|stream| stream.is_video);
        let advanced_at_ms = layers.map(|stream| stream.loss.newest_at_ms()).max().unwrap_or(0);
        for stream in &mut self.streams {
            let mut due = Vec::new();
            stream.loss.due(now_ms, rtt_ms, &mut due);
            // Repairs of a stopped layer would take a narrow uplink from the layers that remain.
            let has_stopped = stream.is_video && stream.loss.has_stopped(advanced_at_ms);
            if stream.accepts_nacks && !has_stopped && !due.is_empty() {
                let due: Vec<u16> = due.into_iter().map(|sequence| sequence as u16).collect();
                let nack = TransportLayerNack {
                    sender_ssrc: self.rtcp_ssrc,
                    media_ssrc: stream.ssrc,
                    nacks: nack_pairs_from_sequence_numbers(&due),
                };
                self.outgoing.push_back(tagged(Packet::Rtcp(vec![Box::new(nack)]), now));
            }
        }
        Ok(())
    }

    fn poll_timeout(&mut self) -> Option<Instant> {
        let deadline_ms = self.streams.iter().filter_map(|stream| stream.loss.deadline()).min()?;
        Some(self.start + Duration::from_millis(deadline_ms))
    }
}

impl Interceptor for RepairInterceptor {
    fn bind_remote_stream(&mut self, info: &StreamInfo) {
        if self.streams.len() >= STREAMS_MAX || self.streams.iter().any(|stream| stream.ssrc == info.ssrc) {
            return;
        }
        let mut feedback = info.rtcp_feedback.iter();
        self.streams.push(RepairedStream {
            ssrc: info.ssrc,
            is_video: info.mime_type.starts_with("video/"),
            accepts_nacks: feedback.any(|kind| kind.typ == "nack" && kind.parameter.is_empty()),
            ..RepairedStream::default()
        });
    }

    fn unbind_remote_stream(&mut self, info: &StreamInfo) {
        self.streams.retain(|stream| stream.ssrc != info.ssrc);
    }

    fn bind_local_stream(&mut self, _info: &StreamInfo) {}

    fn unbind_local_stream(&mut self, _info: &StreamInfo) {}
}

#[cfg(test)]
mod tests;
