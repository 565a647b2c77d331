//! Parses a viewer's RTCP feedback and writes sender reports (RFC 3550, RFC 4585, RFC 5104).
//!
//! `forward::congestion::twcc` parses the body of TWCC feedback. Parsing stops at the first malformed part of a compound
//! packet, and keeps the parts before it.

use forward::congestion::twcc::TwccFeedback;

/// One RTCP message from a viewer.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum RtcpMessage {
    /// Generic NACK.
    Nack { ssrc: u32, numbers: Vec<u16> },
    /// PLI or FIR.
    Keyframe { ssrc: u32 },
    /// A reception report block. `lsr` and `dlsr` are the last sender report's time and the delay since, in 1/65536 s.
    ReceptionReport { ssrc: u32, lsr: u32, dlsr: u32 },
    /// Transport-wide congestion control feedback.
    Twcc(TwccFeedback),
    /// The viewer is leaving.
    Bye,
}

fn u32_at(bytes: &[u8], at: usize) -> Option<u32> {
    bytes
        .get(at..at + 4)
        .and_then(|b| b.try_into().ok())
        .map(u32::from_be_bytes)
}

fn nack(body: &[u8]) -> Option<RtcpMessage> {
    let ssrc = u32_at(body, 8)?;
    let mut numbers = Vec::new();
    for item in body.get(12..)?.chunks_exact(4) {
        let first = u16::from_be_bytes([item[0], item[1]]);
        let mask = u16::from_be_bytes([item[2], item[3]]);
        numbers.push(first);
        numbers.extend(
            (0..16)
                .filter(|bit| mask & (1 << bit) != 0)
                .map(|bit| first.wrapping_add(bit + 1)),
        );
    }
    Some(RtcpMessage::Nack { ssrc, numbers })
}

/// Parses the reception report blocks that start at offset `at`.
fn reception_reports(body: &[u8], at: usize, messages: &mut Vec<RtcpMessage>) {
    let blocks = body.get(at..).unwrap_or(&[]).chunks_exact(24);
    for block in blocks.take(usize::from(body[0] & 0x1f)) {
        if let (Some(ssrc), Some(lsr), Some(dlsr)) = (u32_at(block, 0), u32_at(block, 16), u32_at(block, 20)) {
            messages.push(RtcpMessage::ReceptionReport { ssrc, lsr, dlsr });
        }
    }
}

/// Parses a compound packet.
pub(crate) fn read(mut bytes: &[u8]) -> Vec<RtcpMessage> {
    let mut messages = Vec::new();
    while bytes.len() >= 8 && bytes[0] >> 6 == 2 {
        let length = (usize::from(u16::from_be_bytes([bytes[2], bytes[3]])) + 1) * 4;
        let Some(body) = bytes.get(..length) else { break };
        match body[1] {
            200 => reception_reports(body, 28, &mut messages),
            201 => reception_reports(body, 8, &mut messages),
            _ => {}
        }
        let message = match (body[1], body[0] & 0x1f) {
            (205, 1) => nack(body),
            (205, 15) => body.get(12..).and_then(TwccFeedback::parse).map(RtcpMessage::Twcc),
            (206, 1) => u32_at(body, 8).map(|ssrc| RtcpMessage::Keyframe { ssrc }),
            // A FIR names its target SSRC in the first FCI entry.
            (206, 4) => u32_at(body, 12).map(|ssrc| RtcpMessage::Keyframe { ssrc }),
            (203, _) => Some(RtcpMessage::Bye),
            _ => None,
        };
        messages.extend(message);
        bytes = &bytes[length..];
    }
    messages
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
    #![allow(clippy::unwrap_used)]
    use super::*;
    use bytes::Bytes;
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
        let messages = read(&bytes);
        assert_eq!(
            messages,
            [
                RtcpMessage::Nack {
                    ssrc: 7,
                    numbers: numbers.to_vec()
                },
                RtcpMessage::Keyframe { ssrc: 8 }
            ]
        );
        for end in 0..bytes.len() {
            assert!(read(&bytes[..end]).len() <= 1);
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
        assert_eq!(read(&feedback.marshal().unwrap()), [RtcpMessage::Twcc(expect)]);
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
