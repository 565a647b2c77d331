//! Parses a viewer's RTCP feedback and writes sender reports (RFC 3550, RFC 4585, RFC 5104).
//!
//! `forward::congestion::twcc` parses the body of TWCC feedback. Parsing stops at the first malformed part of a compound
//! packet, and keeps the parts before it.

/// One RTCP message from a viewer. It borrows from the compound packet.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum RtcpMessage<'a> {
    /// Generic NACK.
    Nack { ssrc: u32, list: NackList<'a> },
    /// PLI or FIR.
    Keyframe { ssrc: u32 },
    /// A reception report block. `fraction_lost` is in 256ths. `lsr` and `dlsr` are the last sender report's time and
    /// the delay since, in 1/65536 s.
    ReceptionReport {
        ssrc: u32,
        fraction_lost: u8,
        lsr: u32,
        dlsr: u32,
    },
    /// The body of transport-wide congestion control feedback.
    Twcc(&'a [u8]),
    /// The viewer is leaving.
    Bye,
}

/// The entries of a generic NACK: each a sequence number and a bitmask of the 16 that follow it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct NackList<'a>(&'a [u8]);

impl NackList<'_> {
    /// The requested sequence numbers.
    pub(crate) fn numbers(self) -> impl Iterator<Item = u16> {
        self.0.as_chunks::<4>().0.iter().flat_map(|entry| {
            let first = u16::from_be_bytes([entry[0], entry[1]]);
            let mask = u16::from_be_bytes([entry[2], entry[3]]);
            let following = (0..16u16).filter(move |bit| mask & (1 << bit) != 0);
            std::iter::once(first).chain(following.map(move |bit| first.wrapping_add(bit + 1)))
        })
    }
}

fn u32_at(bytes: &[u8], at: usize) -> Option<u32> {
    bytes
        .get(at..at + 4)
        .and_then(|b| b.try_into().ok())
        .map(u32::from_be_bytes)
}

/// The reception report blocks of a sender or receiver report.
fn reception_reports(packet: &[u8]) -> impl Iterator<Item = RtcpMessage<'_>> {
    let blocks = match packet[1] {
        200 => packet.get(28..),
        201 => packet.get(8..),
        _ => None,
    };
    let blocks = blocks.unwrap_or(&[]).as_chunks::<24>().0.iter();
    blocks.take(usize::from(packet[0] & 0x1f)).filter_map(|block| {
        Some(RtcpMessage::ReceptionReport {
            ssrc: u32_at(block, 0)?,
            fraction_lost: block[4],
            lsr: u32_at(block, 16)?,
            dlsr: u32_at(block, 20)?,
        })
    })
}

/// The message of a feedback or BYE packet.
fn feedback(packet: &[u8]) -> Option<RtcpMessage<'_>> {
    match (packet[1], packet[0] & 0x1f) {
        (205, 1) => Some(RtcpMessage::Nack {
            ssrc: u32_at(packet, 8)?,
            list: NackList(packet.get(12..)?),
        }),
        (205, 15) => packet.get(12..).map(RtcpMessage::Twcc),
        (206, 1) => u32_at(packet, 8).map(|ssrc| RtcpMessage::Keyframe { ssrc }),
        // A FIR names its target SSRC in the first FCI entry.
        (206, 4) => u32_at(packet, 12).map(|ssrc| RtcpMessage::Keyframe { ssrc }),
        (203, _) => Some(RtcpMessage::Bye),
        _ => None,
    }
}

/// Parses a compound packet.
pub(crate) fn read(mut bytes: &[u8]) -> impl Iterator<Item = RtcpMessage<'_>> {
    let packets = std::iter::from_fn(move || {
        if bytes.len() < 8 || bytes[0] >> 6 != 2 {
            return None;
        }
        let length = (usize::from(u16::from_be_bytes([bytes[2], bytes[3]])) + 1) * 4;
        let (packet, rest) = bytes.split_at_checked(length)?;
        bytes = rest;
        Some(packet)
    });
    packets.flat_map(|packet| reception_reports(packet).chain(feedback(packet)))
}

/// The fields of a sender report.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct SenderInfo {
    pub(crate) ssrc: u32,
    /// 32.32 NTP timestamp.
    pub(crate) ntp: u64,
    /// The downtrack's RTP timestamp at that time.
    pub(crate) timestamp: u32,
    pub(crate) packets: u32,
    pub(crate) octets: u32,
}

/// Encodes a compound packet: a sender report and an SDES CNAME.
pub(crate) fn sender_report(report: SenderInfo) -> Vec<u8> {
    const CNAME: &[u8] = b"rushroom";
    let mut out = vec![0x80, 200, 0, 6];
    out.extend_from_slice(&report.ssrc.to_be_bytes());
    out.extend_from_slice(&report.ntp.to_be_bytes());
    for word in [report.timestamp, report.packets, report.octets] {
        out.extend_from_slice(&word.to_be_bytes());
    }
    out.extend_from_slice(&[0x81, 202, 0, 4]);
    out.extend_from_slice(&report.ssrc.to_be_bytes());
    out.extend_from_slice(&[1, CNAME.len() as u8]);
    out.extend_from_slice(CNAME);
    // A zero ends the item list, padded to 32 bits.
    out.extend_from_slice(&[0, 0]);
    out
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use forward::congestion::twcc::TwccFeedback;
    use rtc::rtcp::packet::unmarshal;
    use rtc::rtcp::payload_feedbacks::picture_loss_indication::PictureLossIndication;
    use rtc::rtcp::sender_report::SenderReport;
    use rtc::rtcp::transport_feedbacks::transport_layer_cc::{
        PacketStatusChunk, RecvDelta, StatusChunkTypeTcc, StatusVectorChunk, SymbolSizeTypeTcc, SymbolTypeTcc,
        TransportLayerCc,
    };
    use rtc::rtcp::transport_feedbacks::transport_layer_nack::{TransportLayerNack, nack_pairs_from_sequence_numbers};
    use rtc::shared::marshal::Marshal;

    #[test]
    fn parses_nack_and_pli_from_the_rtc_crate() {
        let numbers = [5u16, 6, 21, 40, 65_535];
        let nacks = nack_pairs_from_sequence_numbers(&numbers);
        let nack = TransportLayerNack {
            sender_ssrc: 1,
            media_ssrc: 7,
            nacks,
        };
        let pli = PictureLossIndication {
            sender_ssrc: 1,
            media_ssrc: 8,
        };
        let mut bytes = nack.marshal().unwrap().to_vec();
        bytes.extend_from_slice(&pli.marshal().unwrap());
        let messages: Vec<_> = read(&bytes).collect();
        let [RtcpMessage::Nack { ssrc: 7, list }, RtcpMessage::Keyframe { ssrc: 8 }] = messages[..] else {
            panic!("{messages:?}")
        };
        assert_eq!(list.numbers().collect::<Vec<_>>(), numbers);
        for end in 0..bytes.len() {
            assert!(read(&bytes[..end]).count() <= 1);
        }
    }

    #[test]
    fn parses_twcc_from_the_rtc_crate() {
        // Three packets from 65,535. The first and the last arrived 1 ms and 2.5 ms after the reference time of 64 ms.
        let chunk = PacketStatusChunk::StatusVectorChunk(StatusVectorChunk {
            type_tcc: StatusChunkTypeTcc::StatusVectorChunk,
            symbol_size: SymbolSizeTypeTcc::OneBit,
            symbol_list: vec![
                SymbolTypeTcc::PacketReceivedSmallDelta,
                SymbolTypeTcc::PacketNotReceived,
                SymbolTypeTcc::PacketReceivedSmallDelta,
            ],
        });
        let delta = |delta| RecvDelta {
            type_tcc_packet: SymbolTypeTcc::PacketReceivedSmallDelta,
            delta,
        };
        let feedback = TransportLayerCc {
            sender_ssrc: 1,
            media_ssrc: 7,
            base_sequence_number: 65_535,
            packet_status_count: 3,
            reference_time: 1,
            fb_pkt_count: 0,
            packet_chunks: vec![chunk],
            recv_deltas: vec![delta(1_000), delta(1_500)],
        };
        let arrivals = vec![Some(65_000), None, Some(66_500)];
        let expect = TwccFeedback {
            first: 65_535,
            arrivals,
        };
        let bytes = feedback.marshal().unwrap();
        let messages: Vec<_> = read(&bytes).collect();
        let [RtcpMessage::Twcc(body)] = messages[..] else {
            panic!("{messages:?}")
        };
        let mut parsed = TwccFeedback::default();
        assert!(parsed.parse(body));
        assert_eq!(parsed, expect);
    }

    #[test]
    fn rtc_crate_parses_the_sender_report() {
        let report = SenderInfo {
            ssrc: 9,
            ntp: 1 << 40,
            timestamp: 3,
            packets: 4,
            octets: 5,
        };
        let packets = unmarshal(&mut Bytes::from(sender_report(report))).unwrap();
        let read = packets[0].as_any().downcast_ref::<SenderReport>().unwrap();
        let got = (
            read.ssrc,
            read.ntp_time,
            read.rtp_time,
            read.packet_count,
            read.octet_count,
        );
        assert_eq!((got, packets.len()), ((9, 1 << 40, 3, 4, 5), 2));
    }
}
