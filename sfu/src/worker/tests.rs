//! Tests of one send worker with a real socket, driven on the test's thread.

use super::*;
use crate::net::tcp::TcpConnections;
use crate::stream::{LiveStream, Track};
use crate::testing::fixtures::{audio_packet, audio_track, hub, packet_of, srtp_peer, viewer};
use crate::transport::ice_lite::DtlsIdentity;
use crate::transport::stun;
use allocation_counter::measure;
use std::net::{Ipv4Addr, UdpSocket};

/// A receiver report, then TWCC feedback for three packets.
const FEEDBACK: [&[u8]; 4] = [
    &[0x81, 201, 0, 7, 0, 0, 0, 1, 0, 0, 0, 5],
    &[0; 20],
    &[0x8f, 205, 0, 6, 0, 0, 0, 1, 0, 0, 0, 5],
    &[0, 7, 0, 3, 0, 0, 1, 9, 0x20, 3, 4, 0, 1, 0, 0, 0],
];
const BYE: [u8; 8] = [0x81, 203, 0, 1, 0, 0, 0, 1];

/// A worker with one connected viewer, whose socket is `peer`.
struct Setup {
    worker: Worker,
    number: u64,
    peer: UdpSocket,
    hub: Arc<StreamHub>,
    live: Arc<LiveStream>,
    video: Arc<Track>,
    _handshaker: Inbox,
}

fn setup(options: Options) -> Setup {
    let [ours, peer] = [(); 2].map(|()| UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap());
    ours.set_nonblocking(true).unwrap();
    peer.connect(ours.local_addr().unwrap()).unwrap();
    let [(first, own), (second, handshaker)] = [(); 2].map(|()| inbox::inbox(16).unwrap());
    let tcp = Arc::new(TcpConnections::new(&options));
    let mux = Arc::new(ViewerMux::new(vec![first, second], 1, 9, tcp));
    let (hub, live, video, _) = hub();
    let (number, address) = (
        mux.admit("session", "ours", "peer").unwrap(),
        peer.local_addr().unwrap(),
    );
    let identity = Arc::new(DtlsIdentity::generate().unwrap());
    mux.add_path(number, address.into());
    mux.transfer(Box::new(viewer(number, &hub, &identity, address)), Some(0));
    let (egress, batch) = (Arc::new(Egress::new(ours).unwrap()), ReceiveBatch::new().ok());
    let mut worker = Worker::new(
        0,
        own,
        egress,
        batch,
        mux,
        Arc::new(options),
        MediaClock(Instant::now()),
    );
    assert!(worker.turn());
    Setup {
        worker,
        number,
        peer,
        hub,
        live,
        video,
        _handshaker: handshaker,
    }
}

impl Setup {
    /// Sends a datagram to the worker and lets it read. Returns its allocations, and whether it used its queue.
    fn send(&mut self, datagram: &[u8]) -> (u64, bool) {
        self.peer.send(datagram).unwrap();
        let counted = measure(|| {
            while !self.worker.wait() {}
            self.worker.receive();
        });
        let queued = self.worker.inbox.try_recv();
        let was_queued = queued.is_some_and(|input| self.worker.handle(input));
        assert!(self.worker.inbox.try_recv().is_none());
        (counted.count_total, was_queued)
    }
}

#[test]
fn rtcp_of_own_viewers_needs_no_queue_and_no_allocation() {
    let (mut setup, mut srtcp) = (setup(Options::default()), srtp_peer());
    let (_, was_queued) = setup.send(&srtcp.encrypt_rtcp(&FEEDBACK.concat()).unwrap());
    assert!(was_queued, "the first datagram fills the route cache");
    for _ in 0..100 {
        let before = setup.worker.viewers[&setup.number].transport.last_received();
        assert_eq!(setup.send(&srtcp.encrypt_rtcp(&FEEDBACK.concat()).unwrap()), (0, false));
        assert!(setup.worker.viewers[&setup.number].transport.last_received() > before);
    }
    setup.send(&srtcp.encrypt_rtcp(&BYE).unwrap());
    assert!(setup.worker.mux.is_empty());
    assert_eq!(setup.worker.routes.get(setup.peer.local_addr().unwrap()), None);
}

#[test]
fn cached_route_yields_to_a_new_session_at_the_same_address() {
    let (mut setup, mut srtcp) = (setup(Options::default()), srtp_peer());
    let address = setup.peer.local_addr().unwrap();
    setup.send(&srtcp.encrypt_rtcp(&FEEDBACK.concat()).unwrap());
    let check = |ufrag: &str| {
        let node = IceCredentials {
            ufrag: ufrag.into(),
            password: String::new(),
        };
        stun::binding_request([0; 12], &IceCredentials::default(), &node)
    };
    setup.send(&check("ours"));
    assert_eq!(setup.worker.routes.get(address), Some(setup.number));
    setup.worker.mux.admit("second", "other", "peer").unwrap();
    setup.send(&check("other"));
    assert_eq!(setup.worker.routes.get(address), None);
}

/// Plays one audio packet after the stream has started, and returns whether the worker holds it back.
fn holds_audio(busy_worker_viewers: usize, audio_wait: Duration) -> bool {
    let Setup {
        mut worker, hub, live, ..
    } = setup(Options {
        busy_worker_viewers,
        audio_wait,
        ..Options::default()
    });
    let audio = audio_track(&live);
    hub.push(&live, &audio, 0, audio_packet(0));
    worker.on_wakeup(&hub, Wakeup::Immediate);
    hub.push(&live, &audio, 1, audio_packet(1));
    worker.on_wakeup(&hub, Wakeup::Audio);
    let is_held = !worker.scheduled.is_empty();
    // A round that brings this viewer no video must keep the deadline.
    worker.on_wakeup(&hub, Wakeup::Immediate);
    assert_eq!(worker.scheduled.len(), usize::from(is_held));
    is_held
}

#[test]
fn only_a_busy_worker_holds_audio() {
    let long = Duration::from_secs(3_600);
    assert!(holds_audio(1, long));
    assert!(!holds_audio(2, long));
    assert!(!holds_audio(1, Duration::ZERO));
}

#[test]
fn a_round_with_merged_audio_allocates_nothing() {
    let Setup {
        mut worker,
        hub,
        live,
        video,
        ..
    } = setup(Options {
        busy_worker_viewers: 1,
        audio_wait: Duration::from_secs(3_600),
        ..Options::default()
    });
    let audio = audio_track(&live);
    for frame in 0..100 {
        for sequence in [2 * frame, 2 * frame + 1] {
            hub.push(&live, &audio, sequence, audio_packet(sequence));
            hub.push(
                &live,
                &video,
                sequence,
                packet_of(sequence as u16, sequence == 0, sequence % 2 == 1, 1_000),
            );
        }
        let counted = measure(|| {
            for wakeup in [Wakeup::Audio, Wakeup::FrameStarted, Wakeup::Immediate] {
                worker.on_wakeup(&hub, wakeup);
            }
        });
        assert!(worker.scheduled.is_empty(), "the audio left with the frame");
        // The first frames grow the buffers.
        assert!(frame < 2 || counted.count_total == 0, "{counted:?} in frame {frame}");
    }
}
