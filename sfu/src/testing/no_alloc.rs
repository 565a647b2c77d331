//! Checks that the send path allocates nothing in steady state, from the ring through rewriting and SRTP to the socket.
//!
//! Only the current thread's allocations are counted, so parallel tests do not interfere.

use crate::net::send_batch::{Egress, SendBatch};
use crate::stream::MediaClock;
use crate::subscriber::{ReadCache, Viewer};
use crate::testing::fixtures::{hub_with_layer, packet, viewer};
use crate::transport::ice_lite::DtlsIdentity;
use allocation_counter::measure;
use std::net::{Ipv4Addr, UdpSocket};
use std::sync::Arc;
use std::time::Instant;

#[test]
fn allocation_counter_detects_allocations() {
    assert_eq!(measure(|| drop(Vec::<u8>::with_capacity(9))).count_total, 1);
}

#[test]
fn a_forwarded_packet_allocates_nothing() {
    check("");
    check("q");
}

fn check(layer: &str) {
    const VIEWERS: u64 = 8;
    let (hub, live, track, _) = hub_with_layer(layer);
    let identity = Arc::new(DtlsIdentity::generate().unwrap());
    let theirs = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let ours = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    // The receiver is never read, so it drops packets once its buffer is full.
    ours.set_nonblocking(true).unwrap();
    let egress = Egress::new(ours).unwrap();
    let to = theirs.local_addr().unwrap();
    let mut viewers: Vec<Viewer> = (1..=VIEWERS).map(|n| viewer(n, &hub, &identity, to)).collect();
    let (clock, mut reads, mut send_batch) = (MediaClock(Instant::now()), ReadCache::default(), SendBatch::default());
    let (mut sequence, mut allocated) = (0, 0);
    for frame in 0..200 {
        for _ in 0..6 {
            hub.push(&live, &track, sequence, packet(sequence as u16, sequence == 0));
            sequence += 1;
        }
        let counted = measure(|| {
            for viewer in &mut viewers {
                let outcome = viewer.send_pending(clock, None, &mut reads, &mut send_batch);
                assert_eq!(outcome.sent, 6);
                egress.flush(&mut send_batch);
            }
            reads.clear();
        });
        // The first frame grows the buffers.
        if frame > 0 {
            allocated += counted.count_total;
        }
    }
    assert_eq!(allocated, 0, "for {} packets of layer '{layer}'", 199 * 6 * VIEWERS);
}
