//! Drives the repair interceptors with constructed packets and a simulated clock.

use super::*;
use parking_lot::Mutex;
use rtc::interceptor::RTCPFeedback;
use rtc::rtcp::transport_feedbacks::transport_layer_cc::TransportLayerCc;

const MID: u8 = 1;
const RID: u8 = 2;
const REPAIRED_RID: u8 = 3;
const TWCC: u8 = 4;

#[derive(Default)]
struct Session {
    damaged_ssrcs: Mutex<Vec<u32>>,
}

impl RepairContext for Session {
    fn round_trip(&self) -> Duration {
        Duration::from_millis(250)
    }

    fn on_unrepairable_loss(&self, ssrc: u32) {
        self.damaged_ssrcs.lock().push(ssrc);
    }
}

struct Uplink {
    chain: Box<dyn Interceptor>,
    session: Arc<Session>,
    now: Instant,
}

impl Uplink {
    fn new(mime_type: &str, ssrcs: &[u32]) -> Uplink {
        let offer = RepairOffer {
            rtx_types: [(97, 96)].into(),
            red: Some(RedFormat { red: 63, opus: 111 }),
            mid_id: Some(MID),
            rid_id: Some(RID),
            repaired_rid_id: Some(REPAIRED_RID),
            twcc_id: Some(TWCC),
            ..RepairOffer::parse("", &[])
        };
        let session = Arc::new(Session::default());
        let now = Instant::now();
        let mut chain: Box<dyn Interceptor> = Box::new(interceptors(offer, session.clone(), now).build());
        for ssrc in ssrcs {
            chain.bind_remote_stream(&StreamInfo {
                ssrc: *ssrc,
                mime_type: mime_type.into(),
                rtcp_feedback: vec![RTCPFeedback {
                    typ: "nack".into(),
                    parameter: String::new(),
                }],
                ..StreamInfo::default()
            });
        }
        Uplink { chain, session, now }
    }

    /// The packets that come out, as "SSRC, payload type, sequence number, timestamp, payload".
    fn receive(&mut self, packet: rtp::Packet) -> Vec<String> {
        self.chain.handle_read(tagged(Packet::Rtp(packet), self.now)).unwrap();
        let describe = |message: TaggedPacket| {
            let Packet::Rtp(rtp::Packet { header, payload }) = message.message.packet else {
                panic!("not RTP")
            };
            let text = String::from_utf8_lossy(&payload);
            format!(
                "{} {} {} {} {text}",
                header.ssrc, header.payload_type, header.sequence_number, header.timestamp
            )
        };
        std::iter::from_fn(|| self.chain.poll_read()).map(describe).collect()
    }

    /// Advances to the next timeout, and returns the RTCP packet that it produces.
    fn next_feedback<T: Clone + 'static>(&mut self) -> T {
        self.now = self.chain.poll_timeout().unwrap();
        self.chain.handle_timeout(self.now).unwrap();
        let Packet::Rtcp(packets) = self.chain.poll_write().unwrap().message.packet else {
            panic!("not RTCP")
        };
        packets[0].as_any().downcast_ref::<T>().unwrap().clone()
    }
}

fn packet(ssrc: u32, payload_type: u8, sequence_number: u16, payload: &[u8], extensions: &[(u8, &str)]) -> rtp::Packet {
    let mut header = rtp::Header {
        version: 2,
        ssrc,
        payload_type,
        sequence_number,
        timestamp: 9_600,
        ..rtp::Header::default()
    };
    for (id, value) in extensions {
        header
            .set_extension(*id, Bytes::copy_from_slice(value.as_bytes()))
            .unwrap();
    }
    let payload = Bytes::copy_from_slice(payload);
    rtp::Packet { header, payload }
}

#[test]
fn rtx_repairs_the_layer_that_its_first_packet_named() {
    let mut uplink = Uplink::new("video/VP8", &[1, 2]);
    uplink.receive(packet(1, 96, 7, b"a", &[(MID, "0"), (RID, "q")]));
    uplink.receive(packet(2, 96, 7, b"a", &[(MID, "0"), (RID, "f")]));
    uplink.receive(packet(1, 96, 9, b"c", &[]));
    let start = uplink.now;
    for expected_ms in [5, 25, 290] {
        let nack: TransportLayerNack = uplink.next_feedback();
        assert_eq!((nack.media_ssrc, nack.nacks[0].packet_id), (1, 8));
        assert_eq!(uplink.now - start, Duration::from_millis(expected_ms));
    }
    let repair = || packet(11, 97, 500, b"\0\x08b", &[]);
    assert!(uplink.receive(repair()).is_empty(), "the layer is unknown");
    let probe = packet(11, 97, 501, b"", &[(MID, "0"), (REPAIRED_RID, "q")]);
    assert!(uplink.receive(probe).is_empty());
    assert_eq!(uplink.receive(repair()), ["1 96 8 9600 b"]);
    assert!(uplink.receive(repair()).is_empty(), "a duplicate");
    assert_eq!(uplink.chain.poll_timeout(), None);
}

#[test]
fn probes_before_any_media_are_acknowledged() {
    let mut uplink = Uplink::new("video/VP8", &[]);
    for (sequence, number) in [(1, "\0\x05"), (2, "\0\x06")] {
        assert!(
            uplink
                .receive(packet(11, 97, sequence, b"", &[(TWCC, number)]))
                .is_empty()
        );
    }
    let feedback: TransportLayerCc = uplink.next_feedback();
    assert_eq!((feedback.base_sequence_number, feedback.recv_deltas.len()), (5, 2));
}

#[test]
fn red_becomes_opus_and_fills_only_gaps() {
    let mut uplink = Uplink::new("audio/red", &[1]);
    let mut receive = |sequence: u16, payload: &[u8]| uplink.receive(packet(1, 63, sequence, payload, &[]));
    assert_eq!(receive(65_533, b"\x6fa"), ["1 111 65533 9600 a"]);
    assert_eq!(receive(65_534, b"\xef\x0f\0\x01\x6fab"), ["1 111 65534 9600 b"]);
    assert_eq!(
        receive(0, b"\xef\x0f\0\x01\x6fcd"),
        ["1 111 65535 8640 c", "1 111 0 9600 d"]
    );
    assert!(receive(1, b"\xef\x0f\0\x09\x6fde").is_empty(), "truncated");
    assert!(receive(2, b"\0f").is_empty(), "not Opus");
}

#[test]
fn an_outage_is_reported_with_the_first_packet_after_it() {
    let mut uplink = Uplink::new("video/VP8", &[1]);
    uplink.receive(packet(1, 96, 1, b"a", &[]));
    uplink.now += Duration::from_secs(5);
    uplink.receive(packet(1, 96, 200, b"b", &[]));
    assert_eq!(*uplink.session.damaged_ssrcs.lock(), [1]);
}

#[test]
fn a_stopped_layer_gets_no_nacks_until_it_resumes() {
    let mut uplink = Uplink::new("video/VP8", &[1, 2]);
    uplink.receive(packet(2, 96, 7, b"a", &[]));
    uplink.receive(packet(2, 96, 9, b"c", &[]));
    uplink.now += Duration::from_millis(500);
    uplink.receive(packet(1, 96, 7, b"a", &[]));
    uplink.chain.handle_timeout(uplink.now).unwrap();
    assert!(uplink.chain.poll_write().is_none());
    uplink.receive(packet(2, 96, 10, b"d", &[]));
    let nack: TransportLayerNack = uplink.next_feedback();
    assert_eq!((nack.media_ssrc, nack.nacks[0].packet_id), (2, 8));
}
