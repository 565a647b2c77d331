//! Numbers a publisher's packets for the hub, repairs a lone wrong timestamp, and adds the packets that repeat H.264
//! parameter sets.
//!
//! NACKs and reports to the publisher are generated earlier, from its own sequence numbers. Viewers, relays and the
//! recorder see only the numbers assigned here.

use crate::signaling::sdp::Format;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use bytes::Bytes;
use forward::Codec;
use forward::sequence::SequenceUnwrapper;
use forward::stream::parameter_sets::{ParameterSetInserter, Placement};
use forward::stream::timestamps::TimestampFilter;
use rtc::rtp::{Header, Packet};
use rtc::shared::marshal::Marshal as _;

/// Numbers the packets of one SSRC.
pub(crate) struct Sequencer {
    unwrapper: SequenceUnwrapper,
    timestamps: TimestampFilter,
    /// `None` unless the codec is H.264.
    inserter: Option<ParameterSetInserter>,
}

impl Sequencer {
    pub(crate) fn new(format: &Format) -> Sequencer {
        let inserter = (format.codec == Codec::H264).then(|| {
            let mut inserter = ParameterSetInserter::default();
            sprop_parameter_sets(&format.fmtp).for_each(|unit| inserter.add_out_of_band(&unit));
            inserter
        });
        Sequencer {
            unwrapper: SequenceUnwrapper::default(),
            timestamps: TimestampFilter::new(format.codec.clock_rate()),
            inserter,
        }
    }

    /// The packets to forward for this one, each with its extended sequence number.
    pub(crate) fn on_packet(&mut self, mut packet: Packet, now_ms: u64) -> impl Iterator<Item = (u64, Bytes)> + use<> {
        let sequence = self.unwrapper.extend(packet.header.sequence_number);
        // Padding that probes for bandwidth may repeat an old timestamp.
        if !packet.payload.is_empty() {
            packet.header.timestamp = self.timestamps.repair(sequence, packet.header.timestamp, now_ms);
        }
        let placement = match &mut self.inserter {
            Some(inserter) => inserter.on_packet(sequence, packet.header.timestamp, &packet.payload),
            None => Some(Placement {
                sequence,
                inserted: None,
            }),
        };
        let packets = placement.map(|Placement { sequence, inserted }| {
            let sets = inserted.and_then(|payload| {
                let header = Header {
                    marker: false,
                    padding: false,
                    ..packet.header.clone()
                };
                let payload = payload.into();
                encode(sequence - 1, Packet { header, payload })
            });
            [sets, encode(sequence, packet)]
        });
        packets.unwrap_or_default().into_iter().flatten()
    }
}

fn encode(sequence: u64, mut packet: Packet) -> Option<(u64, Bytes)> {
    packet.header.sequence_number = sequence as u16;
    Some((sequence, packet.marshal().ok()?.freeze()))
}

/// The NAL units of an `a=fmtp` value's `sprop-parameter-sets` (RFC 6184, section 8.1). Malformed ones are skipped.
fn sprop_parameter_sets(fmtp: &str) -> impl Iterator<Item = Vec<u8>> {
    let parameters = fmtp.split(';').filter_map(|parameter| parameter.split_once('='));
    parameters
        .filter(|(name, _)| name.trim().eq_ignore_ascii_case("sprop-parameter-sets"))
        .flat_map(|(_, units)| units.split(','))
        .filter_map(|unit| STANDARD_NO_PAD.decode(unit.trim().trim_end_matches('=')).ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameter_sets_are_read_from_the_fmtp() {
        let both: &[&[u8]] = &[&[0x67, 0x42, 0xc0, 0x1e], &[0x68, 0xce]];
        for (fmtp, expect) in [
            ("packetization-mode=1;sprop-parameter-sets=Z0LAHg==,aM4=", both),
            ("a=1; Sprop-Parameter-Sets=Z0LAHg, aM4; b=2", both),
            ("sprop-parameter-sets=?,aM4=", &both[1..]),
            ("sprop-level-parameter-sets=Z0LAHg==;sprop-parameter-sets", &[]),
        ] {
            assert_eq!(sprop_parameter_sets(fmtp).collect::<Vec<_>>(), expect, "{fmtp}");
        }
    }
}
